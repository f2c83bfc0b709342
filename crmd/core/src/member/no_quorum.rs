//! Handles the loss of the quorum: the node follows `no-quorum-policy` on its own, within a limited time.
//!
//! It runs the scheduler on its own view (only this node, no quorum) and executes only its own stops and demotes. It
//! never starts anything.

use crate::{
    command::{Command, RunId, Severity},
    document::{self, Standing},
    history,
    ids::NodeName,
    member::Local,
    transition::{self, Transition, agent_action},
};
use cib::Element;
use scheduler::{
    Decision, NoQuorum,
    graph::{Action, ActionKind},
};
use std::collections::BTreeMap;

/// The state of acting without a quorum.
#[derive(Debug, Default)]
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
}

fn brings_up(action: &Action) -> bool {
    let up = transition::brings_up(&action.operation) || action.operation == "monitor";
    action.kind == ActionKind::Resource && up
}

impl Local {
    /// When a node without a lease starts to act on its own.
    fn isolated_from(&self) -> u64 {
        if self.own_life_ended() {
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
        let anew_ms = self.woke_ms.max(self.takeover.in_half_ms);
        let after_lease_ms = end_ms + self.quorum_grace_ms().max(lost_ms);
        after_lease_ms.max(anew_ms + self.settings.quorum_grace_ms.max(lost_ms))
    }

    pub(crate) fn isolated_deadline(&self) -> Option<u64> {
        let from_ms = self.isolated_from();
        (!self.isolated.active && from_ms > self.ms()).then_some(from_ms)
    }

    /// Whether any resource may be running here: according to the histories, because an operation is in progress, or
    /// because it was started or is being migrated here, and is not known to have stopped.
    pub(crate) fn may_run_here(&self) -> bool {
        !self.running().is_empty()
            || self.executor.is_changing()
            || !self.unseen().is_empty()
            || self.executor.may_arrive_late()
    }

    pub(crate) fn isolated_step(&mut self) {
        if self.has_lease() {
            if std::mem::take(&mut self.isolated).active {
                let text = format!("{} has a quorum again", self.me());
                self.log(Severity::Info, text);
            }
            self.settle_unseen_in_turn();
            return;
        }
        if self.own_life_ended() {
            self.end_with_life();
        }
        if self.ms() < self.isolated_from() || !self.may_run_here() || self.may_run_on() {
            return;
        }
        if !self.isolated.active {
            self.isolated.active = true;
            self.isolated.dirty = true;
            let policy = self.options.no_quorum;
            let text = format!(
                "{} has no quorum: following no-quorum-policy={policy}",
                self.me()
            );
            self.log(Severity::Error, text);
            self.executor.drop_queued("the node has no quorum");
        }
        // A host that is shutting down stops its services in any case.
        let goes_on = matches!(self.options.no_quorum, NoQuorum::Freeze | NoQuorum::Ignore);
        if goes_on && !self.is_leaving(self.me()) && !self.own_life_ended() {
            return;
        }
        if !std::mem::replace(&mut self.isolated.has_killed, true) {
            // Otherwise a slow start would hold up every stop.
            self.executor
                .end_starts(self.now, &self.state.cib, &mut self.out);
        }
        self.settle_unseen(|_, _| true);
        self.isolated_results();
        self.isolated_dispatch();
        self.isolated_decide();
    }

    /// Stops everything and exits, because the log declares this life over. Only a reboot brings the node back
    /// (safety.md, 24).
    fn end_with_life(&mut self) {
        // Like a host that is shutting down, whatever no-quorum-policy says.
        let since = self.now.wall_s.max(1).to_string();
        let stays = !self.may_run_here() && self.life_number_after_restore().is_some();
        if !self.is_leaving(self.me()) && !stays {
            self.own
                .set_attribute("shutdown", Some(since), &mut self.out);
        }
        if self.exiting || self.may_run_here() {
            return;
        }
        if let Some(number) = self.life_number_after_restore() {
            return self.renumber_life(number);
        }
        let text = format!(
            "{} was declared down although it was up; it has stopped all its resources: reboot this host to make it a \
             member again",
            self.me()
        );
        self.log(Severity::Error, text);
        self.exiting = true;
    }

    /// The number that this life should have, if the log knows another boot under its number or a later one: the state
    /// directory was restored from a backup. What has ended is that other boot (safety.md, 17).
    fn life_number_after_restore(&self) -> Option<u64> {
        let (member, own) = (self.state.members.get(self.me())?, &self.identity.life);
        let admitted = member.admitted.as_ref()?;
        let is_other = admitted.id != own.id && admitted.number >= own.number;
        (is_other && !member.is_active() && !self.gives_way())
            .then(|| member.ended.max(admitted.number) + 1)
    }

    fn renumber_life(&mut self, number: u64) {
        if std::mem::replace(&mut self.isolated.is_renumbered, true) {
            return;
        }
        let text = format!(
            "{} has booted from an old copy of its disk, and counts this boot as life {}: restarting in life {number}",
            self.me(),
            self.identity.life
        );
        self.log(Severity::Warning, text);
        self.out.push(Command::RenumberLife { number });
    }

    fn isolated_decide(&mut self) {
        // Actions that have not started never will, because they would start a resource.
        let transition = self.isolated.transition.as_ref();
        let over = transition.is_none_or(|t| t.under_way().next().is_none());
        if !self.isolated.dirty
            || self.isolated.run.is_some()
            || !over
            || self.executor.is_changing()
        {
            return;
        }
        let cib = self.alone();
        self.isolated.dirty = false;
        self.isolated.run = Some(self.schedule(cib));
    }

    /// The cluster as a node without a quorum sees it: only this node. Resources being migrated here count as running
    /// here.
    pub(crate) fn alone(&self) -> Element {
        let standing = |name: &NodeName| match name == self.me() {
            true => Standing::Online,
            false => Standing::Offline,
        };
        let members = self.state.members.keys();
        let standings: Vec<_> = members.map(|n| (n.clone(), standing(n))).collect();
        let mut cib = self.assembled(&standings, None, false);
        let unseen = self.unseen().into_iter();
        let arrives = unseen.filter(|by| by.operation == "stop");
        let found = arrives.map(|by| history::found(&by, self.me(), self.now.wall_s));
        document::tell_of(&mut cib, self.me(), found.collect());
        cib
    }

    /// Takes over a scheduler decision. Returns false if the run belongs to someone else.
    pub(crate) fn isolated_scheduled(&mut self, run: RunId, decision: &Decision) -> bool {
        if self.isolated.run.take_if(|r| *r == run).is_none() {
            return false;
        }
        self.isolated.count += 1;
        let id = self.isolated.count;
        self.isolated.transition = Some(Transition::new(id, decision.graph.clone()));
        self.isolated.begun.clear();
        true
    }

    fn isolated_dispatch(&mut self) {
        let me = self.me().clone();
        loop {
            let Some(mut transition) = self.isolated.transition.take() else {
                return;
            };
            let begun = transition.begin(&|action| !brings_up(action));
            let id = transition.id;
            self.isolated.transition = Some(transition);
            if begun.is_empty() {
                return;
            }
            for action in begun {
                self.isolated_begin(&me, id, &action);
            }
        }
    }

    /// Starts an action if it is this node's own stop or demote. Actions of other nodes are skipped: no other node can
    /// be asked.
    fn isolated_begin(&mut self, me: &NodeName, transition: u64, action: &Action) {
        let mine = action.kind == ActionKind::Resource
            && action.node.as_deref() == Some(&**me)
            && ["stop", "demote"].contains(&action.operation.as_str());
        let agent = agent_action(action).filter(|_| mine);
        let Some(agent) = agent else {
            if let Some(t) = &mut self.isolated.transition {
                t.complete(action.id);
            }
            return;
        };
        let key = format!(
            "{}:{transition}:0:isolated-{}-{}",
            action.id, self.identity.incarnation, self.woke_ms
        );
        self.isolated.begun.insert(key.clone(), action.id);
        self.log(
            Severity::Warning,
            format!("{} on {me}, without a quorum", action.key),
        );
        self.executor
            .run_own(self.now, agent, key, &mut self.own, &mut self.out);
    }

    /// Finds the results of started actions in this node's own history.
    fn isolated_results(&mut self) {
        let Some(transition) = &mut self.isolated.transition else {
            return;
        };
        let histories = self.own.status().resources.values();
        for entry in histories.flat_map(|h| h.children_named("lrm_rsc_op")) {
            let key = entry.attr("transition-key").unwrap_or_default();
            let (Some(id), Some(status)) = (self.isolated.begun.get(key), entry.attr("op-status"))
            else {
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

    pub(crate) fn isolated_moved(&mut self, node: &NodeName) {
        if *node == self.identity.node {
            self.isolated.dirty = true;
        }
    }
}
