//! One operation: what it is, whether it failed, and what its failure counts.

use super::*;

impl Job {
    /// The action that the agent is actually called with.
    pub(super) fn run_as(&self) -> AgentAction {
        let mut action = self.action.clone();
        if self.is_cut_off_move() {
            "monitor".clone_into(&mut action.operation);
        }
        let timeout = action.parameters.entry("CRM_meta_timeout".to_owned());
        timeout.or_insert_with(|| self.action.timeout_ms.to_string());
        action
    }

    /// The command that calls the agent.
    pub(super) fn command(&self, exec: ExecId) -> Command {
        Command::RunAgent {
            exec,
            record: self.began(exec),
            action: self.run_as(),
        }
    }

    pub(super) fn began(&self, exec: ExecId) -> JournalRecord {
        JournalRecord::Began {
            exec,
            action: self.action.clone(),
            transition_key: self.transition_key.clone(),
            target_rc: self.target_rc,
            record: self.record.clone(),
        }
    }

    pub(super) fn is_cut_off_move(&self) -> bool {
        self.cut_off.is_some() && self.action.operation == "migrate_to"
    }

    pub(super) fn is_probe(&self) -> bool {
        self.action.operation == "monitor" && self.action.interval_ms == 0
    }

    pub(super) fn changes_state(&self) -> bool {
        let harmless = ["monitor", "notify", "meta-data", "validate-all"];
        self.action.interval_ms == 0 && !harmless.contains(&self.action.operation.as_str())
    }

    pub(super) fn brings_up(&self) -> bool {
        !self.is_cut_off_move() && crate::transition::brings_up(&self.action.operation)
    }

    /// Whether it is a half of a live migration.
    pub(super) fn moves(&self) -> bool {
        ["migrate_to", "migrate_from"].contains(&&*self.action.operation)
    }

    pub(super) fn has_failed(&self, outcome: &AgentOutcome) -> bool {
        match outcome.status {
            ExecStatus::Cancelled | ExecStatus::Pending => false,
            ExecStatus::Done if self.is_probe() => !scheduler::history::can_tell(outcome.rc),
            ExecStatus::Done => outcome.rc != self.target_rc,
            _ => true,
        }
    }
}

/// Whether the history contains the result.
pub(super) fn is_in_history(own: &Own, job: &Job) -> bool {
    let history = own.status().resources.get(&job.action.resource);
    let mut entries = history
        .into_iter()
        .flat_map(|h| h.children_named("lrm_rsc_op"));
    entries.any(|e| e.attr("transition-key") == Some(&job.transition_key))
}

/// The result of an interrupted `migrate_to`, derived from a probe on the source node.
pub(super) fn has_left(found: &AgentOutcome) -> AgentOutcome {
    let gone = found.status == ExecStatus::Done && found.rc == started::NOT_RUNNING;
    let (rc, reason) = match gone {
        true => (0, ""),
        false => (GENERIC_ERROR, "interrupted by a restart of crmd"),
    };
    AgentOutcome {
        rc,
        status: ExecStatus::Done,
        reason: reason.to_owned(),
        ..found.clone()
    }
}

/// The result of a probe that could not run, for a resource that was started here and not stopped since: a missing
/// program proves nothing.
pub(super) fn not_seen(found: &AgentOutcome, promoted: bool) -> AgentOutcome {
    let why = match found.reason.as_str() {
        "" => format!("the probe returned {}", history::effective_rc(found)),
        reason => reason.to_owned(),
    };
    AgentOutcome {
        rc: if promoted {
            FAILED_PROMOTED
        } else {
            GENERIC_ERROR
        },
        status: ExecStatus::Done,
        reason: format!(
            "it was started here, but a probe cannot tell whether it is still running: {why}"
        ),
        ..found.clone()
    }
}

/// Increases the fail count, in the same status change as the history.
pub(super) fn count_failure(
    now: Now,
    job: &Job,
    offset: Option<&str>,
    own: &mut Own,
    out: &mut Vec<Command>,
) {
    let is_counted = is_counted(&job.action.operation) && offset != Some(UNCOUNTED);
    if job.is_probe() || !is_counted {
        return;
    }
    let action = &job.action;
    let suffix = format!(
        "{}#{}_{}",
        action.resource, action.operation, action.interval_ms
    );
    let count = format!("fail-count-{suffix}");
    let change = match offset {
        Some("INFINITY") => "INFINITY".to_owned(),
        _ => format!("{count}++"),
    };
    let value = evaluated(own.status().attributes.get(&count), Some(change));
    own.set_attribute(&count, value, out);
    own.set_attribute(
        &format!("last-failure-{suffix}"),
        Some(now.wall_s.to_string()),
        out,
    );
}

/// Evaluates `name++` and `name+=N` against the old value (1,000,000 is INFINITY).
pub(crate) fn evaluated(old: Option<&String>, new: Option<String>) -> Option<String> {
    const INFINITY: i64 = 1_000_000;
    let text = new?;
    let add = if text.ends_with("++") {
        Some(1)
    } else {
        text.split_once("+=")
            .and_then(|(_, n)| n.parse::<i64>().ok())
    };
    let Some(add) = add else {
        return Some(text);
    };
    let before = match old.map(String::as_str) {
        Some("INFINITY" | "+INFINITY") => INFINITY,
        Some("-INFINITY") => -INFINITY,
        Some(number) => number.parse().unwrap_or(0),
        None => 0,
    };
    let sum = before.saturating_add(add);
    Some(match sum {
        INFINITY.. => "INFINITY".to_owned(),
        ..=-1_000_000 => "-INFINITY".to_owned(),
        _ => sum.to_string(),
    })
}

/// Delay between an order and the start of its operation (`start-delay`, or derived from `interval-origin`).
pub(crate) fn start_delay_ms(action: &AgentAction) -> u64 {
    let delay = action.parameters.get("CRM_meta_start_delay");
    delay.and_then(|ms| ms.parse().ok()).unwrap_or(0)
}

/// Whether this is a recurring operation with so long a `start-delay` that its transition does not wait for it.
pub(super) fn starts_too_late(action: &AgentAction) -> bool {
    const LONG_DELAY_MS: u64 = 5 * 60_000;
    action.interval_ms > 0 && start_delay_ms(action) > LONG_DELAY_MS
}

/// Whether only a message tells the coordinator that an operation is complete, and no entry in the history.
pub(crate) fn ends_by_message(action: &AgentAction) -> bool {
    action.operation == "notify" || starts_too_late(action)
}
