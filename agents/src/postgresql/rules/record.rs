//! The cluster's record of the copies that hold every acknowledged commit.

use super::synchronous;
use std::{collections::BTreeSet, fmt, str::FromStr};

/// The names of some nodes.
pub(crate) type Nodes = BTreeSet<String>;

/// The primary and each standby named here hold every commit that was acknowledged in this lineage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Record {
    /// The node that was promoted last.
    pub(crate) primary: String,
    pub(crate) standbys: Nodes,
    /// Copies of one lineage can follow each other, if need be after a rewind. A new one begins when a person chooses a copy, and
    /// when PostgreSQL gives a timeline's number twice.
    pub(crate) lineage: u64,
    /// The primary's timeline.
    pub(crate) timeline: u32,
    /// Grows with every change, and is at least the time of the last promotion in milliseconds since the epoch. So of two records
    /// that went on from the same one without each other, the later promotion counts.
    pub(crate) serial: u64,
    /// A position in the write-ahead log that all these copies have reached. One that is behind it was restored from a backup.
    pub(crate) position: u64,
    /// The database's system identifier. It is 0 until the copy that a person has chosen is promoted.
    pub(crate) system: u64,
    /// The primary's port.
    pub(crate) port: u16,
    /// The position before which the archive had the whole log when the primary was stopped, or 0. A promotion clears it.
    pub(crate) archived: u64,
}

impl Record {
    /// The record by which a person declares the copy on a node to be the only complete one.
    pub(crate) fn chosen(node: &str, present: Option<&Self>, now_s: u64) -> Self {
        Self {
            primary: node.to_owned(),
            lineage: now_s.max(present.map_or(0, |present| present.lineage + 1)),
            serial: (now_s * 1_000).max(present.map_or(0, |present| present.serial + 1)),
            ..Self::default()
        }
    }

    pub(crate) fn holds(&self, node: &str) -> bool {
        self.primary == node || self.standbys.contains(node)
    }

    /// Whether a person has chosen the copy on this node, and it has not been promoted yet.
    pub(crate) fn chooses(&self, node: &str) -> bool {
        self.system == 0 && self.primary == node
    }

    /// The next record, in which a copy that cannot replay up to `due` is not complete. A primary cannot leave the record.
    pub(crate) fn without_short_copy(&self, node: &str, due: u64) -> Self {
        let mut next = self.with_standbys(&self.standbys - &Nodes::from([node.to_owned()]));
        if self.primary == node {
            next.position = self.position.max(due);
        }
        next
    }

    /// The next record, with these standbys.
    pub(crate) fn with_standbys(&self, standbys: Nodes) -> Self {
        Self {
            standbys,
            serial: self.serial + 1,
            ..self.clone()
        }
    }

    /// The same record, as of this time.
    pub(crate) fn at(self, now_ms: u64) -> Self {
        Self {
            serial: self.serial.max(now_ms),
            ..self
        }
    }

    /// Whether the other record must have come back with an old configuration.
    pub(crate) fn supersedes(&self, other: &Self) -> bool {
        let is_related = self.lineage == other.lineage || self.system == other.system;
        is_related && self.serial > other.serial
    }

    /// Whether the node `me`, which remembers this record, puts it in place of the cluster's. The record of a primary that serves on
    /// another node stays, because clocks may order two promotions wrongly.
    pub(crate) fn replaces(&self, stored: &Self, me: &str, serves: impl Fn(&str) -> bool) -> bool {
        self.supersedes(stored) && (stored.primary == me || !serves(&stored.primary))
    }

    /// The next record, if `me` has ended as the primary with a `synchronous_standby_names` that does not cover its standbys. Somebody
    /// has then let it acknowledge commits without them while no monitor ran.
    pub(crate) fn after_own_end(&self, me: &str, required: &str) -> Option<Self> {
        let was_alone = self.primary == me && !synchronous::covers(required, &self.standbys);
        was_alone.then(|| self.with_standbys(Nodes::new()))
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let standbys = Vec::from_iter(self.standbys.iter().map(String::as_str)).join(",");
        write!(
            f,
            "primary={} standbys={standbys} lineage={} timeline={} serial={} position={} system={} port={}",
            self.primary,
            self.lineage,
            self.timeline,
            self.serial,
            self.position,
            self.system,
            self.port
        )?;
        match self.archived {
            0 => Ok(()),
            position => write!(f, " archived={position}"),
        }
    }
}

/// Ignores the fields of later versions. The server's user can write a record, and it ends up in an XPath, so it must have no quotes.
impl FromStr for Record {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        fn field<T: FromStr>(text: &str, name: &str) -> Result<T, ()> {
            let mut pairs = text.split_whitespace().filter_map(|w| w.split_once('='));
            let (_, value) = pairs.find(|(known, _)| *known == name).ok_or(())?;
            value.parse().map_err(drop)
        }
        if text.contains(['\'', '"']) {
            return Err(());
        }
        let standbys: String = field(text, "standbys")?;
        let standbys = standbys.split(',').filter(|node| !node.is_empty());
        Ok(Self {
            primary: field(text, "primary")?,
            standbys: standbys.map(str::to_owned).collect(),
            lineage: field(text, "lineage")?,
            timeline: field(text, "timeline")?,
            serial: field(text, "serial")?,
            position: field(text, "position")?,
            system: field(text, "system")?,
            port: field(text, "port")?,
            archived: field(text, "archived").unwrap_or(0),
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn nodes(names: &str) -> Nodes {
        names.split_whitespace().map(str::to_owned).collect()
    }

    /// Clusters and data directories store this form.
    pub(crate) fn record() -> Record {
        "primary=a standbys=b,c lineage=50 timeline=2 serial=9 position=1000 system=77 port=5432"
            .parse()
            .unwrap()
    }

    #[test]
    fn a_record_is_read_as_it_was_written() {
        assert_eq!(record().standbys, nodes("b c"));
        for record in [record(), Record::chosen("a", None, 3)] {
            assert_eq!(format!("{record} later=1").parse(), Ok(record));
        }
        assert_eq!("primary=a".parse::<Record>(), Err(()));
        let quoted = Record::chosen("a']|//*[@id='b", None, 3).to_string();
        assert_eq!(quoted.parse::<Record>(), Err(()));
    }

    #[test]
    fn an_old_configuration_is_noticed_but_a_choice_stands() {
        let newer = record().with_standbys(nodes("b"));
        assert!(newer.supersedes(&record()) && !record().supersedes(&newer));
        let first_choice = Record::chosen("a", None, 50);
        assert!(record().at(50_001).supersedes(&first_choice));
        // The clock has gone back since the lineage began.
        assert!(!record().supersedes(&Record::chosen("c", Some(&record()), 7)));
        assert!(!record().supersedes(&Record::chosen("c", None, 0)));
    }

    #[test]
    fn the_record_of_a_primary_that_serves_elsewhere_is_not_replaced() {
        let (stored, later) = (record(), record().at(2_000));
        assert!(later.replaces(&stored, "b", |_| false));
        assert!(!later.replaces(&stored, "b", |node| node == "a"));
        assert!(later.replaces(&stored, "a", |node| node == "a"));
        assert!(!stored.replaces(&later, "b", |_| false));
    }

    #[test]
    fn standbys_leave_the_record_of_a_primary_that_was_told_not_to_wait() {
        let alone = record().after_own_end("a", "").unwrap();
        assert!(alone.standbys.is_empty() && alone.supersedes(&record()));
        assert_eq!(record().after_own_end("b", ""), None);
        let as_set = synchronous::setting(&nodes("b c"), false);
        assert_eq!(record().after_own_end("a", &as_set), None);
    }

    #[test]
    fn a_node_that_was_given_up_does_not_replace_a_later_promotion() {
        let given_up = Record {
            timeline: 5,
            ..record().at(1_000)
        };
        let later = record().at(2_000);
        assert!(!given_up.supersedes(&later) && later.supersedes(&given_up));
    }
}
