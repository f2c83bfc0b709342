//! An option that is written out with the default from the reference changes no decision.

#![allow(clippy::unwrap_used)] // nothing here but tests

use crate::generator;
use cib::{
    Element,
    options::{CLONE, CLUSTER, GROUP, NODE, OPERATION, RESOURCE, Setting},
};

/// For each kind of element: the set that holds its options, and those options.
const HOMES: [(&str, &str, &[Setting]); 6] = [
    ("crm_config", "cluster_property_set", CLUSTER),
    ("node", "instance_attributes", NODE),
    ("primitive", "meta_attributes", RESOURCE),
    ("group", "meta_attributes", GROUP),
    ("clone", "meta_attributes", CLONE),
    ("op", "meta_attributes", OPERATION),
];

/// Writes out every default of which the document does not speak. Returns how many that are.
fn state(element: &mut Element, document: &str) -> usize {
    let mut count = element.children_mut().map(|e| state(e, document)).sum();
    if let Some((_, set, options)) = HOMES.iter().find(|(name, ..)| *name == element.name()) {
        let id = format!("{}-defaults", element.id().unwrap_or("cluster"));
        let mut set = Element::new(set).with_attr("id", &id);
        let is_unsaid = |o: &&Setting| !o.names().any(|name| document.contains(name));
        for option in options.iter().filter(is_unsaid) {
            if !option.default.is_empty() {
                let pair = Element::new("nvpair")
                    .with_attr("id", format!("{id}-{}", option.name))
                    .with_attr("name", option.name);
                set.push(pair.with_attr("value", option.default));
                count += 1;
            }
        }
        element.push(set);
    }
    count
}

fn actions(cib: &Element) -> Vec<(String, Option<String>)> {
    let decision = scheduler::schedule(cib, generator::NOW_S);
    let actions = decision.graph.synapses.iter().flat_map(|s| &s.actions);
    actions.map(|a| (a.key.clone(), a.node.clone())).collect()
}

#[test]
fn no_decision_changes() {
    for seed in 0..200 {
        let document = generator::document(seed);
        let plain = Element::parse(&document).unwrap();
        let mut stated = plain.clone();
        assert!(state(stated.child_mut("configuration").unwrap(), &document) > 0);
        assert_eq!(actions(&stated), actions(&plain), "seed {seed}");
    }
}
