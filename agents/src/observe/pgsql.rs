//! Reads the state of a server that `ocf:heartbeat:pgsql` runs.

use crate::{call::Call, postgresql::Server, programs::in_seconds};
use protocol::copies::{Report, State};

/// A standby does not know whether the primary waits for it.
pub(super) fn look(call: &Call) -> Option<Report> {
    let facts = Server::of_pgsql(call).ok()?.facts(in_seconds(3)).ok()?;
    Some(match facts.lag_bytes() {
        _ if !facts.is_standby => Report::of(State::Primary),
        Some(bytes) => Report::of(State::Asynchronous).with_lag(bytes),
        None => Report::of(State::Disconnected),
    })
}
