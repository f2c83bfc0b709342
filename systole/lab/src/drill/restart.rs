//! full-restart and cold-start: all nodes lose power at once, or are shut down in order, and are switched on again.

use super::{Baseline, Drill, EFFECT_LIMIT, POLL, REJOIN_LIMIT, at_once, report::Run};
use crate::{clock::Moment, error::LabError, events::Event, remote::Lab, wait::wait_for};

/// What must hold.
pub(super) const EXPECTATIONS: [&str; 4] = [
    "every resource is active again, on one node only",
    "the configuration is unchanged",
    "no node is fenced",
    "all nodes are members",
];

pub(super) fn play(drill: Drill, before: &mut Baseline<'_>) -> Result<Run, LabError> {
    let configuration = configuration(before)?;
    let nodes: &[String] = &Vec::from_iter(before.lab().spec().members().cloned());
    if drill == Drill::ColdStart {
        // In turn, another node is the last.
        let (last, first): (Vec<_>, Vec<_>) = nodes.iter().partition(|n| **n == before.node);
        for node in first.into_iter().chain(last) {
            before.cluster.tool(node, &["cluster", "stop"])?;
        }
    }
    let began = Moment::now().boottime_ms;
    at_once(nodes, |node| before.lab().silence(node))?;
    at_once(nodes, |node| switch(before.lab(), node))?;
    let on = Moment::now().boottime_ms;
    let resources: Vec<&String> = before.active.keys().collect();
    let starts = resources
        .iter()
        .map(|resource| {
            wait_for(
                &format!("the start of {resource}"),
                REJOIN_LIMIT,
                POLL,
                || {
                    let audit = before.audit()?;
                    let mut starts = audit.into_iter().filter(|e| e.at.boottime_ms > on);
                    Ok(starts.find(|e| e.event == "started" && e.resource == **resource))
                },
            )
        })
        .collect::<Result<Vec<Event>, _>>()?;
    let active = before.cluster.settle()?;
    let mut run = Run {
        began_ms: began,
        ..before.run()?
    };
    let last = starts.iter().map(|e| e.at.boottime_ms).fold(on, f64::max);
    run.span("power_on_to_served_ms", on, last);
    run.span("failover_ms", began, last);
    for start in &starts {
        run.downtime_ms
            .insert(start.resource.clone(), start.at.boottime_ms - began);
    }
    run.expect(active.len() >= before.active.len(), || {
        format!("active resources afterwards: {}", active.len())
    });
    let now = self::configuration(before)?;
    run.expect(now == configuration, || {
        "the configuration has changed".into()
    });
    before.allow_any_move(&[]);
    Ok(run)
}

/// Switches a node off and on again, as the operator of the lab.
fn switch(lab: &Lab, node: &str) -> Result<(), LabError> {
    lab.off(node)?;
    lab.on(node)
}

fn configuration(before: &Baseline<'_>) -> Result<String, LabError> {
    let cib = before.cluster.coordinator()?.cib(EFFECT_LIMIT)?;
    Ok(cib
        .child("configuration")
        .map(cib::Element::to_xml)
        .unwrap_or_default())
}
