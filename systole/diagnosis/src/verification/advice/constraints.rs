//! Advice on constraints that are probably mistakes.

use super::{Advice, choice, slip};
use cib::{Element, suggest, value};
use std::collections::{BTreeMap, BTreeSet};

/// Finds forgotten bans, nodes that do not exist, colocations without an ordering, and circular orderings.
pub(super) fn find(configuration: &Element, found: &mut Vec<Advice>) {
    let Some(constraints) = configuration.child("constraints") else {
        return;
    };
    names(configuration, found);
    let locations = constraints.children_named("rsc_location");
    found.extend(locations.filter_map(by_hand));
    let outermost = outermost(configuration);
    let orderings = orderings(constraints, &outermost);
    for colocation in constraints.children_named("rsc_colocation") {
        found.extend(unordered(colocation, &orderings, &outermost));
    }
    rings(constraints, found);
}

/// Finds names of missing nodes that resemble the name of an existing one.
pub(super) fn names(configuration: &Element, found: &mut Vec<Advice>) {
    let nodes = configuration.child("nodes").into_iter();
    let listed = nodes.flat_map(|n| n.children_named("node"));
    let listed: Vec<&str> = listed.filter_map(|n| n.attr("uname")).collect();
    let constraints = configuration.child("constraints").into_iter();
    let locations = constraints.flat_map(|c| c.children_named("rsc_location"));
    let misnamed = locations.filter_map(|location| {
        let node = location
            .attr("node")
            .filter(|node| !listed.contains(node))?;
        // Guests and remote nodes are resources and may not be listed as nodes.
        let expected = suggest(node, listed.iter().copied())?;
        let text = format!("there is no node '{node}': the constraint has no effect");
        Some(slip(location, text, expected))
    });
    found.extend(misnamed);
}

fn by_hand(location: &Element) -> Option<Advice> {
    let (resource, node) = (forgotten(location)?, location.attr("node")?);
    let text = format!("{resource} cannot run on {node} since it was moved or banned");
    let expected = format!("'crm_resource --clear --resource {resource}' removes the ban");
    Some(choice(location, text, expected))
}

/// Returns the resource of a ban that `crm_resource --ban` or `--move` has created without an expiry.
fn forgotten(location: &Element) -> Option<&str> {
    let by_hand = location.id()?.starts_with("cli-ban-");
    let forbids = location.attr("score") == Some("-INFINITY");
    location.attr("rsc").filter(|_| by_hand && forbids)
}

/// Returns the outermost resource around each resource.
fn outermost(configuration: &Element) -> BTreeMap<&str, &str> {
    let resources = configuration.child("resources").into_iter();
    let pairs = resources.flat_map(Element::children).flat_map(|top| {
        let inner = std::iter::once(top).chain(top.descendants());
        let inner = inner.filter_map(Element::id);
        inner.map(|id| (id, top.id().unwrap_or_default()))
    });
    pairs.collect()
}

/// For each outermost resource, the numbers of the orderings that name it or a part of it.
type Orderings<'a> = BTreeMap<&'a str, BTreeSet<usize>>;

fn orderings<'a>(constraints: &Element, outermost: &BTreeMap<&str, &'a str>) -> Orderings<'a> {
    let mut orderings = Orderings::new();
    for (number, order) in constraints.children_named("rsc_order").enumerate() {
        let members = order.descendants().filter_map(Element::id);
        let ends = ["first", "then"].into_iter().filter_map(|n| order.attr(n));
        for top in members.chain(ends).filter_map(|id| outermost.get(id)) {
            orderings.entry(*top).or_default().insert(number);
        }
    }
    orderings
}

/// Reports a mandatory colocation without an ordering: the dependent resource usually also needs the other one to be
/// started first.
fn unordered(
    colocation: &Element,
    orderings: &Orderings<'_>,
    outermost: &BTreeMap<&str, &str>,
) -> Option<Advice> {
    let (rsc, with) = (colocation.attr("rsc")?, colocation.attr("with-rsc")?);
    let is_must = value::score(colocation.attr("score")?) == Some(value::INFINITY);
    let (a, b) = (outermost.get(rsc)?, outermost.get(with)?);
    let both = orderings.get(a).zip(orderings.get(b));
    let is_ordered = both.is_some_and(|(of_a, of_b)| !of_a.is_disjoint(of_b));
    let text = format!("{rsc} runs on the same node as {with}, but may start before it");
    let expected =
        format!("if it needs {with}, add <rsc_order first=\"{with}\" then=\"{rsc}\" …/>");
    (is_must && a != b && !is_ordered).then(|| choice(colocation, text, expected))
}

/// A resource and an action.
type Step<'a> = (&'a str, &'a str);

/// Finds circular orderings, whose resources never start.
fn rings(constraints: &Element, found: &mut Vec<Advice>) {
    let mut after: BTreeMap<Step<'_>, Vec<(Step<'_>, &str)>> = BTreeMap::new();
    for order in constraints.children_named("rsc_order") {
        let is_must = order.attr("kind").is_none_or(|kind| kind == "Mandatory");
        let (Some(first), Some(then), true) = (order.attr("first"), order.attr("then"), is_must)
        else {
            continue;
        };
        let action = order.attr("first-action").unwrap_or("start");
        let first = (first, action);
        let then = (then, order.attr("then-action").unwrap_or(action));
        if let Some(other) = way(&after, then, first) {
            let text = format!("it forms a loop with '{other}': each waits for the other");
            found.push(slip(order, text, "remove one of them".to_owned()));
        }
        after
            .entry(first)
            .or_default()
            .push((then, order.id().unwrap_or_default()));
    }
}

/// Returns the last ordering on a path from one step to another.
fn way<'a>(
    after: &BTreeMap<Step<'a>, Vec<(Step<'a>, &'a str)>>,
    from: Step<'a>,
    to: Step<'a>,
) -> Option<&'a str> {
    let mut seen = BTreeSet::new();
    let mut open = vec![(from, None)];
    while let Some((step, by)) = open.pop() {
        if step == to && by.is_some() {
            return by;
        }
        if !seen.insert(step) {
            continue;
        }
        // A resource is started before it is promoted.
        if step.1 == "start" {
            open.push(((step.0, "promote"), by));
        }
        let next = after.get(&step).into_iter().flatten();
        open.extend(next.map(|(next, id)| (*next, Some(*id))));
    }
    None
}
