//! Reads the state of a server that `ocf:heartbeat:redis` runs.

use super::fields;
use crate::{call::Call, programs::in_seconds, redis::client::Client};
use crmd_core::copies::{Report, State};

const QUESTION: [&str; 2] = ["info", "replication"];

pub(super) fn look(call: &Call) -> Option<Report> {
    let client = Client::of(call);
    let ask = |place: &[&str]| client.ask_at(place, &QUESTION, in_seconds(2)).ok();
    let own = client.ask(&QUESTION, in_seconds(2)).ok()?;
    let report = Report::of(state(&own)?);
    if report.state != State::Asynchronous {
        return Some(report);
    }
    let lag = || {
        let (host, port) = (field(&own, "master_host")?, field(&own, "master_port")?);
        let offset = |info: &str, name| field(info, name)?.parse::<u64>().ok();
        let written = offset(&ask(&["-h", host, "-p", port])?, "master_repl_offset")?;
        Some(written.saturating_sub(offset(&own, "slave_repl_offset")?))
    };
    Some(match lag() {
        Some(bytes) => report.with_lag(bytes),
        None => report,
    })
}

fn field<'i>(info: &'i str, name: &str) -> Option<&'i str> {
    fields(info.lines(), name).next().map(str::trim)
}

fn state(info: &str) -> Option<State> {
    let is = |name, value| field(info, name) == Some(value);
    Some(match field(info, "role")? {
        "master" => State::Primary,
        _ if is("master_link_status", "up") => State::Asynchronous,
        _ if is("master_sync_in_progress", "1") => State::Copying,
        _ => State::Disconnected,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_is_judged_by_its_link() {
        let replica = |link, syncs| {
            state(&format!(
                "role:slave\r\nmaster_link_status:{link}\r\nmaster_sync_in_progress:{syncs}\r\n"
            ))
        };
        assert_eq!(replica("up", 0), Some(State::Asynchronous));
        assert_eq!(replica("down", 1), Some(State::Copying));
        assert_eq!(replica("down", 0), Some(State::Disconnected));
        assert_eq!(state("NOAUTH Authentication required.\r\n"), None);
    }
}
