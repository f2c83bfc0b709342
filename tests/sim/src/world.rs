//! A universe: its machines, the network between them, and all future events in chronological order. It depends only on its seed.

use crate::{
    actual_events::ActualEvent,
    admin::Step,
    broken_agent::BrokenAgent,
    character::{Twist, Universe, node_name},
    checkers::{self, Checker, Violation},
    clients::Asked,
    faults::Undo,
    fencing::{Meddling, Shot},
    generations::Outage,
    host::{Host, Standing},
    locks::{Happening, Locks},
    network::Network,
    raft::{Config, Store, Wire},
    real_devices::Defects,
    remotes::{self, Work},
    rng::Rng,
    slow::Incident,
    trace::Trace,
    wanted::{self, Resource},
    wires::Way,
};
use cib::Element;
use crmd_core::{
    entry::Entry,
    input::{ClientId, Input},
    message::Message,
};
use protocol::{
    fencing::FenceOrder,
    ids::{NodeName, RaftId},
    level::Level,
    member::{Member, Ports},
    request::Response,
};
use scheduler::{Causes, Decision, Memory};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Makes a decision for a document and a time, with the memory of the previous one. Either the real scheduler, or a substitute in tests.
pub type Schedule<'a> = &'a (dyn Fn(&Element, i64, &mut Memory) -> (Decision, Causes) + Sync);

/// A message on the network.
#[derive(Clone, Debug)]
pub(crate) enum Parcel {
    /// Between two cores.
    Core(Message),
    /// Between two Rafts, with the ids of the sender and of the receiver that it means.
    Raft([RaftId; 2], Wire),
}

/// A future event.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// A message arrives, if the daemon it was sent to is still running.
    Arrives {
        /// Sender and receiver.
        way: Way,
        /// The message.
        parcel: Parcel,
    },
    /// A run of a daemon asks the other side of a takeover.
    AskSides {
        /// The node.
        node: usize,
        /// Run of its daemon.
        epoch: u64,
    },
    /// An input for a run of a daemon.
    ForDaemon {
        /// The node.
        node: usize,
        /// Run of its daemon.
        epoch: u64,
        /// The input.
        input: Input,
    },
    /// A peer has closed the connections.
    Closed {
        /// The node that is told.
        node: usize,
        /// Run of its daemon.
        epoch: u64,
        /// The peer.
        peer: usize,
    },
    /// A probe arrives at a host.
    Probe {
        /// The node that sent it.
        node: usize,
        /// Run of its daemon.
        epoch: u64,
        /// The probed peer.
        peer: usize,
        /// When the sender gives up.
        until_ms: u64,
    },
    /// A core's deadline.
    CoreDue {
        /// The node.
        node: usize,
        /// Run of its daemon.
        epoch: u64,
    },
    /// A Raft's deadline.
    RaftDue {
        /// The node.
        node: usize,
        /// Run of its daemon.
        epoch: u64,
    },
    /// An agent ends.
    AgentEnds {
        /// The node.
        node: usize,
        /// Number of its boot.
        boots: u64,
        /// Number of the agent's run.
        run: u64,
    },
    /// A machine's kernel begins to respond.
    Boot {
        /// The machine.
        node: usize,
        /// Number of the planned boot. Invalid if the machine has another one by now.
        boot: u64,
    },
    /// The supervisor starts the daemon.
    Start {
        /// The node.
        node: usize,
        /// Number of its boot.
        boots: u64,
    },
    /// The daemon crashes, if this run has not ended already.
    Crash {
        /// The node.
        node: usize,
        /// Run of its daemon.
        epoch: Option<u64>,
    },
    /// A program asks to fence this node, unless everything is repaired.
    FenceWanted(usize),
    /// The fencing daemon calls a device.
    FenceFires(u64),
    /// A device carries out an order that it accepted earlier.
    FenceActs {
        /// The target.
        target: usize,
        /// Whether to switch it on again.
        boots: bool,
    },
    /// A device has accepted an order but not carried it out.
    FenceNeglected {
        /// The node that gave the order.
        by: usize,
        /// The target.
        target: usize,
        /// Whether to switch it on again.
        boots: bool,
    },
    /// A fence device has verified that its target is off.
    FenceVerified(u64),
    /// A machine's watchdog may have run out.
    Watchdog {
        /// The machine.
        node: usize,
        /// Number of its boot.
        boots: u64,
    },
    /// A fault begins.
    Fault,
    /// A permanent fault begins.
    LastingFault,
    /// A machine's wall clock is set.
    ClockStep {
        /// The machine.
        node: usize,
        /// By how many seconds.
        by_s: i64,
    },
    /// Somebody changes the stall tolerance.
    Tolerance {
        /// To so many milliseconds.
        ms: u64,
    },
    /// The trouble of this universe begins.
    Trouble,
    /// From now on, the probe and the stop of one resource fail on every node.
    StopsBreak,
    /// The coordinator is cut off while something starts, alone or with others.
    CutStart {
        /// The node.
        node: usize,
        /// How long.
        lasts_ms: u64,
    },
    /// A node is cut off for this time.
    Isolate {
        /// The node.
        node: usize,
        /// How long.
        lasts_ms: u64,
    },
    /// While this node is being fenced, an administrator works on others.
    Meddle {
        /// The node.
        fenced: usize,
        /// The work.
        work: Meddling,
    },
    /// A step of the trouble in which the last voters are left out.
    Outage(Outage),
    /// Somebody asks to fence this node if its disk still hangs.
    FenceIfHung(usize),
    /// Somebody works on remote nodes amid the faults.
    Work(Work),
    /// Something happens to the slow site.
    Incident(Incident),
    /// Something happens to the lock manager of a machine.
    Locks {
        /// The machine.
        node: usize,
        /// Number of its boot.
        boots: u64,
        /// What happens.
        what: Happening,
    },
    /// A lock manager is killed, or has other trouble.
    LockIncident,
    /// A fault ends.
    Undo(Undo),
    /// A client sends a request.
    Client,
    /// A client of this node writes a value.
    Write {
        /// The node.
        node: usize,
    },
    /// A client gives up.
    Patience {
        /// The client.
        client: ClientId,
        /// Run of the daemon that it asked.
        epoch: u64,
    },
    /// The administrator continues with the list, and the harness checks the cluster.
    Look,
}

/// Statistics of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Number of faults.
    pub faults: u64,
    /// Number of fencing operations.
    pub fencings: u64,
    /// Number of running machines that a device has switched off.
    pub shots: u64,
    /// Number of those that were running something.
    pub casualties: u64,
    /// Number of holds that the administrator has lifted.
    pub interventions: u64,
    /// Number of starts of a resource on another node than the last time.
    pub failovers: u64,
    /// Number of completed chores of each kind.
    pub chores: BTreeMap<&'static str, u64>,
    /// What has happened to remote nodes and guests, and how often.
    pub remotes: BTreeMap<&'static str, u64>,
    /// Simulated time.
    pub simulated_ms: u64,
    /// Time from the repairs until the cluster was at rest.
    pub converged_ms: u64,
    /// Number of inputs to cores.
    pub inputs: u64,
    /// Number of scheduler runs.
    pub schedules: u64,
    /// Number of clusters that permanently lost their quorum and need an administrator.
    pub without_quorum: u64,
}

/// A universe.
#[derive(Clone)]
pub(crate) struct World<'a> {
    pub(crate) universe: Universe,
    pub(crate) now: u64,
    counter: u64,
    queue: BTreeMap<(u64, u64), Box<Event>>,
    pub(crate) rng: Rng,
    pub(crate) hosts: Vec<Host>,
    pub(crate) net: Network<Parcel>,
    pub(crate) shots: BTreeMap<u64, Shot>,
    pub(crate) locks: Locks,
    /// What is wrong with the fence devices.
    pub(crate) defects: Defects,
    /// Ended lives that were reported to a run of a daemon, and when.
    pub(crate) ended_lives: BTreeMap<(u64, NodeName, u64), u64>,
    /// The orders to end a reboot that a fencing daemon has carried out unasked, each with the run of its node daemon.
    pub(crate) ended_reboots: BTreeSet<(u64, String)>,
    /// The lives that a reboot of an earlier one has ended too, likewise.
    pub(crate) lives_ended_too: BTreeSet<(u64, NodeName, u64)>,
    /// Until when the cluster must not fence a node, or any node if there is no name.
    pub(crate) fencing_pause: Option<(Option<NodeName>, u64)>,
    /// By how many seconds the clock of each machine has been set during that pause, since its daemon started.
    pub(crate) set_in_pause_s: BTreeMap<usize, i64>,
    /// Until when devices may carry out orders that they accepted earlier.
    pub(crate) acts_until_ms: u64,
    pub(crate) asked: BTreeMap<ClientId, Asked>,
    /// Whether fence devices take long, and then hit whatever is running.
    pub(crate) is_device_slow: bool,
    /// Whether a trusted device accepts its next order, and does nothing.
    pub(crate) neglects_next_order: bool,
    /// The answer to the last request that the administrator has waited for.
    pub(crate) answer: Option<Response>,
    /// The remaining steps of the administrator.
    pub(crate) steps: VecDeque<Step>,
    /// Whether the administrator has yet to list the repairs after the faults.
    pub(crate) repairs_due: bool,
    /// Number of lost machines without which the administrator lets the others continue.
    pub(crate) given_up: usize,
    /// The resources as the administrator wants them.
    pub(crate) wanted: Vec<Resource>,
    /// From this time nobody else changes resources.
    pub(crate) settled_from_ms: u64,
    /// Whether clients send requests.
    pub(crate) clients: bool,
    /// Cut off the coordinator for this time as soon as something starts.
    pub(crate) cuts_start_ms: Option<u64>,
    /// A kind of fault that occurs more often than others.
    pub(crate) often: Option<u64>,
    /// Whether nothing fails at present.
    pub(crate) healed: bool,
    /// Whether any wall clock has been set.
    pub(crate) clock_was_set: bool,
    /// An action that always fails on one node.
    pub(crate) broken_agent: Option<BrokenAgent>,
    /// The id of the resource whose probe and stop fail on every node, until the simulation ends all faults (`healed`).
    pub(crate) unstoppable: Option<String>,
    /// How many resource start operations have failed so far in this simulation run.
    pub(crate) failed_starts: u64,
    pub(crate) schedule: Schedule<'a>,
    pub(crate) trace: Trace,
    pub(crate) statistics: Statistics,
    checkers: Vec<Box<dyn Checker>>,
    pub(crate) violation: Option<Violation>,
    last_place: BTreeMap<String, NodeName>,
}

impl<'a> World<'a> {
    /// Creates a universe before its start: the machines are about to start their daemons, with a log in which all of them are
    /// members.
    pub(crate) fn new(
        universe: Universe,
        mut rng: Rng,
        schedule: Schedule<'a>,
        trace: Trace,
    ) -> Self {
        let count = universe.nodes;
        let hosts = 0..count + usize::from(universe.has_chores());
        let mut hosts: Vec<Host> = hosts.map(|i| machine(i, &universe, &mut rng)).collect();
        hosts.extend(remotes::machines(&universe, &mut rng));
        let wanted = wanted::resources(&universe, &mut rng);
        let mut world = Self {
            now: 0,
            counter: 0,
            queue: BTreeMap::new(),
            hosts,
            // One more place, for a copy of a machine or for the spare one.
            net: Network::new(universe.machines() + 1, universe.network.clone()),
            shots: BTreeMap::new(),
            locks: Locks::default(),
            defects: Defects::default(),
            ended_lives: BTreeMap::new(),
            ended_reboots: BTreeSet::new(),
            lives_ended_too: BTreeSet::new(),
            fencing_pause: None,
            set_in_pause_s: BTreeMap::new(),
            acts_until_ms: 0,
            asked: BTreeMap::new(),
            is_device_slow: false,
            neglects_next_order: false,
            answer: None,
            steps: VecDeque::new(),
            repairs_due: false,
            given_up: 0,
            wanted,
            settled_from_ms: 0,
            clients: false,
            cuts_start_ms: None,
            often: None,
            healed: true,
            clock_was_set: false,
            broken_agent: None,
            unstoppable: None,
            failed_starts: 0,
            schedule,
            trace,
            statistics: Statistics::default(),
            checkers: checkers::all(),
            violation: None,
            last_place: BTreeMap::new(),
            universe,
            rng,
        };
        if !world.universe.is_fencing() {
            world.allow_unproven_starts();
        }
        if world.universe.twist == Twist::Ignored {
            // Every side runs everything, as configured. In the end each resource must run once again.
            world
                .checkers
                .retain(|c| !["never-active-twice", "data-lost"].contains(&c.name()));
        }
        for node in 0..count {
            world.boot_soon(node);
        }
        world.steps = world.configure();
        world.set_up_remotes();
        world.set_up_slow_site();
        world
    }

    /// Without fencing nothing can prove that a silent node is down, so the cluster has to assume it (safety.md, 27).
    pub(crate) fn allow_unproven_starts(&mut self) {
        self.checkers.retain(|c| c.name() != "start-before-down");
    }

    /// Removes all other checkers.
    pub(crate) fn watch_only(&mut self, names: &[&str]) {
        self.checkers.retain(|c| names.contains(&c.name()));
    }

    /// Returns a number that was never returned before.
    pub(crate) fn fresh(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    /// Schedules an event.
    pub(crate) fn after(&mut self, delay_ms: u64, event: Event) {
        let key = (self.now + delay_ms, self.fresh());
        self.queue.insert(key, Box::new(event));
    }

    /// Takes the next event and advances the time to it. Returns `None` if there are no more events.
    pub(crate) fn next_event(&mut self) -> Option<Event> {
        let ((at_ms, _), event) = self.queue.pop_first()?;
        self.now = self.now.max(at_ms);
        Some(*event)
    }

    /// Returns the index of a node.
    pub(crate) fn index(&self, name: &str) -> Option<usize> {
        // Copies are at the end.
        self.hosts.iter().position(|h| *h.name == *name)
    }

    /// Returns the machine that has the name which a node knows for this Raft id.
    pub(crate) fn named_for(&self, node: usize, id: RaftId) -> Option<usize> {
        let daemon = self.hosts[node].daemon.as_ref()?;
        let applied = daemon.core.replicated().name_of(id);
        let hosts = || self.hosts.iter();
        applied
            .and_then(|name| self.index(name))
            .or_else(|| hosts().position(|h| h.member.raft_id == id))
            .or_else(|| hosts().position(|h| h.former_ids.contains(&id)))
    }

    /// Returns the names of all machines that have a fence device.
    pub(crate) fn names(&self) -> Vec<String> {
        let originals = self.hosts.iter().filter(|h| !h.copy && !h.is_guest());
        originals.map(|h| h.name.to_string()).collect()
    }

    /// Writes a line to the trace.
    pub(crate) fn note(&mut self, node: Option<usize>, what: std::fmt::Arguments<'_>) {
        if self.trace.is_on() {
            let who = node.map_or("", |n| &self.hosts[n].name);
            self.trace.line(self.now, who, what);
        }
    }

    /// Passes an event to every checker.
    pub(crate) fn tell(&mut self, event: ActualEvent) {
        if self.is_without_access(&event) {
            return;
        }
        if !matches!(event, ActualEvent::Lacking(_)) {
            self.note(None, format_args!("* {event:?}"));
        }
        if let ActualEvent::Active {
            place, resource, ..
        } = &event
        {
            let before = self.last_place.insert(resource.clone(), place.0.clone());
            self.statistics.failovers += u64::from(before.is_some_and(|b| b != place.0));
            self.count(&place.0, "starts on remotes", "starts on guests");
        }
        if let ActualEvent::Shot((name, _)) = &event {
            let works = self
                .index(name)
                .is_some_and(|node| !self.hosts[node].active.is_empty());
            self.statistics.shots += 1;
            self.count(name, "remotes shot", "guests shot");
            self.statistics.casualties += u64::from(works);
        }
        for checker in &mut self.checkers {
            if let Err(saw) = checker.see(self.now, &event)
                && self.violation.is_none()
            {
                self.violation = Some(Violation {
                    checker: checker.name(),
                    at_ms: self.now,
                    saw,
                });
            }
        }
    }

    /// Handles an event.
    pub(crate) fn happen(&mut self, event: Event) {
        if let Some(node) = lives_on(&event)
            && self.hosts[node].paused
        {
            self.hosts[node].backlog.push(event);
            return;
        }
        match event {
            Event::Arrives { way, parcel } => self.arrives(way, parcel),
            Event::ForDaemon { node, epoch, input } => {
                if self.hosts[node].epoch() == Some(epoch) {
                    self.input(node, input);
                }
            }
            Event::AskSides { node, epoch } => self.ask_sides(node, epoch),
            Event::Closed { node, epoch, peer } => self.closed(node, epoch, peer),
            Event::Probe {
                node,
                epoch,
                peer,
                until_ms,
            } => self.probed(node, epoch, peer, until_ms),
            Event::CoreDue { node, epoch } => self.core_due(node, epoch),
            Event::RaftDue { node, epoch } => self.raft_due(node, epoch),
            Event::AgentEnds { node, boots, run } => {
                if self.hosts[node].boots == boots {
                    self.agent_ends(node, run);
                }
            }
            Event::Boot { node, boot } => self.booted(node, boot),
            Event::Start { node, boots } => self.start_daemon(node, boots),
            Event::Crash { node, epoch } => {
                if self.hosts[node].epoch() == epoch {
                    self.crash_daemon(node, "fault");
                }
            }
            Event::FenceWanted(_) if self.healed => {}
            Event::FenceWanted(node) => self.ask_to_fence(node),
            Event::FenceFires(id) => self.fence_fires(id),
            Event::FenceVerified(id) => self.fence_verified(id),
            Event::FenceActs { target, boots } => self.fence_acts(target, boots),
            Event::FenceNeglected { by, target, boots } => self.fence_neglected(by, target, boots),
            Event::Watchdog { node, boots } => self.watchdog_due(node, boots),
            Event::Fault => self.fault(),
            Event::LastingFault => self.lasting_fault(),
            Event::ClockStep { node, by_s } => self.step_clock(node, by_s),
            Event::Tolerance { ms } => self.change_tolerance(ms),
            Event::Trouble => self.trouble(),
            Event::StopsBreak => self.make_one_resource_fail_probes_and_stops(),
            Event::Outage(step) => self.outage(step),
            Event::FenceIfHung(node) => {
                if self.hosts[node]
                    .daemon
                    .as_ref()
                    .is_some_and(|d| d.is_disk_hung)
                {
                    self.ask_to_fence(node);
                }
            }
            Event::CutStart { node, lasts_ms } => self.part(node, lasts_ms),
            Event::Isolate { node, lasts_ms } => self.isolate(node, lasts_ms),
            Event::Meddle { fenced, work } => self.meddle(fenced, work),
            Event::Work(work) => self.work_on_remotes(work),
            Event::Incident(incident) => self.incident(incident),
            Event::Locks { node, boots, what } => self.happen_to_locks(node, boots, what),
            Event::LockIncident => self.lock_incident(),
            Event::Undo(undo) => self.undo(undo),
            Event::Client => self.next_client(),
            Event::Write { node } => self.write(Some(node)),
            Event::Patience { client, epoch } => self.impatient(client, epoch),
            Event::Look => {}
        }
    }
}

/// Returns the machine whose processes must be running for this event.
fn lives_on(event: &Event) -> Option<usize> {
    match event {
        Event::Arrives { way, .. } => Some(way.to),
        Event::ForDaemon { node, .. }
        | Event::AskSides { node, .. }
        | Event::Closed { node, .. }
        | Event::CoreDue { node, .. }
        | Event::RaftDue { node, .. }
        | Event::AgentEnds { node, .. }
        | Event::Locks { node, .. }
        | Event::Start { node, .. } => Some(*node),
        _ => None,
    }
}

fn machine(index: usize, universe: &Universe, rng: &mut Rng) -> Host {
    let count = universe.nodes;
    if index == count {
        let mut spare = Host::new(member(index), Store::default());
        (spare.standing, spare.member.raft_id) = (Standing::Spare, 0);
        return spare;
    }
    let key = |i| format!("key-of-{}", node_name(i));
    let config = Config {
        voters: vec![(1..=count as u64).collect()],
        learners: Default::default(),
    };
    let with_keys = (0..count).filter(|i| universe.has_chores() || universe.is_witness(*i));
    let keys = with_keys.map(|i| {
        let Member { node, raft_id, .. } = member(i);
        Entry::TokenUsed {
            digest: String::new(),
            node,
            key: key(i),
            raft_id,
            witness: universe.is_witness(i),
        }
    });
    let members = (0..count).map(|i| Entry::MemberAdded(member(i)));
    // The level at which a cluster was created decides its defaults, which an upgrade keeps.
    let created_at = universe
        .continues
        .then_some(if universe.plain_majority { 4 } else { 3 });
    let created = created_at.and_then(|number: u32| Level::try_from(number).ok());
    let reaches = |level: Option<Level>| level.map(|level| Entry::FeatureLevel { level });
    let facts = reaches(created)
        .into_iter()
        .chain(keys)
        .chain(members)
        .chain(reaches(Some(Level::SUPPORTED)));
    let mut host = Host::new(member(index), Store::with(config, facts));
    host.credentials.key = key(index);
    host.wall_ahead_s = rng.range(0, 4) as i64 - 2;
    host
}

/// Returns the initial member for a node.
fn member(index: usize) -> Member {
    Member {
        node: node_name(index).as_str().into(),
        raft_id: index as u64 + 1,
        addresses: vec![format!("192.0.2.{}", index + 1)],
        ports: Ports::default(),
    }
}

/// Returns a fencing order as text for the trace.
pub(crate) fn describe(order: &FenceOrder) -> String {
    format!(
        "{} {} up to life {} (intent {})",
        order.action, order.target, order.life_number, order.intent
    )
}
