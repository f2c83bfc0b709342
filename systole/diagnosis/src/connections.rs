//! Finds the addresses of a service that should tell their clients when they move, but do not.

use cib::{
    Element,
    agents::{Agent, Capability},
};

/// Parts of the names of units and programs that serve NFS.
const NFS: [&str; 2] = ["nfs", "ganesha"];

/// Returns the id of each such address among the outermost resources of one service, with the parameter that it lacks.
///
/// There is none if clients ride out a move only as long as nobody tells them, or if every node has the address and only its route moves.
pub fn untold<'e>(tops: &[&'e Element]) -> Vec<(&'e str, &'static str)> {
    let within = |top: &&'e Element| std::iter::once(*top).chain(top.descendants());
    let primitives = |top| within(top).filter(|it| it.name() == "primitive");
    let is_quiet = |it: &Element| {
        let names = [it.attr("type"), value(it, "binfile")];
        let is_nfs = |name: &&str| NFS.iter().any(|part| name.contains(part));
        Agent::of(it).has(Capability::NeedsQuietMoves) || names.iter().flatten().any(is_nfs)
    };
    let is_of_nfs = |top: &&Element| value(top, crate::verification::TEMPLATE) == Some("nfs");
    if tops.iter().any(is_of_nfs) || tops.iter().flat_map(primitives).any(is_quiet) {
        return Vec::new();
    }
    let moving = tops.iter().filter(|top| top.name() != "clone");
    let untold = moving.flat_map(primitives).filter_map(|it| {
        let switch = Agent::of(it).capabilities().find_map(|it| match it {
            Capability::ResetsConnections(parameter) => Some(parameter),
            _ => None,
        })?;
        // The addresses that were converted from keepalived have the second parameter.
        let is_decided = value(it, switch).or(value(it, "assume_free")).is_some();
        (!is_decided).then_some((it.id()?, switch))
    });
    untold.collect()
}

/// The value of one of a resource's own parameters or meta attributes.
pub(crate) fn value<'e>(resource: &'e Element, name: &str) -> Option<&'e str> {
    let sets = resource
        .children()
        .filter(|it| it.name().ends_with("_attributes"));
    let mut pairs = sets.flat_map(Element::children);
    pairs
        .find(|it| it.attr("name") == Some(name))?
        .attr("value")
}
