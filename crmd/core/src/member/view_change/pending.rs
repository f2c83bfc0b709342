//! The entries at the end of this node's log that it does not know to be committed (safety.md, 33).
//!
//! They may have been acknowledged, and going on without a quorum commits them. So whatever they forbid is forbidden already.
//! What they allow is not allowed yet.

use super::spared::{Unmanaged, spared_by};
use crate::{
    broken::{self, Omission},
    entry::Entry,
    evaluate,
    generation::Spared,
    ids::{Index, NodeName, Term},
    member::{Facts, Local, fencing::devices::Devices},
    pause::{Pause, PauseChange},
};
use cib::Element;
use scheduler::{NoQuorum, Options};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// What those entries would change.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pending {
    /// The end of the log when they were read.
    log_end: (Term, Index),
    change: Option<Change>,
    /// The pauses of fencing that they begin, and when each would end.
    pauses: Vec<(Pause, u64)>,
}

/// What the configuration at the end of the log says.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    spares: BTreeMap<NodeName, Spared>,
    /// It lets a node without a quorum fence, and with the devices that are in force.
    pub(crate) allows_shots: bool,
    /// It does not ask every side to serve.
    pub(crate) heeds_quorum: bool,
}

impl Pending {
    pub(crate) fn read(facts: &Facts, entries: &[Entry]) -> Self {
        let (mut cib, mut pauses) = (None, Vec::new());
        for entry in entries {
            match entry {
                Entry::Cib { patch, .. } => {
                    let before = cib.as_ref().unwrap_or(&facts.state.cib);
                    cib = evaluate::patched(before, patch).ok().or(cib);
                }
                Entry::FencingPause {
                    change: PauseChange::Begins(pause),
                    ..
                } => {
                    let left_ms = pause.remaining.left_ms(0, facts.now.wall_s);
                    pauses.push((pause.clone(), facts.ms() + left_ms));
                }
                _ => {}
            }
        }
        Self {
            log_end: facts.raft.log_end,
            change: cib.map(|cib| Change::to(facts, &cib)),
            pauses,
        }
    }

    /// Why these entries spare a member.
    pub(super) fn spares(&self, now_ms: u64, node: &NodeName) -> Option<Spared> {
        let mut pauses = self.pauses.iter();
        if pauses.any(|(pause, end_ms)| pause.covers(node) && now_ms < *end_ms) {
            return Some(Spared::FencingIsDisabled);
        }
        self.change.as_ref()?.spares.get(node).copied()
    }
}

impl Change {
    fn to(facts: &Facts, cib: &Element) -> Self {
        let (options, unmanaged) = (Options::of(cib, facts.now.wall_s), Unmanaged::of(cib));
        let has_other_devices = Devices::of(cib).setup != facts.devices.setup;
        let spares = facts.state.members.keys().filter_map(|node| {
            let by_devices = has_other_devices.then_some(Spared::DevicesChange);
            let reason = by_devices.or_else(|| spared_by(cib, &options, unmanaged, node))?;
            Some((node.clone(), reason))
        });
        Self {
            spares: spares.collect(),
            allows_shots: unmanaged.lets_fence(&options) && !has_other_devices,
            heeds_quorum: options.fencing || options.no_quorum != NoQuorum::Ignore,
        }
    }
}

impl Facts {
    /// What the end of the log would change, if that has been read and is not applied yet.
    pub(super) fn pending(&self) -> Option<&Pending> {
        Some(&self.pending)
            .filter(|pending| self.has_pending_entries() && pending.log_end == self.raft.log_end)
    }

    pub(crate) fn pending_change(&self) -> Option<&Change> {
        self.pending()?.change.as_ref()
    }

    /// A coordinator has acknowledged nothing that it has not applied.
    fn has_pending_entries(&self) -> bool {
        self.raft.log_end.1 > self.state.applied
            && self.leads.is_none()
            && !broken::omits(Omission::PendingIsIgnored)
    }
}

impl Local {
    /// The entries that must be read before this node goes on without a quorum.
    pub(crate) fn unread_entries(&self) -> Option<RangeInclusive<Index>> {
        let is_needed = self.facts.has_pending_entries()
            && self.facts.pending().is_none()
            && (self.regroup.is_gathered() || self.facts.parted_half().is_some());
        is_needed.then(|| self.facts.state.applied + 1..=self.facts.raft.log_end.1)
    }
}
