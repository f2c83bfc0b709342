//! The stall tolerance in the log, and the steps in which it changes (safety.md, 31).
//!
//! Members apply an entry at different times, and one that is cut off may never do so. So the log states two times: how
//! patient a node is itself, and how patient it assumes the others to be. Of two consecutive steps, neither's own time
//! exceeds the other's bound.

use serde::{Deserialize, Serialize};

/// The stall tolerance, in milliseconds. Both are 0 until a coordinator has committed one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tolerance {
    /// The silence that a node rides out.
    pub ms: u64,
    /// No member rides out more than this.
    pub bound_ms: u64,
}

impl Tolerance {
    /// The next step towards the wanted time; `None`: it is reached. Every member must have applied this step first.
    #[must_use]
    pub fn towards(self, wanted_ms: u64) -> Option<Self> {
        let (ms, bound_ms) = match wanted_ms {
            _ if wanted_ms > self.bound_ms => (self.ms, wanted_ms),
            _ if wanted_ms != self.ms => (wanted_ms, self.bound_ms),
            _ => (wanted_ms, wanted_ms),
        };
        Some(Self { ms, bound_ms }).filter(|next| *next != self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn no_step_exceeds_the_bound_of_its_neighbour(wishes in prop::collection::vec(1..9_u64, 1..30)) {
            let mut now = Tolerance::default();
            let last = wishes[wishes.len() - 1];
            for wanted_ms in wishes.into_iter().chain([last; 2]) {
                let next = now.towards(wanted_ms).unwrap_or(now);
                prop_assert!(next.ms.max(now.ms) <= next.bound_ms.min(now.bound_ms));
                now = next;
            }
            prop_assert_eq!(now, Tolerance { ms: last, bound_ms: last });
        }
    }
}
