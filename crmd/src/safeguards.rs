//! Has the settings of DRBD, NFS servers and virtual machines corrected around their starts and stops. A process of this executable
//! decides and does the work; this module only says when.
//!
//! An operation must never fail because of that work, so every failure is only logged. The module `rechecks` reports what remains.

use crate::tasks::TaskRunner;
use cib::agents::{Agent, Capability};
use ocf_runner::{Action, DRBD_DEVICES, KnownProgram, Outcome, Server};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::Notify;

/// The longest that an operation waits, before its agent runs and again afterwards. Together, that is less than the coordinator allows
/// beyond the timeout of an operation by default.
const LIMIT: Duration = Duration::from_secs(25);

/// Clones share the signal for a recheck.
#[derive(Clone, Debug)]
pub(crate) struct Safeguards {
    tasks: TaskRunner,
    /// Such a server has started or stopped.
    changed: Arc<Notify>,
}

impl Safeguards {
    pub(crate) fn new(tasks: TaskRunner) -> Self {
        let changed = Arc::default();
        Self { tasks, changed }
    }

    /// Returns once such a server has started or stopped.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Corrects what has become unsafe, and returns the list of the rest. It is empty if all is safe.
    pub(crate) async fn recheck(&self) -> Result<String, String> {
        self.tasks.run(&["recheck"], String::new()).await
    }

    /// Prepares a start, and replaces those of its parameters that would be unsafe. They are in no digest, so nothing restarts for them.
    pub(crate) async fn before(&self, action: &mut Action) {
        let is_meant = matches!(
            server(action),
            Some(Server::NfsUnit | Server::VirtualMachine)
        ) || mounts_drbd(action);
        if action.operation == "start" && is_meant {
            let replaced = self.run("before-start", action).await;
            action.parameters.extend(replaced);
        }
    }

    /// Completes a start or a stop, before the next resource of its group gets its turn.
    pub(crate) async fn after(&self, action: &Action, outcome: &Outcome) {
        let is_switch =
            ["start", "stop", "migrate_from", "migrate_to"].contains(&&*action.operation);
        let Some(server) = server(action).filter(|_| is_switch) else {
            return;
        };
        let moment = match (&*action.operation, server) {
            ("start", Server::NfsUnit | Server::NfsAgent | Server::NfsExport) => {
                Some("after-start")
            }
            ("stop", Server::NfsUnit) => Some("after-stop"),
            _ => None,
        };
        if let Some(moment) = moment.filter(|_| outcome.rc == 0) {
            self.run(moment, action).await;
        }
        self.changed.notify_one();
    }

    async fn run(&self, moment: &str, action: &Action) -> BTreeMap<String, String> {
        let parts = [
            Some(&action.class),
            action.provider.as_ref(),
            Some(&action.kind),
        ];
        let agent = Vec::from_iter(parts.into_iter().flatten().map(String::as_str)).join(":");
        let words = ["safeguard", moment, &action.resource, &agent];
        let parameters = serde_json::json!(action.parameters).to_string();
        let answer = self.tasks.run_within(LIMIT, &words, parameters).await;
        let replaced = answer.and_then(|it| serde_json::from_str(&it).map_err(|it| it.to_string()));
        replaced.unwrap_or_else(|reason| {
            let Action { resource, operation, .. } = action;
            tracing::warn!("{resource}: its {operation} goes on, but its settings could not be made safe: {reason}");
            BTreeMap::new()
        })
    }
}

fn mounts_drbd(action: &Action) -> bool {
    let device = action.parameters.get("device");
    Agent::new(action.provider.as_deref(), &action.kind).has(Capability::Mounts)
        && device.is_some_and(|it| it.starts_with(DRBD_DEVICES))
}

fn server(action: &Action) -> Option<Server> {
    KnownProgram::server_of(
        &action.kind,
        action.parameters.get("binfile").map(String::as_str),
    )
}
