//! The times that follow from the stall tolerance (safety.md, 31).
//!
//! What this node grants itself follows from the tolerance; what it waits for in others follows from its bound.

use crate::{
    attributes::Attribute,
    broken::{self, Breakage},
    member::{Facts, Local},
};

/// Time to connect again and answer a query, after a stall that was only just ridden out.
const ANSWERING_MS: u64 = 3_000;

impl Facts {
    /// The tolerance, if the others expect this node to use it: before its admission its log may be months old.
    fn granted_ms(&self, follows: bool) -> u64 {
        match follows && self.roster().is_admitted() && !broken::is(Breakage::StallEndsTheQuorum) {
            true => self.state.tolerance().ms,
            false => 0,
        }
    }

    /// How long after its lease this node follows `no-quorum-policy`.
    pub(crate) fn quorum_grace_ms(&self) -> u64 {
        self.settings.quorum_grace_ms + self.granted_ms(self.settings.follows.quorum_grace)
    }

    /// How long after its lease this node still feeds its watchdog.
    pub(crate) fn watchdog_grace_ms(&self) -> u64 {
        self.settings.watchdog_grace_ms + self.granted_ms(self.settings.follows.watchdog_grace)
    }

    /// The most by which the tolerance lengthens the graces of any member.
    pub(crate) fn others_tolerance_ms(&self) -> u64 {
        self.state.tolerance().bound_ms
    }

    /// How long a member that is not lost may leave a query unanswered.
    pub(crate) fn answer_timeout_ms(&self) -> u64 {
        let least_ms = match self.membership.tolerance_ms() {
            Some(_) => self.membership.failure_timeout_ms() + ANSWERING_MS,
            None => 0,
        };
        self.settings.answer_timeout_ms.max(least_ms)
    }
}

impl Local {
    /// Puts the committed tolerance into effect.
    pub(crate) fn take_tolerance(&mut self) {
        self.facts.membership.tolerance = self.facts.state.tolerance();
    }

    /// Tells the coordinator which step of the tolerance this node has applied.
    pub(crate) fn tell_tolerance(&mut self) {
        self.publish(Attribute::Tolerance(self.facts.state.tolerance_index()));
    }
}
