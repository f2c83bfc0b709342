//! Three real cores with a perfect log, and with agents and a fence device that do what they are told.

#![allow(clippy::unwrap_used, reason = "nothing here but tests")]

use crate::stage::{change, ended, life, member};
use crmd_core::{
    Identity, Node,
    command::{Command, ExecId, NO_RESULT},
    entry::Entry,
    input::{AgentOutcome, FenceOutcome, Input},
    journal::JournalRecord,
};
use protocol::{
    action::AgentAction,
    fencing::Grade,
    ids::Now,
    request::{Request, Response},
    settings::Settings,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const NAMES: [&str; 3] = ["a", "b", "c"];
const STEP_MS: u64 = 50;
/// The time that an agent takes unless a test says otherwise.
const USUAL_MS: u64 = 500;

/// A running agent.
struct Call {
    node: &'static str,
    exec: ExecId,
    action: AgentAction,
    began: Now,
    ends_ms: u64,
}

pub(crate) struct Cores {
    nodes: BTreeMap<&'static str, Node>,
    leader: &'static str,
    term: u64,
    now_ms: u64,
    log: Vec<Entry>,
    inputs: VecDeque<(&'static str, Input)>,
    running: Vec<Call>,
    /// The times of operations, by resource and operation.
    times_ms: BTreeMap<(String, String), u64>,
    /// From where to where no message passes.
    pub(crate) cuts: Vec<[&'static str; 2]>,
    /// Where each resource really runs, and whether it is promoted there.
    active: BTreeMap<(String, &'static str), bool>,
    /// The operations that have begun, but for monitors, and the fencings: `stop web b`, `post-promote db a`, `fence c`.
    pub(crate) calls: Vec<String>,
    /// The parameters of the last call with these words.
    pub(crate) parameters: BTreeMap<String, BTreeMap<String, String>>,
    /// The transition that has ordered the last call with these words.
    transitions: BTreeMap<String, u64>,
    /// Whether the fence device works.
    pub(crate) can_fence: bool,
    pub(crate) answers: Vec<Response>,
    /// How often a coordinator has given up on a result.
    pub(crate) overdue: usize,
}

fn named(name: &str) -> &'static str {
    NAMES.into_iter().find(|n| *n == name).unwrap()
}

fn at(mono_ms: u64) -> Now {
    let wall_s = 1_800_000_000 + (mono_ms / 1_000) as i64;
    Now { mono_ms, wall_s }
}

fn core(name: &str, life_number: u64, now_ms: u64) -> Node {
    let raft_id = NAMES
        .into_iter()
        .zip(1..)
        .find(|(n, _)| *n == name)
        .unwrap()
        .1;
    let identity = Identity {
        node: name.into(),
        life: life(life_number, &format!("{name}{life_number}")),
        incarnation: 1,
        version: "test".to_owned(),
        member: member(name, raft_id),
        machine: None,
    };
    Node::create(identity, Settings::default(), at(now_ms))
}

fn voters() -> Input {
    Input::RaftMembers {
        voters: vec![[1, 2, 3].into()],
        learners: BTreeSet::new(),
    }
}

impl Cores {
    /// Node a coordinates, and nothing is configured.
    pub(crate) fn new() -> Self {
        let nodes = NAMES.into_iter().map(|n| (n, core(n, 1, 1_000)));
        let mut cluster = Self {
            nodes: nodes.collect(),
            leader: "a",
            term: 1,
            now_ms: 1_000,
            log: Vec::new(),
            inputs: VecDeque::new(),
            running: Vec::new(),
            times_ms: BTreeMap::new(),
            cuts: Vec::new(),
            active: BTreeMap::new(),
            calls: Vec::new(),
            parameters: BTreeMap::new(),
            transitions: BTreeMap::new(),
            can_fence: true,
            answers: Vec::new(),
            overdue: 0,
        };
        cluster.tell_all(&voters());
        for (name, id) in NAMES.into_iter().zip(1..) {
            cluster.commit(Entry::MemberAdded(member(name, id)));
        }
        cluster.elect("a");
        cluster.pass(2_000);
        cluster
    }

    pub(crate) fn elect(&mut self, node: &'static str) {
        (self.leader, self.term) = (node, self.term + 1);
        let (term, leader) = (self.term, Some(node.into()));
        self.tell_all(&Input::Leader { term, leader });
        self.inputs.push_back((node, Input::LeaderReady { term }));
    }

    /// From now on an operation takes this long. A probe is called `probe`, and a notification like `pre-start`.
    pub(crate) fn takes(&mut self, resource: &str, operation: &str, ms: u64) {
        let key = (resource.to_owned(), operation.to_owned());
        self.times_ms.insert(key, ms);
    }

    pub(crate) fn prefer(&mut self, resource: &str, node: &str) {
        let location = format!(
            r#"<rsc_location id="l-{resource}" rsc="{resource}" node="{node}" score="200"/>"#
        );
        self.ask(change("modify", "constraints", &location));
    }

    pub(crate) fn refresh(&mut self, resource: &str, node: &str) {
        self.ask(Request::Cleanup {
            resource: Some(resource.into()),
            node: Some(node.into()),
            failed_only: false,
        });
    }

    pub(crate) fn ask(&mut self, request: Request) {
        self.ask_on(self.leader, request);
    }

    pub(crate) fn ask_on(&mut self, node: &'static str, request: Request) {
        let client = 1;
        self.inputs
            .push_back((node, Input::Client { client, request }));
    }

    pub(crate) fn power_off(&mut self, node: &str) {
        self.nodes.remove(node);
        self.running.retain(|call| call.node != node);
        self.active.retain(|(_, on), _| *on != node);
    }

    /// Boots a node that is off into its second life.
    pub(crate) fn boot(&mut self, node: &'static str) {
        self.nodes.insert(node, core(node, 2, self.now_ms));
        let (term, leader) = (self.term, Some(self.leader.into()));
        let log = self.log.iter().cloned().zip(1..);
        let log = log.map(|(entry, index)| Input::Applied { index, entry });
        let inputs = [voters()].into_iter().chain(log);
        let inputs = inputs.chain([Input::Leader { term, leader }]);
        self.inputs.extend(inputs.map(|input| (node, input)));
    }

    pub(crate) fn crash(&mut self, resource: &str) {
        self.active.retain(|(id, _), _| id != resource);
    }

    pub(crate) fn crash_on(&mut self, resource: &str, node: &'static str) {
        self.active.remove(&(resource.to_owned(), node));
    }

    /// Whether a node says that the cluster has nothing left to do.
    pub(crate) fn is_idle_for(&self, node: &str) -> bool {
        self.nodes[node].view(at(self.now_ms)).idle
    }

    /// The document that the tools get on a node.
    pub(crate) fn document_on(&self, node: &str) -> cib::Element {
        self.nodes[node].document()
    }

    pub(crate) fn places(&self, resource: &str) -> BTreeSet<&'static str> {
        let places = self.active.keys().filter(|(id, _)| id == resource);
        places.map(|(_, node)| *node).collect()
    }

    /// The calls of one resource, without its name: `stop b`.
    pub(crate) fn calls_of(&self, resource: &str) -> Vec<String> {
        let name = format!(" {resource} ");
        let own = self.calls.iter().filter(|call| call.contains(&name));
        own.map(|call| call.replace(&name, " ")).collect()
    }

    pub(crate) fn transition_of(&self, call: &str) -> u64 {
        self.transitions[call]
    }

    fn tell_all(&mut self, input: &Input) {
        self.inputs.extend(NAMES.map(|name| (name, input.clone())));
    }

    fn commit(&mut self, entry: Entry) {
        self.log.push(entry.clone());
        let index = self.log.len() as u64;
        self.tell_all(&Input::Applied { index, entry });
    }

    pub(crate) fn pass(&mut self, length_ms: u64) {
        for _ in 0..length_ms / STEP_MS {
            self.now_ms += STEP_MS;
            self.end_agents();
            let is_due = |core: &Node| core.poll_timeout().is_some_and(|ms| ms <= self.now_ms);
            let due = self.nodes.iter().filter(|(_, core)| is_due(core));
            self.inputs
                .extend(due.map(|(name, _)| (*name, Input::Tick)));
            while let Some((name, input)) = self.inputs.pop_front() {
                let Some(core) = self.nodes.get_mut(name) else {
                    continue;
                };
                core.take(at(self.now_ms), input);
                assert_eq!(core.check_invariants(), Ok(()));
                let commands: Vec<Command> = std::iter::from_fn(|| core.next_command()).collect();
                commands.into_iter().for_each(|c| self.carry_out(name, c));
            }
        }
    }

    fn carry_out(&mut self, node: &'static str, command: Command) {
        match command {
            Command::Propose { proposal, entry } => {
                self.commit(entry);
                let result = Ok(self.log.len() as u64);
                self.inputs
                    .push_back((node, Input::Proposed { proposal, result }));
            }
            Command::Schedule { run, cib, now_s } => {
                let memory = &mut scheduler::Memory::default();
                let (decision, causes) = scheduler::schedule_with_causes(&cib, now_s, memory);
                let (decision, causes) = (Box::new(decision), Some(Box::new(causes)));
                self.inputs.push_back((
                    node,
                    Input::Scheduled {
                        run,
                        decision,
                        causes,
                    },
                ));
            }
            Command::Send { to, message } => {
                let (from, to) = (node.into(), named(&to));
                if !self.cuts.contains(&[node, to]) {
                    self.inputs
                        .push_back((to, Input::Received { from, message }));
                }
            }
            Command::RunAgent {
                exec,
                action,
                record,
            } => {
                if let JournalRecord::Began { transition_key, .. } = record {
                    let words = format!("{} {} {node}", action.operation, action.resource);
                    let number = transition_key.split(':').nth(1).unwrap();
                    self.transitions.insert(words, number.parse().unwrap());
                }
                self.begin(node, exec, action);
            }
            Command::Fence { order, .. } => {
                let outcome = self.fence(node, &order.target);
                let intent = order.intent;
                self.inputs
                    .push_back((node, Input::FenceDone { intent, outcome }));
            }
            Command::Reply { response, .. } => self.answers.push(response),
            Command::Log { text, .. } => {
                println!("{} ms, {node}: {text}", self.now_ms);
                self.overdue += usize::from(text.contains(NO_RESULT));
            }
            _ => {}
        }
    }

    fn fence(&mut self, by: &str, target: &str) -> FenceOutcome {
        if !self.can_fence {
            let reason = "it does not answer".to_owned();
            return FenceOutcome::Failed { reason };
        }
        self.calls.push(format!("fence {target}"));
        self.power_off(target);
        FenceOutcome::Confirmed {
            grade: Grade::VerifiedOff,
            device: "power".to_owned(),
            by: by.into(),
            tried: String::new(),
        }
    }

    fn begin(&mut self, node: &'static str, exec: ExecId, action: AgentAction) {
        let notice = |part: &str| &action.parameters[&format!("CRM_meta_notify_{part}")];
        let operation = match &*action.operation {
            "notify" => format!("{}-{}", notice("type"), notice("operation")),
            "monitor" if action.interval_ms == 0 => "probe".to_owned(),
            other => other.to_owned(),
        };
        if action.operation != "monitor" && action.class != "stonith" {
            let words = format!("{operation} {} {node}", action.resource);
            self.parameters
                .insert(words.clone(), action.parameters.clone());
            self.calls.push(words);
        }
        let time_ms = self.times_ms.get(&(action.resource.clone(), operation));
        self.running.push(Call {
            ends_ms: self.now_ms + time_ms.unwrap_or(&USUAL_MS),
            began: at(self.now_ms),
            node,
            exec,
            action,
        });
    }

    fn end_agents(&mut self) {
        let now_ms = self.now_ms;
        let is_over = |call: &mut Call| call.ends_ms <= now_ms;
        for call in self.running.extract_if(.., is_over).collect::<Vec<_>>() {
            let outcome = AgentOutcome {
                started_wall_s: call.began.wall_s,
                ..ended(self.effect(call.node, &call.action))
            };
            let resource = &call.action.resource;
            let is_copy = call.action.parameters.contains_key("CRM_meta_clone");
            let is_once = is_copy || self.places(resource).len() <= 1;
            assert!(is_once, "{resource} runs twice: {:?}", self.calls);
            let exec = call.exec;
            self.inputs
                .push_back((call.node, Input::AgentDone { exec, outcome }));
        }
    }

    /// Does what an agent does, and returns its exit code.
    fn effect(&mut self, node: &'static str, action: &AgentAction) -> i32 {
        let on = |node| (action.resource.clone(), node);
        match (&*action.operation, self.active.get(&on(node)).copied()) {
            ("start", _) | ("demote", Some(_)) => _ = self.active.insert(on(node), false),
            ("promote", Some(_)) => _ = self.active.insert(on(node), true),
            ("stop", _) => _ = self.active.remove(&on(node)),
            ("migrate_to", Some(_)) => {
                self.active.remove(&on(node));
                let target = action.migrates_to().map(named);
                self.active.extend(target.map(|it| (on(it), false)));
            }
            ("monitor", Some(true)) => return 8,
            ("notify", _) | (_, Some(_)) => {}
            ("monitor", None) => return 7,
            _ => return 1,
        }
        0
    }
}
