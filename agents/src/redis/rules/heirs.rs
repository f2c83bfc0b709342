//! Tells the engine which copies have lasted, and judges the disks of the others if none has.
//!
//! The first of these that exists is *complete*:
//! 1. a copy in the record whose server has run ever since, or that has reached the end of a sealed record;
//! 2. the last primary, with what it has loaded from its disk;
//! 3. if that has lost its data, the best of the others.

use crate::redis::info::Position;
use protocol::copies::Advice;
use replication::{
    Nodes, Record,
    asynchronous::{self, Candidates},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a copy without a primary says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Copy {
    /// A server that has loaded its log does not know this, unless it was stopped in order.
    pub(crate) position: Option<Position>,
    /// Its server has run ever since it followed a primary, or was one.
    pub(crate) is_live: bool,
    /// Its disk has been in use since the last promotion, and has not lost the data files.
    pub(crate) is_remembered: bool,
    /// It writes to its disk at all, and whether it appends every write.
    pub(crate) is_saved: bool,
    pub(crate) is_logged: bool,
    pub(crate) has_keys: bool,
    /// It has dropped its data for a full synchronization that was interrupted. It then has no position.
    pub(crate) is_emptied: bool,
    /// When its data files were last written before its start, in milliseconds since the epoch.
    pub(crate) written_ms: u64,
    pub(crate) is_remote: bool,
}

/// What a copy knows of the service.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scene {
    /// One without a lineage stands in for none. It may name the last primary, as Debian's agent does.
    pub(crate) record: Record,
    pub(crate) copies: BTreeMap<String, Copy>,
    /// The nodes whose servers run and may have the data, but have not said so yet.
    pub(crate) unsettled: Nodes,
    /// The remote nodes that may have served without any record of that.
    pub(crate) rivals: Nodes,
    pub(crate) is_any_away: bool,
    /// The parameter `wait_last_known_master`.
    pub(crate) waits_for_last: bool,
}

/// Why no copy may be promoted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// These have yet to say what they have.
    Unsettled(Nodes),
    LastPrimaryIsAway,
    /// The last primary has lost its data, and this replica may still have it.
    ReplicaIsAway(String),
    /// The last primary should have data on its disk. That may only not be mounted.
    DataIsMissing,
    NewestIsRemote(String),
    RemoteMayBeNewer,
}

/// What the record says about the replication ids of Redis.
pub(crate) trait Histories {
    /// The same record while this node serves. A stand-in or a person's choice becomes a lineage of its own.
    fn begun(&self, primary: &str, now_ms: u64) -> Self;

    fn note_history(&mut self, position: &Position);

    /// Whether a position is in the primary's history, or in the one just before or after it.
    fn knows(&self, position: &Position) -> bool;
}

impl Histories for Record {
    fn begun(&self, primary: &str, now_ms: u64) -> Self {
        let lineage = if self.is_stand_in() {
            (now_ms / 1_000).max(1)
        } else {
            self.lineage
        };
        Self {
            primary: primary.to_owned(),
            lineage,
            system: lineage,
            position: 0,
            is_sealed: false,
            is_volatile: self.is_volatile && self.primary == primary,
            ..self.clone()
        }
    }

    fn note_history(&mut self, position: &Position) {
        self.history.clone_from(&position.history);
        self.parent = position.parent.clone().unwrap_or_default().0;
    }

    fn knows(&self, position: &Position) -> bool {
        let mut histories = position
            .parent
            .iter()
            .map(|it| &it.0)
            .chain([&position.history]);
        self.is_stand_in()
            || position.history == self.parent
            || histories.any(|it| *it == self.history)
    }
}

impl Scene {
    /// The copies that may be promoted.
    pub(crate) fn heirs(&self) -> Result<Nodes, Obstacle> {
        let best = self.candidates().promotable(|| self.restored())?;
        let members = &best & &self.those(|_, copy| !copy.is_remote);
        match best.first() {
            None => Err(Obstacle::LastPrimaryIsAway),
            Some(remote) if members.is_empty() => Err(Obstacle::NewestIsRemote(remote.clone())),
            Some(_) => Ok(members),
        }
    }

    /// The record with which the copy at this position is promoted. The other complete copies stay current until it has seen them.
    pub(crate) fn claim(&self, me: &str, position: &Position, now_ms: u64) -> Record {
        let candidates = self.candidates();
        let complete = candidates.complete(|| self.restored()).unwrap_or_default();
        let live = self.those(|_, copy| copy.is_live && !copy.is_remote);
        let mut new = candidates
            .claim(me, &complete, &live, now_ms)
            .begun(me, now_ms);
        // The primary says that once it serves.
        new.is_volatile = false;
        new.note_history(position);
        new
    }

    /// The copies that are complete whatever the others have.
    pub(crate) fn lasting(&self) -> Nodes {
        self.candidates().lasting()
    }

    fn candidates(&self) -> Candidates<'_, Position> {
        let copies = self.copies.iter().map(|(node, copy)| {
            let position = self.position(node);
            let copy = asynchronous::Copy {
                position: position.cloned(),
                has_lasted: self.has_lasted(copy),
                is_latest: position.is_some_and(|it| *it.last_write().0 == self.record.history),
            };
            (node.clone(), copy)
        });
        Candidates {
            record: &self.record,
            copies: copies.collect(),
        }
    }

    fn has_lasted(&self, copy: &Copy) -> bool {
        let Some(position) = copy.position.as_ref().filter(|it| self.record.knows(it)) else {
            return false;
        };
        match self.record.is_sealed {
            true => {
                position.history == self.record.history && position.offset >= self.record.position
            }
            false => copy.is_live,
        }
    }

    /// The copies that count once every server in the record has been restarted.
    fn restored(&self) -> Result<Nodes, Obstacle> {
        let (record, is_new) = (&self.record, self.record.is_stand_in());
        let unsettled = Nodes::from_iter(
            self.unsettled
                .iter()
                .filter(|it| self.is_recorded(it))
                .cloned(),
        );
        if !unsettled.is_empty() {
            return Err(Obstacle::Unsettled(unsettled));
        }
        if is_new && !record.primary.is_empty() && !self.rivals.is_empty() {
            return Err(Obstacle::RemoteMayBeNewer);
        }
        let (alone, holders) = (
            Nodes::from([record.primary.clone()]),
            self.those(|_, it| it.has_keys),
        );
        let Some(last) = self.copies.get(&record.primary) else {
            // The cluster promotes nothing while that server may still run, and its data ends with it.
            if self.waits_for_last && !record.primary.is_empty() && !record.is_volatile {
                return Err(Obstacle::LastPrimaryIsAway);
            }
            // A snapshot without keys or a position is what an emptied replica saves.
            let is_hollow = |node: &str, copy: &Copy| {
                copy.is_emptied || copy.is_saved && !holders.is_empty() && !self.is_credible(node)
            };
            let present = self.those(|node, it| self.is_recorded(node) && !is_hollow(node, it));
            let filled = &present & &holders;
            return Ok(match () {
                () if !filled.is_empty() => filled,
                () if !record.is_volatile => present,
                () => self.best_remains(present, &holders)?,
            });
        };
        let is_true = last.is_remembered && self.is_credible(&record.primary);
        if is_true || is_new && (last.has_keys || holders.is_empty()) {
            return Ok(alone);
        }
        let mut absent = record
            .standbys
            .iter()
            .filter(|it| !self.copies.contains_key(*it));
        if let Some(node) = absent
            .next()
            .filter(|_| last.is_saved && self.waits_for_last)
        {
            return Err(Obstacle::ReplicaIsAway(node.clone()));
        }
        let kept = self
            .those(|node, it| record.standbys.contains(node) && it.is_remembered && it.has_keys);
        let is_missing = last.is_saved && !last.is_remembered;
        if kept.is_empty() && is_missing && (self.is_any_away || !holders.is_empty()) {
            return Err(Obstacle::DataIsMissing);
        }
        let best = self.last_written(&kept).or(self.last_written(&holders));
        Ok(best.map_or(alone, |node| Nodes::from([node])))
    }

    /// The copies that count if the data has ended with a primary that kept none, and none of its `present` replicas has any.
    fn best_remains(&self, present: Nodes, holders: &Nodes) -> Result<Nodes, Obstacle> {
        let mut absent = self.record.standbys.iter();
        let absent = absent.find(|it| !self.copies.contains_key(*it));
        // The replicas are taken to have the same settings.
        let are_saved = self.copies.values().any(|it| it.is_saved);
        match (
            absent.filter(|_| are_saved && self.waits_for_last),
            self.last_written(holders),
        ) {
            (Some(node), _) => Err(Obstacle::ReplicaIsAway(node.clone())),
            (None, Some(node)) => Ok(Nodes::from([node])),
            (None, None) if present.is_empty() => Ok(self.those(|_, _| true)),
            (None, None) => Ok(present),
        }
    }

    /// Whether a copy has keys, or has a log or a position which shows that it rightly has none.
    fn is_credible(&self, node: &str) -> bool {
        self.copies.get(node).is_some_and(|it| {
            !it.is_emptied && (it.has_keys || it.is_logged || self.position(node).is_some())
        })
    }

    fn last_written(&self, nodes: &Nodes) -> Option<String> {
        let written = |node: &&String| self.copies.get(*node).map(|it| (it.is_live, it.written_ms));
        nodes.iter().max_by_key(written).cloned()
    }

    fn is_recorded(&self, node: &str) -> bool {
        self.record.is_stand_in() || self.record.holds(node)
    }

    fn position(&self, node: &str) -> Option<&Position> {
        let position = self.copies.get(node)?.position.as_ref();
        position.filter(|it| self.record.knows(it))
    }

    fn those(&self, is_meant: impl Fn(&str, &Copy) -> bool) -> Nodes {
        let all = self
            .copies
            .iter()
            .filter(|(node, copy)| is_meant(node, copy));
        all.map(|(node, _)| node.clone()).collect()
    }

    /// Tells a person why a service has no primary.
    pub(crate) fn advice(&self, service: &str, obstacle: &Obstacle) -> Advice {
        let listed = |nodes: &Nodes| Vec::from_iter(nodes.iter().map(String::as_str)).join(", ");
        let (last, others) = (
            &self.record.primary,
            listed(&self.those(|_, it| !it.is_remote)),
        );
        let (what, remedy) = match obstacle {
            Obstacle::Unsettled(nodes) => (
                format!("waits for {} to say how much data it has", listed(nodes)),
                "wait a moment; if this lasts, look at the server there".to_owned(),
            ),
            Obstacle::LastPrimaryIsAway => (
                format!(
                    "waits for {last}, which was its last primary: the data on {others} may be older"
                ),
                format!("let {service} run on {last} again"),
            ),
            Obstacle::ReplicaIsAway(node) => (
                format!(
                    "waits for {node}, which may still have the data that its last primary on {last} has lost"
                ),
                format!("let {service} run on {node} again"),
            ),
            Obstacle::DataIsMissing => (
                format!(
                    "has no primary: the data that its last one had on {last} is missing or was replaced"
                ),
                format!("if a disk is not mounted there, mount it, and restart {service}"),
            ),
            Obstacle::NewestIsRemote(node) => (
                format!(
                    "has no primary: the newest data is on the remote node {node}, which is not promoted"
                ),
                format!(
                    "stop {service}, copy the data files of {node} to a member, and start it again"
                ),
            ),
            Obstacle::RemoteMayBeNewer => (
                format!(
                    "has no primary: {last} was the last one on a member, but a remote node may have served later and have newer data: {}",
                    listed(&self.rivals)
                ),
                format!(
                    "see in 'systole history' which ran last. If it was a remote node, stop {service} and copy its data files to {last}"
                ),
            ),
        };
        Advice::new(
            format!("{service} {what}"),
            format!(
                "{remedy}. To go on with the data of a NODE, and lose the writes that it lacks: systole service promote {service} NODE"
            ),
        )
    }
}

#[cfg(test)]
mod tests;
