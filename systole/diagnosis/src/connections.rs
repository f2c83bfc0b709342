//! Finds the addresses of a service that should tell their clients when they move, and have no parameter for that.

use cib::{
    Element,
    agents::{Agent, Capability},
};

/// Returns the id of each such address among the outermost resources of one service, with the parameter that it lacks.
pub fn untold<'e>(tops: &[&'e Element]) -> Vec<(&'e str, &'static str)> {
    let within = |top: &&'e Element| std::iter::once(*top).chain(top.descendants());
    let primitives = |top| within(top).filter(|it| it.name() == "primitive");
    let moving = tops
        .iter()
        .filter(|top| scheduler::may_reset_connections(top));
    let untold = moving.flat_map(primitives).filter_map(|it| {
        let switch = Agent::of(it).capabilities().find_map(|it| match it {
            Capability::ResetsConnections(parameter) => Some(parameter),
            _ => None,
        })?;
        value(it, switch).is_none().then_some((it.id()?, switch))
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
