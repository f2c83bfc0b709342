//! Copies of this node's files in the places where other programs look for them.
//!
//! `pcs config backup` archives whatever is there, also a link or what Pacemaker has left, and fails if there is nothing. So a
//! place holds a copy or nothing. A link `NAME.systole` beside it says whose copy it is. A file of a program that is still
//! installed is never touched, and neither is a `corosync.conf` that an administrator has written beside an `authkey`.

use crate::{
    config::Paths,
    corosync::{AUTHKEY, HEADER},
    durable::{self, FileError},
};
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

/// A file of the state directory, and its place for other programs.
#[derive(Clone, Copy, Debug)]
pub struct Mirror<'a> {
    name: &'a str,
    directory: &'a str,
    mode: u32,
    /// The program to which that place belongs.
    owner: &'a str,
}

/// The configuration, which may hold passwords.
pub const CIB: Mirror = Mirror {
    name: "cib.xml",
    directory: "/var/lib/pacemaker/cib",
    mode: 0o600,
    owner: "pacemakerd",
};

/// The list of nodes.
pub const COROSYNC_CONF: Mirror = Mirror {
    name: "corosync.conf",
    directory: "/etc/corosync",
    mode: 0o644,
    owner: "corosync",
};

impl Mirror<'_> {
    /// Copies the file again.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn refresh(&self, state_dir: &Path) -> Result<(), FileError> {
        // Nodes with other directories share their machine.
        self.copy(state_dir, state_dir == Paths::default().state_dir)
    }

    /// Removes the copy, which will not be kept up to date any more, and puts back what was there before.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn withdraw(&self, state_dir: &Path) -> Result<(), FileError> {
        let [place, mark, earlier] = self.paths();
        if !leads_to(&mark, &state_dir.join(self.name)) {
            return Ok(());
        }
        if is_written_by_hand(&place) {
            return durable::remove(&mark);
        }
        match earlier.exists() {
            true => {
                fs::rename(&earlier, &place).map_err(|e| FileError::new(&place, "replace", e))?
            }
            false => durable::remove(&place)?,
        }
        durable::remove(&mark)
    }

    fn copy(&self, state_dir: &Path, has_the_machine: bool) -> Result<(), FileError> {
        let (own, [place, mark, earlier]) = (state_dir.join(self.name), self.paths());
        if is_written_by_hand(&place) {
            return self.withdraw(state_dir);
        }
        if !leads_to(&mark, &own) {
            // The package may have put a link there.
            let is_linked = leads_to(&place, &own);
            let is_taken = !is_linked && place.symlink_metadata().is_ok();
            let is_in_use =
                is_taken && (self.owner_is_installed(Path::new("/")) || earlier.exists());
            let may_take = has_the_machine && Path::new(self.directory).is_dir() && !is_in_use;
            if !is_linked && !may_take {
                return Ok(());
            }
            if is_taken {
                fs::rename(&place, &earlier).map_err(|e| FileError::new(&place, "rename", e))?;
            }
            durable::remove(&mark)?;
            std::os::unix::fs::symlink(&own, &mark)
                .map_err(|e| FileError::new(&mark, "create", e))?;
        }
        let content = fs::read(&own).map_err(|e| FileError::new(&own, "read", e))?;
        durable::write(&place, &content, self.mode)?;
        // The daemon's umask would keep other users from reading the list of nodes.
        fs::set_permissions(&place, Permissions::from_mode(self.mode))
            .map_err(|e| FileError::new(&place, "change the mode of", e))
    }

    pub(crate) fn place(&self) -> PathBuf {
        Path::new(self.directory).join(self.name)
    }

    /// Our own installation has links of these names.
    pub(crate) fn owner_is_installed(&self, root: &Path) -> bool {
        ["usr/sbin", "usr/local/sbin"].iter().any(|directory| {
            let program = root.join(directory).join(self.owner).canonicalize();
            program.is_ok_and(|program| !program.ends_with("systole"))
        })
    }

    /// The place, the link that says whose copy it holds, and the name for what it held before.
    fn paths(&self) -> [PathBuf; 3] {
        ["", ".systole", ".before-systole"]
            .map(|suffix| Path::new(self.directory).join(format!("{}{suffix}", self.name)))
    }
}

/// Returns whether a place holds a node list from which the cluster forms.
pub(crate) fn is_written_by_hand(place: &Path) -> bool {
    let has_key = place.with_file_name(AUTHKEY).exists() && !place.is_symlink();
    has_key && fs::read(place).is_ok_and(|text| !text.starts_with(HEADER.as_bytes()))
}

fn leads_to(link: &Path, file: &Path) -> bool {
    fs::read_link(link).is_ok_and(|target| target == file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn a_copy_takes_the_place_of_what_nobody_uses() {
        let (state, public) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (own, place) = (state.path().join("cib.xml"), public.path().join("cib.xml"));
        let owner = public.path().join("pacemakerd");
        let mirror = Mirror {
            directory: public.path().to_str().unwrap(),
            owner: owner.to_str().unwrap(),
            ..CIB
        };
        let there = || fs::read_to_string(&place).unwrap_or_default();
        let after = |text: &str, has_the_machine| {
            fs::write(&own, text).unwrap();
            mirror.copy(state.path(), has_the_machine).unwrap();
            assert!(!place.is_symlink());
            there()
        };
        assert_eq!(after("of a lab", false), "");
        assert_eq!(after("first", true), "first");
        mirror.withdraw(public.path()).unwrap();
        assert_eq!(there(), "first", "another node shares the machine");
        mirror.withdraw(state.path()).unwrap();
        assert!(place.symlink_metadata().is_err());

        symlink(&own, &place).unwrap();
        assert_eq!(after("second", false), "second");
        mirror.withdraw(state.path()).unwrap();

        fs::write(&place, "Pacemaker's").unwrap();
        fs::write(&owner, "").unwrap();
        assert_eq!(after("third", true), "Pacemaker's");
        fs::remove_file(&owner).unwrap();
        assert_eq!(after("fourth", true), "fourth");
        assert_eq!(after("fifth", true), "fifth");
        mirror.withdraw(state.path()).unwrap();
        assert_eq!(there(), "Pacemaker's");
    }

    #[test]
    fn a_node_list_that_was_written_beside_a_key_stays() {
        let (state, public) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let mirror = Mirror {
            directory: public.path().to_str().unwrap(),
            ..COROSYNC_CONF
        };
        let after = |members: &str| {
            fs::write(
                state.path().join("corosync.conf"),
                format!("{HEADER}{members}"),
            )
            .unwrap();
            mirror.copy(state.path(), true).unwrap();
            fs::read_to_string(mirror.place()).unwrap()
        };
        fs::write(public.path().join(AUTHKEY), "").unwrap();
        assert!(after("alpha").ends_with("alpha"));
        assert!(after("alpha beta").ends_with("alpha beta"));
        fs::write(mirror.place(), "of pcs").unwrap();
        mirror.withdraw(state.path()).unwrap();
        assert_eq!(after("alpha beta gamma"), "of pcs");
    }
}
