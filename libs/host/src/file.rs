//! Replaces a file in one step: a draft is written beside it, and then gets its name. A reader sees the old content or the new
//! content, and never a part.

use std::{
    ffi::OsStr,
    fs::{self, File},
    io::{self, Read},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

/// How a file is replaced.
#[derive(Clone, Copy, Debug)]
pub struct Options<'a> {
    mode: u32,
    syncs_content: bool,
    syncs_name: bool,
    draft: Option<&'a OsStr>,
}

impl<'a> Options<'a> {
    /// The new content is on the disk before it gets the name, and the name is on the disk before [`replace`] returns. The file gets
    /// the permission bits `mode`, less the umask.
    #[must_use]
    pub const fn synced(mode: u32) -> Self {
        Self {
            mode,
            syncs_content: true,
            syncs_name: true,
            draft: None,
        }
    }

    /// As [`Self::synced`], but a power cut may bring the old file back. The folder need not be readable.
    #[must_use]
    pub const fn content_synced(mode: u32) -> Self {
        Self {
            syncs_name: false,
            ..Self::synced(mode)
        }
    }

    /// Nothing waits for the disk, so a power cut may leave the file empty. The file gets the permission bits `mode`, less the umask.
    #[must_use]
    pub const fn unsynced(mode: u32) -> Self {
        Self {
            syncs_content: false,
            ..Self::content_synced(mode)
        }
    }

    /// Gives the draft this name instead of a random one, so that the next writer removes the draft of a writer that was killed. Only
    /// one writer at a time may use the name in a folder.
    #[must_use]
    pub fn draft(self, name: &'a (impl AsRef<OsStr> + ?Sized)) -> Self {
        Self {
            draft: Some(name.as_ref()),
            ..self
        }
    }
}

/// Replaces or creates the file at `path`, and returns the new file, open for writing at its end.
///
/// The new file belongs to the user as whom the calling thread accesses files. A link in the place of the file or of its draft is
/// replaced, and never followed. Links among the folders above are followed, so act as the folder's owner if that is another user.
///
/// # Errors
/// The kernel refuses. No draft is left, and the old content is still there, unless only the last sync has failed.
pub fn replace(path: &Path, mut content: impl Read, options: Options<'_>) -> io::Result<File> {
    replace_from(path, &mut |file| io::copy(&mut content, file), options)
}

/// Is not generic, so that it is compiled only once.
fn replace_from(
    path: &Path,
    fill: &mut dyn FnMut(&mut File) -> io::Result<u64>,
    options: Options<'_>,
) -> io::Result<File> {
    let folder = folder_of(path);
    let mut prefix = path.file_name().unwrap_or_default().to_owned();
    prefix.push(".new");
    let mut names = tempfile::Builder::new();
    match options.draft {
        Some(name) => {
            remove_if_present(&folder.join(name))?;
            names.prefix(name).rand_bytes(0)
        }
        None => names.prefix(&prefix),
    };
    let mut draft = names.make_in(folder, |draft| {
        let mut new = File::options();
        new.write(true).create_new(true).mode(options.mode);
        new.open(draft)
    })?;
    fill(draft.as_file_mut())?;
    if options.syncs_content {
        draft.as_file().sync_all()?;
    }
    let file = draft.persist(path)?;
    if options.syncs_name {
        sync_folder_of(path)?;
    }
    Ok(file)
}

/// Waits until the disk knows that `path` was created, renamed or removed.
///
/// # Errors
/// The kernel refuses.
pub fn sync_folder_of(path: &Path) -> io::Result<()> {
    File::open(folder_of(path))?.sync_all()
}

fn folder_of(path: &Path) -> &Path {
    let named = path.parent().filter(|it| !it.as_os_str().is_empty());
    named.unwrap_or(Path::new("."))
}

fn remove_if_present(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        io::Write as _,
        os::unix::fs::{PermissionsExt as _, symlink},
    };

    fn names(folder: &Path) -> Vec<String> {
        let entries = fs::read_dir(folder).unwrap().flatten();
        let mut all = Vec::from_iter(entries.map(|it| it.file_name().into_string().unwrap()));
        all.sort();
        all
    }

    #[test]
    fn the_new_file_has_the_new_content_and_mode_and_stays_open() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a");
        replace(&path, &b"one"[..], Options::unsynced(0o644)).unwrap();
        let mut file = replace(&path, &b"two"[..], Options::synced(0o400)).unwrap();
        file.write_all(b", three").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"two, three");
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o400);
        assert_eq!(names(folder.path()), ["a"]);
    }

    #[test]
    fn links_in_the_place_of_the_file_and_of_its_draft_are_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let [path, draft, other] = ["a", "draft", "other"].map(|it| folder.path().join(it));
        fs::write(&other, "kept").unwrap();
        symlink(&other, &path).unwrap();
        symlink(&other, &draft).unwrap();
        replace(&path, &b"new"[..], Options::synced(0o600).draft("draft")).unwrap();
        assert_eq!(fs::read(&other).unwrap(), b"kept");
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(names(folder.path()), ["a", "other"]);
    }

    #[test]
    fn a_failure_keeps_the_old_content_and_leaves_no_draft() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a");
        fs::write(&path, "old").unwrap();
        let unreadable = b"half".chain(File::open(folder.path()).unwrap());
        let error = replace(&path, unreadable, Options::synced(0o600)).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::IsADirectory);
        assert_eq!(fs::read(&path).unwrap(), b"old");
        assert_eq!(names(folder.path()), ["a"]);
    }

    #[test]
    fn the_error_is_that_of_the_kernel() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("missing/a");
        let error = replace(&path, io::empty(), Options::synced(0o600)).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(2));
    }
}
