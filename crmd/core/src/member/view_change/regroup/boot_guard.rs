//! Keeps a node that has booted from serving until it knows that nobody has gone on without it (safety.md, 34).
//!
//! Whoever goes on proves every other member off first. So once this is known, it holds until the next boot. Where it cannot be
//! known, the node waits until it has begun a generation itself.
//!
//! The only voter of a log could elect itself, although its disk may have been restored. Its first entry would then make the old log
//! look like the newest. So it does not even stand for election until it has compared its log with another member's.
//! A newcomer without a log says so when it is asked. That shows only that it has not gone on itself.

use super::{positions::Positions, reconcile};
use crate::{
    broken::{self, Breakage, Omission},
    generation::{self, ABSENT, Position, is_foreign},
    ids::{NodeName, RaftId},
    level::Level,
    member::{
        Facts,
        reports::concerns::{Finding, LASTING_MS, finding},
        view_change::takeover::names,
    },
};
use cib::fencing::Action;
use std::collections::{BTreeMap, BTreeSet};

/// The pause between two questions about the power of the other node of a pair.
const ASK_AGAIN_MS: u64 = 3_000;
/// How long the answer "off" counts, or that of a newcomer without a log. No machine boots and begins to serve in that time.
const OFF_MS: u64 = 5_000;

/// Whether this run of the daemon knows that its generation is the present one.
#[derive(Clone, Debug, Default)]
pub(crate) struct BootGuard {
    is_lifted: bool,
    /// The generation that this run has last voted for.
    voted_for: Option<u64>,
    /// This run has found no longer log than its own, or has been elected.
    has_compared: bool,
    /// When the devices may next be asked about the other node of a pair.
    ask_ms: u64,
    /// The node that they have last reported as off, when, and which of them.
    off: Option<(NodeName, u64, String)>,
    /// When each newcomer has last said that it has no log.
    empty_ms: BTreeMap<RaftId, u64>,
    /// The highest Raft id that has greeted this node. If the log lacks it, the cluster has gone on without this log.
    greeted_by: RaftId,
}

impl BootGuard {
    pub(super) fn lift(&mut self) {
        self.is_lifted = true;
    }

    pub(super) fn note_vote(&mut self, generation: u64) {
        self.voted_for = Some(generation);
    }

    pub(super) fn note_comparison(&mut self) {
        self.has_compared = true;
    }

    pub(crate) fn note_greeting(&mut self, by: RaftId) {
        self.greeted_by = self.greeted_by.max(by);
    }

    pub(super) fn note_empty_log(&mut self, now_ms: u64, of: Option<RaftId>) {
        self.empty_ms.extend(of.zip(Some(now_ms)));
    }

    /// Whether this node has just found that its log is as good as those of the others.
    pub(super) fn is_log_confirmed(&self, facts: &Facts, positions: &Positions) -> bool {
        if self.has_compared {
            return false;
        }
        let hears_all = || positions.present(facts).len() == facts.state.members.len();
        facts.leads.is_some()
            || facts.doubts_own_log()
                && (positions.all().any(|(_, p)| vouches(facts, p)) || facts.is_among_empty_logs())
                && positions.all().all(|(_, p)| p.service.is_none())
                && !positions.awaits_foreigner()
                && reconcile::prevailing(facts, positions, None).is_none()
                && reconcile::longer(facts, positions, false).is_none()
                && (hears_all() || facts.quorum().has_listened())
    }

    /// The other node of a pair, if its devices are to be asked whether it is off. It is never fenced to find that out.
    pub(super) fn due_question(&self, facts: &Facts) -> Option<NodeName> {
        facts
            .missing_partner()
            .filter(|_| self.ask_ms <= facts.ms())
            .cloned()
    }

    pub(super) fn note_question(&mut self, now_ms: u64) {
        self.ask_ms = now_ms + ASK_AGAIN_MS;
    }

    /// Takes the answer of a node's devices. `off_by` is a verified device that says "off", if none contradicts it.
    pub(super) fn power_said(&mut self, now_ms: u64, node: &NodeName, off_by: Option<&str>) {
        self.off = off_by.map(|device| (node.clone(), now_ms, device.to_owned()));
    }

    pub(super) fn may_lift(&self, facts: &Facts, positions: &Positions) -> bool {
        if self.is_lifted || facts.doubts_own_log() {
            return false;
        }
        let has_founded = self.voted_for == Some(generation::of(facts.raft.log_end.0));
        if has_founded
            || facts.roster().is_unbooted()
            || facts.has_lease()
            || facts.hears_serving_coordinator()
        {
            return true;
        }
        // Only a leader has applied its whole log, and so knows all members.
        if facts.leads.is_none()
            || positions.awaits_foreigner()
            || reconcile::prevailing(facts, positions, None).is_some()
        {
            return false;
        }
        let unknown = unknown(facts, positions);
        let are_too_few = !facts.may_have_gone_on(&unknown, positions);
        are_too_few && facts.quorum().has_listened()
            || positions
                .all()
                .any(|(_, p)| vouches(facts, p) && p.is_unbooted)
    }

    /// Says for whom a leader or the only voter waits.
    pub(super) fn concern(&self, facts: &Facts, positions: &Positions) -> Option<Finding> {
        if !facts.doubts_own_log() && (!facts.is_held_back() || facts.leads.is_none()) {
            return None;
        }
        let (me, unknown) = (facts.me(), unknown(facts, positions));
        // A majority needs no person.
        if facts.roster().is_most_members(&positions.present(facts))
            && facts.quorum().goes_on_without_voters()
        {
            return None;
        }
        let is_overdue = facts.doubts_own_log() && facts.woke_ms + facts.grace_ms() <= facts.ms();
        let node = unknown.iter().find(|node| {
            (facts.roster().is_gone(node) || is_overdue && positions.of(node).is_none())
                && !facts.has_empty_log(node)
                && positions.confirmed_by(facts, node).is_none()
        })?;
        let what = format!(
            "{me} has booted, and starts nothing because {} may have gone on without it",
            names(&unknown)
        );
        let next = format!(
            "start those nodes or repair the network; if you have seen that all of them are off, run for each, within a minute, on {me}: stonith_admin --confirm {node}"
        );
        Some(finding(ABSENT, node, LASTING_MS, what, next).hidden())
    }
}

/// Whether a member was in this node's generation after this daemon had started.
fn vouches(facts: &Facts, position: &Position) -> bool {
    !is_foreign(facts.raft.term, position.term)
        && position.hears.get(facts.me()) == Some(&facts.roster().run())
}

/// The members that may be in a later generation.
fn unknown(facts: &Facts, positions: &Positions) -> BTreeSet<NodeName> {
    let others = facts
        .state
        .members
        .keys()
        .filter(|node| *node != facts.me());
    others
        .filter(|node| !positions.of(node).is_some_and(|p| vouches(facts, p)))
        .cloned()
        .collect()
}

impl Facts {
    /// Whether this node must not serve, because the others may have begun a generation without it.
    pub(crate) fn is_held_back(&self) -> bool {
        self.doubts_own_log()
            || !self.boot_guard.is_lifted
                && self.quorum().may_be_left_out()
                && !broken::is(Breakage::MinorityServesAfterABoot)
    }

    /// Whether this node has booted as the only voter, and nothing but its own disk says that its log is the newest.
    pub(crate) fn doubts_own_log(&self) -> bool {
        !self.boot_guard.has_compared
            && self.raft.has_only_voter(self.identity.member.raft_id)
            && !self.roster().is_unbooted()
            && self.state.members.len() > 1
            && self.state.level() >= Level::THREE
            && !self.quorum().ignores_quorum()
            && !self.split_brain.distrusts_log()
            && !broken::omits(Omission::OwnDiskIsBelieved)
            && !broken::is(Breakage::MinorityServesAfterABoot)
    }

    /// The members that were never admitted, while this node doubts its log. Without a log they send nothing unless they are asked.
    pub(super) fn newcomers_to_ask(&self) -> impl Iterator<Item = &NodeName> {
        let members = self.state.members.iter();
        let new = members.filter(|(node, m)| {
            m.admitted.is_none() && *node != self.me() && self.doubts_own_log()
        });
        new.map(|(node, _)| node)
    }

    /// The answer of such a member. No other position has the term 0.
    pub(super) fn position_without_log(&self) -> Position {
        Position {
            raft_id: Some(self.identity.member.raft_id),
            ..Position::default()
        }
    }

    fn has_empty_log(&self, node: &NodeName) -> bool {
        let said_ms = self
            .roster()
            .raft_id_of(node)
            .and_then(|id| self.boot_guard.empty_ms.get(&id));
        said_ms.is_some_and(|ms| self.ms() < ms + OFF_MS)
    }

    /// Whether some members have no log yet, and a person has confirmed that all others are off.
    fn is_among_empty_logs(&self) -> bool {
        let mut others = self.state.members.keys().filter(|node| *node != self.me());
        others.clone().any(|node| self.has_empty_log(node))
            && others
                .all(|node| self.has_empty_log(node) || self.proofs().word_about(node).is_some())
    }

    /// Whether the other node of a pair has just been reported as off, while this one waits for it after a boot.
    pub(super) fn is_reported_off(&self, node: &NodeName) -> bool {
        self.reported_off_by(node).is_some()
    }

    /// The device that has reported that.
    pub(crate) fn reported_off_by(&self, node: &NodeName) -> Option<&str> {
        let (of, at_ms, device) = self.boot_guard.off.as_ref()?;
        let counts = of == node && self.ms() < at_ms + OFF_MS;
        (counts && self.missing_partner() == Some(node)).then_some(device)
    }

    /// The other node of a pair, if this one waits for it after a boot, and its devices may be believed. A node that has missed a
    /// removal does not know that it is one of a pair: it may have left the services to the removed member.
    fn missing_partner(&self) -> Option<&NodeName> {
        let members = &self.state.members;
        let other = members.keys().find(|node| *node != self.me())?;
        let is_pair = members.len() == 2
            && self.state.lineage.removals_missed_by(other) == 0
            && self.boot_guard.greeted_by <= self.state.last_raft_id;
        let waits = || {
            self.doubts_own_log()
                || !self.roster().is_admitted() && self.replaced_partner().is_some()
        };
        let is_missing = is_pair && waits() && self.roster().is_gone(other);
        (is_missing && self.options.fencing && !self.pauses().is_paused(other, Action::Off))
            .then_some(other)
    }

    /// Whether there may have been a later generation while the nodes that are here were off: of these members, or of suspects.
    /// Release 0.2.0 does not begin a generation for suspects, so nobody waits for that beside it.
    pub(super) fn may_have_gone_on(
        &self,
        absent: &BTreeSet<NodeName>,
        positions: &Positions,
    ) -> bool {
        let are_all_new = positions
            .all()
            .all(|(_, position)| position.spares.is_some());
        self.quorum().could_go_on(absent.iter()) && !self.quorum().ignores_quorum()
            || are_all_new && self.quorum().suspects().next().is_some()
    }

    fn hears_serving_coordinator(&self) -> bool {
        let beat = self
            .coordinator()
            .and_then(|node| self.membership.peer(node)?.beat.as_ref());
        beat.is_some_and(|beat| beat.lease_ms > 0 && !is_foreign(self.raft.term, beat.term))
    }
}
