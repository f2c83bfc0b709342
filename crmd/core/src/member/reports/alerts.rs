//! Alerts: which agents to call for an event, for which recipient and with which environment, according to the
//! `<alerts>` section of the configuration (Pacemaker Explained, "Alerts"; Pacemaker Administration, "Alert Agents").
//!
//! Every daemon calls its own agents. Members coming and going and fencing are reported by every node, an operation by
//! the node that ran it, and a change of a transient attribute by the coordinator. Nothing here runs an agent, waits
//! for one, or lets one influence a decision.

mod descriptions;
mod hooks;

pub use crate::command::Call;
use crate::{
    history::{effective_rc, status_code},
    input::{AgentOutcome, ExecStatus},
};
use cib::{Element, fencing::Action, value};
pub(crate) use hooks::Alerts;
use protocol::{confirmation::Confirmation, fencing::Grade, ids::NodeName, view::Concern};
use std::{collections::BTreeMap, fmt::Write};

/// Time-out for an agent unless its `timeout` says otherwise.
pub const DEFAULT_TIMEOUT_MS: u64 = 30_000;

/// Format of `CRM_alert_timestamp` unless `timestamp-format` says otherwise.
pub const DEFAULT_FORMAT: &str = "%H:%M:%S.%06N";

/// An event that can trigger alerts.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A member joined or was lost.
    Node {
        /// The node.
        node: NodeName,
        /// Its id in the configuration.
        id: String,
        /// True: it is a member now; false: it is lost.
        member: bool,
    },
    /// A fencing operation has ended, and its result is committed.
    Fencing {
        /// Target node.
        target: NodeName,
        /// `reboot`, `off`, `on`.
        action: String,
        /// Who requested it.
        origin: String,
        /// The device used, if any.
        device: String,
        /// The node whose fencing daemon did it.
        by: Option<NodeName>,
        /// How certain it is that the target is down, or why fencing failed.
        result: Result<Grade, String>,
    },
    /// A resource operation has ended on this node with a new result.
    Resource {
        /// This node.
        node: NodeName,
        /// Resource (instance) name.
        resource: String,
        /// `start`, `stop`, `monitor`, …
        operation: String,
        /// 0 for one-off operations.
        interval_ms: u64,
        /// The expected exit code.
        target_rc: i32,
        /// How it ended.
        outcome: AgentOutcome,
    },
    /// A transient attribute changed.
    Attribute {
        /// The node.
        node: NodeName,
        /// That node's id in the configuration.
        id: String,
        /// Name of the attribute.
        name: String,
        /// New value; `None`: deleted.
        value: Option<String>,
    },
    /// The cluster needs a person. Agents get it as a node event: those written for Pacemaker drop any other kind.
    Concern {
        /// What is wrong, and what to do.
        concern: Concern,
        /// The id of its node in the configuration.
        id: String,
    },
}

/// Details about this node that every call contains.
#[derive(Clone, Copy, Debug)]
pub struct Teller<'a> {
    /// Version of this program.
    pub version: &'a str,
    /// Sequence number of the event on this node.
    pub sequence: u64,
    /// Current time for rules, in seconds since the epoch.
    pub now_s: i64,
}

/// The agent calls that an event triggers, in configuration order.
#[must_use]
pub fn calls(document: &Element, event: &Event, teller: Teller<'_>) -> Vec<Call> {
    if is_expected_probe(event) {
        return Vec::new();
    }
    let mut calls = Vec::new();
    for alert in alerts(document).filter(|a| selects(a, event)) {
        let (Some(id), Some(path)) = (alert.id(), alert.attr("path")) else {
            continue;
        };
        for settings in Settings::of(document, alert, teller.now_s) {
            let mut environment = settings.parameters;
            environment.extend(about(document, event));
            let mut say = |name: &str, value: String| {
                environment.insert(format!("CRM_alert_{name}"), value);
            };
            say("version", teller.version.to_owned());
            say("node_sequence", teller.sequence.to_string());
            if let Some(recipient) = settings.recipient {
                say("recipient", recipient);
            }
            calls.push(Call {
                alert: id.to_owned(),
                path: path.to_owned(),
                timeout_ms: settings.timeout_ms,
                timestamp_format: settings.timestamp_format,
                environment,
            });
        }
    }
    calls
}

/// Mistakes in the `<alerts>` section, as text for people.
#[must_use]
pub fn problems(document: &Element, now_s: i64) -> Vec<String> {
    let mut problems = Vec::new();
    for alert in alerts(document) {
        let id = alert.id().unwrap_or("without id");
        match alert.attr("path") {
            Some(path) if path.starts_with('/') => {}
            Some(path) => problems.push(format!(
                "alert {id}: cannot run '{path}': give the absolute path of the agent"
            )),
            None => problems.push(format!("alert {id}: no path given: it runs no agent")),
        }
        let recipients = alert.children_named("recipient");
        for element in std::iter::once(alert).chain(recipients) {
            let own = scheduler::named_values(document, element, "meta_attributes", now_s);
            if let Some(text) = own.get("timeout").filter(|t| timeout_ms(t).is_none()) {
                problems.push(format!(
                    "alert {id}: invalid timeout '{text}': using {DEFAULT_TIMEOUT_MS} ms; give a number with a unit, \
                     such as 30s"
                ));
            }
            let parameters =
                scheduler::named_values(document, element, "instance_attributes", now_s);
            for name in parameters.keys().filter(|n| !is_variable(n)) {
                problems.push(format!(
                    "alert {id}: '{name}' is not a valid name for an environment variable: ignored"
                ));
            }
        }
    }
    problems
}

fn alerts(document: &Element) -> impl Iterator<Item = &Element> {
    let section = document
        .child("configuration")
        .and_then(|c| c.child("alerts"));
    section.into_iter().flat_map(|s| s.children_named("alert"))
}

/// Whether this is a probe that found what was expected; such probes trigger no alert.
fn is_expected_probe(event: &Event) -> bool {
    matches!(event, Event::Resource { operation, interval_ms: 0, target_rc, outcome, .. }
        if operation == "monitor" && effective_rc(outcome) == *target_rc)
}

/// Whether an alert applies to this kind of event. Without a `<select>` it applies to all kinds except attributes.
fn selects(alert: &Element, event: &Event) -> bool {
    let select = alert
        .child("select")
        .filter(|s| s.children().next().is_some());
    let (wanted, usual) = match event {
        Event::Node { .. } | Event::Concern { .. } => ("select_nodes", true),
        Event::Fencing { .. } => ("select_fencing", true),
        Event::Resource { .. } => ("select_resources", true),
        Event::Attribute { .. } => ("select_attributes", false),
    };
    let Some(select) = select else {
        return usual;
    };
    match (select.child(wanted), event) {
        (Some(chosen), Event::Attribute { name, .. }) => {
            let mut names = chosen.children_named("attribute").peekable();
            names.peek().is_none() || names.any(|a| a.attr("name") == Some(name))
        }
        (chosen, _) => chosen.is_some(),
    }
}

/// Settings for calling an agent for one recipient.
struct Settings {
    recipient: Option<String>,
    timeout_ms: u64,
    timestamp_format: String,
    parameters: BTreeMap<String, String>,
}

impl Settings {
    /// One entry per recipient, or one without a recipient if there is none. Empty if the alert is disabled.
    fn of(document: &Element, alert: &Element, now_s: i64) -> Vec<Self> {
        let read =
            |element: &Element, kind: &str| scheduler::named_values(document, element, kind, now_s);
        let meta = read(alert, "meta_attributes");
        let parameters = read(alert, "instance_attributes");
        if !is_enabled(&meta) {
            return Vec::new();
        }
        let mut recipients = alert.children_named("recipient").peekable();
        if recipients.peek().is_none() {
            return vec![Self::new(None, &meta, parameters)];
        }
        let for_recipient = |element: &Element| {
            let (mut meta, mut parameters) = (meta.clone(), parameters.clone());
            meta.extend(read(element, "meta_attributes"));
            parameters.extend(read(element, "instance_attributes"));
            let value = element.attr("value").unwrap_or_default();
            is_enabled(&meta).then(|| Self::new(Some(value.to_owned()), &meta, parameters))
        };
        recipients.filter_map(for_recipient).collect()
    }

    fn new(
        recipient: Option<String>,
        meta: &BTreeMap<String, String>,
        mut parameters: BTreeMap<String, String>,
    ) -> Self {
        parameters.retain(|name, _| is_variable(name));
        let format = meta.get("timestamp-format").filter(|f| !f.is_empty());
        Self {
            recipient,
            timeout_ms: meta
                .get("timeout")
                .and_then(|t| timeout_ms(t))
                .unwrap_or(DEFAULT_TIMEOUT_MS),
            timestamp_format: format.map_or_else(|| DEFAULT_FORMAT.to_owned(), Clone::clone),
            parameters,
        }
    }
}

fn is_enabled(meta: &BTreeMap<String, String>) -> bool {
    meta.get("enabled")
        .is_none_or(|v| value::boolean(v) == Some(true))
}

fn timeout_ms(text: &str) -> Option<u64> {
    value::duration_ms(text).filter(|ms| *ms > 0)
}

/// Whether this is a valid name for an environment variable.
fn is_variable(name: &str) -> bool {
    !name.is_empty() && !name.contains(['=', '\0'])
}

/// The `CRM_alert_*` variables that describe the event.
fn about(document: &Element, event: &Event) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    let mut say = |name: &str, value: String| {
        variables.insert(format!("CRM_alert_{name}"), value);
    };
    match event {
        Event::Node { node, id, member } => {
            say("kind", "node".to_owned());
            say("node", node.to_string());
            say("nodeid", id.clone());
            let state = if *member { "member" } else { "lost" };
            say("desc", state.to_owned());
        }
        Event::Concern { concern, id } => {
            say("kind", "node".to_owned());
            say("node", concern.node.to_string());
            say("nodeid", id.clone());
            say("concern", concern.kind.clone());
            say(
                "desc",
                format!("waiting for a person: {} -> {}", concern.what, concern.next),
            );
        }
        Event::Fencing {
            target,
            action,
            result,
            ..
        } => {
            say("kind", "fencing".to_owned());
            say("node", target.to_string());
            say("task", action.clone());
            say("desc", fencing_words(document, event));
            let rc = if result.is_ok() {
                0
            } else {
                descriptions::FAILED
            };
            say("rc", rc.to_string());
        }
        Event::Resource {
            node,
            resource,
            operation,
            interval_ms,
            target_rc,
            outcome,
        } => {
            say("kind", "resource".to_owned());
            say("node", node.to_string());
            say("rsc", resource.clone());
            say("task", operation.clone());
            say("interval", interval_ms.to_string());
            say("target_rc", target_rc.to_string());
            say("rc", effective_rc(outcome).to_string());
            say("status", status_code(outcome.status).to_string());
            say("exec_time", outcome.exec_ms.to_string());
            let desc = match outcome.status {
                ExecStatus::Done => descriptions::exit_code(outcome.rc),
                status => descriptions::status(status),
            };
            say("desc", desc.to_owned());
        }
        Event::Attribute {
            node,
            id,
            name,
            value,
        } => {
            say("kind", "attribute".to_owned());
            say("node", node.to_string());
            say("nodeid", id.clone());
            say("attribute_name", name.clone());
            say("attribute_value", value.clone().unwrap_or_default());
        }
    }
    variables
}

fn fencing_words(document: &Element, event: &Event) -> String {
    let Event::Fencing {
        target,
        action,
        origin,
        device,
        by,
        result,
    } = event
    else {
        return String::new();
    };
    let mut text = format!("{action} of {target}");
    // Writing to a string cannot fail.
    if let Some(by) = by {
        let _ = write!(text, " by {by}");
    }
    if !device.is_empty() {
        let _ = write!(text, " with {device}");
    }
    let _ = write!(text, " for {origin}: ");
    match result {
        Ok(grade) => {
            let how = Confirmation::of(*grade, Action::of(action), device, document);
            let _ = write!(text, "OK ({how})");
        }
        Err(reason) => {
            let _ = write!(text, "failed: {reason}");
        }
    }
    text
}

#[cfg(test)]
mod tests;
