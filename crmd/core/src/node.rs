//! The core of one node's daemon: routes every input to the parts that handle it and collects their commands.

mod progress;
mod quarantine;
mod remote;
mod requests;
mod sides;

use crate::{
    attributes::Attribute,
    broken::{self, Breakage},
    command::{Command, RunId, Severity},
    entry::{self, Entry},
    evaluate, history,
    input::{FenceOutcome, Input},
    invariant::ensure,
    journal::JournalRecord,
    lead::{Coordinator, Lead},
    member::{
        Identity, Local,
        peers::remote_rights,
        reports::concerns::known_concerns,
        view_change::{pending::Pending, takeover::is_stranded},
    },
    membership::{Event, Reach},
    message::{Beat, Message, OrderKind},
    metrics::Figures,
    state::{Replicated, SnapshotError},
    status::StatusUpdate,
};
use cib::{Element, fencing::Action};
use protocol::{
    ids::{Index, NodeName, Now, RaftId, Term},
    member::Member,
    settings::Settings,
    sides::Standing,
    view::NodeView,
};
use scheduler::Decision;
use std::{collections::BTreeMap, ops::RangeInclusive};

/// The core of one node's daemon: a member and, while it leads, the coordinator's state.
#[derive(Clone, Debug)]
pub struct Node {
    local: Local,
    coordinator: Option<Coordinator>,
    /// The last term in which this node led.
    led: Term,
    /// The next deadline, as of the last time that everything was looked at.
    due_ms: Option<u64>,
    /// When this remote node may next ask for its briefing.
    next_pull_ms: u64,
    /// What the last [`Command::Sides`] has said.
    standing: Option<Standing>,
}

impl Node {
    /// Creates an empty core: feed it the journal ([`Node::recover`]) and the log (`Applied`).
    pub fn create(identity: Identity, settings: Settings, now: Now) -> Self {
        Self {
            local: Local::new(identity, settings, now),
            coordinator: None,
            led: 0,
            due_ms: None,
            next_pull_ms: 0,
            standing: None,
        }
    }

    /// Resumes what an earlier incarnation in the same life was doing. Call once, before any input.
    pub fn recover(&mut self, records: Vec<JournalRecord>) {
        self.due_ms = None;
        self.local.recover(records);
    }

    /// Passes on what [`Replicated::carried_into`] has returned when this node last gave way. Call it after [`Node::recover`].
    pub fn take_along(&mut self, carried: String) {
        self.local.publish(Attribute::Carried(Some(carried)));
        self.local.flush();
    }

    /// Whether that is still needed. If not, the shell discards it.
    #[must_use]
    pub fn carries(&self) -> bool {
        self.local
            .facts
            .own
            .status()
            .published()
            .carried()
            .is_some()
            || self.local.facts.exiting
    }

    /// Restores the replicated state from a snapshot. `Applied` continues after it.
    ///
    /// # Errors
    /// If the snapshot cannot be read; nothing is changed then.
    pub fn install_snapshot(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.local.facts.state = Replicated::restore(snapshot)?;
        self.local.facts.without_fencing.possible_starts = Default::default();
        self.due_ms = None;
        self.local.quarantine.end();
        let (facts, out) = (&self.local.facts, &mut self.local.out);
        self.local
            .quarantine
            .report(facts.quarantine_context(), out);
        self.local.trust();
        self.local.take_tolerance();
        self.local.peers_changed();
        let ended = self
            .local
            .facts
            .state
            .members
            .iter()
            .map(|(n, s)| (n.clone(), s.ended));
        for (node, ended) in ended.collect::<Vec<_>>() {
            self.erase_ended_lives(&node, ended);
        }
        self.local.configuration_changed();
        self.local.time_pauses();
        self.local.out.push(Command::Changed {
            configuration: true,
        });
        Ok(())
    }

    /// Handles one input.
    pub fn take(&mut self, now: Now, input: Input) {
        if matches!(input, Input::Host(_)) {
            // What was due before the change comes first.
            self.take(now, Input::Tick);
        }
        self.local.facts.now = now;
        if self.local.notice_step() {
            self.mark_dirty("the wall clock was set");
        }
        if let Some(gap_ms) = self.local.facts.membership.notice_gap(now.mono_ms) {
            self.slept(gap_ms);
        }
        // The lease may have expired while no input came: check it before handling this one.
        let lease = self.local.facts.has_lease();
        if !broken::is(Breakage::LeaseOutlivesAPause) {
            self.local.set_lease(lease);
        }
        let input = self.accepted(input);
        let is_routine =
            lease && (self.is_routine(&input) || matches!(input, Input::LogEnds { .. }));
        self.route(input);
        // Raft reports a new leader only when it has stored the term, which a hanging disk prevents.
        if self.local.facts.storage_trouble.is_some()
            && self
                .local
                .facts
                .leads
                .is_some_and(|term| term < self.local.facts.executor.term())
        {
            self.step_down();
        }
        if is_routine
            && self.local.out.is_empty()
            && !self.local.facts.membership.is_beat_due(now.mono_ms)
        {
            return self.local.keep_own_lease();
        }
        self.progress();
        self.due_ms = self.next_deadline();
    }

    /// Removes from the message of a remote node whatever that node is not authorised to send. If nothing is left, the result is
    /// [`Input::Tick`]. Any other input is returned unchanged.
    fn accepted(&self, input: Input) -> Input {
        let Input::Received { from, message } = input else {
            return input;
        };
        let accepted = match self.local.facts.state.is_remote(&from) {
            true => remote_rights::accepted(&from, message),
            false => Some(message),
        };
        accepted.map_or(Input::Tick, |message| Input::Received { from, message })
    }

    /// Checks what holds after every input. For tests and simulators.
    ///
    /// # Errors
    /// The first invariant that does not hold, as a sentence.
    pub fn check_invariants(&self) -> Result<(), &'static str> {
        self.local.check()?;
        if let Some(coordinator) = &self.coordinator {
            coordinator.check(&self.local.facts)?;
        }
        let holds = self.local.facts.leads == self.coordinates().then_some(self.led);
        ensure(holds, "a coordinator's state lasts as long as its term")
    }

    /// Whether an input is a heartbeat without news while nothing is due. Most inputs are. They only extend leases and
    /// postpone deadlines, so nothing else is looked at before this node's own next heartbeat.
    fn is_routine(&self, input: &Input) -> bool {
        let Input::Received {
            from,
            message: Message::Beat(beat),
        } = input
        else {
            return false;
        };
        let ms = self.local.facts.ms();
        self.due_ms.is_some_and(|due_ms| ms < due_ms)
            && self.local.showing.is_quorate()
            && self.local.facts.membership.is_repetition(ms, from, beat)
            && (self.coordinator.is_none() || self.local.facts.may_coordinate())
    }

    /// Returns the next command to execute, oldest first. `None`: wait for an input or the deadline.
    pub fn next_command(&mut self) -> Option<Command> {
        self.local.out.pop_ready()
    }

    /// When [`Input::Tick`] is due, in milliseconds of the monotonic clock.
    pub fn poll_timeout(&self) -> Option<u64> {
        self.due_ms.or_else(|| self.next_deadline())
    }

    fn route(&mut self, input: Input) {
        match input {
            Input::Tick => {}
            Input::LogEnds { term, index } => self.local.facts.raft.log_end = (term, index),
            Input::SetAside { patches } => self
                .local
                .view_change
                .regroup
                .reconciler
                .set_patches(patches),
            Input::Received { from, message } => self.received(&from, message),
            Input::Greeted {
                from,
                daemon,
                member,
            } => {
                let by = member.as_ref().map_or(0, |member| member.raft_id);
                if !cib::remote::is_id(by) && !self.local.facts.state.is_remote(&from) {
                    self.local.facts.boot_guard.note_member(by);
                }
                if let Some(member) = member.as_ref().filter(|m| m.node == from) {
                    self.meet(member);
                }
                self.local.facts.membership.greeted(&from, &daemon.life);
                let (facts, out) = (&self.local.facts, &mut self.local.out);
                if self.local.greetings.greeted(
                    facts.peer_address_context(),
                    from,
                    daemon,
                    member,
                    out,
                ) {
                    self.local.facts.membership.hurry(self.local.facts.ms());
                }
            }
            Input::LinkClosed { peer } => {
                let ms = self.local.facts.ms();
                let (facts, out) = (&mut self.local.facts, &mut self.local.out);
                facts.membership.link_closed(ms, &peer, out);
            }
            Input::LogIsDistrusted => self.local.distrust(),
            Input::LogsDiverged => {
                let text = "the leader's log has diverged from this node's log";
                self.local.give_way(text);
            }
            Input::Disowned { by } if self.local.facts.state.is_remote(&by) => {}
            Input::Disowned { by } => self.local.disowned(&by),
            Input::HostProbed { peer, finding } => {
                self.local.note_late_host(&peer, finding);
                let ms = self.local.facts.ms();
                let (facts, out) = (&mut self.local.facts, &mut self.local.out);
                let event = facts.membership.probed(ms, &peer, finding, out);
                self.member_events(event.into_iter().collect());
            }
            Input::PowerSaid { peer, said } => {
                let event = self.local.power_said(&peer, &said);
                self.member_events(event.into_iter().collect());
            }
            Input::Leader { term, leader } => self.leader(term, leader),
            Input::LeaderReady { term } => self.lead(term),
            Input::RaftMembers { voters, learners } => {
                self.local.facts.raft.voters = voters;
                self.local.facts.raft.learners = learners;
                // Only the voters' heartbeats make a quorum.
                if self
                    .local
                    .facts
                    .raft
                    .may_vote(self.local.facts.identity.member.raft_id)
                {
                    self.local
                        .facts
                        .membership
                        .hurry(self.local.facts.now.mono_ms);
                }
                self.local.rehearse_if_affected();
                if let Some(mut lead) = self.leading() {
                    lead.voters_changed();
                }
            }
            Input::VotersInLog { voters } => self.local.facts.raft.in_log = voters,
            Input::SnapshotInstalled { snapshot, index } => {
                if let Err(error) = self.install_snapshot(&snapshot) {
                    self.local.out.log(
                        Severity::Error,
                        format!("cannot install the snapshot up to log index {index}: {error}; this node falls behind"),
                    );
                }
            }
            Input::Applied { index, entry } => {
                let meant = self.local.facts.state.meaning_of(index, &entry);
                self.applied(index, &meant.unwrap_or(entry));
            }
            Input::Proposed { proposal, result } => {
                self.local.out.answered(proposal);
                if let Some(mut lead) = self.leading() {
                    lead.proposed(proposal, result);
                }
            }
            Input::Scheduled {
                run,
                decision,
                causes,
            } => {
                if let Some((coordinator, causes)) = self.coordinator.as_mut().zip(causes) {
                    coordinator.note_causes(run, *causes);
                }
                self.scheduled(run, *decision);
            }
            Input::AgentDeclares { agent, declared } => {
                self.local.facts.executor.declared(agent, declared)
            }
            Input::AgentDone { exec, outcome } => {
                let mut outcome = self
                    .local
                    .facts
                    .clocks
                    .by_present_clock(self.local.facts.now, outcome);
                outcome.reason = cib::text::one_line(&outcome.reason);
                let (facts, out) = (&mut self.local.facts, &mut self.local.out);
                facts
                    .executor
                    .agent_done(facts.now, exec, &outcome, &mut facts.own, out);
            }
            Input::FenceDone { intent, outcome } => {
                match self.local.wiring.messages.weigh(
                    self.local.facts.ms(),
                    &self.local.facts.devices,
                    &intent,
                    outcome,
                ) {
                    Ok(outcome) => self.fence_done(intent, outcome),
                    Err(wait_ms) => self.fence_goes_on(&intent, 2 * wait_ms),
                }
            }
            Input::Sbd(daemon) => self.local.publish(Attribute::Sbd(daemon)),
            Input::FenceGoesOn { intent, within_ms } => self.fence_goes_on(&intent, within_ms),
            Input::Client { client, request } => self.client(client, request),
            Input::ClientGone { client } => self.client_gone(client),
            Input::Restarting => self.local.say_restarting(),
            Input::WatchdogRuns => self.local.watchdog.started(),
            Input::Load(load) => self.local.facts.membership.load = load,
            Input::Storage { trouble } => self.local.storage_is(trouble),
            Input::LogIsWritable(is_writable) => self.local.facts.is_log_writable = is_writable,
            Input::Host(event) => self.local.notice(event),
            Input::MetStranger { id } => self.local.facts.boot_guard.note_member(id),
            Input::SideHeard { from, report } => _ = self.local.hear_side(&from, report),
            Input::ReadAhead(entries) => {
                let facts = &mut self.local.facts;
                let (log_end, now) = (facts.raft.log_end, facts.now);
                facts.pending = Pending::read(&facts.state, &facts.devices, log_end, now, &entries);
            }
        }
    }

    fn received(&mut self, from: &NodeName, message: Message) {
        if self.local.is_from_moved_disk(from, &message) {
            return;
        }
        let is_with_remote = self.is_remote() || self.local.facts.state.is_remote(from);
        if !is_with_remote && !self.local.admits(from, &message) {
            return;
        }
        if !matches!(message, Message::Beat(_)) {
            let (ms, membership) = (
                self.local.facts.now.mono_ms,
                &mut self.local.facts.membership,
            );
            membership.note_silence(ms, from, &mut self.local.out);
            membership.message_from(ms, from);
        }
        match message {
            Message::Beat(beat) => self.beat(from, beat),
            Message::StatusDelta {
                from: before,
                to,
                changes,
            } => {
                let taken = self.local.facts.others.delta(from, &before, &to, changes);
                self.status_taken(from, taken, false);
            }
            Message::StatusFull(status) => {
                let taken = self.local.take_status(from, &status);
                self.status_taken(from, taken, true);
            }
            Message::StatusOf { node, status } => {
                let is_relayed =
                    self.local.facts.coordinator() == Some(from) && node != *self.name();
                if is_relayed || self.coordinator.is_some() && !self.local.facts.is_present(&node) {
                    let taken = self.local.take_status(&node, &status);
                    self.status_taken(&node, taken, true);
                }
            }
            Message::StatusPull => {
                let full = Message::StatusFull(self.local.facts.own.full());
                self.local.out.send(from, full);
            }
            Message::Ask { term, next_order } => {
                if self.is_remote() {
                    self.follow_generation(from, term);
                }
                self.local.asked(from, term, next_order);
            }
            Message::Forward {
                request_id,
                request,
                ..
            } if self.local.facts.state.is_untrusted() => self.local.quarantine.repair(
                self.local.facts.quarantine_context(),
                request_id,
                &request,
                &mut self.local.out,
            ),
            Message::Answer { .. }
            | Message::OrderTaken { .. }
            | Message::OrderRefused { .. }
            | Message::OrderDone { .. }
            | Message::Forward { .. } => {
                if let Some(mut lead) = self.leading() {
                    lead.member_message(from, message);
                }
            }
            Message::Order { term, life, order } => {
                // The order may have been meant for an earlier run of this daemon.
                let leave = matches!(order.kind, OrderKind::Leave)
                    && life == self.local.facts.identity.life;
                let wanted = self.local.facts.is_leaving(self.local.facts.me());
                let holds = self.local.order(from, term, &life, order);
                self.local.facts.exiting |= leave && wanted && holds;
            }
            Message::ForwardReply { id, response } => {
                // A reply from anyone but the coordinator asked last is ignored; the request is sent again anyway.
                if self.local.requests.is_with(id, from) {
                    self.local.finish(id, response);
                }
            }
            Message::Down(proof) => self.local.proof_received(from, proof),
            Message::WhenHeard { node } => self
                .local
                .out
                .send(from, self.local.facts.roster().when_heard(node)),
            Message::LastHeard {
                node,
                life_number,
                silent_ms,
            } => self.local.facts.hearsay.last_heard(
                self.local.facts.ms(),
                from,
                &node,
                life_number,
                silent_ms,
            ),
            Message::Position(_) => {}
            Message::StatePull if self.local.facts.state.is_remote(from) => {
                if let Some(mut lead) = self.leading() {
                    lead.brief(from, true);
                }
            }
            Message::State { snapshot } if self.is_remote() => self.briefed(from, &snapshot),
            Message::StatePull => self.state_pulled(from),
            Message::State { snapshot } => self.state_received(from, &snapshot),
            Message::Restarting { back_in_ms } => {
                let event = self.local.facts.membership.restarting(
                    self.local.facts.now.mono_ms,
                    from,
                    back_in_ms,
                );
                self.member_events(event.into_iter().collect());
            }
        }
    }

    fn beat(&mut self, from: &NodeName, beat: Beat) {
        let ended = self
            .local
            .facts
            .state
            .members
            .get(from)
            .map_or(0, |m| m.ended);
        if !self.is_remote() {
            self.local.hears_leader(from, &beat, ended);
        }
        self.local.hears_ended_life(from, &beat, ended);
        self.local.hears_boot(from, &beat, ended);
        self.local
            .stopwatch
            .time_heartbeat(&self.local.facts.roster(), from, &beat);
        let (facts, out) = (&self.local.facts, &mut self.local.out);
        self.local
            .greetings
            .check_greeting(facts.peer_address_context(), from, &beat, out);
        let (stamp, first_echo) = (beat.stamp.clone(), beat.echo_ms.is_none());
        let ms = self.local.facts.ms();
        self.local.facts.clocks.hear(ms, from, &beat);
        let ended = ended.max(
            self.local
                .facts
                .renumbered_from(from, &stamp.life)
                .unwrap_or(0),
        );
        let (facts, out) = (&mut self.local.facts, &mut self.local.out);
        let events = facts.membership.beat(ms, from, beat, ended, out);
        if first_echo || !events.is_empty() {
            let content = self.local.facts.beat_content();
            let (facts, out) = (&mut self.local.facts, &mut self.local.out);
            facts.membership.beat_to(ms, from, &content, out);
        }
        self.member_events(events);
        let peer = self.local.facts.membership.peer(from);
        let identity = peer.and_then(|p| p.identity.as_ref());
        if let Some(present) = identity.filter(|i| i.life == stamp.life) {
            self.local.facts.others.keep_life(from, &stamp.life);
            if present.incarnation == stamp.incarnation {
                self.local.facts.others.keep_run(from, &stamp);
            }
        }
        if !self.is_remote()
            && self.local.facts.others.is_behind(from, &stamp)
            && (!self.local.facts.roster().is_too_new(from, &stamp)
                || is_stranded(&self.local.facts.roster(), self.local.facts.has_lease())
                    && self
                        .local
                        .view_change
                        .takeover
                        .positions
                        .lacks_position(from, &stamp))
        {
            self.local.pull_status(from);
        }
    }

    fn status_taken(&mut self, from: &NodeName, taken: StatusUpdate, whole: bool) {
        match taken {
            StatusUpdate::Nothing => {}
            StatusUpdate::Gap => self.local.pull_status(from),
            StatusUpdate::Changed(changes) => {
                self.local.showing.outdate();
                self.status_changed(from, &changes, whole);
            }
        }
    }

    /// Handles a change of a node's status, this node's or another's.
    fn status_changed(&mut self, node: &NodeName, changes: &[JournalRecord], whole: bool) {
        self.local.status_changed(node, changes, whole);
        if let Some(mut lead) = self.leading() {
            lead.status_changed(node, changes, whole);
        }
    }

    fn applied(&mut self, index: Index, entry: &Entry) {
        if index <= self.local.facts.state.applied {
            // Already contained in the snapshot that was installed.
            return;
        }
        let known = self.local.facts.is_known_fencing(entry);
        let outlives = self.local.facts.state.pauses.held_until(entry);
        self.local.date(entry);
        let was_quarantined = self.local.facts.state.quarantined.is_some();
        let configuration = self.local.facts.state.apply_meant(index, entry);
        let is_repaired = was_quarantined && self.local.facts.state.quarantined.is_none();
        if configuration {
            self.local.configuration_changed();
        }
        if matches!(entry, Entry::Left { .. } | Entry::Admitted { .. }) {
            self.local.note_who_left();
        }
        self.local.wiring.forgive(entry);
        self.local.time_fencing(entry);
        self.local.free_fenced_addresses(entry);
        self.local.log_records(entry);
        if !known {
            let (facts, out) = (&self.local.facts, &mut self.local.out);
            self.local
                .boots
                .note_reset(&facts.roster(), &facts.fence_history(), entry);
            self.local
                .alerts
                .applied(facts, entry, &mut self.local.counters, out);
        }
        match entry {
            Entry::MemberAdded(_)
            | Entry::MemberRemoved { .. }
            | Entry::TakeoverForgotten { .. } => self.local.peers_changed(),
            Entry::FenceIntent {
                intent,
                target,
                action,
                origin,
                deadline_s,
                ..
            } if self.local.facts.leads.is_none()
                && self.local.facts.raft.has_started()
                && self.local.facts.clocks.fencing_date_s(intent, *deadline_s)
                    > self.local.facts.now.wall_s =>
            {
                let text = entry::intent_line(target, Action::of(action), origin);
                self.local.out.log(Severity::Warning, text);
            }
            Entry::FenceResult { target, .. } => {
                self.life_ended(target);
                self.local.rehearse_if_affected();
            }
            Entry::Admitted { node, life } => self.local.admitted(node, life),
            Entry::Tolerance { .. } => self.local.take_tolerance(),
            Entry::FencingPause { pause, .. } => self.local.time_pause(pause),
            Entry::Left { node, detached, .. } => {
                self.local.note_left_promoted(detached);
                self.local.rehearse_if_affected();
                let is_news =
                    self.local.facts.leads.is_none() && self.local.facts.raft.has_started();
                if is_news
                    && self.local.facts.is_present(node)
                    && !self.local.facts.awaits_quorum(node)
                {
                    let text = format!("{node} has stopped all resources and is leaving");
                    self.local.out.log(Severity::Info, text);
                }
            }
            _ => {}
        }
        let (facts, out) = (&self.local.facts, &mut self.local.out);
        if self
            .local
            .quarantine
            .report(facts.quarantine_context(), out)
        {
            // Anything it proposed now would be based on a document that differs from everybody else's.
            self.quarantine_step();
        }
        if configuration || matches!(entry, Entry::MemberAdded(_)) {
            self.local.out.push(Command::Changed {
                configuration: true,
            });
        } else {
            self.local.showing.outdate();
        }
        if let Some(mut lead) = self.leading() {
            lead.applied(entry);
            // Requests that arrived while the entry was being committed; the earlier ones are already in progress.
            outlives.iter().for_each(|held| lead.take_up(held));
        }
        if is_repaired {
            self.repaired();
        }
    }

    fn life_ended(&mut self, target: &NodeName) {
        let Some(member) = self.local.facts.state.members.get(target) else {
            return;
        };
        let ended = member.ended;
        self.erase_ended_lives(target, ended);
        if self.local.end_lives(target, ended) {
            if let Some(mut lead) = self.leading() {
                lead.fail_orders_to(target, "its current life has ended");
            }
            let (facts, out) = (&self.local.facts, &mut self.local.out);
            self.local.alerts.membership(facts, target, false, out);
        } else if target != self.local.facts.me()
            && let Some(mut lead) = self.leading()
        {
            // What its new life has reported so far was ignored.
            lead.ask(target);
        }
    }

    /// Erases the status of ended lives. Resources that such a life was migrating here are probed for.
    fn erase_ended_lives(&mut self, node: &NodeName, ended: u64) {
        self.local.note_lost_promotions(node, ended);
        let moved = self.local.facts.others.erase_ended_lives(node, ended);
        if !moved.is_empty() {
            self.mark_dirty("a resource that it was migrating may have arrived");
        }
        let here = moved
            .into_iter()
            .filter(|(_, to)| to == self.local.facts.me());
        for (resource, _) in here.collect::<Vec<_>>() {
            let (facts, out) = (&mut self.local.facts, &mut self.local.out);
            facts.executor.source_ended(&resource, out);
            let history = self.local.facts.own.status().resources.get(&resource);
            if history
                .is_some_and(|h| !scheduler::history::is_running(h) && !history::is_pending(h))
            {
                let (facts, out) = (&mut self.local.facts, &mut self.local.out);
                facts.own.set_resource(&resource, None, out);
            }
        }
    }

    pub(crate) fn lead(&mut self, term: Term) {
        if self.local.facts.leads.is_some_and(|led| led >= term) {
            return;
        }
        if self.local.facts.state.is_untrusted() {
            // Its copy of the configuration is not trusted: another node must lead.
            self.local.quarantine.decline(term);
            return self.local.hand_over_in_quarantine();
        }
        if self.led == term {
            // Entries it proposed when it led before may still be in flight, and members have already seen its order
            // numbers.
            let text = format!(
                "{} has already led in term {term}: starting a new election",
                self.name()
            );
            self.local.out.log(Severity::Info, text);
            self.local.out.push(Command::Campaign);
            return;
        }
        if !self.local.facts.executor.adopt(term, &mut self.local.out) {
            return;
        }
        self.led = term;
        let ms = self.local.facts.ms();
        let me = self.local.facts.me().clone();
        let coordinator = Coordinator::new(&self.local);
        self.local.facts.obeyed = Some((term, me.clone()));
        // A generation that has begun without proofs cannot hear those that it has left out, and fences none of them.
        let (is_unproven, facts) = (
            self.local.facts.quorum().ignores_quorum(),
            &mut self.local.facts,
        );
        let is_given_up = |node: &NodeName| is_unproven && facts.state.lineage.has_left_out(node);
        facts.membership.restart_silence_clocks(ms, is_given_up);
        self.local.wait_for_late_nodes();
        let facts = &mut self.local.facts;
        // Without fencing, a new coordinator does not wait for nodes whose resources have already been taken over. With fencing it must
        // wait, because marking such a node as lost would get it fenced while it may still be booting.
        if !facts.options.fencing {
            for node in facts.state.unproven.nodes() {
                facts.membership.mark_lost_if_reachability_unknown(node);
            }
        }
        self.local.facts.membership.hurry(ms);
        // The status that an earlier run of this daemon kept may be of a machine that has been replaced since.
        for (name, member) in &self.local.facts.state.members {
            if let (None, Some(life)) = (self.local.facts.identity_of(name), &member.admitted) {
                self.local.facts.others.keep_life(name, life);
            }
        }
        self.coordinator = Some(coordinator);
        self.local.facts.leads = Some(term);
        self.local.out.log(
            Severity::Info,
            format!("{me} coordinates in term {term}: asking every member first"),
        );
        if let Some(mut lead) = self.leading() {
            lead.begin();
        }
    }

    /// This node's coordinator role, if it is the coordinator.
    fn leading(&mut self) -> Option<Lead<'_>> {
        Lead::new(&mut self.local, self.coordinator.as_mut())
    }

    pub(crate) fn step_down(&mut self) {
        self.local.keep_own_lease();
        self.local.facts.membership.expect_no_answers();
        self.local.out.leads_no_more();
        if let (Some(_), Some(term)) = (self.coordinator.take(), self.local.facts.leads.take()) {
            let text = format!(
                "{} is no longer the coordinator (term {term})",
                self.local.facts.me()
            );
            self.local.out.log(Severity::Info, text);
        }
    }

    fn leader(&mut self, term: Term, leader: Option<NodeName>) {
        self.local.facts.raft.term = term;
        let mine = leader.as_ref() == Some(&self.local.facts.identity.node);
        self.local.facts.raft.leader = leader;
        let keeps = mine && self.local.facts.leads == Some(term);
        if self.coordinator.is_some() && !keeps {
            self.step_down();
        }
        if self
            .local
            .facts
            .executor
            .enter_generation(term, &mut self.local.out)
        {
            self.local.facts.obeyed = None;
        }
    }

    fn member_events(&mut self, events: Vec<Event>) {
        for event in events {
            let coordinator = self.coordinator.as_mut();
            self.local.member_event(&event, |local| {
                if let Some(mut lead) = Lead::new(local, coordinator) {
                    lead.event(&event);
                }
            });
        }
    }

    fn scheduled(&mut self, run: RunId, decision: Decision) {
        let own = self
            .local
            .isolated
            .scheduled(&self.local.facts, run, &decision)
            || self.local.rehearsed(run, &decision);
        if let Some(mut lead) = self.leading().filter(|_| !own) {
            lead.scheduled(run, decision);
        }
    }

    /// Waits longer for the outcome of a fencing, in whichever role this node has ordered it.
    fn fence_goes_on(&mut self, intent: &str, within_ms: u64) {
        let until_ms = self.local.facts.ms().saturating_add(within_ms);
        self.local.fencing().goes_on(intent, until_ms);
        if let Some(c) = &mut self.coordinator {
            c.fencing.goes_on(intent, until_ms);
        }
    }

    /// An outcome that arrives after this node stopped coordinating is kept, so that it need not fence again if it
    /// becomes coordinator again.
    fn fence_done(&mut self, intent: String, mut outcome: FenceOutcome) {
        let (FenceOutcome::Confirmed { tried: said, .. }
        | FenceOutcome::Unreachable { reason: said }
        | FenceOutcome::Failed { reason: said }) = &mut outcome;
        *said = cib::text::one_line(said);
        if self.local.shot_done(&intent, &outcome) {
            return;
        }
        if let Some(mut lead) = self.leading() {
            lead.fence_done(&intent, outcome);
        }
    }

    /// Something relevant has changed: if this node is the coordinator, it recalculates.
    fn mark_dirty(&mut self, reason: &str) {
        if let Some(c) = &mut self.coordinator {
            c.dirty(reason);
        }
    }

    fn slept(&mut self, gap_ms: u64) {
        self.local.facts.woke_ms = self.local.facts.now.mono_ms;
        let text = format!(
            "{}: this daemon was suspended for {gap_ms} ms: discarding queued orders, checking for a quorum first",
            self.local.facts.identity.node
        );
        self.local.out.log(Severity::Warning, text);
        self.local
            .facts
            .executor
            .drop_queued("the node was suspended");
        self.local
            .facts
            .membership
            .hurry(self.local.facts.now.mono_ms);
        self.mark_dirty("this node was suspended");
    }

    /// Sends what changed here to every full member and to this node's own coordinator role. Returns whether there was
    /// anything to send.
    fn publish(&mut self) -> bool {
        let delta = self.local.facts.own.publish();
        let messages = self.local.facts.executor.take_messages();
        let any = delta.is_some() || !messages.is_empty();
        if let Some(delta) = delta {
            let lost = |r: Reach| matches!(r, Reach::Lost { .. });
            let peers = self
                .local
                .facts
                .membership
                .full_peers()
                .filter(|(_, p)| !lost(p.reach));
            let peers: Vec<NodeName> = peers.map(|(n, _)| n.clone()).collect();
            for peer in peers {
                self.local.out.send(&peer, delta.clone());
            }
            self.local.showing.outdate();
            if let Message::StatusDelta { changes, .. } = delta {
                let me = self.local.facts.identity.node.clone();
                self.status_changed(&me, &changes, false);
            }
        }
        for (to, message) in messages {
            if to == self.local.facts.identity.node {
                self.received(&to, message);
            } else {
                self.local.out.send(&to, message);
            }
        }
        any
    }
}

// How this node looks from outside.
impl Node {
    /// Configuration and status in one document, as tools see it.
    pub fn document(&self) -> Element {
        self.local.facts.document()
    }

    /// This node's name.
    pub fn name(&self) -> &NodeName {
        &self.local.facts.identity.node
    }

    /// Whether this node is the coordinator, even if it has no quorum at the moment.
    pub fn coordinates(&self) -> bool {
        self.coordinator.is_some()
    }

    /// The only member whose vote request may reach Raft from another generation. Ask after every input.
    #[must_use]
    pub fn supported_founder(&self) -> Option<RaftId> {
        self.local
            .view_change
            .regroup
            .ballot
            .founder(&self.local.facts.roster())
    }

    /// Whether Raft may stand for election on its own. Ask after every input.
    #[must_use]
    pub fn may_stand_for_election(&self) -> bool {
        !self.local.facts.raft.in_log.is_empty() && self.local.facts.permits().may_stand()
    }

    /// The indexes of the entries that the core needs although they are not known to be committed. Ask after every input, and
    /// answer with [`Input::ReadAhead`].
    #[must_use]
    pub fn wanted_entries(&self) -> Option<RangeInclusive<Index>> {
        self.local.unread_entries()
    }

    /// The replicated state, serialised for a snapshot.
    pub fn snapshot(&self) -> Vec<u8> {
        self.local.facts.state.snapshot()
    }

    /// The configuration without the status, including its version counters: what `cib.xml` contains.
    pub fn configuration(&self) -> &Element {
        &self.local.facts.state.cib
    }

    /// The replicated state.
    pub fn replicated(&self) -> &Replicated {
        &self.local.facts.state
    }

    /// Every member in the log, with the addresses at which it is called: the shell keeps connections to them and needs
    /// them for `ChangeVoters`. Members that have joined in this node's absence follow, once they have greeted it.
    pub fn members(&self) -> Vec<Member> {
        let names = self.local.facts.state.members.keys();
        let members = names.filter_map(|node| {
            self.local
                .greetings
                .to_call(self.local.facts.peer_address_context(), node)
        });
        let unknown = self
            .local
            .greetings
            .unknown_members(self.local.facts.peer_address_context());
        members.chain(unknown).cloned().collect()
    }

    /// A number that changes whenever a greeting has changed [`Self::members`].
    #[must_use]
    pub fn address_changes(&self) -> u64 {
        self.local.greetings.changes()
    }

    /// The version of the configuration.
    pub fn version(&self) -> (u32, u32, u32) {
        evaluate::version(&self.local.facts.state.cib)
    }

    /// Returns this node's view of itself and the cluster, including the [reports](protocol::reports::Reports) that the members publish. On a
    /// remote node, which does not receive those reports, the field `reports` is `None`.
    #[must_use]
    pub fn view_with_reports(&self, now: Now) -> protocol::view::NodeView {
        let mut view = self.view(now);
        view.reports = (!self.is_remote()).then(|| self.local.reports(&view));
        view
    }

    /// Returns this node's view of itself and the cluster. It is cheaper than [`Self::view_with_reports`], because it omits the members'
    /// reports.
    pub fn view(&self, now: Now) -> NodeView {
        NodeView {
            node: self.local.facts.me().to_string(),
            version: self.local.facts.identity.version.clone(),
            coordinator: self.local.facts.coordinator().cloned(),
            term: self.local.facts.executor.term(),
            quorate: self.local.facts.has_lease(),
            keeps_up: self.keeps_up(),
            cannot_commit: self.local.facts.leads_in_vain(),
            applied: self.local.facts.state.applied,
            digest: self.local.facts.state.digest.clone(),
            idle: self
                .coordinator
                .as_ref()
                .is_some_and(|c| c.is_idle(&self.local)),
            alone: self.local.alone_view(),
            takeover: self.local.takeover_view(),
            is_last: self.local.facts.roster().is_last()
                && !protocol::standing::has_unfencing(&self.local.facts.state.cib),
            relies_on_watchdogs: self.local.facts.fencing_policy().relies_on_watchdogs,
            pauses: self.local.facts.pauses().views(&self.local.facts.roster()),
            doubts: self.local.facts.current_doubts(),
            intents: self.local.facts.state.targets(),
            concerns: known_concerns(&self.local.facts),
            stall_tolerance_ms: self.local.facts.membership.tolerance_ms(),
            continues_without_voters: Some(self.local.facts.state.continues()),
            positions: self.local.facts.state.positions(),
            feature_level: Some(self.local.facts.state.level().number()),
            members: self
                .local
                .facts
                .state
                .members
                .keys()
                .map(|n| self.local.member_view(now, n))
                .collect(),
            reports: None,
        }
    }

    /// When each join token ends, by its digest, in seconds since the epoch by this node's clock.
    #[must_use]
    pub fn token_ends_s(&self) -> BTreeMap<String, i64> {
        let digests = self.local.facts.state.tokens.keys();
        let ends = digests.filter_map(|digest| {
            Some((
                digest.clone(),
                self.local
                    .facts
                    .clocks
                    .token_end_s(&self.local.facts.state, digest)?,
            ))
        });
        ends.collect()
    }

    /// A number that changes whenever this node's wall clock is set.
    #[must_use]
    pub fn clock_setting(&self) -> i64 {
        self.local.facts.clocks.setting()
    }

    /// How many seconds this node's wall clock is ahead of the coordinator's; 0 if they agree to a few seconds.
    #[must_use]
    pub fn ahead_of_cluster_s(&self) -> i64 {
        self.local.facts.dates().ahead_of_cluster_s()
    }

    /// Whether this node learns within moments what the cluster commits: it has a quorum, and its disk takes the log.
    #[must_use]
    pub fn keeps_up(&self) -> bool {
        self.local.facts.has_lease() && !self.local.facts.storage_fails(self.name())
    }

    /// The node's metrics, calculated now.
    #[must_use]
    pub fn figures(&self, now: Now) -> Figures {
        self.local.figures(self.view(now))
    }
}
