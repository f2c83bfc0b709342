//! Fencing pauses on every node (safety.md, 26): the state recorded in the log, and when each pause ends by this
//! machine's clock.
//!
//! A pause ends by itself, with or without a quorum: whoever wants to fence checks `fencing_returns_ms`.

use crate::{
    broken::{self, Breakage},
    entry::Entry,
    invariant::{Checked, ensure},
    member::peers::roster::Roster,
};
use cib::fencing::Action;
use protocol::{
    ids::{NodeName, Term},
    pause::{Held, Pause, PauseChange, PauseEvent, PauseEventKind},
    view::PauseView,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// Number of events kept.
const EVENTS: usize = 200;

/// The replicated state of fencing pauses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pauses {
    /// Pauses that have not ended, by the id of the request that started them.
    pub current: BTreeMap<String, Pause>,
    /// History of all pauses, oldest first.
    pub events: VecDeque<PauseEvent>,
}

impl Pauses {
    pub(crate) fn apply(&mut self, id: &str, change: &PauseChange) {
        match change {
            // A retry by a caller that got no answer.
            PauseChange::Begins(_) if self.events.iter().any(|e| e.pause == id) => {}
            PauseChange::Begins(pause) => self.begin(id, pause.clone()),
            PauseChange::Remains(remaining) => {
                if let Some(pause) = self.current.get_mut(id) {
                    pause.remaining = *remaining;
                }
            }
            PauseChange::Holds(held) => {
                if let Some(pause) = self.current.get_mut(id) {
                    // Only the latest request counts: the node may have booted since the previous one.
                    pause.held.retain(|h| h.target != held.target);
                    pause.held.push(held.clone());
                }
            }
            PauseChange::Drops(target) => {
                // It may have moved to another pause since.
                for pause in self.current.values_mut() {
                    pause.held.retain(|h| h.target != *target);
                }
            }
            PauseChange::Ends { origin, at_s } => {
                if let Some(over) = self.current.remove(id) {
                    self.note(id, &over, origin, *at_s, PauseEventKind::Ended);
                }
            }
        }
    }

    /// The fencing requests held by a pause, if the entry ends that pause.
    pub(crate) fn held_until(&self, entry: &Entry) -> Vec<Held> {
        let Entry::FencingPause {
            pause,
            change: PauseChange::Ends { .. },
        } = entry
        else {
            return Vec::new();
        };
        self.current
            .get(pause)
            .map_or_else(Vec::new, |pause| pause.held.clone())
    }

    /// Whether a pause holds a request against a node.
    pub(crate) fn holds_request(&self, roster: &Roster<'_>, node: &NodeName) -> bool {
        let mut held = self.current.values().flat_map(|p| &p.held);
        held.any(|h| h.target == *node && is_wanted(h, roster))
    }

    fn begin(&mut self, id: &str, mut pause: Pause) {
        let mut before = self.current.iter();
        let before = before.find(|(_, p)| p.node == pause.node);
        let before = before.map(|(id, _)| id.clone());
        let for_ms = pause.remaining.ms;
        let kind = match before.and_then(|id| self.current.remove(&id)) {
            Some(before) => {
                pause.since_s = before.since_s;
                pause.held = before.held;
                PauseEventKind::Changed { for_ms }
            }
            None => PauseEventKind::Began { for_ms },
        };
        let at_s = pause.remaining.at_s;
        self.note(id, &pause, &pause.origin, at_s, kind);
        self.current.insert(id.to_owned(), pause);
    }

    fn note(&mut self, id: &str, pause: &Pause, origin: &str, at_s: i64, kind: PauseEventKind) {
        self.events.push_back(PauseEvent {
            pause: id.to_owned(),
            at_s,
            node: pause.node.clone(),
            origin: origin.to_owned(),
            reason: pause.reason.clone(),
            kind,
        });
        if self.events.len() > EVENTS {
            self.events.pop_front();
        }
    }
}

/// When each pause ends, by this machine's monotonic clock.
#[derive(Clone, Debug, Default)]
pub(crate) struct PauseEnds(BTreeMap<String, u64>);

impl PauseEnds {
    /// What always holds.
    pub(crate) fn check(&self, logged: &Pauses) -> Checked {
        let mut pauses = logged.current.keys();
        let holds = pauses.all(|id| self.0.contains_key(id));
        ensure(holds, "every pause in the log is being counted down")
    }

    /// Sets the end of a pause, or forgets the pause.
    pub(crate) fn set(&mut self, id: &str, end_ms: Option<u64>) {
        match end_ms {
            Some(end_ms) => self.0.insert(id.to_owned(), end_ms),
            None => self.0.remove(id),
        };
    }
}

/// Whether a held request still applies: its node has neither gone down nor booted since.
pub(crate) fn is_wanted(held: &Held, roster: &Roster<'_>) -> bool {
    let member = roster.nodes.get(&held.target);
    member.is_some_and(|m| m.is_active()) && roster.life_to_end(&held.target) == held.life_number
}

/// The pauses at one moment, for reading.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ActivePauses<'a> {
    pub(crate) now_ms: u64,
    pub(crate) logged: &'a Pauses,
    pub(crate) ends: &'a PauseEnds,
}

impl<'a> ActivePauses<'a> {
    /// When a pause ends that the log has just reported. `wall_s` is the time by the coordinator's clock.
    pub(crate) fn end_ms(&self, id: &str, term: Term, wall_s: i64) -> Option<u64> {
        let ms = self.now_ms;
        let pause = self.logged.current.get(id)?;
        let committed_end_ms = ms + pause.remaining.left_ms(term, wall_s);
        // Wall clocks differ between machines. They must not shorten what this node has been counting down.
        let counted_ms = self.ends.0.get(id).copied().unwrap_or(0);
        Some(counted_ms.clamp(committed_end_ms, ms + pause.remaining.ms))
    }

    /// All pauses, with the time at which each ends.
    pub(crate) fn all(self) -> impl Iterator<Item = (&'a String, &'a Pause, u64)> {
        let all = self.logged.current.iter();
        all.map(move |(id, pause)| (id, pause, self.ends.0.get(id).copied().unwrap_or(0)))
    }

    /// The longest-lasting pause that covers a node, and when it ends.
    pub(crate) fn pause_of(&self, node: &str) -> Option<(&'a String, &'a Pause, u64)> {
        let covering = self.all().filter(|(_, pause, _)| pause.covers(node));
        let lasting = covering.filter(|(_, _, end_ms)| *end_ms > self.now_ms);
        lasting.max_by_key(|(_, _, end_ms)| *end_ms)
    }

    /// Explains why a node is not fenced now, for people who request it.
    pub(crate) fn tells_of_pause(&self, node: &str) -> Option<String> {
        let (_, pause, end_ms) = self.pause_of(node)?;
        let left_s = (end_ms - self.now_ms).div_ceil(1_000);
        Some(format!(
            "fencing of {node} is disabled for another {left_s} s ({}, {})",
            pause.reason, pause.origin
        ))
    }

    /// When a node may be fenced again; if that time has passed, it may be fenced now.
    pub(crate) fn fencing_returns_ms(&self, node: &str) -> u64 {
        if broken::is(Breakage::PauseIsForgotten) {
            return 0;
        }
        self.pause_of(node).map_or(0, |(_, _, end_ms)| end_ms)
    }

    /// Whether this fencing action on a node is disabled now. Switching a node on is always allowed.
    pub(crate) fn is_paused(&self, node: &str, action: Action) -> bool {
        action.fences() && self.fencing_returns_ms(node) > self.now_ms
    }

    /// When the next pause ends.
    pub(crate) fn pause_deadline(&self) -> Option<u64> {
        let ends = self.ends.0.values().copied();
        ends.filter(|end_ms| *end_ms > self.now_ms).min()
    }

    /// The pauses in effect, for people.
    pub(crate) fn views(&self, roster: &Roster<'_>) -> Vec<PauseView> {
        let lasting = self.all().filter(|(_, _, end_ms)| *end_ms > self.now_ms);
        let views = lasting.map(|(_, pause, end_ms)| PauseView {
            node: pause.node.clone(),
            left_ms: end_ms - self.now_ms,
            since_s: pause.since_s,
            reason: pause.reason.clone(),
            origin: pause.origin.clone(),
            refuses: pause.refuses,
            held: pause
                .held
                .iter()
                .filter(|h| is_wanted(h, roster))
                .map(|h| h.target.clone())
                .collect(),
        });
        views.collect()
    }
}
