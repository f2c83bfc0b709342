//! `move-after-failures`: a resource that keeps failing on a node prefers the other nodes.
//!
//! Unlike `migration-threshold`, it bans no node, so a resource that fails everywhere is still restarted.

use cib::options::resource::MOVE_AFTER_FAILURES;

use crate::{
    ledger::scores::add_node_score,
    model::{Cluster, Kind, NodeIx, RscIx},
    read::failures,
};

/// More than any usual stickiness or preference, and less than the `INFINITY` with which a person pins a resource.
const SCORE: i32 = 100_000;

/// Adds the scores for a primitive, or for the members of a group. The instances of a clone have nowhere to go.
pub(super) fn apply(c: &mut Cluster, top: RscIx) {
    if matches!(c.rscs[top].kind, Kind::Primitive | Kind::Group) {
        for rsc in c.primitives(top) {
            apply_to(c, top, rsc);
        }
    }
}

fn apply_to(c: &mut Cluster, top: RscIx, rsc: RscIx) {
    let limit = MOVE_AFTER_FAILURES.score(&c.rscs[rsc].meta);
    if limit <= 0 || c.rscs[rsc].ignored_failure {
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
