//! What the other parts of the coordinator ask about the decisions.

use super::Planner;
use crate::{
    lead::cycle::unfinished::{self, Source, Unfinished},
    transition::{Gate, Transition, migration_ends},
};
use protocol::ids::NodeName;
use scheduler::{Family, Relations, Stage, Stuck, Ties, Work, graph::Action};
use std::collections::{BTreeMap, BTreeSet};

impl Planner {
    /// The transition of the last decision.
    pub(in crate::lead) fn current(&self) -> Option<&Transition> {
        self.transitions.last()
    }

    /// The transition with this id, if it has not ended.
    pub(in crate::lead) fn transition(&self, id: u64) -> Option<&Transition> {
        self.transitions.iter().find(|t| t.id == id)
    }

    /// All transitions that have not ended, and the current one.
    pub(in crate::lead) fn transitions(&self) -> &[Transition] {
        &self.transitions
    }

    /// Those that are not aborted.
    pub(in crate::lead) fn valid(&self) -> impl Iterator<Item = &Transition> {
        self.transitions.iter().filter(|t| !t.is_aborted())
    }

    /// The relations of the last decision.
    pub(super) fn relations(&self) -> Option<&Relations> {
        self.current()?.relations()
    }

    /// Returns `None` for all resources that the last decision did not know.
    pub(super) fn family_of(&self, resource: &str) -> Option<Family> {
        self.relations()?.family_of(resource)
    }

    /// Whether two names are those of one resource, or of two in one family.
    pub(in crate::lead) fn are_kin(&self, one: &str, other: &str) -> bool {
        let family = self.family_of(one);
        one == other || family.is_some() && family == self.family_of(other)
    }

    /// The constraints under which this work has begun.
    pub(in crate::lead) fn ties(&self, work: &[Unfinished]) -> Ties {
        self.waits.ties(&unfinished::plain(work))
    }

    /// Whether some work has begun under a constraint that may have been deleted since.
    pub(in crate::lead) fn has_former_ties(&self) -> bool {
        self.waits.has_former_ties()
    }

    /// What earlier transitions still have to do.
    fn earlier_actions(&self) -> impl Iterator<Item = &Action> {
        let earlier = self.transitions.iter().rev().skip(1);
        earlier.flat_map(|t| t.remaining(&|_| true))
    }

    /// Whether something has changed since the last decision, or a decision is being made.
    pub(in crate::lead) fn is_to_decide(&self) -> bool {
        self.dirty.is_some() || self.run.is_some()
    }

    /// Whether the last decision was made amid unfinished work, so that another one will follow.
    pub(in crate::lead) fn is_provisional(&self) -> bool {
        !self.unfinished.is_empty()
    }

    /// Whether the last decision is up to date and carried out, but for what it withholds.
    pub(in crate::lead) fn is_carried_out(&self) -> bool {
        !self.is_to_decide()
            && self.review_ms.is_none()
            && self.current().is_some()
            && self.valid().all(|t| t.is_over(&|_| true))
    }

    /// Whether nothing is left to decide or to do.
    pub(in crate::lead) fn rests(&self) -> bool {
        self.is_carried_out() && !self.is_provisional()
    }

    /// Whether a transition still has something to promote.
    pub(in crate::lead) fn promotes(&self) -> bool {
        self.promotions().next().is_some()
    }

    /// The resources that are being promoted, or that the last decision is to promote, each with its node.
    pub(in crate::lead) fn promotions(&self) -> impl Iterator<Item = (&str, &str)> {
        let earlier = self.earlier_actions().filter(|a| a.operation == "promote");
        let current = self.current().into_iter().flat_map(Transition::promotions);
        let all = current.chain(earlier);
        all.filter_map(|a| Some((&*a.resource.as_ref()?.id, a.node.as_deref()?)))
    }

    /// The resources with an action that has not succeeded, and those that the last decision could not plan for. The names have no
    /// instance numbers.
    pub(in crate::lead) fn unfinished_resources(&self) -> BTreeSet<&str> {
        let current = self.current().map(Transition::unfinished_resources);
        let mut names = current.unwrap_or_default();
        names.extend(self.unfinished.iter().filter_map(|it| it.work.name()));
        let relations = self.relations().filter(|_| !self.awaited.is_empty());
        let all = relations.into_iter().flat_map(Relations::resources);
        names.extend(all.filter_map(|(name, of)| self.awaited.contains(&Some(of)).then_some(name)));
        names
    }

    /// Whether a decision has been made, and every action on a node has succeeded.
    pub(in crate::lead) fn has_finished_on(&self, node: &str) -> bool {
        let is_there =
            |a: &Action| a.node.as_deref() == Some(node) || migration_ends(a).contains(&node);
        self.current()
            .is_some_and(|t| !t.unfinished_nodes().contains(node))
            && !self.earlier_actions().any(is_there)
    }

    /// What the transitions still have to do, beginning with the actions in progress.
    pub(in crate::lead) fn work(&self, gate: Gate<'_>) -> Vec<Unfinished> {
        let (mut running, mut planned) = (Vec::new(), Vec::new());
        for t in &self.transitions {
            let aborted = t.remaining_despite_abort(gate).into_iter();
            let aborted = BTreeSet::from_iter(aborted.map(|it| it.id));
            for action in t.remaining(gate) {
                let (list, stage) = match t.is_waiting(action.id) {
                    true => (&mut planned, Stage::Planned),
                    false => (&mut running, Stage::Begun),
                };
                let source = match aborted.contains(&action.id) {
                    true => Source::Aborted,
                    false => Source::Continued,
                };
                list.extend(Work::of(action, stage).map(|work| source.has(work)));
            }
        }
        running.append(&mut planned);
        running
    }

    /// The notifications that wait only for the limits and the gate.
    pub(in crate::lead) fn open_notifications(&self) -> impl Iterator<Item = &Action> {
        let open = self
            .transitions
            .iter()
            .flat_map(Transition::open_and_urgent);
        open.filter(|action| action.operation == "notify")
    }

    /// The withheld actions of the current transition, each with the piece of this work that it waits for.
    pub(in crate::lead) fn withheld<'w>(
        &self,
        work: &'w [Unfinished],
    ) -> Vec<(&Action, &'w Unfinished)> {
        let Some(t) = self.current() else {
            return Vec::new();
        };
        let held = self.held_up(t, work).into_iter();
        let held = held.filter(|(id, _)| t.is_withheld(*id));
        held.filter_map(|(id, cause)| t.action(id).zip(work.get(cause)))
            .collect()
    }

    /// Whether a resource had an operation in progress at the last decision whose result no transition expects.
    pub(in crate::lead) fn awaits(&self, resource: &str) -> bool {
        let mut work = self.unfinished.iter();
        work.any(|it| it.source == Source::Foreign && it.work.resource.as_deref() == Some(resource))
    }

    /// When an action is overdue, or completed ones get a second look.
    pub(in crate::lead) fn deadline(&self, now_ms: u64) -> Option<u64> {
        let actions = self.transitions.iter().filter_map(Transition::deadline);
        let review = self.review_ms.filter(|at_ms| *at_ms > now_ms);
        actions
            .chain(review)
            .chain(self.overtaking.deadline())
            .min()
    }

    pub(in crate::lead) fn recheck_at_s(&self) -> Option<i64> {
        self.recheck_at_s
    }

    /// The resource for whose failure the last decision fences a node.
    pub(in crate::lead) fn failed_on(&self, node: &NodeName) -> Option<&str> {
        self.failed_resources.get(&**node).map(String::as_str)
    }

    pub(in crate::lead) fn fence_reasons(&self) -> &BTreeMap<String, String> {
        &self.fence_reasons
    }

    pub(in crate::lead) fn stuck(&self) -> &BTreeSet<Stuck> {
        &self.stuck
    }

    /// Whether the last decision is still valid and leaves this resource on this node alone (maintenance, unmanaged).
    pub(in crate::lead) fn is_left_alone(&self, node: &NodeName, resource: &str) -> bool {
        let place = (node.to_string(), resource.to_owned());
        self.dirty.is_none() && self.left_alone.contains(&place)
    }
}
