//! Reads what resource agents declare about their parameters, once per version of an agent.

use crate::events::{Event, Events};
use crmd_core::{
    agents::{AgentName, Declared},
    input::Input,
};
use ocf_runner::{
    Action, Agent, Runner,
    metadata::{Metadata, Reload},
};
use protocol::action::AgentAction;
use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::SystemTime,
};

/// Parameters that are always treated as secret: OCF metadata has no way to mark them.
const SECRETS: &[&str] = &["passwd", "password", "user"];

/// The agents whose declarations the core already has.
#[derive(Clone, Debug, Default)]
pub(super) struct ReportedAgents(Arc<Mutex<BTreeMap<AgentName, Version>>>);

#[derive(Clone, Copy, Debug)]
struct Version {
    /// Modification time of the agent's file.
    changed: SystemTime,
    reload: Option<Reload>,
}

impl ReportedAgents {
    /// Sends the core what the agent of an operation declares, unless the core has it. Runs beside the operation, whose
    /// result must arrive later.
    pub(super) async fn tell(&self, runner: &Runner, events: &Events, action: &AgentAction) {
        let Some(provider) = action.provider.clone().filter(|_| action.class == "ocf") else {
            return;
        };
        let agent = name(action);
        let Some(changed) = changed_at(runner, &agent) else {
            return;
        };
        if self.is_known(&agent, changed) {
            return;
        }
        match runner.metadata(&provider, &action.kind).await {
            Ok((_, metadata)) => {
                let reload = metadata.reload();
                self.note(agent.clone(), Version { changed, reload });
                let declared = declared(&metadata);
                // A closed queue means that the daemon is stopping.
                let _ = events.send(Event::Input(Input::AgentDeclares { agent, declared }));
            }
            Err(error) => {
                tracing::warn!(
                    %error,
                    "cannot read an agent's metadata; changing any of its parameters will restart its resources"
                );
            }
        }
    }

    fn is_known(&self, agent: &AgentName, changed: SystemTime) -> bool {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.get(agent).is_some_and(|v| v.changed == changed)
    }

    fn note(&self, agent: AgentName, version: Version) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.insert(agent, version);
    }

    /// Returns the action by which an agent takes over new parameters, if its metadata is known and offers one.
    pub(super) fn reload(&self, action: &AgentAction) -> Option<&'static str> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Some(known.get(&name(action))?.reload?.action())
    }
}

fn name(action: &AgentAction) -> AgentName {
    AgentName {
        class: action.class.clone(),
        provider: action.provider.clone(),
        kind: action.kind.clone(),
    }
}

fn changed_at(runner: &Runner, agent: &AgentName) -> Option<SystemTime> {
    let action = Action {
        class: agent.class.clone(),
        provider: agent.provider.clone(),
        kind: agent.kind.clone(),
        ..Action::default()
    };
    let Ok(Agent::Ocf(path)) = runner.locate(&action) else {
        return None;
    };
    std::fs::metadata::<&Path>(&path).ok()?.modified().ok()
}

fn declared(metadata: &Metadata) -> Declared {
    let names = |wanted: &dyn Fn(&ocf_runner::metadata::Parameter) -> bool| {
        let parameters = metadata.parameters.iter().filter(|p| wanted(p));
        parameters.map(|p| p.name.clone()).collect()
    };
    Declared {
        restart: metadata.reload().map(|r| names(&|p| !r.takes_over(p))),
        private: names(&|p| SECRETS.contains(&p.name.as_str())),
    }
}
