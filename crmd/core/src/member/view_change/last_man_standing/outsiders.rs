//! Decides how every member outside a group is proven off, all at the same time (safety.md, 33).
//!
//! The log cannot say which of them are running, so each is fenced, and only a shot counts that is newer than the group. Two that
//! are alive could switch each other on again between the shots. So several are left off, and each is asked about once more when
//! the last one is.

use crate::{
    generation::{Group, Spared},
    input::DeviceSays,
    member::{
        fencing::evidence::{LastShot, Proofs, Verdict},
        findings::{CERTAIN_MS, Finding, finding},
    },
    message::Proof,
};
use protocol::{devices::Devices, fencing::Grade, ids::NodeName, view::ABSENT};
use std::collections::{BTreeMap, BTreeSet};

/// The pause between two questions about the power of a member that is not fenced yet.
const ASK_AGAIN_MS: u64 = 3_000;

/// What is known about a member outside the group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outsider {
    /// Why the newest log of the group spares it.
    pub(crate) spared: Option<Spared>,
    /// A person's word that it is off, or that of its successor.
    pub(crate) word: Option<Proof>,
    pub(crate) last_shot: Option<LastShot>,
    /// Until when it may be booting if it has power.
    pub(crate) boots_until_ms: u64,
}

/// What its devices say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Power {
    On,
    Off,
    /// A delegated device says "off", which may mean that the machine has moved.
    OffOrMoved,
    /// They guard its storage, and say whether it has access.
    Access(bool),
    Unknown,
}

impl Power {
    /// Sums up the answers of a node's devices. "On" outweighs "off", and a word on its power outweighs one on its access.
    pub(crate) fn of(devices: &Devices, said: &[DeviceSays]) -> Self {
        let guards = |says: &DeviceSays| devices.has_cut_off(&says.device, Grade::VerifiedOff);
        match said.iter().max_by_key(|says| (says.is_on, !guards(says))) {
            Some(says) if guards(says) => Self::Access(says.is_on),
            Some(says) if says.is_on => Self::On,
            Some(says) if devices.is_delegated(&says.device) => Self::OffOrMoved,
            Some(_) => Self::Off,
            None => Self::Unknown,
        }
    }
}

/// What a group needs next.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Need {
    /// The members whose devices are to be asked, and whether that is the last question.
    pub(crate) questions: Vec<(NodeName, bool)>,
    pub(crate) shots: Vec<NodeName>,
    /// Nothing more is needed: this is a proof for every member.
    pub(crate) proofs: Option<Vec<Proof>>,
}

/// What is known since the group has been as it is.
#[derive(Clone, Debug, Default)]
pub(crate) struct Round {
    group: Group,
    nodes: BTreeMap<NodeName, Watch>,
    /// The nodes whose devices have yet to answer the last question; `None`: it has not been asked.
    asked: Option<BTreeSet<NodeName>>,
}

#[derive(Clone, Debug)]
struct Watch {
    /// A shot from before this time proves nothing.
    since_ms: u64,
    power: Option<Power>,
    /// When to ask the devices again; `None` while a question is open.
    ask_ms: Option<u64>,
    obstacle: Option<Obstacle>,
}

/// Why a member has no proof, apart from a shot that is under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Obstacle {
    Spared(Spared),
    MayBeBooting,
    /// The last attempt has proven nothing.
    Unproven,
}

impl Round {
    /// Takes the next steps. With another group, it begins anew.
    pub(crate) fn prove(
        &mut self,
        now_ms: u64,
        group: &Group,
        outsiders: &BTreeMap<NodeName, Outsider>,
    ) -> Need {
        if self.group != *group || !self.nodes.keys().eq(outsiders.keys()) {
            *self = Self {
                group: group.clone(),
                nodes: outsiders
                    .keys()
                    .map(|node| (node.clone(), Watch::new(now_ms)))
                    .collect(),
                asked: None,
            };
        }
        let (mut need, mut proofs, mut waits) = (Need::default(), Vec::new(), false);
        for ((node, watch), outsider) in self.nodes.iter_mut().zip(outsiders.values()) {
            if let Some(proof) = watch.proof(now_ms, outsider) {
                watch.obstacle = None;
                proofs.push(proof);
                continue;
            }
            if watch.takes_question(now_ms, outsider) {
                need.questions.push((node.clone(), false));
            }
            watch.obstacle = watch.obstacle(now_ms, outsider);
            waits |=
                watch.power.is_none() || watch.obstacle.is_some_and(|o| o != Obstacle::Unproven);
            if watch.may_fire(now_ms, outsider) {
                need.shots.push(node.clone());
            }
            // Until it is off, it may switch the others on again.
            self.asked.take_if(|_| watch.obstacle.is_some());
        }
        if proofs.len() == self.nodes.len() {
            return self.conclude(now_ms, proofs);
        }
        // Nobody is switched off for a group that could not go on afterwards.
        need.shots.retain(|_| !waits);
        need
    }

    /// Hands the proofs over if no device contradicts them afterwards.
    fn conclude(&mut self, now_ms: u64, proofs: Vec<Proof>) -> Need {
        let mut need = Need::default();
        if proofs.len() == 1 || self.asked.as_ref().is_some_and(BTreeSet::is_empty) {
            need.proofs = Some(proofs);
        } else if self.asked.is_none() {
            let asked = self.asked.insert(BTreeSet::new());
            for Proof { node, grade, .. } in proofs {
                if grade == Grade::VerifiedOff {
                    need.questions.push((node.clone(), true));
                    asked.insert(node);
                } else if let Some(watch) =
                    self.nodes.get_mut(&node).filter(|_| grade != Grade::Human)
                {
                    // Its device cannot say whether it is still off.
                    watch.since_ms = now_ms;
                }
            }
        }
        need
    }

    /// Takes the answer of a node's devices. If it is on again at the last question, everything is proven anew. Silence proves
    /// nothing, so that node is then fenced again.
    pub(crate) fn power_said(&mut self, now_ms: u64, node: &NodeName, power: Power) {
        let Some(watch) = self.nodes.get_mut(node) else {
            return;
        };
        (watch.power, watch.ask_ms) = (Some(power), Some(now_ms + ASK_AGAIN_MS));
        if self.asked.as_mut().is_some_and(|asked| asked.remove(node)) {
            match power {
                Power::On | Power::Access(true) => *self = Self::default(),
                Power::Unknown => watch.since_ms = now_ms,
                Power::Off | Power::OffOrMoved | Power::Access(false) => {}
            }
        }
    }

    /// The first member that keeps the group waiting.
    pub(crate) fn concern(&self) -> Option<Finding> {
        let mut nodes = self.nodes.iter();
        let (node, obstacle) = nodes.find_map(|(node, watch)| Some((node, watch.obstacle?)))?;
        let why = match obstacle {
            Obstacle::Spared(spared) => spared.why(),
            Obstacle::MayBeBooting => {
                "it has power and may be booting, so it gets some time before it is fenced"
            }
            Obstacle::Unproven => "its fence devices have not proven that",
        };
        let what = format!(
            "A majority of the members is up, and starts nothing until {node} is known to be off, but {why}"
        );
        let next = format!(
            "start {node}; or make sure that it is off, then run: stonith_admin --confirm {node}"
        );
        let found = finding(ABSENT, node, CERTAIN_MS, what, next);
        Some(match obstacle {
            Obstacle::MayBeBooting => found.perhaps_slow(),
            _ => found.hidden(),
        })
    }
}

impl Watch {
    fn new(now_ms: u64) -> Self {
        Self {
            since_ms: now_ms,
            power: None,
            ask_ms: Some(now_ms),
            obstacle: None,
        }
    }

    /// What has become of a shot that is new enough.
    fn verdict<'a>(&self, outsider: &'a Outsider) -> Option<&'a Verdict> {
        let shot = outsider.last_shot.as_ref();
        Some(&shot.filter(|shot| shot.fired_ms >= self.since_ms)?.verdict)
    }

    fn proof(&self, now_ms: u64, outsider: &Outsider) -> Option<Proof> {
        match self.verdict(outsider) {
            _ if outsider.word.is_some() => outsider.word.clone(),
            Some(Verdict::Off { proof, from_ms }) if *from_ms <= now_ms => Some(proof.clone()),
            _ => None,
        }
    }

    /// Returns true once when the devices are to be asked. A machine that is off runs nothing that must be left alone, and one
    /// that is on may be booting.
    fn takes_question(&mut self, now_ms: u64, outsider: &Outsider) -> bool {
        outsider
            .spared
            .is_none_or(|spared| spared == Spared::Unmanaged)
            && self.verdict(outsider).is_none()
            && self.ask_ms.take_if(|at_ms| *at_ms <= now_ms).is_some()
    }

    fn obstacle(&self, now_ms: u64, outsider: &Outsider) -> Option<Obstacle> {
        let is_harmless = matches!(self.power, None | Some(Power::Off));
        let spared = outsider
            .spared
            .filter(|spared| *spared != Spared::Unmanaged || !is_harmless);
        let boots = self.power == Some(Power::On) && now_ms < outsider.boots_until_ms;
        spared
            .map(Obstacle::Spared)
            .or(match self.verdict(outsider) {
                Some(Verdict::Unproven { .. }) => Some(Obstacle::Unproven),
                Some(_) => self
                    .obstacle
                    .filter(|obstacle| *obstacle == Obstacle::Unproven),
                None => boots.then_some(Obstacle::MayBeBooting),
            })
    }

    fn may_fire(&self, now_ms: u64, outsider: &Outsider) -> bool {
        outsider
            .last_shot
            .as_ref()
            .is_none_or(|shot| match shot.verdict {
                Verdict::Open => false,
                Verdict::Off { .. } => shot.fired_ms < self.since_ms,
                Verdict::Unproven { again_ms } => again_ms <= now_ms,
            })
    }
}

/// Until when a member whose power is on may be booting: one that was never heard, or that came back and was then reset. One that
/// another member has heard fall silent is not merely slower to boot than this node.
pub(crate) fn boots_until_ms(
    proofs: &Proofs<'_>,
    boot_ms: u64,
    node: &NodeName,
    is_lost_elsewhere: bool,
) -> u64 {
    let since_ms = match proofs.roster.identity_of(node) {
        None => (!is_lost_elsewhere).then_some(proofs.roster.woke_ms),
        Some(_) => proofs.reset_after_return_ms(node),
    };
    since_ms.map_or(0, |ms| ms + boot_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A round, what is known about each outsider, and the time.
    struct Scene(Round, BTreeMap<NodeName, Outsider>, u64);

    impl Scene {
        /// A round whose first questions have got this answer.
        fn new(names: &[&str], outsider: &Outsider, power: Power) -> Self {
            let outsiders = names.iter().map(|name| ((*name).into(), outsider.clone()));
            let mut scene = Self(Round::default(), outsiders.collect(), 100);
            assert_eq!(scene.step().shots, []);
            names.iter().for_each(|name| scene.says(name, power));
            scene
        }

        fn step(&mut self) -> Need {
            self.2 += 1;
            self.0.prove(self.2, &Group::new(), &self.1)
        }

        fn says(&mut self, name: &str, power: Power) {
            self.0.power_said(self.2, &name.into(), power);
        }

        fn is_shot(&mut self, name: &str) {
            self.1.get_mut(name).unwrap().last_shot = Some(shot(name, self.2));
            self.2 += 1;
        }
    }

    fn shot(name: &str, fired_ms: u64) -> LastShot {
        let proof = Proof {
            node: name.into(),
            life_number: 1,
            intent: "intent".to_owned(),
            grade: Grade::VerifiedOff,
            device: "power".to_owned(),
            by: "a".into(),
        };
        let verdict = Verdict::Off { proof, from_ms: 0 };
        LastShot { fired_ms, verdict }
    }

    #[test]
    fn a_shot_from_before_the_group_is_repeated() {
        let outsider = Outsider {
            last_shot: Some(shot("c", 50)),
            ..Outsider::default()
        };
        let mut scene = Scene::new(&["c"], &outsider, Power::Off);
        assert_eq!(scene.step().shots, ["c".into()]);
        scene.is_shot("c");
        assert!(scene.step().proofs.is_some());
    }

    #[test]
    fn only_a_machine_with_power_gets_time_to_boot() {
        let outsider = Outsider {
            boots_until_ms: 1_000,
            ..Outsider::default()
        };
        for power in [Power::Off, Power::Unknown, Power::Access(true)] {
            assert_eq!(Scene::new(&["c"], &outsider, power).step().shots.len(), 1);
        }
        let mut scene = Scene::new(&["c"], &outsider, Power::On);
        assert_eq!(scene.step().shots, []);
        scene.2 = 1_000;
        assert_eq!(scene.step().shots.len(), 1);
    }

    #[test]
    fn unmanaged_resources_spare_a_machine_unless_it_is_off() {
        let outsider = Outsider {
            spared: Some(Spared::Unmanaged),
            ..Outsider::default()
        };
        for (power, shots) in [
            (Power::On, 0),
            (Power::Unknown, 0),
            (Power::OffOrMoved, 0),
            (Power::Off, 1),
        ] {
            assert_eq!(
                Scene::new(&["c"], &outsider, power).step().shots.len(),
                shots
            );
        }
    }

    #[test]
    fn nobody_is_fenced_while_another_is_spared() {
        let mut scene = Scene::new(&["d", "e"], &Outsider::default(), Power::Off);
        scene.1.get_mut("e").unwrap().spared = Some(Spared::Witness);
        assert_eq!(scene.step().shots, []);
        assert!(scene.0.concern().is_some());
    }

    #[test]
    fn several_must_still_be_off_when_the_last_one_is() {
        for (last, shots) in [(Power::Off, 0), (Power::Unknown, 1), (Power::On, 2)] {
            let mut scene = Scene::new(&["d", "e"], &Outsider::default(), Power::Off);
            ["d", "e"].iter().for_each(|name| scene.is_shot(name));
            assert_eq!(scene.step().questions.len(), 2);
            scene.says("d", Power::Off);
            scene.says("e", last);
            let need = scene.step();
            assert_eq!(need.proofs.is_some(), shots == 0);
            need.questions
                .iter()
                .for_each(|(name, _)| scene.says(name, Power::Off));
            assert_eq!(scene.step().shots.len(), shots);
        }
    }
}
