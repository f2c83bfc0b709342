//! Handles the loss of the quorum: the node follows `no-quorum-policy` on its own, within a limited time.
//!
//! It runs the scheduler on its own view (only this node, no quorum) and executes only its own stops and demotes. It
//! never starts anything. Its first decision also covers the other nodes of its [minority](super::minority).

use crate::{
    command::{Command, RunId, Severity},
    document, history,
    invariant::{Checked, ensure},
    member::{Facts, Outbox, Restraint, fencing::access, view_change::takeover::Takeover},
    transition::{self, Transition},
};
use cib::Element;
use protocol::{
    action::{AgentAction, agent_action},
    ids::{Life, NodeName},
    standing::{self, Standing},
    stops::stop_ms,
};
use scheduler::{
    Decision, NoQuorum,
    graph::{Action, ActionKind},
};
use std::collections::BTreeMap;

/// The state of acting without a quorum.
#[derive(Clone, Debug, Default)]
pub(crate) struct Isolated {
    active: bool,
    /// What was coming up has been killed.
    has_killed: bool,
    /// The shell was told to restart the daemon in a life with another number.
    is_renumbered: bool,
    dirty: bool,
    run: Option<RunId>,
    transition: Option<Transition>,
    /// Ids of the started actions, by transition key.
    begun: BTreeMap<String, u32>,
    count: u64,
    /// Until when the stops on other nodes are waited for.
    waits_until_ms: u64,
}

/// A stop or demote that this node has decided on by itself.
pub(crate) struct Stop {
    pub(crate) name: String,
    pub(crate) agent: AgentAction,
    pub(crate) transition_key: String,
}

fn brings_up(action: &Action) -> bool {
    let up = transition::brings_up(&action.operation) || action.operation == "monitor";
    action.kind == ActionKind::Resource && up
}

/// Has every node in a document shut down, so that no policy keeps a resource running.
fn shutting_down(mut cib: Element) -> Element {
    let status = cib.child_mut("status").into_iter();
    let states = status.flat_map(Element::children_mut);
    for state in states.filter(|state| state.name() == "node_state") {
        let pair = Element::new("nvpair")
            .with_attr(
                "id",
                format!("status-{}-gives-way", state.id().unwrap_or("")),
            )
            .with_attr("name", "shutdown")
            .with_attr("value", "1");
        let transient = state.child_or_insert("transient_attributes");
        transient.child_or_insert("instance_attributes").push(pair);
    }
    cib
}

impl Isolated {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let is_busy = self.run.is_some() || self.transition.is_some();
        let action = |id: &u32| self.transition.as_ref()?.action(*id);
        let holds = !is_busy || self.active && self.has_killed;
        ensure(holds, "starts are ended before a node decides alone")?;
        let holds = !self.begun.values().filter_map(action).any(brings_up);
        ensure(holds, "nothing starts without a quorum")
    }

    pub(crate) fn deadline(&self, facts: &Facts, takeover: &Takeover) -> Option<u64> {
        let from_ms = facts.isolated_from_ms(takeover);
        (!self.active && from_ms > facts.ms()).then_some(from_ms)
    }

    pub(crate) fn renumber_life(&mut self, facts: &Facts, number: u64, out: &mut Outbox) {
        if std::mem::replace(&mut self.is_renumbered, true) {
            return;
        }
        let text = format!(
            "{} has booted from an old copy of its disk, or was wrongly declared down, in life {}: restarting in life {number}",
            facts.me(),
            facts.identity.life
        );
        out.log(Severity::Warning, text);
        out.push(Command::RenumberLife { number });
    }

    /// Forgets everything, because the node has a quorum.
    pub(crate) fn end(&mut self, facts: &Facts, out: &mut Outbox) {
        if std::mem::take(self).active {
            let text = format!("{} has a quorum again", facts.me());
            out.log(Severity::Info, text);
        }
    }

    /// Begins to act without a quorum. Returns false if it has begun before.
    pub(crate) fn activate(&mut self, facts: &Facts, out: &mut Outbox) -> bool {
        if self.active {
            return false;
        }
        self.active = true;
        self.dirty = true;
        let policy = facts.options.no_quorum;
        let text = format!(
            "{} has no quorum: following no-quorum-policy={policy}",
            facts.me()
        );
        out.log(Severity::Error, text);
        true
    }

    /// Returns true the first time: what is coming up must be killed then.
    pub(crate) fn begin_stopping(&mut self) -> bool {
        !std::mem::replace(&mut self.has_killed, true)
    }

    /// Whether the scheduler has to run now.
    pub(crate) fn needs_decision(&self, facts: &Facts) -> bool {
        // Actions that have not started never will, because they would start a resource.
        let transition = self.transition.as_ref();
        let over = transition.is_none_or(|t| t.under_way().next().is_none());
        self.dirty && self.run.is_none() && over && !facts.executor.is_changing()
    }

    /// Returns what the scheduler gets next. A failure on another node could block this node's stops, so a decision for the whole minority is
    /// always followed by one for this node alone.
    pub(crate) fn next_document(&mut self, facts: &Facts) -> Element {
        let is_shared = self.count == 0 && facts.may_await_stops() && !facts.permits().must_stop();
        self.dirty = is_shared;
        if !is_shared {
            return facts.alone();
        }
        let cib = facts.without_quorum(|node| facts.is_in_own_minority(node));
        document::before_the_end_of_what_is_under_way(cib)
    }

    /// Notes that the scheduler runs.
    pub(crate) fn awaits(&mut self, run: RunId) {
        self.run = Some(run);
    }

    /// Takes over a scheduler decision. Returns false if the run belongs to someone else.
    pub(crate) fn scheduled(&mut self, facts: &Facts, run: RunId, decision: &Decision) -> bool {
        if self.run.take_if(|r| *r == run).is_none() {
            return false;
        }
        let on_any_node =
            |action: &Action| stop_ms(action, action.node.as_deref().unwrap_or_default());
        self.waits_until_ms =
            facts.ms() + facts.wait_for_stops_ms(decision.graph.longest(on_any_node));
        self.count += 1;
        let id = self.count;
        self.transition = Some(Transition::new(id, decision.graph.clone()));
        self.begun.clear();
        true
    }

    /// Returns the stops and demotes that can begin now.
    pub(crate) fn dispatch(&mut self, facts: &Facts) -> Vec<Stop> {
        let mut stops = Vec::new();
        while let Some(transition) = &mut self.transition {
            let waits = facts.ms() < self.waits_until_ms && !facts.permits().must_stop();
            let is_passed = |action: &&Action| {
                !(self.begun.values().any(|id| *id == action.id)
                    || waits && facts.is_awaited_elsewhere(action))
            };
            for id in Vec::from_iter(transition.under_way().filter(is_passed).map(|a| a.id)) {
                transition.complete(id);
            }
            let (begun, id) = (
                transition.begin(&|action| !brings_up(action)),
                transition.id,
            );
            if begun.is_empty() {
                break;
            }
            stops.extend(begun.iter().filter_map(|a| self.begin(facts, id, a)));
        }
        stops
    }

    /// Starts an action if it is this node's own stop or demote. All others are waited for or skipped.
    fn begin(&mut self, facts: &Facts, transition: u64, action: &Action) -> Option<Stop> {
        let mine = action.kind == ActionKind::Resource
            && action.node.as_deref() == Some(&**facts.me())
            && ["stop", "demote"].contains(&action.operation.as_str());
        let agent = agent_action(action).filter(|_| mine)?;
        let key = format!(
            "{}:{transition}:0:isolated-{}-{}",
            action.id, facts.identity.incarnation, facts.woke_ms
        );
        self.begun.insert(key.clone(), action.id);
        Some(Stop {
            name: action.key.clone(),
            agent,
            transition_key: key,
        })
    }

    /// Finds the results of started actions in this node's own history.
    pub(crate) fn take_results(&mut self, facts: &Facts) {
        let Some(transition) = &mut self.transition else {
            return;
        };
        let histories = facts.own.status().resources.values();
        for entry in histories.flat_map(|h| h.children_named("lrm_rsc_op")) {
            let key = entry.attr("transition-key").unwrap_or_default();
            let (Some(id), Some(status)) = (self.begun.get(key), entry.attr("op-status")) else {
                continue;
            };
            match (status, entry.attr("rc-code")) {
                ("-1", _) => {}
                ("0", Some("0")) => {
                    transition.complete(*id);
                }
                _ => {
                    transition.fail(*id);
                }
            }
        }
    }

    pub(crate) fn moved(&mut self, facts: &Facts, node: &NodeName) {
        if *node == facts.identity.node {
            self.dirty = true;
        }
    }
}

impl Facts {
    /// Whether this node may keep its resources running without a quorum, because nobody can start them elsewhere
    /// without first proving it down. It belongs to a half, is the only voter and about to lead, or the only node left
    /// that can run resources.
    pub(crate) fn may_run_on(&self) -> bool {
        self.quorum().votes_alone() && !self.permits().must_stop()
            || self.half().is_some()
            || self.storage_trouble.is_some() && self.is_safe_in_pair()
            || self.waits_for_takeover()
                && self
                    .state
                    .full_members()
                    .keys()
                    .any(|node| self.roster().may_return(node))
                && !self.is_leaving(self.me())
                && !self.permits().must_stop()
            || self.runs_on_as_last() && self.own.status().published().says_it_runs_on()
    }

    /// Whether this is a remote node whose members may lack a quorum for long, and still go on. With fencing, nobody starts its
    /// resources elsewhere meanwhile (safety.md, 20).
    pub(super) fn waits_for_takeover(&self) -> bool {
        self.identity.is_remote() && self.options.fencing && self.state.full_members().len() <= 2
    }

    /// Whether this is the last node that can run resources: all others are known to be down, and only a witness or a
    /// freshly booted node is missing. With its vote such a node could decide, but it would have to fence this one
    /// first.
    pub(crate) fn runs_on_as_last(&self) -> bool {
        let member = self.state.members.get(self.me());
        let is_member = member.is_some_and(|m| m.is_active_in(&self.identity.life));
        let stays =
            !self.exiting && !self.is_leaving(self.me()) && !self.permits().has(Restraint::Refused);
        is_member
            && !self.identity.is_remote()
            && stays
            && !self.permits().must_stop()
            && self.options.fencing
            && self.roster().is_last()
            && !self.quorum().keeps_votes()
    }

    /// When a node without a lease starts to act on its own.
    pub(crate) fn isolated_from_ms(&self, takeover: &Takeover) -> u64 {
        if self.permits().must_stop() {
            return 0;
        }
        let end_ms = self.lease_until().unwrap_or(0);
        // Whether it is in a half shows only once the others count as lost.
        let lost_ms = match self.may_be_in_half() {
            true => {
                (self.settings.failure_timeout_max_ms).max(self.membership.failure_timeout_ms())
            }
            false => 0,
        };
        // The others count the stall tolerance once, from the last lease. A later stall of this node does not renew it.
        let anew_ms = self.woke_ms.max(takeover.in_half_ms());
        let after_lease_ms = end_ms + self.timeouts().quorum_grace_ms().max(lost_ms);
        after_lease_ms.max(anew_ms + self.settings.quorum_grace_ms.max(lost_ms))
    }

    /// Whether any resource may be running here: according to the histories, because an operation is in progress, or
    /// because it was started or is being migrated here, and is not known to have stopped.
    pub(crate) fn may_run_here(&self) -> bool {
        !self.running().is_empty()
            || self.executor.is_changing()
            || !self.unseen().actions().is_empty()
            || self.executor.may_arrive_late()
    }

    /// The number that this life should have, if the log knows another boot under its number or a later one: the state
    /// directory was restored from a backup. What has ended is that other boot (safety.md, 17). A node that a generation
    /// has left out on a mistaken word also goes on under a new number, once it has stopped everything (35).
    pub(crate) fn next_life_number(&self) -> Option<u64> {
        let (member, own) = (self.state.members.get(self.me())?, &self.identity.life);
        let admitted = member.admitted.as_ref()?;
        let is_other = admitted.id != own.id && admitted.number >= own.number;
        let was_mistaken = member.ended_by_word && self.state.lineage.has_left_out(self.me());
        ((is_other || was_mistaken) && !member.is_active() && !self.split_brain.gives_way())
            .then(|| member.ended.max(admitted.number) + 1)
    }

    /// The same if the log has not ended that other boot. Under the new number, this one ends it like any other boot.
    pub(crate) fn next_life_after_restore(&self) -> Option<u64> {
        let (member, own) = (self.state.members.get(self.me())?, &self.identity.life);
        let admitted = member.admitted.as_ref()?;
        let is_other = admitted.id != own.id
            && admitted.number >= own.number
            && member.member.raft_id == self.identity.member.raft_id;
        let may_restart = || {
            (self.raft.has_started() || self.is_briefed)
                && !self.permits().has(Restraint::LifeEnded)
                && !self.may_run_here()
                && !self.is_leaving(self.me())
        };
        (is_other && may_restart()).then(|| admitted.number + 1)
    }

    /// The number under which a peer was heard before it took the one of `life` in that way. The log has given that number to
    /// another boot, so nothing has run under it.
    pub(crate) fn renumbered_from(&self, peer: &str, life: &Life) -> Option<u64> {
        let heard = &self.membership.peer(peer)?.identity.as_ref()?.life;
        let admitted = self.state.members.get(peer)?.admitted.as_ref()?;
        let is_renumbered = heard.id == life.id
            && admitted.id != life.id
            && (heard.number..life.number).contains(&admitted.number);
        is_renumbered.then_some(heard.number)
    }

    /// Whether the policy lets the resources run on without a quorum.
    pub(crate) fn runs_on_by_policy(&self) -> bool {
        // A host that is shutting down stops its services in any case.
        let goes_on = matches!(self.options.no_quorum, NoQuorum::Freeze | NoQuorum::Ignore)
            || self.quorum().ignores_quorum();
        goes_on && !self.is_leaving(self.me()) && !self.permits().must_stop()
    }

    /// The cluster as a node without a quorum sees it: only this node. Resources being migrated here count as running
    /// here.
    pub(crate) fn alone(&self) -> Element {
        self.without_quorum(|_| false)
    }

    /// The same with further nodes.
    fn without_quorum(&self, is_included: impl Fn(&NodeName) -> bool) -> Element {
        let standing = |name: &NodeName| match name == self.me() || is_included(name) {
            true => Standing::Online,
            false => Standing::Offline,
        };
        let members = self.state.members.keys();
        let standings: Vec<_> = members.map(|n| (n.clone(), standing(n))).collect();
        let mut cib = self.assembled(&standings, None, false);
        let unseen = self.unseen().actions().into_iter();
        let arrives = unseen.filter(|by| by.operation == "stop");
        let found = arrives.map(|by| history::found(&by, self.me(), self.now.wall_s));
        document::tell_of(&mut cib, self.me(), found.collect());
        if self.permits().must_stop() && self.permits().yields_to_other_side() {
            return standing::without_fencing(shutting_down(cib));
        }
        if self.identity.is_remote() {
            // Its briefing has no fence device, and with fencing but no device the scheduler stops nothing.
            return standing::without_fencing(cib);
        }
        match self.access().runs_on_cut_off(self.me()) {
            true => access::past_failed_stops(cib),
            false => cib,
        }
    }
}
