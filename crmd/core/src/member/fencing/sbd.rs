//! Fencing by a message on a shared disk (safety.md, 40).
//!
//! Writing the message proves nothing. So such a device is used only against a node that is known to run the daemon that obeys it, and
//! its success is held back until the message wait of the disks has passed.

use crate::{
    broken::{self, Breakage},
    entry::{Entry, SbdDaemon},
    input::FenceOutcome,
    member::{
        findings::{Finding, finding},
        peers::roster::Roster,
    },
    status::Statuses,
};
use cib::{
    fencing::{Action, Kind},
    options::fencing,
    value,
};
use protocol::{devices::Devices, fencing::FenceOrder, ids::NodeName, view::WIRING};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

type Parameters = BTreeMap<String, String>;

/// What the log last said of each member: its life, and its daemon in that life.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SbdDaemons(BTreeMap<NodeName, (u64, Option<SbdDaemon>)>);

impl SbdDaemons {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn apply(&mut self, entry: &Entry) {
        match entry {
            Entry::Sbd {
                node,
                life_number,
                daemon,
            } => _ = self.0.insert(node.clone(), (*life_number, daemon.clone())),
            Entry::MemberRemoved { node } | Entry::Admitted { node, .. } => _ = self.0.remove(node),
            _ => {}
        }
    }
}

/// The orders that may write a message, by intent.
#[derive(Clone, Debug, Default)]
pub(crate) struct Messages(BTreeMap<String, Sent>);

#[derive(Clone, Debug)]
struct Sent {
    wait_ms: u64,
    /// When a reset was ordered. Its agent writes it and then waits. An "off" succeeds at once if the agent finds one on the disk.
    reset_ms: Option<u64>,
    /// The success, and when it counts.
    held: Option<(u64, FenceOutcome)>,
}

impl Messages {
    /// Notes an order. Returns the devices that it must leave out, each with the reason.
    pub(crate) fn send(&mut self, sbd: &Sbd<'_>, order: &FenceOrder) -> Vec<(String, String)> {
        // A node that has left stops sbd, which does not matter only as long as it runs nothing.
        let member = sbd.roster.nodes.get(&order.target);
        let is_stopped =
            member.is_some_and(|m| m.left && (order.is_requested() || !m.detached.is_empty()));
        let daemon = sbd
            .sbd_of(&order.target, order.life_number)
            .filter(|_| !is_stopped);
        if let Some(daemon) = &daemon {
            let resets = order.action() == Action::Reboot
                && sbd
                    .devices
                    .of_kind(Kind::Message)
                    .all(|(_, p)| reboot_resets(p));
            let sent = Sent {
                wait_ms: daemon.message_wait_ms,
                reset_ms: resets.then(|| sbd.roster.ms()),
                held: None,
            };
            self.0.insert(order.intent.clone(), sent);
        }
        sbd.unheeded(&order.target, daemon.as_ref())
    }

    /// Takes the outcome of an order.
    ///
    /// # Errors
    /// It is kept for this many milliseconds, after which [`Self::take_due`] returns it.
    pub(crate) fn weigh(
        &mut self,
        now_ms: u64,
        devices: &Devices,
        intent: &str,
        outcome: FenceOutcome,
    ) -> Result<FenceOutcome, u64> {
        let is_message = matches!(&outcome, FenceOutcome::Confirmed { device, .. } if devices.among(device, Kind::Message).next().is_some());
        let Some(mut sent) = self.0.remove(intent).filter(|_| is_message) else {
            return Ok(outcome);
        };
        let has_waited = sent.reset_ms.is_some_and(|ms| ms + sent.wait_ms <= now_ms);
        if has_waited {
            return Ok(outcome);
        }
        let wait_ms = sent.wait_ms;
        sent.held = Some((now_ms + wait_ms, outcome));
        self.0.insert(intent.to_owned(), sent);
        Err(wait_ms)
    }

    pub(crate) fn deadline(&self) -> Option<u64> {
        self.0
            .values()
            .filter_map(|sent| Some(sent.held.as_ref()?.0))
            .min()
    }

    /// Returns a success whose wait has passed, with its intent.
    pub(crate) fn take_due(&mut self, ms: u64) -> Option<(String, FenceOutcome)> {
        let is_due = |sent: &Sent| sent.held.as_ref().is_some_and(|(due_ms, _)| *due_ms <= ms);
        let intent = self.0.iter().find(|(_, sent)| is_due(sent))?.0.clone();
        let (_, outcome) = self.0.remove(&intent)?.held?;
        Some((intent, outcome))
    }

    /// Forgets an order that was not given after all.
    pub(crate) fn forget(&mut self, intent: &str) {
        self.0.remove(intent);
    }
}

/// What shows which members would obey a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sbd<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) devices: &'a Devices,
    pub(crate) statuses: Statuses<'a>,
    pub(crate) logged: &'a SbdDaemons,
}

impl Sbd<'_> {
    /// The daemon of a node in this life or a later one, if its status or the log tells of it, and neither denies it.
    fn sbd_of(&self, node: &NodeName, life_number: u64) -> Option<SbdDaemon> {
        let said = [self.published_sbd(node), self.logged.0.get(node).cloned()];
        let current = said
            .into_iter()
            .flatten()
            .filter(|(life, _)| *life >= life_number);
        let daemons: Vec<SbdDaemon> = current.map(|(_, daemon)| daemon).collect::<Option<_>>()?;
        daemons
            .into_iter()
            .max_by_key(|daemon| daemon.message_wait_ms)
    }

    fn published_sbd(&self, node: &NodeName) -> Option<(u64, Option<SbdDaemon>)> {
        let status = self.statuses.of(node)?;
        Some((status.stamp.life.number, status.published().sbd()))
    }

    /// The entry for what an admitted node publishes, unless the log says so already.
    pub(crate) fn unlogged_sbd(&self, node: &NodeName) -> Option<Entry> {
        let is_admitted = self
            .roster
            .nodes
            .get(node)?
            .is_active_in(&self.statuses.of(node)?.stamp.life);
        let is_news = |said: &_| is_admitted && self.logged.0.get(node) != Some(said);
        let (life_number, daemon) = self.published_sbd(node).filter(is_news)?;
        Some(Entry::Sbd {
            node: node.clone(),
            life_number,
            daemon,
        })
    }

    /// The devices of a node whose message this daemon would not read, each with the reason.
    fn unheeded(&self, node: &NodeName, daemon: Option<&SbdDaemon>) -> Vec<(String, String)> {
        let devices = self
            .devices
            .of_kind(Kind::Message)
            .filter(|_| !broken::is(Breakage::UnreadMessageIsProof));
        devices
            .filter_map(|(id, parameters)| {
                Some((id.to_owned(), self.why_unheeded(parameters, node, daemon)?))
            })
            .collect()
    }

    fn why_unheeded(
        &self,
        parameters: &Parameters,
        node: &str,
        daemon: Option<&SbdDaemon>,
    ) -> Option<String> {
        let Some(daemon) = daemon else {
            return Some(format!("{node} is not known to run sbd"));
        };
        let named = ["devices", "sbd_device"]
            .iter()
            .filter_map(|name| parameters.get(*name));
        let disks = named
            .flat_map(|list| list.split([',', ';', ' ']))
            .filter(|disk| !disk.is_empty());
        let mut disks: BTreeSet<String> = disks.map(str::to_owned).collect();
        if disks.is_empty() {
            // The message then goes to the disks that the settings of this node's sbd name.
            let own = self.sbd_of(self.roster.me(), self.roster.identity.life.number);
            disks = own.map(|own| own.disks).unwrap_or_default();
        }
        if !disks.is_empty() && disks != daemon.disks {
            return Some(format!(
                "sbd on {node} watches other disks ({})",
                Vec::from_iter(daemon.disks.clone()).join(", ")
            ));
        }
        let (map, _) = value::host_map(fencing::HOST_MAP.text(parameters).unwrap_or_default());
        let fixed = ["plug", "port"]
            .iter()
            .find_map(|name| parameters.get(*name))
            .filter(|slot| *slot != "dynamic");
        let slot = fixed
            .or(map.get(node))
            .filter(|slot| !slot.eq_ignore_ascii_case(node))?;
        Some(format!("it writes to the slot of {slot}"))
    }

    /// Whether a message would fence a node.
    pub(super) fn obeys_a_message(&self, node: &NodeName) -> bool {
        self.devices.of_kind(Kind::Message).any(|(id, parameters)| {
            let daemon = self.sbd_of(node, self.roster.life_to_end(node));
            self.devices.may_serve(id, node)
                && self
                    .why_unheeded(parameters, node, daemon.as_ref())
                    .is_none()
        })
    }

    /// The members that a message would not fence.
    pub(crate) fn lack_of_sbd(&self) -> Vec<Finding> {
        if !self.devices.any_is(Kind::Message) {
            return Vec::new();
        }
        let members = self
            .roster
            .nodes
            .iter()
            .filter(|(node, m)| m.is_active() && !self.roster.is_witness(node));
        let found = members.flat_map(|(node, _)| {
            let daemon = self.sbd_of(node, self.roster.life_to_end(node));
            let unheeded = self.unheeded(node, daemon.as_ref()).into_iter();
            unheeded
                .filter(|(id, _)| self.devices.may_serve(id, node))
                .map(|(device, why)| {
                    let what = format!("Fence device {device} cannot fence {node}, because {why}");
                    finding(
                        WIRING,
                        node,
                        0,
                        what,
                        "set up sbd there: docs/shared-storage.md",
                    )
                    .barring(&device)
                    .perhaps_slow()
                })
                .collect::<Vec<_>>()
        });
        found.collect()
    }
}

fn reboot_resets(parameters: &Parameters) -> bool {
    let said = [fencing::REBOOT_ACTION.name, "action"].map(|name| parameters.get(name));
    said.into_iter()
        .flatten()
        .all(|word| Action::parse(word) == Some(Action::Reboot))
}
