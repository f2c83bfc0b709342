//! Checks that nothing starts before it is proven down in its old place: stopped successfully, found not running, its node fenced
//! by a device that has verified it, or its node seen after a reboot. A guest is proven down when its machine is, in every place.

use super::{ActualEvent, Checker};
use crate::actual_events::Place;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default)]
pub(super) struct StartBeforeDown {
    /// The places where each resource may be active, as far as the cluster can know.
    open: BTreeMap<String, BTreeSet<Place>>,
    starting: BTreeSet<(String, Place)>,
    /// The last life of the guest in each machine, until that is proven down.
    guests: BTreeMap<String, Place>,
}

impl Checker for StartBeforeDown {
    fn name(&self) -> &'static str {
        "start-before-down"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::Began {
                place,
                resource,
                operation,
            } => match operation.as_str() {
                "start" | "migrate_from" => self.starts(place, resource)?,
                _ => {}
            },
            ActualEvent::Ended {
                place,
                resource,
                operation,
                rc,
            } => {
                self.ended(place, resource, operation, *rc);
            }
            ActualEvent::Moves { to, resource } => {
                let places = self.open.entry(resource.clone()).or_default();
                places.insert(to.clone());
            }
            ActualEvent::ProvenDown((node, life)) => self.over(|(n, l)| n == node && l <= life),
            ActualEvent::Lives((node, life)) => self.over(|(n, l)| n == node && l < life),
            ActualEvent::Inside { place, machine } => {
                self.guests.insert(machine.clone(), place.clone());
            }
            _ => {}
        }
        self.end_guests();
        Ok(())
    }
}

impl StartBeforeDown {
    fn end_guests(&mut self) {
        for (machine, (guest, life)) in std::mem::take(&mut self.guests) {
            if self
                .open
                .get(&machine)
                .is_some_and(|places| !places.is_empty())
            {
                self.guests.insert(machine, (guest, life));
                continue;
            }
            self.over(|(n, l)| *n == guest && *l <= life);
        }
    }

    fn starts(&mut self, place: &Place, resource: &str) -> Result<(), String> {
        let places = self.open.entry(resource.to_owned()).or_default();
        places.insert(place.clone());
        self.starting.insert((resource.to_owned(), place.clone()));
        let Some((node, life)) = places.iter().find(|p| *p != place) else {
            return Ok(());
        };
        Err(format!(
            "{resource} starts on {} (life {}) while nothing has proven that it is down on {node} (life {life})",
            place.0, place.1
        ))
    }

    fn ended(&mut self, place: &Place, resource: &str, operation: &str, rc: Option<i32>) {
        let key = (resource.to_owned(), place.clone());
        let down = match operation {
            "stop" | "migrate_to" => rc == Some(0),
            "monitor" => rc == Some(7) && !self.starting.contains(&key),
            _ => false,
        };
        if ["start", "migrate_from"].contains(&operation) {
            self.starting.remove(&key);
        }
        if down && let Some(places) = self.open.get_mut(resource) {
            places.remove(place);
        }
    }

    fn over(&mut self, ended: impl Fn(&Place) -> bool) {
        for places in self.open.values_mut() {
            places.retain(|p| !ended(p));
        }
        self.starting.retain(|(_, p)| !ended(p));
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{began, ended, judge, place};
    use super::*;

    #[test]
    fn a_node_that_fell_silent_is_not_proven_down() {
        let history = [
            began("a", 1, "start"),
            ended("a", 1, "start", 0),
            ActualEvent::Down(place("a", 1)),
            began("b", 1, "start"),
        ];
        let saw = judge(StartBeforeDown::default(), &history).unwrap_err();
        assert!(saw.contains("down on a (life 1)"), "{saw}");
    }

    #[test]
    fn a_failed_stop_proves_nothing() {
        let history = [
            began("a", 1, "start"),
            ended("a", 1, "stop", 1),
            began("b", 1, "start"),
        ];
        assert!(judge(StartBeforeDown::default(), &history).is_err());
    }

    #[test]
    fn every_proof_counts() {
        let proofs = [
            ended("a", 1, "stop", 0),
            ActualEvent::ProvenDown(place("a", 1)),
            ActualEvent::Lives(place("a", 2)),
        ];
        for proof in proofs {
            let history = [began("a", 1, "start"), proof, began("b", 1, "start")];
            assert_eq!(judge(StartBeforeDown::default(), &history), Ok(()));
        }
        let found_stopped = [
            began("a", 1, "start"),
            ended("a", 1, "start", 1),
            ended("a", 1, "monitor", 7),
            began("b", 1, "start"),
        ];
        assert_eq!(judge(StartBeforeDown::default(), &found_stopped), Ok(()));
    }

    #[test]
    fn a_guest_is_down_when_its_machine_is_proven_to_be() {
        let after = |event| {
            [
                ActualEvent::Began {
                    place: place("a", 1),
                    resource: "vm".to_owned(),
                    operation: "start".to_owned(),
                },
                ActualEvent::Inside {
                    place: place("g", 1),
                    machine: "vm".to_owned(),
                },
                began("g", 1, "start"),
                event,
                began("b", 1, "start"),
            ]
        };
        let (lost, fenced) = (
            ActualEvent::Down(place("a", 1)),
            ActualEvent::ProvenDown(place("a", 1)),
        );
        assert!(judge(StartBeforeDown::default(), &after(lost)).is_err());
        assert_eq!(judge(StartBeforeDown::default(), &after(fenced)), Ok(()));
    }

    #[test]
    fn the_wrong_life_proves_nothing() {
        let history = [
            began("a", 2, "start"),
            ActualEvent::ProvenDown(place("a", 1)),
            began("b", 1, "start"),
        ];
        assert!(judge(StartBeforeDown::default(), &history).is_err());
    }
}
