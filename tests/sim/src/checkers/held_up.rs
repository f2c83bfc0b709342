//! Checks that a resource which needs nothing slow is recovered in a time that no other resource's operation affects.

use super::{ActualEvent, Checker};
use crate::actual_events::Place;
use std::collections::{BTreeMap, BTreeSet};

/// The time for a recovery after the last fault: to notice it, elect a coordinator, fence a node and start the resource.
pub(super) const BOUND_MS: u64 = 30_000;

#[derive(Clone, Debug, Default)]
pub(super) struct HeldUp {
    unrelated: BTreeSet<&'static str>,
    places: BTreeMap<String, Place>,
    down_since_ms: BTreeMap<String, u64>,
    fault_ms: u64,
}

impl Checker for HeldUp {
    fn name(&self) -> &'static str {
        "held-up"
    }

    fn see(&mut self, now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        for resource in &self.unrelated {
            let since_ms = self.down_since_ms.get(*resource);
            if let Some(since_ms) =
                since_ms.filter(|ms| now_ms > self.fault_ms.max(**ms) + BOUND_MS)
            {
                let down_s = (now_ms - since_ms) / 1_000;
                return Err(format!(
                    "{resource} needs nothing that is slow, and has been down for {down_s} s"
                ));
            }
        }
        match event {
            ActualEvent::Unrelated(resource) => self.unrelated.extend([resource]),
            ActualEvent::Fails(_) => self.fault_ms = now_ms,
            ActualEvent::Active {
                place, resource, ..
            } => {
                self.down_since_ms.remove(resource);
                self.places.insert(resource.clone(), place.clone());
            }
            ActualEvent::Inactive { resource, .. } => {
                self.places.remove(resource);
                self.down_since_ms.insert(resource.clone(), now_ms);
            }
            ActualEvent::Down(place) => {
                let lost = self.places.iter().filter(|(_, at)| *at == place);
                self.down_since_ms
                    .extend(lost.map(|(resource, _)| (resource.clone(), now_ms)));
                self.places.retain(|_, at| at != place);
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::place;
    use super::*;

    #[test]
    fn a_long_outage_is_noticed_unless_a_later_fault_explains_it() {
        let active = ActualEvent::Active {
            place: place("a", 1),
            resource: "web".to_owned(),
            form: String::new(),
        };
        let mut checker = HeldUp::default();
        for event in [
            ActualEvent::Unrelated("web"),
            active,
            ActualEvent::Down(place("a", 1)),
        ] {
            checker.see(0, &event).unwrap();
        }
        assert!(
            checker
                .clone()
                .see(BOUND_MS + 1, &ActualEvent::Healed)
                .is_err()
        );
        checker
            .see(BOUND_MS, &ActualEvent::Fails("b".into()))
            .unwrap();
        checker.see(2 * BOUND_MS, &ActualEvent::Healed).unwrap();
        assert!(checker.see(2 * BOUND_MS + 1, &ActualEvent::Healed).is_err());
    }
}
