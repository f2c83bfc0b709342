//! Checks that a crashed instance of a clone is recovered in a time that slow operations of the clone's other instances do not affect.
//!
//! An instance of a plain clone must be started again, and may wait only for the operations on its own node. The recovery of a database's
//! copy must reach the stop of that copy, and may wait for every operation of the database except the stop of a healthy, banned copy.

use super::{ActualEvent, Checker, held_up::BOUND_MS};
use crate::actual_events::{Call, Place};
use std::collections::{BTreeMap, BTreeSet};

/// An instance of a clone: the name of its primitive, and its machine.
type Instance = (String, Place);

#[derive(Clone, Debug, Default)]
pub(super) struct InstanceHeldUp {
    plain_clones: BTreeSet<&'static str>,
    databases: BTreeSet<&'static str>,
    /// The databases that are banned from a node, each with the name of that node.
    bans: BTreeSet<(String, String)>,
    /// The nodes whose machine or daemon has failed at some time. The cluster may count their copies as failed.
    failed_nodes: BTreeSet<String>,
    /// The instances that have crashed at some time. The cluster may count them as failed, too.
    ever_crashed: BTreeSet<Instance>,
    /// The operations in progress, and whether the other instances of the clone may wait for each.
    operations: BTreeMap<Instance, bool>,
    /// The instances that await their recovery, each with the last time at which it had a reason to wait.
    crashed: BTreeMap<Instance, u64>,
}

impl Checker for InstanceHeldUp {
    fn name(&self) -> &'static str {
        "instance-held-up"
    }

    fn see(&mut self, now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        for (instance, since_ms) in &mut self.crashed {
            let mut of_clone = self.operations.iter().filter(|(it, _)| it.0 == instance.0);
            if of_clone.any(|(it, holds_up_others)| *holds_up_others || it == instance) {
                *since_ms = now_ms;
            } else if now_ms > *since_ms + BOUND_MS {
                let (resource, (node, _)) = instance;
                return Err(format!(
                    "{resource} has crashed on {node}, and its recovery has waited for {} s without a reason",
                    (now_ms - *since_ms) / 1_000
                ));
            }
        }
        match event {
            ActualEvent::IndependentInstances(resource) => self.plain_clones.extend([resource]),
            ActualEvent::FailsOverWhileReplicaStops(resource) => self.databases.extend([resource]),
            ActualEvent::Banned { resource, node } => {
                self.bans.insert((resource.clone(), node.to_string()));
            }
            ActualEvent::Crashed { place, resource } if self.is_checked(resource) => {
                let instance = (resource.clone(), place.clone());
                self.ever_crashed.insert(instance.clone());
                self.crashed.insert(instance, now_ms);
            }
            ActualEvent::Called(call) if self.is_checked(&call.resource) => self.called(call),
            ActualEvent::Returned { call, .. } => {
                self.operations
                    .remove(&(call.resource.clone(), call.place.clone()));
            }
            ActualEvent::Fails(node) => {
                self.failed_nodes.insert(node.to_string());
                self.crashed
                    .values_mut()
                    .for_each(|since_ms| *since_ms = now_ms);
            }
            ActualEvent::Down(place) => {
                self.operations.retain(|(_, at), _| at != place);
                self.crashed.retain(|(_, at), _| at != place);
            }
            _ => {}
        }
        Ok(())
    }
}

impl InstanceHeldUp {
    fn is_checked(&self, resource: &str) -> bool {
        self.plain_clones.contains(resource) || self.databases.contains(resource)
    }

    fn called(&mut self, call: &Call) {
        let (instance, node) = (
            (call.resource.clone(), call.place.clone()),
            call.place.0.to_string(),
        );
        let is_database = self.databases.contains(&*call.resource);
        if call.operation == if is_database { "stop" } else { "start" } {
            self.crashed.remove(&instance);
        }
        let is_healthy =
            !self.failed_nodes.contains(&node) && !self.ever_crashed.contains(&instance);
        let is_replica_stop = call.operation == "stop"
            && is_healthy
            && self.bans.contains(&(call.resource.clone(), node));
        self.operations
            .insert(instance, is_database && !is_replica_stop);
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::place;
    use super::*;

    /// Whether the checker accepts that nothing happens for a long time after a crash on b, while c has this operation in progress.
    fn accepts_wait(promise: ActualEvent, operation: &str) -> bool {
        let resource = "db".to_owned();
        let mut checker = InstanceHeldUp::default();
        for event in [
            promise,
            ActualEvent::Banned {
                resource: resource.clone(),
                node: "c".into(),
            },
            ActualEvent::Called(Call {
                place: place("c", 1),
                resource: resource.clone(),
                operation: operation.to_owned(),
            }),
            ActualEvent::Crashed {
                place: place("b", 1),
                resource,
            },
        ] {
            checker.see(0, &event).unwrap();
        }
        checker.see(BOUND_MS + 1, &ActualEvent::Healed).is_ok()
    }

    #[test]
    fn only_a_database_may_wait_and_not_for_the_stop_of_a_replica() {
        assert!(!accepts_wait(
            ActualEvent::IndependentInstances("db"),
            "start"
        ));
        assert!(!accepts_wait(
            ActualEvent::FailsOverWhileReplicaStops("db"),
            "stop"
        ));
        assert!(accepts_wait(
            ActualEvent::FailsOverWhileReplicaStops("db"),
            "start"
        ));
    }
}
