//! Describes what a node has for directories that are about to be mirrored. It changes nothing.

pub use super::directory::SET_ASIDE;

use super::volume::{self, Volume};
use crate::programs::run;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::unix::{
        ffi::OsStrExt as _,
        fs::{FileTypeExt as _, MetadataExt as _},
    },
    path::{Path, PathBuf},
};

/// The programs that the agent runs, and their packages in Debian.
const PROGRAMS: [(&str, &str); 5] = [
    ("drbdadm", "drbd-utils"),
    ("wg", "wireguard-tools"),
    ("rsync", "rsync"),
    ("mkfs.ext4", "e2fsprogs"),
    ("modprobe", "kmod"),
];
const MODULES: [&str; 2] = ["drbd", "wireguard"];
/// Directories with more data than this are taken to differ between the nodes.
const COMPARED_BYTES: u64 = 64 << 20;

/// What one node has.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Site {
    /// The packages that are missing.
    pub missing_packages: Vec<String>,
    /// The modules that the kernel lacks.
    pub missing_modules: Vec<String>,
    /// What is in each directory.
    pub directories: BTreeMap<String, Content>,
    /// The size of the named device, or why it cannot be used.
    pub device: Option<Result<u64, String>>,
    /// The id of each user and group, by a name such as `user www-data`.
    pub accounts: BTreeMap<String, u32>,
}

/// What one node has in a directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Content {
    /// Why the directory cannot be mirrored.
    pub obstacle: Option<String>,
    /// The node has no such directory.
    pub is_missing: bool,
    /// The room that its files need.
    pub bytes: u64,
    /// Whether any of its files has content.
    pub has_data: bool,
    /// A digest of its names and contents, unless it is too large for that.
    pub digest: Option<String>,
    /// The accounts that own its files, named as in [`Site::accounts`].
    pub owners: BTreeSet<String>,
    /// The largest volume for which the node has room.
    pub room_bytes: u64,
    /// The volume of an earlier mirror of this directory, and the file that notes it.
    pub earlier: Option<(String, PathBuf)>,
}

impl Site {
    /// Looks at this node. `device` may be empty.
    #[must_use]
    pub fn of(directories: &[String], device: &str) -> Self {
        let lacks = |script: &str, name: &str| run(&["sh", "-c", script, name], 10).is_err();
        let programs = PROGRAMS
            .iter()
            .filter(|(program, _)| lacks(r#"command -v "$0""#, program));
        let modules = MODULES
            .iter()
            .filter(|it| lacks(r#"test -d "/sys/module/$0" || modprobe --dry-run "$0""#, it));
        let accounts = BTreeMap::from_iter(
            accounts("user", "/etc/passwd").chain(accounts("group", "/etc/group")),
        );
        Self {
            missing_packages: programs.map(|(_, package)| (*package).to_owned()).collect(),
            missing_modules: modules.map(|it| (*it).to_owned()).collect(),
            directories: directories
                .iter()
                .map(|it| (it.clone(), Content::of(it, &accounts)))
                .collect(),
            device: (!device.is_empty()).then(|| size_if_empty(device)),
            accounts,
        }
    }
}

fn accounts(kind: &str, file: &str) -> impl Iterator<Item = (String, u32)> {
    let text = fs::read_to_string(file).unwrap_or_default();
    let all = text.lines().filter_map(|line| {
        let mut fields = line.split(':');
        Some((
            format!("{kind} {}", fields.next()?),
            fields.nth(1)?.parse().ok()?,
        ))
    });
    Vec::from_iter(all).into_iter()
}

fn size_if_empty(device: &str) -> Result<u64, String> {
    if !fs::metadata(device).is_ok_and(|it| it.file_type().is_block_device()) {
        return Err(format!("{device} is no block device"));
    }
    match volume::signatures(device)? {
        none if none.is_empty() => volume::bytes_of(device),
        found => Err(format!("{device} is not empty ({found})")),
    }
}

impl Content {
    fn of(directory: &str, accounts: &BTreeMap<String, u32>) -> Self {
        let path = Path::new(directory);
        let existing = |path: &'_ Path| {
            path.ancestors()
                .find(|it| it.symlink_metadata().is_ok())
                .unwrap_or(path)
                .to_owned()
        };
        let free = rustix::fs::statvfs(existing(volume::FOLDER.as_ref()))
            .map_or(0, |it| it.f_bavail * it.f_frsize);
        let mut content = Self {
            room_bytes: free.max(volume::group_below(directory).map_or(0, |(_, free)| free)),
            earlier: Volume::of_directory(directory).map(|(volume, note)| (volume.path, note)),
            ..Self::default()
        };
        let (nearest, mut ids) = (existing(path), BTreeSet::new());
        content.is_missing = nearest != path;
        let mount = host::mounts::all()
            .into_iter()
            .find(|it| it.folder.starts_with(path));
        content.obstacle = match (fs::canonicalize(&nearest), mount) {
            (Ok(real), _) if real != nearest => Some(format!(
                "{} leads through a link to {}",
                nearest.display(),
                real.display()
            )),
            (_, Some(mount)) => Some(format!(
                "another file system is mounted on {}",
                mount.folder.display()
            )),
            _ if !nearest.is_dir() => Some(format!("{} is no directory", nearest.display())),
            _ if nearest != path => None,
            _ => content
                .walk(path, &mut ids)
                .err()
                .map(|error| format!("{directory} cannot be read: {error}")),
        };
        let owns = |(name, id): &(&String, &u32)| ids.contains(&(name.starts_with("user "), **id));
        content.owners = accounts
            .iter()
            .filter(owns)
            .map(|(name, _)| name.clone())
            .collect();
        content
    }

    /// Adds up the files, which may vanish meanwhile. Each id says first whether it is a user's.
    fn walk(&mut self, top: &Path, ids: &mut BTreeSet<(bool, u32)>) -> io::Result<()> {
        let (mut digest, mut open) = (Context::new(&SHA256), vec![top.to_owned()]);
        while let Some(path) = open.pop() {
            let Ok(found) = path.symlink_metadata() else {
                continue;
            };
            ids.extend([(true, found.uid()), (false, found.gid())]);
            self.bytes += (found.blocks() * 512).max(8 << 10);
            self.has_data |= found.is_file() && found.len() > 0;
            digest.update(path.as_os_str().as_bytes());
            if found.is_dir() {
                let entries = fs::read_dir(&path)?.flatten();
                open.extend(BTreeSet::from_iter(entries.map(|it| it.path())));
            } else if found.is_file() && self.bytes <= COMPARED_BYTES {
                digest.update(&crate::files::read_plain(&path, COMPARED_BYTES).unwrap_or_default());
            }
        }
        self.digest =
            (self.bytes <= COMPARED_BYTES).then(|| crate::files::hex(digest.finish().as_ref()));
        Ok(())
    }
}
