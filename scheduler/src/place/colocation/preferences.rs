//! Collects the preferences of all resources that are colocated with a resource, directly or through others.

use crate::{
    ledger::reasons,
    model::{Cluster, Kind, NodeIx, NodeTable, RscIx, causes},
    place::colocation::{any_available, attribute, has_influence, this_with, with_this},
    value::{
        recursion,
        score::{self, INFINITY},
    },
};

/// Marks a positive score that preferences would have made negative.
const FILTERED: i32 = INFINITY * -100;

/// The maximum number of colocations followed for one resource: a lattice of them has far too many paths.
const MOST_LINKS: u32 = 10_000;

/// Which colocations to follow when collecting preferences, and which results to keep.
#[derive(Clone, Copy)]
pub(crate) struct Select {
    /// Follow "this with" colocations instead of "with this".
    pub(crate) this_with: bool,
    /// Never let a preference make a positive score negative.
    pub(crate) nonnegative: bool,
    /// Drop preferences that would leave no node at all.
    pub(crate) active: bool,
}

/// Adds the preferences of a dependent resource to the scores of its primary.
pub(crate) fn add_dependent_scores(c: &mut Cluster, ix: usize, target: RscIx) {
    let col = &c.colocations[ix];
    let (dependent, factor) = (col.dependent, col.score as f32 / INFINITY as f32);
    if !has_influence(c, ix, None) {
        return;
    }
    // Work on a copy: code that reads the target's own scores meanwhile must see the old ones.
    let mut table = c.rscs[target].allowed.clone();
    // A clone runs on several nodes, so a node is not banned just because a dependent avoids it.
    let collective = c.rscs[target].kind == Kind::Clone;
    let select = Select {
        this_with: false,
        nonnegative: collective,
        active: true,
    };
    add_colocated(c, dependent, target, &mut table, Some(ix), factor, select);
    let before = reasons::snapshot(c, target);
    c.rscs[target].allowed = table;
    reasons::changed(c, target, before, &causes::Cause::Wish(ix));
}

/// Adds to `table` the preferences of `source` and of the resources colocated with it.
pub(crate) fn add_colocated(
    c: &mut Cluster,
    source: RscIx,
    target: RscIx,
    table: &mut NodeTable,
    ix: Option<usize>,
    factor: f32,
    select: Select,
) {
    c.links_left = MOST_LINKS;
    follow(c, source, target, table, ix, factor, select);
}

/// Like [`add_colocated`], within the remaining number of colocations to follow.
fn follow(
    c: &mut Cluster,
    source: RscIx,
    target: RscIx,
    table: &mut NodeTable,
    ix: Option<usize>,
    factor: f32,
    select: Select,
) {
    if c.rscs[source].kind != Kind::Group {
        return add_colocated_of(c, source, target, table, ix, factor, select);
    }
    let members = &c.rscs[source].children;
    let (Some(first), Some(last)) = (members.first().copied(), members.last().copied()) else {
        return;
    };
    if c.rscs[source].placing.updating_nodes {
        return;
    }
    c.rscs[source].placing.updating_nodes = true;
    // If the group is the starting point, its last member represents it, because that one includes all members before
    // it. A group that the resource is colocated with is represented by its first member.
    let is_asked = ix.is_none();
    let member = if select.this_with && is_asked {
        last
    } else {
        first
    };
    add_colocated_of(c, member, target, table, ix, factor, select);
    c.rscs[source].placing.updating_nodes = false;
}

/// Adds the preferences of resources that depend on `source`, or that it depends on.
fn add_linked(
    c: &mut Cluster,
    source: RscIx,
    target: RscIx,
    table: &mut NodeTable,
    factor: f32,
    select: Select,
) {
    let next = match select.this_with {
        true => this_with(c, source),
        false => with_this(c, source),
    };
    for other in next {
        let col = &c.colocations[other];
        let (rsc, more) = match select.this_with {
            true => (col.primary, col.score),
            false => (col.dependent, col.score),
        };
        if !select.this_with && !has_influence(c, other, None) {
            continue;
        }
        let factor = factor * more as f32 / INFINITY as f32;
        if c.links_left == 0 {
            return leave_out_wishes(c, target);
        }
        c.links_left -= 1;
        // Preferences that come through several colocations must leave at least one node.
        let select = Select {
            active: true,
            ..select
        };
        follow(c, rsc, target, table, Some(other), factor, select);
    }
}

/// Reports once that some preferences are not considered.
fn leave_out_wishes(c: &mut Cluster, target: RscIx) {
    if !std::mem::replace(&mut c.wishes_left_out, true) {
        c.problem(format!(
            "resource '{}': more than {MOST_LINKS} colocations are linked to it; ignoring further preferences",
            c.rscs[target].id
        ));
    }
}

fn add_colocated_of(
    c: &mut Cluster,
    source: RscIx,
    target: RscIx,
    table: &mut NodeTable,
    ix: Option<usize>,
    factor: f32,
    select: Select,
) {
    if c.rscs[source].placing.updating_nodes {
        return;
    }
    c.rscs[source].placing.updating_nodes = true;
    let mut work = table.clone();
    if let Some(ix) = ix {
        add_matching(c, &mut work, source, target, ix, factor, select.nonnegative);
    }
    if work.is_empty() {
        c.rscs[source].placing.updating_nodes = false;
        return;
    }
    if any_available(c, &work) {
        recursion::step(|| add_linked(c, source, target, &mut work, factor, select));
    } else if select.active {
        c.rscs[source].placing.updating_nodes = false;
        return;
    }
    if select.nonnegative {
        for (_, entry) in work.entries_mut() {
            if entry.score == FILTERED {
                entry.score = 1;
            }
        }
    }
    *table = work;
    c.rscs[source].placing.updating_nodes = false;
}

fn add_matching(
    c: &Cluster,
    table: &mut NodeTable,
    source: RscIx,
    target: RscIx,
    ix: usize,
    factor: f32,
    nonnegative: bool,
) {
    let name = c.colocations[ix].attribute.clone();
    let own = &c.rscs[source].allowed;
    for (node, entry) in table.entries_mut() {
        let value = attribute(c, node, &name, target);
        let score = best_matching(c, source, own, &name, value, node);
        if factor < 0.0 && score < 0 && !gives_way(c, ix, score) {
            // That the dependent avoids a node is no reason to prefer it.
            continue;
        }
        if entry.score == FILTERED {
            continue;
        }
        let exact = factor * score as f32;
        let mut delta = if exact < 0.0 {
            (exact - 0.5) as i32
        } else {
            (exact + 0.5) as i32
        };
        if delta == 0 && score != 0 {
            if factor > 0.0 {
                delta = 1;
            } else if factor < 0.0 {
                delta = -1;
            }
        }
        let new = score::add(delta, entry.score);
        if nonnegative && new < 0 && entry.score > 0 {
            entry.score = FILTERED;
            continue;
        }
        if nonnegative && new < 0 && entry.score == 0 {
            continue;
        }
        entry.score = new;
    }
}

/// Whether a member of a group cannot run on a node because the group is banned there.
fn banned_with_group(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let group = c.rscs[rsc]
        .parent
        .filter(|p| c.rscs[*p].kind == Kind::Group);
    let entry = group.and_then(|group| c.rscs[group].allowed.get(node));
    entry.is_some_and(|e| e.score <= -INFINITY)
}

/// Whether a primary avoids the only node of a dependent that must not run with it. This requires that the dependent
/// has exactly one possible node, and that the primary's stickiness and the constraint's influence allow it.
fn gives_way(c: &Cluster, ix: usize, score: i32) -> bool {
    let col = &c.colocations[ix];
    let sticky = c.rscs[col.primary].stickiness >= score.saturating_neg();
    !sticky && has_influence(c, ix, None) && allowed_on_one(c, col.dependent)
}

/// Whether exactly one node is available to a resource.
fn allowed_on_one(c: &Cluster, rsc: RscIx) -> bool {
    let open = c.rscs[rsc].allowed.entries();
    open.filter(|(_, e)| e.score >= 0).take(2).count() == 1
}

fn best_matching(
    c: &Cluster,
    source: RscIx,
    table: &NodeTable,
    name: &Option<String>,
    value: Option<&str>,
    same: NodeIx,
) -> i32 {
    if name.is_none() && !c.nodes[same].bundle {
        return match table.get(same) {
            Some(entry) if c.can_run(same) && !banned_with_group(c, source, same) => {
                entry.score.max(-INFINITY)
            }
            _ => -INFINITY,
        };
    }
    table
        .entries()
        .filter(|(node, _)| c.can_run(*node) && !banned_with_group(c, source, *node))
        .filter(|(node, _)| attribute(c, *node, name, source) == value)
        .map(|(_, e)| e.score)
        .max()
        .unwrap_or(-INFINITY)
}

/// Returns the combined preference of all resources colocated with an instance for its node.
pub(crate) fn colocated_score(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> i32 {
    let mut table = NodeTable::default();
    table.entry(node, c.nodes[node].score);
    let (this_with, with_this) = (this_with(c, rsc), with_this(c, rsc));
    for ix in this_with {
        let col = &c.colocations[ix];
        let (primary, factor) = (col.primary, col.score as f32 / INFINITY as f32);
        let select = Select {
            this_with: false,
            nonnegative: false,
            active: false,
        };
        add_colocated(c, primary, rsc, &mut table, Some(ix), factor, select);
    }
    for ix in with_this {
        let col = &c.colocations[ix];
        let (dependent, factor) = (col.dependent, col.score as f32 / INFINITY as f32);
        let select = Select {
            this_with: false,
            nonnegative: true,
            active: false,
        };
        add_colocated(c, dependent, rsc, &mut table, Some(ix), factor, select);
    }
    table.get(node).map_or(0, |e| e.score)
}
