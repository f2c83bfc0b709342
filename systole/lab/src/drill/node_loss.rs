//! node-crash, power-loss, partition, pause and the like: nodes that run resources are lost in different ways.
//! Everything they ran must be recovered elsewhere, but only after they are proven down.

use super::{Baseline, Drill, EFFECT_LIMIT, POLL, REJOIN_LIMIT, at_once, report::Run};
use crate::{
    clock::Moment, error::LabError, events::Event, layout::Power, remote::Lab, wait::wait_for,
};
use diagnosis::drill::{Effect, Forecast};
use std::{thread::sleep, time::Duration};

/// What must hold.
pub(super) const EXPECTATIONS: [&str; 5] = [
    "the lost node is fenced, and its resources start elsewhere only after that is proven",
    "every resource it ran starts on another node",
    "no other resource is started or stopped",
    "no other node is fenced",
    "the lost node rejoins the cluster",
];

/// How long to wait before the fault. A device's "off" counts only if it has reported "on" before, and nodes that boot at the
/// same time are queried a little later.
const KNOWN_AFTER: Duration = Duration::from_secs(5);

pub(super) fn play(drill: Drill, before: &mut Baseline<'_>, number: u32) -> Result<Run, LabError> {
    if drill == Drill::PowerLoss {
        sleep(KNOWN_AFTER);
    }
    let mut victims = victims(drill, before)?;
    if drill == Drill::DeviceDead && number.is_multiple_of(2) {
        victims = others(before.lab(), &victims);
    }
    // A lab's node boots at once, and could take its own resources back before the others have. So it waits, unless it is
    // cut off anyway, or its device only resets it: then its new life is the proof.
    let power = before.lab().spec().power;
    let by_watchdog = power == Power::Watchdog;
    let resets = matches!(power, Power::HetznerRobot | Power::ExternalIpmi);
    let is_cut = matches!(
        drill,
        Drill::Partition | Drill::OneWayCut | Drill::DeviceDead
    );
    let held = match by_watchdog || !(is_cut || resets) {
        true => victims.clone(),
        false => Vec::new(),
    };
    let hold = |hold| {
        held.iter()
            .try_for_each(|n| before.lab().hold_boot(n, hold))
    };
    hold(true)?;
    let began = Moment::now().boottime_ms;
    strike(drill, before.lab(), &victims)?;
    if is_cut && 2 * victims.len() == before.lab().spec().members().count() {
        victims = losers(before, victims).or_else(|e| before.lab().heal().and(Err(e)))?;
    }
    let forecast = before.everything.forecast(&Effect::Loss(victims.clone()))?;
    let moving: Vec<String> = before
        .active
        .iter()
        .filter(|(r, n)| victims.contains(n) && before.everything.is_taken_over(r, &forecast))
        .map(|(r, _)| r.clone())
        .collect();
    let recovered = |resource: &String| {
        before.wait_audit(&format!("the start of {resource} elsewhere"), |e| {
            let is_back = resets && !is_cut;
            e.event == "started"
                && e.resource == *resource
                && (is_back || !victims.contains(&e.node))
        })
    };
    let starts = moving.iter().map(recovered).collect::<Result<Vec<_>, _>>();
    // In any case, restore the links before anybody else uses the lab.
    if by_watchdog {
        // A node that has stopped everything is reset only when it learns that it was given up.
        before.lab().heal()?;
    }
    let fenced = fenced(before, &victims);
    let survivors = before.everything.survivors(before.cluster, &forecast);
    // The start of a resource that is not audited is known only from the cluster, and a little late.
    let served_ms = before
        .everything
        .moves_unaudited(&before.active, &forecast)
        .then(|| Moment::now().boottime_ms);
    if is_cut {
        before.lab().heal()?;
    }
    hold(false)?;
    fenced?;
    let (starts, survivors) = (starts?, survivors?);
    let mut broken = Vec::new();
    let mut back = Vec::new();
    for victim in &victims {
        match rejoin(before, victim) {
            Ok(event) => back.push(event),
            Err(e) => broken.push(e.to_string()),
        }
    }
    let mut run = Run {
        began_ms: began,
        broken,
        survivors: Some(survivors),
        ..before.run()?
    };
    run.events.extend(back);
    run.events
        .sort_by(|a, b| a.at.boottime_ms.total_cmp(&b.at.boottime_ms));
    measure(&mut run, &victims, &starts, served_ms);
    check_order(before, &mut run, &victims, &moving);
    before.forecast = Forecast {
        fenced: victims.into_iter().collect(),
        ..forecast
    };
    Ok(run)
}

/// Returns the nodes to strike: the node of the resource. With double-crash also the coordinator, or another node if they are the
/// same.
fn victims(drill: Drill, before: &Baseline<'_>) -> Result<Vec<String>, LabError> {
    let mut victims = before.struck.clone();
    if drill == Drill::DoubleCrash {
        let coordinator = before.cluster.view()?.node;
        let nodes = before.lab().spec().nodes.iter().cloned();
        let second = std::iter::once(coordinator)
            .chain(nodes)
            .find(|n| *n != before.node);
        victims.extend(second);
    }
    Ok(victims)
}

fn strike(drill: Drill, lab: &Lab, victims: &[String]) -> Result<(), LabError> {
    match drill {
        Drill::PowerLoss => at_once(victims, |v| lab.off(v)),
        Drill::NodeSilent => at_once(victims, |v| lab.silence(v)),
        Drill::Pause => at_once(victims, |v| lab.pause(v, true)),
        Drill::Partition => cut(lab, victims, true),
        Drill::OneWayCut => cut(lab, victims, false),
        Drill::DeviceDead => {
            others(lab, victims)
                .iter()
                .try_for_each(|n| lab.break_device(n))?;
            cut(lab, victims, true)
        }
        _ => at_once(victims, |v| lab.kill(v)),
    }
}

fn cut(lab: &Lab, victims: &[String], both: bool) -> Result<(), LabError> {
    let others = others(lab, victims);
    let mut pairs = others
        .iter()
        .flat_map(|o| victims.iter().map(move |v| (v, o)));
    pairs.try_for_each(|(victim, other)| lab.cut(victim, other, both, None))
}

fn others(lab: &Lab, nodes: &[String]) -> Vec<String> {
    let members = lab.spec().members();
    members.filter(|n| !nodes.contains(n)).cloned().collect()
}

/// Waits until a node of either half is fenced, and returns that half.
fn losers(before: &Baseline<'_>, half: Vec<String>) -> Result<Vec<String>, LabError> {
    let first = wait_for("the fencing of either half", EFFECT_LIMIT, POLL, || {
        let mut power = before.power()?.into_iter();
        Ok(power.find(|e| e.event == "fence-request").map(|e| e.node))
    })?;
    Ok(match half.contains(&first) {
        true => half,
        false => others(before.lab(), &half),
    })
}

/// Waits until all victims are proven down.
fn fenced(before: &Baseline<'_>, victims: &[String]) -> Result<(), LabError> {
    let what = format!("the fencing of {}", victims.join(" and "));
    wait_for(&what, EFFECT_LIMIT, POLL, || {
        let power = before.power()?;
        let down = |victim: &String| {
            power
                .iter()
                .any(|e| e.event == "fence-done" && e.node == *victim)
        };
        Ok(victims.iter().all(down).then_some(()))
    })
}

/// Returns the moment at which the node is a member again.
pub(super) fn rejoin(before: &Baseline<'_>, victim: &str) -> Result<Event, LabError> {
    wait_for("switching the node on again", EFFECT_LIMIT, POLL, || {
        Ok(before
            .power()?
            .iter()
            .any(|e| e.event == "boot" && e.node == victim)
            .then_some(()))
    })?;
    wait_for(
        &format!("the return of {victim} as a member"),
        REJOIN_LIMIT,
        Duration::from_millis(20),
        || {
            let view = before.cluster.view()?;
            let member = view
                .members
                .iter()
                .find(|m| &*m.node == victim && m.state == "online");
            Ok(member.map(|m| Event::now("member").node(victim, m.life)))
        },
    )
}

/// Returns the time of the last event of this kind among these nodes.
fn moment(run: &Run, event: &str, nodes: &[String]) -> Option<f64> {
    run.events
        .iter()
        .filter(|e| e.event == event && nodes.contains(&e.node))
        .map(|e| e.at.boottime_ms)
        .reduce(f64::max)
}

fn measure(run: &mut Run, victims: &[String], starts: &[Event], served_ms: Option<f64>) {
    let began = run.began_ms;
    let asked = moment(run, "fence-request", victims).unwrap_or(began);
    let fenced = moment(run, "fence-done", victims).unwrap_or(asked);
    let last = starts
        .iter()
        .map(|e| e.at.boottime_ms)
        .chain(served_ms)
        .reduce(f64::max)
        .unwrap_or(fenced);
    run.span("detection_ms", began, asked);
    run.span("fencing_ms", asked, fenced);
    run.span("start_ms", fenced, last);
    run.span("failover_ms", began, last);
    if let (Some(boot), Some(member)) =
        (moment(run, "boot", victims), moment(run, "member", victims))
    {
        run.span("rejoin_ms", boot.max(last), member);
    }
    for start in starts {
        run.downtime_ms
            .insert(start.resource.clone(), start.at.boottime_ms - began);
    }
}

/// Checks that nothing was started before its node was proven down.
fn check_order(before: &Baseline<'_>, run: &mut Run, victims: &[String], moving: &[String]) {
    for victim in victims {
        let home = |r: &String| before.active.get(r) == Some(victim);
        let fenced = moment(run, "fence-done", std::slice::from_ref(victim));
        run.expect(fenced.is_some(), || format!("{victim} was not fenced"));
        let by_watchdog = before.lab().spec().power == Power::Watchdog;
        let stopped = moment(run, "stopped", std::slice::from_ref(victim)).filter(|_| by_watchdog);
        let proven = stopped.or(fenced).unwrap_or(f64::MAX);
        let early: Vec<String> = run
            .events
            .iter()
            .filter(|e| e.event == "start" && moving.contains(&e.resource) && home(&e.resource))
            .filter(|e| e.at.boottime_ms < proven)
            .map(|e| format!("{} on {}", e.resource, e.node))
            .collect();
        run.expect(early.is_empty(), || {
            format!(
                "started before {victim} was proven down: {}",
                early.join(", ")
            )
        });
    }
}
