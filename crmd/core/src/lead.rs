//! What only the coordinator does: query all members first, admit nodes, manage the voters, decide when to run the
//! scheduler, execute transitions and fencing, and serve requests.
//!
//! The coordinator is the Raft leader, and acts only while it has a quorum (safety.md, 7). Until every member has
//! answered, is proven down or has left, it starts nothing (8).

mod coordinator;
mod cycle;
mod fencing;
mod holds;
mod isolation;
mod lockspaces;
mod log;
mod peers;
mod reports;
mod view_change;

pub(crate) use coordinator::Coordinator;
pub(crate) use log::work::Origin;

use crate::{
    attributes::Attribute,
    command::{ProposalId, Severity},
    entry::Entry,
    input::ProposeError,
    member::{Local, fencing::backoff::Backoff, peers::remote_rights},
    membership::Event,
    message::Message,
};
use log::proposals::Purpose;
use protocol::ids::{NodeName, Term};
use std::collections::BTreeSet;

/// Delay before something that Raft did not commit is proposed again.
const RETRY_MS: u64 = 1_000;

/// This node in its role as coordinator: it connects the parts of the member with those of the term.
pub(crate) struct Lead<'a> {
    term: Term,
    local: &'a mut Local,
    c: &'a mut Coordinator,
}

impl<'a> Lead<'a> {
    /// Returns `None` unless this node leads.
    pub(crate) fn new(local: &'a mut Local, c: Option<&'a mut Coordinator>) -> Option<Self> {
        let term = local.facts.leads?;
        Some(Self { term, local, c: c? })
    }
}

impl Lead<'_> {
    /// Starts a new term: resumes what an earlier coordinator had begun, and queries every member.
    pub(crate) fn begin(&mut self) {
        self.local.backoff = Backoff::default();
        let (operations, cx) = self.operations();
        operations.adopt_intents(&cx);
        for (node, may_be_ahead) in std::mem::take(&mut self.local.given_up) {
            self.unlist(&node);
            // It stays until the holds are there, because this term may end first.
            if may_be_ahead && !self.local.facts.state.members.contains_key(&node) {
                self.local.given_up.insert(node, true);
            }
        }
        self.ask_due();
    }

    /// Everything the coordinator does regularly. The stages before `dispatch` come first because they can make the last decision
    /// out of date, and no action of such a decision may begin.
    pub(crate) fn coordinate(&mut self) {
        // These two need no quorum: the members' answers are what makes one, and a new cluster has no member yet.
        self.ask_due();
        self.bootstrap();
        if !self.local.facts.may_coordinate() {
            self.c.fencing.note_no_quorum();
            return self.abdicate();
        }
        self.c.fencing.note_quorum(self.local.facts.ms());
        if !self.local.facts.permits().may_manage() {
            return self.await_level();
        }
        self.await_answers();
        self.tend_members();
        self.tend_log();
        self.tend_running_work();
        self.expire_decision();
        self.dispatch();
        // Only now is it known which transitions have nothing left to do.
        self.decide();
        // These depend on how far the transition has come, and `dispatch` may just have ended it or given new orders.
        self.report_ends_of_transitions();
        self.tend_remotes();
        self.leavers();
        let doubts = self.c.doubts.publish(&self.local.facts);
        self.local.publish(Attribute::Doubts(doubts));
        self.tell_waits();
        self.tell_unannounced();
        // Fence times, the preference and waiting callers need a cluster that is at rest, which is known only now.
        self.commit_lessons();
        self.prefer();
        self.answer_waiters();
    }

    /// Comes first, because nothing is started until every member has answered or is down (safety.md, 8).
    fn await_answers(&mut self) {
        self.unanswering();
        self.local.ask_lost_hosts();
        let (c, local) = (&mut *self.c, &mut *self.local);
        c.unproven
            .record(&local.facts, &mut c.proposals, &mut local.out);
        self.settle();
    }

    /// All that a coordinator does while the feature level is too low: it lets a person remove what keeps the level down, and lets
    /// the monitors of running resources set their attributes.
    fn await_level(&mut self) {
        // What a rebooted member says about its level counts only once its old life has ended.
        let facts = &self.local.facts;
        let rebooted = facts.state.members.iter().filter_map(|(name, member)| {
            let old = member.admitted.as_ref().filter(|_| member.is_active())?;
            let has_rebooted =
                facts.is_present(name) && old.number < facts.identity_of(name)?.life.number;
            has_rebooted.then(|| (name.clone(), old.clone()))
        });
        for (name, old) in Vec::from_iter(rebooted) {
            self.old_life_over(&name, &old);
        }
        self.raise_level();
        self.pump_changes();
        self.resend_orders();
        self.answer_waiters();
    }

    fn tend_members(&mut self) {
        self.hand_over_if_better();
        // The voters stay as they are while the whole cluster stops, so that must be known first.
        if self.c.full_stop.step(&self.local.facts) {
            self.note_end_of_quorum();
        }
        self.lives();
        if !self.c.full_stop.is_on(&self.local.facts) {
            let local = &mut *self.local;
            let asks = |node: &NodeName| local.view_change.regroup.hears_position_of(node);
            self.c
                .voters
                .step(&local.facts, &local.power, asks, &mut local.out);
        }
    }

    fn tend_log(&mut self) {
        self.raise_level();
        self.record_addresses();
        self.tolerance_step();
        self.nodes_section();
        self.holds_step();
        self.restore_deleted_options_still_in_effect();
        self.record_hosts();
        self.commit_sbd_daemons();
        let local = &mut *self.local;
        if self
            .c
            .locks
            .step(&local.facts, &local.blockers, &mut local.out)
        {
            self.c.dirty("a node blocks a lockspace, or no longer");
        }
        // This comes last. Only one change of the configuration is in flight, and a hold must not wait behind those of callers.
        self.pump_changes();
    }

    /// Repeats what may have been lost, and ends what has run out of time.
    fn tend_running_work(&mut self) {
        self.pump_cleanups();
        self.resend_orders();
        self.relay();
        self.pauses_step();
        self.expire_tokens();
        self.fencing_tick();
        let (rests, local) = (self.rests(), &mut *self.local);
        if self
            .c
            .unrecorded
            .step(&local.facts, &local.lost_access, rests, &mut local.out)
        {
            self.c
                .dirty("a node has lost its access, or no longer lacks it");
        }
        self.overdue();
    }

    /// If this node hears no majority, it may be the only one that does not: the others may still hear it and therefore
    /// elect nobody else. So it asks each of them in turn to lead.
    fn abdicate(&mut self) {
        if self.local.facts.ms() >= self.c.abdication_ms(self.local) {
            let voters = self.local.other_possible_leaders();
            let (facts, out) = (&self.local.facts, &mut self.local.out);
            let why = if facts.access().runs_on_cut_off(facts.me()) {
                "it has been fenced"
            } else {
                "it leads but hears no majority"
            };
            self.local
                .handed_over
                .ask(facts.roster(), &voters, why, out);
        }
    }

    /// The first leader of a new cluster is its first member.
    fn bootstrap(&mut self) {
        if !self
            .local
            .facts
            .state
            .members
            .contains_key(self.local.facts.me())
            && self.once("", "member")
        {
            self.raise_level();
            let member = self.local.facts.identity.member.clone();
            self.propose(Entry::MemberAdded(member));
        }
    }

    /// Whether to propose something now; limits retries to one per `RETRY_MS`.
    fn once(&mut self, node: &str, what: &'static str) -> bool {
        self.every(node, what, RETRY_MS)
    }

    /// The same with another interval.
    fn every(&mut self, node: &str, what: &'static str, pause_ms: u64) -> bool {
        let ms = self.local.facts.ms();
        self.c.proposals.is_due(ms, node, what, pause_ms)
    }

    /// Hands the leadership to a member that hears more of the others (safety.md, 4), or away from this one while it is leaving
    /// or its disk fails (safety.md, 5).
    fn hand_over_if_better(&mut self) {
        let facts = &self.local.facts;
        let (to, why) = if facts.is_leaving(facts.me()) {
            // A leaving coordinator keeps its role while it is needed to finish fencing another node. The only node that could become
            // coordinator instead is the one that is being fenced.
            if fencing::postponement::must_stay_to_finish_fencing(
                facts.me(),
                self.local,
                &self.c.fencing,
            ) {
                return;
            }
            (self.successors(), "it is leaving")
        } else if facts.storage_fails(facts.me()) {
            (self.successors(), "its disk accepts no writes")
        } else if self.c.fencing.cannot_fence() {
            (self.successors(), "its fencing daemon does not answer")
        } else if facts.is_witness(facts.me()) {
            let mut nodes = self.successors();
            nodes.retain(|node| !self.bridges_for(node));
            (nodes, "it is only a witness")
        } else {
            let better = |fit: &dyn Fn() -> BTreeSet<NodeName>| {
                facts.membership.better_placed(facts.ms(), fit)
            };
            let witness = || better(&|| self.fit_to_lead());
            let better = better(&|| self.successors()).or_else(witness);
            (
                better.into_iter().collect(),
                "it does not hear every member",
            )
        };
        let (facts, out) = (&self.local.facts, &mut self.local.out);
        self.local.handed_over.ask(facts.roster(), &to, why, out);
    }

    /// Whether this member hears a living one that a node does not hear. As the coordinator, that node would fence it.
    fn bridges_for(&self, node: &NodeName) -> bool {
        let facts = &self.local.facts;
        let is_alive = |other: &NodeName| {
            let is_fresh =
                facts.ms() < facts.membership.last_word_ms(other) + facts.roster().fresh_ms();
            facts.membership.is_up(other) && (is_fresh || self.is_ready(other))
        };
        let is_heard = |other: &NodeName| facts.membership.heard_by(node).any(|n| n == other);
        let mut others = facts.state.members.keys();
        others.any(|n| n != node && is_alive(n) && !is_heard(n))
    }

    /// The other nodes that are fit to lead.
    fn successors(&self) -> BTreeSet<NodeName> {
        let mut fit = self.fit_to_lead();
        fit.retain(|n| !self.local.facts.is_witness(n));
        fit
    }

    /// The same, and the witnesses that are.
    fn fit_to_lead(&self) -> BTreeSet<NodeName> {
        let voters = self.local.facts.quorum().voter_names().into_iter();
        voters
            .filter(|n| {
                n != self.local.facts.me() && self.is_ready(n) && !self.local.facts.is_leaving(n)
            })
            .filter(|n| !self.local.facts.storage_fails(n))
            .collect()
    }

    /// The unique part of this coordinator's transition keys. It ends in the term, which tells the scheduler which of
    /// two decisions is the later one.
    fn uuid(&self) -> String {
        let name = self.local.facts.me().bytes().fold(0xcbf2_9ce4_u32, |h, b| {
            (h ^ u32::from(b)).wrapping_mul(0x0100_0193)
        });
        format!("{name:08x}-0000-4000-8000-{:012x}", self.term)
    }

    fn log(&mut self, severity: Severity, text: String) {
        self.local.out.log(severity, text);
    }

    fn propose(&mut self, entry: Entry) -> ProposalId {
        self.local.out.propose(entry)
    }
}

// Incoming messages and events.
impl Lead<'_> {
    /// Handles a message from a member to its coordinator.
    pub(crate) fn member_message(&mut self, from: &NodeName, message: Message) {
        match message {
            Message::Answer { term, status } => self.answered(from, term, &status),
            Message::OrderTaken { term, number } => self.order_taken(from, term, number),
            Message::OrderRefused {
                term,
                number,
                reason,
            } => self.order_refused(from, term, number, &reason),
            Message::OrderDone {
                term,
                number,
                stamp,
            } => self.order_done(from, term, number, stamp),
            Message::Forward {
                id,
                request_id,
                request,
            } => {
                let origin = Origin {
                    node: from.clone(),
                    id,
                    request_id,
                };
                let is_remote = self.local.facts.state.is_remote(from);
                match is_remote
                    .then(|| remote_rights::refusal(from, &request))
                    .flatten()
                {
                    Some(refusal) => self.reply(&origin, refusal),
                    None => match self.local.read(&request).filter(|_| is_remote) {
                        // It is not remembered like the answer to a change, because it is large and may be repeated.
                        Some(response) => {
                            let response = protocol::disclosure::response_for_remote(response);
                            self.local
                                .out
                                .send(from, Message::ForwardReply { id, response });
                        }
                        None => self.work_on(origin, request),
                    },
                }
            }
            _ => {}
        }
    }

    fn member_event(&mut self, event: &Event) {
        let c = &mut *self.c;
        self.local.member_event(event, |local| {
            if let Some(mut lead) = Lead::new(local, Some(c)) {
                lead.event(event);
            }
        });
    }

    /// Handles a committed entry.
    pub(crate) fn applied(&mut self, entry: &Entry) {
        let now_ms = self.local.facts.ms();
        match entry {
            Entry::Blank
            | Entry::Continued(_)
            | Entry::FeatureLevel { .. }
            | Entry::FenceTook(_)
            | Entry::FencingSeen { .. }
            | Entry::LocksEncrypted
            | Entry::Lockspace { .. }
            | Entry::MemberMoved(_)
            | Entry::Miswired(_)
            | Entry::Preferred { .. }
            | Entry::KeysChanged { .. }
            | Entry::RebootOpened { .. }
            | Entry::Recorded { .. }
            | Entry::TokenEnds { .. }
            | Entry::TokenMade { .. }
            | Entry::TokenUsed { .. } => {}
            Entry::Tolerance { .. } => {
                self.c.proposals.committed("", "tolerance");
            }
            Entry::UnprovenTakeover { node, .. } => {
                self.c.proposals.committed(node, "unproven takeover");
            }
            Entry::Sbd { node, .. } => {
                self.c.proposals.committed(node, "sbd");
            }
            Entry::Host { node, .. } => {
                self.c.proposals.committed(node, "host");
            }
            Entry::Cib { .. } | Entry::PromotionsHeld => {
                self.c.proposals.committed("", "holds");
                self.c.dirty("the configuration changed");
            }
            Entry::MemberAdded(member) => {
                self.c.proposals.committed("", "member");
                let node = member.node.clone();
                if node != *self.local.facts.me() {
                    self.ask(&node);
                }
                self.c.dirty("a member was added");
            }
            Entry::MemberRemoved { node } => {
                self.local.facts.others.forget(node);
                self.unlist(node);
                self.c.dirty("a member was removed");
            }
            Entry::TakeoverForgotten { node }
                if self.local.facts.state.members.contains_key(node) => {}
            Entry::TakeoverForgotten { node } => {
                self.local.facts.others.forget(node);
                self.unlist(node);
            }
            Entry::Admitted { node, .. } => {
                self.c.proposals.committed(node, "admit");
                self.c.admissions.forget(node);
                self.c.unproven.note_admission(node);
                self.local.backoff.admitted(now_ms, node);
                self.c.dirty("a member was admitted");
            }
            Entry::Left { node, .. } => {
                self.c.proposals.committed(node, "left");
                self.c.dirty("a member has left");
            }
            Entry::FenceIntent { intent, .. } => {
                let (operations, cx) = self.operations();
                operations.intent_committed(&cx, intent);
            }
            Entry::FenceResult { .. } => self.result_committed(entry),
            Entry::FenceCalledOff {
                intent,
                target,
                reason,
            } => self.called_off(intent, target, reason),
            Entry::RebootEnded { target, reason, .. } => {
                self.c.proposals.committed(target, "end of reboot");
                let text = format!("the reboot of {target} has ended: {reason}");
                self.log(Severity::Info, text);
            }
            Entry::FencingPause { pause, change } => self.pause_changed(pause, change),
        }
        self.work_applied(entry);
    }

    pub(crate) fn proposed(&mut self, proposal: ProposalId, result: Result<u64, ProposeError>) {
        let Some(purpose) = self.c.proposals.answered(proposal) else {
            return;
        };
        match (purpose, result) {
            (Purpose::Reply(origin, response), Ok(_)) => self.reply(&origin, response),
            (Purpose::Pause(origin), Ok(_)) => self.pause_committed(origin),
            (Purpose::Removal(origin, id), Ok(_)) => self.c.work.removal_committed(origin, id),
            (_, Ok(_)) => {}
            (purpose, Err(error)) => self.proposal_failed(purpose, &error),
        }
    }
}
