//! The one queue from which the actions of all transitions get their slots.

use super::Planner;
use crate::{
    command::Progress,
    transition::{Gate, Rank, Transition},
};
use scheduler::graph::Action;
use std::cmp::Reverse;

/// The action that begins next.
#[derive(Clone, Copy, Debug)]
pub(in crate::lead) struct Turn {
    transition: u64,
    rank: Rank,
}

impl Planner {
    /// Finds the action that begins next. Of equals, that of the newest transition does: it answers the latest news.
    pub(in crate::lead) fn next_turn(&self, now_ms: u64, gate: Gate<'_>) -> Option<Turn> {
        let busy = Vec::from_iter(self.transitions.iter().flat_map(Transition::under_way));
        // The decision that is due may have the second half of a migration, for which the first has just freed a slot.
        let keeps_slots = self.has_lone_migration
            && (self.run.is_some() || self.reason_to_decide(now_ms, gate).is_some());
        let gate = |it: &Action| !(keeps_slots && it.operation == "migrate_to") && gate(it);
        let firsts = self.transitions.iter().filter_map(|t| {
            let rank = t.next(&busy, &self.foreign_load, &gate)?;
            let transition = t.id;
            Some(Turn { transition, rank })
        });
        firsts.min_by_key(|turn| (turn.rank.among_transitions(), Reverse(turn.transition)))
    }

    /// Begins an action. Returns it with the id of its transition, unless it only orders others.
    pub(in crate::lead) fn take_turn(&mut self, now_ms: u64, turn: Turn) -> Option<(u64, Action)> {
        let action = self.transition_mut(turn.transition)?.take(turn.rank)?;
        self.watch_for_overtaking(now_ms, turn.transition, action.id);
        Some((turn.transition, action))
    }

    /// The actions of aborted plans that the gate stops, each after the id of its transition.
    pub(in crate::lead) fn stranded(&self, gate: Gate<'_>) -> Vec<(u64, u32)> {
        let all = self.transitions.iter().flat_map(|t| {
            let stranded = t.open_despite_abort().filter(|it| !gate(it));
            stranded.map(|action| (t.id, action.id))
        });
        all.collect()
    }

    /// Gives up what the next transition must not meet: see [`Transition::hand_over`].
    pub(in crate::lead) fn hand_over(&mut self, stranded: &[(u64, u32)]) {
        for t in &mut self.transitions {
            let id = t.id;
            t.hand_over(&|action| !stranded.contains(&(id, action.id)));
        }
    }

    /// Returns the outcomes of the transitions that have just ended, and drops the earlier ones among them.
    pub(in crate::lead) fn outcomes(&mut self, stranded: &[(u64, u32)]) -> Vec<Progress> {
        let outcomes = self.transitions.iter_mut().filter_map(|t| {
            let id = t.id;
            t.outcome(&|action| !stranded.contains(&(id, action.id)))
        });
        let outcomes = outcomes.collect();
        let current = self.last_transition;
        self.transitions
            .retain(|t| t.id == current || !t.is_over(&|_| true));
        outcomes
    }
}
