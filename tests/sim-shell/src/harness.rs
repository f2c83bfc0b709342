//! Drives one run: turmoil's steps and, between them, what happens from outside to power, links and disks.
//!
//! Must never affect a daemon other than by killing it.

mod power;

use crate::{
    damage::EarlierFiles,
    determinism,
    network::{MachineId, address, addresses, stonithd_address, supervisor_address},
    node, trace,
    users::{self, RESOURCES},
    world::{Order, Program, World},
};
use protocol::view::NodeView;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr},
    path::Path,
    time::Duration,
};
use transport::{
    config::Config,
    identity::{Authority, KeyRequest},
};

/// Length of one simulation step.
const TICK: Duration = Duration::from_millis(1);

/// Time limit for creating the cluster.
const FORM_LIMIT: Duration = Duration::from_secs(60);

/// Time limit after the last fault until the cluster has recovered.
const HEAL_LIMIT: Duration = Duration::from_secs(90);

/// Interval between two checks whether it has recovered.
const LOOK: Duration = Duration::from_millis(250);

/// Time for the last writes to be acknowledged.
const QUIET: Duration = Duration::from_secs(9);

/// TCP's user timeout: a connection without acknowledgements is closed after this time.
const TCP_PATIENCE: Duration = Duration::from_millis(1_500);

/// The reason why a run could not be carried out.
pub type Failure = Box<dyn std::error::Error>;

/// The result of a run.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Violated guarantees.
    pub violations: Vec<String>,
    /// Simulated time.
    pub simulated: Duration,
    /// Time from the last fault until the cluster had recovered, if it did.
    pub healed_after: Option<Duration>,
    /// What the clients of the registers have seen, if it was recorded.
    pub history: Vec<String>,
    /// Counters for people.
    pub statistics: BTreeMap<&'static str, u64>,
}

/// A scheduled action from outside.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Event {
    /// Switch a machine on, unless its power switches have cut its power.
    PowerOn(MachineId),
    /// Cut the power of a machine.
    PowerOff(MachineId),
    /// Cut the power in the middle of a disk write, after this many disk operations.
    PowerOffInWrite(MachineId, u32),
    /// Kill a daemon; its supervisor restarts it.
    KillDaemon(MachineId, Program),
    /// Kill every process; the kernel keeps running.
    KillAll(MachineId),
    /// Cut the link between two machines.
    Cut(MachineId, MachineId),
    /// Restore the link.
    Mend(MachineId, MachineId),
    /// Cut or restore one direction of a link; the other direction is not changed.
    CutOneWay(MachineId, MachineId, bool),
    /// A cut has lasted longer than TCP's user timeout.
    TimeOut(MachineId, MachineId),
    /// Delay messages between two machines by up to this many milliseconds.
    Delay(MachineId, MachineId, u64),
    /// Delay disk writes by up to this many milliseconds.
    SlowDisk(MachineId, u64),
    /// Set whether a disk is full.
    FullDisk(MachineId, bool),
    /// Let the wall clock jump by this many seconds.
    Calendar(MachineId, i64),
    /// Let a power switch carry out its order.
    Switch {
        /// The machine.
        machine: MachineId,
        /// The switch.
        device: String,
        /// Whether to switch on or off.
        on: bool,
    },
    /// Someone notices a machine that a switch has cut off, and switches it on.
    SwitchedOnByHand(MachineId),
    /// Set whether a machine can reach power switches.
    CutDevices(MachineId, bool),
}

/// Drives one simulation.
pub struct Harness<'a> {
    sim: turmoil::Sim<'a>,
    pub(crate) world: World,
    pub(crate) random: StdRng,
    agenda: BTreeMap<(Duration, u64), Event>,
    planned: u64,
    cuts: BTreeSet<(MachineId, MachineId)>,
    pub(crate) count: usize,
    /// Whether the faults begin with a majority that lacks its voters.
    loses_last_voter: bool,
    /// Whether stored files are damaged.
    damages: bool,
    pub(crate) earlier: EarlierFiles,
}

impl<'a> Harness<'a> {
    /// Prepares a simulation with this seed and number of members, perhaps a remote node, and its files under `base`. The cluster is created by
    /// [`Self::run`].
    ///
    /// # Errors
    /// Fails if files or keys cannot be created.
    pub fn new(seed: u64, members: usize, has_remote: bool, base: &Path) -> Result<Self, Failure> {
        let count = members + usize::from(has_remote);
        let mut random = StdRng::seed_from_u64(seed);
        let world = World::new(random.random(), base, count);
        world.lock().remote = has_remote.then_some(members);
        make_nodes(&world, base)?;
        let slowest = Duration::from_micros(random.random_range(1_000..12_000));
        let mut sim = turmoil::Builder::new()
            .rng_seed(random.random())
            .epoch(determinism::epoch())
            .tick_duration(TICK)
            .simulation_duration(Duration::from_secs(3_600))
            .min_message_latency(Duration::from_micros(200))
            .max_message_latency(slowest)
            .tcp_capacity(4_096)
            .enable_random_order()
            .build();
        for machine in 0..count {
            let of = world.clone();
            sim.host(address(machine), move || node::crmd(of.clone(), machine));
            let of = world.clone();
            sim.host(stonithd_address(machine), move || {
                node::stonithd(of.clone(), machine)
            });
            let of = world.clone();
            sim.host(supervisor_address(machine), move || {
                node::supervisor(of.clone(), machine)
            });
        }
        world.lock().last_man_standing = seed.is_multiple_of(3) && !has_remote;
        let of = world.clone();
        let here: IpAddr = Ipv4Addr::new(10, 0, 2, 1).into();
        sim.host(here, move || users::all(of.clone()));
        Ok(Self {
            sim,
            world,
            random,
            agenda: BTreeMap::new(),
            planned: 0,
            cuts: BTreeSet::new(),
            count,
            loses_last_voter: count > 2 && seed.is_multiple_of(3) && !has_remote,
            damages: false,
            earlier: EarlierFiles::default(),
        })
    }

    /// Makes every disk lose synced data. The checks must notice this.
    pub fn let_disks_lie(&self) {
        for machine in &self.world.lock().machines {
            machine.disk.lie();
        }
    }

    /// Adds damage to stored files to the faults, on one machine at a time.
    pub fn damage_files(&mut self) {
        self.damages = true;
        // After that, the cluster is not whole again before the faults end.
        self.loses_last_voter = false;
    }

    /// Lets the clients use registers with compare-and-set, and records what they see.
    pub fn record_history(&self) {
        self.world.lock().history = Some(Vec::new());
    }

    /// Returns the simulated environment of the daemons.
    #[must_use]
    pub fn world(&self) -> &World {
        &self.world
    }

    /// Creates the cluster, injects faults for a while, lets it recover, and checks the result.
    ///
    /// # Errors
    /// Returns turmoil's own errors.
    pub fn run(mut self, faults_for: Duration) -> Result<Outcome, Failure> {
        self.plan(Duration::ZERO, Event::PowerOn(0));
        let formed = self.until(FORM_LIMIT, |h| h.world.lock().formed)?;
        if !formed {
            let views = self.views();
            self.world.violated(format!(
                "the cluster was not formed within {FORM_LIMIT:?}: {views:?}"
            ));
            return Ok(self.outcome(None));
        }
        // Changes that are set aside are not linearizable.
        if self.loses_last_voter && self.world.lock().history.is_none() {
            self.leave_out_last_voter()?;
        }
        let stop = self.now() + faults_for;
        while self.now() < stop && !self.is_violated() {
            let pause_ms = self.random.random_range(300..6_000);
            self.for_a_while(Duration::from_millis(pause_ms))?;
            // Another fault may follow at once, before the damage has healed.
            if !(self.damages && self.damage() && self.random.random_bool(0.6)) {
                self.fault();
            }
        }
        if self.is_violated() {
            // After a violation it no longer matters whether the cluster would recover.
            return Ok(self.outcome(None));
        }
        self.heal();
        let begin = self.now();
        let well = self.until_well()?;
        let took = well.then(|| self.now() - begin);
        // Stop all writes, so that what was acknowledged reaches the slowest member.
        self.world.lock().quiet = true;
        self.for_a_while(QUIET)?;
        self.world.lock().views.fill(None);
        if !well || !self.until_well()? {
            self.say_why();
        }
        self.check_acknowledged();
        Ok(self.outcome(took))
    }

    fn is_violated(&self) -> bool {
        !self.world.lock().violations.is_empty()
    }

    pub(crate) fn now(&self) -> Duration {
        self.sim.elapsed()
    }

    pub(crate) fn plan(&mut self, after: Duration, event: Event) {
        self.planned += 1;
        let at = self.now() + after;
        self.agenda.insert((at, self.planned), event);
    }

    pub(crate) fn for_a_while(&mut self, length: Duration) -> Result<(), Failure> {
        let end = self.now() + length;
        while self.now() < end {
            self.step()?;
        }
        Ok(())
    }

    fn until(&mut self, limit: Duration, done: impl Fn(&Self) -> bool) -> Result<bool, Failure> {
        let end = self.now() + limit;
        while self.now() < end {
            self.step()?;
            if done(self) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn until_well(&mut self) -> Result<bool, Failure> {
        let end = self.now() + HEAL_LIMIT;
        while self.now() < end {
            self.for_a_while(LOOK)?;
            if self.trouble().is_none() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn step(&mut self) -> Result<(), Failure> {
        let now = self.now();
        determinism::set_elapsed(now);
        trace::set_elapsed(now);
        self.sim.step()?;
        while let Some(entry) = self.agenda.first_entry() {
            if entry.key().0 > self.sim.elapsed() {
                break;
            }
            let event = entry.remove();
            self.happen(event);
        }
        // Checked before the daemons' ends are handled, because they end when their disk loses power.
        for machine in 0..self.count {
            let out = self.world.lock().machines[machine].disk.is_out();
            if out {
                self.happen(Event::PowerOff(machine));
            }
        }
        self.carry_out_orders();
        Ok(())
    }

    fn carry_out_orders(&mut self) {
        loop {
            let Some(order) = self.world.lock().orders.pop_front() else {
                return;
            };
            match order {
                Order::Boot(machine) => self.happen(Event::PowerOn(machine)),
                Order::Ended {
                    machine,
                    program,
                    reason,
                } => {
                    let node = machine + 1;
                    tracing::info!("harness: {program:?} of node{node} has ended: {reason}");
                    self.happen(Event::KillDaemon(machine, program));
                }
                Order::Switch {
                    machine,
                    device,
                    on,
                    after,
                } => self.schedule_switching(machine, device, on, after),
            }
        }
    }

    pub(crate) fn happen(&mut self, event: Event) {
        tracing::info!("harness: {event:?}");
        match event {
            Event::PowerOn(machine) => self.power_on(machine),
            Event::PowerOff(machine) => self.power_off(machine),
            Event::PowerOffInWrite(machine, operations) => {
                let world = self.world.lock();
                let machine = &world.machines[machine];
                if machine.on {
                    machine.disk.power_goes_after(operations);
                }
            }
            Event::KillDaemon(machine, program) => self.kill_daemon(machine, program),
            Event::KillAll(machine) => self.kill_all(machine),
            Event::Cut(a, b) => {
                self.cuts.insert((a.min(b), a.max(b)));
                self.set_links(a);
                self.plan(TCP_PATIENCE, Event::TimeOut(a, b));
            }
            Event::Mend(a, b) => {
                self.cuts.remove(&(a.min(b), a.max(b)));
                self.set_links(a);
            }
            Event::TimeOut(a, b) => {
                let wires = self.world.lock().wires.clone();
                if self.silent(a, b) || !wires.both_ways(a, b) {
                    wires.time_out(a, b);
                }
            }
            Event::CutOneWay(from, to, cut) => {
                self.world.lock().wires.cut_one_way(from, to, cut);
                if cut {
                    self.plan(TCP_PATIENCE, Event::TimeOut(from, to));
                }
            }
            Event::FullDisk(machine, full) => {
                self.world.lock().machines[machine].disk.set_full(full);
            }
            Event::Calendar(machine, by_s) => {
                self.world.lock().machines[machine].calendar_ahead_s += by_s;
            }
            Event::Delay(a, b, most_ms) => {
                let most = Duration::from_millis(most_ms);
                for (a, b) in pairs(a, b) {
                    self.sim.set_link_max_message_latency(a, b, most);
                }
            }
            Event::Switch {
                machine,
                device,
                on,
            } => self.switch(machine, device, on),
            Event::SwitchedOnByHand(machine) => self.found(machine),
            Event::CutDevices(machine, cut) => {
                self.world.lock().machines[machine].devices_cut = cut;
            }
            Event::SlowDisk(machine, most_ms) => {
                let world = self.world.lock();
                world.machines[machine].disk.set_slow_ms(most_ms);
            }
        }
    }

    /// Returns whether nothing passes between two machines.
    fn silent(&self, a: MachineId, b: MachineId) -> bool {
        let world = self.world.lock();
        let off = |m: MachineId| !world.machines[m].on;
        off(a) || off(b) || self.cuts.contains(&(a.min(b), a.max(b)))
    }

    /// Sets turmoil's links of a machine according to its power and the cuts.
    fn set_links(&self, machine: MachineId) {
        for other in (0..self.count).filter(|o| *o != machine) {
            let silent = self.silent(machine, other);
            for (a, b) in pairs(machine, other) {
                match silent {
                    true => self.sim.hold(a, b),
                    false => self.sim.release(a, b),
                }
            }
        }
    }

    /// Ends every fault.
    fn heal(&mut self) {
        tracing::info!("harness: all faults have ended");
        {
            let mut world = self.world.lock();
            world.healed = true;
            world.views.fill(None);
        }
        for (a, b) in std::mem::take(&mut self.cuts) {
            self.happen(Event::Mend(a, b));
        }
        let one_way = self.world.lock().wires.one_way_cuts();
        for (from, to) in one_way {
            self.happen(Event::CutOneWay(from, to, false));
        }
        self.agenda.retain(|_, event| {
            matches!(
                event,
                Event::PowerOn(_)
                    | Event::TimeOut(..)
                    | Event::Mend(..)
                    | Event::Switch { .. }
                    | Event::SwitchedOnByHand(_)
            )
        });
        for machine in 0..self.count {
            self.happen(Event::SlowDisk(machine, 3));
            self.happen(Event::CutDevices(machine, false));
            self.happen(Event::FullDisk(machine, false));
            let ahead_s = self.world.lock().machines[machine].calendar_ahead_s;
            self.happen(Event::Calendar(machine, -ahead_s));
            self.world.lock().machines[machine].disk.power_stays();
            for other in machine + 1..self.count {
                self.happen(Event::Delay(machine, other, 5));
            }
            let dead = {
                let world = self.world.lock();
                let m = &world.machines[machine];
                m.on && !m.alive
            };
            if dead {
                self.happen(Event::PowerOff(machine));
            }
            self.plan(Duration::from_millis(200), Event::SwitchedOnByHand(machine));
        }
    }

    fn views(&self) -> Vec<Option<NodeView>> {
        self.world.lock().views.clone()
    }

    /// Returns what is still wrong, or `None` if the cluster has recovered.
    fn trouble(&self) -> Option<String> {
        let views = self.views();
        let Some(views) = views.into_iter().collect::<Option<Vec<_>>>() else {
            return Some("a node does not answer".to_owned());
        };
        let (first, remote) = (views.first()?, self.world.lock().remote);
        for (machine, view) in views.iter().enumerate() {
            let up = users::online(view);
            if !view.quorate || up != self.count {
                return Some(format!("{} sees {up} online: {view:?}", view.node));
            }
            if view.coordinator.is_none() || view.coordinator != first.coordinator {
                return Some(format!("{} follows {:?}", view.node, view.coordinator));
            }
            if view.digest != first.digest && Some(machine) != remote {
                return Some(format!("{} has a different configuration", view.node));
            }
        }
        if !views.iter().any(|v| v.idle) {
            return Some("the coordinator is not idle".to_owned());
        }
        let world = self.world.lock();
        let idle = |resource: &&str| {
            let active = world
                .machines
                .iter()
                .filter(|m| m.active.contains(*resource));
            active.count() != 1
        };
        let missing: Vec<&&str> = RESOURCES.iter().filter(|r| idle(r)).collect();
        (!missing.is_empty()).then(|| format!("not active on one node: {missing:?}"))
    }

    fn say_why(&self) {
        let why = self.trouble().unwrap_or_default();
        self.world.violated(format!(
            "not recovered {HEAL_LIMIT:?} after the last fault: {why}"
        ));
    }

    /// Checks that every acknowledged change is in every member's configuration, or was set aside.
    fn check_acknowledged(&self) {
        let (acknowledged, clients) = {
            let world = self.world.lock();
            let clients = world
                .machines
                .iter()
                .take(world.members())
                .map(|m| (m.name.clone(), m.client.clone()));
            (world.acknowledged.clone(), clients.collect::<Vec<_>>())
        };
        let set_aside = self.set_aside();
        for (node, client) in clients {
            let Some(client) = client else {
                continue;
            };
            let xml = client.document().to_xml() + &set_aside;
            let lost = |id: &&String| !xml.contains(&format!("id=\"{id}\""));
            let lost: Vec<&String> = acknowledged.iter().filter(lost).collect();
            if !lost.is_empty() {
                self.world.violated(format!(
                    "{node} lacks acknowledged changes: {} of {}: {lost:?}",
                    lost.len(),
                    acknowledged.len()
                ));
            }
        }
    }

    /// Returns the text of all patches that nodes have saved when they gave way.
    fn set_aside(&self) -> String {
        let mut world = self.world.lock();
        let configs = world.machines.iter().filter_map(|m| m.config.as_ref());
        let dirs =
            configs.filter_map(|c| std::fs::read_dir(c.paths.state_dir.join("set-aside")).ok());
        let files = dirs.flatten().flatten().map(|entry| entry.path());
        let patches = files.filter(|file| file.extension().is_some_and(|e| e == "diff"));
        let patches: Vec<String> = patches
            .filter_map(|file| std::fs::read_to_string(file).ok())
            .collect();
        world
            .statistics
            .insert("patches set aside", patches.len() as u64);
        patches.concat()
    }

    fn outcome(&self, healed_after: Option<Duration>) -> Outcome {
        let mut world = self.world.lock();
        let disks: Vec<_> = world.machines.iter().map(|m| m.disk.counts()).collect();
        for disk in disks {
            *world.statistics.entry("unsynced writes lost").or_default() += disk.lost;
            *world.statistics.entry("unsynced writes torn").or_default() += disk.torn;
            *world.statistics.entry("unsynced writes kept").or_default() += disk.kept;
        }
        let aside = world
            .machines
            .iter()
            .map(|m| m.base.join("lib/set-aside/raft.damaged"));
        let healed = aside.filter(|file| file.exists()).count() as u64;
        world
            .statistics
            .extend(self.damages.then_some(("nodes that copied a log", healed)));
        Outcome {
            violations: world.violations.clone(),
            simulated: self.now(),
            healed_after,
            history: world.history.take().unwrap_or_default(),
            statistics: world.statistics.clone(),
        }
    }
}

/// Returns every pair of an address of one machine and an address of the other.
fn pairs(a: MachineId, b: MachineId) -> impl Iterator<Item = (IpAddr, IpAddr)> {
    let there = addresses(b);
    let pairs = addresses(a).map(|a| there.map(|b| (a, b)));
    pairs.into_iter().flatten()
}

/// Creates keys, certificates and configuration files. The first node will create the cluster.
fn make_nodes(world: &World, base: &Path) -> Result<(), Failure> {
    let authority = Authority::create("sim", "c1")?;
    let mut world = world.lock();
    let remote = world.remote;
    let members = world.machines.iter().take(world.members());
    let everybody = members.enumerate().map(|(number, machine)| {
        let (name, id, address) = (&machine.name, number + 1, address(number));
        format!("[[members]]\nnode = \"{name}\"\nraft_id = {id}\naddresses = [\"{address}\"]\n")
    });
    let everybody: String = everybody.collect();
    for (number, machine) in world.machines.iter_mut().enumerate() {
        let (name, base) = (&machine.name, base.join(&machine.name));
        let remote_id = (Some(number) == remote).then_some(cib::remote::IDS_ABOVE + 1);
        // The flight recorder has a real thread and reads the real clock.
        let text = format!(
            "[cluster]\nname = \"sim\"\nid = \"c1\"\n\
             [node]\nname = \"{name}\"\nraft_id = {}\naddresses = [\"{}\"]\n\
             [recorder]\nsize_mib = 0\n\
             [paths]\nidentity_dir = \"{base}/etc\"\nstate_dir = \"{base}/lib\"\nrun_dir = \"{base}/run\"\n",
            remote_id.unwrap_or(number as u64 + 1),
            address(number),
            base = base.display()
        );
        // A node that joins needs the list of members.
        let members = if number == 0 { "" } else { &*everybody };
        let config = Config::parse(&format!("{text}{members}"), Path::new("systole.toml"))?;
        let key = KeyRequest::new(name)?;
        let certificate = match remote_id {
            Some(id) => authority.sign_member(&key.csr_pem, name, id)?,
            None => authority.sign(&key.csr_pem, name)?,
        };
        let authority = authority.certificate_pem();
        key.save(&config.paths.identity_dir, &certificate, authority)?;
        std::fs::create_dir_all(&config.paths.state_dir)?;
        if number == 0 {
            std::fs::write(config.paths.cib(), "<cib/>")?;
        }
        machine.config = Some(config);
    }
    Ok(())
}
