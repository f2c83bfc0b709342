//! Checks how an agent reacts to missing or wrong parameters, and to missing files.

use super::{Mistake, Snapshot, Trial, answer, is_success, snapshot::CommandLine};
use crate::{Action, Agent, Status, metadata::Parameter};
use std::{fs, path::Path};

/// A value that is not a valid number, choice or time.
const NONSENSE: &str = "no such value";
/// The path of a file on a disk that is not mounted.
pub(super) const NOWHERE: &str = "/nowhere/at/all";

/// The exit codes for a mistake in the configuration: arguments, installed, configured.
const MISTAKE: [i32; 3] = [2, 5, 6];

const TELL: &str = "with 2, 5 or 6 the cluster knows that retrying is pointless; after any other failure it tries the resource \
                    on one node after the other, and does not report what is wrong";

impl Trial<'_> {
    pub(super) async fn parameters(&mut self) {
        self.validation().await;
        let given = self.action("start").parameters;
        for parameter in &self.subject.metadata.parameters {
            let name = &parameter.name;
            if parameter.required && given.contains_key(name) {
                let mut without = self.action("start");
                without.parameters.remove(name);
                let check = format!("a start without '{name}' reports the mistake");
                self.mistaken(&check, &without, Some(parameter)).await;
            }
            if has_few_values(parameter) {
                let wrong = with(self.action("start"), name, NONSENSE);
                let check = format!("a start with {name}=\"{NONSENSE}\" reports the mistake");
                self.mistaken(&check, &wrong, None).await;
            }
            if given
                .get(name)
                .is_some_and(|value| Path::new(value).is_file())
            {
                self.without_file(name).await;
            }
        }
    }

    /// The resource has started with these parameters, so they are valid.
    async fn validation(&mut self) {
        let (name, actions) = ("validate-all", &self.subject.metadata.actions);
        if actions.iter().any(|it| it.name == name) {
            let outcome = self.run(&self.action(name)).await;
            let seen = (!is_success(&outcome)).then(|| answer(name, &outcome));
            self.doubtful(
                Mistake::Validation,
                "validate-all accepts the parameters",
                "tools that validate a new resource, such as `systole service add`, may refuse a correct configuration",
                Vec::from_iter(seen),
            );
        }
    }

    /// `omitted` is the parameter that the start lacks.
    async fn mistaken(&mut self, check: &str, action: &Action, omitted: Option<&Parameter>) {
        let before = self.snapshot();
        let outcome = self.runner.run(action, |_, _| {}).await;
        let seen = answer("start", &outcome);
        match outcome.rc {
            rc if outcome.status == Status::Done && MISTAKE.contains(&rc) => self.passed(check),
            0 => {
                let is_right = match omitted {
                    Some(parameter) => self.runs_by_default(parameter, &before).await,
                    None => false,
                };
                let stop = Action {
                    operation: "stop".to_owned(),
                    ..action.clone()
                };
                self.runner.run(&stop, |_, _| {}).await;
                match is_right {
                    true => self.passed(check),
                    false => self.warn(
                        Mistake::AcceptsParameter,
                        check,
                        "a mistake in the configuration is not noticed when it is made, but when it does damage",
                        seen,
                    ),
                }
            }
            _ => self.failed(Mistake::ParameterCode, check, TELL, seen),
        }
        self.clear(&before).await;
    }

    /// Whether the resource, which was started without this parameter, runs with a default for it.
    async fn runs_by_default(&mut self, parameter: &Parameter, before: &Snapshot) -> bool {
        let mut probe = self.action("probe");
        let given = probe.parameters.remove(&parameter.name).unwrap_or_default();
        let script = match self.runner.locate(&probe) {
            Ok(Agent::Ocf(file)) => fs::read_to_string(file).unwrap_or_default(),
            _ => String::new(),
        };
        let started = CommandLine::of_all(&self.snapshot().new_processes(before));
        let has_default = parameter.default.as_ref().is_some_and(|it| !it.is_empty())
            || sets_default(&script, &parameter.name)
            || !given.is_empty() && started.iter().any(|it| it.has(&given));
        has_default && is_success(&self.run(&probe).await)
    }

    /// The resource's files may be on a disk that another resource mounts only on the node where both run.
    async fn without_file(&mut self, name: &str) {
        let harm = "if its files are on a shared disk, they are missing on every other node: the cluster sees a failure on each \
                    of them, and if a stop fails there, they are fenced";
        for (operation, right, with_file) in [
            ("probe", 7, Mistake::StoppedCode),
            ("stop", 0, Mistake::StopOfStopped),
        ] {
            let mistake = match self.report.has(with_file) {
                true => with_file,
                false => Mistake::NeedsFiles,
            };
            let action = with(self.action(operation), name, NOWHERE);
            let outcome = self.runner.run(&action, |_, _| {}).await;
            let check = format!("if the file of '{name}' is missing, {operation} returns {right}");
            let is_right = outcome.rc == right;
            match (is_right, operation, outcome.rc) {
                (true, ..) => self.passed(&check),
                // Clusters take this result of a probe to mean "it cannot run here".
                (_, "probe", 5) => self.passed(&check),
                _ => self.failed(mistake, &check, harm, answer(operation, &outcome)),
            }
        }
    }
}

pub(super) fn with(mut action: Action, name: &str, value: &str) -> Action {
    action.parameters.insert(name.to_owned(), value.to_owned());
    action
}

/// Whether the parameter's type rules out some values. For other types, any text may be valid.
fn has_few_values(parameter: &Parameter) -> bool {
    matches!(
        parameter.kind.as_str(),
        "integer" | "select" | "time" | "percentage"
    )
}

/// Whether a shell script gives the parameter's variable a value of its own.
fn sets_default(script: &str, name: &str) -> bool {
    let variable = format!("OCF_RESKEY_{name}");
    script.split(&variable).skip(1).any(|rest| {
        let value = rest.trim_start_matches(':').strip_prefix(['=', '-']);
        let value = value.unwrap_or_default().trim_start_matches(['"', '\'']);
        value.starts_with(|c: char| c != '}' && !c.is_whitespace())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_value_is_no_default() {
        for (script, has_one) in [
            (r#": ${OCF_RESKEY_port="80"}"#, true),
            ("port=${OCF_RESKEY_port:-80}", true),
            ("port=${OCF_RESKEY_port:-}", false),
            (r#": ${OCF_RESKEY_port:=""}"#, false),
            ("port=$OCF_RESKEY_port\n", false),
            ("other=${OCF_RESKEY_port_name:-http}", false),
        ] {
            assert_eq!(sets_default(script, "port"), has_one, "{script}");
        }
    }
}
