//! Tells the members what each resource waits for, so that the tools can name it.
//!
//! A later coordinator reads there which resources were related, in case their constraint has been deleted since.

use super::{gate::Obstacle, unfinished::Source, unfinished::Unfinished};
use crate::{
    attributes::Attribute,
    lead::Lead,
    member::Facts,
    recovery_without_fencing::without_instance,
    transition::Transition,
    view::{Awaited, Wait},
};
use scheduler::graph::{Action, ActionKind};
use std::collections::{BTreeMap, BTreeSet};

/// The time between two reports, and before the first. Most work is over sooner, and is never reported.
const EVERY_MS: u64 = 1_000;

impl Lead<'_> {
    /// Publishes the waits while the cluster is busy.
    pub(in crate::lead) fn tell_waits(&mut self) {
        let ms = self.local.facts.ms();
        let waits = if self.c.planner.rests() {
            self.c.waits_due_ms = None;
            Vec::new()
        } else if *self.c.waits_due_ms.get_or_insert(ms + EVERY_MS) <= ms
            && self.c.planner.valid().next().is_some()
        {
            self.c.waits_due_ms = Some(ms + EVERY_MS);
            self.waits()
        } else {
            return;
        };
        self.local.publish(Attribute::Waits(waits));
    }

    fn waits(&self) -> Vec<Wait> {
        let work = self.unfinished(self.foreign_operations().0);
        let withheld = self.c.planner.withheld(&work).into_iter();
        // The scheduler plans for resources that are being changed, too.
        let is_new = |action: &Action| !work.iter().any(|work| is_about(work, action));
        let withheld = withheld.filter(|(action, _)| is_new(action));
        let withheld = withheld.map(|(action, work)| (action, work.awaited()));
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
            let work = Unfinished::of(action, Source::Continued);
            let work = work.or_else(|| action.node.as_deref().map(Unfinished::fencing));
            Some((action, work?.awaited()))
        });
        let open = t.open_actions().map(|it| (it, self.awaited_by(it)));
        let (mut queued, mut seen) = (Vec::new(), BTreeSet::new());
        for (first, awaited) in running.chain(open) {
            let mut found = vec![first];
            while let Some(action) = found.pop() {
                if seen.insert(action.id) {
                    found.extend(t.followers(action.id));
                    let is_waiting = t.is_waiting(action.id) && !follows_itself(first, action);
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
fn is_about(work: &Unfinished, action: &Action) -> bool {
    let is_copy = action.attributes.contains_key("CRM_meta_clone");
    work.resource.as_ref() == action.resource.as_ref().map(|it| &it.id)
        && !["monitor", "notify"].contains(&&*work.operation)
        && (!is_copy || action.node.as_ref() == Some(&work.node))
}

impl Facts {
    /// The resources that have waited for an operation under earlier coordinators, together with the resource of that operation.
    pub(in crate::lead) fn reported_relatives(&self) -> Vec<BTreeSet<String>> {
        let members = self.state.members.keys();
        let waits = members.flat_map(|node| self.statuses().published(node).waits());
        let related = waits.filter_map(|mut wait| {
            let Awaited::Operation { resource, .. } = wait.awaited else {
                return None;
            };
            wait.resources.insert(resource);
            Some(wait.resources)
        });
        related.collect()
    }
}
