//! The exchange of positions: what the others have lately said, who is in another generation, and whom this node tells its own.

use super::Confirmed;
use crate::{
    generation::{Position, is_foreign},
    member::{
        Outbox, findings::LASTING_MS, peers::roster::Roster, quorum::Quorum,
        view_change::own_state::OwnState,
    },
    message::Message,
};
use protocol::ids::{NodeName, Term};
use std::collections::{BTreeMap, BTreeSet};

/// A position is repeated after this many heartbeat intervals.
const REPEATED_BEATS: u64 = 2;
/// It is forgotten after this many.
const FRESH_BEATS: u64 = 8;

/// What was heard and said. In a cluster with a quorum and one generation, it is empty.
#[derive(Clone, Debug, Default)]
pub(super) struct Positions {
    /// The latest position of each member, and when it arrived.
    heard: BTreeMap<NodeName, (Position, u64)>,
    /// The same for members that this node's log does not have. They belong to no group, but their logs can be copied.
    of_unknown: BTreeMap<NodeName, (Position, u64)>,
    /// When each member last sent a term of another generation.
    foreign_ms: BTreeMap<NodeName, u64>,
    /// Since when this node has had no quorum that can commit.
    stuck_since_ms: Option<u64>,
    told: Position,
}

impl Positions {
    /// Takes note of a message. Returns whether it is from this node's generation.
    pub(super) fn admits(
        &mut self,
        roster: &Roster<'_>,
        own_term: Term,
        from: &NodeName,
        message: &Message,
    ) -> bool {
        let term = match message {
            Message::Position(position) if !roster.members.contains_key(from) => {
                self.of_unknown
                    .insert(from.clone(), ((**position).clone(), roster.ms()));
                return false;
            }
            Message::Position(position) => {
                let order = |p: &Position| (p.run, p.sent_ms);
                if self
                    .of(from)
                    .is_some_and(|known| order(known) > order(position))
                {
                    return false;
                }
                self.heard
                    .insert(from.clone(), ((**position).clone(), roster.ms()));
                position.term
            }
            Message::Beat(beat) => beat.term,
            Message::Ask { term, .. } | Message::Order { term, .. } => *term,
            _ => 0,
        };
        if is_foreign(own_term, term) {
            self.foreign_ms.insert(from.clone(), roster.ms());
        } else if term > 0 {
            self.foreign_ms.remove(from);
        }
        !self.foreign_ms.contains_key(from)
    }

    /// Forgets what is out of date.
    pub(super) fn expire(&mut self, roster: &Roster<'_>) {
        let fresh_ms = FRESH_BEATS * roster.settings.heartbeat_interval_ms;
        let counts = |node: &NodeName, at_ms: u64| {
            roster.ms() < at_ms + fresh_ms && roster.members.contains_key(node)
        };
        self.heard.retain(|node, (_, at_ms)| counts(node, *at_ms));
        self.of_unknown.retain(|node, (_, at_ms)| {
            roster.ms() < *at_ms + fresh_ms && !roster.members.contains_key(node)
        });
        self.foreign_ms.retain(|node, at_ms| counts(node, *at_ms));
    }

    /// Notes whether this node is part of a cluster that works. Only a coordinator knows whether its quorum can commit.
    pub(super) fn note_service(
        &mut self,
        now_ms: u64,
        is_stuck: bool,
        coordinator: Option<&NodeName>,
    ) {
        let coordinator = coordinator.and_then(|node| self.of(node));
        if is_stuck || coordinator.is_some_and(|c| c.service.is_none() && !c.can_elect) {
            self.stuck_since_ms.get_or_insert(now_ms);
        } else {
            self.stuck_since_ms = None;
        }
    }

    pub(super) fn stuck_since_ms(&self) -> Option<u64> {
        self.stuck_since_ms
    }

    pub(super) fn of(&self, node: &NodeName) -> Option<&Position> {
        self.heard.get(node).map(|(position, _)| position)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&NodeName, &Position)> + Clone {
        self.heard
            .iter()
            .map(|(node, (position, _))| (node, position))
    }

    /// Whether no leader has brought this node up to date for so long that it turns to the members that its log lacks.
    pub(super) fn seeks_unknown(&self, roster: &Roster<'_>) -> bool {
        let lasts = |since_ms| since_ms + LASTING_MS <= roster.ms();
        self.stuck_since_ms.is_some_and(lasts) && roster.was_ever_admitted(roster.me())
    }

    /// The positions of those members.
    pub(super) fn of_unknown(&self) -> impl Iterator<Item = (&NodeName, &Position)> {
        self.of_unknown
            .iter()
            .map(|(node, (position, _))| (node, position))
    }

    /// This node and those whose positions it has.
    pub(super) fn present(&self, roster: &Roster<'_>) -> BTreeSet<NodeName> {
        self.heard.keys().chain([roster.me()]).cloned().collect()
    }

    /// Whether a member of another generation is heard that has not told its position yet.
    pub(super) fn awaits_foreigner(&self) -> bool {
        self.foreign_ms.keys().any(|node| self.of(node).is_none())
    }

    /// The person who has lately declared a node down, here or on a node that is heard.
    pub(super) fn confirmed_by<'a>(
        &'a self,
        here: &Confirmed<'a>,
        node: &NodeName,
    ) -> Option<&'a str> {
        let mut elsewhere = self
            .all()
            .filter_map(|(_, position)| position.confirmed.get(node));
        let here = here.get(node).copied();
        here.or_else(|| elsewhere.next().map(String::as_str))
    }

    /// The members that need this node's position. An ordinary election is over before anybody does.
    pub(super) fn receivers(&self, quorum: &Quorum<'_>, state: OwnState) -> BTreeSet<NodeName> {
        let roster = &quorum.roster;
        let lasts =
            |since_ms| state.is_held_back || since_ms + roster.settings.lease_ms <= roster.ms();
        let asks = (quorum.may_be_left_out() || state.doubts_own_log)
            && self.stuck_since_ms.is_some_and(lasts);
        let peers = roster.membership.full_peers().map(|(node, _)| node);
        let asked = peers.filter(|node| asks && roster.is_present(node));
        let asking = self
            .all()
            .filter(|(_, p)| p.service.is_none())
            .map(|(node, _)| node);
        asked
            .chain(asking)
            .chain(self.foreign_ms.keys())
            .cloned()
            .collect()
    }

    /// Sends this node's position if that is due. A changed one goes out sooner.
    pub(super) fn tell(
        &mut self,
        roster: &Roster<'_>,
        own: Position,
        to: BTreeSet<NodeName>,
        out: &mut Outbox,
    ) {
        let (sent_ms, beat_ms) = (self.told.sent_ms, roster.settings.heartbeat_interval_ms);
        let is_same = self.told
            == Position {
                sent_ms,
                ..own.clone()
            };
        let pause_ms = if is_same {
            REPEATED_BEATS * beat_ms
        } else {
            beat_ms / 2
        };
        if roster.ms() < sent_ms + pause_ms {
            return;
        }
        for node in &to {
            out.send(node, Message::Position(Box::new(own.clone())));
        }
        self.told = own;
    }
}
