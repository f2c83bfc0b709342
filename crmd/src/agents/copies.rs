//! Has the state of a replicated service's copy reported after its agent has run, if that agent does not report it itself.
//!
//! It must never delay an operation or change its result.

use cib::agents::Agent;
use ocf_runner::{OcfCode, Runner};
use process::Program;
use protocol::action::AgentAction;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

const LIMIT: Duration = Duration::from_secs(20);

/// Runs one observer at a time for each resource.
#[derive(Clone, Debug, Default)]
pub(super) struct Observers(Arc<Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>>);

impl Observers {
    /// Starts an observer in the background, if this operation may have changed the state of a copy.
    pub(super) fn after(&self, runner: &Runner, action: &AgentAction, rc: i32) {
        let Some(verb) = verb(action, rc) else {
            return;
        };
        let mut program = Program::new("/proc/self/exe")
            .args(["agent", verb, &action.kind])
            .directory("/")
            .clear_env()
            .env("LC_ALL", "C")
            .env("OCF_RESOURCE_INSTANCE", &action.resource)
            .deadline(LIMIT);
        for (name, value) in runner.common_environment() {
            program = program.env(name, value);
        }
        for (name, value) in &action.parameters {
            program = program.env(format!("OCF_RESKEY_{name}"), value);
        }
        let mut turns = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        turns.retain(|_, turn| Arc::strong_count(turn) > 1);
        let is_repeated = action.interval_ms > 0 && turns.contains_key(&action.resource);
        if is_repeated {
            return;
        }
        let turn = turns.entry(action.resource.clone()).or_default().clone();
        process::spawn(async move {
            let _turn = turn.lock().await;
            if let Err(error) = program.run().await {
                tracing::debug!(%error, "cannot look at the state of a copy");
            }
        });
    }
}

fn verb(action: &AgentAction, rc: i32) -> Option<&'static str> {
    let is_promotable = action.parameters.contains_key("CRM_meta_promoted_max");
    let agent = Agent::new(action.provider.as_deref(), &action.kind);
    if action.class != "ocf" || !is_promotable || agent.observed_with().is_none() {
        return None;
    }
    let runs = [OcfCode::Success, OcfCode::RunningPromoted].map(OcfCode::number);
    let is = |name: &str, value: &str| {
        let given = action.parameters.get(&format!("CRM_meta_notify_{name}"));
        given.is_some_and(|given| given == value)
    };
    match action.operation.as_str() {
        "stop" => Some("forget"),
        "start" | "monitor" | "promote" | "demote" if runs.contains(&rc) => Some("observe"),
        // The agent returns from this when its replica has the data. Until that is reported, a held copy cannot take over.
        "notify" if is("type", "post") && is("operation", "promote") => Some("observe"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_is_observed_once_it_has_been_told_of_a_new_primary() {
        let after = |moment: &str, operation: &str| {
            let parameters = [
                ("CRM_meta_promoted_max", "1"),
                ("CRM_meta_notify_type", moment),
                ("CRM_meta_notify_operation", operation),
            ];
            let action = AgentAction {
                resource: "cache".to_owned(),
                class: "ocf".to_owned(),
                provider: Some("heartbeat".to_owned()),
                kind: "redis".to_owned(),
                operation: "notify".to_owned(),
                interval_ms: 0,
                timeout_ms: 20_000,
                parameters: (parameters.iter())
                    .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                    .collect(),
            };
            verb(&action, 0)
        };
        assert_eq!(after("post", "promote"), Some("observe"));
        assert_eq!(after("pre", "promote"), None);
        assert_eq!(after("post", "stop"), None);
    }
}
