//! The evidence that a node is down, until the log can say so: who said it, about which life, and when.
//!
//! That a life has ended stays true, unless the node is heard again (`known_off`). That a machine is off holds only until it could
//! have booted (`last_shot`, `word_about`).

use super::{boots::BOOT_MS, wiring::Claim};
use crate::{
    broken::{self, Breakage},
    command::FenceOrder,
    entry::Grade,
    ids::NodeName,
    input::FenceOutcome,
    invariant::{Checked, ensure},
    member::{Facts, view_change::takeover::Half},
    message::Proof,
};
use cib::fencing::Action;
use std::collections::BTreeMap;

/// How long a person's word says that a machine is off.
const WORD_MS: u64 = 60_000;

/// The last fencing attempt or report for each node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Evidence(BTreeMap<NodeName, Shot>);

/// The attempt that an outcome belongs to.
pub(crate) struct Attempt {
    pub(crate) target: NodeName,
    pub(crate) life_number: u64,
    pub(crate) fired_ms: u64,
    /// It was ordered without a quorum.
    pub(crate) alone: bool,
}

/// The last fencing attempt by this node against another one, or a report that the other one is down.
#[derive(Clone, Debug)]
pub(crate) struct Shot {
    /// Id for the fencing daemon; empty if the node was only reported down.
    intent: String,
    /// Ordered without a quorum: no coordinator waits for the outcome.
    alone: bool,
    /// The last life it is meant to end.
    life_number: u64,
    fired_ms: u64,
    /// Its target has outlived the report, and the device is blamed for that.
    is_refuted: bool,
    pub(crate) phase: Phase,
}

#[derive(Clone, Debug)]
pub(crate) enum Phase {
    Fired {
        deadline_ms: u64,
    },
    Failed {
        again_ms: u64,
    },
    /// A device or an operator reports it down.
    Down {
        outcome: FenceOutcome,
        at_ms: u64,
    },
}

/// An attempt to fence a node, and what it says about the machine.
#[derive(Clone, Debug)]
pub(crate) struct LastShot {
    pub(crate) fired_ms: u64,
    pub(crate) verdict: Verdict,
}

#[derive(Clone, Debug)]
pub(crate) enum Verdict {
    /// The fencing daemon has not answered yet.
    Open,
    /// It was switched off. The proof counts from this time.
    Off { proof: Proof, from_ms: u64 },
    /// Nothing is proven, and the next attempt waits until then.
    Unproven { again_ms: u64 },
}

impl Shot {
    /// The report that its node is down, if there is one.
    fn proof(&self, node: &NodeName) -> Option<Proof> {
        let Phase::Down {
            outcome: FenceOutcome::Confirmed {
                grade, device, by, ..
            },
            ..
        } = &self.phase
        else {
            return None;
        };
        Some(Proof {
            node: node.clone(),
            life_number: self.life_number,
            intent: self.intent.clone(),
            grade: *grade,
            device: device.clone(),
            by: by.clone(),
        })
    }

    /// The person who has said that the node is down, if that is what this is.
    fn word(&self) -> Option<&str> {
        match &self.phase {
            Phase::Down {
                outcome:
                    FenceOutcome::Confirmed {
                        grade: Grade::Human,
                        device,
                        ..
                    },
                ..
            } => Some(device),
            _ => None,
        }
    }
}

impl Evidence {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let mut reports = self.0.values().filter(|s| s.intent.is_empty());
        let holds = reports.all(|s| s.alone && matches!(s.phase, Phase::Down { .. }));
        ensure(holds, "nobody waits for an attempt that has no intent")
    }

    /// Notes a fencing attempt that is about to start: its outcome counts even if the quorum is lost together with the
    /// target.
    pub(crate) fn note_shot(
        &mut self,
        now_ms: u64,
        order: &FenceOrder,
        deadline_ms: u64,
        alone: bool,
    ) {
        if order.action() == Action::On {
            return;
        }
        let shot = Shot {
            intent: order.intent.clone(),
            alone,
            life_number: order.life_number,
            fired_ms: now_ms,
            is_refuted: false,
            phase: Phase::Fired { deadline_ms },
        };
        self.0.insert(order.target.clone(), shot);
    }

    /// The fencing daemon has not given up yet.
    pub(crate) fn goes_on(&mut self, intent: &str, until_ms: u64) {
        let shots = self.0.values_mut();
        let fired = shots.filter_map(|shot| match &mut shot.phase {
            Phase::Fired { deadline_ms } if shot.intent == intent => Some(deadline_ms),
            _ => None,
        });
        for deadline_ms in fired {
            *deadline_ms = until_ms.max(*deadline_ms);
        }
    }

    /// Notes that a node is reported down without this node fencing it.
    pub(crate) fn accept(&mut self, now_ms: u64, proof: Proof) {
        let (grade, device, by) = (proof.grade, proof.device, proof.by);
        let shot = Shot {
            intent: proof.intent,
            alone: true,
            life_number: proof.life_number,
            fired_ms: now_ms,
            is_refuted: false,
            phase: Phase::Down {
                outcome: FenceOutcome::Confirmed {
                    grade,
                    device,
                    by,
                    tried: String::new(),
                },
                at_ms: now_ms,
            },
        };
        self.0.insert(proof.node, shot);
    }

    /// Forgets a person's word about a node that has been heard since.
    pub(crate) fn forget_word(&mut self, node: &NodeName) {
        if self.0.get(node).is_some_and(|shot| shot.word().is_some()) {
            self.0.remove(node);
        }
    }

    /// Notes that the last report about a node is refuted.
    pub(crate) fn close_claim(&mut self, node: &NodeName) {
        if let Some(shot) = self.0.get_mut(node) {
            shot.is_refuted = true;
        }
    }

    /// The attempt with this intent, unless a later one has replaced it.
    pub(crate) fn attempt(&self, intent: &str) -> Option<Attempt> {
        let (target, shot) = self.0.iter().find(|(_, s)| s.intent == intent)?;
        Some(Attempt {
            target: target.clone(),
            life_number: shot.life_number,
            fired_ms: shot.fired_ms,
            alone: shot.alone,
        })
    }

    /// The deadline of the order for an intent, if it has no outcome yet. It may be from an earlier term of this node.
    pub(crate) fn deadline_of(&self, intent: &str) -> Option<u64> {
        self.0.values().find_map(|shot| match shot.phase {
            Phase::Fired { deadline_ms } if shot.intent == intent => Some(deadline_ms),
            _ => None,
        })
    }

    /// What a device has confirmed for an intent, likewise.
    pub(crate) fn confirmation_of(&self, intent: &str) -> Option<&FenceOutcome> {
        self.0.values().find_map(|shot| match &shot.phase {
            Phase::Down { outcome, .. } if shot.intent == intent && !shot.is_refuted => {
                Some(outcome)
            }
            _ => None,
        })
    }

    /// Notes that a device reports the success of the last attempt.
    pub(crate) fn confirm(&mut self, target: &NodeName, outcome: &FenceOutcome, at_ms: u64) {
        if let Some(shot) = self.0.get_mut(target) {
            let outcome = outcome.clone();
            shot.phase = Phase::Down { outcome, at_ms };
        }
    }

    /// Notes that the last attempt has failed.
    pub(crate) fn fail(&mut self, target: &NodeName, again_ms: u64) {
        if let Some(shot) = self.0.get_mut(target) {
            shot.phase = Phase::Failed { again_ms };
        }
    }

    /// Forgets the failed attempts, which must not make the next takeover fire at once.
    pub(crate) fn forget_failures(&mut self) {
        self.0
            .retain(|_, s| !matches!(s.phase, Phase::Failed { .. }));
    }

    /// Forgets a node that is no longer a member, or was replaced by another machine.
    pub(crate) fn forget(&mut self, node: &NodeName) {
        self.0.remove(node);
    }
}

impl Facts {
    /// The last attempt against a node, unless it was meant for an earlier life.
    pub(crate) fn shot_at(&self, node: &NodeName) -> Option<&Shot> {
        let life_number = self.life_to_end(node);
        let shot = self.evidence.0.get(node);
        shot.filter(|s| s.life_number >= life_number)
    }

    /// The confirmation that a node is down, if it has been silent since. It need not be fenced again once there is a
    /// quorum.
    pub(crate) fn known_off(&self, node: &NodeName) -> Option<FenceOutcome> {
        match &self.shot_at(node)?.phase {
            Phase::Down { outcome, at_ms }
                if !self.spoke_since(node, *at_ms) || self.is_cut_off(node) =>
            {
                match outcome {
                    FenceOutcome::Confirmed { grade, .. } if grade.frees_leadership() => {
                        Some(outcome.clone())
                    }
                    _ => None,
                }
            }
            _ => None,
        }
    }

    /// Whether a device was fired that has taken a node's access away. It may rightly still be heard.
    fn is_cut_off(&self, node: &NodeName) -> bool {
        let phase = self
            .shot_at(node)
            .filter(|shot| !shot.intent.is_empty() && !shot.is_refuted)
            .map(|shot| &shot.phase);
        matches!(phase, Some(Phase::Down { outcome: FenceOutcome::Confirmed { grade, device, .. }, .. }) if self.devices.has_cut_off(device, *grade))
    }

    /// Whether the last attempt was a power cycle, ordered while there was a quorum. Without one, the same device proves more.
    pub(crate) fn was_only_cycled(&self, node: &NodeName) -> bool {
        let phase = self
            .shot_at(node)
            .filter(|shot| !shot.alone)
            .map(|shot| &shot.phase);
        matches!(phase, Some(Phase::Down { outcome: FenceOutcome::Confirmed { grade, device, .. }, .. }) if !grade.frees_leadership() && self.devices.cycle(device))
    }

    /// The reports of devices that were fired, which would free resources and are not refuted.
    pub(crate) fn open_claims(&self) -> Vec<Claim> {
        let shots = self.evidence.0.iter();
        let fired = shots.filter(|(_, shot)| !shot.intent.is_empty() && !shot.is_refuted);
        let claims = fired.filter_map(|(target, shot)| match &shot.phase {
            Phase::Down {
                outcome:
                    FenceOutcome::Confirmed {
                        grade: grade @ (Grade::VerifiedOff | Grade::AcknowledgedTrusted),
                        device,
                        ..
                    },
                at_ms,
            } if self.life_to_end(target) <= shot.life_number => Some(Claim {
                target: target.clone(),
                life_number: shot.life_number,
                devices: device.clone(),
                grade: *grade,
                at_ms: *at_ms,
            }),
            _ => None,
        });
        claims.collect()
    }

    /// When it will be known whether the last report about a node is refuted. No device is fired again before.
    pub(crate) fn verdict_ms(&self, node: &NodeName) -> u64 {
        let settings = &self.settings;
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
            Some(Phase::Fired { deadline_ms: ms } | Phase::Failed { again_ms: ms }) => *ms,
            Some(Phase::Down { at_ms, .. }) => at_ms + success_ms,
            None => 0,
        }
    }

    /// Whether fencing of a node is in progress.
    pub(crate) fn is_shot_at(&self, node: &NodeName) -> bool {
        let phase = self.shot_at(node).map(|s| &s.phase);
        matches!(phase, Some(Phase::Fired { deadline_ms }) if *deadline_ms > self.ms())
    }

    /// Whether a device found a node without power, so that nobody switched it off on purpose and nobody will switch it
    /// on again. If an operator confirmed that it is off, someone may be working on it.
    pub(crate) fn was_found_off(&self, node: &NodeName) -> bool {
        let by_device = matches!(
            self.known_off(node),
            Some(FenceOutcome::Confirmed {
                grade: Grade::VerifiedOff,
                ..
            })
        );
        by_device && self.shot_at(node).is_some_and(|s| s.intent.is_empty())
    }

    /// Whether a node was heard again after it was reported down: then it is still up, whatever a device says.
    pub(crate) fn spoke_since(&self, rival: &NodeName, at_ms: u64) -> bool {
        self.word_ms(rival) > at_ms + 2 * self.settings.heartbeat_interval_ms
    }

    /// Whether the log says that the node's last life has ended and no newer one was heard, which it must be before it
    /// can be a member again. If this run of the daemon has never heard the node, the answer is no, because the end of
    /// the log may not have been replayed yet.
    pub(crate) fn is_over_in_log(&self, rival: &NodeName) -> bool {
        let member = self.state.members.get(rival);
        let life = self.identity_of(rival).map(|i| i.life.number);
        member.is_some_and(|m| !m.is_active() && !m.left && life.is_some_and(|l| l <= m.ended))
    }

    pub(crate) fn is_proven_down(&self, rival: &NodeName) -> bool {
        if self.is_over_in_log(rival) || broken::is(Breakage::AloneWithoutProof) {
            return true;
        }
        // A node that counts as lost for not answering may still send heartbeats.
        let silent_ms = self.word_ms(rival) + 2 * self.settings.heartbeat_interval_ms;
        let speaks = self.membership.is_lost_for_not_answering(rival) && self.ms() < silent_ms;
        self.known_off(rival).is_some() && (!speaks || self.is_cut_off(rival))
    }

    pub(crate) fn proof(&self, node: &NodeName) -> Option<Proof> {
        self.known_off(node)?;
        self.shot_at(node)?.proof(node)
    }

    /// The last life of a node that this one has heard of.
    pub(crate) fn last_life(&self, node: &NodeName) -> u64 {
        let admitted = self
            .state
            .members
            .get(node)
            .and_then(|m| m.admitted.as_ref());
        let heard = self.identity_of(node).map(|i| i.life.number);
        admitted.map(|life| life.number).max(heard).unwrap_or(0)
    }

    /// The person who has lately said here that a node is down, and when.
    pub(crate) fn word_about(&self, node: &NodeName) -> Option<(&str, u64)> {
        let shot = self.shot_at(node).filter(|shot| {
            self.ms() < shot.fired_ms + WORD_MS && !self.spoke_since(node, shot.fired_ms)
        })?;
        Some((shot.word()?, shot.fired_ms))
    }

    /// A report that a node is down, as a proof. `who` is the person or the device that has made it.
    pub(crate) fn proof_by_report(&self, node: &NodeName, grade: Grade, who: &str) -> Proof {
        let me = &self.identity;
        Proof {
            node: node.clone(),
            life_number: self.last_life(node),
            intent: format!(
                "{}-{}-{}-word-{node}-{}",
                me.node,
                me.life,
                me.incarnation,
                self.ms()
            ),
            grade,
            device: who.to_owned(),
            by: me.node.clone(),
        }
    }

    /// This node's last attempt without a committed intent.
    fn own_shot(&self, node: &NodeName) -> Option<&Shot> {
        self.evidence
            .0
            .get(node)
            .filter(|shot| shot.alone && !shot.intent.is_empty())
    }

    /// What that attempt says about the machine.
    pub(crate) fn last_shot(&self, node: &NodeName) -> Option<LastShot> {
        let shot = self.own_shot(node)?;
        let verdict = match &shot.phase {
            Phase::Fired { deadline_ms } if self.ms() < *deadline_ms => Verdict::Open,
            Phase::Fired { deadline_ms: ms } | Phase::Failed { again_ms: ms } => {
                Verdict::Unproven { again_ms: *ms }
            }
            Phase::Down { at_ms, .. } => match shot.proof(node).filter(|_| !shot.is_refuted) {
                Some(proof) if proof.grade == Grade::VerifiedOff => Verdict::Off {
                    proof,
                    from_ms: *at_ms,
                },
                Some(proof) if proof.grade == Grade::AcknowledgedTrusted => Verdict::Off {
                    proof,
                    from_ms: at_ms + self.settings.acknowledged_silence_ms,
                },
                // The node may be booting, and another reset would begin that anew.
                Some(_) if !self.spoke_since(node, *at_ms) => Verdict::Unproven {
                    again_ms: at_ms + BOOT_MS,
                },
                _ => Verdict::Unproven { again_ms: *at_ms },
            },
        };
        Some(LastShot {
            fired_ms: shot.fired_ms,
            verdict,
        })
    }

    /// When an order of this node took effect, if its target had come back meanwhile.
    pub(crate) fn reset_after_return_ms(&self, node: &NodeName) -> Option<u64> {
        let shot = self.own_shot(node)?;
        match shot.phase {
            Phase::Down { at_ms, .. } => (self.word_ms(node) > shot.fired_ms).then_some(at_ms),
            _ => None,
        }
    }

    /// Whether the proof of another voter of this half counts: not if this node has heard a later life of that node.
    pub(crate) fn accepts_proof(&self, from: &NodeName, proof: &Proof) -> bool {
        let node = &proof.node;
        let is_meant = |half: Half| half.with.contains(from) && half.rivals.contains(node);
        let heard = self.identity_of(node).map_or(0, |i| i.life.number);
        let is_current = proof.life_number >= heard.max(self.life_to_end(node));
        let is_wanted = self.half().is_some_and(is_meant) && !self.is_proven_down(node)
            || self.down_by_word_only().contains(&node) && self.voter_names().contains(from);
        is_current && is_wanted
    }
}
