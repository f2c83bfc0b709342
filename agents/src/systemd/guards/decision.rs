//! Decides which units of a node are guarded, and whose permit lets each of them start. It is pure.

#[cfg(test)]
mod tests;

use super::{Resource, Spread};
use crate::systemd::unit::Unit;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// Matches both permits, and no other file among a unit's drop-ins in `/run`.
const PERMITS: &str = "50-systole.*";

/// What the decision asks of a node.
pub(super) trait Machine {
    /// The unit that a resource is, if it is one.
    fn unit_of(&self, resource: &Resource) -> Option<String>;
    /// The units that may start the server of any other resource.
    fn packaged(&self, resource: &Resource) -> Vec<Packaged>;
    fn look(&self, name: &str) -> Unit;
    /// The content of a unit's file.
    fn text_of(&self, unit: &Unit) -> String;
}

/// A unit with which a package may start the server that an OCF agent runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packaged {
    /// Its full name.
    pub unit: String,
    /// It is known to have the resource's configuration, port or data, and the agent does not need it.
    pub is_certain: bool,
}

/// What a node is to have.
#[derive(Debug, Default)]
pub(super) struct Decision {
    /// By the real name of the unit, because an alias can be removed.
    pub(super) guards: BTreeMap<String, Guard>,
    /// The owners of guards that the administrator may start.
    pub(super) released: BTreeSet<String>,
    /// The resource of each owner of a guard.
    pub(super) resources: BTreeMap<String, String>,
    /// Resources, each with a packaged unit that gets no new guard although it may start the same server.
    pub(super) doubtful: BTreeSet<(String, String)>,
}

/// The guard of one unit.
#[derive(Debug, Default)]
pub(super) struct Guard {
    /// The permit of any of these units lets the unit start. A resource's unit has the name here that the configuration gives it.
    pub(super) owners: BTreeSet<String>,
    /// An OCF agent starts the unit's server in another way.
    is_packaged: bool,
    /// The unit is a resource itself.
    is_resource: bool,
}

impl Decision {
    /// `present` are the units that have a guard now.
    ///
    /// A guard stays while its resource is released or its unit is in doubt, but it is never installed then. So a boot in maintenance
    /// starts nothing, a unit that the cluster has always only watched still starts at boot, and an unreadable file changes nothing.
    pub(super) fn of(
        resources: &[Resource],
        present: &BTreeSet<String>,
        machine: &dyn Machine,
    ) -> Self {
        let (mut decision, mut shared) = (Self::default(), BTreeSet::new());
        for resource in resources {
            let claims = match machine.unit_of(resource) {
                Some(name) => Vec::from([Claim::of_unit(&name, resource, machine)]),
                None => Vec::from_iter(
                    machine
                        .packaged(resource)
                        .iter()
                        .map(|it| Claim::of_packaged(it, resource, machine)),
                ),
            };
            for claim in claims {
                if claim.is_packaged && (claim.is_shared || !claim.is_certain) {
                    decision
                        .doubtful
                        .insert((resource.id.clone(), claim.owner.clone()));
                }
                match claim.is_shared {
                    true => shared.extend(claim.units),
                    false => decision.add(&claim, resource, present),
                }
            }
        }
        decision.guards.retain(|unit, _| !shared.contains(unit));
        decision
    }

    fn add(&mut self, claim: &Claim, resource: &Resource, present: &BTreeSet<String>) {
        let is_released = resource.is_released;
        let may_install = claim.is_certain && !is_released;
        for (place, unit) in claim.units.iter().enumerate() {
            if !may_install && !present.contains(unit) {
                continue;
            }
            let guard = self.guards.entry(unit.clone()).or_default();
            guard.owners.insert(claim.owner.clone());
            self.resources
                .insert(claim.owner.clone(), resource.id.clone());
            guard.is_packaged |= claim.is_packaged;
            guard.is_resource |= !claim.is_packaged && place == 0;
            if is_released {
                self.released.insert(claim.owner.clone());
            }
        }
    }
}

/// The units that belong to one resource's unit, or to one packaged unit.
struct Claim {
    owner: String,
    /// Their real names, that of the owner first.
    units: Vec<String>,
    is_packaged: bool,
    is_certain: bool,
    /// They run on every node, and are never guarded.
    is_shared: bool,
}

impl Claim {
    /// systemd starts what a unit pulls in even if the unit's own condition fails. So the units that it groups need guards too, and so
    /// does the service of a socket or a timer. Whatever else it needs may serve other units, and is left alone.
    fn of_unit(name: &str, resource: &Resource, machine: &dyn Machine) -> Self {
        let own = machine.look(name);
        let sockets = Vec::from_iter(own.sockets().cloned());
        let (mut units, mut open) = (Vec::new(), vec![own]);
        while let Some(unit) = open.pop() {
            if !units.contains(&unit.id) {
                open.extend(
                    unit.grouped()
                        .chain(&unit.triggers)
                        .map(|it| machine.look(it)),
                );
                units.push(unit.id);
            }
        }
        units.extend(sockets);
        Self {
            owner: name.to_owned(),
            units,
            is_packaged: false,
            is_certain: true,
            // In a promotable clone too, a unit runs on every node.
            is_shared: resource.spread != Spread::OneNode,
        }
    }

    /// The guard of a unit that groups others would keep none of them from starting, and they may be other instances of the server.
    fn of_packaged(packaged: &Packaged, resource: &Resource, machine: &dyn Machine) -> Self {
        let unit = machine.look(&packaged.unit);
        Self {
            owner: unit.id.clone(),
            units: [&unit.id]
                .into_iter()
                .chain(unit.sockets())
                .cloned()
                .collect(),
            is_packaged: true,
            is_certain: packaged.is_certain && unit.grouped().next().is_none(),
            is_shared: resource.spread == Spread::PlainClone,
        }
    }
}

impl Guard {
    /// Returns the drop-in. It has one condition, because several that are joined with `|` would also be joined with the unit's own.
    pub(super) fn text(&self, unit: &str, runtime_units: &Path) -> String {
        // In a pattern, the backslash of an escaped name would escape the next character.
        let owners = Vec::from_iter(self.owners.iter().map(|it| it.replace('\\', "?")));
        let owners = match &owners[..] {
            [one] => one.clone(),
            several => format!("{{{}}}", several.join(",")),
        };
        let folder = runtime_units.display();
        let mut text = format!(
            "# Written by Systole. Only the cluster can start this unit, unless its resource is in maintenance or unmanaged.\n\
             # To remove all such files while Systole is stopped: systole node unguard\n\
             [Unit]\nConditionPathExistsGlob={folder}/{owners}.d/{PERMITS}\n"
        );
        // Since version 254, systemd restarts a service without looking at its conditions.
        if self.is_packaged && unit.ends_with(".service") {
            text.push_str("[Service]\nRestart=no\n");
        }
        text
    }

    /// Whether systemd has the condition of a guard for this unit.
    pub(super) fn is_in_force(unit: &Unit) -> bool {
        unit.conditions.iter().any(|it| it.ends_with(PERMITS))
    }

    /// Whether the unit is a socket that must not stay open without a permit. The cluster stops a resource itself. A running service that
    /// is a resource keeps its socket, because it is about to be probed.
    pub(super) fn must_be_closed(&self, unit: &str, machine: &dyn Machine) -> bool {
        if self.is_resource || !unit.ends_with(".socket") {
            return false;
        }
        let socket = machine.look(unit);
        let is_idle = || socket.triggers.iter().all(|it| machine.look(it).is_down());
        socket.is("active") && (self.is_packaged || is_idle())
    }
}

/// Returns the aliases that the units of resources declare and lack, each with its unit's file. `systemctl disable` removes them, and
/// then a unit such as rsyslog's cannot start.
pub(super) fn lost_aliases(
    resources: &[Resource],
    machine: &dyn Machine,
) -> BTreeMap<String, String> {
    let managed = resources.iter().filter(|it| !it.is_released);
    let mut lost = BTreeMap::new();
    for unit in managed.filter_map(|it| Some(machine.look(&machine.unit_of(it)?))) {
        let text = machine.text_of(&unit);
        let lists = text
            .lines()
            .filter_map(|it| it.trim().strip_prefix("Alias="));
        // The alias of a template stands for all its instances.
        let plain = lists
            .flat_map(str::split_whitespace)
            .filter(|it| !it.contains(['@', '%', '/']));
        for alias in plain.filter(|it| machine.look(it).load_state == "not-found") {
            lost.insert(alias.to_owned(), unit.fragment_path.clone());
        }
    }
    lost
}
