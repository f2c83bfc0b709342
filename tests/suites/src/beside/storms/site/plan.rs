//! What a site consists of, and what happens to it: a pure function of the seed.

use super::service::{self, SLOW, Service};
use crate::{
    beside::{
        data::GUEST,
        storms::plan::{Fault, NAMES, Node, Plan, Step, duration_s, pick},
    },
    differential::generator::dice::Dice,
};
use std::fmt;

pub(crate) const REMOTE: Node = "remote1";
/// The machine that the cluster runs as a guest node.
pub(crate) const GUEST_NODE: Node = "guest2";
pub(crate) const WITNESS: Node = "guest3";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Site {
    pub(super) has_witness: bool,
    /// Where the web server and the slow service begin.
    pub(super) homes: [Node; 2],
    /// What happens beside the faults of machines, with the second at which it begins.
    pub(super) deeds: Vec<(u64, Deed)>,
    /// What the administrator does after the recovery. It is still in effect when *Spare* is read.
    pub(super) chore: Chore,
    /// The first of these machines that *Spare* can do without is then lost.
    pub(super) victims: Vec<Node>,
    /// The service that the administrator removes at the end.
    pub(super) removed: Service,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deed {
    /// The server at the service's address gets SIGKILL.
    Kill(Service),
    /// That server is stopped with a signal for a while.
    Freeze(Service),
    /// The administrator does this, and takes it back afterwards.
    Try(Chore),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Chore {
    /// Moves a service to this node, or to another member if it is there already.
    Move(Service, Node),
    Standby(Node),
}

pub(crate) fn draw(seed: u64) -> Plan {
    let dice = &mut Dice::new(seed);
    let (members, has_witness) = pick(dice, &[(2, false), (2, true), (3, false)]);
    let nodes = &NAMES[..members];
    let hosts = [nodes, &[REMOTE, GUEST_NODE]].concat();
    let machines = [&hosts[..], &[WITNESS][..has_witness.into()]].concat();
    let mut homes = [REMOTE, GUEST_NODE, pick(dice, nodes)];
    homes.rotate_left(dice.index(3));
    homes.swap(0, dice.index(2));
    let chore = |dice: &mut Dice| match (dice.percent(50), pick(dice, &service::ALL)) {
        (true, _) => Chore::Standby(pick(dice, &hosts)),
        (false, it) if it.is_database() => Chore::Move(it, pick(dice, nodes)),
        (false, it) => Chore::Move(it, pick(dice, &hosts)),
    };
    let (mut steps, mut deeds, mut at_s) = (Vec::new(), Vec::new(), 0);
    for _ in 0..dice.range(3, 5) {
        let service = pick(dice, &service::ALL);
        match dice.below(10) {
            // Nothing asks the slow service whether it answers.
            0 if service != SLOW => deeds.push((at_s, Deed::Freeze(service))),
            0..3 => deeds.push((at_s, Deed::Kill(service))),
            3..5 => deeds.push((at_s, Deed::Try(chore(dice)))),
            _ => steps.push(fault(dice, nodes, &machines, at_s)),
        }
        at_s += pick(dice, &[0, 2, 7, 14, 25]);
    }
    let mut victims = machines.clone();
    victims.rotate_left(dice.index(machines.len()));
    let site = Site {
        has_witness,
        homes: [homes[0], homes[1]],
        deeds,
        chore: chore(dice),
        victims,
        removed: pick(dice, &service::ALL),
    };
    Plan {
        seed,
        nodes,
        fencing: true,
        data: None,
        site: Some(site),
        steps,
    }
}

fn fault(dice: &mut Dice, members: &[Node], machines: &[Node], from_s: u64) -> Step {
    use Fault::*;
    let node = pick(dice, machines);
    let others = Vec::from_iter(members.iter().copied().filter(|it| *it != node));
    let cut = if members.contains(&node) {
        Cut(pick(dice, &others))
    } else {
        Isolated
    };
    let fault = match node {
        // Only its host gives a guest power, and it takes no part in a reboot from within.
        GUEST_NODE => pick(dice, &[Crash, Silence, Pause, Isolated, DaemonKilled]),
        _ => pick(
            dice,
            &[
                Crash,
                Silence,
                PowerLoss,
                Pause,
                Isolated,
                cut,
                DaemonKilled,
                Reboot,
                Reboot,
            ],
        ),
    };
    Step {
        fault,
        node,
        from_s,
        until_s: from_s + duration_s(dice, fault),
    }
}

impl Plan {
    pub(crate) fn without_faults(mut self) -> Self {
        self.steps.clear();
        self.site.iter_mut().for_each(|site| site.deeds.clear());
        self
    }

    /// Returns the plan in which this site only loses one machine. A guest is left to its host.
    pub(super) fn losing(&self, node: Node) -> Self {
        let fault = if node == GUEST_NODE {
            Fault::Silence
        } else {
            Fault::Destroyed
        };
        Self {
            steps: vec![Step {
                fault,
                node,
                from_s: 0,
                until_s: 0,
            }],
            site: self.site.clone(),
            ..*self
        }
    }

    /// Returns a machine's address. The lab numbers members, guests and remote nodes in this order.
    pub(super) fn address_of(&self, machine: Node) -> String {
        let all = [self.nodes, &self.guests()].concat();
        let before = all.iter().take_while(|it| **it != machine).count();
        format!("192.0.2.{}", before + 1)
    }
}

impl Site {
    /// The machines that run the cluster's daemons beside the members.
    pub(crate) fn further_machines(&self) -> Vec<Node> {
        [&[REMOTE], &self.guests()[1..]].concat()
    }

    pub(crate) fn guests(&self) -> Vec<Node> {
        [GUEST, GUEST_NODE, WITNESS][..2 + usize::from(self.has_witness)].to_vec()
    }
}

impl fmt::Display for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at_s, deed) in &self.deeds {
            write!(f, "{deed} at {at_s} s, ")?;
        }
        let Self {
            chore,
            victims,
            removed,
            homes: [web, slow],
            ..
        } = self;
        let witness = if self.has_witness {
            format!(", witness {WITNESS}")
        } else {
            String::new()
        };
        write!(
            f,
            "then {chore}, Lose {}, Remove {removed} (web on {web}, slow on {slow}{witness})",
            victims[0]
        )
    }
}

impl fmt::Display for Deed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kill(service) => write!(f, "Kill {service}"),
            Self::Freeze(service) => write!(f, "Freeze {service}"),
            Self::Try(chore) => chore.fmt(f),
        }
    }
}

impl fmt::Display for Chore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Move(service, node) => write!(f, "Move {service} to {node}"),
            Self::Standby(node) => write!(f, "Standby {node}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_in_order_and_hit_only_machines_of_the_site() {
        for plan in (0..1_000).map(draw) {
            assert!(plan.steps.is_sorted_by_key(|step| step.from_s), "{plan}");
            assert!(
                plan.steps
                    .iter()
                    .all(|step| plan.machines().contains(&step.node)),
                "{plan}"
            );
        }
    }
}
