//! Decides which copy gets the address for readers.

use protocol::copies::{
    READERS_ON_PRIMARY as PRIMARY, READERS_ON_STANDBY as STANDBY, Report, State,
};

/// A standby that is further behind is not up to date.
const MOST_LAG_BYTES: u64 = 16 << 20;

/// Returns the score of a copy whose server takes connections. `is_complete`: it has every acknowledged commit.
pub(crate) fn score(report: &Report, is_complete: bool) -> Option<&'static str> {
    let is_near = report.lag_bytes.unwrap_or(0) < MOST_LAG_BYTES;
    match report.state {
        State::Primary => Some(PRIMARY),
        State::Synchronous | State::Asynchronous => is_near.then_some(STANDBY),
        // Its readers stay while it finds the next primary.
        State::Waiting | State::CatchingUp => (is_complete && is_near).then_some(STANDBY),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_get_no_old_data() {
        let of = |state, lag, is_complete| score(&Report::of(state).with_lag(lag), is_complete);
        assert_eq!(of(State::Asynchronous, 1 << 20, false), Some(STANDBY));
        assert_eq!(of(State::Waiting, 0, true), Some(STANDBY));
        assert_eq!(of(State::Synchronous, 64 << 20, true), None);
        assert_eq!(of(State::Disconnected, 0, true), None);
        assert_eq!(of(State::Waiting, 0, false), None);
    }
}
