//! Split brain: two nodes under one cluster name each lead alone, because each has the other recorded as down although
//! it is up (safety.md, 18). An operator or a device was wrong, or a machine that had been given up was switched on
//! again. Their logs have diverged, and their resources run twice.
//!
//! If both serve, the one that led in the lower term gives way: it stops everything, and takes over the other's state
//! when it comes back. A node that the others no longer accept as a member starts nothing.

use crate::{
    command::{Command, Severity},
    invariant::{Checked, ensure},
    member::{Outbox, fencing::evidence::Proofs, peers::roster::Roster, quorum::Quorum},
    message::Beat,
    state::MemberState,
};
use protocol::ids::{NodeName, Term};
use std::collections::BTreeSet;

/// What this node knows about a rival cluster of the same name.
#[derive(Clone, Debug, Default)]
pub(crate) struct SplitBrain {
    /// This node gives way to the other cluster.
    gives_way: bool,
    /// This node gave way, and does not have the other cluster's state yet.
    distrusts_log: bool,
    /// A member that no longer accepts this node as one.
    disowned_by: Option<NodeName>,
    warned_of: BTreeSet<NodeName>,
}

/// Which of two clusters of one name goes on.
pub(crate) enum Rival {
    /// The other one, for this reason.
    Prevails(String),
    /// That of this node.
    Yields,
}

/// What this node can hold against another one that claims to lead.
#[derive(Debug, Default)]
pub(crate) struct OwnClaim<'a> {
    /// The latest term that it obeys.
    pub(crate) term: Term,
    /// It is the coordinator, and has a quorum.
    pub(crate) may_coordinate: bool,
    pub(crate) doubts_own_log: bool,
    /// The result of [`down_by_word_only`].
    pub(crate) down_by_word_only: Vec<&'a NodeName>,
}

impl SplitBrain {
    /// What always holds.
    pub(crate) fn check(&self, is_quarantined: bool) -> Checked {
        let holds = !self.distrusts_log || is_quarantined;
        ensure(holds, "a node that distrusts its log is quarantined")
    }

    pub(crate) fn distrusts_log(&self) -> bool {
        self.distrusts_log
    }

    /// Whether this node is giving way to another cluster.
    pub(crate) fn gives_way(&self) -> bool {
        self.gives_way
    }

    /// Whether a known member has a cluster that excludes this node.
    pub(crate) fn is_refused(&self, roster: &Roster<'_>) -> bool {
        let by = self.disowned_by.as_ref();
        by.is_some_and(|by| roster.members.contains_key(by))
    }

    /// Checks a heartbeat for signs of a rival cluster: within one cluster, no node leads in a life that has ended, nor
    /// while another node is the only voter.
    pub(crate) fn rival(
        &self,
        quorum: &Quorum<'_>,
        own: &OwnClaim<'_>,
        from: &NodeName,
        beat: &Beat,
        ended_life: u64,
    ) -> Option<Rival> {
        let leads = claims_lead(from, beat);
        if leads && own.down_by_word_only.contains(&from) {
            // This node has started nothing since it booted, and the other one is serving.
            return Some(Rival::Prevails(format!(
                "{from} was declared down, but it is alive and leads the cluster"
            )));
        }
        let in_log = &quorum.raft.in_log;
        let own_id = quorum.roster.identity.member.raft_id;
        // A disk that was restored has an earlier part of the same history.
        let may_be_behind = own.doubts_own_log && beat.term > quorum.raft.log_end.0;
        let votes_alone = quorum.votes_alone()
            && in_log.iter().all(|set| set.iter().eq([&own_id]))
            && !may_be_behind;
        let is_other = beat.stamp.life.number <= ended_life || votes_alone;
        if !leads || !is_other || self.gives_way {
            return None;
        }
        let me = quorum.roster.me();
        // A late heartbeat of a former leader has an older term.
        if beat.term > own.term {
            let text = format!(
                "{from} was declared down but is up: it leads a separate cluster, in a later term than {me}, and the \
                 resources running here may also be running there"
            );
            return Some(Rival::Prevails(text));
        }
        own.may_coordinate.then_some(Rival::Yields)
    }

    /// Logs once that another cluster has to give way.
    pub(crate) fn warn_of(&mut self, me: &NodeName, from: &NodeName, out: &mut Outbox) {
        if self.warned_of.insert(from.clone()) {
            let text = format!(
                "{from} was declared down but is up: it leads a separate cluster, and the resources running here may \
                 also be running there until it gives way to {me}"
            );
            out.log(Severity::Error, text);
        }
    }

    /// Gives way: this node's log has diverged from the cluster's, so it stops everything and starts over.
    pub(crate) fn give_way(&mut self, me: &NodeName, why: &str, out: &mut Outbox) {
        if self.gives_way || self.distrusts_log {
            return;
        }
        let text = format!(
            "{why}; {me} gives way: it stops all resources, and configuration changes made only here will be lost"
        );
        out.log(Severity::Error, text);
        self.gives_way = true;
        out.push(Command::DistrustLog);
    }

    /// Returns whether the log was distrusted before.
    pub(crate) fn set_distrust(&mut self, distrusts_log: bool) -> bool {
        std::mem::replace(&mut self.distrusts_log, distrusts_log)
    }

    /// Notes that a member refuses this node. Returns whether that is news.
    pub(crate) fn refused_by(&mut self, by: &NodeName) -> bool {
        self.disowned_by.replace(by.clone()).as_ref() != Some(by)
    }

    /// A member that sends heartbeats no longer refuses this node.
    pub(crate) fn accepted_by(&mut self, from: &NodeName) {
        self.disowned_by.take_if(|by| by == from);
    }
}

/// Whether a heartbeat says that its sender coordinates with a quorum.
pub(crate) fn claims_lead(from: &NodeName, beat: &Beat) -> bool {
    beat.coordinator.as_ref() == Some(from) && beat.lease_ms > 0
}

/// The other half, if only an operator's word says that it is down, and every voter has booted since. If the operator
/// was wrong, that half may have fenced this one and may be leading.
pub(crate) fn down_by_word_only<'a>(quorum: &Quorum<'a>, proofs: &Proofs<'_>) -> Vec<&'a NodeName> {
    let roster = &quorum.roster;
    let members = roster.members;
    if !members.values().any(|m| m.ended_by_word) {
        return Vec::new();
    }
    let has_booted = |node: &NodeName| {
        let admitted = members.get(node).and_then(|m| m.admitted.as_ref());
        let lives = admitted.zip(roster.identity_of(node));
        lives.is_some_and(|(admitted, now)| *admitted != now.life)
    };
    let voters = quorum.voter_names();
    if !voters.contains(roster.me()) || !voters.iter().all(has_booted) {
        return Vec::new();
    }
    let is_unproven = |(name, m): &(&NodeName, &MemberState)| {
        let is_absent = !voters.contains(*name) && !m.is_active() && !m.left;
        is_absent && m.ended_by_word && !roster.is_present(name) && proofs.known_off(name).is_none()
    };
    let unproven: Vec<_> = members.iter().filter(is_unproven).map(|(n, _)| n).collect();
    match unproven.len() >= voters.len() {
        true => unproven,
        false => Vec::new(),
    }
}
