//! daemon-crash: crmd is killed on the node that runs a resource. This must not cause an outage.

use super::{Baseline, EFFECT_LIMIT, POLL, report::Run};
use crate::{clock::Moment, error::LabError, layout::IN_NODE_SHARED, remote::Lab, wait::wait_for};
use std::{fs, time::Duration};

/// What must hold.
pub(super) const EXPECTATIONS: [&str; 4] = [
    "the service keeps running as the same process",
    "nothing is started or stopped anywhere",
    "no node is fenced",
    "crmd restarts, is a member again and resumes monitoring",
];

const TOOL_LIMIT: Duration = Duration::from_secs(5);

pub(super) fn play(before: &mut Baseline<'_>) -> Result<Run, LabError> {
    let (resource, node) = (before.resource.clone(), before.node.clone());
    let start = before.cluster.last_start(&resource)?;
    let incarnation = incarnation(before, &node)?;
    let began = Moment::now().boottime_ms;
    let program = format!("{IN_NODE_SHARED}/bin/systole");
    let killed = before.lab().exec(
        &node,
        &[&program, "lab", "crash-program", "crmd"],
        TOOL_LIMIT,
    )?;
    if killed.code != 0 {
        return Err(LabError::Message(format!(
            "crmd of {node} could not be killed: {}",
            killed.text.trim()
        )));
    }
    let back = wait_for(
        &format!("the return of crmd on {node}"),
        EFFECT_LIMIT,
        POLL * 5,
        || Ok((self::incarnation(before, &node)? > incarnation).then(|| Moment::now().boottime_ms)),
    )?;
    let monitored = wait_for("the next monitor", EFFECT_LIMIT, POLL, || {
        Ok(last_look(before.lab(), &node, &resource).filter(|at| *at > back))
    })?;
    before.cluster.settle()?;
    let mut run = Run {
        began_ms: began,
        ..before.run()?
    };
    run.span("return_ms", began, back);
    run.span("monitored_again_ms", began, monitored);
    let alive = before
        .lab()
        .exec(
            &node,
            &["sh", "-c", "kill -0 $0", &start.pid.to_string()],
            TOOL_LIMIT,
        )?
        .code
        == 0;
    let last = before.cluster.last_start(&resource)?;
    run.expect(alive && last == start, || {
        format!("{resource} is no longer process {}", start.pid)
    });
    run.downtime_ms.insert(resource, 0.0);
    Ok(run)
}

/// Returns the incarnation of a member's daemon as the coordinator sees it, or 0 if it is not online.
fn incarnation(before: &Baseline<'_>, node: &str) -> Result<u64, LabError> {
    let view = before.cluster.view()?;
    let member = view
        .members
        .iter()
        .find(|m| &*m.node == node && m.state == "online");
    Ok(member.map_or(0, |m| m.incarnation))
}

/// Returns when a resource was last monitored, on the clock of the events. The agent touches a file at each monitor.
fn last_look(lab: &Lab, node: &str, resource: &str) -> Option<f64> {
    let trace = lab
        .layout()
        .run(node)
        .join(format!("resource-agents/Audited-{resource}.monitored"));
    let age = fs::metadata(trace).ok()?.modified().ok()?.elapsed().ok()?;
    Some(Moment::now().boottime_ms - age.as_secs_f64() * 1000.0)
}
