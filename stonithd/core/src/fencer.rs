//! The fencing state machine: takes inputs and drives the running operations.

mod attempt;
mod calls;
mod debts;
mod ended_lives;
mod other_nodes;
mod paths;
mod plan;
mod power;
mod relay;
mod time;
mod without;

use crate::{
    abilities::Abilities,
    command::{Call, Command, Severity},
    credentials::Corrections,
    device::{Device, HostCheck, OutOfService, Verb},
    history::{Entry, History},
    input::{CallResult, ClientId, Input, Job, Now, Reply, Request},
    operation::{Attempt, Next, Operation, Step},
    registrations::{Registration, Registrations},
    registry::{self, Problem, Registry},
    settings::Settings,
};
use calls::Calls;
use cib::{ByNode, fencing::Action};
use debts::Debts;
pub use paths::{DeviceChecks, FencingPath};
pub use power::PowerSource;
use std::collections::{BTreeMap, VecDeque};

type OperationId = u64;

/// A list that may change is asked for again when it is needed and this old.
const LIST_AGE_MS: u64 = 60_000;

/// The fencing decisions of one node.
#[derive(Debug)]
pub struct Fencer {
    node: String,
    /// Wall clock time of the last input.
    now_s: i64,
    settings: Settings,
    /// The devices and levels in use.
    registry: Registry,
    /// Those of the configuration.
    configured: Registry,
    /// Those that a person registered here.
    registrations: Registrations,
    corrections: Corrections,
    problems: Vec<Problem>,
    /// Answers of the devices that were asked for their targets.
    lists: BTreeMap<String, Listed>,
    /// When each device last answered that question, or failed to.
    listed_ms: BTreeMap<String, u64>,
    /// How often in a row a device has failed to list its targets.
    failed_lists: BTreeMap<String, u32>,
    /// What each type of device can do, as far as that is known.
    abilities: BTreeMap<String, Abilities>,
    /// The cluster's `fencing-timeout`, if it is set.
    fencing_timeout_ms: Option<u64>,
    /// Highest term seen so far; requests from older terms are refused.
    term: u64,
    /// The newest identity and life in which each node was seen.
    lives: BTreeMap<String, (u64, u64)>,
    /// By node, a life that an order for an earlier one has ended.
    ended_lives: BTreeMap<String, ended_lives::EndedLife>,
    operations: BTreeMap<OperationId, Operation>,
    debts: Debts,
    /// Requests that wait for another operation on the same target.
    waiting: VecDeque<(ClientId, Job)>,
    calls: Calls,
    history: History,
    commands: VecDeque<Command>,
    next_id: u64,
}

/// A device's answer to `List`.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Listed {
    Targets(ByNode<()>),
    /// It cannot list its targets: what it answers for a target decides.
    Anybody,
}

impl Fencer {
    /// Creates a core without devices. They come with [`Input::Configuration`].
    pub fn new(node: &str, settings: Settings) -> Self {
        Self {
            node: node.to_owned(),
            now_s: 0,
            history: History::new(settings.history_entries),
            settings,
            registry: Registry::default(),
            configured: Registry::default(),
            registrations: Registrations::default(),
            corrections: Corrections::default(),
            problems: Vec::new(),
            lists: BTreeMap::new(),
            listed_ms: BTreeMap::new(),
            failed_lists: BTreeMap::new(),
            abilities: BTreeMap::new(),
            fencing_timeout_ms: None,
            term: 0,
            lives: BTreeMap::new(),
            ended_lives: BTreeMap::new(),
            operations: BTreeMap::new(),
            debts: Debts::default(),
            waiting: VecDeque::new(),
            calls: Calls::default(),
            commands: VecDeque::new(),
            next_id: 0,
        }
    }

    /// Handles one input.
    pub fn handle(&mut self, now: Now, input: Input) {
        self.now_s = now.wall_s;
        match input {
            Input::Tick => {}
            Input::Configuration(cib) => self.configure(&cib),
            Input::Register(registration) => self.register(registration),
            Input::Request { client, request } => self.request(now, client, request.into()),
            Input::Called { run, result } => self.called(now, run, result),
            Input::Offered { ask, offer } => self.offered(now, ask, offer),
            Input::AskEnded { ask } => self.ask_ended(now, ask),
            Input::Relayed { relay, result } => self.relayed(now, relay, result),
            Input::PendingPowerOn(lines) => {
                let targets: Vec<String> = lines.iter().filter_map(|l| self.inherit(l)).collect();
                targets.into_iter().for_each(|t| self.may_switch_on(t));
            }
            Input::LeftOff(lines) => lines.iter().for_each(|line| _ = self.inherit(line)),
            Input::MaySwitchOn(target) => self.may_switch_on(target),
            Input::Described { kind, abilities } => self.described(kind, abilities),
            Input::RefreshTargets => self.ask_for_lists(now),
            Input::TermSeen(term) => self.term = cib::term::latest(self.term, term),
            Input::LifeSeen {
                node,
                raft_id,
                number,
            } => {
                let known = self.lives.entry(node).or_default();
                *known = (raft_id, number).max(*known);
            }
        }
        self.progress(now);
    }

    /// Handles a request to fence a node. The result is returned later, as a [`Command::Reply`] addressed to `client`.
    pub fn handle_fence_job(&mut self, now: Now, client: ClientId, job: Job) {
        self.now_s = now.wall_s;
        self.request(now, client, job);
        self.progress(now);
    }

    /// Runs after every input. Handles expired timeouts, forgets the power-ons that are no longer pending, and starts the fence device
    /// calls that can now run.
    fn progress(&mut self, now: Now) {
        self.expire(now);
        self.forget_what_is_paid();
        self.start_calls(now);
    }

    /// Returns the next command to carry out, oldest first.
    pub fn next_command(&mut self) -> Option<Command> {
        self.commands.pop_front().or_else(|| {
            let (line, reason) = self.take_failed_power_on()?;
            Some(Command::PowerOnFailed { line, reason })
        })
    }

    /// Returns when [`Input::Tick`] is due, in milliseconds of the monotonic clock.
    pub fn poll_timeout(&self) -> Option<u64> {
        let operations = self.operations.values().map(Operation::wake_ms);
        operations.chain(self.calls.wake_ms()).min()
    }

    /// Returns the highest term seen so far.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.term
    }

    /// All devices: the configured ones, and those registered by hand.
    pub fn devices(&self) -> impl Iterator<Item = &Device> {
        self.registry.devices.values()
    }

    /// Whether a device may be used on this node now.
    pub fn runs_here(&self, device: &Device) -> bool {
        self.is_allowed_here(device) && self.out_of_service(device).is_none()
    }

    /// Whether no constraint bans a device from this node.
    pub fn is_allowed_here(&self, device: &Device) -> bool {
        !device.banned_on.contains(&self.node)
    }

    /// Returns why a device is out of service on every node, or `None`.
    pub fn out_of_service<'d>(&self, device: &'d Device) -> Option<&'d OutOfService> {
        device.out_of_service(self.now_s)
    }

    /// The nodes that a device can fence, as far as they are known.
    pub fn targets(&self, device: &Device) -> Vec<String> {
        match (device.host_check, self.lists.get(&device.id)) {
            (HostCheck::StaticList, _) => names(&device.static_targets),
            (_, Some(Listed::Targets(targets))) => names(targets),
            _ => Vec::new(),
        }
    }

    /// Returns the calls that bring the lists up to date which may have changed. [`Fencer::take_list`] takes each answer.
    #[must_use]
    pub fn list_calls(&self, timeout_ms: u64) -> Vec<Call> {
        let devices = self.devices();
        let devices = devices.filter(|d| d.has_changing_list() && self.runs_here(d));
        devices
            .map(|d| d.call(Verb::List, "", timeout_ms))
            .collect()
    }

    /// Notes the targets that a device has listed.
    pub fn take_list(&mut self, device: &str, targets: Vec<String>) {
        if self.registry.devices.contains_key(device) {
            self.listed(device, &CallResult::Targets(targets));
        }
    }

    /// Devices that this node could use against a target, best first. A node never offers to fence itself.
    pub fn devices_for(&self, target: &str) -> Vec<&Device> {
        match target == self.node {
            true => Vec::new(),
            false => self.candidates(target),
        }
    }

    /// Past and running operations, newest first.
    pub fn history(&self) -> impl Iterator<Item = &Entry> {
        self.history.entries()
    }

    /// What is wrong with the fencing configuration.
    pub fn problems(&self) -> &[Problem] {
        &self.problems
    }

    /// Returns why something cannot be registered by hand.
    pub fn check_registration(&self, change: &Registration) -> Result<(), String> {
        Registrations::check(change, &self.configured)
    }

    /// Changes credentials of a configured device on this node, in place of any earlier correction. An empty value removes its
    /// parameter. Nothing is ordered because of it.
    ///
    /// # Errors
    /// There is no such device, or a parameter is [no credential](crate::is_credential).
    pub fn correct_credentials(
        &mut self,
        device: &str,
        changes: BTreeMap<String, String>,
    ) -> Result<(), String> {
        let text = match changes.is_empty() {
            true => format!("{device} has the parameters of the configuration"),
            false => format!(
                "{device} has corrected credentials on this node only, until the configuration has others or stonithd restarts"
            ),
        };
        self.corrections.set(&self.configured, device, changes)?;
        self.log(Severity::Info, text);
        self.use_devices();
        Ok(())
    }

    fn register(&mut self, change: Registration) {
        self.log(
            Severity::Info,
            format!("by hand, on this node only: {change}"),
        );
        for problem in self.registrations.apply(change) {
            self.log(Severity::Warning, problem);
        }
        self.use_devices();
    }

    fn configure(&mut self, cib: &cib::Element) {
        let (registry, problems) = Registry::read(cib);
        for p in problems.iter().filter(|p| !self.problems.contains(p)) {
            let text = format!("configuration, line {}, {}: {}", p.line, p.id, p.text);
            self.commands.push_back(Command::Log {
                severity: Severity::Warning,
                text,
            });
        }
        self.problems = problems;
        self.configured = registry;
        self.fencing_timeout_ms = registry::fencing_timeout_ms(cib);
        self.use_devices();
    }

    fn described(&mut self, kind: String, abilities: Abilities) {
        let devices = self.registry.devices.values_mut();
        for device in devices.filter(|d| d.kind == kind) {
            device.describe(&abilities);
        }
        self.abilities.insert(kind, abilities);
    }

    /// Puts the configured devices and those registered by hand into use.
    fn use_devices(&mut self) {
        let mut registry = self.configured.clone();
        self.corrections.apply(&mut registry);
        self.registrations.add_to(&mut registry);
        for device in registry.devices.values_mut() {
            if let Some(abilities) = self.abilities.get(&device.kind) {
                device.describe(abilities);
            }
        }
        let old = std::mem::replace(&mut self.registry, registry);
        self.lists
            .retain(|id, _| self.registry.devices.contains_key(id));
        self.listed_ms.retain(|id, _| self.lists.contains_key(id));
        let changed: Vec<Device> = self
            .registry
            .devices
            .values()
            .filter(|d| old.devices.get(&d.id) != Some(*d))
            .cloned()
            .collect();
        for device in changed {
            self.registered(&device);
        }
    }

    /// Asks a new or changed device for its targets, before they are needed.
    fn registered(&mut self, device: &Device) {
        self.lists.remove(&device.id);
        self.ask_for_list(device);
    }

    fn ask_for_list(&mut self, device: &Device) {
        if device.host_check == HostCheck::DynamicList && self.runs_here(device) {
            let call = device.call(Verb::List, "", self.list_timeout_ms(device));
            self.calls.queue(call);
        }
    }

    /// Asks again every device that has not answered yet, for example because it was unreachable when it was set up, and
    /// those whose list may have changed.
    fn ask_for_lists(&mut self, now: Now) {
        let is_old = |d: &Device| {
            let at_ms = self.listed_ms.get(&d.id);
            d.has_changing_list() && at_ms.is_none_or(|at_ms| at_ms + LIST_AGE_MS <= now.mono_ms)
        };
        let devices = self.registry.devices.values();
        let silent = devices.filter(|d| !self.lists.contains_key(&d.id) || is_old(d));
        let silent = silent.filter(|d| !self.calls.is_asked(&d.id, Verb::List));
        let silent: Vec<Device> = silent.cloned().collect();
        silent.iter().for_each(|device| self.ask_for_list(device));
    }

    fn list_timeout_ms(&self, device: &Device) -> u64 {
        let own = device.timeout_ms(&[Verb::List]);
        own.unwrap_or(self.settings.list_timeout_ms)
    }

    /// Devices usable here for a target. Those that are known to have it come first, then by priority.
    fn candidates(&self, target: &str) -> Vec<&Device> {
        let mut found: Vec<(bool, &Device)> = self
            .devices()
            .filter(|d| self.runs_here(d))
            .filter_map(|d| Some((self.knows(d, target)?, d)))
            .collect();
        found.sort_by_key(|(known, d)| (!known, std::cmp::Reverse(d.priority)));
        found.into_iter().map(|(_, d)| d).collect()
    }

    /// Whether a device has the target (`Some(true)`), may have it (`Some(false)`) or does not have it (`None`).
    fn knows(&self, device: &Device, target: &str) -> Option<bool> {
        match (device.host_check, self.lists.get(&device.id)) {
            (HostCheck::StaticList, _) => device.static_targets.contains(target).then_some(true),
            (HostCheck::Any, _) | (_, None | Some(Listed::Anybody)) => Some(false),
            (_, Some(Listed::Targets(targets))) => {
                // It lists targets by its own names for them.
                let port = device.ports.get(target).map_or(target, |port| port);
                let has = targets.contains(target)
                    || targets.contains(port)
                    || port.split(',').all(|port| targets.contains(port));
                has.then_some(true)
            }
        }
    }

    fn request(&mut self, now: Now, client: ClientId, request: Job) {
        if let Err(reason) = self.check(&request) {
            self.refuse(client, &request, reason);
            return;
        }
        self.term = self.term.max(request.term);
        let known = self.answered_before(&request);
        if let Some(reply) = known.or_else(|| self.has_ended_already(now, &request)) {
            self.commands.push_back(Command::Reply { client, reply });
            return;
        }
        if let Some(op) = self.operations.values_mut().find(|o| o.is_same(&request)) {
            op.clients.push(client);
            return;
        }
        if self.is_busy(&request) {
            self.waiting.push_back((client, request));
            return;
        }
        match self.switched_on_before(&request) {
            Some(reply) => self.commands.push_back(Command::Reply { client, reply }),
            None => self.begin(now, Some(client), request),
        }
    }

    fn check(&self, request: &Request) -> Result<(), String> {
        if Action::parse(&request.action).is_none() {
            return Err(format!(
                "'{}' is not a fencing action (reboot, off, on)",
                request.action
            ));
        }
        if request.term < self.term {
            return Err(format!(
                "ordered in term {}, but term {} has begun: the coordinator has changed and will decide again",
                request.term, self.term
            ));
        }
        match self.newer_life(request) {
            Some(number) => Err(format!(
                "{} has already rebooted into life {number}; only life {} was to be fenced",
                request.target, request.life_number
            )),
            None => Ok(()),
        }
    }

    /// Returns the target's current life if it is newer than the one to fence: it must not be fenced.
    fn newer_life(&self, request: &Request) -> Option<u64> {
        let (_, seen) = *self.lives.get(&request.target)?;
        let shoots = request.action().fences() && request.life_number > 0;
        (shoots && seen > request.life_number).then_some(seen)
    }

    fn refuse(&mut self, client: ClientId, request: &Request, reason: String) {
        self.log(
            Severity::Warning,
            format!(
                "refused '{}' of {}, requested by {}: {reason}",
                request.action, request.target, request.origin
            ),
        );
        let reply = Reply {
            tried: String::new(),
            result: Err(reason),
            device: String::new(),
            by_node: self.node.clone(),
            elapsed_ms: 0,
        };
        self.commands.push_back(Command::Reply { client, reply });
    }

    /// Returns the earlier answer if the same intent comes again after it succeeded, unless that answer has gone stale.
    fn answered_before(&self, request: &Request) -> Option<Reply> {
        let entry = self.history.entries().find(|e| {
            !request.intent.is_empty()
                && e.intent == request.intent
                && e.target == request.target
                && e.action == request.action
        })?;
        entry.success().filter(|reply| {
            reply
                .result
                .as_ref()
                .is_ok_and(|grade| grade.may_be_repeated())
        })
    }

    /// Returns the answer to the order that ends a reboot, if this daemon has carried out that reboot up to its "on".
    fn switched_on_before(&self, request: &Job) -> Option<Reply> {
        let mut entries = self.history.entries();
        let last = entries.find(|e| e.target == request.target)?;
        let is_its_reboot = request.ends_reboot.as_ref() == Some(&last.intent)
            && Action::of(&last.action) == Action::Reboot;
        let has_ended_here = last.by_node == self.node && last.reason.is_empty();
        last.success().filter(|_| is_its_reboot && has_ended_here)
    }

    fn is_busy(&self, request: &Request) -> bool {
        self.operations.values().any(|o| o.holds_up(request))
    }

    fn begin(&mut self, now: Now, client: Option<ClientId>, request: Job) {
        let attempts = self.plan(&request);
        let first = match attempts.front() {
            Some(Attempt::Level(ids)) => ids.first().and_then(|id| self.registry.devices.get(id)),
            _ => None,
        };
        let delayed = first.iter().map(|d| d.id.clone()).collect();
        let delay_ms = first.map_or(0, |d| time::delay_ms(&request, d));
        let delay_ms = delay_ms.saturating_add(request.delay_ms);
        let timeout_ms = match request.timeout_ms {
            0 => self
                .fencing_timeout_ms
                .unwrap_or(self.settings.call_timeout_ms),
            some => some,
        };
        let starts_ms = now.mono_ms.saturating_add(delay_ms);
        let end_ms = match request.relayed {
            true => now
                .mono_ms
                .saturating_add(request.delay_ms)
                .saturating_add(timeout_ms),
            false => u64::MAX,
        };
        let ends_a_reboot = self.ends_a_reboot(&request);
        self.history.started(&request, now.wall_s);
        self.log(
            Severity::Info,
            format!(
                "starting '{}' of {} (life {}), requested by {}: time-out {timeout_ms} ms after a delay of {delay_ms} ms",
                request.action, request.target, request.life_number, request.origin
            ),
        );
        let operation = Operation {
            clients: client.into_iter().collect(),
            started_ms: now.mono_ms,
            timeout_ms,
            deadline_ms: end_ms,
            end_ms,
            ends_a_reboot,
            delayed,
            attempts,
            level: None,
            relisting: None,
            unproven: None,
            failures: Vec::new(),
            answered: false,
            offers: VecDeque::new(),
            device_nodes: BTreeMap::new(),
            is_again: false,
            failed_from: Default::default(),
            step: Step::Pause {
                until_ms: starts_ms,
                then: Next::Begin,
            },
            request,
        };
        let id = self.new_id();
        self.operations.insert(id, operation);
    }

    /// Continues every operation that is due, and starts requests whose turn has come.
    fn expire(&mut self, now: Now) {
        loop {
            let due: Vec<OperationId> = self
                .operations
                .iter()
                .filter(|(_, o)| o.wake_ms() <= now.mono_ms || o.step == Step::Ended)
                .map(|(id, _)| *id)
                .collect();
            for id in &due {
                self.with(*id, |fencer, op| fencer.due(now, op));
            }
            let started = self.start_waiting(now) || self.make_good(now);
            if due.is_empty() && !started {
                return;
            }
        }
    }

    fn start_waiting(&mut self, now: Now) -> bool {
        let ready = self.waiting.iter().position(|(_, r)| !self.is_busy(r));
        let Some((client, request)) = ready.and_then(|at| self.waiting.remove(at)) else {
            return false;
        };
        self.request(now, client, request);
        true
    }

    /// Takes an operation out of the table to work on it, and puts it back unless it has ended.
    fn with(&mut self, id: OperationId, work: impl FnOnce(&mut Self, &mut Operation)) {
        if let Some(mut op) = self.operations.remove(&id) {
            work(self, &mut op);
            if op.step != Step::Ended {
                self.operations.insert(id, op);
            }
        }
    }

    fn find(&self, wanted: impl Fn(&Step) -> bool) -> Option<OperationId> {
        self.operations
            .iter()
            .find(|(_, o)| wanted(&o.step))
            .map(|(id, _)| *id)
    }

    fn called(&mut self, now: Now, run: u64, mut result: CallResult) {
        if let CallResult::Failed(said) = &mut result {
            *said = cib::text::one_line(said);
        }
        let Some(call) = self.calls.ended(run) else {
            return;
        };
        if call.verb == Verb::List {
            self.listed_ms.insert(call.device.clone(), now.mono_ms);
            self.listed(&call.device, &result);
        }
        let waits = |step: &Step| matches!(step, Step::Calling { run: r, .. } if *r == run);
        if let Some(id) = self.find(waits) {
            self.with(id, |fencer, op| fencer.device_answered(now, op, result));
        }
    }

    fn listed(&mut self, device: &str, result: &CallResult) {
        let listed = match result {
            CallResult::Targets(targets) => {
                Listed::Targets(targets.iter().map(|t| (t, ())).collect())
            }
            CallResult::Unsupported => Listed::Anybody,
            CallResult::Failed(_) if self.lists_again(device) => return,
            CallResult::Failed(reason) => {
                self.log(
                    Severity::Warning,
                    format!("{device} did not list the nodes it can fence: {reason}; it is used as a last resort until it does"),
                );
                return;
            }
            CallResult::Done | CallResult::Status(_) => return,
        };
        self.failed_lists.remove(device);
        self.lists.insert(device.to_owned(), listed);
    }

    /// Repeats a failed list as often as `pcmk_list_retries` says. Without that, it is repeated when the targets are needed.
    fn lists_again(&mut self, id: &str) -> bool {
        let failed = self.failed_lists.remove(id).unwrap_or_default();
        let device = self.registry.devices.get(id);
        let device = device.filter(|d| failed < d.retries(&[Verb::List]).unwrap_or_default());
        let Some(device) = device.cloned() else {
            return false;
        };
        self.failed_lists.insert(id.to_owned(), failed + 1);
        self.ask_for_list(&device);
        true
    }

    fn new_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    fn log(&mut self, severity: Severity, text: String) {
        self.commands.push_back(Command::Log { severity, text });
    }
}

fn names(targets: &ByNode<()>) -> Vec<String> {
    targets.iter().map(|(name, ())| name.to_owned()).collect()
}
