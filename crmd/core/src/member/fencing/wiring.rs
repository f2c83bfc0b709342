//! Fence devices that do not control the node they are configured for (safety.md, 24).
//!
//! A device is blamed if its target lives on after it has reported success, if it keeps reporting a running node as off, or
//! if it tells a node that it is off itself. It is then neither fired at that node nor believed about it, until its parameters change or a
//! person acknowledges the node's fencing history. The node that has found it out acts on it at once, with or without a quorum;
//! the log tells all later coordinators.

use super::sbd::{Messages, Sbd};
use crate::{
    broken::{self, Breakage},
    command::{Command, Severity},
    entry::{Entry, Miswiring},
    input::DeviceSays,
    member::{
        Outbox,
        findings::{Finding, finding},
        peers::roster::Roster,
    },
};
use cib::fencing::Kind;
use protocol::{
    devices::{Devices, ids_in},
    fencing::{FenceOrder, Grade},
    ids::NodeName,
    view::WIRING,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The devices that are blamed: one entry at most for a device and a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Blamed(Vec<Miswiring>);

impl Blamed {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, new: &Miswiring) {
        self.remove(new);
        self.0.push(new.clone());
    }

    fn remove(&mut self, like: &Miswiring) {
        self.0
            .retain(|old| old.target != like.target || old.device != like.device);
    }

    /// Forgets what an entry makes obsolete.
    pub(crate) fn forgive(&mut self, entry: &Entry) {
        match entry {
            Entry::Miswired(logged) => self.remove(logged),
            Entry::FencingSeen { target: None, .. } => self.0.clear(),
            Entry::FencingSeen {
                target: Some(node), ..
            }
            | Entry::MemberRemoved { node } => self.0.retain(|m| m.target != *node),
            _ => {}
        }
    }
}

/// What a device is judged by.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) devices: &'a Devices,
    /// The devices that the log blames.
    pub(crate) logged: &'a Blamed,
}

/// A device's report that it has ended a life.
#[derive(Debug)]
pub(crate) struct Claim {
    pub(crate) target: NodeName,
    pub(crate) life_number: u64,
    /// The device, or those of a level.
    pub(crate) devices: String,
    pub(crate) grade: Grade,
    pub(crate) at_ms: u64,
}

/// The devices that this node has found not to control their node, until the log says so.
#[derive(Clone, Debug, Default)]
pub(crate) struct Wiring {
    blamed: Blamed,
    /// The devices whose last word on a node that was heard is "off", by node and level.
    suspects: BTreeMap<(NodeName, String), Suspect>,
    pub(crate) messages: Messages,
}

#[derive(Clone, Debug)]
struct Suspect {
    life_number: u64,
    /// The setup of all devices.
    setup: String,
    since_ms: u64,
}

impl Suspect {
    fn is_current(&self, seen: &Observed<'_>, node: &NodeName) -> bool {
        self.life_number == seen.roster.life_to_end(node) && self.setup == seen.devices.setup
    }

    /// Whether this node has itself heard that life, so long after the report that the heartbeat cannot have been under way.
    /// What others say may be older than it seems after a suspension.
    fn is_refuted(&self, seen: &Observed<'_>, node: &NodeName) -> bool {
        self.is_current(seen, node)
            && seen
                .roster
                .identity_of(node)
                .is_some_and(|i| i.life.number == self.life_number)
            && seen.roster.membership.heartbeat_ms(node)
                > self.since_ms.max(seen.roster.woke_ms)
                    + seen.roster.settings.acknowledged_silence_ms
    }
}

impl Wiring {
    /// Forgets what an entry makes obsolete.
    pub(crate) fn forgive(&mut self, entry: &Entry) {
        self.blamed.forgive(entry);
    }

    /// Forgets what devices have said of a machine that was removed or replaced. Its successor counts its lives from 1 again.
    pub(crate) fn forget(&mut self, node: &NodeName) {
        self.suspects.retain(|(suspected, _), _| suspected != node);
    }

    /// Blames the devices that should have ended a life which goes on.
    pub(crate) fn blame(&mut self, seen: &Observed<'_>, claim: &Claim) {
        // A device that only accepts commands may yet act.
        let in_life = (claim.grade != Grade::VerifiedOff).then_some(claim.life_number);
        for device in ids_in(&claim.devices)
            .filter(|id| !matches!(seen.devices.kind_of(id), Kind::Access | Kind::Heuristic))
        {
            self.blamed
                .add(&seen.miswiring(&claim.target, device, in_life));
        }
    }

    /// Checks what devices say about a node. One that has called it off while it was heard is not used until it says "on", and is blamed
    /// if it repeats that. `is_heard`: no heartbeat of the node is missing. `may_lack_access`: these devices may rightly say "off".
    pub(crate) fn check_reports(
        &mut self,
        seen: &Observed<'_>,
        node: &NodeName,
        said: &[DeviceSays],
        is_heard: bool,
        may_lack_access: impl Fn(&str) -> bool,
        out: &mut Outbox,
    ) {
        self.suspects
            .retain(|(node, _), suspect| suspect.is_current(seen, node));
        for DeviceSays { device, is_on, .. } in said {
            let key = (node.clone(), device.clone());
            if *is_on
                || seen.devices.is_delegated(device)
                || may_lack_access(device)
                || self.is_miswired(seen, device, node)
            {
                self.suspects.remove(&key);
            } else if self
                .suspects
                .get(&key)
                .is_some_and(|suspect| suspect.is_refuted(seen, node))
            {
                self.suspects.remove(&key);
                self.blame_for_report(seen, node, device, out);
            } else if is_heard && seen.roster.membership.heartbeat_ms(node) > seen.roster.woke_ms {
                let (life_number, setup) =
                    (seen.roster.life_to_end(node), seen.devices.setup.clone());
                self.suspects.entry(key).or_insert(Suspect {
                    life_number,
                    setup,
                    since_ms: seen.roster.ms(),
                });
            }
        }
    }

    /// Checks the answer to [`ask_about_own_power`]. One "off" is enough, because this node is running.
    pub(crate) fn check_own_reports(
        &mut self,
        seen: &Observed<'_>,
        said: &[DeviceSays],
        out: &mut Outbox,
    ) {
        let me = seen.roster.me();
        for DeviceSays { device, is_on, .. } in said {
            if !is_on && !seen.devices.is_delegated(device) && !self.is_miswired(seen, device, me) {
                self.blame_for_report(seen, me, device, out);
            }
        }
    }

    fn blame_for_report(
        &mut self,
        seen: &Observed<'_>,
        node: &NodeName,
        device: &str,
        out: &mut Outbox,
    ) {
        let text = format!(
            "{device} reports {node} as off, but {node} is up: check which outlet the device controls; it may switch off another machine"
        );
        out.log(Severity::Error, text);
        ids_in(device).for_each(|id| self.blamed.add(&seen.miswiring(node, id, None)));
    }

    /// What this node has found out, and the log does not say.
    pub(crate) fn unlogged_miswirings<'a>(
        &'a self,
        seen: &'a Observed<'_>,
    ) -> impl Iterator<Item = &'a Miswiring> {
        let own = self.blamed.0.iter();
        own.filter(|m| seen.holds(m) && !seen.logged.0.contains(m))
    }

    fn miswirings<'a>(&'a self, seen: &'a Observed<'_>) -> impl Iterator<Item = &'a Miswiring> {
        let logged = seen.logged.0.iter().filter(|m| seen.holds(m));
        logged.chain(self.unlogged_miswirings(seen))
    }

    /// Whether a device, or one of those of a level, is blamed for this node.
    pub(crate) fn is_miswired(&self, seen: &Observed<'_>, devices: &str, node: &NodeName) -> bool {
        let mut all = self.miswirings(seen);
        all.any(|m| m.target == *node && ids_in(devices).any(|id| id == m.device))
    }

    /// Returns the devices that an order, which is given now, must leave out because their success would prove nothing.
    ///
    /// # Errors
    /// There is no other device, so the order cannot be given.
    pub(crate) fn devices_to_avoid(
        &mut self,
        seen: &Observed<'_>,
        sbd: &Sbd<'_>,
        order: &FenceOrder,
    ) -> Result<Vec<String>, String> {
        let mut left_out = BTreeMap::new();
        let target = &order.target;
        if order.action().fences() {
            let unheeded = self.messages.send(sbd, order).into_iter();
            left_out.extend(unheeded.map(|(id, why)| (id, format!("is not used, because {why}"))));
            let why = format!(
                "is not fired again: it has reported {target} as off while {target} kept running; {}",
                remedy(target)
            );
            left_out.extend(
                self.barred(seen, target)
                    .map(|id| (id.to_owned(), why.clone())),
            );
        }
        if left_out.is_empty() || seen.devices.ids().any(|id| !left_out.contains_key(id)) {
            return Ok(left_out.into_keys().collect());
        }
        self.messages.forget(&order.intent);
        Err(Vec::from_iter(left_out.iter().map(|(id, why)| format!("{id} {why}"))).join("; "))
    }

    fn barred<'a>(
        &'a self,
        seen: &'a Observed<'_>,
        target: &'a NodeName,
    ) -> impl Iterator<Item = &'a str> {
        let blamed = self
            .miswirings(seen)
            .filter(|m| m.target == *target && seen.bars(m));
        let suspects = self
            .suspects
            .iter()
            .filter(|((node, _), suspect)| *node == *target && suspect.is_refuted(seen, node));
        blamed
            .map(|m| m.device.as_str())
            .chain(suspects.flat_map(|((_, level), _)| ids_in(level)))
    }

    /// The devices that this node blames, and those that the log blames if `with_logged`.
    pub(crate) fn concerns(&self, seen: &Observed<'_>, with_logged: bool) -> Vec<Finding> {
        let known: Vec<&Miswiring> = match with_logged {
            true => self.miswirings(seen).collect(),
            false => self.unlogged_miswirings(seen).collect(),
        };
        let blamed = known.into_iter().map(|Miswiring { target, device, .. }| {
            let what = format!(
                "Fence device {device} has reported {target} as off, but {target} kept running: it may control another \
                 machine, and is not fired at {target} again"
            );
            finding(WIRING, target, 0, what, remedy(target)).barring(device)
        });
        blamed.map(Finding::hidden).collect()
    }
}

impl Observed<'_> {
    fn miswiring(&self, target: &NodeName, device: &str, in_life: Option<u64>) -> Miswiring {
        Miswiring {
            target: target.clone(),
            device: device.to_owned(),
            setup: self.devices.setup_of(device).to_owned(),
            in_life,
        }
    }

    /// Whether the blame still applies to the present device and life.
    fn holds(&self, miswiring: &Miswiring) -> bool {
        let is_current = |life| life >= self.roster.life_to_end(&miswiring.target);
        self.devices.setup_of(&miswiring.device) == miswiring.setup
            && miswiring.in_life.is_none_or(is_current)
            && !broken::is(Breakage::MiswiredIsFiredAgain)
    }

    /// Whether the device must not be fired now. One that only accepts commands may have been late, or have lost one: it is
    /// trusted again once the node is silent.
    fn bars(&self, miswiring: &Miswiring) -> bool {
        let (node, silence_ms) = (
            &miswiring.target,
            self.roster.settings.acknowledged_silence_ms,
        );
        miswiring.in_life.is_none_or(|life_number| {
            node == self.roster.me()
                || self.roster.ms() < self.roster.word_ms(node) + silence_ms
                || self.roster.is_heard_elsewhere(node, life_number)
        })
    }
}

/// Asks this node's devices about its own power, when it was to be fenced and finds itself the last node. They may have switched off the
/// node that fired them, which cannot tell of it. Devices that guard access are asked about this node for another reason, and those
/// answers could not be told apart.
pub(crate) fn ask_about_own_power(roster: &Roster<'_>, devices: &Devices, out: &mut Outbox) {
    if !devices.any_is(Kind::Access) {
        out.push(Command::AskPower {
            target: roster.me().clone(),
            in_doubt: true,
            timeout_ms: roster.settings.power_timeout_ms,
        });
    }
}

fn remedy(target: &NodeName) -> String {
    format!(
        "check which outlet the device controls; correct its parameters, or the cabling and then run: stonith_admin \
         --cleanup --history {target}"
    )
}
