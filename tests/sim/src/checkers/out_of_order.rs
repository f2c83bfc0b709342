//! Checks that the agents of related resources are called as their orderings and colocations say, and that the instances of a clone
//! are notified before and after a promotion or a demotion, and after the loss of their primary.
//!
//! The cluster cannot know at once that a resource has crashed, so such a one counts as running until an agent has found it gone. A
//! notification may be lost only with the daemon that was to receive it.

use super::{ActualEvent, Checker};
use crate::actual_events::{Call, Place, Relation, Role};
use std::collections::{BTreeMap, BTreeSet};

/// The notification after the demotion that the fencing of a primary implies. An instance that stops first does not need it.
const LOSS: &str = "implied post-demote";

/// An instance: its resource and its place.
type Instance = (String, Place);

#[derive(Clone, Debug, Default)]
pub(super) struct OutOfOrder {
    relations: Vec<Relation>,
    /// Deleted relations, each with the operations that began under it and have not ended.
    lapsing: Vec<(Relation, BTreeSet<Instance>)>,
    /// As the last agent has left them.
    roles: BTreeMap<Instance, Role>,
    /// The operations in progress that change a role.
    changes: BTreeMap<Instance, String>,
    /// The resources that have crashed or lost their machine since they were last started.
    vanished: BTreeSet<String>,
    crashed: BTreeSet<Instance>,
    /// The primitives that are active, also by a migration.
    active: BTreeSet<Instance>,
    /// The instances that have been told of a promotion since their last one.
    warned: BTreeSet<Instance>,
    /// The notifications that instances have yet to get.
    owed: BTreeSet<(Instance, String)>,
    /// The machines whose daemons have failed, until they are heard of again.
    failed: BTreeSet<String>,
    /// The databases whose agent needs no notifications on a node where its copy is about to be stopped.
    skip_leaving_copies: BTreeSet<&'static str>,
}

impl Checker for OutOfOrder {
    fn name(&self) -> &'static str {
        "out-of-order"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::Related(relation) => self.relations.push(*relation),
            ActualEvent::FailsOverWhileReplicaStops(clone) => {
                self.skip_leaving_copies.extend([clone])
            }
            ActualEvent::NoLongerRelated(relation) if self.relations.contains(relation) => {
                self.relations.retain(|known| known != relation);
                self.lapsing
                    .push((*relation, self.changes.keys().cloned().collect()));
            }
            ActualEvent::Called(call) => return self.called(call),
            ActualEvent::Returned {
                call,
                role,
                has_succeeded,
            } => self.returned(call, *role, *has_succeeded),
            ActualEvent::Crashed { place, resource } => {
                self.vanish(&(resource.clone(), place.clone()))
            }
            ActualEvent::Active {
                place, resource, ..
            } => {
                let instance = (resource.clone(), place.clone());
                let is_started = self.changes.contains_key(&instance);
                self.active.insert(instance);
                // A colocation orders only the start after the rival's stop, as in Pacemaker. A migration may arrive earlier.
                if is_started {
                    return self.check_apart(resource, place);
                }
            }
            ActualEvent::Inactive {
                place, resource, ..
            } => {
                self.active.remove(&(resource.clone(), place.clone()));
            }
            ActualEvent::Down(place) => self.down(place),
            ActualEvent::Fails(node) => {
                self.failed.insert(node.to_string());
                self.owed.retain(|((_, place), _)| place.0 != *node);
            }
            ActualEvent::OrderTaken { by, .. } => self.failed.retain(|node| **node != *by.0),
            ActualEvent::Converged => return self.check_nothing_owed(None, "in the end"),
            _ => {}
        }
        Ok(())
    }
}

impl OutOfOrder {
    fn called(&mut self, call: &Call) -> Result<(), String> {
        let instance = (call.resource.clone(), call.place.clone());
        self.owed
            .remove(&(instance.clone(), call.operation.clone()));
        if ["post-demote", "stop"].contains(&&*call.operation) {
            self.owed.remove(&(instance.clone(), LOSS.to_owned()));
        }
        let lapsing = self.lapsing.iter();
        let overlaps = lapsing
            .filter_map(|(relation, old)| self.overlap(relation, call, |it| old.contains(it)));
        let broken = self.relations.iter().filter_map(|it| {
            self.overlap(it, call, |_| true)
                .or_else(|| self.wrong_role(it, call))
        });
        if let Some(why) = broken.chain(overlaps).next() {
            let Call {
                place,
                resource,
                operation,
            } = call;
            return Err(format!(
                "{operation} of {resource} on {} begins although {why}",
                place.0
            ));
        }
        let is_notified = |it: &Relation| matches!(it, Relation::WithPrimary { clone, .. } if *clone == call.resource);
        match &*call.operation {
            "pre-promote" => self.warned.extend([instance]),
            "promote"
                if !self.warned.remove(&instance) && self.relations.iter().any(is_notified) =>
            {
                return Err(format!(
                    "{} is promoted on {} without a notification",
                    call.resource, call.place.0
                ));
            }
            "start" | "stop" | "promote" | "demote" => {
                self.changes.insert(instance, call.operation.clone());
            }
            _ => {}
        }
        let followed = self.relations.iter().find_map(|it| match it {
            Relation::WithPrimary { clone, then } if *then == call.resource => Some(*clone),
            _ => None,
        });
        match followed.is_some() && call.operation == "start" {
            true => self.check_nothing_owed(followed, &format!("when {} starts", call.resource)),
            false => Ok(()),
        }
    }

    /// The resource that a call must wait for, the role that it needs, and whether only the instance on the same node counts.
    fn awaited(relation: &Relation, call: &Call) -> Option<(&'static str, Role, bool)> {
        let is = |resource: &str, operation: &str| {
            call.resource == resource && call.operation == operation
        };
        match *relation {
            Relation::After {
                first,
                then,
                is_local,
            } if is(then, "start") => Some((first, Role::Started, is_local)),
            Relation::After {
                first,
                then,
                is_local,
            } if is(first, "stop") => Some((then, Role::Stopped, is_local)),
            Relation::WithPrimary { clone, then } if is(then, "start") => {
                Some((clone, Role::Promoted, true))
            }
            Relation::WithPrimary { clone, then } if is(clone, "demote") => {
                Some((then, Role::Stopped, true))
            }
            _ => None,
        }
    }

    /// Describes an operation in progress that a call should have waited for.
    fn overlap(
        &self,
        relation: &Relation,
        call: &Call,
        counts: impl Fn(&Instance) -> bool,
    ) -> Option<String> {
        let (other, _, is_local) = Self::awaited(relation, call)?;
        let mut changes = self.changes.iter().filter(|(it, _)| counts(it));
        let ((_, place), operation) = changes.find(|((resource, place), _)| {
            resource == other && (!is_local || *place == call.place)
        })?;
        Some(format!(
            "{operation} of {other} on {} has not ended",
            place.0
        ))
    }

    /// Describes a resource that is not in the role which a call needs.
    fn wrong_role(&self, relation: &Relation, call: &Call) -> Option<String> {
        let (other, needed, is_local) = Self::awaited(relation, call)?;
        let roles = self.roles.iter();
        let roles = roles.filter(|((resource, place), _)| {
            resource == other && (!is_local || *place == call.place)
        });
        let role = roles.map(|(_, role)| *role).max().unwrap_or(Role::Stopped);
        let is_right = match needed {
            Role::Stopped => role == Role::Stopped,
            _ if is_local => {
                role >= needed
                    || self
                        .crashed
                        .contains(&(other.to_owned(), call.place.clone()))
            }
            _ => role >= needed || self.vanished.contains(other),
        };
        (!is_right).then(|| format!("{other} is {role:?}"))
    }

    fn returned(&mut self, call: &Call, role: Role, has_succeeded: bool) {
        let instance = (call.resource.clone(), call.place.clone());
        self.roles.insert(instance.clone(), role);
        if self.changes.remove(&instance).is_none() {
            return;
        }
        self.lapsing
            .iter_mut()
            .for_each(|(_, old)| old.retain(|it| *it != instance));
        if call.operation == "stop" {
            self.vanished.remove(&call.resource);
            self.crashed.remove(&instance);
            if self.skip_leaving_copies.contains(&*call.resource) {
                self.owed.retain(|(it, _)| *it != instance);
            }
        }
        if has_succeeded && ["promote", "demote"].contains(&&*call.operation) {
            self.owe(&call.resource, &format!("post-{}", call.operation));
        }
    }

    /// Notes that the running instances of a clone have a notification to get.
    fn owe(&mut self, resource: &str, notification: &str) {
        let is_stopping = |it: &Instance| self.changes.get(it).is_some_and(|it| it == "stop");
        let running = self.roles.iter().filter(|(it, role)| {
            it.0 == resource && **role > Role::Stopped && !self.failed.contains(&*it.1.0)
        });
        let running = running.filter(|(it, _)| notification != LOSS || !is_stopping(it));
        let owed = Vec::from_iter(running.map(|(it, _)| (it.clone(), notification.to_owned())));
        self.owed.extend(owed);
    }

    fn vanish(&mut self, instance: &Instance) {
        self.roles.remove(instance);
        self.vanished.insert(instance.0.clone());
        self.crashed.insert(instance.clone());
        self.owed.retain(|(it, _)| it != instance);
    }

    fn down(&mut self, place: &Place) {
        let lost = self
            .roles
            .iter()
            .filter(|(it, role)| it.1 == *place && **role > Role::Stopped);
        for (instance, role) in Vec::from_iter(lost.map(|(it, role)| (it.clone(), *role))) {
            self.vanish(&instance);
            if role == Role::Promoted {
                self.owe(&instance.0, LOSS);
            }
        }
        self.changes.retain(|(_, at), _| at != place);
        self.active.retain(|(_, at)| at != place);
    }

    fn check_apart(&self, started: &str, place: &Place) -> Result<(), String> {
        let is_here = |resource: &str| self.active.contains(&(resource.to_owned(), place.clone()));
        for relation in &self.relations {
            if let Relation::Apart(one, other) = relation
                && [*one, *other].contains(&started)
                && is_here(one)
                && is_here(other)
            {
                return Err(format!("{one} and {other} are both active on {}", place.0));
            }
        }
        Ok(())
    }

    /// Fails if an instance of this clone, or of any clone, still has a notification to get.
    fn check_nothing_owed(&self, clone: Option<&str>, when: &str) -> Result<(), String> {
        let mut owed = self.owed.iter();
        owed.find(|((resource, _), _)| clone.is_none_or(|it| it == resource))
            .map_or(Ok(()), |((resource, place), notification)| {
                Err(format!(
                    "{when}, {resource} on {} has had no {notification} notification",
                    place.0
                ))
            })
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{judge, place};
    use super::*;

    const AFTER: Relation = Relation::After {
        first: "disk",
        then: "web",
        is_local: false,
    };
    const WITH: Relation = Relation::WithPrimary {
        clone: "db",
        then: "ip",
    };

    /// Reads calls such as `start disk a`. One that ends in `...` does not return.
    fn history(relation: Relation, calls: &[&str]) -> Vec<ActualEvent> {
        let mut events = vec![ActualEvent::Related(relation)];
        let mut roles = BTreeMap::new();
        for text in calls {
            let words = Vec::from_iter(text.split(' '));
            let call = Call {
                operation: words[0].to_owned(),
                resource: words[1].to_owned(),
                place: place(words[2], 1),
            };
            let role = roles.entry((words[1], words[2])).or_insert(Role::Stopped);
            *role = match words[0] {
                "start" | "demote" => Role::Started,
                "promote" => Role::Promoted,
                "stop" => Role::Stopped,
                _ => *role,
            };
            events.push(ActualEvent::Called(call.clone()));
            events.extend((words.len() == 3).then_some(ActualEvent::Returned {
                call,
                role: *role,
                has_succeeded: true,
            }));
        }
        events
    }

    fn verdict(relation: Relation, calls: &[&str]) -> Result<(), String> {
        judge(OutOfOrder::default(), &history(relation, calls))
    }

    #[test]
    fn a_broken_ordering_is_noticed_in_both_directions() {
        assert_eq!(
            verdict(
                AFTER,
                &["start disk a", "start web b", "stop web b", "stop disk a"]
            ),
            Ok(())
        );
        assert!(verdict(AFTER, &["start web b"]).is_err());
        assert!(verdict(AFTER, &["start disk a ...", "start web b"]).is_err());
        assert!(verdict(AFTER, &["start disk a", "start web b", "stop disk a"]).is_err());
        assert!(verdict(AFTER, &["start disk a", "start web b ...", "stop disk a"]).is_err());
    }

    #[test]
    fn a_deleted_ordering_holds_for_what_was_in_progress() {
        let mut events = history(AFTER, &["start disk a ...", "start web b"]);
        events.insert(2, ActualEvent::NoLongerRelated(AFTER));
        assert!(judge(OutOfOrder::default(), &events).is_err());
        events.swap(1, 2);
        assert_eq!(judge(OutOfOrder::default(), &events), Ok(()));
    }

    #[test]
    fn a_missing_notification_or_a_wrong_node_is_noticed() {
        let all = [
            "start db a",
            "start db b",
            "pre-promote db a",
            "promote db a",
            "post-promote db a",
            "post-promote db b",
            "start ip a",
        ];
        assert_eq!(verdict(WITH, &all), Ok(()));
        for missing in [2, 3, 4, 5] {
            let mut calls = all.to_vec();
            calls.remove(missing);
            assert!(verdict(WITH, &calls).is_err(), "{calls:?}");
        }
        assert!(verdict(WITH, &[&all[..6], &["start ip b"]].concat()).is_err());
    }

    #[test]
    fn a_lost_primary_that_is_not_announced_is_noticed() {
        let promoted = [
            "start db a",
            "start db b",
            "pre-promote db a",
            "promote db a",
        ];
        let told = ["post-promote db a", "post-promote db b", "post-demote db b"];
        let mut events = history(WITH, &[&promoted[..], &told].concat());
        events.insert(events.len() - 2, ActualEvent::Down(place("a", 1)));
        events.push(ActualEvent::Converged);
        assert_eq!(judge(OutOfOrder::default(), &events), Ok(()));
        events.drain(events.len() - 3..events.len() - 1);
        assert!(judge(OutOfOrder::default(), &events).is_err());
    }

    #[test]
    fn rivals_on_one_node_are_noticed() {
        let active = |resource: &str, node| ActualEvent::Active {
            place: place(node, 1),
            resource: resource.to_owned(),
            form: String::new(),
        };
        let with = |node| {
            let start = format!("start y {node} ...");
            let mut events = history(Relation::Apart("x", "y"), &[&start]);
            events.extend([active("x", "a"), active("y", node)]);
            events
        };
        assert_eq!(judge(OutOfOrder::default(), &with("b")), Ok(()));
        assert!(judge(OutOfOrder::default(), &with("a")).is_err());
    }
}
