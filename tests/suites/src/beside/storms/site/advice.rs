//! Runs the commands that the status advises, exactly as they are written.
//!
//! Advice that presumes what is not so in a storm is left out, such as that a node is gone for good, or may be fenced for a test.

use super::{Stage, record::Advice, reports::STATUS};
use crate::beside::storms::plan::Node;
use serde_json::Value;
use std::collections::BTreeSet;

/// How the commands begin that only ask.
pub(super) const QUESTIONS: [&str; 12] = [
    "systole explain",
    "systole history",
    "systole status",
    "systole cluster status",
    "systole fence check",
    "systole service list",
    "stonith_admin --history",
    "stonith_admin --list-registered",
    "stonith_admin --query",
    "crm_mon -1",
    "crm_resource -W",
    "crm_verify -L",
];
/// How the commands begin that clear what a fault or a chore has left behind, or add a monitor.
pub(super) const REMEDIES: [&str; 8] = [
    "cibadmin --modify",
    "systole service cleanup",
    "systole node online",
    "crm_resource --cleanup",
    "crm_resource --clear",
    "crm_resource --refresh",
    "crm_standby",
    "stonith_admin --cleanup",
];

impl Stage<'_> {
    /// Runs each advised command of these kinds on a node, after `prefix`. A question is asked only once in a storm.
    pub(super) fn follow_advice(&self, node: Node, kinds: &[&str], prefix: &str) {
        let advised = || commands(&self.cluster.side.run(node, STATUS).text, kinds);
        for command in advised() {
            let is_question = QUESTIONS.iter().any(|it| command.starts_with(it));
            if is_question && self.record().advice.iter().any(|it| it.command == command) {
                continue;
            }
            let answer = self.answer(node, &format!("{prefix}{command}"));
            let still_stands = answer.code != 0 && advised().contains(&command);
            self.record().advice.push(Advice {
                command,
                answer,
                still_stands,
            });
        }
    }
}

/// Returns the commands of these kinds in a status, except those with a placeholder or a condition that is not met.
fn commands(status: &str, kinds: &[&str]) -> BTreeSet<String> {
    let status: Value = serde_json::from_str(status).unwrap_or_default();
    let findings = ["problems", "notes"]
        .iter()
        .filter_map(|it| status[it].as_array())
        .flatten();
    let sentences = findings
        .filter_map(|it| it["next"].as_str())
        .filter(|it| !it.starts_with("once there is quorum"));
    let clauses = sentences.flat_map(|it| it.split([';', '(', ')', '\n', ',']));
    let in_clause = |clause: &str| {
        let start = kinds.iter().filter_map(|kind| clause.find(kind)).min()?;
        let (before, command) = clause.split_at(start);
        // A command that goes on as a sentence has no marked end.
        let is_set_off = before.trim().is_empty() || before.ends_with(": ");
        let command = command.split(". ").next()?.trim_end_matches(['.', ' ']);
        let is_placeholder =
            |word: &str| word.len() > 2 && word.chars().all(|it| it.is_ascii_uppercase());
        let is_whole = !command.contains(" shows ") && !command.split(' ').any(is_placeholder);
        (is_set_off && is_whole).then(|| command.to_owned())
    };
    clauses.filter_map(in_clause).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_cut_out_of_their_sentences() {
        let status = r#"{"problems": [
            {"next": "fix the cause on beta (systole history web shows the agent's output), then: crm_resource --cleanup -r web"},
            {"next": "test each device (stonith_admin --query DEVICE); see why: systole explain db --if 'node-fail beta'"},
            {"next": "once there is quorum again: to use it again: crm_standby -N beta -D"}
        ], "notes": [{"next": "check the device (systole fence check); only if it is off: stonith_admin --confirm beta"}]}"#;
        let found = commands(status, &[&QUESTIONS[..], &REMEDIES].concat());
        let expected = [
            "crm_resource --cleanup -r web",
            "systole explain db --if 'node-fail beta'",
            "systole fence check",
        ];
        assert_eq!(Vec::from_iter(found), expected);
    }
}
