//! Proves that every member outside a group is off, all at the same time (safety.md, 33).
//!
//! The log cannot say which of them are running, so each is fenced. Two that are alive could switch each other on again
//! between the shots. So several are left off, and each is proven off once more when the last one is.

use super::positions::Positions;
use crate::{
    broken::{self, Breakage},
    cause::THE_CLUSTER,
    command::{Command, FenceOrder, Severity},
    confirmation::Confirmation,
    entry::Grade,
    generation::{ABSENT, Group},
    ids::NodeName,
    input::{DeviceSays, FenceOutcome},
    member::{
        Facts, Outbox,
        boots::BOOT_MS,
        concerns::{CERTAIN_MS, Finding, finding},
        takeover::{AGAIN_MAX_MS, AGAIN_MS},
        wiring::Wiring,
    },
    message::Proof,
};
use cib::fencing::{Action, Purpose};
use std::collections::{BTreeMap, BTreeSet};

/// The fencing of the absent members.
#[derive(Clone, Debug, Default)]
pub(crate) struct AbsentFencing {
    round: Option<Round>,
    /// The orders that the fencing daemon has not answered, by intent. There is at most one for each node.
    fired: BTreeMap<String, FenceOrder>,
    /// For each node whose fencing has proven nothing: the length of the pause before the next attempt, and its end.
    pauses_ms: BTreeMap<NodeName, (u64, u64)>,
    /// The nodes that are to be switched on again.
    left_off: BTreeSet<NodeName>,
    /// The number of orders so far, for unique ids.
    count: u64,
}

/// What is known since the group has been as it is.
#[derive(Clone, Debug)]
struct Round {
    group: Group,
    nodes: BTreeMap<NodeName, Progress>,
    /// The nodes whose devices have yet to answer the last question; `None`: it has not been asked.
    asked: Option<BTreeSet<NodeName>>,
}

#[derive(Clone, Debug)]
enum Progress {
    Open,
    Fired,
    /// The proof counts from this time on.
    Off(Proof, u64),
}

/// Why an absent member is fenced, for people.
pub(super) fn origin(node: &NodeName) -> String {
    format!("{THE_CLUSTER}: {node} is lost, and a majority of the members goes on without it")
}

impl AbsentFencing {
    /// Takes the next steps. Returns the proofs once there is one for every member that needs it.
    pub(super) fn prove(
        &mut self,
        facts: &Facts,
        wiring: &mut Wiring,
        positions: &Positions,
        group: &Group,
        out: &mut Outbox,
    ) -> Option<Vec<Proof>> {
        let absent = facts.outside(group);
        if !facts.needs_proofs(&absent) {
            return Some(Vec::new());
        }
        if self
            .round
            .as_ref()
            .is_none_or(|round| round.group != *group)
        {
            let nodes = absent
                .iter()
                .map(|node| (node.clone(), Progress::Open))
                .collect();
            self.round = Some(Round {
                group: group.clone(),
                nodes,
                asked: None,
            });
        }

        let needs_person = |node: &NodeName| {
            facts.why_unfenceable(node).is_some() && positions.confirmed_by(node).is_none()
        };
        // Nobody is switched off for a group that could not go on afterwards.
        let may_fire = !absent.iter().any(needs_person);

        for node in &absent {
            if let Some(who) = positions.confirmed_by(node) {
                self.take_word(facts, node, who);
            } else if broken::is(Breakage::AbsentAreNotFenced) {
                self.take_word(facts, node, "nobody");
            } else if may_fire && self.is_due(facts, node) {
                self.fire(facts, wiring, node, out);
            }
        }
        self.round.as_mut()?.conclude(facts, out)
    }

    /// What the devices are told to do.
    pub(super) fn action(&self, facts: &Facts) -> Action {
        match &self.round {
            Some(round) if round.nodes.len() > 1 => Action::Off,
            _ => Action::of(facts.options.fencing_action),
        }
    }

    /// Ends the round, and switches on the nodes that were only to be rebooted.
    pub(super) fn stand_down(&mut self, facts: &Facts, out: &mut Outbox) {
        self.round = None;
        self.pauses_ms
            .retain(|node, _| !facts.is_present(node) && facts.is_stuck());
        self.switch_on(facts, out);
    }

    /// Takes the outcome of a fencing. Returns its target, if it was ordered here.
    pub(super) fn take_outcome(
        &mut self,
        facts: &Facts,
        intent: &str,
        outcome: &FenceOutcome,
        out: &mut Outbox,
    ) -> Option<NodeName> {
        let order = self.fired.remove(intent)?;
        let node = order.target.clone();
        if order.action() != Action::of(facts.options.fencing_action) {
            self.left_off.insert(node.clone());
        }
        let progress = match outcome {
            FenceOutcome::Confirmed {
                grade: grade @ (Grade::VerifiedOff | Grade::AcknowledgedTrusted),
                device,
                by,
                ..
            } => {
                let wait_ms = match grade {
                    Grade::VerifiedOff => 0,
                    _ => facts.settings.acknowledged_silence_ms,
                };
                self.pauses_ms.remove(&node);
                Progress::Off(proof(order, *grade, device, by), facts.ms() + wait_ms)
            }
            FenceOutcome::Confirmed { grade, device, .. } => {
                // The node may be booting, and another reset would begin that anew.
                self.pause(
                    facts,
                    &node,
                    BOOT_MS,
                    &format!("{device}: {}", Confirmation::from(*grade)),
                    out,
                )
            }
            FenceOutcome::Failed { reason } | FenceOutcome::Unreachable { reason } => {
                let pause_ms = self
                    .pauses_ms
                    .get(&node)
                    .map_or(AGAIN_MS, |(last_ms, _)| AGAIN_MAX_MS.min(2 * last_ms));
                self.pause(facts, &node, pause_ms, reason, out)
            }
        };
        if let Some(known @ Progress::Fired) = self.progress(&node) {
            *known = progress;
        }
        Some(node)
    }

    /// Takes the answers to the last question. If a node is on again, everything is proven anew. Silence proves nothing, so
    /// that node is fenced again.
    pub(crate) fn power_said(&mut self, node: &NodeName, said: &[DeviceSays]) {
        let asked = self.round.as_mut().and_then(|round| round.asked.as_mut());
        if !asked.is_some_and(|asked| asked.remove(node)) {
            return;
        }
        if said.iter().any(|says| says.is_on) {
            self.round = None;
        } else if let Some(progress) = self.progress(node).filter(|_| said.is_empty()) {
            *progress = Progress::Open;
        }
    }

    /// The first absent member for which a person is needed.
    pub(super) fn concern(&self, facts: &Facts) -> Option<Finding> {
        let nodes = self.round.as_ref()?.nodes.iter();
        let mut open = nodes.filter(|(_, progress)| !matches!(progress, Progress::Off(..)));
        let has_failed = |node| {
            self.pauses_ms
                .contains_key(node)
                .then_some("its fence devices have not proven that")
        };
        let (node, why) = open.find_map(|(node, _)| {
            Some((node, facts.why_unfenceable(node).or(has_failed(node))?))
        })?;
        let what = format!(
            "A majority of the members is up, and starts nothing until {node} is known to be off, but {why}"
        );
        let next = format!(
            "start {node}; or make sure that it is off, then run: stonith_admin --confirm {node}"
        );
        Some(finding(ABSENT, node, CERTAIN_MS, what, next).hidden())
    }

    fn progress(&mut self, node: &NodeName) -> Option<&mut Progress> {
        self.round.as_mut()?.nodes.get_mut(node)
    }

    fn is_due(&mut self, facts: &Facts, node: &NodeName) -> bool {
        matches!(self.progress(node), Some(Progress::Open))
            && self.fired.values().all(|order| order.target != *node)
            && self
                .pauses_ms
                .get(node)
                .is_none_or(|(_, end_ms)| *end_ms <= facts.ms())
    }

    fn take_word(&mut self, facts: &Facts, node: &NodeName, who: &str) {
        let order = self.order(facts, node, Action::Off);
        // Somebody may be working on that machine.
        self.left_off.remove(node);
        if let Some(progress @ (Progress::Open | Progress::Fired)) = self.progress(node) {
            *progress = Progress::Off(proof(order, Grade::Human, who, facts.me()), 0);
        }
    }

    fn fire(&mut self, facts: &Facts, wiring: &mut Wiring, node: &NodeName, out: &mut Outbox) {
        let order = self.order(facts, node, self.action(facts));
        let intent = order.intent.clone();
        out.log(
            Severity::Warning,
            crate::entry::intent_line(node, order.action(), &order.origin),
        );
        self.fired.insert(intent.clone(), order.clone());
        if let Some(progress) = self.progress(node) {
            *progress = Progress::Fired;
        }
        if let Err(reason) = wiring.order_fencing(facts, order, out) {
            self.take_outcome(facts, &intent, &FenceOutcome::Failed { reason }, out);
        }
    }

    fn pause(
        &mut self,
        facts: &Facts,
        node: &NodeName,
        pause_ms: u64,
        reason: &str,
        out: &mut Outbox,
    ) -> Progress {
        self.pauses_ms
            .insert(node.clone(), (pause_ms, facts.ms() + pause_ms));
        // Until it is off, it may switch the others on again.
        if let Some(round) = &mut self.round {
            round.asked = None;
        }
        out.log(
            Severity::Error,
            format!("{node} is not proven off ({reason}); retrying in {pause_ms} ms"),
        );
        Progress::Open
    }

    fn switch_on(&mut self, facts: &Facts, out: &mut Outbox) {
        for node in std::mem::take(&mut self.left_off) {
            out.push(Command::Fence(self.order(facts, &node, Action::On)));
        }
    }

    fn order(&mut self, facts: &Facts, node: &NodeName, action: Action) -> FenceOrder {
        self.count += 1;
        let me = &facts.identity;
        let unique = format!(
            "{}-{}-{}-absent-{}",
            me.node, me.life, me.incarnation, self.count
        );
        let admitted = facts
            .state
            .members
            .get(node)
            .and_then(|m| m.admitted.as_ref());
        let heard = facts.identity_of(node).map(|i| i.life.number);
        FenceOrder {
            intent: if action.fences() {
                Purpose::Loss
            } else {
                Purpose::EndOfReboot
            }
            .id(&unique),
            target: node.clone(),
            life_number: admitted.map(|life| life.number).max(heard).unwrap_or(0),
            action: action.to_string(),
            timeout_ms: facts.fencing_timeout_ms(),
            delay_ms: 0,
            at_once: true,
            term: facts.executor.term(),
            origin: origin(node),
        }
    }
}

impl Round {
    /// Returns the proofs if they are complete, and no device contradicts them afterwards.
    fn conclude(&mut self, facts: &Facts, out: &mut Outbox) -> Option<Vec<Proof>> {
        let proofs = self.nodes.values().map(|progress| match progress {
            Progress::Off(proof, from_ms) if *from_ms <= facts.ms() => Some(proof.clone()),
            _ => None,
        });
        let proofs: Vec<Proof> = proofs.collect::<Option<_>>()?;
        if proofs.len() == 1 {
            return Some(proofs);
        }
        if let Some(asked) = &self.asked {
            return asked.is_empty().then_some(proofs);
        }
        let asked = self.asked.insert(BTreeSet::new());
        for Proof { node, grade, .. } in proofs {
            if grade == Grade::VerifiedOff {
                asked.insert(node.clone());
                out.push(Command::AskPower {
                    target: node,
                    in_doubt: true,
                    timeout_ms: facts.fencing_timeout_ms(),
                });
            } else if grade != Grade::Human {
                // Its device cannot say whether it is still off.
                self.nodes.insert(node, Progress::Open);
            }
        }
        None
    }
}

fn proof(order: FenceOrder, grade: Grade, device: &str, by: &NodeName) -> Proof {
    Proof {
        node: order.target,
        life_number: order.life_number,
        intent: order.intent,
        grade,
        device: device.to_owned(),
        by: by.clone(),
    }
}

impl Facts {
    /// Whether these members must be proven off. Witnesses run nothing, but could give another absent node a quorum.
    pub(super) fn needs_proofs(&self, absent: &BTreeSet<NodeName>) -> bool {
        !self.ignores_quorum() && absent.iter().any(|node| !self.is_witness(node))
    }

    fn why_unfenceable(&self, node: &NodeName) -> Option<&'static str> {
        if self.is_witness(node) {
            Some("a witness is never fenced")
        } else if !self.options.fencing || self.is_paused(node, Action::Off) {
            Some("fencing is disabled")
        } else {
            self.options
                .maintenance
                .then_some("nobody is fenced in maintenance mode")
        }
    }
}
