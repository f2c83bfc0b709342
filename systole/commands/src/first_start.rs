//! Works out where the resources of a converted configuration would start once its maintenance ends.

use crate::configuration as config;
use cib::{Element, options::cluster};
use diagnosis::{
    checks::is_check,
    what_if::status::{NodeChange, change_node},
};
use ocf_agents::check::settings;
use scheduler::view::Values;
use std::collections::BTreeMap;

/// The most transitions that are simulated. Starts, promotions and what waits for them may each need one.
const ROUNDS: usize = 5;

/// Returns the document after maintenance has ended, with these nodes up, nothing running before, and every action successful.
pub(crate) fn simulate(document: &Element, nodes: &[&str], now_s: i64) -> Element {
    let mut cib = document.clone().with_attr("have-quorum", "1");
    cib.retain_children(|it| it.name() != "status");
    let assumed = assumed(document, now_s);
    let assumed: Vec<(&str, &str)> = assumed.iter().map(|(n, v)| (&**n, &**v)).collect();
    let configuration = cib.child_or_insert("configuration");
    config::prune(configuration.child_or_insert("crm_config"), &|it| {
        it.attr("name") == Some(cluster::MAINTENANCE_MODE.name)
    });
    for (number, node) in (1..).zip(configuration.child_or_insert("nodes").children_mut()) {
        let id = format!("assumed-{number}");
        node.push(config::set("instance_attributes", &id, &assumed));
    }
    for node in nodes {
        change_node(&mut cib, NodeChange::Up, node);
    }
    for _ in 0..ROUNDS {
        let graph = scheduler::schedule(&cib, now_s).graph;
        let executed = scheduler::simulate(&cib, &graph, now_s);
        if executed.steps.is_empty() {
            break;
        }
        cib = executed.cib;
    }
    cib
}

/// The attributes that agents set on a healthy node: every instance may be promoted, every host answers pings, and every check passes.
fn assumed(document: &Element, now_s: i64) -> BTreeMap<String, String> {
    let mut attributes = BTreeMap::new();
    let all = document.descendants();
    let clones = all.filter(|e| matches!(e.name(), "clone" | "master" | "bundle"));
    for id in clones.flat_map(primitives).filter_map(Element::id) {
        attributes.insert(format!("master-{id}"), "1".to_owned());
    }
    let checks = primitives(document).filter(|it| is_check(it));
    for name in checks.filter_map(|check| config::parameter(check, settings::ATTRIBUTE)) {
        attributes.insert(name.to_owned(), "1".to_owned());
    }
    let is_ping = |e: &&Element| matches!(e.attr("type"), Some("ping" | "pingd"));
    let pings = primitives(document).filter(is_ping);
    for values in pings.filter_map(|ping| Values::of(document, now_s, ping.id()?, None)) {
        let get = |name: &str| values.parameters.get(name).map(String::as_str);
        let hosts = get("host_list").map_or(1, |list| list.split_whitespace().count());
        let each = get("multiplier").and_then(|n| n.parse().ok()).unwrap_or(1);
        let name = get("name").unwrap_or("pingd").to_owned();
        attributes.insert(name, hosts.saturating_mul(each).to_string());
    }
    attributes
}

fn primitives(outer: &Element) -> impl Iterator<Item = &Element> {
    let all = outer.descendants();
    all.filter(|e| matches!(e.name(), "primitive" | "template"))
}
