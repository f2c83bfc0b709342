//! The first entries of a new generation, and its number (safety.md, 33).

use super::own_state::OwnState;
use crate::{
    entry::Entry,
    generation::{self, Continuation, Founding},
    member::{fencing::own_orders::origin_of_absent, peers::roster::Roster, quorum::Quorum},
    message::Proof,
};
use cib::fencing::Kind;
use protocol::{devices::Devices, fencing::Grade, ids::NodeName};
use std::collections::BTreeSet;

/// The number of generations among which the only voter chooses after a boot.
const LEAPS: u64 = 251;

/// Whether the others cannot have served without a member that is still running. They can without fencing, and if a device only
/// takes its access away. One of two members notices that. Sides that ignore the quorum are meant to serve whatever the other does.
pub(crate) fn cannot_be_left_running(
    quorum: &Quorum<'_>,
    has_fencing: bool,
    devices: &Devices,
) -> bool {
    has_fencing && !devices.any_is(Kind::Access)
        || quorum.roster.members.len() <= 2
        || quorum.ignores_quorum()
}

/// The next generation that only this founder would choose, so that two sides never share one.
pub(crate) fn generation_after(
    roster: &Roster<'_>,
    state: OwnState,
    term: u64,
    founder: &NodeName,
) -> u64 {
    let members = roster.members;
    let (count, rank) = (
        members.len().max(1) as u64,
        members.keys().filter(|node| *node < founder).count() as u64,
    );
    // A restored disk may have begun a generation from this very log before.
    let leap = match state.doubts_own_log {
        true => u64::from(roster.identity.boot_digest()) % LEAPS * count,
        false => 0,
    };
    let next = generation::of(term) + 1 + leap;
    next + (rank + count - next % count) % count
}

/// The request that these members go on without the others.
pub(crate) fn founding(
    quorum: &Quorum<'_>,
    generation: u64,
    present: &BTreeSet<NodeName>,
    is_unbroken: bool,
) -> Founding {
    let all = quorum.roster.members.values().map(|m| m.member.clone());
    let (members, absent): (Vec<_>, Vec<_>) = all.partition(|m| present.contains(&m.node));
    let mut absent: BTreeSet<NodeName> = absent.into_iter().map(|m| m.node).collect();
    let mut voters = quorum.raft.in_log.iter();
    let had_quorum = voters.any(|set| quorum.roster.is_majority_of(set, &absent))
        || quorum.could_go_on(absent.iter())
        || quorum.suspects().next().is_some();
    absent.extend(quorum.suspects().cloned());
    let first = Continuation {
        generation,
        absent,
        had_quorum,
        is_unbroken,
        committed_cib: quorum.log.cib.to_xml_compact(),
    };
    Founding {
        generation,
        log_end: quorum.raft.log_end,
        members,
        facts: vec![Entry::Continued(first)],
    }
}

/// The entries that put a proof into the fencing history.
pub(crate) fn entries_of(
    roster: &Roster<'_>,
    wall_s: i64,
    proof: &Proof,
    action: &str,
) -> Vec<Entry> {
    let is_device = !matches!(proof.grade, Grade::Human | Grade::NewLife);
    // The machine is off now. This log may know of a later life than the node that has found that out.
    let life_number = proof.life_number.max(roster.last_life(&proof.node));
    let intent = is_device.then(|| Entry::FenceIntent {
        intent: proof.intent.clone(),
        target: proof.node.clone(),
        life_number,
        action: action.to_owned(),
        deadline_s: wall_s,
        origin: origin_of_absent(&proof.node),
    });
    let result = Entry::FenceResult {
        intent: proof.intent.clone(),
        target: proof.node.clone(),
        life_number,
        result: Ok(proof.grade),
        device: proof.device.clone(),
        by: is_device.then(|| proof.by.clone()),
        at_s: wall_s,
        proven: None,
        is_takeover: false,
    };
    intent.into_iter().chain([result]).collect()
}
