//! Drives the core: feeds it events with the current time and carries out its commands. It makes no decisions.

use crate::{
    check::Ways,
    machine::{Clock, Machine, Plugin},
    peers::Peers,
    pending_power_on::{LeftOff, PendingPowerOn},
    turns::Turns,
};
use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use proto::fencing::{Device, HistoryEntry, PowerSays};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};
use stonithd_core::{
    Call, CallResult, ClientId, Command, Fencer, HistoryState, Input, Job, PowerSource,
    Registration, Reply, Severity, Verb,
};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep},
};

/// A monitor is not repeated if less time than this is left.
const SHORTEST_CALL: Duration = Duration::from_secs(1);

/// Sends events to the driver.
pub(crate) type Events = mpsc::UnboundedSender<Event>;

/// An event for the driver.
#[derive(Debug)]
pub(crate) enum Event {
    /// An input for the core.
    Input(Input),
    /// A fencing request, and where its reply goes.
    Request {
        job: Job,
        /// It comes from crmd or root on this node. Only then does its term bar orders of earlier terms.
        is_trusted: bool,
        reply: oneshot::Sender<Reply>,
    },
    /// Changes what is registered by hand.
    Register {
        registration: Registration,
        reply: oneshot::Sender<Result<(), String>>,
    },
    /// Corrects credentials of a configured device on this node.
    Correct {
        device: String,
        changes: BTreeMap<String, String>,
        reply: oneshot::Sender<Result<(), String>>,
    },
    /// A node that was left off is not to be switched on.
    StaysOff(String),
    /// Asks for the login of each device that is not banned from this node, even if it is paused. Those in service come first.
    Logins {
        timeout_ms: u64,
        reply: oneshot::Sender<Vec<Call>>,
    },
    /// Asks for all devices.
    Devices(oneshot::Sender<Vec<Device>>),
    /// Asks which devices here could fence a target.
    Can {
        target: String,
        reply: oneshot::Sender<Vec<Device>>,
    },
    /// Asks for the fencing history, newest first.
    History(oneshot::Sender<Vec<HistoryEntry>>),
    /// Asks for the call that monitors a device; `None` if there is no such device here.
    MonitorCall {
        device: String,
        timeout_ms: u64,
        /// The call, and how often it may be tried.
        reply: oneshot::Sender<Option<(Call, u32)>>,
    },
    /// Asks for the devices here that know whether a target has power.
    Supplies {
        target: String,
        timeout_ms: u64,
        reply: oneshot::Sender<Vec<PowerSource>>,
    },
    /// Asks for the calls that bring the lists of targets up to date.
    ListCalls {
        timeout_ms: u64,
        reply: oneshot::Sender<Vec<Call>>,
    },
    /// The answer to one of those calls.
    Listed {
        device: String,
        targets: Vec<String>,
    },
    /// Asks for the ways in which this node could fence others.
    Ways {
        targets: Vec<String>,
        timeout_ms: u64,
        reply: oneshot::Sender<Ways>,
    },
}

/// See the module documentation.
pub(crate) struct Driver {
    fencer: Fencer,
    clock: Arc<dyn Clock>,
    plugin: Arc<dyn Plugin>,
    peers: Peers,
    pending_power_on: PendingPowerOn,
    turns: Turns,
    /// Types of devices whose metadata has been asked for.
    asked: BTreeSet<String>,
    events: Events,
    waiting: BTreeMap<ClientId, oneshot::Sender<Reply>>,
    last_client: ClientId,
}

impl Driver {
    pub(crate) fn new(
        fencer: Fencer,
        machine: &Machine,
        peers: Peers,
        pending_power_on: PendingPowerOn,
        turns: Turns,
        events: Events,
    ) -> Self {
        Self {
            fencer,
            clock: machine.clock.clone(),
            plugin: machine.plugin.clone(),
            peers,
            pending_power_on,
            turns,
            asked: BTreeSet::new(),
            events,
            waiting: BTreeMap::new(),
            last_client: 0,
        }
    }

    /// Runs until every sender of events has been dropped. The nodes that could not be switched on again go to `failures`, with the
    /// reason.
    pub(crate) async fn run(
        mut self,
        mut events: mpsc::UnboundedReceiver<Event>,
        failures: mpsc::UnboundedSender<(LeftOff, String)>,
    ) {
        loop {
            let due = self.fencer.poll_timeout();
            let event = tokio::select! {
                event = events.recv() => match event {
                    Some(event) => event,
                    None => return,
                },
                () = until(&*self.clock, due) => Event::Input(Input::Tick),
            };
            let configures = matches!(
                event,
                Event::Input(Input::Configuration(_)) | Event::Register { .. }
            );
            self.event(event);
            if configures {
                self.follow_devices();
            }
            while let Some(command) = self.fencer.next_command() {
                self.carry_out(command, &failures);
            }
        }
    }

    /// Takes over the limits of the devices, and reads the metadata of new types before it is needed.
    fn follow_devices(&mut self) {
        self.turns.set(self.fencer.devices());
        let kinds: BTreeSet<String> = self.fencer.devices().map(|d| d.kind.clone()).collect();
        for kind in kinds.difference(&self.asked) {
            process::spawn(self.read_metadata(kind));
        }
        self.asked = kinds;
    }

    /// Returns the work of telling the core what a type of device can do, unless it knows.
    fn read_metadata(&self, kind: &str) -> impl Future<Output = ()> + use<> {
        let mut devices = self.fencer.devices();
        let is_known = devices.any(|d| d.kind == kind && d.is_described());
        let (plugin, events, kind) = (self.plugin.clone(), self.events.clone(), kind.to_owned());
        async move {
            if !is_known && let Some(abilities) = plugin.describe(&kind).await {
                let _ = events.send(Event::Input(Input::Described { kind, abilities }));
            }
        }
    }

    fn event(&mut self, event: Event) {
        if !matches!(event, Event::Input(_) | Event::Request { .. }) {
            // Bring the core up to date before answering a question.
            self.fencer.handle(self.clock.now(), Input::Tick);
        }
        match event {
            Event::Input(input) => self.fencer.handle(self.clock.now(), input),
            Event::Request {
                mut job,
                is_trusted,
                reply,
            } => {
                if !is_trusted {
                    job.request.term = job.term.min(self.fencer.term());
                }
                self.last_client += 1;
                let client = self.last_client;
                self.waiting.insert(client, reply);
                self.fencer.handle_fence_job(self.clock.now(), client, job);
            }
            Event::Register {
                registration,
                reply,
            } => {
                let answer = self.fencer.check_registration(&registration);
                if answer.is_ok() {
                    let input = Input::Register(registration);
                    self.fencer.handle(self.clock.now(), input);
                }
                let _ = reply.send(answer);
            }
            Event::Correct {
                device,
                changes,
                reply,
            } => {
                let _ = reply.send(self.fencer.correct_credentials(&device, changes));
                self.fencer.handle(self.clock.now(), Input::Tick);
            }
            Event::StaysOff(target) => self.fencer.stays_off(&target),
            // If the receiver of a reply is gone, the reply is dropped.
            Event::Logins { timeout_ms, reply } => {
                let allowed = self
                    .fencer
                    .devices()
                    .filter(|d| self.fencer.is_allowed_here(d));
                let mut devices: Vec<_> = allowed.collect();
                devices.sort_by_key(|d| !self.fencer.runs_here(d));
                let calls = devices
                    .iter()
                    .map(|d| d.call(Verb::Monitor, "", timeout_ms));
                let _ = reply.send(calls.collect());
            }
            Event::Devices(reply) => {
                let devices = self.fencer.devices().map(|d| self.describe(d)).collect();
                let _ = reply.send(devices);
            }
            Event::Can { target, reply } => {
                let devices = self.fencer.devices_for(&target);
                let _ = reply.send(devices.into_iter().map(|d| self.describe(d)).collect());
            }
            Event::History(reply) => {
                let _ = reply.send(self.fencer.history().map(entry).collect());
            }
            Event::MonitorCall {
                device,
                timeout_ms,
                reply,
            } => {
                let found = self.fencer.devices().find(|d| d.id == device);
                let device = found.filter(|d| self.fencer.runs_here(d));
                let call = device.map(|d| {
                    // Its agent may have been installed after it was configured.
                    process::spawn(self.read_metadata(&d.kind));
                    let call = d.call(Verb::Monitor, "", timeout_ms);
                    (call, d.attempts(&[Verb::Monitor]))
                });
                let _ = reply.send(call);
            }
            Event::Supplies {
                target,
                timeout_ms,
                reply,
            } => {
                self.fencer.handle(self.clock.now(), Input::RefreshTargets);
                let _ = reply.send(self.fencer.power_sources(&target, timeout_ms));
            }
            Event::ListCalls { timeout_ms, reply } => {
                let _ = reply.send(self.fencer.list_calls(timeout_ms));
            }
            Event::Listed { device, targets } => self.fencer.take_list(&device, targets),
            Event::Ways {
                targets,
                timeout_ms,
                reply,
            } => {
                let _ = reply.send(Ways::of(&self.fencer, &targets, timeout_ms));
            }
        }
    }

    fn describe(&self, device: &stonithd_core::Device) -> Device {
        Device {
            id: device.id.clone(),
            plugin: device.kind.clone(),
            targets: self.fencer.targets(device),
            runs_here: self.fencer.runs_here(device),
            proves_down: device.proves().frees_resources(),
            proves_off: device.proves() == stonithd_core::Grade::VerifiedOff,
            out_of_service: self
                .fencer
                .out_of_service(device)
                .map(ToString::to_string)
                .unwrap_or_default(),
        }
    }

    fn carry_out(&mut self, command: Command, failures: &mpsc::UnboundedSender<(LeftOff, String)>) {
        match command {
            Command::Call { run, call, .. } => self.call(run, call),
            Command::Ask {
                ask,
                target,
                action,
                timeout_ms,
                ..
            } => {
                let (peers, events) = (self.peers.clone(), self.events.clone());
                let limit = Duration::from_millis(timeout_ms);
                process::spawn(async move {
                    peers.ask(ask, &target, &action, limit, &events).await;
                    let _ = events.send(Event::Input(Input::AskEnded { ask }));
                });
            }
            Command::Relay { relay, order, .. } => {
                let (peers, events) = (self.peers.clone(), self.events.clone());
                process::spawn(async move {
                    let result = peers.relay(&order).await.map_err(String::from);
                    let _ = events.send(Event::Input(Input::Relayed { relay, result }));
                });
            }
            // This must be written before any client hears that the node is off.
            Command::SavePendingPowerOn(_) => self.pending_power_on.write(self.fencer.left_off()),
            Command::Reply { client, reply, .. } => {
                if let Some(waiting) = self.waiting.remove(&client) {
                    let _ = waiting.send(reply);
                }
            }
            Command::Log { severity, text, .. } => match severity {
                Severity::Info => tracing::info!("{text}"),
                Severity::Warning => tracing::warn!("{text}"),
                Severity::Error => tracing::error!("{text}"),
            },
            Command::PowerOnFailed { line, reason, .. } => {
                let left = LeftOff {
                    lines: vec![line],
                    at: UNIX_EPOCH + Duration::from_secs(self.clock.now().wall_s.unsigned_abs()),
                };
                let _ = failures.send((left, reason));
            } // It may hold a device's password.
        }
    }

    fn call(&self, run: u64, call: Call) {
        let (plugin, events) = (self.plugin.clone(), self.events.clone());
        let clock = self.clock.clone();
        let metadata = self.read_metadata(&call.kind);
        process::spawn(async move {
            let before = clock.now().mono_ms;
            let result = plugin.call(&call).await;
            if matches!(call.verb, Verb::Off | Verb::Reboot)
                && !matches!(result, CallResult::Failed(_))
            {
                // What follows such an order depends on it.
                metadata.await;
            }
            tracing::debug!(
                device = call.device,
                action = call.action,
                target = call.target,
                took_ms = clock.now().mono_ms - before,
                ?result,
                "device called"
            );
            let _ = events.send(Event::Input(Input::Called { run, result }));
        });
    }
}

/// Monitors a device. A failed monitor is repeated, all within the time-out of one call.
pub(crate) async fn monitor(plugin: &dyn Plugin, call: &Call, attempts: u32) -> Result<(), String> {
    let end = Instant::now() + Duration::from_millis(call.timeout_ms);
    let mut call = call.clone();
    let mut made = 0;
    loop {
        let result = monitor_once(plugin, &call).await;
        made += 1;
        let rest = end.saturating_duration_since(Instant::now());
        if result.is_ok() || made >= attempts || rest < SHORTEST_CALL {
            return result;
        }
        call.timeout_ms = rest.as_millis().try_into().unwrap_or(u64::MAX);
    }
}

/// Returns what the devices of a node report about its power. Without `patience`, every answer is awaited. With it, the
/// first "on" is enough, and after an "off" the other devices get only that long to contradict it: one that shares the
/// node's power supply never answers.
pub(crate) async fn power(
    plugin: &dyn Plugin,
    power_sources: Vec<PowerSource>,
    patience: Option<Duration>,
) -> Vec<PowerSays> {
    let asked = power_sources.into_iter().map(|supply| async move {
        let answers = join_all(supply.calls.iter().map(|call| plugin.call(call))).await;
        PowerSource::is_on(&answers).map(|is_on| PowerSays {
            device: supply.devices,
            setup: supply.config_hash,
            is_on,
        })
    });
    let mut asked: FuturesUnordered<_> = asked.collect();
    let mut said = Vec::new();
    while patience.is_none() || said.is_empty() {
        let Some(answer) = asked.next().await else {
            return said;
        };
        said.extend(answer);
    }
    let end = Instant::now() + patience.unwrap_or_default();
    while !said.iter().any(|says: &PowerSays| says.is_on)
        && let Ok(Some(answer)) = tokio::time::timeout_at(end, asked.next()).await
    {
        said.extend(answer);
    }
    said
}

async fn monitor_once(plugin: &dyn Plugin, call: &Call) -> Result<(), String> {
    let mut call = call.clone();
    let mut result = plugin.call(&call).await;
    if result == CallResult::Unsupported {
        // A device without a monitor action shows that it works by listing its targets.
        call.verb = Verb::List;
        Verb::List.word().clone_into(&mut call.action);
        result = plugin.call(&call).await;
    }
    match result {
        CallResult::Failed(reason) => Err(reason),
        _ => Ok(()),
    }
}

fn entry(e: &stonithd_core::HistoryEntry) -> HistoryEntry {
    HistoryEntry {
        intent: e.intent.clone(),
        target: e.target.clone(),
        action: e.action.clone(),
        state: e.state.name().to_owned(),
        grade: match &e.state {
            HistoryState::Done(grade) => grade.name().to_owned(),
            _ => String::new(),
        },
        origin: e.origin.clone(),
        by_node: e.by_node.clone(),
        device: e.device.clone(),
        at: e.at_s,
        reason: e.reason.clone(),
    }
}

/// Waits until the core's clock reaches a time; forever if there is none.
async fn until(clock: &dyn Clock, due_ms: Option<u64>) {
    match due_ms {
        Some(due) => {
            sleep(Duration::from_millis(
                due.saturating_sub(clock.now().mono_ms),
            ))
            .await
        }
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::BoxFuture;
    use stonithd_core::Power;

    const PATIENCE: Duration = Duration::from_millis(200);

    /// Devices that behave as they are named.
    #[derive(Debug)]
    struct Named;

    impl Plugin for Named {
        fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult> {
            Box::pin(async move {
                match call.device.as_str() {
                    "off" => CallResult::Status(Power::Off),
                    "later-on" => {
                        tokio::time::sleep(PATIENCE / 10).await;
                        CallResult::Status(Power::On)
                    }
                    _ => std::future::pending().await,
                }
            })
        }
    }

    async fn said_in_doubt(devices: [&str; 2]) -> Vec<bool> {
        let source = |device: &str| PowerSource {
            devices: device.to_owned(),
            config_hash: 0,
            calls: vec![Call {
                device: device.to_owned(),
                kind: String::new(),
                verb: Verb::Status,
                action: String::new(),
                target: String::new(),
                port: String::new(),
                host_argument: String::new(),
                parameters: BTreeMap::new(),
                known: BTreeMap::new(),
                timeout_ms: 0,
            }],
        };
        let said = power(&Named, devices.map(source).into(), Some(PATIENCE)).await;
        said.iter().map(|says| says.is_on).collect()
    }

    #[tokio::test]
    async fn a_slower_device_can_contradict_an_off_but_a_dead_one_cannot_delay_it() {
        assert_eq!(said_in_doubt(["off", "later-on"]).await, [false, true]);
        assert_eq!(said_in_doubt(["off", "dead"]).await, [false]);
        assert_eq!(said_in_doubt(["dead", "later-on"]).await, [true]);
    }
}
