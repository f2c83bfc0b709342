//! Fetches from crmd the runtime state that is not in the CIB, such as the quorum rules in force and the network links that are down.

use client::source::Source;
use protocol::reports::Reports;
use std::time::Duration;

/// The time that the daemon has for its answer.
pub(crate) const LIMIT: Duration = Duration::from_millis(1200);

/// Asks crmd for the members' reports. Returns `None` if `source` is a CIB file and not a live cluster, or if the request fails or times out.
pub(crate) fn ask(source: &mut Source) -> Option<Reports> {
    if source.is_file() {
        return None;
    }
    source.live().ok()?.reports(Some(LIMIT)).ok()
}
