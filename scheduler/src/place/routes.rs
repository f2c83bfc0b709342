//! Keeps a service on the node to which a provider routes its addresses, if its routes have the meta attribute [`FOLLOWED`].
//!
//! The preference, and the ban of a route that has failed where the service has traffic, are added only when the resource itself is
//! placed. So no other resource sees them: a database chooses its primary, and a failing route moves no server.

use cib::{
    routes::{FOLLOWED, RECORD, Record},
    value,
};
use std::collections::BTreeMap;

use crate::{
    ledger::{ordering::order_tasks, scores::add_node_score},
    model::{Cluster, Kind, NodeIx, Ordering, Role, RscIx, Task, ar},
    place::{colocation, repeated_failures},
    value::score::INFINITY,
};

/// More than any usual stickiness or preference, and less than what `move-after-failures` gives the other nodes.
const SCORE: i32 = 10_000;

/// The name under which the preference is recorded.
pub(crate) const CAUSE: &str = "__route__";

/// Works out where the traffic of each service is.
pub(super) fn find(c: &mut Cluster) {
    let routes = c.rscs.indices().filter(|rsc| is_followed(c, *rsc));
    let routes = Vec::from_iter(routes.map(|route| (route, followers(c, route))));
    let mut homes = BTreeMap::<RscIx, Vec<NodeIx>>::new();
    for (route, followers) in &routes {
        for top in followers {
            homes.entry(*top).or_default().extend(home(c, *route));
        }
    }
    for (route, followers) in routes {
        let spared = match followers.iter().any(|top| c.rscs[*top].traits.promotable) {
            true => c.nodes.indices().collect(),
            false => followers
                .iter()
                .flat_map(|top| &homes[top])
                .copied()
                .collect(),
        };
        c.routes.insert(route, spared);
        for top in followers.into_iter().skip(1) {
            // A probe of the route may find out that the address leads elsewhere.
            if c.rscs[top].kind != Kind::Clone {
                let first = leader(c, top);
                order_tasks(c, route, Task::Monitor, first, Task::Start, ar::ORDERED);
            }
        }
    }
    for (top, nodes) in homes {
        // A server that has a part of its traffic stays.
        let current = c.current_node_of(top);
        let merit = |node: &NodeIx| {
            let count = nodes.iter().filter(|it| *it == node).count();
            (Some(*node) == current, count)
        };
        let usable = nodes.iter().copied().filter(|node| c.can_run(*node));
        if let Some(node) = usable.max_by_key(merit) {
            let first = leader(c, top);
            c.traffic.insert(first, node);
        }
    }
}

/// Whether the failures of a resource on a node are left to [`apply`].
pub(super) fn is_banned_later(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    c.routes.get(&rsc).is_some_and(|all| all.contains(&node))
}

/// Adds the scores of a primitive that is about to be placed.
pub(super) fn apply(c: &mut Cluster, rsc: RscIx) {
    for node in c.routes.get(&rsc).cloned().unwrap_or_default() {
        repeated_failures::ban_at_threshold(c, rsc, node);
    }
    // A negative score keeps the resource off a node, and must not be outweighed.
    let is_open = |node: &NodeIx| {
        c.rscs[rsc]
            .allowed
            .get(*node)
            .is_some_and(|it| it.score >= 0)
    };
    if let Some(node) = c.traffic.get(&rsc).copied().filter(is_open) {
        add_node_score(c, rsc, Some(node), SCORE, CAUSE);
    }
}

/// The node of a followed route that runs or is starting there, and is to stay there.
pub(crate) fn stays_on(c: &Cluster, rsc: RscIx) -> Option<NodeIx> {
    let r = &c.rscs[rsc];
    r.assigned.filter(|node| {
        c.routes.contains_key(&rsc)
            && r.running_on == [*node]
            && r.partial_target.is_none()
            && r.dangling_migrations.is_empty()
    })
}

/// Returns a weaker form of an ordering that would restart a route which stays on its node. Such a restart switches nothing, and the
/// server would have to wait for the route's monitor, which may be waiting for the provider.
pub(crate) fn without_restart(c: &Cluster, ordering: &Ordering) -> Option<Ordering> {
    let stays = |rsc: RscIx| stays_on(c, rsc).is_some();
    let is_recovered = |rsc: RscIx| stays(rsc) && c.rscs[rsc].has_failed();
    let implied = match (ordering.first.task, ordering.then.task) {
        // A route counts as failed until its next start has ended, so its stop would make the server wait for that start.
        (Task::Stop, Task::Stop) if ordering.first.rsc.is_some_and(is_recovered) => ordering.flags,
        (_, Task::Start) if ordering.then.rsc.is_some_and(stays) => ar::FIRST_IMPLIES_THEN,
        (Task::Stop, _) if ordering.first.rsc.is_some_and(stays) => ar::THEN_IMPLIES_FIRST,
        _ => return None,
    };
    Some(Ordering {
        flags: ordering.flags & !implied,
        ..ordering.clone()
    })
}

fn is_followed(c: &Cluster, rsc: RscIx) -> bool {
    let r = &c.rscs[rsc];
    r.kind == Kind::Primitive
        && r.meta.get(FOLLOWED).and_then(|it| value::boolean(it)) == Some(true)
        && !r.is_removed()
        && c.clone_of(rsc).is_none()
}

/// The node on which a route works, or else the one in its record.
fn home(c: &Cluster, route: RscIx) -> Option<NodeIx> {
    let r = &c.rscs[route];
    if let ([node], false) = (&r.running_on[..], r.has_failed()) {
        return Some(*node);
    }
    let record = Record::read(c.options.raw.get(&format!("{}{RECORD}", r.id))?);
    c.node_names.get(record.home()?).copied()
}

/// The outermost resource of a route, then those whose node decides its own. A promotable clone follows only in a tie.
fn followers(c: &Cluster, route: RscIx) -> Vec<RscIx> {
    let (mut all, mut next) = (vec![c.top_parent(route, true)], 0);
    while let Some(&top) = all.get(next) {
        next += 1;
        if c.rscs[top].kind == Kind::Clone {
            continue;
        }
        for ix in colocation::this_with(c, leader(c, top)) {
            let bond = &c.colocations[ix];
            let other = c.top_parent(bond.primary, true);
            let has_one_node = match c.rscs[other].kind {
                Kind::Primitive | Kind::Group => true,
                Kind::Clone => bond.primary_role == Role::Promoted,
                Kind::Bundle => false,
            };
            let follows = bond.score >= INFINITY && colocation::has_influence(c, ix, None);
            if has_one_node && follows && !all.contains(&other) {
                all.push(other);
            }
        }
    }
    all
}

/// The first member of a group chooses the node for all.
fn leader(c: &Cluster, top: RscIx) -> RscIx {
    let r = &c.rscs[top];
    let first = r.children.first().filter(|_| r.kind == Kind::Group);
    first.copied().unwrap_or(top)
}
