//! Puts into words why a database has no primary, and why a standby does not replay.

use super::replay::Cause;
use protocol::copies::{Advice, Report};
use replication::Record;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, path::PathBuf};

/// What the instances tell each other in their reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Hints {
    /// The node, process and start time of a server that runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) server: Option<String>,
    /// Of a primary: the position at which its write-ahead log begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) oldest: Option<u64>,
    /// Of a primary: how far its standbys are behind, if that is worth telling.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) lags: BTreeMap<String, u64>,
    /// Of a copy without a primary: it is complete, or may turn out to be when it has replayed its log.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_candidate: bool,
    /// Of a copy without a primary: its timeline, its position, and the time up to which it has all commits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) data: Option<(u32, u64, String)>,
    /// While the cluster has no record: the serial of the last one that this copy has seen, and whether it was the primary then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) remembered: Option<(u64, bool)>,
    /// Of a related copy without a primary: its timeline, and a position that it has reached.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reached: Option<(u32, u64)>,
    /// Of a standby without a primary: the position up to which it has received the log, if that is beyond its replay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) received: Option<u64>,
    /// Of a standby without a primary: it has caught up with one since its instance was started.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_followed: bool,
    /// The copy is on a remote node, so it is never promoted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_remote: bool,
    /// Of a primary that archives: the position before which the archive has the whole log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) archived: Option<u64>,
    /// Of a primary: the folder to which its `pg_wal` is a link.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) log_place: Option<PathBuf>,
    /// The logical slots that a primary wants copied, or that a standby has copied.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) slots: Vec<String>,
    /// Of a primary: the logical slots that a failover would lose.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) slots_at_risk: Vec<String>,
    /// The settings that take effect at the server's next start.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) pending: Vec<String>,
    /// Of a standby: its limits have only been lowered, which it cannot do before the primary has.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) restarts_last: bool,
    /// Of a standby: it must not count, however much of the log it confirms.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_unfit: bool,
}

impl Hints {
    pub(crate) fn of(report: &Report) -> Self {
        serde_json::from_value(report.for_agents.clone()).unwrap_or_default()
    }
}

/// `present`: what the instances that run have said. Returns nothing if one of them can be promoted.
pub(crate) fn without_primary(
    service: &str,
    record: Option<&Record>,
    present: &BTreeMap<String, Hints>,
) -> Option<Advice> {
    if present.values().any(|hints| hints.is_candidate) {
        return None;
    }
    let copies = present.iter().rev();
    let copies = copies.filter_map(|(node, hints)| Some((hints.data.as_ref()?, node)));
    // The position of a primary that does not run is that of its last checkpoint, although its log goes further than any other.
    let last = present
        .iter()
        .filter_map(|(node, hints)| Some((hints.remembered?, node)))
        .max();
    let last_primary = last.and_then(|((_, was_primary), node)| was_primary.then_some(node));
    let newest = copies.max_by_key(|((timeline, position, _), node)| {
        (Some(*node) == last_primary, timeline, position)
    });
    let (why, remedy) = match record {
        None => (
            "nobody has chosen the copy that counts".to_owned(),
            "look at the data on every node".to_owned(),
        ),
        Some(record) => {
            let complete = [&record.primary].into_iter().chain(&record.standbys);
            let is_remote = |node: &&String| present.get(*node).is_some_and(|it| it.is_remote);
            let remote = complete.clone().find(is_remote);
            let absent = complete.filter(|node| !present.contains_key(*node));
            match (
                Vec::from_iter(absent.map(String::as_str)).join(" or "),
                remote,
            ) {
                (none, Some(remote)) if none.is_empty() => (
                    format!(
                        "only the remote node {remote} is known to have every acknowledged commit, and it cannot be promoted"
                    ),
                    format!(
                        "stop {service}, copy the data directory of {remote} to a member, and choose that member"
                    ),
                ),
                (none, None) if none.is_empty() => (
                    "the data that had every acknowledged commit is gone or has been replaced"
                        .to_owned(),
                    format!("put that data back on {}", record.primary),
                ),
                (nodes, _) => (
                    format!("only {nodes} is known to have every acknowledged commit"),
                    format!("let {service} run on {nodes} again"),
                ),
            }
        }
    };
    let own = newest.map(|((timeline, position, _), _)| (*timeline, *position));
    let ahead = present
        .iter()
        .find(|(_, it)| it.is_remote && own.is_some() && it.reached > own);
    let why = match ahead {
        Some((remote, _)) => {
            format!("{why}. The remote node {remote} has newer data than any member that runs")
        }
        None => why,
    };
    Some(match newest {
        None => Advice::new(
            format!("{service} has no primary: {why}, and no running node has a database"),
            remedy,
        ),
        Some(((_, _, time), node)) => Advice::new(
            format!(
                "{service} has no primary: {why}. Of the copies at hand, {node} has the newest, with the commits up to {time}"
            ),
            format!(
                "{remedy}. To go on with the data of {node}, and LOSE any later commits: systole service promote {service} {node}"
            ),
        ),
    })
}

pub(crate) fn read_only_standby(service: &str, node: &str) -> Advice {
    Advice::new(
        format!(
            "The standby of {service} on {node} would REFUSE WRITES as the primary, because default_transaction_read_only is on there"
        ),
        format!(
            "if that is not intended: systole service set {service} default_transaction_read_only=off"
        ),
    )
}

/// `log` is the server's log file.
pub(crate) fn stopped_replay(service: &str, node: &str, cause: Cause, log: &str) -> Advice {
    let restart = "wait; the cluster restarts that server, if it manages it";
    let look = format!("look at the process 'startup' and at {log} there");
    let (why, next) = match cause {
        Cause::Target => ("it was started with a recovery target", restart),
        Cause::LowerLimits => (
            "a setting such as max_connections is lower than on the primary",
            restart,
        ),
        Cause::Paused => (
            "somebody has paused it",
            "run there: select pg_wal_replay_resume()",
        ),
        Cause::Readers => (
            "a query there holds it up",
            "end that query, or lower max_standby_streaming_delay",
        ),
        Cause::Delay => (
            "it waits for recovery_min_apply_delay",
            "remove that setting there, and reload",
        ),
        Cause::Unknown => ("it makes no progress", &*look),
    };
    Advice::new(
        format!(
            "The standby of {service} on {node} has stopped replaying, so its data is getting old: {why}"
        ),
        next,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated::tests::{nodes, record};

    #[test]
    fn without_a_record_the_last_primary_is_the_newest_unless_it_has_missed_one() {
        let copy = |position, remembered| Hints {
            data: Some((1, position, String::new())),
            remembered: Some(remembered),
            ..Hints::default()
        };
        for (serial, newest) in [(6, "a"), (7, "a"), (8, "b")] {
            let present = BTreeMap::from([
                ("a".to_owned(), copy(100, (7, true))),
                ("b".to_owned(), copy(900, (serial, false))),
            ]);
            let next = without_primary("db", None, &present).unwrap().next;
            assert!(next.ends_with(&format!("promote db {newest}")), "{next}");
        }
    }

    #[test]
    fn a_newer_copy_on_a_remote_node_is_named_but_not_offered() {
        let member = Hints {
            data: Some((1, 100, String::new())),
            ..Hints::default()
        };
        let remote = Hints {
            is_remote: true,
            reached: Some((1, 200)),
            ..Hints::default()
        };
        let present = BTreeMap::from([("a".to_owned(), member), ("b".to_owned(), remote)]);
        let record = record().with_standbys(nodes("b"));
        let advice = without_primary("db", Some(&record), &present).unwrap();
        assert!(
            advice.what.contains("remote node b has newer data"),
            "{advice:?}"
        );
        assert!(
            advice.next.contains("copy the data directory of b"),
            "{advice:?}"
        );
        assert!(advice.next.ends_with("promote db a"), "{advice:?}");
    }

    #[test]
    fn the_absent_complete_copy_and_the_newest_other_one_are_named() {
        let copy = |timeline, position, time: &str| Hints {
            data: Some((timeline, position, time.to_owned())),
            ..Hints::default()
        };
        let mut present = BTreeMap::from([
            ("b".to_owned(), copy(1, 900, "02:00")),
            ("c".to_owned(), copy(2, 800, "03:00")),
        ]);
        let alone = record().with_standbys(nodes(""));
        let advice = without_primary("db", Some(&alone), &present).unwrap();
        assert_eq!(
            advice.what,
            "db has no primary: only a is known to have every acknowledged commit. Of the copies at hand, c has the newest, \
             with the commits up to 03:00"
        );
        assert!(advice.next.ends_with("systole service promote db c"));

        present.entry("a".to_owned()).or_default().is_candidate = true;
        assert_eq!(without_primary("db", Some(&alone), &present), None);
    }
}
