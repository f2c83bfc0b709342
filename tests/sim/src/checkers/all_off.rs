//! Checks that fencing for failed resources never leaves the whole cluster powered off.
//!
//! That could happen if a node were fenced in the middle of rebooting another node, so that no node is left to switch either on again.

use super::{ActualEvent, Checker};
use crate::actual_events::Place;
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default)]
pub(super) struct AllNodesOffChecker {
    /// The nodes, each with its boot number, that the cluster has fenced because a resource failed on them.
    shot: BTreeSet<Place>,
}

impl Checker for AllNodesOffChecker {
    fn name(&self) -> &'static str {
        "all-off"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::ShotForFailure(place) => drop(self.shot.insert(place.clone())),
            ActualEvent::LeftOff {
                place,
                by,
                are_all_off: true,
            } if self.shot.contains(place) && self.shot.contains(by) => {
                return Err(format!(
                    "{} was fenced while it was rebooting {}, and every member is off",
                    by.0, place.0
                ));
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

    #[test]
    fn a_power_loss_is_not_the_doing_of_the_cluster() {
        let shot = |node| ActualEvent::ShotForFailure(place(node, 1));
        let left_off = || ActualEvent::LeftOff {
            place: place("a", 1),
            by: place("b", 1),
            are_all_off: true,
        };
        assert!(
            judge(
                AllNodesOffChecker::default(),
                &[shot("a"), shot("b"), left_off()]
            )
            .is_err()
        );
        assert_eq!(
            judge(AllNodesOffChecker::default(), &[shot("a"), left_off()]),
            Ok(())
        );
    }
}
