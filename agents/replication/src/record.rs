//! The cluster's record of the current copies, and how a copy restores it. No other copy is promoted.
//!
//! Clusters and data directories store its text, and the agents of the last release read that text, so its form must not change.

use crate::rule::Rule;
use std::{collections::BTreeSet, fmt, str::FromStr};

/// How often the record follows the position of a busy primary. Each time is a change of the configuration.
const ADVANCE_MS: u64 = 600_000;

/// What follows the id of the primitive in the name of the cluster property with the record.
pub const PROPERTY: &str = "-copies";

/// The names of some nodes.
pub type Nodes = BTreeSet<String>;

/// Names the copies that may be promoted. [`wait_all`](crate::wait_all), [`wait_any`](crate::wait_any) and
/// [`asynchronous`](crate::asynchronous) say which writes those copies have. A driver fills in the fields that describe its server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// The node that was promoted last.
    pub primary: String,
    /// The other current copies. The primary is never among them.
    pub standbys: Nodes,
    /// Copies of one lineage can follow each other, if need be after a rewind. A new one begins when a person chooses a copy, and
    /// when PostgreSQL gives a timeline's number twice.
    pub lineage: u64,
    /// The primary's timeline. For Redis and MariaDB, it counts the promotions.
    pub timeline: u32,
    /// Grows with every change, and is at least the time of the last promotion in milliseconds since the epoch. So of two records
    /// that went on from the same one without each other, the later promotion counts.
    pub serial: u64,
    /// A position in the write-ahead log that all these copies have reached. One that is behind it was restored from a backup. For
    /// Redis, it is the offset of the last write, if the record is sealed.
    pub position: u64,
    /// The database's system identifier, the lineage of Redis, or a random number for MariaDB. It is 0 until the copy that a person has chosen is promoted.
    pub system: u64,
    /// The primary's port.
    pub port: u16,
    /// The position before which the archive had the whole log when the primary was stopped, or 0. A promotion clears it.
    pub archived: u64,
    /// The replication id of a primary of Redis, or the `server_id` of one of MariaDB.
    pub history: String,
    /// The replication id that the history of a primary of Redis continues.
    pub parent: String,
    /// A primary of Redis or MariaDB has been demoted in order, so nothing was written after the position.
    pub is_sealed: bool,
    /// The primary of Redis has said that it keeps nothing on its disk.
    pub is_volatile: bool,
    /// The primary of Redis asks its clients for a password.
    pub needs_password: bool,
    /// How far the data of Redis went when a copy was last promoted with the data from its disk.
    pub restart: String,
    /// The replicas of MariaDB that may acknowledge a commit. The standbys are among them.
    pub acknowledgers: Nodes,
    /// MariaDB's position, which a copy must have reached before it is promoted.
    pub gtid: String,
    /// An earlier `server_id` in the binary log of MariaDB's primary, or 0. It vanishes from that log only if the log is reset.
    pub mark: u32,
}

impl Record {
    /// The record by which a person declares the copy on a node to be the only complete one.
    #[must_use]
    pub fn chosen(node: &str, present: Option<&Self>, now_s: u64) -> Self {
        Self {
            primary: node.to_owned(),
            lineage: now_s.max(present.map_or(0, |present| present.lineage + 1)),
            serial: (now_s * 1_000).max(present.map_or(0, |present| present.serial + 1)),
            ..Self::default()
        }
    }

    /// Whether the copy on this node is the primary or a standby.
    #[must_use]
    pub fn holds(&self, node: &str) -> bool {
        self.primary == node || self.standbys.contains(node)
    }

    /// The nodes of the current copies, the primary first.
    pub fn copies(&self) -> impl Iterator<Item = &String> {
        [&self.primary].into_iter().chain(&self.standbys)
    }

    /// Whether a person has chosen the copy on this node, and it has not been promoted yet.
    #[must_use]
    pub fn chooses(&self, node: &str) -> bool {
        self.system == 0 && self.primary == node
    }

    /// Whether it only stands in for the record of a service that has none yet. It is never stored.
    #[must_use]
    pub fn is_stand_in(&self) -> bool {
        self.lineage == 0
    }

    /// The next record, with nothing changed but its serial.
    #[must_use]
    pub fn next(&self) -> Self {
        self.with_standbys(self.standbys.clone())
    }

    /// The next record, with these standbys.
    #[must_use]
    pub fn with_standbys(&self, standbys: Nodes) -> Self {
        Self {
            standbys,
            serial: self.serial + 1,
            ..self.clone()
        }
    }

    /// The same record, as of this time in milliseconds since the epoch.
    #[must_use]
    pub fn at(self, wall_ms: u64) -> Self {
        Self {
            serial: self.serial.max(wall_ms),
            ..self
        }
    }

    /// The next record, in which the copy on `me` is the primary.
    pub(crate) fn promoting(&self, me: &str, standbys: Nodes, wall_ms: u64) -> Self {
        Self {
            primary: me.to_owned(),
            is_sealed: false,
            ..self.with_standbys(without(&standbys, me)).at(wall_ms)
        }
    }

    /// Whether the copy on this node may be promoted, as far as the names in the record say.
    pub(crate) fn admits(&self, node: &str) -> bool {
        self.holds(node) || !Rule::PromoteOnlyRecorded.holds()
    }

    /// Whether it is time to record how far the copies have come.
    pub(crate) fn is_old(&self, wall_ms: u64) -> bool {
        wall_ms >= self.serial + ADVANCE_MS
    }

    /// Whether the other record must have come back with an old configuration.
    fn supersedes(&self, other: &Self) -> bool {
        let is_related = self.lineage == other.lineage || self.system == other.system;
        is_related && self.serial > other.serial
    }
}

/// These nodes, but for one.
pub(crate) fn without(nodes: &Nodes, node: &str) -> Nodes {
    nodes.iter().filter(|it| *it != node).cloned().collect()
}

/// What a copy knows when it reads the record.
#[derive(Clone, Copy, Debug)]
pub struct Observation<'o> {
    /// The copy's node.
    pub me: &'o str,
    /// The record that the cluster has.
    pub stored: Option<&'o Record>,
    /// The record that the copy has last written beside its data.
    pub remembered: Option<&'o Record>,
    /// The copy's server runs as a primary, and only its agent can have made it one.
    pub is_primary: bool,
    /// No other copy can exist, so nobody has to choose this one.
    pub is_only_copy: bool,
    /// The nodes that report their copy as the primary.
    pub primaries: &'o [String],
}

/// Returns the record that must be stored in place of one that is missing, or that has come back with an old configuration.
///
/// No record is restored against a primary that serves on another node, because clocks may order two promotions wrongly.
#[must_use]
pub fn restored(seen: &Observation) -> Option<Record> {
    let mut rivals = seen.primaries.iter().filter(|node| *node != seen.me);
    let own = seen.remembered;
    let Some(stored) = seen.stored else {
        let leads = |own: &&Record| {
            seen.is_primary && own.primary == seen.me && rivals.next().is_none()
                || !Rule::OnlyPrimaryRestoresMissingRecord.holds()
        };
        let first = || seen.is_only_copy.then(|| Record::chosen(seen.me, own, 1));
        return own.filter(leads).cloned().or_else(first);
    };
    let is_served = rivals.any(|node| *node == stored.primary);
    let is_newer = |own: &&Record| own.supersedes(stored) && Rule::RestoreRolledBackRecord.holds();
    own.filter(|own| is_newer(own) && !is_served).cloned()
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
mod tests {
    use super::*;
    use crate::tests::{nodes, record};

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

    /// What the copy on `me` restores. It remembers `own`, and the copies on `primaries` serve.
    fn restored_by(
        me: &str,
        own: &Record,
        stored: Option<&Record>,
        primaries: &str,
    ) -> Option<Record> {
        let primaries = Vec::from_iter(nodes(primaries));
        restored(&Observation {
            me,
            stored,
            remembered: Some(own),
            is_primary: primaries.iter().any(|node| node == me),
            is_only_copy: false,
            primaries: &primaries,
        })
    }

    #[test]
    fn the_record_of_a_primary_that_serves_elsewhere_is_not_replaced() {
        let (stored, later) = (record(), record().at(2_000));
        let replaces = |me, primaries| restored_by(me, &later, Some(&stored), primaries).is_some();
        assert!(replaces("b", "") && !replaces("b", "a") && replaces("a", "a"));
        assert_eq!(restored_by("b", &stored, Some(&later), ""), None);
    }

    #[test]
    fn a_missing_record_is_restored_only_by_its_primary_while_no_other_serves() {
        let by = |me, primaries| restored_by(me, &record(), None, primaries);
        assert_eq!(by("a", "a"), Some(record()));
        assert_eq!(
            [by("a", ""), by("a", "a b"), by("b", "b")],
            [None, None, None]
        );
    }

    #[test]
    fn the_only_copy_chooses_itself() {
        let first = restored(&Observation {
            me: "a",
            stored: None,
            remembered: Some(&record()),
            is_primary: false,
            is_only_copy: true,
            primaries: &[],
        });
        assert!(first.is_some_and(|it| it.chooses("a") && it.lineage > record().lineage));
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
