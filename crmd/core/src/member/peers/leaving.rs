//! Leaving: a member that shuts down or restarts its daemon (safety.md, 14).

use crate::{
    attributes::Attribute,
    history,
    ids::NodeName,
    input::ClientId,
    member::{Facts, Local, Outbox, Restraint},
    request::{RefusalKind, refused},
    status::HeldStatus,
    v2::{Command, Message, Response},
};
use cib::Element;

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
    pub(crate) fn add(&mut self, facts: &Facts, client: ClientId) {
        self.clients.push(client);
        self.left_alone_ms = facts.ms() + facts.settings.lease_ms;
    }

    /// Forgets a caller that has gone. Returns whether it was the last one.
    pub(crate) fn withdraw(&mut self, client: ClientId) -> bool {
        let had_any = !self.clients.is_empty();
        self.clients.retain(|c| *c != client);
        had_any && self.clients.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }

    fn has_consent_lapsed(&mut self, facts: &Facts) -> bool {
        let is_unused = facts.departs(facts.me()) && !facts.is_leaving(facts.me());
        let since_ms = self.consent_unused_ms.unwrap_or(facts.ms());
        self.consent_unused_ms = is_unused.then_some(since_ms);
        is_unused && since_ms + CONSENT_MS <= facts.ms()
    }

    /// Answers the callers if the node stays or exits. Returns true once when it exits.
    fn answer(&mut self, facts: &Facts, out: &mut Outbox) -> bool {
        if self.is_done || !facts.exiting && facts.is_leaving(facts.me()) {
            return false;
        }
        for client in self.clients.drain(..) {
            let response = match facts.exiting {
                true => Response::Done,
                false => refused(RefusalKind::Other, "the request to leave was cancelled"),
            };
            out.reply(client, response);
        }
        self.is_done = facts.exiting;
        self.is_done
    }

    /// Whether this node may exit without a coordinator's consent: it runs nothing, and has heard no coordinator for
    /// the length of a lease. A coordinator that is heard may be giving it a vote, and would wait for it. The others
    /// would see an admitted node that exits like this as lost, so it first waits for a coordinator as long as any
    /// request does.
    pub(crate) fn may_go_unasked(&self, facts: &Facts) -> bool {
        let member = facts.state.members.get(facts.me());
        let wait_ms = match member.is_some_and(|m| m.is_active_in(&facts.identity.life)) {
            true => facts.settings.request_timeout_ms,
            false => 0,
        };
        let unheard = !facts.has_lease() && facts.ms() >= self.left_alone_ms + wait_ms;
        !facts.may_run_here() && (unheard || facts.permits().has(Restraint::LifeEnded))
            || unheard
                && facts
                    .quorum()
                    .has_left_for_quorum(facts.me(), &facts.identity.life)
    }
}

impl Facts {
    /// Whether a node is leaving: it has the attribute `shutdown`. A restart of its daemon cancels that.
    pub(crate) fn is_leaving(&self, node: &NodeName) -> bool {
        let wishes = |k: &&HeldStatus| k.attributes.get("shutdown").is_some_and(|v| v != "0");
        let Some(known) = self.status_of(node).filter(wishes) else {
            return false;
        };
        let present = self.identity_of(node);
        let earlier = present.is_some_and(|now| {
            (&now.life, now.incarnation) != (&known.stamp.life, known.stamp.incarnation)
        });
        !earlier
    }

    /// Whether a coordinator has agreed that a node leaves for good (`lead/peers/departures.rs`).
    pub(crate) fn departs(&self, node: &NodeName) -> bool {
        self.statuses().published(node).departs()
    }

    /// Whether the daemon of a node that has left in the log runs, and is admitted as soon as a majority is there.
    pub(crate) fn awaits_quorum(&self, node: &NodeName) -> bool {
        self.quorum().keeps_votes()
            && !self.state.is_remote(node)
            && self.is_present(node)
            && !self.is_leaving(node)
    }

    /// Whether any member is waiting to leave. It may be waiting for this node to hand over the leadership first.
    pub(crate) fn somebody_leaves(&self) -> bool {
        let mut active = self.state.members.iter().filter(|(_, m)| m.is_active());
        active.any(|(name, _)| self.is_leaving(name))
    }
}

impl Local {
    /// Announces a planned restart, so that the others do not treat this daemon as lost before the grace period for a
    /// crashed one is over.
    pub(crate) fn say_restarting(&mut self) {
        let back_in_ms = self.facts.settings.daemon_grace_ms;
        let peers: Vec<NodeName> = self
            .facts
            .membership
            .peers()
            .map(|(n, _)| n.clone())
            .collect();
        for peer in peers {
            self.out.send(&peer, Message::Restarting { back_in_ms });
        }
    }

    pub(crate) fn leave_if_done(&mut self) {
        if self.leavers.has_consent_lapsed(&self.facts) {
            self.publish(Attribute::Departs(false));
        }
        self.facts.exiting |=
            self.facts.is_leaving(self.facts.me()) && self.leavers.may_go_unasked(&self.facts);
        if !self.leavers.answer(&self.facts, &mut self.out) {
            return;
        }
        // From now on, people may start and stop resources here by hand. When the node is back everything is probed
        // again, unless probes are disabled.
        let looked_for = self.facts.options.probes;
        // Only this history shows where a resource went that has not arrived yet.
        let stays = |e: &Element| {
            !looked_for && scheduler::history::is_running(e) || history::moved_to(e).is_some()
        };
        let left = |e: &Element| match stays(e) {
            true => Some(e.clone()),
            false => history::left(e),
        };
        let known = self.facts.own.status().resources.iter();
        let known: Vec<_> = known.map(|(n, e)| (n.clone(), left(e))).collect();
        for (name, left) in known {
            self.facts.own.set_resource(&name, left, &mut self.out);
        }
        // Attributes that last until the node leaves (failures, temporary standby, promotion scores) end here.
        let transient: Vec<String> = self.facts.own.status().attributes.keys().cloned().collect();
        for name in transient {
            self.set_attribute(&name, None);
        }
        self.watchdog.stop(
            &self.facts.settings,
            self.facts.permits().has(Restraint::LifeEnded),
            &mut self.out,
        );
        let reason = format!("{} has left the cluster", self.facts.me());
        self.out.push(Command::Exit { reason });
    }
}
