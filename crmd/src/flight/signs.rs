//! Keeps the last good sign of each resource for the next run of the daemon, in the run directory, which a reboot empties.
//!
//! The times in the file are by the monotonic clock, so the wall clock may be set between two runs.

use host::file::{self, Options};
use std::{collections::BTreeMap, fs, path::Path};

/// The name of the file.
pub(super) const FILE: &str = "recorder.signs";

/// Times by resource, in milliseconds.
pub(super) type Signs = BTreeMap<String, i64>;

/// The least time between two writings, in milliseconds: a second, and more if there are many signs.
pub(super) fn pause_ms(signs: &Signs) -> u64 {
    (signs.len() as u64 * 10).max(1_000)
}

/// Adds to all times.
pub(super) fn shifted(mut signs: Signs, by_ms: i64) -> Signs {
    for at_ms in signs.values_mut() {
        *at_ms = at_ms.saturating_add(by_ms);
    }
    signs
}

/// Without a readable file, an outage seems to have begun earlier at worst.
pub(super) fn read(path: &Path) -> Signs {
    let json = fs::read(path).unwrap_or_default();
    serde_json::from_slice(&json).unwrap_or_default()
}

/// If this fails, older signs stay, which are true as well.
pub(super) fn write(path: &Path, signs: &Signs) {
    let json = serde_json::to_vec(signs).unwrap_or_default();
    let _ = file::replace(path, &*json, Options::unsynced(0o666).draft("recorder.new"));
}
