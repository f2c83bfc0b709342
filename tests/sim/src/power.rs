//! Starts and ends machines and daemons.

use crate::{
    actual_events::ActualEvent,
    host::{Daemon, Host, Lost, Power, Standing},
    raft::Raft,
    rng::Rng,
    wanted::RELOADS,
    world::{Event, World},
};
use crmd_core::{
    Identity, Node,
    agents::{AgentName, Declared},
    input::Input,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

impl World<'_> {
    /// Switches a machine on. Its kernel responds after a while.
    pub(crate) fn boot_soon(&mut self, node: usize) {
        let host = &self.hosts[node];
        if host.lost == Some(Lost::Dead)
            || matches!(host.standing, Standing::Spare | Standing::Wiped)
            || host.lacks_machine()
        {
            return;
        }
        let boot = self.fresh();
        self.hosts[node].boot = boot;
        let took_ms = self
            .rng
            .range(self.universe.boot_ms / 2, self.universe.boot_ms);
        let took_ms = self.slow_boot_ms(node).unwrap_or(took_ms);
        self.after(took_ms, Event::Boot { node, boot });
    }

    /// Begins a new life when the kernel responds.
    pub(crate) fn booted(&mut self, node: usize, boot: u64) {
        if self.hosts[node].boot != boot || self.hosts[node].power == Power::On {
            return;
        }
        let random = self.rng.next();
        let ahead_ms = self.rng.range(2_000, 20_000) as i64 - self.now as i64;
        let host = &mut self.hosts[node];
        let reset = host.reset_ms.map(|_| host.place());
        host.begin_life(random);
        host.power = Power::On;
        host.mono_ahead_ms = ahead_ms;
        let number = host.life.number;
        self.note(Some(node), format_args!("boots into life {number}"));
        self.tell_machine(node);
        if let Some(place) = reset {
            // Its watchdog would have ended that life by the time anybody relies on it.
            self.tell(ActualEvent::ProvenDown(place));
        }
        self.boot_locks(node);
        self.start_soon(node, 1_500);
    }

    /// Lets the supervisor start the daemon within this time.
    pub(crate) fn start_soon(&mut self, node: usize, most_ms: u64) {
        let (boots, wait_ms) = (self.hosts[node].boots, self.rng.range(50, most_ms));
        self.after(wait_ms, Event::Start { node, boots });
    }

    /// Boots a copy of a machine, including its disk, so that it believes it is that node. A twin has the same UUID and network cards.
    pub(crate) fn boot_copy(&mut self, node: usize, is_twin: bool) {
        let of = &self.hosts[node];
        let mut copy = Host::new(of.member.clone(), of.store.clone());
        copy.copy = true;
        copy.machine = of.machine;
        if !is_twin {
            copy.change_machine();
        }
        copy.credentials = of.credentials.clone();
        copy.life = of.life.clone();
        copy.wall_ahead_s = of.wall_ahead_s;
        if let Some(daemon) = &of.daemon {
            copy.store = daemon.raft.store().clone();
        }
        let place = match self
            .hosts
            .iter()
            .position(|h| h.copy || h.standing == Standing::Spare)
        {
            Some(before) => {
                self.hosts[before] = copy;
                before
            }
            None => {
                self.hosts.push(copy);
                self.hosts.len() - 1
            }
        };
        self.boot_soon(place);
    }

    /// Starts the daemon once every agent of the previous run has ended.
    pub(crate) fn start_daemon(&mut self, node: usize, boots: u64) {
        let host = &mut self.hosts[node];
        if host.power == Power::Off || host.boots != boots || host.daemon.is_some() || host.away {
            return;
        }
        host.supervised = true;
        if host.lost == Some(Lost::Daemonless) || !host.has_identity() {
            return;
        }
        if !host.execs.is_empty() {
            self.after(40, Event::Start { node, boots });
            return;
        }
        let epoch = self.fresh();
        let rng = Rng::new(self.rng.next());
        let settings = self.universe.settings();
        let (now, places) = (self.now, self.net.places());
        let host = &mut self.hosts[node];
        host.incarnation += 1;
        let identity = Identity {
            node: host.name.clone(),
            life: host.life.clone(),
            incarnation: host.incarnation,
            version: "sim".to_owned(),
            member: host.member.clone(),
            machine: Some(host.machine),
        };
        let mut core = Node::create(identity, settings, host.now(now));
        core.recall_sides(host.sides.clone());
        let store = std::mem::take(&mut host.store);
        host.daemon = Some(Daemon {
            epoch,
            since_ms: now,
            core,
            raft: Raft::new(now, host.member.raft_id, store, rng),
            leads_in: 0,
            reported_voters: Vec::new(),
            reported_end: (0, 0),
            is_disk_hung: false,
            unwritten: Vec::new(),
            inbox: VecDeque::new(),
            wake_core_ms: None,
            wake_raft_ms: None,
            ticks: (0, 0),
            since_snapshot: 0,
            connected: vec![Some(0); places],
            greeted: vec![None; places],
            callers: BTreeMap::new(),
            keeps_up_since_ms: None,
            standing: Default::default(),
            asks_sides: false,
        });
        (host.heard_ms, host.woke_ms) = (now, now);
        let (incarnation, life) = (host.incarnation, host.life.number);
        let journal = host.journal.clone();
        self.note(
            Some(node),
            format_args!("daemon starts, incarnation {incarnation} of life {life}"),
        );
        let place = self.hosts[node].place();
        self.tell(ActualEvent::Lives(place));
        self.shorten_pause(node);
        self.restore_briefing(node);
        self.guarded(node, "recover", |core, _| core.recover(journal));
        if let Some(carried) = self.hosts[node].carried.clone() {
            self.guarded(node, "take along", |core, _| core.take_along(carried));
        }
        self.declare(node);
        self.report_sbd(node);
        self.pump(node);
    }

    /// Passes the agents' metadata to the core.
    fn declare(&mut self, node: usize) {
        let agent = AgentName {
            class: "ocf".to_owned(),
            provider: Some("heartbeat".to_owned()),
            kind: RELOADS.to_owned(),
        };
        let declared = Declared {
            restart: Some(BTreeSet::new()),
            ..Declared::default()
        };
        self.input(node, Input::AgentDeclares { agent, declared });
    }

    /// Ends the daemon's process. Agents keep running.
    pub(crate) fn end_daemon(&mut self, node: usize, restarts: bool) {
        let Some(daemon) = self.hosts[node].daemon.take() else {
            return;
        };
        self.hosts[node].store = daemon.raft.into_store(self.now);
        self.hosts[node].mute = false;
        self.hosts[node].planned_crash = None;
        self.forget_clients(node);
        self.net.forget(node);
        self.hang_up(node);
        if restarts {
            self.end_orphans(node);
            self.start_soon(node, self.universe.restart_ms);
        }
    }

    /// Lets the administrator start a node that has left again after some time.
    pub(crate) fn come_back(&mut self, node: usize) {
        self.note(Some(node), format_args!("daemon has left"));
        self.start_soon(node, 15_000);
    }

    /// Kills the daemon. The supervisor restarts it.
    pub(crate) fn crash_daemon(&mut self, node: usize, why: &str) {
        self.note(Some(node), format_args!("daemon is killed ({why})"));
        self.end_daemon(node, true);
    }

    /// Kills every process of the machine. Its kernel refuses connections.
    pub(crate) fn kill_all(&mut self, node: usize, why: &str) {
        self.note(Some(node), format_args!("all processes are killed ({why})"));
        self.end_processes(node);
        self.end_daemon(node, false);
    }

    /// Cuts the power of the machine. Nothing responds any more.
    pub(crate) fn power_off(&mut self, node: usize, why: &str) {
        self.note(Some(node), format_args!("power is off ({why})"));
        self.hosts[node].power = Power::Off;
        self.hosts[node].boot = 0;
        self.end_locks(node);
        self.lose_guests(node);
        self.end_processes(node);
        self.end_daemon(node, false);
    }

    fn end_processes(&mut self, node: usize) {
        let place = self.hosts[node].place();
        self.forget_shots(node);
        let host = &mut self.hosts[node];
        host.supervised = false;
        host.paused = false;
        host.backlog.clear();
        let killed = std::mem::take(&mut host.execs);
        let active = std::mem::take(&mut host.active).into_iter();
        let promoted = active.filter(|(_, activity)| activity.promoted);
        let now_ms = self.now;
        host.lost_promotions = promoted.map(|((r, _), _)| (r, now_ms)).collect();
        host.journal.clear();
        for action in killed.into_values().map(|exec| exec.action) {
            if self.is_alone(&action.resource) {
                self.tell(ActualEvent::Ended {
                    place: place.clone(),
                    resource: action.resource,
                    operation: action.operation,
                    rc: None,
                });
            }
        }
        self.tell(ActualEvent::Down(place));
        self.follow_machines();
    }
}
