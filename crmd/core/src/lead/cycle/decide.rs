//! Decides when to run the scheduler, and takes over its decision.
//!
//! Whatever makes the last decision out of date, such as a lost member (`event`), marks the coordinator dirty. `decide` then
//! hands the document to the scheduler, whatever is in progress. `scheduled` receives the transition graph, and `dispatch` carries out
//! the part of it that does not depend on unfinished work.

use super::unfinished;
use crate::{
    attributes::Attribute,
    broken::{self, Breakage, Omission},
    command::{Command, Progress, RunId, Series, Severity},
    document, history,
    lead::{Lead, holds},
    member::cycle::remotes,
    membership::Event,
};
use cib::{Element, options::cluster};
use protocol::{
    ids::NodeName,
    standing::{self, Standing},
};
use scheduler::{Decision, News, graph::Action};

impl Lead<'_> {
    /// Whether the last decision is up to date and carried out.
    pub(in crate::lead) fn rests(&self) -> bool {
        self.c.queries.is_settled() && self.c.planner.rests()
    }

    /// Handles a member coming or going. `dirty` aborts the running transition and asks for a new decision.
    pub(crate) fn event(&mut self, event: &Event) {
        match event {
            Event::Up(node) => {
                self.ask_newcomer(node);
                self.node_changed(node, "is up");
            }
            Event::NewIncarnation(node) => {
                self.fail_orders_to(node, "its daemon has restarted");
                self.ask_newcomer(node);
                self.node_changed(node, "has restarted its daemon");
            }
            Event::NewLife(node) => {
                self.fail_orders_to(node, "its host has rebooted");
                self.ask_newcomer(node);
                self.node_changed(node, "has rebooted");
            }
            Event::DaemonDown(_) => {}
            Event::Lost(node) => {
                self.c.queries.forget(node);
                self.c.admissions.forget(node);
                self.fail_orders_to(node, "it is lost");
                self.c
                    .mass_loss
                    .note_loss(&self.local.facts, &mut self.local.out);
                self.c.dirty(&format!("{node} is gone"));
            }
        }
    }

    /// Something changed on a node: recalculate. A node that is not admitted yet does not interrupt a promotion,
    /// because no decision involves it.
    pub(in crate::lead) fn node_changed(&mut self, node: &NodeName, what: &str) {
        if self.counts_changes_of(node) {
            self.c.dirty(&format!("{node} {what}"));
        }
    }

    /// The same for news that may concern only some resources.
    pub(super) fn news_of(&mut self, node: &NodeName, news: News, what: &str) {
        if self.counts_changes_of(node) {
            self.c.planner.note_news(news, &format!("{node} {what}"));
        }
    }

    fn counts_changes_of(&self, node: &NodeName) -> bool {
        !(self.c.planner.promotes() && self.local.facts.standing(node) == Standing::Joining)
    }

    /// Notes when every member has answered for the first time in this term. Until then, nothing is started. A lost remote or
    /// guest node is not waited for: the doubts hold up what it may be running. A guest's fencing even needs operations.
    pub(in crate::lead) fn settle(&mut self) {
        if self.c.queries.is_settled() {
            return;
        }
        let facts = &self.local.facts;
        let open = self.c.queries.unanswered(facts);
        self.c.doubts.doubt_the_silent(facts, &open);
        let is_lost_remote = |node: &NodeName| {
            facts.state.is_remote(node) && facts.standing(node) == Standing::Unclean
        };
        if open.iter().all(is_lost_remote) {
            self.c.queries.settle();
            self.c.planner.review(facts.ms());
            self.c.doubts.doubt_the_lost(facts);
        }
    }

    /// Marks the last decision as out of date if time has made it so.
    pub(in crate::lead) fn expire_decision(&mut self) {
        self.c.planner.recheck(self.local.facts.now.wall_s);
        self.c.planner.overtake_slow_actions(self.local.facts.ms());
        if self.c.announcements.take_untold(&self.local.facts) {
            self.c
                .dirty("a node has stopped or demoted an instance without a quorum");
        }
        if self
            .c
            .unproven
            .take_for_stopped(&self.local.facts, &mut self.local.out)
        {
            self.c
                .dirty("a lost node must have stopped by now (unproven)");
        }
    }

    /// Runs the scheduler when the last decision is out of date, or when work has ended that it could not plan beyond.
    pub(in crate::lead) fn decide(&mut self) {
        let (ms, gate) = (self.local.facts.ms(), &|a: &Action| self.may_begin(a));
        let reason = self.c.planner.reason_to_decide(ms, gate);
        let Some(reason) = reason.filter(|_| self.may_decide()).map(str::to_owned) else {
            return;
        };
        self.expire_constraints();
        let me = self.local.facts.me().clone();
        let names: Vec<NodeName> = self.local.facts.state.members.keys().cloned().collect();
        let standings: Vec<(NodeName, Standing)> = names
            .iter()
            .map(|n| (n.clone(), self.c.admissions.standing(&self.local.facts, n)))
            .collect();
        let dc = self.local.facts.node_id(&me);
        let is_quorate = !self.c.full_stop.anticipates_loss(&self.local.facts);
        let mut cib = self
            .local
            .facts
            .assembled(&standings, Some(&dc), is_quorate);
        self.revoke_expired_tickets(&mut cib);
        self.c.vanished.ban(&mut cib);
        self.c.admissions.stand_by(&mut cib);
        self.c.locks.mark(&mut cib);
        self.c.unrecorded.mark(&mut cib);
        let cib = document::before_the_end_of_what_is_under_way(cib);
        let is_futile = self.local.facts.roster().is_last()
            || self
                .local
                .facts
                .fence_loops()
                .all_loop(&self.local.facts.roster(), &standings);
        let is_needed = standing::has_unfencing(&cib)
            || remotes::any_is_unaccounted(self.local.facts.remotes());
        let mut cib = match is_futile && !is_needed {
            true => standing::without_fencing(cib),
            false => cib,
        };
        let stranded = self.c.planner.stranded(&|action| self.may_begin(action));
        self.c.planner.hand_over(&stranded);
        self.settle_announcements();
        let (foreign, load) = self.foreign_operations();
        let mut unfinished = self.unfinished(foreign);
        let are_kin = |one: &str, other: &str| self.c.planner.are_kin(one, other);
        let stopping = unfinished::mark_stopping_replicas(&self.local.facts, &mut cib);
        let owed = self
            .c
            .announcements
            .mark(&mut cib, &unfinished, &stopping, are_kin);
        unfinished.extend(owed);
        if broken::omits(Omission::RelatedDoNotWait) {
            unfinished.retain(|it| !["start", "notify"].contains(&&*it.work.operation));
        }
        if broken::omits(Omission::InstancesWaitTogether) {
            unfinished.extend(unfinished::on_no_node(&unfinished));
        }
        let id = self.local.schedule(cib);
        self.c.planner.begin_run(id, unfinished, load);
        self.log(Severity::Debug, format!("deciding: {reason}"));
    }

    fn may_decide(&self) -> bool {
        let is_busy = || !self.c.orders.numbers(|sent| sent.step.is_some()).is_empty();
        if self.life_is_open() || broken::omits(Omission::UnrelatedWait) && is_busy() {
            return false;
        }
        if holds::are_lacking(self.local) {
            return false;
        }
        if !self.listed_witnesses().is_empty() || !self.unlisted_members().is_empty() {
            return false;
        }
        let open = self.c.queries.unanswered(&self.local.facts);
        if self.c.queries.is_settled() {
            // A member that is back must report what it runs before anything is decided from its old status.
            let waits = !broken::is(Breakage::DecideWithoutAnswer);
            return !(waits && open.iter().any(|n| self.local.facts.membership.is_up(n)));
        }
        open.iter()
            .any(|n| self.local.facts.standing(n) == Standing::Unclean)
    }

    /// Whether an active member is heard in a newer life while its older one has not been declared over yet.
    fn life_is_open(&self) -> bool {
        self.local.facts.state.members.iter().any(|(name, m)| {
            let (Some(identity), Some(old)) = (self.local.facts.identity_of(name), &m.admitted)
            else {
                return false;
            };
            m.is_active() && self.local.facts.is_present(name) && identity.life.number > old.number
        })
    }

    fn settle_announcements(&mut self) {
        let (planner, orders) = (&self.c.planner, &self.c.orders);
        self.c.announcements.settle(|| {
            let open = planner.open_notifications().map(|it| &it.attributes);
            open.chain(orders.unacknowledged().map(|it| &it.parameters))
        });
    }

    /// Tells the members which notifications are owed, because the next coordinator must send them.
    pub(in crate::lead) fn tell_unannounced(&mut self) {
        self.settle_announcements();
        let owed = self.c.announcements.published();
        self.local.publish(Attribute::Unannounced(owed));
    }

    /// Takes over a decision of the scheduler.
    pub(crate) fn scheduled(&mut self, run: RunId, decision: Decision) {
        let node_limit = match usize::try_from(self.local.facts.options.node_action_limit) {
            Ok(limit) if limit > 0 => limit,
            _ => self.local.facts.settings.node_action_limit,
        };
        let recheck_s = (self.local.facts.options.recheck_ms / 1_000).max(1);
        let latest_s = (self.local.facts.options.recheck_ms > 0)
            .then_some(self.local.facts.now.wall_s + recheck_s);

        let kept = match decision.fencing.is_empty() {
            true => cluster::PE_INPUT_SERIES_MAX,
            false => cluster::PE_WARN_SERIES_MAX,
        };

        let actions = decision.graph.synapses.iter().flat_map(|s| &s.actions);
        let last_foreseen =
            Vec::from_iter(actions.filter(|a| self.calls_for_more(a)).map(|a| a.id));
        let fenced = Vec::from_iter(decision.fencing.keys().cloned());
        let Some((transition, actions)) = self.c.planner.accept(run, decision, latest_s) else {
            return;
        };
        let id = transition.id;
        transition.node_limit = node_limit;
        transition.call_for_more_after(last_foreseen);
        self.c.notified.keep_planned(transition.graph());
        let is_to_be_fenced = |node: &str| fenced.iter().any(|it| it == node);
        self.c
            .announcements
            .planned(transition.graph(), is_to_be_fenced);
        if self.c.planner.has_former_ties() {
            self.c.waits_due_ms = Some(0);
        }
        self.c
            .unproven
            .tell_unfenceable(&self.local.facts, &self.c.planner, &mut self.local.out);
        if actions > 0 {
            self.local.counters.transitions += 1;
            self.local.counters.steps += actions as u64;
            let text = format!("transition {id} in term {}: {actions} actions", self.term);
            self.log(Severity::Info, text);
            let begins = Progress::Begins {
                transition: id,
                run,
                series: Series::bounded_by(&kept, self.local.facts.options.values()),
            };
            self.local.out.push(Command::Transition(begins));
        }
    }

    /// Whether the scheduler may have more to say once this action is complete, although nothing new has happened.
    fn calls_for_more(&self, action: &Action) -> bool {
        let Some(history) = self.history_for(action) else {
            return false;
        };
        // Only after the recovery does it say when a failure expires.
        let has_failed = || history.children().any(history::is_last_failure);
        // A resource that has migrated stays with its target until it is stopped on the source.
        let has_migrated = || {
            let entries = history.children();
            let changes = entries.filter(|it| it.attr("operation") != Some("monitor"));
            let last = changes.max_by_key(|it| it.attr("call-id").and_then(cib::value::integer));
            last.is_some_and(|it| it.attr("operation") == Some("migrate_to"))
        };
        match &*action.operation {
            // A resource that has waited for its node (`shutdown-lock`) may belong elsewhere by now.
            "start" => history.attr(history::LOCKED).is_some(),
            "stop" => has_failed() || has_migrated(),
            "demote" => has_failed(),
            _ => false,
        }
    }

    /// The history of an action's resource on its node.
    fn history_for(&self, action: &Action) -> Option<&Element> {
        let status = self.local.facts.status_of(action.node.as_deref()?)?;
        status.resources.get(&action.resource.as_ref()?.id)
    }

    /// Reports once that a transition has ended.
    pub(in crate::lead) fn report_ends_of_transitions(&mut self) {
        let stranded = self.c.planner.stranded(&|action| self.may_begin(action));
        let outcomes = self.c.planner.outcomes(&stranded);
        let commands = outcomes.into_iter().map(Command::Transition);
        self.local.out.extend(commands);
    }
}
