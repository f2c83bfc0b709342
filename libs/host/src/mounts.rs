//! Reads the file systems that this process sees mounted.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// How the kernel writes the characters that would end a field or a line. The backslash must come last.
const ESCAPES: [(&str, &str); 4] = [
    ("\\040", " "),
    ("\\011", "\t"),
    ("\\012", "\n"),
    ("\\134", "\\"),
];

/// One mount.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    /// What is mounted, such as a device.
    pub source: String,
    /// Where it is mounted.
    pub folder: PathBuf,
    /// The type of the file system.
    pub kind: String,
}

/// Returns the mounts in the order in which they were made.
#[must_use]
pub fn all() -> Vec<Mount> {
    read(&String::from_utf8_lossy(
        &fs::read("/proc/self/mounts").unwrap_or_default(),
    ))
}

/// Returns the topmost mount on a folder, whose path must have no link.
#[must_use]
pub fn at(folder: &Path) -> Option<Mount> {
    all().into_iter().rfind(|it| it.folder == folder)
}

fn read(table: &str) -> Vec<Mount> {
    let plain = |field: &str| {
        ESCAPES
            .iter()
            .fold(field.to_owned(), |it, (from, to)| it.replace(from, to))
    };
    let mounts = table.lines().filter_map(|line| {
        let mut fields = line.split(' ').map(plain);
        Some(Mount {
            source: fields.next()?,
            folder: fields.next()?.into(),
            kind: fields.next()?,
        })
    });
    mounts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_may_have_blanks_and_backslashes() {
        let mounts = read("/dev/drbd700 /srv/my\\040shop\\134040 ext4 rw,sync 0 0\n");
        assert_eq!(mounts[0].folder, Path::new("/srv/my shop\\040"));
        assert_eq!(
            (&*mounts[0].source, &*mounts[0].kind),
            ("/dev/drbd700", "ext4")
        );
    }
}
