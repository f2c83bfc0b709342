//! Reads processes and threads from `/proc`, as proc(5) describes them.
//!
//! A process may end at any moment, and another user's process may be unreadable. Both give `None` or an empty list.

use procfs_core::{FromRead, process as parsed};
use rustix::{
    process::Signal,
    time::{ClockId, clock_gettime},
};
use std::{
    ffi::{OsStr, OsString},
    fs::{self, File},
    io::{self, Read as _},
    os::unix::{ffi::OsStrExt as _, fs::MetadataExt as _},
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

/// The unit of start times and processor times (`USER_HZ`).
pub const TICKS_PER_SECOND: u64 = 100;

/// Where the kernel shows its processes.
pub const ROOT: &str = "/proc";

/// Where the hierarchy in which systemd keeps its units may be mounted: beside version 1 of cgroups(7), as a part of it, or alone.
const CONTROL_GROUP_ROOTS: [&str; 3] = [
    "/sys/fs/cgroup/unified",
    "/sys/fs/cgroup/systemd",
    "/sys/fs/cgroup",
];
/// How often to read an empty environment before believing that it is empty.
const EMPTY_LOOKS: u32 = 100;
/// Pause between two such reads.
const BETWEEN_LOOKS: Duration = Duration::from_millis(1);
/// Bytes of an environment to read in one call.
const ENVIRONMENT_BYTES: usize = 128 << 10;

/// The folder of a process or of a thread. It names whichever process has the id at the time of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pid: i32,
    folder: PathBuf,
}

/// What the file `stat` says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stat {
    /// The id of the process.
    pub pid: i32,
    /// The state of its first thread: `R` runnable, `S` asleep, `D` waiting for a disk, `T` or `t` suspended, `Z` or `X` ended.
    pub state: char,
    /// The id of its parent.
    pub parent: i32,
    /// Its process group.
    pub group: i32,
    /// Its session.
    pub session: i32,
    /// Whether it is a thread of the kernel.
    pub is_kernel_thread: bool,
    /// The number of its threads.
    pub threads: u64,
    /// When it started, in ticks since boot. Together with the id, this tells it from every other process.
    pub start_time: u64,
    /// The processor time that it and its reaped children have used, in ticks.
    pub cpu_ticks: u64,
}

/// What the file `status` says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// As [`Stat::state`].
    pub state: char,
    /// The real user id.
    pub uid: u32,
    /// How often the thread has given up a processor.
    pub switches: u64,
    /// One bit for each signal that is pending for the thread.
    pending: u64,
    /// One bit for each ignored signal.
    ignored: u64,
    /// In how many nested process namespaces it has an id.
    namespace_depth: Option<usize>,
}

/// Lists all processes. One that ends meanwhile may be missing.
pub fn all() -> impl Iterator<Item = Entry> {
    all_in(Path::new(ROOT))
}

/// Lists the processes of a folder that is laid out like `/proc`.
pub fn all_in(root: &Path) -> impl Iterator<Item = Entry> + use<> {
    let entries = fs::read_dir(root).into_iter().flatten().flatten();
    entries.filter_map(|entry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let folder = entry.path();
        Some(Entry { pid, folder })
    })
}

/// Lists the processes that have not ended.
pub fn living() -> impl Iterator<Item = Stat> {
    all().filter_map(|it| it.stat()).filter(|it| !it.is_dead())
}

/// Returns when a process started, in ticks since boot; `None` if there is no such process.
#[must_use]
pub fn start_time(pid: i32) -> Option<u64> {
    Some(Entry::of(pid).stat()?.start_time)
}

/// Returns the start time that a process would get now.
#[must_use]
pub fn now_ticks() -> u64 {
    let now = Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default();
    now.as_secs() * TICKS_PER_SECOND + u64::from(now.subsec_millis()) * TICKS_PER_SECOND / 1_000
}

/// Returns the living descendants of a process, each with its start time.
#[must_use]
pub fn below(pid: i32) -> Vec<(i32, u64)> {
    let found = descendants(&[pid]).into_iter();
    found.map(|it| (it.pid, it.start_time)).collect()
}

/// Returns the living descendants of these processes, in the order of their ids. None of `ancestors` is among them.
#[must_use]
pub fn descendants(ancestors: &[i32]) -> Vec<Stat> {
    let mut rest = Vec::from_iter(living().filter(|it| !ancestors.contains(&it.pid)));
    let (mut parents, mut found) = (ancestors.to_vec(), Vec::new());
    while let Some(parent) = parents.pop() {
        for child in rest.extract_if(.., |it| it.parent == parent) {
            parents.push(child.pid);
            found.push(child);
        }
    }
    found.sort_by_key(|it| it.pid);
    found
}

/// Returns the id and the name of each living process, outside containers, that has one of these names. The kernel truncates names to
/// 15 bytes, so a longer name never matches.
#[must_use]
pub fn named<'n>(names: &[&'n str]) -> Vec<(i32, &'n str)> {
    let found = all().filter_map(|it| {
        let own = it.name()?;
        let name = names.iter().find(|name| **name == own)?;
        (it.is_alive() && !it.is_in_container()).then_some((it.pid, *name))
    });
    found.collect()
}

/// Returns the ids of the processes in a control group of systemd, such as `/system.slice/ssh.service`, and in the groups below it.
#[must_use]
pub fn in_control_group(group: &str) -> Vec<i32> {
    let folders = CONTROL_GROUP_ROOTS.map(|root| PathBuf::from(format!("{root}{group}")));
    let found = folders.into_iter().find(|it| it.is_dir());
    // An empty name would mean all processes of the host.
    found
        .filter(|_| !group.is_empty())
        .map_or_else(Vec::new, |folder| members_below(&folder))
}

/// Returns the names of the groups directly below a control group.
#[must_use]
pub fn groups_below(group: &str) -> Vec<String> {
    let folders = CONTROL_GROUP_ROOTS.map(|root| fs::read_dir(format!("{root}{group}")));
    let entries = folders.into_iter().flatten().flatten().flatten();
    let groups = entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir()));
    groups
        .filter_map(|it| it.file_name().into_string().ok())
        .collect()
}

fn members_below(folder: &Path) -> Vec<i32> {
    let own = fs::read_to_string(folder.join("cgroup.procs")).unwrap_or_default();
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let nested = entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir()));
    let own = own.lines().filter_map(|pid| pid.parse().ok());
    own.chain(nested.flat_map(|it| members_below(&it.path())))
        .collect()
}

impl Entry {
    /// Names the process or the thread with this id.
    #[must_use]
    pub fn of(pid: i32) -> Self {
        let folder = Path::new(ROOT).join(pid.to_string());
        Self { pid, folder }
    }

    /// Names the calling process.
    #[must_use]
    pub fn own() -> Self {
        Self::own_in(Path::new(ROOT))
    }

    /// Names the calling process in a folder that is laid out like `/proc`.
    #[must_use]
    pub fn own_in(root: &Path) -> Self {
        let (pid, folder) = (std::process::id().cast_signed(), root.join("self"));
        Self { pid, folder }
    }

    /// Returns its id.
    #[must_use]
    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// Returns whether it exists, even if it has ended and only waits to be reaped.
    #[must_use]
    pub fn exists(&self) -> bool {
        self.folder.exists()
    }

    /// Returns whether any of its threads has not ended.
    #[must_use]
    pub fn is_alive(&self) -> bool {
        self.stat().is_some_and(|it| !it.is_dead())
    }

    /// Reads its file `stat`.
    #[must_use]
    pub fn stat(&self) -> Option<Stat> {
        self.parsed("stat").map(Stat::of)
    }

    /// Reads its file `status`.
    #[must_use]
    pub fn status(&self) -> Option<Status> {
        self.parsed("status").and_then(Status::of)
    }

    /// Returns the text of one of its files, such as `cgroup`. Bytes that are not UTF-8 are replaced.
    #[must_use]
    pub fn text(&self, file: &str) -> Option<String> {
        let bytes = fs::read(self.folder.join(file)).ok()?;
        Some(String::from_utf8_lossy_owned(bytes))
    }

    /// Returns its name, which has at most 15 bytes.
    #[must_use]
    pub fn name(&self) -> Option<String> {
        Some(self.text("comm")?.trim_end().to_owned())
    }

    /// Returns the words of its command line, or of the title that it has given itself. A process that has ended has none.
    ///
    /// This reads the memory of the process, and blocks for as long as the process hangs with its memory locked.
    #[must_use]
    pub fn arguments(&self) -> Vec<OsString> {
        words(&fs::read(self.folder.join("cmdline")).unwrap_or_default())
            .map(OsStr::to_owned)
            .collect()
    }

    /// Returns the value with which an environment variable was passed to it. It blocks like [`Self::arguments`].
    #[must_use]
    pub fn variable(&self, name: &str) -> Option<OsString> {
        value_in(&self.environment().ok()?, name).map(OsStr::to_owned)
    }

    /// Returns whether it was started with this value of an environment variable. Unlike [`Self::variable`], this is not misled by a
    /// call of `exec`, during which the environment is empty for a moment. So it takes 0.1 s for a process with an empty environment.
    #[must_use]
    pub fn has_variable(&self, name: &str, value: &str) -> bool {
        for _ in 0..EMPTY_LOOKS {
            match self.environment() {
                Ok(all) if !all.is_empty() => return value_in(&all, name) == Some(value.as_ref()),
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => break,
                _ if !self.is_alive() => break,
                _ => thread::sleep(BETWEEN_LOOKS),
            }
        }
        false
    }

    /// Returns the user who owns its folder. That is its effective user, or root if the process may not be dumped.
    #[must_use]
    pub fn owner(&self) -> Option<u32> {
        Some(fs::metadata(&self.folder).ok()?.uid())
    }

    /// Returns the program that it runs.
    #[must_use]
    pub fn executable(&self) -> Option<PathBuf> {
        self.link("exe")
    }

    /// Returns its working directory.
    #[must_use]
    pub fn working_directory(&self) -> Option<PathBuf> {
        self.link("cwd")
    }

    /// Returns the inode that identifies its namespace of a kind, such as `pid`, `mnt` or `net`.
    #[must_use]
    pub fn namespace(&self, kind: &str) -> Option<u64> {
        inode_in(&self.link(&format!("ns/{kind}"))?, kind)
    }

    /// Returns the file that it has open under this descriptor.
    #[must_use]
    pub fn open_file(&self, descriptor: u32) -> Option<PathBuf> {
        self.link(&format!("fd/{descriptor}"))
    }

    /// Lists the files that it has open.
    pub fn open_files(&self) -> impl Iterator<Item = PathBuf> + use<> {
        let descriptors = fs::read_dir(self.folder.join("fd")).into_iter().flatten();
        descriptors.filter_map(|it| fs::read_link(it.ok()?.path()).ok())
    }

    /// Lists the inodes of the sockets that it has open.
    pub fn sockets(&self) -> impl Iterator<Item = u64> + use<> {
        self.open_files().filter_map(|it| inode_in(&it, "socket"))
    }

    /// Lists its threads.
    pub fn threads(&self) -> impl Iterator<Item = Self> + use<> {
        all_in(&self.folder.join("task"))
    }

    /// Returns a count of bytes that rises whenever it writes anything, or reads from a disk.
    #[must_use]
    pub fn moved_bytes(&self) -> Option<u64> {
        let io: parsed::Io = self.parsed("io")?;
        Some(io.wchar + io.read_bytes + io.write_bytes)
    }

    /// Returns whether it has been sent SIGKILL, and is held up in the kernel. It will run none of its own code any more.
    #[must_use]
    pub fn is_doomed(&self) -> bool {
        let mut threads = self.threads().filter_map(|it| it.status());
        threads.any(|it| it.state == 'D' && has_signal(it.pending, Signal::KILL.as_raw()))
    }

    /// Returns whether it is in another process namespace than the caller, or has another root directory. A property that the caller
    /// may not read is taken to be the same.
    #[must_use]
    pub(crate) fn is_in_container(&self) -> bool {
        let depth = |it: &Self| it.status()?.namespace_depth;
        let root = |it: &Self| {
            let directory = fs::metadata(it.folder.join("root")).ok()?;
            Some((directory.dev(), directory.ino()))
        };
        let own = Self::own();
        depth(self).zip(depth(&own)).is_some_and(|(a, b)| a != b)
            || root(self).zip(root(&own)).is_some_and(|(a, b)| a != b)
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    fn link(&self, name: &str) -> Option<PathBuf> {
        fs::read_link(self.folder.join(name)).ok()
    }

    /// The library refuses a name that is not UTF-8, so it gets the text and not the file.
    fn parsed<T: FromRead>(&self, file: &str) -> Option<T> {
        T::from_read(self.text(file)?.as_bytes()).ok()
    }

    /// Reads the environment in a single system call wherever it fits. If the process called `exec` between two reads, we would get
    /// only the beginning.
    fn environment(&self) -> io::Result<Vec<u8>> {
        let mut file = File::open(self.folder.join("environ"))?;
        let mut shown = vec![0; ENVIRONMENT_BYTES];
        let length = file.read(&mut shown)?;
        shown.truncate(length);
        if length == ENVIRONMENT_BYTES {
            file.read_to_end(&mut shown)?;
        }
        Ok(shown)
    }
}

impl Stat {
    /// Returns whether the process has ended, even if its parent has not reaped it yet. The state is only that of the first thread;
    /// another may still hang in a write.
    #[must_use]
    pub fn is_dead(&self) -> bool {
        matches!(self.state, 'Z' | 'X') && self.threads <= 1
    }

    /// Returns whether it is suspended, by a signal such as SIGSTOP or by a debugger.
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        matches!(self.state, 'T' | 't')
    }

    fn of(stat: parsed::Stat) -> Self {
        Self {
            pid: stat.pid,
            state: stat.state,
            parent: stat.ppid,
            group: stat.pgrp,
            session: stat.session,
            is_kernel_thread: stat.flags & parsed::StatFlags::PF_KTHREAD.bits() != 0,
            threads: stat.num_threads.unsigned_abs(),
            start_time: stat.starttime,
            cpu_ticks: (stat.utime + stat.stime).saturating_add_signed(stat.cutime + stat.cstime),
        }
    }
}

impl Status {
    /// Returns whether the process ignores the signal with this number.
    #[must_use]
    pub fn ignores(&self, signal: i32) -> bool {
        has_signal(self.ignored, signal)
    }

    fn of(status: parsed::Status) -> Option<Self> {
        let switches = [
            status.voluntary_ctxt_switches,
            status.nonvoluntary_ctxt_switches,
        ];
        Some(Self {
            state: status.state.chars().next()?,
            uid: status.ruid,
            switches: switches.into_iter().flatten().sum(),
            pending: status.sigpnd,
            ignored: status.sigign,
            namespace_depth: status.nspid.map(|ids| ids.len()),
        })
    }
}

/// Parses the target of a link to something without a path, such as `socket:[7]`.
fn inode_in(target: &Path, kind: &str) -> Option<u64> {
    let inode = target.to_str()?.strip_prefix(kind)?.strip_prefix(":[")?;
    inode.strip_suffix(']')?.parse().ok()
}

fn has_signal(mask: u64, signal: i32) -> bool {
    (1..=64).contains(&signal) && mask >> (signal - 1) & 1 == 1
}

/// Splits a list in which a zero byte ends each word.
fn words(list: &[u8]) -> impl Iterator<Item = &OsStr> {
    let all = list.split_inclusive(|byte| *byte == 0);
    all.map(|word| OsStr::from_bytes(word.strip_suffix(&[0]).unwrap_or(word)))
}

fn value_in<'e>(environment: &'e [u8], name: &str) -> Option<&'e OsStr> {
    words(environment).find_map(|variable| {
        let rest = variable.as_bytes().strip_prefix(name.as_bytes())?;
        rest.strip_prefix(b"=").map(OsStr::from_bytes)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        io::{BufRead as _, BufReader},
        process::{Child, Command, Stdio},
    };

    /// Starts a shell that runs `script`, and then waits until its input is closed.
    fn shell(script: &str) -> (Child, Entry) {
        let mut child = Command::new("/bin/sh")
            .args(["-c", &format!("{script}; echo; read -r _"), "", "last"])
            .env("COLOUR", "red=ish")
            .current_dir("/usr")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut output = BufReader::new(child.stdout.as_mut().unwrap());
        output.read_line(&mut String::new()).unwrap();
        let entry = Entry::of(child.id().cast_signed());
        (child, entry)
    }

    #[test]
    fn a_child_is_described_until_it_is_reaped() {
        let before = now_ticks();
        let (mut child, entry) = shell("trap '' USR1");
        let (own, stat) = (Entry::own(), entry.stat().unwrap());
        assert!((before..=now_ticks()).contains(&stat.start_time));
        assert_eq!(stat.parent, own.pid());
        assert!(below(own.pid()).contains(&(entry.pid(), stat.start_time)));
        assert_eq!(below(entry.pid()), []);
        assert_eq!(entry.arguments()[3..], ["", "last"]);
        assert_eq!(entry.variable("COLOUR").unwrap(), "red=ish");
        assert!(entry.has_variable("COLOUR", "red=ish") && !entry.has_variable("COLOUR", "red"));
        assert_eq!(entry.working_directory().unwrap(), Path::new("/usr"));
        let status = entry.status().unwrap();
        assert!(status.ignores(Signal::USR1.as_raw()) && !status.ignores(Signal::USR2.as_raw()));
        assert_eq!(entry.owner(), Some(status.uid));
        assert!(entry.moved_bytes() > Some(0));
        assert_eq!(entry.threads().count(), 1);
        assert_eq!(entry.namespace("net"), Some(own.namespace("net").unwrap()));
        assert!(!entry.is_in_container() && !entry.is_doomed());
        child.wait().unwrap();
        assert!(!entry.exists() && !entry.is_alive() && entry.arguments().is_empty());
    }

    #[test]
    fn a_name_may_contain_anything() {
        let (mut child, entry) = shell(r"printf 'a) Z (:\377' >/proc/$$/comm");
        assert_eq!(entry.stat().unwrap().parent, Entry::own().pid());
        assert!(entry.status().is_some());
        let name = "a) Z (:\u{fffd}";
        assert_eq!(named(&[name]), [(entry.pid(), name)]);
        child.wait().unwrap();
    }

    #[test]
    fn a_process_lives_until_its_last_thread_ends() {
        let own = Entry::own().stat().unwrap();
        let zombie = |threads| Stat {
            state: 'Z',
            threads,
            ..own
        };
        assert!(zombie(1).is_dead() && !zombie(2).is_dead() && !own.is_dead());
    }

    #[test]
    fn a_control_group_includes_those_below_it() {
        let group = tempfile::tempdir().unwrap();
        fs::create_dir_all(group.path().join("a/b")).unwrap();
        fs::write(group.path().join("cgroup.procs"), "7\n8\n").unwrap();
        fs::write(group.path().join("a/b/cgroup.procs"), "9\n").unwrap();
        assert_eq!(members_below(group.path()), [7, 8, 9]);
        assert_eq!(in_control_group(""), []);
    }
}
