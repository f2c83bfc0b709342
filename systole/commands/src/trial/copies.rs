//! Has the agent of a replicated database try its logins and its configuration.

use super::Finding;
use crate::inspection::{database, need::Need};
use cib::Element;
use client::{agents, time};
use diagnosis::{operation_input, trials::Kind};
use ocf_agents::replicated::trial::{ACTION, Results};
use ocf_runner::Runner;

/// The agent waits for the operation in progress, and then for each login for a few seconds.
const LIMIT_MS: u64 = 15_000;

/// Returns nothing for any other resource, and for an agent that gives no answer. The monitor of that agent then fails too.
pub(super) fn findings(
    runner: &Runner,
    document: &Element,
    need: &Need,
    node: &str,
) -> Vec<Finding> {
    let ask = || {
        database::of_own_agent(&need.agent).filter(|_| need.is_promotable)?;
        let mut action =
            operation_input::as_ordered(document, &need.id, ACTION, node, time::now_s()).ok()?;
        action.timeout_ms = LIMIT_MS;
        let outcome = agents::runtime()
            .ok()?
            .block_on(runner.run(&action, |_, _| {}));
        serde_json::from_str::<Results>(&outcome.stdout).ok()
    };
    let Results {
        configuration,
        logins,
    } = ask().unwrap_or_default();
    let of_configuration = configuration.map(|text| {
        let what = format!("the server refuses its configuration: {text}");
        Finding::failing(what, "correct the server's configuration files")
    });
    let of_logins = logins.into_iter().map(|(other, refusal)| {
        let mut next =
            format!("let the server on {other} take the replication's login from {node}");
        if refusal.is_of_password {
            next += &format!(
                ". The password is not tried again until you run: systole service cleanup {}",
                need.id
            );
        }
        Finding {
            kind: Kind::Login(other),
            what: refusal.text,
            next,
        }
    });
    of_configuration.into_iter().chain(of_logins).collect()
}
