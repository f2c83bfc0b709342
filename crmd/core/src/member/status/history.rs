//! The history (`<lrm_resource>`) that a node publishes for each resource, in Pacemaker's format.
//!
//! It has one entry for the last one-off operation, one for the last failure, and one for each recurring operation and
//! each half of a live migration. The entry with the highest call-id is the newest.

use crate::input::{AgentOutcome, ExecStatus};
use cib::{Element, Word};
use protocol::action::AgentAction;
use scheduler::history::EARLY_FAILURES;
use std::collections::BTreeMap;

/// Feature set of the entries (that of Pacemaker 3.0.2).
pub(crate) use scheduler::history::{FEATURE_SET, is_last_failure};

/// One execution to be recorded.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Execution<'a> {
    /// What was run.
    pub action: &'a AgentAction,
    /// `action:transition:target-rc:uuid`.
    pub transition_key: &'a str,
    /// Sequence number; the highest is the newest.
    pub call_id: i64,
    /// Node it ran on.
    pub node: &'a str,
    /// Its outcome; `None`: it is about to start.
    pub outcome: Option<&'a AgentOutcome>,
    /// Attributes that only the coordinator knew, such as digests.
    pub record: &'a BTreeMap<String, String>,
    /// Seconds since the epoch.
    pub now_s: i64,
}

/// Pacemaker's code for how an execution ended (`op-status`).
pub(crate) fn status_code(status: ExecStatus) -> i32 {
    match status {
        ExecStatus::Pending => -1,
        ExecStatus::Done => 0,
        ExecStatus::Cancelled => 1,
        ExecStatus::TimedOut => 2,
        ExecStatus::NotSupported => 3,
        ExecStatus::Error => 4,
        ExecStatus::NotInstalled => 7,
    }
}

/// Attribute of `<lrm_resource>`: since when the resource waits for its node to come back (`shutdown-lock`), in seconds
/// since the epoch.
pub(crate) const LOCKED: &str = cib::options::cluster::SHUTDOWN_LOCK.name;

/// Attribute of `<lrm_resource>`: the resource that this one is inside. It still links the two after they have been deleted.
pub(crate) const MACHINE: &str = "container";

/// Reads a history from a status, the journal or the log. `resource`: its name, if that is known apart from the text.
///
/// One that cannot be read is not absent: the resource may be running. It becomes a failed probe, so that the resource is
/// stopped there before it starts anywhere, and the tools show why.
pub(crate) fn read(resource: Option<&str>, xml: &str) -> Element {
    // Old journals and logs hold the control characters of an agent's reason as they are.
    let read = Element::parse(xml).or_else(|_| Element::parse(&cib::text::for_xml(xml)));
    read.unwrap_or_else(|error| {
        let (start_tag, _) = xml.split_once('>').unwrap_or_default();
        let head = Element::parse(&format!("{start_tag}/>"));
        let mut head = head.unwrap_or_else(|_| Element::new("lrm_resource"));
        let id = resource.or(head.id()).unwrap_or("unknown").to_owned();
        head.set_attr("id", id);
        let reason = format!(
            "its state is unknown: its history cannot be read ({})",
            error.reason
        );
        let entry = failure(&head, "monitor", &reason, "0:0:7:unreadable", "", 1, 0);
        head.with_child(entry)
    })
}

/// The part of a history that remains when its node leaves: whether the resource waits for that node.
pub(crate) fn left(history: &Element) -> Option<Element> {
    let mut left = history.clone();
    left.retain_children(|_| false);
    left.attr(LOCKED).is_some().then_some(left)
}

/// The exit code to record for an outcome: OCF's generic error if the agent returned none.
pub(crate) fn effective_rc(outcome: &AgentOutcome) -> i32 {
    match outcome.status {
        ExecStatus::Done => outcome.rc,
        ExecStatus::Pending => 193,
        ExecStatus::NotSupported => 3,
        ExecStatus::NotInstalled => 5,
        ExecStatus::Cancelled | ExecStatus::TimedOut | ExecStatus::Error => 1,
    }
}

/// The log line for a failed operation.
pub(crate) fn failure_line(resource: &str, entry: &Element, target_rc: u64) -> String {
    let get = |name: &str| entry.attr(name).unwrap_or_default();
    let how = match get("op-status") {
        "0" => "done",
        "2" => "timed out",
        "3" => "not supported",
        "7" => "not installed",
        _ => "error",
    };
    let reason = match get("exit-reason") {
        "" => String::new(),
        reason => format!(": {reason}"),
    };
    format!(
        "{resource}: {} on {} failed: rc {} ({how}), expected {target_rc}{reason}",
        get("operation_key"),
        get("on_node"),
        get("rc-code"),
    )
}

/// Adds an execution to a history. `failed`: it did not have the expected result.
pub(crate) fn recorded(history: Option<&Element>, run: &Execution<'_>, failed: bool) -> Element {
    let action = run.action;
    let mut element = history.cloned().unwrap_or_else(|| {
        let mut new = Element::new("lrm_resource")
            .with_attr("id", &action.resource)
            .with_attr("class", &action.class);
        if let Some(provider) = &action.provider {
            new.set_attr("provider", provider);
        }
        new.with_attr("type", &action.kind)
    });
    // Any operation here ends the wait for this node.
    element.remove_attr(LOCKED);
    if let Some(machine) = action.parameters.get("CRM_meta_container") {
        element.set_attr(MACHINE, machine);
    }
    if let Some(outcome) = run.outcome.filter(|_| failed) {
        count_early_failure(&mut element, action, outcome);
    }
    if run.outcome.is_some() {
        // Only one operation runs at a time: any other pending one was interrupted, and this result replaces it.
        element.retain_children(|e| e.attr("op-status") != Some("-1"));
    }
    let failed = failed && run.outcome.is_some();
    if !failed || action.interval_ms == 0 {
        let id = entry_id(action);
        put(&mut element, operation(run, &id));
    }
    if failed {
        put(&mut element, operation(run, &id_of(action, true)));
    }
    element
}

/// Keeps [`EARLY_FAILURES`] up to date. The history does not have the failed result yet.
fn count_early_failure(history: &mut Element, action: &AgentAction, outcome: &AgentOutcome) {
    /// A start has helped if the resource then runs for this many seconds.
    const STEADY_S: i64 = 30;
    let is_recurring_monitor = action.operation == "monitor" && action.interval_ms > 0;
    // A monitor that goes on failing in another way is the same failure.
    let is_new = open_failure(history).is_none_or(|it| scheduler::history::is_degraded(rc_of(it)));
    if !is_recurring_monitor || !is_new || scheduler::history::is_degraded(outcome.rc) {
        return;
    }
    let number = |it: &Element, name| it.attr(name).and_then(cib::value::integer).unwrap_or(0);
    let id = scheduler::history::entry_id(&action.resource, "start", 0, false);
    let last = history.children().find(|entry| entry.id() == Some(&id));
    let up_since_s = last.map_or(0, |it| {
        number(it, "last-rc-change").saturating_add(number(it, "exec-time") / 1_000)
    });
    if outcome.started_wall_s.saturating_sub(up_since_s) < STEADY_S {
        let count = number(history, EARLY_FAILURES).saturating_add(1);
        history.set_attr(
            EARLY_FAILURES,
            count.min(cib::value::INFINITY.into()).to_string(),
        );
    } else {
        history.remove_attr(EARLY_FAILURES);
    }
}

fn rc_of(entry: &Element) -> i32 {
    let rc = entry.attr("rc-code").and_then(|it| it.parse().ok());
    rc.unwrap_or_default()
}

/// Adds a failure that was reported from outside to a history. Also returns its entry. A pending operation stays.
pub(crate) fn reported_failed(
    history: &Element,
    node: &str,
    call_id: i64,
    now_s: i64,
) -> (Element, Element) {
    let (reason, key) = ("Simulated failure (crm_resource --fail)", "0:0:0:reported");
    let entry = failure(history, "asyncmon", reason, key, node, call_id, now_s);
    let mut new = history.clone();
    put(&mut new, entry.clone());
    (new, entry)
}

/// The entry for a failure that no agent has returned.
fn failure(
    history: &Element,
    name: &str,
    reason: &str,
    transition_key: &str,
    node: &str,
    call_id: i64,
    now_s: i64,
) -> Element {
    let get = |name: &str| history.attr(name).unwrap_or_default().to_owned();
    let action = AgentAction {
        resource: get("id"),
        class: get("class"),
        provider: history.attr("provider").map(str::to_owned),
        kind: get("type"),
        operation: name.to_owned(),
        interval_ms: 0,
        timeout_ms: 0,
        parameters: BTreeMap::new(),
    };
    let outcome = AgentOutcome {
        rc: 1,
        status: ExecStatus::Done,
        reason: cib::text::one_line(reason),
        started_wall_s: now_s,
        exec_ms: 0,
        queue_ms: 0,
    };
    let run = Execution {
        action: &action,
        transition_key,
        call_id,
        node,
        outcome: Some(&outcome),
        record: &BTreeMap::new(),
        now_s,
    };
    operation(&run, &id_of(&action, true))
}

/// The history of a running resource as if a probe had just found it.
pub(crate) fn found(with: &AgentAction, node: &str, now_s: i64) -> Element {
    let action = AgentAction {
        operation: "monitor".to_owned(),
        interval_ms: 0,
        ..with.clone()
    };
    let outcome = AgentOutcome {
        rc: 0,
        status: ExecStatus::Done,
        reason: String::new(),
        started_wall_s: now_s,
        exec_ms: 0,
        queue_ms: 0,
    };
    let run = Execution {
        action: &action,
        transition_key: "0:0:7:found",
        call_id: 1,
        node,
        outcome: Some(&outcome),
        record: &BTreeMap::new(),
        now_s,
    };
    recorded(None, &run, false)
}

/// Removes the entry of a recurring operation from a history.
pub(crate) fn without_recurring(
    history: &Element,
    resource: &str,
    operation: &str,
    interval_ms: u64,
) -> Element {
    let id = format!("{resource}_{operation}_{interval_ms}");
    let mut element = history.clone();
    element.retain_children(|c| c.id() != Some(&id));
    element
}

/// The id of the history entry for an operation.
pub(crate) fn entry_id(action: &AgentAction) -> String {
    id_of(action, false)
}

fn id_of(action: &AgentAction, failed: bool) -> String {
    let (operation, interval_ms) = (&action.operation, action.interval_ms);
    scheduler::history::entry_id(&action.resource, operation, interval_ms, failed)
}

/// `RSC_OPERATION_INTERVAL`.
pub(crate) fn key(action: &AgentAction) -> String {
    format!(
        "{}_{}_{}",
        action.resource, action.operation, action.interval_ms
    )
}

/// The highest call-id in a history.
pub(crate) fn last_call_id(history: &Element) -> i64 {
    let ids = history
        .children()
        .filter_map(|c| c.attr("call-id")?.parse().ok());
    ids.max().unwrap_or(0)
}

/// The failure that a history records, unless an operation other than a monitor has succeeded since.
pub(crate) fn open_failure(history: &Element) -> Option<&Element> {
    let call_id = |entry: &Element| entry.attr("call-id")?.parse::<i64>().ok();
    let successes = history.children().filter(|entry| {
        entry.attr("operation") != Some("monitor")
            && [entry.attr("op-status"), entry.attr("rc-code")] == [Some("0"); 2]
    });
    let last_success = successes.filter_map(call_id).max();
    let mut failures = history
        .children()
        .filter(|entry| scheduler::history::tells_of_failure(entry));
    failures.find(|entry| call_id(entry) >= last_success)
}

/// Whether an operation is in progress, or was when the node was last heard.
pub(crate) fn is_pending(history: &Element) -> bool {
    pending(history).next().is_some()
}

/// The state-changing operations that are in progress, or were when the node was last heard.
pub(crate) fn pending(history: &Element) -> impl Iterator<Item = &Element> {
    const ENTRY: Word = Word::new("lrm_rsc_op");
    const STATUS: Word = Word::new("op-status");
    let entries = history.children();
    entries.filter(|e| e.is(ENTRY) && e.get(STATUS) == Some("-1"))
}

/// The transition key of a `migrate_to` in progress.
pub(crate) fn pending_migration(history: &Element) -> Option<&str> {
    let entry = pending(history).find(|e| e.attr("operation") == Some("migrate_to"));
    entry?.attr("transition-key")
}

/// The history without everything that has ended; `None` if nothing is in progress.
pub(crate) fn only_pending(history: &Element) -> Option<Element> {
    let mut left = history.clone();
    left.retain_children(|e| e.attr("op-status") == Some("-1"));
    is_pending(&left).then_some(left)
}

/// The history as the scheduler should see it while operations are in progress: a resource being stopped still runs,
/// and one being promoted or demoted counts as promoted.
pub(crate) fn before_its_end(history: &Element) -> Option<Element> {
    let mut before = is_pending(history).then(|| history.clone())?;
    let mut changed = false;
    for entry in before.children_mut() {
        let found = match (entry.attr("op-status"), entry.attr("operation")) {
            (Some("-1"), Some("stop")) => "0",
            (Some("-1"), Some("promote" | "demote")) => "8",
            _ => continue,
        };
        let key = entry.attr("transition-key").unwrap_or_default().to_owned();
        // As if a probe had found this state. The parameters it runs with are unknown.
        entry.retain_attrs(|name, _| !name.contains("digest"));
        entry.set_attr("operation", "monitor");
        entry.set_attr("transition-magic", format!("0:{found};{key}"));
        entry.set_attr("rc-code", found);
        entry.set_attr("op-status", "0");
        changed = true;
    }
    changed.then_some(before)
}

/// The node that a resource was migrating to, or had reached, according to the last known history.
pub(crate) fn moved_to(history: &Element) -> Option<&str> {
    let entries = history.children_named("lrm_rsc_op");
    let changing = entries.filter(|e| e.attr("operation") != Some("monitor"));
    let call = |e: &&Element| e.attr("call-id").and_then(|id| id.parse::<i64>().ok());
    let last = changing.max_by_key(call)?;
    let moving = last.attr("operation") == Some("migrate_to");
    last.attr("migrate_target").filter(|_| moving)
}

fn put(element: &mut Element, entry: Element) {
    let place = element.children().position(|c| c.id() == entry.id());
    match place {
        Some(position) => {
            element.replace_child(position, entry);
        }
        None => element.push(entry),
    }
}

fn operation(run: &Execution<'_>, id: &str) -> Element {
    let action = run.action;
    let (rc, status) = match run.outcome {
        Some(outcome) => (effective_rc(outcome), status_code(outcome.status)),
        None => (193, -1),
    };
    let changed_s = run.outcome.map_or(run.now_s, |o| o.started_wall_s);
    let magic = format!("{status}:{rc};{}", run.transition_key);
    let mut entry = Element::new("lrm_rsc_op")
        .with_attr("id", id)
        .with_attr("operation_key", key(action))
        .with_attr("operation", &action.operation)
        .with_attr("crm_feature_set", FEATURE_SET)
        .with_attr("transition-key", run.transition_key)
        .with_attr("transition-magic", magic)
        .with_attr("exit-reason", run.outcome.map_or("", |o| &o.reason))
        .with_attr("on_node", run.node)
        .with_attr("call-id", run.call_id.to_string())
        .with_attr("rc-code", rc.to_string())
        .with_attr("op-status", status.to_string())
        .with_attr("interval", action.interval_ms.to_string())
        .with_attr("last-rc-change", changed_s.to_string())
        .with_attr(
            "exec-time",
            run.outcome.map_or(0, |o| o.exec_ms).to_string(),
        )
        .with_attr(
            "queue-time",
            run.outcome.map_or(0, |o| o.queue_ms).to_string(),
        );
    // Tells where to look for the resource after an interrupted migration.
    for end in ["migrate_source", "migrate_target"] {
        if let Some(node) = action.parameters.get(&format!("CRM_meta_{end}")) {
            entry.set_attr(end, node);
        }
    }
    for (name, value) in run.record {
        entry.set_attr(name, value);
    }
    entry
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(crate) fn action(operation: &str, interval_ms: u64) -> AgentAction {
        AgentAction {
            resource: "r".into(),
            class: "ocf".into(),
            provider: Some("systole".into()),
            kind: "Dummy".into(),
            operation: operation.into(),
            interval_ms,
            timeout_ms: 20_000,
            parameters: BTreeMap::new(),
        }
    }

    #[test]
    fn an_operation_is_pending_then_done_then_failed_beside_its_failure() {
        let record = BTreeMap::from([("op-digest".to_owned(), "d".to_owned())]);
        let start = action("start", 0);
        let mut run = Execution {
            action: &start,
            transition_key: "1:2:0:u",
            call_id: 5,
            node: "n",
            outcome: None,
            record: &record,
            now_s: 100,
        };
        let pending = recorded(None, &run, false);
        let entry = pending.child("lrm_rsc_op").unwrap();
        assert_eq!(entry.attr("transition-magic"), Some("-1:193;1:2:0:u"));
        let outcome = AgentOutcome {
            rc: 1,
            status: ExecStatus::Done,
            reason: "no".into(),
            started_wall_s: 100,
            exec_ms: 3,
            queue_ms: 0,
        };
        run.outcome = Some(&outcome);
        let failed = recorded(Some(&pending), &run, true);
        let ids: Vec<_> = failed.children().filter_map(|c| c.id()).collect();
        assert_eq!(ids, ["r_last_0", "r_last_failure_0"]);
        assert_eq!(
            failed.child("lrm_rsc_op").unwrap().attr("op-digest"),
            Some("d")
        );
        assert_eq!(last_call_id(&failed), 5);
        let mut moves = action("migrate_to", 0);
        let target = ("CRM_meta_migrate_target".to_owned(), "m".to_owned());
        moves.parameters.extend([target]);
        run.action = &moves;
        let moved = recorded(None, &run, false);
        let entry = moved.child("lrm_rsc_op").unwrap();
        assert_eq!(entry.attr("migrate_target"), Some("m"));
        let (stop, well) = (
            action("stop", 0),
            AgentOutcome {
                rc: 0,
                ..outcome.clone()
            },
        );
        let mut stopped = run;
        (stopped.action, stopped.call_id) = (&stop, 6);
        stopped.outcome = Some(&well);
        let stopped = recorded(Some(&recorded(None, &run, true)), &stopped, false);
        let ids: Vec<_> = stopped.children().filter_map(|c| c.id()).collect();
        assert_eq!(
            ids,
            ["r_migrate_to_0", "r_last_0"],
            "the stop hides no half"
        );
        assert!(!scheduler::history::is_running(&stopped));
        assert!(stopped.children().any(scheduler::history::tells_of_failure));
        let monitor = action("monitor", 10_000);
        run.action = &monitor;
        let with = recorded(Some(&failed), &run, false);
        assert_eq!(with.children().count(), 3);
        assert_eq!(without_recurring(&with, "r", "monitor", 10_000), failed);
    }
}
