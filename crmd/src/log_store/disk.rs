//! Where the log is stored: in a file, or in `sim-shell` on a simulated disk that loses or tears unsynced
//! writes in a crash.

use super::verified_file::VerifiedFile;
use redb::{Builder, Database, DatabaseError};
use std::{
    fmt::Debug,
    fs::Permissions,
    fs::{self, File},
    io,
    os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _},
    path::Path,
    sync::Arc,
    thread::sleep,
    time::{Duration, Instant},
};
use transport::{durable, lock::PATIENCE};

const PRIVATE: u32 = 0o600;

/// Where the log is stored.
#[derive(Clone, Debug)]
pub enum Disk {
    /// In the file at the store's path.
    Files,
    /// At that path on a simulated disk.
    Simulated(Arc<dyn SimulatedDisk>),
}

/// A simulated disk for one log.
pub trait SimulatedDisk: Debug + Send + Sync {
    /// Opens or creates the database on it.
    ///
    /// # Errors
    /// redb reports one.
    fn open(&self, builder: &mut Builder) -> Result<Database, DatabaseError>;

    /// Returns how long the next write takes.
    fn delay(&self) -> Duration;

    /// Reserves space for when the disk is full.
    ///
    /// # Errors
    /// There is no room.
    fn set_aside(&self) -> io::Result<()>;

    /// Releases the reserved space. Returns whether there was any.
    fn release(&self) -> bool;

    /// Takes the database off the disk, so that the next [`Self::open`] creates one. Returns its bytes.
    ///
    /// # Errors
    /// The disk reports one, or cannot do that.
    fn take_out(&self) -> io::Result<Vec<u8>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl Disk {
    /// Moves the log at `path` to a file. An empty one takes its place.
    pub(super) fn move_away(&self, path: &Path, to: &Path) -> io::Result<()> {
        if let Some(folder) = to.parent() {
            durable::create_dir(folder, 0o700).map_err(|error| error.source)?;
        }
        match self {
            Self::Files => {
                fs::rename(path, to)?;
                make_private(path)?;
                let mut directories = [to, path].into_iter().filter_map(Path::parent);
                directories.try_for_each(|directory| File::open(directory)?.sync_all())
            }
            Self::Simulated(disk) => fs::write(to, disk.take_out()?),
        }
    }

    pub(super) fn open(
        &self,
        builder: &mut Builder,
        path: &Path,
    ) -> Result<Database, DatabaseError> {
        match self {
            Self::Files => open_file(builder, path),
            Self::Simulated(disk) => disk.open(builder),
        }
    }
}

/// Creates the file if it is missing, and lets only its owner read it: it has the passwords of resources and fence devices.
fn make_private(path: &Path) -> io::Result<()> {
    let file = File::options()
        .append(true)
        .create(true)
        .mode(PRIVATE)
        .open(path)?;
    match file.metadata()?.permissions().mode() & 0o777 == PRIVATE {
        true => Ok(()),
        false => file.set_permissions(Permissions::from_mode(PRIVATE)),
    }
}

/// Opens the file, waiting briefly if it is locked. A predecessor that was killed may still be dying, and a child that
/// it started keeps its files open until it executes the agent's program. A lock that lasts longer is an error.
fn open_file(builder: &Builder, path: &Path) -> Result<Database, DatabaseError> {
    make_private(path)?;
    let until = Instant::now() + PATIENCE;
    loop {
        let file = File::options().read(true).write(true).open(path)?;
        match builder.create_with_backend(VerifiedFile::new(file)) {
            Err(DatabaseError::DatabaseAlreadyOpen) if Instant::now() < until => {
                sleep(Duration::from_millis(5));
            }
            other => return other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fs::{FlockOperation, flock};
    use std::thread;

    #[test]
    fn a_new_log_and_one_of_an_earlier_release_are_private() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.redb");
        for _ in ["new", "earlier"] {
            drop(Disk::Files.open(&mut Builder::new(), &path).unwrap());
            assert_eq!(
                fs::metadata(&path).unwrap().permissions().mode() & 0o777,
                0o600
            );
            fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        }
    }

    #[test]
    fn a_lock_that_is_freed_in_a_moment_is_waited_for_and_another_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.redb");
        let held = File::create(&path).unwrap();
        flock(&held, FlockOperation::NonBlockingLockExclusive).unwrap();
        let refused = Disk::Files.open(&mut Builder::new(), &path);
        assert!(matches!(refused, Err(DatabaseError::DatabaseAlreadyOpen)));

        let holder = thread::spawn(move || {
            sleep(Duration::from_millis(50));
            drop(held);
        });
        Disk::Files.open(&mut Builder::new(), &path).unwrap();
        holder.join().unwrap();
    }
}
