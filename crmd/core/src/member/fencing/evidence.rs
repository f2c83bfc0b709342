//! The evidence that a node is down, until the log can say so: who said it, about which life, and when.
//!
//! That a life has ended stays true, unless the node is heard again (`known_off`). That a machine is off holds only until it could
//! have booted (`last_shot`, `word_about`).

mod proofs;
mod weight;

pub(crate) use proofs::Proofs;
pub(crate) use weight::Weight;

use super::lifecycle::{Phase, Report};
use crate::{
    invariant::{Checked, ensure},
    message::Proof,
};
use cib::fencing::Action;
use protocol::{
    fencing::{FenceOrder, Grade},
    ids::NodeName,
};
use std::collections::BTreeMap;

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
    /// Its target has outlived the report, or has come back from an older disk.
    is_refuted: bool,
    pub(crate) phase: Phase,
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
        let report = self.phase.report()?;
        Some(Proof {
            node: node.clone(),
            life_number: self.life_number,
            intent: self.intent.clone(),
            grade: report.grade,
            device: report.device.clone(),
            by: report.by.clone(),
        })
    }

    /// The report of a device that this node has fired, unless it is refuted.
    fn standing_report(&self) -> Option<&Report> {
        self.phase
            .report()
            .filter(|_| !self.intent.is_empty() && !self.is_refuted)
    }

    /// The person who has said that the node is down, if that is what this is.
    fn word(&self) -> Option<&str> {
        let report = self.phase.report()?;
        (report.grade == Grade::Human).then_some(&report.device)
    }
}

impl Evidence {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let mut reports = self.0.values().filter(|s| s.intent.is_empty());
        let holds = reports.all(|s| s.alone && s.phase.report().is_some());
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
        for shot in self.0.values_mut().filter(|shot| shot.intent == intent) {
            shot.phase.goes_on(until_ms);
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
            phase: Phase::Reported(Report {
                grade,
                device,
                by,
                tried: String::new(),
                at_ms: now_ms,
            }),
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
        let mut shots = self.0.values().filter(|shot| shot.intent == intent);
        shots.find_map(|shot| shot.phase.deadline_ms())
    }

    /// What a device has confirmed for an intent, likewise.
    pub(crate) fn confirmation_of(&self, intent: &str) -> Option<&Report> {
        let mut shots = self.0.values().filter(|shot| shot.intent == intent);
        shots.find_map(Shot::standing_report)
    }

    /// Notes how the last attempt against a node has ended.
    pub(super) fn end(&mut self, target: &NodeName, phase: Phase) {
        if let Some(shot) = self.0.get_mut(target) {
            shot.phase = phase;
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
