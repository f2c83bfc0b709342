//! Finds the pid and state files of the resource. The test deletes them, so a file of another program must never be among them.

use super::snapshot::Process;
use crate::{Action, Agent, Runner, metadata::Metadata};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Read as _},
    path::{Path, PathBuf},
    time::SystemTime,
};

/// Where services and agents keep files that must not survive a boot.
const VOLATILE: &str = "/run";
/// How deep those directories are searched.
const DEPTH: usize = 3;
/// Where pid files are also put.
const TEMPORARY: [&str; 2] = ["/tmp", "/var/tmp"];
/// How much of a file is read to find a process id, in bytes.
const HEAD_BYTES: u64 = 64;
/// How much of an agent or a configuration is searched for paths, in bytes.
const TEXT_BYTES: u64 = 1 << 20;

/// Files, with the time of their last change.
type Listing = BTreeMap<PathBuf, Option<SystemTime>>;

/// The files that the resource has written during the test.
pub(super) struct StateFiles {
    resource: String,
    /// The paths among its parameters and their defaults, and the pid files that those files or the agent mention.
    named: BTreeSet<PathBuf>,
    /// Directories in which any state file is looked for. Elsewhere, only pid files are.
    volatile: Vec<PathBuf>,
    /// What was there before the test.
    initial: Listing,
    found: BTreeSet<PathBuf>,
}

impl StateFiles {
    /// Records which files exist before the resource is started for the first time.
    pub(super) fn new(start: &Action, metadata: &Metadata, runner: &Runner) -> Self {
        let defaults = metadata.parameters.iter().flat_map(|p| &p.default);
        let values = start.parameters.values().chain(defaults);
        let volatile = runner
            .config()
            .scratch_dir
            .iter()
            .cloned()
            .chain([VOLATILE.into()]);
        let named = values.map(PathBuf::from).filter(|path| path.is_absolute());
        let mut named: BTreeSet<PathBuf> = named.collect();
        let mut texts = named.clone();
        if let Ok(Agent::Ocf(script)) = runner.locate(start) {
            texts.insert(script);
        }
        named.extend(texts.iter().flat_map(|file| pid_files_in(file)));
        Self::among(&start.resource, named, volatile.collect())
    }

    fn among(resource: &str, named: BTreeSet<PathBuf>, volatile: Vec<PathBuf>) -> Self {
        let mut files = Self {
            resource: resource.to_owned(),
            named,
            volatile,
            initial: Listing::new(),
            found: BTreeSet::new(),
        };
        files.initial = files.list();
        files
    }

    /// Looks for further files, while the resource runs with these processes.
    pub(super) fn search(&mut self, pids: &[i32]) {
        for (file, changed) in self.list() {
            if self.initial.get(&file) != Some(&changed) && self.is_own(&file, pids) {
                self.found.insert(file);
            }
        }
    }

    /// The processes that the resource's named pid files hold, if they are younger than the test. Another daemon may have started them.
    pub(super) fn servers(&self) -> Vec<Process> {
        let began = i32::try_from(std::process::id()).ok();
        let began = began.and_then(host::proc::start_time).unwrap_or(u64::MAX);
        let pids = self.named.iter().filter_map(|file| pid_in(file));
        let servers = pids.filter_map(|pid| Some((pid, host::proc::start_time(pid)?)));
        servers.filter(|(_, started)| *started >= began).collect()
    }

    /// The files that were found.
    pub(super) fn found(&self) -> impl Iterator<Item = PathBuf> {
        self.found.iter().cloned()
    }

    /// Deletes the files that were found, and returns those that were still there.
    pub(super) fn delete(&mut self) -> Vec<PathBuf> {
        let found = std::mem::take(&mut self.found).into_iter();
        found.filter(|file| fs::remove_file(file).is_ok()).collect()
    }

    /// Other programs write files at the same time. A file is the resource's if it holds the id of one of its processes. So is a
    /// new, volatile one that a parameter names or that is named after the resource, unless it holds the id of another process.
    fn is_own(&self, file: &Path, pids: &[i32]) -> bool {
        let pid = pid_in(file);
        if pid.is_some_and(|pid| pids.contains(&pid)) {
            return true;
        }
        let is_of_another = pid.and_then(host::proc::start_time).is_some();
        let is_volatile = self.volatile.iter().any(|dir| file.starts_with(dir));
        let words = |text: &str| format!("-{}-", text.replace(['.', '_'], "-"));
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let is_named = self.named.contains(file) || words(&name).contains(&words(&self.resource));
        is_volatile && is_named && !is_of_another && !self.initial.contains_key(file)
    }

    fn list(&self) -> Listing {
        let mut files = Listing::new();
        let near = self.named.iter().flat_map(|path| path.ancestors().take(2));
        for folder in near.chain(TEMPORARY.iter().map(Path::new)) {
            gather(folder, 1, &mut files);
        }
        files.retain(|file, _| {
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            name.contains("pid") || self.named.contains(file)
        });
        for folder in &self.volatile {
            gather(folder, DEPTH, &mut files);
        }
        files
    }
}

fn gather(folder: &Path, depth: usize, files: &mut Listing) {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    for entry in entries {
        match entry.metadata() {
            Ok(kind) if kind.is_dir() && depth > 1 => gather(&entry.path(), depth - 1, files),
            Ok(kind) if !kind.is_dir() => {
                files.insert(entry.path(), kind.modified().ok());
            }
            _ => {}
        }
    }
}

/// The number that is the whole first line of a file. A log may begin with a process id too, but goes on.
fn pid_in(file: &Path) -> Option<i32> {
    head(file, HEAD_BYTES)?.lines().next()?.trim().parse().ok()
}

/// The absolute paths in a script or a configuration that look like those of pid files.
fn pid_files_in(file: &Path) -> Vec<PathBuf> {
    let text = head(file, TEXT_BYTES).unwrap_or_default();
    let words = text.split(|c: char| !c.is_alphanumeric() && !"/._-".contains(c));
    // In a shell's `${NAME:-/path}`, the path follows a dash.
    let words = words.map(|word| word.trim_start_matches('-'));
    let paths = words.filter(|word| word.starts_with('/') && word.ends_with("pid"));
    paths.map(PathBuf::from).collect()
}

/// The beginning of a regular file with text.
fn head(file: &Path, bytes: u64) -> Option<String> {
    let opened = file.is_file().then(|| File::open(file).ok())??;
    io::read_to_string(opened.take(bytes)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_and_configurations_name_pid_files() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "pid /opt/a.pid;\nroot /srv;\nfile=${OCF_RESKEY_pid:-/var/b/pid}\n";
        fs::write(&file, text).unwrap();
        let named = ["/opt/a.pid", "/var/b/pid"].map(PathBuf::from);
        assert_eq!(pid_files_in(file.path()), named);
    }

    #[test]
    fn only_the_files_of_the_resource_are_deleted() {
        let top = tempfile::tempdir().unwrap();
        let path = |name: &str| top.path().join(name);
        for dir in ["run", "data"] {
            fs::create_dir(path(dir)).unwrap();
        }
        for old in ["run/stale.pid", "run/db.conf"] {
            let file = File::create(path(old)).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        }
        let named = [path("data"), path("data/db.log")].into();
        let mut files = StateFiles::among("db", named, vec![path("run")]);
        let (own, another) = (i32::MAX, std::process::id());
        for (name, text) in [
            ("data/db.log", format!("{own} has started\n")),
            ("data/main.pid", format!("{own}\n/data\n")),
            ("data/rows", format!("{own}\n")),
            ("run/Dummy-db.state", String::new()),
            ("run/db.conf", "changed".to_owned()),
            ("run/db.pid", format!("{another}\n")),
            ("run/dbus.socket", String::new()),
            ("run/stale.pid", format!("{own}\n")),
        ] {
            fs::write(path(name), text).unwrap();
        }
        files.search(&[own]);
        let deleted = ["data/main.pid", "run/Dummy-db.state", "run/stale.pid"];
        assert_eq!(files.delete(), deleted.map(path));
    }
}
