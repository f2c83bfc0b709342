//! Fencing pauses on the coordinator: starts them, commits the remaining time, and enables fencing again.

use crate::{
    command::Severity,
    entry::Entry,
    lead::{
        Lead,
        cycle::planner::Planner,
        log::{proposals::Purpose, work::Origin},
    },
    member::{Facts, Outbox},
    pauses::is_wanted,
};
use cib::fencing::Action;
use protocol::{
    ids::NodeName,
    pause::{Held, Pause, PauseChange, Remaining},
    request::{RefusalKind, Response, refused},
};
use std::collections::BTreeSet;

/// How often the remaining time is committed. Restarting all nodes extends a pause by no more than this.
const COMMIT_EVERY_MS: u64 = 10_000;

/// Longest allowed pause: a week.
const LONGEST_MS: u64 = 7 * 24 * 3_600_000;

/// A requested pause.
#[derive(Clone, Debug)]
pub(in crate::lead) struct PauseRequest {
    pub(in crate::lead) node: Option<NodeName>,
    pub(in crate::lead) for_ms: u64,
    pub(in crate::lead) refuses: bool,
    pub(in crate::lead) reason: String,
    pub(in crate::lead) who: String,
}

/// The fencing that waits for the end of a pause.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct HeldFencing {
    /// Nodes that are not fenced because of a fencing pause.
    held_back: BTreeSet<NodeName>,
    /// Nodes whose held fencing request is cancelled, until the log says so.
    cancelled: BTreeSet<NodeName>,
}

impl HeldFencing {
    pub(in crate::lead) fn is_held_back(&self, node: &NodeName) -> bool {
        self.held_back.contains(node)
    }

    /// Logs once which nodes would be fenced if fencing were not disabled.
    pub(in crate::lead) fn tell_who_waits(
        &mut self,
        facts: &Facts,
        planner: &Planner,
        out: &mut Outbox,
    ) {
        let wanted = planner
            .fence_reasons()
            .keys()
            .map(|node| node.as_str().into());
        let waits = |node: &NodeName| facts.pauses().pause_of(node).is_some();
        let open: BTreeSet<NodeName> = wanted.filter(waits).collect();
        let before = std::mem::replace(&mut self.held_back, open.clone());
        for node in open.difference(&before) {
            let Some(pause) = facts.pauses().tells_of_pause(node) else {
                continue;
            };
            let text = format!(
                "{node} must be fenced, but {pause}: its resources are not recovered until then; to enable fencing \
                 now: systole fence enable"
            );
            out.log(Severity::Error, text);
        }
    }
}

impl Lead<'_> {
    pub(in crate::lead) fn pause_fencing(&mut self, origin: Origin, wish: PauseRequest) {
        if !(1..=LONGEST_MS).contains(&wish.for_ms) {
            let text = "fencing can be disabled for at least 1 ms and at most 7 days";
            return self.reply(&origin, refused(RefusalKind::Other, text));
        }
        if let Some(node) = &wish.node
            && !self.local.facts.state.members.contains_key(node)
        {
            let text = format!("{node} is not a member of this cluster");
            return self.reply(&origin, refused(RefusalKind::NotFound, text));
        }
        let text = format!(
            "fencing of {} is disabled for {} s: {} ({})",
            whose(&wish.node),
            wish.for_ms / 1_000,
            wish.reason,
            wish.who
        );
        self.log(Severity::Warning, text);
        let pause = Pause {
            node: wish.node,
            reason: wish.reason,
            origin: wish.who,
            refuses: wish.refuses,
            since_s: self.local.facts.now.wall_s,
            remaining: self.remaining(wish.for_ms),
            held: Vec::new(),
        };
        let id = format!("{}-{}", origin.request_id.node, origin.request_id.unique);
        let change = PauseChange::Begins(pause);
        let proposal = self.propose(Entry::FencingPause { pause: id, change });
        self.remember(proposal, Purpose::Pause(origin));
    }

    /// Tells the operator that the pause is in force. Half of the voters may fence on their own, and they learn only with
    /// the next entry that this one is committed.
    pub(in crate::lead) fn pause_committed(&mut self, origin: Origin) {
        match self.local.facts.raft.is_even() {
            true => self.reply_if_still_leading(Some(origin), Response::Done),
            false => self.reply(&origin, Response::Done),
        }
    }

    /// Enables fencing again before the pause expires, of one node or altogether.
    pub(in crate::lead) fn resume_fencing(
        &mut self,
        origin: Origin,
        node: Option<&NodeName>,
        who: &str,
    ) {
        let pauses = self.local.facts.pauses().all();
        let meant = pauses.filter(|(_, pause, _)| node.is_none() || pause.node.as_ref() == node);
        let meant: Vec<String> = meant.map(|(id, ..)| id.clone()).collect();
        let Some((last, others)) = meant.split_last() else {
            let text = match node.and_then(|node| self.local.facts.pauses().pause_of(node)) {
                Some(_) => {
                    "fencing is disabled for all nodes: enable it without naming a node".to_owned()
                }
                None => format!("fencing of {} is not disabled", whose(&node.cloned())),
            };
            return self.reply(&origin, refused(RefusalKind::NotFound, text));
        };
        for id in others {
            self.end_pause(id, &meant, who, None);
        }
        self.end_pause(last, &meant, who, Some((origin, Response::Done)));
    }

    /// Cancels the request that a pause holds against a node.
    pub(in crate::lead) fn cancel_fencing(&mut self, origin: Origin, target: NodeName) {
        if self.c.fencing.is_against(&target) {
            let text = format!("it is too late: {target} is being fenced");
            return self.reply(&origin, refused(RefusalKind::Fencing, text));
        }
        let holds = |pause: &Pause| pause.held.iter().any(|h| h.target == target);
        let pause = self
            .local
            .facts
            .pauses()
            .all()
            .find(|(_, pause, _)| holds(pause));
        let Some(id) = pause.map(|(id, ..)| id.clone()) else {
            let text = match self.c.held.is_held_back(&target) {
                true => format!(
                    "nobody has requested it: the cluster itself must fence {target}; to see how to prevent that: \
                     systole fence status"
                ),
                false => format!("no request to fence {target} is queued"),
            };
            return self.reply(&origin, refused(RefusalKind::NotFound, text));
        };
        let text = format!("the queued request to fence {target} is cancelled");
        self.log(Severity::Warning, text);
        self.c.held.cancelled.insert(target.clone());
        self.propose_pause(
            &id,
            PauseChange::Drops(target),
            Some((origin, Response::Done)),
        );
    }

    /// Carries out the requests that were held, if they are still wanted, and only then ends the pause; the log tells
    /// the next coordinator how far this got. `ending`: all pauses that end now. Requests that another pause covers are
    /// moved to that one.
    fn end_pause(
        &mut self,
        id: &str,
        ending: &[String],
        who: &str,
        answer: Option<(Origin, Response)>,
    ) {
        let Some(pause) = self.local.facts.state.pauses.current.get(id).cloned() else {
            return;
        };
        let text = format!("fencing of {} is enabled again: {who}", whose(&pause.node));
        self.log(Severity::Warning, text);
        for held in pause.held {
            let ms = self.local.facts.ms();
            let lasts = |(other, pause, end_ms): &(&String, &Pause, u64)| {
                !ending.contains(other) && *end_ms > ms && pause.covers(&held.target)
            };
            let other = self.local.facts.pauses().all().find(lasts);
            let other = other.map(|(other, ..)| other.clone());
            if let Some(other) = other.filter(|_| !self.c.held.cancelled.contains(&held.target)) {
                self.propose_pause(&other, PauseChange::Holds(held), None);
                continue;
            }
            self.fence_held(&held);
        }
        let (origin, at_s) = (who.to_owned(), self.local.facts.now.wall_s);
        self.propose_pause(id, PauseChange::Ends { origin, at_s }, answer);
    }

    /// Carries out a held request, unless the node has gone down or booted since.
    fn fence_held(&mut self, held: &Held) {
        if !is_wanted(held, &self.local.facts.roster())
            || self.c.held.cancelled.contains(&held.target)
        {
            return;
        }
        let timeout_ms = u64::try_from(self.local.facts.options.fencing_timeout_ms).unwrap_or(0);
        let Held {
            target,
            action,
            origin,
            ..
        } = held;
        self.fence(target, Action::of(action), timeout_ms, origin, None, None);
    }

    /// Handles a committed change of a pause. A request that was to be held but arrived after the end is carried out
    /// now.
    pub(in crate::lead) fn pause_changed(&mut self, pause: &str, change: &PauseChange) {
        if let PauseChange::Drops(target) = change {
            self.c.held.cancelled.remove(target);
        }
        if let PauseChange::Holds(held) = change
            && !self.local.facts.state.pauses.current.contains_key(pause)
        {
            self.take_up(held);
        }
    }

    /// Handles a request that was still held when its pause ended.
    pub(crate) fn take_up(&mut self, held: &Held) {
        let other = self.local.facts.pauses().pause_of(&held.target);
        match other.map(|(id, ..)| id.clone()) {
            Some(id) => self.propose_pause(&id, PauseChange::Holds(held.clone()), None),
            None => self.fence_held(held),
        }
    }

    /// Ends expired pauses, and commits the remaining time of the others.
    pub(in crate::lead) fn pauses_step(&mut self) {
        let ms = self.local.facts.ms();
        let pauses = self.local.facts.pauses().all();
        let pauses: Vec<(String, u64)> =
            pauses.map(|(id, _, end_ms)| (id.clone(), end_ms)).collect();
        for (id, end_ms) in pauses {
            if end_ms <= ms {
                if self.once(&id, "the end of a pause") {
                    self.end_pause(&id, std::slice::from_ref(&id), "the pause expired", None);
                }
            } else if self.every(&id, "what remains of a pause", COMMIT_EVERY_MS) {
                let remaining = self.remaining(end_ms - ms);
                self.propose_pause(&id, PauseChange::Remains(remaining), None);
            }
        }
        self.c
            .held
            .tell_who_waits(&self.local.facts, &self.c.planner, &mut self.local.out);
    }

    /// Handles a request to fence a node during a pause. Returns whether it is settled: held or refused.
    pub(in crate::lead) fn hold_or_refuse(
        &mut self,
        origin: &Origin,
        target: &NodeName,
        action: Action,
        who: &str,
    ) -> bool {
        let pause = self.local.facts.pauses().pause_of(target);
        let pause = pause.map(|(id, pause, _)| (id.clone(), pause.refuses));
        let text = self.local.facts.pauses().tells_of_pause(target);
        let (Some((id, refuses)), Some(text)) = (pause, text) else {
            return false;
        };
        if !self.local.facts.pauses().is_paused(target, action) {
            return false;
        }
        if refuses {
            let text = format!("{text}; to enable it now: systole fence enable");
            self.reply(origin, refused(RefusalKind::Fencing, text));
            return true;
        }
        self.c.held.cancelled.remove(target);
        let held = Held {
            target: target.clone(),
            life_number: self.local.facts.roster().life_to_end(target),
            action: action.to_string(),
            origin: who.to_owned(),
        };
        let text = format!(
            "{text}; request queued: {target} will be fenced then unless it reboots first; to cancel that: systole \
             fence cancel {target}; to enable it now: systole fence enable"
        );
        let answer = (origin.clone(), refused(RefusalKind::Fencing, text));
        self.propose_pause(&id, PauseChange::Holds(held), Some(answer));
        true
    }

    fn remaining(&self, ms: u64) -> Remaining {
        Remaining {
            ms,
            at_s: self.local.facts.now.wall_s,
            term: self.term,
        }
    }

    fn propose_pause(&mut self, id: &str, change: PauseChange, answer: Option<(Origin, Response)>) {
        let pause = id.to_owned();
        let proposal = self.propose(Entry::FencingPause { pause, change });
        if let Some((origin, response)) = answer {
            self.remember(proposal, Purpose::Reply(origin, response));
        }
    }
}

fn whose(node: &Option<NodeName>) -> String {
    node.as_ref()
        .map_or_else(|| "all nodes".to_owned(), ToString::to_string)
}
