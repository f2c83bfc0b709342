//! Computes how long this node waits for members that are starting or stalled (safety.md, 21 and 31).
//!
//! This node extends its own grace periods by the current stall tolerance. When it waits for another member, it uses the upper bound of the
//! tolerance (`bound_ms`), because that member may be using a different value while the tolerance is being changed.

use crate::{
    broken::{self, Breakage},
    member::peers::roster::Roster,
    state::Replicated,
};
use cib::options::cluster::DC_DEADTIME;
use protocol::settings::Settings;
use scheduler::Options;
use std::collections::BTreeMap;

/// Time to connect again and answer a query, after a stall that was only just ridden out.
const ANSWERING_MS: u64 = 3_000;

/// How much longer than another a server may take to boot, unless `dc-deadtime` says so.
const BOOTS_MS: u64 = 180_000;

/// The same if the others have a quorum without it, so that the wait is all that keeps the services down.
const LATE_BOOT_MS: u64 = 60_000;

/// Borrowed settings and cluster options, from which this node computes how long it waits for members that are starting or stalled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MembershipTimeouts<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) log: &'a Replicated,
    pub(crate) options: &'a Options,
}

impl MembershipTimeouts<'_> {
    /// How long a starting cluster waits for a member that it has not heard.
    pub(crate) fn grace_ms(&self) -> u64 {
        let own_ms = self.roster.settings.startup_grace_ms;
        let least_ms = own_ms.max(self.roster.membership.failure_timeout_ms());
        match self.has_deadtime() {
            true => least_ms.max(DC_DEADTIME.ms(self.options.values())),
            false => least_ms,
        }
    }

    /// How long a machine that has power may take to boot. The default of `dc-deadtime` is too short for that, even if it is
    /// written out.
    pub(crate) fn boot_ms(&self) -> u64 {
        self.chosen_deadtime_ms().unwrap_or(BOOTS_MS)
    }

    /// How long a quorum waits for a machine that has power. It is 0 if somebody has chosen the wait, which `grace_ms` then is.
    pub(crate) fn late_boot_ms(&self) -> u64 {
        match !self.has_deadtime() || self.chosen_deadtime_ms().is_some() {
            true => 0,
            false => LATE_BOOT_MS,
        }
    }

    fn chosen_deadtime_ms(&self) -> Option<u64> {
        Some(DC_DEADTIME.ms(self.options.values()))
            .filter(|ms| *ms != DC_DEADTIME.ms(&BTreeMap::new()))
    }

    /// The default of `dc-deadtime` counts if it is written out, and in a cluster with fencing, unless somebody has chosen a shorter
    /// `startup_grace_ms`.
    fn has_deadtime(&self) -> bool {
        let is_shortened =
            self.roster.settings.startup_grace_ms < Settings::default().startup_grace_ms;
        self.options.values().contains_key(DC_DEADTIME.name)
            || self.options.fencing && !is_shortened
    }

    /// The tolerance, if the others expect this node to use it: before its admission its log may be months old.
    fn granted_ms(&self, follows: bool) -> u64 {
        match follows && self.roster.is_admitted() && !broken::is(Breakage::StallEndsTheQuorum) {
            true => self.log.tolerance().ms,
            false => 0,
        }
    }

    /// How long after its lease this node follows `no-quorum-policy`.
    pub(crate) fn quorum_grace_ms(&self) -> u64 {
        self.roster.settings.quorum_grace_ms
            + self.granted_ms(self.roster.settings.follows.quorum_grace)
    }

    /// How long after its lease this node still feeds its watchdog.
    pub(crate) fn watchdog_grace_ms(&self) -> u64 {
        self.roster.settings.watchdog_grace_ms
            + self.granted_ms(self.roster.settings.follows.watchdog_grace)
    }

    /// The most by which the tolerance lengthens the graces of any member.
    pub(crate) fn others_tolerance_ms(&self) -> u64 {
        self.log.tolerance().bound_ms
    }

    /// How long a member that is not lost may leave a query unanswered.
    pub(crate) fn answer_timeout_ms(&self) -> u64 {
        let least_ms = match self.roster.membership.tolerance_ms() {
            Some(_) => self.roster.membership.failure_timeout_ms() + ANSWERING_MS,
            None => 0,
        };
        self.roster.settings.answer_timeout_ms.max(least_ms)
    }
}
