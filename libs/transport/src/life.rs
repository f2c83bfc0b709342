//! Counts boots of the host and runs of a daemon (safety.md, "Terms").
//!
//! A *life* is one boot of a host. It is recognised by the kernel's boot id and the start time of the first process (a
//! restarted container counts as booted), and numbered by a durable counter in the state directory. An *incarnation* is
//! one run of a daemon within a life. These numbers reveal late messages about an earlier life or incarnation, so they
//! must never go back while the state directory exists. The run directory may be lost at any time.
//!
//! Each counter has a twin with a checksum ([`checked`]), and one whole file of the two is enough.
//!
//! ```no_run
//! use std::path::Path;
//! let (state, run) = (Path::new("/var/lib/systole"), Path::new("/run/systole"));
//! let life = transport::life::begin(state, run)?;
//! let incarnation = transport::life::next_incarnation(state, "crmd", &life)?;
//! println!("life {} ({}), run {incarnation} of crmd", life.number, life.id);
//! # Ok::<(), transport::life::LifeError>(())
//! ```

use crate::{
    checked,
    durable::{self, FileError},
    format::{self, FormatError},
    lock::{self, LockError},
};
use std::path::{Path, PathBuf};

/// File with the boot id of a simulated machine (several run on one kernel, without namespaces).
pub const SUPPLIED: &str = "supplied-boot-id";

/// The lock of the boot counter, in the run directory.
const LOCK: &str = "life.lock";

/// One boot of this host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostLife {
    /// Counts boots, from 1.
    pub number: u64,
    /// Identifies this boot among all boots of all machines.
    pub id: String,
}

/// Why the life of this host is unknown.
#[derive(Debug, thiserror::Error)]
pub enum LifeError {
    /// A file could not be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// Another program holds the counter's lock and does not release it.
    #[error(transparent)]
    Busy(#[from] LockError),
    /// The state directory, and with it the counter, is in a format that this program cannot read.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The counter and its twin are damaged. A guess could make an old life look new.
    #[error(
        "{}: '{content}' is not 'NUMBER ID': this host's boot counter is lost; remove this node on another member (`systole \
         cluster leave --node NAME`) and join again",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// Its content.
        content: String,
    },
}

/// Returns the current life of this host: the recorded one, or a new one if the host has booted since.
///
/// # Errors
/// A file cannot be read or written, the counter is damaged, or a later version has written the state directory. Every
/// daemon calls this first, so nothing is changed in that case.
pub fn begin(state_dir: &Path, run_dir: &Path) -> Result<HostLife, LifeError> {
    match format::check(state_dir) {
        // The log refuses a later format by itself.
        Err(FormatError::Damaged { path, .. }) => {
            tracing::warn!("{} is damaged, and will be written again", path.display());
        }
        other => drop(other?),
    }
    begin_with(state_dir, run_dir, &present_id(run_dir)?)
}

/// Returns the id of this boot, unless a daemon has begun a life in it.
pub(crate) fn unused_boot(run_dir: &Path) -> Option<String> {
    let id = present_id(run_dir).ok();
    id.filter(|_| !run_dir.join(LOCK).exists())
}

fn present_id(run_dir: &Path) -> Result<String, FileError> {
    Ok(match read(&run_dir.join(SUPPLIED))? {
        Some(supplied) => supplied.trim().to_owned(),
        None => format!("{}:{}", boot_id()?, first_process_started()?),
    })
}

fn begin_with(state_dir: &Path, run_dir: &Path, id: &str) -> Result<HostLife, LifeError> {
    durable::create_dir(state_dir, 0o750)?;
    durable::create_dir(run_dir, 0o755)?;
    let _alone = lock::acquire(&run_dir.join(LOCK))?;
    let path = state_dir.join("life");
    let counts = counts(&path)?;
    // If both know this boot, the one with a checksum is believed.
    let recorded = counts.iter().find(|count| count.id == id);
    let last = counts.iter().map(|count| count.number).max().unwrap_or(0);
    let number = recorded.map_or(last.saturating_add(1), |count| count.number);
    match store(&path, number, id) {
        Err(error) if recorded.is_some() => tracing::warn!("{error}"),
        stored => stored?,
    }
    let id = id.to_owned();
    Ok(HostLife { number, id })
}

/// Gives the current life a higher number, because the counter was restored from a backup.
///
/// # Errors
/// The counter cannot be read or written.
pub fn renumber(state_dir: &Path, number: u64) -> Result<(), LifeError> {
    let path = state_dir.join("life");
    if let Some(life) = counts(&path)?.first().filter(|life| life.number < number) {
        store(&path, number, &life.id)?;
    }
    Ok(())
}

/// Counts another run of `daemon` in `life` and returns its number, from 1.
///
/// # Errors
/// The file in the state directory cannot be read or written.
pub fn next_incarnation(state_dir: &Path, daemon: &str, life: &HostLife) -> Result<u64, LifeError> {
    let path = state_dir.join(format!("{daemon}.incarnation"));
    let counts = match counts(&path) {
        // What does not name this life is left from an earlier one.
        Err(LifeError::Damaged { content, .. }) if !content.contains(&life.id) => Vec::new(),
        counts => counts?,
    };
    let of_life = counts.iter().filter(|count| count.id == life.id);
    let last = of_life.map(|count| count.number).max().unwrap_or(0);
    let next = last.saturating_add(1);
    store(&path, next, &life.id)?;
    Ok(next)
}

fn boot_id() -> Result<String, FileError> {
    let path = Path::new("/proc/sys/kernel/random/boot_id");
    std::fs::read_to_string(path)
        .map(|id| id.trim().to_owned())
        .map_err(|e| FileError::new(path, "read", e))
}

/// Returns when the first process started, in the kernel's ticks since its boot (proc(5), `starttime`).
fn first_process_started() -> Result<u64, FileError> {
    let hidden = || std::io::Error::other("this user cannot see the first process");
    host::proc::start_time(1)
        .ok_or_else(|| FileError::new(Path::new("/proc/1/stat"), "read", hidden()))
}

/// Returns what the twin of a counter and then the counter itself say, as far as they can be read.
fn counts(path: &Path) -> Result<Vec<HostLife>, LifeError> {
    let parse = |content: &str| {
        let (number, id) = content.trim().split_once(' ')?;
        let (number, id) = (number.parse().ok()?, id.to_owned());
        Some(HostLife { number, id })
    };
    let twin = checked::twin(path).and_then(|twin| parse(&String::from_utf8_lossy(&twin)));
    let content = read(path)?;
    let counts = Vec::from_iter(twin.into_iter().chain(content.as_deref().and_then(parse)));
    match content {
        Some(content) if counts.is_empty() => Err(damaged(path, &content)),
        _ => Ok(counts),
    }
}

fn store(path: &Path, number: u64, id: &str) -> Result<(), FileError> {
    checked::write(path, format!("{number} {id}\n").as_bytes(), 0o640)
}

fn damaged(path: &Path, content: &str) -> LifeError {
    LifeError::Damaged {
        path: path.to_owned(),
        content: content.trim().chars().take(80).collect(),
    }
}

fn read(path: &Path) -> Result<Option<String>, FileError> {
    match std::fs::read(path) {
        Ok(content) => Ok(Some(String::from_utf8_lossy_owned(content))),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(FileError::new(path, "read", error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_boot_is_a_new_life_a_restart_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let (state, run) = (dir.path().join("state"), dir.path().join("run"));
        let first = begin_with(&state, &run, "boot-a").unwrap();
        assert_eq!(first.number, 1);
        assert_eq!(begin_with(&state, &run, "boot-a").unwrap(), first);

        let booted = begin_with(&state, &run, "boot-b").unwrap();
        assert_eq!(booted.number, 2, "another boot id");

        std::fs::remove_dir_all(&run).unwrap();
        let emptied = begin_with(&state, &run, "boot-b").unwrap();
        assert_eq!(emptied, booted, "an emptied run directory is no boot");
    }

    #[test]
    fn a_pretended_machine_supplies_its_boot() {
        let dir = tempfile::tempdir().unwrap();
        let real = begin(dir.path(), dir.path()).unwrap();
        assert_eq!(begin(dir.path(), dir.path()).unwrap(), real);
        std::fs::write(dir.path().join(SUPPLIED), "one\n").unwrap();
        let supplied = begin(dir.path(), dir.path()).unwrap();
        assert_eq!((supplied.number, supplied.id.as_str()), (2, "one"));
    }

    #[test]
    fn incarnations_start_again_with_each_life() {
        let dir = tempfile::tempdir().unwrap();
        let life = begin_with(dir.path(), dir.path(), "a").unwrap();
        assert_eq!(next_incarnation(dir.path(), "crmd", &life).unwrap(), 1);
        assert_eq!(next_incarnation(dir.path(), "crmd", &life).unwrap(), 2);
        assert_eq!(next_incarnation(dir.path(), "stonithd", &life).unwrap(), 1);
        let life = begin_with(dir.path(), dir.path(), "b").unwrap();
        assert_eq!(next_incarnation(dir.path(), "crmd", &life).unwrap(), 1);
    }

    #[test]
    fn a_damaged_counter_is_never_guessed() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("life"), "\0\0\0\0").unwrap();
        let error = begin_with(dir.path(), dir.path(), "a").unwrap_err();
        assert!(matches!(error, LifeError::Damaged { .. }), "{error}");
    }

    #[test]
    fn damage_to_one_file_is_no_boot_and_turns_no_counter_back() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        begin_with(dir, dir, "a").unwrap();
        let life = begin_with(dir, dir, "b").unwrap();
        checked::tests::after_each_damage(&dir.join("life"), || {
            assert_eq!(begin_with(dir, dir, "b").unwrap(), life);
        });
        assert_eq!(next_incarnation(dir, "crmd", &life).unwrap(), 1);
        checked::tests::after_each_damage(&dir.join("crmd.incarnation"), || {
            assert!(next_incarnation(dir, "crmd", &life).unwrap() > 1);
        });
    }

    #[test]
    fn the_boots_that_an_older_release_has_counted_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        begin_with(dir, dir, "a").unwrap();
        std::fs::write(dir.join("life"), "5 e\n").unwrap();
        assert_eq!(begin_with(dir, dir, "e").unwrap().number, 5);
        std::fs::write(dir.join("life"), "7 g\n").unwrap();
        assert_eq!(begin_with(dir, dir, "h").unwrap().number, 8);
    }

    #[test]
    fn a_damaged_format_stops_no_daemon() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("format"), "\0\0").unwrap();
        assert_eq!(begin(dir.path(), dir.path()).unwrap().number, 1);
    }

    #[test]
    fn the_kernel_tells_its_boot() {
        assert_eq!(boot_id().unwrap().len(), 36);
        assert!(first_process_started().unwrap() <= host::proc::now_ticks());
    }
}
