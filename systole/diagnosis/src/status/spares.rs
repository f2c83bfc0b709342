//! The problems and notes that follow from the nodes' trials.

use super::{FailedStart, Problem, problem};
use crate::trials::{Trials, Verdict, Weight};

/// A start that has really failed has a problem of its own.
pub(super) fn problems(verdicts: &[Verdict], starts: &[FailedStart]) -> Vec<Problem> {
    let has_failed = |it: &Verdict| {
        let mut all = starts.iter();
        all.any(|start| start.is_among(Some(&it.resource), Some(&it.node)))
    };
    let heavy = verdicts.iter().filter(|it| it.weight != Weight::Note);
    told(heavy.filter(|it| !has_failed(it)))
}

pub(super) fn notes(verdicts: &[Verdict], trials: &Trials) -> Vec<Problem> {
    let mut notes = told(verdicts.iter().filter(|it| it.weight == Weight::Note));
    notes.extend(trials.failures().map(|(node, reason)| {
        problem(
            format!("It is not known whether {node} could take resources over, because its trial has failed: {reason}."),
            "check the load and the disks of that node; the trial is repeated by itself",
        )
    }));
    notes
}

/// The members of a group may have the same obstacle.
fn told<'v>(verdicts: impl Iterator<Item = &'v Verdict>) -> Vec<Problem> {
    let mut all = Vec::new();
    for new in verdicts.map(|it| problem(&it.what, &it.next)) {
        if !all.contains(&new) {
            all.push(new);
        }
    }
    all
}
