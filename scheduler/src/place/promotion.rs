//! Chooses which instances of a promotable clone are promoted.

use cib::{options::resource, value};

use crate::{
    ledger::reasons,
    model::{
        Cluster, Kind, NodeIx, Role, RscIx,
        causes::Cause,
        trace::{Fact, TraceLine},
    },
    place::{
        assign,
        colocation::{self, Select},
        instances, pauses, readiness, repeated_failures,
    },
    value::{
        names::base_name,
        options::NoQuorum,
        score::{self, INFINITY},
    },
};

/// Adds positive promotion scores to the instances' scores for their nodes.
pub(crate) fn add_scores(c: &mut Cluster, clone: RscIx) {
    if c.rscs[clone].placing.promotion_added {
        return;
    }
    c.rscs[clone].placing.promotion_added = true;
    for instance in c.rscs[clone].children.clone() {
        let nodes: Vec<NodeIx> = c.rscs[instance].allowed.nodes().collect();
        for node in nodes {
            if !c.can_run(node) {
                continue;
            }
            let Some(score) = promotion_score(c, instance, node) else {
                continue;
            };
            if let Some(entry) = c.rscs[instance].allowed.get_mut(node).filter(|_| score > 0) {
                entry.score = score::add(score, entry.score);
                reasons::added_for(c, instance, node, score, Cause::Promotion);
            }
            if score > c.rscs[instance].promotion_priority {
                c.rscs[instance].promotion_priority = score;
            }
        }
    }
}

/// Whether an instance may stay on its node, has a promotion score there, and no location keeps it from the promoted role.
pub(super) fn is_candidate(c: &Cluster, clone: RscIx, instance: RscIx, node: NodeIx) -> bool {
    let locations = [clone, instance].map(|it| &c.rscs[it].locations);
    let locations = locations.into_iter().flatten().map(|ix| &c.locations[*ix]);
    let of_role = locations.filter(|it| it.role == Role::Promoted);
    let scores = of_role.flat_map(|it| &it.nodes).filter(|it| it.0 == node);
    let total = |own| scores.fold(own, |sum, it| score::add(sum, it.1));
    let is_wanted = matches!(c.rscs[instance].next_role, Role::Unknown | Role::Promoted);
    is_wanted
        && c.can_run(node)
        && promotion_score(c, instance, node).is_some_and(|own| total(own) > 0)
}

/// Whether a node has a positive promotion score for any instance of this primitive.
pub(super) fn has_score(c: &Cluster, primitive: RscIx, node: NodeIx) -> bool {
    lookup(c, node, base_name(&c.rscs[primitive].id)).is_some_and(|score| score > 0)
}

/// Returns the promotion score that an agent set for an instance on a node, if it applies.
fn promotion_score(c: &Cluster, rsc: RscIx, node: NodeIx) -> Option<i32> {
    if c.rscs[rsc].kind == Kind::Group {
        let mut sum = None;
        for member in &c.rscs[rsc].children {
            if let Some(score) = promotion_score(c, *member, node) {
                sum = Some(score::add(sum.unwrap_or(0), score));
            }
        }
        return sum;
    }
    if !applies(c, rsc, node) {
        return None;
    }
    let name = c.rscs[rsc]
        .history_id
        .clone()
        .unwrap_or_else(|| c.rscs[rsc].id.clone());
    let node = attribute_node(c, rsc, node)?;
    lookup(c, node, &name).or_else(|| {
        let stripped = base_name(&name);
        (stripped != name || stripped != c.rscs[rsc].id)
            .then(|| lookup(c, node, stripped))
            .flatten()
    })
}

/// Returns the node whose attributes count for a resource: for a resource in a container the host, if so configured.
fn attribute_node(c: &Cluster, rsc: RscIx, node: NodeIx) -> Option<NodeIx> {
    let r = &c.rscs[rsc];
    let of_host = r
        .meta
        .get("container-attribute-target")
        .is_some_and(|t| t == "host");
    let container = c.nodes[node]
        .connection
        .and_then(|connection| c.rscs[connection].container);
    match container.filter(|_| of_host) {
        None => Some(node),
        Some(container) if r.placing.unassigned => c.rscs[container].running_on.first().copied(),
        Some(container) => c.rscs[container].assigned,
    }
}

fn lookup(c: &Cluster, node: NodeIx, rsc: &str) -> Option<i32> {
    c.nodes[node]
        .attrs
        .get(&format!("master-{rsc}"))
        .and_then(|v| value::score(v))
}

/// Whether a promotion score stored on a node applies to this instance.
fn applies(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let allowed = c.rscs[rsc].allowed.get(node);
    allowed.is_some_and(|e| e.score >= 0) && score_is_its_own(c, rsc, node)
}

fn score_is_its_own(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let r = &c.rscs[rsc];
    if !r.traits.unique
        && let Some(clone) = c.clone_of(rsc)
    {
        let base = base_name(&r.id);
        let mut active = None;
        let mut probed = false;
        for at in 0..c.rscs[clone].children.len() {
            let Some(part) = part_named(c, c.rscs[clone].children[at], base) else {
                continue;
            };
            if active.is_none() && c.rscs[part].running_on.contains(&node) {
                active = Some(part);
            }
            probed |= c.rscs[part].known_on.contains(node);
        }
        if active == Some(rsc) || active.is_none() && probed {
            return true;
        }
    }
    // Before anything is known about the resource, permanent scores apply to all instances.
    r.running_on.is_empty() && r.known_on.is_empty()
        || r.known_on.contains(node)
        || r.running_on.contains(&node)
}

/// Returns the part of an instance that has this name: the instance itself, or a member of a group.
fn part_named(c: &Cluster, instance: RscIx, base: &str) -> Option<RscIx> {
    if c.rscs[instance].kind == Kind::Primitive {
        return (base_name(&c.rscs[instance].id) == base).then_some(instance);
    }
    let members = &c.rscs[instance].children;
    let named = |m: &&RscIx| base_name(&c.rscs[**m].id) == base;
    members.iter().find(named).copied()
}

/// Assigns the next role to every instance.
pub(crate) fn set_roles(c: &mut Cluster, clone: RscIx) {
    let children = c.rscs[clone].children.clone();
    for child in &children {
        reset_promoted_counts(c, *child);
    }
    let is_blind = repeated_failures::is_blind(c, clone);
    for instance in children {
        if c.state(instance, true) == Role::Started {
            set_current_unpromoted(c, instance);
        }
        let chosen = colocation::location(c, instance);
        let Some(node) = chosen else {
            c.rscs[instance].sort_index = -INFINITY;
            continue;
        };
        let next = c.state(instance, false);
        let mut lacks_score = false;
        match next {
            Role::Started | Role::Unknown => {
                let score = promotion_score(c, instance, node);
                lacks_score = score.is_none();
                let priority = score.unwrap_or(-1);
                c.rscs[instance].promotion_priority = priority;
                reasons::priority(c, instance, priority, Cause::Promotion);
            }
            Role::Unpromoted | Role::Stopped => {
                c.rscs[instance].promotion_priority = -INFINITY;
                reasons::priority(
                    c,
                    instance,
                    -INFINITY,
                    Cause::Named(resource::TARGET_ROLE.name.into()),
                );
            }
            Role::Promoted => {}
        }
        promoted_locations(c, instance, instance, node);
        promoted_locations(c, clone, instance, node);
        for ix in colocation::this_with(c, instance) {
            let primary = c.colocations[ix].primary;
            let was = c.rscs[instance].promotion_priority;
            colocation::apply(c, instance, primary, ix, true);
            reasons::priority_moved(c, instance, was, Cause::With(ix));
        }
        // No constraint may outweigh the missing score, because a blind agent would have the others copy data that may be old.
        if is_blind && lacks_score && c.state(instance, true) != Role::Promoted {
            let priority = &mut c.rscs[instance].promotion_priority;
            *priority = (*priority).min(-1);
        }
        c.rscs[instance].sort_index = c.rscs[instance].promotion_priority;
        if colocation::location(c, instance).is_none() {
            // The resource that it must be colocated with has no node for it.
            c.rscs[instance].sort_index = -INFINITY;
        } else if next == Role::Promoted {
            c.rscs[instance].sort_index = INFINITY;
        }
    }
    let mut order = sort(c, clone);
    c.rscs[clone].children = order.clone();
    // An instance that has a pause comes last, whatever its score.
    order.sort_by_key(|instance| pauses::of_promotion(c, *instance).is_some());
    choose(c, clone, &order);
    // The instances get their roles from the clone, and their priority, too.
    for instance in order {
        c.rscs[instance].priority = c.rscs[clone].priority;
    }
}

fn reset_promoted_counts(c: &mut Cluster, instance: RscIx) {
    let Some(clone) = c.rscs[instance].parent else {
        return;
    };
    for (_, entry) in c.rscs[clone].allowed.entries_mut() {
        entry.count = 0;
    }
}

fn promoted_locations(c: &mut Cluster, holder: RscIx, instance: RscIx, node: NodeIx) {
    for ix in c.rscs[holder].locations.clone() {
        let location = &c.locations[ix];
        if location.role != Role::Promoted {
            continue;
        }
        let found = location
            .nodes
            .iter()
            .find(|(n, _)| *n == node)
            .map(|(_, s)| *s);
        if let Some(score) = found {
            let r = &mut c.rscs[instance];
            let was = r.promotion_priority;
            r.promotion_priority = score::add(was, score);
            reasons::priority_moved(c, instance, was, Cause::Location(ix));
        }
    }
}

/// Returns the instances in the order in which they are promoted.
fn sort(c: &mut Cluster, clone: RscIx) -> Vec<RscIx> {
    let children = c.rscs[clone].children.clone();
    c.rscs[clone].placing.choosing_roles = true;
    for child in &children {
        // The clone's node table is reused to add up the promotion scores of its instances.
        let node = colocation::location(c, *child);
        if let Some(node) = node {
            let score = c.rscs[*child].sort_index;
            if score < 0 {
                continue;
            }
            if let Some(entry) = c.rscs[clone].allowed.get_mut(node) {
                entry.score = score::add(score, entry.score);
                reasons::added_for(c, clone, node, score, Cause::Promotion);
            }
        }
    }
    // The resources that the clone depends on already counted for the priorities of the instances.
    for ix in colocation::with_this(c, clone) {
        let col = &c.colocations[ix];
        if col.primary_role != Role::Promoted || !colocation::has_influence(c, ix, None) {
            continue;
        }
        let (dependent, factor) = (col.dependent, col.score as f32 / INFINITY as f32);
        let select = Select {
            this_with: false,
            nonnegative: true,
            active: true,
        };
        add_wishes(c, clone, dependent, ix, factor, select);
    }
    require_tickets(c, clone);
    for child in &children {
        let r = &c.rscs[*child];
        if !r.managed && c.state(*child, false) == Role::Promoted {
            c.rscs[*child].sort_index = INFINITY;
            continue;
        }
        let place = colocation::location(c, *child).filter(|_| r.sort_index >= 0);
        if let Some(score) = place
            .and_then(|node| c.rscs[clone].allowed.get(node))
            .map(|e| e.score)
        {
            c.rscs[*child].sort_index = score;
        }
    }
    let mut order = children;
    for at in 1..order.len() {
        let mut pos = at;
        while pos > 0 && before(c, order[pos], order[pos - 1]) {
            order.swap(pos - 1, pos);
            pos -= 1;
        }
    }
    order
}

/// Adds another resource's preferences to a clone's scores.
fn add_wishes(c: &mut Cluster, clone: RscIx, other: RscIx, ix: usize, factor: f32, select: Select) {
    let mut table = c.rscs[clone].allowed.clone();
    c.rscs[clone].placing.updating_nodes = true;
    colocation::add_colocated(c, other, clone, &mut table, Some(ix), factor, select);
    c.rscs[clone].placing.updating_nodes = false;
    let before = reasons::snapshot(c, clone);
    c.rscs[clone].allowed = table;
    reasons::changed(c, clone, before, &Cause::Wish(ix));
}

fn require_tickets(c: &mut Cluster, clone: RscIx) {
    for ix in c.rscs[clone].tickets.clone() {
        let u = &c.ticket_uses[ix];
        let held = c
            .tickets
            .get(&u.ticket)
            .is_some_and(|t| t.granted && !t.standby);
        if u.role == Role::Promoted && !held {
            let before = reasons::snapshot(c, clone);
            for node in c.nodes.indices() {
                c.rscs[clone].allowed.entry(node, 0).score = -INFINITY;
            }
            reasons::changed(c, clone, before, &Cause::Named("__loss_of_ticket__".into()));
        }
    }
}

fn before(c: &mut Cluster, a: RscIx, b: RscIx) -> bool {
    let (x, y) = (c.rscs[a].sort_index, c.rscs[b].sort_index);
    if x != y {
        return x > y;
    }
    let (x, y) = (c.state(a, true), c.state(b, true));
    if x != y {
        return x > y;
    }
    let home = c.rscs[a].parent.and_then(|clone| c.traffic.get(&clone));
    let [x, y] =
        [a, b].map(|it| home.is_some_and(|home| colocation::location(c, it) == Some(*home)));
    if x != y {
        return x;
    }
    let [x, y] = [a, b].map(|it| readiness::delays_promotion(c, it));
    if x != y {
        return y;
    }
    instances::compare(c, a, b).is_lt()
}

fn choose(c: &mut Cluster, clone: RscIx, order: &[RscIx]) {
    let max = c.rscs[clone].clone.promoted_max;
    let frozen = !c.quorate && c.options.no_quorum == NoQuorum::Freeze;
    let mut promoted = 0;
    for instance in order.iter().copied() {
        show(c, instance);
        let wanted = c.rscs[instance].sort_index >= 0 && (promoted < max || !c.rscs[clone].managed);
        let chosen = promotable_on(c, clone, instance).filter(|_| wanted);
        let held_back = frozen && c.state(instance, true) < Role::Promoted
            || pauses::of_promotion(c, instance).is_some_and(|pause| pause.is_strict);
        match chosen.filter(|_| !held_back) {
            Some(node) => {
                if let Some(entry) = c.rscs[clone].allowed.get_mut(node) {
                    entry.count += 1;
                }
                set_next_role(c, instance, Role::Promoted);
                promoted += 1;
            }
            None => set_next_role(c, instance, Role::Unpromoted),
        }
    }
    c.rscs[clone].clone.promoted_placed = promoted;
}

fn show(c: &mut Cluster, instance: RscIx) {
    let place = colocation::location(c, instance);
    if let Some(trace) = &mut c.trace {
        let line = TraceLine(Fact::Promotion {
            instance: c.rscs[instance].id.clone(),
            node: place.map(|node| c.nodes[node].name.clone()),
            score: c.rscs[instance].sort_index,
        });
        trace.push(line);
    }
}

/// Sets the role of an instance and of what it contains, unless that was decided before.
fn set_next_role(c: &mut Cluster, rsc: RscIx, role: Role) {
    // An instance that is started but not promoted is unpromoted, and so is a promoted member of a group that is not
    // promoted.
    let open = match c.rscs[rsc].next_role {
        Role::Unknown => true,
        Role::Started | Role::Promoted => role == Role::Unpromoted,
        _ => false,
    };
    if open {
        let r = &mut c.rscs[rsc];
        let nowhere = r.kind == Kind::Primitive && r.assigned.is_none();
        r.next_role = if nowhere { Role::Stopped } else { role };
    }
    for child in c.rscs[rsc].children.clone() {
        set_next_role(c, child, role);
    }
}

fn set_current_unpromoted(c: &mut Cluster, rsc: RscIx) {
    if c.rscs[rsc].role == Role::Started {
        c.rscs[rsc].role = Role::Unpromoted;
    }
    for child in c.rscs[rsc].children.clone() {
        set_current_unpromoted(c, child);
    }
}

/// Returns the node on which an instance can be promoted, if any.
fn promotable_on(c: &Cluster, clone: RscIx, rsc: RscIx) -> Option<NodeIx> {
    // In a cloned group, every member must be promotable.
    let members = &c.rscs[rsc].children;
    if !members
        .iter()
        .all(|m| promotable_on(c, clone, *m).is_some())
    {
        return None;
    }
    let node = colocation::location(c, rsc)?;
    let r = &c.rscs[rsc];
    if !r.managed {
        if c.state(rsc, true) != Role::Promoted {
            return None;
        }
    } else if r.promotion_priority < 0 || !c.can_run(node) || !assign::guest_usable(c, node) {
        return None;
    }
    let entry = c.rscs[clone].allowed.get(node)?;
    (entry.count < c.rscs[clone].clone.promoted_node_max || !r.managed).then_some(node)
}
