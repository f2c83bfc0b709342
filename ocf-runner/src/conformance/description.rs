//! Checks an agent's metadata against the specification ("Resource Agent Meta-data").

use super::{Mistake, Trial};
use crate::{
    Outcome, effective_code,
    metadata::{ActionInfo, Metadata, Parameter},
};
use std::collections::BTreeSet;

/// The actions every agent must have.
const MANDATORY: [&str; 4] = ["start", "stop", "monitor", "meta-data"];
/// The actions for which the agent's author should recommend a timeout.
const TIMED: [&str; 3] = ["start", "stop", "monitor"];

impl Trial<'_> {
    /// Returns whether the agent runs at all. It does not if `probe` has failed with the same error as `meta-data`.
    pub(super) fn description(&mut self, probe: &Outcome) -> bool {
        let check = "it prints its metadata";
        let has_failed = !probe.reason.is_empty() && ![0, 7, 8].contains(&effective_code(probe.rc));
        match &self.subject.unreadable {
            Some(error) if has_failed && error.contains(&probe.reason) => {
                let harm = "the resource does not start anywhere, and if its stop fails too, the node is fenced";
                self.failed(Mistake::CannotRun, check, harm, error.clone());
                self.skipped("all further checks", "the agent does not run");
                return false;
            }
            Some(error) => self.failed(
                Mistake::NoMetadata,
                check,
                "configuration tools (crmsh, pcs) refuse to configure it, and nobody checks its parameters; docs/ocf-runner.md \
                 has a short example",
                error.clone(),
            ),
            None => self.contents(),
        }
        true
    }

    fn contents(&mut self) {
        let subject = self.subject;
        let m = &subject.metadata;
        self.wrong(
            Mistake::MissingAction,
            "its metadata lists every action that clusters need",
            "configuration tools (crmsh, pcs) refuse to configure it",
            missing_actions(m),
        );
        self.doubtful(
            Mistake::OtherName,
            "the name in its metadata is that of its file",
            "clusters go by the name of the file, but configuration tools may show the other one",
            if m.name == subject.kind {
                Vec::new()
            } else {
                vec![format!(
                    "the file is '{}', the metadata says '{}'",
                    subject.kind, m.name
                )]
            },
        );
        self.wrong(
            Mistake::ParameterName,
            "each parameter is declared once, with a name that a shell can read",
            "a configured value does not reach the agent",
            names(&m.parameters),
        );
        self.doubtful(
            Mistake::NoTimeouts,
            "its metadata recommends timeouts",
            "configuration tools set 20 s, whatever it needs: a start that takes longer is killed and counts as a failure",
            untimed(&m.actions),
        );
        self.doubtful(
            Mistake::NoDescription,
            "its metadata describes every parameter, with valid defaults",
            "users configure it wrongly",
            descriptions(m),
        );
    }
}

fn missing_actions(m: &Metadata) -> Vec<String> {
    let has = |name: &str| m.actions.iter().any(|a| a.name == name);
    let mut missing: Vec<&str> = MANDATORY.into_iter().filter(|name| !has(name)).collect();
    // Neither makes sense without the other.
    for (one, other) in [("promote", "demote"), ("migrate_to", "migrate_from")] {
        match (has(one), has(other)) {
            (true, false) => missing.push(other),
            (false, true) => missing.push(one),
            _ => {}
        }
    }
    missing
        .iter()
        .map(|name| format!("'{name}' is missing"))
        .collect()
}

fn names(parameters: &[Parameter]) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let mut wrong = Vec::new();
    for name in parameters.iter().map(|p| &p.name) {
        if !seen.insert(name) {
            wrong.push(format!("'{name}' is declared twice"));
        }
        let readable = |c: char| c.is_ascii_alphanumeric() || c == '_';
        if name.is_empty() || !name.chars().all(readable) {
            wrong.push(format!("'{name}' is not a valid variable name"));
        }
    }
    wrong
}

fn untimed(actions: &[ActionInfo]) -> Vec<String> {
    let timed = actions.iter().filter(|a| TIMED.contains(&a.name.as_str()));
    let without = timed.filter(|a| a.timeout_ms.is_none_or(|ms| ms == 0));
    without
        .map(|a| format!("no timeout for '{}'", a.name))
        .collect()
}

fn descriptions(m: &Metadata) -> Vec<String> {
    let mut wrong = Vec::new();
    if m.shortdesc.trim().is_empty() || m.longdesc.trim().is_empty() {
        wrong.push("the agent itself is not described".to_owned());
    }
    for p in &m.parameters {
        if p.shortdesc.trim().is_empty() && p.longdesc.trim().is_empty() {
            wrong.push(format!("'{}' is not described", p.name));
        }
        let default = p.default.as_deref().unwrap_or_default();
        let fits = match p.kind.as_str() {
            "integer" => cib::value::integer(default).is_some(),
            "boolean" => cib::value::boolean(default).is_some(),
            _ => true,
        };
        if !default.is_empty() && !fits {
            wrong.push(format!(
                "the default '{default}' of '{}' is not a valid {}",
                p.name, p.kind
            ));
        }
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::parse;

    #[test]
    fn every_kind_of_mistake_is_found() {
        let m = parse(
            r#"<resource-agent name="X"><longdesc>x</longdesc><shortdesc>x</shortdesc><parameters>
            <parameter name="a-b"><shortdesc>x</shortdesc><content type="integer" default="many"/></parameter>
            <parameter name="c"><content type="string"/></parameter><parameter name="c"><shortdesc>x</shortdesc></parameter>
            </parameters><actions><action name="start" timeout="0"/><action name="stop" timeout="5s"/>
            <action name="promote"/><action name="meta-data"/></actions></resource-agent>"#,
        )
        .unwrap();
        assert_eq!(
            missing_actions(&m),
            ["'monitor' is missing", "'demote' is missing"]
        );
        assert_eq!(
            names(&m.parameters),
            [
                "'a-b' is not a valid variable name",
                "'c' is declared twice"
            ]
        );
        assert_eq!(untimed(&m.actions), ["no timeout for 'start'"]);
        assert_eq!(
            descriptions(&m),
            [
                "the default 'many' of 'a-b' is not a valid integer",
                "'c' is not described"
            ]
        );
    }
}
