//! Tells the members what each resource waits for, so that the tools can name it.
//!
//! They also learn under which constraints that work has begun, which a later coordinator needs if those have been deleted since.

use super::{
    gate::Obstacle,
    unfinished::{Unfinished, awaited},
};
use crate::{attributes::Attribute, lead::Lead, transition::Transition};
use protocol::{
    action::without_instance,
    view::{Awaited, Wait},
};
use scheduler::{
    Stage, Ties, Work,
    graph::{Action, ActionKind},
};
use std::collections::{BTreeMap, BTreeSet};

/// The time between two reports, and before the first. Most work is over sooner, and is never reported.
const EVERY_MS: u64 = 1_000;

impl Lead<'_> {
    /// Publishes the waits while the cluster is busy.
    pub(in crate::lead) fn tell_waits(&mut self) {
        let ms = self.local.facts.ms();
        let (waits, ties) = if self.c.planner.rests() {
            self.c.waits_due_ms = None;
            (Vec::new(), Ties::default())
        } else if *self.c.waits_due_ms.get_or_insert(ms + EVERY_MS) <= ms
            && self.c.planner.valid().next().is_some()
        {
            self.c.waits_due_ms = Some(ms + EVERY_MS);
            let work = self.unfinished(self.foreign_operations().0);
            (self.waits(&work), self.c.planner.ties(&work))
        } else {
            return;
        };
        self.local.publish(Attribute::Waits(waits));
        self.local.publish(Attribute::Ties(ties));
    }

    fn waits(&self, work: &[Unfinished]) -> Vec<Wait> {
        let withheld = self.c.planner.withheld(work).into_iter();
        // The scheduler plans for resources that are being changed, too.
        let is_new = |action: &Action| !work.iter().any(|it| is_about(&it.work, action));
        let withheld = withheld.filter(|(action, _)| is_new(action));
        let withheld = withheld.map(|(action, it)| (action, awaited(&it.work)));
        let queued = self.c.planner.valid().flat_map(|t| self.queued(t));
        let mut named = BTreeSet::new();
        let mut waits: BTreeMap<Awaited, BTreeSet<String>> = BTreeMap::new();
        for (action, awaited) in queued.chain(withheld).filter(|(it, _)| changes_state(it)) {
            let resource = action.resource.iter().map(|it| without_instance(&it.id));
            for name in resource.filter(|name| named.insert(*name)) {
                let resources = waits.entry(awaited.clone()).or_default();
                resources.insert(name.to_owned());
            }
        }
        let waits = waits.into_iter();
        waits
            .map(|(awaited, resources)| Wait { awaited, resources })
            .collect()
    }

    /// The actions of a valid transition that have yet to begin, each with the first thing before it that has not ended.
    fn queued<'t>(&self, t: &'t Transition) -> Vec<(&'t Action, Awaited)> {
        let running = t.under_way().filter_map(|action| {
            let work = Work::of(action, Stage::Begun);
            let work = work.or_else(|| action.node.as_deref().map(Work::fencing));
            Some((action, awaited(&work?)))
        });
        let open = t.open_actions().map(|it| (it, self.awaited_by(it)));
        let (mut queued, mut seen) = (Vec::new(), BTreeSet::new());
        for (first, awaited) in running.chain(open) {
            let mut found = vec![first];
            while let Some(action) = found.pop() {
                if seen.insert(action.id) {
                    found.extend(t.followers(action.id));
                    let is_waiting = t.is_planned(action.id) && !follows_itself(first, action);
                    queued.extend(is_waiting.then(|| (action, awaited.clone())));
                }
            }
        }
        queued
    }

    /// What an action waits for that the graph allows.
    fn awaited_by(&self, action: &Action) -> Awaited {
        let silent = || {
            let open = self.c.queries.unanswered(&self.local.facts);
            open.first().map(ToString::to_string).unwrap_or_default()
        };
        match self.obstacle(action) {
            Some(Obstacle::Fencing(node)) => Awaited::Fencing { node: node.into() },
            Some(Obstacle::Node(node)) => Awaited::Node { node: node.into() },
            Some(Obstacle::Answers) => Awaited::Node { node: silent() },
            Some(Obstacle::CleanUp) => Awaited::CleanUp,
            None => Awaited::Limit {
                node: action.node.clone().unwrap_or_default(),
            },
        }
    }
}

fn changes_state(action: &Action) -> bool {
    action.kind == ActionKind::Resource
        && !["monitor", "notify", "cancel", "delete"].contains(&&*action.operation)
}

/// Whether an action is the next step of a resource that the status shows as starting or stopping.
fn follows_itself(first: &Action, then: &Action) -> bool {
    let is_copy = then.attributes.contains_key("CRM_meta_clone");
    first.id != then.id
        && first.resource == then.resource
        && changes_state(first)
        && (!is_copy || first.node == then.node)
}

/// Whether an action is for the very instance that has unfinished work which the status shows.
fn is_about(work: &Work, action: &Action) -> bool {
    let is_copy = action.attributes.contains_key("CRM_meta_clone");
    work.resource.as_ref() == action.resource.as_ref().map(|it| &it.id)
        && !["monitor", "notify"].contains(&&*work.operation)
        && (!is_copy || action.node.as_ref() == Some(&work.node))
}
