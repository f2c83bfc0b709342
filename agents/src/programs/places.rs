//! Finds out where a user cannot redirect a path. Only there may root work on that user's behalf.

use super::Owner;
use rustix::fs::{Access, access};
use std::{
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Component, Path, PathBuf},
};

/// The kernel follows no more links than this in one path.
const MOST_LINKS: usize = 40;
/// In a folder with this bit, a user can replace only entries of their own.
const STICKY: u32 = 0o1000;

impl Owner {
    /// Whether this user can neither change the entries of a folder nor make its path lead elsewhere. The path must have no links.
    pub(crate) fn is_shut_out_of(&self, folder: &Path) -> bool {
        self.cannot_replace(folder) && !self.may_write(folder)
    }

    /// Resolves the links in an absolute path that this user cannot have made, and leaves all others in it.
    pub(crate) fn resolve_others_links(&self, path: &Path) -> PathBuf {
        let (mut done, mut rest, mut links) = (PathBuf::new(), path.to_owned(), 0);
        loop {
            let mut parts = rest.components();
            let Some(part) = parts.next() else {
                return done;
            };
            let mut after = parts.as_path().to_owned();
            let next = done.join(part);
            let is_fixed = || links < MOST_LINKS && self.is_shut_out_of(&done);
            if part == Component::ParentDir {
                done.pop();
            } else if next.is_symlink()
                && is_fixed()
                && let Ok(target) = fs::read_link(&next)
            {
                (after, links) = (target.join(after), links + 1);
            } else {
                done = next;
            }
            rest = after;
        }
    }

    /// Goes from the top down, so that what has been checked stays as it is.
    fn cannot_replace(&self, folder: &Path) -> bool {
        let is_fixed_in = |parent: &Path| {
            let is_sticky = || fs::metadata(parent).is_ok_and(|about| about.mode() & STICKY != 0);
            self.cannot_replace(parent) && (is_sticky() || !self.may_write(parent))
        };
        let is_anothers = |about: fs::Metadata| about.is_dir() && about.uid() != self.uid;
        folder.parent().is_none_or(is_fixed_in)
            && fs::symlink_metadata(folder).is_ok_and(is_anothers)
    }

    /// The kernel is asked, because it also knows of groups and access control lists.
    fn may_write(&self, folder: &Path) -> bool {
        let answer = self.run(|| Ok(access(folder, Access::WRITE_OK).is_ok()));
        answer.unwrap_or(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt as _, chown, symlink};

    #[test]
    fn only_what_a_user_cannot_change_is_relied_on() {
        let is_root = nix::unistd::geteuid().is_root();
        let Some(user) = Owner::named("nobody").ok().filter(|_| is_root) else {
            return println!("skipped: places of another user: needs root and the user nobody");
        };
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().canonicalize().unwrap().join(name);
        let modes = [
            ("", 0o755),
            ("closed", 0o755),
            ("own", 0o555),
            ("own/closed", 0o755),
            ("open", 0o777),
            ("open/closed", 0o755),
            ("sticky", 0o1777),
            ("sticky/closed", 0o755),
        ];
        for (name, mode) in modes {
            fs::create_dir_all(at(name)).unwrap();
            fs::set_permissions(at(name), fs::Permissions::from_mode(mode)).unwrap();
        }
        chown(at("own"), Some(user.uid), None).unwrap();
        symlink("own/../closed", at("link")).unwrap();
        symlink(at("closed"), at("own/link")).unwrap();
        symlink("loop", at("loop")).unwrap();

        let names = modes.into_iter().map(|(name, _)| name);
        let names = names.chain(["link", "own/link", "missing"]);
        let closed = Vec::from_iter(names.filter(|name| user.is_shut_out_of(&at(name))));
        assert_eq!(closed, ["", "closed", "sticky/closed"]);
        let resolved = |name| user.resolve_others_links(&at(name));
        assert_eq!(resolved("link/data"), at("closed/data"));
        assert_eq!(resolved("own/link/data"), at("own/link/data"));
        assert_eq!(resolved("loop"), at("loop"));
    }
}
