//! Node status (resource histories and transient attributes): each node publishes its own, and every member holds all
//! of them.
//!
//! Statuses are ordered by stamp (life, incarnation, sequence). The status of a life that is proven over is erased and
//! never comes back (safety.md, 2). After a gap, the complete status is requested.

pub(crate) mod document;
mod histories;
pub(crate) mod history;

use crate::{
    attributes::{Attribute, Published},
    command::Command,
    journal::JournalRecord,
    message::{Message, NodeStatus, PeerIdentity},
};
use cib::Element;
use histories::Histories;
use protocol::{
    action::AgentAction,
    ids::{Incarnation, Life, NodeName, RaftId, Stamp},
};
use std::collections::BTreeMap;

/// The status of one node, as this node holds it.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeldStatus {
    /// See [`NodeStatus::member`].
    pub member: Option<RaftId>,
    /// The owner's stamp for this status.
    pub stamp: Stamp,
    /// `<lrm_resource>` elements, by resource.
    pub resources: Histories,
    /// Transient attributes.
    pub attributes: BTreeMap<String, String>,
    /// Live migrations away from the node, by resource.
    pub moves: BTreeMap<String, AgentAction>,
}

impl HeldStatus {
    /// What the node tells the other members about itself.
    pub(crate) fn published(&self) -> Published<'_> {
        Published::new(&self.attributes)
    }

    fn apply(&mut self, change: &JournalRecord) {
        match change {
            JournalRecord::Resource { resource, xml } => {
                match xml.as_deref().map(|xml| history::read(Some(resource), xml)) {
                    Some(element) => self.resources.insert(resource.clone(), element),
                    None => self.resources.remove(resource),
                }
            }
            JournalRecord::Attribute { name, value } => {
                match value {
                    Some(value) => self.attributes.insert(name.clone(), value.clone()),
                    None => self.attributes.remove(name),
                };
            }
            JournalRecord::Moves { resource, with } => {
                match with {
                    Some(action) => self.moves.insert(resource.clone(), action.clone()),
                    None => self.moves.remove(resource),
                };
            }
            _ => {}
        }
    }

    /// The form in which it is sent.
    pub(crate) fn to_status(&self) -> NodeStatus {
        let resources = self.resources.iter();
        NodeStatus {
            member: self.member,
            stamp: self.stamp.clone(),
            resources: resources
                .map(|(name, e)| (name.clone(), e.to_xml_compact()))
                .collect(),
            attributes: self.attributes.clone(),
            moves: self.moves.clone(),
            void_below: None,
        }
    }

    fn from_full(status: &NodeStatus) -> Self {
        let parsed = status
            .resources
            .iter()
            .map(|(name, xml)| (name.clone(), history::read(Some(name), xml)));
        Self {
            member: status.member,
            stamp: status.stamp.clone(),
            resources: parsed.collect(),
            attributes: status.attributes.clone(),
            moves: status.moves.clone(),
        }
    }
}

/// The latest status of every node, for reading.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Statuses<'a> {
    pub(crate) me: &'a NodeName,
    pub(crate) own: &'a HeldStatus,
    pub(crate) others: &'a Others,
}

impl<'a> Statuses<'a> {
    pub(crate) fn of(self, node: &str) -> Option<&'a HeldStatus> {
        match node == &**self.me {
            true => Some(self.own),
            false => self.others.get(node),
        }
    }

    /// What a node tells the other members about itself. That is nothing if its status has not arrived.
    pub(crate) fn published(self, node: &str) -> Published<'a> {
        self.of(node).map(HeldStatus::published).unwrap_or_default()
    }
}

/// This node's own status, the only one it may change.
#[derive(Clone, Debug)]
pub(crate) struct Own {
    known: HeldStatus,
    published: Stamp,
    changes: Vec<JournalRecord>,
}

impl Own {
    /// Creates an empty status at the start of an incarnation.
    pub(crate) fn new(member: RaftId, life: Life, incarnation: Incarnation) -> Self {
        let stamp = Stamp {
            life,
            incarnation,
            sequence: 0,
        };
        Self {
            known: HeldStatus {
                member: Some(member),
                stamp: stamp.clone(),
                ..HeldStatus::default()
            },
            published: stamp,
            changes: Vec::new(),
        }
    }

    /// Replays a journal record of an earlier incarnation in the same life.
    pub(crate) fn recover(&mut self, record: &JournalRecord) {
        self.known.apply(record);
    }

    /// The current status.
    pub(crate) fn status(&self) -> &HeldStatus {
        &self.known
    }

    /// The current stamp.
    pub(crate) fn stamp(&self) -> &Stamp {
        &self.known.stamp
    }

    /// Sets or erases a resource's history. It is journalled now and published by [`Own::publish`].
    pub(crate) fn set_resource(
        &mut self,
        name: &str,
        element: Option<Element>,
        out: &mut Vec<Command>,
    ) {
        if self.known.resources.get(name) == element.as_ref() {
            return;
        }
        self.change(
            JournalRecord::Resource {
                resource: name.to_owned(),
                xml: element.map(|e| e.to_xml_compact()),
            },
            out,
        );
    }

    /// Sets or deletes a transient attribute.
    pub(crate) fn set_attribute(
        &mut self,
        name: &str,
        value: Option<String>,
        out: &mut Vec<Command>,
    ) {
        if self.known.attributes.get(name) == value.as_ref() {
            return;
        }
        self.change(
            JournalRecord::Attribute {
                name: name.to_owned(),
                value,
            },
            out,
        );
    }

    /// Sets or removes one of the attributes in which members tell each other about themselves.
    pub(crate) fn set(&mut self, attribute: Attribute, out: &mut Vec<Command>) {
        let (name, value) = attribute.encode();
        self.set_attribute(name, value, out);
    }

    /// Records the parameters of a resource that is migrating away; `None`: it is stopped here.
    pub(crate) fn set_move(
        &mut self,
        resource: &str,
        with: Option<AgentAction>,
        out: &mut Vec<Command>,
    ) {
        if self.known.moves.get(resource) == with.as_ref() {
            return;
        }
        let resource = resource.to_owned();
        self.change(JournalRecord::Moves { resource, with }, out);
    }

    fn change(&mut self, record: JournalRecord, out: &mut Vec<Command>) {
        self.known.apply(&record);
        self.known.stamp.sequence += 1;
        out.push(Command::Journal(record.clone()));
        self.changes.push(record);
    }

    /// The changes since the last call as a message to all members, if there are any.
    pub(crate) fn publish(&mut self) -> Option<Message> {
        if self.changes.is_empty() {
            return None;
        }
        let from = std::mem::replace(&mut self.published, self.known.stamp.clone());
        Some(Message::StatusDelta {
            from,
            to: self.known.stamp.clone(),
            changes: std::mem::take(&mut self.changes),
        })
    }

    /// The complete status.
    pub(crate) fn full(&self) -> NodeStatus {
        self.known.to_status()
    }

    /// The records for a rewritten journal.
    pub(crate) fn records(&self) -> Vec<JournalRecord> {
        let full = self.full();
        let resources = full
            .resources
            .into_iter()
            .map(|(resource, xml)| JournalRecord::Resource {
                resource,
                xml: Some(xml),
            });
        let attributes =
            full.attributes
                .into_iter()
                .map(|(name, value)| JournalRecord::Attribute {
                    name,
                    value: Some(value),
                });
        let moves = full
            .moves
            .into_iter()
            .map(|(resource, action)| JournalRecord::Moves {
                resource,
                with: Some(action),
            });
        resources.chain(attributes).chain(moves).collect()
    }
}

/// The effect of a status message.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum StatusUpdate {
    /// Nothing new.
    Nothing,
    /// Changes are missing in between: request the complete status from the sender.
    Gap,
    /// It was applied, with these changes; for a complete status, the differences from the previous one.
    Changed(Vec<JournalRecord>),
}

/// The statuses of the other members.
#[derive(Clone, Debug, Default)]
pub(crate) struct Others {
    known: BTreeMap<NodeName, HeldStatus>,
    /// The stamp in the last heartbeat, used to notice lost changes.
    seen: BTreeMap<NodeName, Stamp>,
    /// The lives of each node up to this number are proven over.
    ended: BTreeMap<NodeName, u64>,
    /// The run of each daemon that owes its complete status, and when it may be asked again.
    pulled: BTreeMap<NodeName, (Option<PeerIdentity>, u64)>,
}

impl Others {
    /// The status of a node.
    pub(crate) fn get(&self, node: &str) -> Option<&HeldStatus> {
        self.known.get(node)
    }

    /// The statuses of all other nodes.
    pub(crate) fn all(&self) -> impl Iterator<Item = &HeldStatus> {
        self.known.values()
    }

    /// Permanently erases the status of lives up to `life_number`. A resource that such a life was migrating to another
    /// member may have arrived there, whatever was found there before. Its history on the target is therefore erased
    /// too, so that it is probed again. Returns these resources with their targets.
    pub(crate) fn erase_ended_lives(
        &mut self,
        node: &NodeName,
        life_number: u64,
    ) -> Vec<(String, NodeName)> {
        let ended = self.ended.entry(node.clone()).or_default();
        *ended = (*ended).max(life_number);
        let ended = *ended;
        let over = |stamp: &Stamp| stamp.life.number <= ended;
        self.seen.retain(|name, s| name != node || !over(s));
        let Some(known) = self.known.get(node).filter(|k| over(&k.stamp)) else {
            return Vec::new();
        };
        let moved = known.resources.iter().filter_map(|(resource, history)| {
            Some((resource.clone(), history::moved_to(history)?.into()))
        });
        let moved: Vec<(String, NodeName)> = moved.collect();
        self.known.remove(node);
        for (resource, target) in &moved {
            if let Some(known) = self.known.get_mut(target)
                && known
                    .resources
                    .get(resource)
                    .is_some_and(|h| !scheduler::history::is_running(h) && !history::is_pending(h))
            {
                known.resources.remove(resource);
            }
        }
        moved
    }

    /// Forgets the status of another machine with that name, or of another life of the same machine, unless it is older
    /// than this one.
    pub(crate) fn keep_life(&mut self, node: &NodeName, life: &Life) {
        let other = |stamp: &Stamp| stamp.life != *life && stamp.life.number >= life.number;
        self.known
            .retain(|name, k| name != node || !other(&k.stamp));
        self.seen.retain(|name, s| name != node || !other(s));
    }

    /// Forgets the status of later daemon runs than the one that is heard. They belong to an earlier membership of the
    /// node, which has counted its runs from 1 again since; the status came from this node's journal.
    pub(crate) fn keep_run(&mut self, node: &NodeName, stamp: &Stamp) {
        let later = |s: &Stamp| s.life == stamp.life && s.incarnation > stamp.incarnation;
        self.known
            .retain(|name, k| name != node || !later(&k.stamp));
        self.seen.retain(|name, s| name != node || !later(s));
    }

    /// Forgets a status from before the node joined under this id. Its stamp may be ahead of the current one.
    pub(crate) fn keep_member(&mut self, node: &str, id: RaftId) {
        if self
            .known
            .get(node)
            .and_then(|k| k.member)
            .is_some_and(|of| of < id)
        {
            self.known.remove(node);
        }
    }

    /// Forgets a node that is no longer a member.
    pub(crate) fn forget(&mut self, node: &str) {
        self.ended.remove(node);
        self.pulled.remove(node);
        self.known.remove(node);
        self.seen.remove(node);
    }

    /// Returns whether to ask this run of a daemon for its complete status now; if so, not again before `again_ms`.
    pub(crate) fn note_pull(
        &mut self,
        node: &NodeName,
        run: Option<PeerIdentity>,
        now_ms: u64,
        again_ms: u64,
    ) -> bool {
        let earlier = self.pulled.get(node);
        let is_owed = earlier.is_some_and(|(by, until_ms)| *by == run && now_ms < *until_ms);
        if !is_owed {
            self.pulled.insert(node.clone(), (run, again_ms));
        }
        !is_owed
    }

    pub(crate) fn pull_is_answered(&mut self, node: &str) {
        self.pulled.remove(node);
    }

    fn is_over(&self, node: &str, stamp: &Stamp) -> bool {
        let ended = self.ended.get(node).copied().unwrap_or(0);
        stamp.life.number <= ended
    }

    /// Handles a complete status.
    pub(crate) fn full(&mut self, from: &NodeName, status: &NodeStatus) -> StatusUpdate {
        let old = self.known.get(from);
        if self.is_over(from, &status.stamp) || old.is_some_and(|k| k.stamp >= status.stamp) {
            return StatusUpdate::Nothing;
        }
        let new = HeldStatus::from_full(status);
        let changes = differences(old.unwrap_or(&HeldStatus::default()), &new);
        self.known.insert(from.clone(), new);
        StatusUpdate::Changed(changes)
    }

    /// Handles changes of a status.
    pub(crate) fn delta(
        &mut self,
        from: &NodeName,
        before: &Stamp,
        after: &Stamp,
        changes: Vec<JournalRecord>,
    ) -> StatusUpdate {
        if self.is_over(from, after) {
            return StatusUpdate::Nothing;
        }
        let Some(known) = self.known.get_mut(from) else {
            return StatusUpdate::Gap;
        };
        if known.stamp >= *after {
            return StatusUpdate::Nothing;
        }
        if known.stamp != *before {
            return StatusUpdate::Gap;
        }
        changes.iter().for_each(|c| known.apply(c));
        known.stamp = after.clone();
        StatusUpdate::Changed(changes)
    }

    /// Handles the stamp in a heartbeat. Returns whether this node's copy has been out of date for a whole heartbeat
    /// interval.
    pub(crate) fn is_behind(&mut self, from: &NodeName, stamp: &Stamp) -> bool {
        if self.is_over(from, stamp) {
            return false;
        }
        let held = self.known.get(from).map(|k| &k.stamp);
        let before = self.seen.insert(from.clone(), stamp.clone());
        before.is_some_and(|b| held.is_none_or(|h| *h < b))
    }
}

fn differences(old: &HeldStatus, new: &HeldStatus) -> Vec<JournalRecord> {
    let mut changes = Vec::new();
    for (name, element) in new.resources.iter() {
        if old.resources.get(name) != Some(element) {
            let xml = Some(element.to_xml_compact());
            changes.push(JournalRecord::Resource {
                resource: name.clone(),
                xml,
            });
        }
    }
    for name in old
        .resources
        .keys()
        .filter(|n| !new.resources.contains_key(*n))
    {
        changes.push(JournalRecord::Resource {
            resource: name.clone(),
            xml: None,
        });
    }
    for (name, value) in &new.attributes {
        if old.attributes.get(name) != Some(value) {
            let value = Some(value.clone());
            changes.push(JournalRecord::Attribute {
                name: name.clone(),
                value,
            });
        }
    }
    for name in old
        .attributes
        .keys()
        .filter(|n| !new.attributes.contains_key(*n))
    {
        changes.push(JournalRecord::Attribute {
            name: name.clone(),
            value: None,
        });
    }
    for (resource, action) in &new.moves {
        let [before, now] =
            [old, new].map(|k| history::pending_migration(k.resources.get(resource)?));
        if old.moves.get(resource) != Some(action) || now.is_some() && now != before {
            changes.push(JournalRecord::Moves {
                resource: resource.clone(),
                with: Some(action.clone()),
            });
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own(life: u64, incarnation: u64) -> Own {
        Own::new(
            1,
            Life {
                number: life,
                id: "x".into(),
            },
            incarnation,
        )
    }

    fn set(own: &mut Own, name: &str, value: &str) -> Message {
        own.set_attribute(name, Some(value.into()), &mut Vec::new());
        own.publish().unwrap()
    }

    fn deliver(others: &mut Others, message: Message) -> StatusUpdate {
        let Message::StatusDelta { from, to, changes } = message else {
            panic!("{message:?}");
        };
        others.delta(&"b".into(), &from, &to, changes)
    }

    #[test]
    fn a_delta_needs_what_came_before_it() {
        let (mut b, mut others) = (own(1, 1), Others::default());
        let first = set(&mut b, "x", "1");
        assert_eq!(deliver(&mut others, first.clone()), StatusUpdate::Gap);
        assert!(matches!(
            others.full(&"b".into(), &b.full()),
            StatusUpdate::Changed(_)
        ));
        assert_eq!(
            deliver(&mut others, first),
            StatusUpdate::Nothing,
            "known already"
        );
        let second = set(&mut b, "x", "2");
        let third = set(&mut b, "y", "1");
        assert_eq!(deliver(&mut others, third.clone()), StatusUpdate::Gap);
        assert!(matches!(
            deliver(&mut others, second),
            StatusUpdate::Changed(_)
        ));
        assert!(matches!(
            deliver(&mut others, third),
            StatusUpdate::Changed(_)
        ));
        assert_eq!(others.get("b").unwrap().attributes["x"], "2");
    }

    #[test]
    fn the_status_of_an_ended_life_does_not_come_back() {
        let (old, new) = (own(1, 9), own(2, 1));
        let mut others = Others::default();
        others.full(&"b".into(), &old.full());
        others.erase_ended_lives(&"b".into(), 1);
        assert!(others.get("b").is_none());
        assert_eq!(others.full(&"b".into(), &old.full()), StatusUpdate::Nothing);
        assert!(matches!(
            others.full(&"b".into(), &new.full()),
            StatusUpdate::Changed(_)
        ));
        others.erase_ended_lives(&"b".into(), 1);
        assert!(
            others.get("b").is_some(),
            "a late tombstone spares the new life"
        );
    }

    #[test]
    fn a_lost_delta_is_noticed_at_the_second_beat() {
        let (mut b, mut others) = (own(1, 1), Others::default());
        others.full(&"b".into(), &b.full());
        set(&mut b, "x", "1");
        assert!(
            !others.is_behind(&"b".into(), b.stamp()),
            "the delta may be on its way"
        );
        assert!(others.is_behind(&"b".into(), b.stamp()));
    }

    #[test]
    fn the_journal_gives_the_status_back() {
        let mut b = own(1, 1);
        let mut out = Vec::new();
        let element = Element::new("lrm_resource").with_attr("id", "r");
        b.set_resource("r", Some(element), &mut out);
        b.set_attribute("x", Some("1".into()), &mut out);
        b.set_attribute("x", None, &mut out);
        let mut again = own(1, 2);
        for command in &out {
            if let Command::Journal(record) = command {
                again.recover(record);
            }
        }
        assert_eq!(again.full().resources, b.full().resources);
        assert!(again.status().attributes.is_empty());
        assert!(again.stamp() > b.stamp(), "a new incarnation comes later");
    }
}
