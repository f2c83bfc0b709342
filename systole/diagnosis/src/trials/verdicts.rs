//! Says which findings of the trials matter now, and puts them into words. It touches nothing.
//!
//! A finding matters only while its resource serves, and only on a node to which the scheduler would let that resource go.

use super::{Kind, Obstacle, Trials, comparison};
use crate::{
    moves,
    settled_state::{self, Limit},
    view::in_service,
};
use cib::Element;
use scheduler::{
    base_name,
    view::{self, Resource, ResourceIndex, Role, View},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How much a finding weighs, the heaviest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Weight {
    /// The resource would not start on the node, so no forecast counts on that node.
    Unfit,
    /// The resource might not start, or would not serve as it does now.
    Problem,
    /// The node is not like the others, which may be intended.
    Note,
}

/// A finding about one resource on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The name by which a constraint refers to the primitive.
    pub resource: String,
    /// The node.
    pub node: String,
    /// How much it weighs.
    pub weight: Weight,
    /// The cause, as a part of a sentence.
    pub cause: String,
    /// The whole sentence.
    pub what: String,
    /// The next step.
    pub next: String,
    /// A comparison of the nodes' inventories finds this too.
    pub is_in_inventory: bool,
}

/// A primitive that serves.
struct Served<'v> {
    at: ResourceIndex,
    /// Where it runs in any state.
    nodes: BTreeSet<&'v str>,
    /// The node of its primary, or else one on which it serves.
    active: &'v str,
    /// Where it has a failure, which the status tells in its own words.
    failed: BTreeSet<&'v str>,
}

/// Whether a resource is one of those that the nodes try. `systole fence check` tries the fence devices.
pub(super) fn is_tried(resource: &Resource) -> bool {
    resource.kind == view::Kind::Primitive
        && !in_service::is_device(resource)
        && !in_service::is_left_alone(resource)
        && !resource.removed
        && !resource.internal
}

pub(super) fn of(trials: &Trials, cib: &Element, view: &View, now_s: i64) -> Vec<Verdict> {
    let (served, mut found) = (served(view), Vec::new());
    let online = view.nodes.iter().filter(|it| it.online);
    for (node, trial) in online.filter_map(|it| trials.0.get_key_value(&it.name)) {
        let mut own = Vec::new();
        for obstacle in &trial.obstacles {
            let Some(resource) = served.get(&*obstacle.resource) else {
                continue;
            };
            own.extend(of_obstacle(obstacle, node, resource, view).map(|it| (resource, it)));
        }
        for (id, resource) in served.iter().filter(|(_, it)| it.active != node) {
            let is_known =
                |(_, it): &(_, Verdict)| it.resource == *id && it.weight == Weight::Unfit;
            let Some(active) = trials.0.get(resource.active) else {
                continue;
            };
            let differences = comparison::of(id, (resource.active, active), trial);
            // What has already been found usually explains the differences.
            if !differences.is_empty() && !own.iter().any(is_known) {
                own.extend(differences.into_iter().map(|it| {
                    let mut verdict = on_spare(resource, node, view, it.weight, &it.what, &it.next);
                    verdict.is_in_inventory = it.is_of_things;
                    (resource, verdict)
                }));
            }
        }
        own.retain(|(resource, _)| !resource.failed.contains(&**node));
        let absent = own.iter().map(|it| it.0);
        let absent = Vec::from_iter(absent.filter(|it| !it.nodes.contains(&**node)));
        let could_come = could_come(&absent, node, cib, view, now_s);
        own.retain(|(it, _)| it.nodes.contains(&**node) || could_come.contains(&it.at));
        found.extend(own.into_iter().map(|it| it.1));
    }
    found.sort_by_key(|it| it.weight);
    found.dedup();
    found
}

fn served(view: &View) -> BTreeMap<&str, Served<'_>> {
    let mut all = BTreeMap::<&str, Served>::new();
    let tried = || view.resources.indexed().filter(|(_, it)| is_tried(it));
    for (at, part) in tried() {
        for node in in_service::serves_on(view, part) {
            let served = all.entry(base_name(&part.id)).or_insert_with(|| Served {
                at,
                nodes: BTreeSet::new(),
                active: &node.name,
                failed: BTreeSet::new(),
            });
            if part.role == Role::Promoted {
                served.active = &node.name;
            }
        }
    }
    for (_, part) in tried() {
        if let Some(served) = all.get_mut(base_name(&part.id)) {
            let nodes = part.running_on.iter().chain(&part.pending_on);
            served.nodes.extend(nodes.map(|at| &*view.nodes[*at].name));
        }
    }
    for failure in view.failures.iter().filter(|it| it.task != "monitor") {
        if let Some(served) = all.get_mut(base_name(&view.resources[failure.resource].id)) {
            served.failed.insert(&view.nodes[failure.node].name);
        }
    }
    all
}

fn of_obstacle(obstacle: &Obstacle, node: &str, served: &Served, view: &View) -> Option<Verdict> {
    let Obstacle {
        kind, what, next, ..
    } = obstacle;
    let weight = match kind {
        Kind::Absence | Kind::FailingStart => Weight::Unfit,
        Kind::Risk | Kind::UnrunnableCheck | Kind::Login(_) => Weight::Problem,
        Kind::ReplacedProgram => Weight::Note,
    };
    let mut verdict = on_spare(served, node, view, weight, what, next);
    let (service, runs_here) = (service(served, view), served.nodes.contains(node));
    verdict.is_in_inventory = matches!(kind, Kind::Absence | Kind::UnrunnableCheck);
    match kind {
        Kind::Login(other) if runs_here && served.nodes.contains(&**other) => {
            verdict.what = format!(
                "The copy of {service} on {node} cannot log in to the one on {other}, so it could not follow that copy after a failover: {what}."
            );
            verdict.next.clone_from(next);
        }
        Kind::UnrunnableCheck => {
            verdict.what = format!(
                "The check {} CANNOT RUN on {node}, so its result there means nothing: {what}.",
                obstacle.resource
            );
        }
        Kind::ReplacedProgram if runs_here => {
            verdict.what = format!(
                "{service} still runs the old {what} on {node}, although that program has been replaced."
            );
            verdict.next = format!("to restart it safely: systole service restart {service}");
        }
        Kind::Login(_) | Kind::ReplacedProgram => return None,
        _ => {}
    }
    Some(verdict)
}

/// A resource that runs on the node is not unfit for it, whatever its next start would do.
fn on_spare(
    served: &Served,
    node: &str,
    view: &View,
    weight: Weight,
    cause: &str,
    next: &str,
) -> Verdict {
    let (service, runs_here) = (service(served, view), served.nodes.contains(node));
    let effect = match (weight, runs_here) {
        (Weight::Unfit, false) => format!("{node} could NOT take over {service}"),
        (Weight::Unfit, true) => {
            format!("{service} runs on {node}, but could NOT start there again")
        }
        (Weight::Problem, true) => format!("{service} runs on {node}, but may fail there"),
        (Weight::Problem, false) => format!("{service} may fail after a failover to {node}"),
        (Weight::Note, _) => format!("{service} may behave differently after a failover to {node}"),
    };
    Verdict {
        resource: moves::constrained_id(view, served.at),
        node: node.to_owned(),
        weight: weight.max(if runs_here { Weight::Problem } else { weight }),
        cause: cause.to_owned(),
        what: format!("{effect}: {cause}."),
        next: format!("on {node}: {next}"),
        is_in_inventory: false,
    }
}

fn service<'v>(served: &Served, view: &'v View) -> &'v str {
    &view.resources[view.top_of(served.at)].id
}

/// Returns those of the primitives that would run on a node if they had to leave their own, and preferred that one.
fn could_come(
    primitives: &[&Served],
    node: &str,
    cib: &Element,
    view: &View,
    now_s: i64,
) -> BTreeSet<ResourceIndex> {
    if primitives.is_empty() {
        return BTreeSet::new();
    }
    let scores = primitives.iter().flat_map(|served| {
        let bans = served.nodes.iter().map(|it| (*it, "-INFINITY"));
        let scores = bans.chain([(node, "INFINITY")]);
        scores.map(|(node, score)| (service(served, view), node, score))
    });
    let mut cib = cib.clone();
    let constraints = cib.child_or_insert("configuration");
    let constraints = constraints.child_or_insert("constraints");
    for (number, (service, node, score)) in BTreeSet::from_iter(scores).into_iter().enumerate() {
        let location =
            Element::new("rsc_location").with_attr("id", format!("systole-trial-{number}"));
        let location = location.with_attr("rsc", service).with_attr("node", node);
        constraints.push(location.with_attr("score", score));
    }
    let end = settled_state::of(&cib, &|_| true, Limit::new(now_s));
    let there = end.as_ref().map(served);
    let would_run = |it: &&&Served| {
        let id = base_name(&view.resources[it.at].id);
        // Without an answer in time, the finding is told.
        there
            .as_ref()
            .is_none_or(|all| all.get(id).is_some_and(|it| it.nodes.contains(node)))
    };
    primitives
        .iter()
        .filter(would_run)
        .map(|it| it.at)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::{super::Trial, *};

    /// `web` runs on alpha beside `disk`, which must not run on gamma. Every node reports an obstacle of this kind for `web`.
    fn verdicts(kind: &Kind) -> Vec<(String, Weight)> {
        let nodes = ["alpha", "beta", "gamma"];
        let each = |text: &str| String::from_iter(nodes.map(|it| text.replace("NAME", it)));
        let cib = format!(
            r#"<cib have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
            <nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config><nodes>{}</nodes><resources>
            <primitive id="web" class="systemd" type="web"/><primitive id="disk" class="ocf" provider="a" type="b"/></resources><constraints>
            <rsc_location id="home" rsc="disk" node="alpha" score="50"/><rsc_location id="ban" rsc="disk" node="gamma" score="-INFINITY"/>
            <rsc_colocation id="with" rsc="web" with-rsc="disk" score="INFINITY"/></constraints></configuration><status>{}</status></cib>"#,
            each(r#"<node id="NAME" uname="NAME"/>"#),
            each(
                r#"<node_state id="NAME" uname="NAME" in_ccm="true" crmd="online" join="member" expected="member"/>"#
            ),
        );
        let cib = settled_state::settled_document(&Element::parse(&cib).unwrap(), 0).unwrap();
        let trial = Trial {
            obstacles: vec![Obstacle {
                resource: "web".to_owned(),
                kind: kind.clone(),
                what: "X".to_owned(),
                next: String::new(),
            }],
            ..Trial::default()
        };
        let trials = Trials(nodes.map(|it| (it.to_owned(), trial.clone())).into());
        let all = trials.verdicts(&cib, &View::of(&cib, 0), 0);
        Vec::from_iter(all.into_iter().map(|it| (it.what, it.weight)))
    }

    #[test]
    fn only_a_node_to_which_a_resource_could_go_is_unfit_for_it() {
        assert_eq!(
            verdicts(&Kind::Absence),
            [
                ("beta could NOT take over web: X.".to_owned(), Weight::Unfit),
                (
                    "web runs on alpha, but could NOT start there again: X.".to_owned(),
                    Weight::Problem
                ),
            ]
        );
    }

    #[test]
    fn what_was_found_about_a_running_server_lapses_when_that_server_stops() {
        assert_eq!(verdicts(&Kind::ReplacedProgram).len(), 1);
        assert_eq!(verdicts(&Kind::Login("beta".to_owned())), []);
    }
}
