//! What agents declare about their parameters, and the digests recorded in a history so that the scheduler can tell
//! whether a parameter change needs a reload or a restart.

use protocol::action::AgentAction;
use scheduler::digest;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Identifies an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AgentName {
    /// `ocf`, `systemd`, `lsb`, `service`.
    pub class: String,
    /// OCF provider.
    pub provider: Option<String>,
    /// Agent type.
    pub kind: String,
}

/// What an agent's metadata says about its parameters (OCF resource agent API 1.1, "Parameters").
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declared {
    /// Parameters that take effect only with a restart; `None`: the agent cannot reload any parameter.
    pub restart: Option<BTreeSet<String>>,
    /// Parameters that are secrets.
    pub private: BTreeSet<String>,
}

/// Metadata of the agents that ran on this node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Declarations(BTreeMap<AgentName, Declared>);

impl Declarations {
    /// Stores what an agent's metadata says.
    pub(crate) fn note(&mut self, agent: AgentName, declared: Declared) {
        self.0.insert(agent, declared);
    }

    /// The history attributes for an operation with these parameters: `op-digest` covers all of them,
    /// `op-restart-digest` those that need a restart (`op-force-restart`), `op-secure-digest` all but the secrets
    /// (`op-secure-params`).
    pub(crate) fn marks(&self, action: &AgentAction) -> Vec<(&'static str, String)> {
        let own = || {
            let all = action.parameters.iter();
            all.filter(|(name, _)| !digest::is_meta(name))
                .map(|(name, value)| (name.as_str(), value.as_str()))
        };
        let mut marks = vec![("op-digest", digest::of_parameters(own()))];
        let name = AgentName {
            class: action.class.clone(),
            provider: action.provider.clone(),
            kind: action.kind.clone(),
        };
        let Some(declared) = self.0.get(&name) else {
            return marks;
        };
        if let Some(restart) = &declared.restart {
            let kept = own().filter(|(name, _)| restart.contains(*name));
            marks.push(("op-force-restart", listed(restart)));
            marks.push(("op-restart-digest", digest::of_parameters(kept)));
        }
        if !declared.private.is_empty() {
            let shown = own().filter(|(name, _)| !declared.private.contains(*name));
            marks.push(("op-secure-params", listed(&declared.private)));
            marks.push(("op-secure-digest", digest::of_parameters(shown)));
        }
        marks
    }
}

/// Formats names as histories list them: with a space on both sides of each, so that a search for " NAME " finds it.
fn listed(names: &BTreeSet<String>) -> String {
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    format!(" {} ", names.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_needs_a_restart_is_in_the_restart_digest() {
        let action = |level: &str, token: &str| AgentAction {
            resource: "r".into(),
            class: "ocf".into(),
            provider: Some("field".into()),
            kind: "Told".into(),
            operation: "start".into(),
            interval_ms: 0,
            timeout_ms: 1_000,
            parameters: [
                ("level", level),
                ("token", token),
                ("CRM_meta_timeout", "1"),
            ]
            .map(|(n, v)| (n.to_owned(), v.to_owned()))
            .into(),
        };
        let mut declarations = Declarations::default();
        let plain = declarations.marks(&action("1", "a"));
        assert_eq!(
            plain.len(),
            1,
            "no metadata of the agent is known: {plain:?}"
        );
        let agent = AgentName {
            class: "ocf".into(),
            provider: Some("field".into()),
            kind: "Told".into(),
        };
        let declared = Declared {
            restart: Some(["token".to_owned(), "text".to_owned()].into()),
            private: ["token".to_owned()].into(),
        };
        declarations.note(agent, declared);
        let marks = |level, token| -> BTreeMap<_, _> {
            declarations
                .marks(&action(level, token))
                .into_iter()
                .collect()
        };
        let (first, level, token) = (marks("1", "a"), marks("2", "a"), marks("1", "b"));
        assert_eq!(first["op-force-restart"], " text token ");
        assert_eq!(first["op-restart-digest"], level["op-restart-digest"]);
        assert_ne!(first["op-digest"], level["op-digest"]);
        assert_ne!(first["op-restart-digest"], token["op-restart-digest"]);
        assert_eq!(first["op-secure-digest"], token["op-secure-digest"]);
    }
}
