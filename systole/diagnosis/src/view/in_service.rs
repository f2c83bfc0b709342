//! Decides which resources are in service. Resources that are starting or stopping, have failed, or are on an offline node are
//! not.

use std::fmt;

use super::Lookup;
use scheduler::view::{
    Kind, Node, NodeIndex, NodeKind, Operation, Resource, ResourceIndex, Role, View,
};
use serde::Serialize;

/// The exit code in a history while an operation is in progress.
const UNDER_WAY: i64 = 193;

/// The indices of configured resources: members of groups one by one, clones and bundles as a whole.
pub(crate) fn configured(view: &View) -> impl Iterator<Item = ResourceIndex> {
    view.top
        .iter()
        .flat_map(|top| match view.resources.get(*top) {
            Some(group) if group.kind == Kind::Group => group.children.clone(),
            _ => vec![*top],
        })
}

/// Whether a resource connects a guest that is online. Such a connection is stopped while the machine migrates, which harms nothing.
pub(crate) fn connects_online_guest(view: &View, resource: &Resource) -> bool {
    let mut guests = view.nodes.iter().filter(|it| it.kind == NodeKind::Guest);
    guests.any(|it| it.online && it.name == resource.id)
}

/// Whether a resource is in service: every member of a group, any instance of a clone.
pub fn serves(view: &View, place: ResourceIndex) -> bool {
    match view.resources.get(place) {
        Some(group) if group.kind == Kind::Group => {
            group.children.iter().all(|member| serves(view, *member))
        }
        _ => role(view, place).is_some(),
    }
}

/// The highest role in which any part of a resource is in service. `None` if no part is.
pub fn role(view: &View, place: ResourceIndex) -> Option<Role> {
    let parts = view.primitives(place).into_iter();
    let parts = parts.filter_map(|part| view.resources.get(part));
    let serving = parts.filter(|part| serves_on(view, part).next().is_some());
    serving.map(role_of).max()
}

/// The nodes on which an instance is in service.
pub fn serves_on<'v>(
    view: &'v View,
    part: &'v Resource,
) -> impl Iterator<Item = &'v Node> + use<'v> {
    let is_changing = matches!(part.shown_role.as_str(), "Starting" | "Stopping");
    let works = !is_changing && (!part.failed || part.failure_ignored);
    let nodes = part.running_on.iter().filter(move |_| works);
    let nodes = nodes.filter(|node| !was_left_failed(view, part, **node));
    let nodes = nodes.filter_map(|node| view.nodes.get(*node));
    nodes.filter(|node| node.online)
}

/// Whether an instance has failed on its node and has not been recovered.
pub(crate) fn has_failed(view: &View, part: &Resource) -> bool {
    let mut nodes = part.running_on.iter();
    part.failed || nodes.any(|node| was_left_failed(view, part, *node))
}

/// Whether the cluster neither starts nor stops a resource.
pub(crate) fn is_left_alone(part: &Resource) -> bool {
    !part.managed || part.maintenance
}

/// Whether an unmanaged instance was last found not running. The cluster does not recover it, and once its failure has expired,
/// only its last monitor shows it.
fn was_left_failed(view: &View, part: &Resource, node: NodeIndex) -> bool {
    if !is_left_alone(part) || part.failure_ignored {
        return false;
    }
    let last = last_operation(view, part, node);
    let runs = |rc: i64| i32::try_from(rc).is_ok_and(scheduler::history::is_found);
    last.is_some_and(|o| matches!(&*o.task, "monitor" | "probe") && !runs(o.rc))
}

/// The operation of an instance that has ended last on a node.
pub(crate) fn last_operation<'v>(
    view: &'v View,
    part: &'v Resource,
    node: NodeIndex,
) -> Option<&'v Operation> {
    let done = operations(view, part, node).filter(|o| o.rc != UNDER_WAY);
    done.max_by_key(|o| (o.call.parse::<i64>().ok(), o.last_change_s))
}

/// The role in which an instance is in service. While being promoted it still counts as unpromoted.
pub fn role_of(part: &Resource) -> Role {
    match part.shown_role.as_str() {
        "Promoting" | "Demoting" => Role::Unpromoted,
        _ => part.role,
    }
}

/// An operation in progress that keeps an instance out of service, or from being promoted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Change {
    /// What is happening, such as `starting`.
    pub doing: &'static str,
    /// The same as agents call it, such as `start`.
    #[serde(skip)]
    pub operation: &'static str,
    /// Where it happens.
    pub node: String,
    /// Seconds since it began. Depends on synchronised clocks.
    pub(crate) for_s: Option<i64>,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}", self.doing, self.node)?;
        match self.for_s {
            Some(for_s) => write!(f, ", for {for_s} s"),
            None => Ok(()),
        }
    }
}

/// The operations in progress on the parts of a resource.
pub fn changes(view: &View, place: ResourceIndex, now_s: i64) -> Vec<Change> {
    let parts = view.primitives(place).into_iter();
    let parts = parts.filter_map(|part| view.resources.get(part));
    parts.filter_map(|part| change(view, part, now_s)).collect()
}

/// The operation in progress on an instance.
pub(crate) fn change(view: &View, part: &Resource, now_s: i64) -> Option<Change> {
    let (doing, operation) = match part.shown_role.as_str() {
        "Starting" => ("starting", "start"),
        "Stopping" => ("stopping", "stop"),
        "Promoting" => ("being promoted", "promote"),
        "Demoting" => ("being demoted", "demote"),
        _ => return None,
    };
    let node = part.pending_on?;
    let mut operations = operations(view, part, node);
    let began_s = operations
        .find(|o| o.rc == UNDER_WAY)
        .and_then(|o| o.last_change_s);
    Some(Change {
        doing,
        operation,
        node: view.nodes.get(node)?.name.clone(),
        for_s: began_s.map(|began_s| (now_s - began_s).max(0)),
    })
}

/// The operations of an instance on a node, oldest first.
pub(crate) fn operations<'v>(
    view: &'v View,
    part: &'v Resource,
    node: NodeIndex,
) -> impl Iterator<Item = &'v Operation> + use<'v> {
    let histories = view.histories.iter().filter(move |h| h.node == node);
    let of_resources = histories.flat_map(|h| &h.resources);
    // Instances of a clone share one history on each node.
    let is_meant = |at: ResourceIndex| view.resources.get(at).is_some_and(|r| r.name == part.name);
    let meant = of_resources.filter(move |of| is_meant(of.resource));
    meant.flat_map(|of| &of.operations)
}

/// [`Lookup::is_as_last_seen`] for a single question: this indexes the whole view.
pub fn is_as_last_seen(view: &View, place: ResourceIndex) -> bool {
    Lookup::of(view).is_as_last_seen(place)
}

/// Returns when an operation ended, in seconds since the epoch, from its start and duration.
pub(crate) fn ended_s(began_s: Option<i64>, took_ms: Option<&str>) -> Option<i64> {
    let took_ms: i64 = took_ms.and_then(|text| text.parse().ok()).unwrap_or(0);
    Some(began_s? + took_ms.saturating_add(500) / 1000)
}

/// Whether the resource, or one that contains it, is configured to be stopped.
pub(crate) fn is_disabled(view: &View, r: &Resource) -> bool {
    let own = r
        .target_role
        .as_deref()
        .is_some_and(|t| t.eq_ignore_ascii_case("stopped"));
    let parent = r.parent.and_then(|p| view.resources.get(p));
    own || parent.is_some_and(|p| is_disabled(view, p))
}

/// Whether the resource is a fence device.
pub(crate) fn is_device(resource: &Resource) -> bool {
    resource.agent.starts_with("stonith:")
}
