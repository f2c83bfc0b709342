//! How a cluster forms from `corosync.conf` and `authkey`, the two files that pcs and automation written for Corosync hand out
//! (safety.md, 42).
//!
//! The key only takes the place of the person who carries a join token. A node without a cluster asks the listed nodes
//! ([`ask`]), which answer through a [`Gate`]: a member with a token, another node without a cluster by saying so.

mod admission;
mod gate;
mod key;
mod list;
mod question;
pub mod syntax;

pub use gate::{Gate, Tokens};
pub use list::{Listed, NodeList};
pub use question::{Reply, ask};

use crate::{
    checked,
    config::Paths,
    durable::{self, FileError},
    lock::{self, Lock, LockError},
    members::List,
    mirror,
};
use key::Key;
pub use key::key_forms;
use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

/// The first line of a `corosync.conf` that Systole has written.
pub const HEADER: &str =
    "# Written by Systole for other programs. To change something: systole cluster --help\n";

/// The name of the key, beside `corosync.conf`.
pub(crate) const AUTHKEY: &str = "authkey";

/// The places of the files on one node.
#[derive(Clone, Debug)]
pub struct Files {
    root: PathBuf,
}

/// What the two files say.
#[derive(Debug)]
pub struct Plan {
    /// The text of `corosync.conf`.
    pub text: String,
    /// Its nodes.
    pub list: NodeList,
    key: Key,
    run_dir: PathBuf,
}

impl Files {
    /// Returns the places on a node that has no cluster: below `SYSTOLE_ROOT` if that is set.
    #[must_use]
    pub fn here() -> Self {
        let root = std::env::var_os("SYSTOLE_ROOT").filter(|root| !root.is_empty());
        Self {
            root: root.map_or("/".into(), PathBuf::from),
        }
    }

    /// Returns the places on a member. One whose state directory was moved has none.
    #[must_use]
    pub fn of(paths: &Paths) -> Option<Self> {
        let usual = Paths::default().state_dir;
        let mut roots = paths.state_dir.ancestors();
        let root = roots.find(|root| below(root, &usual) == paths.state_dir)?;
        Some(Self { root: root.into() })
    }

    /// Returns the path of the key with which members invite remote nodes.
    #[must_use]
    pub fn pacemaker_key(&self) -> PathBuf {
        below(&self.root, Path::new("/etc/pacemaker/authkey"))
    }

    /// Returns the path of `corosync.conf`.
    #[must_use]
    pub fn conf(&self) -> PathBuf {
        below(&self.root, &mirror::COROSYNC_CONF.place())
    }

    /// Returns the path of the key.
    #[must_use]
    pub fn key(&self) -> PathBuf {
        self.conf().with_file_name(AUTHKEY)
    }

    /// Returns the path at which Pacemaker keeps its configuration.
    #[must_use]
    pub fn pacemaker_cib(&self) -> PathBuf {
        below(&self.root, &mirror::CIB.place())
    }

    /// Says what is wrong, and what to run, if other users can read the key. Any of them could then join a machine to the cluster.
    #[must_use]
    pub fn exposed_key(&self) -> Option<(String, String)> {
        let key = self.key();
        let file = fs::metadata(&key).ok()?;
        let mode = file.mode() & 0o777;
        // Root's own group has no other users.
        let others = if file.gid() == 0 { 0o004 } else { 0o044 };
        let key = key.display();
        (mode & others != 0).then(|| {
            (
                format!("Other users can read {key}, which has mode {mode:o}"),
                format!("chmod 400 {key}"),
            )
        })
    }

    /// Returns whether `corosync.conf` is an administrator's, beside a key.
    #[must_use]
    pub fn is_written_by_hand(&self) -> bool {
        mirror::is_written_by_hand(&self.conf())
    }

    /// Returns whether the node has these files in place of Corosync, and not beside a real one.
    #[must_use]
    pub fn replaces_corosync(&self) -> bool {
        self.is_written_by_hand() && !mirror::COROSYNC_CONF.owner_is_installed(&self.root)
    }

    /// Reads both files. Looking up host names may take long.
    ///
    /// # Errors
    /// What is wrong with one of them.
    pub fn read(&self) -> Result<Plan, String> {
        let key = Key::read(&self.key())?;
        let (text, list) = self.list()?;
        Ok(Plan {
            text,
            list,
            key,
            run_dir: self.run_dir(),
        })
    }

    fn list(&self) -> Result<(String, NodeList), String> {
        list::read(&self.conf())
    }

    /// Records that an administrator stands by the node list, although members have been removed.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn confirm(&self, members: &List) -> Result<(), FileError> {
        let text = format!("{}\n", members.removals());
        checked::write(&self.confirmation(), text.as_bytes(), 0o600)
    }

    /// Returns how many members had been removed when the node list was last confirmed.
    fn confirmed(&self) -> u64 {
        let text = checked::read(&self.confirmation()).unwrap_or_default();
        String::from_utf8_lossy(&text).trim().parse().unwrap_or(0)
    }

    fn confirmation(&self) -> PathBuf {
        below(&self.root, &Paths::default().state_dir).join("corosync.reloaded")
    }

    /// Marks this process as the one that forms this node's cluster.
    ///
    /// # Errors
    /// Another process does, or the kernel refuses.
    pub fn begin_forming(&self) -> Result<Lock, LockError> {
        let file = self.progress();
        durable::create_dir(file.parent().unwrap_or(&file), 0o755)?;
        let lock = lock::acquire(&file.with_extension("lock"))?;
        self.tell("asking the listed nodes");
        Ok(lock)
    }

    /// Notes for the tools what the forming is waiting for.
    pub fn tell(&self, reason: &str) {
        // The log has it too.
        let _ = durable::write(&self.progress(), reason.as_bytes(), 0o644);
    }

    /// Returns what this node is waiting for, if it is forming its cluster.
    #[must_use]
    pub fn waiting(&self) -> Option<FileError> {
        let file = self.progress();
        lock::holder(&file.with_extension("lock")).ok()??;
        let reason = io::Error::other(fs::read_to_string(file).unwrap_or_default());
        Some(FileError::new(
            &self.conf(),
            "create or join its cluster yet",
            reason,
        ))
    }

    fn progress(&self) -> PathBuf {
        self.run_dir().join("forming")
    }

    fn run_dir(&self) -> PathBuf {
        below(&self.root, &Paths::default().run_dir)
    }
}

fn below(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_are_below_the_root_of_the_state_directory() {
        let key = |state_dir: &str| {
            let paths = Paths {
                state_dir: state_dir.into(),
                ..Paths::default()
            };
            Files::of(&paths).map(|files| files.key())
        };
        assert_eq!(
            key("/var/lib/systole"),
            Some("/etc/corosync/authkey".into())
        );
        assert_eq!(
            key("/lab/var/lib/systole"),
            Some("/lab/etc/corosync/authkey".into())
        );
        assert_eq!(key("/srv/second-node"), None);
    }

    #[test]
    fn a_real_corosync_is_not_replaced() {
        let root = tempfile::tempdir().unwrap();
        let (sbin, root) = (root.path().join("usr/sbin"), root.path().into());
        let files = Files { root };
        fs::create_dir_all(files.conf().parent().unwrap()).unwrap();
        fs::create_dir_all(&sbin).unwrap();
        for file in [files.conf(), files.key(), sbin.join("systole")] {
            fs::write(file, "").unwrap();
        }
        std::os::unix::fs::symlink("systole", sbin.join("corosync")).unwrap();
        assert!(files.replaces_corosync());
        fs::rename(sbin.join("systole"), sbin.join("corosync")).unwrap();
        assert!(!files.replaces_corosync());
    }

    #[test]
    fn damage_confirms_no_later_removal() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths {
            state_dir: below(root.path(), &Paths::default().state_dir),
            ..Paths::default()
        };
        fs::create_dir_all(&paths.state_dir).unwrap();
        let files = Files::of(&paths).unwrap();
        let members = List {
            last_raft_id: 2,
            ..List::default()
        };
        files.confirm(&members).unwrap();
        crate::checked::tests::after_each_damage(&files.confirmation(), || {
            assert_eq!(files.confirmed(), 2);
        });
    }
}
