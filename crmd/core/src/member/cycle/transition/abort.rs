//! Gives up a transition, or the plans of some of its families. What is in progress is completed, and so are its notifications.

use super::{Gate, NEVER_LEFT_OUT, State, Transition, is_fencing, is_passed_at_once};
use cib::fencing::Action as Fence;
use scheduler::{Family, News, Relations, graph::Action};
use std::collections::BTreeSet;

impl Transition {
    /// Aborts all its plans.
    pub(crate) fn abort(&mut self) {
        if !std::mem::replace(&mut self.is_aborted, true) {
            self.close_aborted();
        }
    }

    /// Aborts the plans that news concerns.
    pub(crate) fn abort_concerned(&mut self, news: &News) {
        let relations = self.relations.as_ref().filter(|_| !self.is_aborted);
        match relations.and_then(|it| it.concerned_by(news)) {
            Some(families) => self.abort_families(families),
            None => self.abort(),
        }
    }

    /// Aborts the plans that would still do something which a later decision does not want. Returns whether there were any.
    pub(crate) fn abort_unwanted(&mut self, later: &Relations) -> bool {
        let Some(relations) = self.relations.as_ref().filter(|_| !self.is_aborted) else {
            return false;
        };
        let planned = self.actions();
        let planned = planned.filter(|it| self.is_planned(it.id));
        let unwanted = planned.filter(|it| !later.still_wants(it, relations));
        let families =
            BTreeSet::from_iter(unwanted.filter_map(|it| relations.family_of_action(it.id)));
        let has_any = !families.is_empty();
        self.abort_families(families);
        has_any
    }

    /// Aborts the plans that have a start or a promotion which waits for this action, directly or through other actions.
    pub(crate) fn abort_changes_behind(&mut self, id: u32) {
        let Some(relations) = &self.relations else {
            return;
        };
        let (mut open, mut seen, mut families) = (vec![id], BTreeSet::new(), BTreeSet::new());
        while let Some(id) = open.pop() {
            for next in self.followers(id).filter(|it| seen.insert(it.id)) {
                open.push(next.id);
                if ["start", "promote"].contains(&&*next.operation) && self.is_planned(next.id) {
                    families.extend(relations.family_of_action(next.id));
                }
            }
        }
        self.abort_families(families);
    }

    /// Aborts the plans of some families, and of those that wait for an action which now never succeeds.
    fn abort_families(&mut self, mut families: BTreeSet<Family>) {
        let Some(relations) = self.relations.clone().filter(|_| !families.is_empty()) else {
            return;
        };
        let actions_of = |family: Family| relations.actions_of(family).iter().copied();
        let mut found = Vec::from_iter(families.iter().copied().flat_map(actions_of));
        while let Some(id) = found.pop() {
            let Some(step) = self.steps.get_mut(&id) else {
                continue;
            };
            let is_new = !std::mem::replace(&mut step.is_aborted, true);
            // An action may fail after its plan was aborted.
            if step.state == State::Failed || is_new && step.state == State::Waiting {
                found.extend(
                    self.followers(id)
                        .map(|it| it.id)
                        .filter(|it| !self.has_aborted(*it)),
                );
            }
            let family = relations.family_of_action(id);
            let family = family.filter(|it| families.insert(*it));
            found.extend(family.into_iter().flat_map(actions_of));
        }
        self.close_aborted();
    }

    fn close_aborted(&mut self) {
        let mut open = std::mem::take(&mut self.open);
        for ranks in open.values_mut() {
            ranks.retain(|rank| self.is_wanted(rank.id, rank.priority.0));
        }
        self.open = open;
    }

    /// Whether all its plans are aborted.
    pub(crate) fn is_aborted(&self) -> bool {
        self.is_aborted
    }

    /// Whether the plan with this action is aborted.
    pub(super) fn has_aborted(&self, id: u32) -> bool {
        self.is_aborted || self.steps.get(&id).is_some_and(|step| step.is_aborted)
    }

    /// Whether an action of a valid plan has yet to begin.
    pub(crate) fn is_planned(&self, id: u32) -> bool {
        self.is_waiting(id) && !self.has_aborted(id)
    }

    pub(super) fn is_wanted(&self, id: u32, priority: i32) -> bool {
        priority >= NEVER_LEFT_OUT || !self.has_aborted(id)
    }

    /// The actions of aborted plans that wait only for the limits and the gate.
    pub(crate) fn open_despite_abort(&self) -> impl Iterator<Item = &Action> {
        let open = self.open_and_urgent();
        open.filter(|it| self.has_aborted(it.id) && !is_passed_at_once(it))
    }

    /// What its aborted plans still do. Unlike [`Self::remaining`], this does not look at the thousands of actions that may be valid.
    pub(crate) fn remaining_despite_abort(&self, gate: Gate<'_>) -> Vec<&Action> {
        let open = self.open_and_urgent().filter(|it| self.may_come(it, gate));
        let first = self.under_way().chain(open).collect();
        let mut remaining = self.reached_from(first, &|id| self.has_aborted(id));
        remaining.retain(|it| self.has_aborted(it.id));
        remaining
    }

    /// Gives up what the next transition must not meet: an aborted plan's notifications for nodes that are missing, and a fencing
    /// that nothing here waits for. That fencing goes on, and the next transition waits for it instead.
    pub(crate) fn hand_over(&mut self, gate: Gate<'_>) {
        let stranded = self.open_despite_abort().filter(|it| !gate(it));
        let stranded = BTreeSet::from_iter(stranded.map(|it| it.id));
        for ranks in self.open.values_mut().filter(|_| !stranded.is_empty()) {
            ranks.retain(|rank| !stranded.contains(&rank.id));
        }
        let fences = |a: &&Action| is_fencing(a) && Fence::of(a.fencing()).fences();
        if self.is_aborted && self.remaining(gate).iter().all(fences) {
            self.under_way.clear();
        }
    }
}
