//! Keeps a node that has booted from serving until it knows that nobody has gone on without it (safety.md, 34).
//!
//! Whoever goes on proves every other member off first. So once this is known, it holds until the next boot. Where it cannot be
//! known, the node waits until it has begun a generation itself.
//!
//! The only voter of a log could elect itself, although its disk may have been restored. Its first entry would then make the old log
//! look like the newest. So it does not even stand for election until it has compared its log with another member's.
//! A member without a log says so when it is asked. Of a newcomer, that shows that it has not gone on itself. Any other has lost its
//! log, and may have newer data all the same.

use super::{Confirmed, Observed, positions::Positions, reconcile};
use crate::{
    broken::{self, Breakage, Omission},
    generation::{self, Position, is_foreign},
    member::{
        findings::{Finding, LASTING_MS, finding},
        peers::roster::Roster,
        quorum::Quorum,
        view_change::{own_state::OwnState, reinstalled::Successors, takeover::names},
    },
};
use protocol::{
    ids::{NodeName, RaftId},
    view::ABSENT,
};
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
    /// When each member has last said that it has no log.
    empty_ms: BTreeMap<RaftId, u64>,
    /// The highest Raft id that has greeted or answered this node. If the log lacks it, the cluster has gone on without this log.
    latest_member: RaftId,
}

impl BootGuard {
    pub(crate) fn lift(&mut self) {
        self.is_lifted = true;
    }

    pub(crate) fn note_vote(&mut self, generation: u64) {
        self.voted_for = Some(generation);
    }

    pub(crate) fn note_comparison(&mut self) {
        self.has_compared = true;
    }

    pub(crate) fn note_member(&mut self, id: RaftId) {
        self.latest_member = self.latest_member.max(id);
    }

    pub(crate) fn note_empty_log(&mut self, now_ms: u64, of: Option<RaftId>) {
        self.empty_ms.extend(of.zip(Some(now_ms)));
    }

    /// Whether this node has just found that its log is as good as those of the others.
    pub(super) fn is_log_confirmed(&self, seen: &Observed<'_>, positions: &Positions) -> bool {
        if self.has_compared {
            return false;
        }
        let hears_all = || positions.present(&seen.roster).len() == seen.roster.members.len();
        seen.state.leads
            || seen.state.doubts_own_log
                && (positions.all().any(|(_, p)| vouches(seen, p))
                    || self.is_among_empty_logs(&seen.roster, &seen.confirmed))
                && positions.all().all(|(_, p)| p.service.is_none())
                && !positions.awaits_foreigner()
                && reconcile::prevailing(&seen.quorum, seen.state, positions, None).is_none()
                && reconcile::longer(&seen.quorum, seen.state, positions, false).is_none()
                && (hears_all() || seen.quorum.has_listened())
    }

    /// The other node of a pair, if its devices are to be asked whether it is off. It is never fenced to find that out.
    pub(crate) fn due_question(&self, seen: &Observed<'_>) -> Option<NodeName> {
        seen.missing_partner
            .filter(|_| self.ask_ms <= seen.roster.ms())
            .cloned()
    }

    pub(crate) fn note_question(&mut self, now_ms: u64) {
        self.ask_ms = now_ms + ASK_AGAIN_MS;
    }

    /// Takes the answer of a node's devices. `off_by` is a verified device that says "off", if none contradicts it.
    pub(crate) fn power_said(&mut self, now_ms: u64, node: &NodeName, off_by: Option<&str>) {
        self.off = off_by.map(|device| (node.clone(), now_ms, device.to_owned()));
    }

    pub(super) fn may_lift(&self, seen: &Observed<'_>, positions: &Positions) -> bool {
        if self.is_lifted || seen.state.doubts_own_log {
            return false;
        }
        let has_founded = self.voted_for == Some(generation::of(seen.quorum.raft.log_end.0));
        if has_founded
            || seen.roster.is_unbooted()
            || seen.state.has_lease
            || seen.hears_serving_coordinator()
        {
            return true;
        }
        // Only a leader has applied its whole log, and so knows all members.
        if !seen.state.leads
            || positions.awaits_foreigner()
            || reconcile::prevailing(&seen.quorum, seen.state, positions, None).is_some()
        {
            return false;
        }
        let unknown = unknown(seen, positions);
        let are_too_few = !seen.may_have_gone_on(&unknown);
        are_too_few && seen.quorum.has_listened()
            || positions
                .all()
                .any(|(_, p)| vouches(seen, p) && p.is_unbooted)
    }

    /// Says for whom a leader or the only voter waits.
    pub(super) fn concern(&self, seen: &Observed<'_>, positions: &Positions) -> Option<Finding> {
        if !seen.state.doubts_own_log && (!seen.state.is_held_back || !seen.state.leads) {
            return None;
        }
        let (me, unknown) = (seen.roster.me(), unknown(seen, positions));
        // A majority needs no person.
        if seen
            .roster
            .is_most_members(&positions.present(&seen.roster))
            && seen.quorum.goes_on_without_voters()
        {
            return None;
        }
        let is_overdue =
            seen.state.doubts_own_log && seen.roster.woke_ms + seen.grace_ms <= seen.roster.ms();
        let node = unknown.iter().find(|node| {
            (seen.roster.is_gone(node) || is_overdue && positions.of(node).is_none())
                && !self.has_never_run(&seen.roster, node)
                && positions.confirmed_by(&seen.confirmed, node).is_none()
        })?;
        let what = format!(
            "{me} has booted, and starts nothing because {} may have gone on without it",
            names(&unknown)
        );
        let next = match self.has_empty_log(&seen.roster, node) {
            true => format!(
                "{node} is running but has lost its log, so it cannot tell; to go on with the data on {me}, switch {node} off, run on {me}: stonith_admin --confirm {node}, and switch it on again"
            ),
            false => format!(
                "start those nodes or repair the network; if you have seen that all of them are off, run for each, within a minute, on {me}: stonith_admin --confirm {node}"
            ),
        };
        Some(finding(ABSENT, node, LASTING_MS, what, next).hidden())
    }

    /// Whether the others may have begun a generation without this node.
    pub(crate) fn may_be_left_out(&self, quorum: &Quorum<'_>) -> bool {
        !self.is_lifted
            && quorum.may_be_left_out()
            && !broken::is(Breakage::MinorityServesAfterABoot)
    }

    /// Whether this node has booted as the only voter, and nothing but its own disk says that its log is the newest.
    pub(crate) fn doubts_own_log(&self, quorum: &Quorum<'_>, distrusts_log: bool) -> bool {
        !self.has_compared
            && quorum
                .raft
                .has_only_voter(quorum.roster.identity.member.raft_id)
            && !quorum.roster.is_unbooted()
            && quorum.roster.members.len() > 1
            && !quorum.ignores_quorum()
            && !distrusts_log
            && !broken::omits(Omission::OwnDiskIsBelieved)
            && !broken::is(Breakage::MinorityServesAfterABoot)
    }

    fn has_empty_log(&self, roster: &Roster<'_>, node: &NodeName) -> bool {
        let said_ms = roster
            .raft_id_of(node)
            .and_then(|id| self.empty_ms.get(&id));
        said_ms.is_some_and(|ms| roster.ms() < ms + OFF_MS)
    }

    fn has_never_run(&self, roster: &Roster<'_>, node: &NodeName) -> bool {
        self.has_empty_log(roster, node) && !roster.was_ever_admitted(node)
    }

    /// Whether some members have no log yet, and a person has confirmed that all others are off.
    fn is_among_empty_logs(&self, roster: &Roster<'_>, confirmed: &Confirmed<'_>) -> bool {
        let mut others = roster.members.keys().filter(|node| *node != roster.me());
        others.clone().any(|node| self.has_never_run(roster, node))
            && others.all(|node| self.has_never_run(roster, node) || confirmed.contains_key(node))
    }

    /// The other node of a pair, if this one waits for it after a boot, and its devices may be believed. A node that has missed a
    /// removal does not know that it is one of a pair: it may have left the services to the removed member.
    pub(crate) fn missing_partner<'a>(
        &self,
        quorum: &Quorum<'a>,
        state: OwnState,
        successors: &Successors,
        may_believe_devices: impl FnOnce(&NodeName) -> bool,
    ) -> Option<&'a NodeName> {
        let members = quorum.roster.members;
        let other = members.keys().find(|node| *node != quorum.roster.me())?;
        let is_pair = members.len() == 2
            && quorum.log.lineage.removals_missed_by(other) == 0
            && self.latest_member <= quorum.log.last_raft_id;
        let waits = || {
            state.doubts_own_log
                || !quorum.roster.is_admitted()
                    && successors.replaced_partner(quorum, state).is_some()
        };
        let is_missing = is_pair && waits() && quorum.roster.is_gone(other);
        (is_missing && may_believe_devices(other)).then_some(other)
    }

    /// The device that has just reported the missing partner as off, with that node.
    pub(crate) fn reported_off(
        &self,
        now_ms: u64,
        partner: Option<&NodeName>,
    ) -> Option<(&NodeName, &str)> {
        let (node, at_ms, device) = self.off.as_ref()?;
        (now_ms < at_ms + OFF_MS && partner == Some(node)).then_some((node, device))
    }
}

/// Whether a member was in this node's generation after this daemon had started.
fn vouches(seen: &Observed<'_>, position: &Position) -> bool {
    !is_foreign(seen.quorum.raft.term, position.term)
        && position.hears.get(seen.roster.me()) == Some(&seen.roster.run())
}

/// The members that may be in a later generation.
fn unknown(seen: &Observed<'_>, positions: &Positions) -> BTreeSet<NodeName> {
    let others = seen
        .roster
        .members
        .keys()
        .filter(|node| *node != seen.roster.me());
    others
        .filter(|node| !positions.of(node).is_some_and(|p| vouches(seen, p)))
        .cloned()
        .collect()
}

impl Observed<'_> {
    /// The members that may have no log, while this node doubts its own. They greet, but send nothing else unless they are asked.
    pub(super) fn members_to_ask(&self) -> impl Iterator<Item = &NodeName> {
        let roster = &self.roster;
        let only_greets = |node: &NodeName| {
            let peer = roster.membership.peer(node);
            peer.is_some_and(|peer| peer.greeter.is_some()) && !roster.is_present(node)
        };
        roster.members.keys().filter(move |node| {
            self.state.doubts_own_log
                && *node != roster.me()
                && (!roster.was_ever_admitted(node) || only_greets(node))
        })
    }

    /// Whether there may have been a later generation while the nodes that are here were off: of these members, or of suspects.
    pub(super) fn may_have_gone_on(&self, absent: &BTreeSet<NodeName>) -> bool {
        self.quorum.could_go_on(absent.iter()) && !self.quorum.ignores_quorum()
            || self.quorum.suspects().next().is_some()
    }

    fn hears_serving_coordinator(&self) -> bool {
        let beat = self
            .coordinator
            .and_then(|node| self.roster.membership.peer(node)?.beat.as_ref());
        beat.is_some_and(|beat| beat.lease_ms > 0 && !is_foreign(self.quorum.raft.term, beat.term))
    }
}
