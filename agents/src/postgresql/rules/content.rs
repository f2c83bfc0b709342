//! Decides whether some pages of a standby have the primary's rows, while clients go on writing.
//!
//! Both copies have each version of a row at the same place and with the same `xmin`, and a version never changes. So the standby is
//! read between two readings of the primary, and only what no write in between can explain is a difference.

use replication::comparison::Finding;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The most pages in one piece. A file of a relation has a multiple of this.
const PIECE_PAGES: u64 = 256;

/// Some pages of a table or an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Span {
    pub(crate) relation: u32,
    pub(crate) start: u64,
    pub(crate) end: u64,
}

/// Divides spans into the next piece and the rest.
pub(crate) fn split(spans: &[Span]) -> (Vec<Span>, Vec<Span>) {
    let mut pages = 0;
    let fitting = spans.iter().take_while(|it| {
        pages += it.end - it.start;
        pages <= PIECE_PAGES
    });
    let (piece, rest) = spans.split_at(fitting.count());
    let (mut piece, mut rest) = (piece.to_vec(), rest.to_vec());
    if let Some(large) = rest.first_mut().filter(|_| piece.is_empty()) {
        let end = large.start + PIECE_PAGES;
        piece.push(Span { end, ..*large });
        large.start = end;
    }
    (piece, rest)
}

/// What a server has in one piece.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Reading {
    /// Every transaction before this one had ended when the reading began.
    pub(crate) horizon: u32,
    /// A standby had replayed up to here before the reading. A primary's log ended here after the reading.
    pub(crate) position: u64,
    pub(crate) parts: Vec<Part>,
}

/// What it has in one span.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) relation: u32,
    pub(crate) name: String,
    /// It changes when the relation gets another file, or other columns.
    pub(crate) layout: String,
    /// The file exists, and its pages have their headers. The rows may come from the server's memory instead.
    pub(crate) is_file_sound: bool,
    /// For each row, `CTID XMIN HASH XMAX` and a semicolon.
    pub(crate) rows: String,
}

impl Part {
    /// The hash and the `xmax` of each row, by its place and its `xmin`.
    fn rows(&self) -> BTreeMap<(&str, &str), (&str, &str)> {
        let rows = self.rows.split(';').filter_map(|row| {
            let mut words = row.split(' ');
            let version = (words.next()?, words.next()?);
            Some((version, (words.next()?, words.next()?)))
        });
        rows.collect()
    }
}

impl Reading {
    fn part(&self, like: &Part) -> Option<&Part> {
        let mut parts = self.parts.iter();
        parts.find(|it| it.relation == like.relation && it.layout == like.layout)
    }

    /// Whether a standby's reading has what this one of the primary has. No further reading is needed then.
    pub(crate) fn is_matched_by(&self, standby: &Self) -> bool {
        // A standby does not learn of every `xmax`.
        let versions = |part| {
            Part::rows(part)
                .into_iter()
                .map(|(key, (hash, _))| (key, hash))
        };
        self.parts.iter().all(|own| {
            standby.part(own).is_some_and(|other| {
                own == other || other.is_file_sound && versions(own).eq(versions(other))
            })
        })
    }
}

/// Compares a standby's reading with those of the primary before and after it.
pub(crate) fn judge(before: &Reading, standby: &Reading, after: &Reading) -> Finding {
    if standby.position < before.position {
        return Finding::Unsettled;
    }
    let mut finding = Finding::Equal;
    // A relation that the primary has dropped or rewritten meanwhile no longer has these pages.
    let lasting = before
        .parts
        .iter()
        .filter_map(|it| Some((it, after.part(it)?)));
    for (first, last) in lasting {
        match standby
            .part(first)
            .map(|own| judge_part([first, own, last], before.horizon))
        {
            Some(Finding::Equal) => {}
            Some(Finding::Unsettled) | None => finding = Finding::Unsettled,
            Some(different) => return different,
        }
    }
    finding
}

fn judge_part(parts: [&Part; 3], horizon: u32) -> Finding {
    let different = || Finding::Different(parts[0].name.clone());
    if parts.map(|it| it.is_file_sound) == [true, false, true] {
        return different();
    }
    let [before, standby, after] = parts.map(Part::rows);
    let is_old = |xmin: &str| {
        let xmin = xmin.parse::<u32>();
        xmin.is_ok_and(|xmin| xmin.wrapping_sub(horizon).cast_signed() < 0)
    };
    if standby
        .keys()
        .any(|version| is_old(version.1) && !before.contains_key(version))
    {
        return different();
    }
    let mut finding = Finding::Equal;
    let unchanged = before
        .iter()
        .filter(|(version, row)| after.get(version) == Some(row));
    for (version, (hash, xmax)) in unchanged {
        match standby.get(version) {
            Some((own, _)) if own == hash => {}
            // A standby sees a deletion while its commit still waits on the primary.
            None if *xmax != "0" => finding = Finding::Unsettled,
            _ => return different(),
        }
    }
    finding
}

/// What an error of a server means for the comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// The database has been dropped or renamed.
    Gone,
    /// A lock, a change of the schema or the replay was in the way.
    Passing,
    /// The server says that its data is damaged.
    Damage,
    Unknown,
}

/// Reads what `psql` prints with `VERBOSITY=verbose`. An error at the login has no code.
pub(crate) fn trouble(text: &str) -> Trouble {
    let has = |codes: &str| {
        codes
            .split(' ')
            .any(|code| text.contains(&format!(": {code}: ")))
    };
    if text.contains("FATAL: database \"") && text.ends_with("does not exist") {
        Trouble::Gone
    } else if has("XX001 XX002") || has("58P01") && text.contains(" open file \"") {
        Trouble::Damage
    } else if has("3F000 40001 40P01 42703 42809 42P01 55P03 57014 57P04") {
        Trouble::Passing
    } else {
        Trouble::Unknown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(rows: &str) -> Reading {
        let part = Part {
            relation: 1,
            name: "orders".to_owned(),
            layout: "1".to_owned(),
            is_file_sound: true,
            rows: rows.to_owned(),
        };
        Reading {
            horizon: 100,
            position: 5,
            parts: vec![part],
        }
    }

    fn judged(before: &str, standby: &str, after: &str) -> Finding {
        judge(&reading(before), &reading(standby), &reading(after))
    }

    #[test]
    fn what_a_write_explains_is_no_difference() {
        let old = "a 7 x 0;";
        assert_eq!(judged(old, "b 100 y 0;", "c 101 z 0;"), Finding::Equal);
        assert_eq!(judged(old, "b 100 y 0;", "a 7 x 100;"), Finding::Equal);
        assert_eq!(judged("a 7 x 99;", "", "a 7 x 99;"), Finding::Unsettled);
        let (mut lagging, mut rewritten) = (reading(""), reading(""));
        (lagging.position, rewritten.parts[0].layout) = (4, "2".to_owned());
        for (standby, after, finding) in [
            (&lagging, &reading(old), Finding::Unsettled),
            (&rewritten, &reading(old), Finding::Unsettled),
            (&rewritten, &rewritten, Finding::Equal),
        ] {
            assert_eq!(judge(&reading(old), standby, after), finding);
        }
        assert!(reading("a 7 x 99;").is_matched_by(&reading(old)));
    }

    #[test]
    fn a_lost_a_changed_and_a_deleted_row_are_differences_among_any_writes() {
        let different = Finding::Different("orders".to_owned());
        let (before, after) = ("a 7 x 0;b 8 y 0;", "a 7 x 0;c 100 y 0;");
        for standby in ["b 8 y 0;", "a 7 X 0;", "a 7 x 0;d 99 z 0;"] {
            assert!(!reading(before).is_matched_by(&reading(standby)));
            assert_eq!(judged(before, standby, after), different);
        }
        let mut damaged = reading(before);
        damaged.parts[0].is_file_sound = false;
        assert!(!reading(before).is_matched_by(&damaged));
        assert_eq!(
            judge(&reading(before), &damaged, &reading(after)),
            different
        );
    }

    #[test]
    fn small_relations_share_a_piece_and_large_ones_are_divided() {
        let whole = |relation, end| Span {
            relation,
            start: 0,
            end,
        };
        let (mut rest, mut pieces) = (
            vec![whole(1, 9), whole(2, 9), whole(3, 600), whole(4, 9)],
            Vec::new(),
        );
        while !rest.is_empty() {
            let piece;
            (piece, rest) = split(&rest);
            pieces.push(Vec::from_iter(
                piece.iter().map(|it| (it.relation, it.start)),
            ));
        }
        assert_eq!(
            pieces,
            [
                vec![(1, 0), (2, 0)],
                vec![(3, 0)],
                vec![(3, 256)],
                vec![(3, 512), (4, 0)]
            ]
        );
    }

    #[test]
    fn only_the_servers_own_verdict_is_damage() {
        let texts = [
            "ERROR: XX001: invalid page in block 0 of relation base/5/16384",
            "ERROR: 58P01: could not open file \"base/5/16384\": No such file or directory",
            "ERROR: 58P01: could not access file \"$libdir/postgis\": No such file or directory",
            "ERROR: 55P03: canceling statement due to lock timeout",
            "failed: FATAL: database \"shop\" does not exist",
        ];
        let expected = [
            Trouble::Damage,
            Trouble::Damage,
            Trouble::Unknown,
            Trouble::Passing,
            Trouble::Gone,
        ];
        assert_eq!(texts.map(trouble), expected);
    }
}
