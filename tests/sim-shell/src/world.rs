//! The environment of the daemons: the machines, what is really running on them, and every violation found. Each run has one,
//! which all simulated parts share; everything runs on one thread.

use crate::{
    disk::Disk,
    network::{MachineId, Wires},
    unix_sockets::Sockets,
};
use crmd::Client;
use protocol::view::NodeView;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use sim::{
    actual_events::{ActualEvent, Place},
    checkers::{self, Checker},
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use transport::config::Config;

/// The shared environment. Clones refer to the same one.
#[derive(Clone, Debug)]
pub struct World(Arc<Mutex<Inner>>);

/// Contents of [`World`].
#[derive(Debug)]
pub struct Inner {
    /// The machines.
    pub machines: Vec<Machine>,
    /// The last of them, if that is a remote node.
    pub remote: Option<MachineId>,
    /// All connections.
    pub wires: Wires,
    /// Random numbers for agents, fencing and users.
    pub random: StdRng,
    /// What the harness has to do after this tick.
    pub orders: VecDeque<Order>,
    /// Violated guarantees.
    pub violations: Vec<String>,
    /// Checkers for where resources are active. They are told everything that really happens.
    pub checkers: Vec<Box<dyn Checker>>,
    /// Fault for testing the checkers: switches report "off" before they have acted.
    pub switches_lie: bool,
    /// Whether the faults have ended. From then on everything works.
    pub healed: bool,
    /// Whether the writers have stopped.
    pub quiet: bool,
    /// Whether the cluster has its members and its configuration.
    pub formed: bool,
    /// Acknowledged changes, as ids of nvpairs.
    pub acknowledged: BTreeSet<String>,
    /// What the clients of the registers have seen; `None`: there are none.
    pub history: Option<Vec<String>>,
    /// Whether the cluster gets `last-man-standing=true`.
    pub last_man_standing: bool,
    /// The view of each node at the last check.
    pub views: Vec<Option<NodeView>>,
    /// Counters for people.
    pub statistics: BTreeMap<&'static str, u64>,
}

/// Something that only the harness can do, outside turmoil's step.
#[derive(Debug)]
pub enum Order {
    /// A power switch was ordered to act.
    Switch {
        /// The machine.
        machine: MachineId,
        /// The switch.
        device: String,
        /// Whether to switch on or off.
        on: bool,
        /// Delay until it acts.
        after: Duration,
    },
    /// A daemon has ended; its supervisor restarts it.
    Ended {
        /// The machine.
        machine: MachineId,
        /// The daemon.
        program: Program,
        /// The reason.
        reason: String,
    },
    /// Switch a machine on for the first time.
    Boot(MachineId),
}

/// A daemon of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// The node daemon.
    Crmd,
    /// The fencing daemon.
    Stonithd,
}

/// A machine.
#[derive(Debug)]
pub struct Machine {
    /// Name of its node.
    pub name: String,
    /// The daemons' configuration, once it is a member.
    pub config: Option<Config>,
    /// Directory that contains the state and run directories.
    pub base: PathBuf,
    /// The disk with the Raft log.
    pub disk: Disk,
    /// Whether its log was damaged, and crmd has not started since.
    pub is_damaged: bool,
    /// Whether it has power.
    pub on: bool,
    /// Whether its processes are running or the supervisor will start them. False after all of them were killed.
    pub alive: bool,
    /// The time from which crmd may start, or `None` if it must not.
    pub crmd_starts: Option<Duration>,
    /// The same for stonithd.
    pub stonithd_starts: Option<Duration>,
    /// Switches that have cut its power.
    pub off: BTreeSet<String>,
    /// Switches that were ordered to do so since it was last switched on.
    pub ordered_off: BTreeSet<String>,
    /// The time until which each switch is busy.
    pub switch_busy: BTreeMap<String, Duration>,
    /// Whether it cannot reach any switch.
    pub devices_cut: bool,
    /// Sockets of its programs.
    pub sockets: Sockets,
    /// Number of its current boot, starting at 1.
    pub life: u64,
    /// Time of the last boot.
    pub booted_at: Duration,
    /// How far its wall clock is ahead, in seconds.
    pub calendar_ahead_s: i64,
    /// Client of its running daemon.
    pub client: Option<Client>,
    /// Resources that are active there.
    pub active: BTreeSet<String>,
    /// Running agents, by number.
    pub at_work: BTreeMap<u64, Work>,
}

/// A running agent.
#[derive(Clone, Debug)]
pub struct Work {
    /// The resource.
    pub resource: String,
    /// `start`, `stop`, …
    pub operation: String,
    /// Whether the daemon that waited for it is gone.
    pub orphaned: bool,
}

impl World {
    /// Returns the machines that are off.
    #[must_use]
    pub fn new(seed: u64, base: &std::path::Path, machines: usize) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let views = vec![None; machines];
        let machines = (0..machines)
            .map(|number| Machine::new(number, base, &mut random))
            .collect();
        Self(Arc::new(Mutex::new(Inner {
            machines,
            remote: None,
            wires: Wires::default(),
            random,
            orders: VecDeque::new(),
            violations: Vec::new(),
            checkers: checkers::of_places(),
            switches_lie: false,
            healed: false,
            quiet: false,
            formed: false,
            acknowledged: BTreeSet::new(),
            history: None,
            last_man_standing: false,
            views,
            statistics: BTreeMap::new(),
        })))
    }

    /// Locks the contents. The lock must not be held across an `await`.
    pub fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a random number from this range.
    #[must_use]
    pub(crate) fn draw(&self, range: std::ops::RangeInclusive<u64>) -> u64 {
        self.lock().random.random_range(range)
    }

    /// Returns true with a probability of `permille` in a thousand.
    #[must_use]
    pub(crate) fn happens(&self, permille: u32) -> bool {
        self.lock().random.random_ratio(permille, 1_000)
    }

    /// Tells the checkers what really happened.
    pub(crate) fn tell(&self, event: &ActualEvent) {
        let now_ms = turmoil::sim_elapsed().unwrap_or_default().as_millis() as u64;
        let mut world = self.lock();
        let mut all = std::mem::take(&mut world.checkers);
        drop(world);
        for checker in &mut all {
            if let Err(saw) = checker.see(now_ms, event) {
                self.violated(format!("{}: {saw}", checker.name()));
            }
        }
        self.lock().checkers = all;
    }

    /// Makes switches report "off" before they have acted. A checker must notice this.
    pub fn let_switches_lie(&self) {
        self.lock().switches_lie = true;
    }

    /// Records a violation. Identical ones are recorded once.
    pub(crate) fn violated(&self, what: String) {
        tracing::error!("VIOLATION: {what}");
        let mut world = self.lock();
        if !world.violations.contains(&what) {
            world.violations.push(what);
        }
    }
}

impl Inner {
    /// Returns the number of full members.
    #[must_use]
    pub fn members(&self) -> usize {
        self.remote.unwrap_or(self.machines.len())
    }

    /// Increments a counter.
    pub fn count(&mut self, what: &'static str) {
        *self.statistics.entry(what).or_default() += 1;
    }

    /// Returns the machine of a node.
    #[must_use]
    pub fn find(&self, node: &str) -> Option<MachineId> {
        self.machines.iter().position(|m| m.name == node)
    }

    /// Records that a switch was ordered to cut a machine's power.
    pub(crate) fn note_ordered_off(&mut self, machine: MachineId, device: &str) {
        if let Some(machine) = self.machines.get_mut(machine) {
            machine.ordered_off.insert(device.to_owned());
        }
    }
}

impl Machine {
    fn new(number: MachineId, base: &std::path::Path, random: &mut StdRng) -> Self {
        let name = format!("node{}", number + 1);
        Self {
            base: base.join(&name),
            name,
            config: None,
            disk: Disk::new(random.random()),
            is_damaged: false,
            on: false,
            alive: false,
            crmd_starts: None,
            stonithd_starts: None,
            off: BTreeSet::new(),
            ordered_off: BTreeSet::new(),
            switch_busy: BTreeMap::new(),
            devices_cut: false,
            sockets: Sockets::default(),
            life: 0,
            booted_at: Duration::ZERO,
            calendar_ahead_s: random.random_range(-2..=2),
            client: None,
            active: BTreeSet::new(),
            at_work: BTreeMap::new(),
        }
    }

    /// Returns the machine and its current boot.
    #[must_use]
    pub fn place(&self) -> Place {
        (self.name.as_str().into(), self.life)
    }

    /// Clears the memory of the machine, and with it everything that was running.
    pub(crate) fn forget(&mut self) {
        self.client = None;
        self.active.clear();
        self.at_work.clear();
    }
}
