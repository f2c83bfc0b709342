//! Nodes that this daemon has never heard. After a power failure they may just be slower to boot (safety.md, 21).

use crate::{
    ids::{Life, NodeName},
    member::Facts,
    membership::Reach,
    settings::Settings,
};
use cib::options::cluster::DC_DEADTIME;
use std::collections::BTreeMap;

/// How much longer than another a server may take to boot, unless `dc-deadtime` says so.
const BOOTS_MS: u64 = 180_000;

/// How far the start of this daemon has come.
#[derive(Clone, Debug, Default)]
pub(crate) struct Startup {
    /// When this run of the daemon saw its life being admitted.
    admitted_ms: Option<u64>,
}

impl Startup {
    /// How long a node that was never heard may stay silent. Without a quorum an admitted node never waits longer
    /// than usual, because the other half counts on that.
    pub(crate) fn first_contact_ms(&self, facts: &Facts) -> u64 {
        match !facts.roster().is_admitted()
            || self.was_just_admitted(facts) && facts.may_coordinate()
        {
            true => facts.grace_ms(),
            false => facts.membership.failure_timeout_ms(),
        }
    }

    pub(crate) fn was_just_admitted(&self, facts: &Facts) -> bool {
        self.admitted_ms
            .is_some_and(|at| facts.ms() < at + facts.grace_ms())
    }

    /// Notes when this node is admitted, unless the entry is only replayed.
    pub(crate) fn note_admission(&mut self, facts: &Facts, node: &NodeName, life: &Life) {
        if node == facts.me() && *life == facts.identity.life && facts.raft.has_started() {
            self.admitted_ms = Some(facts.ms());
        }
    }
}

impl Facts {
    /// Whether a node was never heard by this daemon and its time has not run out yet.
    pub(crate) fn may_be_booting(&self, node: &NodeName) -> bool {
        let peer = self.membership.peer(node);
        peer.is_some_and(|p| p.identity.is_none() && p.reach == Reach::Unknown)
            && self.proofs().known_off(node).is_none()
    }

    /// How long a starting cluster waits for a member that it has not heard. The default of `dc-deadtime` counts if it is written
    /// out, and in a fencing cluster that was created with it, unless somebody has chosen a shorter `startup_grace_ms`.
    pub(crate) fn grace_ms(&self) -> u64 {
        let (options, own_ms) = (self.options.values(), self.settings.startup_grace_ms);
        let is_shortened = own_ms < Settings::default().startup_grace_ms;
        let has_deadtime = options.contains_key(DC_DEADTIME.name)
            || self.state.waits_out_deadtime && self.options.fencing && !is_shortened;
        let least_ms = own_ms.max(self.membership.failure_timeout_ms());
        match has_deadtime {
            true => least_ms.max(DC_DEADTIME.ms(options)),
            false => least_ms,
        }
    }

    /// How long a machine that has power may take to boot. The default of `dc-deadtime` is too short for that, even if it is
    /// written out.
    pub(crate) fn boot_ms(&self) -> u64 {
        Some(DC_DEADTIME.ms(self.options.values()))
            .filter(|ms| *ms != DC_DEADTIME.ms(&BTreeMap::new()))
            .unwrap_or(BOOTS_MS)
    }
}
