//! Follows the agents of one node, and says which of their actions are news.

use crmd_core::{
    command::ExecId,
    input::{AgentOutcome, ExecStatus},
    journal::JournalRecord,
};
use recorder::event::{Failure, Operation, Role, means_silence};
use scheduler::history::{can_tell, is_found, is_found_promoted};
use std::collections::BTreeMap;

/// The longest reason or line of output that is kept, in characters.
const CHARACTERS: usize = 300;

/// A resource that is out of service is forgotten once no agent has run for it for this long. It may have been deleted, and by
/// then the record has been told many times that it does not run.
const REMEMBERED_MS: u64 = 24 * 3_600_000;

/// An action in progress.
#[derive(Debug)]
struct Begun {
    resource: String,
    agent: String,
    name: String,
    transition: Option<u64>,
    expected_rc: i32,
    began_ms: i64,
    output: Vec<String>,
}

/// What is known of a resource.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Known {
    role: Option<Role>,
    failed: bool,
    last_good_ms: Option<i64>,
    /// When its last action ended.
    seen_ms: i64,
}

#[derive(Debug, Default)]
pub(super) struct Outcomes {
    begun: BTreeMap<ExecId, Begun>,
    known: BTreeMap<String, Known>,
    /// When resources were last forgotten.
    swept_ms: i64,
    /// A resource that is not known may be running.
    is_restart: bool,
    /// The last good signs that an earlier run of the daemon saw, of resources that this one has not looked at yet.
    inherited_ms: BTreeMap<String, i64>,
}

impl Outcomes {
    pub(super) fn new(is_restart: bool) -> Self {
        Self {
            is_restart,
            ..Self::default()
        }
    }

    pub(super) fn begins(&mut self, now_ms: i64, record: &JournalRecord) {
        let JournalRecord::Began {
            exec,
            action,
            transition_key,
            target_rc,
            ..
        } = record
        else {
            return;
        };
        let name = match (&*action.operation, action.interval_ms) {
            ("monitor", 0) => "probe",
            (name, _) => name,
        };
        let transition = transition_key.split(':').nth(1);
        let transition = transition.filter(|_| action.interval_ms == 0);
        let begun = Begun {
            resource: action.resource.clone(),
            agent: format!(
                "{}:{}:{}",
                action.class,
                action.provider.as_deref().unwrap_or_default(),
                action.kind
            ),
            name: name.to_owned(),
            transition: transition.and_then(|number| number.parse().ok()),
            expected_rc: *target_rc,
            began_ms: now_ms,
            output: Vec::new(),
        };
        self.begun.insert(*exec, begun);
    }

    pub(super) fn complains(&mut self, exec: ExecId, lines: &[String]) {
        if let Some(begun) = self.begun.get_mut(&exec) {
            begun.output = lines.iter().map(|line| shortened(line)).collect();
        }
    }

    /// Returns the action if it changed something, or found something new.
    pub(super) fn ends(
        &mut self,
        now_ms: i64,
        exec: ExecId,
        outcome: &AgentOutcome,
    ) -> Option<Operation> {
        let begun = self.begun.remove(&exec)?;
        if outcome.status == ExecStatus::Cancelled {
            return None;
        }
        let before = self.known.get(&begun.resource).copied().unwrap_or_default();
        let rc = (outcome.status == ExecStatus::Done).then_some(outcome.rc);
        let is_absent = begun.name == "probe" && outcome.status == ExecStatus::NotInstalled;
        let failed = !is_absent && !rc.is_some_and(|rc| begun.succeeds_with(rc));
        let role = begun.role_after(rc, failed, before.role);
        let mut restarts = begun.output.iter().filter(|_| !failed);
        let away_ms =
            restarts.find_map(|it| it.strip_prefix(ocf_runner::RESTARTED)?.parse::<i64>().ok());
        let failure = failed.then(|| Failure {
            rc,
            reason: shortened(&outcome.reason),
            output: begun.output,
        });
        let mut operation = Operation {
            resource: begun.resource,
            name: begun.name,
            took_ms: (now_ms - begun.began_ms).max(0),
            transition: begun.transition,
            role,
            last_good_ms: None,
            failure: failure.map(Box::new),
        };
        let is_news = match operation.is_check() {
            true if self.is_restart && !self.known.contains_key(&operation.resource) => true,
            true => (role, failed) != (before.role, before.failed),
            false => failed || operation.name != "notify",
        };
        let is_back = before.failed && !failed && role.is_some();
        let was_good = operation.is_check() && (before.role.is_some() || is_back);
        operation.last_good_ms = before.last_good_ms.filter(|_| was_good);
        if operation.name != "notify" {
            let inherited_ms = self.inherited_ms.remove(&operation.resource);
            let has_ended = operation.is_check() && (failed || role.is_none());
            operation.last_good_ms = operation
                .last_good_ms
                .or(inherited_ms.filter(|_| has_ended));
        }
        if let Some(away_ms) = away_ms.filter(|_| operation.name.starts_with("reload")) {
            operation.name = Operation::RESTART.to_owned();
            operation.last_good_ms = Some(now_ms - away_ms.clamp(0, operation.took_ms));
        }
        self.learn(&operation, now_ms, before);
        is_news.then_some(operation)
    }

    fn learn(&mut self, operation: &Operation, now_ms: i64, before: Known) {
        let failed = operation.failure.is_some();
        // A check may have looked at any time while it ran, so only its beginning is certain.
        let last_good_ms = match &*operation.name {
            _ if operation.has_failed() || operation.role.is_none() => before.last_good_ms,
            "notify" => before.last_good_ms,
            "monitor" | "probe" => Some(now_ms - operation.took_ms),
            _ => Some(now_ms),
        };
        let known = Known {
            role: operation.role,
            failed,
            last_good_ms,
            seen_ms: now_ms,
        };
        self.known.insert(operation.resource.clone(), known);
        // Looking at every resource after every action would be slow in a large cluster.
        if now_ms.abs_diff(self.swept_ms) > REMEMBERED_MS {
            self.swept_ms = now_ms;
            let is_recent = |known: &Known| now_ms.abs_diff(known.seen_ms) <= REMEMBERED_MS;
            self.known
                .retain(|_, known| known.role.is_some() || is_recent(known));
        }
    }

    /// The last good sign of everything that is in service.
    pub(super) fn signs_ms(&self) -> BTreeMap<String, i64> {
        let serving = self.known.iter().filter(|(_, known)| known.role.is_some());
        let seen = serving.filter_map(|(name, known)| Some((name.clone(), known.last_good_ms?)));
        self.inherited_ms.clone().into_iter().chain(seen).collect()
    }

    pub(super) fn inherit(&mut self, signs_ms: BTreeMap<String, i64>) {
        self.inherited_ms = signs_ms;
    }

    /// Follows a clock that was set.
    pub(super) fn shift(&mut self, by_ms: i64) {
        let begun = self.begun.values_mut().map(|begun| &mut begun.began_ms);
        let good = self
            .known
            .values_mut()
            .flat_map(|known| known.last_good_ms.iter_mut().chain([&mut known.seen_ms]));
        for at_ms in begun.chain(good).chain(self.inherited_ms.values_mut()) {
            *at_ms = at_ms.saturating_add(by_ms);
        }
    }

    /// The present role of everything that is in service, or recently was.
    pub(super) fn running(&self) -> Vec<(String, Option<Role>)> {
        let all = self
            .known
            .iter()
            .filter(|(_, known)| known.last_good_ms.is_some());
        all.map(|(name, known)| (name.clone(), known.role))
            .collect()
    }
}

impl Begun {
    fn succeeds_with(&self, rc: i32) -> bool {
        match &*self.name {
            "probe" => can_tell(rc),
            _ => rc == self.expected_rc,
        }
    }

    fn role_after(&self, rc: Option<i32>, failed: bool, before: Option<Role>) -> Option<Role> {
        match &*self.name {
            "monitor" | "probe" => found(rc.filter(|rc| !means_silence(&self.agent, *rc))?),
            "notify" => before,
            _ if failed => None,
            "stop" => None,
            "promote" => Some(Role::Promoted),
            "demote" => before.map(|_| Role::Started),
            "start" => Some(Role::Started),
            _ => before.or(Some(Role::Started)),
        }
    }
}

/// The role that the exit code of a check stands for.
fn found(rc: i32) -> Option<Role> {
    let role = match is_found_promoted(rc) {
        true => Role::Promoted,
        false => Role::Started,
    };
    (is_found(rc) && can_tell(rc)).then_some(role)
}

fn shortened(text: &str) -> String {
    text.chars().take(CHARACTERS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resources_that_were_stopped_long_ago_are_forgotten() {
        let mut outcomes = Outcomes::new(false);
        let mut run = |now_ms, resource: &str, name: &str| {
            let begun = Begun {
                resource: resource.to_owned(),
                agent: String::new(),
                name: name.to_owned(),
                transition: None,
                expected_rc: 0,
                began_ms: now_ms,
                output: Vec::new(),
            };
            let outcome = AgentOutcome {
                rc: 0,
                status: ExecStatus::Done,
                reason: String::new(),
                started_wall_s: 0,
                exec_ms: 0,
                queue_ms: 0,
            };
            outcomes.begun.insert(1, begun);
            outcomes.ends(now_ms, 1, &outcome);
        };
        run(0, "unmonitored", "start");
        for hour in 0..1_000 {
            let resource = format!("r{hour}");
            run(hour * 3_600_000, &resource, "start");
            run(hour * 3_600_000, &resource, "stop");
        }
        let running = outcomes.running();
        assert!(outcomes.known.len() <= 2 * 25 + 1, "{running:?}");
        assert!(running.contains(&("unmonitored".to_owned(), Some(Role::Started))));
        assert!(running.contains(&("r980".to_owned(), None)));
    }
}
