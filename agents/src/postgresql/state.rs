//! What the agent remembers from one operation to the next, until the node boots.

use super::rules::{
    copy::Remedy,
    replay::Watch,
    stall::Stall,
    synchronous::{ReplayWaits, Waits},
};
use crate::{
    call::Call,
    programs::{self, MOMENT},
};
use process::remains::Process;
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    fs,
    io::{self, Write as _},
    ops::{Deref, DerefMut},
    path::{Path, PathBuf},
    thread,
};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Phase {
    #[default]
    Stopped,
    /// The instance is started, but has no server, because its copy cannot run yet.
    Idle,
    /// The server should be running.
    Running,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    pub(super) phase: Phase,
    /// The server has died here, and has not been of use since.
    pub(super) has_crashed: bool,
    /// The server was told to become the primary, which it may do at any moment.
    pub(super) is_promoting: bool,
    /// The standby has had all that a primary had since the instance was started, so its data has not been replaced with older data.
    pub(super) has_followed: bool,
    pub(super) waits: Waits,
    pub(super) replay_waits: ReplayWaits,
    /// What is known of a standby's replay. It outlasts a stop, but not a repair.
    pub(super) replay: Watch,
    /// When the limit of the slots was last worked out.
    pub(super) bounded_ms: Option<u64>,
    /// The position of a standby that does not stream, and since when it has been there.
    pub(super) stalled: Option<(u64, u64)>,
    pub(super) repair: Option<Repair>,
    /// The copy was rewound, and has not streamed since.
    pub(super) is_on_trial: bool,
    pub(super) setback: Option<Setback>,
    /// Why the server has not started as a primary, and when. The start that follows fails for that reason, which bars the node. It
    /// would otherwise succeed without starting a server, and the promotion would be tried without end.
    pub(super) failed_start: Option<(String, u64)>,
    /// The position of a stopped primary's control file, and one that its log was found to reach.
    pub(super) log_reaches: Option<(u64, u64)>,
    pub(super) stall: Stall,
    /// When the standbys were last told how far the archive is.
    pub(super) archived_ms: Option<u64>,
    /// The first file of a former primary that could not be archived, and whether the archive may have it nevertheless.
    pub(super) gap: Option<(String, bool)>,
}

/// A rewind or a new copy that is under way in the background.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Repair {
    pub(super) remedy: Remedy,
    /// How to connect to the primary, without any secret.
    pub(super) connection: String,
    pub(super) slot: String,
    /// The system identifier that a new copy must have.
    pub(super) system: u64,
    /// The folder in which the primary has its log, if that is not in its data directory.
    #[serde(default)]
    pub(super) log_place: Option<PathBuf>,
    /// The leader of the process group that does the work.
    pub(super) worker: Process,
}

/// The last repair has failed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Setback {
    pub(super) text: String,
    pub(super) count: u32,
    pub(super) at_ms: u64,
}

/// The state, which one operation at a time can have. It is written back when this is dropped.
#[derive(Debug)]
pub(super) struct Locked {
    state: State,
    saved: State,
    file: PathBuf,
    _lock: fs::File,
}

impl Locked {
    pub(super) fn take(call: &Call) -> Result<Self, String> {
        let lock = || -> io::Result<fs::File> {
            fs::create_dir_all(&call.scratch_dir)?;
            loop {
                let mut options = fs::OpenOptions::new();
                let mut lock = options.append(true).create(true).open(file(call, "lock"))?;
                match lock.try_lock() {
                    Ok(()) => {
                        lock.set_len(0)?;
                        return write!(lock, "{}", std::process::id()).map(|()| lock);
                    }
                    // An operation that was killed while it wrote to a disk that hangs keeps its lock, but will do nothing more.
                    Err(_) if holder(&file(call, "lock")).is_some_and(programs::is_doomed) => {
                        fs::remove_file(file(call, "lock"))?
                    }
                    Err(fs::TryLockError::WouldBlock) => thread::sleep(MOMENT),
                    Err(fs::TryLockError::Error(error)) => return Err(error),
                }
            }
        };
        let lock =
            lock().map_err(|e| format!("cannot lock {}: {e}", file(call, "lock").display()))?;
        let file = file(call, "state");
        let state: State = read(&file);
        Ok(Self {
            saved: state.clone(),
            state,
            file,
            _lock: lock,
        })
    }

    /// Writes the state now, for the case that the operation is killed.
    pub(super) fn save(&mut self) -> Result<(), String> {
        if self.state != self.saved {
            write(&self.file, &self.state)?;
            self.saved.clone_from(&self.state);
        }
        Ok(())
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        if let Err(text) = self.save() {
            eprintln!("{text}");
        }
    }
}

impl Deref for Locked {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

impl DerefMut for Locked {
    fn deref_mut(&mut self) -> &mut State {
        &mut self.state
    }
}

fn holder(lock: &Path) -> Option<i32> {
    fs::read_to_string(lock).ok()?.parse().ok()
}

/// One of this resource's files.
pub(super) fn file(call: &Call, ending: &str) -> PathBuf {
    let name = format!("postgresql-{}.{ending}", call.id);
    call.scratch_dir.join(name)
}

pub(super) fn read<T: DeserializeOwned + Default>(file: &Path) -> T {
    serde_json::from_slice(&fs::read(file).unwrap_or_default()).unwrap_or_default()
}

pub(super) fn write(file: &Path, value: &impl Serialize) -> Result<(), String> {
    let new = super::settings::beside(file, "new");
    let write = || {
        fs::write(&new, serde_json::to_vec(value)?)?;
        fs::rename(&new, file)
    };
    write().map_err(|error| format!("cannot write {}: {error}", file.display()))
}

/// The milliseconds since the boot.
pub(super) fn now_ms() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    (now.tv_sec * 1_000 + now.tv_nsec / 1_000_000).unsigned_abs()
}
