//! Delays the fencing of a member that may only be slower to boot than the others after a cold start (safety.md, 21).
//!
//! Every service waits meanwhile. So the wait goes beyond `dc-deadtime` only while something shows that the machine has power, and then only
//! for a bounded time: a machine that boots looks exactly like one that is cut off and still runs its resources.

use super::evidence::Proofs;
use crate::{
    command::Command,
    input::{DeviceSays, HostFinding},
    member::{
        Outbox,
        findings::{CERTAIN_MS, Finding, finding},
    },
    status::Statuses,
};
use cib::fencing::Kind;
use protocol::{devices::Devices, fencing::Grade, ids::NodeName};
use std::collections::BTreeMap;

/// The pause between two questions about a late member.
const AGAIN_MS: u64 = 2_000;

/// What is known of the late members of a cluster that is starting.
#[derive(Clone, Debug, Default)]
pub(crate) struct LateBoots {
    /// When this daemon first had a quorum.
    quorum_ms: Option<u64>,
    next_question_ms: u64,
    /// Only the members that have been asked about.
    signs: BTreeMap<NodeName, Signs>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Signs {
    /// The last answer of its power devices was "on".
    has_power: bool,
    /// When its kernel first answered a probe.
    answered_ms: Option<u64>,
}

/// What decides who is late, and for how long it is waited for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) proofs: Proofs<'a>,
    pub(crate) statuses: Statuses<'a>,
    /// This node has entered the cluster since its daemon started, or has yet to.
    pub(crate) is_starting: bool,
    /// The wait for any member.
    pub(crate) grace_ms: u64,
    /// The wait for a member with power, and again once its kernel answers. It may be 0.
    pub(crate) boot_ms: u64,
}

impl LateBoots {
    /// Notes that this node has a quorum.
    pub(crate) fn note_quorum(&mut self, now_ms: u64) {
        self.quorum_ms.get_or_insert(now_ms);
    }

    /// Returns true once when the next questions are due. This node's heartbeats wake it often enough for that.
    pub(crate) fn take_due(&mut self, now_ms: u64) -> bool {
        let is_due = self.next_question_ms <= now_ms;
        if is_due {
            self.next_question_ms = now_ms + AGAIN_MS;
        }
        is_due
    }

    /// Asks the devices and the hosts of the late members, unless no answer would prolong the wait.
    pub(crate) fn ask(&mut self, seen: &Observed<'_>, out: &mut Outbox) {
        let (roster, settings) = (&seen.proofs.roster, seen.proofs.roster.settings);
        // No other kind of device interrupts a boot.
        if seen.boot_ms == 0 || !seen.proofs.devices.any_is(Kind::Power) {
            return;
        }
        for node in roster.nodes.keys() {
            if self.until_ms(seen, node).is_none() {
                continue;
            }
            self.signs.entry(node.clone()).or_default();
            out.push(Command::ProbeHost {
                peer: node.clone(),
                deadline_ms: settings.probe_deadline_ms,
            });
            if settings.power_check_ms > 0 {
                out.push(Command::AskPower {
                    target: node.clone(),
                    in_doubt: false,
                    timeout_ms: settings.power_timeout_ms,
                });
            }
        }
    }

    /// Takes the answers of a node's devices. One that is missing changes nothing.
    pub(crate) fn note_power(&mut self, devices: &Devices, node: &NodeName, said: &[DeviceSays]) {
        let is_power = |it: &&DeviceSays| !devices.has_cut_off(&it.device, Grade::VerifiedOff);
        let is_on = said.iter().filter(is_power).map(|it| it.is_on).max();
        if let Some((signs, is_on)) = self.signs.get_mut(node).zip(is_on) {
            signs.has_power = is_on;
        }
    }

    /// Takes the result of a probe of a node's host.
    pub(crate) fn note_probe(&mut self, seen: &Observed<'_>, node: &NodeName, found: HostFinding) {
        let is_in_time = self.until_ms(seen, node).is_some();
        if let Some(signs) = self.signs.get_mut(node)
            && is_in_time
            && found != HostFinding::Silent
        {
            signs.answered_ms.get_or_insert(seen.proofs.roster.ms());
        }
    }

    /// Until when the fencing of a node waits, if it does.
    pub(crate) fn until_ms(&self, seen: &Observed<'_>, node: &NodeName) -> Option<u64> {
        let quorum_ms = self.quorum_ms.filter(|_| seen.is_late(node))?;
        let signs = self.signs.get(node).copied().unwrap_or_default();
        let boots_since_ms = signs.answered_ms.or(signs.has_power.then_some(quorum_ms));
        let booted_ms = boots_since_ms.map_or(0, |ms| ms + seen.boot_ms);
        Some(booted_ms.max(quorum_ms + seen.grace_ms)).filter(|ms| seen.proofs.roster.ms() < *ms)
    }

    /// Tells people why a member that counts as lost is not fenced yet.
    pub(crate) fn concerns<'a>(&self, observe: impl Fn() -> Observed<'a>) -> Vec<Finding> {
        let late = self.signs.keys().filter(|node| {
            let seen = observe();
            seen.proofs.roster.is_lost(node) && self.until_ms(&seen, node).is_some()
        });
        let concern = |node: &NodeName| {
            let what = format!(
                "{node} may still be booting, so its fencing and the services wait, for two minutes at most"
            );
            let next = format!("wait, or fence it now: stonith_admin --reboot {node}");
            finding("booting", node, CERTAIN_MS, what, next).perhaps_slow()
        };
        late.map(concern).collect()
    }
}

impl Observed<'_> {
    /// Whether a node may have run resources before the outage, and no running member has heard it since. One that had would have told
    /// the coordinator its status.
    fn is_late(&self, node: &NodeName) -> bool {
        let roster = &self.proofs.roster;
        self.is_starting
            && roster.identity_of(node).is_none()
            && self.statuses.of(node).is_none()
            && roster.nodes.get(node).is_some_and(|it| it.is_active())
            && !roster.is_witness(node)
            && self.proofs.known_off(node).is_none()
    }
}
