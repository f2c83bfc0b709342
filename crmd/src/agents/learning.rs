//! Has a process of this executable learn which files the server of an OCF agent or an init script uses. A unit's agent sees to that itself.
//!
//! It must never change the result of an operation.

use ocf_runner::{Action, KnownProgram, Runner};
use process::Program;
use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::time::Instant;

const LIMIT: Duration = Duration::from_secs(5);
/// The least time between two calls for a running server. Each call finds out itself whether a new watch is due.
const PAUSE: Duration = Duration::from_secs(61);

/// Knows when each resource had its last call. Clones share that.
#[derive(Clone, Debug, Default)]
pub(super) struct Learners(Arc<Mutex<BTreeMap<String, Instant>>>);

impl Learners {
    /// Begins a watch before the start of a known server, or before the monitor of any resource that has processes.
    pub(super) async fn before(&self, runner: &Runner, action: &Action, group: &Path) {
        let has_processes =
            || std::fs::read(group.join("cgroup.procs")).is_ok_and(|it| !it.is_empty());
        let is_due = match &*action.operation {
            _ if action.parameters.contains_key("CRM_meta_clone") => false,
            "start" => !KnownProgram::named(&action.kind)
                .packaged_units_for_same_server(None)
                .is_empty(),
            "monitor" => has_processes() && self.takes_turn(&action.resource),
            _ => false,
        };
        if !is_due {
            return;
        }
        let program = Program::new("/proc/self/exe").args([
            "agent",
            "learn",
            &action.operation,
            &group.to_string_lossy(),
        ]);
        let program = program
            .directory("/")
            .clear_env()
            .env("OCF_RESOURCE_INSTANCE", &action.resource)
            .deadline(LIMIT);
        let variables = runner.common_environment().into_iter();
        if let Err(error) = variables
            .fold(program, |program, (name, value)| program.env(name, value))
            .run()
            .await
        {
            tracing::debug!(%error, "cannot learn which files a server uses");
        }
    }

    fn takes_turn(&self, resource: &str) -> bool {
        let mut calls = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        calls.retain(|_, at| at.elapsed() < PAUSE);
        !calls.contains_key(resource) && calls.insert(resource.to_owned(), Instant::now()).is_none()
    }
}
