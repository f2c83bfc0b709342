//! Tells the core when the server of a resource has ended, if its agent names that process.
//!
//! This only saves time: the regular monitors go on, and only their results count.

use crate::events::{Event, Events};
use cib::agents::{Agent, Capability};
use crmd_core::{host::HostEvent, input::Input};
use ocf_runner::Runner;
use process::remains::Process;
use protocol::action::AgentAction;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};
use tokio_util::task::AbortOnDropHandle;

/// A server, with the task that waits for its end.
type Watched = (Process, AbortOnDropHandle<()>);

/// The server of each resource. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct ServerWatcher(Arc<Mutex<BTreeMap<String, Watched>>>);

impl ServerWatcher {
    /// Watches the process that this operation has left.
    pub(super) fn after(&self, runner: &Runner, action: &AgentAction, events: &Events) {
        let agent = Agent::new(action.provider.as_deref(), &action.kind);
        let folder = runner.config().scratch_dir.as_deref();
        let Some(folder) = folder.filter(|_| agent.has(Capability::NamesItsProcess)) else {
            return;
        };
        let resource = action.resource.clone();
        let named = std::fs::read(Process::file_for(folder, scheduler::base_name(&resource)));
        let named = named.ok().and_then(|it| serde_json::from_slice(&it).ok());
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(server): Option<Process> = named else {
            return drop(all.remove(&resource));
        };
        if all.get(&resource).is_none_or(|it| it.0 != server) {
            let (events, event) = (events.clone(), HostEvent::ProcessEnded(resource.clone()));
            let waiting = process::spawn(async move {
                server.ended().await;
                // A closed queue means that the daemon is stopping.
                let _ = events.send(Event::Input(Input::Host(event)));
            });
            all.insert(resource, (server, AbortOnDropHandle::new(waiting)));
        }
    }
}
