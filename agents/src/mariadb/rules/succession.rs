//! Decides whether a copy may be promoted, and which transactions it has to fetch first.

use super::gtid::{History, Position};
use crate::record::{Nodes, Record};
use std::collections::BTreeMap;

/// Why a copy cannot be promoted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The record does not name the copy.
    NotCurrent,
    /// This acknowledger does not say how far it is, and it may be the only replica with some acknowledged commits.
    Unheard(String),
    /// No copy at hand has reached this position.
    Missing(Position),
}

/// The other nodes that a successor asks for their positions. `own` is how far the successor has received.
pub(crate) fn to_ask(me: &str, record: &Record, own: &Position) -> Nodes {
    let others = &record.acknowledgers - &Nodes::from([me.to_owned()]);
    let is_decided = record.is_sealed || others.is_empty();
    match record.primary == me || is_decided && own.covers(&Position::read(&record.gtid)) {
        true => Nodes::new(),
        false => &others | &Nodes::from([record.primary.clone()]),
    }
}

/// The position up to which a successor must have all transactions. `heard` is how far the nodes of [`to_ask`] have received.
pub(crate) fn due(
    me: &str,
    record: &Record,
    heard: &BTreeMap<String, Position>,
) -> Result<Position, Obstacle> {
    if !record.holds(me) {
        return Err(Obstacle::NotCurrent);
    }
    let mut due = Position::read(&record.gtid);
    if record.primary == me || record.is_sealed {
        return Ok(due);
    }
    let witnesses = match heard.contains_key(&record.primary) {
        true => vec![&record.primary],
        false => Vec::from_iter(record.acknowledgers.iter().filter(|node| *node != me)),
    };
    for node in witnesses {
        let position = heard.get(node).ok_or(Obstacle::Unheard(node.clone()))?;
        // A transaction of any other server is older than the record's position, or belongs to a copy that has diverged.
        let gtids = position.gtids();
        let of_primary = gtids.filter(|it| it.server.to_string() == record.history);
        of_primary.for_each(|gtid| due.advance(gtid));
    }
    Ok(due)
}

/// The node from which a successor at `own` fetches the transactions up to `due`, if it lacks any.
pub(crate) fn source<'h>(
    own: &Position,
    due: &Position,
    heard: &'h BTreeMap<String, Position>,
) -> Result<Option<&'h String>, Obstacle> {
    if own.covers(due) {
        return Ok(None);
    }
    let ahead = heard.iter().find(|(_, position)| position.covers(due));
    let found = ahead.map(|(node, _)| Some(node));
    found.ok_or_else(|| Obstacle::Missing(due.clone()))
}

/// The record of a new primary, which is the only current copy until a replica has caught up with it. The acknowledgers stay, because
/// nothing shows that they have disconnected.
pub(crate) fn claim(me: &str, old: &Record, new: Primary) -> Record {
    let breaks = new.has_unlogged_changes || old.primary == me && is_reset(old, &new.history);
    Record {
        primary: me.to_owned(),
        acknowledgers: &old.acknowledgers - &Nodes::from([me.to_owned()]),
        timeline: old.timeline.saturating_add(1),
        lineage: old.lineage + u64::from(breaks),
        system: new.system,
        port: new.port,
        history: new.server_id.to_string(),
        gtid: new.position.to_string(),
        mark: new
            .history
            .oldest_server_besides(new.server_id)
            .unwrap_or(0),
        is_sealed: false,
        ..old.with_standbys(Nodes::new())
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
    use crate::record::tests::{nodes, record};

    /// The primary `a` has the server id 7.
    fn three() -> Record {
        Record {
            acknowledgers: nodes("b c"),
            history: "7".to_owned(),
            gtid: "0-7-10".to_owned(),
            ..record()
        }
    }

    fn heard(all: &[(&str, &str)]) -> BTreeMap<String, Position> {
        let read = |(node, position): &(&str, &str)| (node.to_string(), Position::read(position));
        all.iter().map(read).collect()
    }

    #[test]
    fn a_successor_fetches_what_only_another_replica_has_acknowledged() {
        let (own, heard) = (Position::read("0-7-20"), heard(&[("c", "0-7-25")]));
        assert_eq!(to_ask("b", &three(), &own), nodes("a c"));
        let due = due("b", &three(), &heard).unwrap();
        assert_eq!(due, Position::read("0-7-25"));
        assert_eq!(source(&own, &due, &heard), Ok(Some(&"c".to_owned())));
    }

    #[test]
    fn a_silent_acknowledger_bars_a_standby_unless_the_primary_tells_its_end() {
        let unheard = Err(Obstacle::Unheard("c".to_owned()));
        assert_eq!(due("b", &three(), &heard(&[])), unheard);
        assert!(due("a", &three(), &heard(&[])).is_ok());
        assert!(due("b", &three(), &heard(&[("a", "0-7-30")])).is_ok());
        let sealed = Record {
            is_sealed: true,
            ..three()
        };
        assert_eq!(due("b", &sealed, &heard(&[])), Ok(Position::read("0-7-10")));
        assert_eq!(due("d", &sealed, &heard(&[])), Err(Obstacle::NotCurrent));
    }

    #[test]
    fn nothing_is_fetched_from_a_diverged_copy_and_a_restored_copy_is_not_promoted() {
        let diverged = heard(&[("c", "0-3-99")]);
        let due = due("b", &three(), &diverged).unwrap();
        assert_eq!(due, Position::read("0-7-10"));
        let restored = source(&Position::read("0-7-4"), &due, &BTreeMap::new()).err();
        assert_eq!(restored, Some(Obstacle::Missing(due)));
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
            claim(me, old, new)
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
