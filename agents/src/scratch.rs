//! The files in which an agent remembers something from one operation to the next, until the node boots.

use crate::{
    call::Call,
    programs::{self, MOMENT},
};
use host::file::Options;
use rustix::time::{ClockId, clock_gettime};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    fs,
    io::{self, Write as _},
    ops::{Deref, DerefMut},
    path::{Path, PathBuf},
    thread,
};

/// What one agent remembers of a resource.
pub(crate) trait Remembered:
    Clone + Default + PartialEq + Serialize + DeserializeOwned
{
    /// How the names of its files begin.
    const AGENT: &str;
}

/// The state, which one operation at a time can have. It is written back when this is dropped.
#[derive(Debug)]
pub(crate) struct Locked<State: Remembered> {
    state: State,
    saved: State,
    file: PathBuf,
    _lock: Option<fs::File>,
}

impl<State: Remembered> Locked<State> {
    pub(crate) fn take(call: &Call) -> Result<Self, String> {
        let lock = || -> io::Result<fs::File> {
            fs::create_dir_all(&call.scratch_dir)?;
            loop {
                let mut options = fs::OpenOptions::new();
                let mut lock = options
                    .append(true)
                    .create(true)
                    .open(file::<State>(call, "lock"))?;
                match lock.try_lock() {
                    Ok(()) => {
                        lock.set_len(0)?;
                        return write!(lock, "{}", std::process::id()).map(|()| lock);
                    }
                    // An operation that was killed while it wrote to a disk that hangs keeps its lock, but will do nothing more.
                    Err(_)
                        if holder(&file::<State>(call, "lock"))
                            .is_some_and(programs::is_doomed) =>
                    {
                        fs::remove_file(file::<State>(call, "lock"))?
                    }
                    Err(fs::TryLockError::WouldBlock) => thread::sleep(MOMENT),
                    Err(fs::TryLockError::Error(error)) => return Err(error),
                }
            }
        };
        let lock = lock()
            .map_err(|e| format!("cannot lock {}: {e}", file::<State>(call, "lock").display()))?;
        let file = file::<State>(call, "state");
        let state: State = read(&file);
        Ok(Self {
            saved: state.clone(),
            state,
            file,
            _lock: Some(lock),
        })
    }

    /// The same, but without the lock if that cannot be taken, as on a full disk.
    pub(crate) fn take_or_begin(call: &Call) -> Self {
        Self::take(call).unwrap_or_else(|text| {
            eprintln!("{text}");
            let file = file::<State>(call, "state");
            let state: State = read(&file);
            Self {
                saved: state.clone(),
                state,
                file,
                _lock: None,
            }
        })
    }

    /// Writes the state now, for the case that the operation is killed.
    pub(crate) fn save(&mut self) -> Result<(), String> {
        if self.state != self.saved {
            write(&self.file, &self.state)?;
            self.saved.clone_from(&self.state);
        }
        Ok(())
    }
}

impl<State: Remembered> Drop for Locked<State> {
    fn drop(&mut self) {
        if let Err(text) = self.save() {
            eprintln!("{text}");
        }
    }
}

impl<State: Remembered> Deref for Locked<State> {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

impl<State: Remembered> DerefMut for Locked<State> {
    fn deref_mut(&mut self) -> &mut State {
        &mut self.state
    }
}

fn holder(lock: &Path) -> Option<i32> {
    fs::read_to_string(lock).ok()?.parse().ok()
}

/// One of this resource's files.
pub(crate) fn file<State: Remembered>(call: &Call, ending: &str) -> PathBuf {
    let name = format!("{}-{}.{ending}", State::AGENT, call.id);
    call.scratch_dir.join(name)
}

pub(crate) fn read<T: DeserializeOwned + Default>(file: &Path) -> T {
    serde_json::from_slice(&fs::read(file).unwrap_or_default()).unwrap_or_default()
}

/// Only root can read the file, because it may hold a password.
pub(crate) fn write(file: &Path, value: &impl Serialize) -> Result<(), String> {
    let draft = file.with_added_extension("new");
    let options = Options::unsynced(0o600).draft(draft.file_name().unwrap_or_default());
    let write = || host::file::replace(file, &*serde_json::to_vec(value)?, options).map(drop);
    write().map_err(|error| format!("cannot write {}: {error}", file.display()))
}

/// The milliseconds since the boot.
pub(crate) fn now_ms() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    (now.tv_sec * 1_000 + now.tv_nsec / 1_000_000).unsigned_abs()
}
