//! Causes a fault, and makes sure that nothing of it stays.
//!
//! A drill writes down what it will do before it does it. If it ends before it has undone that, a [`guard`] does. Without one, a
//! constraint ends at its date and a cut when its time is up, and a reported failure goes with its node.

use super::{
    firewall,
    guard::{self, Leash},
    plan::{self, Act, Plan},
    rights,
};
use crate::configuration;
use cib::{
    Element,
    edit::{Action, Operation},
};
use client::{
    Failure,
    daemon::origin,
    exit,
    fencing::Fencing,
    output::print,
    source::{Source, of_daemon},
    time,
};
use diagnosis::drill::claim::{self, Ban, Claim};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use proto::fencing::AskRequest;
use protocol::{record::RecordKind, request::Request};
use recorder::{Deed, DrillStage};
use scheduler::view::View;
use serde::{Deserialize, Serialize};
use std::{
    fmt::Display,
    io,
    path::PathBuf,
    process::Stdio,
    thread,
    time::{Duration, Instant},
};
use transport::{
    checked,
    config::{self, Config},
    lock::{self, Lock, LockError},
};

/// How long a guard waits for the cluster to recover from the fault, so that the outage is booked to the drill.
const RECOVERY_LIMIT: Duration = Duration::from_secs(60);

pub(super) const RETRY: Duration = Duration::from_secs(1);

/// What has to be undone. For the guard, root keeps it in a file, and others write it into a pipe.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Traces {
    token: String,
    what: String,
    /// The life of this node in which the drill began.
    life: u64,
    /// The resource that is reported as failed on this node.
    failed: Option<String>,
    /// The node whose traffic is dropped.
    cut: Option<String>,
    /// The node that is to be fenced.
    #[serde(default)]
    victim: Option<String>,
    #[serde(skip)]
    _lock: Option<Lock>,
    #[serde(skip)]
    leash: Option<Leash>,
}

impl Traces {
    /// Becomes the cluster's one drill for at most `time`, and says so in the history.
    pub(super) fn begin(source: &mut Source, plan: &Plan, time: Duration) -> Result<Self, Failure> {
        let (config, own) = (source.live()?.config().clone(), source.own_node());
        let lock = rights::is_root()
            .then(|| Self::take_turn(source, &config))
            .transpose()?;
        let now_s = time::now_s();
        if let Some(void) = Claim::find(&source.document()?).filter(|c| c.until_s <= now_s) {
            abandon(source, &void)?;
        }
        let mut traces = Self {
            token: format!("{now_s}-{}", std::process::id()),
            what: plan.what.clone(),
            life: own_life(source)?,
            failed: match &plan.act {
                Act::Fail { resource, .. } => Some(resource.clone()),
                _ => None,
            },
            cut: match &plan.act {
                Act::CutLink(_) => Some(own.clone()),
                Act::Isolate { node, .. } => Some(node.clone()),
                _ => None,
            },
            victim: plan.act.victim().map(str::to_owned),
            _lock: lock,
            leash: None,
        };
        traces.hand_to_guard(&config)?;
        let claim = Claim {
            token: traces.token.clone(),
            what: plan.what.clone(),
            node: own,
            until_s: end_s(time),
        };
        create(source, "crm_config", claim.element()).map_err(|failure| match failure.code {
            exit::EXISTS => Failure::new(exit::UNSAFE, "another drill has just begun"),
            _ => failure,
        })?;
        note(
            source,
            Deed::Drill(DrillStage::Began, plan.what.clone()).lines(),
        )?;
        Ok(traces)
    }

    /// Takes this node's lock, and undoes what an earlier drill has left.
    fn take_turn(source: &mut Source, config: &Config) -> Result<Lock, Failure> {
        let lock = lock::acquire(&lock_file(config)).map_err(|error| match error {
            LockError::Held { pid, .. } => Failure::new(
                exit::UNSAFE,
                format!("only one drill at a time, and process {pid} is busy with one"),
            ),
            error => Failure::new(exit::IO, error.to_string()),
        })?;
        if let Some(earlier) = Self::read(config)? {
            earlier.undo(source)?;
        }
        Ok(lock)
    }

    /// How the ids of this drill's constraints begin.
    pub(super) fn owner(&self) -> String {
        Ban::id(&self.token)
    }

    /// Causes the fault, for at most `time`.
    pub(super) fn strike(
        &self,
        source: &mut Source,
        act: &Act,
        time: Duration,
    ) -> Result<(), Failure> {
        if let Some(node) = act.victim() {
            self.ban_after_reboot(source, node, time)?;
        }
        match act {
            Act::Ban(ban) => create(
                source,
                "constraints",
                ban.constraint(&self.token, end_s(time)),
            ),
            Act::Fail { resource, node } => {
                let name = format!("fail-count-{resource}#asyncmon_0");
                configuration::set_transient(source, node, &name, Some("value++".to_owned()))
            }
            Act::Crash => {
                let pid = daemon(source.live()?.config(), "crmd")?;
                kill(pid, Signal::SIGKILL).map_err(|error| io_failure("kill crmd", error))
            }
            Act::CutLink(cut) => cut.make(None, time),
            Act::Isolate { node, cut } => cut.make(Some(node), time),
            Act::Fence(node) => fence(node, time),
        }
    }

    /// A node that is back at once would take its own resources again, and no failover would have been tried.
    fn ban_after_reboot(
        &self,
        source: &mut Source,
        node: &str,
        time: Duration,
    ) -> Result<(), Failure> {
        let view = View::of_status(&source.document()?, time::now_s());
        let ban = plan::standby(&view, node.to_owned());
        if ban.resources.is_empty() {
            return Ok(());
        }
        configuration::set_transient(source, node, claim::ID, Some(self.token.clone()))?;
        configuration::is_idle(source, RECOVERY_LIMIT)?;
        create(
            source,
            "constraints",
            ban.constraint_after_reboot(&self.token, end_s(time)),
        )
    }

    /// Ends the fault. It tries for at most `time`, because the cluster may be choosing a coordinator.
    pub(super) fn lift(&self, source: &mut Source, time: Duration) -> Result<(), Failure> {
        retry(time, || self.lift_once(source))
    }

    /// Adds these lines to the history, and makes way for the next drill.
    pub(super) fn end(&self, source: &mut Source, lines: Vec<String>) -> Result<(), Failure> {
        if Claim::find(&source.document()?).is_some_and(|claim| claim.token == self.token) {
            note(source, lines)?;
        }
        release(source, &self.token)?;
        if !rights::is_root() {
            self.leash.iter().for_each(Leash::dismiss);
            return Ok(());
        }
        let file = file(source.live()?.config());
        checked::remove(&file).map_err(|e| Failure::new(exit::IO, e.to_string()))
    }

    fn lift_once(&self, source: &mut Source) -> Result<(), Failure> {
        match &self.cut {
            Some(node) if *node == source.own_node() => firewall::mend(None)?,
            // A node that does not answer is being rebooted, which ends the cut too.
            Some(node) => drop(firewall::mend(Some(node))),
            None => {}
        }
        if let Some(resource) = &self.failed {
            forget_failure(source, resource)?;
        }
        remove_ban(source, &self.token)?;
        if let Some(node) = &self.victim {
            // A node that is down has lost the attribute, and without the ban it means nothing.
            let _ = configuration::set_transient(source, node, claim::ID, None);
        }
        Ok(())
    }

    /// Does what a drill has left undone.
    pub(super) fn undo(&self, source: &mut Source) -> Result<(), Failure> {
        self.lift_once(source)?;
        configuration::is_idle(source, RECOVERY_LIMIT)?;
        let stage = match own_life(source)? == self.life {
            true => DrillStage::Interrupted,
            false => DrillStage::Abandoned,
        };
        self.end(source, Deed::Drill(stage, self.what.clone()).lines())
    }

    fn hand_to_guard(&mut self, config: &Config) -> Result<(), Failure> {
        let text = serde_json::to_vec(self).map_err(|e| io_failure("describe the drill", e))?;
        let no_guard = |error| io_failure("start the drill's guard", error);
        if !rights::is_root() {
            self.leash = Some(Leash::new(&text).map_err(no_guard)?);
            return Ok(());
        }
        guard::start(&config::path(None), Stdio::null()).map_err(no_guard)?;
        checked::write(&file(config), &text, 0o600)
            .map_err(|e| Failure::new(exit::IO, e.to_string()))
    }

    pub(super) fn read(config: &Config) -> Result<Option<Self>, Failure> {
        let file = file(config);
        match checked::read(&file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map_err(|error| io_failure(format!("read {}", file.display()), error)),
        }
    }
}

/// Makes sure that this node has what it takes to cause the fault and to recover from it.
pub(super) fn check_means(act: &Act, config: &Config) -> Result<(), Failure> {
    match act {
        // Others get no further than the prediction.
        _ if !rights::is_root() => Ok(()),
        Act::Crash => daemon(config, supervise::SUPERVISOR).map(drop),
        Act::CutLink(cut) => cut.check(None),
        Act::Isolate { node, cut } => cut.check(Some(node)),
        Act::Ban(_) | Act::Fail { .. } | Act::Fence(_) => Ok(()),
    }
}

/// `systole drill end`. On the drill's own node, it also does the work of a guard that is gone.
pub(super) fn end_by_hand() -> Result<u8, Failure> {
    let mut source = Source::from_environment()?;
    rights::check(&mut source, None)?;
    let config = source.live()?.config().clone();
    let claim = Claim::find(&source.document()?);
    if let Ok(_lock) = lock::acquire(&lock_file(&config))
        && let Some(traces) = Traces::read(&config)?
    {
        traces.undo(&mut source)?;
    }
    if let Some(left) = Claim::find(&source.document()?) {
        abandon(&mut source, &left)?;
    }
    match claim {
        Some(claim) => {
            print(&format!(
                "Nothing of the drill '{}' is left in the configuration.\n",
                claim.what
            ));
        }
        None => print("No drill is running.\n"),
    }
    Ok(exit::OK)
}

pub(super) fn file(config: &Config) -> PathBuf {
    config.paths.state_dir.join("drill.json")
}

pub(super) fn lock_file(config: &Config) -> PathBuf {
    config.paths.lock_file("drill")
}

pub(super) fn io_failure(what: impl Display, error: impl Display) -> Failure {
    Failure::new(exit::IO, format!("cannot {what}: {error}"))
}

fn end_s(time: Duration) -> i64 {
    time::now_s().saturating_add_unsigned(time.as_secs())
}

pub(super) fn retry(
    time: Duration,
    mut deed: impl FnMut() -> Result<(), Failure>,
) -> Result<(), Failure> {
    let until = Instant::now() + time;
    loop {
        match deed() {
            Err(_) if Instant::now() < until => thread::sleep(RETRY),
            result => return result,
        }
    }
}

fn own_life(source: &mut Source) -> Result<u64, Failure> {
    let live = source.live()?.view().map_err(of_daemon)?;
    let own = live.members.iter().find(|m| *m.node == *live.node);
    Ok(own.map_or(0, |m| m.life))
}

fn daemon(config: &Config, name: &str) -> Result<Pid, Failure> {
    let holder = lock::holder(&config.paths.lock_file(name));
    let holder = holder.map_err(|error| Failure::new(exit::IO, error.to_string()))?;
    let pid = holder
        .and_then(|pid| i32::try_from(pid).ok())
        .filter(|pid| *pid > 0);
    pid.map(Pid::from_raw).ok_or_else(|| {
        let text = format!("{name} is not running on this node: systole cluster start");
        Failure::new(exit::UNSAFE, text)
    })
}

fn fence(node: &str, time: Duration) -> Result<(), Failure> {
    let request = AskRequest {
        target: node.to_owned(),
        action: "reboot".to_owned(),
        timeout_ms: time.as_secs() * 1_000,
        client: format!("systole-drill.{}", std::process::id()),
        reason: "a drill".to_owned(),
    };
    let reply = Fencing::connect().and_then(|mut fencing| fencing.ask(request));
    match reply.map_err(of_daemon)? {
        reply if reply.done => Ok(()),
        reply => Err(Failure::new(
            exit::ERROR,
            format!("{node} was not fenced: {}", reply.reason),
        )),
    }
}

fn note(source: &mut Source, lines: Vec<String>) -> Result<(), Failure> {
    for what in lines {
        let request = Request::Record {
            origin: origin(),
            kind: RecordKind::Done,
            what,
        };
        source.live()?.request(&request, None).map_err(of_daemon)?;
    }
    Ok(())
}

fn create(source: &mut Source, section: &str, element: Element) -> Result<(), Failure> {
    source.apply(&Operation {
        section: Some(section.to_owned()),
        ..Operation::new(Action::Create, Some(element))
    })
}

/// The coordinator looks for it, because this node's document may be behind.
fn delete(source: &mut Source, xpath: String) -> Result<(), Failure> {
    let operation = Operation {
        xpath: Some(xpath),
        ..Operation::new(Action::DeleteAll, None)
    };
    match source.apply(&operation) {
        Err(failure) if failure.code == exit::NO_SUCH => Ok(()),
        result => result,
    }
}

/// Also removes the constraints that bring resources back.
fn remove_ban(source: &mut Source, token: &str) -> Result<(), Failure> {
    let id = Ban::id(token);
    delete(
        source,
        format!("//constraints/rsc_location[@id='{id}' or starts-with(@id, '{id}-')]"),
    )
}

/// Removes the claim, unless it has become another drill's.
fn release(source: &mut Source, token: &str) -> Result<(), Failure> {
    let set = format!("//crm_config/cluster_property_set[@id='{}']", claim::ID);
    delete(source, format!("{set}[nvpair/@value='{token}']"))
}

pub(super) fn abandon(source: &mut Source, claim: &Claim) -> Result<(), Failure> {
    remove_ban(source, &claim.token)?;
    note(
        source,
        Deed::Drill(DrillStage::Abandoned, claim.what.clone()).lines(),
    )?;
    release(source, &claim.token)
}

/// Takes back the reported failure. A real one stays, for the administrator to see.
fn forget_failure(source: &mut Source, resource: &str) -> Result<(), Failure> {
    // The recovery has to end first, or a start that fails would be forgotten too.
    configuration::is_idle(source, RECOVERY_LIMIT)?;
    let (own, view) = (
        source.own_node(),
        View::of_status(&source.document()?, time::now_s()),
    );
    let failures = view.failures.iter();
    let mut failures = failures
        .filter(|f| view.resources[f.resource].name == resource && view.nodes[f.node].name == own);
    if failures.any(|failure| failure.task != "asyncmon") {
        return ["fail-count", "last-failure"].iter().try_for_each(|kind| {
            let name = format!("{kind}-{resource}#asyncmon_0");
            configuration::set_transient(source, &own, &name, None)
        });
    }
    let request = Request::Cleanup {
        resource: Some(resource.to_owned()),
        node: Some(own.as_str().into()),
        failed_only: true,
    };
    source
        .live()?
        .request(&request, None)
        .map(drop)
        .map_err(of_daemon)
}
