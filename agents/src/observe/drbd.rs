//! Reads the state of a DRBD resource, as versions 8.4 and 9 print it (drbdsetup(8), "status").

use super::fields;
use crate::{
    call::Call,
    programs::{self, in_seconds},
};
use protocol::copies::{Report, State};
use std::process::Command;

pub(super) fn look(call: &Call) -> Option<Report> {
    let mut status = Command::new("drbdsetup");
    status.args(["status", "--verbose", "--statistics"]);
    status.arg(call.parameter("drbd_resource")?);
    read(&programs::output(&mut status, in_seconds(3)).ok()?)
}

/// The first role is this node's. Each volume has its own disk, and each peer its own replication.
fn read(status: &str) -> Option<Report> {
    let all = |name| Vec::from_iter(fields(status.split_whitespace(), name));
    if *all("role").first()? == "Primary" {
        return Some(Report::of(State::Primary));
    }
    let replications = all("replication");
    let is_up_to_date = all("disk").iter().all(|disk| *disk == "UpToDate");
    let is_syncing = |word: &&str| {
        ["SyncT", "BitMapT", "SyncUUID"]
            .iter()
            .any(|w| word.contains(w))
    };
    let state = if replications.iter().any(is_syncing) {
        State::CatchingUp
    } else if is_up_to_date && all("connection").contains(&"Connected") {
        State::Synchronous
    } else {
        return Some(Report::of(State::Disconnected));
    };
    let kibibytes = all("out-of-sync")
        .into_iter()
        .filter_map(|n| n.parse::<u64>().ok());
    Some(Report::of(state).with_lag(kibibytes.max().unwrap_or(0).saturating_mul(1024)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(role: &str, disk: &str, connection: &str, replication: &str, behind: u32) -> String {
        let status = format!(
            "mail role:{role} suspended:no\n  volume:0 minor:0 disk:{disk}\n  peer connection:{connection} role:Primary\n    \
             volume:0 replication:{replication} peer-disk:UpToDate\n        received:0 sent:0 out-of-sync:{behind} pending:0\n"
        );
        read(&status).unwrap().to_string()
    }

    #[test]
    fn a_secondary_is_current_only_with_a_good_disk_and_a_connection() {
        let found = [
            shown("Primary", "UpToDate", "Connecting", "Off", 0),
            shown("Secondary", "UpToDate", "Connected", "Established", 0),
            shown("Secondary", "Inconsistent", "Connected", "SyncTarget", 9000),
            shown("Secondary", "UpToDate", "StandAlone", "Off", 0),
            shown("Secondary", "Diskless", "Connected", "Established", 0),
        ];
        let expected = [
            "primary",
            "standby, synchronous, lag under 1 MiB",
            "standby, catching up, lag over 8 MiB",
            "standby, NOT REPLICATING",
            "standby, NOT REPLICATING",
        ];
        assert_eq!(found, expected);
    }
}
