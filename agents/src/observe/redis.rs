//! Reads the state of a server that `ocf:heartbeat:redis` runs.

use super::fields;
use crate::{
    call::Call,
    programs::{self, in_seconds},
};
use crmd_core::copies::{Report, State};
use std::{path::Path, process::Command};

/// Where the agent looks for the configuration.
const CONFIGS: [&str; 2] = ["/etc/redis.conf", "/etc/redis/redis.conf"];

pub(super) fn look(call: &Call) -> Option<Report> {
    let or = |name, usual| call.parameter(name).unwrap_or(usual);
    let socket = Path::new(or("rundir", "/var/run/redis")).join(or("socket_name", "redis.sock"));
    let password = password(call);
    let ask = |place: &[&str]| {
        let mut client = Command::new(or("client_bin", "/usr/bin/redis-cli"));
        client.envs(password.iter().map(|word| ("REDISCLI_AUTH", word)));
        programs::output(
            client.args(place).args(["info", "replication"]),
            in_seconds(2),
        )
        .ok()
    };
    let own = ask(&["-s", socket.to_str()?])?;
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

fn password(call: &Call) -> Option<String> {
    let mut files = call.parameter("config").into_iter().chain(CONFIGS);
    let text = files.find_map(|file| cib::store::read_text(Path::new(file)).ok())?;
    let mut lines = text.lines().rev();
    let word = lines.find_map(|line| line.trim().strip_prefix("requirepass"))?;
    Some(word.trim().trim_matches(['"', '\'']).to_owned())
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
