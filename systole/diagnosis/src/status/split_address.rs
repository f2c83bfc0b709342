//! Finds an IP address on one node whose service runs on another because no constraint keeps them together.

use crate::status::problems::{self, Problem, problem};
use cib::agents::{Agent, Capability};
use scheduler::view::{Kind, NodeIndex, Resource, ResourceIndex, View};
use std::collections::BTreeSet;

/// Addresses that are alone on their node while an equally unconstrained service runs elsewhere.
pub(super) fn notes(view: &View) -> Vec<Problem> {
    let colocations = view.colocations.iter();
    let bound: BTreeSet<ResourceIndex> =
        colocations.flat_map(|c| [c.dependent, c.primary]).collect();
    let free = view
        .top
        .iter()
        .copied()
        .filter(|at| !bound.contains(at) && is_single(view, *at));
    let (addresses, services): (Vec<ResourceIndex>, Vec<ResourceIndex>) =
        free.partition(|at| view.resources.get(*at).is_some_and(is_address));
    let serving = view.resources.iter().filter(|r| is_service(r));
    let served: BTreeSet<&NodeIndex> = serving.flat_map(|r| &r.running_on).collect();
    let other = services.iter().find_map(|s| {
        let service = view.resources.get(*s)?;
        Some((service, view.nodes.get(*service.running_on.first()?)?))
    });
    let notes = addresses.into_iter().filter_map(|at| {
        let address = view.resources.get(at)?;
        let node = *address.running_on.first()?;
        let (service, elsewhere) = other.filter(|_| !served.contains(&node))?;
        let (name, here) = (&address.name, &view.nodes.get(node)?.name);
        let (service, there) = (&service.name, &elsewhere.name);
        Some(problem(
            format!(
                "{name} (an address) is on {here}, {service} on {there}: nothing keeps them together, so clients cannot \
                 reach {service} at that address."
            ),
            format!(
                "if they belong together: cibadmin --create --scope constraints --xml-text \
                 '<rsc_colocation id=\"{service}-with-{name}\" rsc=\"{service}\" with-rsc=\"{name}\" score=\"INFINITY\"/>'"
            ),
        ))
    });
    notes.collect()
}

/// Whether this is a primitive other than a fence device.
fn is_single(view: &View, at: ResourceIndex) -> bool {
    let resource = view.resources.get(at);
    resource.is_some_and(|r| r.kind == Kind::Primitive && !problems::is_device(r))
}

fn is_address(resource: &Resource) -> bool {
    Agent::named(&resource.agent).has(Capability::IsOnlyAddress)
}

fn is_service(resource: &Resource) -> bool {
    resource.kind == Kind::Primitive && !is_address(resource) && !problems::is_device(resource)
}
