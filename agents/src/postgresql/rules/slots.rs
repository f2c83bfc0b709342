//! The limit of the replication slots, and the logical slots that a failover would lose.

use super::{
    archive,
    synchronous::{self, Sender},
};
use crate::replicated;
use replication::Nodes;
use serde::Deserialize;
use std::collections::BTreeMap;

/// The slots keep at most a quarter of the room that the write-ahead log has, and at most this.
const MOST_BYTES: u64 = 16 << 30;

/// A slot of a consumer of changes.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct LogicalSlot {
    pub(crate) name: String,
    /// Standbys may copy it, as they can from version 17 on.
    pub(crate) is_for_failover: bool,
    /// It is a standby's copy of its primary's slot.
    pub(crate) is_copy: bool,
}

/// A slot of the agent that nobody uses.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub(crate) struct IdleSlot {
    /// It has passed the limit.
    pub(crate) is_lost: bool,
    /// From where on it keeps the log.
    pub(crate) position: Option<u64>,
}

/// The slots that are of no use any more. That of a removed node would keep the log, and keep VACUUM from removing old rows.
pub(crate) fn needless<'s>(idle: &'s BTreeMap<String, IdleSlot>, nodes: &Nodes) -> Vec<&'s str> {
    let is_wanted = |name: &str| {
        name == archive::SLOT || nodes.iter().any(|node| synchronous::slot(node) == name)
    };
    let needless = idle
        .iter()
        .filter(|(name, slot)| slot.is_lost || !is_wanted(name));
    needless.map(|(name, _)| &**name).collect()
}

/// How far the standbys are behind a primary at this position, as far as that is worth telling. A standby that gets nothing does not
/// know that itself.
pub(crate) fn lags(
    position: u64,
    nodes: &Nodes,
    senders: &BTreeMap<String, Sender>,
    idle: &BTreeMap<String, IdleSlot>,
) -> BTreeMap<String, u64> {
    let lags = nodes.iter().filter_map(|node| {
        let replayed = senders.get(node).map(|it| it.replayed).filter(|at| *at > 0);
        let reached = replayed.or_else(|| idle.get(&synchronous::slot(node))?.position)?;
        Some((
            node.clone(),
            replicated::told_lag(position.saturating_sub(reached))?,
        ))
    });
    lags.collect()
}

/// The agent's value of `max_slot_wal_keep_size`. It changes only when the room doubles or halves.
pub(crate) fn limit(room_bytes: u64) -> String {
    let bytes = (room_bytes / 4).clamp(1 << 20, MOST_BYTES);
    format!("{}MB", 1_u64 << (bytes.ilog2() - 20))
}

/// Whether the agent may change the limit in `postgresql.auto.conf`. `written` is its own last value; release 0.3.0 has kept none.
pub(crate) fn is_own_limit(present: Option<&str>, written: Option<&str>) -> bool {
    let could_be_own =
        |value: &str| (20..=MOST_BYTES.ilog2()).any(|bits| limit(4 << bits) == value);
    present.is_none_or(|value| written.map_or_else(|| could_be_own(value), |own| own == value))
}

/// The names of the primary's slots that some standby lacks. `copied`: for each standby that could take over, the slots that it has.
pub(crate) fn at_risk(slots: &[LogicalSlot], copied: &[Vec<String>]) -> Vec<String> {
    let lacking = slots
        .iter()
        .filter(|slot| copied.iter().any(|names| !names.contains(&slot.name)));
    lacking.map(|slot| slot.name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_owners_limit_is_not_taken_for_the_agents() {
        assert_eq!(
            [limit(0), limit(5 << 30), limit(1 << 50)],
            ["1MB", "1024MB", "16384MB"]
        );
        assert!(is_own_limit(None, Some("")) && is_own_limit(Some("64MB"), Some("64MB")));
        assert!(is_own_limit(Some("16384MB"), None));
        assert!(!is_own_limit(Some("500GB"), None) && !is_own_limit(Some("-1"), None));
        assert!(!is_own_limit(Some("1024MB"), Some("")));
    }

    fn idle(slots: &[(&str, u64)]) -> BTreeMap<String, IdleSlot> {
        let slot = |position| IdleSlot {
            is_lost: false,
            position: Some(position),
        };
        slots
            .iter()
            .map(|(name, at)| ((*name).to_owned(), slot(*at)))
            .collect()
    }

    #[test]
    fn the_slot_of_an_absent_node_stays_but_that_of_a_removed_one_does_not() {
        let slots = idle(&[("archive_systole", 0), ("systole_b", 0), ("systole_c", 0)]);
        assert_eq!(
            needless(&slots, &replicated::tests::nodes("a b")),
            ["systole_c"]
        );
    }

    #[test]
    fn a_standby_without_a_connection_is_as_far_behind_as_its_slot() {
        let near = Sender {
            replayed: 60 << 20,
            ..Sender::default()
        };
        let (senders, slots) = (
            [("b".to_owned(), near)].into(),
            idle(&[("systole_c", 1 << 20)]),
        );
        let lags = lags(
            60 << 20,
            &replicated::tests::nodes("a b c"),
            &senders,
            &slots,
        );
        assert_eq!(lags, [("c".to_owned(), 32 << 20)].into());
    }

    #[test]
    fn a_slot_is_safe_only_if_every_standby_has_it() {
        let slots = ["audit", "search"].map(|name| LogicalSlot {
            name: name.to_owned(),
            is_for_failover: true,
            is_copy: false,
        });
        let copied = [&["audit", "search"][..], &["audit"]]
            .map(|all| Vec::from_iter(all.iter().map(ToString::to_string)));
        assert_eq!(at_risk(&slots, &copied), ["search"]);
    }
}
