//! What every member does, whether it coordinates or not: monitor the other members, obey the coordinator, run agents,
//! and act on its own when it has no quorum.

pub(crate) mod cycle;
mod facts;
pub(crate) mod fencing;
pub(crate) mod findings;
#[cfg(test)]
mod fixture;
pub(crate) mod holds;
mod identity;
pub(crate) mod isolation;
pub(crate) mod lockspaces;
pub(crate) mod log;
mod outbox;
pub(crate) mod peers;
mod quarantine;
pub(crate) mod quorum;
pub(crate) mod reports;
pub(crate) mod requests;
pub(crate) mod status;
mod steps;
pub(crate) mod view_change;

use crate::{
    attributes::Attribute,
    command::{Command, RunId, Severity},
    invariant::Checked,
    journal::JournalRecord,
    message::{Message, NodeStatus, Order, OrderKind},
    status::StatusUpdate,
};
use cib::Element;
use cycle::{free_addresses::FreeAddresses, showing::Showing, unseen::ProbeTimer};
use fencing::{
    backoff::Backoff, boots::Boots, delays::Delays, fence_times::Stopwatch, late_boots::LateBoots,
    lost_access::LostAccess, own_orders::OwnOrders, power::Power, reboots::PowerOns,
    watchdog::Watchdog, wiring::Wiring,
};
use isolation::{no_quorum::Isolated, recovery_without_fencing::NoQuorumForecast, untold::Untold};
use peers::{
    addresses::Greetings,
    hand_over::HandOver,
    leaving::LeaveRequests,
    membership::{Event, Reach},
    moved_disks::MovedDisks,
    starting::Startup,
};
use protocol::{
    devices::Devices,
    ids::{Life, NodeName, Now, Term},
    settings::Settings,
    view::MemberView,
};
use quarantine::Quarantine;
use reports::{alerts::Alerts, concerns::Concerns, metrics::Counters};
use requests::{Requests, dampening::Dampened};
use scheduler::Options;
use std::collections::BTreeMap;
use view_change::decide::ViewChange;

pub(crate) use facts::{Facts, permits::Restraint};
pub use identity::Identity;
pub(crate) use outbox::Outbox;

/// Number of records after which the journal is rewritten.
const JOURNAL_RECORDS: usize = 5_000;

/// This node as a member of the cluster: the facts, the parts that act on them, and their outbox. It passes what one
/// part returns to the next.
#[derive(Clone, Debug)]
pub(crate) struct Local {
    pub(crate) facts: Facts,
    pub(crate) requests: Requests,
    pub(crate) leavers: LeaveRequests,
    pub(crate) lock_watchers: lockspaces::LockWatchers,
    pub(crate) blockers: lockspaces::Blockers,
    pub(crate) dampened: Dampened,
    pub(crate) isolated: Isolated,
    untold: Untold,
    pub(crate) forecast: NoQuorumForecast,
    pub(crate) view_change: ViewChange,
    /// The members that a person's takeover has removed, for the next coordinator, and whether each may have newer data.
    pub(crate) given_up: BTreeMap<NodeName, bool>,
    orders: OwnOrders,
    pub(crate) backoff: Backoff,
    pub(crate) power: Power,
    pub(crate) boots: Boots,
    late_boots: LateBoots,
    pub(crate) power_ons: PowerOns,
    pub(crate) greetings: Greetings,
    moved_disks: MovedDisks,
    pub(crate) stopwatch: Stopwatch,
    pub(crate) watchdog: Watchdog,
    pub(crate) handed_over: HandOver,
    pub(crate) alerts: Alerts,
    pub(crate) concerns: Concerns,
    pub(crate) counters: Counters,
    journal_records: usize,
    told_quorum: Option<(bool, bool)>,
    free_addresses: FreeAddresses,
    pub(crate) showing: Showing,
    pub(crate) startup: Startup,
    pub(crate) probes: ProbeTimer,
    pub(crate) wiring: Wiring,
    pub(crate) lost_access: LostAccess,
    pub(crate) quarantine: Quarantine,
    pub(crate) out: Outbox,
}

impl Local {
    /// Creates a member with no state yet.
    pub(crate) fn new(identity: Identity, settings: Settings, now: Now) -> Self {
        Self {
            requests: Requests::new(&identity),
            leavers: LeaveRequests::default(),
            lock_watchers: Default::default(),
            blockers: Default::default(),
            dampened: Dampened::default(),
            isolated: Isolated::default(),
            untold: Untold::default(),
            forecast: NoQuorumForecast::default(),
            view_change: ViewChange::default(),
            given_up: BTreeMap::new(),
            orders: OwnOrders::default(),
            backoff: Backoff::default(),
            power: Power::default(),
            boots: Boots::default(),
            late_boots: LateBoots::default(),
            power_ons: PowerOns::default(),
            greetings: Greetings::default(),
            moved_disks: MovedDisks::default(),
            stopwatch: Stopwatch::default(),
            watchdog: Watchdog::default(),
            handed_over: HandOver::default(),
            alerts: Alerts::default(),
            concerns: Concerns::default(),
            counters: Counters::default(),
            journal_records: 0,
            told_quorum: None,
            free_addresses: FreeAddresses::default(),
            showing: Showing::default(),
            startup: Startup::default(),
            probes: ProbeTimer::default(),
            wiring: Wiring::default(),
            lost_access: LostAccess::default(),
            quarantine: Quarantine::default(),
            out: Outbox::default(),
            facts: Facts::new(identity, settings, now),
        }
    }

    /// Resumes what an earlier incarnation in the same life was doing. Call once, before any input.
    pub(crate) fn recover(&mut self, records: Vec<JournalRecord>) {
        self.journal_records = records.len();
        let mine = |r: &JournalRecord| matches!(r, JournalRecord::Life(l) if *l == self.facts.identity.life);

        if let Some(start) = records.iter().rposition(mine) {
            let records = &records[start..];
            for record in records {
                self.facts.own.recover(record);
                if let JournalRecord::StatusOf { node, status } = record {
                    self.take_status(node, status);
                }
            }
            self.facts
                .executor
                .recover(self.facts.now, records, &self.facts.own);
        } else {
            let life = self.facts.identity.life.clone();
            self.out.push(Command::Journal(JournalRecord::Life(life)));
        }
        self.tell_clock();
        self.tell_unseen();
        self.set_attribute("shutdown", None);
        let (facts, out) = (&mut self.facts, &mut self.out);
        facts.executor.begin_all(facts.now, &mut facts.own, out);
        self.flush();
    }

    /// Takes over a complete status. That of a newer life is ignored until the older life is declared over; otherwise
    /// the record of what the older life was migrating, and where to, would be lost.
    pub(crate) fn take_status(&mut self, node: &NodeName, status: &NodeStatus) -> StatusUpdate {
        self.facts.others.pull_is_answered(node);
        let ids = status.member.zip(self.facts.state.members.get(node));
        let has_joined_since = ids.is_some_and(|(of, now)| of < now.member.raft_id);
        if has_joined_since {
            return StatusUpdate::Nothing;
        }
        if self.facts.roster().is_too_new(node, &status.stamp) {
            self.view_change
                .takeover
                .positions
                .note_position(node, status);
            return StatusUpdate::Nothing;
        }
        self.note_forgotten_promotions(node, status);
        self.facts.others.full(node, status)
    }

    /// Asks a member for its complete status, unless that is on its way: every change that arrives before it shows a gap
    /// too, and a status can have megabytes.
    pub(crate) fn pull_status(&mut self, node: &NodeName) {
        let (run, ms) = (self.facts.identity_of(node), self.facts.ms());
        let again_ms = ms + self.facts.settings.order_resend_ms;
        if self.facts.others.note_pull(node, run, ms, again_ms) {
            self.out.send(node, Message::StatusPull);
        }
    }

    pub(crate) fn configuration_changed(&mut self) {
        self.facts.options = Options::of(&self.facts.state.cib, self.facts.now.wall_s);
        let Facts {
            state,
            options,
            now,
            ..
        } = &self.facts;
        self.facts.without_fencing.stakes = state.stakes_in(&state.cib, options, now.wall_s);
        let devices = Devices::of(&self.facts.state.cib);
        let have_devices_changed = devices.setup != self.facts.devices.setup;
        self.facts.devices = devices;
        self.facts.delays = Delays::of(&self.facts.state.cib);
        self.facts.holds = holds::Holds::of(&self.facts.state.cib);
        self.facts.unmanaged = view_change::spared::Unmanaged::of(&self.facts.state.cib);
        self.facts.primitives = cycle::renamed::primitive_ids(&self.facts.state.cib);
        let connected = cib::remote::connected(&self.facts.state.cib).into_iter();
        self.facts.connected = connected
            .map(|(node, machine)| (node.into(), machine.map(str::to_owned)))
            .collect();
        self.alerts.log_mistakes(&self.facts, &mut self.out);
        self.power.ask_anew(have_devices_changed);
        self.facts.executor.knows_left_alone = false;
        self.leave_alone_at_once();
        self.rehearse_soon();
    }

    /// Tells the membership whose end is expected.
    pub(crate) fn note_who_left(&mut self) {
        let left = self.facts.state.members.iter().filter(|(_, m)| m.left);
        self.facts.membership.left = left.map(|(name, _)| name.clone()).collect();
    }

    pub(crate) fn peers_changed(&mut self) {
        self.note_who_left();
        let ms = self.facts.ms();
        let members = self.facts.state.members.iter();
        let members = members.map(|(name, m)| (name, m.member.raft_id));
        for gone in self.facts.membership.set_peers(ms, members) {
            self.facts.others.forget(&gone);
            self.view_change.takeover.positions.forget(&gone);
            self.facts.evidence.forget(&gone);
            self.power.forget(&gone);
            self.wiring.forget(&gone);
            self.facts.hearsay.forget(&gone);
        }
        for (name, m) in &self.facts.state.members {
            self.facts.others.keep_member(name, m.member.raft_id);
        }
        self.facts.membership.hurry(ms);
    }

    pub(crate) fn flush(&mut self) {
        let journalled = |c: &Command| matches!(c, Command::Journal(_) | Command::RunAgent { .. });
        self.journal_records += self.out.iter().filter(|c| journalled(c)).count();
        if self.journal_records > JOURNAL_RECORDS && !self.out.iter().any(journalled) {
            self.journal_records = 0;
            let mut records = vec![JournalRecord::Life(self.facts.identity.life.clone())];
            records.extend(self.facts.executor.records());
            records.extend(self.facts.own.records());
            let lost = self
                .facts
                .state
                .members
                .keys()
                .filter(|n| self.facts.roster().is_lost(n));
            records.extend(lost.filter_map(|n| self.facts.last_heard_of(n)));
            self.out.push(Command::JournalRewrite(records));
        }
        self.out.release();
    }

    pub(crate) fn schedule(&mut self, cib: Element) -> RunId {
        // Options may contain rules that depend on the time.
        self.facts.options = Options::of(&self.facts.state.cib, self.facts.now.wall_s);
        self.out.schedule(cib, self.facts.now.wall_s)
    }

    pub(crate) fn keep_own_lease(&mut self) {
        if let Some(until_ms) = self.facts.quorum_until() {
            self.facts.membership.extend_lease(until_ms);
        }
    }

    pub(crate) fn beat_if_due(&mut self) {
        if self.facts.membership.is_beat_due(self.facts.ms()) {
            let (ms, content) = (self.facts.ms(), self.facts.beat_content());
            let (facts, out) = (&mut self.facts, &mut self.out);
            facts.membership.beat_to_all(ms, &content, out);
        }
    }

    /// Publishes the members this node does not hear, so that tools on any node can report a broken path that only its
    /// two ends see.
    pub(crate) fn tell_unheard(&mut self) {
        self.publish(Attribute::Unheard(self.facts.unheard()));
    }

    pub(crate) fn member_view(&self, now: Now, name: &NodeName) -> MemberView {
        let Some(state) = self.facts.state.members.get(name) else {
            return MemberView::default();
        };
        let peer = self.facts.membership.peer(name);
        let identity = peer.and_then(|p| p.identity.as_ref());
        let (life, incarnation) = if name == self.facts.me() {
            (
                self.facts.identity.life.number,
                self.facts.identity.incarnation,
            )
        } else if cycle::remotes::is_unseen(&self.facts.state, name) {
            (0, 0)
        } else {
            identity.map_or((state.admitted.as_ref().map_or(0, |l| l.number), 0), |i| {
                (i.life.number, i.incarnation)
            })
        };
        let reach = peer.map(|p| p.reach);
        let text = match reach {
            _ if state.left && !self.facts.awaits_quorum(name) => "left",
            None | Some(Reach::Up) if state.is_active() => "online",
            None | Some(Reach::Up) => "joining",
            Some(Reach::DaemonDown { .. }) => "daemon-down",
            _ if !state.is_active() => "off",
            Some(Reach::Unknown) => "unknown",
            Some(Reach::Lost { .. }) if self.facts.unheard().contains(name) => "online",
            Some(Reach::Lost { .. }) => "lost",
        };
        MemberView {
            node: name.clone(),
            raft_id: state.member.raft_id,
            state: text.to_owned(),
            life,
            incarnation,
            storage_failing: self.facts.storage_fails(name),
            unheard: Vec::from_iter(
                self.facts
                    .statuses()
                    .published(name)
                    .unheard()
                    .map(str::to_owned),
            ),
            silent_ms: peer.map_or(0, |p| now.mono_ms.saturating_sub(p.silent_since_ms)),
            waits: self.facts.waits(name),
            known_off: self.facts.proofs().known_off(name).is_some(),
            devices_silent: self.power.are_devices_silent(&self.facts.for_power(), name),
            votes: self.facts.raft.may_vote(state.member.raft_id),
            witness: self.facts.is_witness(name),
            watchdog_ms: state.watchdog_ms,
            fence_loop: self.facts.fence_loops().fence_loop(name),
            fence_time_ms: self
                .facts
                .state
                .fence_times
                .latest_ms(&self.facts.devices, name),
            slack_ms: peer.map_or(0, |p| self.facts.membership.slack_ms(p)),
            supports: self.facts.levels().supported_by(name),
            stalls: self.facts.membership.stalls_of(now.mono_ms, name),
            addresses: state.member.addresses.clone(),
            ports: state.member.ports,
        }
    }

    /// Handles a coordinator's query: obey it, drop orders that have not started, and send the complete status
    /// (safety.md, 8).
    pub(crate) fn asked(&mut self, from: &NodeName, term: Term, next_order: u64) {
        if !self.facts.executor.adopt(term, &mut self.out) {
            return;
        }
        self.facts.executor.void(term, next_order);
        self.facts.obeyed = Some((term, from.clone()));
        self.tell_notifications();
        let lost = |r: Reach| matches!(r, Reach::Lost { .. });
        let lost = self.facts.membership.peers().filter(|(_, p)| lost(p.reach));
        let of_lost =
            lost.filter_map(|(n, _)| Some((n.clone(), self.facts.others.get(n)?.to_status())));
        for (node, status) in of_lost.collect::<Vec<_>>() {
            self.out.send(from, Message::StatusOf { node, status });
        }
        let status = NodeStatus {
            void_below: Some(next_order),
            ..self.facts.own.full()
        };
        self.out.send(from, Message::Answer { term, status });
        let content = self.facts.beat_content();
        let (facts, out) = (&mut self.facts, &mut self.out);
        facts
            .membership
            .beat_to(facts.now.mono_ms, from, &content, out);
    }

    /// Passes an order to the executor. Returns whether it was accepted.
    pub(crate) fn order(&mut self, from: &NodeName, term: Term, life: &Life, order: Order) -> bool {
        let erased = match &order.kind {
            OrderKind::Forget { resource }
                if order.transition_key == cycle::unseen::BY_OPERATOR =>
            {
                Some(resource.clone())
            }
            _ => None,
        };
        let (facts, out) = (&mut self.facts, &mut self.out);
        let (executor, own) = (&mut facts.executor, &mut facts.own);
        let holds = executor.order(facts.now, from, term, life, order, own, out);
        if let Some(resource) = erased.filter(|_| holds) {
            self.refreshed(&resource);
        }
        holds
    }

    /// What every member does when another one is lost.
    fn lost(&mut self, node: &NodeName) {
        if self.facts.raft.leader.as_ref() == Some(node) && self.facts.quorum().is_first_voter_up()
        {
            let gone = if self.facts.membership.left.contains(node) {
                "has left"
            } else {
                "is lost"
            };
            let text = format!("leader {node} {gone}: starting an election");
            self.out.log(Severity::Info, text);
            self.out.push(Command::Campaign);
        }
        // Probe the lost node's host now, even if this node is not the coordinator, because it may become the coordinator later. By then
        // the host may have rebooted and may refuse connections, so it would be too late to observe that the host was down.
        if self.facts.terms().is_brief() && self.facts.roster().is_lost(node) {
            let ms = self.facts.ms();
            self.facts.membership.ask_host(ms, node, &mut self.out);
        }
        let record = self.facts.last_heard_of(node);
        self.out.extend(record.map(Command::Journal));
    }

    /// Handles a member coming or going; `lead` is called for this node's role as coordinator.
    pub(crate) fn member_event(&mut self, event: &Event, lead: impl FnOnce(&mut Self)) {
        if let Event::Lost(node) = event {
            self.lost(node);
            self.counters.losses += u64::from(!self.facts.membership.left.contains(node));
        }
        lead(self);
        self.alerts.member(&self.facts, event, &mut self.out);
    }

    /// Handles a change of a node's status, this node's or another's. `whole`: this status replaces the one held
    /// before.
    pub(crate) fn status_changed(
        &mut self,
        node: &NodeName,
        changes: &[JournalRecord],
        whole: bool,
    ) {
        self.isolated.moved(&self.facts, node);
        self.note_arrivals(changes);
        self.note_addresses(node, changes);
        let history = |r: &JournalRecord| matches!(r, JournalRecord::Resource { .. });
        if node == self.facts.me() && changes.iter().any(history) {
            self.rehearse_soon();
        }
        self.alerts
            .attributes(&self.facts, node, changes, whole, &mut self.out);
    }

    /// Sets an attribute in this node's status, which journals and publishes it.
    pub(crate) fn set_attribute(&mut self, name: &str, value: Option<String>) {
        self.facts.own.set_attribute(name, value, &mut self.out);
    }

    /// Tells the other members something about this node.
    pub(crate) fn publish(&mut self, attribute: Attribute) {
        self.facts.own.set(attribute, &mut self.out);
    }

    /// Tells the executor whether it may start anything.
    pub(crate) fn set_lease(&mut self, lease: bool) {
        let (facts, out) = (&mut self.facts, &mut self.out);
        let own = &mut facts.own;
        facts.executor.set_lease(facts.now, lease, own, out);
    }

    /// Checks the invariants of every part.
    pub(crate) fn check(&self) -> Checked {
        self.facts.check()?;
        self.view_change.takeover.check(self.facts.ms())?;
        self.view_change
            .regroup
            .ballot
            .check(&self.facts.roster())?;
        self.power.check(self.facts.me())?;
        self.isolated.check()?;
        self.requests.check()?;
        self.greetings.check(self.facts.peer_address_context())?;
        self.watchdog
            .check(self.facts.ms(), self.facts.settings.watchdog_timeout_ms)?;
        self.out.check()
    }
}
