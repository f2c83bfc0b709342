//! What the status says about remote and guest nodes, and on one that reaches no member.

use super::problems::{Problem, problem};
use protocol::view::NodeView;
use scheduler::view::{NodeKind, View};

/// Says which nodes are no members.
pub(super) fn line(view: &View) -> Option<String> {
    let names = view.nodes.iter().filter_map(|node| match node.kind {
        NodeKind::Member => None,
        NodeKind::Guest => Some(format!("{} (guest)", node.name)),
        _ => Some(node.name.clone()),
    });
    let names = Vec::from_iter(names);
    let verb = if names.len() == 1 { "has" } else { "have" };
    (!names.is_empty()).then(|| format!("Remote     {} {verb} no vote", names.join(", ")))
}

/// The remote nodes that have a connection, but have never run in this cluster.
pub(super) fn unseen(view: &View, live: &NodeView) -> Vec<String> {
    let has_run = |name: &str| {
        live.members
            .iter()
            .any(|it| *it.node == *name && it.life > 0)
    };
    let remotes = view
        .nodes
        .iter()
        .filter(|it| it.kind == NodeKind::Remote && !has_run(&it.name));
    remotes.map(|it| it.name.clone()).collect()
}

pub(super) fn never_joined(view: &View, name: &str) -> Problem {
    let mut own = view.failures.iter().filter(|it| {
        view.resources
            .get(it.resource)
            .is_some_and(|it| it.name == name)
    });
    let why = own
        .find_map(|it| it.reason.as_ref())
        .map(|why| format!(" Its start has failed: {why}."));
    problem(
        format!(
            "The remote node {name} has never joined, so it is unknown what runs there: nothing that could be there is started until \
             its connection starts or it is fenced.{}",
            why.unwrap_or_default()
        ),
        format!(
            "if the name is mistyped, delete the connection: crm_resource --delete --resource {name} --resource-type primitive; \
             otherwise start systole there, and then: systole service cleanup {name}"
        ),
    )
}

/// The one problem of a remote node without a coordinator. It knows nothing of the others, and can do nothing about that.
pub(super) fn cut_off(view: &View, own: &str) -> Problem {
    let policy = view.summary.options.no_quorum_policy;
    problem(
        format!(
            "The remote node {own} reaches no member with a quorum: it knows only its own resources, starts nothing, and follows \
             no-quorum-policy={policy}."
        ),
        format!("check the network of {own}, and ask on a member: systole status"),
    )
}
