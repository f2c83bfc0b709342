//! Decides whether one instance of a cloned check may fail.

use crate::outlook::{Outlook, Weight};
use cib::Element;
use client::time;
use scheduler::{
    base_name,
    view::{Kind, View},
};

pub(super) fn is_cloned(view: &View, check: &str) -> bool {
    let top = view
        .find(check)
        .and_then(|at| view.resources.get(view.top_of(at)));
    top.is_some_and(|it| it.kind == Kind::Clone)
}

/// Whether the service goes on if a check fails on a node: there after a restart, or on another one where the check passes now.
/// A backend that is down fails the check on all nodes, and a switch of the route would only add to that outage.
pub(super) fn goes_on(
    document: &Element,
    (check, node): (&str, &str),
    weight: Weight,
    tried: &[String],
) -> bool {
    let now_s = time::now_s();
    let (view, outlook) = (
        View::of_status(document, now_s),
        Outlook::after(document, check, node, weight, now_s),
    );
    let left = outlook.nodes_of(check);
    if left.iter().any(|it| it == node) {
        return true;
    }
    let instances = view
        .resources
        .iter()
        .filter(|it| base_name(&it.id) == check);
    let sound = instances
        .filter(|it| !it.failed && !it.is_pending)
        .flat_map(|it| &it.running_on);
    let mut sound = sound.filter_map(|at| view.nodes.get(*at));
    sound.any(|it| left.contains(&it.name) && !tried.contains(&it.name))
        && !outlook.loses_any_of(&view)
}
