//! Adds up when each resource was in service, and why not.
//!
//! The cluster does not see the moment at which a resource fails. It knows the last good sign and the first certain bad one, so
//! an outage begins within an interval. It ends when an agent reports the resource started or promoted.

use crate::{
    causes::is_stop_request,
    event::{Occurrence, Operation, Role, What},
    says_deleted,
};
use protocol::fencing::Grade;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// Events of this many milliseconds before a period tell what was running when it began.
pub const LOOK_BACK_MS: i64 = 2 * 3_600_000;

/// How often a node notes that it is up, in milliseconds. The next boot reports the last of these signs.
pub const SIGN_EVERY_MS: i64 = 60_000;

/// Why something was down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// Its node was lost, cut off or fenced.
    LostNode,
    /// It failed, or something that it depends on.
    Failure,
    /// It did not come back after somebody changed something.
    FailedChange,
    /// Somebody changed the configuration, moved it, or put a node into standby.
    Change,
    /// Somebody stopped its node, as for a kernel update.
    Shutdown,
    /// The cluster moved it by itself: a node came back, a rule began to apply, an attribute changed.
    Rebalancing,
}

impl Reason {
    /// Whether somebody asked for it.
    #[must_use]
    pub fn is_planned(self) -> bool {
        matches!(self, Self::Change | Self::Shutdown)
    }
}

/// A time without service. Times are in milliseconds since the epoch, and events are indices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    /// The last good sign.
    pub earliest_ms: i64,
    /// From this time on it was certainly down.
    pub latest_ms: i64,
    /// When it was back, and the event that says so; `None`: it is still down.
    pub end: Option<(i64, usize)>,
    /// The event that set it off.
    pub cause: usize,
    /// What kind of cause that is.
    pub reason: Reason,
}

/// The record of one service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// When it was first seen in service.
    pub first_ms: i64,
    /// Its outages since then, oldest first.
    pub outages: Vec<Outage>,
}

impl Account {
    /// The account of a service that needs all of these, such as a group. `None` if there are none.
    #[must_use]
    pub fn of_all(parts: &[&Self]) -> Option<Self> {
        let first_ms = parts.iter().map(|part| part.first_ms).min()?;
        let mut all: Vec<Outage> = parts.iter().flat_map(|p| p.outages.clone()).collect();
        all.sort_by_key(|outage| outage.earliest_ms);
        let mut outages: Vec<Outage> = Vec::new();
        for next in all {
            let overlaps =
                |last: &&mut Outage| last.end.is_none_or(|(ms, _)| next.earliest_ms <= ms);
            match outages.last_mut().filter(overlaps) {
                Some(last) => {
                    last.latest_ms = last.latest_ms.min(next.latest_ms);
                    last.end = last.end.zip(next.end).map(|(a, b)| a.max(b));
                    if next.reason < last.reason {
                        (last.cause, last.reason) = (next.cause, next.reason);
                    }
                }
                None => outages.push(next),
            }
        }
        Some(Self { first_ms, outages })
    }
}

/// The account of each resource in each role that it has had. The instances of a clone share one: it is down when all are.
pub type Ledger = BTreeMap<(String, Role), Account>;

/// Adds up events, in the order of time, with their [`crate::causes`]. Nodes in `lost` are missing at the end, and not fenced yet.
#[must_use]
pub fn of(events: &[Occurrence], causes: &[Option<usize>], lost: &[&str]) -> Ledger {
    let mut books = Books {
        events,
        causes,
        open: BTreeMap::new(),
        closed: BTreeMap::new(),
        doubts: BTreeMap::new(),
        no_quorum: BTreeMap::new(),
        failures: BTreeMap::new(),
        harmful: BTreeSet::new(),
        signs: BTreeMap::new(),
        heard: BTreeMap::new(),
    };
    for (at, event) in events.iter().enumerate() {
        books.enter(at, event);
        books.heard.insert(&event.by, event.at_ms);
    }
    for node in lost {
        if let Some(end) = books.doubts.get(node).map(|doubt| doubt.end) {
            books.close_node(node, end);
        }
    }
    books.ledger()
}

/// How a time in service ended.
#[derive(Clone, Copy, Debug)]
struct End {
    earliest_ms: i64,
    latest_ms: i64,
    cause: usize,
}

/// A time in service of one instance.
#[derive(Clone, Copy, Debug)]
struct Span {
    from: (i64, usize),
    end: Option<End>,
}

/// A node may be down.
#[derive(Clone, Copy, Debug)]
struct Doubt<'e> {
    by: &'e str,
    end: End,
}

/// Node, instance and role.
type Place<'e> = (&'e str, &'e str, Role);

struct Books<'e> {
    events: &'e [Occurrence],
    causes: &'e [Option<usize>],
    /// What is in service, since when, and by which event.
    open: BTreeMap<Place<'e>, (i64, usize)>,
    closed: BTreeMap<(&'e str, Role), Vec<Span>>,
    doubts: BTreeMap<&'e str, Doubt<'e>>,
    /// When each node last lost its quorum, and whether it is still without.
    no_quorum: BTreeMap<&'e str, (i64, bool)>,
    /// When each resource failed.
    failures: BTreeMap<&'e str, BTreeSet<i64>>,
    /// The events that led to a failure of any resource.
    harmful: BTreeSet<usize>,
    /// When each instance was last said to be in service on each node.
    signs: BTreeMap<(&'e str, &'e str), i64>,
    /// When each node last recorded anything.
    heard: BTreeMap<&'e str, i64>,
}

impl<'e> Books<'e> {
    fn enter(&mut self, at: usize, event: &'e Occurrence) {
        let (now_ms, by) = (event.at_ms, event.by.as_str());
        let cause = self.causes.get(at).copied().flatten().unwrap_or(at);
        let since = |earliest_ms: i64| End {
            earliest_ms,
            latest_ms: now_ms,
            cause,
        };
        match &event.what {
            What::Operation(operation) => self.operation(at, event, operation, cause),
            What::Running(all) => {
                for (resource, role) in all {
                    let end = since(self.last_sign_ms(by, resource));
                    self.set_role((by, resource), *role, end, (now_ms, at));
                }
            }
            What::Lost { node, silent_ms } => {
                let end = since(now_ms - silent_ms);
                self.doubts.insert(node, Doubt { by, end });
            }
            What::Missing { node } => {
                let end = since(self.last_up_ms(node, at).min(now_ms));
                self.doubts.entry(node).or_insert(Doubt { by, end });
                // It may be the observer that is cut off.
                self.no_quorum.entry(by).or_default().0 = now_ms;
            }
            What::Left { node } => drop(self.doubts.insert(
                node,
                Doubt {
                    by: node,
                    end: since(now_ms),
                },
            )),
            What::Back { node } => self.back(node, by, (now_ms, at)),
            What::Fencing { node, action, .. } if action != "on" => {
                let end = since(now_ms);
                self.doubts.entry(node).or_insert(Doubt { by: "", end });
            }
            // Its own report of the boot may come later, by its own clock.
            What::Fenced(fenced) if fenced.result == Ok(Grade::NewLife) => {
                let up_ms = self.last_up_ms(&fenced.node, at).min(now_ms);
                let has_doubt = self.doubts.contains_key(&*fenced.node);
                self.down(&fenced.node, since(if has_doubt { now_ms } else { up_ms }));
            }
            // A node that is only cut off may run on, but nobody can count on its services any more.
            What::Fenced(fenced) if fenced.proves_down() => self.down(&fenced.node, since(now_ms)),
            What::Fenced(fenced) => self
                .doubts
                .retain(|node, doubt| **node != fenced.node || !doubt.by.is_empty()),
            What::Booted { .. } => self.down(by, since(self.last_up_ms(by, at).min(now_ms))),
            What::Joined { node } => drop(self.doubts.remove(&**node)),
            What::Quorum { has: false } => drop(self.no_quorum.insert(by, (now_ms, true))),
            What::Quorum { has: true } | What::Restarted => {
                self.no_quorum.entry(by).and_modify(|q| q.1 = false);
            }
            _ => {}
        }
    }

    fn operation(
        &mut self,
        at: usize,
        event: &'e Occurrence,
        operation: &'e Operation,
        cause: usize,
    ) {
        let (node, resource) = (event.by.as_str(), operation.resource.as_str());
        if operation.has_failed() {
            let failures = self.failures.entry(scheduler::base_name(resource));
            failures.or_default().insert(event.at_ms);
            self.harmful.insert(cause);
        }
        // A resource that fails its very first start is down from then on.
        let is_new = !self
            .closed
            .contains_key(&(scheduler::base_name(resource), Role::Started));
        if operation.has_failed() && operation.name == "start" && is_new {
            self.open
                .entry((node, resource, Role::Started))
                .or_insert((event.at_ms, at));
        }
        let mut end = End {
            earliest_ms: match operation.last_good_ms {
                Some(ms) => ms,
                None if operation.is_check() => self.last_sign_ms(node, resource),
                None => event.at_ms - operation.took_ms,
            },
            latest_ms: event.at_ms,
            cause,
        };
        // A node that stops things for want of a quorum may have been out of reach since it was last heard.
        if self.no_quorum.get(node).is_some_and(|(_, still)| *still)
            && let Some(doubt) = self.doubts.get(node)
        {
            end.earliest_ms = end.earliest_ms.min(doubt.end.earliest_ms);
            end.cause = doubt.end.cause;
        }
        if operation.name == Operation::RESTART {
            end.latest_ms = end.earliest_ms;
            self.set_role((node, resource), None, end, (event.at_ms, at));
        }
        self.set_role((node, resource), operation.role, end, (event.at_ms, at));
    }

    /// Ends the higher roles of an instance, and begins the others unless it has them.
    fn set_role(
        &mut self,
        (node, resource): (&'e str, &'e str),
        role: Option<Role>,
        end: End,
        from: (i64, usize),
    ) {
        for each in [Role::Started, Role::Promoted] {
            match Some(each) <= role {
                true => _ = self.open.entry((node, resource, each)).or_insert(from),
                false => self.close((node, resource, each), end),
            }
        }
        self.signs.insert((node, resource), from.0);
    }

    fn last_sign_ms(&self, node: &'e str, resource: &'e str) -> i64 {
        self.signs
            .get(&(node, resource))
            .copied()
            .unwrap_or(i64::MIN)
    }

    /// When a node that nobody saw fail was last up: by its last event, or by what it says at its next boot from event `at` on.
    fn last_up_ms(&self, node: &str, at: usize) -> i64 {
        let next = self.events.iter().skip(at).find(|event| event.by == node);
        let sign_ms = next.and_then(|event| match event.what {
            What::Booted { last_sign_ms } => last_sign_ms,
            _ => Some(event.at_ms),
        });
        self.heard
            .get(node)
            .copied()
            .max(sign_ms)
            .unwrap_or(i64::MIN)
    }

    /// A node is certainly down. It may have been since it was last heard.
    fn down(&mut self, node: &'e str, certain: End) {
        let end = self.doubts.remove(node).map_or(certain, |doubt| End {
            latest_ms: certain.latest_ms,
            ..doubt.end
        });
        self.close_node(node, end);
        self.doubts.retain(|_, doubt| doubt.by != node);
        self.no_quorum.remove(node);
    }

    /// A lost node is heard again. If its observer had a quorum all along, it was out of reach meanwhile.
    fn back(&mut self, node: &'e str, by: &str, now: (i64, usize)) {
        let Some(doubt) = self.doubts.remove(node) else {
            return;
        };
        let quorum = self.no_quorum.get(by);
        if quorum.is_some_and(|(lost_ms, _)| *lost_ms >= doubt.end.earliest_ms) {
            return;
        }
        let end = End {
            latest_ms: now.0,
            ..doubt.end
        };
        for place in self.close_node(node, end) {
            self.open.insert(place, now);
        }
    }

    fn close_node(&mut self, node: &str, end: End) -> Vec<Place<'e>> {
        let places = self.open.keys().filter(|place| place.0 == node);
        let places: Vec<Place<'e>> = places.copied().collect();
        places.iter().for_each(|place| self.close(*place, end));
        places
    }

    fn close(&mut self, place: Place<'e>, mut end: End) {
        if let Some(from) = self.open.remove(&place) {
            end.earliest_ms = end.earliest_ms.max(from.0);
            self.file(
                place,
                Span {
                    from,
                    end: Some(end),
                },
            );
        }
    }

    fn file(&mut self, (_, resource, role): Place<'e>, span: Span) {
        let spans = self.closed.entry((scheduler::base_name(resource), role));
        spans.or_default().push(span);
    }

    fn ledger(mut self) -> Ledger {
        for (place, from) in std::mem::take(&mut self.open) {
            self.file(place, Span { from, end: None });
        }
        let all = std::mem::take(&mut self.closed).into_iter();
        all.map(|((name, role), spans)| ((name.to_owned(), role), self.account(name, spans)))
            .collect()
    }

    /// The gaps between the times in service.
    fn account(&self, resource: &str, mut spans: Vec<Span>) -> Account {
        spans.sort_by_key(|span| span.from);
        let Some((first, rest)) = spans.split_first() else {
            return Account::default();
        };
        let (mut outages, mut first_ms, mut end) = (Vec::new(), first.from.0, first.end);
        for span in rest {
            let gap = end.filter(|end| end.earliest_ms < span.from.0);
            match gap {
                // A new resource with an old name starts with a clean record.
                Some(gap) if self.deletes(gap.cause, resource) => {
                    (outages, first_ms) = (Vec::new(), span.from.0)
                }
                Some(gap) => outages.push(self.outage(resource, gap, Some(span.from))),
                None => {}
            }
            let later = |(a, b): (End, End)| if b.earliest_ms >= a.earliest_ms { b } else { a };
            end = end.zip(span.end).map(later);
        }
        outages.extend(end.map(|end| self.outage(resource, end, None)));
        Account { first_ms, outages }
    }

    fn deletes(&self, at: usize, resource: &str) -> bool {
        let event = self.events.get(at).map(|event| &event.what);
        matches!(event, Some(What::Request(record)) if record.what.iter().any(|what| says_deleted(what, resource)))
    }

    fn outage(&self, resource: &str, gap: End, end: Option<(i64, usize)>) -> Outage {
        let end_ms = end.map_or(i64::MAX, |(ms, _)| ms);
        let failures = self.failures.get(resource);
        let has_failed =
            failures.is_some_and(|f| f.range(gap.earliest_ms..=end_ms).next().is_some());
        let has_failed = has_failed || self.harmful.contains(&gap.cause);
        let reason = match self.events.get(gap.cause).map(reason) {
            Some(Reason::Change | Reason::Shutdown) if has_failed => Reason::FailedChange,
            Some(Reason::Rebalancing) if has_failed => Reason::Failure,
            reason => reason.unwrap_or(Reason::Rebalancing),
        };
        Outage {
            earliest_ms: gap.earliest_ms,
            latest_ms: gap.latest_ms.clamp(gap.earliest_ms, end_ms),
            end,
            cause: gap.cause,
            reason,
        }
    }
}

fn reason(cause: &Occurrence) -> Reason {
    match &cause.what {
        What::Request(_) if is_stop_request(cause) => Reason::Shutdown,
        What::Left { .. } => Reason::Shutdown,
        What::Request(_) => Reason::Change,
        What::Operation(operation) if operation.has_failed() || operation.is_check() => {
            Reason::Failure
        }
        What::Lost { .. }
        | What::Missing { .. }
        | What::Fencing { .. }
        | What::Fenced(_)
        | What::Booted { .. }
        | What::Quorum { has: false } => Reason::LostNode,
        _ => Reason::Rebalancing,
    }
}
