//! Gives a node time to boot after a device has accepted a reset without proving anything (safety.md, 21). Only the new
//! life ends such a fencing, and every further reset would begin the boot anew.
//!
//! Every member takes note, because any of them may be the coordinator before the boot is over.

use super::{evidence::Proofs, history::FenceHistory};
use crate::{entry::Entry, member::peers::roster::Roster};
use protocol::{
    fencing::Grade,
    ids::{NodeName, RaftId},
};
use std::collections::BTreeMap;

/// The wait after the first reset. It doubles with each further one, so that the slowest machine gets through.
pub(crate) const BOOT_MS: u64 = 10 * 60_000;
/// The longest wait.
const BOOT_MAX_MS: u64 = 60 * 60_000;

/// The last accepted reset of each node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Boots(BTreeMap<NodeName, Boot>);

#[derive(Clone, Debug)]
struct Boot {
    /// The machine and the life that the reset was meant for.
    ends: (RaftId, u64),
    wait_ms: u64,
    until_ms: u64,
}

impl Boots {
    /// When the waits end.
    pub(crate) fn ends_ms(&self) -> impl Iterator<Item = u64> {
        self.0.values().map(|boot| boot.until_ms)
    }

    /// Takes note of an entry that has been applied, if it says that a device accepted a reset.
    pub(crate) fn note_reset(
        &mut self,
        roster: &Roster<'_>,
        history: &FenceHistory<'_>,
        entry: &Entry,
    ) {
        let Entry::FenceResult {
            intent,
            target,
            life_number,
            result: Ok(Grade::Acknowledged),
            at_s,
            ..
        } = entry
        else {
            return;
        };
        let is_reset = history.fences(intent);
        let Some(member) = roster.nodes.get(target).filter(|_| is_reset) else {
            return;
        };
        let ends = (member.member.raft_id, *life_number);
        let before = self.0.get(target).filter(|boot| boot.ends == ends);
        let wait_ms = before.map_or(BOOT_MS, |boot| BOOT_MAX_MS.min(2 * boot.wait_ms));
        // A daemon that has restarted reads of resets that are long past.
        let age_s = history.elapsed_s(intent, *at_s);
        let age_ms = u64::try_from(age_s).unwrap_or(0).saturating_mul(1_000);
        let boot = Boot {
            ends,
            wait_ms,
            until_ms: roster.ms() + wait_ms.saturating_sub(age_ms),
        };
        self.0.insert(target.clone(), boot);
    }

    /// How much longer a node may take to come back from a reset; 0 if it is not waited for.
    pub(crate) fn left_ms(&self, proofs: &Proofs<'_>, node: &NodeName) -> u64 {
        let roster = &proofs.roster;
        let (Some(boot), Some(member)) = (self.0.get(node), roster.nodes.get(node)) else {
            return 0;
        };
        let is_open = boot.ends == (member.member.raft_id, roster.life_to_end(node))
            && proofs.known_off(node).is_none();
        match is_open {
            true => boot.until_ms.saturating_sub(roster.ms()),
            false => 0,
        }
    }
}
