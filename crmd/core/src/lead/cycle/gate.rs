//! Whether an action may begin once the graph allows it, and what it waits for otherwise.

use crate::{
    history,
    lead::{Lead, fencing::postponement::FencingPostponeReason},
    transition::{brings_up, is_fencing},
};
use cib::fencing::Action as Fence;
use protocol::{action::without_instance, ids::NodeName, standing::Standing};
use scheduler::graph::{Action, ActionKind};

/// Why an action does not begin.
#[derive(Clone, Copy, Debug)]
pub(super) enum Obstacle<'a> {
    /// This node cannot be fenced yet.
    Fencing(&'a str),
    /// It is not known what runs on this node, or it takes no orders.
    Node(&'a str),
    /// Some members have not answered this coordinator.
    Answers,
    /// A clean-up is erasing histories.
    CleanUp,
}

impl Lead<'_> {
    pub(in crate::lead) fn may_begin(&self, action: &Action) -> bool {
        self.obstacle(action).is_none()
    }

    pub(super) fn obstacle<'a>(&'a self, action: &'a Action) -> Option<Obstacle<'a>> {
        let node = action.node.as_deref().unwrap_or_default();
        if is_fencing(action) {
            return (!self.may_fence(action)).then_some(Obstacle::Fencing(node));
        }
        let machine = self.machine_behind(action);
        let needs_everybody = brings_up(&action.operation) || machine.is_some();
        if !self.c.queries.is_settled() && (needs_everybody || !self.has_heard_the_living()) {
            return Some(Obstacle::Answers);
        }
        if let Some(machine) = machine {
            let is_due = self.local.backoff.allows(self.local.facts.ms(), node);
            let may_end = is_due && self.is_known_to_be_stopped(machine);
            return (!may_end).then_some(Obstacle::Fencing(node));
        }
        let resource = action.resource.as_ref().map(|it| it.id.as_str());
        let stopped = resource.filter(|_| action.operation == "stop");
        if let Some(guest) = stopped.and_then(|machine| self.leaving_guest_in(machine)) {
            return Some(Obstacle::Node(guest));
        }
        if action.node.is_none() || !is_ordered(action) {
            return None;
        }
        // Alone in an erased history, its result would prevent the probe that records the resource's parameters.
        let recurs = action.operation == "monitor" && !action.key.ends_with("_0");
        if recurs && self.c.work.is_erasing() {
            return Some(Obstacle::CleanUp);
        }
        let name: NodeName = node.into();
        if matches!(&*action.operation, "delete" | "lrm_delete") && self.has_left(&name) {
            return None;
        }
        let facts = &self.local.facts;
        if let Some(resource) = resource.filter(|_| brings_up(&action.operation)) {
            if let Some(other) = self.c.doubts.doubted_on(facts, resource, Some(node)) {
                return Some(Obstacle::Node(other));
            }
            // What may run there already may have other parameters, and a start would bring up a second instance beside it.
            let may_run = action.operation == "start"
                && facts.unseen().may_run(&name, without_instance(resource));
            let is_written_off = self
                .c
                .unproven
                .are_resource_starts_blocked_on(&facts.state, &name);
            if may_run || is_written_off || self.c.proposals.is_let_go(&name) {
                return Some(Obstacle::Node(node));
            }
        }
        let member = facts.state.members.get(&name).zip(facts.identity_of(&name));
        let is_admitted = member.is_some_and(|(member, heard)| member.is_active_in(&heard.life));
        (!(is_admitted && self.is_ready(&name))).then_some(Obstacle::Node(node))
    }

    /// Whether every member has answered that is not lost. Nothing can run twice because of a stop, so stops need no more.
    pub(in crate::lead) fn has_heard_the_living(&self) -> bool {
        let facts = &self.local.facts;
        let is_lost = |node: &NodeName| facts.standing(node) == Standing::Unclean;
        self.c.queries.is_settled() || self.c.queries.unanswered(facts).iter().all(is_lost)
    }

    /// The machine whose stop stands for this action, if that is the fencing of a guest that may be running resources.
    pub(super) fn machine_behind<'a>(&'a self, action: &'a Action) -> Option<&'a str> {
        let is_implied = action.kind == ActionKind::Pseudo && action.operation == "stonith";
        let guest = action.node.as_deref().filter(|_| is_implied)?;
        let machine = self.local.facts.remotes().machine_of(guest);
        machine.filter(|_| self.local.facts.state.may_run_on(guest))
    }

    /// Whether a machine runs nowhere, not even on a node that has yet to report or to be fenced (safety.md, 47).
    fn is_known_to_be_stopped(&self, machine: &str) -> bool {
        let facts = &self.local.facts;
        let mut hosts = facts
            .state
            .full_members()
            .keys()
            .filter(|host| facts.state.may_run_on(host));
        let runs_on = |host: &NodeName| {
            let history = facts
                .status_of(host)
                .and_then(|status| status.resources.get(machine));
            let is_taken_for_off = !facts.options.fencing && facts.is_taken_for_stopped(host);
            !is_taken_for_off
                && history
                    .is_some_and(|h| scheduler::history::is_running(h) || history::is_pending(h))
        };
        // A machine never runs on a remote node. A lost guest is suspected of everything, even of its own machine.
        let is_host = |node: &str| !facts.state.is_remote(node);
        !hosts.any(runs_on)
            && self
                .c
                .doubts
                .doubted_among(facts, machine, is_host)
                .is_none()
    }

    pub(super) fn has_left(&self, node: &NodeName) -> bool {
        self.local
            .facts
            .state
            .members
            .get(node)
            .is_some_and(|m| m.left)
    }

    fn may_fence(&self, action: &Action) -> bool {
        let ms = self.local.facts.ms();
        let Some(target) = action.node.as_deref() else {
            return false;
        };

        // No device is needed for a node that is known to be off.
        let is_held = self
            .local
            .facts
            .pauses()
            .is_paused(target, Fence::of(action.fencing()))
            && self
                .local
                .facts
                .proofs()
                .known_off(&target.into())
                .is_none();
        let is_booting = self
            .local
            .boots
            .left_ms(&self.local.facts.proofs(), &target.into())
            > 0
            || self.local.is_late(&target.into());
        let is_due = self.local.backoff.allows(ms, target) && self.c.mass_loss.until_ms() <= ms;
        let is_postponed = || {
            Fence::of(action.fencing()).fences()
                && FencingPostponeReason::of(&target.into(), self.local, &self.c.fencing).is_some()
        };
        is_due && !is_held && !is_booting && !is_postponed()
    }
}

/// Whether an action needs an order to its node.
fn is_ordered(action: &Action) -> bool {
    let ordered = ["delete", "lrm_delete", "cancel", "clear_failcount"];
    action.kind == ActionKind::Resource || ordered.contains(&action.operation.as_str())
}
