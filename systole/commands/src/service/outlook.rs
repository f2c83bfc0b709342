//! Asks `crm_verify` and `systole status` about the problems of a proposed service, and which failures it would not survive.

use crate::inspection::findings::Finding;
use cib::{Element, schema::Problem};
use client::{Failure, source::Source, time};
use diagnosis::{
    status::{self, LossCost, Prospects},
    waiver,
};
use scheduler::view::View;

const SET_UP_FENCING: &str = "systole fence setup";

/// Findings about the `future` document, which is the `present` one with the service added.
pub(super) fn before(
    source: &mut Source,
    present: &Element,
    future: &Element,
    mistakes: Vec<String>,
) -> Vec<Finding> {
    let view = View::of_status(present, time::now_s());
    let mut found = new_advice(present, future);
    let risks = crate::order::new_risks(present, future).into_iter();
    found.extend(risks.map(|p| Finding::warning(format!("{}.", p.text), p.expected)));
    if source.is_partial() {
        return found;
    }
    match standstill(&view) {
        Some(finding) => found.push(finding),
        None => found.extend(
            mistakes
                .into_iter()
                .map(|what| Finding::failure(what, "see the configuration: --dry-run --xml")),
        ),
    }
    if !source.is_file() && !status::starts_nothing(&view) {
        found.extend(losses(source, present, &view));
    }
    found
}

/// Findings about the service once it runs: the scheduler is asked what becomes of it if each node is lost.
pub(super) fn after(source: &mut Source, ids: &[String]) -> Result<Vec<Finding>, Failure> {
    let view = View::of_status(&source.document()?, time::now_s());
    let mut found = Vec::new();
    if source.is_partial() {
        return Ok(found);
    }
    for node in online(&view) {
        let is_ours = |cost: &LossCost| cost.resources.iter().any(|name| ids.contains(name));
        let costs = status::loss_costs(source, node)?.into_iter();
        found.extend(costs.filter(is_ours).map(|cost| {
            let first = ids.first().map_or("", String::as_str);
            let next = format!("see why: systole explain {first} --if 'node-fail {node}'");
            Finding::warning(format!("If {node} were lost now, {}.", cost.text), next)
        }));
    }
    Ok(found)
}

fn new_advice(present: &Element, future: &Element) -> Vec<Finding> {
    // The user has no say in the constraints, and Redis is deliberately without an order.
    let is_chosen = |p: &Problem| p.element != "rsc_colocation";
    let (choices, slips) = crate::order::new_advice(present, future);
    let new = slips.into_iter().chain(choices).filter(is_chosen);
    new.map(|p| {
        Finding::failure(
            format!("{}: {}.", p.id.unwrap_or(p.element), p.text),
            p.expected,
        )
    })
    .collect()
}

/// Why the cluster would start nothing at all.
fn standstill(view: &View) -> Option<Finding> {
    let options = &view.summary.options;
    if status::starts_nothing(view) {
        let what = "The cluster starts nothing until it has a fence device.";
        return Some(Finding::failure(what, SET_UP_FENCING));
    }
    let what = "The cluster starts nothing: it is in maintenance, or told to stop all resources.";
    (options.maintenance || options.stop_all).then(|| Finding::failure(what, "systole status"))
}

fn losses(source: &mut Source, document: &Element, view: &View) -> Vec<Finding> {
    let (now_s, nodes) = (time::now_s(), online(view));
    let mut found = Vec::new();
    // If the new service ends the declaration, that is among the risks.
    if !view.summary.options.fencing && !waiver::holds(document, view) {
        let what = "Fencing is disabled: a node that hangs may still run the service when another starts it.";
        found.push(Finding::warning(what, SET_UP_FENCING));
    }
    let prospects = Prospects::ask(source, document, now_s);
    let needed = match nodes.as_slice() {
        [only] => vec![(*only).to_owned()],
        _ => prospects.votes().needed(),
    };
    if !needed.is_empty() {
        let what = format!(
            "The service would not survive the loss of {}: no quorum would be left.",
            needed.join(" or ")
        );
        found.push(Finding::warning(
            what,
            "bring back the missing nodes, or add one: systole cluster token",
        ));
    }
    for node in nodes {
        let blocker = prospects.hindrance(node).map(|it| it.warning(node));
        found.extend(blocker.map(|what| Finding::warning(what, "systole fence check")));
    }
    found
}

fn online(view: &View) -> Vec<&str> {
    let members = view.nodes.iter().filter(|n| n.online);
    members.map(|n| n.name.as_str()).collect()
}
