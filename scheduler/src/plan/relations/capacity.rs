//! How much capacity a node has while resources are still leaving it.
//!
//! The graph lets every start on a node wait at one *gate* for all stops there. A start that fits beside them need not.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    Family, Name, Relations,
    finding::{Index, is_probe},
};
use crate::{
    act::capacity::matters,
    model::{Cluster, Kind, NodeIx, RscIx, Task},
    plan::produce::number,
};

type Amounts = BTreeMap<String, i64>;

/// The capacity that a decision has counted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Capacity {
    /// What each configured primitive needs. Nobody knows that of a deleted one any more.
    needs: BTreeMap<Name, Arc<Amounts>>,
    rooms: BTreeMap<Name, Room>,
}

/// The capacity of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Room {
    gate: u32,
    family: Family,
    /// What is left beside the resources that are present.
    free: Amounts,
    /// The resources that run there, or are being probed there.
    present: BTreeSet<Name>,
    /// The resources that the decision places there.
    placed: BTreeSet<Name>,
    /// Those that are down first.
    arrivals: Vec<Arrival>,
}

/// A resource that starts on a node, or migrates there.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Arrival {
    name: Name,
    /// It restarts in place, and so keeps its share.
    is_present: bool,
    actions: Vec<u32>,
}

impl Capacity {
    pub(super) fn of(c: &Cluster, index: &Index, relations: &Relations) -> Self {
        let gates = c
            .acts
            .indexed()
            .filter(|(_, a)| a.task == Task::LoadStopped);
        let rooms = gates.filter_map(|(act, a)| {
            let room = Room {
                gate: number(act),
                family: relations.family_of_action(number(act))?,
                free: c.nodes[a.node?].utilization.clone(),
                present: BTreeSet::new(),
                placed: BTreeSet::new(),
                arrivals: Vec::new(),
            };
            Some((index.nodes[a.node?].clone(), room))
        });
        let mut capacity = Self {
            needs: BTreeMap::new(),
            rooms: rooms.collect(),
        };
        if capacity.rooms.is_empty() {
            return capacity;
        }
        for (rsc, r) in c.rscs.indexed() {
            if r.kind == Kind::Primitive && !r.is_removed() {
                let name = index.names[rsc].clone();
                capacity.needs.insert(name, r.utilization.clone());
            }
            if matters(c, rsc) {
                capacity.count(c, index, rsc);
            }
        }
        for room in capacity.rooms.values_mut() {
            room.arrivals.sort_by_key(|it| !relations.is_down(&it.name));
        }
        capacity
    }

    fn count(&mut self, c: &Cluster, index: &Index, rsc: RscIx) {
        let (r, name) = (&c.rscs[rsc], &index.names[rsc]);
        let actions = r.actions.iter().copied().filter(|it| c.acts[*it].in_graph);
        let probes = actions.clone().filter(|it| is_probe(&c.acts[*it]));
        let probed = probes.filter_map(|it| c.acts[it].node);
        let running = r.running_on.iter().chain(&r.dangling_migrations).copied();
        let present: BTreeSet<NodeIx> = running.chain(probed).collect();
        for node in &present {
            if let Some(room) = self.rooms.get_mut(&index.nodes[*node]) {
                room.present.insert(name.clone());
                add(&mut room.free, &r.utilization, -1);
            }
        }
        let Some(node) = r.assigned else {
            return;
        };
        let Some(room) = self.rooms.get_mut(&index.nodes[node]) else {
            return;
        };
        room.placed.insert(name.clone());
        // Placement has taken this from the node's capacity.
        add(&mut room.free, &r.utilization, 1);
        let arrives =
            actions.filter(|it| matches!(c.acts[*it].task, Task::Start | Task::MigrateTo));
        let actions = Vec::from_iter(arrives.map(number));
        room.arrivals.extend((!actions.is_empty()).then(|| Arrival {
            name: name.clone(),
            is_present: present.contains(&node),
            actions,
        }));
    }

    /// The gate of a node, if a resource may be using capacity there that the decision takes for free.
    pub(crate) fn gate_for(&self, name: &str, node: &str) -> Option<Family> {
        let room = self.rooms.get(node)?;
        let needs_none = self.needs.get(name).is_some_and(|it| it.is_empty());
        (!needs_none && !room.placed.contains(name)).then_some(room.family)
    }

    /// The edges from a gate to the actions that need not wait there. `busy`: the resources with unfinished changes, by node.
    pub(crate) fn passes(&self, busy: &BTreeMap<&str, BTreeSet<&str>>) -> BTreeSet<(u32, u32)> {
        let (mut passes, nobody) = (BTreeSet::new(), BTreeSet::new());
        for (node, room) in &self.rooms {
            let busy = busy.get(&**node).unwrap_or(&nobody);
            let unseen = busy.iter().filter(|name| !room.present.contains(**name));
            let needs: Option<Vec<_>> = unseen.map(|name| self.needs.get(*name)).collect();
            let Some(needs) = needs else {
                continue;
            };
            let mut free = room.free.clone();
            needs.into_iter().for_each(|it| add(&mut free, it, -1));
            for arrival in room.arrivals.iter().filter(|it| !busy.contains(&*it.name)) {
                let Some(needs) = self.needs.get(&arrival.name) else {
                    continue;
                };
                let factor = i64::from(!arrival.is_present);
                let fits = |(kind, amount): (&String, &i64)| {
                    free.get(kind).copied().unwrap_or(0) >= amount * factor
                };
                if needs.iter().all(fits) {
                    add(&mut free, needs, -factor);
                    passes.extend(arrival.actions.iter().map(|id| (room.gate, *id)));
                }
            }
        }
        passes
    }
}

fn add(amounts: &mut Amounts, more: &Amounts, factor: i64) {
    for (kind, amount) in more {
        if let Some(sum) = amounts.get_mut(kind) {
            *sum = sum.saturating_add(amount.saturating_mul(factor));
        }
    }
}
