//! Reads the state of files, units and packages on this machine. Changes nothing.

use crate::ocf::compare::digest;
use std::{
    collections::BTreeMap,
    fs,
    io::Read as _,
    os::unix::fs::{FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// Larger files are compared by their size.
const LARGE_BYTES: u64 = 4 << 20;
/// Limits for a folder: its inventory has to fit into an attribute, and links may form a loop.
const MOST_FILES: usize = 500;
const MOST_ENTRIES: usize = 20 * MOST_FILES;
const MOST_LEVELS: usize = 4;
/// Enough digits to notice an accident.
const DIGITS: usize = 12;

pub(super) fn short_digest(bytes: &[u8]) -> String {
    digest(bytes).chars().take(DIGITS).collect()
}

/// The state of something that only has to exist.
pub(super) fn presence(path: &Path) -> Option<String> {
    path.exists().then(String::new)
}

/// Whoever owns the folder may have put anything there: a pipe, or a link to a file without an end.
pub(super) fn content(path: &Path) -> Option<String> {
    let about = fs::metadata(path).ok()?;
    match about.len() {
        _ if !about.is_file() => Some(String::new()),
        bytes if bytes > LARGE_BYTES => Some(format!("{bytes} bytes")),
        _ => Some(short_digest(&beginning(path)?)),
    }
}

/// The text of a configuration file.
pub(super) fn text(path: &Path) -> Option<String> {
    let bytes = beginning(path)?;
    let text = String::from_utf8_lossy(&bytes);
    Some(text.trim_start_matches('\u{feff}').to_owned())
}

fn beginning(path: &Path) -> Option<Vec<u8>> {
    let mut options = fs::OpenOptions::new();
    let file = options
        .read(true)
        .custom_flags(nix::libc::O_NONBLOCK)
        .open(path);
    let mut bytes = Vec::new();
    file.ok()?.take(LARGE_BYTES).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

/// The files below a folder, by their path from there.
pub(super) fn folder(path: &Path) -> BTreeMap<String, String> {
    let files = files_below(path, MOST_LEVELS, &mut { MOST_ENTRIES })
        .into_iter()
        .take(MOST_FILES);
    let states = files.filter_map(|file| {
        let name = file.strip_prefix(path).ok()?.display().to_string();
        Some((name, content(&file)?))
    });
    states.collect()
}

fn files_below(folder: &Path, levels: usize, entries_left: &mut usize) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries
        .take(*entries_left + 1)
        .map(|entry| entry.path())
        .collect();
    // Directories are read in a different order on each node, so a part of one would make equal folders differ.
    let Some(left) = entries_left.checked_sub(paths.len()) else {
        *entries_left = 0;
        return Vec::new();
    };
    *entries_left = left;
    paths.sort();
    let files = paths.into_iter().flat_map(|path| match path.is_dir() {
        true if levels > 1 => files_below(&path, levels - 1, entries_left),
        true => Vec::new(),
        false => vec![path],
    });
    files.collect()
}

/// The system identifier of a PostgreSQL data directory. Only copies of one directory share it.
pub(super) fn database(data: &Path) -> Option<String> {
    let mut identifier = [0; 8];
    let mut control = fs::File::open(data.join("global/pg_control")).ok()?;
    control.read_exact(&mut identifier).ok()?;
    Some(u64::from_ne_bytes(identifier).to_string())
}

/// A digest of those among these files, and the files in these folders, whose beginning shows that they have data. It is empty if none has.
pub(super) fn data_files(paths: &[PathBuf], has_data: fn(&[u8]) -> bool) -> String {
    let files = paths.iter().flat_map(|path| match path.is_dir() {
        true => files_below(path, 1, &mut { MOST_FILES }),
        false => vec![path.clone()],
    });
    let states = files.filter_map(|file| {
        let bytes = beginning(&file).filter(|bytes| has_data(bytes))?;
        Some(format!(
            "{}{}",
            short_digest(&bytes),
            fs::metadata(&file).ok()?.len()
        ))
    });
    states.collect()
}

/// The value that PostgreSQL would use for a setting. `config` is its configuration file, unless that is in the data directory.
pub(super) fn postgresql_setting(
    pg_ctl: &Path,
    data: &Path,
    config: Option<&PathBuf>,
    name: &str,
) -> Option<String> {
    let mut postgres = Command::new(pg_ctl.with_file_name("postgres"));
    // The server's user can read the environment of this process.
    postgres.env_clear().current_dir("/");
    // With `-C` as its first option, the server only prints the value.
    postgres.args(["-C", name, "-D"]).arg(data);
    postgres.args(config.map(|file| format!("--config-file={}", file.display())));
    Some(output(&mut postgres).trim().to_owned()).filter(|value| !value.is_empty())
}

/// DRBD's configuration, as `drbdadm` has understood it. The dump of a single resource would lack the common section.
pub(super) fn drbd_configuration() -> String {
    output(Command::new("drbdadm").args(["dump", "all"]))
}

/// What the kernel's NFS server is to export.
pub(super) fn exports() -> String {
    let more = files_below(Path::new("/etc/exports.d"), 1, &mut { MOST_FILES });
    let more = more
        .into_iter()
        .filter(|file| file.extension().is_some_and(|e| e == "exports"));
    let files = [PathBuf::from("/etc/exports")].into_iter().chain(more);
    files
        .filter_map(|file| text(&file))
        .collect::<Vec<_>>()
        .join("\n")
}

/// What all nodes see alike if they share this file or disk: the number of the inode, or the UUID of what is on the disk.
pub(super) fn storage_identity(path: &Path) -> Option<String> {
    let about = fs::metadata(path).ok()?;
    if !about.file_type().is_block_device() {
        return about.is_file().then(|| about.ino().to_string());
    }
    let tags = ["--probe", "-s", "UUID", "-s", "PTUUID", "-o", "value"];
    Some(output(Command::new("blkid").args(tags).arg(path)))
}

pub(super) fn libvirt_answers(hypervisor: Option<&str>) -> bool {
    let connect = hypervisor.map(|uri| format!("--connect={uri}"));
    let uri = output(Command::new("virsh").args(connect).arg("uri"));
    !uri.trim().is_empty()
}

/// What systemd knows about a unit.
pub(super) struct Unit(String);

impl Unit {
    /// Returns `None` if the unit does not exist or is masked, or systemd is not running.
    pub(super) fn of(systemctl: &Path, name: &str) -> Option<Self> {
        let wanted =
            "--property=LoadState,ActiveState,UnitFileState,FragmentPath,DropInPaths,ExecStart";
        let unit = Self(output(
            Command::new(systemctl).args(["show", wanted, "--", name]),
        ));
        (unit.property("LoadState") == "loaded").then_some(unit)
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.property("UnitFileState") == "enabled"
    }

    pub(super) fn is_active(&self) -> bool {
        self.property("ActiveState") == "active"
    }

    pub(super) fn file(&self) -> PathBuf {
        self.property("FragmentPath").into()
    }

    /// A digest of its file and its drop-ins, except those in `/run`: the cluster adds one where the unit runs.
    pub(super) fn state(&self) -> String {
        let drop_ins = self.property("DropInPaths").split_whitespace();
        let drop_ins = drop_ins.filter(|path| !path.starts_with("/run/"));
        let files = [self.file()].into_iter().chain(drop_ins.map(PathBuf::from));
        files.filter_map(|file| content(&file)).collect()
    }

    pub(super) fn program(&self) -> Option<&Path> {
        let mut words = self.property("ExecStart").split_whitespace();
        let path = Path::new(words.find_map(|word| word.strip_prefix("path="))?);
        path.is_absolute().then_some(path)
    }

    fn property(&self, name: &str) -> &str {
        let mut pairs = self.0.lines().filter_map(|line| line.split_once('='));
        pairs.find(|(known, _)| *known == name).map_or("", |p| p.1)
    }
}

/// The name and version of the Debian package of each file that belongs to one.
pub(super) fn packages<'p>(files: &[&'p Path]) -> Vec<(&'p Path, String, String)> {
    let spelled = files.iter().flat_map(|file| spellings(file));
    let owners = output(Command::new("dpkg-query").arg("--search").args(spelled));
    let owners = owners.lines().filter_map(|line| line.split_once(": "));
    // Diversions, and folders that several packages share.
    let owners: Vec<(&str, &str)> = owners.filter(|(name, _)| !name.contains(' ')).collect();
    if owners.is_empty() {
        return Vec::new();
    }
    let mut show = Command::new("dpkg-query");
    let versions = output(show.arg("--show").args(owners.iter().map(|(name, _)| name)));
    let versions: BTreeMap<&str, &str> = versions
        .lines()
        .filter_map(|l| l.split_once('\t'))
        .collect();
    let found = files.iter().filter_map(|file| {
        let known = spellings(file);
        let (name, _) = owners
            .iter()
            .find(|(_, path)| known.iter().any(|k| k == Path::new(path)))?;
        Some((*file, (*name).to_owned(), (*versions.get(name)?).to_owned()))
    });
    found.collect()
}

/// `/bin` and `/lib` are links into `/usr`, and dpkg knows a file by only one of its names.
fn spellings(file: &Path) -> [PathBuf; 2] {
    let other = match file.strip_prefix("/usr") {
        Ok(rest) => Path::new("/").join(rest),
        Err(_) => Path::new("/usr").join(file.strip_prefix("/").unwrap_or(file)),
    };
    [file.to_owned(), other]
}

/// What a program prints; nothing if it is not installed. The time limit is that of the agent that called us.
fn output(command: &mut Command) -> String {
    let ended = command.env("LC_ALL", "C").stdin(Stdio::null()).output();
    ended.map_or_else(
        |_| String::new(),
        |e| String::from_utf8_lossy(&e.stdout).into_owned(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn links_do_not_make_a_folder_endless() {
        let dir = tempfile::tempdir().unwrap();
        symlink("/proc/self/pagemap", dir.path().join("endless")).unwrap();
        assert!(content(&dir.path().join("endless")).is_some());
        for number in 0..200 {
            symlink(".", dir.path().join(number.to_string())).unwrap();
        }
        let mut entries_left = MOST_ENTRIES;
        assert!(files_below(dir.path(), MOST_LEVELS, &mut entries_left).len() <= MOST_ENTRIES);
        assert_eq!(entries_left, 0);
    }

    #[test]
    fn a_directory_is_read_whole_or_not_at_all() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["a", "b", "c"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let found = |mut limit| files_below(dir.path(), 1, &mut limit).len();
        assert_eq!([found(2), found(3)], [0, 3]);
    }
}
