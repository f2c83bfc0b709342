//! Finds the transactions in a relay log that a replica has acknowledged, but has not applied.

use super::gtid::{Gtid, Position};

/// The offset of the first event in a file.
pub(crate) const FIRST_EVENT: u64 = 4;
/// An event begins with its time (4 bytes), its type (1), its `server_id` (4), its length (4), a position (4) and flags (2).
const HEADER_BYTES: usize = 19;
/// The type of the event that commits a transaction, and its lengths without and with a checksum.
const COMMIT_TYPE: u8 = 16;
const COMMIT_BYTES: [usize; 2] = [27, 31];

/// Whether a file ends within the event at which the server has stopped reading. Such an event was never acknowledged. `rest` reaches to
/// the end of the file, from the last event that the server has read, or from the first event if it has read none.
pub(crate) fn is_torn(rest: &[u8], has_read_any: bool) -> bool {
    let unread = match has_read_any {
        true => length_of(rest).and_then(|length| rest.get(length..)),
        false => Some(rest),
    };
    let Some(unread) = unread else {
        return false;
    };
    // After a loss of power, a file can be longer than what was written to it.
    let zeros = unread.iter().rev().take_while(|byte| **byte == 0).count();
    let written = unread.len() - if zeros >= HEADER_BYTES { zeros } else { 0 };
    let is_cut = written < HEADER_BYTES || length_of(unread).is_some_and(|it| it > written);
    // A damaged length also points beyond the end, but whole transactions follow it.
    is_cut && !unread.windows(HEADER_BYTES).skip(1).any(is_commit)
}

/// The length that an event's header states. It is not encrypted even in an encrypted log.
fn length_of(event: &[u8]) -> Option<usize> {
    let bytes = event.get(9..13)?.try_into().ok()?;
    usize::try_from(u32::from_le_bytes(bytes)).ok()
}

/// Whether this is the header of a commit. The highest bit of every `server_id` that the agent gives is set.
fn is_commit(header: &[u8]) -> bool {
    matches!(header, [_, _, _, _, COMMIT_TYPE, _, _, _, 0x80..=0xFF, ..])
        && length_of(header).is_some_and(|it| COMMIT_BYTES.contains(&it))
}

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

    /// The file ends within an event, as [`is_torn`] has shown.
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

    fn event(kind: u8, length: u32) -> Vec<u8> {
        let mut bytes = vec![0xAA; length as usize];
        bytes[4] = kind;
        bytes[9..13].copy_from_slice(&length.to_le_bytes());
        bytes
    }

    #[test]
    fn only_a_file_that_ends_within_an_event_is_torn() {
        let (read, rows, commit) = (event(19, 50), event(24, 900), event(COMMIT_TYPE, 31));
        let after_read = |parts: &[&[u8]]| is_torn(&[&read[..], &parts.concat()].concat(), true);
        assert!(after_read(&[&rows[..7]]) && after_read(&[&rows[..899]]));
        assert!(after_read(&[&commit[..25]]) && is_torn(&[], false));
        assert!(after_read(&[&[0; 4096]]) && after_read(&[&rows[..100], &[0; 4096]]));
        assert!(!after_read(&[&rows]) && !after_read(&[&rows, &commit]));
        assert!(!after_read(&[&[0; 512], &commit]) && !is_torn(&rows, false));
        let mut overlong = rows.clone();
        overlong[11] = 1;
        assert!(!after_read(&[&overlong, &commit]));
    }

    #[test]
    fn no_transaction_is_skipped_over_a_damaged_file() {
        let after_damage = |next| scan(&[("damage", ""), ("Gtid", next), COMMIT]);
        assert!(after_damage("BEGIN GTID 0-7-2").is_ok());
        assert!(after_damage("BEGIN GTID 0-7-3").is_err());
    }
}
