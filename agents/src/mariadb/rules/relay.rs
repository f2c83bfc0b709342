//! Finds the transactions in a relay log that a replica has acknowledged, but has not applied.

use super::gtid::{Gtid, Position};

/// Reads the rows of `SHOW RELAYLOG EVENTS`, file by file.
#[derive(Debug)]
pub(crate) struct Scan {
    /// The position after the last whole transaction.
    end: Position,
    /// The file and the offset of the first whole transaction that is not applied.
    first: Option<(String, u64)>,
    open: Option<Transaction>,
    is_after_damage: bool,
    has_gap: bool,
}

#[derive(Debug)]
struct Transaction {
    gtid: Gtid,
    place: (String, u64),
    /// It is a single statement without a commit, such as `CREATE TABLE`.
    is_standalone: bool,
}

/// Where a replay of the relay log begins and ends.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Replay {
    pub(crate) file: String,
    pub(crate) offset: u64,
    pub(crate) end: Position,
}

impl Scan {
    pub(crate) fn after(applied: Position) -> Self {
        Self {
            end: applied,
            first: None,
            open: None,
            is_after_damage: false,
            has_gap: false,
        }
    }

    pub(crate) fn event(&mut self, file: &str, offset: u64, kind: &str, info: &str) {
        if kind == "Gtid" {
            let text = info.split_once("GTID ").map_or("", |(_, text)| text);
            let gtid = text.split(' ').next().and_then(Gtid::read);
            self.open = gtid.map(|gtid| Transaction {
                gtid,
                place: (file.to_owned(), offset),
                is_standalone: info.starts_with("GTID "),
            });
            return;
        }
        let is_last = |open: &mut Transaction| match kind {
            "Xid" | "XA_prepare" => true,
            "Query" | "Query_compressed" => {
                open.is_standalone || ["COMMIT", "ROLLBACK"].contains(&info)
            }
            _ => false,
        };
        let Some(Transaction { gtid, place, .. }) = self.open.take_if(is_last) else {
            return;
        };
        let last = self.end.sequence_in(gtid.domain);
        if gtid.sequence > last {
            self.has_gap |= self.is_after_damage && gtid.sequence - 1 > last;
            self.first.get_or_insert(place);
            self.end.advance(gtid);
        }
    }

    /// The rest of a file cannot be read. After a crash, that is usually an event that was only partly written, and never acknowledged.
    pub(crate) fn damage(&mut self) {
        (self.open, self.is_after_damage) = (None, true);
    }

    /// Returns nothing if all whole transactions are applied.
    pub(crate) fn replay(self) -> Result<Option<Replay>, String> {
        if self.has_gap {
            return Err("its relay log is damaged".to_owned());
        }
        let end = self.end;
        Ok(self
            .first
            .map(|(file, offset)| Replay { file, offset, end }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scan(events: &[(&str, &str)]) -> Result<Option<(u64, String)>, String> {
        let mut scan = Scan::after(Position::read("0-7-1"));
        for ((kind, info), offset) in events.iter().zip(0..) {
            match *kind {
                "damage" => scan.damage(),
                _ => scan.event("relay.000002", offset, kind, info),
            }
        }
        Ok(scan.replay()?.map(|it| (it.offset, it.end.to_string())))
    }

    const COMMIT: (&str, &str) = ("Xid", "COMMIT /* xid=10 */");

    #[test]
    fn a_replay_goes_from_the_first_unapplied_to_the_last_whole_transaction() {
        let events = [
            ("Gtid", "BEGIN GTID 0-7-1"),
            COMMIT,
            ("Gtid", "GTID 0-7-2"),
            ("Query", "create table t (i int)"),
            ("Gtid", "BEGIN GTID 0-7-3 cid=55"),
            ("Query", "COMMIT"),
            ("Gtid", "BEGIN GTID 0-7-4"),
            ("Query", "SAVEPOINT `a`"),
            ("damage", ""),
        ];
        assert_eq!(scan(&events), Ok(Some((2, "0-7-3".to_owned()))));
        assert_eq!(scan(&events[..3]), Ok(None));
    }

    #[test]
    fn no_transaction_is_skipped_over_a_damaged_file() {
        let after_damage = |next| scan(&[("damage", ""), ("Gtid", next), COMMIT]);
        assert!(after_damage("BEGIN GTID 0-7-2").is_ok());
        assert!(after_damage("BEGIN GTID 0-7-3").is_err());
    }
}
