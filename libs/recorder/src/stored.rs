//! Reads events that lack their [`Details`], as those of old stored data do. The details are then taken from the words.

use crate::{ChangeAction, Deed, Details, Occurrence, PlannedChange, What};
use serde::Deserialize;

/// An event as it is stored or sent.
#[derive(Deserialize)]
pub(crate) struct StoredEvent {
    pub(crate) at_ms: i64,
    pub(crate) by: String,
    pub(crate) what: What,
    pub(crate) details: Option<Details>,
}

impl From<StoredEvent> for Occurrence {
    fn from(stored: StoredEvent) -> Self {
        let (at_ms, by, what) = (stored.at_ms, stored.by, stored.what);
        match stored.details {
            Some(details) => Self {
                at_ms,
                by,
                what,
                details,
            },
            None => Self::from_words(at_ms, by, what),
        }
    }
}

impl Occurrence {
    /// Returns an event with the details that its words give.
    #[must_use]
    pub fn from_words(at_ms: i64, by: String, what: What) -> Self {
        let mut details = Details::default();
        match &what {
            What::Decided { changes, .. } => {
                details.plan = changes.iter().filter_map(|line| change_in(line)).collect();
            }
            What::Request(record) => details.deed = Deed::of(record),
            _ => {}
        }
        Self {
            at_ms,
            by,
            what,
            details,
        }
    }
}

/// Reads a line of a transition summary: "Fence (reboot) beta 'REASON'" or "Move db ( Promoted alpha -> Unpromoted beta ) due to REASON".
fn change_in(line: &str) -> Option<PlannedChange> {
    const NO_NODES: [&str; 6] = [
        "->",
        "Unknown",
        "Stopped",
        "Started",
        "Unpromoted",
        "Promoted",
    ];
    let mut words = line.split(' ');
    let action = match words.next()? {
        "Start" => ChangeAction::Start,
        "Stop" => ChangeAction::Stop,
        "Move" => ChangeAction::Move,
        "Migrate" => ChangeAction::Migrate,
        "Recover" => ChangeAction::Recover,
        "Restart" => ChangeAction::Restart,
        "Reload" => ChangeAction::Reload,
        "Promote" => ChangeAction::Promote,
        "Demote" => ChangeAction::Demote,
        "Re-promote" => ChangeAction::Repromote,
        "Fence" => ChangeAction::Fence,
        _ => return None,
    };
    let (subject, place) = match action {
        ChangeAction::Fence => (words.nth(1)?, ""),
        _ => (
            words.next()?,
            line.split(['(', ')']).nth(1).unwrap_or_default(),
        ),
    };
    let nodes = || {
        place
            .split_whitespace()
            .filter(|word| !NO_NODES.contains(word))
    };
    let was_stopped = action == ChangeAction::Start || place.trim_start().starts_with("Stopped ");
    Some(PlannedChange {
        action,
        subject: subject.to_owned(),
        from: nodes().next().filter(|_| !was_stopped).map(str::to_owned),
        to: nodes()
            .next_back()
            .filter(|_| action != ChangeAction::Stop)
            .map(str::to_owned),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_changes_that_releases_have_stored_are_read() {
        use ChangeAction::{Demote, Fence, Move, Promote, Repromote, Start, Stop};
        let (alpha, beta) = (Some("alpha"), Some("beta"));
        for (line, expected) in [
            (
                "Fence (reboot) beta 'peer is no longer part of the cluster'",
                (Fence, "beta", None, None),
            ),
            (
                "Fence (off) guest (resource: vm) 'guest is unclean'",
                (Fence, "guest", None, None),
            ),
            (
                "Stop db ( beta ) due to node availability (blocked)",
                (Stop, "db", beta, None),
            ),
            ("Start web ( beta )", (Start, "web", None, beta)),
            ("Move web ( alpha -> beta )", (Move, "web", alpha, beta)),
            (
                "Move db:0 ( Promoted alpha -> Unpromoted beta )",
                (Move, "db:0", alpha, beta),
            ),
            (
                "Demote db:0 ( Promoted -> Unpromoted beta )",
                (Demote, "db:0", beta, beta),
            ),
            (
                "Promote db:0 ( Stopped -> Promoted beta )",
                (Promote, "db:0", None, beta),
            ),
            (
                "Re-promote db:0 ( Promoted beta )",
                (Repromote, "db:0", beta, beta),
            ),
        ] {
            let read = change_in(line).unwrap();
            assert_eq!(
                (
                    read.action,
                    &*read.subject,
                    read.from.as_deref(),
                    read.to.as_deref()
                ),
                expected
            );
        }
        assert_eq!(change_in(""), None);
    }

    #[test]
    fn what_the_scheduler_writes_is_read_back() {
        let state = |id, name, is_up: bool, runs: &[&str]| {
            let histories = String::from_iter(runs.iter().map(|id| format!(
                r#"<lrm_resource id="{id}" class="ocf" provider="a" type="b"><lrm_rsc_op id="{id}_last_0" operation="start"
                interval="0" call-id="1" rc-code="0" op-status="0" transition-key="1:1:0:x"/></lrm_resource>"#
            )));
            let (crmd, join) = if is_up {
                ("online", "member")
            } else {
                ("offline", "down")
            };
            format!(
                r#"<node_state id="{id}" uname="{name}" in_ccm="{is_up}" crmd="{crmd}" join="{join}" expected="member">
                <lrm id="{id}"><lrm_resources>{histories}</lrm_resources></lrm></node_state>"#
            )
        };
        let xml = format!(
            r#"<cib have-quorum="1"><configuration><crm_config/><nodes><node id="1" uname="alpha"/><node id="2" uname="beta"/></nodes>
            <resources><primitive id="power" class="stonith" type="lab"/><primitive id="web" class="ocf" provider="a" type="b"/>
            </resources><constraints/></configuration><status>{}{}</status></cib>"#,
            state(1, "alpha", true, &[]),
            state(2, "beta", false, &["web", "deleted"]),
        );
        let decision = scheduler::schedule(&cib::Element::parse(&xml).unwrap(), 0);
        let lines = Vec::from_iter(decision.plan.iter().map(scheduler::Planned::short_line));
        let plan = Vec::from_iter(decision.plan.iter().map(PlannedChange::from));
        assert_eq!(
            Vec::from_iter(lines.iter().filter_map(|line| change_in(line))),
            plan
        );
        let read = plan
            .iter()
            .map(|c| (c.fences("beta"), c.leaves("beta"), c.leaves("alpha")));
        let leaves = (false, true, false);
        assert_eq!(
            Vec::from_iter(read),
            [(true, false, false), (false, false, false), leaves, leaves],
            "{lines:?}"
        );
    }
}
