//! Nodes that this daemon has never heard. After a power failure they may just be slower to boot (safety.md, 21).

use crate::member::peers::{raft_view::Raft, roster::Roster, timeouts::MembershipTimeouts};
use protocol::ids::{Life, NodeName};

/// How far the start of this daemon has come.
#[derive(Clone, Debug, Default)]
pub(crate) struct Startup {
    /// When this run of the daemon saw its life being admitted.
    admitted_ms: Option<u64>,
}

impl Startup {
    /// How long a node that was never heard may stay silent. Without a quorum an admitted node never waits longer
    /// than usual, because the other half counts on that.
    pub(crate) fn first_contact_ms(
        &self,
        timeouts: MembershipTimeouts<'_>,
        may_coordinate: impl FnOnce() -> bool,
    ) -> u64 {
        match !timeouts.roster.is_admitted() || self.was_just_admitted(timeouts) && may_coordinate()
        {
            true => timeouts.grace_ms(),
            false => timeouts.roster.membership.failure_timeout_ms(),
        }
    }

    /// Whether this node has been admitted since its daemon started, or has yet to be.
    pub(crate) fn is_starting(&self, roster: Roster<'_>) -> bool {
        self.admitted_ms.is_some() || !roster.is_admitted()
    }

    pub(crate) fn was_just_admitted(&self, timeouts: MembershipTimeouts<'_>) -> bool {
        self.admitted_ms
            .is_some_and(|at| timeouts.roster.ms() < at + timeouts.grace_ms())
    }

    /// Notes when this node is admitted, unless the entry is only replayed.
    pub(crate) fn note_admission(
        &mut self,
        roster: Roster<'_>,
        raft: &Raft,
        node: &NodeName,
        life: &Life,
    ) {
        if node == roster.me() && *life == roster.identity.life && raft.has_started() {
            self.admitted_ms = Some(roster.ms());
        }
    }
}
