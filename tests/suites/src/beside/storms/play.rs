//! Plays a plan on one cluster: begins and ends each fault on time, lets nodes boot slowly, and waits for the recovery.
//!
//! It never repairs what only an administrator could. A node that the cluster leaves off stays off, and nothing is cleaned up.

use super::{
    administrator::Administrator,
    cluster::Cluster,
    host::HostFault,
    measure::{Change, measure},
    plan::{Fault, Node, PRIMARY, Plan, Server, Step},
    report::Outcome,
};
use crate::beside::{
    data::{postgresql, redis},
    namespaces, now_ms,
    side::Kind,
};
use ::tests::data_disk;
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::mpsc::{self, RecvTimeoutError},
    thread::{self, Scope, sleep},
    time::Duration,
};

/// Time after the last fault in which a cluster must recover. It is enough for two boots and two elections of Pacemaker's.
const RECOVERY_MS: u64 = 90_000;
/// A cluster has not recovered before nothing has happened for this long, which is more than either needs to notice a loss.
const QUIET_MS: u64 = 12_000;
const TICK: Duration = Duration::from_millis(200);

/// A moment at which a storm may end.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    /// When the storm began.
    pub(super) began_ms: u64,
    /// Whether the time for the recovery is over, so that the storm must end.
    pub(super) is_over: bool,
}

/// Plays a storm on the usual services.
pub(super) fn play(cluster: &Cluster, plan: &Plan) -> Result<Outcome, String> {
    play_until(cluster, plan, RECOVERY_MS, |moment| {
        let figures = measure(plan, &cluster.events(), moment.began_ms..now_ms());
        if !moment.is_over && !figures.serves {
            return None;
        }
        let is_whole = cluster.is_whole(&plan.survivors());
        (moment.is_over || is_whole).then(|| Outcome {
            figures,
            is_whole,
            has_panicked: plan.nodes.iter().any(|node| cluster.has_panicked(node)),
        })
    })
}

/// Plays a storm until `outcome` returns one. It is asked while the cluster is quiet, and `recovery_ms` after the last fault.
pub(super) fn play_until<T>(
    cluster: &Cluster,
    plan: &Plan,
    recovery_ms: u64,
    mut outcome: impl FnMut(Moment) -> Option<T>,
) -> Result<T, String> {
    thread::scope(|scope| {
        let mut player = Player {
            cluster,
            plan,
            scope,
            began_ms: now_ms(),
            waiting: &plan.steps,
            active: Vec::new(),
            powered_ms: BTreeMap::new(),
            stopped: BTreeSet::new(),
            rebooting: BTreeSet::new(),
            forgetful: BTreeSet::new(),
        };
        let began_ms = player.began_ms;
        let end_ms = began_ms + plan.end_s() * 1_000 + recovery_ms;
        loop {
            player.tick()?;
            let is_over = now_ms() >= end_ms;
            if is_over || player.is_quiet() {
                if let Some(outcome) = outcome(Moment { began_ms, is_over }) {
                    return Ok(outcome);
                }
                sleep(TICK * 5);
            }
            sleep(TICK);
        }
    })
}

struct Player<'scope, 'env> {
    cluster: &'env Cluster,
    plan: &'env Plan,
    scope: &'scope Scope<'scope, 'env>,
    began_ms: u64,
    /// The steps that have not begun.
    waiting: &'env [Step],
    /// The steps that have begun and not ended. Dropping the sender ends a fault of the host.
    active: Vec<(Step, Option<mpsc::Sender<()>>)>,
    /// Since when each node that is booting has had power.
    powered_ms: BTreeMap<Node, u64>,
    /// The nodes whose daemons were told to stop, and have not been started again.
    stopped: BTreeSet<Node>,
    /// Those of them that then boot.
    rebooting: BTreeSet<Node>,
    /// The nodes that are down, and whose databases have lost what was not synced.
    forgetful: BTreeSet<Node>,
}

impl Player<'_, '_> {
    fn tick(&mut self) -> Result<(), String> {
        let now_s = now_ms().saturating_sub(self.began_ms) / 1_000;
        while let Some((step, rest)) = self
            .waiting
            .split_first()
            .filter(|(step, _)| step.from_s <= now_s)
        {
            self.waiting = rest;
            let step = self.aim(*step)?;
            self.begin(step).map_err(|e| format!("{step}: {e}"))?;
        }
        let is_over = |step: &Step| step.until_s <= now_s && step.fault != Fault::Destroyed;
        while let Some(at) = self.active.iter().position(|(step, _)| is_over(step)) {
            let (step, _) = self.active.remove(at);
            self.end(step)
                .map_err(|e| format!("the end of {step}: {e}"))?;
        }
        self.forget_unsynced()?;
        self.finish_boots()?;
        self.start_daemons()
    }

    /// Chooses the node of a step that depends on where the primary is. While there is none, a running node takes its place.
    fn aim(&self, step: Step) -> Result<Step, String> {
        let nodes = self.plan.nodes;
        let node = if step.node == PRIMARY {
            let running = self.cluster.nodes_that_are("running", self.plan)?;
            self.cluster.address_holder().or(running.first().copied())
        } else if step.fault == Fault::Move && self.cluster.address_holder() == Some(step.node) {
            let onwards = nodes.iter().skip_while(|node| **node != step.node);
            onwards.copied().nth(1)
        } else {
            Some(step.node)
        };
        let node = node.unwrap_or(nodes[0]);
        Ok(Step { node, ..step })
    }

    fn begin(&mut self, step: Step) -> Result<(), String> {
        use Fault::*;
        self.cluster.log(&format!("begins: {step}"), step.node)?;
        // Two equal faults of a node are one, which ends with the later of them.
        if let Some((same, _)) = self
            .active
            .iter_mut()
            .find(|(other, _)| (other.fault, other.node) == (step.fault, step.node))
        {
            same.until_s = same.until_s.max(step.until_s);
            return Ok(());
        }
        let mut held = None;
        match step.fault {
            Cut(_) | OneWay(_) | Isolated | SwitchDown | DeviceDown => self.drop_packets(step)?,
            Move | Tune | Restore | LinkBroken | Wipe => {
                let (cluster, plan) = (self.cluster, self.plan);
                self.scope
                    .spawn(move || Administrator { cluster, plan }.carry_out(step));
            }
            PowerLoss | Destroyed => {
                self.keep_off(step.node, true)?;
                self.cluster.tell("off", step.node)?;
            }
            _ => {
                held = self
                    .while_running(step.node, |player| player.harm(step))?
                    .flatten()
            }
        }
        self.active.push((step, held));
        Ok(())
    }

    /// Begins a fault that only a running node can have.
    fn harm(&mut self, step: Step) -> Result<Option<mpsc::Sender<()>>, String> {
        let (node, host, side) = (step.node, self.cluster.host(step.node), &self.cluster.side);
        let signal = |line: &str| host.signal(line).map_err(|e| e.to_string());
        match step.fault {
            Fault::Crash => self.cluster.tell("kill", node)?,
            Fault::Silence => self.cluster.tell("silence", node)?,
            Fault::Pause => self.pause(node, true)?,
            Fault::Stop | Fault::Reboot => {
                self.rebooting
                    .extend((step.fault == Fault::Reboot).then_some(node));
                signal(side.stop_command())?;
                self.stopped.insert(node);
                self.cluster.log("daemons-stop", node)?;
            }
            Fault::DaemonKilled => signal(match side.kind {
                Kind::Peer => "/run/lab/bin/systole lab crash-program pacemaker-controld",
                Kind::Ours => "/run/lab/bin/systole lab crash-program crmd",
            })?,
            Fault::ServerKilled => match self.server_process(node) {
                Some(pid) => signal(&format!("kill -9 {pid}"))?,
                None => self.cluster.log("has no server to kill", node)?,
            },
            Fault::ServerFrozen => signal("pkill -STOP -x postgres")?,
            Fault::DataDiskHangs => {
                let folder = self.plan.data_disks().first().unwrap_or(&"");
                return self.hold(step, || host.hang_data_disk(folder)).map(Some);
            }
            // Filling a disk that hangs would block the player.
            Fault::DiskFull if !self.has(Fault::DiskHangs, node) => {
                return self.hold(step, || host.fill_disk()).map(Some);
            }
            Fault::NoFork => return self.hold(step, || host.forbid_fork()).map(Some),
            Fault::DiskHangs => {
                self.cluster.log("disk-hangs", node)?;
                return self.hold(step, || host.hang_disk()).map(Some);
            }
            _ => {}
        }
        Ok(None)
    }

    fn server_process(&self, node: Node) -> Option<u32> {
        let (pid_file, program) = match self.plan.data?.server {
            Server::Postgresql => (postgresql::PID_FILE, postgresql::PROGRAM),
            Server::Redis => (redis::PID_FILE, redis::PROGRAM),
        };
        namespaces::running_process(self.cluster.side.dir(), node, pid_file, program)
    }

    /// Keeps a fault of the host until the sender is dropped. A disk also stops hanging when its node is going down, because
    /// the lab cannot end a process that waits for a disk, and answers no request meanwhile.
    fn hold(
        &self,
        step: Step,
        begin: impl FnOnce() -> io::Result<HostFault>,
    ) -> Result<mpsc::Sender<()>, String> {
        let (cluster, since_ms) = (self.cluster, now_ms());
        let fault = begin().map_err(|e| e.to_string())?;
        let (held, released) = mpsc::channel();
        let is_hang = matches!(step.fault, Fault::DiskHangs | Fault::DataDiskHangs);
        let is_cured = move || is_hang && went_down(cluster, step.node, since_ms);
        self.scope.spawn(move || {
            while released.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) && !is_cured() {}
            drop(fault);
        });
        Ok(held)
    }

    fn end(&mut self, step: Step) -> Result<(), String> {
        use Fault::*;
        let node = step.node;
        self.cluster.log(&format!("ends: {step}"), node)?;
        match step.fault {
            Cut(_) | OneWay(_) | Isolated | SwitchDown | DeviceDown => {
                // The lab can only restore everything at once.
                self.cluster.ask(json!({"op": "heal"}))?;
                self.active
                    .iter()
                    .try_for_each(|(other, _)| self.drop_packets(*other))?;
            }
            PowerLoss if !self.has(Destroyed, node) => {
                // To the lab, a machine with power and without processes is one that has crashed.
                self.cluster.tell("kill", node)?;
                self.keep_off(node, false)?;
                self.powered_ms.insert(node, now_ms());
            }
            Crash | Silence if self.is("crashed", node)? => {
                self.powered_ms.entry(node).or_insert_with(now_ms);
            }
            Pause => {
                self.while_running(node, |player| player.pause(node, false))?;
            }
            ServerFrozen => {
                let host = self.cluster.host(node);
                let thaw = || host.signal("pkill -CONT -x postgres");
                self.while_running(node, |_| thaw().map_err(|e| e.to_string()))?;
            }
            DiskHangs => self.cluster.log("disk-works", node)?,
            Stop => self.cluster.log("daemons-start", node)?,
            _ => {}
        }
        Ok(())
    }

    /// Applies a step if it is a fault of the network or of a fence device.
    fn drop_packets(&self, step: Step) -> Result<(), String> {
        let cut =
            |to: Node, both: bool| json!({"op": "cut", "from": step.node, "to": to, "both": both});
        let machines = self.plan.machines();
        let others = machines.iter().filter(|other| **other != step.node);
        let requests = match step.fault {
            Fault::Cut(other) => vec![cut(other, true)],
            Fault::OneWay(other) => vec![cut(other, false)],
            Fault::Isolated => others.map(|other| cut(other, true)).collect(),
            Fault::SwitchDown => vec![json!({"op": "lose", "percent": 100})],
            Fault::DeviceDown => vec![json!({"op": "break-device", "node": step.node})],
            _ => Vec::new(),
        };
        requests
            .into_iter()
            .try_for_each(|request| self.cluster.ask(request).map(drop))
    }

    fn forget_unsynced(&mut self) -> Result<(), String> {
        if self.plan.data_disks().is_empty() {
            return Ok(());
        }
        let running = self.cluster.nodes_that_are("running", self.plan)?;
        self.forgetful.retain(|node| !running.contains(node));
        for node in self.plan.nodes {
            if !running.contains(node) && self.forgetful.insert(node) {
                let mut folders = self.plan.data_disks().iter();
                let forgotten = folders.try_for_each(|it| {
                    data_disk::forget_unsynced(self.cluster.side.dir(), node, it)
                });
                forgotten.map_err(|e| format!("cut the power of the disk of {node}: {e}"))?;
            }
        }
        Ok(())
    }

    /// Boots the nodes that have had power for the time of a boot without interruption.
    fn finish_boots(&mut self) -> Result<(), String> {
        for node in self.cluster.nodes_that_are("booting", self.plan)? {
            self.powered_ms.entry(node).or_insert_with(now_ms);
        }
        self.powered_ms
            .retain(|node, since_ms| !went_down(self.cluster, node, *since_ms));
        let is_due = |(_, since_ms): &(Node, u64)| since_ms + self.plan.boot_ms() <= now_ms();
        for (node, _) in self.powered_ms.clone().into_iter().filter(is_due) {
            self.powered_ms.remove(node);
            self.stopped.remove(node);
            self.rebooting.remove(node);
            self.cluster.boot(node)?;
        }
        Ok(())
    }

    /// Starts daemons whose step has ended, or boots their node. Like systemd, it first lets them finish stopping.
    fn start_daemons(&mut self) -> Result<(), String> {
        for node in self.stopped.clone() {
            if !self.has(Fault::Stop, node) && self.cluster.side.has_stopped(node) {
                self.stopped.remove(node);
                if self.rebooting.remove(node) && self.is("running", node)? {
                    self.cluster.tell("kill", node)?;
                    self.powered_ms.insert(node, now_ms());
                }
                self.cluster.side.service(node, true)?;
            }
        }
        Ok(())
    }

    /// Acts on a node if it is running. It is no error if the cluster fences the node just then.
    fn while_running<T>(
        &mut self,
        node: Node,
        act: impl FnOnce(&mut Self) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        if !self.is("running", node)? {
            return Ok(None);
        }
        match act(self) {
            Err(_) if !self.is("running", node)? => Ok(None),
            result => result.map(Some),
        }
    }

    fn pause(&self, node: Node, paused: bool) -> Result<(), String> {
        self.cluster
            .ask(json!({"op": "pause", "node": node, "paused": paused}))
            .map(drop)
    }

    fn keep_off(&self, node: Node, keep: bool) -> Result<(), String> {
        self.cluster
            .ask(json!({"op": "keep-off", "node": node, "keep": keep}))
            .map(drop)
    }

    fn is(&self, state: &str, node: Node) -> Result<bool, String> {
        Ok(self
            .cluster
            .nodes_that_are(state, self.plan)?
            .contains(&node))
    }

    fn has(&self, fault: Fault, node: Node) -> bool {
        self.active
            .iter()
            .any(|(step, _)| step.fault == fault && step.node == node)
    }

    /// Whether the faults are over, no node is booting, and nothing has happened for a while.
    fn is_quiet(&self) -> bool {
        let is_long_ago = |at_ms: u64| at_ms + QUIET_MS <= now_ms();
        let is_calm =
            is_long_ago(self.began_ms + self.plan.end_s() * 1_000) && self.powered_ms.is_empty();
        is_calm
            && self
                .cluster
                .events()
                .iter()
                .all(|event| is_long_ago(event.at_ms))
    }
}

/// Whether the lab has begun to end a node's life, or to cut its power, after this moment.
fn went_down(cluster: &Cluster, node: Node, since_ms: u64) -> bool {
    let mut later = cluster
        .events()
        .into_iter()
        .filter(|event| event.at_ms > since_ms);
    later.any(|event| event.node == node && event.change == Change::GoingDown)
}
