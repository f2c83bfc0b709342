//! PostgreSQL's rule of acknowledgement: how long commits wait for a standby, and how `synchronous_standby_names` says for which.

use replication::{
    Nodes, Record,
    wait_all::{Observation, Standby},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A standby that is further behind would hold up commits for too long if they began to wait for it.
const NEAR_BYTES: u64 = 16 << 20;
/// How long commits wait for a standby that is not connected. It has this time to find a new primary.
const ABSENT_MS: u64 = 2_000;
/// How long they wait for one that is connected.
const SLOW_MS: u64 = 5_000;
/// No standby has this name, so commits that wait for it wait for good.
const NOBODY: &str = "1 (\"no standby\")";

/// A standby's connection, as the primary sees it.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub(crate) struct Sender {
    pub(crate) is_streaming: bool,
    pub(crate) is_synchronous: bool,
    /// The position up to which the standby has the log on its disk.
    pub(crate) flushed: u64,
    /// The end of the last whole record that it has replayed.
    pub(crate) replayed: u64,
}

/// What the primary sees.
#[derive(Clone, Debug)]
pub(crate) struct Sight<'s> {
    /// The standbys in the record.
    pub(crate) recorded: &'s Nodes,
    /// The standbys that commits wait for; `None` if somebody else has set that.
    pub(crate) required: Option<&'s Nodes>,
    pub(crate) senders: &'s BTreeMap<String, Sender>,
    pub(crate) position: u64,
}

impl<'s> Sight<'s> {
    /// The same in the engine's terms, without a barrier. `checkpoint` is the position of the primary's last one.
    pub(crate) fn for_engine(
        &self,
        record: &'s Record,
        lost: &'s Nodes,
        waits_alone: bool,
        checkpoint: u64,
    ) -> Observation<'s, u64> {
        let streaming = self.senders.iter().filter(|(_, it)| it.is_streaming);
        let standbys = streaming.map(|(node, sender)| {
            let standby = Standby {
                flushed: sender.flushed,
                is_near: sender.flushed + NEAR_BYTES >= self.position,
                is_synchronous: sender.is_synchronous,
            };
            (node.clone(), standby)
        });
        Observation {
            record,
            awaited: self.required,
            standbys: standbys.collect(),
            lost,
            waits_alone,
            barrier: None,
            reached: reached(record, self.senders, checkpoint),
        }
    }
}

/// The positions that no restart takes from the copies. What has only been flushed may end within a record of the log, which a restart
/// would drop.
pub(crate) fn reached(
    record: &Record,
    senders: &BTreeMap<String, Sender>,
    checkpoint: u64,
) -> BTreeMap<String, u64> {
    let replayed = senders.iter().map(|(node, it)| (node.clone(), it.replayed));
    replayed
        .chain([(record.primary.clone(), checkpoint)])
        .collect()
}

/// For each standby that commits are waiting for: since when, and for which position.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Waits(BTreeMap<String, (u64, u64)>);

impl Waits {
    /// Takes a look into account, and returns the required standbys that have had their time.
    pub(crate) fn overdue(&mut self, sight: &Sight, now_ms: u64) -> Nodes {
        let has = |node: &str, position: u64| {
            let sender = sight.senders.get(node);
            sender.is_some_and(|sender| sender.is_streaming && sender.flushed >= position)
        };
        let required = sight.required.cloned().unwrap_or_default();
        self.0
            .retain(|node, (_, position)| required.contains(node) && !has(node, *position));
        let mut overdue = Nodes::new();
        for node in required.iter().filter(|node| !has(node, sight.position)) {
            let (since_ms, _) = *self
                .0
                .entry(node.clone())
                .or_insert((now_ms, sight.position));
            let limit_ms = match (
                sight.senders.contains_key(node),
                sight.recorded.contains(node),
            ) {
                (true, _) => SLOW_MS,
                (false, true) => ABSENT_MS,
                (false, false) => 0,
            };
            overdue.extend((now_ms >= since_ms + limit_ms).then(|| node.clone()));
        }
        overdue
    }

    /// Whether commits have been waiting for a standby for longer than any failover takes.
    pub(crate) fn is_long(&self, node: &str, now_ms: u64) -> bool {
        let wait = self.0.get(node);
        wait.is_some_and(|(since_ms, _)| now_ms >= since_ms + SLOW_MS)
    }
}

/// Finds the standbys whose replay holds up commits, as it does for any session with `synchronous_commit = remote_apply`. While it
/// holds up none, a standby whose replay has stopped stays in the record, because it has every commit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReplayWaits {
    /// A commit that waits, the primary's position when it was first seen, and since when all standbys have had that.
    commit: Option<(String, u64, u64)>,
    /// The standbys that have held up a commit. Each stays out until it has replayed what the primary had at the look before.
    behind: BTreeMap<String, u64>,
}

impl ReplayWaits {
    /// Takes a look into account, and returns the standbys that commits are not to wait for. `waiting` names the commits that wait.
    pub(crate) fn overdue(&mut self, sight: &Sight, waiting: &[String], now_ms: u64) -> Nodes {
        self.behind.retain(|node, position| {
            let due = std::mem::replace(position, sight.position);
            sight.senders.get(node).is_none_or(|it| it.replayed < due)
        });
        let known = self.commit.take().filter(|(it, ..)| waiting.contains(it));
        self.commit = known.or_else(|| Some((waiting.first()?.clone(), sight.position, now_ms)));
        if let Some((_, position, since_ms)) = &mut self.commit {
            let required = sight.required.into_iter().flatten();
            let mut senders = required.map(|node| (node, sight.senders.get(node)));
            let unreplayed = senders.clone().filter_map(|(node, sender)| {
                Some((sender.filter(|it| it.replayed < it.flushed)?.replayed, node))
            });
            if !senders.all(|(_, sender)| sender.is_some_and(|it| it.flushed >= *position)) {
                *since_ms = now_ms;
            } else if now_ms >= *since_ms + SLOW_MS {
                let least = unreplayed.clone().map(|(replayed, _)| replayed).min();
                let last = unreplayed.filter(|(replayed, _)| Some(*replayed) == least);
                self.behind
                    .extend(last.map(|(_, node)| (node.clone(), sight.position)));
                *since_ms = now_ms;
            }
        }
        self.behind.keys().cloned().collect()
    }

    pub(crate) fn is_behind(&self, node: &str) -> bool {
        self.behind.contains_key(node)
    }
}

/// The value of `synchronous_standby_names` with which commits wait for all of these.
pub(crate) fn setting(required: &Nodes, waits_alone: bool) -> String {
    let names = required.iter().map(|node| quoted(node));
    match (required.len(), waits_alone) {
        (0, true) => NOBODY.to_owned(),
        (0, false) => String::new(),
        (count, _) => format!("{count} ({})", Vec::from_iter(names).join(", ")),
    }
}

/// The standbys that a value of `synchronous_standby_names` requires, if the agent would have written it.
pub(crate) fn required(value: &str, nodes: &Nodes, waits_alone: bool) -> Option<Nodes> {
    let named = nodes.iter().filter(|node| value.contains(&quoted(node)));
    Some(named.cloned().collect()).filter(|named| setting(named, waits_alone) == value)
}

/// Whether every commit that is acknowledged with this value of `synchronous_standby_names` is on all of these standbys.
pub(crate) fn covers(value: &str, standbys: &Nodes) -> bool {
    let waits_for_all = value.starts_with(&format!("{} (", value.split(',').count()));
    let is_awaited = |node: &String| waits_for_all && value.contains(&quoted(node));
    value == NOBODY || standbys.iter().all(is_awaited)
}

/// The next record, if `me` has ended as the primary with this value of `synchronous_standby_names`, and that does not cover its
/// standbys. Somebody has then let it acknowledge commits without them while no monitor ran.
pub(crate) fn after_own_end(record: &Record, me: &str, value: &str) -> Option<Record> {
    let was_alone = record.primary == me && !covers(value, &record.standbys);
    was_alone.then(|| record.with_standbys(Nodes::new()))
}

/// A standby's name as an element of a list or of an array.
pub(crate) fn quoted(node: &str) -> String {
    format!("\"{}\"", application_name(node))
}

/// The name under which a node's standby connects. PostgreSQL allows 63 ASCII characters.
pub(crate) fn application_name(node: &str) -> String {
    shortened(node, 63, |c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

/// How the names of the agent's replication slots begin.
pub(crate) const SLOT: &str = "systole_";

/// The name of the slot that keeps the log for a node's standby.
pub(crate) fn slot(node: &str) -> String {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    format!("{SLOT}{}", shortened(node, 63 - SLOT.len(), is_allowed))
}

/// A name that has to be changed gets a checksum, so that two never become the same.
fn shortened(name: &str, most: usize, is_allowed: impl Fn(char) -> bool) -> String {
    if name.len() <= most && name.chars().all(&is_allowed) {
        return name.to_owned();
    }
    let sum = name.bytes().fold(0x811c_9dc5_u32, |sum, byte| {
        (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    });
    let plain = name.chars().map(|c| if is_allowed(c) { c } else { '_' });
    format!("{}_{sum:08x}", String::from_iter(plain.take(most - 9)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated::tests::{nodes, record};

    fn sender(flushed: u64) -> Sender {
        Sender {
            is_streaming: true,
            is_synchronous: true,
            flushed,
            replayed: 0,
        }
    }

    #[test]
    fn standbys_leave_the_record_of_a_primary_that_was_told_not_to_wait() {
        let alone = after_own_end(&record(), "a", "").unwrap();
        assert!(alone.standbys.is_empty() && alone.serial > record().serial);
        assert_eq!(after_own_end(&record(), "b", ""), None);
        assert_eq!(
            after_own_end(&record(), "a", &setting(&nodes("b c"), false)),
            None
        );
    }

    #[test]
    fn a_standby_is_overdue_if_it_does_not_confirm_what_was_written_a_while_ago() {
        let (b, mut waits) = (nodes("b"), Waits::default());
        let mut look = |link: Option<Sender>, position, now_ms| {
            let sight = Sight {
                recorded: &b,
                required: Some(&b),
                senders: &link
                    .map(|link| ("b".to_owned(), link))
                    .into_iter()
                    .collect(),
                position,
            };
            !waits.overdue(&sight, now_ms).is_empty()
        };
        assert!(!look(Some(sender(10)), 10, 0) && !look(Some(sender(10)), 10, 60_000));
        assert!(!look(Some(sender(10)), 20, 61_000) && !look(Some(sender(20)), 30, 67_000));
        assert!(look(Some(sender(25)), 40, 72_000));
        assert!(!look(Some(sender(40)), 40, 73_000));
        assert!(!look(None, 40, 74_000) && look(None, 40, 76_000));
    }

    #[test]
    fn a_standby_is_dropped_for_its_replay_only_if_a_commit_waits_for_that() {
        let (both, mut waits) = (nodes("b c"), ReplayWaits::default());
        let mut look = |replayed_by_b, flushed_by_c: u64, commit: &str, now_ms| {
            let link = |flushed, replayed| Sender {
                replayed,
                ..sender(flushed)
            };
            let senders = [
                ("b", link(90, replayed_by_b)),
                ("c", link(flushed_by_c, 50)),
            ];
            let sight = Sight {
                recorded: &both,
                required: Some(&both),
                senders: &senders.map(|(node, it)| (node.to_owned(), it)).into(),
                position: 90,
            };
            waits.overdue(&sight, &[commit.to_owned()], now_ms)
        };
        // Each look finds another commit.
        assert!(look(10, 90, "1", 0).is_empty() && look(10, 90, "2", 9_000).is_empty());
        // The commit waits because c has not received it.
        assert!(look(10, 60, "3", 10_000).is_empty() && look(10, 60, "3", 19_000).is_empty());
        assert!(look(10, 90, "3", 20_000).is_empty());
        assert_eq!(look(10, 90, "3", 24_000), nodes("b"));
        assert_eq!(look(80, 90, "4", 25_000), nodes("b"));
        assert!(look(90, 90, "5", 26_000).is_empty());
    }

    #[test]
    fn only_the_agents_own_setting_is_understood() {
        let all = nodes("a b db-1.example.org");
        for (named, waits) in [("", false), ("", true), ("b db-1.example.org", false)] {
            let value = setting(&nodes(named), waits);
            assert_eq!(required(&value, &all, waits), Some(nodes(named)));
        }
        for value in ["*", "1 (\"a\", \"b\")", "ANY 1 (\"a\")", NOBODY] {
            assert_eq!(required(value, &all, false), None);
        }
    }

    #[test]
    fn any_node_has_a_slot_of_its_own() {
        assert_eq!(slot("alpha"), "systole_alpha");
        assert_ne!(slot("db-1"), slot("db.1"));
        assert_eq!(slot(&"ü".repeat(70)).len(), 63);
    }

    #[test]
    fn a_setting_that_somebody_has_loosened_covers_no_standby() {
        let both = nodes("b c");
        assert!(covers(&setting(&nodes("b c d"), false), &both) && covers(NOBODY, &both));
        for loose in ["", "1 (\"b\", \"c\")", "1 (\"b\")", "ANY 2 (*)"] {
            assert!(!covers(loose, &both), "{loose}");
        }
        assert!(covers("", &Nodes::new()));
    }
}
