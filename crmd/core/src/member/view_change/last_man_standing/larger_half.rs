//! A half of four or six voters. Its nodes must agree before the first of them fences, and share the proofs afterwards
//! (safety.md, 19). One node of a pair passes every test here, because it has no other voter on its side.

use crate::{
    member::{
        Outbox,
        fencing::{evidence::Proofs, own_orders::AGAIN_MS, pauses::ActivePauses},
        peers::roster::Roster,
        view_change::takeover::{Half, LogPositions, Race},
    },
    membership::Reach,
    message::{Message, Proof},
};
use cib::fencing::Action;
use protocol::ids::NodeName;

/// Tells the other voters of a half which nodes are known to be down, because one of them may have the longer log.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProofRelay {
    next_ms: u64,
}

impl ProofRelay {
    /// Sends the proofs if that is due.
    pub(crate) fn step(&mut self, proofs: &Proofs<'_>, half: &Half, out: &mut Outbox) {
        let now_ms = proofs.roster.ms();
        if half.with.is_empty() || now_ms < self.next_ms {
            return;
        }
        self.next_ms = now_ms + AGAIN_MS;
        let all: Vec<Proof> = half.rivals.iter().filter_map(|n| proofs.proof(n)).collect();
        for voter in &half.with {
            for proof in &all {
                out.send(voter, Message::Down(proof.clone()));
            }
        }
    }

    /// Makes the next step send at once, because there is a new proof.
    pub(crate) fn hurry(&mut self) {
        self.next_ms = 0;
    }
}

/// Whether the other voters of a half are members in their current lives, and hear no node of the other half that
/// may be up. If one did, there would be a majority.
pub(crate) fn holds_together(roster: &Roster<'_>, half: &Half) -> bool {
    let may_be_up = |n: &&NodeName| {
        let reach = roster.membership.peer(n).map(|p| p.reach);
        reach != Some(Reach::Lost { proven: true })
    };
    let belongs = |name: &NodeName| {
        let beat = roster.membership.peer(name).and_then(|p| p.beat.as_ref());
        let member = roster.members.get(name);
        beat.zip(member).is_some_and(|(beat, member)| {
            let mut rivals = half.rivals.iter().filter(may_be_up);
            member.is_active_in(&beat.stamp.life) && !rivals.any(|n| beat.heard.contains(n))
        })
    };
    let mut voters = half.with.iter().chain(&half.rivals);
    !voters.any(|n| roster.is_witness(n))
        && half.with.iter().all(|n| roster.may_return(n) && belongs(n))
}

/// This node's place in its half, from 0 and by Raft id. The first one fences.
pub(crate) fn rank(roster: &Roster<'_>, half: &Half) -> u64 {
    let others = roster.raft_ids_of(&half.with);
    others.range(..roster.identity.member.raft_id).count() as u64
}

/// Whether the other voters of this half have told all they know, and none knows better: this node may have missed a change of the
/// voters. The status of a node that is heard again arrives a moment after its heartbeat.
pub(crate) fn is_agreed(race: &Race<'_>, positions: &LogPositions) -> bool {
    race.half.with.iter().all(|node| {
        let beat = race
            .roster
            .membership
            .peer(node)
            .and_then(|p| p.beat.as_ref());
        beat.zip(race.statuses.of(node))
            .is_some_and(|(beat, known)| {
                let agrees = known.published().is_in_half() || is_no_further(race, positions, node);
                known.stamp >= beat.stamp && agrees
            })
    })
}

/// Whether a node has applied no more than this one, and knows of no other voters. Those count before they are committed.
fn is_no_further(race: &Race<'_>, positions: &LogPositions, node: &NodeName) -> bool {
    let applied = positions.applied_by(&race.roster, race.statuses, node);
    applied.is_some_and(|index| index <= race.quorum.log.applied)
        && !race
            .statuses
            .published(node)
            .has_other_next_voters(race.quorum.raft.in_log.last())
}

/// The members whose fencing is paused, for the node that fences for this one's half. They are named whether they vote or not,
/// because a node whose log is behind may count other voters.
pub(crate) fn paused_members(roster: &Roster<'_>, pauses: ActivePauses<'_>) -> Vec<NodeName> {
    let may_be_paused = pauses.pause_deadline().is_some() && roster.members.len() > 2;
    let members = roster.members.keys();
    members
        .filter(|n| may_be_paused && pauses.is_paused(n, Action::Off))
        .cloned()
        .collect()
}

/// Whether another voter of this half knows that fencing of any voter is paused.
pub(crate) fn knows_of_pause(race: &Race<'_>) -> bool {
    let half = &race.half;
    let mut paused = half
        .with
        .iter()
        .flat_map(|n| race.statuses.published(n).paused());
    paused.any(|n| half.rivals.contains(n) || half.with.contains(n) || *n == **race.roster.me())
}
