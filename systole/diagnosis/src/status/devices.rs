//! Finds fence devices that do not work. Those without a monitor are checked, all at once, through the fencing daemon of this node.

use super::{Problem, fencing::Fencing, problem};
use crate::reports;
use cib::{Element, fencing::Action, marks::UNFENCEABLE};
use client::{nodes, source::Source};
use proto::fencing::{
    CheckRequest, DevicesRequest, Lookout, MonitorRequest, fencing_client::FencingClient,
};
use protocol::{
    confirmation::Confirmation,
    fencing::{FenceRecord, LeftOff},
    ids::NodeName,
    request::{Request, Response},
    view::NodeView,
};
use serde::Serialize;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use tokio::{runtime::Builder, task::JoinSet, time::timeout_at};
use tonic::{Code, transport::Channel};
use transport::config::Config;

/// A management board takes some seconds to accept a login.
const LIMIT: Duration = Duration::from_secs(8);
/// A server may take this many seconds to boot.
const BOOT_S: i64 = 600;
/// Extra time for the daemon to report that a device timed out.
const MARGIN: Duration = Duration::from_secs(1);

/// The answer of a device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Checked {
    pub(super) device: String,
    /// Why it does not work. `None` if it works.
    pub(super) problem: Option<String>,
}

/// The nodes whose devices have stopped reporting their power. A device that proves nothing is not expected to report.
pub(super) fn silent<'a>(live: &'a NodeView, fencing: &Fencing) -> Vec<&'a str> {
    let silent = live
        .members
        .iter()
        .filter(|m| m.devices_silent || fencing.unanswered.iter().any(|node| **node == *m.node));
    let names = silent.map(|m| &*m.node);
    names.filter(|node| fencing.can(node)).collect()
}

/// The nodes that have failed a `systole fence check`.
pub(super) fn failed_check(cib: &Element) -> Vec<String> {
    let mut targets = Vec::new();
    for node in nodes::all(cib) {
        let attributes = nodes::transient_attributes(cib, &node);
        let noted = attributes.iter().filter(|(name, _)| *name == UNFENCEABLE);
        targets.extend(noted.flat_map(|(_, names)| names.split_whitespace().map(str::to_owned)));
    }
    targets.sort();
    targets.dedup();
    targets
}

/// Those of these nodes for which the devices still do not answer: to this node, or if `everywhere` is set, to any.
pub(super) fn unanswered(mut targets: Vec<String>, everywhere: bool) -> Vec<String> {
    if targets.is_empty() {
        return targets;
    }
    let request = CheckRequest {
        targets: targets.clone(),
        timeout_ms: u64::try_from(LIMIT.as_millis()).unwrap_or(u64::MAX),
        everywhere,
    };
    let looks = client::fencing::Fencing::connect().and_then(|mut daemon| daemon.check(request));
    let looks = looks.unwrap_or_default();
    targets.retain(|node| is_unanswered(&looks, node));
    targets
}

/// Whether every fencing level of a node has a device that fails for it, and answers to nobody.
fn is_unanswered(looks: &[Lookout], node: &str) -> bool {
    let ways = || {
        looks
            .iter()
            .flat_map(|look| &look.ways)
            .filter(|way| way.target == node)
    };
    let obeys = |answer: &str| matches!(answer, "on" | "off" | "mute");
    let works = |device: &str| ways().any(|way| way.device == device && obeys(&way.answer));
    let dead = ways().filter(|way| way.answer == "failed" && !works(&way.device));
    let dead = Vec::from_iter(dead.map(|way| way.level));
    !dead.is_empty() && ways().all(|way| !obeys(&way.answer) || dead.contains(&way.level))
}

/// The problem of these nodes.
pub(super) fn silence(nodes: &[&str]) -> Option<Problem> {
    let names = nodes.join(" and ");
    (!nodes.is_empty()).then(|| {
        problem(
            format!("The fence device of {names} has stopped answering: without it, the resources of a lost node wait."),
            "check the device and the network to it: systole fence check",
        )
    })
}

/// The nodes that are still off because a fencing daemon, on any node, has failed to switch them on again.
pub(super) fn left_off(source: &mut Source, live: &NodeView) -> Vec<Problem> {
    let reports = reports::ask(source).unwrap_or_default().left_off;
    let is_current = |(node, failure): &(NodeName, LeftOff)| {
        let mut members = live.members.iter();
        members.any(|m| m.node == *node && m.life == failure.life_number && !m.is_here())
    };
    let problems = reports.into_iter().filter(is_current).map(|(node, failure)| {
        problem(
            failure.describe(&node),
            format!("check the device (systole fence check); to switch it on now: stonith_admin --unfence {node}"),
        )
    });
    problems.collect()
}

/// The nodes that a device has rebooted so recently that they may still be booting.
pub(super) fn rebooting(source: &mut Source, live: &NodeView, now_s: i64) -> Vec<String> {
    let off = Vec::from_iter(live.members.iter().filter(|m| m.state == "off"));
    let daemon = source.live().ok().filter(|_| !off.is_empty());
    let (request, limit) = (Request::FenceHistory { target: None }, reports::LIMIT);
    let answer = daemon.and_then(|daemon| daemon.request(&request, Some(limit)).ok());
    let Some(Response::FenceHistory(records)) = answer else {
        return Vec::new();
    };
    let is_reboot = |record: &FenceRecord| {
        let by_device = [Confirmation::VerifiedOff, Confirmation::ReportedByAgent];
        Action::of(&record.action) == Action::Reboot
            && record.proven.is_some_and(|how| by_device.contains(&how))
            && now_s - record.at_s < BOOT_S
    };
    // The newest record comes first.
    let last = |node: &NodeName| records.iter().find(|record| record.target == *node);
    let rebooted = off.iter().filter(|m| last(&m.node).is_some_and(is_reboot));
    rebooted.map(|m| m.node.to_string()).collect()
}

/// Checks those of these devices that this node may use. Returns their answers, and the devices that have given none by `until`.
/// Returns nothing if the daemon does not answer, which is reported as another problem.
pub(super) fn ask(
    config: &Config,
    devices: &[String],
    until: Instant,
) -> (Vec<Checked>, Vec<String>) {
    if devices.is_empty() {
        return Default::default();
    }
    let runtime = Builder::new_current_thread().enable_all().build().ok();
    let checked = runtime.and_then(|runtime| runtime.block_on(ask_all(config, devices, until)));
    checked.unwrap_or_default()
}

async fn ask_all(
    config: &Config,
    devices: &[String],
    until: Instant,
) -> Option<(Vec<Checked>, Vec<String>)> {
    let known = async {
        let socket = config.paths.stonithd_socket();
        let limit_ms = config.timing.local_connect_timeout_ms;
        let channel = transport::local::connect(&socket, limit_ms).await.ok()?;
        let mut client = FencingClient::new(channel);
        let mut request = tonic::Request::new(DevicesRequest {});
        request.set_timeout(LIMIT);
        let known = client.devices(request).await.ok()?.into_inner().devices;
        Some((client, known))
    };
    let (client, known) = timeout_at(until.into(), known).await.ok()??;
    let mut asking = JoinSet::new();
    for device in known {
        if device.runs_here && devices.contains(&device.id) {
            let answer = timeout_at(until.into(), check(client.clone(), device.id.clone()));
            asking.spawn(async move { (device.id, answer.await) });
        }
    }
    let answers = BTreeMap::from_iter(asking.join_all().await);
    let (mut checked, mut late) = (Vec::new(), Vec::new());
    for (device, answer) in answers {
        match answer {
            Ok(answer) => checked.extend(answer),
            Err(_) => late.push(device),
        }
    }
    Some((checked, late))
}

/// Returns `None` if this user may not use devices, which says nothing about the device.
async fn check(mut client: FencingClient<Channel>, device: String) -> Option<Checked> {
    let mut request = tonic::Request::new(MonitorRequest {
        device: device.clone(),
        timeout_ms: u64::try_from(LIMIT.as_millis()).unwrap_or(u64::MAX),
    });
    request.set_timeout(LIMIT + MARGIN);
    let problem = match client.monitor(request).await {
        Ok(reply) => {
            let reply = reply.into_inner();
            (!reply.ok).then_some(reply.reason)
        }
        // tonic reports its own time-out as a cancellation.
        Err(status) if matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled) => {
            Some(format!("no answer within {} s", LIMIT.as_secs()))
        }
        Err(status) if status.code() == Code::PermissionDenied => return None,
        Err(status) => Some(status.message().to_owned()),
    };
    Some(Checked { device, problem })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::fencing::Way;

    #[test]
    fn a_node_is_unanswered_while_no_level_works() {
        let is = |ways: &[(u32, &str, &str)]| {
            let ways = ways.iter().map(|(level, device, answer)| Way {
                target: "beta".to_owned(),
                level: *level,
                device: (*device).to_owned(),
                answer: (*answer).to_owned(),
                ..Way::default()
            });
            let look = Lookout {
                ways: ways.collect(),
                ..Lookout::default()
            };
            is_unanswered(&[look], "beta")
        };
        assert!(is(&[(1, "bmc", "failed")]));
        assert!(is(&[(1, "left", "failed"), (1, "right", "on")]));
        assert!(!is(&[(1, "bmc", "failed"), (1, "bmc", "on")]));
        assert!(!is(&[(1, "bmc", "failed"), (2, "outlet", "on")]));
        assert!(!is(&[]));
    }
}
