//! A test stage for one core: it plays the log, the fencing daemon, this node's agents and the other members.

#![allow(dead_code, reason = "each story uses a part")]

use cib::Element;
use crmd_core::{
    Identity, Node,
    command::{Command, Progress, ProposalId, Series, Takeover},
    entry::Entry,
    host::HostEvent,
    input::{AgentOutcome, DeviceSays, ExecStatus, FenceOutcome, HostFinding, Input, ProposeError},
    journal::JournalRecord,
    message::{Beat, MachineId, Message, NodeStatus, Order, OrderKind},
};
use protocol::{
    action::AgentAction,
    fencing::Grade,
    ids::{Life, NodeName, Now, RaftId, Stamp},
    level::Level,
    member::{Member, Ports},
    request::{CibChange, Request, Response},
    settings::Settings,
    sides::Standing,
};
use std::collections::{BTreeMap, BTreeSet};

/// After this many intents are refused, the stage stops answering, so that a core that retries at once cannot overflow
/// the stack.
const REFUSALS: usize = 100;

/// Term of the coordinator in every story.
pub(crate) const TERM: u64 = 2;

/// The attribute in which a member says which feature level it supports.
pub(crate) const SUPPORTS: &str = "private:systole-supports";

/// One core, surrounded by simulated members.
pub(crate) struct Stage {
    pub(crate) node: Node,
    pub(crate) now_ms: u64,
    pub(crate) index: u64,
    /// Members that this node hears.
    pub(crate) heard: BTreeSet<&'static str>,
    /// Members that only the other nodes hear.
    pub(crate) elsewhere: BTreeSet<&'static str>,
    /// Pairs of members that cannot reach each other.
    pub(crate) cuts: Vec<[&'static str; 2]>,
    /// Members that are heard but receive nothing.
    pub(crate) deaf: BTreeSet<&'static str>,
    /// Members execute their orders at once and report the results.
    pub(crate) obey: bool,
    /// Life number, boot id and daemon run of each member, if not the first ones.
    pub(crate) lives: BTreeMap<&'static str, (u64, &'static str, u64)>,
    /// The machines that members name in their heartbeats.
    pub(crate) machines: BTreeMap<&'static str, MachineId>,
    /// Operations that members do not complete.
    pub(crate) slow: BTreeSet<&'static str>,
    /// Resources that fail to start on this node.
    pub(crate) failing: BTreeSet<&'static str>,
    /// Resources that fail to stop on this node.
    pub(crate) stuck: BTreeSet<&'static str>,
    /// The reason that this node's agents give.
    pub(crate) says: String,
    /// What hosts answer to a probe; `None`: probes get no answer.
    pub(crate) finding: Option<HostFinding>,
    /// The status that each member publishes.
    pub(crate) statuses: BTreeMap<String, NodeStatus>,
    pub(crate) leader: &'static str,
    pub(crate) term: u64,
    /// Requests to change the voters have no effect.
    pub(crate) keeps_voters: bool,
    /// The log refuses fencing intents.
    pub(crate) refuses_intents: bool,
    /// What fence devices report at once; `None`: they never answer.
    pub(crate) fences_with: Option<Grade>,
    /// The other nodes say that their disks fail.
    pub(crate) other_disks_fail: bool,
    /// Fencing fails.
    pub(crate) fails_to_fence: bool,
    /// A device, and whether it reports every node "on"; `None`: no device can be asked.
    pub(crate) power: Option<(&'static str, bool)>,
    /// That device leaves every other question unanswered.
    pub(crate) forgetful: bool,
    /// The life that the last fencing order named.
    pub(crate) fenced_life: u64,
    /// The intent of that order.
    pub(crate) fenced_intent: String,
    /// That order was marked as one that an earlier coordinator has begun.
    pub(crate) was_resumed: bool,
    /// What the core has last said about its side of a takeover.
    pub(crate) standing: Standing,
    /// This many of the next questions hang: the test answers them.
    pub(crate) power_hangs: usize,
    /// The device reports this node itself as off.
    pub(crate) is_cut_off: bool,
    /// The nodes that the device was asked about, and whether they were silent.
    pub(crate) asked_power: Vec<(String, bool)>,
    /// The time that the last of these questions was given.
    pub(crate) power_timeout_ms: u64,
    /// The log accepts everything but commits nothing, because its disks stall.
    pub(crate) stalls: bool,
    /// The entries it has accepted since.
    pub(crate) held: Vec<Entry>,
    last_held: ProposalId,
    /// The refused fencing intents, with their time.
    pub(crate) intents: Vec<(u64, ProposalId)>,
    /// Number of configuration changes that this node proposed.
    pub(crate) changes: usize,
    /// Nodes that it ordered to be fenced.
    pub(crate) fenced: Vec<String>,
    /// For each order that left out devices, those devices.
    pub(crate) fenced_without: Vec<Vec<String>>,
    /// The entries of the log.
    pub(crate) applied: Vec<Entry>,
    /// Nodes that it ordered to be switched on.
    pub(crate) opened: Vec<String>,
    /// The voter sets that it requested.
    pub(crate) voters: Vec<BTreeSet<RaftId>>,
    /// The learners that were last requested.
    pub(crate) learners: BTreeSet<RaftId>,
    /// For each takeover, the voters declared down.
    pub(crate) took_over: Vec<BTreeSet<RaftId>>,
    /// A request for a new generation is carried out, like a takeover.
    pub(crate) founds: bool,
    /// The nodes to which it handed the leadership.
    pub(crate) handed_to: Vec<RaftId>,
    /// The messages it sent.
    pub(crate) said: Vec<(NodeName, Message)>,
    /// The agent actions it ran: resource and operation.
    pub(crate) ran: Vec<(String, String)>,
    /// Its replies to local callers.
    pub(crate) answers: Vec<Response>,
    /// Its journal records.
    pub(crate) journal: Vec<JournalRecord>,
    /// Time-out of the last stop.
    pub(crate) stop_limit_ms: u64,
    /// Number of scheduler runs.
    pub(crate) decisions: usize,
    /// For each transition, the series of files in which its input is kept.
    pub(crate) kept: Vec<Series>,
    /// Operations that do not end on this node until they are killed.
    pub(crate) hangs: BTreeSet<&'static str>,
    /// When it last fed its watchdog; `None`: that is not running.
    pub(crate) fed_ms: Option<u64>,
    /// Its daemon has exited.
    pub(crate) has_left: bool,
    /// It will distrust its log at the next start.
    pub(crate) distrusts_log: bool,
    /// How far its wall clock is ahead.
    pub(crate) ahead_s: i64,
    /// Resources that are not running on this node until they are started again.
    pub(crate) crashed: BTreeSet<&'static str>,
    /// Resources whose monitor fails on this node, however often they are started.
    pub(crate) sick: BTreeSet<&'static str>,
    /// Its watchdog cannot be started.
    pub(crate) refuses_watchdog: bool,
    /// Its alerts: kind, node and description.
    pub(crate) alerts: Vec<String>,
    /// The lines of its log.
    pub(crate) logged: Vec<String>,
    /// The documents that tools got.
    pub(crate) documents: Vec<Element>,
}

pub(crate) fn member(name: &str, raft_id: RaftId) -> Member {
    Member {
        node: name.into(),
        raft_id,
        addresses: vec!["192.0.2.1".to_owned()],
        ports: Ports::default(),
    }
}

pub(crate) fn life(number: u64, boot: &str) -> Life {
    let id = boot.to_owned();
    Life { number, id }
}

pub(crate) fn ended(rc: i32) -> AgentOutcome {
    AgentOutcome {
        rc,
        status: ExecStatus::Done,
        reason: String::new(),
        started_wall_s: 1_800_000_000,
        exec_ms: 1,
        queue_ms: 0,
    }
}

impl Stage {
    /// Node a in a cluster of a, b and c, all of which vote and are heard.
    pub(crate) fn new() -> Self {
        Self::in_life(life(1, "a"))
    }

    /// The same in another life of a.
    pub(crate) fn in_life(life: Life) -> Self {
        Self::with(life, Settings::default())
    }

    /// The same with other settings.
    pub(crate) fn with(life: Life, settings: Settings) -> Self {
        Self::founded(life, settings, 1)
    }

    /// The same in a cluster that was created at this feature level, and has been upgraded since. It keeps the defaults of that level.
    pub(crate) fn founded(life: Life, settings: Settings, level: u32) -> Self {
        let mut stage = Self::at_level(life, settings, level);
        if level < Level::SUPPORTED.number() {
            let level = Level::SUPPORTED;
            stage.apply(Entry::FeatureLevel { level });
        }
        stage
    }

    /// The same in a cluster that still has the level at which it was created.
    pub(crate) fn at_level(life: Life, settings: Settings, level: u32) -> Self {
        let identity = Identity {
            node: "a".into(),
            life,
            incarnation: 1,
            version: "test".to_owned(),
            member: member("a", 1),
            machine: None,
        };
        let now = Now {
            mono_ms: 1_000,
            wall_s: 1_800_000_000,
        };
        let settings = Settings {
            node_action_limit: 2,
            ..settings
        };
        let mut stage = Self {
            node: Node::create(identity, settings, now),
            now_ms: 1_000,
            index: 0,
            heard: BTreeSet::from(["b", "c"]),
            elsewhere: BTreeSet::new(),
            cuts: Vec::new(),
            deaf: BTreeSet::new(),
            obey: false,
            lives: BTreeMap::new(),
            machines: BTreeMap::new(),
            slow: BTreeSet::new(),
            failing: BTreeSet::new(),
            stuck: BTreeSet::new(),
            says: String::new(),
            finding: None,
            statuses: BTreeMap::new(),
            leader: "a",
            term: TERM,
            keeps_voters: false,
            refuses_intents: false,
            fences_with: None,
            fails_to_fence: false,
            power: None,
            forgetful: false,
            fenced_life: 0,
            fenced_intent: String::new(),
            was_resumed: false,
            standing: Standing::default(),
            power_hangs: 0,
            is_cut_off: false,
            asked_power: Vec::new(),
            power_timeout_ms: 0,
            stalls: false,
            other_disks_fail: false,
            held: Vec::new(),
            last_held: 0,
            intents: Vec::new(),
            changes: 0,
            fenced: Vec::new(),
            fenced_without: Vec::new(),
            applied: Vec::new(),
            opened: Vec::new(),
            voters: Vec::new(),
            learners: BTreeSet::new(),
            took_over: Vec::new(),
            founds: false,
            handed_to: Vec::new(),
            said: Vec::new(),
            ran: Vec::new(),
            answers: Vec::new(),
            journal: Vec::new(),
            stop_limit_ms: 0,
            decisions: 0,
            kept: Vec::new(),
            hangs: BTreeSet::new(),
            fed_ms: None,
            has_left: false,
            distrusts_log: false,
            ahead_s: 0,
            crashed: BTreeSet::new(),
            sick: BTreeSet::new(),
            refuses_watchdog: false,
            alerts: Vec::new(),
            logged: Vec::new(),
            documents: Vec::new(),
        };
        stage.tell(Input::RaftMembers {
            voters: vec![[1, 2, 3].into()],
            learners: BTreeSet::new(),
        });
        if let Some(level) = Level::try_from(level).ok().filter(|it| *it > Level::ONE) {
            stage.apply(Entry::FeatureLevel { level });
        }
        for (raft_id, name) in (1..).zip(["a", "b", "c"]) {
            stage.apply(Entry::MemberAdded(member(name, raft_id)));
        }
        stage
    }

    /// The same, with a as coordinator and all nodes admitted.
    pub(crate) fn coordinating() -> Self {
        let mut stage = Self::new();
        stage.lead(TERM);
        stage.pass(1_000);
        stage
    }

    /// The same, with members that execute their orders.
    pub(crate) fn serving() -> Self {
        let mut stage = Self::coordinating();
        stage.obey = true;
        stage
    }

    /// Nodes a and b alone, both admitted; a leads.
    pub(crate) fn pair() -> Self {
        let mut stage = Self::serving();
        for request in [options(), device()] {
            stage.ask(request);
        }
        stage.heard.remove("c");
        let node = "c".into();
        stage.apply(Entry::MemberRemoved { node });
        stage.pass(2_000);
        stage
    }

    /// Node b falls silent, and the log can commit nothing.
    pub(crate) fn lose_b(&mut self) {
        self.heard.remove("b");
        self.stalls = true;
    }

    /// Node a becomes the coordinator.
    pub(crate) fn lead(&mut self, term: u64) {
        (self.term, self.leader) = (term, "a");
        let leader = Some("a".into());
        self.tell(Input::Leader { term, leader });
        self.tell(Input::LeaderReady { term });
    }

    /// The current time.
    pub(crate) fn moment(&self) -> Now {
        Now {
            mono_ms: self.now_ms,
            wall_s: 1_800_000_000 + (self.now_ms / 1_000) as i64 + self.ahead_s,
        }
    }

    pub(crate) fn tell(&mut self, input: Input) {
        self.node.take(self.moment(), input);
        self.carry_out_all();
    }

    pub(crate) fn notice(&mut self, event: HostEvent) {
        self.tell(Input::Host(event));
    }

    /// These interfaces have no carrier. The only link to the other members is on eth0.
    pub(crate) fn lacks_carriers(&mut self, interfaces: &[&str]) {
        self.notice(HostEvent::Carriers {
            missing: interfaces.iter().map(|name| (*name).to_owned()).collect(),
            has_cluster_link: !interfaces.contains(&"eth0"),
        });
    }

    fn carry_out_all(&mut self) {
        assert_eq!(self.node.check_invariants(), Ok(()));
        while let Some(command) = self.node.next_command() {
            self.carry_out(command);
        }
    }

    pub(crate) fn apply(&mut self, entry: Entry) {
        self.index += 1;
        self.applied.push(entry.clone());
        let index = self.index;
        self.tell(Input::Applied { index, entry });
    }

    pub(crate) fn hear(&mut self, from: &str, message: Message) {
        let from = from.into();
        self.tell(Input::Received { from, message });
    }

    pub(crate) fn ask(&mut self, request: Request) {
        let client = 1;
        self.tell(Input::Client { client, request });
    }

    // Long: one arm for each command.
    fn carry_out(&mut self, command: Command) {
        match command {
            Command::Propose { proposal, entry } => self.propose(proposal, entry),
            Command::Schedule { run, cib, now_s } => {
                self.decisions += 1;
                let memory = &mut scheduler::Memory::default();
                let (decision, causes) = scheduler::schedule_with_causes(&cib, now_s, memory);
                let (decision, causes) = (Box::new(decision), Some(Box::new(causes)));
                self.tell(Input::Scheduled {
                    run,
                    decision,
                    causes,
                });
            }
            Command::ChangeVoters { voters, learners } => {
                self.voters.push(voters.clone());
                self.learners.clone_from(&learners);
                if !self.keeps_voters {
                    let voters = vec![voters];
                    self.tell(Input::RaftMembers { voters, learners });
                }
            }
            Command::RunAgent {
                exec,
                action,
                record,
            } => {
                self.journal.push(record);
                let fails = match &*action.operation {
                    "start" => self.failing.contains(&*action.resource),
                    "stop" => self.stuck.contains(&*action.resource),
                    "monitor" if action.interval_ms > 0 => self.sick.contains(&*action.resource),
                    _ => false,
                };
                let restores = action.parameters.contains_key("CRM_meta_may_restore");
                if action.operation == "start"
                    || restores && !self.failing.contains(&*action.resource)
                {
                    self.crashed.remove(&*action.resource);
                }
                let is_gone =
                    action.operation == "monitor" && self.crashed.contains(&*action.resource);
                let rc = if is_gone { 7 } else { self.answer(&action) };
                let outcome = AgentOutcome {
                    started_wall_s: self.moment().wall_s,
                    reason: self.says.clone(),
                    ..ended(if fails { 1 } else { rc })
                };
                if action.operation == "stop" {
                    self.stop_limit_ms = action.timeout_ms;
                }
                let hangs = self.hangs.contains(&*action.operation);
                self.ran.push((action.resource, action.operation));
                if !hangs {
                    self.tell(Input::AgentDone { exec, outcome });
                }
            }
            Command::Fence { order, without, .. }
                if !without.is_empty() && order.action != "on" =>
            {
                self.fenced_without.push(without)
            }
            Command::Fence {
                order, is_resumed, ..
            } => {
                self.was_resumed = is_resumed;
                let target = order.target.to_string();
                self.fenced_life = order.life_number;
                self.fenced_intent.clone_from(&order.intent);
                match &*order.action {
                    "on" => self.opened.push(target),
                    _ => self.fenced.push(target),
                }
                if self.fails_to_fence {
                    let reason = "it does not answer".to_owned();
                    let (intent, outcome) = (order.intent, FenceOutcome::Failed { reason });
                    return self.tell(Input::FenceDone { intent, outcome });
                }
                if let Some(grade) = self.fences_with {
                    let outcome = FenceOutcome::Confirmed {
                        grade,
                        device: "power".to_owned(),
                        by: "a".into(),
                        tried: String::new(),
                    };
                    let intent = order.intent;
                    self.tell(Input::FenceDone { intent, outcome });
                }
            }
            Command::Send { to, message } => self.deliver(to, message),
            Command::ProbeHost { peer, .. } => {
                if let Some(finding) = self.finding {
                    self.tell(Input::HostProbed { peer, finding });
                }
            }
            Command::AskPower {
                target,
                in_doubt,
                timeout_ms,
            } => {
                self.power_timeout_ms = timeout_ms;
                self.asked_power.push((target.to_string(), in_doubt));
                if self.power_hangs > 0 {
                    self.power_hangs -= 1;
                    return;
                }
                let says = |(device, is_on): (&str, bool)| DeviceSays {
                    device: device.to_owned(),
                    config_hash: 1,
                    is_on: is_on && !(self.is_cut_off && *target == *"a"),
                };
                let forgets = self.forgetful && self.asked_power.len().is_multiple_of(2);
                let power = self.power.filter(|_| !forgets);
                let said = power.map(says).into_iter().collect();
                let peer = target;
                self.tell(Input::PowerSaid { peer, said });
            }
            Command::TakeOver(takeover) => self.take_over(takeover),
            Command::FoundGeneration(founding) if self.founds => {
                let takeover = founding.takeover_by(1);
                let voters = takeover.voters(1);
                self.tell(Input::VotersInLog { voters });
                self.take_over(takeover);
            }
            Command::FeedWatchdog { .. } if self.refuses_watchdog => {}
            Command::FeedWatchdog { .. } => {
                self.fed_ms = Some(self.now_ms);
                self.tell(Input::WatchdogRuns);
            }
            Command::Sides(standing) => self.standing = *standing,
            Command::StopWatchdog => self.fed_ms = None,
            Command::TransferLeadership { to } => self.handed_to.push(to),
            Command::Transition(Progress::Begins { series, .. }) => self.kept.push(series),
            Command::Journal(record) => self.journal.push(record),
            Command::Reply { response, .. } => self.answers.push(response),
            Command::KillAgent { exec } => {
                let status = ExecStatus::Cancelled;
                let outcome = AgentOutcome { status, ..ended(1) };
                self.tell(Input::AgentDone { exec, outcome });
            }
            Command::Changed { .. } => self.documents.push(self.node.document()),
            Command::DistrustLog => self.distrusts_log = true,
            Command::TrustLog => self.distrusts_log = false,
            Command::Exit { .. } => self.has_left = true,
            Command::Log { text, .. } => {
                println!("{} ms: {text}", self.now_ms);
                self.logged.push(text);
            }
            Command::Alert(calls) => self.alerts.extend(calls.iter().map(|call| {
                let value = |name| call.environment[&format!("CRM_alert_{name}")].clone();
                ["kind", "node", "desc"].map(value).join(" ")
            })),
            _ => {}
        }
    }

    /// Commits the entries held back, and makes this node's half the only voters.
    fn take_over(&mut self, takeover: Takeover) {
        let voters = takeover.voters(1);
        self.held.extend(takeover.facts);
        self.took_over.push(takeover.down);
        self.stalls = false;
        for entry in std::mem::take(&mut self.held) {
            self.apply(entry);
        }
        let learners = BTreeSet::new();
        self.tell(Input::RaftMembers { voters, learners });
        self.lead(self.term + 10);
    }

    /// The exit code of an agent: if the members obey, probes find nothing; everything else succeeds.
    fn answer(&self, action: &AgentAction) -> i32 {
        let probe = action.operation == "monitor" && action.interval_ms == 0;
        if probe && self.obey { 7 } else { 0 }
    }

    fn deliver(&mut self, to: NodeName, message: Message) {
        self.said.push((to.clone(), message.clone()));
        if !self.heard.contains(&*to) || self.deaf.contains(&*to) {
            return;
        }
        match message {
            Message::Ask { term, .. } => {
                let status = self.status_of(&to);
                self.hear(&to, Message::Answer { term, status });
            }
            Message::Order { order, .. } if self.obey => self.executes(&to, order),
            _ => {}
        }
    }

    /// Another member executes an order at once and publishes the result.
    fn executes(&mut self, name: &str, order: Order) {
        if let OrderKind::SetAttribute { name: key, value } = &order.kind {
            let status = self.statuses.entry(name.to_owned()).or_default();
            status.stamp.sequence += 1;
            match value {
                Some(value) => status.attributes.insert(key.clone(), value.clone()),
                None => status.attributes.remove(key),
            };
            self.publish(name);
            let (term, number, stamp) = (self.term, order.number, self.stamp(name));
            return self.hear(
                name,
                Message::OrderDone {
                    term,
                    number,
                    stamp,
                },
            );
        }
        let OrderKind::Run { action, record, .. } = order.kind else {
            return;
        };
        if self.slow.contains(&*action.operation) {
            return;
        }
        let rc = self.answer(&action).to_string();
        let (resource, interval) = (&action.resource, action.interval_ms.to_string());
        let id = match action.interval_ms {
            0 => format!("{resource}_last_0"),
            _ => format!("{resource}_{}_{interval}", action.operation),
        };
        let status = self.statuses.entry(name.to_owned()).or_default();
        status.stamp.sequence += 1;
        let key = order.transition_key;
        let mut entry = Element::new("lrm_rsc_op")
            .with_attr("id", id)
            .with_attr("operation", &action.operation)
            .with_attr("transition-magic", format!("0:{rc};{key}"))
            .with_attr("transition-key", key)
            .with_attr("on_node", name)
            .with_attr("call-id", status.stamp.sequence.to_string())
            .with_attr("rc-code", rc)
            .with_attr("op-status", "0")
            .with_attr("interval", interval);
        for (name, value) in record.iter().filter(|(name, _)| !name.starts_with('#')) {
            entry.set_attr(name, value);
        }
        let history = Element::new("lrm_resource")
            .with_attr("id", resource)
            .with_attr("class", &action.class)
            .with_attr("type", &action.kind)
            .with_child(entry);
        let history = match action.provider {
            Some(provider) => history.with_attr("provider", provider),
            None => history,
        };
        let history = history.to_xml_compact();
        status.resources.insert(resource.clone(), history);
        self.publish(name);
    }

    /// A member publishes its status.
    pub(crate) fn publish(&mut self, name: &str) {
        let status = self.status_of(name);
        self.hear(name, Message::StatusFull(status));
    }

    fn status_of(&self, name: &str) -> NodeStatus {
        let mut status = self.statuses.get(name).cloned().unwrap_or_default();
        status.stamp = self.stamp(name);
        let supports = format!("{} {}", Level::SUPPORTED, status.stamp.incarnation);
        status
            .attributes
            .entry(SUPPORTS.to_owned())
            .or_insert(supports);
        status
    }

    fn stamp(&self, name: &str) -> Stamp {
        let (number, boot, incarnation) = self.lives.get(name).copied().unwrap_or((1, "", 1));
        let boot = if boot.is_empty() { name } else { boot };
        let status = self.statuses.get(name);
        Stamp {
            life: life(number, boot),
            incarnation,
            sequence: status.map_or(0, |s| s.stamp.sequence),
        }
    }

    fn propose(&mut self, proposal: ProposalId, entry: Entry) {
        if matches!(entry, Entry::FenceIntent { .. }) && self.refuses_intents {
            self.intents.push((self.now_ms, proposal));
            if self.intents.len() > REFUSALS {
                return;
            }
            let result = Err(ProposeError::Failed("the disk is full".to_owned()));
            return self.tell(Input::Proposed { proposal, result });
        }
        if self.stalls {
            self.last_held = proposal;
            return self.held.push(entry);
        }
        self.changes += usize::from(matches!(entry, Entry::Cib { .. }));
        self.apply(entry);
        let result = Ok(self.index);
        self.tell(Input::Proposed { proposal, result });
    }

    /// Commits what a stalled log holds now, and reports the last of it as committed.
    pub(crate) fn commit_held(&mut self) {
        let proposal = self.last_held;
        for entry in std::mem::take(&mut self.held) {
            self.apply(entry);
        }
        let result = Ok(self.index);
        self.tell(Input::Proposed { proposal, result });
    }

    /// Lets time pass: members that are heard send heartbeats, and the core is woken when it asks for it.
    pub(crate) fn pass(&mut self, length_ms: u64) {
        let end_ms = self.now_ms + length_ms;
        while self.now_ms < end_ms {
            self.now_ms += 10;
            if self.now_ms.is_multiple_of(200) {
                for name in self.heard.clone() {
                    self.beat(name);
                }
            }
            if self
                .node
                .poll_timeout()
                .is_some_and(|due| due <= self.now_ms)
            {
                self.tell(Input::Tick);
            }
        }
    }

    pub(crate) fn beat(&mut self, from: &str) {
        let beat = self.beat_of(from);
        self.hear(from, Message::Beat(beat));
    }

    /// Another node sends a heartbeat as the leader of its own cluster.
    pub(crate) fn beat_as_leader(&mut self, from: &str, term: u64) {
        let beat = Beat {
            term,
            coordinator: Some(from.into()),
            lease_ms: 1_000,
            ..self.beat_of(from)
        };
        self.hear(from, Message::Beat(beat));
    }

    fn beat_of(&self, from: &str) -> Beat {
        Beat {
            term: self.term,
            coordinator: Some(self.leader.into()),
            stamp: self.stamp(from),
            heard: self
                .heard
                .union(&self.elsewhere)
                .filter(|n| {
                    !self
                        .cuts
                        .iter()
                        .any(|ends| ends.contains(n) && ends.contains(&from))
                })
                .map(|n| (*n).into())
                .chain(["a".into()])
                .collect(),
            sent_ms: self.now_ms,
            echo_ms: (!self.deaf.contains(from)).then_some(self.now_ms),
            lease_ms: if from == self.leader { 2_000 } else { 0 },
            load: 0.0,
            storage_failing: self.other_disks_fail,
            machine: self.machines.get(from).copied(),
        }
    }

    /// The numbers of the orders sent to a member, and the `next_order` of each query.
    pub(crate) fn orders(&self, to: &str) -> (Vec<u64>, Vec<u64>) {
        let (mut orders, mut asks) = (Vec::new(), Vec::new());
        for (name, message) in &self.said {
            match message {
                Message::Order { order, .. } if **name == *to => orders.push(order.number),
                Message::Ask { next_order, .. } if **name == *to => asks.push(*next_order),
                _ => {}
            }
        }
        (orders, asks)
    }

    /// The transition key of the last order for this operation on `r`.
    pub(crate) fn key_of(&self, operation: &str) -> String {
        let keys = self.said.iter().rev().filter_map(|(_, m)| match m {
            Message::Order { order, .. } => match &order.kind {
                OrderKind::Run { action, .. } => {
                    let wanted = action.resource == "r" && action.operation == operation;
                    wanted.then(|| order.transition_key.clone())
                }
                _ => None,
            },
            _ => None,
        });
        keys.take(1).collect()
    }

    /// A member publishes that it has started an operation on `r`, replacing the history entry of its last one.
    pub(crate) fn begins(&mut self, name: &str, operation: &str, target: &str) {
        let key = self.key_of(operation);
        let status = self.statuses.entry(name.to_owned()).or_default();
        status.stamp.sequence += 1;
        let id = match operation {
            "migrate_to" => "r_migrate_to_0",
            _ => "r_last_0",
        };
        let entry = Element::new("lrm_rsc_op")
            .with_attr("id", id)
            .with_attr("operation", operation)
            .with_attr("transition-magic", format!("-1:193;{key}"))
            .with_attr("transition-key", key)
            .with_attr("on_node", name)
            .with_attr("migrate_source", name)
            .with_attr("migrate_target", target)
            .with_attr("call-id", (status.stamp.sequence + 5).to_string())
            .with_attr("rc-code", "193")
            .with_attr("op-status", "-1")
            .with_attr("interval", "0");
        let before = status.resources.get("r").map(|xml| Element::parse(xml));
        if let Some(Ok(mut history)) = before {
            history.retain_children(|e| e.id() != Some(id));
            history.push(entry);
            let history = history.to_xml_compact();
            status.resources.insert("r".to_owned(), history);
        }
        self.publish(name);
    }

    /// Whether a member was sent an order for this operation on `r`, counting from this message.
    pub(crate) fn was_ordered(&self, since: usize, to: &str, operation: &str) -> bool {
        self.said[since..].iter().any(|(name, m)| match m {
            Message::Order { order, .. } if **name == *to => match &order.kind {
                OrderKind::Run { action, .. } => {
                    action.resource == "r" && action.operation == operation
                }
                _ => false,
            },
            _ => false,
        })
    }

    /// A member wants to leave, or withdraws that.
    pub(crate) fn wishes_to_leave(&mut self, name: &str, wish: bool) {
        let status = self.statuses.entry(name.to_owned()).or_default();
        status.stamp.sequence += 1;
        match wish {
            true => {
                let since = "1800000001".to_owned();
                status.attributes.insert("shutdown".to_owned(), since);
            }
            false => {
                status.attributes.remove("shutdown");
            }
        }
        self.publish(name);
    }

    /// The nodes on which `r` was ordered to start, in order.
    pub(crate) fn starts(&self) -> Vec<&str> {
        let of = |action: &AgentAction| action.resource == "r" && action.operation == "start";
        let orders = self.said.iter().filter_map(|(to, message)| match message {
            Message::Order { order, .. } => match &order.kind {
                OrderKind::Run { action, .. } if of(action) => Some(&**to),
                _ => None,
            },
            _ => None,
        });
        let here = self.ran.iter().filter(|(r, o)| r == "r" && o == "start");
        orders.chain(here.map(|_| "a")).collect()
    }
}

pub(crate) fn resource() -> Request {
    let xml = r#"<primitive id="r" class="ocf" provider="heartbeat" type="Dummy"/>"#;
    create("resources", xml)
}

pub(crate) fn device() -> Request {
    let xml = r#"<primitive id="power" class="stonith" type="lab"/>"#;
    create("resources", xml)
}

/// A location constraint: r prefers this node.
pub(crate) fn prefers(node: &str) -> Request {
    let xml = format!(r#"<rsc_location id="l" rsc="r" node="{node}" score="200"/>"#);
    create("constraints", &xml)
}

/// Enables fencing, and disables probes because b and c do not answer them.
pub(crate) fn options() -> Request {
    let xml = r#"<cluster_property_set id="o"><nvpair id="s" name="stonith-enabled" value="true"/><nvpair id="p" name="enable-startup-probes" value="false"/></cluster_property_set>"#;
    create("crm_config", xml)
}

/// Sets a cluster option.
pub(crate) fn option(name: &str, value: &str) -> Request {
    let xml = format!(
        r#"<cluster_property_set id="o"><nvpair id="{name}" name="{name}" value="{value}"/></cluster_property_set>"#
    );
    change("modify", "crm_config", &xml)
}

fn create(section: &str, xml: &str) -> Request {
    change("create", section, xml)
}

pub(crate) fn change(action: &str, section: &str, xml: &str) -> Request {
    Request::Cib(CibChange {
        action: action.to_owned(),
        section: Some(section.to_owned()),
        xpath: None,
        xml: xml.to_owned(),
        allow_create: action == "modify",
        origin: "root/test".to_owned(),
    })
}

pub(crate) fn order(number: u64, resource: &str) -> Message {
    let action = AgentAction {
        resource: resource.to_owned(),
        class: "ocf".to_owned(),
        provider: Some("heartbeat".to_owned()),
        kind: "Dummy".to_owned(),
        operation: "start".to_owned(),
        interval_ms: 0,
        timeout_ms: 20_000,
        parameters: BTreeMap::new(),
    };
    Message::Order {
        term: TERM,
        life: life(1, "a"),
        order: Order {
            number,
            transition_key: format!("{number}:1:0:00000000-0000-0000-0000-000000000000"),
            kind: OrderKind::Run {
                action,
                target_rc: 0,
                record: BTreeMap::new(),
            },
        },
    }
}

/// An alert for nodes and fencing.
pub(crate) fn pager() -> Request {
    let xml = r#"<alerts><alert id="pager" path="/page"><select><select_nodes/><select_fencing/></select></alert></alerts>"#;
    create("configuration", xml)
}
