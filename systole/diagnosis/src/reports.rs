//! Asks the daemon what the members report, which the CIB does not show.

use client::source::Source;
use crmd_core::v2::Reports;
use std::time::Duration;

/// The time that the daemon has for its answer.
pub(crate) const LIMIT: Duration = Duration::from_millis(1200);

/// Returns `None` if the source is a file, or if the daemon does not tell.
pub(crate) fn ask(source: &mut Source) -> Option<Reports> {
    if source.is_file() {
        return None;
    }
    source.live().ok()?.reports(Some(LIMIT)).ok()
}
