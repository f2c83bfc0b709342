//! Nodes that a device has cut off from their storage or their network, and has left running (safety.md, 39).

use super::{evidence::Proofs, history::FenceHistory};
use crate::{
    member::{
        findings::{CERTAIN_MS, Finding, finding},
        peers::roster::Roster,
    },
    status::Statuses,
};
use cib::{
    Element,
    fencing::{Action, Kind},
};
use protocol::{devices::Devices, fencing::FenceRecord, ids::NodeName, standing};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How long after a failed unfencing the next one begins. It is not below the longest delay between attempts, which would hold up starts.
const UNFENCE_AGAIN_S: u64 = 30;

/// Each node and device where the access was taken away, and not given back.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CutOff(BTreeSet<(NodeName, String)>);

impl CutOff {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn forget(&mut self, node: &NodeName) {
        self.0.retain(|(cut, _)| cut != node);
    }

    /// Follows the result of a fencing or an unfencing.
    pub(crate) fn note(&mut self, cib: &Element, record: &FenceRecord) {
        if !matches!(record.result, Some(Ok(_))) || record.device.is_empty() {
            return;
        }
        for device in Devices::of(cib).among(&record.device, Kind::Access) {
            let pair = (record.target.clone(), device.to_owned());
            match record.action().fences() {
                true => self.0.insert(pair),
                false => self.0.remove(&pair),
            };
        }
    }
}

/// What shows whether a node has its access.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Access<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) devices: &'a Devices,
    pub(crate) statuses: Statuses<'a>,
    pub(crate) history: FenceHistory<'a>,
    pub(crate) cut_off: &'a CutOff,
    /// A device has said that this node has lost its access, which the log may not show.
    pub(crate) is_own_lost: bool,
}

impl<'a> Access<'a> {
    /// A configured device that has cut a node off.
    fn cut_off_by(&self, node: &NodeName) -> Option<&'a str> {
        let mut all = self.cut_off.0.iter();
        let (_, device) =
            all.find(|(cut, device)| cut == node && self.devices.kind_of(device) == Kind::Access)?;
        Some(device)
    }

    /// The device from which only a person gets a node's access back. The node stays in standby until then.
    pub(crate) fn awaits_unfencing(&self, node: &NodeName) -> Option<&'a str> {
        self.cut_off_by(node)
            .filter(|_| !self.devices.provide_unfencing())
    }

    /// Whether these devices may rightly report a running node as off.
    pub(crate) fn may_lack_access(
        &self,
        proofs: &Proofs<'_>,
        node: &NodeName,
        devices: &str,
    ) -> bool {
        let is_being_fenced = self.history.is_open_against(node) || proofs.is_shot_at(node);
        self.devices.among(devices, Kind::Access).next().is_some()
            && (is_being_fenced
                || self.cut_off_by(node).is_some()
                || self.is_yet_to_be_unfenced(node))
    }

    /// Whether the life that was cut off is still heard.
    pub(crate) fn runs_on_cut_off(&self, node: &NodeName) -> bool {
        if node == self.roster.me() && self.is_own_lost {
            return true;
        }
        let ended = self.roster.nodes.get(node).map_or(0, |m| m.ended);
        self.cut_off_by(node).is_some()
            && self
                .roster
                .identity_of(node)
                .is_some_and(|i| i.life.number <= ended)
            && (node == self.roster.me()
                || self.roster.ms()
                    < self.roster.word_ms(node) + self.roster.settings.acknowledged_silence_ms)
    }

    /// Reads the action that a person has asked for.
    ///
    /// # Errors
    /// It is unknown, or would let a node write again whose resources have been started elsewhere.
    pub(crate) fn requested_action(&self, node: &NodeName, word: &str) -> Result<Action, String> {
        let action = Action::parse(word)
            .ok_or_else(|| format!("unknown fencing action '{word}': use reboot, off or on"))?;
        match action == Action::On && self.runs_on_cut_off(node) {
            true => Err(format!(
                "{node} has not stopped its resources since it was fenced, and would write beside their new node: reboot it first"
            )),
            false => Ok(action),
        }
    }

    /// The nodes that wait for a person to reboot them, or to give them their access.
    pub(crate) fn lack_of_access(&self) -> impl Iterator<Item = Finding> {
        let members = self.roster.nodes.iter();
        let found = members.filter_map(|(node, member)| match member.is_active() {
            true => self.needs_unfencing(node),
            false => self.needs_reboot(node).filter(|_| !member.left),
        });
        found.map(Finding::hidden)
    }

    fn needs_unfencing(&self, node: &NodeName) -> Option<Finding> {
        let why = match self.failed_unfencing(node) {
            Some((_, reason)) => format!("its unfencing has failed ({reason})"),
            None => format!(
                "fence device {} has taken its access away",
                self.awaits_unfencing(node)?
            ),
        };
        let what = format!("{node} stays in standby, because {why}");
        Some(finding(
            "unfence",
            node,
            CERTAIN_MS,
            what,
            format!("stonith_admin --unfence {node}"),
        ))
    }

    fn needs_reboot(&self, node: &NodeName) -> Option<Finding> {
        let device = self.cut_off_by(node)?;
        let what = format!(
            "Fence device {device} has taken the access of {node} away, and {node} cannot join until it has rebooted"
        );
        Some(finding("reboot", node, CERTAIN_MS, what, format!("reboot {node}")).perhaps_slow())
    }

    /// The last attempt to give an idle node its access, with the reason, if it has failed.
    pub(crate) fn failed_unfencing(&self, node: &NodeName) -> Option<(&'a FenceRecord, &'a str)> {
        if !self.is_yet_to_be_unfenced(node) || !self.roster.is_present(node) {
            return None;
        }
        let last = self
            .history
            .unacknowledged()
            .find(|r| r.target == *node && r.result.is_some())?;
        let reason = last.result.as_ref()?.as_ref().err()?;
        let is_busy = self
            .statuses
            .of(node)?
            .resources
            .values()
            .any(|h| h.attr("class") != Some("stonith") && scheduler::history::is_running(h));
        (last.action() == Action::On && !is_busy).then_some((last, reason))
    }

    /// Whether a node is left in standby until it is unfenced. Otherwise each attempt would stop the resources that prefer it.
    pub(crate) fn is_passed_over(&self, node: &NodeName) -> bool {
        let serves = |other| self.roster.is_present(other) && !self.is_yet_to_be_unfenced(other);
        self.failed_unfencing(node).is_some() && self.roster.nodes.keys().any(serves)
    }

    /// Whether such a node is not even probed for now. Its probes wait for its unfencing, and every start waits for the probes.
    pub(crate) fn rests_from_unfencing(&self, node: &NodeName) -> bool {
        self.is_passed_over(node)
            && self
                .failed_unfencing(node)
                .is_some_and(|(record, _)| self.history.age_s(record) < UNFENCE_AGAIN_S)
            && !self.is_owed_another_unfencing(node)
    }

    /// An attempt fails if the node's daemons restart meanwhile, as they do to copy a log. So a single failure does not count then.
    fn is_owed_another_unfencing(&self, node: &NodeName) -> bool {
        let attempts = self.history.unacknowledged().filter(|r| r.target == *node);
        let before_last = attempts.filter_map(|r| r.result.as_ref()).nth(1);
        before_last.is_none_or(Result::is_ok)
            && self
                .statuses
                .of(node)
                .is_some_and(|status| status.stamp.incarnation > 1)
    }

    fn is_yet_to_be_unfenced(&self, node: &NodeName) -> bool {
        self.devices.provide_unfencing() && !self.statuses.published(node).is_unfenced()
    }

    /// Whether a device could take this node's access away, if fencing is enabled.
    pub(crate) fn has_access_to_lose(&self) -> bool {
        self.devices.any_is(Kind::Access)
            && self.cut_off_by(self.roster.me()).is_none()
            && !self.is_yet_to_be_unfenced(self.roster.me())
    }
}

/// The document by which a node that is cut off stops its resources. Nothing will switch it off, and they already run elsewhere. So a
/// stop that has failed, as it may without the storage, must not hold up the others, such as that of an address.
pub(crate) fn past_failed_stops(mut cib: Element) -> Element {
    fn excuse(element: &mut Element) {
        if element.attr("operation") == Some("stop") && element.attr("op-status") != Some("-1") {
            element.set_attr("rc-code", "0");
            element.set_attr("op-status", "0");
        }
        element.children_mut().for_each(excuse);
    }
    cib.child_mut("status").into_iter().for_each(excuse);
    standing::without_fencing(cib)
}
