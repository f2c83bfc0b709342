//! The shell of `dlm_controld` and its supervisor. The daemon can be killed between any two of its effects.

use super::{Happening, Machine, kernel::Bytes};
use crate::world::World;
use crmd_core::input::{ClientId, Input};
use dlm_core::{
    driver::{Driver, Step},
    health::{Connections, Health},
    plocks::{self, Effect, Message, Plocks, Record},
};
use protocol::{
    ids::NodeName,
    lockspaces::{Serial, View},
    request::Request,
};

const LOOK_MS: u64 = 1_000;

/// The journal is shortened much sooner than in the real daemon, so that kills meet that too.
const MOST_RECORDS: usize = 30;

/// The daemon's files in the run directory.
#[derive(Clone, Debug, Default)]
pub(super) struct Files {
    driver: Option<Driver>,
    journal: Vec<Record>,
    slot: Option<(u64, Bytes)>,
}

/// One run of the daemon.
#[derive(Clone, Debug)]
pub(super) struct Daemon {
    run: u64,
    driver: Driver,
    plocks: Plocks,
    health: Health,
    view: Option<View>,
    /// The open call: its client, the run of crmd, and the serial of its report.
    call: Option<(ClientId, u64, Serial)>,
    next_look_ms: u64,
}

/// A connection between two runs of daemons.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Link {
    id: u64,
    runs: [u64; 2],
}

/// `None`: the daemon has been killed, or was not running.
type Alive = Option<()>;

impl World<'_> {
    fn machine(&mut self, node: usize) -> Option<&mut Machine> {
        self.locks.machines.get_mut(&node)
    }

    fn controld(&mut self, node: usize) -> Option<&mut Daemon> {
        self.machine(node)?.daemon.as_mut()
    }

    fn run_of(&self, node: usize) -> Option<u64> {
        Some(self.locks.machines.get(&node)?.daemon.as_ref()?.run)
    }

    /// Kills the daemon. The supervisor starts it again after this time.
    pub(super) fn kill_controld(&mut self, node: usize, for_ms: u64) {
        let restart_ms = self.now.saturating_add(for_ms);
        let Some(machine) = self.machine(node) else {
            return;
        };
        (machine.doom, machine.restart_ms) = (None, restart_ms);
        if let Some(daemon) = machine.daemon.take() {
            self.note(Some(node), format_args!("dlm_controld is killed"));
            self.hang_up_on_crmd(node, daemon.call);
        }
    }

    /// Kills the supervisor together with the daemon.
    pub(super) fn kill_lock_supervisor(&mut self, node: usize, for_ms: u64) {
        self.kill_controld(node, for_ms);
        let Some(machine) = self.machine(node) else {
            return;
        };
        // The event of an unmount is kept, because nothing could make up for its loss.
        machine.kernel.events.retain(|(.., is_created)| !is_created);
        for event in machine.kernel.lose_monitor() {
            self.tell_of_locks(event);
        }
    }

    pub(super) fn supervise_locks(&mut self, node: usize) {
        if !self.hosts[node].supervised {
            if self.machine(node).is_some_and(|it| it.kernel.is_monitored) {
                self.kill_lock_supervisor(node, 0);
            }
            return;
        }
        let now = self.now;
        if self
            .machine(node)
            .is_some_and(|it| it.daemon.is_none() && it.restart_ms <= now)
        {
            self.start_controld(node);
        }
        self.look_at_kernel(node);
        self.call_arbiters(node);
    }

    fn start_controld(&mut self, node: usize) -> Alive {
        let (run, id, host) = (self.fresh(), self.id_for_locks(node), &self.hosts[node]);
        let (name, address) = (host.name.clone(), host.member.addresses[0].clone());
        self.note(Some(node), format_args!("dlm_controld starts"));
        let machine = self.machine(node)?;
        machine.kernel.is_monitored = true;
        let (driver, steps) = Driver::begin(
            machine.files.driver.clone(),
            name.clone(),
            id,
            address,
            &machine.kernel.shown(),
            run,
        );
        machine.daemon = Some(Daemon {
            run,
            driver,
            plocks: Plocks::new(name, machine.files.journal.clone()),
            health: Health::default(),
            view: None,
            call: None,
            next_look_ms: 0,
        });
        let read = machine
            .files
            .slot
            .and_then(|(taken, bytes)| Some((taken, plocks::Request::decode(&bytes)?)));
        self.carry_out_steps(node, steps)?;
        let daemon = self.controld(node)?;
        let effects = daemon.plocks.resume(daemon.driver.running(), read);
        self.carry_out_plocks(node, effects)?;
        self.take_events(node)?;
        let shown = self.machine(node)?.kernel.shown();
        let steps = self.controld(node)?.driver.resume(&shown);
        self.drive(node, steps)
    }

    /// Counts one effect, before which the daemon may be killed.
    fn survives(&mut self, node: usize) -> Alive {
        let machine = self.machine(node).filter(|it| it.daemon.is_some())?;
        if machine.doom == Some(0) {
            let for_ms = self.rng.below(1_500);
            self.kill_controld(node, for_ms);
            return None;
        }
        machine.doom = machine.doom.map(|left| left - 1);
        Some(())
    }

    fn carry_out_steps(&mut self, node: usize, steps: Vec<Step>) -> Alive {
        for step in steps {
            self.survives(node)?;
            let now = self.fresh();
            match step {
                Step::Save(driver) => self.machine(node)?.files.driver = Some(*driver),
                Step::Reset(why) => {
                    self.reset_for_locks(node, &why);
                    return None;
                }
                step => {
                    self.note(Some(node), format_args!("kernel < {step:?}"));
                    if let Some(event) = self.machine(node)?.kernel.write(&step, now) {
                        self.tell_of_kernel(node, event);
                    }
                }
            }
        }
        self.survives(node)
    }

    fn tell_of_kernel(&mut self, node: usize, event: crate::actual_events::OfLocks) {
        if self.machine(node).is_some_and(|it| !it.is_shut_out) {
            self.tell_of_locks(event);
        }
    }

    fn drive(&mut self, node: usize, mut steps: Vec<Step>) -> Alive {
        let Daemon { driver, view, .. } = self.controld(node)?;
        steps.extend(view.iter().flat_map(|view| driver.follow(view)));
        self.carry_out_steps(node, steps)?;
        let daemon = self.controld(node)?;
        let effects = daemon.plocks.follow(daemon.driver.running());
        self.carry_out_plocks(node, effects)
    }

    fn take_events(&mut self, node: usize) -> Alive {
        while let Some((number, name, is_created)) =
            self.machine(node)?.kernel.events.front().cloned()
        {
            let steps = self.controld(node)?.driver.event(number, &name, is_created);
            self.drive(node, steps)?;
            self.machine(node)?.kernel.events.pop_front();
        }
        Some(())
    }

    /// Lets the daemon handle what the kernel has for it, and tell crmd the result.
    pub(super) fn serve_kernel(&mut self, node: usize) -> Alive {
        self.take_events(node)?;
        while self.controld(node)?.plocks.may_read() {
            let taken = self.controld(node)?.plocks.taken();
            let machine = self.machine(node)?;
            machine.files.slot = machine.kernel.read_request().map(|bytes| (taken, bytes));
            let Some((_, bytes)) = machine.files.slot else {
                break;
            };
            let effects = self
                .controld(node)?
                .plocks
                .request(&plocks::Request::decode(&bytes)?);
            self.carry_out_plocks(node, effects)?;
        }
        self.call_crmd(node)
    }

    fn call_crmd(&mut self, node: usize) -> Alive {
        let (crmd, client) = (self.hosts[node].epoch()?, self.fresh());
        let daemon = self.controld(node)?;
        let report = daemon.driver.report();
        if daemon
            .call
            .is_some_and(|(_, its, serial)| (its, serial) == (crmd, report.serial))
        {
            return Some(());
        }
        let (last, seen) = (
            daemon.call.replace((client, crmd, report.serial)),
            daemon.view.clone(),
        );
        self.hang_up_on_crmd(node, last);
        self.input(
            node,
            Input::Client {
                client,
                request: Request::Lockspaces {
                    report: Some(report),
                    seen,
                },
            },
        );
        Some(())
    }

    fn hang_up_on_crmd(&mut self, node: usize, call: Option<(ClientId, u64, Serial)>) {
        if let Some((client, epoch, _)) = call {
            let input = Input::ClientGone { client };
            self.after(0, crate::world::Event::ForDaemon { node, epoch, input });
        }
    }

    pub(super) fn take_view(&mut self, node: usize, client: ClientId, view: View) {
        if let Some(daemon) = self
            .controld(node)
            .filter(|it| it.call.is_some_and(|(its, ..)| its == client))
        {
            (daemon.call, daemon.view) = (None, Some(view));
            self.drive(node, Vec::new());
        }
    }

    fn look_at_kernel(&mut self, node: usize) -> Alive {
        let now = self.now;
        let due_ms = &mut self
            .controld(node)
            .filter(|it| it.next_look_ms <= now)?
            .next_look_ms;
        *due_ms = now + LOOK_MS;
        let is_open = |it: usize| {
            self.locks
                .machines
                .get(&it)
                .is_some_and(|it| !it.is_port_blocked)
        };
        let is_stuck = |peer| !(is_open(node) && is_open(peer) && self.net.both_ways(node, peer));
        let peers = self.hosts.iter().enumerate();
        let connections = Connections::from_iter(
            peers.map(|(peer, host)| (host.member.addresses[0].clone(), is_stuck(peer))),
        );
        let daemon = self.locks.machines.get(&node)?.daemon.as_ref()?;
        let unheard = daemon.plocks.unheard(|it| self.link_to(node, it).is_some());
        let Machine { kernel, daemon, .. } = self.machine(node)?;
        let (daemon, shown) = (daemon.as_mut()?, kernel.shown());
        let mut steps = daemon.driver.forget_vanished(&shown);
        let (unreachable, doubted) = daemon
            .health
            .look(now, &daemon.driver, &shown, &connections);
        steps.extend(
            doubted
                .iter()
                .flat_map(|name| daemon.driver.stop_again(name)),
        );
        let mut troubles = daemon.driver.report().troubles;
        troubles.withdrawn.extend(kernel.withdrawn.clone());
        troubles.unreachable = unreachable;
        troubles.unheard = daemon.health.unheard(now, unheard);
        steps.extend(daemon.driver.note(troubles));
        self.drive(node, steps)
    }

    /// Returns the connection to a node, unless either end has given it up.
    fn link_to(&self, node: usize, to: &NodeName) -> Option<Link> {
        let peer = self.index(to)?;
        let ends = (node.min(peer), node.max(peer));
        let (link, _) = self.locks.links.get(&ends)?;
        let is_whole = link.runs == [self.run_of(ends.0)?, self.run_of(ends.1)?]
            && !self.locks.broken.contains(&link.id);
        is_whole.then_some(*link)
    }

    pub(super) fn break_links(&mut self, node: usize) {
        let its = self
            .locks
            .links
            .iter()
            .filter(|(ends, _)| ends.0 == node || ends.1 == node);
        self.locks.broken.extend(its.map(|(_, (link, _))| link.id));
    }

    fn call_arbiters(&mut self, node: usize) -> Alive {
        for name in self.controld(node)?.plocks.arbiters().into_keys() {
            let peer = self.index(&name)?;
            let ends = (node.min(peer), node.max(peer));
            let runs = self.run_of(ends.0).zip(self.run_of(ends.1));
            if let Some(runs) = runs
                .filter(|_| self.link_to(node, &name).is_none() && self.net.both_ways(node, peer))
            {
                let link = Link {
                    id: self.fresh(),
                    runs: runs.into(),
                };
                self.locks.links.insert(ends, (link, 0));
                let effects = self.controld(node)?.plocks.connected(&name);
                self.carry_out_plocks(node, effects)?;
            }
        }
        Some(())
    }

    fn carry_out_plocks(&mut self, node: usize, effects: Vec<Effect>) -> Alive {
        for effect in effects {
            self.survives(node)?;
            match effect {
                Effect::Record(record) => self.machine(node)?.files.journal.push(record),
                Effect::Answer(answer) => self.answer_program(node, &answer.encode()),
                Effect::Send(to, message) => drop(self.send_plock_message(node, &to, message)),
            }
        }
        self.survives(node)?;
        let Machine { files, daemon, .. } = self.machine(node)?;
        if files.journal.len() > MOST_RECORDS {
            files.journal = daemon.as_ref()?.plocks.journal();
        }
        Some(())
    }

    /// A message may still arrive after its sender has died, or has opened another connection.
    fn send_plock_message(&mut self, node: usize, to: &NodeName, message: Message) -> Option<()> {
        let (link, peer) = (self.link_to(node, to)?, self.index(to)?);
        let most_ms = if self.healed || self.rng.chance(900) {
            30
        } else {
            2_500
        };
        let at_ms = self.now + self.rng.range(1, most_ms);
        let (_, last_ms) = self
            .locks
            .links
            .get_mut(&(node.min(peer), node.max(peer)))?;
        *last_ms = at_ms.max(*last_ms);
        let delay_ms = *last_ms - self.now;
        self.soon_for_locks(peer, delay_ms, Happening::Message(node, link, message));
        Some(())
    }

    pub(super) fn take_plock_message(
        &mut self,
        node: usize,
        from: usize,
        link: Link,
        message: Message,
    ) {
        let is_for_this_run = self
            .run_of(node)
            .is_some_and(|run| link.runs.contains(&run));
        if !is_for_this_run
            || !self.net.both_ways(node, from)
            || self.locks.broken.contains(&link.id)
        {
            self.locks.broken.insert(link.id);
            return;
        }
        let from = self.hosts[from].name.clone();
        if let Some(effects) = self
            .controld(node)
            .map(|it| it.plocks.received(&from, message))
        {
            self.carry_out_plocks(node, effects);
        }
    }
}
