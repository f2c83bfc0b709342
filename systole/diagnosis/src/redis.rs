//! Finds the resources that replicate Redis, and reads the settings that decide what becomes of their data.
//!
//! Debian's agent never compares the copies, and every replica replaces its data with that of whichever instance is promoted.

use cib::{
    Element,
    agents::{Agent, Capability},
    options::{
        operation::ON_FAIL,
        resource::{MIGRATION_THRESHOLD, MOVE_AFTER_FAILURES},
    },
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
            let is_blind = agents.get(id)?.has(Capability::PromotesBlindly);
            let values = reading.values(id, None)?;
            let threshold = values
                .meta
                .get(MIGRATION_THRESHOLD.name)
                .and_then(|n| value::integer(n));
            let waits = values.parameters.get(WAIT_FOR_LAST_PRIMARY);
            Some(Server {
                id,
                primitive,
                restarts_in_place: is_blind
                    && values.meta.contains_key(MOVE_AFTER_FAILURES.name)
                    && MOVE_AFTER_FAILURES.score(&values.meta) != 1
                    && threshold != Some(1)
                    && !leaves_node_on_failure(primitive),
                waits_for_last_primary: waits.is_none_or(|value| is_true_for_agents(value)),
            })
        });
    servers.collect()
}

impl Server<'_> {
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
