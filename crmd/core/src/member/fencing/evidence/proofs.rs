//! Judges the evidence: which report proves that a node is down, and for how long (safety.md, 24).

use super::{Evidence, LastShot, Phase, Report, Shot, Verdict};
use crate::{
    broken::{self, Breakage},
    input::FenceOutcome,
    member::{
        fencing::{boots::BOOT_MS, history::FenceHistory, wiring::Claim},
        peers::roster::Roster,
    },
    message::Proof,
};
use protocol::{devices::Devices, fencing::Grade, ids::NodeName};
use std::collections::BTreeMap;

/// How long a person's word says that a machine is off.
const WORD_MS: u64 = 60_000;

/// The evidence, with what may contradict it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Proofs<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) evidence: &'a Evidence,
    pub(crate) devices: &'a Devices,
}

impl<'a> Proofs<'a> {
    /// The last attempt against a node, unless it was meant for an earlier life.
    pub(crate) fn shot_at(&self, node: &NodeName) -> Option<&'a Shot> {
        let life_number = self.roster.life_to_end(node);
        let shot = self.evidence.0.get(node);
        shot.filter(|s| s.life_number >= life_number)
    }

    /// The confirmation that a node is down, if it has been silent since. It need not be fenced again once there is a
    /// quorum.
    pub(crate) fn known_off(&self, node: &NodeName) -> Option<FenceOutcome> {
        self.unrefuted_report(node).map(Report::to_outcome)
    }

    fn unrefuted_report(&self, node: &NodeName) -> Option<&'a Report> {
        let report = self.shot_at(node)?.phase.report()?;
        let is_silent = !self.roster.spoke_since(node, report.at_ms) || self.is_cut_off(node);
        (is_silent && report.grade.frees_leadership()).then_some(report)
    }

    /// Whether a device was fired that has taken a node's access away. It may rightly still be heard.
    fn is_cut_off(&self, node: &NodeName) -> bool {
        let report = self.shot_at(node).and_then(Shot::standing_report);
        report.is_some_and(|report| self.devices.has_cut_off(&report.device, report.grade))
    }

    /// The members that an order of this node has cut off, with their lives and the devices, although the log has a failure of that order.
    /// The next coordinator may have repeated it in vain, or the device has answered too late (safety.md, 39).
    pub(crate) fn unrecorded_cuts(
        &self,
        history: &FenceHistory<'_>,
    ) -> BTreeMap<NodeName, (u64, String)> {
        let cuts = self.evidence.0.iter().filter_map(|(node, shot)| {
            // The node runs on, so a report that it has outlived counts too.
            let report = shot.phase.report()?;
            let is_unrecorded = self.devices.has_cut_off(&report.device, report.grade)
                && self.roster.nodes.get(node)?.is_active()
                && history.has_failed_without_undoing(&shot.intent);
            is_unrecorded.then(|| (node.clone(), (shot.life_number, report.device.clone())))
        });
        cuts.collect()
    }

    /// Whether the last attempt was a power cycle, ordered while there was a quorum. Without one, the same device proves more.
    pub(crate) fn was_only_cycled(&self, node: &NodeName) -> bool {
        let shot = self.shot_at(node).filter(|shot| !shot.alone);
        let report = shot.and_then(|shot| shot.phase.report());
        report.is_some_and(|r| !r.grade.frees_leadership() && self.devices.cycle(&r.device))
    }

    /// The reports of devices that were fired, which would free resources and are not refuted.
    pub(crate) fn open_claims(&self) -> Vec<Claim> {
        let claims = self.evidence.0.iter().filter_map(|(target, shot)| {
            let report = shot.standing_report()?;
            let frees = matches!(
                report.grade,
                Grade::VerifiedOff | Grade::AcknowledgedTrusted
            );
            (frees && self.roster.life_to_end(target) <= shot.life_number).then(|| Claim {
                target: target.clone(),
                life_number: shot.life_number,
                devices: report.device.clone(),
                grade: report.grade,
                at_ms: report.at_ms,
            })
        });
        claims.collect()
    }

    /// When it will be known whether the last report about a node is refuted. No device is fired again before.
    pub(crate) fn verdict_ms(&self, node: &NodeName) -> u64 {
        let settings = self.roster.settings;
        let wait_ms = settings.acknowledged_silence_ms + 2 * settings.heartbeat_interval_ms;
        let claim = self.open_claims().into_iter().find(|c| c.target == *node);
        claim.map_or(0, |claim| claim.at_ms + wait_ms)
    }

    /// When a node that is still heard may be fenced again. A device that has reported success is given `success_ms`.
    pub(crate) fn next_shot_ms(&self, node: &NodeName, success_ms: u64) -> u64 {
        match self
            .shot_at(node)
            .filter(|shot| !shot.is_refuted)
            .map(|shot| &shot.phase)
        {
            Some(Phase::Fired { deadline_ms: ms } | Phase::Failed { again_ms: ms, .. }) => *ms,
            Some(Phase::Reported(report)) => report.at_ms + success_ms,
            None => 0,
        }
    }

    /// Whether fencing of a node is in progress.
    pub(crate) fn is_shot_at(&self, node: &NodeName) -> bool {
        self.shot_at(node).and_then(|shot| shot.phase.deadline_ms()) > Some(self.roster.ms())
    }

    /// Whether a device found a node without power, so that nobody switched it off on purpose and nobody will switch it
    /// on again. If an operator confirmed that it is off, someone may be working on it.
    pub(crate) fn was_found_off(&self, node: &NodeName) -> bool {
        let report = self.unrefuted_report(node);
        let by_device = report.is_some_and(|report| report.grade == Grade::VerifiedOff);
        by_device && self.shot_at(node).is_some_and(|s| s.intent.is_empty())
    }

    /// Whether the log says that the node's last life has ended and no newer one was heard, which it must be before it
    /// can be a member again. If this run of the daemon has never heard the node, the answer is no, because the end of
    /// the log may not have been replayed yet.
    pub(crate) fn is_over_in_log(&self, node: &NodeName) -> bool {
        let member = self.roster.nodes.get(node);
        let life = self.roster.identity_of(node).map(|i| i.life.number);
        member.is_some_and(|m| !m.is_active() && !m.left && life.is_some_and(|l| l <= m.ended))
    }

    pub(crate) fn is_proven_down(&self, node: &NodeName) -> bool {
        if self.is_over_in_log(node) || broken::is(Breakage::AloneWithoutProof) {
            return true;
        }
        // A node that counts as lost for not answering may still send heartbeats.
        let silent_ms = self.roster.word_ms(node) + 2 * self.roster.settings.heartbeat_interval_ms;
        let speaks =
            self.roster.membership.is_lost_for_not_answering(node) && self.roster.ms() < silent_ms;
        self.known_off(node).is_some() && (!speaks || self.is_cut_off(node))
    }

    pub(crate) fn proof(&self, node: &NodeName) -> Option<Proof> {
        self.known_off(node)?;
        self.shot_at(node)?.proof(node)
    }

    /// The person who has lately said here that a node is down, and when.
    pub(crate) fn word_about(&self, node: &NodeName) -> Option<(&'a str, u64)> {
        let shot = self.shot_at(node).filter(|shot| {
            self.roster.ms() < shot.fired_ms + WORD_MS
                && !self.roster.spoke_since(node, shot.fired_ms)
        })?;
        Some((shot.word()?, shot.fired_ms))
    }

    /// Every node that a person has lately declared down here, with that person.
    pub(crate) fn confirmations(&self) -> BTreeMap<&'a NodeName, &'a str> {
        let nodes = self.evidence.0.keys();
        nodes
            .filter_map(|node| Some((node, self.word_about(node)?.0)))
            .collect()
    }

    /// A report that a node is down, as a proof. `who` is the person or the device that has made it.
    pub(crate) fn proof_by_report(&self, node: &NodeName, grade: Grade, who: &str) -> Proof {
        let me = self.roster.identity;
        Proof {
            node: node.clone(),
            life_number: self.roster.last_life(node),
            intent: format!(
                "{}-{}-{}-word-{node}-{}",
                me.node,
                me.life,
                me.incarnation,
                self.roster.ms()
            ),
            grade,
            device: who.to_owned(),
            by: me.node.clone(),
        }
    }

    /// This node's last attempt without a committed intent.
    fn own_shot(&self, node: &NodeName) -> Option<&'a Shot> {
        self.evidence
            .0
            .get(node)
            .filter(|shot| shot.alone && !shot.intent.is_empty())
    }

    /// What this node's last attempt without a committed intent says about the machine.
    pub(crate) fn last_shot(&self, node: &NodeName) -> Option<LastShot> {
        let shot = self.own_shot(node)?;
        let verdict = match &shot.phase {
            Phase::Fired { deadline_ms } if self.roster.ms() < *deadline_ms => Verdict::Open,
            Phase::Fired { deadline_ms: ms } | Phase::Failed { again_ms: ms, .. } => {
                Verdict::Unproven { again_ms: *ms }
            }
            Phase::Reported(report @ Report { at_ms, .. }) => {
                let stands = !shot.is_refuted && !self.is_outlived(node, shot.life_number, report);
                match shot.proof(node).filter(|_| stands) {
                    Some(proof) if proof.grade == Grade::VerifiedOff => Verdict::Off {
                        proof,
                        from_ms: *at_ms,
                    },
                    Some(proof) if proof.grade == Grade::AcknowledgedTrusted => Verdict::Off {
                        proof,
                        from_ms: at_ms + self.roster.settings.acknowledged_silence_ms,
                    },
                    // The node may be booting, and another reset would begin that anew.
                    Some(_) if !self.roster.spoke_since(node, *at_ms) => Verdict::Unproven {
                        again_ms: at_ms + BOOT_MS,
                    },
                    _ => Verdict::Unproven { again_ms: *at_ms },
                }
            }
        };
        Some(LastShot {
            fired_ms: shot.fired_ms,
            verdict,
        })
    }

    /// Whether an order of this node has found its target off after that had come back in a newer life, which has been silent since.
    pub(crate) fn has_hit_next_life(&self, node: &NodeName) -> bool {
        let report = self.own_shot(node).and_then(Shot::standing_report);
        self.shot_at(node).is_none()
            && self.reset_after_return_ms(node).is_some()
            && report.is_some_and(|report| {
                report.grade == Grade::VerifiedOff && !self.roster.spoke_since(node, report.at_ms)
            })
    }

    /// When an order of this node took effect, if its target had come back meanwhile.
    pub(crate) fn reset_after_return_ms(&self, node: &NodeName) -> Option<u64> {
        let shot = self.own_shot(node)?;
        let at_ms = shot.phase.report()?.at_ms;
        (self.roster.word_ms(node) > shot.fired_ms).then_some(at_ms)
    }
}
