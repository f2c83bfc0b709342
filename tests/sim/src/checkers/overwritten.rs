//! Checks that a new primary has every acknowledged write, because the other copies are replaced by its own.
//!
//! Two kinds of write may be missing: one that a person has given up, and one that no running instance has, if its agent keeps no
//! record and a majority of the members was there to see it. No cluster manager knows about those.

use super::{ActualEvent, Checker};
use std::collections::BTreeMap;

/// The acknowledged writes of each database, and whether each is guarded.
#[derive(Clone, Debug, Default)]
pub(super) struct Overwritten(BTreeMap<String, BTreeMap<u64, bool>>);

impl Checker for Overwritten {
    fn name(&self) -> &'static str {
        "overwritten"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::Stored {
                resource,
                write,
                is_guarded,
            } => {
                let writes = self.0.entry(resource.clone()).or_default();
                writes.insert(*write, *is_guarded);
            }
            ActualEvent::Forfeited { resource, kept } => {
                let writes = self.0.entry(resource.clone()).or_default();
                writes.retain(|write, _| kept.contains(write));
            }
            ActualEvent::Primary {
                place,
                resource,
                writes,
                offered,
            } => {
                let acknowledged = self.0.entry(resource.clone()).or_default();
                let mut missing = acknowledged.iter().filter(|(w, _)| !writes.contains(w));
                if let Some((write, _)) =
                    missing.find(|(w, guarded)| **guarded || offered.contains(w))
                {
                    let node = &place.0;
                    return Err(format!(
                        "{resource} is promoted on {node}, which lacks the acknowledged write {write}"
                    ));
                }
                acknowledged.retain(|write, _| writes.contains(write));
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

    fn stored(is_guarded: bool) -> ActualEvent {
        ActualEvent::Stored {
            resource: "r".to_owned(),
            write: 1,
            is_guarded,
        }
    }

    fn primary(writes: &[u64], offered: &[u64]) -> ActualEvent {
        ActualEvent::Primary {
            place: place("a", 1),
            resource: "r".to_owned(),
            writes: writes.iter().copied().collect(),
            offered: offered.iter().copied().collect(),
        }
    }

    fn passes(history: &[ActualEvent]) -> bool {
        judge(Overwritten::default(), history).is_ok()
    }

    #[test]
    fn a_primary_has_what_is_guarded_or_offered() {
        assert!(passes(&[stored(true), primary(&[1], &[1])]));
        assert!(!passes(&[stored(true), primary(&[], &[])]));
        assert!(!passes(&[stored(false), primary(&[], &[1])]));
        assert!(passes(&[stored(false), primary(&[], &[])]));
    }

    #[test]
    fn a_person_gives_up_only_what_the_remaining_copies_lack() {
        let keeps = |kept: &[u64]| ActualEvent::Forfeited {
            resource: "r".to_owned(),
            kept: kept.iter().copied().collect(),
        };
        assert!(passes(&[stored(true), keeps(&[]), primary(&[], &[])]));
        assert!(!passes(&[stored(true), keeps(&[1]), primary(&[], &[])]));
    }
}
