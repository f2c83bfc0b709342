//! Remembers which folders of tablespaces a new copy fills, so that they can be emptied again if it is interrupted.
//!
//! `pg_basebackup` writes them in their final place, and links them last. Only a folder that was empty before is ever emptied.
//! All of this must run as the server's user.

use crate::selinux;
use serde::{Deserialize, Serialize};
use std::{
    fs,
    io::{self, Write as _},
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _},
    path::{Path, PathBuf},
    time::{Instant, SystemTime},
};

/// The ending of the folder beside the data that has the note.
pub(super) const NOTES: &str = "new-tablespaces";
const FILE: &str = "places";

/// A folder that was empty. If a disk has been mounted there since, the same path leads to another.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Place {
    path: PathBuf,
    inode: u64,
    created: Option<SystemTime>,
}

impl Place {
    fn at(path: &Path) -> Option<Self> {
        let about = fs::metadata(path).ok()?;
        Some(Self {
            path: path.canonicalize().ok()?,
            inode: about.ino(),
            created: about.created().ok(),
        })
    }
}

/// Notes those of these folders that are empty or missing.
pub(super) fn note(notes: &Path, folders: &[&Path]) -> io::Result<()> {
    let places = folders.iter().filter_map(|folder| {
        let is_new = !folder.exists();
        // If it cannot be made, the copy fails and says why.
        let _ = fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(folder);
        if is_new {
            selinux::label_by_policy(folder);
        }
        let is_empty = fs::read_dir(folder).ok()?.next().is_none();
        is_empty.then(|| Place::at(folder))?
    });
    let mut file = fs::File::create(notes.join(FILE))?;
    file.write_all(&serde_json::to_vec(&Vec::from_iter(places))?)?;
    file.sync_all()?;
    fs::File::open(notes)?.sync_all()
}

/// Empties the folders that were noted, except those that the database in `data` uses, and removes the note.
pub(super) fn clear(notes: &Path, data: &Path, until: Instant) -> io::Result<()> {
    let text = match fs::read(notes.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        text => text?,
    };
    let links = fs::read_dir(data.join("pg_tblspc")).into_iter().flatten();
    let used = Vec::from_iter(links.flatten().flat_map(|it| it.path().canonicalize()));
    // A note that was cut short is older than anything that the copy has written.
    for place in serde_json::from_slice::<Vec<Place>>(&text).unwrap_or_default() {
        if Place::at(&place.path).as_ref() == Some(&place) && !used.contains(&place.path) {
            let entries = fs::read_dir(&place.path)?.flatten();
            let own = entries.filter(|it| it.file_name().as_encoded_bytes().starts_with(b"PG_"));
            for folder in own.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir())) {
                empty(&folder.path(), until)?;
                fs::remove_dir(folder.path())?;
            }
        }
    }
    fs::remove_file(notes.join(FILE))
}

/// Removes the content of a folder without following a link in it.
pub(super) fn empty(folder: &Path, until: Instant) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if Instant::now() >= until {
            return Err(io::ErrorKind::TimedOut.into());
        }
        match entry.file_type()?.is_dir() {
            true => empty(&entry.path(), until).and_then(|()| fs::remove_dir(entry.path()))?,
            false => fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::programs::in_seconds;

    #[test]
    fn only_what_the_interrupted_copy_has_written_is_removed() {
        let top = tempfile::tempdir().unwrap();
        let at = |name: &str| top.path().join(name);
        let fill = |name: &str| fs::create_dir_all(at(name).join("PG_15_1/5")).unwrap();
        let names = ["new", "full", "mounted", "restored"];
        fill("full");
        let folders = names.map(at);
        note(top.path(), &folders.each_ref().map(PathBuf::as_path)).unwrap();
        fs::rename(at("mounted"), at("below")).unwrap();
        names.into_iter().for_each(fill);
        fs::create_dir_all(at("data/pg_tblspc")).unwrap();
        std::os::unix::fs::symlink(at("restored"), at("data/pg_tblspc/1")).unwrap();
        let left = || {
            clear(top.path(), &at("data"), in_seconds(60)).unwrap();
            names.map(|name| at(name).join("PG_15_1").exists())
        };
        assert_eq!(left(), [false, true, true, true]);
        fill("new");
        assert_eq!(left(), [true; 4], "the note counts once");
    }
}
