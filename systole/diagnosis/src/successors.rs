//! Predicts the promotion scores of an agent that scores no replica until the primary is gone.
//!
//! Debian's agent `mariadb` elects a replica once no node has a score and all instances but one take part. Its monitor fails on a
//! replica whose replication has an error, so a replica that runs beside a primary without a failure counts as following. A primary
//! that is only demoted takes part in the election and may win it, so no successor is predicted for that case.

use crate::view::in_service;
use cib::{
    Element,
    agents::{Agent, Capability::ScoresOnlyWithoutPrimary},
};
use scheduler::view::{Node, Resource, Role, View};
use std::collections::BTreeSet;

/// The score that the agent gives to the winner of its election.
const SCORE: &str = "100";

/// The services with such an agent that have a primary at the beginning of a prediction.
pub(crate) struct Successors(Vec<Service>);

struct Service {
    primitive: String,
    /// The names of the nodes of the primary, and of the replicas that follow it.
    primary: String,
    replicas: BTreeSet<String>,
}

impl Successors {
    pub(crate) fn of(cib: &Element, now_s: i64) -> Self {
        let resources = cib
            .child("configuration")
            .and_then(|it| it.child("resources"));
        let mut all = resources.into_iter().flat_map(Element::descendants);
        // Reading a large document takes a while.
        if !all.any(|it| Agent::of(it).has(ScoresOnlyWithoutPrimary)) {
            return Self(Vec::new());
        }
        let view = View::of_status(cib, now_s);
        let primaries = view.resources.iter().filter(|it| {
            it.role == Role::Promoted && Agent::named(&it.agent).has(ScoresOnlyWithoutPrimary)
        });
        let services = primaries.filter_map(|primary| {
            Some(Service {
                primitive: primary.name.clone(),
                primary: view.nodes.get(*primary.running_on.first()?)?.name.clone(),
                replicas: replicas(&view, &primary.name)
                    .map(|it| it.name.clone())
                    .collect(),
            })
        });
        Self(services.collect())
    }

    /// Gives promotion scores to the replicas of each service whose primary has stopped in this document.
    pub(crate) fn score(&mut self, cib: &mut Element, now_s: i64) {
        if self.0.is_empty() {
            return;
        }
        let view = View::of_status(cib, now_s);
        for service in self.0.extract_if(.., |it| it.is_electing(&view)) {
            let name = format!("master-{}", service.primitive);
            set_attribute(cib, &service.primary, &name, None);
            for node in service.voters(&view) {
                set_attribute(cib, &node.name, &name, Some(SCORE));
            }
        }
    }
}

impl Service {
    fn is_electing(&self, view: &View) -> bool {
        let all = || instances(view, &self.primitive);
        let mut places = all()
            .flat_map(|it| &it.running_on)
            .filter_map(|at| view.nodes.get(*at));
        places.all(|node| node.name != self.primary)
            && all().all(|it| it.role != Role::Promoted)
            && self.voters(view).count() + 1 >= all().count()
    }

    fn voters<'v>(&'v self, view: &'v View) -> impl Iterator<Item = &'v Node> {
        replicas(view, &self.primitive).filter(|node| self.replicas.contains(&node.name))
    }
}

fn instances<'v>(view: &'v View, primitive: &'v str) -> impl Iterator<Item = &'v Resource> {
    let all = view.resources.iter();
    all.filter(move |it| it.name == primitive && it.in_promotable && !it.removed)
}

/// The nodes on which the primitive runs unpromoted, is monitored, and has not failed.
fn replicas<'v>(view: &'v View, primitive: &'v str) -> impl Iterator<Item = &'v Node> {
    let all = instances(view, primitive).filter(|it| it.role != Role::Promoted && !it.maintenance);
    all.flat_map(|it| in_service::serves_on(view, it))
        .filter(|node| !node.maintenance)
}

/// Sets or deletes a transient attribute of a node.
pub(crate) fn set_attribute(cib: &mut Element, node: &str, name: &str, value: Option<&str>) {
    let mut states = cib.child_or_insert("status").children_mut();
    let Some(state) = states.find(|it| it.attr("uname") == Some(node)) else {
        return;
    };
    let attributes = state
        .child_or_insert("transient_attributes")
        .child_or_insert("instance_attributes");
    attributes.retain_children(|pair| pair.attr("name") != Some(name));
    if let Some(value) = value {
        let pair = Element::new("nvpair").with_attr("id", format!("predicted-{node}-{name}"));
        attributes.push(pair.with_attr("name", name).with_attr("value", value));
    }
}
