//! Gets the inventory of every node.

use super::{
    findings::{self, Finding},
    inventory::Inventory,
    legacy,
};
use crate::{configuration as config, progress::Progress, tasks};
use cib::Element;
use client::{
    Failure, exit,
    source::{self, Source, of_daemon},
    time,
};
use crmd_core::request::{PRIVATE, Request, Response};
use proto::tasks::task::Kind;
use scheduler::view::View;
use std::collections::BTreeMap;

pub(crate) use legacy::remove_questions;

pub(crate) const AGENT: &str = "ocf:systole:compare";

/// What the nodes have answered.
pub(crate) struct Survey {
    /// The nodes that answered.
    pub(crate) nodes: Vec<String>,
    pub(crate) findings: Vec<Finding>,
}

/// Compares the nodes for the configured resources, or for `new` ones: a `<configuration>` that is about to be added.
///
/// # Errors
/// There is no running cluster, or this user may not compare the configured resources.
pub(crate) fn ask(source: &mut Source, new: Option<&Element>) -> Result<Survey, Failure> {
    match of_all_nodes(source, new) {
        // Whoever may not add the resources can still see what they would do.
        Err(denial) if new.is_some() && denial.code == exit::INSUFFICIENT_PRIVILEGE => Ok(Survey {
            nodes: Vec::new(),
            findings: vec![Finding::warning(
                format!("No node was checked: {}.", denial.text),
                "to check them, run this as root",
            )],
        }),
        survey => survey,
    }
}

fn of_all_nodes(source: &mut Source, new: Option<&Element>) -> Result<Survey, Failure> {
    client::daemon::require_full_member(source.live()?.config()).map_err(of_daemon)?;
    let view = View::of_status(&source.document()?, time::now_s());
    let members = view.nodes.iter();
    let online = members.clone().filter(|n| n.online);
    let online: Vec<String> = online.map(|n| n.name.clone()).collect();
    let additions = new.map(Element::to_xml_compact).unwrap_or_default();
    let progress = Progress::begin("Checking on every node");
    let mut outcomes = tasks::request(
        source,
        Kind::Inventory(proto::tasks::Inventory { additions }),
        &online,
    )?;
    drop(progress);
    let (mut answers, lacking) = legacy::ask(source, new, &outcomes.older)?;
    for (node, text) in outcomes.done {
        match serde_json::from_str(&text) {
            Ok(inventory) => drop(answers.insert(node, inventory)),
            Err(error) => drop(
                outcomes
                    .failed
                    .insert(node, format!("its answer cannot be read: {error}")),
            ),
        }
    }
    let mut findings = findings::of(&answers);
    let silent = members.filter(|n| !answers.contains_key(&n.name));
    for node in silent.clone() {
        let seen = answers.values().flat_map(|inventory| &inventory.databases);
        findings.extend(seen.filter_map(|it| super::databases::beside_unseen(it, &node.name)));
    }
    findings.extend(silent.map(|n| match outcomes.failed.get(&n.name) {
        Some(reason) => findings::failed(&n.name, reason),
        None if lacking.contains(&n.name) => findings::without_agent(&n.name),
        None => findings::unchecked(&n.name, n.online),
    }));
    Ok(Survey {
        nodes: answers.into_keys().collect(),
        findings,
    })
}

/// Returns this node's inventory as JSON: for the resources in `additions`, or if that is empty, for the configured ones.
///
/// # Errors
/// The additions are not XML, or the daemon does not answer.
pub(crate) fn answer(source: &mut Source, additions: &str) -> Result<String, Failure> {
    to_json(&inventory(source, additions)?)
}

pub(super) fn inventory(source: &mut Source, additions: &str) -> Result<Inventory, Failure> {
    let (mut document, node) = (source.document()?, source.own_node());
    if additions.is_empty() {
        return Ok(Inventory::of_configured(&document, &node));
    }
    let new = source::parse(additions, "the new resources")?;
    config::merge(document.child_or_insert("configuration"), &new);
    Ok(Inventory::of_new(&document, &node, &new))
}

fn to_json(inventory: &Inventory) -> Result<String, Failure> {
    serde_json::to_string(inventory).map_err(|e| Failure::new(exit::ERROR, e.to_string()))
}

pub(super) fn publish(source: &mut Source, name: &str, own: &Inventory) -> Result<(), Failure> {
    let (node, text) = (source.own_node(), to_json(own)?);
    config::set_transient(source, &node, &format!("{PRIVATE}{name}"), Some(text))
}

/// The inventories that have been published under this name, by node.
pub(super) fn published(
    source: &mut Source,
    name: &str,
) -> Result<BTreeMap<String, Inventory>, Failure> {
    let all = private_attributes(source)?.into_iter();
    let meant = all.filter(|(_, known, _)| known == name);
    let read = meant.filter_map(|(node, _, text)| Some((node, serde_json::from_str(&text).ok()?)));
    Ok(read.collect())
}

pub(crate) fn private_attributes(
    source: &mut Source,
) -> Result<Vec<(String, String, String)>, Failure> {
    let answer = source.live()?.call(&Request::PrivateAttributes, None);
    let Response::PrivateAttributes(all) = answer.map_err(of_daemon)? else {
        return Ok(Vec::new());
    };
    let all = all.into_iter();
    Ok(all
        .map(|(node, name, value)| (node.to_string(), name, value))
        .collect())
}
