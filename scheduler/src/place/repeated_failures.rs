//! `move-after-failures`: a resource that keeps failing on a node prefers the other nodes.
//!
//! Unlike `migration-threshold`, it bans no node, so a resource that fails everywhere is still restarted. A copy of a database
//! that has failed stays stopped while another takes over, because a promotion would wait for its start. An agent that promotes
//! blindly would even promote the restarted copy, so for such an agent one failure is the default.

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
    } else if c.rscs[top].traits.promotable {
        if c.instances_have(top, Capability::ReportsCopies) {
            give_way(c, top, Capability::ReportsCopies);
        } else if is_blind(c, top) {
            give_way(c, top, Capability::PromotesBlindly);
        }
    }
}

/// Bans a primitive, or its clone, from a node on which it has reached its `migration-threshold`.
pub(super) fn ban_at_threshold(c: &mut Cluster, rsc: RscIx, node: NodeIx) {
    if let Some((banned, _)) = failures::threshold_reached(c, rsc, node) {
        add_node_score(c, banned, Some(node), -INFINITY, "__fail_limit__");
    }
}

/// Whether the instances of a clone outside a bundle are promoted by an agent that does not compare them.
pub(super) fn is_blind(c: &Cluster, clone: RscIx) -> bool {
    let r = &c.rscs[clone];
    let first = r.children.first().filter(|_| r.parent.is_none());
    first.is_some_and(|it| c.part_with(*it, Capability::PromotesBlindly).is_some())
}

/// Whether a blind agent's server may have crashed on a node that has yet to be probed, and would be promoted instead of a running replica.
pub(crate) fn may_have_crashed(c: &Cluster, server: RscIx, node: NodeIx) -> bool {
    let clone = c.clone_of(server);
    clone.is_some_and(|clone| {
        let best_role = || {
            c.primitives(clone)
                .into_iter()
                .map(|it| c.rscs[it].role)
                .max()
        };
        c.rscs[clone].traits.promotable
            && promotion::has_score(c, server, node)
            && is_blind(c, clone)
            && matches!(best_role(), Some(Role::Started | Role::Unpromoted))
    })
}

/// A server that runs without a failure.
struct Sound {
    instance: RscIx,
    server: RscIx,
    node: NodeIx,
}

/// Keeps the copies that have failed stopped, as long as there is no primary and another copy can become one. `kind` says which
/// primitive of an instance is its server.
fn give_way(c: &mut Cluster, clone: RscIx, kind: Capability) {
    let is_blind = kind == Capability::PromotesBlindly;
    let (mut servers, mut sound, mut ignores_failure) = (Vec::new(), Vec::new(), false);
    for &instance in &c.rscs[clone].children {
        let Some(server) = c.part_with(instance, kind) else {
            continue;
        };
        servers.push(server);
        let r = &c.rscs[server];
        ignores_failure |= r.ignored_failure;
        let nodes = r.running_on.iter().copied();
        let nodes = nodes.filter(|node| !r.has_failed() && c.clean_online(*node));
        sound.extend(nodes.map(|node| Sound {
            instance,
            server,
            node,
        }));
    }
    // Until the promotion has ended, a blind agent takes the former primary for the one with the newest data.
    let is_primary = |it: &Sound| {
        let r = &c.rscs[it.server];
        r.role == Role::Promoted && !(is_blind && r.pending_node.is_some())
    };
    if ignores_failure || sound.iter().any(is_primary) {
        return;
    }
    let is_heir = |it: &&Sound| promotion::is_candidate(c, clone, it.instance, it.node);
    let Some(heir) = sound.iter().find(is_heir).map(|it| it.server) else {
        return;
    };
    let meta = &c.rscs[heir].meta;
    let limit = match is_blind && !meta.contains_key(MOVE_AFTER_FAILURES.name) {
        true => 1,
        false => MOVE_AFTER_FAILURES.score(meta),
    };
    for node in c.nodes.indices() {
        if limit <= 0 || sound.iter().any(|it| it.node == node) {
            continue;
        }
        // A stop deletes the score. So one that is left shows a crash, even if a clean-up or a probe has hidden that.
        let has_crashed = is_blind
            && promotion::has_score(c, heir, node)
            && servers.iter().any(|it| c.rscs[*it].known_on.contains(node));
        let failures = failures::count(c, heir, node, true).count;
        if failures.max(has_crashed.into()) >= limit {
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
