//! Says where the clients of an address would not notice that it has moved.

use super::problems::{Problem, problem};
use crate::connections::{untold, value};
use cib::Element;
use scheduler::view::View;
use std::collections::BTreeMap;

/// The most services that a note names.
const NAMED: usize = 5;

pub(super) fn notes(cib: &Element, view: &View) -> Vec<Problem> {
    let lacks = view.nodes.iter().filter_map(|node| {
        let mut attributes = node.attributes.iter();
        let lack = attributes.find(|it| it.name == connections::LACK)?;
        Some(problem(
            format!(
                "Clients may not notice that an address has left {}, which {}.",
                node.name, lack.value
            ),
            "boot a kernel that has this, or give the clients short TCP keepalives",
        ))
    });
    lacks.chain(of_earlier_services(cib)).collect()
}

fn of_earlier_services(cib: &Element) -> Option<Problem> {
    let mut services = BTreeMap::<&str, Vec<&Element>>::new();
    for top in cib.child("configuration")?.child("resources")?.children() {
        if let Some(name) = value(top, scheduler::SERVICE) {
            services.entry(name).or_default().push(top);
        }
    }
    services.retain(|_, tops| !untold(tops).is_empty());
    let names = Vec::from_iter(services.keys().copied().take(NAMED));
    let more = match services.len() - names.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let commands = names.iter();
    let commands = commands.map(|name| format!("systole service set {name} --reset-connections"));
    let commands = commands.reduce(|all, next| format!("{all} && {next}"))?;
    Some(problem(
        format!(
            "Clients of {}{more} are not told when the address moves, so one that waits for an answer may hang.",
            names.join(", ")
        ),
        commands,
    ))
}
