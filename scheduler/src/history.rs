//! Operation history: the `<lrm_rsc_op>` entries that record what an executor did, and fail counts.

use cib::Element;

use crate::{
    model::graph::Action,
    read::{failures, histories},
    value::digest,
};

pub use crate::read::retries::EARLY_FAILURES;

/// The feature set written into entries.
pub const FEATURE_SET: &str = "3.20.1";

/// Whether the exit code of a monitor means that the resource is active, in whatever state.
#[must_use]
pub fn is_found(rc: i32) -> bool {
    histories::FOUND.contains(&i64::from(rc))
}

/// Whether the exit code of a monitor means that the resource is promoted.
#[must_use]
pub fn is_found_promoted(rc: i32) -> bool {
    histories::PROMOTED.contains(&i64::from(rc))
}

/// Whether the exit code of a probe tells the state of the resource. Then it is no failure, whatever was expected.
#[must_use]
pub fn can_tell(rc: i32) -> bool {
    histories::can_tell(rc.into())
}

/// Whether the exit code of a probe means that the resource cannot run there, and so is not running: its program is
/// missing, or its configuration is not valid there.
#[must_use]
pub fn cannot_run(rc: i32) -> bool {
    histories::cannot_run(rc.into())
}

/// Whether an exit code means that the resource works but is degraded.
#[must_use]
pub fn is_degraded(rc: i32) -> bool {
    histories::DEGRADED.contains(&rc.into())
}

/// Whether a history (`<lrm_resource>`) says that the resource is or may be running there. After a failure it may be,
/// unless the failure itself shows that it is not.
#[must_use]
pub fn is_running(history: &Element) -> bool {
    histories::is_running(history)
}

/// Whether a history (`<lrm_resource>`) says that the resource is promoted there.
#[must_use]
pub fn is_promoted(history: &Element) -> bool {
    histories::is_promoted(history)
}

/// An attribute that marks an entry as a reload, whatever operation it is recorded as. It is only informative and
/// affects no decision.
pub const RELOADED: &str = "reloaded";

/// The attribute of a failed entry that names the interfaces that had no carrier, separated by spaces. Its node clears the failure when one
/// of them has a carrier again.
pub const NO_CARRIER: &str = "no-carrier";

/// Returns the operation under which a completed operation is recorded. A reload counts as a start with the new
/// parameters, or as a promotion if the resource is promoted, because a reload does not change the role.
#[must_use]
pub fn recorded_as(operation: &str, promoted: bool) -> &str {
    match is_reload(operation) {
        true if promoted => "promote",
        true => "start",
        false => operation,
    }
}

/// The result of an operation, and when it ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome<'o> {
    /// The number of the transition.
    pub transition: u64,
    /// The id of the coordinator that created the transition.
    pub maker: &'o str,
    /// The exit code of the agent.
    pub rc: i32,
    /// The execution status: 0 done, 1 cancelled, 2 timeout, 3 not supported, 4 error, …; -1 still pending.
    pub status: i32,
    /// The executor's number for the call; -1 while pending.
    pub call_id: i64,
    /// When the result last changed, in seconds since the epoch.
    pub at_s: i64,
    /// The execution time, in milliseconds.
    pub exec_ms: u64,
    /// The time spent in the queue, in milliseconds.
    pub queue_ms: u64,
    /// The exit reason given by the agent.
    pub reason: Option<&'o str>,
    /// The node of the executor.
    pub node: &'o str,
}

/// Adds the entry of an executed action to the resource's history on a node, which is created if missing.
#[must_use]
pub fn record(resource: Option<&Element>, action: &Action, outcome: &Outcome) -> Element {
    let mut out = resource.cloned().unwrap_or_else(|| new_resource(action));
    let entry = entry(action, outcome);
    let id = entry.id().unwrap_or("").to_owned();
    out.retain_children(|child| child.id() != Some(id.as_str()));
    out.push(entry);
    out
}

/// Returns the `<lrm_resource>` of an action's resource, without entries.
#[must_use]
pub(crate) fn new_resource(action: &Action) -> Element {
    let mut out = Element::new("lrm_resource");
    if let Some(rsc) = &action.resource {
        out.set_attr("id", &rsc.id);
        out.set_attr("class", &rsc.class);
        if let Some(provider) = &rsc.provider {
            out.set_attr("provider", provider);
        }
        out.set_attr("type", &rsc.kind);
    }
    if let Some(container) = action.attributes.get("CRM_meta_container") {
        out.set_attr("container", container);
    }
    out
}

/// Returns only the entry.
#[must_use]
pub fn entry(action: &Action, outcome: &Outcome) -> Element {
    let rsc = action.resource.as_ref().map_or("", |r| r.id.as_str());
    let interval_ms = interval_ms(action);
    let operation = operation(action);
    let target = target_rc(action);
    let key = format!(
        "{}:{}:{target}:{}",
        action.id, outcome.transition, outcome.maker
    );
    let failed = outcome.status > 0 || outcome.status == 0 && outcome.rc != target;
    let probe_found = operation == "monitor" && interval_ms == 0;
    let id = if operation == "notify" {
        action
            .internal_key
            .clone()
            .unwrap_or_else(|| action.key.clone())
    } else {
        let failed = failed && !probe_found && interval_ms == 0;
        entry_id(rsc, operation, interval_ms.into(), failed)
    };
    let mut out = Element::new("lrm_rsc_op")
        .with_attr("id", id)
        .with_attr("operation_key", format!("{rsc}_{operation}_{interval_ms}"))
        .with_attr("operation", operation)
        .with_attr("crm-debug-origin", "scheduler")
        .with_attr("crm_feature_set", FEATURE_SET)
        .with_attr("transition-key", &key)
        .with_attr(
            "transition-magic",
            format!("{}:{};{key}", outcome.status, outcome.rc),
        )
        .with_attr("exit-reason", outcome.reason.unwrap_or(""))
        .with_attr("on_node", outcome.node)
        .with_attr("call-id", outcome.call_id.to_string())
        .with_attr("rc-code", outcome.rc.to_string())
        .with_attr("op-status", outcome.status.to_string())
        .with_attr("interval", interval_ms.to_string())
        .with_attr("last-rc-change", outcome.at_s.to_string())
        .with_attr("exec-time", outcome.exec_ms.to_string())
        .with_attr("queue-time", outcome.queue_ms.to_string());
    for (name, attr) in [
        ("CRM_meta_migrate_source", "migrate_source"),
        ("CRM_meta_migrate_target", "migrate_target"),
    ] {
        if let Some(value) = action.attributes.get(name) {
            out.set_attr(attr, value);
        }
    }
    out.set_attr("op-digest", params_digest(action));
    out
}

/// Returns the id of the entry that stores a result: that of the last operation, or that of the last failure. Each half
/// of a live migration has its own entry, even if it failed: later operations on the node must not hide from the other
/// node how far the migration got. A pending reload has its own entry, too, so that it does not hide the role of the
/// resource.
#[must_use]
pub fn entry_id(rsc: &str, operation: &str, interval_ms: u64, failed: bool) -> String {
    let migrates = is_migration(operation);
    if failed && !migrates {
        format!("{rsc}_last_failure_0")
    } else if interval_ms == 0 && !migrates && !is_reload(operation) {
        format!("{rsc}_last_0")
    } else {
        format!("{rsc}_{operation}_{interval_ms}")
    }
}

fn is_reload(operation: &str) -> bool {
    matches!(operation, "reload" | "reload-agent")
}

fn is_migration(operation: &str) -> bool {
    matches!(operation, "migrate_to" | "migrate_from")
}

/// Whether an entry is the separate record of the last failure.
#[must_use]
pub fn is_last_failure(entry: &Element) -> bool {
    histories::is_last_failure(entry)
}

/// Whether an entry is kept because of a failure.
#[must_use]
pub fn tells_of_failure(entry: &Element) -> bool {
    let migrated = entry.attr("operation").is_some_and(is_migration);
    let migrated = migrated && entry.attr("op-status") != Some("-1");
    histories::is_last_failure(entry) || migrated && failures::entry_failed(entry)
}

/// Returns the digest of an action's parameters; for a recurring action this includes its timeout.
#[must_use]
pub fn params_digest(action: &Action) -> String {
    let recurs = interval_ms(action) > 0;
    digest::of_parameters(
        action
            .attributes
            .iter()
            .filter(|(name, _)| !digest::is_meta(name) || recurs && *name == "CRM_meta_timeout")
            .map(|(name, value)| (name.as_str(), value.as_str())),
    )
}

/// Returns the interval of an action's operation, in milliseconds.
#[must_use]
pub fn interval_ms(action: &Action) -> u32 {
    action
        .attributes
        .get("CRM_meta_interval")
        .and_then(|text| text.parse().ok())
        .unwrap_or(0)
}

/// Returns the expected exit code: the one set in the graph, or 0.
#[must_use]
pub fn target_rc(action: &Action) -> i32 {
    action
        .attributes
        .get("CRM_meta_op_target_rc")
        .and_then(|text| text.parse().ok())
        .unwrap_or(0)
}

fn operation(action: &Action) -> &str {
    &action.operation
}

/// Returns the name of the attribute that counts the failures of an operation.
#[must_use]
pub(crate) fn fail_count_attribute(rsc: &str, operation: &str, interval_ms: u32) -> String {
    format!("fail-count-{rsc}#{operation}_{interval_ms}")
}

/// Returns the name of the attribute with the time of the last failure, in seconds since the epoch.
#[must_use]
pub(crate) fn last_failure_attribute(rsc: &str, operation: &str, interval_ms: u32) -> String {
    format!("last-failure-{rsc}#{operation}_{interval_ms}")
}
