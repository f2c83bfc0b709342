//! The cluster's record of the current copies of a database. The agents for PostgreSQL, Redis and MariaDB promote no other copy.

use std::{collections::BTreeSet, fmt, str::FromStr};

/// What follows the id of the primitive in the name of the cluster property with the record.
pub(crate) const PROPERTY: &str = "-copies";

/// The names of some nodes.
pub(crate) type Nodes = BTreeSet<String>;

/// The primary and each standby named here hold every commit of PostgreSQL that was acknowledged in this lineage, or every write to
/// Redis that all of them have confirmed. A standby of MariaDB holds every such commit together with the other acknowledgers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Record {
    /// The node that was promoted last.
    pub(crate) primary: String,
    pub(crate) standbys: Nodes,
    /// Copies of one lineage can follow each other, if need be after a rewind. A new one begins when a person chooses a copy, and
    /// when PostgreSQL gives a timeline's number twice.
    pub(crate) lineage: u64,
    /// The primary's timeline. For Redis and MariaDB, it counts the promotions.
    pub(crate) timeline: u32,
    /// Grows with every change, and is at least the time of the last promotion in milliseconds since the epoch. So of two records
    /// that went on from the same one without each other, the later promotion counts.
    pub(crate) serial: u64,
    /// A position in the write-ahead log that all these copies have reached. One that is behind it was restored from a backup. For
    /// Redis, it is the offset of the last write, if the record is sealed.
    pub(crate) position: u64,
    /// The database's system identifier, the lineage of Redis, or a random number for MariaDB. It is 0 until the copy that a person has chosen is promoted.
    pub(crate) system: u64,
    /// The primary's port.
    pub(crate) port: u16,
    /// The position before which the archive had the whole log when the primary was stopped, or 0. A promotion clears it.
    pub(crate) archived: u64,
    /// The replication id of a primary of Redis, and the one that it continues. For MariaDB, the first is the `server_id`.
    pub(crate) history: String,
    pub(crate) parent: String,
    /// A primary of Redis or MariaDB has been demoted in order, so nothing was written after the position.
    pub(crate) is_sealed: bool,
    /// The primary of Redis has said that it keeps nothing on its disk.
    pub(crate) is_volatile: bool,
    /// The primary of Redis asks its clients for a password.
    pub(crate) needs_password: bool,
    /// How far the data of Redis went when a copy was last promoted with the data from its disk.
    pub(crate) restart: String,
    /// The replicas of MariaDB that may acknowledge a commit. The standbys are among them.
    pub(crate) acknowledgers: Nodes,
    /// MariaDB's position, which a copy must have reached before it is promoted.
    pub(crate) gtid: String,
    /// An earlier `server_id` in the binary log of MariaDB's primary, or 0. It vanishes from that log only if the log is reset.
    pub(crate) mark: u32,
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
}

/// A lag as a report rounds it, unless it counts as none.
pub(crate) fn told_lag(bytes: u64) -> Option<u64> {
    let report = protocol::copies::Report::default().with_lag(bytes);
    report.lag_bytes.filter(|bytes| *bytes > 0)
}

/// The milliseconds since the epoch, to the second.
pub(crate) fn wall_ms() -> u64 {
    client::time::now_s().unsigned_abs() * 1_000
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |nodes: &Nodes| Vec::from_iter(nodes.iter().map(String::as_str)).join(",");
        let (standbys, acknowledgers) = (list(&self.standbys), list(&self.acknowledgers));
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
        let optional = [
            (self.archived > 0, format!(" archived={}", self.archived)),
            (
                !self.history.is_empty(),
                format!(" history={}", self.history),
            ),
            (!self.parent.is_empty(), format!(" parent={}", self.parent)),
            (self.is_sealed, " sealed=true".to_owned()),
            (self.is_volatile, " volatile=true".to_owned()),
            (self.needs_password, " closed=true".to_owned()),
            (
                !self.restart.is_empty(),
                format!(" restart={}", self.restart),
            ),
            (
                !acknowledgers.is_empty(),
                format!(" acknowledgers={acknowledgers}"),
            ),
            (!self.gtid.is_empty(), format!(" gtid={}", self.gtid)),
            (self.mark != 0, format!(" mark={}", self.mark)),
        ];
        let mut present = optional.iter().filter(|(is_present, _)| *is_present);
        present.try_for_each(|(_, field)| f.write_str(field))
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
        let nodes = |list: String| {
            list.split(',')
                .filter(|node| !node.is_empty())
                .map(str::to_owned)
                .collect()
        };
        Ok(Self {
            primary: field(text, "primary")?,
            standbys: nodes(field(text, "standbys")?),
            lineage: field(text, "lineage")?,
            timeline: field(text, "timeline")?,
            serial: field(text, "serial")?,
            position: field(text, "position")?,
            system: field(text, "system")?,
            port: field(text, "port")?,
            archived: field(text, "archived").unwrap_or(0),
            history: field(text, "history").unwrap_or_default(),
            parent: field(text, "parent").unwrap_or_default(),
            is_sealed: field(text, "sealed").unwrap_or(false),
            is_volatile: field(text, "volatile").unwrap_or(false),
            needs_password: field(text, "closed").unwrap_or(false),
            restart: field(text, "restart").unwrap_or_default(),
            acknowledgers: nodes(field(text, "acknowledgers").unwrap_or_default()),
            gtid: field(text, "gtid").unwrap_or_default(),
            mark: field(text, "mark").unwrap_or(0),
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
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
        let sealed = Record {
            history: "9f".to_owned(),
            parent: "3c".to_owned(),
            is_sealed: true,
            is_volatile: true,
            needs_password: true,
            restart: "9/0/8/3c/70".to_owned(),
            acknowledgers: nodes("b c d"),
            gtid: "0-7-10,1-7-2".to_owned(),
            mark: 6,
            ..record()
        };
        for record in [record(), Record::chosen("a", None, 3), sealed] {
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
    fn a_node_that_was_given_up_does_not_replace_a_later_promotion() {
        let given_up = Record {
            timeline: 5,
            ..record().at(1_000)
        };
        let later = record().at(2_000);
        assert!(!given_up.supersedes(&later) && later.supersedes(&given_up));
    }
}
