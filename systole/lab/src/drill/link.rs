//! link-loss: one of two networks fails for all nodes at once. The only effect must be a line in the log.

use super::{Baseline, EFFECT_LIMIT, report::Run};
use crate::{clock::Moment, error::LabError, wait::wait_for};
use protocol::request::Request;
use std::{
    thread,
    time::{Duration, Instant},
};

/// What must hold.
pub(super) const EXPECTATIONS: [&str; 4] = [
    "no member is lost",
    "nothing is started or stopped anywhere, and no node is fenced",
    "changes are committed throughout",
    "every daemon logs which link is lost",
];

/// How long the network is down: longer than a member may be silent by default.
const AWAY: Duration = Duration::from_secs(9);
/// Pause between two changes.
const PAUSE: Duration = Duration::from_millis(100);
/// Node attribute that is changed all the time.
const ATTRIBUTE: &str = "drill-link-loss";

pub(super) fn play(before: &mut Baseline<'_>, number: u32) -> Result<Run, LabError> {
    let link = number as usize % before.lab().spec().links;
    let began = Moment::now().boottime_ms;
    cut(before, link)?;
    let watched = watch(before);
    let silent = unsaid(before, link);
    before.lab().heal()?;
    let (longest, lost) = watched?;
    back(before)?;
    before.cluster.settle()?;
    let mut run = Run {
        began_ms: began,
        ..before.run()?
    };
    run.span("longest_commit_ms", 0.0, longest);
    run.downtime_ms.insert(before.resource.clone(), 0.0);
    run.expect_none("lost as members:", &lost);
    run.expect_none("the lost link was not logged on", &silent);
    Ok(run)
}

/// Cuts this link between every pair of nodes.
fn cut(before: &Baseline<'_>, link: usize) -> Result<(), LabError> {
    let nodes = &before.lab().spec().nodes;
    for (at, one) in nodes.iter().enumerate() {
        for other in nodes.iter().skip(at + 1) {
            before.lab().cut(one, other, true, Some(link))?;
        }
    }
    Ok(())
}

/// Makes changes all the time. Returns the longest time until one was committed, and which members were not online at some point.
fn watch(before: &Baseline<'_>) -> Result<(f64, Vec<String>), LabError> {
    let client = before.cluster.coordinator()?;
    let mut longest = Duration::ZERO;
    let mut lost = Vec::new();
    let end = Instant::now() + AWAY;
    let mut value = 0;
    while Instant::now() < end {
        value += 1;
        let request = Request::Attribute {
            node: before.node.as_str().into(),
            name: ATTRIBUTE.into(),
            value: Some(value.to_string()),
        };
        let asked = Instant::now();
        client.call(&request, EFFECT_LIMIT)?;
        longest = longest.max(asked.elapsed());
        let view = client.state(EFFECT_LIMIT)?;
        let away = view.members.iter().filter(|m| m.state != "online");
        lost.extend(away.map(|m| format!("{} ({})", m.node, m.state)));
        thread::sleep(PAUSE);
    }
    lost.dedup();
    Ok((longest.as_secs_f64() * 1000.0, lost))
}

/// Waits until every daemon has logged that every link works again, because the next run cuts the other network.
fn back(before: &Baseline<'_>) -> Result<(), LabError> {
    wait_for("the return of all links", EFFECT_LIMIT, PAUSE, || {
        let mut nodes = before.lab().spec().nodes.iter();
        Ok(nodes.all(|n| away(before, n).is_empty()).then_some(()))
    })
}

/// Returns the links that are lost according to the latest lines in a node's log.
fn away(before: &Baseline<'_>, node: &str) -> Vec<String> {
    let log = std::fs::read_to_string(before.lab().layout().node_log(node)).unwrap_or_default();
    let mut links = std::collections::BTreeMap::new();
    for line in log.lines() {
        let Some((_, said)) = line.split_once(" link ") else {
            continue;
        };
        if let Some((link, _)) = said.split_once(" is lost") {
            links.insert(link, true);
        } else if let Some((link, _)) = said.split_once(" works again") {
            links.insert(link, false);
        }
    }
    let lost = links.into_iter().filter(|(_, lost)| *lost);
    lost.map(|(link, _)| format!("{node}: {link}")).collect()
}

/// Returns the nodes that have not logged the loss of the link.
fn unsaid(before: &Baseline<'_>, link: usize) -> Vec<String> {
    let word = format!("link {link}");
    let said = |node: &&String| {
        let log = std::fs::read_to_string(before.lab().layout().node_log(node));
        !log.is_ok_and(|text| {
            text.lines()
                .any(|l| l.contains(&word) && l.contains("lost"))
        })
    };
    let nodes = before.lab().spec().nodes.iter();
    nodes.filter(said).cloned().collect()
}
