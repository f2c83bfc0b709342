//! Finds the held copies that run, but have not received the primary's data yet (safety.md, 36).
//!
//! Most agents give such a copy no promotion score. That of Redis does, so its hold lasts until its node reports that it follows.

use super::role;
use crate::{
    copies::{self, Report},
    history,
    ids::NodeName,
    member::{Facts, view_change::holds::Kind},
};
use std::collections::BTreeMap;

/// A node that has not reported on a running copy by then cannot read its state. The copy then counts like that of any other agent.
const REPORT_MS: u64 = 30_000;

/// The held copies of such agents, by the id of the promotable resource and the node.
#[derive(Clone, Debug, Default)]
pub(crate) struct FirstSyncs(BTreeMap<(String, NodeName), Phase>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Unreported { since_ms: u64 },
    UnderWay,
    Done,
}

impl Phase {
    fn after(before: Option<Self>, now_ms: u64, report: Option<&Report>) -> Self {
        match (report, before) {
            (Some(report), _) if report.state.is_current() => Self::Done,
            // A server that is loading the data may not answer.
            (Some(_), _) | (None, Some(Self::UnderWay)) => Self::UnderWay,
            (None, Some(Self::Unreported { since_ms })) if since_ms + REPORT_MS <= now_ms => {
                Self::Done
            }
            (None, known) => known.unwrap_or(Self::Unreported { since_ms: now_ms }),
        }
    }
}

impl FirstSyncs {
    pub(super) fn update(&mut self, facts: &Facts) {
        let before = std::mem::take(&mut self.0);
        for resource in &facts.holds.promotables {
            let Some(primitive) = &resource.redis else {
                continue;
            };
            let name = copies::attribute(primitive);
            for node in facts.holds.named(&resource.id, Kind::Outdates) {
                let status = facts.status_of(&node);
                let value = status.and_then(|status| status.attributes.get(&name));
                let report = value.and_then(|value| Some(Report::read(&name, value)?.1));
                let history = status.and_then(|status| status.resources.get(primitive));
                let runs = role(facts, resource, &node).is_some()
                    && !history.is_some_and(history::is_pending);
                let place = (resource.id.clone(), node);
                let known = before.get(&place).copied().filter(|_| runs);
                self.0
                    .insert(place, Phase::after(known, facts.ms(), report.as_ref()));
            }
        }
    }

    pub(super) fn is_awaited(&self, resource: &str, node: &NodeName) -> bool {
        let mut all = self.0.iter();
        all.any(|((id, at), phase)| id == resource && at == node && *phase != Phase::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::copies::State;

    /// Whether the wait is over after these reports, which come 20 s apart.
    fn is_done(states: &[Option<State>]) -> bool {
        let steps = (0..).step_by(20_000).zip(states);
        let last = steps.fold(None, |before, (ms, state)| {
            Some(Phase::after(before, ms, state.map(Report::of).as_ref()))
        });
        last == Some(Phase::Done)
    }

    #[test]
    fn a_copy_is_awaited_until_it_follows_unless_its_node_never_reports() {
        assert!(!is_done(&[None, None]));
        assert!(is_done(&[None, None, None]));
        assert!(!is_done(&[None, Some(State::Copying), None, None, None]));
        assert!(is_done(&[Some(State::Copying), Some(State::Asynchronous)]));
    }
}
