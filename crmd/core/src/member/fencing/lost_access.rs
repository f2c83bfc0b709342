//! Finds the members whose access was taken away by a fencing that the log does not have (safety.md, 39).
//!
//! The node that gave the order may have had no quorum, or may have been lost with the result. Or the device has acted and then
//! reported a failure. Only the device remembers all of these, so it is asked. Its "off" counts only for a life that was unfenced, and
//! only if another node still has its access: a disk that has lost all its keys shuts nobody out.

use super::{access::Access, evidence::Proofs, open_orders, pauses::ActivePauses, policy::Policy};
use crate::{
    command::Command,
    input::DeviceSays,
    member::{Outbox, peers::roster::Roster},
};
use protocol::ids::NodeName;
use std::collections::{BTreeMap, BTreeSet};

/// The least time between two rounds of questions.
const AGAIN_MS: u64 = 2_000;

/// What decides who is asked about, and what the answers mean.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) access: Access<'a>,
    pub(crate) proofs: Proofs<'a>,
    pub(crate) pauses: ActivePauses<'a>,
    pub(crate) policy: Policy,
    pub(crate) is_coordinating: bool,
    /// This node is in a half that has lost the other, and so asks about its own access already.
    pub(crate) is_parted: bool,
}

/// What the devices have said about the members that should have their access.
#[derive(Clone, Debug, Default)]
pub(crate) struct LostAccess {
    /// By node and level.
    denials: BTreeMap<(NodeName, String), Denial>,
    /// `None` unless this node coordinates.
    situation: Option<Situation>,
    /// The situation has changed since the last round of questions.
    has_changed: bool,
    asked_ms: u64,
    /// When the next round of questions is due.
    next_ms: Option<u64>,
}

/// A level has said "off" about a node, and nothing else since.
#[derive(Clone, Debug)]
struct Denial {
    life_number: u64,
    /// The setup of all devices.
    setup: String,
    since_ms: u64,
    /// A device has since said "on" about another node.
    is_singled_out: bool,
    /// After that, the level has said "off" again, in answer to a later question than the first.
    is_confirmed: bool,
}

impl Denial {
    /// Whether the questions that were open at its beginning have ended.
    fn has_lasted(&self, roster: &Roster<'_>) -> bool {
        roster.ms() > self.since_ms + roster.settings.power_timeout_ms
    }
}

/// A change in any of these may be the only trace of a fencing.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Situation {
    present: BTreeSet<NodeName>,
    being_fenced: BTreeSet<NodeName>,
}

impl LostAccess {
    /// Forgets the answers that no longer apply, and asks about every member if a round is due. The coordinator does so regularly and
    /// after each change in the situation, and every node does while it examines an "off".
    pub(crate) fn step(
        &mut self,
        seen: &Observed<'_>,
        is_miswired: impl Fn(&str, &NodeName) -> bool,
        out: &mut Outbox,
    ) {
        let (roster, devices) = (&seen.access.roster, seen.access.devices);
        let (ms, settings) = (roster.ms(), roster.settings);
        self.denials.retain(|(node, level), denial| {
            (denial.life_number, &denial.setup) == (roster.life_to_end(node), &devices.setup)
                && seen.expects_access(node, level)
                && !is_miswired(level, node)
        });
        if !seen.may_ask() {
            (self.situation, self.has_changed, self.next_ms) = (None, false, None);
            return;
        }
        let situation = seen.is_coordinating.then(|| seen.situation());
        if situation != self.situation {
            // An answer from before the change may be out of date: a person may have given the access back without a quorum.
            self.denials
                .values_mut()
                .for_each(|d| d.is_confirmed = false);
            (self.has_changed, self.situation) = (seen.is_coordinating, situation);
        }
        let pause_ms = match self.has_changed || self.examines(roster) {
            true => Some(AGAIN_MS),
            false => seen.is_coordinating.then_some(settings.power_check_ms),
        };
        self.next_ms = pause_ms.map(|pause_ms| self.asked_ms + pause_ms);
        if self.next_ms.is_none_or(|next_ms| ms < next_ms) {
            return;
        }
        (self.has_changed, self.asked_ms) = (false, ms);
        self.next_ms = Some(ms + AGAIN_MS);
        for node in roster.nodes.keys().filter(|node| seen.asks_about(node)) {
            out.push(Command::AskPower {
                target: node.clone(),
                in_doubt: false,
                timeout_ms: settings.power_timeout_ms,
            });
        }
    }

    pub(crate) fn deadline(&self) -> Option<u64> {
        self.next_ms
    }

    /// Takes what the devices say about a node, whoever has asked them.
    pub(crate) fn take_answers(
        &mut self,
        seen: &Observed<'_>,
        node: &NodeName,
        said: &[DeviceSays],
    ) {
        let (roster, devices) = (&seen.access.roster, seen.access.devices);
        let reliable = said.iter().filter(|s| devices.verify_access(&s.device));
        for DeviceSays { device, is_on, .. } in reliable {
            let key = (node.clone(), device.clone());
            if *is_on {
                self.denials.remove(&key);
                let others = self.denials.iter_mut().filter(|((n, _), _)| n != node);
                others.for_each(|(_, denial)| denial.is_singled_out = true);
            } else if seen.expects_access(node, device) {
                let denial = self.denials.entry(key).or_insert_with(|| Denial {
                    life_number: roster.life_to_end(node),
                    setup: devices.setup.clone(),
                    since_ms: roster.ms(),
                    is_singled_out: false,
                    is_confirmed: false,
                });
                denial.is_confirmed |= denial.is_singled_out && denial.has_lasted(roster);
            }
        }
    }

    /// Whether a recent "off" is not confirmed yet. One that stays so for several questions is left to the regular ones.
    pub(crate) fn examines(&self, roster: &Roster<'_>) -> bool {
        let patience_ms = 3 * (roster.settings.power_timeout_ms + AGAIN_MS);
        let is_recent = |denial: &Denial| roster.ms() < denial.since_ms + patience_ms;
        let mut denials = self.denials.values();
        denials.any(|denial| !denial.is_confirmed && is_recent(denial))
    }

    /// Whether a level's "off" about a running node is no reason to blame it, or not before the answers about the others are in.
    pub(crate) fn excuses(&self, roster: &Roster<'_>, node: &NodeName, level: &str) -> bool {
        let denial = self.denials.get(&(node.clone(), level.to_owned()));
        denial.is_some_and(|denial| denial.is_singled_out || !denial.has_lasted(roster))
    }

    /// The members that have lost their access, each with the level that says so.
    pub(crate) fn confirmed(&self) -> impl Iterator<Item = &(NodeName, String)> {
        let confirmed = self.denials.iter().filter(|(_, d)| d.is_confirmed);
        confirmed.map(|(key, _)| key)
    }
}

impl Observed<'_> {
    fn may_ask(&self) -> bool {
        let devices = self.access.devices;
        self.policy.may_fence_alone
            && self.access.roster.settings.power_check_ms > 0
            && devices.ids().any(|id| devices.verify_access(id))
    }

    fn asks_about(&self, node: &NodeName) -> bool {
        let roster = &self.access.roster;
        self.is_serving(node)
            && roster.is_present(node)
            && !roster.is_witness(node)
            && !(self.is_parted && node == roster.me())
            && self.pauses.fencing_returns_ms(node) <= roster.ms()
    }

    /// Whether the log has admitted the life in which a node was last heard, and has not ended it.
    fn is_serving(&self, node: &NodeName) -> bool {
        let roster = &self.access.roster;
        let known = roster.nodes.get(node).zip(roster.identity_of(node));
        known.is_some_and(|(member, heard)| member.is_active_in(&heard.life))
    }

    fn expects_access(&self, node: &NodeName, level: &str) -> bool {
        self.is_serving(node) && !self.access.may_lack_access(&self.proofs, node, level)
    }

    fn situation(&self) -> Situation {
        let (roster, history) = (&self.access.roster, self.access.history);
        let those = |is: &dyn Fn(&NodeName) -> bool| -> BTreeSet<NodeName> {
            roster.nodes.keys().filter(|n| is(n)).cloned().collect()
        };
        let ordered = open_orders::under_order(roster, self.access.statuses);
        Situation {
            present: those(&|node| self.asks_about(node)),
            being_fenced: those(&|node| ordered.contains(node) || history.is_open_against(node)),
        }
    }
}
