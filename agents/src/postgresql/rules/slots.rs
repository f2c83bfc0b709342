//! The limit of the replication slots, and the logical slots that a failover would lose.

use serde::Deserialize;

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
