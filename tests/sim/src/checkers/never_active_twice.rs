//! Checks that a primitive is never active in two places, nor twice in one place. The latter happens if a changed address is
//! started while the old one is still there.

use super::{ActualEvent, Checker};
use crate::actual_events::Place;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default)]
pub(super) struct NeverActiveTwice {
    active: BTreeMap<String, BTreeSet<(Place, String)>>,
    /// The resources that may run on two nodes at once for now, because the cluster options accept that risk. Each maps to the simulated time at
    /// which this permission expires.
    excused_until_ms: BTreeMap<String, u64>,
}

impl NeverActiveTwice {
    fn judge(&self, resource: &str) -> Result<(), String> {
        let places = self.active.get(resource).filter(|it| it.len() > 1);
        let Some(places) = places.filter(|_| !self.excused_until_ms.contains_key(resource)) else {
            return Ok(());
        };
        let place = |((node, life), form): &(Place, String)| match form.as_str() {
            "" => format!("{node} (life {life})"),
            form => format!("{node} (life {life}, as {form})"),
        };
        let list: Vec<_> = places.iter().map(place).collect();
        Err(format!("{resource} is active on {}", list.join(" and on ")))
    }

    fn expire_permissions_to_run_twice(&mut self, now_ms: u64) -> Result<(), String> {
        let all = self.excused_until_ms.iter();
        let over = all.filter(|(_, until_ms)| **until_ms <= now_ms);
        for resource in Vec::from_iter(over.map(|(resource, _)| resource.clone())) {
            self.excused_until_ms.remove(&resource);
            self.judge(&resource)?;
        }
        Ok(())
    }
}

impl Checker for NeverActiveTwice {
    fn name(&self) -> &'static str {
        "never-active-twice"
    }

    fn see(&mut self, now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        self.expire_permissions_to_run_twice(now_ms)?;
        match event {
            ActualEvent::Active {
                place,
                resource,
                form,
            } => {
                let places = self.active.entry(resource.clone()).or_default();
                places.insert((place.clone(), form.clone()));
                self.judge(resource)?;
            }
            ActualEvent::MayRunTwice {
                resources,
                until_ms,
            } => {
                for resource in resources {
                    let known_ms = self.excused_until_ms.entry(resource.clone()).or_default();
                    *known_ms = (*known_ms).max(*until_ms);
                }
            }
            ActualEvent::Inactive {
                place,
                resource,
                form,
            } => {
                if let Some(places) = self.active.get_mut(resource) {
                    places.remove(&(place.clone(), form.clone()));
                }
            }
            ActualEvent::Down(place) => {
                for places in self.active.values_mut() {
                    places.retain(|(p, _)| p != place);
                }
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{judge, place};
    use super::*;

    fn active(node: &str, form: &str) -> ActualEvent {
        ActualEvent::Active {
            place: place(node, 1),
            resource: "r".to_owned(),
            form: form.to_owned(),
        }
    }

    #[test]
    fn two_places_at_once_are_one_too_many() {
        let history = [active("a", ""), active("b", "")];
        let saw = judge(NeverActiveTwice::default(), &history).unwrap_err();
        assert!(saw.contains("a (life 1) and on b (life 1)"), "{saw}");
    }

    #[test]
    fn an_excuse_covers_only_its_resources_and_its_time() {
        let after_excuse = |resource: &str, until_ms| {
            let resources = vec![resource.to_owned()];
            let excuse = ActualEvent::MayRunTwice {
                resources,
                until_ms,
            };
            let history = [
                excuse,
                active("a", ""),
                active("b", ""),
                ActualEvent::Healed,
            ];
            judge(NeverActiveTwice::default(), &history)
        };
        assert_eq!(after_excuse("r", 4), Ok(()));
        assert!(after_excuse("r", 3).is_err() && after_excuse("other", 4).is_err());
    }

    #[test]
    fn what_was_left_behind_is_still_there() {
        let history = [active("a", "10.0.0.1"), active("a", "10.0.0.2")];
        let saw = judge(NeverActiveTwice::default(), &history).unwrap_err();
        assert!(saw.contains("as 10.0.0.1"), "{saw}");
    }

    #[test]
    fn one_after_the_other_is_fine() {
        let gone = ActualEvent::Inactive {
            place: place("a", 1),
            resource: "r".to_owned(),
            form: String::new(),
        };
        let history = [
            active("a", ""),
            gone,
            active("b", ""),
            ActualEvent::Down(place("b", 1)),
            active("c", ""),
        ];
        assert_eq!(judge(NeverActiveTwice::default(), &history), Ok(()));
    }
}
