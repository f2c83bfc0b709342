//! Tells the engine what a report means for the address for readers.

use protocol::copies::{Report, State};
use replication::readers::{self, Copy};

/// Returns the score of a copy whose server takes connections. `is_current`: it has every acknowledged commit.
pub(super) fn score(report: &Report, is_current: bool) -> Option<&'static str> {
    let standby = Copy::Standby {
        lag_bytes: report.lag_bytes.unwrap_or(0),
    };
    readers::score(match report.state {
        State::Primary => Copy::Primary,
        State::Synchronous | State::Asynchronous => standby,
        // Its readers stay while it finds the next primary.
        State::Waiting | State::CatchingUp if is_current => standby,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_get_no_old_data() {
        let of = |state, lag, is_complete| score(&Report::of(state).with_lag(lag), is_complete);
        assert_eq!(of(State::Asynchronous, 1 << 20, false), Some("1000"));
        assert_eq!(of(State::Waiting, 0, true), Some("1000"));
        assert_eq!(of(State::Synchronous, 64 << 20, true), None);
        assert_eq!(of(State::Disconnected, 0, true), None);
        assert_eq!(of(State::Waiting, 0, false), None);
    }
}
