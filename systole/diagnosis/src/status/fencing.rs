//! The state of fencing: which devices work, which nodes none of them covers, and how the last attempt ended.

use crate::status::{
    background::{self, Background},
    device_times,
    devices::{self, Checked},
    fence_faults, loss, pauses,
    pending::{self, Pending},
    problems::{self, Problem, problem},
    prospects::{Hindrance, Prospects},
    settled_state::{self, Limit},
    watchdogs,
};
use cib::{Element, fencing::Action};
use client::{
    Failure, fencing,
    source::{self, Source},
    time,
};
use protocol::{
    confirmation::Confirmation,
    fencing::{FenceRecord, Grade},
    request::{Request, Response},
    view::{FenceLoop, NodeView, PauseView, WIRING},
};
use scheduler::{
    Memory,
    view::{Node, NodeIndex, NodeKind, ResourceIndex, View},
};
use serde::Serialize;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use stonithd_core::{Device, Registry};
use transport::config::Config;

/// The time limit for asking the cluster for its fencing history.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// The state of fencing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Fencing {
    /// Fencing is enabled.
    pub(super) enabled: bool,
    /// It is disabled on purpose, and no resource has data.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) waived: bool,
    /// The configured devices.
    pub(super) devices: Vec<String>,
    /// Devices that do not work: they do not answer, or every start failed.
    pub(super) idle: Vec<String>,
    /// Devices that are out of service for maintenance, and until when and why.
    pub(super) resting: Vec<(String, String)>,
    /// Answers of the devices that have no monitor.
    pub(super) checked: Vec<Checked>,
    /// Nodes that have failed a `systole fence check`, and would still fail it.
    #[serde(skip)]
    pub(super) unanswered: Vec<String>,
    /// The problems of nodes that could not be switched on again.
    #[serde(skip)]
    pub(super) left_off: Vec<Problem>,
    /// The notes on devices that did not answer in time.
    #[serde(skip)]
    pub(super) unknown: Vec<Problem>,
    /// The fencing daemon of this node does not answer.
    pub(super) silent: bool,
    /// Nodes that no device can power off. The node that answers is never among them: it does not fence itself.
    pub(super) out_of_reach: Vec<String>,
    /// Nodes whose devices cannot prove that the node is off: they only accept commands, or ask the node itself to shut down.
    /// Its resources wait all the same.
    pub(super) unproven: Vec<String>,
    /// Nodes whose devices are trusted but do not report them off. That is enough only for a majority.
    pub(super) only_trusted: Vec<String>,
    /// Nodes that count as reset by their watchdog after a while. That, too, is enough only for a majority.
    pub(super) watchdogs: Vec<String>,
    /// The last fencing attempt. `None` if there was none, or if the source is a file.
    pub(super) last: Option<Shot>,
    /// The devices as the configuration describes them, by id.
    #[serde(skip)]
    pub(super) configured: BTreeMap<String, Device>,
}

/// One fencing attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Shot {
    pub(super) node: String,
    pub(super) action: String,
    /// `None` while it is in progress.
    pub(super) succeeded: Option<bool>,
    /// It has only taken the node's access away, so the node may still be running.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) cut_off: bool,
    /// No device has done it: a person has said that the node is down.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) confirmed: bool,
    pub(super) reason: String,
    /// When it ended, or when the cluster will give up, in UTC.
    pub(super) at: String,
}

impl Fencing {
    /// The state according to the document.
    pub(super) fn of(view: &View) -> Self {
        let devices = view.resources.iter().filter(|r| problems::is_device(r));
        Self {
            enabled: view.summary.options.fencing,
            devices: devices.map(|r| r.name.clone()).collect(),
            ..Self::default()
        }
    }

    /// Asks the daemons for the rest. What does not answer is left out: that is reported as another problem.
    pub(super) fn ask(&mut self, view: &View, source: &mut Source) {
        let cib = source.document().ok();
        self.ask_until(view, cib, source, Instant::now() + background::PATIENTLY);
    }

    /// The same, with the source's document, and a time by which the fencing daemon and the devices have to answer.
    pub(super) fn ask_until(
        &mut self,
        view: &View,
        cib: Option<Element>,
        source: &mut Source,
        until: Instant,
    ) {
        if let Some(cib) = &cib {
            self.resting = pauses::resting(cib, time::now_s());
            self.configured = Registry::read(cib).0.devices;
        }
        let own = source.own_node();
        let is_other = |n: &&Node| n.kind != NodeKind::Guest && n.name != own;
        let members = view.nodes.iter().filter(is_other);
        let members: Vec<String> = members.map(|n| n.name.clone()).collect();
        let live = source.live().ok().and_then(|daemon| daemon.view().ok());
        if self.enabled && !self.devices.is_empty() {
            let reach = Background::start(move || {
                fencing::unfenceable(&Vec::from_iter(members.iter().map(String::as_str))).ok()
            });
            if let (Ok(daemon), Some(cib), Some(live)) = (source.live(), &cib, &live) {
                self.ask_devices(view, cib, live, daemon.config(), until);
            }
            let reach = reach.wait(until).flatten();
            self.silent = reach.is_none();
            let reach = reach.unwrap_or_default();
            (self.out_of_reach, self.unproven) = (reach.out_of_reach, reach.unproven);
            self.only_trusted = reach.only_trusted;
        }
        if let Some(live) = &live {
            self.watchdogs = watchdogs::relied_on(live);
            self.left_off = devices::left_off(source, live);
        }
        let request = Request::FenceHistory { target: None };
        let live = source.live().ok();
        let answer = live.and_then(|daemon| daemon.request(&request, Some(ANSWER_LIMIT)).ok());
        if let Some(Response::FenceHistory(records)) = answer {
            // A node that rebooted by itself was not fenced.
            let mut shots = records.iter().filter(|r| {
                r.result != Some(Ok(Grade::NewLife))
                    || !r.device.is_empty()
                    || crate::history::is_requested(&r.action, &r.origin)
            });
            // The newest comes first. One that is still in progress will end after all others.
            let open = shots.clone().find(|r| r.result.is_none());
            self.last = open
                .or_else(|| shots.next())
                .map(|record| Shot::of(record, cib.as_ref()));
        }
    }

    /// Asks the devices that have no monitor, and those that have failed the last check.
    fn ask_devices(
        &mut self,
        view: &View,
        cib: &Element,
        live: &NodeView,
        config: &Config,
        until: Instant,
    ) {
        let failed = devices::failed_check(cib);
        // A lost member would be waited for in vain.
        let everywhere = live.members.iter().all(|m| m.state != "lost");
        let targets = failed.clone();
        let unanswered = (!failed.is_empty())
            .then(|| Background::start(move || devices::unanswered(targets, everywhere)));
        let late;
        (self.checked, late) = devices::ask(config, &unwatched(view), until);
        let mut unknown = Vec::from_iter(
            late.iter()
                .map(|device| format!("whether the fence device {device} works")),
        );
        if let Some(unanswered) = unanswered {
            self.unanswered = unanswered.wait(until).unwrap_or_else(|| {
                unknown.push(format!(
                    "whether the fence device of {} works again, so its last check counts",
                    failed.join(" and ")
                ));
                failed
            });
        }
        let note = |what: &String| background::unknown(what, "to wait for it: systole fence check");
        self.unknown = unknown.iter().map(note).collect();
    }

    /// Finds out which devices work once the cluster is idle. A device that answers works, whether its resource runs or not.
    pub(super) fn settle(&mut self, settled: &View) {
        let is_there = |at: &NodeIndex| settled.nodes.get(*at).is_some_and(|n| n.online);
        let runs = |device: &str| {
            let mut resources = settled.resources.iter().filter(|r| r.name == device);
            resources.any(|r| r.running_on.iter().any(is_there))
        };
        // Then nothing runs, for reasons that have nothing to do with fencing.
        let all_stopped = !settled.summary.quorate || settled.summary.options.stop_all;
        let is_off = |device: &String| {
            let mut resources = settled.resources.iter().filter(|r| r.name == *device);
            resources.any(|r| super::is_disabled(settled, r))
        };
        let works = |device: &String| match self.answer_of(device) {
            _ if is_off(device) => false,
            Some(answer) => answer.problem.is_none(),
            None => all_stopped || runs(device),
        };
        let idle = self.devices.iter().filter(|device| !works(device));
        self.idle = idle.cloned().collect();
    }

    fn answer_of(&self, device: &str) -> Option<&Checked> {
        self.checked.iter().find(|c| c.device == device)
    }

    /// Whether a working device can power the node off.
    pub(super) fn reaches(&self, node: &str) -> bool {
        self.works() && !self.out_of_reach.iter().any(|n| n == node)
    }

    /// Whether a majority can prove the node down: with a working device, or by waiting for its watchdog.
    pub(super) fn can(&self, node: &str) -> bool {
        let is_among = |nodes: &[String]| nodes.iter().any(|n| n == node);
        self.reaches(node) && !is_among(&self.unproven) || is_among(&self.watchdogs)
    }

    /// Whether half of the voters can prove the other half down: the devices report whether a node is off.
    pub(super) fn parts_halves(&self) -> bool {
        let weak = [&self.out_of_reach, &self.unproven, &self.only_trusted];
        self.enabled && self.works() && weak.iter().all(|nodes| nodes.is_empty())
    }

    /// The problem of fencing that works, but proves too little for resources to move. `pair`: the two nodes of a cluster in which
    /// neither would take over.
    pub(super) fn weakness(&self, pair: Option<&[String]>) -> Option<Problem> {
        let weak = [&self.unproven, &self.only_trusted, &self.watchdogs];
        let unproven = self.unproven.iter().filter(|n| !self.watchdogs.contains(n));
        let unproven: Vec<&str> = unproven.map(String::as_str).collect();
        let (mut found, nodes) = match pair {
            Some(pair) if weak.iter().any(|nodes| !nodes.is_empty()) => (
                loss::half_is_left(pair, true),
                pair.iter().map(String::as_str).collect(),
            ),
            _ if !unproven.is_empty() => (loss::proves_too_little(&unproven), unproven),
            _ => return None,
        };
        let is_used = |d: &&Device| {
            d.static_targets.is_empty() || nodes.iter().any(|node| d.static_targets.contains(node))
        };
        found.what += &fence_faults::weaknesses(self.configured.values().filter(is_used));
        Some(found)
    }

    /// The note on devices whose time is unknown, if halves would use them against each other.
    pub(super) fn unknown_times(&self, live: &NodeView) -> Option<Problem> {
        device_times::unknown(live).filter(|_| self.parts_halves())
    }

    fn works(&self) -> bool {
        self.devices.iter().any(|d| self.is_used(d))
    }

    fn is_used(&self, device: &String) -> bool {
        !self.idle.contains(device) && !self.resting.iter().any(|(id, _)| id == device)
    }

    /// The line on the screen.
    pub(super) fn line(&self, pauses: &[PauseView]) -> String {
        let nodes = pauses.iter().map(|pause| pause.node.as_deref());
        let on = match nodes.collect::<Option<Vec<&str>>>() {
            None => "PAUSED, otherwise".to_owned(),
            Some(nodes) if nodes.is_empty() => "on,".to_owned(),
            Some(nodes) => format!("PAUSED for {}, otherwise", nodes.join(", ")),
        };
        let state = match self.devices.as_slice() {
            _ if self.waived => "none, on purpose: no service here has data".to_owned(),
            _ if !self.enabled => "OFF".to_owned(),
            [] if !self.watchdogs.is_empty() => format!("{on} without a device"),
            [] => "NO DEVICE".to_owned(),
            devices if !self.works() => format!("NO WORKING DEVICE: {}", devices.join(", ")),
            devices => {
                let (idle, work): (Vec<_>, Vec<_>) =
                    devices.iter().cloned().partition(|d| !self.is_used(d));
                match idle.as_slice() {
                    [] => format!("{on} using {}", work.join(", ")),
                    idle => format!("{on} using {}, NOT {}", work.join(", "), idle.join(", ")),
                }
            }
        };
        let state = match self.watchdogs.as_slice() {
            [] => state,
            nodes => format!("{state}; watchdogs on {}", nodes.join(", ")),
        };
        let last = match &self.last {
            None => return format!("Fencing    {state}"),
            Some(shot) => shot,
        };
        let outcome = match last.succeeded {
            None => "in progress",
            Some(true) if last.cut_off => "successful (cut off, not switched off)",
            Some(true) if last.confirmed => "not by a device: a person has confirmed it down",
            Some(true) => "successful",
            Some(false) => "FAILED",
        };
        let Shot {
            action, node, at, ..
        } = last;
        let at = match last.succeeded {
            None => format!("until {at} at the latest"),
            Some(_) => at.clone(),
        };
        format!("Fencing    {state}; last: {action} of {node}, {outcome}, {at}")
    }

    /// Problems with fencing: devices that do not work, nodes that no device covers, and the last attempt if it failed.
    /// `stopped`: nodes that were shut down cleanly.
    pub(super) fn problems(&self, view: &View, stopped: &[String]) -> Vec<Problem> {
        let mut waiting = pending::unclean(view);
        waiting.retain(|pending| !self.can(&pending.node));
        let is_last = self.enabled && !self.works() && self.watchdogs.is_empty();
        let resting = self.resting.iter();
        let mut found: Vec<Problem> = resting
            .map(|r| pauses::resting_problem(r, &waiting, is_last))
            .collect();
        if self.enabled && !self.devices.is_empty() && !self.works() && self.resting.is_empty() {
            found.push(self.nothing_works());
        } else if self.enabled {
            found.extend(self.checked.iter().filter_map(Checked::trouble));
        }
        if self.silent {
            found.push(problem(
                "The fencing daemon of this node does not answer: this node cannot fence any other.",
                "check its log; to restart it: systole cluster restart",
            ));
        }
        found.extend(self.left_off.iter().cloned());
        let mut uncovered = self.out_of_reach.clone();
        uncovered.retain(|node| !self.watchdogs.contains(node));
        if self.works() && !uncovered.is_empty() {
            let names = uncovered.join(", ");
            let first = uncovered.first().filter(|_| self.resting.is_empty());
            let omissions =
                first.map(|node| fence_faults::omissions(self.configured.values(), node));
            found.push(problem(
                format!(
                    "No fence device covers {names}: if it is lost, its resources wait until it has rebooted or you confirm \
                     that it is off.{}",
                    omissions.unwrap_or_default()
                ),
                match self.resting.first() {
                    Some((device, _)) => format!("if {device} is its device: wait until that is back in service"),
                    None => "compare the host lists of the devices with the node names: stonith_admin --list-registered -V".to_owned(),
                },
            ));
        }
        let failed = self.last.as_ref().filter(|s| s.succeeded == Some(false));
        let is_online = |name: &str| view.nodes.iter().any(|n| n.name == name && n.online);
        let is_removed =
            |node: &str| !view.nodes.is_empty() && view.nodes.iter().all(|it| it.name != node);
        match failed {
            Some(shot) if is_removed(&shot.node) => {}
            // It is on now or has been since, so the failure no longer matters.
            Some(shot)
                if shot.action == "on"
                    && (is_online(&shot.node) || stopped.contains(&shot.node)) => {}
            // No other node is online that could fence it: trying again would fail, too.
            Some(shot)
                if is_online(&shot.node) && view.nodes.iter().filter(|n| n.online).count() == 1 =>
            {
                found.push(problem(
                    format!("{} was not fenced: {}", shot.node, shot.reason),
                    "fix what failed, then: systole service cleanup",
                ));
            }
            Some(shot) => found.push(shot.failure()),
            None => {}
        }
        found
    }
}

impl Fencing {
    fn nothing_works(&self) -> Problem {
        let effect = "if a node is lost, its resources wait until it has rebooted or you confirm that it is off";
        let dead = self
            .checked
            .iter()
            .find_map(|c| Some((&c.device, c.problem.as_ref()?)));
        match (dead, self.idle.first()) {
            (Some((device, reason)), _) => problem(
                format!("No fence device works ({device}: {reason}): {effect}."),
                format!("fix it, then check that it works: stonith_admin --query {device}"),
            ),
            (None, first) => problem(
                format!("No fence device is running: {effect}."),
                format!(
                    "see why: systole explain {}",
                    first.map_or("", String::as_str)
                ),
            ),
        }
    }
}

impl Checked {
    fn trouble(&self) -> Option<Problem> {
        let (device, reason) = (&self.device, self.problem.as_ref()?);
        Some(problem(
            format!("Fence device {device} does not work: {reason}."),
            format!("fix it, then check that it works: stonith_admin --query {device}"),
        ))
    }
}

impl Shot {
    fn of(record: &FenceRecord, cib: Option<&Element>) -> Self {
        let grade = record
            .result
            .as_ref()
            .and_then(|result| result.as_ref().ok());
        let action = Action::of(&record.action);
        let judge =
            |(grade, cib): (&Grade, _)| Confirmation::of(*grade, action, &record.device, cib);
        let how = record.proven.or_else(|| grade.zip(cib).map(judge));
        let reason = match &record.result {
            Some(Err(reason)) => reason.clone(),
            _ => String::new(),
        };
        Self {
            node: record.target.to_string(),
            action: record.action.clone(),
            succeeded: record.result.as_ref().map(Result::is_ok),
            cut_off: how == Some(Confirmation::CutOff),
            confirmed: how == Some(Confirmation::Human),
            reason,
            at: scheduler::show_moment(record.at_s),
        }
    }

    fn failure(&self) -> Problem {
        let Self { node, reason, .. } = self;
        let test = "test each device (stonith_admin --query DEVICE)";
        if self.action == "on" {
            return problem(
                format!("The last attempt to power on {node} failed: {reason}"),
                format!("{test}; to try again: stonith_admin --on {node}"),
            );
        }
        problem(
            format!("The last attempt to fence {node} failed: {reason}"),
            format!(
                "{test}; to verify that fencing works again, when {node} may reboot: stonith_admin --reboot {node}"
            ),
        )
    }
}

/// The output of `systole fence status`: the state of fencing with its problems and notes.
#[derive(Debug, Serialize)]
pub struct Fenceable {
    fencing: Fencing,
    pauses: Vec<PauseView>,
    /// What the pauses hold back.
    pending: Vec<Pending>,
    problems: Vec<Problem>,
    notes: Vec<Problem>,
}

impl Fenceable {
    /// Asks the cluster.
    ///
    /// # Errors
    /// It does not answer.
    pub fn ask(source: &mut Source) -> Result<Self, Failure> {
        let Now { cib, view, live } = Now::look(source)?;
        let mut fencing = Fencing::of(&view);
        fencing.waived = crate::waiver::holds(&cib, &view);
        fencing.ask(&view, source);
        let settled = settled_state::of(&cib, &|_| true, Limit::new(time::now_s()));
        let settled = settled.as_ref().unwrap_or(&view);
        fencing.settle(settled);
        let mut problems: Vec<Problem> = wiring(&live).collect();
        problems.extend(pauses::with_pending(&live.pauses, &view));
        problems.extend(fencing.problems(&view, &super::stopped(&live)));
        problems.extend(devices::silence(&devices::silent(&live, &fencing)));
        problems.extend(watchdogs::problems(&cib, &live));
        problems.extend(loops(&live));
        let mut notes = notes(&cib, settled, live.quorate);
        notes.extend(fencing.unknown_times(&live));
        notes.extend(fencing.unknown.iter().cloned());
        Ok(Self {
            pending: live
                .pauses
                .iter()
                .flat_map(|p| pending::behind(p, &view))
                .collect(),
            pauses: live.pauses,
            problems,
            notes,
            fencing,
        })
    }

    /// Returns whether fencing is enabled and works, or is waived, without any problem.
    pub fn is_well(&self) -> bool {
        let can_fence = self.fencing.works() || !self.fencing.watchdogs.is_empty();
        (self.fencing.enabled && can_fence || self.fencing.waived) && self.problems.is_empty()
    }

    /// Returns the lines for people.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![self.fencing.line(&self.pauses)];
        lines.extend(self.pauses.iter().map(pauses::line));
        lines.extend(super::numbered(&self.problems));
        if !self.notes.is_empty() {
            lines.push("\nGood to know:".to_owned());
            lines.extend(super::numbered(&self.notes));
        }
        lines
    }
}

/// The running cluster at this moment.
pub struct Now {
    /// Configuration and status.
    pub cib: Element,
    /// The state that the document describes.
    pub view: View,
    /// The daemon's view of the cluster.
    pub live: NodeView,
}

impl Now {
    /// Asks the cluster.
    ///
    /// # Errors
    /// It does not answer.
    pub fn look(source: &mut Source) -> Result<Self, Failure> {
        let live = source.live()?.view().map_err(source::of_daemon)?;
        let cib = source.document()?;
        let mut view = View::of(&cib, time::now_s());
        super::mark_offline(&mut view, &live, &[]);
        Ok(Self { cib, view, live })
    }
}

/// What would stop, or wait, if this node were lost now.
///
/// # Errors
/// The cluster does not answer.
pub fn cost_of_losing(source: &mut Source, node: &str) -> Result<Vec<String>, Failure> {
    let costs = loss_costs(source, node)?.into_iter();
    Ok(costs.map(|cost| cost.text).collect())
}

/// Like [`cost_of_losing`], with the resources that each cost concerns.
///
/// # Errors
/// The same as for [`cost_of_losing`].
pub fn loss_costs(source: &mut Source, node: &str) -> Result<Vec<loss::LossCost>, Failure> {
    let of_cluster =
        |lines: Vec<String>| lines.into_iter().map(loss::LossCost::of_cluster).collect();
    let Now { cib, view, live } = Now::look(source)?;
    if !live.quorate {
        return Ok(of_cluster(vec!["there is already no quorum".to_owned()]));
    }
    let prospects = Prospects::ask(source, &cib, time::now_s());
    if let Some(Hindrance::Pause(lines)) = prospects.hindrance(node) {
        let advice =
            pauses::covers(&live.pauses, node).then(|| "first: systole fence enable".to_owned());
        return Ok(of_cluster(lines.iter().cloned().chain(advice).collect()));
    }
    let means = (Limit::new(time::now_s()), &mut Memory::default());
    let loss = loss::find(&cib, &view, true, &prospects, means);
    Ok(loss.map_or_else(Vec::new, |loss| loss.costs(node)))
}

/// The devices that may control another machine.
pub fn wiring(live: &NodeView) -> impl Iterator<Item = Problem> {
    let concerns = live.concerns.iter().filter(|c| c.kind == WIRING);
    concerns.map(problems::of_concern)
}

/// The nodes that the cluster keeps fencing, as long as they have to wait for that.
pub(super) fn loops(live: &NodeView) -> impl Iterator<Item = Problem> {
    fence_loops(live, true)
}

/// The other nodes that it has fenced again and again.
pub(super) fn past_loops(live: &NodeView) -> impl Iterator<Item = Problem> {
    fence_loops(live, false)
}

fn fence_loops(live: &NodeView, waiting: bool) -> impl Iterator<Item = Problem> {
    live.members.iter().filter_map(move |m| {
        let FenceLoop { times, waits_ms } = m.fence_loop.filter(|l| (l.waits_ms > 0) == waiting)?;
        let (node, wait_s) = (&m.node, waits_ms.div_ceil(1_000));
        let delay = match waiting {
            true => format!(", so it gets no resources for another {wait_s} s"),
            false => String::new(),
        };
        Some(problem(
            format!("{node} has been fenced {times} times within an hour{delay}."),
            format!("find the cause: systole history; once it is fixed: stonith_admin --cleanup --history {node}"),
        ))
    })
}

/// Devices without a successful recurring monitor: it is unknown whether they work.
fn unwatched(view: &View) -> Vec<String> {
    let devices = view.resources.indexed();
    let devices = devices.filter(|(at, r)| problems::is_device(r) && !is_watched(view, *at));
    devices.map(|(_, r)| r.name.clone()).collect()
}

fn is_watched(view: &View, device: ResourceIndex) -> bool {
    let histories = view.histories.iter().flat_map(|node| &node.resources);
    let of_it = histories.filter(|h| h.resource == device);
    let mut operations = of_it.flat_map(|h| &h.operations);
    operations.any(|o| o.interval_ms > 0 && o.rc == 0)
}

/// Notes on devices that run without a recurring monitor. If such a device dies, nobody notices until a node has to be
/// fenced. Without a quorum all monitors have been stopped, so there are no such notes.
pub(super) fn notes(cib: &Element, settled: &View, quorum: bool) -> Vec<Problem> {
    let devices = settled.resources.indexed().filter(|(_, r)| {
        problems::is_device(r) && r.managed && !r.maintenance && !r.running_on.is_empty()
    });
    let dark = devices.filter(|(at, _)| quorum && !is_watched(settled, *at));
    let notes = dark.map(|(_, r)| {
        let name = &r.name;
        problem(
            format!(
                "Fence device {name} has no recurring monitor: nobody would notice if it failed."
            ),
            super::monitors::advice(cib, &[(name, false)]),
        )
    });
    notes.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;

    #[test]
    fn who_is_out_of_reach_and_what_failed() {
        let mut fencing = Fencing {
            configured: BTreeMap::new(),
            only_trusted: Vec::new(),
            watchdogs: Vec::new(),
            enabled: true,
            waived: false,
            devices: vec!["ipmi-alpha".to_owned()],
            idle: Vec::new(),
            resting: Vec::new(),
            checked: Vec::new(),
            unanswered: Vec::new(),
            left_off: Vec::new(),
            unknown: Vec::new(),
            silent: false,
            out_of_reach: vec!["beta".to_owned()],
            unproven: Vec::new(),
            last: Some(Shot {
                node: "beta".to_owned(),
                action: "reboot".to_owned(),
                succeeded: Some(false),
                cut_off: false,
                confirmed: false,
                reason: "no device is for it".to_owned(),
                at: "2026-12-21 00:26:34Z".to_owned(),
            }),
        };
        let view = View::default();
        let messages: Vec<String> = fencing
            .problems(&view, &[])
            .iter()
            .map(ToString::to_string)
            .collect();
        let text = format!("{}\n{}", fencing.line(&[]), messages.join("\n"));
        expect![[r#"
            Fencing    on, using ipmi-alpha; last: reboot of beta, FAILED, 2026-12-21 00:26:34Z
            No fence device covers beta: if it is lost, its resources wait until it has rebooted or you confirm that it is off.
               -> compare the host lists of the devices with the node names: stonith_admin --list-registered -V
            The last attempt to fence beta failed: no device is for it
               -> test each device (stonith_admin --query DEVICE); to verify that fencing works again, when beta may reboot: stonith_admin --reboot beta"#]].assert_eq(&text);
        let without_beta = r#"<cib><configuration><nodes><node id="1" uname="alpha"/></nodes></configuration></cib>"#;
        let without_beta = View::of(&Element::parse(without_beta).unwrap(), 0);
        let problems = fencing.problems(&without_beta, &[]);
        assert!(
            problems
                .iter()
                .all(|it| !it.to_string().contains("last attempt"))
        );
        fencing.last = None;
        fencing.devices.push("ipmi-beta".to_owned());
        fencing.idle = vec!["ipmi-beta".to_owned()];
        expect!["Fencing    on, using ipmi-alpha, NOT ipmi-beta"].assert_eq(&fencing.line(&[]));
        let paused = |node: Option<&str>| {
            fencing.line(&[PauseView {
                node: node.map(Into::into),
                ..PauseView::default()
            }])
        };
        expect!["Fencing    PAUSED, otherwise using ipmi-alpha, NOT ipmi-beta"]
            .assert_eq(&paused(None));
        expect!["Fencing    PAUSED for beta, otherwise using ipmi-alpha, NOT ipmi-beta"]
            .assert_eq(&paused(Some("beta")));
        fencing.enabled = false;
        expect!["Fencing    OFF"].assert_eq(&fencing.line(&[]));
    }

    #[test]
    fn a_persons_word_is_not_called_a_successful_reboot() {
        let record = FenceRecord {
            intent: "1".to_owned(),
            target: "beta".into(),
            action: "reboot".to_owned(),
            origin: "root/stonith_admin".to_owned(),
            result: Some(Ok(protocol::fencing::Grade::Human)),
            device: String::new(),
            by: None,
            at_s: 0,
            proven: None,
        };
        let fencing = Fencing {
            last: Some(Shot::of(&record, Some(&Element::new("cib")))),
            ..Fencing::default()
        };
        let line = fencing.line(&[]);
        assert!(line.contains("a person has confirmed it down"), "{line}");
        assert!(!line.contains("successful"), "{line}");
    }

    #[test]
    fn switching_on_is_not_fencing() {
        let mut shot = Shot {
            node: "gamma".to_owned(),
            action: "on".to_owned(),
            succeeded: Some(false),
            cut_off: false,
            confirmed: false,
            reason: "no answer".to_owned(),
            at: "2026-12-21 00:26:34Z".to_owned(),
        };
        let fencing = |shot: &Shot| Fencing {
            last: Some(shot.clone()),
            ..Fencing::default()
        };
        let mut view = View::default();
        let messages: Vec<String> = fencing(&shot)
            .problems(&view, &[])
            .iter()
            .map(ToString::to_string)
            .collect();
        expect![[r#"
            The last attempt to power on gamma failed: no answer
               -> test each device (stonith_admin --query DEVICE); to try again: stonith_admin --on gamma"#]].assert_eq(&messages.join("\n"));
        view.nodes.push(Node {
            name: "gamma".to_owned(),
            online: true,
            ..Node::default()
        });
        assert!(fencing(&shot).problems(&view, &[]).is_empty());
        shot.succeeded = None;
        expect![
            "Fencing    OFF; last: on of gamma, in progress, until 2026-12-21 00:26:34Z at the latest"
        ]
        .assert_eq(&fencing(&shot).line(&[]));
    }
}
