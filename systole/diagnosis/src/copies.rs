//! The copies of replicated services, as their nodes report them.

use crate::view::in_service;
use cib::{
    Element,
    agents::{Agent, Capability},
};
use protocol::copies::{self, Report, State};
use replication::{Record, record::PROPERTY};
use scheduler::view::{Node, Resource, Role, View};
use serde::{Serialize, Serializer, ser::SerializeMap as _};
use std::{collections::BTreeMap, fmt};

/// One node's copy of a resource's data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copy {
    /// The id of the outermost resource.
    pub resource: String,
    /// The node.
    pub node: String,
    /// What the node says about it.
    pub report: Report,
}

/// Returns the copies of the instances that are in service and monitored, by resource, each primary first.
pub fn all(document: &Element, view: &View) -> Vec<Copy> {
    let known = copies::all(document).filter_map(|(node, primitive, report)| {
        let mut instances = view.resources.iter().filter(|instance| {
            instance.name == primitive && instance.in_promotable && !instance.maintenance
        });
        let is_here = |at: &Node| at.name == node && !at.maintenance;
        let instance = instances.find(|it| in_service::serves_on(view, it).any(is_here))?;
        // The report on a change of the role follows the change.
        let is_promoted = in_service::role_of(instance) == Role::Promoted;
        if is_promoted != (report.state == State::Primary) {
            return None;
        }
        Some(Copy {
            resource: view
                .resources
                .get(view.top_of(instance.parent?))?
                .name
                .clone(),
            node: node.to_owned(),
            report,
        })
    });
    let mut all: Vec<Copy> = known.collect();
    all.sort_by_key(|copy| (copy.resource.clone(), copy.report.state != State::Primary));
    all
}

/// Returns the outermost resources whose commits wait for standbys that do not run, each with the nodes of those standbys.
pub(crate) fn lacking_standbys(document: &Element, view: &View) -> BTreeMap<String, Vec<String>> {
    let servers = || {
        view.resources
            .iter()
            .filter(|it| Agent::named(&it.agent).has(Capability::WaitsForStandbys))
    };
    let primaries = servers().filter(|it| {
        let mut nodes = in_service::serves_on(view, it);
        in_service::role_of(it) == Role::Promoted && nodes.next().is_some()
    });
    let waits = |primary: &&Resource| {
        let mut reports = copies::all(document).filter(|(_, id, _)| *id == primary.name);
        !Agent::named(&primary.agent).has(Capability::CanBeCache)
            || reports.any(|(.., report)| ocf_agents::redis::waits_for_replicas(&report))
    };
    let blocked = primaries.filter(waits).filter_map(|primary| {
        let record = property(document, &format!("{}{PROPERTY}", primary.name))?;
        let mut missing = Vec::from_iter(record.parse::<Record>().ok()?.copies().cloned());
        let instances = servers().filter(|it| it.name == primary.name);
        for node in instances.flat_map(|it| in_service::serves_on(view, it)) {
            missing.retain(|name| *name != node.name);
        }
        let top = view.resources.get(view.top_of(primary.parent?))?;
        (!missing.is_empty()).then(|| (top.name.clone(), missing))
    });
    blocked.collect()
}

/// Returns a cluster property in which an agent keeps what it knows about the copies.
pub(crate) fn property<'d>(document: &'d Element, name: &str) -> Option<&'d str> {
    let mut pairs = document
        .child("configuration")?
        .child("crm_config")?
        .descendants();
    pairs
        .find(|pair| pair.attr("name") == Some(name))?
        .attr("value")
}

impl fmt::Display for Copy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.node, self.report)
    }
}

impl Serialize for Copy {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let report = &self.report;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("node", &self.node)?;
        map.serialize_entry("role", report.state.role())?;
        map.serialize_entry("state", report.state.name())?;
        map.serialize_entry("lag_bytes", &report.lag_bytes)?;
        map.serialize_entry("percent", &report.percent)?;
        if let Some(space) = &report.space {
            map.serialize_entry("space", space)?;
        }
        map.serialize_entry("equal_at_s", &report.equal_at_s)?;
        map.serialize_entry("problem", &report.problem)?;
        map.end()
    }
}
