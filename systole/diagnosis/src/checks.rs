//! Finds the servers that the cluster leaves running although they do not answer, and the services whose hang nothing would notice.

use crate::{verification::retries::meta, view::in_service};
use cib::Element;
use ocf_agents::check;
use ocf_runner::OcfCode;
use scheduler::view::{Kind, Node, Resource, View};

/// The OCF agents whose monitor only looks for a process, as those of units and init scripts do.
const BLIND_AGENTS: [&str; 2] = ["anything", "nginx"];

/// Returns the node on which an instance is left running although its last monitor got no answer.
#[must_use]
pub fn silent_on<'v>(view: &'v View, part: &'v Resource) -> Option<&'v Node> {
    if part.maintenance || !says_silent(part, OcfCode::Degraded.number().into()) {
        return None;
    }
    let is_silent = |node: &&_| {
        let last = in_service::last_operation(view, part, **node);
        last.is_some_and(|it| says_silent(part, it.rc))
    };
    view.nodes
        .get(*part.running_on.iter().find(is_silent)?)
        .filter(|node| node.online)
}

/// Returns whether a resource is a check that goes on failing beside its server. Its earlier failures are the same fault.
pub(crate) fn keeps_failing(view: &View, part: &Resource) -> bool {
    let parent = part.parent.and_then(|at| view.resources.get(at));
    let is_tracker = parent.is_some_and(|it| it.kind == Kind::Clone);
    part.agent == check::AGENT && !is_tracker && silent_on(view, part).is_some()
}

pub(crate) fn says_silent(part: &Resource, rc: i64) -> bool {
    i32::try_from(rc).is_ok_and(|rc| recorder::means_silence(&part.agent, rc))
}

/// Returns what the agent of a silent instance has said.
pub(crate) fn reason<'d>(document: &'d Element, part: &Resource, node: &Node) -> Option<&'d str> {
    let mut states = document.child("status")?.children_named("node_state");
    let mut histories = states
        .find(|state| state.id() == Some(&node.id))?
        .descendants();
    let history = histories.find(|e| e.name() == "lrm_resource" && e.id() == Some(&part.name))?;
    let number = |entry: &Element, name| entry.attr(name).and_then(cib::value::integer);
    let entries = history
        .children()
        .filter(|entry| number(entry, "rc-code").is_some_and(|rc| says_silent(part, rc)));
    entries
        .max_by_key(|entry| number(entry, "call-id"))?
        .attr("exit-reason")
}

/// Returns whether a primitive of the configuration is a check.
#[must_use]
pub fn is_check(primitive: &Element) -> bool {
    let parts = ["class", "provider", "type"].map(|name| primitive.attr(name));
    check::AGENT.split(':').map(Some).eq(parts)
}

/// Returns the services from `service add` that could have a check, and whose monitors would not notice a hang without one.
#[must_use]
pub fn unchecked(document: &Element) -> Vec<&str> {
    let resources = document
        .child("configuration")
        .and_then(|c| c.child("resources"));
    let tops = || resources.into_iter().flat_map(Element::children);
    let has = |service: &str, is_meant: fn(&Element) -> bool| {
        let mut own = tops().filter(|top| meta(top, scheduler::SERVICE) == Some(service));
        own.any(|top| {
            is_meant(top)
                || top
                    .descendants()
                    .filter(|it| it.name() == "primitive")
                    .any(is_meant)
        })
    };
    let mains = tops().filter(|top| {
        meta(top, cib::options::clone::PROMOTABLE.name).is_none()
            && meta(top, crate::verification::TEMPLATE) != Some("job")
    });
    let names = mains.filter_map(|top| {
        top.id()
            .filter(|id| meta(top, scheduler::SERVICE) == Some(id))
    });
    names
        .filter(|name| has(name, is_blind) && !has(name, is_check))
        .collect()
}

/// Returns the sentence that says so of these services, unless there is none.
#[must_use]
pub fn caveat(unchecked: &[&str]) -> Option<String> {
    let verb = if unchecked.len() == 1 { "has" } else { "have" };
    (!unchecked.is_empty()).then(|| {
        format!(
            "{} {verb} no check, so a server that hangs would go unnoticed.",
            unchecked.join(", ")
        )
    })
}

fn is_blind(primitive: &Element) -> bool {
    match primitive.attr("class") {
        Some("systemd" | "lsb" | "service") => true,
        _ => primitive
            .attr("type")
            .is_some_and(|kind| BLIND_AGENTS.contains(&kind)),
    }
}
