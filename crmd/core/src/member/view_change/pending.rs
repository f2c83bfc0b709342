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
    member::peers::raft_view::Raft,
    state::Replicated,
};
use cib::Element;
use protocol::{
    devices::Devices,
    ids::{Index, NodeName, Now, Term},
    pause::{Pause, PauseChange},
    unfenced::Terms,
};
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
    /// It lets one node of a pair take over without a proof.
    pub(crate) lets_pair_go_on: bool,
}

impl Pending {
    /// Reads the entries between the last applied one and `log_end`. `devices` are those in force.
    pub(crate) fn read(
        log: &Replicated,
        devices: &Devices,
        log_end: (Term, Index),
        now: Now,
        entries: &[Entry],
    ) -> Self {
        let (mut cib, mut pauses) = (None, Vec::new());
        for entry in entries {
            match entry {
                Entry::Cib { patch, .. } => {
                    let before = cib.as_ref().unwrap_or(&log.cib);
                    cib = evaluate::patched(before, patch).ok().or(cib);
                }
                Entry::FencingPause {
                    change: PauseChange::Begins(pause),
                    ..
                } => {
                    let left_ms = pause.remaining.left_ms(0, now.wall_s);
                    pauses.push((pause.clone(), now.mono_ms + left_ms));
                }
                _ => {}
            }
        }
        Self {
            log_end,
            change: cib.map(|cib| Change::to(log, devices, now.wall_s, &cib)),
            pauses,
        }
    }

    /// Whether these are the entries at the present end of the log.
    pub(crate) fn is_current(&self, raft: &Raft) -> bool {
        self.log_end == raft.log_end
    }

    /// The configuration after them, if they change it.
    pub(crate) fn change(&self) -> Option<&Change> {
        self.change.as_ref()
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
    fn to(log: &Replicated, devices: &Devices, wall_s: i64, cib: &Element) -> Self {
        let (options, unmanaged) = (Options::of(cib, wall_s), Unmanaged::of(cib));
        let has_other_devices = Devices::of(cib).setup != devices.setup;
        let spares = log.full_members().keys().filter_map(|node| {
            let by_devices = has_other_devices.then_some(Spared::DevicesChange);
            let reason = by_devices.or_else(|| spared_by(cib, &options, unmanaged, node))?;
            Some((node.clone(), reason))
        });
        let stakes = log.stakes_in(cib, &options, wall_s);
        let terms = Terms::new(&options, log.choice_with(cib), stakes.as_ref());
        Self {
            lets_pair_go_on: terms.lets_pair_go_on(),
            spares: spares.collect(),
            allows_shots: unmanaged.lets_fence(&options) && !has_other_devices,
            heeds_quorum: options.fencing || options.no_quorum != NoQuorum::Ignore,
        }
    }
}

/// The indexes of the entries that are not known to be committed, if there are any.
pub(crate) fn indexes(raft: &Raft, applied: Index) -> Option<RangeInclusive<Index>> {
    let are_any = raft.log_end.1 > applied && !broken::omits(Omission::PendingIsIgnored);
    are_any.then(|| applied + 1..=raft.log_end.1)
}
