//! Leaving: a member that shuts down or restarts its daemon (safety.md, 14).

use crate::{
    input::ClientId,
    member::{Outbox, peers::roster::Roster},
    status::{HeldStatus, Statuses},
};
use protocol::{
    ids::NodeName,
    request::{RefusalKind, Response, refused},
};

/// How long the consent to a departure lasts while the node is not leaving. The command that asked for it may have been killed.
const CONSENT_MS: u64 = 10_000;

/// The callers that have asked this node to leave.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaveRequests {
    clients: Vec<ClientId>,
    /// After this time, the node counts as alone if it still hears no coordinator.
    left_alone_ms: u64,
    /// The callers have been told that the daemon exits.
    is_done: bool,
    /// Since when this node may depart, but is not leaving.
    consent_unused_ms: Option<u64>,
}

impl LeaveRequests {
    pub(crate) fn add(&mut self, seen: Leaving<'_>, client: ClientId) {
        self.clients.push(client);
        self.left_alone_ms = seen.roster.ms() + seen.roster.settings.lease_ms;
    }

    /// Forgets a caller that has gone. Returns whether it was the last one.
    pub(crate) fn withdraw(&mut self, client: ClientId) -> bool {
        let had_any = !self.clients.is_empty();
        self.clients.retain(|c| *c != client);
        had_any && self.clients.is_empty()
    }

    /// Returns the time after which this leaving node regards itself as isolated, if it still has no contact with a coordinator. An
    /// isolated node may eventually exit without a coordinator's consent.
    pub(crate) fn left_alone_ms(&self) -> u64 {
        self.left_alone_ms
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }

    pub(crate) fn has_consent_lapsed(&mut self, seen: Leaving<'_>) -> bool {
        let is_unused = seen.departs(seen.roster.me()) && !seen.is_leaving(seen.roster.me());
        let since_ms = self.consent_unused_ms.unwrap_or(seen.roster.ms());
        self.consent_unused_ms = is_unused.then_some(since_ms);
        is_unused && since_ms + CONSENT_MS <= seen.roster.ms()
    }

    /// Answers the callers if the node stays or exits. Returns true once when it exits. `obstacle` says why the node cannot leave, if
    /// anything but a person keeps it.
    pub(crate) fn answer(
        &mut self,
        seen: Leaving<'_>,
        is_exiting: bool,
        obstacle: impl Fn() -> Option<String>,
        out: &mut Outbox,
    ) -> bool {
        if self.is_done || !is_exiting && seen.is_leaving(seen.roster.me()) {
            return false;
        }
        for client in self.clients.drain(..) {
            let response = match (is_exiting, obstacle()) {
                (true, _) => Response::Done,
                (false, Some(text)) => refused(RefusalKind::Denied, text),
                (false, None) => refused(RefusalKind::Other, "the request to leave was cancelled"),
            };
            out.reply(client, response);
        }
        self.is_done = is_exiting;
        self.is_done
    }
}

/// Borrowed state for telling which members have asked to leave the cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leaving<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) statuses: Statuses<'a>,
}

impl Leaving<'_> {
    /// Whether a node is leaving: it has the attribute `shutdown`. A restart of its daemon cancels that.
    pub(crate) fn is_leaving(&self, node: &NodeName) -> bool {
        let wishes = |k: &&HeldStatus| k.attributes.get("shutdown").is_some_and(|v| v != "0");
        let Some(known) = self.statuses.of(node).filter(wishes) else {
            return false;
        };
        let present = self.roster.identity_of(node);
        let earlier = present.is_some_and(|now| {
            (&now.life, now.incarnation) != (&known.stamp.life, known.stamp.incarnation)
        });
        !earlier
    }

    /// Whether a coordinator has agreed that a node leaves for good (`lead/peers/departures.rs`).
    pub(crate) fn departs(&self, node: &NodeName) -> bool {
        self.statuses.published(node).departs()
    }

    /// Whether any member is waiting to leave. It may be waiting for this node to hand over the leadership first.
    pub(crate) fn somebody_leaves(&self) -> bool {
        let mut active = self.roster.nodes.iter().filter(|(_, m)| m.is_active());
        active.any(|(name, _)| self.is_leaving(name))
    }
}
