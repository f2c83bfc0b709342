//! Describes each event in one line.

use crate::view;
use client::time::lasting;
use dashboard::model::{Tone, span};
use protocol::{confirmation::Confirmation, fencing::Grade, record::RecordKind};
use recorder::{
    Occurrence, What,
    event::{Fenced, Operation, Role},
};

/// The changes of a decision that are shown in its line.
const CHANGES_SHOWN: usize = 6;

/// An operation that took longer than this says how long, in milliseconds.
const SLOW_MS: i64 = 1_000;

#[derive(Debug)]
pub(super) struct Line {
    /// For programs.
    pub(super) kind: &'static str,
    pub(super) tone: Tone,
    pub(super) text: String,
}

fn line(kind: &'static str, tone: Tone, text: String) -> Line {
    Line { kind, tone, text }
}

/// `by` is who saw it. `None` if it is only there for the ledger.
pub(super) fn of(event: &Occurrence, by: &str) -> Option<Line> {
    use Tone::{Bad, Good, Notice, Plain};
    #[rustfmt::skip] // a table
    let (kind, tone, text) = match &event.what {
        What::Booted { .. } => ("node-booted", Plain, format!("{by} has booted")),
        What::Restarted => ("daemon-started", Plain, format!("crmd on {by} was started again")),
        What::Joined { node } => ("node-started", Good, format!("node {node} started and joined the cluster")),
        What::Left { node } => ("node-stopped", Notice, format!("node {node} was stopped")),
        What::Lost { node, silent_ms } => ("node-lost", Bad, format!("{by} lost contact with {node}: silent for {}", span((*silent_ms).max(1)))),
        What::Missing { node } => ("node-lost", Bad, format!("{by} has not heard {node} since its own daemon started")),
        What::Back { node } => ("node-back", Good, format!("{by} heard {node} again")),
        What::Stalled { node, for_ms, allowed_ms } => ("node-stalled", Notice, stalled(node, *for_ms, *allowed_ms, by)),
        What::Quorum { has: false } => ("quorum-lost", Bad, format!("{by} LOST QUORUM")),
        What::Quorum { has: true } => ("quorum-back", Good, format!("{by} regained quorum")),
        What::Coordinates => ("coordinator", Plain, format!("{by} became coordinator")),
        What::Link { node, link, up: false } => ("link-down", Bad, format!("link {link} from {by} to {node} is DOWN; another still works")),
        What::Link { node, link, up: true } => ("link-up", Good, format!("link {link} from {by} to {node} works again")),
        What::Path { node, heard: false } => ("path-broken", Bad, format!("{by} stopped hearing {node}, which others still hear")),
        What::Path { node, heard: true } => ("path-mended", Good, format!("{by} heard {node} again")),
        What::Disk { trouble: Some(trouble) } => ("disk-failing", Bad, format!("the disk of {by} FAILS: {trouble}")),
        What::Disk { trouble: None } => ("disk-back", Good, format!("the disk of {by} works again")),
        // The outcome tells of it. A node that is found off is switched on before that is committed.
        What::Fencing { action, .. } if action == "on" => return None,
        What::Fencing { node, action, origin } => ("fencing", Notice, format!("{by} began to fence {node} ({action}) for {origin}")),
        What::Paused { node, for_ms, reason, origin } =>
            ("fencing-paused", Notice, format!("{} went OUT OF SERVICE for {}: {reason} ({origin})", fencing_of(node.as_deref()), lasting(*for_ms))),
        What::Resumed { node, origin } => ("fencing-paused", Good, format!("{} came back: {origin}", fencing_of(node.as_deref()))),
        What::Request(record) => match record.kind {
            RecordKind::Configured => ("configured", Plain, record.to_string()),
            RecordKind::Done => ("done", Plain, record.to_string()),
            RecordKind::Refused => ("refused", Notice, record.to_string()),
        },
        What::Decided { changes, more, .. } => ("decided", Plain, decided(by, changes, *more)),
        What::Dropped { count } => ("dropped", Notice, format!("{count} events of {by} are missing here: they could not be written to its disk")),
        What::Fenced(fenced) => return Some(of_fenced(fenced, event.details.confirmation)),
        What::Operation(operation) => return of_operation(operation, &event.details.ended_processes, by),
        What::ClockSet(step) if step.leads => ("clock-set", Notice, format!("the cluster's clock, that of {by}, went {} by {}; earlier times are converted",
            if step.by_ms < 0 { "back" } else { "forward" }, span(step.by_ms.saturating_abs()))),
        What::Running(_) | What::ClockSet(_) => return None,
    };
    Some(line(kind, tone, text))
}

fn fencing_of(node: Option<&str>) -> String {
    node.map_or_else(|| "fencing".to_owned(), |node| format!("fencing of {node}"))
}

fn decided(by: &str, changes: &[String], more: usize) -> String {
    let shown = changes.iter().take(CHANGES_SHOWN);
    let shown: Vec<String> = shown
        .map(|c| c.replace("( ", "(").replace(" )", ")"))
        .collect();
    match changes.len() - shown.len() + more {
        0 => format!("{by} decided: {}", shown.join("; ")),
        more => format!("{by} decided: {}; {more} more", shown.join("; ")),
    }
}

fn stalled(node: &str, ms: u64, allowed_ms: u64, by: &str) -> String {
    let stall = protocol::view::Stall {
        ms,
        allowed_ms,
        ..Default::default()
    };
    match node == by {
        true => format!("{node} {stall}"),
        false => format!("{node} {stall}, as seen from {by}"),
    }
}

/// Whether a person or a program has asked for a fencing. If its node is the coordinator and boots fast, the report of the device is
/// lost with it, and only the new life is recorded.
pub(crate) fn is_requested(action: &str, origin: &str) -> bool {
    action != "confirm" && !origin.starts_with("the cluster")
}

fn of_fenced(fenced: &Fenced, known: Option<Confirmation>) -> Line {
    let Fenced {
        node,
        action,
        device,
        ..
    } = fenced;
    let by = match device.as_str() {
        "" => String::new(),
        device => format!(" by {device}"),
    };
    let how = |grade: &Grade| known.unwrap_or_else(|| Confirmation::from(*grade));
    let proof = match fenced.result.as_ref().map(how) {
        Err(reason) => {
            return line(
                "fencing-failed",
                Tone::Bad,
                format!("fencing {node} FAILED ({action}{by}): {reason}"),
            );
        }
        Ok(Confirmation::AccessRestored) => {
            return line(
                "powered-on",
                Tone::Plain,
                format!("{node} was given its access back{by}"),
            );
        }
        Ok(_) if action == "on" => {
            return line(
                "powered-on",
                Tone::Plain,
                format!("{node} was powered on{by}"),
            );
        }
        Ok(Confirmation::Human) => format!("a person confirmed that {node} was off"),
        Ok(Confirmation::NewLife) if device.is_empty() && is_requested(action, &fenced.origin) => {
            format!("{node} was fenced on request, and has restarted before a device confirmed it")
        }
        Ok(Confirmation::NewLife) if device.is_empty() => {
            format!("{node} had been down: it has restarted")
        }
        Ok(Confirmation::NewLife) => format!("{node} was fenced{by}, and has restarted"),
        Ok(Confirmation::WatchdogElapsed) => format!("{node} counts as reset by its watchdog"),
        Ok(Confirmation::AcknowledgedTrusted) => {
            format!("{node} was fenced{by}, which is trusted without proof")
        }
        Ok(Confirmation::Acknowledged | Confirmation::Asked) => {
            format!("{node} was told to go down{by}; that is no proof, so its resources wait")
        }
        Ok(how) => format!("{node} was fenced{by}, {how}"),
    };
    line("fenced", Tone::Notice, proof)
}

fn of_operation(operation: &Operation, ended: &[String], node: &str) -> Option<Line> {
    let Operation { resource, name, .. } = operation;
    let took = match operation.took_ms {
        ms if ms > SLOW_MS => format!(" after {}", span(ms)),
        _ => String::new(),
    };
    let left = match ended {
        [] => String::new(),
        _ => format!(
            "; its agent had left {} running, which the node has ended",
            ended.join(", ")
        ),
    };
    if let Some(failure) = &operation.failure {
        if !operation.has_failed() {
            let text = format!(
                "{resource} runs on {node}, but reports a PROBLEM: {}",
                failure.reason
            );
            return Some(line("degraded", Tone::Notice, text));
        }
        let why = match failure.rc {
            Some(rc) => view::outcome(rc.into(), Some(&failure.reason)),
            None => failure.reason.clone(),
        };
        return Some(line(
            "failed",
            Tone::Bad,
            format!("{resource}: {name} FAILED on {node}{took}: {why}{left}"),
        ));
    }
    let (kind, did) = match (name.as_str(), operation.role) {
        ("start", _) => ("started", "started"),
        ("stop", _) => ("stopped", "stopped"),
        ("promote", _) => ("promoted", "was promoted"),
        ("demote", _) => ("demoted", "was demoted"),
        ("migrate_to", _) => ("stopped", "migrated away"),
        ("migrate_from", _) => ("started", "migrated in"),
        (Operation::RESTART, _) => ("started", "was restarted"),
        ("reload" | "reload-agent", _) => ("started", "reloaded its parameters"),
        // A daemon that has been restarted finds everything anew.
        ("monitor", _) | ("probe", None) if operation.last_good_ms.is_none() => return None,
        ("probe" | "monitor", None) => ("found", "was found stopped"),
        ("probe" | "monitor", Some(Role::Started)) => ("found", "was found running"),
        ("probe" | "monitor", Some(Role::Promoted)) => ("found", "was found promoted"),
        _ => return None,
    };
    let tone = if matches!(kind, "started" | "promoted") {
        Tone::Good
    } else {
        Tone::Plain
    };
    Some(line(
        kind,
        tone,
        format!("{resource} {did} on {node}{took}{left}"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_boot_does_not_hide_a_requested_fencing() {
        let text = |action: &str, origin: &str| {
            let fenced = Fenced {
                node: "beta".to_owned(),
                action: action.to_owned(),
                origin: origin.to_owned(),
                device: String::new(),
                result: Ok(Grade::NewLife),
            };
            of_fenced(&fenced, None).text
        };
        assert!(text("reboot", "root: a test").contains("was fenced"));
        assert!(text("reboot", "the cluster: beta is lost").contains("had been down"));
        assert!(text("confirm", "operator").contains("had been down"));
    }
}
