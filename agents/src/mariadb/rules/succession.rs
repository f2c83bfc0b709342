//! Tells the engine what GTIDs mean for a successor, and decides when a lineage ends.

use super::gtid::{History, Position};
use replication::{
    Nodes, Record,
    wait_any::{self, Need, Obstacle, Successor},
};
use std::collections::BTreeMap;

/// What a successor at `own` needs. `ask` returns how far some other nodes have received.
pub(crate) fn need<E>(
    me: &str,
    record: &Record,
    own: &Position,
    ask: impl FnOnce(&Nodes) -> Result<BTreeMap<String, Position>, E>,
) -> Result<Result<Need<Position>, Obstacle<Position>>, E> {
    let recorded = &Position::read(&record.gtid);
    let successor = Successor {
        me,
        record,
        recorded,
        own,
    };
    Ok(successor.need(&ask(&successor.to_ask())?, |due, other| {
        let of_primary = other
            .gtids()
            .filter(|it| it.server.to_string() == record.history);
        of_primary.for_each(|gtid| due.advance(gtid));
    }))
}

/// The record of a new primary.
pub(crate) fn claim(me: &str, old: &Record, new: &Primary, wall_ms: u64) -> Record {
    let breaks = new.has_unlogged_changes || old.primary == me && is_reset(old, &new.history);
    Record {
        lineage: old.lineage + u64::from(breaks),
        system: new.system,
        port: new.port,
        history: new.server_id.to_string(),
        mark: new
            .history
            .oldest_server_besides(new.server_id)
            .unwrap_or(0),
        ..wait_any::claim(me, old, &new.position, wall_ms)
    }
}

/// What the record says about a new primary.
pub(crate) struct Primary {
    pub(crate) system: u64,
    pub(crate) port: u16,
    pub(crate) server_id: u32,
    pub(crate) position: Position,
    pub(crate) history: History,
    /// The copy may have changes that are not in its binary log, so every other copy must be replaced.
    pub(crate) has_unlogged_changes: bool,
}

/// Whether the binary log of the record's primary has been reset. The server then numbers its transactions from 1 again, and may soon pass
/// its former position. But it never again writes under the `server_id` that is the record's mark.
pub(crate) fn is_reset(record: &Record, history: &History) -> bool {
    has_lost_mark(record, history) || !history.contains(&Position::read(&record.gtid))
}

/// Whether this log of the record's primary lacks the mark. Unlike its last transactions, it cannot lose that in a crash.
pub(crate) fn has_lost_mark(record: &Record, history: &History) -> bool {
    record.mark != 0 && !history.has_server(record.mark)
}

/// Whether a copy that has last seen the record `last` can go on from its GTID position under `record`. In another lineage, the primary
/// may have changes that are in no binary log, so equal positions prove nothing.
pub(crate) fn continues(last: &Record, record: &Record) -> bool {
    (last.system, last.lineage) == (record.system, record.lineage)
}

/// Whether a copy drops, at its start, the commits that it had not finished as a primary. That also drops acknowledged commits, so it
/// is right only if the cluster has promoted another copy that has them. `last` is the last record that the copy has seen.
pub(crate) fn truncates(me: &str, last: &Record, record: &Record) -> bool {
    last.primary == me && record.primary != me && record.lineage == last.lineage
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated::tests::{nodes, record};

    /// The primary `a` has the server id 7.
    fn three() -> Record {
        Record {
            acknowledgers: nodes("b c"),
            history: "7".to_owned(),
            gtid: "0-7-10".to_owned(),
            ..record()
        }
    }

    /// The position that a successor must reach, and the node from which it fetches.
    fn need_of(
        me: &str,
        record: &Record,
        own: &str,
        heard: &[(&str, &str)],
    ) -> Result<(String, Option<String>), Obstacle<Position>> {
        let ask = |asked: &Nodes| {
            let answers = heard.iter().filter(|(node, _)| asked.contains(*node));
            Ok::<_, ()>(
                answers
                    .map(|(node, at)| (node.to_string(), Position::read(at)))
                    .collect(),
            )
        };
        let need = need(me, record, &Position::read(own), ask).unwrap()?;
        Ok((need.due.to_string(), need.source))
    }

    #[test]
    fn a_successor_fetches_what_only_another_replica_has_acknowledged() {
        let need = need_of("b", &three(), "0-7-20", &[("c", "0-7-25")]);
        assert_eq!(need, Ok(("0-7-25".to_owned(), Some("c".to_owned()))));
    }

    #[test]
    fn a_silent_acknowledger_bars_a_standby_unless_the_primary_tells_its_end() {
        let unheard = Err(Obstacle::Unheard("c".to_owned()));
        assert_eq!(need_of("b", &three(), "0-7-10", &[]), unheard);
        assert!(need_of("a", &three(), "0-7-10", &[]).is_ok());
        assert!(need_of("b", &three(), "0-7-10", &[("a", "0-7-30")]).is_ok());
        let sealed = Record {
            is_sealed: true,
            ..three()
        };
        assert_eq!(
            need_of("b", &sealed, "0-7-10", &[]),
            Ok(("0-7-10".to_owned(), None))
        );
        assert_eq!(
            need_of("d", &sealed, "0-7-10", &[]),
            Err(Obstacle::NotCurrent)
        );
    }

    #[test]
    fn nothing_is_fetched_from_a_diverged_copy_and_a_restored_copy_is_not_promoted() {
        let need = need_of("b", &three(), "0-7-10", &[("c", "0-3-99")]);
        assert_eq!(need, Ok(("0-7-10".to_owned(), None)));
        let restored = need_of("b", &three(), "0-7-4", &[("c", "0-7-4")]);
        assert_eq!(restored, Err(Obstacle::Missing(Position::read("0-7-10"))));
    }

    #[test]
    fn a_reset_log_begins_a_lineage_even_if_it_has_passed_its_former_position() {
        let promoted = |me, old: &Record, history, server_id| {
            let new = Primary {
                system: old.system,
                port: old.port,
                server_id,
                position: Position::read(history),
                history: History::read(history),
                has_unlogged_changes: false,
            };
            claim(me, old, &new, 0)
        };
        let record = promoted("b", &three(), "0-6-1,0-7-10", 8);
        assert!(continues(&three(), &record) && record.mark == 6);
        let is_reset = |record, history| is_reset(record, &History::read(history));
        assert!(!is_reset(&record, "0-6-1,0-7-10,0-8-500") && is_reset(&record, "0-8-500"));
        let young = Record { mark: 6, ..three() };
        assert!(is_reset(&young, "0-7-500") && !is_reset(&young, "0-6-1,0-7-500"));
        let next = promoted("a", &young, "0-7-500", 9);
        assert!(!continues(&young, &next) && next.standbys.is_empty() && next.mark == 7);
        // A replica's log begins with its copy, so it need not have the mark.
        assert!(continues(&young, &promoted("b", &young, "0-7-500", 9)));
        let unmarked = three();
        assert!(is_reset(&unmarked, "0-7-9") && !is_reset(&unmarked, "0-7-10"));
    }

    #[test]
    fn only_a_primary_that_the_cluster_has_replaced_truncates_its_log() {
        let replaced = Record {
            primary: "b".to_owned(),
            ..three()
        };
        assert!(truncates("a", &three(), &replaced));
        assert!(!truncates("a", &three(), &three()) && !truncates("c", &three(), &replaced));
        let by_a_person = Record::chosen("b", Some(&three()), 0);
        assert!(!truncates("a", &three(), &by_a_person));
    }
}
