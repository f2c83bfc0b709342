//! `move-after-failures`: a resource that keeps failing on a node prefers the other nodes.
//!
//! Unlike `migration-threshold`, it bans no node, so a resource that fails everywhere is still restarted. A copy of a database
//! that has failed stays stopped while another takes over, because a promotion would wait for its start.

use cib::{agents::Capability, options::resource::MOVE_AFTER_FAILURES};

use crate::{
    ledger::scores::add_node_score,
    model::{Cluster, Kind, NodeIx, Role, RscIx},
    place::promotion,
    read::failures,
    value::score::INFINITY,
};

/// More than any usual stickiness or preference, and less than the `INFINITY` with which a person pins a resource.
const SCORE: i32 = 100_000;

/// Why a copy is not started yet.
pub(crate) const GIVES_WAY: &str = "__gives_way__";

/// Adds the scores for a primitive, or for the members of a group. The instances of a clone have nowhere to go.
pub(super) fn apply(c: &mut Cluster, top: RscIx) {
    if matches!(c.rscs[top].kind, Kind::Primitive | Kind::Group) {
        for rsc in c.primitives(top) {
            apply_to(c, top, rsc);
        }
    } else if c.rscs[top].traits.promotable && c.instances_have(top, Capability::ReportsCopies) {
        give_way(c, top);
    }
}

/// Bans a primitive, or its clone, from a node on which it has reached its `migration-threshold`.
pub(super) fn ban_at_threshold(c: &mut Cluster, rsc: RscIx, node: NodeIx) {
    if let Some((banned, _)) = failures::threshold_reached(c, rsc, node) {
        add_node_score(c, banned, Some(node), -INFINITY, "__fail_limit__");
    }
}

/// Keeps the copies that have failed stopped, as long as there is no primary and another copy can become one.
fn give_way(c: &mut Cluster, clone: RscIx) {
    let instances = c.rscs[clone].children.clone();
    let sound = instances.iter().filter(|it| !c.rscs[**it].has_failed());
    let sound = sound.flat_map(|it| c.rscs[*it].running_on.iter().map(|node| (*it, *node)));
    let sound = Vec::from_iter(sound.filter(|(_, node)| c.clean_online(*node)));
    let has_primary = sound.iter().any(|it| c.rscs[it.0].role == Role::Promoted);
    let is_heir = |(it, node): &(RscIx, NodeIx)| promotion::is_candidate(c, clone, *it, *node);
    let Some(&(heir, _)) = sound.iter().find(|it| !has_primary && is_heir(it)) else {
        return;
    };
    let limit = MOVE_AFTER_FAILURES.score(&c.rscs[heir].meta);
    for node in c.nodes.indices() {
        if limit > 0
            && sound.iter().all(|it| it.1 != node)
            && !instances.iter().any(|it| c.rscs[*it].ignored_failure)
            && failures::count(c, heir, node, true).count >= limit
        {
            add_node_score(c, clone, Some(node), -INFINITY, GIVES_WAY);
        }
    }
}

fn apply_to(c: &mut Cluster, top: RscIx, rsc: RscIx) {
    let limit = MOVE_AFTER_FAILURES.score(&c.rscs[rsc].meta);
    if limit <= 0 || c.rscs[rsc].ignored_failure || c.routes.contains_key(&rsc) {
        return;
    }
    let nodes = Vec::from_iter(c.rscs[rsc].allowed.nodes());
    let (failing, sound): (Vec<NodeIx>, Vec<NodeIx>) = nodes
        .into_iter()
        .partition(|node| failures::count(c, rsc, *node, true).count >= limit);
    // A negative score keeps the resource off a node, and must not be outweighed.
    let is_open = |c: &Cluster, node: NodeIx| {
        let scores =
            [top, rsc].map(|it| c.rscs[it].allowed.get(node).map_or(0, |entry| entry.score));
        scores.iter().all(|score| *score >= 0)
    };
    if !failing.into_iter().any(|node| is_open(c, node)) {
        return;
    }
    for node in sound {
        if is_open(c, node) {
            add_node_score(c, rsc, Some(node), SCORE, MOVE_AFTER_FAILURES.name);
        }
    }
}
