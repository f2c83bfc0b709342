//! Resources that run in two places. Nothing is worse for data.

use super::problems::{Problem, problem};
use crate::view::in_service;
use cib::Element;
use scheduler::view::{Resource, ResourceIndex, View};

pub(super) fn problems(cib: &Element, view: &View) -> Vec<Problem> {
    let is_double = |at: &ResourceIndex| {
        let resource = view.resources.get(*at);
        resource.is_some_and(|it| it.running_on.len() > 1 && !is_migrating(cib, view, it))
    };
    let doubles =
        in_service::configured(view).filter(|at| view.primitives(*at).iter().any(is_double));
    let problems = doubles.filter_map(|at| {
        let name = &view.resources.get(at)?.name;
        if view.resources.get(at)?.agent.starts_with("stonith:") {
            return Some(problem(
                format!("The fence device {name} is monitored from several nodes at once."),
                format!("if that lasts: crm_resource --refresh -r {name}"),
            ));
        }
        Some(problem(
            format!("{name} is active on several nodes at once: its data may be damaged."),
            format!("see where: crm_resource -W -r {name}; stop the wrong one by hand"),
        ))
    });
    problems.collect()
}

/// Whether a resource counts as active on two nodes only because it has begun to migrate from one to the other. After a failure it may
/// be on both, which matters only if the cluster does not stop it there.
fn is_migrating(cib: &Element, view: &View, resource: &Resource) -> bool {
    let nodes = resource.running_on.iter();
    let nodes = Vec::from_iter(nodes.filter_map(|it| Some(&*view.nodes.get(*it)?.name)));
    let [one, other] = nodes[..] else {
        return false;
    };
    [(one, other), (other, one)].into_iter().any(|(from, to)| {
        last_result(cib, from, resource).is_some_and(|it| {
            let has_left = [it.attr("op-status"), it.attr("rc-code")] == [Some("0"); 2];
            it.attr("operation") == Some("migrate_to")
                && it.attr("migrate_target") == Some(to)
                && (has_left || resource.managed)
        })
    })
}

/// The last operation of a resource that has ended on a node, but for recurring ones.
fn last_result<'c>(cib: &'c Element, node: &str, resource: &Resource) -> Option<&'c Element> {
    let mut states = cib.child("status")?.children_named("node_state");
    let state = states.find(|it| it.attr("uname") == Some(node))?;
    let mut histories = state.child("lrm")?.child("lrm_resources")?.children();
    let names = [&*resource.id, scheduler::base_name(&resource.id)];
    let history = histories.find(|it| it.id().is_some_and(|id| names.contains(&id)))?;
    let ended = history.children().filter(|it| {
        it.attr("op-status") != Some("-1") && it.attr("interval").is_none_or(|ms| ms == "0")
    });
    ended.max_by_key(|it| it.attr("call-id").and_then(cib::value::integer))
}
