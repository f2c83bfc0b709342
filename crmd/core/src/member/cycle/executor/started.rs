//! The parameters each resource was started with. Its stop gets the same ones, whatever the configuration says by then
//! (safety.md, 13a): an address must be removed exactly as it was added.

use crate::{
    broken::{self, Breakage},
    command::Command,
    input::{AgentOutcome, ExecStatus},
    journal::JournalRecord,
};
use protocol::action::AgentAction;
use std::collections::{BTreeMap, BTreeSet};

/// OCF's code for "not running".
pub(super) const NOT_RUNNING: i32 = 7;

/// The resources that run here, or may, with the parameters they were started with.
#[derive(Clone, Debug, Default)]
pub(super) struct Started {
    /// Agent and parameters by resource. The `operation` field is used as a state: [`RUNS`] or [`PROMOTED`] until a
    /// stop succeeds, then [`SOUGHT`] until the resource is forgotten.
    with: BTreeMap<String, AgentAction>,
    /// Unmanaged resources whose history an operator has cleaned up. If a probe finds one running as currently
    /// configured, it is assumed to run with that configuration. That is how a change made by hand takes effect without
    /// a restart.
    by_hand: BTreeSet<String>,
    /// The resources whose entry in `with` has been written since the last look.
    written: Vec<String>,
}

const RUNS: &str = "start";
const PROMOTED: &str = "promote";
/// Nothing runs with these parameters. They are kept to find and stop a resource that is no longer configured.
const SOUGHT: &str = "monitor";

impl Started {
    /// Handles the start of an operation. One that starts the resource stores its parameters, whether it succeeds or
    /// not.
    pub(super) fn begins(&mut self, action: &AgentAction, out: &mut Vec<Command>) {
        match action.operation.as_str() {
            "start" | "migrate_from" => self.keep(action, RUNS, out),
            "reload" | "reload-agent" => {
                let promoted = self.is_promoted(&action.resource);
                self.keep(action, if promoted { PROMOTED } else { RUNS }, out);
            }
            "promote" => self.has_role(&action.resource, PROMOTED, out),
            _ => {}
        }
    }

    /// Stores the parameters of a resource that another node is migrating here: it would run with the ones it has
    /// there.
    pub(super) fn arrives(&mut self, action: &AgentAction, out: &mut Vec<Command>) {
        self.keep(action, RUNS, out);
    }

    /// Handles the end of an operation: a successful stop ends the running state; a probe may have found the resource
    /// running.
    pub(super) fn ended(
        &mut self,
        action: &AgentAction,
        outcome: &AgentOutcome,
        out: &mut Vec<Command>,
    ) {
        if outcome.status != ExecStatus::Done {
            return;
        }
        let absent = is_probe(action) && outcome.rc == NOT_RUNNING;
        if is_probe(action) && self.by_hand.remove(&action.resource) {
            let before = self.with.get(&action.resource);
            if absent && before.is_some_and(|w| action.with_identity_of(w) != *action) {
                // It does not run as configured, but may still run as it was started.
                return;
            }
        }
        if action.operation == "stop" && outcome.rc == 0 || absent {
            self.keep(action, SOUGHT, out);
        } else if is_probe(action) && scheduler::history::is_found(outcome.rc) {
            let promoted = scheduler::history::is_found_promoted(outcome.rc);
            self.keep(action, if promoted { PROMOTED } else { RUNS }, out);
        } else if action.operation == "demote" && outcome.rc == 0 {
            self.has_role(&action.resource, RUNS, out);
        }
    }

    /// Changes the role of a running resource.
    fn has_role(&mut self, resource: &str, role: &str, out: &mut Vec<Command>) {
        if let Some(with) = self.with.get(resource).cloned() {
            self.keep(&with, role, out);
        }
    }

    /// Returns the operation with the parameters the resource was started with, if the configuration differs by now.
    /// The order's `CRM_meta_*` are kept.
    pub(super) fn as_started(&self, action: &AgentAction) -> Option<AgentAction> {
        let with_the_old = ["stop", "demote", "migrate_to", "migrate_from"];
        let concerned = is_probe(action) || with_the_old.contains(&&*action.operation);
        let concerned = concerned && !broken::is(Breakage::StopAsConfigured);
        let kept = self.with.get(&action.resource).filter(|_| concerned)?;
        let is_meta = |name: &String| scheduler::digest::is_meta(name);
        let removed = !is_probe(action) && action.parameters.keys().all(is_meta);
        let by_hand = is_probe(action) && self.by_hand.contains(&action.resource);
        if kept.operation == SOUGHT && !removed || by_hand {
            return None;
        }
        let then = action.with_identity_of(kept);
        (then != *action).then_some(then)
    }

    /// The resources that run here, or may, with their parameters.
    pub(super) fn all(&self) -> impl Iterator<Item = &AgentAction> {
        self.with.values().filter(|with| with.operation != SOUGHT)
    }

    /// Returns the resources that may have been added to `all` since the last call.
    pub(super) fn take_written(&mut self) -> Vec<String> {
        std::mem::take(&mut self.written)
    }

    /// The parameters it was started with, even if it has been stopped since.
    pub(super) fn with(&self, resource: &str) -> Option<&AgentAction> {
        self.with.get(resource)
    }

    /// Whether the resource is not known to run.
    pub(super) fn is_stopped(&self, resource: &str) -> bool {
        self.with
            .get(resource)
            .is_none_or(|w| w.operation == SOUGHT)
    }

    /// Whether it was promoted and has not been demoted since.
    pub(super) fn is_promoted(&self, resource: &str) -> bool {
        let with = self.with.get(resource);
        with.is_some_and(|w| w.operation == PROMOTED)
    }

    /// Replays a journal record of an earlier incarnation in the same life.
    pub(super) fn recover(&mut self, record: &JournalRecord) {
        let mut none = Vec::new();
        match record {
            JournalRecord::Started { resource, with } => match with {
                Some(action) => self.with.insert(resource.clone(), action.clone()),
                None => self.with.remove(resource),
            },
            // For journals of daemons that did not write `Started` records yet.
            JournalRecord::Began { action, .. } => {
                self.begins(action, &mut none);
                None
            }
            _ => None,
        };
    }

    /// The records for a rewritten journal.
    pub(super) fn records(&self) -> impl Iterator<Item = JournalRecord> {
        self.with
            .iter()
            .map(|(resource, with)| JournalRecord::Started {
                resource: resource.clone(),
                with: Some(with.clone()),
            })
    }

    fn keep(&mut self, action: &AgentAction, operation: &str, out: &mut Vec<Command>) {
        let with = action.with_operation(operation, 0);
        if self.with.get(&action.resource) == Some(&with) {
            return;
        }
        self.with.insert(action.resource.clone(), with.clone());
        self.written.push(action.resource.clone());
        out.push(Command::Journal(JournalRecord::Started {
            resource: action.resource.clone(),
            with: Some(with),
        }));
    }

    /// Handles a clean-up of the resource's history. A resource that does not run is forgotten. `by_hand`: it is
    /// unmanaged, so only people change it.
    pub(super) fn forget(&mut self, resource: &str, by_hand: bool, out: &mut Vec<Command>) {
        if self.is_stopped(resource) {
            self.remove(resource, out);
        } else if by_hand {
            self.by_hand.insert(resource.to_owned());
        }
    }

    /// Forgets a resource, whether it runs or not.
    pub(super) fn remove(&mut self, resource: &str, out: &mut Vec<Command>) {
        self.by_hand.remove(resource);
        if self.with.remove(resource).is_some() {
            out.push(Command::Journal(JournalRecord::Started {
                resource: resource.to_owned(),
                with: None,
            }));
        }
    }
}

/// Digest of an action's own parameters, as histories keep it.
pub(super) fn digest(action: &AgentAction) -> String {
    let parameters = action.parameters.iter();
    let own = parameters.filter(|(name, _)| !scheduler::digest::is_meta(name));
    scheduler::digest::of_parameters(own.map(|(name, value)| (name.as_str(), value.as_str())))
}

pub(super) fn is_probe(action: &AgentAction) -> bool {
    action.operation == "monitor" && action.interval_ms == 0
}
