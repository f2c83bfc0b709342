//! What happens in a storm, and when: a pure function of the seed.

use super::site::plan::Site;
use crate::{beside::data::GUEST, differential::generator::dice::Dice};
use clap::ValueEnum;
use std::fmt;

/// The lab's names for its first nodes.
pub(super) const NAMES: [&str; 5] = ["alpha", "beta", "gamma", "delta", "epsilon"];

pub(super) type Node = &'static str;

/// In a storm with data, this stands for the node that has the primary when a step begins.
pub(super) const PRIMARY: Node = "primary";

/// The database of a storm with data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Server {
    Postgresql,
    Redis,
}

/// What a storm with data runs instead of the three usual services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Data {
    pub(super) server: Server,
    /// Whether PostgreSQL's commits wait while no standby is left.
    pub(super) commits_wait: bool,
    /// Whether an administrator has restored PostgreSQL to a point in time before the storm.
    pub(super) is_restored: bool,
}

/// What happens to a node while a step lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// Its processes are killed. Unless it is fenced, it reboots when the step ends.
    Crash,
    /// The same, but its connections are not closed.
    Silence,
    /// It has no power, and its fence device says so.
    PowerLoss,
    /// It loses its power and never returns.
    Destroyed,
    /// Its daemons are stopped in order, and started when the step ends.
    Stop,
    /// Its daemons are stopped in order, and then it boots.
    Reboot,
    Pause,
    /// No packet passes between it and this node.
    Cut(Node),
    /// Its packets to this node are dropped.
    OneWay(Node),
    Isolated,
    /// No packet passes between any nodes.
    SwitchDown,
    /// Its fence device does not answer.
    DeviceDown,
    DiskFull,
    /// Writes to its disk block, and its services fail and cannot be stopped. A reboot ends that.
    DiskHangs,
    /// Its daemons can start no process or thread.
    NoFork,
    /// Its controller is killed once, as by the OOM killer.
    DaemonKilled,
    /// The main process of its database server gets SIGKILL.
    ServerKilled,
    /// An administrator moves the primary to it, or to the next node if it has the primary already.
    Move,
    /// All processes of its database server are stopped with a signal.
    ServerFrozen,
    /// Writes to the disk of its database block. A reboot ends that.
    DataDiskHangs,
    /// An administrator raises or lowers a limit of the database, which restarts every server.
    Tune,
    /// An administrator takes it out of service, replaces its data with the backup, and brings it back.
    Restore,
    /// Its Redis cannot replicate.
    LinkBroken,
    /// Its Redis is killed and its data is deleted, provided that all other copies are current.
    Wipe,
}

/// One fault. Times are counted from the beginning of the storm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) fault: Fault,
    pub(super) node: Node,
    pub(super) from_s: u64,
    pub(super) until_s: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) nodes: &'static [Node],
    /// Without fencing, the cluster is a pair with `no-quorum-policy=ignore`.
    pub(super) fencing: bool,
    pub(super) data: Option<Data>,
    pub(super) site: Option<Site>,
    /// In the order in which they begin.
    pub(super) steps: Vec<Step>,
}

impl Plan {
    pub(super) fn of(seed: u64) -> Self {
        let dice = &mut Dice::new(seed);
        let nodes = &NAMES[..pick(dice, &[2, 2, 2, 3, 3, 3, 4, 5])];
        let fencing = nodes.len() > 2 || dice.percent(75);
        Self::draw(dice, seed, nodes, fencing, None)
    }

    /// A storm with data has two or three nodes and fencing. It aims at the primary more often, and every node returns.
    pub(super) fn with_data(seed: u64, server: Server) -> Self {
        let dice = &mut Dice::new(seed);
        let nodes = &NAMES[..pick(dice, &[2, 3])];
        let data = Data {
            server,
            commits_wait: dice.percent(33) && server == Server::Postgresql,
            is_restored: server == Server::Postgresql && dice.percent(33),
        };
        Self::draw(dice, seed, nodes, true, Some(data))
    }

    fn draw(
        dice: &mut Dice,
        seed: u64,
        nodes: &'static [Node],
        fencing: bool,
        data: Option<Data>,
    ) -> Self {
        let mut plan = Self {
            seed,
            nodes,
            fencing,
            data,
            site: None,
            steps: Vec::new(),
        };
        let mut at_s = 0;
        for _ in 0..dice.range(3, 5) {
            at_s = match (dice.below(20), data) {
                (0, _) | (2, Some(_)) => plan.add_full_stop(dice, Fault::PowerLoss, at_s),
                (1, _) => plan.add_full_stop(dice, Fault::Stop, at_s),
                (3..6 | 12..17, _) if plan.has_postgresql() => plan.add_sickness(dice, at_s),
                (3..6 | 12..15, Some(_)) => plan.add_harm_to_copy(dice, at_s),
                (3..12, Some(_)) => plan.add_fault_of_primary(dice, at_s),
                _ => plan.add_fault(dice, at_s),
            };
            at_s += pick(dice, &[0, 1, 2, 7, 9, 14]);
        }
        plan
    }

    /// When the last fault that ends is over.
    pub(super) fn end_s(&self) -> u64 {
        self.steps
            .iter()
            .map(|step| step.until_s)
            .max()
            .unwrap_or(0)
    }

    pub(super) fn has(&self, fault: Fault, node: Node) -> bool {
        self.steps
            .iter()
            .any(|step| step.fault == fault && step.node == node)
    }

    /// The folders of each node on which its databases have disks of their own.
    pub(super) fn data_disks(&self) -> &'static [&'static str] {
        match self.data.map(|it| it.server) {
            Some(Server::Postgresql) => &["postgresql"],
            Some(Server::Redis) => &["redis"],
            None if self.site.is_some() => &["postgresql", "redis"],
            None => &[],
        }
    }

    /// All machines that run the cluster's daemons.
    pub(super) fn machines(&self) -> Vec<Node> {
        let further = self.site.iter().flat_map(Site::further_machines);
        self.nodes.iter().copied().chain(further).collect()
    }

    /// The machines that the lab counts as its guests, in their order.
    pub(super) fn guests(&self) -> Vec<Node> {
        match &self.site {
            Some(site) => site.guests(),
            None => Vec::from_iter(self.data.map(|_| GUEST)),
        }
    }

    /// Time from power on until a node's daemons start.
    pub(super) fn boot_ms(&self) -> u64 {
        match self.site {
            Some(_) => 40_000,
            None => 20_000,
        }
    }

    /// PostgreSQL has an archive and a reader.
    pub(super) fn has_postgresql(&self) -> bool {
        self.data.is_some_and(|it| it.server == Server::Postgresql)
    }

    /// The nodes that are not destroyed.
    pub(super) fn survivors(&self) -> Vec<Node> {
        self.nodes
            .iter()
            .copied()
            .filter(|node| !self.has(Fault::Destroyed, node))
            .collect()
    }

    /// Adds one fault, and returns when it begins.
    fn add_fault(&mut self, dice: &mut Dice, at_s: u64) -> u64 {
        use Fault::*;
        let node = pick(dice, &self.survivors());
        let others: Vec<_> = self
            .nodes
            .iter()
            .copied()
            .filter(|other| *other != node)
            .collect();
        let other = pick(dice, &others);
        let loss = if self.can_spare_a_node() {
            Destroyed
        } else {
            PowerLoss
        };
        // In a pair, neither node can tell which of them is cut off.
        let isolated = if others.len() == 1 {
            Cut(other)
        } else {
            Isolated
        };
        #[rustfmt::skip] // a list
        let faults = [
            Crash, Silence, PowerLoss, loss, Stop, Pause, Cut(other), OneWay(other), isolated, SwitchDown, DeviceDown,
            DiskFull, DiskHangs, NoFork, DaemonKilled,
        ];
        let fault = pick(dice, &faults);
        self.add(fault, node, at_s, at_s + duration_s(dice, fault));
        at_s
    }

    /// Adds one fault that costs the primary its role, and returns when it begins.
    fn add_fault_of_primary(&mut self, dice: &mut Dice, at_s: u64) -> u64 {
        use Fault::*;
        #[rustfmt::skip] // a list
        let faults = [ServerKilled, ServerKilled, ServerKilled, Move, Move, PowerLoss, PowerLoss, Crash, Isolated];
        let fault = pick(dice, &faults);
        let node = match fault {
            Move => pick(dice, self.nodes),
            _ => PRIMARY,
        };
        self.add(fault, node, at_s, at_s + duration_s(dice, fault));
        at_s
    }

    /// Adds a hang of PostgreSQL or a chore of its administrator, and returns when that begins.
    fn add_sickness(&mut self, dice: &mut Dice, at_s: u64) -> u64 {
        use Fault::*;
        let fault = pick(dice, &[ServerFrozen, DataDiskHangs, Tune, Restore]);
        let node = match dice.percent(50) {
            true => PRIMARY,
            false => pick(dice, self.nodes),
        };
        self.add(fault, node, at_s, at_s + duration_s(dice, fault));
        at_s
    }

    /// Adds a harm to a copy of Redis, and returns when the last step begins. The primary is lost or moved while a replica is left behind.
    fn add_harm_to_copy(&mut self, dice: &mut Dice, at_s: u64) -> u64 {
        if dice.percent(35) {
            self.add(Fault::Wipe, PRIMARY, at_s, at_s);
            return at_s;
        }
        let node = pick(dice, self.nodes);
        self.add(
            Fault::LinkBroken,
            node,
            at_s,
            at_s + pick(dice, &[12, 20, 30]),
        );
        let later_s = at_s + pick(dice, &[1, 5, 8]);
        self.add_fault_of_primary(dice, later_s)
    }

    /// Takes all nodes down, at once or one after the other, and returns when that is done. They come back at different times,
    /// and the last one perhaps never.
    fn add_full_stop(&mut self, dice: &mut Dice, fault: Fault, at_s: u64) -> u64 {
        let mut nodes = self.survivors();
        let first = dice.index(nodes.len());
        nodes.rotate_left(first);
        let gap_s = pick(dice, &[0, 3]);
        let down_s = at_s + gap_s * nodes.len() as u64 + 2;
        for (turn, node) in (0..).zip(&nodes) {
            self.add(
                fault,
                node,
                at_s + gap_s * turn,
                down_s + pick(dice, &[1, 1, 8]),
            );
        }
        if let Some(last) = nodes
            .last()
            .filter(|_| self.can_spare_a_node() && dice.percent(50))
        {
            self.add(Fault::Destroyed, last, down_s, down_s);
        }
        down_s
    }

    /// Whether a majority, or one node of a pair, survives if one more is destroyed. A storm with data destroys none.
    fn can_spare_a_node(&self) -> bool {
        let needed = if self.nodes.len() == 2 {
            1
        } else {
            self.nodes.len() / 2 + 1
        };
        self.data.is_none() && self.survivors().len() > needed
    }

    fn add(&mut self, fault: Fault, node: Node, from_s: u64, until_s: u64) {
        self.steps.push(Step {
            fault,
            node,
            from_s,
            until_s,
        });
    }
}

impl Step {
    /// Whether this fault is a reason to fence a node that is running.
    pub(super) fn justifies_fencing(&self, node: Node) -> bool {
        use Fault::*;
        match self.fault {
            SwitchDown => true,
            Cut(other) | OneWay(other) => node == self.node || node == other,
            Pause | Isolated | DiskFull | DiskHangs | DataDiskHangs | DaemonKilled => {
                node == self.node
            }
            Crash | Silence | PowerLoss | Destroyed | Stop | DeviceDown | NoFork | ServerKilled
            | Move | ServerFrozen | Tune | Restore | LinkBroken | Wipe | Reboot => false,
        }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fencing = if self.fencing { "" } else { " without fencing" };
        let data = match self.data {
            None => "",
            Some(Data {
                server: Server::Redis,
                ..
            }) => " with Redis",
            Some(Data {
                commits_wait: false,
                ..
            }) => " with PostgreSQL",
            Some(_) => " with PostgreSQL whose commits wait for a standby",
        };
        let restored = match self.data.is_some_and(|it| it.is_restored) {
            true => ", after a restore",
            false => "",
        };
        let mut steps: Vec<_> = self.steps.iter().map(Step::to_string).collect();
        steps.extend(self.site.as_ref().map(Site::to_string));
        write!(
            f,
            "storm {}, {} nodes{fencing}{data}{restored}: {}",
            self.seed,
            self.nodes.len(),
            steps.join(", ")
        )
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            fault,
            node,
            from_s,
            until_s,
        } = self;
        match fault {
            Fault::Cut(other) => write!(f, "Cut {node}<->{other}"),
            Fault::OneWay(other) => write!(f, "Cut {node}->{other}"),
            Fault::Move => write!(f, "Move to {node}"),
            Fault::SwitchDown | Fault::Tune => write!(f, "{fault:?}"),
            _ => write!(f, "{fault:?} {node}"),
        }?;
        match from_s == until_s {
            true => write!(f, " at {from_s} s"),
            false => write!(f, " {from_s}-{until_s} s"),
        }
    }
}

pub(super) fn duration_s(dice: &mut Dice, fault: Fault) -> u64 {
    use Fault::*;
    match fault {
        Destroyed | DaemonKilled | ServerKilled | Move | Tune | Restore | Wipe | Reboot => 0,
        NoFork => 8,
        DiskHangs | DataDiskHangs => 40,
        _ => pick(dice, &[3, 5, 12, 20, 30]),
    }
}

pub(super) fn pick<T: Copy>(dice: &mut Dice, choices: &[T]) -> T {
    choices[dice.index(choices.len())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_in_order_and_leave_enough_nodes_to_serve() {
        for plan in (0..1_000).map(Plan::of) {
            assert!(plan.steps.is_sorted_by_key(|step| step.from_s), "{plan}");
            let (left, all) = (plan.survivors().len(), plan.nodes.len());
            assert!(2 * left > all || (left, all) == (1, 2), "{plan}");
        }
    }

    #[test]
    fn a_storm_with_data_has_fencing_and_gets_all_its_nodes_back() {
        let both = |seed| [Server::Postgresql, Server::Redis].map(|it| Plan::with_data(seed, it));
        for plan in (0..1_000).flat_map(both) {
            assert!(plan.steps.is_sorted_by_key(|step| step.from_s), "{plan}");
            assert!(plan.fencing && plan.survivors() == plan.nodes, "{plan}");
        }
    }
}
