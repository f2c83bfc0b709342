//! Connects the parts of a member. A part only reads the facts; what it returns is written here.

mod cycle;
mod fencing;
mod peers;
mod promotions;
mod requests;
mod sides;
mod view_change;

use crate::{
    attributes::Attribute,
    command::{Command, RunId, Severity},
    entry::Entry,
    host::HostEvent,
    member::{
        Local, Restraint,
        findings::Finding,
        reports::{concerns, copies},
        view_change::{
            spared::surely_unmanaged,
            split_brain::{self, OwnClaim, Rival},
        },
    },
    membership::Membership,
    message::Beat,
    status::Others,
};
use protocol::{
    action::{AgentAction, without_instance},
    electorate::WithoutQuorum,
    ids::{Life, NodeName},
};
use scheduler::Decision;

/// A step of the wall clock of this size is logged.
const NOTABLE_S: i64 = 10;

impl Local {
    /// Passes a change on this host to the part that it concerns.
    pub(crate) fn notice(&mut self, event: HostEvent) {
        match event {
            HostEvent::UnitEnded { resource } | HostEvent::ProcessEnded(resource) => {
                let now_ms = self.facts.ms();
                self.facts.executor.unit_ended(now_ms, &resource);
            }
            HostEvent::Carriers {
                missing,
                has_cluster_link,
            } => self.carriers_changed(missing, has_cluster_link),
            HostEvent::AddressesRemoved(addresses) => {
                let now_ms = self.facts.ms();
                self.facts.executor.addresses_removed(now_ms, &addresses);
            }
        }
    }

    /// Acts on the signs of a rival cluster in a heartbeat.
    pub(crate) fn hears_leader(&mut self, from: &NodeName, beat: &Beat, ended_life: u64) {
        self.facts.split_brain.accepted_by(from);
        if !split_brain::claims_lead(from, beat) {
            return;
        }
        let facts = &self.facts;
        let own = OwnClaim {
            term: facts.executor.term(),
            may_coordinate: facts.may_coordinate(),
            doubts_own_log: facts.permits().has(Restraint::DoubtsOwnLog),
            down_by_word_only: facts.permits().down_by_word_only(),
        };
        let is_replaced = self
            .greetings
            .is_replaced(facts.peer_address_context(), from);
        let ended_life = if is_replaced { 0 } else { ended_life };
        match facts
            .split_brain
            .rival(&facts.quorum(), &own, from, beat, ended_life)
        {
            Some(Rival::Prevails(why)) => self.give_way(&why),
            Some(Rival::Yields) => {
                let me = &self.facts.identity.node;
                self.facts.split_brain.warn_of(me, from, &mut self.out);
            }
            None => {}
        }
    }

    /// Listens to a restored machine, unless its former life may run something and this node can still have that fenced.
    pub(crate) fn hears_boot(&mut self, from: &NodeName, beat: &Beat, ended_life: u64) {
        let ms = self.facts.ms();
        if !self.facts.membership.note_boot(ms, from, beat) || beat.stamp.life.number <= ended_life
        {
            return;
        }
        let former = self
            .facts
            .identity_of(from)
            .zip(self.facts.state.members.get(from));
        let may_run = former.is_some_and(|(former, member)| member.is_active_in(&former.life));
        if !may_run || !self.facts.has_lease() && self.facts.half().is_none() {
            self.facts.membership.forget_life(ms, from);
            // It may repeat the number of a life that a device has ended, which must not count against that device.
            let claims = self.facts.proofs().open_claims();
            if claims.iter().any(|claim| claim.target == *from) {
                self.facts.evidence.close_claim(from);
            }
        }
    }

    /// Gives way to another cluster of this name.
    pub(crate) fn give_way(&mut self, why: &str) {
        let me = &self.facts.identity.node;
        self.facts.split_brain.give_way(me, why, &mut self.out);
    }

    /// Distrusts this node's log because it has diverged from the cluster's.
    pub(crate) fn distrust(&mut self) {
        self.facts.split_brain.set_distrust(true);
        self.facts.state.quarantined = Some(crate::state::DIVERGED.to_owned());
    }

    /// Trusts the log again: the complete state of the other cluster has arrived, or an operator chose to keep this
    /// node's.
    pub(crate) fn trust(&mut self) {
        if !self.facts.split_brain.set_distrust(false) {
            return;
        }
        self.out.push(Command::TrustLog);
        // The old log declared nodes down that are up, so their messages were ignored.
        let (me, settings) = (self.facts.me().clone(), self.facts.settings.clone());
        self.facts.others = Others::default();
        self.facts.membership = Membership::new(me, settings, self.facts.ms());
    }

    /// Handles a member that refuses this node because it was removed from the cluster there.
    pub(crate) fn disowned(&mut self, by: &NodeName) {
        if self.facts.split_brain.refused_by(by)
            && self.facts.quorum().votes_alone()
            && self.facts.permits().has(Restraint::Refused)
            && !self.facts.permits().yields_to_other_side()
        {
            let me = self.facts.me();
            let text = format!(
                "{by} has removed {me} from its cluster; {me} is now the only voter in its own and starts nothing, \
                 because its resources may run there: run 'systole cluster leave' here and rejoin, or to drop {by}: \
                 systole cluster takeover"
            );
            self.out.log(Severity::Error, text);
        }
    }

    /// Handles the admission of a life, unless the log has refused it.
    pub(crate) fn admitted(&mut self, node: &NodeName, life: &Life) {
        let member = self.facts.state.members.get(node);
        if member.is_some_and(|m| m.is_active_in(life)) {
            // The end of an earlier life, which may just have been read in the log, says nothing about this one.
            self.facts.membership.expect_anew(self.facts.ms(), node);
        }
        self.startup
            .note_admission(self.facts.roster(), &self.facts.raft, node, life);
        self.rehearse_if_affected();
    }

    /// Notes that a node's lives up to this number are over. Returns whether that includes its current one; of a node
    /// that was never heard, only the log knows which that is.
    pub(crate) fn end_lives(&mut self, node: &NodeName, ended: u64) -> bool {
        let is_active = self
            .facts
            .state
            .members
            .get(node)
            .is_some_and(|m| m.is_active());
        let is_unheard = self.facts.identity_of(node).is_none();
        !(is_active && is_unheard) && self.facts.membership.end_life(node, ended)
    }

    /// Gives absent members their full grace if this node becomes the coordinator while it starts: a host that refused
    /// a probe a moment ago may be about to start its daemons.
    pub(crate) fn wait_for_late_nodes(&mut self) {
        if self.facts.roster().is_admitted()
            && !self.startup.was_just_admitted(self.facts.timeouts())
        {
            return;
        }
        let members = self.facts.state.members.iter();
        let late = members
            .filter(|(name, m)| m.is_active() && self.facts.proofs().known_off(name).is_none());
        for node in late.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.facts.membership.expect_anew(self.facts.ms(), &node);
        }
    }

    /// Follows `no-quorum-policy` while this node has no quorum.
    pub(crate) fn isolated_step(&mut self) {
        if let Some(number) = self.facts.next_life_after_restore() {
            let (facts, out) = (&self.facts, &mut self.out);
            return self.isolated.renumber_life(facts, number, out);
        }
        let (ms, has_lease) = (self.facts.ms(), self.facts.has_lease());
        let patience_ms = self.facts.timeouts().answer_timeout_ms();
        if self.untold.is_read(ms, has_lease, patience_ms) {
            self.publish(Attribute::Untold(Vec::new()));
        }
        if has_lease {
            self.isolated.end(&self.facts, &mut self.out);
            self.settle_unseen(self.probes.due(self.facts.unseen()));
            return;
        }
        if self.facts.permits().has(Restraint::LifeEnded) {
            self.end_with_life();
        }
        if self.facts.ms() < self.facts.isolated_from_ms(&self.view_change.takeover)
            || !self.facts.may_run_here()
            || self.facts.may_run_on()
        {
            return;
        }
        if self.isolated.activate(&self.facts, &mut self.out) {
            self.facts.executor.drop_queued("the node has no quorum");
        }

        if self.facts.runs_on_by_policy() {
            return;
        }
        if self.isolated.begin_stopping() {
            // Otherwise a slow start would hold up every stop.
            let (facts, out) = (&mut self.facts, &mut self.out);
            facts.executor.end_starts(facts.now, &facts.state.cib, out);
        }
        self.settle_unseen(self.facts.unseen().probes(|_| true));
        self.isolated.take_results(&self.facts);
        for stop in self.isolated.dispatch(&self.facts) {
            let text = format!("{} on {}, without a quorum", stop.name, self.facts.me());
            self.out.log(Severity::Warning, text);
            let own = self.facts.own.status().published();
            if let Some(untold) = super::Untold::with(own, self.facts.me(), &stop.agent) {
                self.publish(untold);
            }
            self.run_own(stop.agent, stop.transition_key);
        }
        if self.isolated.needs_decision(&self.facts) {
            let cib = self.isolated.next_document(&self.facts);
            let run = self.schedule(cib);
            self.isolated.awaits(run);
        }
    }

    /// Stops everything and exits, because the log declares this life over. Only a new life brings the node back
    /// (safety.md, 24).
    fn end_with_life(&mut self) {
        // Like a host that is shutting down, whatever no-quorum-policy says.
        let since = self.facts.now.wall_s.max(1).to_string();
        let stays = !self.facts.may_run_here() && self.facts.next_life_number().is_some();
        if !self.facts.is_leaving(self.facts.me()) && !stays {
            self.set_attribute("shutdown", Some(since));
        }
        if self.facts.exiting
            || self.facts.may_run_here()
            || super::lockspaces::are_open(&self.facts)
        {
            return;
        }
        if let Some(number) = self
            .facts
            .next_life_number()
            .filter(|_| self.leavers.is_empty())
        {
            self.set_attribute("shutdown", None);
            let (facts, out) = (&self.facts, &mut self.out);
            return self.isolated.renumber_life(facts, number, out);
        }
        let text = format!(
            "{} was declared down although it was up; it has stopped all its resources: reboot this host to make it a \
             member again",
            self.facts.me()
        );
        self.out.log(Severity::Error, text);
        self.facts.exiting = true;
    }

    /// Has the forecast calculated anew.
    pub(crate) fn rehearse_soon(&mut self) {
        if self.forecast.outdated(&self.facts) {
            self.publish(Attribute::WithoutQuorum(Some(WithoutQuorum::RunsOn)));
        }
    }

    /// The same after a change of the members or voters. Most members of a large cluster are not affected, and each would
    /// send two changes of its status to all others.
    pub(crate) fn rehearse_if_affected(&mut self) {
        if !self.forecast.still_applies(&self.facts) {
            self.rehearse_soon();
        }
    }

    pub(crate) fn forecast_no_quorum(&mut self) {
        if !self.forecast.take_due(&self.facts) {
            return;
        }
        if !self.facts.may_run_here() {
            self.publish(Attribute::WithoutQuorum(None));
            self.publish(Attribute::Importance(0));
            return;
        }
        let run = self.schedule(self.facts.alone());
        self.forecast.awaits(run);
    }

    /// Tells the executor what the configuration plainly leaves to people. The next forecast says so too, but a refresh may come sooner.
    pub(crate) fn leave_alone_at_once(&mut self) {
        let facts = &self.facts;
        let ids = surely_unmanaged(&facts.state.cib, &facts.options, facts.me());
        let running = facts.own.status().resources.running();
        let unmanaged = running.filter(|name| ids.contains(without_instance(name)));
        let unmanaged = Vec::from_iter(unmanaged.map(str::to_owned));
        self.facts.executor.left_alone.extend(unmanaged);
    }

    /// Takes over a scheduler decision. Returns false if the run belongs to someone else.
    pub(crate) fn rehearsed(&mut self, run: RunId, decision: &Decision) -> bool {
        if !self.forecast.take_run(run) {
            return false;
        }
        let limits = self.facts.stop_limits_ms(decision);
        self.facts.executor.stop_limits_ms.extend(limits);
        let importance = decision.importance.get(&**self.facts.me());
        self.publish(Attribute::Importance(importance.copied().unwrap_or(0)));
        let left_alone = decision.left_alone.iter();
        let here = left_alone.filter(|(node, _)| **node == **self.facts.me());
        self.facts.executor.left_alone = here.map(|(_, name)| name.clone()).collect();
        match self.forecast.is_current() {
            true => self.facts.executor.knows_left_alone = true,
            false => self.leave_alone_at_once(),
        }
        let answer = self.facts.promise_without_quorum(decision);
        self.publish(Attribute::WithoutQuorum(Some(answer)));
        true
    }

    /// Probes lost hosts: it must be known whether they still answer before their resources run elsewhere.
    pub(crate) fn ask_lost_hosts(&mut self) {
        let ms = self.facts.ms();
        for name in self.facts.unfenced() {
            if self.facts.is_host_in_doubt(&name) {
                self.facts.membership.ask_host(ms, &name, &mut self.out);
            }
        }
    }

    /// Hands the leadership to any other voter that is up, unless none of them is better off.
    pub(crate) fn hand_over_in_quarantine(&mut self) {
        if self.quarantine.may_repair(self.facts.quarantine_context()) {
            return;
        }
        let mut others = self.facts.quorum().voter_names();
        others.retain(|n| self.facts.membership.is_up(n));
        let (facts, out) = (&self.facts, &mut self.out);
        let why = "its copy of the configuration is not trusted";
        self.handed_over.ask(facts.roster(), &others, why, out);
    }

    /// Reports operations that have ended on this node.
    pub(crate) fn alert_operations(&mut self) {
        for event in self.facts.executor.take_events() {
            self.alerts.alert(&self.facts, &event, &mut self.out);
        }
    }

    /// Looks for concerns if that is due; `of_cluster` finds the coordinator's.
    pub(crate) fn concerns_step(&mut self, of_cluster: impl FnOnce(&Self) -> Vec<Finding>) {
        if !self.concerns.take_due(&self.facts) {
            return;
        }
        if self.facts.identity.is_remote() {
            // The members report what concerns the cluster.
            let mut found = Vec::from_iter(concerns::troubles_of_host(&self.facts, &self.watchdog));
            found.extend(copies::concerns(
                self.facts.me(),
                &self.facts.own.status().attributes,
            ));
            let (facts, out) = (&self.facts, &mut self.out);
            let lasting = self.concerns.update(facts, found, &mut self.alerts, out);
            return self.publish(Attribute::Concerns(lasting));
        }
        if self.concerns.take_committed_due(&self.facts) {
            self.publish(Attribute::Committed(self.facts.state.applied));
        }
        let (mut found, alone) = (of_cluster(self), self.alone_state());
        let seen = self.facts.for_regroup();
        let successor = self.facts.successors.concern(&seen.quorum, seen.state);
        let obstacle = self
            .view_change
            .regroup
            .obstacle(&seen, &self.facts.boot_guard);
        // A group says best what it waits for, and a pair has none.
        let reason = match self.facts.state.full_members().len() {
            2 => successor.or(obstacle),
            _ => obstacle.or(successor),
        };
        let (sides, of_sides) = (&self.facts.sides, self.facts.for_sides());
        let is_read = self.facts.raft.has_started();
        let may_run = self.facts.may_run_here();
        let reason = sides
            .reason(&of_sides, may_run)
            .filter(|_| is_read)
            .or(reason);
        found.extend(reason.or_else(|| concerns::lack_of_quorum(&self.facts, alone)));
        if self.facts.leads.is_some() && !sides.gives_way(&of_sides) {
            found.extend(sides.concerns(&of_sides));
        }
        found.extend(
            self.view_change
                .regroup
                .reconciler
                .concerns(self.facts.me()),
        );
        found.extend(concerns::pending_in_half(&self.facts, alone));
        found.extend(self.waiting_moved_disks());
        found.extend(super::reports::blocked_locks::concerns(&self.facts));
        found.extend(
            self.concerns
                .lack_of_progress(&self.facts, self.out.awaited()),
        );
        found.extend(concerns::troubles_of_host(&self.facts, &self.watchdog));
        // Any node shows what the log blames while no coordinator can.
        let leads = self.facts.leads.is_some();
        let with_logged = leads || !self.facts.has_lease();
        found.extend(self.wiring.concerns(&self.facts.for_wiring(), with_logged));
        if leads {
            found.extend(self.facts.access().lack_of_access());
            found.extend(self.facts.sbd().lack_of_sbd());
            found.extend(self.late_members());
        }
        found.extend(copies::concerns(
            self.facts.me(),
            &self.facts.own.status().attributes,
        ));
        found.extend(
            self.greetings
                .waiting_addresses(self.facts.peer_address_context()),
        );
        let (facts, out) = (&self.facts, &mut self.out);
        let lasting = self.concerns.update(facts, found, &mut self.alerts, out);
        self.publish(Attribute::Concerns(lasting));
    }

    /// Tells the coordinator which notifications of its predecessors have not ended here.
    pub(crate) fn tell_notifications(&mut self) {
        let notifications = self.facts.executor.inherited_notifications();
        self.publish(Attribute::Notifying(notifications));
    }

    /// Tells the other nodes what may run here without a history.
    pub(crate) fn tell_unseen(&mut self) {
        self.tell_arrivals();
        let has_seen_all = self.facts.executor.has_seen_all(&self.facts.own);
        let names = self.probes.update(self.facts.unseen(), has_seen_all);
        self.publish(Attribute::Unseen(names));
    }

    /// Gives up a resource whose history an operator has just erased, if it is deleted and the cluster is told not to
    /// stop it. It may run on under another name, and would be stopped under the old one once that is allowed again.
    pub(crate) fn refreshed(&mut self, resource: &str) {
        if !self.facts.names().is_configured(resource) && self.facts.unseen().leaves_deleted_alone()
        {
            let (facts, out) = (&mut self.facts, &mut self.out);
            facts.executor.give_up(resource, &facts.own, out);
        }
    }

    fn settle_unseen(&mut self, probes: Vec<AgentAction>) {
        for action in probes {
            let text = format!(
                "{} may be running here but has no history: probing for it",
                action.resource
            );
            self.out.log(Severity::Warning, text);
            let key = format!("0:0:7:isolated-{}-unseen", self.facts.identity.incarnation);
            self.run_own(action, key);
        }
    }

    /// Runs an action that no coordinator has ordered.
    fn run_own(&mut self, action: AgentAction, key: String) {
        let (facts, out) = (&mut self.facts, &mut self.out);
        let own = &mut facts.own;
        facts.executor.run_own(facts.now, action, key, own, out);
    }

    /// Follows the wall clock if it was set since the last input. Returns whether it was.
    pub(crate) fn notice_step(&mut self) -> bool {
        let facts = &mut self.facts;
        let Some(by_s) = facts.clocks.follow_step(facts.now, &facts.state) else {
            return false;
        };
        self.tell_clock();
        if by_s.saturating_abs() >= NOTABLE_S {
            let text = format!(
                "{}: the wall clock jumped by {by_s:+} s: check time synchronisation; only what the configuration \
                 gives a date for is affected, such as rules and the lifetime of a move",
                self.facts.me()
            );
            self.out.log(Severity::Warning, text);
        }
        true
    }

    pub(crate) fn tell_clock(&mut self) {
        if !self.facts.exiting {
            self.facts.clocks.tell(&mut self.facts.own, &mut self.out);
        }
    }

    /// Notes by which clock an entry is dated. Call it before the entry is applied.
    pub(crate) fn date(&mut self, entry: &Entry) {
        if let Some((dated, by_s)) = self.facts.dates().dated_by(entry) {
            self.facts.clocks.correct(&self.facts.state, dated, by_s);
        }
    }

    pub(crate) fn note_catching_up(&mut self) {
        let (is_quorate, leads) = (self.facts.has_lease(), self.facts.leads.is_some());
        self.facts
            .clocks
            .catch_up(self.facts.ms(), is_quorate, leads);
    }
}
