//! Turns what goes into a node's core, and what comes out of it, into events. It only watches, and does no I/O.

use super::outcomes::Outcomes;
use cib::Element;
use crmd_core::{
    command::{Command, ExecId, Progress, RunId},
    entry::Entry,
    input::{FenceOutcome, Input},
};
use protocol::{
    fencing::FenceOrder,
    ids::{Index, NodeName},
    pause::PauseChange,
    record::Record,
    view::{MemberView, NodeView},
};
use recorder::{
    Deed, PlannedChange,
    event::{Details, Fenced, What},
};
use scheduler::Planned;
use std::collections::{BTreeMap, BTreeSet};

/// The most changes that the event of a decision lists.
const CHANGES: usize = 50;

/// A record whose own time is this close to the present was committed just now.
const JUST_NOW_MS: i64 = 2_000;

/// The numbers on the log's tape that each entry of the log has for its events.
const PER_ENTRY: u64 = 4_096;

/// An event from the replicated log. Every member sees the same ones, under the same numbers.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Committed {
    /// Its number on the log's tape.
    pub(super) number: u64,
    /// In milliseconds since the epoch.
    pub(super) at_ms: i64,
    /// What it was.
    pub(super) what: What,
}

/// Watches one run of one daemon. Times are in milliseconds since the epoch.
#[derive(Debug, Default)]
pub(super) struct Observer {
    outcomes: Outcomes,
    view: Option<NodeView>,
    has_had_quorum: bool,
    /// The latest decision with the first lines of its summary, and the number of the others.
    decision: Option<(RunId, Vec<String>, usize)>,
    /// The same changes as data.
    plan: Vec<PlannedChange>,
    /// The processes that were ended after a stop whose outcome is still to come.
    ended_after: BTreeMap<ExecId, Vec<String>>,
    /// The processes that were ended after the latest operation.
    ended: Vec<String>,
    /// Fencing in progress: action and origin by intent.
    intents: BTreeMap<String, (String, String)>,
    /// The orders to this node's fencing daemon.
    orders: BTreeMap<String, FenceOrder>,
    /// The node that each fencing pause is for.
    pauses: BTreeMap<String, Option<String>>,
    disk: Option<String>,
    /// The lost nodes whose resources were taken over without proof that the node was down. Such a node may have been running all along, so
    /// no `Joined` event is recorded when it is next admitted to the cluster.
    taken_over: BTreeSet<NodeName>,
}

impl Observer {
    /// `is_restart`: resources may be running from an earlier run of the daemon.
    #[must_use]
    pub(super) fn new(is_restart: bool) -> Self {
        Self {
            outcomes: Outcomes::new(is_restart),
            ..Self::default()
        }
    }

    /// Sees an input of the core, other than an entry of the log.
    pub(super) fn see_input(&mut self, now_ms: i64, input: &Input) -> Option<What> {
        match input {
            Input::AgentDone { exec, outcome, .. } => {
                self.ended = self.ended_after.remove(exec).unwrap_or_default();
                let operation = self.outcomes.ends(now_ms, *exec, outcome);
                operation.map(What::Operation)
            }
            Input::Scheduled { run, decision, .. } => {
                let first = decision.plan.iter().take(CHANGES);
                let more = decision.plan.len().saturating_sub(CHANGES);
                self.plan = first.clone().map(PlannedChange::from).collect();
                self.decision = Some((*run, first.map(Planned::short_line).collect(), more));
                None
            }
            Input::FenceDone {
                intent, outcome, ..
            } => self.fence_done(intent, outcome),
            Input::Storage { trouble, .. } => {
                let before = std::mem::replace(&mut self.disk, trouble.clone());
                let trouble = trouble.clone();
                (before.is_some() != trouble.is_some()).then_some(What::Disk { trouble })
            }
            _ => None,
        }
    }

    /// Sees a command of the core.
    pub(super) fn see_command(&mut self, now_ms: i64, command: &Command) -> Option<What> {
        match command {
            Command::RunAgent { record, .. } => {
                self.outcomes.begins(now_ms, record);
                None
            }
            Command::Transition(Progress::Begins {
                transition, run, ..
            }) => {
                let (_, changes, more) = self.decision.take_if(|(decided, ..)| decided == run)?;
                (!changes.is_empty()).then_some(What::Decided {
                    transition: *transition,
                    changes,
                    more,
                })
            }
            Command::Fence { order, .. } => {
                self.orders.insert(order.intent.clone(), order.clone());
                Some(What::Fencing {
                    node: order.target.to_string(),
                    action: order.action.clone(),
                    origin: order.origin.clone(),
                })
            }
            _ => None,
        }
    }

    /// The details of an event that it has just returned. `cib` is the configuration at that time.
    #[must_use]
    pub(super) fn details(&self, what: &What, cib: &Element) -> Details {
        let mut details = Details::default();
        match what {
            What::Decided { .. } => details.plan.clone_from(&self.plan),
            What::Operation(_) => details.ended_processes.clone_from(&self.ended),
            What::Request(record) => details.deed = Deed::of(record),
            What::Fenced(fenced) => details.confirmation = fenced.confirmation(cib),
            _ => {}
        }
        details
    }

    /// The last good sign of each resource that is in service here, for the next run of the daemon.
    #[must_use]
    pub(super) fn signs_ms(&self) -> BTreeMap<String, i64> {
        self.outcomes.signs_ms()
    }

    /// Takes over the [signs](Self::signs_ms) of the run before. Without them, a resource that fails its first check
    /// would count as down since it was last mentioned.
    pub(super) fn inherit(&mut self, signs_ms: BTreeMap<String, i64>) {
        self.outcomes.inherit(signs_ms);
    }

    /// Takes note that all times from now on are by a clock that is this far ahead of the last.
    pub(super) fn clock_set(&mut self, by_ms: i64) {
        self.outcomes.shift(by_ms);
    }

    /// Sees the error output of an agent, before its outcome.
    pub(super) fn complaint(&mut self, exec: ExecId, lines: &[String]) {
        self.outcomes.complains(exec, lines);
    }

    /// Sees the processes that were ended after a stop, before its outcome.
    pub(super) fn processes_ended(&mut self, exec: ExecId, processes: Vec<String>) {
        self.ended_after.insert(exec, processes);
    }

    /// Sees an entry of the log. One that is not `fresh` may be of any age, so it counts only if it has a time of its own.
    pub(super) fn see_entry(
        &mut self,
        now_ms: i64,
        index: Index,
        entry: &Entry,
        fresh: bool,
    ) -> Vec<Committed> {
        let time = |at_s: Option<i64>| match at_s.map(|at_s| at_s.saturating_mul(1_000)) {
            Some(ms) if ms.abs_diff(now_ms) > JUST_NOW_MS.unsigned_abs() => Some(ms),
            Some(_) => Some(now_ms),
            None => fresh.then_some(now_ms),
        };
        let numbers = index * PER_ENTRY + 1..(index + 1) * PER_ENTRY;
        let events = numbers.zip(self.of_entry(entry));
        let events = events.filter_map(|(number, (at_s, what))| {
            let at_ms = time(at_s)?;
            Some(Committed {
                number,
                at_ms,
                what,
            })
        });
        events.collect()
    }

    /// Sees the node's view, after something may have changed it.
    pub(super) fn view(&mut self, view: &NodeView) -> Vec<What> {
        let before = self.view.replace(view.clone()).unwrap_or_default();
        let mut events = Vec::new();
        for member in &view.members {
            let earlier = before.members.iter().find(|m| m.node == member.node);
            events.extend(earlier.and_then(|earlier| of_member(earlier, member)));
            events.extend(earlier.into_iter().flat_map(|e| of_stalls(e, member)));
            if *member.node == *view.node {
                events.extend(earlier.into_iter().flat_map(|e| of_paths(e, member, view)));
            }
        }
        if view.quorate != before.quorate && self.has_had_quorum {
            events.push(What::Quorum { has: view.quorate });
        }
        self.has_had_quorum |= view.quorate;
        if recorder::states::leads(view) && !recorder::states::leads(&before) {
            events.push(What::Coordinates);
        }
        events
    }

    /// Says what is in service on this node, if anything ever was.
    #[must_use]
    pub(super) fn running(&self) -> Option<What> {
        let running = self.outcomes.running();
        (!running.is_empty()).then_some(What::Running(running))
    }

    /// With a quorum the log tells of a failed fencing. Without one, only this node knows.
    fn fence_done(&mut self, intent: &str, outcome: &FenceOutcome) -> Option<What> {
        let order = self.orders.remove(intent)?;
        let (FenceOutcome::Failed { reason } | FenceOutcome::Unreachable { reason }) = outcome
        else {
            return None;
        };
        let is_alone = self.view.as_ref().is_some_and(|view| !view.quorate);
        is_alone.then(|| {
            What::Fenced(Fenced {
                node: order.target.to_string(),
                action: order.action,
                origin: order.origin,
                device: String::new(),
                result: Err(reason.clone()),
            })
        })
    }

    /// The events of an entry, each with its time in seconds if the entry has one.
    fn of_entry(&mut self, entry: &Entry) -> Vec<(Option<i64>, What)> {
        let request = |record: &Record| (Some(record.at_s), What::Request(record.clone()));
        let name = NodeName::to_string;
        match entry {
            Entry::UnprovenTakeover { node, .. } => drop(self.taken_over.insert(node.clone())),
            Entry::FenceResult { target: node, .. }
            | Entry::Left { node, .. }
            | Entry::MemberRemoved { node, .. } => drop(self.taken_over.remove(node)),
            _ => {}
        }
        match entry {
            Entry::Admitted { node, .. } if self.taken_over.remove(node) => Vec::new(),
            Entry::Cib { records, .. } => records.iter().map(request).collect(),
            Entry::Recorded { record, .. } => vec![request(record)],
            Entry::Admitted { node, .. } => vec![(None, What::Joined { node: name(node) })],
            Entry::Left { node, .. } => vec![(None, What::Left { node: name(node) })],
            Entry::FencingPause { pause, change, .. } => {
                self.of_pause(pause, change).into_iter().collect()
            }
            _ => self.of_fencing(entry).into_iter().collect(),
        }
    }

    fn of_fencing(&mut self, entry: &Entry) -> Option<(Option<i64>, What)> {
        let (intent, target, result, device, at_s) = match entry {
            Entry::FenceIntent {
                intent,
                action,
                origin,
                ..
            } => {
                let known = (action.clone(), origin.clone());
                self.intents.insert(intent.clone(), known);
                return None;
            }
            Entry::FenceCalledOff { intent, .. } => {
                self.intents.remove(intent);
                return None;
            }
            Entry::FenceResult {
                intent,
                target,
                result,
                device,
                at_s,
                ..
            } => (intent, target, result, device, *at_s),
            _ => return None,
        };
        let known = self.intents.remove(intent);
        let (action, origin) = known.unwrap_or_else(|| ("confirm".to_owned(), String::new()));
        let fenced = Fenced {
            node: target.to_string(),
            action,
            origin,
            device: device.clone(),
            result: result.clone(),
        };
        Some((Some(at_s), What::Fenced(fenced)))
    }

    fn of_pause(&mut self, id: &str, change: &PauseChange) -> Option<(Option<i64>, What)> {
        match change {
            PauseChange::Begins(pause) => {
                let node = pause.node.as_ref().map(NodeName::to_string);
                self.pauses.retain(|_, other| *other != node);
                self.pauses.insert(id.to_owned(), node.clone());
                let paused = What::Paused {
                    node,
                    for_ms: pause.remaining.ms,
                    reason: pause.reason.clone(),
                    origin: pause.origin.clone(),
                };
                Some((Some(pause.remaining.at_s), paused))
            }
            PauseChange::Ends { origin, at_s } => {
                let (node, origin) = (self.pauses.remove(id).flatten(), origin.clone());
                Some((Some(*at_s), What::Resumed { node, origin }))
            }
            PauseChange::Remains(_) | PauseChange::Holds(_) | PauseChange::Drops(_) => None,
        }
    }
}

fn of_member(before: &MemberView, now: &MemberView) -> Option<What> {
    let node = now.node.to_string();
    let is_lost = now.state == "lost" && (before.is_here() || before.state == "unknown");
    // Its host may have answered, but its daemon was never heard: nobody knows since when it is down.
    if is_lost && (before.state == "unknown" || now.incarnation == 0) {
        return Some(What::Missing { node });
    }
    if is_lost {
        let silent_ms = i64::try_from(now.silent_ms).unwrap_or(0);
        return Some(What::Lost { node, silent_ms });
    }
    let is_back = before.state == "lost" && now.is_here() && before.life == now.life;
    is_back.then_some(What::Back { node })
}

fn of_stalls(before: &MemberView, now: &MemberView) -> impl Iterator<Item = What> {
    let last_ms = before.stalls.iter().map(|stall| stall.ended_ms).max();
    let new = now
        .stalls
        .iter()
        .filter(move |s| Some(s.ended_ms) > last_ms);
    new.map(|stall| What::Stalled {
        node: now.node.to_string(),
        for_ms: stall.ms,
        allowed_ms: stall.allowed_ms,
    })
}

/// The members that this node has stopped hearing although others hear them, and those that it hears again.
fn of_paths(before: &MemberView, now: &MemberView, view: &NodeView) -> Vec<What> {
    let is_here = |node: &str| view.members.iter().any(|m| *m.node == *node && m.is_here());
    let changed = |from: &MemberView, to: &MemberView, heard: bool| {
        let gone = from.unheard.iter().filter(|n| !to.unheard.contains(n));
        let gone = gone.filter(|node| is_here(node)).cloned();
        gone.map(|node| What::Path { node, heard })
            .collect::<Vec<_>>()
    };
    [changed(now, before, false), changed(before, now, true)].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crmd_core::{
        input::{AgentOutcome, ExecStatus},
        journal::JournalRecord,
    };
    use protocol::action::AgentAction;
    use protocol::{confirmation::Confirmation, fencing::Grade};

    #[test]
    fn the_configuration_says_what_a_fencing_has_shown() {
        let cib = r#"<cib><configuration><resources><primitive id="disk" class="stonith" type="fence_scsi"/></resources></configuration></cib>"#;
        let what = What::Fenced(Fenced {
            node: "beta".to_owned(),
            action: "reboot".to_owned(),
            origin: "the cluster".to_owned(),
            device: "disk".to_owned(),
            result: Ok(Grade::VerifiedOff),
        });
        let details = Observer::new(false).details(&what, &Element::parse(cib).unwrap());
        assert_eq!(details.confirmation, Some(Confirmation::CutOff));
    }

    #[test]
    fn the_last_good_sign_outlives_the_daemon() {
        let monitor = |observer: &mut Observer, at_ms: i64, rc: i32| {
            let action = AgentAction {
                resource: "web".to_owned(),
                class: "ocf".to_owned(),
                provider: None,
                kind: "Dummy".to_owned(),
                operation: "monitor".to_owned(),
                interval_ms: 1_000,
                timeout_ms: 1_000,
                parameters: [].into(),
            };
            let record = JournalRecord::Began {
                exec: 1,
                action: action.clone(),
                transition_key: "1:1:0:x".to_owned(),
                target_rc: 0,
                record: [].into(),
            };
            observer.see_command(
                at_ms,
                &Command::RunAgent {
                    exec: 1,
                    record,
                    action,
                },
            );
            let outcome = AgentOutcome {
                rc,
                status: ExecStatus::Done,
                reason: String::new(),
                started_wall_s: 0,
                exec_ms: 0,
                queue_ms: 0,
            };
            observer.see_input(at_ms, &Input::AgentDone { exec: 1, outcome })
        };
        let mut observer = Observer::new(false);
        monitor(&mut observer, 1_000, 0);
        monitor(&mut observer, 300_000, 0);
        for _ in 0..2 {
            let signs_ms = std::mem::replace(&mut observer, Observer::new(true)).signs_ms();
            observer.inherit(signs_ms);
        }
        let Some(What::Operation(failed)) = monitor(&mut observer, 302_000, 7) else {
            panic!("no news");
        };
        assert_eq!(failed.last_good_ms, Some(300_000));
    }
}
