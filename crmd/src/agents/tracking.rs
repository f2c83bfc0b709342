//! Knows the processes of each resource, so that the node need not take an agent's word that the resource has stopped (safety.md, 38).
//!
//! The processes of a resource are those in its control group, and those that a search has found outside it. A process disproves
//! a stop, but the absence of processes proves nothing: no answer of an agent is ever changed for the better.

mod ending;
mod groups;
mod members;
mod search;

use crate::threads;
use ending::{Step, Timeline};
use groups::ControlGroups;
use members::{Member, Members};
use ocf_runner::{
    Action, Agent, OcfCode, Outcome, Runner, Status,
    leftovers::{self, Treatment},
};
use rustix::process::Signal;
use scheduler::history::cannot_run;
use search::Query;
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};

/// The pause between two looks at processes that have to end.
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// The longest wait for a search or a look, which a process or a disk that hangs can hold up.
const LOOK_LIMIT: Duration = Duration::from_secs(5);

/// The most processes that a message names.
const NAMED: usize = 8;

/// The operations that may start a server, and therefore run in the resource's control group. Entering a group takes time, so a stop and
/// a monitor stay outside. What a monitor starts is often a helper that it needs on every node.
const STARTING: [&str; 7] = [
    "start",
    "promote",
    "demote",
    "reload",
    "reload-agent",
    "migrate_from",
    "notify",
];

/// Follows the processes of all resources. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct Tracker(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// The agents' `HA_RSCTMP`.
    scratch_dir: PathBuf,
    /// Where the results of searches outlast this daemon.
    records_dir: PathBuf,
    /// Differs between boots, and between the nodes that share a kernel.
    node_tag: String,
    groups: OnceLock<Option<ControlGroups>>,
    resources: Mutex<BTreeMap<String, Arc<Members>>>,
}

/// The resource of one operation.
pub(super) struct Tracked<'t> {
    tracker: &'t Tracker,
    name: String,
    members: Arc<Members>,
    began: Instant,
}

impl Tracker {
    pub(super) fn new(scratch_dir: PathBuf, records_dir: PathBuf, life: &str) -> Self {
        Self(Arc::new(Shared {
            node_tag: groups::node_tag(life, &scratch_dir),
            scratch_dir,
            records_dir,
            groups: OnceLock::new(),
            resources: Mutex::default(),
        }))
    }

    /// Returns the resource of an operation that begins now, unless its processes are not followed. systemd follows those of a unit.
    pub(super) fn resource(&self, runner: &Runner, action: &Action) -> Option<Tracked<'_>> {
        let is_script = || matches!(runner.locate(action), Ok(Agent::Ocf(_) | Agent::Lsb(_)));
        if !leftovers::is_tracked(action) || !is_script() {
            return None;
        }
        let name = groups::name(action, &self.0.node_tag);
        let new = || {
            let groups = self.0.groups.get_or_init(ControlGroups::below_own);
            let group = groups.as_ref().map(|it| it.group(&name));
            Arc::new(Members::load(group, self.0.records_dir.join(&name)))
        };
        let members = self
            .resources()
            .entry(name.clone())
            .or_insert_with(new)
            .clone();
        Some(Tracked {
            tracker: self,
            name,
            members,
            began: Instant::now(),
        })
    }

    fn resources(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Members>>> {
        self.0
            .resources
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tracked<'_> {
    /// Returns the folder of the resource's control group, if the node has control groups.
    pub(super) fn group_folder(&self) -> Option<PathBuf> {
        self.members.group_folder()
    }

    /// Prepares an operation. A stop destroys the pid file and the ancestry by which a server outside the group is recognised.
    pub(super) async fn before(&self, action: &mut Action) {
        if STARTING.contains(&&*action.operation) {
            action.control_group = self.members.group_folder();
        } else if action.operation == "stop" && self.members.may_be_outside() {
            self.search(action).await;
        }
    }

    /// Checks the agent's answer against the resource's processes, and corrects it. Returns the names of those that a stop has ended.
    pub(super) async fn after(&self, action: &Action, outcome: &mut Outcome) -> Vec<String> {
        if STARTING.contains(&&*action.operation) {
            self.members.note_start(action.operation == "start");
        }
        let code = OcfCode::from_number(ocf_runner::effective_code(outcome.rc));
        let code = code.filter(|_| outcome.status == Status::Done);
        match (&*action.operation, code) {
            ("stop", Some(OcfCode::Success | OcfCode::NotRunning)) => {
                return self.complete_stop(action, outcome).await;
            }
            ("monitor", Some(OcfCode::NotRunning)) => self.check_absence(action, outcome).await,
            // The cluster takes a resource for stopped if a probe says that it cannot run here.
            ("monitor", Some(_)) if action.interval_ms == 0 && cannot_run(outcome.rc) => {
                self.check_absence(action, outcome).await;
            }
            // What is left here may still pass connections on to the new node.
            ("migrate_to", Some(OcfCode::Success)) => {
                let members = self.members.clone();
                let release = threads::PROCESSES.run(move || members.release_all());
                let _ = timeout(LOOK_LIMIT, release).await;
            }
            (_, Some(OcfCode::Success | OcfCode::RunningPromoted)) => {
                self.search_in_background(action);
            }
            _ => {}
        }
        Vec::new()
    }

    /// Updates the record of a running resource's processes. No operation waits for that.
    pub(super) fn search_in_background(&self, action: &Action) {
        self.members.search_in_background(self.query(action));
    }

    /// Ends what the agent has left, or fails the stop.
    async fn complete_stop(&self, action: &Action, outcome: &mut Outcome) -> Vec<String> {
        let timeline = Timeline::new(action.timeout_ms, self.began.elapsed());
        let (answered, mut signalled) = (Instant::now(), BTreeMap::new());
        let failure = loop {
            let Some(left) = self.look().await else {
                break Some("the agent has left processes that cannot be examined".to_owned());
            };
            if left.is_empty() && self.members.is_empty() {
                break None;
            }
            let to_end = left.iter().filter(|it| it.treatment == Treatment::End);
            let step = timeline.step(answered.elapsed());
            for member in to_end.filter(|_| step != Step::Wait) {
                let is_new = signalled
                    .insert(member.process, member.name.clone())
                    .is_none();
                match step {
                    // A suspended process would not act on the signal.
                    Step::Terminate if is_new => member.signal(&[Signal::TERM, Signal::CONT]),
                    Step::Terminate | Step::Wait => {}
                    Step::Kill | Step::Fail => member.signal(&[Signal::KILL]),
                }
            }
            if step == Step::Kill && left.iter().all(|it| it.treatment == Treatment::End) {
                self.members.kill_group();
            }
            if step == Step::Fail {
                break Some(why_not_stopped(&left));
            }
            sleep(LOOK_AGAIN).await;
        };
        outcome.exec_ms += answered.elapsed().as_millis() as u64;
        match failure {
            Some(reason) => fail(outcome, reason),
            None => self.forget(),
        }
        signalled.retain(|process, _| !process.is_alive());
        let ended = shortened(signalled.into_values().collect());
        if !ended.is_empty() {
            let (resource, names) = (&action.resource, ended.join(", "));
            tracing::warn!(
                "{resource}: the agent's stop had left {names} running, which this node has ended"
            );
        }
        ended
    }

    /// Turns "not running" into a failure if the resource has processes.
    async fn check_absence(&self, action: &Action, outcome: &mut Outcome) {
        let is_probe = action.interval_ms == 0;
        // Every resource is probed on every node, and a search for each would be slow.
        if !is_probe && self.members.may_be_outside() {
            self.search(action).await;
        }
        let answered = Instant::now();
        while let Some(left) = self.look().await {
            if left.is_empty() {
                if is_probe {
                    self.forget();
                }
                return;
            }
            if answered.elapsed() >= ending::SETTLING {
                let names = names(&left);
                return fail(
                    outcome,
                    format!(
                        "the agent finds nothing running, but the resource still has processes: {names}"
                    ),
                );
            }
            sleep(LOOK_AGAIN).await;
        }
        fail(outcome, "the agent finds nothing running, but the resource has processes that cannot be examined".to_owned());
    }

    /// Returns the processes that count against a stop, or `None` if looking at them hangs.
    async fn look(&self) -> Option<Vec<Member>> {
        if self.members.is_empty() {
            return Some(Vec::new());
        }
        let members = self.members.clone();
        let look = threads::PROCESSES.run(move || members.examine());
        timeout(LOOK_LIMIT, look).await.ok()?.ok()
    }

    async fn search(&self, action: &Action) {
        let (members, query) = (self.members.clone(), self.query(action));
        let search = threads::SERVERS.run(move || members.search(&query));
        if timeout(LOOK_LIMIT, search).await.is_err() {
            let resource = &action.resource;
            tracing::warn!(
                "{resource}: the search for its server hangs; only the processes that are already known count"
            );
        }
    }

    fn query(&self, action: &Action) -> Query {
        Query::new(action, &self.tracker.0.scratch_dir)
    }

    /// Drops what is kept for a resource without processes, which may never run here again.
    fn forget(&self) {
        self.tracker.resources().remove(&self.name);
        self.members.remove();
    }
}

fn fail(outcome: &mut Outcome, reason: String) {
    outcome.rc = OcfCode::ErrGeneric.number();
    outcome.reason = reason;
}

fn why_not_stopped(left: &[Member]) -> String {
    let why = match left.iter().any(|it| it.treatment == Treatment::Await) {
        true => "a FUSE daemon, a virtual machine or a container is never killed",
        false => "SIGKILL has not ended them",
    };
    format!(
        "the agent has left processes running: {}; {why}",
        names(left)
    )
}

fn names(members: &[Member]) -> String {
    shortened(members.iter().map(|it| it.name.clone()).collect()).join(", ")
}

fn shortened(mut names: Vec<String>) -> Vec<String> {
    if names.len() > NAMED {
        let more = names.split_off(NAMED).len();
        names.push(format!("and {more} more"));
    }
    names
}
