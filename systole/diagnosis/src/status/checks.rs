//! Problems of servers that run but do not answer, and the note on services that have no check.

use super::{
    converted::failing_tracker,
    problems::{Problem, problem},
};
use crate::{checks, verification::retries::meta};
use cib::Element;
use ocf_agents::check;
use scheduler::{
    base_name,
    view::{Kind, Resource, View},
};

pub(super) fn silent(cib: &Element, view: &View) -> Vec<Problem> {
    let problems = view.resources.indexed().filter_map(|(at, part)| {
        let node = checks::silent_on(view, part)?;
        let why = checks::reason(cib, part, node).unwrap_or("no reason was given");
        let top = view.resources.get(view.top_of(at))?;
        let (name, node) = (&top.name, &node.name);
        Some(match part.agent == check::AGENT {
            true if top.kind == Kind::Clone && !has_server(cib, part) => failing_tracker((cib, view), part, node, why),
            true => problem(
                format!("The check {} FAILS on {node}, where the service stays up without a restart: {why}.", part.name),
                format!("repair the server or what it depends on; the check goes on. To try every node again: systole service cleanup {name}"),
            ),
            false => problem(
                format!("{name} HANGS on {node}: {why}."),
                format!("find out on {node} why the server does not answer. If you end it, it loses what it has not written to its disk"),
            ),
        })
    });
    problems.collect()
}

fn has_server(cib: &Element, check: &Resource) -> bool {
    let primitive = cib
        .child("configuration")
        .and_then(|it| it.find_id(base_name(&check.id)));
    primitive.is_some_and(|it| meta(it, check::SERVER).is_some())
}

pub(super) fn note(cib: &Element) -> Option<Problem> {
    let names = checks::unchecked(cib);
    let next = format!(
        "say what it must answer: systole service set {} --check URL|PORT|COMMAND",
        names.first()?
    );
    Some(problem(checks::caveat(&names)?, next))
}
