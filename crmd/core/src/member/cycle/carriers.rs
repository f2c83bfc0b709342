//! Decides what follows when a network interface of this node loses or regains its carrier.
//!
//! A pulled cable affects one node, and its addresses should move at once. A restarting switch affects all nodes, and stopping anything
//! would only lengthen the outage. So a loss is a *stall* until another node is known to have lost nothing, or the failure timeout has
//! passed (safety.md, 31). The failures that a loss has caused are cleared when the carrier returns.

use crate::{member::peers::roster::Roster, status::Statuses};
use std::collections::BTreeSet;

/// The time within which the ports of one switch go down, or come up.
const SPREAD_MS: u64 = 200;
/// How often an open question is looked at. The heartbeats that answer it do not wake the node's parts.
const POLL_MS: u64 = 50;

/// The carriers of this node's interfaces.
#[derive(Clone, Debug, Default)]
pub(crate) struct Carriers {
    /// The interfaces without a carrier; `None`: the shell has not reported them yet.
    missing: Option<BTreeSet<String>>,
    loss: Option<Loss>,
    /// The return of a carrier, until the failures that its loss has caused are cleared.
    recovery: Option<Recovery>,
    is_unplugged: bool,
    /// When this node last regained a link to the other members, after having had none.
    replugged_ms: Option<u64>,
}

/// A loss that is younger than the failure timeout.
#[derive(Clone, Debug)]
struct Loss {
    since_ms: u64,
    /// Never empty.
    interfaces: BTreeSet<String>,
    is_stall: bool,
}

#[derive(Clone, Debug)]
struct Recovery {
    since_ms: u64,
    interfaces: BTreeSet<String>,
}

/// What this node knows of the others.
pub(crate) struct Surroundings {
    failure_timeout_ms: u64,
    /// When a node that has lost no carrier was last heard.
    unaffected_ms: Option<u64>,
    /// Whether this node has a quorum, and hears every member that may run something.
    is_whole: bool,
}

/// What the executor is to do now.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Steps {
    pub(crate) monitors: bool,
    pub(crate) clears_failures: bool,
}

impl Carriers {
    /// Takes a report. Returns whether a carrier has returned.
    pub(crate) fn note(
        &mut self,
        now_ms: u64,
        missing: BTreeSet<String>,
        has_cluster_link: bool,
    ) -> bool {
        if std::mem::replace(&mut self.is_unplugged, !has_cluster_link) && has_cluster_link {
            self.replugged_ms = Some(now_ms);
        }
        let Some(before) = self.missing.replace(missing.clone()) else {
            // A carrier may have returned while the daemon was restarting.
            self.recover(now_ms, BTreeSet::new());
            return false;
        };
        let (lost, returned) = (&missing - &before, &before - &missing);
        if !lost.is_empty() {
            // A second loss does not lengthen a stall.
            let earlier = self.loss.take().filter(|loss| loss.is_stall);
            let (since_ms, earlier) = earlier.map(|it| (it.since_ms, it.interfaces)).unzip();
            self.loss = Some(Loss {
                since_ms: since_ms.unwrap_or(now_ms),
                interfaces: &lost | &earlier.unwrap_or_default(),
                is_stall: true,
            });
        }
        self.loss.take_if(|loss| {
            loss.interfaces.retain(|name| missing.contains(name));
            loss.interfaces.is_empty()
        });
        let has_returned = !returned.is_empty();
        if has_returned {
            self.recover(now_ms, returned);
        }
        has_returned
    }

    fn recover(&mut self, since_ms: u64, mut interfaces: BTreeSet<String>) {
        interfaces.extend(
            self.recovery
                .take()
                .into_iter()
                .flat_map(|it| it.interfaces),
        );
        self.recovery = Some(Recovery {
            since_ms,
            interfaces,
        });
    }

    pub(crate) fn step(&mut self, now_ms: u64, around: &Surroundings) -> Steps {
        let is_over = |since_ms| since_ms + around.failure_timeout_ms <= now_ms;
        let mut steps = Steps::default();
        if let Some(loss) = &mut self.loss {
            let is_alone = around.unaffected_ms >= Some(loss.since_ms + SPREAD_MS);
            steps.monitors = loss.is_stall && (is_alone || is_over(loss.since_ms));
            loss.is_stall &= !steps.monitors;
        }
        self.loss.take_if(|loss| is_over(loss.since_ms));
        // A node that starts an address before it has met the others again may find it in use, which bars it anew.
        let is_due = |it: &mut Recovery| {
            around.is_whole && it.since_ms + SPREAD_MS <= now_ms || is_over(it.since_ms)
        };
        steps.clears_failures = self.recovery.take_if(is_due).is_some();
        steps
    }

    /// The interfaces that may be the cause of a failure now. An agent may have looked just before one of them returned.
    pub(crate) fn suspects(&self) -> BTreeSet<String> {
        let returned = self.recovery.iter().flat_map(|it| &it.interfaces);
        let all = self.missing.iter().flatten().chain(returned);
        all.cloned().collect()
    }

    /// Whether a network interface of this node lost its carrier (link signal) less than the failure timeout ago, and still has none.
    pub(crate) fn has_recently_lost_carrier(&self) -> bool {
        self.loss.is_some()
    }

    pub(crate) fn is_stall(&self) -> bool {
        self.loss.as_ref().is_some_and(|loss| loss.is_stall)
    }

    pub(crate) fn is_settled(&self) -> bool {
        self.loss.is_none() && self.recovery.is_none()
    }

    /// Whether this node has been without any link to the other members at some time since then.
    pub(crate) fn was_unplugged_since(&self, since_ms: u64) -> bool {
        self.is_unplugged || self.replugged_ms >= Some(since_ms)
    }

    /// When the next step is due.
    pub(crate) fn deadline(&self, now_ms: u64) -> Option<u64> {
        (!self.is_settled()).then_some(now_ms + POLL_MS)
    }
}

impl Surroundings {
    pub(crate) fn of(roster: Roster<'_>, statuses: Statuses<'_>, has_lease: bool) -> Self {
        let members = roster.nodes.iter();
        let mut runners = members
            .filter(|(node, m)| *node != roster.me() && m.is_active() && !roster.is_witness(node))
            .map(|(node, _)| node);
        let unaffected_ms = runners.clone().filter_map(|node| {
            let (peer, status) = (roster.membership.peer(node)?, statuses.of(node)?);
            let is_current = peer.beat.as_ref()?.stamp <= status.stamp;
            (is_current && !status.published().has_lost_carrier()).then_some(peer.spoke_ms)
        });
        Self {
            failure_timeout_ms: roster.membership.failure_timeout_ms(),
            unaffected_ms: unaffected_ms.max(),
            is_whole: has_lease && runners.all(|node| roster.is_present(node)),
        }
    }
}
