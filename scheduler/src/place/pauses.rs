//! Keeps a resource, or its promoted role, away from the nodes on which it has a pause after a failure.
//!
//! A pause changes no preference that other resources see, and never leaves a resource without a node. So nothing else moves
//! when a pause begins or ends. A start that must wait is placed as usual, and cannot run (`ledger::actions`).

use crate::{
    ledger::scores::add_node_score,
    model::{
        Cluster, Kind, NodeIx, Role, RscIx,
        pauses::{self, Pause},
    },
    place::{assign, colocation},
    read::retries,
    value::score::INFINITY,
};

/// The name under which the ban of a node is recorded.
pub(crate) const CAUSE: &str = "__pause__";

/// Records the pauses of a primitive on a node, and asks for a new decision when they end.
pub(super) fn note(c: &mut Cluster, rsc: RscIx, node: NodeIx) {
    for role in [Role::Started, Role::Promoted] {
        if let Some(pause) = retries::pause(c, rsc, node, role) {
            c.recheck.note(c.now_s, pause.until_s);
            c.pauses.insert(rsc, node, pause);
        }
    }
}

/// Bans a primitive from the nodes on which it has a pause, if that leaves it a node. Its other scores must be final.
///
/// A restart waits in place, because only `migration-threshold` and `move-after-failures` say when failed monitors move a resource.
pub(super) fn avoid(c: &mut Cluster, rsc: RscIx) {
    if c.pauses.is_empty() {
        return;
    }
    let nodes = c.rscs[rsc].allowed.nodes();
    let open = nodes.filter(|node| assign::available(c, rsc, *node, true, true));
    let (paused, sound): (Vec<NodeIx>, Vec<NodeIx>) =
        open.partition(|node| of_start(c, rsc, *node).is_some_and(|it| !it.is_restart));
    if !sound.is_empty() {
        for node in paused {
            add_node_score(c, rsc, Some(node), -INFINITY, CAUSE);
        }
    }
}

/// Returns the pause that keeps a primitive off a node. The first member of a group chooses the node for all.
pub(crate) fn of_start(c: &Cluster, rsc: RscIx, node: NodeIx) -> Option<Pause> {
    let is_led = |parent: &RscIx| {
        let group = &c.rscs[*parent];
        group.kind == Kind::Group
            && group.children.first() == Some(&rsc)
            && c.is_group_colocated(*parent)
    };
    let whole = c.rscs[rsc].parent.filter(is_led).unwrap_or(rsc);
    of_parts(c, whole, node, Role::Started)
}

/// Returns the pause before an instance is promoted on the node that it was placed on.
pub(crate) fn of_promotion(c: &Cluster, instance: RscIx) -> Option<Pause> {
    if c.pauses.is_empty() {
        return None;
    }
    let node = colocation::location(c, instance)?;
    of_parts(c, instance, node, Role::Promoted)
}

fn of_parts(c: &Cluster, rsc: RscIx, node: NodeIx, role: Role) -> Option<Pause> {
    let parts = c.primitives(rsc).into_iter();
    pauses::strongest(parts.filter_map(|part| c.pauses.of(part, node, role)))
}
