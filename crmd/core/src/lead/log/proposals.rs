//! What the coordinator has proposed to the log: why it has, and when it may propose the same again.

use crate::{command::ProposalId, lead::Origin};
use protocol::{
    ids::{NodeName, RaftId},
    request::Response,
};
use std::collections::BTreeMap;

/// The proposals of one term.
#[derive(Clone, Debug, Default)]
pub(crate) struct Proposals {
    /// What was proposed for each node, and when it may be proposed again.
    proposed: BTreeMap<(NodeName, &'static str), u64>,
    /// The proposals that the log has not answered yet.
    purposes: BTreeMap<ProposalId, Purpose>,
}

/// What to do when a proposal is committed or fails.
#[derive(Clone, Debug)]
pub(crate) enum Purpose {
    /// Configuration changes: those in flight.
    Changes,
    /// Send this answer once it is committed.
    Reply(Origin, Response),
    /// A fencing pause begins.
    Pause(Origin),
    /// A fencing intent, by id.
    Intent(String),
    /// A fencing result, by intent.
    Result(String),
    /// A node joins.
    Join(NodeName),
    /// The member with this id is removed.
    Removal(Origin, RaftId),
    /// A node is admitted.
    Admitted(NodeName),
    /// A node leaves.
    Left(NodeName),
}

impl Proposals {
    /// Whether to propose something now. If so, the same is refused for `pause_ms`.
    pub(in crate::lead) fn is_due(
        &mut self,
        now_ms: u64,
        node: &str,
        what: &'static str,
        pause_ms: u64,
    ) -> bool {
        let until_ms = self.proposed.entry((node.into(), what)).or_insert(0);
        let is_due = *until_ms <= now_ms;
        if is_due {
            *until_ms = now_ms + pause_ms;
        }
        is_due
    }

    /// Ends the pause, because the entry is committed.
    pub(in crate::lead) fn committed(&mut self, node: &str, what: &'static str) {
        self.proposed.remove(&(node.into(), what));
    }

    pub(in crate::lead) fn deadlines(&self) -> impl Iterator<Item = u64> {
        self.proposed.values().copied()
    }

    pub(in crate::lead) fn remember(&mut self, proposal: ProposalId, purpose: Purpose) {
        self.purposes.insert(proposal, purpose);
    }

    pub(in crate::lead) fn answered(&mut self, proposal: ProposalId) -> Option<Purpose> {
        self.purposes.remove(&proposal)
    }

    /// Whether an entry that records this node's leaving may be committed at any moment. It lists what ran there when
    /// it was written, so nothing more may be started there, even if the node wants to stay after all.
    pub(in crate::lead) fn is_let_go(&self, node: &NodeName) -> bool {
        let mut purposes = self.purposes.values();
        purposes.any(|p| matches!(p, Purpose::Left(n) if n == node))
    }

    /// Whether an entry that admits this node has been proposed and may be committed at any moment.
    pub(in crate::lead) fn is_being_admitted(&self, node: &NodeName) -> bool {
        let mut purposes = self.purposes.values();
        purposes.any(|p| matches!(p, Purpose::Admitted(n) if n == node))
    }
}
