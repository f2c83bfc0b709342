//! A member has been reinstalled, and its successor asks to join (safety.md, 43).
//!
//! The successor has no vote, and knows nothing of the log. It shows at most that the member's last life has ended, if it runs on
//! the same hardware. A quorum of the others records that. Only in a pair does the remaining node go on without one.

use crate::{
    Successor,
    command::{Command, Severity},
    entry::Grade,
    generation::ABSENT,
    ids::{NodeName, RaftId},
    level::Level,
    member::{
        Facts, Local,
        reports::concerns::{Finding, LASTING_MS, finding},
    },
    message::Proof,
    state::MemberState,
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

impl Facts {
    /// The machine that asks for a member's place, unless that member is still heard.
    fn successor_of(&self, node: &NodeName) -> Option<&Successor> {
        let (successor, at_ms) = self
            .successors
            .asked
            .get(&self.roster().raft_id_of(node)?)?;
        let heard_ms = self.roster().word_ms(node).max(self.woke_ms);
        let is_silent = heard_ms + self.settings.failure_timeout_ms <= *at_ms;
        (is_silent && self.ms() < at_ms + FRESH_MS && node != self.me()).then_some(successor)
    }

    /// The proof that a member's lives have ended, if its own hardware has booted with an empty disk.
    pub(crate) fn proof_by_successor(&self, node: &NodeName) -> Option<Proof> {
        self.successor_of(node)?
            .is_rebooted_hardware
            .then(|| self.proofs().proof_by_report(node, Grade::NewLife, ""))
    }

    /// The other node of a pair, if it has a successor, and this node may go on once it is proven down. This node's log may be too old
    /// to show that the cluster has grown, so the successor's list must agree.
    pub(super) fn replaced_partner(&self) -> Option<&NodeName> {
        let (members, own) = (&self.state.members, self.identity.member.raft_id);
        let other = members.keys().find(|node| *node != self.me())?;
        let is_pair = self.successor_of(other)?.listed_nodes == 2 && members.len() == 2;
        let needs_it = self.is_stuck() && (!self.raft.has_only_voter(own) || self.doubts_own_log());
        let is_able = self.quorum().has_listened()
            && self.is_fit()
            && !self.is_witness(self.me())
            && self.state.level() >= Level::THREE;
        (is_pair && needs_it && is_able && !self.was_outlived_by(other)).then_some(other)
    }

    /// Whether the log shows that a member has gone on without this node, and so may have had later changes.
    fn was_outlived_by(&self, other: &NodeName) -> bool {
        let is_active = |node| {
            self.state
                .members
                .get(node)
                .is_some_and(MemberState::is_active)
        };
        let (sets, own) = (&self.raft.in_log, self.identity.member.raft_id);
        let votes = !sets.is_empty() && sets.iter().all(|set| set.contains(&own));
        !votes || !is_active(self.me()) && is_active(other)
    }

    /// The proof with which this node goes on now without the other node of a pair.
    pub(super) fn proof_of_replaced_partner(&self) -> Option<Proof> {
        let other = self
            .replaced_partner()
            .filter(|_| self.successors.again_ms <= self.ms())?;
        if let Some((who, _)) = self.proofs().word_about(other) {
            return Some(self.proofs().proof_by_report(other, Grade::Human, who));
        }
        if let Some(device) = self.reported_off_by(other) {
            return Some(
                self.proofs()
                    .proof_by_report(other, Grade::VerifiedOff, device),
            );
        }
        // A node that has missed a removal may have left the services to the removed member.
        self.proof_by_successor(other)
            .filter(|_| self.state.lineage.removals_missed_by(other) == 0)
    }

    /// Says why a successor is not let in.
    pub(crate) fn waiting_successor(&self) -> Option<Finding> {
        let me = self.me();
        let mut members = self.state.members.keys();
        let node = members.find(|node| self.successor_of(node).is_some())?;
        if !self.is_stuck() {
            let what = format!(
                "A newly installed {node} asks to join, but resources of the former {node} may still be running"
            );
            let next = format!(
                "if it is the same machine, reboot it; otherwise make sure that the former one is off, then run: stonith_admin --confirm {node}"
            );
            let waits = self.leads.is_some() && self.state.may_run_on(node);
            return waits.then(|| finding("fencing", node, LASTING_MS, what, next).perhaps_slow());
        }
        if self.replaced_partner().is_some() {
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
        let first = match self.state.members.len() {
            2 => format!("start {node} from its former disk"),
            _ => "start the other members that still have their disks".to_owned(),
        };
        let next = format!(
            "{first}; or give those changes up, on {me}: systole cluster takeover, which switches {node} off; then run corosync-cfgtool -R, and switch {node} on again"
        );
        Some(finding("quorum", node, LASTING_MS, what, next).hidden())
    }
}

impl Local {
    /// Notes a successor's request. Returns why it cannot join yet.
    pub(crate) fn successor_asks(&mut self, successor: Successor) -> Option<String> {
        let node = successor.node.clone();
        let (id, ms) = (self.facts.roster().raft_id_of(&node)?, self.facts.ms());
        let asked = &mut self.facts.successors.asked;
        asked.retain(|_, (_, at_ms)| ms < *at_ms + FRESH_MS);
        asked.insert(id, (successor, ms));
        let why = if self.facts.is_present(&node) {
            format!("another machine is still running as {node}")
        } else if self.facts.is_stuck() {
            "it has no quorum, and a reinstalled node has no vote".to_owned()
        } else if self.facts.state.may_run_on(&node) {
            format!("the former {node} is not yet proven to be down")
        } else {
            return None;
        };
        Some(format!("{why}: see `systole status` there"))
    }

    /// Begins a generation without the other node of a pair, which holds the promotions if that may have newer data.
    pub(super) fn go_on_for_successor(&mut self, proof: &Proof) {
        self.facts.successors.again_ms = self.facts.ms() + AGAIN_MS;
        let (me, node) = (self.facts.me().clone(), &proof.node);
        let text = format!(
            "{node} has been reinstalled: {me} leads alone until it has joined; any change that {node} made while {me} was off is lost"
        );
        self.out.log(Severity::Warning, text);
        let generation = self.facts.generation_after(self.facts.raft.term, &me);
        let mut founding =
            self.facts
                .founding(generation, &[me].into(), self.facts.roster().is_admitted());
        founding.facts.extend(self.facts.entries_of(proof, "off"));
        self.out.push(Command::FoundGeneration(founding));
    }
}
