//! Learns which files the processes of a resource read and write, and publishes those that another node would need.
//!
//! A process of its own listens to fanotify. It hears of every file that is closed after writing, which is rare. It hears of opened files
//! only around a start, and afterwards for a moment now and then. It must never fail an operation, and never hold up another process.

use crate::{
    call::Call,
    cluster::Cluster,
    reads,
    scratch::{self, now_ms},
};
use host::proc::{self, Entry};
use nix::{
    fcntl::AT_FDCWD,
    sys::fanotify::{EventFFlags, Fanotify, FanotifyEvent, InitFlags, MarkFlags, MaskFlags},
};
use protocol::request::PRIVATE;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeSet, VecDeque},
    ffi::OsStr,
    fs,
    io::{self, Read as _},
    os::{
        fd::AsRawFd as _,
        unix::{fs::MetadataExt as _, process::CommandExt as _},
    },
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

/// How long opened files are heard of from a start on, and in a later sample.
const AROUND_START_MS: u64 = 30_000;
const SAMPLE_MS: u64 = 2_000;
/// The time from the beginning of one watch to the next, which replaces it. A watch that is not replaced ends after twice that time.
const EVERY_MS: u64 = 120_000;
/// How often the watch publishes news, and looks whether the resource has stopped.
const LOOK_EVERY_MS: u64 = 1_000;
/// A newly read file is published sooner, because a comparison or a move may follow a start at once.
const NEWS_WITHIN_MS: u64 = 100;
/// After so many closed files, the watch hears of no more until its next look. That bounds its cost on a host that writes many files.
const MOST_CLOSED: usize = 200;
/// A written file is held for this long before its name is read, because many programs write under one name and then rename the file.
const RENAMED_WITHIN_MS: u64 = 3_000;
const MOST_HELD: usize = 64;
/// How many of the written files in one folder are kept.
const MOST_IN_FOLDER: usize = 8;
/// How many folders of packages are kept.
const MOST_PACKAGED: usize = 100;
/// How many entries of a folder are searched for the versions of a file.
const MOST_ENTRIES: usize = 1_000;
/// The types of the file systems that belong to one node. What is on any other is the same everywhere, or is no file.
const LOCAL_TYPES: [&str; 7] = ["btrfs", "ext3", "ext4", "f2fs", "overlay", "xfs", "zfs"];

/// What is known since the resource's start on this node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Learned {
    /// When the last watch began, in milliseconds since the boot, and for how long it hears of opened files.
    began_ms: u64,
    opens_ms: u64,
    read: BTreeSet<String>,
    written: BTreeSet<String>,
    /// The folders of packages from which it has read.
    packaged: BTreeSet<String>,
    /// The names of the resource's control groups.
    groups: Vec<String>,
}

/// When a watch is asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moment {
    /// The resource is about to start.
    Start,
    /// It has been found running.
    Monitor,
}

/// Begins a watch if one is due, and returns once no file can be missed. This executable calls [`watch`] when it gets `arguments`.
///
/// The instances of a clone do not move, and may rightly have files of their own.
pub(crate) fn begin(
    call: &Call,
    moment: Moment,
    groups: Vec<String>,
    arguments: &[impl AsRef<OsStr>],
) {
    let known: Option<Learned> =
        scratch::read::<Option<_>>(&file(call)).filter(|_| moment == Moment::Monitor);
    let is_fresh = known
        .as_ref()
        .is_some_and(|it| now_ms() < it.began_ms + EVERY_MS);
    if is_fresh || call.id.is_empty() || call.meta("clone").is_some() {
        return;
    }
    let learned = Learned {
        began_ms: now_ms(),
        opens_ms: if moment == Moment::Start {
            AROUND_START_MS
        } else {
            SAMPLE_MS
        },
        groups,
        ..known.unwrap_or_default()
    };
    let start = || -> io::Result<()> {
        fs::create_dir_all(&call.scratch_dir)?;
        scratch::write(&file(call), &learned).map_err(io::Error::other)?;
        let mut command = Command::new("/proc/self/exe");
        command.args(arguments).process_group(0);
        // With the mark, it would be taken for a part of this operation.
        command
            .env_remove(process::MARK_VARIABLE)
            .stdin(Stdio::null());
        let child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()?;
        child
            .stdout
            .map_or(Ok(0), |mut it| it.read(&mut [0]))
            .map(drop)
    };
    start().unwrap_or_else(|error| eprintln!("cannot learn which files the server uses: {error}"));
}

/// Runs `systole agent learn MOMENT FOLDER`, for a resource whose agent starts its processes in the control group with that folder.
pub(crate) fn of_control_group(call: &Call, word: &str, folder: &str) -> Result<(), String> {
    let name = folder.rsplit('/').next().unwrap_or_default().to_owned();
    let moment = match word {
        "start" => Moment::Start,
        "monitor" => Moment::Monitor,
        _ => {
            let (began_ms, members) = (now_ms(), Path::new(folder).join("cgroup.procs"));
            let has_members = || fs::read(&members).is_ok_and(|it| !it.is_empty());
            return watch(call, || has_members() || now_ms() < began_ms + SAMPLE_MS);
        }
    };
    begin(
        call,
        moment,
        vec![name],
        &["agent", "learn", "watch", folder],
    );
    Ok(())
}

/// Is the watch. It writes one byte once it listens.
pub(crate) fn watch(call: &Call, is_running: impl Fn() -> bool) -> Result<(), String> {
    let flags = EventFFlags::O_RDONLY
        | EventFFlags::O_NONBLOCK
        | EventFFlags::O_LARGEFILE
        | EventFFlags::O_CLOEXEC;
    let events = Fanotify::init(
        InitFlags::FAN_CLASS_NOTIF | InitFlags::FAN_CLOEXEC | InitFlags::FAN_NONBLOCK,
        flags,
    );
    let mounts = host::mounts::all().into_iter();
    let local = mounts.filter(|it| {
        LOCAL_TYPES.contains(&&*it.kind) && !it.source.starts_with(ocf_runner::DRBD_DEVICES)
    });
    let mut watch = Watch {
        events: events.map_err(|error| format!("cannot use fanotify: {error}"))?,
        folders: local.map(|it| it.folder).collect(),
        learned: scratch::read(&file(call)),
        held: VecDeque::new(),
    };
    watch.mark(
        MarkFlags::FAN_MARK_ADD,
        MaskFlags::FAN_OPEN | MaskFlags::FAN_CLOSE_WRITE,
    );
    // A process that ends quickly can be looked up only if this one comes first.
    let _ = rustix::process::setpriority_process(None, -10);
    rustix::io::write(io::stdout(), b"\n").map_err(|error| error.to_string())?;
    watch.learned.add_versions();
    let (began_ms, mut published, mut hears_opens) = (watch.learned.began_ms, None, true);
    while now_ms() < began_ms + 2 * EVERY_MS {
        watch.listen();
        if scratch::read::<Learned>(&file(call)).began_ms != began_ms {
            break;
        }
        if !is_running() {
            // Another resource may get the same id.
            let _ = fs::remove_file(file(call));
            return Learned::default().tell(call);
        }
        if hears_opens && now_ms() >= began_ms + watch.learned.opens_ms {
            hears_opens = false;
            watch.mark(MarkFlags::FAN_MARK_REMOVE, MaskFlags::FAN_OPEN);
        }
        // A database keeps its files open. It is looked at when the watch begins, and when a start is over.
        if published.is_none()
            || hears_opens && now_ms() + LOOK_EVERY_MS >= began_ms + watch.learned.opens_ms
        {
            watch.learned.add_open_files();
        }
        if published.as_ref() != Some(&watch.learned) && watch.learned.publish(call).is_ok() {
            published = Some(watch.learned.clone());
        }
    }
    Ok(())
}

struct Watch {
    events: Fanotify,
    /// A folder on each of the file systems that are watched.
    folders: Vec<PathBuf>,
    learned: Learned,
    /// The files that the resource has written, and when.
    held: VecDeque<(u64, FanotifyEvent)>,
}

impl Watch {
    /// A mark on a whole file system also sees the processes that have mounts of their own.
    fn mark(&self, verb: MarkFlags, mask: MaskFlags) {
        for folder in &self.folders {
            // The other file systems are still worth watching.
            let _ = self.events.mark(
                verb | MarkFlags::FAN_MARK_FILESYSTEM,
                mask,
                AT_FDCWD,
                Some(folder),
            );
        }
    }

    /// Takes the events until the next look.
    fn listen(&mut self) {
        let (mut look_ms, mut closed) = (now_ms() + LOOK_EVERY_MS, 0);
        let known = self.learned.read.len();
        while let Some(left_ms) = look_ms.checked_sub(now_ms()) {
            let limit = Timespec::try_from(Duration::from_millis(left_ms + 1));
            let _ = poll(
                &mut [PollFd::new(&self.events, PollFlags::IN)],
                limit.ok().as_ref(),
            );
            for event in self.events.read_events().unwrap_or_default() {
                let is_closed = event.mask().contains(MaskFlags::FAN_CLOSE_WRITE);
                closed += usize::from(is_closed);
                if is_closed && closed == MOST_CLOSED {
                    self.mark(MarkFlags::FAN_MARK_REMOVE, MaskFlags::FAN_CLOSE_WRITE);
                }
                self.note(event);
            }
            if self.learned.read.len() > known {
                look_ms = look_ms.min(now_ms() + NEWS_WITHIN_MS);
            }
        }
        if closed >= MOST_CLOSED {
            self.mark(MarkFlags::FAN_MARK_ADD, MaskFlags::FAN_CLOSE_WRITE);
        }
        while let Some((_, event)) = self
            .held
            .pop_front_if(|(at_ms, _)| now_ms() >= *at_ms + RENAMED_WITHIN_MS)
        {
            self.learned
                .add_written(link_to(&event).and_then(|it| name_behind(&it)));
        }
    }

    fn note(&mut self, event: FanotifyEvent) {
        let Some(link) = link_to(&event).filter(|_| self.learned.has(&Entry::of(event.pid())))
        else {
            return;
        };
        // A busy server uses the same files again and again.
        let ignore = MarkFlags::FAN_MARK_ADD
            | MarkFlags::FAN_MARK_IGNORED_MASK
            | MarkFlags::FAN_MARK_IGNORED_SURV_MODIFY;
        if event.mask().contains(MaskFlags::FAN_OPEN) {
            let _ = self
                .events
                .mark(ignore, MaskFlags::FAN_OPEN, AT_FDCWD, Some(&link));
            self.learned.add_read(name_behind(&link));
        }
        if event.mask().contains(MaskFlags::FAN_CLOSE_WRITE) && self.held.len() < MOST_HELD {
            self.held.push_back((now_ms(), event));
        }
    }
}

fn link_to(event: &FanotifyEvent) -> Option<PathBuf> {
    Some(format!("/proc/self/fd/{}", event.fd()?.as_raw_fd()).into())
}

/// Returns the last name of an open file, if a file has that name. A program that saves often has replaced the open one by now.
fn name_behind(link: &Path) -> Option<String> {
    let name = fs::read_link(link)
        .ok()?
        .into_os_string()
        .into_string()
        .ok()?;
    let name = name.strip_suffix(" (deleted)").unwrap_or(&name);
    fs::symlink_metadata(name)
        .is_ok_and(|it| it.is_file())
        .then(|| name.to_owned())
}

impl Learned {
    fn has(&self, process: &Entry) -> bool {
        let groups = process.text("cgroup").unwrap_or_default();
        groups
            .split(['/', '\n'])
            .any(|name| self.groups.iter().any(|it| it == name))
    }

    fn add_open_files(&mut self) {
        let local = Vec::from_iter(host::mounts::all());
        let is_local = |file: &String| {
            local
                .iter()
                .rfind(|it| Path::new(file).starts_with(&it.folder))
                .is_some_and(|it| LOCAL_TYPES.contains(&&*it.kind))
        };
        for process in Vec::from_iter(proc::all().filter(|it| self.has(it))) {
            let links = fs::read_dir(format!("{}/{}/fd", proc::ROOT, process.pid()))
                .into_iter()
                .flatten()
                .flatten();
            // The link of a file that is open for writing has that permission.
            for link in links
                .take(MOST_ENTRIES)
                .filter(|it| it.metadata().is_ok_and(|it| it.mode() & 0o200 != 0))
            {
                let name = fs::read_link(link.path())
                    .ok()
                    .and_then(|it| it.into_os_string().into_string().ok());
                self.add_written(name.filter(is_local));
            }
        }
    }

    fn add_versions(&mut self) {
        let known = self.read.clone();
        let kinds = BTreeSet::from_iter(known.iter().map(|it| reads::without_numbers(it)));
        let folders = BTreeSet::from_iter(kinds.iter().map(|(folder, _)| folder));
        let entries = folders
            .into_iter()
            .flat_map(|it| fs::read_dir(it).into_iter().flatten().take(MOST_ENTRIES));
        let names = entries.filter_map(|it| it.ok()?.path().into_os_string().into_string().ok());
        for name in names.filter(|it| kinds.contains(&reads::without_numbers(it))) {
            self.add_read(Some(name));
        }
    }

    fn add_read(&mut self, file: Option<String>) {
        if self.packaged.len() < MOST_PACKAGED {
            let folder = file.as_deref().and_then(reads::packaged_folder);
            self.packaged.extend(folder);
        }
        let has_room = self.read.len() < reads::MOST_FILES;
        self.read
            .extend(file.filter(|it| has_room && reads::is_compared(it)));
    }

    /// A few files stand for their folder. An empty file has nothing to lose.
    fn add_written(&mut self, file: Option<String>) {
        let is_new = |file: &String| {
            let beside = self
                .written
                .iter()
                .filter(|it| Path::new(it).parent() == Path::new(file).parent());
            beside.count() < MOST_IN_FOLDER
        };
        let has_content =
            |file: &String| fs::symlink_metadata(file).is_ok_and(|it| it.is_file() && it.len() > 0);
        let new = file.filter(|it| {
            self.written.len() < reads::MOST_FILES
                && reads::is_state(it)
                && is_new(it)
                && has_content(it)
        });
        self.written.extend(new);
    }

    fn publish(&self, call: &Call) -> Result<(), String> {
        scratch::write(&file(call), self)?;
        self.tell(call)
    }

    fn tell(&self, call: &Call) -> Result<(), String> {
        let mut cluster = Cluster::connect(call)?;
        for (start, files) in [
            (reads::ATTRIBUTE, &self.read),
            (reads::WRITTEN, &self.written),
            (reads::PACKAGED, &self.packaged),
        ] {
            let value = (!files.is_empty()).then(|| reads::to_value(files));
            cluster.set_private(&format!("{PRIVATE}{start}{}", call.id), value.as_deref())?;
        }
        Ok(())
    }
}

fn file(call: &Call) -> PathBuf {
    call.scratch_dir
        .join(format!("files-of-{}.learned", call.id))
}
