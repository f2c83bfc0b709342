//! Finds the resources that replicate Redis, and reads the settings that decide what becomes of their data.
//!
//! Debian's agent never compares the copies, and every replica replaces its data with that of whichever instance is promoted.

use cib::{
    Element,
    agents::{Agent, Capability},
    options::{operation::ON_FAIL, resource::MIGRATION_THRESHOLD},
    value,
};
use ocf_agents::redis::{AGENT, INNER_AGENT, LAST_PRIMARY};
use scheduler::Reading;
use std::collections::BTreeMap;

/// The parameter with which the agent lets only the last primary be promoted once all instances have stopped.
pub(crate) const WAIT_FOR_LAST_PRIMARY: &str = "wait_last_known_master";

/// A Redis server in a promotable clone.
pub(crate) struct Server<'d> {
    pub(crate) id: &'d str,
    pub(crate) primitive: &'d Element,
    /// The clone around it.
    pub(crate) top: &'d Element,
    /// Its agent promotes whichever copy the cluster chooses.
    pub(crate) is_credulous: bool,
    /// A primary that has failed starts again on its node, and is promoted again.
    pub(crate) restarts_in_place: bool,
    pub(crate) waits_for_last_primary: bool,
}

/// Returns all of them, in document order.
pub(crate) fn servers(document: &Element, now_s: i64) -> Vec<Server<'_>> {
    let resources = document
        .child("configuration")
        .and_then(|c| c.child("resources"));
    let elements = || resources.into_iter().flat_map(Element::descendants);
    // Reading a large document takes a while.
    if !elements().any(|e| e.attr("type") == Some("redis")) {
        return Vec::new();
    }
    let mut reading = Reading::of(document, now_s);
    let view = reading.view();
    let instances = view
        .resources
        .iter()
        .filter(|r| [AGENT, INNER_AGENT].contains(&&*r.agent) && r.in_promotable);
    let agents =
        instances.filter_map(|r| Some((r.name.split(':').next()?, Agent::named(&r.agent))));
    let agents = BTreeMap::from_iter(agents);
    let servers = elements()
        .filter(|e| e.name() == "primitive")
        .filter_map(|primitive| {
            let id = primitive.id()?;
            let is_credulous = !agents.get(id)?.has(Capability::ReportsCopies);
            let values = reading.values(id, None)?;
            let threshold = values
                .meta
                .get(MIGRATION_THRESHOLD.name)
                .and_then(|n| value::integer(n));
            let waits = values.parameters.get(WAIT_FOR_LAST_PRIMARY);
            Some(Server {
                id,
                primitive,
                top: resources?
                    .children()
                    .find(|top| top.find_id(id).is_some())?,
                is_credulous,
                restarts_in_place: is_credulous
                    && threshold != Some(1)
                    && !leaves_node_on_failure(primitive),
                waits_for_last_primary: waits.is_some_and(|value| is_true_for_agents(value)),
            })
        });
    servers.collect()
}

impl Server<'_> {
    /// The node attribute that the agent sets once an instance may be promoted.
    pub(crate) fn score_attribute(&self) -> String {
        format!("master-{}", self.id)
    }

    /// Whether a constraint adds to the promotion score of a node. That gets an instance promoted even if it has no score of its own.
    pub(crate) fn is_promoted_by(&self, constraint: &Element) -> bool {
        let has = |name: &str, is_meant: &dyn Fn(&str) -> bool| {
            let mut parts = std::iter::once(constraint).chain(constraint.descendants());
            parts.any(|part| part.attr(name).is_some_and(is_meant))
        };
        constraint.name() == "rsc_location"
            && has("rsc", &|id| id == self.id || Some(id) == self.top.id())
            && has("role", &|role| ["Promoted", "Master"].contains(&role))
            && has("score", &|score| !score.starts_with('-') && score != "0")
            && !has("attribute", &|name| name == self.score_attribute())
    }

    /// The cluster property in which the agent keeps the node that it has promoted last.
    pub(crate) fn last_primary_property(&self) -> String {
        format!("{}{LAST_PRIMARY}", self.id)
    }

    pub(crate) fn last_primary<'d>(&self, document: &'d Element) -> Option<&'d str> {
        crate::copies::property(document, &self.last_primary_property())
    }
}

fn leaves_node_on_failure(primitive: &Element) -> bool {
    let mut of_primary = primitive.descendants().filter(|op| {
        op.attr("name") == Some("monitor") && matches!(op.attr("role"), Some("Promoted" | "Master"))
    });
    of_primary.any(|op| {
        matches!(
            op.attr(ON_FAIL.name),
            Some("fence" | "standby" | "stop" | "block")
        )
    })
}

/// The shell library of the agents knows other words than the cluster does.
fn is_true_for_agents(value: &str) -> bool {
    ["yes", "true", "1", "YES", "TRUE", "True", "ja", "on", "ON"].contains(&value)
}
