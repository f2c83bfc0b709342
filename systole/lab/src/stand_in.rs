//! Turns somebody's own configuration into one for a lab. Its nodes, resources, constraints and options stay, and so do the
//! scheduler's decisions. Nothing that it names may be run or contacted: audited stand-ins replace the agents, the lab's switch
//! replaces the fence devices, and parameters and alerts are left out.

use crate::{
    cluster::EXAMPLE,
    error::{LabError, said},
    layout::Spec,
};
use cib::Element;
use client::time::now_s;
use diagnosis::drill::fencing;
use std::{collections::BTreeSet, path::Path};

const DEVICE: &str = "fence-lab";

/// The sections that are taken over. Alerts, access control lists and fencing levels are not.
const SECTIONS: [&str; 7] = [
    "crm_config",
    "nodes",
    "resources",
    "constraints",
    "rsc_defaults",
    "op_defaults",
    "tags",
];

/// Options and meta-attributes that describe the real cluster or its fencing.
const LEFT_OUT: [&str; 13] = [
    "cluster-infrastructure",
    "cluster-name",
    "dc-version",
    "enable-acl",
    "fencing-action",
    "fencing-enabled",
    "fencing-watchdog-timeout",
    "have-watchdog",
    "last-lrm-refresh",
    "provides",
    "stonith-action",
    "stonith-enabled",
    "stonith-watchdog-timeout",
];

/// The beginnings of transient attributes that tell of a node's past, or that stand-ins set themselves.
const PASSING: [&str; 7] = [
    "#",
    "fail-count-",
    "last-failure-",
    "master-",
    "probe_complete",
    "shutdown",
    "terminate",
];

/// A configuration for a lab.
#[derive(Debug)]
pub(crate) struct Rehearsal {
    /// The nodes that it names; if none, the lab has its usual ones.
    nodes: Vec<String>,
    /// The remote nodes that it connects.
    pub(crate) remotes: Vec<String>,
    /// The document.
    pub(crate) configuration: String,
    /// How it differs from the original in ways that change the outcome.
    pub(crate) notes: Vec<String>,
    /// The document with its own fence devices. `None` for a file that is only meant to be added to a cluster.
    whole: Option<Element>,
}

impl Rehearsal {
    /// Reads a whole CIB or a `<configuration>`; without a file, it is the lab's example.
    pub(crate) fn read(file: Option<&Path>) -> Result<Self, LabError> {
        let Some(file) = file else {
            return Ok(Self {
                nodes: Vec::new(),
                remotes: Vec::new(),
                configuration: EXAMPLE.to_owned(),
                notes: Vec::new(),
                whole: None,
            });
        };
        let document = client::source::read_file(file)?;
        Self::of(&document).or_else(|error| said(format!("{}: {error}", file.display())))
    }

    /// Describes a lab with the file's nodes, or else with `usual` ones.
    pub(crate) fn spec(&self, usual: usize, links: usize) -> Result<Spec, LabError> {
        match self.nodes.len() {
            0 => Spec::new(usual, links),
            count => Ok(Spec {
                nodes: self.nodes.clone(),
                ..Spec::new(count, links)?
            }),
        }
    }

    /// Returns the nodes that the lab's switch can fence, and the file's own devices cannot.
    pub(crate) fn unfenceable(&self, spec: &Spec) -> Vec<String> {
        let (all, nodes) = (self.whole.iter(), [&spec.nodes[..], &self.remotes].concat());
        all.flat_map(|whole| fencing::unfenceable(whole, &nodes, now_s()))
            .collect()
    }

    fn of(document: &Element) -> Result<Self, LabError> {
        let original = match (document.name(), document.child("configuration")) {
            ("configuration", _) => document,
            ("cib", Some(configuration)) => configuration,
            _ => {
                return said(
                    "expected a <configuration>, alone or in a <cib>: cibadmin --query > FILE",
                );
            }
        };
        refuse_guest_nodes(original)?;
        let mut new = Element::new("configuration");
        for name in SECTIONS {
            new.push(
                original
                    .child(name)
                    .cloned()
                    .unwrap_or_else(|| Element::new(name)),
            );
        }
        list_remotes(&mut new);
        let (remotes, nodes) = node_names(&new)?
            .into_iter()
            .partition::<Vec<_>, _>(|name| {
                new.descendants()
                    .any(|e| e.id() == Some(name) && cib::remote::is_connection(e))
            });
        let mut notes = Vec::new();
        let is_off = |pair: &Element| {
            matches!(
                pair.attr("name"),
                Some("stonith-enabled" | "fencing-enabled")
            ) && pair.attr("value").and_then(cib::value::boolean) == Some(false)
        };
        if original.descendants().any(is_off) {
            notes.push("the file disables fencing, and the lab fences all the same".to_owned());
        }
        let whole = match document.name() {
            "cib" => document.clone(),
            _ => Element::new("cib").with_child(original.clone()),
        };
        let has_devices = original
            .descendants()
            .any(|e| e.attr("class") == Some("stonith"));
        let is_part = nodes.is_empty() && !has_devices && document.name() != "cib";
        if is_part {
            notes.push("the file has neither nodes nor fence devices, so the lab assumes that each node can be fenced".to_owned());
        }
        remove_devices(&mut new);
        remove(&mut new, &|e| e.name() == "nvpair" && is_left_out(e));
        replace_agents(new.child_or_insert("resources"), false);
        new.child_or_insert("resources")
            .insert_child(0, lab_switch()?);
        let options = new.child_or_insert("crm_config");
        options.push(Element::new("cluster_property_set").with_attr("id", "lab-options"));
        keep_attributes(new.child_or_insert("nodes"), document);
        let pings = pings(original);
        if !pings.is_empty() {
            notes.push("every node counts as reaching the hosts of ping resources".to_owned());
            let entries = new.child_or_insert("nodes");
            if nodes.is_empty() {
                entries.push(Element::new("node"));
            }
            entries
                .children_mut()
                .for_each(|node| add_attributes(node, &pings));
        }
        let mut lab = Element::new("cib").with_child(new);
        if let Some(tickets) = document
            .child("status")
            .and_then(|status| status.child("tickets"))
        {
            lab.push(Element::new("status").with_child(tickets.clone()));
        }
        Ok(Self {
            nodes,
            remotes,
            configuration: lab.to_xml(),
            whole: (!is_part).then_some(whole),
            notes,
        })
    }
}

/// No stand-in boots a machine.
fn refuse_guest_nodes(configuration: &Element) -> Result<(), LabError> {
    let is_guest = |e: &&Element| {
        e.name() == "bundle" || e.name() == "nvpair" && e.attr("name") == Some("remote-node")
    };
    match configuration.descendants().find(is_guest) {
        Some(found) => said(format!(
            "line {}: a lab has no stand-in for bundles and guest nodes",
            found.line()
        )),
        None => Ok(()),
    }
}

/// Lists exactly the connected remote nodes under `<nodes>`, beside the full members.
fn list_remotes(configuration: &mut Element) {
    let connections = configuration
        .descendants()
        .filter(|e| cib::remote::is_connection(e));
    let names = Vec::from_iter(connections.filter_map(|e| e.id().map(str::to_owned)));
    let nodes = configuration.child_or_insert("nodes");
    let is_connected = |node: &Element| names.iter().any(|name| node.attr("uname") == Some(name));
    nodes.retain_children(|node| node.attr("type") != Some("remote") || is_connected(node));
    for name in &names {
        if !nodes
            .children()
            .any(|node| node.attr("uname") == Some(name))
        {
            let entry = Element::new("node").with_attr("id", name);
            nodes.push(entry.with_attr("uname", name).with_attr("type", "remote"));
        }
    }
}

/// The names become those of directories and hosts.
fn node_names(configuration: &Element) -> Result<Vec<String>, LabError> {
    let mut names: Vec<String> = Vec::new();
    for node in configuration
        .child("nodes")
        .into_iter()
        .flat_map(Element::children)
    {
        let name = node.attr("uname").unwrap_or_default();
        let is_host = name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.len() < 64
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        if !is_host || names.iter().any(|known| known.eq_ignore_ascii_case(name)) {
            return said(format!(
                "line {}: '{name}' is no host name, or is there twice",
                node.line()
            ));
        }
        names.push(name.to_owned());
    }
    Ok(names)
}

fn is_left_out(pair: &Element) -> bool {
    let name = pair.attr("name").unwrap_or_default();
    LEFT_OUT.contains(&name) || name == "requires" && pair.attr("value") == Some("unfencing")
}

fn remove(parent: &mut Element, goes: &impl Fn(&Element) -> bool) {
    parent.retain_children(|child| !goes(child));
    parent.children_mut().for_each(|child| remove(child, goes));
}

/// Removes fence devices, then whatever refers to something that is gone or is left empty, until nothing does.
fn remove_devices(configuration: &mut Element) {
    let mut gone: BTreeSet<String> = BTreeSet::new();
    loop {
        let goes = |e: &Element| {
            let refers = |name: &str| e.attr(name).is_some_and(|id| gone.contains(id));
            let lacks = |names: &[&str]| !e.children().any(|c| names.contains(&c.name()));
            match e.name() {
                "primitive" | "template" => {
                    e.attr("class") == Some("stonith") || refers("template")
                }
                "group" | "clone" | "master" => lacks(&["primitive", "group"]),
                "resource_ref" | "obj_ref" => refers("id"),
                "resource_set" | "tag" => {
                    e.attr("id-ref").is_none() && lacks(&["resource_ref", "obj_ref"])
                }
                "rsc_location" | "rsc_colocation" | "rsc_order" | "rsc_ticket" => {
                    let named = ["rsc", "rsc-pattern", "with-rsc", "first", "then"];
                    named.iter().any(|name| refers(name))
                        || named.iter().all(|name| e.attr(name).is_none())
                            && lacks(&["resource_set"])
                }
                _ => false,
            }
        };
        let going: Vec<&Element> = configuration.descendants().filter(|e| goes(e)).collect();
        if going.is_empty() {
            return;
        }
        let ids: Vec<String> = going
            .iter()
            .filter_map(|e| e.id())
            .map(Into::into)
            .collect();
        remove(configuration, &goes);
        gone.extend(ids);
    }
}

fn replace_agents(parent: &mut Element, is_cloned: bool) {
    parent.retain_children(|child| child.name() != "instance_attributes");
    let is_cloned = is_cloned || matches!(parent.name(), "clone" | "master");
    parent
        .children_mut()
        .for_each(|child| replace_agents(child, is_cloned));
    // Without its parameters, a connection leads to the lab's machine of its name.
    if !matches!(parent.name(), "primitive" | "template") || cib::remote::is_connection(parent) {
        return;
    }
    if parent.attr("template").is_none() {
        for (name, value) in [
            ("class", "ocf"),
            ("provider", "systole"),
            ("type", "Audited"),
        ] {
            parent.set_attr(name, value);
        }
    }
    if is_cloned {
        let id = format!("{}-stand-in", parent.id().unwrap_or_default());
        parent.push(attributes(
            &id,
            &[("per_node".to_owned(), "true".to_owned())],
        ));
    }
}

fn lab_switch() -> Result<Element, LabError> {
    let example = Element::parse(EXAMPLE).ok();
    let device = example.and_then(|example| example.find_id(DEVICE).cloned());
    device.map_or_else(|| said("the lab's example has no fence device"), Ok)
}

fn attributes(id: &str, pairs: &[(String, String)]) -> Element {
    let pairs = pairs.iter().enumerate().map(|(number, (name, value))| {
        let pair = Element::new("nvpair").with_attr("id", format!("{id}-{number}"));
        pair.with_attr("name", name).with_attr("value", value)
    });
    pairs.fold(
        Element::new("instance_attributes").with_attr("id", id),
        Element::with_child,
    )
}

/// Adds a block after the node's own, which win.
fn add_attributes(node: &mut Element, pairs: &[(String, String)]) {
    let name = node.attr("uname").unwrap_or("any");
    let id = format!("lab-{name}-{}", node.children().count());
    node.push(attributes(&id, pairs));
}

/// What agents have said about the nodes in a saved status goes on being true.
fn keep_attributes(nodes: &mut Element, document: &Element) {
    for node in nodes.children_mut() {
        let known = node
            .attr("uname")
            .and_then(|name| client::nodes::find(document, name));
        let known = known
            .iter()
            .flat_map(|known| client::nodes::transient_attributes(document, known));
        let lasting = known.filter(|(name, _)| !PASSING.iter().any(|p| name.starts_with(p)));
        let lasting: Vec<(String, String)> = lasting.collect();
        if !lasting.is_empty() {
            add_attributes(node, &lasting);
        }
    }
}

/// The attributes that ping resources would set if every host answered.
fn pings(configuration: &Element) -> Vec<(String, String)> {
    let all = configuration.descendants();
    let all =
        all.filter(|e| e.name() == "primitive" && matches!(e.attr("type"), Some("ping" | "pingd")));
    let attribute = |ping: &Element| {
        let values = scheduler::named_values(configuration, ping, "instance_attributes", 0);
        let hosts = values
            .get("host_list")
            .map_or(1, |list| list.split_whitespace().count());
        let each = values
            .get("multiplier")
            .and_then(|m| m.parse().ok())
            .unwrap_or(1_usize);
        let name = values.get("name").map_or("pingd", String::as_str);
        (name.to_owned(), hosts.saturating_mul(each).to_string())
    };
    all.map(attribute).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rehearsal(inside: &str) -> Result<Rehearsal, LabError> {
        Rehearsal::of(&Element::parse(&format!("<configuration>{inside}</configuration>")).unwrap())
    }

    #[test]
    fn nothing_is_left_that_could_be_run_or_contacted() {
        let real = |id: &str| {
            format!(
                r#"<instance_attributes id="{id}-p"><nvpair id="{id}-h" name="host" value="REAL"/></instance_attributes>"#
            )
        };
        let made = rehearsal(&format!(
            r#"<crm_config><cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="no"/></cluster_property_set></crm_config>
            <nodes><node id="7" uname="db-1.example"/><node id="9" uname="db-2.example"/></nodes>
            <resources><template id="bmc" class="stonith" type="REAL"/>
              <clone id="REAL-bmcs"><primitive id="REAL-bmc" template="bmc"/></clone>
              <clone id="dbs">{}<primitive id="db" class="systemd" type="REAL">{}
                <operations><op id="m" name="monitor" interval="3s">{}</op></operations></primitive></clone></resources>
            <constraints><rsc_location id="REAL-away" rsc="REAL-bmcs" node="db-1.example" score="-INFINITY"/>
              <rsc_order id="REAL-order"><resource_set id="s"><resource_ref id="REAL-bmcs"/></resource_set></rsc_order>
              <rsc_location id="home" rsc="dbs" node="db-1.example" score="5"/></constraints>
            <fencing-topology><fencing-level id="l" target="db-1.example" index="1" devices="REAL-bmc"/></fencing-topology>
            <alerts><alert id="a" path="/REAL"/></alerts>"#,
            real("a"),
            real("b"),
            real("c")
        ))
        .unwrap();
        let text = &made.configuration;
        assert!(
            !text.contains("REAL") && !text.contains("stonith-enabled"),
            "{text}"
        );
        for kept in [
            r#"id="home""#,
            r#"interval="3s""#,
            "per_node",
            "Audited",
            DEVICE,
        ] {
            assert!(text.contains(kept), "{kept} in {text}");
        }
        assert_eq!(
            made.spec(3, 1).unwrap().nodes,
            ["db-1.example", "db-2.example"]
        );
        assert_eq!(made.notes.len(), 1);
    }

    #[test]
    fn what_a_lab_cannot_be_is_refused() {
        for (inside, why) in [
            (
                r#"<nodes><node id="1" uname="../x"/></nodes>"#,
                "no host name",
            ),
            (
                r#"<nodes><node id="1" uname="a"/><node id="2" uname="A"/></nodes>"#,
                "twice",
            ),
            (
                r#"<resources><primitive id="vm"><meta_attributes><nvpair name="remote-node" value="g"/></meta_attributes></primitive></resources>"#,
                "guest nodes",
            ),
        ] {
            let error = rehearsal(inside).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
    }
}
