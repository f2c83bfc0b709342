//! What every member does, whether it coordinates or not: monitor the other members, obey the coordinator, run agents,
//! and act on its own when it has no quorum.

mod addresses;
pub mod alerts;
mod boots;
mod clocks;
pub(crate) mod concerns;
pub(crate) mod dampening;
mod devices;
pub(crate) mod document;
pub(crate) mod evaluate;
pub(crate) mod executor;
mod feature_level;
mod fence_loop;
mod fence_times;
pub(crate) mod hand_over;
mod hearsay;
pub(crate) mod history;
mod host;
mod leaving;
pub(crate) mod membership;
pub mod metrics;
mod migrations;
pub(crate) mod no_quorum;
pub mod pauses;
pub(crate) mod power;
pub(crate) mod promotions;
pub(crate) mod raft_view;
pub(crate) mod recent;
pub(crate) mod records;
pub(crate) mod recovery_without_fencing;
pub(crate) mod renamed;
pub(crate) mod requests;
mod showing;
mod split_brain;
mod starting;
pub mod state;
pub(crate) mod status;
pub(crate) mod takeover;
mod tolerance;
pub(crate) mod transition;
pub(crate) mod unseen;
mod watchdog;
pub mod what_if;
mod wiring;
mod witness;

use crate::{
    attributes::UNHEARD,
    broken::{self, Breakage},
    command::{Command, ProposalId, RunId, Severity},
    entry::{Entry, Member},
    ids::{Incarnation, Life, NodeName, Now, RaftId, Stamp, Term},
    input::FenceOutcome,
    journal::JournalRecord,
    level::Level,
    message::{Message, NodeStatus, Order, OrderKind, PeerIdentity},
    settings::Settings,
    view::MemberView,
};
use addresses::Greetings;
use alerts::Alerts;
use boots::Boots;
use cib::Element;
use clocks::Clocks;
use concerns::Concerns;
use dampening::Dampened;
use devices::Devices;
use document::{Shown, Standing};
use executor::Executor;
use fence_times::Stopwatch;
use hand_over::HandOver;
use hearsay::Hearsay;
use membership::{BeatContent, Event, Membership, Reach};
use metrics::Counters;
use no_quorum::Isolated;
use power::Power;
use raft_view::Raft;
use recovery_without_fencing::NoQuorumForecast;
use requests::Requests;
use scheduler::Options;
use showing::{Appearance, Showing};
use split_brain::SplitBrain;
use state::Replicated;
use status::{Others, Own, StatusUpdate};
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet, VecDeque},
};
use takeover::Takeover;
use watchdog::Watchdog;
use wiring::Blamed;

/// Number of records after which the journal is rewritten.
const JOURNAL_RECORDS: usize = 5_000;

/// The identity of this node when its daemon starts.
#[derive(Clone, Debug)]
pub struct Identity {
    /// Its name.
    pub node: NodeName,
    /// The current boot of the host.
    pub life: Life,
    /// The current run of the daemon.
    pub incarnation: Incarnation,
    /// Program version, for people.
    pub version: String,
    /// This node's member entry according to its own file. The first leader of a new cluster adds itself to the empty
    /// log with it.
    pub member: Member,
}

/// This node's state as a member of the cluster.
#[derive(Debug)]
pub(crate) struct Local {
    pub(crate) identity: Identity,
    /// The highest feature level that this node announces.
    pub(crate) supports: Level,
    pub(crate) settings: Settings,
    pub(crate) now: Now,
    pub(crate) clocks: Clocks,
    /// When this node last woke from a pause longer than its lease, or started.
    pub(crate) woke_ms: u64,
    /// When this run of the daemon saw its life being admitted.
    admitted_ms: Option<u64>,
    pub(crate) state: Replicated,
    pub(crate) own: Own,
    pub(crate) others: Others,
    pub(crate) membership: Membership,
    pub(crate) executor: Executor,
    pub(crate) raft: Raft,
    /// The coordinator that this node's executor obeys, with its term.
    pub(crate) obeyed: Option<(Term, NodeName)>,
    /// The term in which this node coordinates, if it does.
    pub(crate) leads: Option<Term>,
    pub(crate) requests: Requests,
    pub(crate) dampened: Dampened,
    pub(crate) isolated: Isolated,
    /// Since when something may run here that no history shows.
    pub(crate) unseen_since_ms: Option<u64>,
    pub(crate) forecast: NoQuorumForecast,
    pub(crate) takeover: Takeover,
    pub(crate) power: Power,
    pub(crate) boots: Boots,
    pub(crate) greetings: Greetings,
    /// The fence devices, as of the last configuration change.
    pub(crate) devices: Devices,
    /// The ids of the primitives, likewise.
    primitives: BTreeSet<String>,
    /// Those that this node has found not to control their node.
    pub(crate) blamed: Blamed,
    hearsay: Hearsay,
    stopwatch: Stopwatch,
    pub(crate) watchdog: Watchdog,
    pub(crate) split_brain: SplitBrain,
    /// When each fencing pause ends, by this machine's monotonic clock.
    pub(crate) pause_ends: BTreeMap<String, u64>,
    pub(crate) handed_over: HandOver,
    /// The cluster options, as of the last configuration change or the start of the last decision.
    pub(crate) options: Options,
    pub(crate) alerts: Alerts,
    pub(crate) concerns: Concerns,
    pub(crate) counters: Counters,
    pub(crate) out: Vec<Command>,
    pub(crate) ready: VecDeque<Command>,
    pub(crate) next_run: RunId,
    pub(crate) next_proposal: ProposalId,
    pub(crate) journal_records: usize,
    pub(crate) showing: Showing,
    pub(crate) exiting: bool,
    pub(crate) quarantine_reported: bool,
    /// Fencing results that arrived after this node stopped coordinating, by intent: if it coordinates again it need
    /// not repeat those.
    pub(crate) late_outcomes: BTreeMap<String, FenceOutcome>,
    /// Fencing that this node ordered when it last coordinated, by intent, with the deadline for the outcome.
    pub(crate) late_shots: BTreeMap<String, u64>,
    /// When a quarantined node next tries to recover.
    pub(crate) quarantine_again_ms: u64,
    /// When each quarantined member last asked for this node's state.
    pub(crate) state_pulls: BTreeMap<NodeName, u64>,
    /// The last term in which this node would have coordinated, had it not been quarantined.
    pub(crate) declined: Term,
    /// What is wrong with the disk that holds the log, if anything.
    pub(crate) storage_trouble: Option<String>,
}

impl Local {
    /// Creates a member with no state yet.
    pub(crate) fn new(identity: Identity, settings: Settings, now: Now) -> Self {
        let (me, life, incarnation) = (
            identity.node.clone(),
            identity.life.clone(),
            identity.incarnation,
        );
        Self {
            own: Own::new(identity.member.raft_id, life.clone(), incarnation),
            others: Others::default(),
            membership: Membership::new(me.clone(), settings.clone(), now.mono_ms),
            executor: Executor::new(me.clone(), life, incarnation),
            requests: Requests::new(&identity),
            dampened: Dampened::default(),
            isolated: Isolated::default(),
            unseen_since_ms: None,
            forecast: NoQuorumForecast::default(),
            takeover: Takeover::default(),
            power: Power::default(),
            boots: Boots::default(),
            greetings: Greetings::default(),
            devices: Devices::default(),
            primitives: BTreeSet::new(),
            blamed: Blamed::default(),
            hearsay: Hearsay::default(),
            stopwatch: Stopwatch::default(),
            watchdog: Watchdog::default(),
            split_brain: SplitBrain::default(),
            pause_ends: BTreeMap::new(),
            handed_over: HandOver::default(),
            options: Options::of(&Element::new("cib"), now.wall_s),
            alerts: Alerts::default(),
            clocks: Clocks::new(now),
            concerns: Concerns::default(),
            counters: Counters::default(),
            identity,
            supports: Level::SUPPORTED,
            settings,
            now,
            woke_ms: now.mono_ms,
            admitted_ms: None,
            state: Replicated::default(),
            raft: Raft::default(),
            obeyed: None,
            leads: None,
            out: Vec::new(),
            ready: VecDeque::new(),
            next_run: 0,
            next_proposal: 0,
            journal_records: 0,
            showing: Showing::default(),
            exiting: false,
            quarantine_reported: false,
            late_outcomes: BTreeMap::new(),
            late_shots: BTreeMap::new(),
            quarantine_again_ms: 0,
            state_pulls: BTreeMap::new(),
            declined: 0,
            storage_trouble: None,
        }
    }

    /// Resumes what an earlier incarnation in the same life was doing. Call once, before any input.
    pub(crate) fn recover(&mut self, records: Vec<JournalRecord>) {
        let mine =
            |r: &JournalRecord| matches!(r, JournalRecord::Life(l) if *l == self.identity.life);
        self.journal_records = records.len();
        if let Some(start) = records.iter().rposition(mine) {
            let records = &records[start..];
            for record in records {
                self.own.recover(record);
                if let JournalRecord::StatusOf { node, status } = record {
                    self.take_status(node, status);
                }
            }
            self.executor.recover(self.now, records, &self.own);
        } else {
            let life = self.identity.life.clone();
            self.out.push(Command::Journal(JournalRecord::Life(life)));
        }
        self.tell_clock();
        self.tell_unseen();
        self.own.set_attribute("shutdown", None, &mut self.out);
        self.executor
            .begin_all(self.now, &mut self.own, &mut self.out);
        self.flush();
    }

    /// Takes over a complete status. That of a newer life is ignored until the older life is declared over; otherwise
    /// the record of what the older life was migrating, and where to, would be lost.
    pub(crate) fn take_status(&mut self, node: &NodeName, status: &NodeStatus) -> StatusUpdate {
        self.others.pull_is_answered(node);
        let ids = status.member.zip(self.state.members.get(node));
        let has_joined_since = ids.is_some_and(|(of, now)| of < now.member.raft_id);
        if has_joined_since {
            return StatusUpdate::Nothing;
        }
        if self.is_too_new(node, &status.stamp) {
            self.note_position(node, status);
            return StatusUpdate::Nothing;
        }
        self.others.full(node, status)
    }

    /// Asks a member for its complete status, unless that is on its way: every change that arrives before it shows a gap
    /// too, and a status can have megabytes.
    pub(crate) fn pull_status(&mut self, node: &NodeName) {
        let (run, ms) = (self.identity_of(node), self.ms());
        let again_ms = ms + self.settings.order_resend_ms;
        if self.others.note_pull(node, run, ms, again_ms) {
            self.send(node, Message::StatusPull);
        }
    }

    pub(crate) fn is_too_new(&self, node: &NodeName, stamp: &Stamp) -> bool {
        let member = self.state.members.get(node).filter(|m| m.is_active());
        let admitted = member.and_then(|m| m.admitted.as_ref());
        admitted.is_some_and(|life| life.number < stamp.life.number)
    }

    pub(crate) fn configuration_changed(&mut self) {
        self.options = Options::of(&self.state.cib, self.now.wall_s);
        self.devices = Devices::of(&self.state.cib);
        self.primitives = renamed::primitive_ids(&self.state.cib);
        self.check_alerts();
        self.power.ask_anew();
        self.rehearse_soon();
    }

    /// Tells the membership whose end is expected.
    pub(crate) fn note_who_left(&mut self) {
        let left = self.state.members.iter().filter(|(_, m)| m.left);
        self.membership.left = left.map(|(name, _)| name.clone()).collect();
    }

    pub(crate) fn peers_changed(&mut self) {
        self.note_who_left();
        let ms = self.ms();
        let members = self.state.members.iter();
        let members = members.map(|(name, m)| (name, m.member.raft_id));
        for gone in self.membership.set_peers(ms, members) {
            self.others.forget(&gone);
            self.takeover.forget(&gone);
            self.power.forget(&gone);
            self.hearsay.forget(&gone);
        }
        for (name, m) in &self.state.members {
            self.others.keep_member(name, m.member.raft_id);
        }
        self.membership.hurry(ms);
    }

    fn last_heard_of(&self, node: &NodeName) -> Option<JournalRecord> {
        let status = self.others.get(node)?.to_status();
        let node = node.clone();
        Some(JournalRecord::StatusOf { node, status })
    }

    /// Whether this node should call an election: it is the first of the voters that are up, and those are a majority.
    fn is_first_voter_up(&self) -> bool {
        let sets = self.voter_sets();
        let is_up = |n: &&NodeName| self.membership.is_up(n);
        let majority = |set: &BTreeSet<NodeName>| 2 * set.iter().filter(is_up).count() > set.len();
        let first = self.voter_names().into_iter().find(|n| is_up(&n));
        !sets.is_empty() && sets.iter().all(majority) && first.as_deref() == Some(self.me())
    }

    pub(crate) fn flush(&mut self) {
        let journalled = |c: &Command| matches!(c, Command::Journal(_) | Command::RunAgent { .. });
        self.journal_records += self.out.iter().filter(|c| journalled(c)).count();
        if self.journal_records > JOURNAL_RECORDS && !self.out.iter().any(journalled) {
            self.journal_records = 0;
            let mut records = vec![JournalRecord::Life(self.identity.life.clone())];
            records.extend(self.executor.records());
            records.extend(self.own.records());
            let lost = self.state.members.keys().filter(|n| self.is_lost(n));
            records.extend(lost.filter_map(|n| self.last_heard_of(n)));
            self.out.push(Command::JournalRewrite(records));
        }
        self.ready.extend(self.out.drain(..));
    }

    // Queries about this node, used by the other modules.

    pub(crate) fn ms(&self) -> u64 {
        self.now.mono_ms
    }

    pub(crate) fn me(&self) -> &NodeName {
        &self.identity.node
    }

    pub(crate) fn log(&mut self, severity: Severity, text: String) {
        self.out.push(Command::Log { severity, text });
    }

    pub(crate) fn send(&mut self, to: &NodeName, message: Message) {
        self.out.push(Command::Send {
            to: to.clone(),
            message,
        });
    }

    pub(crate) fn propose(&mut self, entry: Entry) -> ProposalId {
        self.next_proposal += 1;
        let proposal = self.next_proposal;
        self.concerns.proposes(proposal);
        self.out.push(Command::Propose { proposal, entry });
        proposal
    }

    pub(crate) fn schedule(&mut self, cib: Element) -> RunId {
        self.next_run += 1;
        let run = self.next_run;
        // Options may contain rules that depend on the time.
        self.options = Options::of(&self.state.cib, self.now.wall_s);
        self.out.push(Command::Schedule {
            run,
            cib,
            now_s: self.now.wall_s,
        });
        run
    }

    /// The names of all voters.
    pub(crate) fn voter_names(&self) -> BTreeSet<NodeName> {
        self.voter_sets().into_iter().flatten().collect()
    }

    /// The names of the voters, set by set.
    fn voter_sets(&self) -> Vec<BTreeSet<NodeName>> {
        self.names_of(&self.raft.voters)
    }

    /// The names of these voters. A voter that the log does not name yet still counts, under a placeholder that never
    /// answers.
    fn names_of(&self, sets: &[BTreeSet<RaftId>]) -> Vec<BTreeSet<NodeName>> {
        let name = |id: &RaftId| match self.state.name_of(*id) {
            Some(name) => name.clone(),
            None if *id == self.identity.member.raft_id => self.identity.node.clone(),
            None => format!("#{id}").into(),
        };
        let names = |set: &BTreeSet<RaftId>| set.iter().map(name).collect();
        sets.iter().map(names).collect()
    }

    /// Whether another member is up that could run something.
    pub(crate) fn is_anybody_else_there(&self) -> bool {
        let members = self.state.members.iter();
        let mut others = members.filter(|(name, m)| *name != self.me() && m.is_active());
        others.any(|(name, _)| self.membership.is_up(name) && !self.is_witness(name))
    }

    /// Whether every other member that could run something has ended for certain.
    pub(crate) fn is_last(&self) -> bool {
        let mut members = self.state.members.iter();
        members.all(|(name, m)| name == self.me() || !m.is_active() || self.is_witness(name))
    }

    /// Until when this node holds a quorum lease.
    pub(crate) fn lease_until(&self) -> Option<u64> {
        self.membership.lease_end()
    }

    /// Until when this node, as the coordinator, is assured of a quorum.
    pub(crate) fn quorum_until(&self) -> Option<u64> {
        let term = self.leads?;
        let name = |id: &RaftId| match self.state.name_of(*id) {
            None if *id == self.identity.member.raft_id => Some(&self.identity.node),
            name => name,
        };
        let until = |set: &BTreeSet<RaftId>| {
            let known = set.iter().filter_map(name);
            self.membership
                .quorum_until(self.ms(), term, set.len(), known)
        };
        // Every voter set must assure it.
        self.raft.voters.iter().map(until).min().flatten()
    }

    pub(crate) fn keep_own_lease(&mut self) {
        if let Some(until_ms) = self.quorum_until() {
            self.membership.extend_lease(until_ms);
        }
    }

    pub(crate) fn has_lease(&self) -> bool {
        let is_assured = self.lease_until().is_some_and(|end| self.ms() < end);
        is_assured && !self.own_life_ended() && !self.another_may_lead()
    }

    /// Whether the log says that this node's current life has ended, because a device or an operator was wrong. Its
    /// resources may be running elsewhere by now.
    pub(crate) fn own_life_ended(&self) -> bool {
        let member = self.state.members.get(self.me());
        let ended = member.is_some_and(|m| {
            m.member.raft_id == self.identity.member.raft_id && self.identity.life.number <= m.ended
        });
        ended || self.gives_way()
    }

    /// Whether this node, as the coordinator, has a quorum.
    pub(crate) fn may_coordinate(&self) -> bool {
        !self.is_untrusted()
            && !self.own_life_ended()
            && !self.another_may_lead()
            && self.quorum_until().is_some_and(|end| self.ms() < end)
    }

    /// The node that this node regards as coordinator.
    pub(crate) fn coordinator(&self) -> Option<&NodeName> {
        match (self.leads, &self.obeyed) {
            (Some(_), _) => Some(self.me()),
            (None, Some((term, name))) if *term == self.executor.term() => Some(name),
            _ => None,
        }
    }

    pub(crate) fn beat_if_due(&mut self) {
        if self.membership.is_beat_due(self.ms()) {
            let (ms, content) = (self.ms(), self.beat_content());
            self.membership.beat_to_all(ms, &content, &mut self.out);
        }
    }

    pub(crate) fn beat_content(&self) -> BeatContent {
        // A node that must not start anything does not claim to lead: a leader that serves would give way to it.
        let until_ms = self.quorum_until().filter(|_| !self.another_may_lead());
        let lease_ms = until_ms.unwrap_or(0).saturating_sub(self.ms());
        BeatContent {
            term: self.executor.term(),
            coordinator: self.coordinator().cloned(),
            stamp: self.own.stamp().clone(),
            lease_ms,
            storage_failing: self.storage_trouble.is_some(),
        }
    }

    /// The id of a node in the configuration.
    pub(crate) fn node_id(&self, name: &str) -> String {
        let id = evaluate::listed(&self.state.cib, name).and_then(Element::id);
        match (id, self.state.members.get(name)) {
            (Some(id), _) => id.to_owned(),
            (None, Some(member)) => member.member.raft_id.to_string(),
            (None, None) => name.to_owned(),
        }
    }

    /// Nodes in the configuration that are not members, because they have not joined yet or were removed. They cannot
    /// run anything and are certainly down.
    fn strangers(&self, standings: &[(NodeName, Standing)]) -> Vec<(NodeName, Standing)> {
        let nodes = self
            .state
            .cib
            .child("configuration")
            .and_then(|c| c.child("nodes"));
        let listed = nodes.into_iter().flat_map(|n| n.children_named("node"));
        let names = listed
            .filter(|n| !evaluate::is_remote(n))
            .filter_map(|n| n.attr("uname"))
            .filter(|name| !standings.iter().any(|(n, _)| **n == **name));
        names.map(|name| (name.into(), Standing::Offline)).collect()
    }

    /// The latest status of a node that has reached this one.
    pub(crate) fn status_of(&self, node: &str) -> Option<&crate::status::HeldStatus> {
        if node == &**self.me() {
            Some(self.own.status())
        } else {
            self.others.get(node)
        }
    }

    /// Members that the coordinator hears but this node does not: they are not lost, only the path between the two is
    /// broken.
    fn unheard(&self) -> Vec<NodeName> {
        let follows = self.membership.has_lost_any() && self.leads.is_none() && self.has_lease();
        let coordinator = self.obeyed.as_ref().filter(|_| follows);
        let heard = coordinator.into_iter();
        let heard = heard.flat_map(|(_, name)| self.membership.heard_by(name));
        heard.filter(|n| self.is_lost(n)).cloned().collect()
    }

    /// Publishes the members this node does not hear, so that tools on any node can report a broken path that only its
    /// two ends see.
    pub(crate) fn tell_unheard(&mut self) {
        let unheard = self.unheard().join(" ");
        let value = Some(unheard).filter(|names| !names.is_empty());
        self.own.set_attribute(UNHEARD, value, &mut self.out);
    }

    fn unheard_by(&self, node: &NodeName) -> Vec<String> {
        let attributes = self.status_of(node).map(|k| &k.attributes);
        let names = attributes.and_then(|a| a.get(UNHEARD));
        let names = names.iter().flat_map(|names| names.split(' '));
        names.map(str::to_owned).collect()
    }

    pub(crate) fn appearance(&self) -> Appearance {
        let unheard = self.unheard();
        let standing = |name: &NodeName| match unheard.contains(name) {
            true => Standing::Online,
            false => self.standing(name),
        };
        let names = self.state.members.keys();
        Appearance {
            standings: names.map(|n| (n.clone(), standing(n))).collect(),
            coordinator: self.coordinator().cloned(),
            quorate: self.has_lease(),
        }
    }

    /// Configuration and status in one document, as tools see it.
    pub(crate) fn document(&self) -> Element {
        let shown = self.appearance();
        let dc = shown.coordinator.map(|n| self.node_id(&n));
        self.assembled(&shown.standings, dc.as_deref(), shown.quorate)
    }

    pub(crate) fn assembled(
        &self,
        standings: &[(NodeName, Standing)],
        dc: Option<&str>,
        quorate: bool,
    ) -> Element {
        let strangers = self.strangers(standings);
        let shown: Vec<Shown<'_>> = standings
            .iter()
            .chain(&strangers)
            .filter(|(name, _)| !self.is_witness(name))
            .map(|(name, standing)| Shown {
                name,
                id: self.node_id(name),
                standing: *standing,
                status: match standing {
                    Standing::Offline => None,
                    Standing::Detached => self.status_of_detached(name).map(Cow::Owned),
                    Standing::Online => self.status_of_online(name, standings),
                    _ => self.status_of(name).map(Cow::Borrowed),
                }
                .map(|status| self.by_own_clock(name, status)),
            })
            .collect();
        document::assemble(&self.state.cib, &shown, dc, quorate)
    }

    pub(crate) fn member_view(&self, now: Now, name: &NodeName) -> MemberView {
        let Some(state) = self.state.members.get(name) else {
            return MemberView::default();
        };
        let peer = self.membership.peer(name);
        let identity = peer.and_then(|p| p.identity.as_ref());
        let (life, incarnation) = if name == self.me() {
            (self.identity.life.number, self.identity.incarnation)
        } else {
            identity.map_or((state.admitted.as_ref().map_or(0, |l| l.number), 0), |i| {
                (i.life.number, i.incarnation)
            })
        };
        let reach = peer.map(|p| p.reach);
        let text = match reach {
            _ if state.left => "left",
            None | Some(Reach::Up) if state.is_active() => "online",
            None | Some(Reach::Up) => "joining",
            Some(Reach::DaemonDown { .. }) => "daemon-down",
            _ if !state.is_active() => "off",
            Some(Reach::Unknown) => "unknown",
            Some(Reach::Lost { .. }) if self.unheard().contains(name) => "online",
            Some(Reach::Lost { .. }) => "lost",
        };
        MemberView {
            node: name.clone(),
            raft_id: state.member.raft_id,
            state: text.to_owned(),
            life,
            incarnation,
            storage_failing: self.storage_fails(name),
            unheard: self.unheard_by(name),
            silent_ms: peer.map_or(0, |p| now.mono_ms.saturating_sub(p.silent_since_ms)),
            waits: self.waits(name),
            known_off: self.known_off(name).is_some(),
            devices_silent: self.are_devices_silent(name),
            votes: self.raft.may_vote(state.member.raft_id),
            witness: self.is_witness(name),
            watchdog_ms: state.watchdog_ms,
            fence_loop: self.fence_loop(name),
            fence_time_ms: self.fence_time_ms(name),
            slack_ms: peer.map_or(0, |p| self.membership.slack_ms(p)),
            supports: self.supported_by(name),
            stalls: self.membership.stalls_of(now.mono_ms, name),
            addresses: state.member.addresses.clone(),
            ports: state.member.ports,
        }
    }

    /// Every member in the log, with addresses: the shell keeps connections to them and needs them for `ChangeVoters`.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.state
            .members
            .values()
            .map(|m| m.member.clone())
            .collect()
    }

    /// Handles a coordinator's query: obey it, drop orders that have not started, and send the complete status
    /// (safety.md, 8).
    pub(crate) fn asked(&mut self, from: &NodeName, term: Term, next_order: u64) {
        if !self.executor.adopt(term, &mut self.out) {
            return;
        }
        self.executor.void(term, next_order);
        self.obeyed = Some((term, from.clone()));
        let lost = |r: Reach| matches!(r, Reach::Lost { .. });
        let lost = self.membership.peers().filter(|(_, p)| lost(p.reach));
        let of_lost = lost.filter_map(|(n, _)| Some((n.clone(), self.others.get(n)?.to_status())));
        for (node, status) in of_lost.collect::<Vec<_>>() {
            self.send(from, Message::StatusOf { node, status });
        }
        let status = NodeStatus {
            void_below: Some(next_order),
            ..self.own.full()
        };
        self.send(from, Message::Answer { term, status });
        let content = self.beat_content();
        self.membership
            .beat_to(self.now.mono_ms, from, &content, &mut self.out);
    }

    /// Passes an order to the executor. Returns whether it was accepted.
    pub(crate) fn order(&mut self, from: &NodeName, term: Term, life: &Life, order: Order) -> bool {
        let erased = match &order.kind {
            OrderKind::Forget { resource } if order.transition_key == unseen::BY_OPERATOR => {
                Some(resource.clone())
            }
            _ => None,
        };
        let (own, out) = (&mut self.own, &mut self.out);
        let holds = self
            .executor
            .order(self.now, from, term, life, order, own, out);
        if let Some(resource) = erased.filter(|_| holds) {
            self.refreshed(&resource);
        }
        holds
    }

    /// Keeps a confirmed fencing result, so that a later coordinator need not repeat the fencing.
    pub(crate) fn keep_outcome(&mut self, intent: &str, outcome: FenceOutcome) {
        self.late_shots.remove(intent);
        if matches!(outcome, FenceOutcome::Confirmed { .. }) {
            self.late_outcomes.insert(intent.to_owned(), outcome);
        }
    }

    /// What every member does when another one is lost.
    fn lost(&mut self, node: &NodeName) {
        if self.raft.leader.as_ref() == Some(node) && self.is_first_voter_up() {
            let gone = if self.membership.left.contains(node) {
                "has left"
            } else {
                "is lost"
            };
            let text = format!("leader {node} {gone}: starting an election");
            self.log(Severity::Info, text);
            self.out.push(Command::Campaign);
        }
        let record = self.last_heard_of(node);
        self.out.extend(record.map(Command::Journal));
    }

    /// Handles a member coming or going; `lead` is called for this node's role as coordinator.
    pub(crate) fn member_event(&mut self, event: &Event, lead: impl FnOnce(&mut Self)) {
        if let Event::Lost(node) = event {
            self.lost(node);
        }
        lead(self);
        self.alert_member(event);
    }

    /// Handles a change of a node's status, this node's or another's. `whole`: this status replaces the one held
    /// before.
    pub(crate) fn status_changed(
        &mut self,
        node: &NodeName,
        changes: &[JournalRecord],
        whole: bool,
    ) {
        self.isolated_moved(node);
        self.note_arrivals(changes);
        let history = |r: &JournalRecord| matches!(r, JournalRecord::Resource { .. });
        if node == self.me() && changes.iter().any(history) {
            self.rehearse_soon();
        }
        self.alert_attributes(node, changes, whole);
    }

    /// Names of the attributes that count a resource's failures on a node.
    pub(crate) fn fail_counts(&self, node: &str, resource: &str) -> Vec<String> {
        let known = self.status_of(node).map(|k| k.attributes.keys());
        let of_resource = |name: &String| {
            let rest = name
                .strip_prefix("fail-count-")
                .or_else(|| name.strip_prefix("last-failure-"));
            let rest = rest.unwrap_or_default();
            rest == resource
                || rest
                    .strip_prefix(resource)
                    .is_some_and(|r| r.starts_with('#'))
        };
        known
            .into_iter()
            .flatten()
            .filter(|n| of_resource(n))
            .cloned()
            .collect()
    }

    /// The current life and incarnation of a node, as far as known.
    pub(crate) fn identity_of(&self, node: &NodeName) -> Option<PeerIdentity> {
        if node == self.me() {
            return Some(PeerIdentity {
                life: self.identity.life.clone(),
                incarnation: self.identity.incarnation,
            });
        }
        self.membership.peer(node).and_then(|p| p.identity.clone())
    }

    /// The last life of a node that fencing should end; a newer one must not be fenced.
    pub(crate) fn life_to_end(&self, node: &NodeName) -> u64 {
        let member = self.state.members.get(node).filter(|m| m.is_active());
        match member.and_then(|m| m.admitted.as_ref()) {
            Some(life) => life.number,
            None => self.identity_of(node).map_or(0, |i| i.life.number),
        }
    }

    pub(crate) fn is_present(&self, node: &NodeName) -> bool {
        node == self.me() || self.membership.is_up(node)
    }

    /// Whether a node is up, or only its daemon is briefly away.
    pub(crate) fn may_return(&self, node: &NodeName) -> bool {
        let reach = self.membership.peer(node).map(|p| p.reach);
        self.is_present(node) || matches!(reach, Some(Reach::DaemonDown { .. }))
    }

    /// How the scheduler sees a node.
    pub(crate) fn standing(&self, node: &NodeName) -> Standing {
        let Some(member) = self.state.members.get(node) else {
            return Standing::Offline;
        };
        let detached = !member.detached.is_empty() && !broken::is(Breakage::DetachedIsForgotten);
        if !member.is_active() && detached {
            return Standing::Detached;
        }
        if !member.is_active() {
            return match self.is_present(node) {
                true => Standing::Joining,
                false => Standing::Offline,
            };
        }
        match self.is_lost(node) {
            true if self.is_witness(node) => Standing::Offline,
            true if self.options.fencing || self.is_taken_for_stopped(node) => Standing::Unclean,
            true => Standing::Held,
            false => Standing::Online,
        }
    }
}
