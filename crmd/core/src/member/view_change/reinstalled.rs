//! A member has been reinstalled, and its successor asks to join (safety.md, 43).
//!
//! The successor has no vote, and knows nothing of the log. It shows at most that the member's last life has ended, if it runs on
//! the same hardware. A quorum of the others records that. Only in a pair does the remaining node go on without one.

use super::{
    founding::{entries_of, founding, generation_after},
    own_state::OwnState,
};
use crate::{
    Successor,
    command::{Command, Severity},
    member::{
        Outbox,
        fencing::evidence::Proofs,
        findings::{Finding, LASTING_MS, finding},
        peers::roster::Roster,
        quorum::Quorum,
    },
    message::Proof,
    state::MemberState,
};
use protocol::{
    fencing::Grade,
    ids::{NodeName, RaftId},
    view::ABSENT,
};
use std::collections::BTreeMap;

/// How long a request counts. A successor repeats it every second, unless other listed nodes keep it waiting.
const FRESH_MS: u64 = 30_000;
/// The pause between two attempts to go on without the other node of a pair.
const AGAIN_MS: u64 = 5_000;

/// The latest request for each member's place.
#[derive(Clone, Debug, Default)]
pub(crate) struct Successors {
    /// By the Raft id of the member, with the time of the request.
    asked: BTreeMap<RaftId, (Successor, u64)>,
    again_ms: u64,
}

impl Successors {
    pub(crate) fn is_empty(&self) -> bool {
        self.asked.is_empty()
    }

    /// Notes a request for the place of the member with this Raft id.
    pub(crate) fn note_request(&mut self, now_ms: u64, member: RaftId, successor: Successor) {
        self.asked
            .retain(|_, (_, at_ms)| now_ms < *at_ms + FRESH_MS);
        self.asked.insert(member, (successor, now_ms));
    }

    /// Notes an attempt to go on without the other node of a pair.
    pub(crate) fn note_attempt(&mut self, now_ms: u64) {
        self.again_ms = now_ms + AGAIN_MS;
    }

    /// The machine that asks for a member's place, unless that member is still heard.
    fn of(&self, roster: &Roster<'_>, node: &NodeName) -> Option<&Successor> {
        let (successor, at_ms) = self.asked.get(&roster.raft_id_of(node)?)?;
        let heard_ms = roster.word_ms(node).max(roster.woke_ms);
        let is_silent = heard_ms + roster.settings.failure_timeout_ms <= *at_ms;
        (is_silent && roster.ms() < at_ms + FRESH_MS && node != roster.me()).then_some(successor)
    }

    /// The proof that a member's lives have ended, if its own hardware has booted with an empty disk.
    pub(crate) fn proof(&self, proofs: &Proofs<'_>, node: &NodeName) -> Option<Proof> {
        self.of(&proofs.roster, node)?
            .is_rebooted_hardware
            .then(|| proofs.proof_by_report(node, Grade::NewLife, ""))
    }

    /// The other node of a pair, if it has a successor, and this node may go on once it is proven down. This node's log may be too old
    /// to show that the cluster has grown, so the successor's list must agree.
    pub(crate) fn replaced_partner<'a>(
        &self,
        quorum: &Quorum<'a>,
        state: OwnState,
    ) -> Option<&'a NodeName> {
        let (members, own) = (quorum.roster.members, quorum.roster.identity.member.raft_id);
        let other = members.keys().find(|node| *node != quorum.roster.me())?;
        let is_pair = self.of(&quorum.roster, other)?.listed_nodes == 2 && members.len() == 2;
        let needs_it = state.is_stuck && (!quorum.raft.has_only_voter(own) || state.doubts_own_log);
        let is_able =
            quorum.has_listened() && state.is_fit && !quorum.roster.is_witness(quorum.roster.me());
        (is_pair && needs_it && is_able && !was_outlived_by(quorum, other)).then_some(other)
    }

    /// The proof with which this node goes on now without the other node of a pair. `reported_off` is a node that a device has just
    /// reported as off, with that device.
    pub(crate) fn proof_of_replaced_partner(
        &self,
        quorum: &Quorum<'_>,
        state: OwnState,
        proofs: &Proofs<'_>,
        reported_off: Option<(&NodeName, &str)>,
    ) -> Option<Proof> {
        let other = self
            .replaced_partner(quorum, state)
            .filter(|_| self.again_ms <= quorum.roster.ms())?;
        if let Some((who, _)) = proofs.word_about(other) {
            return Some(proofs.proof_by_report(other, Grade::Human, who));
        }
        if let Some((_, device)) = reported_off.filter(|(node, _)| *node == other) {
            return Some(proofs.proof_by_report(other, Grade::VerifiedOff, device));
        }
        // A node that has missed a removal may have left the services to the removed member.
        self.proof(proofs, other)
            .filter(|_| quorum.log.lineage.removals_missed_by(other) == 0)
    }

    /// Says why a successor is not let in.
    pub(crate) fn concern(&self, quorum: &Quorum<'_>, state: OwnState) -> Option<Finding> {
        let me = quorum.roster.me();
        let mut members = quorum.roster.members.keys();
        let node = members.find(|node| self.of(&quorum.roster, node).is_some())?;
        if !state.is_stuck {
            let what = format!(
                "A newly installed {node} asks to join, but resources of the former {node} may still be running"
            );
            let next = format!(
                "if it is the same machine, reboot it; otherwise make sure that the former one is off, then run: stonith_admin --confirm {node}"
            );
            let waits = state.leads && quorum.log.may_run_on(node);
            return waits.then(|| finding("fencing", node, LASTING_MS, what, next).perhaps_slow());
        }
        if self.replaced_partner(quorum, state).is_some() {
            let what = format!(
                "A newly installed {node} asks to join, but nothing proves that the former {node} has stopped"
            );
            let next = format!(
                "make sure that the former {node} is off, or has been rebooted, then run on {me}: stonith_admin --confirm {node}"
            );
            return Some(finding(ABSENT, node, LASTING_MS, what, next).hidden());
        }
        let what = format!(
            "{node} has been reinstalled and cannot vote, and {me} may lack the latest changes"
        );
        let first = match quorum.roster.members.len() {
            2 => format!("start {node} from its former disk"),
            _ => "start the other members that still have their disks".to_owned(),
        };
        let next = format!(
            "{first}; or give those changes up, on {me}: systole cluster takeover, which switches {node} off; then run corosync-cfgtool -R, and switch {node} on again"
        );
        Some(finding("quorum", node, LASTING_MS, what, next).hidden())
    }
}

/// Why the successor of a member cannot join yet.
pub(crate) fn obstacle_to_join(
    quorum: &Quorum<'_>,
    is_stuck: bool,
    node: &NodeName,
) -> Option<String> {
    let why = if quorum.roster.is_present(node) {
        format!("another machine is still running as {node}")
    } else if is_stuck {
        "it has no quorum, and a reinstalled node has no vote".to_owned()
    } else if quorum.log.may_run_on(node) {
        format!("the former {node} is not yet proven to be down")
    } else {
        quorum.log.lockspaces.obstacle_to_forgetting(node)?
    };
    Some(format!("{why}: see `systole status` there"))
}

/// Begins a generation without the other node of a pair, which holds the promotions if that may have newer data.
pub(crate) fn go_on(
    quorum: &Quorum<'_>,
    state: OwnState,
    wall_s: i64,
    proof: &Proof,
    out: &mut Outbox,
) {
    let roster = &quorum.roster;
    let (me, node) = (roster.me(), &proof.node);
    let text = format!(
        "{node} has been reinstalled: {me} leads alone until it has joined; any change that {node} made while {me} was off is lost"
    );
    out.log(Severity::Warning, text);
    let generation = generation_after(roster, state, quorum.raft.term, me);
    let mut founding = founding(
        quorum,
        generation,
        &[me.clone()].into(),
        roster.is_admitted(),
    );
    founding
        .facts
        .extend(entries_of(roster, wall_s, proof, "off"));
    out.push(Command::FoundGeneration(founding));
}

/// Whether the log shows that a member has gone on without this node, and so may have had later changes.
fn was_outlived_by(quorum: &Quorum<'_>, other: &NodeName) -> bool {
    let is_active = |node| {
        quorum
            .roster
            .members
            .get(node)
            .is_some_and(MemberState::is_active)
    };
    let (sets, own) = (&quorum.raft.in_log, quorum.roster.identity.member.raft_id);
    let votes = !sets.is_empty() && sets.iter().all(|set| set.contains(&own));
    !votes || !is_active(quorum.roster.me()) && is_active(other)
}
