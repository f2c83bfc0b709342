//! Keeps a service's copy that could not start beside the primary from being promoted, until it has followed one (safety.md, 36).
//!
//! The failure itself is forgotten when it expires, at a clean-up and at a boot. So it is turned into a hold, which is in the log.

use super::upkeep::{Cluster, Role};
use crate::{
    history,
    lead::Coordinator,
    member::{
        Facts,
        holds::{self, Hold, Kind, Promotable},
    },
};
use cib::{Element, value};
use protocol::{holds::OUTDATING, ids::NodeName};
use std::collections::{BTreeMap, BTreeSet};

/// The time that a monitor gets to find that its copy does not replicate.
const MONITOR_MS: u64 = 2_000;

/// The id of a promotable resource, and a node.
type Place = (String, NodeName);

/// How the held copies have come to run beside their primary. Nothing is kept of a resource while it has no primary.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeldCopies(BTreeMap<Place, Arrival>);

#[derive(Clone, Copy, Debug)]
enum Arrival {
    /// The copy was stopped beside this primary, so its start and its first monitor show whether it follows.
    AfterPrimary,
    /// The copy may have started without a primary, so only a monitor after this moment shows that.
    BeforePrimary { rests_since_ms: u64 },
}

/// What these holds depend on, besides the roles.
struct Observed {
    now_ms: u64,
    /// After this silence, a member is lost.
    lost_after_ms: u64,
    /// The copies that have not run since their start failed.
    failed: BTreeSet<Place>,
    /// The members whose last heartbeat is overdue. Some agents report a successful start if the primary does not answer.
    silent: BTreeSet<NodeName>,
}

/// Whether a hold begins and ends here.
pub(super) fn owns(hold: &Hold) -> bool {
    hold.id == id(&hold.resource, hold.generation)
}

/// Returns the holds for failed starts that have to change.
pub(super) fn changed_holds(c: &mut Coordinator, facts: &Facts) -> Vec<Hold> {
    let failed = failed_starts(facts);
    let is_needed = !failed.is_empty() || facts.holds.all.iter().any(owns);
    let Some(cluster) = is_needed.then(|| c.cluster_to_hold(facts, true)).flatten() else {
        c.held_copies = HeldCopies::default();
        return Vec::new();
    };
    let is_silent = |node: &&NodeName| {
        let overdue_ms = 2 * facts.settings.heartbeat_interval_ms;
        *node != facts.me() && facts.membership.heartbeat_ms(node) + overdue_ms < facts.ms()
    };
    let observed = Observed {
        now_ms: facts.ms(),
        lost_after_ms: facts.membership.failure_timeout_ms(),
        failed,
        silent: cluster.members.keys().filter(is_silent).cloned().collect(),
    };
    c.held_copies.step(&cluster, &observed)
}

impl HeldCopies {
    /// Returns the holds that have to change.
    fn step(&mut self, cluster: &Cluster<'_>, observed: &Observed) -> Vec<Hold> {
        let mut changed = Vec::new();
        let before = std::mem::take(self);
        for resource in &cluster.holds.promotables {
            let copies = Copies {
                cluster,
                observed,
                resource,
            };
            if copies.primaries().next().is_none() {
                continue;
            }
            let held = cluster.holds.on(&resource.id, Kind::Outdates);
            let held = Vec::from_iter(held.filter(|hold| owns(hold)));
            for node in held.iter().flat_map(|hold| &hold.nodes) {
                let place = copies.place(node);
                let arrival = copies.arrival(node, before.0.get(&place).copied());
                self.0.extend(arrival.map(|arrival| (place, arrival)));
            }
            match copies.widened(&held) {
                Some(hold) => changed.push(hold),
                None => changed.extend(held.iter().filter_map(|hold| self.narrowed(&copies, hold))),
            }
        }
        changed
    }

    /// The hold without the copies that have followed and the nodes that were removed, if it names any.
    fn narrowed(&self, copies: &Copies<'_>, hold: &Hold) -> Option<Hold> {
        let mut rest = hold.clone();
        rest.nodes.retain(|node| {
            let arrival = self.0.get(&copies.place(node));
            copies.cluster.members.contains_key(node)
                && !arrival.is_some_and(|arrival| copies.has_followed(node, *arrival))
        });
        (rest != *hold).then_some(rest)
    }
}

/// The copies of one resource.
struct Copies<'a> {
    cluster: &'a Cluster<'a>,
    observed: &'a Observed,
    resource: &'a Promotable,
}

impl Copies<'_> {
    fn place(&self, node: &NodeName) -> Place {
        (self.resource.id.clone(), node.clone())
    }

    fn has_failed(&self, node: &NodeName) -> bool {
        self.observed.failed.contains(&self.place(node))
    }

    /// A history says that a copy may be running from the beginning of its start, also if that fails.
    fn role(&self, node: &NodeName) -> Option<Role> {
        let role = self.cluster.role(&self.resource.id, node);
        role.filter(|_| !self.has_failed(node))
    }

    fn primaries(&self) -> impl Iterator<Item = &NodeName> {
        let members = self.cluster.members.keys();
        members.filter(|node| self.role(node) == Some(Role::Primary))
    }

    fn rests(&self) -> bool {
        self.cluster.at_rest.contains(&*self.resource.id)
    }

    /// The hold of this generation with the failed copies added, unless all of them are held.
    fn widened(&self, held: &[&Hold]) -> Option<Hold> {
        let (resource, generation) = (&self.resource.id, self.cluster.generation);
        let is_held = |node: &NodeName| held.iter().any(|hold| hold.nodes.contains(node));
        let members = self.cluster.members.keys();
        let new = members.filter(|node| self.has_failed(node) && !is_held(node));
        let new = BTreeSet::from_iter(new.cloned());
        let present = held.iter().find(|hold| hold.generation == generation);
        (!new.is_empty()).then(|| Hold {
            kind: Kind::Outdates,
            id: id(resource, generation),
            resource: resource.clone(),
            generation,
            nodes: present.map_or_else(|| new.clone(), |hold| &hold.nodes | &new),
        })
    }

    fn arrival(&self, node: &NodeName, known: Option<Arrival>) -> Option<Arrival> {
        let rests_since_ms = self.observed.now_ms;
        let found = Arrival::BeforePrimary { rests_since_ms };
        match self.role(node) {
            None => Some(Arrival::AfterPrimary),
            Some(_) => known.or(self.rests().then_some(found)),
        }
    }

    fn has_followed(&self, node: &NodeName, arrival: Arrival) -> bool {
        let is_checked = match arrival {
            Arrival::AfterPrimary => true,
            Arrival::BeforePrimary { rests_since_ms } => {
                let checked_after_ms = self.monitor_interval_ms().saturating_add(MONITOR_MS);
                self.observed.now_ms.saturating_sub(rests_since_ms)
                    >= checked_after_ms.max(self.observed.lost_after_ms)
            }
        };
        let is_heard = |primary| !self.observed.silent.contains(primary);
        is_checked
            && !self.cluster.is_unsynced(&self.resource.id, node)
            && self.role(node).is_some()
            && self.rests()
            && self.primaries().any(is_heard)
    }

    /// The time in which every part of a replica is monitored.
    fn monitor_interval_ms(&self) -> u64 {
        let of_part = |id: &String| {
            let operations = self.cluster.cib.find_id(id)?.descendants();
            let monitors = operations.filter(|op| {
                op.attr("name") == Some("monitor")
                    && !matches!(op.attr("role"), Some("Promoted" | "Master" | "Stopped"))
            });
            let intervals = monitors.filter_map(|op| value::duration_ms(op.attr("interval")?));
            intervals.filter(|ms| *ms > 0).min()
        };
        let intervals = self.resource.primitives.iter().filter_map(of_part);
        intervals.max().unwrap_or(0)
    }
}

/// Any release reads this as the id of a hold for old copies.
fn id(resource: &str, generation: u64) -> String {
    format!("{OUTDATING}failed-start-{resource}-{generation}")
}

/// The copies of services that have not run since their start failed.
fn failed_starts(facts: &Facts) -> BTreeSet<Place> {
    let mut failed = BTreeSet::new();
    if facts.holds.promotables.is_empty() {
        return failed;
    }
    for node in facts.state.members.keys() {
        let Some(status) = facts.status_of(node) else {
            continue;
        };
        let counted = status.attributes.keys();
        let counted =
            counted.filter_map(|name| name.strip_prefix("fail-count-")?.strip_suffix("#start_0"));
        for instance in counted.filter(|id| status.resources.get(*id).is_some_and(is_unstarted)) {
            let primitive = instance.split_once(':').map_or(instance, |(id, _)| id);
            let promotables = facts.holds.promotables.iter();
            let services = promotables
                .filter(|resource| resource.primitives.iter().any(|id| id == primitive))
                .filter(|resource| is_service(&facts.state.cib, &resource.id));
            failed.extend(services.map(|resource| (resource.id.clone(), node.clone())));
        }
    }
    failed
}

/// Whether the last operation in a history is a stop, or a start that has not succeeded.
fn is_unstarted(history: &Element) -> bool {
    let mut entries = history.children().filter(|e| !history::is_last_failure(e));
    entries.any(|entry| match entry.attr("operation") {
        Some("start") => entry.attr("rc-code") != Some("0"),
        operation => operation == Some("stop"),
    })
}

fn is_service(cib: &Element, id: &str) -> bool {
    let resource = holds::section(cib, "resources").filter(|resource| resource.id() == Some(id));
    let sets = resource.flat_map(|resource| resource.children_named("meta_attributes"));
    sets.flat_map(Element::children)
        .any(|pair| pair.attr("name") == Some(scheduler::SERVICE))
}
