//! Keeps calendar times true although wall clocks are set, or differ between nodes (safety.md, 28).
//!
//! Such a time says how long ago something happened, and only together with the clock that it was read from. So a node
//! whose clock is set moves the times in its own status along, and whoever reads a time of another node converts it to
//! its own clock. While no clock is set and all agree, nothing is changed. No order is ever taken from these times.

use crate::{
    attributes::Attribute,
    entry::Entry,
    history,
    input::AgentOutcome,
    member::Outbox,
    message::Beat,
    state::Replicated,
    status::{HeldStatus, Others, Own},
};
use cib::Element;
use protocol::ids::{Life, NodeName, Now};
use std::{borrow::Cow, collections::BTreeMap};

/// A wall clock that deviates from the monotonic one by this much was set. Less may come from rounding.
const STEP_S: i64 = 3;

/// The clocks of two nodes that differ by less count as agreeing: the difference cannot be measured more exactly.
const SKEW_S: i64 = 5;
/// A heartbeat tells the time of its sender only if it answers one that was sent at most this long ago.
const FRESH_MS: u64 = 1_500;
/// A node that has had a quorum for this long has applied what was committed before.
const CAUGHT_UP_MS: u64 = 5_000;

/// Something in the replicated state that has a time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Dated {
    /// The deadline of a fencing, then its end; by intent.
    Fencing(String),
    /// The end of a join token; by digest.
    Token(String),
    /// The histories that a node has left behind.
    Left(NodeName),
}

/// How this node's wall clock relates to its past, and to those of the others.
#[derive(Clone, Debug)]
pub(crate) struct Clocks {
    /// What the wall clock would have shown when the monotonic one showed zero.
    zero_s: i64,
    /// When this daemon started.
    began_s: i64,
    /// When the last step was noticed.
    stepped_ms: Option<u64>,
    /// What this node's monotonic clock showed when that of another node's life showed zero.
    booted_ms: BTreeMap<NodeName, (Life, i64)>,
    /// What must be added to a time in the replicated state to get it by this node's present clock.
    corrections_s: BTreeMap<Dated, i64>,
    quorate_since_ms: Option<u64>,
    /// Whatever is applied from now on was committed after this daemon started.
    has_caught_up: bool,
}

impl Clocks {
    pub(crate) fn new(now: Now) -> Self {
        Self {
            zero_s: zero_s(now),
            began_s: now.wall_s,
            stepped_ms: None,
            booted_ms: BTreeMap::new(),
            corrections_s: BTreeMap::new(),
            quorate_since_ms: None,
            has_caught_up: false,
        }
    }

    /// Learns from a heartbeat how the sender's monotonic clock relates to this node's.
    pub(crate) fn hear(&mut self, now_ms: u64, from: &NodeName, beat: &Beat) {
        let booted_ms = now_ms.wrapping_sub(beat.sent_ms).cast_signed();
        let is_fresh = beat
            .echo_ms
            .is_some_and(|ms| now_ms.abs_diff(ms) <= FRESH_MS);
        let holds = |(life, known_ms): &(Life, i64)| {
            *life == beat.stamp.life && (!is_fresh || known_ms.abs_diff(booted_ms) <= FRESH_MS)
        };
        if !self.booted_ms.get(from).is_some_and(holds) {
            let learned = (beat.stamp.life.clone(), booted_ms);
            self.booted_ms.insert(from.clone(), learned);
        }
    }

    /// Follows the wall clock if it was set since the last input. Returns by how many seconds.
    pub(crate) fn follow_step(&mut self, now: Now, state: &Replicated) -> Option<i64> {
        let by_s = zero_s(now).saturating_sub(self.zero_s);
        if by_s.saturating_abs() < STEP_S {
            return None;
        }
        self.zero_s = zero_s(now);
        self.began_s = self.began_s.saturating_add(by_s);
        self.stepped_ms = Some(now.mono_ms);
        // A token is a credential, and time may really have passed: a virtual machine that is paused counts none.
        let stays = |dated: &Dated| by_s < 0 || !matches!(dated, Dated::Token(_));
        for dated in all_dated(state).into_iter().filter(stays) {
            let correction_s = self.corrections_s.entry(dated).or_default();
            *correction_s = correction_s.saturating_add(by_s);
        }
        Some(by_s)
    }

    /// Publishes this node's clock. If the status was written by another one, its times move in the same change; the
    /// clock may also have been set while no daemon ran.
    pub(crate) fn tell(&self, own: &mut Own, out: &mut Outbox) {
        let told_s = own.status().published().clock();
        let by_s = told_s.map(|told_s| self.zero_s.saturating_sub(told_s));
        if by_s.is_some_and(|by_s| by_s.saturating_abs() < STEP_S) {
            return;
        }
        if let Some(by_s) = by_s {
            let mut status = own.status().clone();
            shift(&mut status, by_s);
            for (name, history) in status.resources.iter() {
                own.set_resource(name, Some(history.clone()), out);
            }
            for (name, value) in status.attributes {
                own.set_attribute(&name, Some(value), out);
            }
        }
        own.set(Attribute::Clock(self.zero_s), out);
    }

    /// Notes what must be added to a new time in the replicated state.
    pub(crate) fn correct(&mut self, state: &Replicated, dated: Dated, by_s: i64) {
        if !self.corrections_s.is_empty() {
            let kept = all_dated(state);
            let corrections_s = &mut self.corrections_s;
            corrections_s.retain(|other, _| *other != dated && kept.contains(other));
        }
        if by_s != 0 {
            self.corrections_s.insert(dated, by_s);
        }
    }

    /// Notes when this daemon has caught up with the log.
    pub(crate) fn catch_up(&mut self, now_ms: u64, is_quorate: bool, leads: bool) {
        let since_ms = self.quorate_since_ms.unwrap_or(now_ms);
        self.quorate_since_ms = is_quorate.then_some(since_ms);
        self.has_caught_up |= leads || now_ms >= since_ms + CAUGHT_UP_MS;
    }

    /// Corrects the time at which an operation began if the clock was set while it ran.
    pub(crate) fn by_present_clock(&self, now: Now, mut outcome: AgentOutcome) -> AgentOutcome {
        let began_ms = now.mono_ms.saturating_sub(outcome.exec_ms + FRESH_MS);
        if self.stepped_ms.is_some_and(|ms| ms >= began_ms) {
            let took_s = outcome.exec_ms / 1_000;
            outcome.started_wall_s = now.wall_s.saturating_sub_unsigned(took_s);
        }
        outcome
    }

    /// A time in the replicated state by this node's clock.
    pub(crate) fn date_s(&self, dated: &Dated, logged_s: i64) -> i64 {
        let correction_s = self.corrections_s.get(dated);
        logged_s.saturating_add(correction_s.copied().unwrap_or(0))
    }

    /// The deadline or the end of a fencing by this node's clock.
    pub(crate) fn fencing_date_s(&self, intent: &str, logged_s: i64) -> i64 {
        self.date_s(&Dated::Fencing(intent.to_owned()), logged_s)
    }

    /// A number that changes whenever this node's wall clock is set.
    pub(crate) fn setting(&self) -> i64 {
        self.zero_s
    }

    /// When a join token ends, by this node's clock.
    pub(crate) fn token_end_s(&self, log: &Replicated, digest: &str) -> Option<i64> {
        let token = log.tokens.get(digest)?;
        Some(self.date_s(&Dated::Token(digest.to_owned()), token.expires_s))
    }

    /// The tokens that have expired although the time in the log is still to come.
    pub(crate) fn tokens_that_seem_valid(&self, log: &Replicated, now_s: i64) -> Vec<String> {
        let corrected = self.corrections_s.iter();
        let seeming = corrected.filter_map(|(dated, by_s)| {
            let Dated::Token(digest) = dated else {
                return None;
            };
            let end_s = log.tokens.get(digest)?.expires_s;
            (end_s > now_s && end_s.saturating_add(*by_s) <= now_s).then(|| digest.clone())
        });
        seeming.collect()
    }
}

/// Converts timestamps from the replicated log or from other nodes to this node's wall clock, which may differ from their clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Dates<'a> {
    pub(crate) clocks: &'a Clocks,
    pub(crate) others: &'a Others,
    pub(crate) log: &'a Replicated,
    /// The coordinator whose orders this node currently accepts, if any.
    pub(crate) obeyed: Option<&'a NodeName>,
    pub(crate) wall_s: i64,
}

impl Dates<'_> {
    /// How far this node's clock is ahead of another's; 0 if they agree, or if that is not known.
    pub(crate) fn ahead_of_s(&self, node: &str) -> i64 {
        let known = self.others.get(node).zip(self.clocks.booted_ms.get(node));
        let known = known.filter(|(status, (life, _))| status.stamp.life == *life);
        let ahead_s = known.and_then(|(status, (_, booted_ms))| {
            let zeros_s = self
                .clocks
                .zero_s
                .checked_sub(status.published().clock()?)?;
            zeros_s.checked_add(booted_ms / 1_000)
        });
        ahead_s
            .filter(|s| s.saturating_abs() >= SKEW_S)
            .unwrap_or(0)
    }

    /// The same of the coordinator's clock, by which the log is dated.
    pub(crate) fn ahead_of_cluster_s(&self) -> i64 {
        self.obeyed.map_or(0, |node| self.ahead_of_s(node))
    }

    /// A node's status with its times by this node's clock.
    pub(crate) fn by_own_clock<'s>(
        &self,
        node: &NodeName,
        mut status: Cow<'s, HeldStatus>,
    ) -> Cow<'s, HeldStatus> {
        let by_s = match self.log.members.get(node).is_some_and(|m| m.left) {
            true => self.clocks.date_s(&Dated::Left(node.clone()), 0),
            false => self.ahead_of_s(node),
        };
        if by_s != 0 {
            shift(status.to_mut(), by_s);
        }
        status
    }

    /// What an entry dates, and how far this node's clock is ahead of that date. Call it before the entry is applied.
    pub(crate) fn dated_by(&self, entry: &Entry) -> Option<(Dated, i64)> {
        let ends_sooner = |digest: &String, at_s: i64| {
            let token = self.log.tokens.get(digest);
            token.is_some_and(|token| at_s < token.expires_s)
        };
        let dated = match entry {
            Entry::FenceIntent { intent, .. } | Entry::FenceResult { intent, .. } => {
                Dated::Fencing(intent.clone())
            }
            Entry::TokenMade { digest, .. } => Dated::Token(digest.clone()),
            Entry::TokenEnds {
                digest,
                at_s: Some(at_s),
            } if ends_sooner(digest, *at_s) => Dated::Token(digest.clone()),
            Entry::Left { node, .. } if self.log.members.get(node).is_some_and(|m| !m.left) => {
                Dated::Left(node.clone())
            }
            _ => return None,
        };
        let by_s = match &dated {
            Dated::Left(node) => self.ahead_of_s(node),
            _ => self.ahead_of_cluster_s(),
        };
        Some((dated, by_s))
    }

    /// Whether an entry that is being applied was committed after this daemon started. Its time is asked only while
    /// entries may still be replayed. Two runs of the daemon may both take an entry of that very second for news, which
    /// is better than neither.
    pub(crate) fn is_news(&self, logged_s: i64) -> bool {
        let at_s = logged_s.saturating_add(self.ahead_of_cluster_s());
        let this_run = self.clocks.began_s..=self.wall_s.saturating_add(SKEW_S);
        self.clocks.has_caught_up || this_run.contains(&at_s)
    }
}

fn all_dated(state: &Replicated) -> std::collections::BTreeSet<Dated> {
    let fencing = state
        .fencing
        .iter()
        .map(|r| Dated::Fencing(r.intent.clone()));
    let tokens = state.tokens.keys().cloned().map(Dated::Token);
    let left = state.members.iter().filter(|(_, m)| m.left);
    let left = left.map(|(node, _)| Dated::Left(node.clone()));
    fencing.chain(tokens).chain(left).collect()
}

fn zero_s(now: Now) -> i64 {
    now.wall_s.saturating_sub_unsigned(now.mono_ms / 1_000)
}

/// Moves the times from which failures and locks expire.
fn shift(status: &mut HeldStatus, by_s: i64) {
    let moved = |text: &str| {
        let at_s = text.parse::<i64>().ok().filter(|at_s| *at_s > 0)?;
        Some(at_s.saturating_add(by_s).max(1).to_string())
    };
    let shift_attr = |element: &mut Element, name: &str| {
        if let Some(at_s) = element.attr(name).and_then(moved) {
            element.set_attr(name, at_s);
        }
    };
    for (name, mut history) in BTreeMap::clone(&status.resources) {
        shift_attr(&mut history, history::LOCKED);
        for entry in history.children_mut() {
            shift_attr(entry, "last-rc-change");
        }
        status.resources.insert(name, history);
    }
    for (name, value) in &mut status.attributes {
        if let Some(at_s) = moved(value).filter(|_| name.starts_with("last-failure-")) {
            *value = at_s;
        }
    }
}
