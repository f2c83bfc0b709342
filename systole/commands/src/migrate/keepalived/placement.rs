//! Turns priorities, `nopreempt` and weights into scores.

use super::{
    services::{Service, Side},
    trackers::{Tracked, Tracker},
};
use crate::migrate::{
    elements::element,
    report::{Fate, Report},
};
use cib::Element;
use std::collections::BTreeMap;

/// The score for one point of priority. It outweighs the stickiness of 1 with which a service stays where priorities are equal.
const POINT: i64 = 100;
/// A stickiness that outweighs every priority with its weights, but not a request to move.
const UNMOVED: i64 = 200_000;
/// The location score for a node that can run its keepalived notify scripts for MASTER without waiting. It outweighs every score from a
/// priority. The node that runs the service always counts as ready, so this score never moves a service away.
const READY: i64 = 100_000;

/// When a service leaves a node that is fit for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Preemption {
    /// When another node has a higher priority.
    Always,
    /// When the preferred node has a higher priority. All others have `nopreempt`, so that no weight takes the addresses from it.
    ByPreferred,
    /// Only when a weight has changed. The preferred node has `nopreempt`, so that only the others could take the addresses.
    ByWeights,
    Never,
}

impl Preemption {
    pub(super) fn of(service: &Service<'_>) -> Self {
        let sides = &service.sides;
        let top = sides.iter().map(|side| side.priority).max();
        let mut preferred = sides.iter().filter(|side| Some(side.priority) == top);
        match (
            preferred.any(|it| it.preempts),
            sides.iter().filter(|it| it.preempts).count(),
        ) {
            (true, 1) if sides.len() > 1 => Self::ByPreferred,
            (true, _) => Self::Always,
            (false, 1..) => Self::ByWeights,
            (false, 0) => Self::Never,
        }
    }

    pub(super) fn stickiness(self, service: &Service<'_>) -> i64 {
        match self {
            Self::Always => 1,
            Self::ByPreferred => UNMOVED / parts(service),
            Self::ByWeights => service.sides.len() as i64,
            Self::Never => UNMOVED,
        }
    }
}

/// The number of resources whose stickiness adds up.
fn parts(service: &Service<'_>) -> i64 {
    let parts = service.sides.first().map(|side| side.parts.len());
    parts.unwrap_or_default().max(1) as i64
}

/// Returns the location constraints of the service with this id. `attributes` has the node attribute of each tracker.
pub(super) fn constraints(
    id: &str,
    service: &Service<'_>,
    attributes: &BTreeMap<&Tracker, String>,
) -> Vec<Element> {
    let (sides, preemption) = (&service.sides, Preemption::of(service));
    let score = |side: &Side<'_>| match preemption {
        Preemption::ByWeights => sides
            .iter()
            .filter(|it| it.priority <= side.priority)
            .count() as i64,
        // This makes up for the stickiness, so that the priorities alone decide whether the service returns.
        Preemption::ByPreferred if side.preempts => {
            side.priority * POINT + preemption.stickiness(service) * parts(service)
        }
        _ => side.priority * POINT,
    };
    // A negative score would bar a node, whereas keepalived lets no priority fall below 1.
    let lowest = sides
        .iter()
        .map(|side| score(side) + weights(side, -1) * POINT)
        .min();
    let lift = lowest
        .filter(|lowest| *lowest <= 0)
        .map_or(0, |lowest| POINT - lowest);
    let mut constraints = Vec::from_iter(sides.iter().map(|side| {
        let own = format!("{id}-on-{}", client::names::sanitized(side.node));
        let constraint = element(
            "rsc_location",
            &[("id", &own), ("rsc", id), ("node", side.node)],
        );
        constraint.with_attr("score", (score(side) + lift).to_string())
    }));
    let mut users: BTreeMap<&Tracked, Vec<&str>> = BTreeMap::new();
    for side in sides {
        for tracked in &side.tracked {
            users.entry(tracked).or_default().push(side.node);
        }
    }
    for (number, (tracked, nodes)) in (1..).zip(users) {
        let own = format!("{id}-tracks-{number}");
        let attribute = attributes.get(&tracked.tracker).map_or("", String::as_str);
        let only = (nodes.len() < sides.len()).then_some(nodes.as_slice());
        let rule = tracking(&own, attribute, tracked.weight, only);
        constraints.push(element("rsc_location", &[("id", &own), ("rsc", id)]).with_child(rule));
    }
    constraints
}

/// The rule for a tracker. A node that has not reported yet counts as failing, so that no address goes to a node that is still booting.
fn tracking(id: &str, attribute: &str, weight: i64, only: Option<&[&str]>) -> Element {
    let (score, operation) = match weight {
        0 => ("-INFINITY".to_owned(), "ne"),
        ..0 => ((weight * POINT).to_string(), "ne"),
        1.. => ((weight * POINT).to_string(), "eq"),
    };
    let rule = element("rule", &[("id", &format!("{id}-rule")), ("score", &score)]);
    let rule = rule.with_child(expression(
        &format!("{id}-result"),
        attribute,
        operation,
        "1",
    ));
    let Some(nodes) = only else {
        return rule;
    };
    let any = element(
        "rule",
        &[("id", &format!("{id}-nodes")), ("boolean-op", "or")],
    );
    let names = (1..).zip(nodes);
    let names = names.map(|(n, node)| expression(&format!("{id}-node-{n}"), "#uname", "eq", node));
    rule.with_child(names.fold(any, Element::with_child))
}

/// Returns whether a node that comes back must wait until its keepalived notify scripts are ready before it takes the service. That is needed if
/// the service runs on one node at a time and allows preemption, so that it could be taken from a healthy node.
pub(super) fn must_wait_for_notify_scripts(service: &Service<'_>) -> bool {
    !service.runs_everywhere && Preemption::of(service) != Preemption::Never
}

/// Builds a location constraint that makes the service `id` prefer the nodes on which all the node attributes in `attributes` are 1. Each
/// attribute says that a set of notify scripts is ready on the node. Returns `None` if `attributes` is empty.
pub(super) fn constraint_preferring_ready_nodes(
    id: &str,
    attributes: &[String],
) -> Option<Element> {
    let own = format!("{id}-where-ready");
    let (rule_id, score) = (format!("{own}-rule"), READY.to_string());
    let rule = element("rule", &[("id", &rule_id), ("score", &score)]);
    let all = (1..).zip(attributes);
    let all = all.map(|(n, name)| expression(&format!("{own}-{n}"), name, "eq", "1"));
    let constraint = element("rsc_location", &[("id", &own), ("rsc", id)]);
    (!attributes.is_empty()).then(|| constraint.with_child(all.fold(rule, Element::with_child)))
}

pub(super) fn expression(id: &str, attribute: &str, operation: &str, value: &str) -> Element {
    let expression = element("expression", &[("id", id), ("attribute", attribute)]);
    expression
        .with_attr("operation", operation)
        .with_attr("value", value)
}

/// The sum of the weights with this sign.
fn weights(side: &Side<'_>, sign: i64) -> i64 {
    let all = side.tracked.iter().map(|it| it.weight);
    all.filter(|weight| weight.signum() == sign).sum()
}

/// Says where the service with this id prefers to be, and when it moves. `names` has the service of each tracker.
pub(super) fn describe(
    id: &str,
    service: &Service<'_>,
    names: &BTreeMap<&Tracker, String>,
    report: &mut Report,
) {
    let (sides, preemption) = (&service.sides, Preemption::of(service));
    let list = Vec::from_iter(
        sides
            .iter()
            .map(|it| format!("{} on {}", it.priority, it.node)),
    );
    let effect = match preemption {
        Preemption::Always => "it returns to the highest",
        Preemption::ByPreferred => {
            "it returns to the highest, from which no other node takes it (nopreempt)"
        }
        _ => "it stays where it is when a node returns (nopreempt)",
    };
    report.taken(format!(
        "the priorities of {id}, {}: {effect}",
        list.join(", ")
    ));
    if preemption == Preemption::ByWeights
        && sides.iter().any(|it| weights(it, 1) != weights(it, -1))
    {
        report.changed(format!(
            "only some nodes have nopreempt for {id}: the priorities choose its first node, and then any weight moves it to a fitter one"
        ));
    } else if preemption == Preemption::Always && sides.iter().any(|it| !it.preempts) {
        report.changed(format!(
            "nopreempt for {id} is left out, because several nodes do not have it: a weight can now move it to any node"
        ));
    }
    for tracked in sides.iter().flat_map(|side| &side.tracked) {
        let name = names.get(&tracked.tracker).map_or("", String::as_str);
        let text = match tracked.weight {
            0 => format!("{id} does not run on a node where this fails"),
            weight @ ..0 => format!(
                "the priority for {id} is {} lower where this fails",
                -weight
            ),
            weight => format!("the priority for {id} is {weight} higher where this passes"),
        };
        report.about_once(&format!("the check {name}"), (Fate::Taken, &text));
    }
    if are_weights_in_vain(sides, preemption) {
        report.open(format!(
            "a failed check with a weight never moves {id}, and did not under keepalived: that needs weight 0, or preemption and a \
             weight above the difference of the priorities"
        ));
    }
}

/// Whether the preferred node keeps the service even if all its weighted checks fail, and those of the others pass.
fn are_weights_in_vain(sides: &[Side<'_>], preemption: Preemption) -> bool {
    let best = |side: &Side<'_>| side.priority + weights(side, 1);
    let Some(top) = sides.iter().max_by_key(|side| best(side)) else {
        return false;
    };
    let worst = top.priority + weights(top, -1);
    let mut others = sides.iter().filter(|side| side.node != top.node);
    let stays = match preemption {
        Preemption::Always => sides.len() > 1 && others.all(|side| best(side) <= worst),
        Preemption::ByWeights => false,
        Preemption::ByPreferred | Preemption::Never => true,
    };
    worst != best(top) && stays
}
