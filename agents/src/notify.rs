//! The agent `ocf:systole:notify`: runs the notify scripts of a `vrrp_instance` or `vrrp_sync_group`, as keepalived would.
//!
//! It is cloned. Its watcher follows the service and its trackers on this node, so no operation of the service waits for a script. It
//! never fails: its monitor calls itself degraded while a script has failed or hangs.

mod readiness;
mod scripts;
mod states;

use crate::{
    call::{Call, Failure},
    cluster::Cluster,
    outlook,
    scratch::{self, Locked, Remembered},
    watcher::{self, Watcher},
};
use client::{source::Source, time};
use ocf_runner::OcfCode;
use readiness::Readiness;
use scripts::{Running, Troubles};
use serde::{Deserialize, Serialize};
use states::{Sight, State};
use std::{
    fs, thread,
    time::{Duration, Instant},
};

/// The agent's name in a configuration.
pub const AGENT: &str = "ocf:systole:notify";

/// The parameter with the resource that a master runs.
pub const SERVICE: &str = "service";
/// The parameter with the name that the script for all states is given.
pub const NAME: &str = "name";
/// The parameter that says whether that is the name of a sync group.
pub const GROUP: &str = "sync_group";
/// The parameter with this node's priority.
pub const PRIORITY: &str = "priority";
/// The parameter with the trackers, each as `ATTRIBUTE:WEIGHT`.
pub const TRACKERS: &str = "trackers";
/// The parameter with the longest time for which the scripts of one state hold up those of the next, and the least time as a backup.
pub const SCRIPT_WAIT: &str = "script_wait";
/// The name of the parameter that names a node attribute. The agent sets that attribute to 1 while this node could take over the service
/// and run its keepalived-style MASTER scripts at once, without first waiting for `script_wait`.
pub const READY_FOR_MASTER_ATTRIBUTE: &str = "ready_attribute";
/// The parameters with the scripts. They have the names of keepalived's keywords.
pub const SCRIPTS: [&str; 5] = [
    "notify_master",
    "notify_backup",
    "notify_fault",
    "notify_stop",
    ANY,
];
/// The parameters with their users.
const USERS: [&str; 5] = [
    "notify_master_user",
    "notify_backup_user",
    "notify_fault_user",
    "notify_stop_user",
    "notify_user",
];

const ANY: &str = "notify";
/// How often the watcher looks at running scripts, and tries to reach the daemon again.
const PAUSE: Duration = Duration::from_secs(1);
/// The priority of an owner of the addresses, which no weight changes.
const OWNER: i64 = 255;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Memory {
    is_started: bool,
    /// The state whose scripts were started last.
    last: Option<State>,
    /// What the weights added to the priority when they were last seen.
    bonus: i64,
    troubles: Troubles,
}

impl Remembered for Memory {
    const AGENT: &str = "notify";
}

struct Notify<'c> {
    call: &'c Call,
    service: &'c str,
    priority: i64,
    script_wait: Duration,
    trackers: Vec<(String, i64)>,
}

/// Returns the parameter with the user for one of the [`SCRIPTS`].
#[must_use]
pub fn user_of(script: &str) -> Option<&'static str> {
    USERS
        .into_iter()
        .find(|it| it.strip_suffix("_user") == Some(script))
}

pub(crate) fn run(action: &str, call: &Call) -> Result<OcfCode, Failure> {
    let memory: Memory = scratch::read(&scratch::file::<Memory>(call, "state"));
    let done = match action {
        "validate-all" => Notify::of(call).map(drop),
        "start" => Notify::of(call)?.start(),
        "stop" if !memory.is_started => Ok(()),
        "stop" => stop(call),
        "monitor" if !memory.is_started => return Ok(OcfCode::NotRunning),
        "monitor" => monitor(call, &memory),
        watcher::ACTION => Notify::of(call).map(|it| it.watch()),
        _ => Err(Failure::new(
            OcfCode::ErrUnimplemented,
            format!("there is no action '{action}'"),
        )),
    };
    done.map(|()| OcfCode::Success)
}

fn watcher(call: &Call) -> Watcher<'_> {
    Watcher::of(Memory::AGENT, call)
}

fn monitor(call: &Call, memory: &Memory) -> Result<(), Failure> {
    if !call.is_recurring() {
        // A clean-up ends with a probe. A script that still hangs is noted again.
        Locked::<Memory>::take_or_begin(call).troubles.clear();
        return Ok(());
    }
    let troubles = memory
        .troubles
        .iter()
        .map(|(name, it)| format!("{name} {it}"));
    let all = Vec::from_iter(troubles.chain(watcher(call).keep().err()));
    match all.is_empty() {
        true => Ok(()),
        false => Err(Failure::new(OcfCode::Degraded, all.join("; "))),
    }
}

/// If it starts again at once, as after a change of its parameters, no script is run.
fn stop(call: &Call) -> Result<(), Failure> {
    let restarts = Cluster::connect(call).and_then(|mut it| outlook::starts_again(&mut it, call));
    // With the lock, the watcher is not in the middle of a state's scripts.
    let mut memory = Locked::<Memory>::take_or_begin(call);
    watcher(call).end();
    memory.is_started = false;
    if restarts == Ok(true) {
        return Ok(());
    }
    if let Err(why) = publish(call, false) {
        eprintln!("cannot withdraw this node's readiness: {why}");
    }
    let mut troubles = Troubles::new();
    if let Ok(notify) = Notify::of(call) {
        Running::default().announce(
            call,
            State::Stop,
            notify.priority(memory.bonus),
            &mut troubles,
        );
    }
    troubles
        .iter()
        .for_each(|(name, it)| eprintln!("{name} {it}"));
    drop(memory);
    for ending in ["state", "lock"] {
        // What is left says that it is stopped.
        let _ = fs::remove_file(scratch::file::<Memory>(call, ending));
    }
    Ok(())
}

/// Sets the node attribute that says that this node is ready to become the master, or deletes it if `is_ready` is false. Does nothing if
/// the parameter `ready_attribute` is not set.
fn publish(call: &Call, is_ready: bool) -> Result<(), String> {
    call.parameter(READY_FOR_MASTER_ATTRIBUTE)
        .map_or(Ok(()), |name| {
            Cluster::connect(call)?.set(name, is_ready.then_some("1"))
        })
}

impl<'c> Notify<'c> {
    fn of(call: &'c Call) -> Result<Self, Failure> {
        let wrong = |name: &str, expected: &str| {
            Failure::new(
                OcfCode::ErrConfigured,
                format!("{name}: expected {expected}"),
            )
        };
        let priority = call
            .parameter(PRIORITY)
            .map_or(Some(100), |it| it.parse().ok());
        let trackers = call
            .parameter(TRACKERS)
            .unwrap_or_default()
            .split_whitespace();
        let trackers = trackers.map(|word| {
            let (attribute, weight) = word.rsplit_once(':')?;
            Some((attribute.to_owned(), i64::from(weight.parse::<i16>().ok()?)))
        });
        Ok(Self {
            call,
            service: call
                .parameter(SERVICE)
                .ok_or_else(|| wrong(SERVICE, "the name of a resource"))?,
            priority: priority
                .filter(|it| (1..=OWNER).contains(it))
                .ok_or_else(|| wrong(PRIORITY, "a number from 1 to 255"))?,
            script_wait: client::values::time_ms(call.parameter(SCRIPT_WAIT).unwrap_or("4s"))
                .map(Duration::from_millis)
                .map_err(|_| wrong(SCRIPT_WAIT, "a time such as 4s"))?,
            trackers: trackers
                .collect::<Option<_>>()
                .ok_or_else(|| wrong(TRACKERS, "words such as up-passes:-20"))?,
        })
    }

    fn priority(&self, bonus: i64) -> i64 {
        (self.priority + bonus).clamp(1, self.priority.max(OWNER - 1))
    }

    fn start(&self) -> Result<(), Failure> {
        let mut memory = Locked::<Memory>::take(self.call)?;
        memory.is_started = true;
        memory.save()?;
        Ok(watcher(self.call).keep()?)
    }

    fn watch(&self) {
        let Some(mut duty) = watcher(self.call).begin() else {
            return;
        };
        let (mut running, mut readiness) = (Running::default(), Readiness::default());
        while duty.goes_on(PAUSE) {
            if let Ok(mut source) = Source::from_environment() {
                let me = source.agents_node();
                // If the daemon is lost, it is being restarted, and the resources stay as they are.
                let _ = source.live().map(|daemon| {
                    daemon.follow(PAUSE, |document| {
                        let sight = document.as_ref().and_then(|it| {
                            Sight::of(it, self.service, &me, &self.trackers, time::now_s())
                        });
                        if let Some((document, name)) =
                            document.zip(self.call.parameter(READY_FOR_MASTER_ATTRIBUTE))
                        {
                            readiness.see(
                                sight,
                                states::is_set(&document, &me, name),
                                Instant::now(),
                            );
                        }
                        if let Some(is_ready) = readiness.change(self.script_wait, Instant::now()) {
                            // An error is ignored: the node attribute then still has its old value, so the next pass of this loop tries again.
                            let _ = publish(self.call, is_ready);
                        }
                        self.step(sight, &mut running);
                        duty.goes_on(PAUSE)
                    })
                });
            }
            thread::sleep(PAUSE / 4);
        }
    }

    fn step(&self, sight: Option<Sight>, running: &mut Running) {
        if sight.is_none() && running.is_empty() {
            return;
        }
        let mut memory = Locked::<Memory>::take_or_begin(self.call);
        running.look(&mut memory.troubles);
        let Some(sight) = sight.filter(|_| memory.is_started) else {
            return;
        };
        memory.bonus = sight.bonus;
        let mut last = memory.last;
        drop(memory);
        for state in sight.after(last) {
            // A stop must not have to wait for the lock meanwhile.
            running.settle(state, self.script_wait);
            if last.is_some() {
                scripts::let_instances_go_first(self.call);
            }
            let mut memory = Locked::<Memory>::take_or_begin(self.call);
            if !memory.is_started {
                return;
            }
            last = Some(state);
            memory.last = last;
            running.announce(
                self.call,
                state,
                self.priority(sight.bonus),
                &mut memory.troubles,
            );
        }
    }
}
