//! Gets the inventory of every node.

use super::{
    findings::{self, Finding},
    inventory::{self, Inventory},
    learned, listening, locks,
};
use crate::{
    configuration as config,
    inspection::database::{self, Adoption},
    progress::Progress,
    tasks,
};
use cib::Element;
use client::{
    Failure, exit,
    source::{self, Source, of_daemon},
    time,
};
use proto::tasks::task::Kind;
use protocol::request::{PRIVATE, Request, Response};
use scheduler::view::View;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const AGENT: &str = "ocf:systole:compare";

/// What the nodes have answered.
pub(crate) struct Survey {
    /// The nodes that answered.
    pub(crate) nodes: Vec<String>,
    pub(crate) findings: Vec<Finding>,
    /// Why no node was asked, if this user may not ask them.
    pub(crate) denial: Option<Failure>,
    /// What the nodes will do to the units of a new service, in sentences.
    pub(crate) notes_on_units: Vec<String>,
    /// How a new service takes over what the nodes have.
    pub(crate) adoption: Option<Adoption>,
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
            denial: Some(denial),
            notes_on_units: Vec::new(),
            adoption: None,
        }),
        survey => survey,
    }
}

fn of_all_nodes(source: &mut Source, new: Option<&Element>) -> Result<Survey, Failure> {
    client::daemon::require_full_member(source.live()?.config()).map_err(of_daemon)?;
    let document = source.document()?;
    let view = View::of_status(&document, time::now_s());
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
    let mut answers = BTreeMap::new();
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
    let adoption = judge_data(&answers, &mut findings);
    let silent = members.filter(|n| !answers.contains_key(&n.name));
    if let Some(new) = new {
        findings.extend(unseen_data(document, &view, new, &answers));
    }
    findings.extend(silent.map(|n| match outcomes.failed.get(&n.name) {
        Some(reason) => findings::failed(&n.name, reason),
        None => findings::unchecked(&n.name, n.online),
    }));
    Ok(Survey {
        notes_on_units: notes_on_units(&answers),
        nodes: answers.into_keys().collect(),
        findings,
        denial: None,
        adoption,
    })
}

fn notes_on_units(answers: &BTreeMap<String, Inventory>) -> Vec<String> {
    let all = |names: fn(&Inventory) -> &BTreeSet<String>| {
        let names = BTreeSet::from_iter(answers.values().flat_map(names).map(String::as_str));
        (!names.is_empty()).then(|| Vec::from_iter(names).join(", "))
    };
    let guarded = all(|it| &it.guarded).map(|units| {
        format!("While the cluster manages the service, no boot, package or 'systemctl start' can start a second server with {units}.")
    });
    let aliases = all(|it| &it.aliases).map(|names| {
        format!("The cluster restores what 'systemctl disable' has removed: the alias {names}.")
    });
    guarded.into_iter().chain(aliases).collect()
}

/// Adds what speaks against a new database with the data that the nodes have, and returns how the database takes that data over.
fn judge_data(
    answers: &BTreeMap<String, Inventory>,
    findings: &mut Vec<Finding>,
) -> Option<Adoption> {
    let nodes = Vec::from_iter(answers.iter().map(|(node, it)| (&**node, &it.data)));
    let mut adoption = None;
    for verdict in database::ALL.map(|it| it.judge(&nodes)) {
        findings.extend(verdict.findings);
        adoption = adoption.or(verdict.adoption);
    }
    adoption
}

/// Finds the nodes whose data a new database would replace, but which have not said what they have. A node whose version does not
/// know the database answers without that.
fn unseen_data(
    mut document: Element,
    view: &View,
    new: &Element,
    answers: &BTreeMap<String, Inventory>,
) -> Vec<Finding> {
    let mut found = Vec::new();
    if !new.descendants().any(|it| it.name() == "clone") {
        return found;
    }
    config::merge(document.child_or_insert("configuration"), new);
    for node in view.nodes.iter().map(|it| &it.name) {
        let answer = answers.get(node);
        let mut ids = inventory::replacing_data(&document, node, new);
        ids.retain(|id| !answer.is_some_and(|it| it.accounts_for(id)));
        found.extend(
            ids.iter()
                .map(|id| findings::unseen_data(node, id, answer.is_some())),
        );
    }
    found
}

/// Returns this node's inventory as JSON: for the resources in `additions`, or if that is empty, for the configured ones.
///
/// # Errors
/// The additions are not XML, or the daemon does not answer.
pub(crate) fn answer(source: &mut Source, additions: &str) -> Result<String, Failure> {
    to_json(&inventory(source, additions)?)
}

fn inventory(source: &mut Source, additions: &str) -> Result<Inventory, Failure> {
    let (mut document, node) = (source.document()?, source.own_node());
    if additions.is_empty() {
        let mut inventory = of_configured(source, &document, &node);
        locks::inspect(source, &document, None, &mut inventory)?;
        return Ok(inventory);
    }
    let new = source::parse(additions, "the new resources")?;
    if let fitting_check @ Some(_) = listening::answer(&new) {
        return Ok(Inventory {
            fitting_check,
            ..Inventory::default()
        });
    }
    if let Some(ids) = learned::asked_for(&new) {
        let mut read = learned::files(source, &document);
        read.retain(|id, _| ids.contains(&**id));
        return Ok(Inventory::of_files(&document, &node, &read));
    }
    config::merge(document.child_or_insert("configuration"), &new);
    let mut inventory = Inventory::of_new(&document, &node, &new);
    locks::inspect(source, &document, Some(&new), &mut inventory)?;
    Ok(inventory)
}

/// Returns this node's inventory for the configured resources.
pub(crate) fn of_configured(source: &mut Source, document: &Element, node: &str) -> Inventory {
    let read = learned::files(source, document);
    Inventory::of_configured(document, node, &read)
}

fn to_json(inventory: &Inventory) -> Result<String, Failure> {
    serde_json::to_string(inventory).map_err(|e| Failure::new(exit::ERROR, e.to_string()))
}

pub(crate) fn publish(source: &mut Source, name: &str, own: &Inventory) -> Result<(), Failure> {
    let (node, text) = (source.own_node(), to_json(own)?);
    config::set_transient(source, &node, &format!("{PRIVATE}{name}"), Some(text))
}

/// The inventories that have been published under this name, by node.
pub(crate) fn published(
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
    let answer = source.live()?.request(&Request::PrivateAttributes, None);
    let Response::PrivateAttributes(all) = answer.map_err(of_daemon)? else {
        return Ok(Vec::new());
    };
    let all = all.into_iter();
    Ok(all
        .map(|(node, name, value)| (node.to_string(), name, value))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The nodes that keep a new Redis from being added, if alpha and beta give these answers. gamma may not run it.
    fn objections(folders: [Option<(&str, &str)>; 2]) -> Vec<String> {
        let document = Element::parse(
            r#"<cib><configuration><nodes><node id="1" uname="alpha"/><node id="2" uname="beta"/><node id="3" uname="gamma"/></nodes>
            <resources/><constraints/></configuration><status/></cib>"#,
        )
        .unwrap();
        let new = Element::parse(
            r#"<configuration><resources><clone id="cache">
              <meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes>
              <primitive id="server" class="ocf" provider="systole" type="redis"/></clone></resources>
            <constraints><rsc_location id="ban" rsc="cache" node="gamma" score="-INFINITY"/></constraints></configuration>"#,
        )
        .unwrap();
        let answers = ["alpha", "beta"].into_iter().zip(folders).map(|(node, folder)| {
            let items = Vec::from_iter(folder.map(|(name, state)| {
                serde_json::json!({"kind": "Database", "name": name, "required": false, "state": state, "parts": {}, "resources": ["server"]})
            }));
            let answer = serde_json::json!({"items": items, "remarks": []});
            (node.to_owned(), serde_json::from_value(answer).unwrap())
        });
        let (answers, view) = (answers.collect(), View::of_status(&document, 0));
        let mut all = findings::of(&answers);
        all.extend(unseen_data(document, &view, &new, &answers));
        all.into_iter()
            .filter(|it| it.fails)
            .flat_map(|it| it.nodes)
            .collect()
    }

    #[test]
    fn a_node_that_answers_without_its_data_refuses_a_new_redis() {
        assert_eq!(objections([Some(("/data", "1")), None]), ["beta"]);
    }

    #[test]
    fn data_is_compared_even_if_each_node_has_its_own_folder() {
        let with = |state| objections([Some(("/one", "1")), Some(("/other", state))]);
        assert_eq!([with("1").len(), with("2").len()], [0, 2]);
    }
}
