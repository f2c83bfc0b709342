//! one-by-one: nodes crash one after another and stay off, until the last one runs everything.

use super::{Baseline, EFFECT_LIMIT, POLL, node_loss::rejoin, report::Run};
use crate::{clock::Moment, error::LabError, wait::wait_for};

/// What must hold.
pub(super) const EXPECTATIONS: [&str; 4] = [
    "after each crash, every resource is active on a node that is left",
    "the lost node loses its vote, so that the next loss is survived, too",
    "the last node is not fenced",
    "all nodes rejoin the cluster when they are switched on",
];

pub(super) fn play(before: &mut Baseline<'_>) -> Result<Run, LabError> {
    let lab = before.lab();
    let began_ms = Moment::now().boottime_ms;
    let mut lost = Vec::new();
    let outages = crash_all_but_one(before, &mut lost);
    // In any case, bring the nodes back before anybody else uses the lab.
    for node in &lost {
        lab.keep_off(node, false)?;
        lab.on(node)?;
    }
    let outages = outages?;
    let back = lost.iter().map(|node| rejoin(before, node));
    let back = back.collect::<Result<Vec<_>, _>>()?;
    let mut run = Run {
        began_ms,
        ..before.run()?
    };
    run.events.extend(back);
    for (left, outage_ms) in (1..lab.spec().nodes.len()).rev().zip(outages) {
        run.span(&format!("down_to_{left}_ms"), 0.0, outage_ms);
    }
    before.allow_any_move(&lost);
    Ok(run)
}

/// Crashes the node of the observed resource, again and again. Returns how long it took each time until everything was active.
fn crash_all_but_one(before: &Baseline<'_>, lost: &mut Vec<String>) -> Result<Vec<f64>, LabError> {
    let (lab, mut outages, mut victim) = (before.lab(), Vec::new(), before.node.clone());
    for _ in 1..lab.spec().nodes.len() {
        lab.keep_off(&victim, true)?;
        lost.push(victim.clone());
        let crashed_ms = Moment::now().boottime_ms;
        lab.kill(&victim)?;
        let what = format!("the recovery of everything after the crash of {victim}");
        victim = wait_for(&what, EFFECT_LIMIT, POLL, || {
            let mut active = lab.audit()?.active;
            let is_served = before.is_served(&active);
            Ok(active.remove(&before.resource).filter(|_| is_served))
        })?;
        let starts = before.audit()?.into_iter().filter(|e| e.event == "start");
        outages.push(starts.map(|e| e.at.boottime_ms).fold(crashed_ms, f64::max) - crashed_ms);
        wait_for(
            "the removal of lost voters",
            EFFECT_LIMIT,
            10 * POLL,
            || {
                let view = before.cluster.view()?;
                let votes = view.members.iter().any(|m| m.votes && !m.is_here());
                Ok((view.idle && !votes).then_some(()))
            },
        )?;
    }
    Ok(outages)
}
