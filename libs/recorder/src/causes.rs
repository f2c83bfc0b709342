//! Links effects to their causes.
//!
//! An operation names its transition, and a fencing its target, so those links are certain. What led to a decision is inferred:
//! it is the last thing that happened since the decision before, or a graver one just before that.

use crate::{
    Deed,
    event::{Occurrence, Operation, What},
};
use protocol::record::RecordKind;
use std::collections::BTreeMap;

/// A decision follows its cause within this many milliseconds.
pub(crate) const SOON_MS: i64 = 10_000;

/// A cause may be recorded this many milliseconds after its decision: clocks differ, and requests are recorded once they are done.
pub(crate) const LATE_MS: i64 = 500;

/// Possible causes compete only if they are this close, in milliseconds. An earlier one would have had its own decision.
const TOGETHER_MS: i64 = 100;

/// A node that is back is weak evidence: it yields to anything graver within this many milliseconds before.
const WEAK_MS: i64 = 1_000;

/// The highest [`rank`] that is not weak.
const STRONG: u8 = 2;

/// A decision without a cause of its own continues what was done this many milliseconds before.
const CONTINUES_MS: i64 = 3_000;

/// The most events between a decision to clear a node and its leaving.
const LOOK_AHEAD: usize = 5_000;

/// For each event, in the order of time, the index of the event that set it off. That one has no cause itself.
#[must_use]
pub fn of(events: &[Occurrence]) -> Vec<Option<usize>> {
    let mut links = Links {
        events,
        causes: Vec::with_capacity(events.len()),
        gone: BTreeMap::new(),
        failed: BTreeMap::new(),
        no_quorum: BTreeMap::new(),
        transitions: BTreeMap::new(),
        handed_over: (i64::MIN, BTreeMap::new()),
        leaving: BTreeMap::new(),
        undecided: 0,
        last_effect: None,
    };
    for (at, event) in events.iter().enumerate() {
        let cause = links.cause(at, event).filter(|cause| *cause != at);
        if let (Some(cause), What::Operation(_) | What::Decided { .. }) = (cause, &event.what) {
            links.last_effect = Some((event.at_ms, cause));
        }
        links.causes.push(cause);
    }
    links.causes
}

struct Links<'e> {
    events: &'e [Occurrence],
    causes: Vec<Option<usize>>,
    /// Nodes that are lost or being fenced, and why.
    gone: BTreeMap<&'e str, usize>,
    /// Resources that have failed and not been started since, and why.
    failed: BTreeMap<&'e str, usize>,
    /// Nodes without a quorum, and why.
    no_quorum: BTreeMap<&'e str, usize>,
    /// The cause of the latest transition of each number.
    transitions: BTreeMap<u64, Option<usize>>,
    /// When the coordinator last changed, and the transitions of the one before.
    handed_over: (i64, BTreeMap<u64, Option<usize>>),
    /// Nodes that were asked to stop and have not done so yet, with that request.
    leaving: BTreeMap<&'e str, usize>,
    /// The first event after the last decision.
    undecided: usize,
    /// When something last happened for a known cause, and that cause.
    last_effect: Option<(i64, usize)>,
}

impl<'e> Links<'e> {
    fn cause(&mut self, at: usize, event: &'e Occurrence) -> Option<usize> {
        self.note_leaving(at, event);
        match &event.what {
            What::Lost { node, .. } => self.lost(at, node, &event.by),
            What::Missing { node } => Some(*self.gone.entry(node).or_insert(at)),
            What::Restarted => self.no_quorum.remove(&*event.by).and(None),
            What::Back { node } => self.gone.remove(&**node),
            What::Joined { node } => {
                self.gone.remove(&**node);
                self.no_quorum.remove(&**node);
                None
            }
            What::Booted { .. } => {
                // Whom it missed before it was reset may never have been away.
                let events = self.events;
                let is_its = |cause: usize| {
                    events
                        .get(cause)
                        .is_some_and(|e| e.by == event.by && matches!(e.what, What::Lost { .. }))
                };
                self.gone.retain(|_, cause| !is_its(*cause));
                self.gone.get(&*event.by).copied()
            }
            What::Coordinates => {
                // Each coordinator numbers its transitions anew.
                self.handed_over = (event.at_ms, std::mem::take(&mut self.transitions));
                self.loss_seen_by(&event.by)
            }
            What::Quorum { has: false } => {
                let cause = self.loss_seen_by(&event.by).unwrap_or(at);
                self.no_quorum.insert(&event.by, cause);
                Some(cause)
            }
            What::Quorum { has: true } => self.no_quorum.remove(&*event.by),
            What::Fencing { node, .. } => {
                let effect = self
                    .recent_effect(event.at_ms)
                    .filter(|_| self.is_planned_fencing(at, node));
                Some(*self.gone.entry(node).or_insert(effect.unwrap_or(at)))
            }
            What::Fenced(fenced) => self.gone.get(&*fenced.node).copied(),
            What::Decided { transition, .. } => {
                let cause = self.of_decision(at, event.at_ms);
                self.undecided = at + 1;
                self.transitions.insert(*transition, cause);
                cause
            }
            What::Operation(operation) => {
                let ordered = self.ordered(event, operation);
                let alone = self.no_quorum.get(&*event.by).copied();
                let failed = self.failed.get(&*operation.resource).copied();
                let cause = alone
                    .or(failed)
                    .or(ordered)
                    .filter(|_| !operation.is_check());
                if operation.has_failed() {
                    self.failed.insert(&operation.resource, cause.unwrap_or(at));
                } else if operation.role.is_some() || operation.name == "stop" && ordered.is_some()
                {
                    self.failed.remove(&*operation.resource);
                }
                cause
            }
            _ => None,
        }
    }

    fn note_leaving(&mut self, at: usize, event: &'e Occurrence) {
        let stays: &str = match &event.what {
            What::Request(record) if is_stop_request(event) => {
                self.leaving.entry(&record.node).or_insert(at);
                return;
            }
            What::Left { node } | What::Joined { node } | What::Lost { node, .. } => node,
            What::Booted { .. } | What::Restarted => &event.by,
            What::Operation(operation) if operation.name == "start" => &event.by,
            _ => return,
        };
        self.leaving.remove(stays);
    }

    /// The cause of the transition that ordered an operation. A coordinator that is stopped hands over while the first
    /// stops are running, and the next one may decide again without a new cause.
    fn ordered(&self, event: &Occurrence, operation: &Operation) -> Option<usize> {
        let (changed_ms, before) = &self.handed_over;
        let began_before = event.at_ms - operation.took_ms <= changed_ms.saturating_add(LATE_MS);
        let number = operation.transition?;
        let earlier = before.get(&number).filter(|_| began_before);
        let cause = self
            .transitions
            .get(&number)
            .into_iter()
            .chain(earlier)
            .find_map(|cause| *cause);
        let is_taken_down = matches!(&*operation.name, "stop" | "demote" | "migrate_to");
        let asked = self.leaving.get(&*event.by).filter(|_| is_taken_down);
        asked.copied().or(cause)
    }

    /// Several nodes report one loss; the first report stands for it. A node that is cut off misses everybody.
    fn lost(&mut self, at: usize, node: &'e str, by: &str) -> Option<usize> {
        let now_ms = self.events.get(at)?.at_ms;
        let is_same = |first: &usize| {
            self.events.get(*first).is_some_and(|e| {
                e.by != by && now_ms - e.at_ms <= SOON_MS || !matches!(e.what, What::Lost { .. })
            })
        };
        let first = self.gone.get(node).copied().filter(is_same).unwrap_or(at);
        self.gone.insert(node, first);
        Some(first)
    }

    /// The latest loss that a node has reported.
    fn loss_seen_by(&self, node: &str) -> Option<usize> {
        let now_ms = self.events.get(self.causes.len())?.at_ms;
        let before = self.events.iter().enumerate().take(self.causes.len()).rev();
        let mut before = before.take_while(|(_, e)| now_ms - e.at_ms <= SOON_MS);
        let (at, _) = before.find(|(_, e)| e.by == node && matches!(e.what, What::Lost { .. }))?;
        Some(self.root(at))
    }

    /// Whether the last decision before `at` was to fence this node.
    fn is_planned_fencing(&self, at: usize, node: &str) -> bool {
        let last = self.undecided.checked_sub(1).filter(|last| *last < at);
        let decision = last.and_then(|last| self.events.get(last));
        decision.is_some_and(|e| e.details.plan.iter().any(|change| change.fences(node)))
    }

    fn of_decision(&self, at: usize, at_ms: i64) -> Option<usize> {
        let all = || self.events.iter().enumerate();
        let before = all().take(at).skip(self.undecided).rev();
        let before = before.take_while(|(_, e)| at_ms - e.at_ms <= SOON_MS);
        let after = all().skip(at + 1);
        let after = after.take_while(|(_, e)| e.at_ms - at_ms <= LATE_MS);
        let after = after.filter(|(_, e)| may_be_late(&e.what));
        let decider = self.events.get(at).map_or("", |decision| &decision.by);
        let before =
            before.filter(|(_, e)| !matches!(e.what, What::Lost { .. }) || e.by == decider);
        let found = gravest(before).or_else(|| gravest(after));
        let found = found.map(|cause| self.root(cause));
        let is_strong = |cause: &usize| {
            self.events
                .get(*cause)
                .and_then(|e| rank(&e.what))
                .is_some_and(|rank| rank <= STRONG)
        };
        let found = found.or_else(|| self.recent_effect(at_ms));
        found
            .filter(is_strong)
            .or_else(|| self.stop_of_node(at))
            .or(found)
    }

    /// The stop of a node that a decision clears. The request for it is recorded late if that node was the coordinator,
    /// or not at all if it was gone before; but the work goes on without a pause until the node has left.
    fn stop_of_node(&self, at: usize) -> Option<usize> {
        let decision = self.events.get(at)?;
        let is_cleared = |node: &str| {
            decision
                .details
                .plan
                .iter()
                .any(|change| change.leaves(node))
        };
        let mut busy_ms = decision.at_ms;
        for (later, event) in self.events.iter().enumerate().skip(at + 1).take(LOOK_AHEAD) {
            let follows = |took_ms: i64| event.at_ms - took_ms - busy_ms <= CONTINUES_MS;
            match &event.what {
                What::Operation(operation) if follows(operation.took_ms) => busy_ms = event.at_ms,
                What::Request(record)
                    if follows(0) && is_stop_request(event) && is_cleared(&record.node) =>
                {
                    return Some(later);
                }
                What::Left { node } if follows(0) && is_cleared(node) => return Some(later),
                _ => {}
            }
        }
        None
    }

    fn recent_effect(&self, now_ms: i64) -> Option<usize> {
        let (at_ms, cause) = self.last_effect?;
        (now_ms - at_ms <= CONTINUES_MS).then_some(cause)
    }

    fn root(&self, at: usize) -> usize {
        self.causes.get(at).copied().flatten().unwrap_or(at)
    }
}

/// The gravest of the first possible cause and those together with it.
fn gravest<'e>(events: impl Iterator<Item = (usize, &'e Occurrence)>) -> Option<usize> {
    let ranked = events.filter_map(|(at, event)| Some((rank(&event.what)?, at, event.at_ms)));
    let mut ranked = ranked.peekable();
    let (first_rank, _, first_ms) = *ranked.peek()?;
    let within_ms = if first_rank <= STRONG {
        TOGETHER_MS
    } else {
        WEAK_MS
    };
    let together = ranked.take_while(|(.., at_ms)| (at_ms - first_ms).abs() <= within_ms);
    together.min_by_key(|(rank, ..)| *rank).map(|(_, at, _)| at)
}

/// How likely an event is to be the reason for a decision after it; 0 is the most likely.
fn rank(what: &What) -> Option<u8> {
    match what {
        What::Lost { .. } | What::Missing { .. } | What::Fenced(_) => Some(0),
        What::Operation(operation) if operation.has_failed() => Some(1),
        // An agent only tells what has happened.
        What::Request(record)
            if record.kind == RecordKind::Done
                && record.origin.contains(protocol::record::FOR_AGENT) =>
        {
            None
        }
        What::Request(record) if record.kind != RecordKind::Refused => Some(2),
        What::Resumed { .. } | What::Quorum { .. } | What::Back { .. } => Some(3),
        What::Joined { .. } => Some(4),
        _ => None,
    }
}

/// Whether somebody asked to stop the node on which the request was made.
pub(crate) fn is_stop_request(event: &Occurrence) -> bool {
    event.details.deed == Some(Deed::StopRequest)
}

fn may_be_late(what: &What) -> bool {
    match what {
        What::Request(record) => record.kind == RecordKind::Done,
        What::Operation(operation) => operation.name == "monitor",
        _ => false,
    }
}
