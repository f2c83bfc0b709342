//! Checks that no device is fired over and over where that cannot help: at another machine, or at one that is booting.

use super::{ActualEvent, Checker};
use crate::actual_events::Place;
use std::collections::BTreeMap;

/// A coordinator repeats the shot of a predecessor that was hit itself, or lost the lead before its verdict.
const MOST: u32 = 4;

#[derive(Clone, Debug, Default)]
pub(super) struct LoopOfShots {
    in_vain: BTreeMap<Place, u32>,
}

impl Checker for LoopOfShots {
    fn name(&self) -> &'static str {
        "loop-of-shots"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        let ActualEvent::ShotInVain(place) = event else {
            return Ok(());
        };
        let times = self.in_vain.entry(place.clone()).or_default();
        *times += 1;
        match *times > MOST {
            true => Err(format!(
                "{} (life {}) was shot at in vain {times} times",
                place.0, place.1
            )),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{judge, place};
    use super::*;

    #[test]
    fn shots_are_counted_for_each_life() {
        let shots = |lives: [u64; 5]| lives.map(|life| ActualEvent::ShotInVain(place("a", life)));
        assert!(judge(LoopOfShots::default(), &shots([1; 5])).is_err());
        assert_eq!(
            judge(LoopOfShots::default(), &shots([1, 1, 1, 1, 2])),
            Ok(())
        );
    }
}
