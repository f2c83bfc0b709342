//! What must hold for every decision, whatever Pacemaker decides: no action meets a resource that is not in the state for it
//! ([`states`]), and repeated scheduling comes to rest.
//!
//! Each configuration is brought to rest. Then each of its resources is stopped in turn, and started again.

#![allow(
    clippy::unwrap_used,
    reason = "a document of ours that cannot be read is a broken test"
)]

mod effects;
mod states;

use crate::{
    generator::{self, NOW_S},
    recorded,
    small::{DUMMY, Small},
};
use cib::Element;
use scheduler::{
    graph::{Action, ActionKind},
    view::{NodeKind, View},
};
use std::{fs, path::Path};

/// The number of transitions after which a cluster must be at rest.
const ROUNDS: usize = 12;

/// One seed for each rare rule that only the properties cover.
const ONCE_BROKEN: [u64; 14] = [
    791,  // A promotion is blocked with its start.
    1354, // `stop_unexpected` does not apply to an unmanaged resource,
    1795, // nor if the expected copy has failed.
    2173, // A stop waits for a blocked demotion.
    3903, // A failed stop bans all instances.
    3971, // Instances that a colocation blocks restart nothing,
    7254, // nor do those that an ordering blocks.
    4097, // A restarted instance is promoted again.
    4553, // An unmanaged instance is monitored in its role.
    7837, // An instance that loses its partner is demoted before it stops.
    8161, // Instances do not trade nodes.
    8262, // An interleaved clone keeps away from all instances of another.
    8712, // An old failure does not renew a monitor.
    9069, // A cycle of colocations does not pass capacity back and forth.
];

/// The seeds that do not come to rest, as docs/limits.md says. In the first, two resources must be both together and apart. In
/// the second, a clone takes the capacity of a group that it is ordered after.
const RESTLESS: [u64; 2] = [4649, 8917];

#[test]
fn a_dependent_that_a_colocation_blocks_is_not_monitored() {
    let resources = ["db", "app", "worker"].map(|id| {
        format!(r#"<primitive id="{id}" {DUMMY}><operations><op id="{id}-check" name="monitor" interval="10s"/></operations></primitive>"#)
    });
    let small = Small {
        options: &[("stonith-enabled", "false")],
        nodes: &["node1", "node2"],
        resources: &resources.concat(),
        constraints: r#"<rsc_order id="o1" first="db" then="app"/><rsc_order id="o2" first="app" then="worker"/>
            <rsc_colocation id="c1" rsc="worker" with-rsc="app" score="INFINITY"/>"#,
        ..Small::default()
    };
    check_all([("chain".to_owned(), small.cib())]);
}

#[test]
fn hold_on_random_configurations() {
    check_seeds((0..200).chain(ONCE_BROKEN));
}

#[test]
#[ignore = "soak: takes minutes"]
fn hold_on_many_random_configurations() {
    check_seeds((0..10_000).filter(|seed| !RESTLESS.contains(seed)));
}

#[test]
#[ignore = "soak: every recorded configuration in ../shared"]
fn hold_on_recorded_configurations() {
    let Some(dir) = recorded::data() else {
        return println!("skipped: the recorded cases are not beside the workspace");
    };
    let cases = fs::read_dir(dir.join("xml")).unwrap().map(|entry| {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().display().to_string();
        (
            name,
            Element::parse(&fs::read_to_string(path).unwrap()).unwrap(),
        )
    });
    // A cluster of ours has no remote or guest nodes.
    let has_only_members = |cib: &Element| {
        View::of(cib, NOW_S)
            .nodes
            .iter()
            .all(|node| node.kind == NodeKind::Member)
    };
    check_all(cases.filter(|(_, cib)| has_only_members(cib)));
}

fn check_seeds(seeds: impl Iterator<Item = u64>) {
    check_all(seeds.map(|seed| {
        let text = match seed % 2 {
            0 => generator::document(seed),
            _ => generator::interdependent(seed),
        };
        (format!("seed-{seed}"), Element::parse(&text).unwrap())
    }));
}

/// A broken property, and the document on which the scheduler broke it.
struct Violation {
    text: String,
    cib: Element,
}

/// Fails with one line for each configuration that breaks a property, and keeps the input of that decision for `crm_simulate`.
fn check_all(cases: impl IntoIterator<Item = (String, Element)>) {
    let kept = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let (mut checked, mut wrong) = (0, Vec::new());
    for (name, cib) in cases {
        checked += 1;
        if let Err(violation) = stop_each(cib) {
            fs::write(kept.join(format!("{name}.xml")), violation.cib.to_xml()).unwrap();
            wrong.push(format!("{name}: {}", violation.text));
        }
    }
    println!("{checked} configurations were checked");
    assert!(
        wrong.is_empty(),
        "the inputs are in {}:\n{}",
        kept.display(),
        wrong.join("\n")
    );
}

fn stop_each(cib: Element) -> Result<(), Violation> {
    let mut now_s = NOW_S;
    let resting = come_to_rest(cib, &mut now_s, "at first")?;
    let configuration = resting.child("configuration").unwrap();
    let resources = configuration.descendants().filter(|e| is_resource(e));
    for id in resources.filter_map(Element::id) {
        let mut cib = resting.clone();
        disable(cib.child_or_insert("configuration"), id);
        let mut cib = come_to_rest(cib, &mut now_s, &format!("stopping {id}"))?;
        *cib.child_or_insert("configuration") = configuration.clone();
        come_to_rest(cib, &mut now_s, &format!("starting {id}"))?;
    }
    Ok(())
}

/// Carries out one transition after the other, a second apart, until there is nothing to do.
fn come_to_rest(mut cib: Element, now_s: &mut i64, step: &str) -> Result<Element, Violation> {
    let mut last = Vec::new();
    for _ in 0..ROUNDS {
        *now_s += 1;
        let graph = scheduler::schedule(&cib, *now_s).graph;
        let actions = graph.synapses.iter().flat_map(|synapse| &synapse.actions);
        let only_cancels = actions
            .clone()
            .all(|action| !changes_status(action) || action.operation == "cancel");
        last = actions
            .filter(|action| changes_status(action))
            .map(Action::label)
            .collect();
        if last.is_empty() {
            return Ok(cib);
        }
        if let Err(text) = states::check(&View::of(&cib, *now_s), &graph) {
            let text = format!("{step}: {text}");
            return Err(Violation { text, cib });
        }
        let next = effects::carry_out(&cib, &graph, *now_s);
        // In maintenance, a monitor that has once failed is cancelled by every transition. That has no effect.
        if only_cancels && next == cib {
            return Ok(cib);
        }
        cib = next;
    }
    let text = format!(
        "{step}: no rest; the last transition was {}",
        last.join(", ")
    );
    Err(Violation { text, cib })
}

/// Notifications leave no trace in the status, so they cause no further transition.
fn changes_status(action: &Action) -> bool {
    action.kind != ActionKind::Pseudo && action.operation != "notify"
}

fn is_resource(element: &Element) -> bool {
    matches!(
        element.name(),
        "primitive" | "group" | "clone" | "master" | "bundle"
    )
}

/// Gives the resource `id` the target role `Stopped`, in a block that takes precedence over its others.
fn disable(element: &mut Element, id: &str) {
    if is_resource(element) && element.id() == Some(id) {
        let block = r#"<meta_attributes id="disabled" score="INFINITY"><nvpair id="disabled-role" name="target-role" value="Stopped"/></meta_attributes>"#;
        return element.push(Element::parse(block).unwrap());
    }
    element.children_mut().for_each(|child| disable(child, id));
}
