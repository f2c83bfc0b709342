//! `systole fence check`: checks from every node whether each device can fence every other node. Nothing is switched off.

use super::{
    evaluation::{self, Answer, Level, Report, Target},
    json,
    setup::gaps,
};
use crate::{configuration, table::aligned};
use cib::{Element, fencing::Kind, marks::UNFENCEABLE};
use clap::Args;
use client::{
    Failure, exit,
    fencing::Fencing,
    nodes,
    output::Output,
    source::{Source, of_daemon},
    values,
};
use diagnosis::status::{Now, numbered, pauses, wiring};
use proto::fencing::CheckRequest;
use protocol::{
    request::Request,
    view::{MemberView, NodeView},
};
use scheduler::view::View;
use std::{collections::BTreeSet, time::Duration};
use stonithd_core::Grade;

/// How long the cluster may take to accept that a device is probed again.
const PROBE_LIMIT: Duration = Duration::from_secs(3);
/// How long a device may take for one node when another command asks.
const DEVICE_LIMIT_MS: u64 = 10_000;

/// Check from every node whether its devices can fence each of the others. Nothing is switched off.
#[derive(Debug, Args)]
pub(super) struct Check {
    /// Check only whether these nodes can be fenced.
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
    /// Time limit of a device for one node (10s, 1min).
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = values::time_ms)]
    timeout: u64,
    /// Print JSON, for programs.
    #[arg(long)]
    json: bool,
    /// Print only problems, nothing if there are none. For cron, which mails any output.
    #[arg(long, conflicts_with = "json")]
    quiet: bool,
}

impl Check {
    pub(super) fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let mut source = Source::from_environment()?;
        let Now { view, live, cib } = Now::look(&mut source)?;
        let targets = self.targets(&live.members, &cib)?;
        let mut report = ask(&targets, self.timeout, &live, &cib)?;
        for request in probes(&report.targets, &view)
            .into_iter()
            .filter(|_| live.quorate)
        {
            // If this user may not ask for that, the device's next monitor finds the failure.
            let _ = source
                .live()
                .map(|daemon| daemon.request(&request, Some(PROBE_LIMIT)));
        }
        if live.quorate {
            note(&mut source, &cib, &report.targets);
        }
        // Working devices are of no use if the cluster may not use them, or may not believe them.
        let lacks_witness = gaps::needs_witness(&report, &live.members);
        report.problems.extend(lacks_witness.then(gaps::witness));
        report.problems.extend(wiring(&live));
        report
            .problems
            .extend(pauses::with_pending(&live.pauses, &view));
        report.ok = report.problems.is_empty();
        match (self.json, self.quiet) {
            (true, _) => output.line(&json(&report)?),
            (_, true) => numbered(&report.problems).for_each(|line| output.line(&line)),
            _ => lines(&report).iter().for_each(|line| output.line(line)),
        }
        Ok(match report.ok {
            true => exit::OK,
            false => exit::ERROR,
        })
    }

    fn targets(&self, members: &[MemberView], cib: &Element) -> Result<Vec<String>, Failure> {
        let names: Vec<&str> = may_be_fenced(members, cib).collect();
        if self.nodes.is_empty() {
            return Ok(names.into_iter().map(str::to_owned).collect());
        }
        let known = |wanted: &String| {
            let mut names = names.iter();
            let name = names.find(|name| name.eq_ignore_ascii_case(wanted));
            name.map(|name| (*name).to_owned()).ok_or_else(|| {
                let text = format!("{wanted} is not a node of this cluster that runs resources");
                Failure::no_such(text)
            })
        };
        self.nodes.iter().map(known).collect()
    }
}

/// What the check says about the members that run resources and are no remote nodes.
pub(crate) struct Outcome {
    /// Why one of them could not be fenced now.
    pub(crate) problems: Vec<String>,
    /// The working devices that only take a node's access away.
    pub(crate) access_devices: BTreeSet<String>,
}

/// Makes the check for another command, and leaves no notes.
pub(crate) fn of_members(source: &mut Source) -> Result<Outcome, Failure> {
    let Now { view, live, cib } = Now::look(source)?;
    let members = live
        .members
        .iter()
        .filter(|it| !it.witness && !it.is_remote());
    let targets = Vec::from_iter(members.map(|it| it.node.to_string()));
    let report = ask(&targets, DEVICE_LIMIT_MS, &live, &cib)?;
    let unsafe_ones = report
        .targets
        .iter()
        .filter(|it| !it.can_be_fenced && !report.unchecked.contains(&it.node));
    let unsafe_ones = unsafe_ones.map(|it| format!("{} cannot be fenced.", it.node));
    let pauses = pauses::with_pending(&live.pauses, &view)
        .into_iter()
        .map(|it| it.what);
    let levels = report
        .targets
        .iter()
        .flat_map(|it| &it.levels)
        .filter(|it| it.works);
    let is = |device: &String, kind: Kind| report.kinds.get(device) == Some(&kind.word());
    let without_power =
        levels.filter(|it| !it.devices.keys().any(|device| is(device, Kind::Power)));
    let devices = without_power
        .flat_map(|it| it.devices.keys())
        .filter(|it| is(it, Kind::Access));
    Ok(Outcome {
        problems: unsafe_ones.chain(pauses).collect(),
        access_devices: devices.cloned().collect(),
    })
}

fn ask(
    targets: &[String],
    timeout_ms: u64,
    live: &NodeView,
    cib: &Element,
) -> Result<Report, Failure> {
    let request = CheckRequest {
        targets: targets.to_vec(),
        timeout_ms,
        everywhere: true,
    };
    let looks = Fencing::connect().and_then(|mut fencing| fencing.check(request));
    Ok(evaluation::evaluate(
        &looks.map_err(of_daemon)?,
        live,
        cib,
        targets,
    ))
}

/// Brings the notes for the status up to date, as far as this user may.
fn note(source: &mut Source, cib: &Element, targets: &[Target]) {
    let own = source.own_node();
    for node in nodes::all(cib) {
        let attributes = nodes::transient_attributes(cib, &node);
        let old = attributes.iter().find(|(name, _)| *name == UNFENCEABLE);
        let old = old.map_or("", |(_, value)| value);
        let mut names = Vec::from_iter(old.split_whitespace());
        names.retain(|name| !targets.iter().any(|target| target.node == *name));
        let failed = targets
            .iter()
            .filter(|t| node.name == own && !t.can_be_fenced && has_failed(t));
        names.extend(failed.map(|target| target.node.as_str()));
        let new = names.join(" ");
        if new != old {
            let new = Some(new).filter(|new| !new.is_empty());
            let _ = configuration::set_transient(source, &node.name, UNFENCEABLE, new);
        }
    }
}

fn has_failed(target: &Target) -> bool {
    let devices = target
        .levels
        .iter()
        .flat_map(|level| level.devices.values());
    devices.flatten().any(|(_, it)| it.answer == "failed")
}

/// The requests by which the cluster looks again at the devices that have failed the check while it takes them for working.
/// They erase a device's history, so one with a failure on record is left alone.
fn probes(targets: &[Target], view: &View) -> Vec<Request> {
    let mut requests = Vec::new();
    for (at, device) in view.resources.indexed() {
        let levels = targets.iter().flat_map(|target| &target.levels);
        let answers = levels.filter_map(|level| level.devices.get(&device.name));
        let has_failed = answers.flatten().any(|(_, it)| it.answer == "failed");
        let is_known = device.failed || view.failures.iter().any(|f| f.resource == at);
        if !has_failed || is_known || !device.managed {
            continue;
        }
        let nodes = device.running_on.iter().filter_map(|n| view.nodes.get(*n));
        requests.extend(nodes.filter(|n| n.online).map(|node| Request::Cleanup {
            resource: Some(device.name.clone()),
            node: Some(node.name.as_str().into()),
            failed_only: false,
        }));
    }
    requests
}

/// The members that may have to be fenced: all but witnesses, which run no resources.
pub(super) fn may_be_fenced<'a>(
    members: &'a [MemberView],
    cib: &'a Element,
) -> impl Iterator<Item = &'a str> {
    // A guest is fenced by stopping its machine.
    let needs_device = |m: &&MemberView| !m.witness && !cib::remote::is_guest(cib, &m.node);
    members.iter().filter(needs_device).map(|m| &*m.node)
}

/// The table of answers, then the problems and notes.
pub(super) fn lines(report: &Report) -> Vec<String> {
    let mut rows = vec![heading(&report.from)];
    for target in &report.targets {
        rows.extend(
            target
                .levels
                .iter()
                .flat_map(|level| row(target, level, report)),
        );
        if target.has_watchdog {
            rows.push(
                [&target.node, "last", "watchdog", "running"]
                    .map(str::to_owned)
                    .into(),
            );
        }
    }
    let mut lines = match rows.len() {
        1 => Vec::new(),
        _ => aligned(&rows),
    };
    lines.push(String::new());
    let safe = report.targets.iter().filter(|t| t.can_be_fenced).count();
    let unchecked = match report.unchecked.as_slice() {
        [] => String::new(),
        nodes => format!(", and {} could not be checked", nodes.join(", ")),
    };
    lines.push(format!(
        "{safe} of {} nodes can be fenced{unchecked}. Nothing was switched off.",
        report.targets.len()
    ));
    lines.extend(numbered(&report.problems));
    if !report.notes.is_empty() {
        lines.push("\nGood to know:".to_owned());
        lines.extend(numbered(&report.notes));
    }
    lines
}

fn heading(from: &[String]) -> Vec<String> {
    let fixed = ["Node", "Level", "Device"].map(str::to_owned);
    let from = from.iter().map(|node| format!("from {node}"));
    fixed
        .into_iter()
        .chain(from)
        .chain(["Kind", "Mode"].map(str::to_owned))
        .collect()
}

fn row<'r>(
    target: &'r Target,
    level: &'r Level,
    report: &'r Report,
) -> impl Iterator<Item = Vec<String>> + 'r {
    level.devices.iter().map(move |(device, answers)| {
        let fixed = [target.node.clone(), level.level.to_string(), device.clone()];
        let cells = report.from.iter().map(|node| match answers.get(node) {
            Some(answer) => answer.cell(),
            None => "-".to_owned(),
        });
        let mode = report.modes.get(device);
        let mode = mode.map(|mode| shown_mode(mode, answers.values()));
        let words = report.kinds.get(device).copied().into_iter().chain(mode);
        let words = words.map(str::to_owned);
        fixed.into_iter().chain(cells).chain(words).collect()
    })
}

/// A device that is meant to be verified is not, if it only accepts orders for this node.
fn shown_mode<'a>(mode: &'static str, answers: impl Iterator<Item = &'a Answer>) -> &'static str {
    let grades = answers.filter(|it| it.obeys());
    let grades = Vec::from_iter(grades.filter_map(|it| Grade::from_name(&it.proves)));
    let only_accepts = !grades.is_empty() && !grades.contains(&Grade::VerifiedOff);
    match only_accepts && mode == cib::fencing::Mode::Verified.word() {
        true => "unverified",
        false => mode,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_that_only_accepts_orders_is_not_called_verified() {
        let shown = |mode, answer: &str, grade: Grade| {
            let answer = Answer {
                answer: answer.to_owned(),
                reason: String::new(),
                proves: grade.name().to_owned(),
                took_ms: 1,
            };
            shown_mode(mode, [answer].iter())
        };
        assert_eq!(shown("verified", "mute", Grade::Acknowledged), "unverified");
        assert_eq!(
            shown("verified", "mute", Grade::AcknowledgedTrusted),
            "unverified"
        );
        assert_eq!(shown("verified", "on", Grade::VerifiedOff), "verified");
        assert_eq!(shown("verified", "failed", Grade::Acknowledged), "verified");
        assert_eq!(shown("delegated", "mute", Grade::Acknowledged), "delegated");
    }

    /// The probes after the device, whose monitor on alpha has returned `rc`, has given this answer.
    fn probes_after(answer: &str, rc: u8) -> Vec<Request> {
        let text = format!(
            r#"<cib have-quorum="1"><configuration><crm_config/><nodes><node id="1" uname="alpha"/></nodes><resources>
            <primitive id="power" class="stonith" type="lab"/></resources><constraints/></configuration><status>
            <node_state id="1" uname="alpha" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1">
            <lrm_resources><lrm_resource id="power" class="stonith" type="lab">
            <lrm_rsc_op id="power_monitor_60000" operation_key="power_monitor_60000" operation="monitor" call-id="2"
            transition-key="1:1:0:a" transition-magic="0:{rc};1:1:0:a" rc-code="{rc}" op-status="0" interval="60000"/>
            </lrm_resource></lrm_resources></lrm></node_state></status></cib>"#
        );
        let answer = Answer {
            answer: answer.to_owned(),
            reason: String::new(),
            proves: String::new(),
            took_ms: 1,
        };
        let level = Level {
            level: 1,
            works: false,
            devices: [("power".to_owned(), [("alpha".to_owned(), answer)].into())].into(),
        };
        let target = Target {
            node: "beta".to_owned(),
            can_be_fenced: false,
            has_watchdog: false,
            levels: vec![level],
        };
        probes(&[target], &View::of(&Element::parse(&text).unwrap(), 0))
    }

    #[test]
    fn a_device_that_fails_unnoticed_is_probed_again() {
        assert!(matches!(
            probes_after("failed", 0).as_slice(),
            [Request::Cleanup { resource: Some(device), node: Some(node), failed_only: false, .. }]
                if device == "power" && &**node == "alpha"
        ));
        assert!(probes_after("on", 0).is_empty());
        assert!(probes_after("failed", 1).is_empty(), "its failure stays");
    }
}
