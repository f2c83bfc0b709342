//! Reads fence devices and topology levels from the configuration. Mistakes in it are returned as data; the rest is still used.

use crate::{
    device::Device,
    text::host_list,
    topology::{Level, Target, Topology},
};
use cib::{
    Element,
    fencing::{pairs_of, settings_of},
    options::{cluster, resource},
    pattern::Pattern,
    value,
};
use std::collections::{BTreeMap, BTreeSet};

/// A part of the configuration that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Line in the document it was read from; 0 if unknown.
    pub line: u32,
    /// `id` of the element.
    pub id: String,
    /// What is wrong, and what would be correct.
    pub text: String,
}

/// Everything in a configuration that concerns fencing.
#[derive(Clone, Debug, Default)]
pub struct Registry {
    /// Devices by id.
    pub devices: BTreeMap<String, Device>,
    /// Fencing topology.
    pub topology: Topology,
    /// Permanent attributes of the nodes, for levels that select nodes by attribute.
    pub node_attributes: BTreeMap<String, BTreeMap<String, String>>,
}

impl Registry {
    /// Reads the registry from a whole `<cib>`.
    pub fn read(cib: &Element) -> (Self, Vec<Problem>) {
        let mut problems = Vec::new();
        let Some(configuration) = cib.child("configuration") else {
            return (Self::default(), problems);
        };
        let node_attributes = node_attributes(configuration, cib);
        let mut devices = devices(configuration, cib, &mut problems);
        if let Some(constraints) = configuration.child("constraints") {
            let nodes: Vec<&str> = node_attributes.keys().map(String::as_str).collect();
            for location in constraints.children_named("rsc_location") {
                ban(location, &nodes, &mut devices);
            }
        }
        let topology = topology(configuration, &devices, &mut problems);
        let registry = Self {
            devices,
            topology,
            node_attributes,
        };
        (registry, problems)
    }

    /// Returns the devices of each level for a node.
    pub fn levels_for(&self, node: &str) -> Vec<Vec<String>> {
        let none = BTreeMap::new();
        let attributes = self.node_attributes.get(node).unwrap_or(&none);
        self.topology.levels_for(node, attributes)
    }
}

/// Returns the cluster's `fencing-timeout`, if it is set.
pub(crate) fn fencing_timeout_ms(cib: &Element) -> Option<u64> {
    let options = cib.child("configuration")?.child("crm_config")?;
    // The first value of a name counts.
    let pairs = pairs_of(cib, options, "cluster_property_set").into_iter();
    let pairs: BTreeMap<String, String> = pairs.rev().collect();
    value::duration_ms(cluster::FENCING_TIMEOUT.text(&pairs)?).filter(|ms| *ms > 0)
}

fn devices(
    configuration: &Element,
    cib: &Element,
    problems: &mut Vec<Problem>,
) -> BTreeMap<String, Device> {
    let mut devices = BTreeMap::new();
    let Some(resources) = configuration.child("resources") else {
        return devices;
    };
    let primitives = resources
        .descendants()
        .filter(|e| e.name() == "primitive" && e.id().is_some());
    let mut templates = BTreeMap::new();
    for primitive in primitives {
        let find = |id| *templates.entry(id).or_insert_with(|| cib.find_id(id));
        let template = primitive.attr("template").and_then(find);
        let attr = |name| {
            primitive
                .attr(name)
                .or_else(|| template.and_then(|t| t.attr(name)))
        };
        if attr("class") != Some("stonith") {
            continue;
        }
        let meta = settings_of(cib, "meta_attributes", primitive, template);
        if resource::TARGET_ROLE.word(&meta) == "Stopped" {
            continue;
        }
        let parameters = settings_of(cib, "instance_attributes", primitive, template);
        let id = primitive.id().unwrap_or_default();
        let kind = attr("type").unwrap_or_default();
        let (mut device, wrong) = Device::new(id, kind, parameters, &meta);
        device.is_configured = true;
        problems.extend(wrong.into_iter().map(|text| problem(primitive, text)));
        devices.insert(id.to_owned(), device);
    }
    devices
}

fn problem(element: &Element, text: String) -> Problem {
    Problem {
        line: element.line(),
        id: element.id().unwrap_or_default().to_owned(),
        text,
    }
}

fn node_attributes(
    configuration: &Element,
    cib: &Element,
) -> BTreeMap<String, BTreeMap<String, String>> {
    let nodes = configuration.child("nodes").into_iter();
    nodes
        .flat_map(|nodes| nodes.children_named("node"))
        .filter_map(|node| {
            let name = node.attr("uname").or_else(|| node.id())?;
            let pairs = pairs_of(cib, node, "instance_attributes");
            Some((name.to_owned(), pairs.into_iter().collect()))
        })
        .collect()
}

fn is_ban(score: Option<&str>) -> bool {
    score.and_then(value::score) == Some(-value::INFINITY)
}

/// Applies a location constraint that bans a device from nodes, by node name or by a rule on `#uname`.
fn ban(location: &Element, nodes: &[&str], devices: &mut BTreeMap<String, Device>) {
    let banned: BTreeSet<String> = match location.attr("node") {
        Some(node) if is_ban(location.attr("score")) => BTreeSet::from([node.to_owned()]),
        Some(_) => return,
        None => location
            .children_named("rule")
            .filter(|rule| is_ban(rule.attr("score")))
            .flat_map(|rule| nodes.iter().filter(|n| rule_is_true(rule, n)))
            .map(|n| (*n).to_owned())
            .collect(),
    };
    let of_pattern = location
        .attr("rsc-pattern")
        .and_then(|p| Pattern::new(p).ok());
    let in_set: BTreeSet<&str> = location
        .descendants()
        .filter(|e| e.name() == "resource_ref")
        .filter_map(|e| e.id())
        .collect();
    for (id, device) in devices {
        let meant = location.attr("rsc") == Some(id)
            || in_set.contains(id.as_str())
            || of_pattern.as_ref().is_some_and(|p| p.is_match(id));
        if meant {
            for node in &banned {
                device.banned_on.insert(node, ());
            }
        }
    }
}

/// Evaluates rules on `#uname`. A rule on anything else bans no node.
fn rule_is_true(rule: &Element, node: &str) -> bool {
    let holds = |e: &Element| match (e.attr("attribute"), e.attr("operation"), e.attr("value")) {
        (Some("#uname"), Some("eq"), Some(value)) => value == node,
        (Some("#uname"), Some("ne"), Some(value)) => value != node,
        (Some("#uname"), Some("defined"), _) => true,
        _ => false,
    };
    let mut conditions = rule.children_named("expression").peekable();
    if conditions.peek().is_none() {
        return false;
    }
    match rule.attr("boolean-op") {
        Some("or") => conditions.any(holds),
        _ => conditions.all(holds),
    }
}

fn topology(
    configuration: &Element,
    devices: &BTreeMap<String, Device>,
    problems: &mut Vec<Problem>,
) -> Topology {
    let section = configuration.child("fencing-topology").into_iter();
    let mut levels = Vec::new();
    for element in section.flat_map(|t| t.children_named("fencing-level")) {
        match level(element) {
            Ok(level) => {
                for id in level.devices.iter().filter(|id| !devices.contains_key(*id)) {
                    let text =
                        format!("names device '{id}', which is not configured or is stopped");
                    problems.push(problem(element, text));
                }
                levels.push(level);
            }
            Err(text) => problems.push(problem(element, text)),
        }
    }
    Topology { levels }
}

fn level(element: &Element) -> Result<Level, String> {
    let index = element
        .attr("index")
        .and_then(|i| i.parse().ok())
        .filter(|i| (1..=9).contains(i))
        .ok_or("needs an index from 1 to 9")?;
    let devices = host_list(element.attr("devices").unwrap_or_default());
    if devices.is_empty() {
        return Err("names no device".to_owned());
    }
    Ok(Level {
        target: target(element)?,
        index,
        devices,
    })
}

fn target(element: &Element) -> Result<Target, String> {
    if let Some(name) = element.attr("target") {
        return Ok(Target::Name(name.to_owned()));
    }
    if let Some(pattern) = element.attr("target-pattern") {
        return Target::pattern(pattern);
    }
    match (
        element.attr("target-attribute"),
        element.attr("target-value"),
    ) {
        (Some(name), Some(value)) => Ok(Target::Attribute {
            name: name.to_owned(),
            value: value.to_owned(),
        }),
        _ => Err("needs a target, a target-pattern or a target-attribute with target-value".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_bans_as_it_does_in_the_scheduler() {
        let cib = r#"<cib><configuration><nodes><node id="1" uname="oak"/></nodes><resources>
<primitive id="pdu-1" class="stonith" type="fence_a"/><primitive id="pdu-123" class="stonith" type="fence_a"/></resources>
<constraints><rsc_location id="ban" rsc-pattern="^pdu[[.-.]][0-9]{,2}$" node="oak" score="-INFINITY"/></constraints>
</configuration></cib>"#;
        let (registry, _) = Registry::read(&Element::parse(cib).unwrap());
        let is_banned = |id: &str| registry.devices[id].banned_on.get("oak").is_some();
        assert_eq!(["pdu-1", "pdu-123"].map(is_banned), [true, false]);
    }
}
