//! Reads and writes the copied paths. A link is copied as a link, and is never followed, wherever it is on the way.

use super::merge::{Content, Entry, Tree};
use nix::unistd::{Gid, Group, Uid, User};
use rustix::{
    fd::{AsRawFd as _, OwnedFd},
    fs::{CWD, Mode, OFlags, ResolveFlags, openat2},
};
use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read as _},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown, lchown, symlink},
    path::{Path, PathBuf},
};

/// The most content and the most entries of one version. A task carries it whole.
const MOST_BYTES: u64 = 4 << 20;
const MOST_ENTRIES: usize = 5_000;
/// The name under which a file is written before it gets its own.
const DRAFT: &str = ".systole-draft";

fn open(path: &Path, flags: OFlags) -> io::Result<OwnedFd> {
    let flags = flags | OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(openat2(
        CWD,
        path,
        flags,
        Mode::empty(),
        ResolveFlags::NO_SYMLINKS,
    )?)
}

/// Reads at most so many bytes of a file whose path has no link.
pub(crate) fn read_plain(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::from(open(path, OFlags::empty())?)
        .take(limit)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Opens the folder above a path, and returns a path to the same entry that leads through that folder for as long as it is open.
fn pinned(path: &Path) -> io::Result<(OwnedFd, PathBuf)> {
    let folder = open(path.parent().unwrap_or(path), OFlags::DIRECTORY)?;
    let inside = Path::new("/proc/self/fd").join(folder.as_raw_fd().to_string());
    Ok((folder, inside.join(path.file_name().unwrap_or_default())))
}

/// Reads everything in and below these paths, except sockets, pipes and devices.
pub(super) fn scan(roots: &[String]) -> Result<Tree, String> {
    let (mut tree, mut open, mut room) = (Tree::new(), roots.to_vec(), MOST_BYTES);
    while let Some(path) = open.pop() {
        match read(path.as_ref(), room + 1, &mut open) {
            Ok(Some(entry)) => {
                let length = if let Content::File(bytes) = &entry.content {
                    bytes.len()
                } else {
                    0
                };
                let left = room
                    .checked_sub(length as u64)
                    .filter(|_| tree.len() < MOST_ENTRIES);
                room = left.ok_or_else(|| {
                    format!("they have more than {} MiB or {MOST_ENTRIES} entries; mirror a large directory with --replicate instead", MOST_BYTES >> 20)
                })?;
                tree.insert(path, entry);
            }
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(format!("cannot read {}: {error}", path.escape_debug()));
            }
            _ => {}
        }
    }
    Ok(tree)
}

fn read(path: &Path, limit: u64, children: &mut Vec<String>) -> io::Result<Option<Entry>> {
    let (_folder, inside) = pinned(path)?;
    let (found, text) = (inside.symlink_metadata()?, |it: PathBuf| {
        it.into_os_string().into_string()
    });
    let not_text = |name| io::Error::other(format!("the name {name:?} is not UTF-8"));
    let content = if found.is_symlink() {
        Content::Link(text(inside.read_link()?).map_err(not_text)?)
    } else if found.is_file() {
        Content::File(read_plain(path, limit)?)
    } else if found.is_dir() {
        for name in fs::read_dir(&inside)?.take(MOST_ENTRIES + 1) {
            let name = Some(name?.file_name()).filter(|it| it != DRAFT);
            children.extend(
                name.map(|it| text(path.join(it)).map_err(not_text))
                    .transpose()?,
            );
        }
        Content::Folder
    } else {
        return Ok(None);
    };
    let user = User::from_uid(Uid::from_raw(found.uid()))?.map(|it| it.name);
    let group = Group::from_gid(Gid::from_raw(found.gid()))?.map(|it| it.name);
    Ok(Some(Entry {
        content,
        mode: found.mode() & 0o7777,
        user: user.unwrap_or_else(|| found.uid().to_string()),
        group: group.unwrap_or_else(|| found.gid().to_string()),
    }))
}

/// Returns the ids of an entry's owners on this node, where they may have other numbers.
pub(super) fn owners(entry: &Entry) -> Result<(u32, u32), String> {
    let user = User::from_name(&entry.user)
        .ok()
        .flatten()
        .map(|it| it.uid.as_raw());
    let group = Group::from_name(&entry.group)
        .ok()
        .flatten()
        .map(|it| it.gid.as_raw());
    let id = |found: Option<u32>, kind, name: &str| {
        found
            .or(name.parse().ok())
            .ok_or_else(|| format!("this node has no {kind} {name}"))
    };
    Ok((
        id(user, "user", &entry.user)?,
        id(group, "group", &entry.group)?,
    ))
}

/// Makes the folders above a copied path, unless a link is on the way.
pub(super) fn make_parents(root: &str) -> Result<(), String> {
    let missing = Path::new(root)
        .ancestors()
        .skip(1)
        .take_while(|it| it.symlink_metadata().is_err());
    let mut from_top = Vec::from_iter(missing).into_iter().rev();
    let made =
        from_top.try_for_each(|it| pinned(it).and_then(|(_folder, inside)| fs::create_dir(inside)));
    made.map_err(|error| format!("cannot make the folder for {root}: {error}"))
}

/// Deletes an entry. A folder that still has something in it stays.
pub(super) fn delete(path: &str) -> Result<(), String> {
    let work = || {
        let (folder, inside) = pinned(path.as_ref())?;
        match inside.symlink_metadata()?.is_dir() {
            true => fs::remove_dir(inside)?,
            false => fs::remove_file(inside)?,
        }
        File::from(folder).sync_all()
    };
    match work() {
        Err(error)
            if !matches!(
                error.kind(),
                ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty
            ) =>
        {
            Err(format!("cannot delete {}: {error}", path.escape_debug()))
        }
        _ => Ok(()),
    }
}

/// Writes an entry in one step, and waits for the disk.
pub(super) fn write(path: &str, entry: &Entry) -> Result<(), String> {
    let (uid, gid) = owners(entry)?;
    let work = || {
        let (folder, inside) = pinned(path.as_ref())?;
        let draft = inside.with_file_name(DRAFT);
        let own = |file: File| {
            fchown(&file, Some(uid), Some(gid))?;
            file.set_permissions(fs::Permissions::from_mode(entry.mode))?;
            file.sync_all()
        };
        // A writer that was killed may have left one.
        let _ = fs::remove_file(&draft).or_else(|_| fs::remove_dir(&draft));
        match &entry.content {
            Content::Folder if inside.symlink_metadata().is_ok() => {
                own(open(path.as_ref(), OFlags::DIRECTORY)?.into())?
            }
            Content::Folder => {
                rustix::fs::mkdir(&draft, Mode::RWXU)?;
                own(open(&Path::new(path).with_file_name(DRAFT), OFlags::DIRECTORY)?.into())?;
                fs::rename(&draft, &inside)?;
            }
            Content::File(bytes) => {
                let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
                let mut file = File::from(rustix::fs::open(&draft, flags, Mode::RUSR)?);
                io::Write::write_all(&mut file, bytes)?;
                own(file)?;
                fs::rename(&draft, &inside)?;
            }
            Content::Link(target) => {
                symlink(target, &draft)?;
                lchown(&draft, Some(uid), Some(gid))?;
                fs::rename(&draft, &inside)?;
            }
        }
        File::from(folder).sync_all()
    };
    work().map_err(|error: io::Error| format!("cannot write {}: {error}", path.escape_debug()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_copied_but_leads_no_read_and_no_write_outside() {
        let top = tempfile::tempdir().unwrap();
        let at = |name: &str| top.path().join(name).display().to_string();
        ["site", "outside"]
            .iter()
            .for_each(|it| fs::create_dir(at(it)).unwrap());
        fs::write(at("outside/secret"), "mine").unwrap();
        fs::write(at("site/page"), "hello").unwrap();
        symlink("../outside", at("site/link")).unwrap();
        symlink("../outside/secret", at("site/file-link")).unwrap();
        let tree = scan(&[at("site")]).unwrap();
        assert_eq!(
            Vec::from_iter(tree.keys().cloned()),
            ["site", "site/file-link", "site/link", "site/page"].map(at)
        );
        assert_eq!(
            tree[&at("site/link")].content,
            Content::Link("../outside".to_owned())
        );

        let page = &tree[&at("site/page")];
        assert!(
            write(&at("site/link/secret"), page).is_err()
                && delete(&at("site/link/secret")).is_err()
        );
        assert!(write(&at("site/link"), &tree[&at("site")]).is_err());
        write(&at("site/file-link"), page).unwrap();
        assert_eq!(fs::read_to_string(at("outside/secret")).unwrap(), "mine");
        assert_eq!(scan(&[at("site")]).unwrap()[&at("site/file-link")], *page);
    }

    #[test]
    fn a_huge_file_is_refused_without_being_read() {
        let top = tempfile::tempdir().unwrap();
        File::create(top.path().join("huge"))
            .unwrap()
            .set_len(1 << 40)
            .unwrap();
        assert!(
            scan(&[top.path().display().to_string()])
                .unwrap_err()
                .contains("more than 4 MiB")
        );
    }
}
