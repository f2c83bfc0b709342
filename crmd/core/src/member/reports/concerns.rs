//! What the cluster cannot mend by itself: it waits for a person, makes no progress, or has lost a safeguard.
//!
//! Each node looks for its own concerns, and the coordinator for those of the cluster too. One that has lasted is
//! published, so that the status on every node shows it, and is alerted once. That needs neither a quorum nor the log.
//! No decision depends on anything here.

use super::alerts::Alerts;
use crate::{
    command::{ProposalId, Severity},
    member::{
        Facts, Outbox,
        fencing::watchdog::Watchdog,
        findings::{CERTAIN_MS, Finding, LASTING_MS, SLOW_MS, finding},
    },
};
use protocol::{
    ids::{Index, NodeName},
    request::PRIVATE,
    view::{Alone, Concern, MISSING_SECRETS},
};
use std::collections::{BTreeMap, BTreeSet};

/// Time between two looks while nothing is wrong.
const LOOK_MS: u64 = 500;
/// How long before the end of a pause people are told whom it will fence.
const WARNING_MS: u64 = 600_000;

/// The warning that a node will be fenced when a pause ends, if that is soon. `harmless`: how to prevent it.
pub(crate) fn pause_ends(node: &NodeName, left_ms: u64, harmless: &str) -> Option<Finding> {
    (1..=WARNING_MS).contains(&left_ms).then(|| {
        let minutes = WARNING_MS / 60_000;
        let what = format!(
            "{node} will be fenced when the pause of fencing ends, within {minutes} minutes"
        );
        let next =
            format!("to prevent that: {harmless}; for more time, repeat: systole fence disable");
        finding("pause", node, CERTAIN_MS, what, next)
    })
}

/// The concerns of this node, and what it watches to find them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Concerns {
    next_look_ms: u64,
    /// Since when each has lasted, by its words.
    since_ms: BTreeMap<String, u64>,
    alerted: BTreeSet<String>,

    /// The last applied entry at the last look.
    applied: Index,
    next_committed_ms: u64,
}

impl Concerns {
    /// Returns true once when the next look is due.
    pub(crate) fn take_due(&mut self, facts: &Facts) -> bool {
        let ms = facts.ms();
        let is_shown = facts.own.status().published().has_concerns();
        if facts.exiting || ms < self.next_look_ms && !is_shown {
            return false;
        }
        self.next_look_ms = ms + LOOK_MS;
        true
    }

    /// Takes what a look has found, and alerts what has lasted. Returns what is to be published.
    pub(crate) fn update(
        &mut self,
        facts: &Facts,
        found: Vec<Finding>,
        alerts: &mut Alerts,
        out: &mut Outbox,
    ) -> Vec<Concern> {
        let ms = facts.ms();
        self.applied = facts.state.applied;
        let lasts = |what: &String| found.iter().any(|f| f.concern.what == *what);
        self.since_ms.retain(|what, _| lasts(what));
        if facts.has_lease() {
            // Without a quorum, every new attempt to get one would make an old concern seem new.
            self.alerted.retain(lasts);
        }
        let mut shown = Vec::new();
        for Finding {
            concern,
            shown_ms,
            alerted_ms,
        } in found
        {
            let lasted_ms = ms - *self.since_ms.entry(concern.what.clone()).or_insert(ms);
            if lasted_ms >= alerted_ms && self.alerted.insert(concern.what.clone()) {
                if concern.is_hidden {
                    out.log(
                        Severity::Warning,
                        format!("{}: {}", concern.what, concern.next),
                    );
                }
                alerts.concern(facts, &concern, out);
            }
            shown.extend((lasted_ms >= shown_ms).then_some(concern));
        }
        shown
    }

    /// Returns true once when the members are to be told how far they should be.
    pub(crate) fn take_committed_due(&mut self, facts: &Facts) -> bool {
        let is_due = facts.leads.is_some() && facts.ms() >= self.next_committed_ms;
        if is_due {
            self.next_committed_ms = facts.ms() + LASTING_MS;
        }
        is_due
    }

    /// The log stands still although there is a quorum.
    pub(crate) fn lack_of_progress(
        &self,
        facts: &Facts,
        awaited: Option<ProposalId>,
    ) -> Option<Finding> {
        let me = facts.me();
        if !facts.has_lease() || self.applied != facts.state.applied {
            return None;
        }
        let (kind, what) = if facts.leads.is_some() {
            awaited?;
            (
                "commits",
                format!(
                    "Nothing that {me} proposes gets committed: changes, fencing and recovery wait"
                ),
            )
        } else {
            let published = facts.statuses().published(facts.coordinator()?);
            published
                .committed()
                .filter(|index| *index > facts.state.applied)?;
            (
                "behind",
                format!(
                    "{me} does not receive what the cluster has committed: its configuration is out of date"
                ),
            )
        };
        let next =
            "check the speed of the network between the nodes, their disks, and the log of crmd";
        Some(finding(kind, me, LASTING_MS, what, next).perhaps_slow())
    }
}

/// The concerns of this node and of those that it hears.
pub(crate) fn known_concerns(facts: &Facts) -> Vec<Concern> {
    let present = facts
        .state
        .members
        .keys()
        .filter(|node| facts.is_present(node));
    let read = |node: &NodeName| {
        facts
            .statuses()
            .published(node)
            .concerns()
            .unwrap_or_else(|error| {
                let what = format!("{node} reports a problem that cannot be read here ({error})");
                let next = format!("on {node}: systole status");
                vec![finding("unreadable", node, 0, what, next).hidden().concern]
            })
    };
    present.flat_map(read).collect()
}

pub(crate) fn lack_of_quorum(facts: &Facts, alone: Option<Alone>) -> Option<Finding> {
    let me = facts.me();
    if facts.leads_in_vain() {
        let what = "A node was lost while the voters were being changed: nothing can be changed, fenced or recovered".to_owned();
        let next = format!(
            "bring that node back; if it is gone for good, on {me}: systole cluster takeover"
        );
        return Some(finding("quorum", me, LASTING_MS, what, next));
    }

    if facts.has_lease() && alone.is_none() {
        return None;
    }
    let mut missing = facts.quorum().voter_names();
    if missing.is_empty() {
        // It has only just joined, or is still reading its log.
        return None;
    }
    missing.retain(|node| !facts.roster().may_return(node) && !facts.membership.may_answer(node));
    let first = missing.first().unwrap_or(me);
    let names = Vec::from_iter(missing.iter().map(|node| &**node)).join(" and ");
    let confirm = format!(
        "once you have seen that it is off, for each, on {me}: stonith_admin --confirm {first}"
    );
    Some(match alone {
        Some(Alone::Disowned) => {
            let what = format!(
                "The others continue without {me}, which is no longer a member there and starts nothing"
            );
            finding(
                "quorum",
                me,
                CERTAIN_MS,
                what,
                format!("on {me}: systole cluster leave, then join again"),
            )
        }
        Some(Alone::FencesIn(_)) if facts.pauses().pause_deadline().is_some() => {
            let what = format!(
                "{me} has no quorum without {names}, and fencing is out of service: nothing starts"
            );
            finding(
                "fencing",
                first,
                CERTAIN_MS,
                what,
                format!("systole fence enable; or, {confirm}"),
            )
        }
        Some(Alone::FencesIn(_)) => return None,
        Some(Alone::ForPerson) if !missing.is_empty() => {
            let what = format!(
                "{me} has no quorum, and nothing proves that {names} is down: nothing starts"
            );
            finding(
                "fencing",
                first,
                CERTAIN_MS,
                what,
                format!("check the fence devices; {confirm}"),
            )
        }
        _ => finding(
            "quorum",
            me,
            // Until somebody counts as lost, it may be a stall that is ridden out, or a start.
            if missing.is_empty() {
                SLOW_MS.max(facts.membership.failure_timeout_ms() + LASTING_MS)
            } else {
                LASTING_MS
            },
            format!(
                "{me} has no quorum: it starts nothing, and follows no-quorum-policy={}",
                facts.options.no_quorum
            ),
            "bring back the missing nodes or repair the network; if they are gone for good: systole cluster takeover",
        ),
    })
}

/// Without a quorum: the nodes that this half will fence when a pause ends.
pub(crate) fn pending_in_half(facts: &Facts, alone: Option<Alone>) -> Vec<Finding> {
    let is_waiting =
        facts.pauses().pause_deadline().is_some() && matches!(alone, Some(Alone::FencesIn(_)));
    let half = facts.half().filter(|_| is_waiting);
    let ends_ms = facts.pauses().all().map(|(_, _, end_ms)| end_ms).max();
    let left_ms = ends_ms.unwrap_or(0).saturating_sub(facts.ms());
    let rivals = half.into_iter().flat_map(|half| half.rivals);
    let advice = "bring it back, or confirm that it is off";
    rivals
        .filter_map(|node| pause_ends(&node, left_ms, advice))
        .collect()
}

pub(crate) fn troubles_of_host(facts: &Facts, watchdog: &Watchdog) -> Vec<Finding> {
    let (me, mut found) = (facts.me(), Vec::new());
    if facts.storage_trouble.is_some() {
        let what = format!(
            "The disk of {me} does not take the cluster's log: that node can store no change"
        );
        found.push(
            finding(
                "disk",
                me,
                CERTAIN_MS,
                what,
                format!("see the log of crmd on {me}; make room or repair the disk"),
            )
            .perhaps_slow(),
        );
    }
    if facts.state.quarantined.is_some() {
        let what = format!(
            "The configuration of {me} differs from that of the others: it decides nothing until it has theirs"
        );
        found.push(
            finding(
                protocol::view::QUARANTINE,
                me,
                CERTAIN_MS,
                what,
                format!("see the log of crmd on {me}; if every member says this: systole config restore BACKUP"),
            )
            .perhaps_slow(),
        );
    }
    if watchdog.is_refused() {
        let what = format!(
            "{me} cannot use the watchdog that is configured there: only a device can fence it"
        );
        let next = format!(
            "the log of crmd on {me} says why; correct [watchdog] in systole.toml, then: systole cluster restart"
        );
        found.push(finding("watchdog", me, CERTAIN_MS, what, next).hidden());
    }
    let secrets = facts
        .own
        .status()
        .attributes
        .get(&format!("{PRIVATE}{MISSING_SECRETS}"));
    if let Some(secrets) = secrets.filter(|_| !facts.is_witness(me)) {
        let what =
            format!("A secret is missing on {me} ({secrets}): what needs it cannot work there");
        let next =
            "on a node that has it: cibsecret sync, or copy the file; if none has, set it again";
        found.push(finding("secret", me, CERTAIN_MS, what, next).hidden());
    }
    found
}
