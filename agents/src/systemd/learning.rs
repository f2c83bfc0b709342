//! Learns which files a unit's processes open, and publishes those that the other nodes need too.
//!
//! A process of its own listens to fanotify around the unit's start, and afterwards for a moment now and then. In between, learning costs
//! nothing. It must never fail an operation, and never hold up a process that opens a file.

use super::{Operation, drop_ins, unit::Unit};
use crate::{
    cluster::Cluster,
    reads,
    scratch::{self, now_ms},
};
use host::proc::Entry;
use nix::{
    fcntl::AT_FDCWD,
    sys::fanotify::{EventFFlags, Fanotify, FanotifyEvent, InitFlags, MarkFlags, MaskFlags},
};
use ocf_runner::systemd::{Request, Verb};
use protocol::request::PRIVATE;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fs,
    io::{self, Read as _},
    os::{
        fd::AsRawFd as _,
        unix::{fs::MetadataExt as _, process::CommandExt as _},
    },
    path::PathBuf,
    process::{Command, Stdio},
};

/// How long the files are watched from a start on, and in a later sample.
const AROUND_START_MS: u64 = 30_000;
const SAMPLE_MS: u64 = 2_000;
/// The time from the beginning of one watch to the next.
const EVERY_MS: u64 = 120_000;
/// How often the watch publishes news, and looks whether the unit has stopped.
const LOOK_EVERY_MS: u64 = 500;
/// How many entries of a folder are searched for the versions of a file.
const MOST_ENTRIES: usize = 1_000;
/// The types of the file systems that belong to one node. What is on any other is the same everywhere, or is no file.
const LOCAL_TYPES: [&str; 7] = ["btrfs", "ext3", "ext4", "f2fs", "overlay", "xfs", "zfs"];

/// What is known since the unit's start on this node.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Learned {
    /// When the last watch began, in milliseconds since the boot.
    began_ms: u64,
    files: BTreeSet<String>,
    /// The unit, and those that stop with it.
    units: Vec<String>,
}

/// Begins to watch a unit that is about to start, and returns once no file can be missed.
pub(super) fn begin(operation: &Operation, unit: &Unit) {
    watch_in_background(operation, unit, BTreeSet::new(), AROUND_START_MS);
}

/// Begins a sample of a running unit, if one is due.
pub(super) fn go_on(operation: &Operation, unit: &Unit) {
    let learned: Option<Learned> = scratch::read(&file(operation));
    if learned
        .as_ref()
        .is_none_or(|it| now_ms() >= it.began_ms + EVERY_MS)
    {
        watch_in_background(
            operation,
            unit,
            learned.unwrap_or_default().files,
            SAMPLE_MS,
        );
    }
}

/// The instances of a clone do not move, and may rightly have files of their own.
fn watch_in_background(
    operation: &Operation,
    unit: &Unit,
    files: BTreeSet<String>,
    length_ms: u64,
) {
    if operation.call.id.is_empty() || operation.call.meta("clone").is_some() {
        return;
    }
    let related = unit.grouped().chain(&unit.triggers).chain([&unit.id]);
    let learned = Learned {
        began_ms: now_ms(),
        files,
        units: related.cloned().collect(),
    };
    let request = Request {
        verb: Verb::Learn,
        timeout_ms: length_ms,
        ..operation.request.clone()
    };
    let start = || -> io::Result<()> {
        fs::create_dir_all(&operation.call.scratch_dir)?;
        scratch::write(&file(operation), &learned).map_err(io::Error::other)?;
        let mut command = Command::new("/proc/self/exe");
        command.args(request.arguments()).process_group(0);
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
    start().unwrap_or_else(|error| eprintln!("cannot learn which files the unit reads: {error}"));
}

/// Is the watch. It writes one byte once it listens.
pub(super) fn watch(operation: &Operation) -> Result<(), String> {
    let mut learned: Learned = scratch::read(&file(operation));
    let events = listen().map_err(|error| format!("cannot use fanotify: {error}"))?;
    // A process that ends quickly can be looked up only if this one comes first.
    let _ = rustix::process::setpriority_process(None, -10);
    rustix::io::write(io::stdout(), b"\n").map_err(|error| error.to_string())?;
    learned.add_versions();
    let mut published = None;
    while now_ms() < learned.began_ms + operation.request.timeout_ms {
        let look_ms = now_ms() + LOOK_EVERY_MS;
        while let Some(left_ms) = look_ms.checked_sub(now_ms()) {
            let limit = Timespec::try_from(std::time::Duration::from_millis(left_ms + 1));
            let _ = poll(
                &mut [PollFd::new(&events, PollFlags::IN)],
                limit.ok().as_ref(),
            );
            for event in events.read_events().unwrap_or_default() {
                learned.note(&event, &events);
            }
        }
        let is_replaced = scratch::read::<Learned>(&file(operation)).began_ms != learned.began_ms;
        if is_replaced || !drop_ins::is_managed(&operation.manager, operation.name()) {
            break;
        }
        if published != Some(learned.files.len()) && learned.publish(operation).is_ok() {
            published = Some(learned.files.len());
        }
    }
    Ok(())
}

/// A mark on a whole file system also sees the units that have mounts of their own.
fn listen() -> nix::Result<Fanotify> {
    let events = Fanotify::init(
        InitFlags::FAN_CLASS_NOTIF | InitFlags::FAN_CLOEXEC | InitFlags::FAN_NONBLOCK,
        EventFFlags::O_RDONLY
            | EventFFlags::O_NONBLOCK
            | EventFFlags::O_LARGEFILE
            | EventFFlags::O_CLOEXEC,
    )?;
    let flags = MarkFlags::FAN_MARK_ADD | MarkFlags::FAN_MARK_FILESYSTEM;
    for mount in fs::read_to_string("/proc/mounts")
        .unwrap_or_default()
        .lines()
    {
        if let [_, folder, kind, ..] = Vec::from_iter(mount.split(' '))[..]
            && LOCAL_TYPES.contains(&kind)
        {
            // The other file systems are still worth watching.
            let _ = events.mark(flags, MaskFlags::FAN_OPEN, AT_FDCWD, Some(folder));
        }
    }
    Ok(events)
}

impl Learned {
    fn note(&mut self, event: &FanotifyEvent, events: &Fanotify) {
        let groups = Entry::of(event.pid()).text("cgroup").unwrap_or_default();
        let mut names = groups.split(['/', '\n']);
        let is_own = names.any(|name| self.units.iter().any(|it| it == name));
        let Some(opened) = event.fd().filter(|_| is_own) else {
            return;
        };
        let link = PathBuf::from(format!("/proc/self/fd/{}", opened.as_raw_fd()));
        // A busy server opens the same files again and again.
        let ignore = MarkFlags::FAN_MARK_ADD
            | MarkFlags::FAN_MARK_IGNORED_MASK
            | MarkFlags::FAN_MARK_IGNORED_SURV_MODIFY;
        let _ = events.mark(ignore, MaskFlags::FAN_OPEN, AT_FDCWD, Some(&link));
        let exists = link
            .metadata()
            .is_ok_and(|it| it.is_file() && it.nlink() > 0);
        let path = fs::read_link(&link).ok().filter(|_| exists);
        if let Some(file) = path.and_then(|it| it.into_os_string().into_string().ok()) {
            self.add(file);
        }
    }

    fn add_versions(&mut self) {
        let known = self.files.clone();
        let kinds = BTreeSet::from_iter(known.iter().map(|it| reads::without_numbers(it)));
        let folders = BTreeSet::from_iter(kinds.iter().map(|(folder, _)| folder));
        let entries = folders
            .into_iter()
            .flat_map(|it| fs::read_dir(it).into_iter().flatten().take(MOST_ENTRIES));
        let names = entries.filter_map(|it| it.ok()?.path().into_os_string().into_string().ok());
        for name in names.filter(|it| kinds.contains(&reads::without_numbers(it))) {
            self.add(name);
        }
    }

    fn add(&mut self, file: String) {
        if self.files.len() < reads::MOST_FILES && reads::is_compared(&file) {
            self.files.insert(file);
        }
    }

    fn publish(&self, operation: &Operation) -> Result<(), String> {
        scratch::write(&file(operation), self)?;
        let name = format!("{PRIVATE}{}{}", reads::ATTRIBUTE, operation.call.id);
        let value = reads::to_value(&self.files);
        Cluster::connect(&operation.call)?.set(&name, Some(&value))
    }
}

fn file(operation: &Operation) -> PathBuf {
    let name = format!("unit-{}.reads", operation.call.id);
    operation.call.scratch_dir.join(name)
}
