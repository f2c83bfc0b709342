//! Whether other members hear a node that a device reports to be off (safety.md, 24).
//!
//! A heartbeat names whom its sender has heard within the last three intervals, and not in which life. So the sender is
//! also asked: its answer spares a failover the wait for those intervals, and tells a new life from the old one.

use super::roster::Roster;
use crate::{
    broken::{self, Breakage},
    membership::HEARD_BEATS,
    message::Message,
};
use protocol::ids::NodeName;
use std::collections::BTreeMap;

/// What other members have said about each node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Hearsay {
    nodes: BTreeMap<NodeName, Said>,
}

#[derive(Clone, Debug, Default)]
struct Said {
    /// The last answer of each member.
    answers: BTreeMap<NodeName, Answer>,
    next_question_ms: u64,
    /// When a member last said that it hears the node, if that has gone on since the device's report.
    listed_ms: u64,
    /// It was up at this time or later, although the membership does not say so.
    word_ms: u64,
}

#[derive(Clone, Debug)]
struct Answer {
    at_ms: u64,
    life_number: u64,
    silent_ms: u64,
}

impl Hearsay {
    pub(crate) fn forget(&mut self, node: &NodeName) {
        self.nodes.remove(node);
    }

    /// Notes that a node was up at this time.
    pub(crate) fn note_word(&mut self, node: &NodeName, at_ms: u64) {
        let said = self.nodes.entry(node.clone()).or_default();
        said.word_ms = said.word_ms.max(at_ms);
    }

    /// Notes that a member named the node at `told_ms`, if members have done so without a gap since `since_ms`.
    pub(crate) fn note_listed(
        &mut self,
        ms: u64,
        node: &NodeName,
        since_ms: u64,
        told_ms: u64,
        fresh_ms: u64,
    ) {
        let said = self.nodes.entry(node.clone()).or_default();
        if ms <= said.listed_ms.max(since_ms) + fresh_ms {
            said.listed_ms = ms;
            said.word_ms = said.word_ms.max(told_ms.saturating_sub(fresh_ms));
        }
    }

    /// Whether the members may be asked about a node now. If so, the next question waits for `pause_ms`.
    pub(crate) fn take_question(&mut self, ms: u64, node: &NodeName, pause_ms: u64) -> bool {
        let said = self.nodes.entry(node.clone()).or_default();
        let is_due = said.next_question_ms <= ms;
        if is_due {
            said.next_question_ms = ms + pause_ms;
        }
        is_due
    }

    /// Takes a member's answer.
    pub(crate) fn last_heard(
        &mut self,
        at_ms: u64,
        by: &NodeName,
        node: &NodeName,
        life_number: u64,
        silent_ms: u64,
    ) {
        let answer = Answer {
            at_ms,
            life_number,
            silent_ms,
        };
        if let Some(said) = self.nodes.get_mut(node) {
            said.answers.insert(by.clone(), answer);
        }
    }
}

impl Roster<'_> {
    /// When a node is last known to have been up, by what this node or another has heard.
    pub(crate) fn word_ms(&self, node: &NodeName) -> u64 {
        let said_ms = self.hearsay.nodes.get(node).map_or(0, |s| s.word_ms);
        self.membership.last_word_ms(node).max(said_ms)
    }

    /// Whether another member hears this life of a node, or an earlier one.
    pub(crate) fn is_heard_elsewhere(&self, node: &NodeName, life_number: u64) -> bool {
        let missing_ms = 2 * self.settings.heartbeat_interval_ms;
        !self.hearers(node, life_number, missing_ms).is_empty()
    }

    /// Answers a member's question.
    pub(crate) fn when_heard(&self, node: NodeName) -> Message {
        let silent_ms = match self.membership.is_up(&node) {
            true => self.ms().saturating_sub(self.word_ms(&node)),
            false => u64::MAX,
        };
        Message::LastHeard {
            life_number: self.identity_of(&node).map_or(0, |i| i.life.number),
            silent_ms,
            node,
        }
    }

    /// The members that name the node in their heartbeats, and have not just answered that it has rebooted or has been
    /// silent for `missing_ms`.
    pub(crate) fn hearers(
        &self,
        node: &NodeName,
        life_number: u64,
        missing_ms: u64,
    ) -> Vec<NodeName> {
        if broken::is(Breakage::HearsayIsIgnored) {
            return Vec::new();
        }
        let answers = self.hearsay.nodes.get(node).map(|said| &said.answers);
        let denies = |member: &NodeName| {
            answers.and_then(|all| all.get(member)).is_some_and(|a| {
                self.ms() < a.at_ms + self.fresh_ms()
                    && (a.life_number > life_number || a.silent_ms >= missing_ms)
            })
        };
        let lists = |member: &NodeName| {
            let beat = self.membership.peer(member).and_then(|p| p.beat.as_ref());
            beat.is_some_and(|beat| beat.heard.contains(node))
        };
        let heard = self.membership.heard(self.ms()).into_iter();
        heard
            .filter(|m| m != node && lists(m) && !denies(m))
            .collect()
    }

    pub(crate) fn fresh_ms(&self) -> u64 {
        HEARD_BEATS * self.settings.heartbeat_interval_ms
    }
}
