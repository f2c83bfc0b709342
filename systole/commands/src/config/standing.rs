//! The parts of a configuration that describe the cluster as it stands, and that no file may therefore change: its members, what
//! people have set for the time of some work, and what agents and daemons keep there.

use crate::removal;
use cib::{
    Element,
    lasting::{self, Manner},
    marks::is_mark,
    options::{cluster, node},
};
use protocol::software::OF_COORDINATOR;
use std::collections::BTreeSet;
use stonithd_core::{OUT_REASON, OUT_UNTIL};

/// Options that programs write, and that nobody needs to be told about.
const UNTOLD: [&str; 5] = [
    OF_COORDINATOR[0].0,
    OF_COORDINATOR[1].0,
    cluster::CLUSTER_NAME.name,
    cluster::HAVE_WATCHDOG.name,
    "last-lrm-refresh",
];

/// A wanted configuration with the standing parts of the present one.
pub(super) struct Merged {
    pub(super) configuration: Element,
    /// What the wanted one lacks, and stays.
    pub(super) kept: Vec<String>,
    /// What it has, and is not taken.
    pub(super) ignored: Vec<String>,
    /// Its nodes that are not members.
    pub(super) strangers: Vec<String>,
}

pub(super) fn merge(present: &Element, wanted: &Element) -> Merged {
    let of_agents = &removal::kept_by_agents(present) | &removal::kept_by_agents(wanted);
    let (mut present, mut configuration) = (present.clone(), wanted.clone());
    let (marks, _) = (take_marks(&mut present), take_marks(&mut configuration));
    let held = take(&mut present, &of_agents);
    let offered = take(&mut configuration, &of_agents);
    let strangers = keep_members(&present, &mut configuration);
    let placed: Vec<&Pair> = held.iter().filter(|p| p.put(&mut configuration)).collect();
    for (section, position, element) in marks {
        configuration
            .child_or_insert(&section)
            .insert_child(position, element);
    }
    let (held, offered) = (told(placed), told(&offered));
    Merged {
        configuration,
        kept: held.difference(&offered).cloned().collect(),
        ignored: offered.difference(&held).cloned().collect(),
        strangers,
    }
}

/// Predicts what the coordinator will store for `wanted`: some cluster options stay in force when deleted, so it adds them again. Returns that
/// configuration, and a message for the user about each option that is kept.
///
/// If the user's file gives such an option an invalid value, `wanted` is returned unchanged, so that validation rejects the value.
pub(super) fn with_options_that_survive_deletion(
    present: &Element,
    wanted: &Element,
    manner: Manner,
) -> (Element, Vec<String>) {
    let mut completed = wanted.clone();
    let kept = lasting::keep(present, &mut completed, manner);
    if manner != Manner::Replaced && kept.iter().any(|it| it.invalid.is_some()) {
        completed = wanted.clone();
    }
    (completed, kept.iter().map(ToString::to_string).collect())
}

/// The configuration without its standing settings.
pub(super) fn without(configuration: &Element) -> Element {
    let mut rest = configuration.clone();
    take(&mut rest, &removal::kept_by_agents(configuration));
    take_marks(&mut rest);
    super::baseline::strip(&mut rest);
    rest
}

/// Removes what a rolling maintenance or a drill has in the configuration. Returns each element with its section and its position there.
fn take_marks(configuration: &mut Element) -> Vec<(String, usize, Element)> {
    let mut taken = Vec::new();
    for section in configuration.children_mut() {
        let ours = section.children().enumerate().filter(|(_, e)| is_mark(e));
        taken.extend(ours.map(|(at, e)| (section.name().to_owned(), at, e.clone())));
        section.retain_children(|e| !is_mark(e));
    }
    taken
}

/// What settings belong to. Nodes go by their names: their ids differ from one cluster to the next.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Owner {
    Cluster,
    Node(String),
    Device(String),
}

impl Owner {
    fn of(element: &Element) -> Option<Self> {
        match (element.name(), element.attr("class")) {
            ("crm_config", _) => Some(Self::Cluster),
            ("node", _) => Some(Self::Node(element.attr("uname")?.to_ascii_lowercase())),
            ("primitive", Some("stonith")) => Some(Self::Device(element.id()?.to_owned())),
            _ => None,
        }
    }

    fn keeps(&self, name: &str, of_agents: &BTreeSet<String>) -> bool {
        let own = match self {
            Self::Cluster => UNTOLD.contains(&name) || name == cluster::MAINTENANCE_MODE.name,
            Self::Node(_) => [node::STANDBY.name, node::MAINTENANCE.name].contains(&name),
            Self::Device(_) => return [OUT_UNTIL, OUT_REASON].contains(&name),
        };
        own || of_agents.contains(name)
    }
}

fn each_owner(parent: &mut Element, visit: &mut impl FnMut(Owner, &mut Element)) {
    for child in parent.children_mut() {
        match Owner::of(child) {
            Some(owner) => visit(owner, child),
            None => each_owner(child, visit),
        }
    }
}

/// A standing setting, and where it stood.
struct Pair {
    owner: Owner,
    /// Its set, with the rule of that but without pairs.
    set: Element,
    set_position: usize,
    pair: Element,
    position: usize,
}

/// Removes the standing settings, and the sets that held nothing else.
fn take(configuration: &mut Element, of_agents: &BTreeSet<String>) -> Vec<Pair> {
    let mut taken = Vec::new();
    each_owner(configuration, &mut |owner, element| {
        let is_pair = |e: &Element| e.name() == "nvpair";
        let stands =
            |e: &Element| is_pair(e) && e.attr("name").is_some_and(|n| owner.keeps(n, of_agents));
        for (set_position, set) in element.children().enumerate() {
            let mut bare = set.clone();
            bare.retain_children(|e| !is_pair(e));
            let pairs = set.children().enumerate().filter(|(_, e)| stands(e));
            taken.extend(pairs.map(|(position, pair)| Pair {
                owner: owner.clone(),
                set: bare.clone(),
                set_position,
                pair: pair.clone(),
                position,
            }));
        }
        element.retain_children(|set| {
            !set.children().any(stands) || set.children().any(|e| is_pair(e) && !stands(e))
        });
        let sets = element.children_mut();
        sets.for_each(|set| set.retain_children(|e| !stands(e)));
    });
    taken
}

impl Pair {
    /// Puts it where it stood. Returns false if its owner is gone.
    fn put(&self, configuration: &mut Element) -> bool {
        let pair = with_free_id(&self.pair, configuration);
        let new_set = with_free_id(&self.set, configuration);
        let is_its_set =
            |set: &&mut Element| set.name() == new_set.name() && set.id() == self.set.id();
        let mut is_placed = false;
        each_owner(configuration, &mut |owner, element| {
            if owner != self.owner || is_placed {
                return;
            }
            is_placed = true;
            if let Some(set) = element.children_mut().find(is_its_set) {
                return set.insert_child(self.position, pair.clone());
            }
            element.insert_child(self.set_position, new_set.clone().with_child(pair.clone()));
        });
        is_placed
    }
}

/// A file from another cluster may use the id for something else.
fn with_free_id(element: &Element, configuration: &Element) -> Element {
    let mut id = element.id().unwrap_or_default().to_owned();
    while configuration.find_id(&id).is_some() {
        id.push_str("-kept");
    }
    element.clone().with_attr("id", id)
}

fn told<'p>(pairs: impl IntoIterator<Item = &'p Pair>) -> BTreeSet<String> {
    let lines = pairs.into_iter().filter_map(|Pair { owner, pair, .. }| {
        let name = pair.attr("name").filter(|name| !UNTOLD.contains(name))?;
        let setting = cib::describe::setting(name, pair.attr("value"));
        Some(match owner {
            Owner::Cluster => setting,
            Owner::Node(owner) | Owner::Device(owner) => format!("{owner}: {setting}"),
        })
    });
    lines.collect()
}

/// Lists the present nodes, each with the attributes that are wanted for it. Returns the names of the other wanted nodes.
fn keep_members(present: &Element, wanted: &mut Element) -> Vec<String> {
    let offered = wanted.child("nodes").cloned();
    let offered: Vec<&Element> = offered.iter().flat_map(Element::children).collect();
    let mut members = present
        .child("nodes")
        .cloned()
        .unwrap_or_else(|| Element::new("nodes"));
    for member in members.children_mut() {
        if let Some(entry) = offered.iter().find(|e| Owner::of(e) == Owner::of(member)) {
            *member.nodes_mut() = entry.nodes().to_vec();
        }
    }
    let is_member = |entry: &Element| members.children().any(|m| Owner::of(m) == Owner::of(entry));
    let strangers = offered.iter().filter(|entry| !is_member(entry));
    let strangers = strangers.filter_map(|entry| entry.attr("uname"));
    let strangers = strangers.map(str::to_owned).collect();
    *wanted.child_or_insert("nodes") = members;
    strangers
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configuration(nodes: &str, resources: &str) -> Element {
        let text = format!(
            "<configuration><crm_config/><nodes>{nodes}</nodes><resources>{resources}</resources><constraints/></configuration>"
        );
        Element::parse(&text).unwrap()
    }

    fn node(id: &str, name: &str, pairs: &[(&str, &str)]) -> String {
        let set = crate::configuration::set("instance_attributes", &format!("nodes-{id}"), pairs);
        format!(
            r#"<node id="{id}" uname="{name}">{}</node>"#,
            set.to_xml_compact()
        )
    }

    #[test]
    fn nodes_go_by_their_names_whatever_their_ids_were() {
        let present =
            node("1", "alpha", &[("standby", "on")]) + &node("2", "beta", &[("rack", "old")]);
        let wanted =
            node("1", "beta", &[("rack", "new"), ("standby", "on")]) + &node("3", "gone", &[]);
        let merged = merge(&configuration(&present, ""), &configuration(&wanted, ""));
        let alpha = r#"<node id="1" uname="alpha"><instance_attributes id="nodes-1-kept">
            <nvpair id="nodes-1-standby" name="standby" value="on"/></instance_attributes></node>"#;
        let beta = node("1", "beta", &[("rack", "new")]).replace("node id=\"1\"", "node id=\"2\"");
        assert_eq!(
            merged.configuration,
            configuration(&format!("{alpha}{beta}"), "")
        );
        assert_eq!(merged.kept, ["alpha: standby on"]);
        assert_eq!(merged.ignored, ["beta: standby on"]);
        assert_eq!(merged.strangers, ["gone"]);
    }

    #[test]
    fn a_file_neither_ends_a_rolling_maintenance_nor_brings_one_back() {
        let (with, without) = (
            configuration("", r#"<primitive id="systole-rolling"/>"#),
            configuration("", ""),
        );
        assert_eq!(merge(&with, &without).configuration, with);
        assert_eq!(merge(&without, &with).configuration, without);
    }

    #[test]
    fn a_file_neither_ends_a_drill_nor_brings_one_back() {
        let plain = configuration("", "");
        let mut drilled = plain.clone();
        for (section, name, id) in [
            ("crm_config", "cluster_property_set", "systole-drill"),
            ("constraints", "rsc_location", "systole-drill-1f"),
        ] {
            let element = Element::new(name).with_attr("id", id);
            drilled.child_or_insert(section).insert_child(0, element);
        }
        assert_eq!(merge(&drilled, &plain).configuration, drilled);
        assert_eq!(merge(&plain, &drilled).configuration, plain);
        assert_eq!(without(&drilled), plain);
    }

    /// With an outdated `LATEST`, the agent would promote a standby that lacks data.
    #[test]
    fn what_an_agent_knows_is_never_set_back() {
        let db = r#"<primitive id="db" class="ocf" provider="heartbeat" type="pgsql"/>"#;
        let with = |status| {
            let pairs = [("a", "1"), ("db-data-status", status), ("z", "2")];
            configuration(&node("1", "alpha", &pairs), db)
        };
        let merged = merge(&with("DISCONNECT"), &with("LATEST"));
        assert_eq!(merged.configuration, with("DISCONNECT"));
    }
}
