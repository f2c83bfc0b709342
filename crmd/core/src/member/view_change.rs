//! The change of view: how members go on without others that Raft would need (safety.md, 33).
//!
//! It has the same steps on every [`Ground`]: gather who is here, get a proof for everybody else, and let Raft go on with the
//! newest log among those here. The grounds differ in who may ask for it, and in what a proof must show. Fencing, evidence, the
//! members that are spared and the holds that follow are the same for all.

pub(crate) mod holds;
pub(super) mod hung_disk;
pub(super) mod lineage;
pub(crate) mod pending;
pub(super) mod regroup;
pub(super) mod reinstalled;
pub(super) mod spared;
pub(super) mod split_brain;
pub(crate) mod takeover;

use crate::{
    cause::THE_CLUSTER,
    command::{self, Command, Severity},
    entry::{self, Entry, Grade},
    generation::Group,
    ids::{NodeName, RaftId},
    input::DeviceSays,
    member::{
        Local,
        fencing::{Record, own_orders::Why},
        view_change::takeover::{Half, names},
    },
    message::{Message, Proof},
    view::Alone,
};
use cib::fencing::Action;
use std::collections::BTreeSet;

/// Why these members may go on.
enum Ground {
    /// They are half of the voters and have been members all the time. The lives of the other half must have ended.
    Half(Half),
    /// They are most of the members, or a person has confirmed all others. The log may be old, so those must be off now.
    Group(Group),
    /// Nothing can be committed without this voter, whose disk hangs. Once it is fenced, the others are a half or have a quorum.
    HungDisk(NodeName, Action),
    /// This person gives up the members that are missing.
    Order(String),
    /// The other node of a pair has been reinstalled, so it will never vote again. This shows that its last life has ended.
    Reinstalled(Proof),
}

/// What a ground needs next.
#[derive(Default)]
pub(crate) struct Progress {
    /// The members to fence, and how.
    pub(super) shots: Vec<(NodeName, Action)>,
    /// Everybody else is proven down. These are the proofs that the log does not get from the next coordinator.
    pub(super) proofs: Option<Vec<Proof>>,
}

impl Local {
    /// Takes the next steps, if this node has a ground.
    pub(crate) fn view_change_step(&mut self) {
        if self.unread_entries().is_some() {
            return;
        }
        let Some(ground) = self.gather() else {
            return;
        };
        let progress = match &ground {
            Ground::Half(half) => self.prove_half(half),
            Ground::Group(group) => self.prove_outsiders(group),
            Ground::HungDisk(node, action) => Progress {
                shots: vec![(node.clone(), *action)],
                proofs: None,
            },
            Ground::Order(_) => Progress::default(),
            Ground::Reinstalled(_) => return self.go_on(ground, Vec::new()),
        };
        for (node, action) in progress.shots {
            self.fence_on(&ground, &node, action);
        }
        if let Some(proofs) = progress.proofs {
            self.go_on(ground, proofs);
        }
    }

    /// Makes this node lead alone on a person's order, although nothing proves that the others are down. Members that are not
    /// heard are removed, so that they cannot come back with a diverged log.
    pub(crate) fn take_over_for(&mut self, who: &str) {
        // Whoever follows a coordinator cannot judge from whom it hears itself.
        if self.facts.is_stuck() {
            self.go_on(Ground::Order(who.to_owned()), Vec::new());
        }
    }

    /// Finds out who is here, and lets the grounds that do not hold stand down.
    fn gather(&mut self) -> Option<Ground> {
        let half = self.facts.parted_half();
        for attribute in self.takeover.attributes(&self.facts, half.as_ref()) {
            self.publish(attribute);
        }
        if half.is_none() && self.takeover.stand_down(&self.facts) {
            self.fencing().forget_failures();
        }
        let group = self.regroup.group_to_fence_for(&self.facts);
        if group.is_none() {
            for node in self.regroup.stand_down(&self.facts) {
                let order = self
                    .orders
                    .order(&self.facts.sender(), &node, Action::On, Why::Absent);
                self.fire_shot(order, Record::OpenOrder);
            }
        }
        let hung = self.hung_disk.due(&self.facts);
        let hung = hung.map(|(node, action)| Ground::HungDisk(node, action));
        let reinstalled = self
            .facts
            .proof_of_replaced_partner()
            .map(Ground::Reinstalled);
        let reinstalled = reinstalled.filter(|_| !self.regroup.ballot.is_voting());
        let group = group.map(Ground::Group);
        group.or(reinstalled).or(half.map(Ground::Half)).or(hung)
    }

    fn prove_half(&mut self, half: &Half) -> Progress {
        let may_fire = self.takeover.count_down(&self.facts, half, &mut self.out);
        self.ask_about_own_access();
        let due = half.rivals.iter().filter(|rival| {
            let due_ms = self
                .takeover
                .shot_due_ms(&self.facts, &self.power, half, rival);
            may_fire
                && due_ms.is_some_and(|ms| {
                    ms <= self.facts.ms() && !self.facts.may_have_lost_race(half, ms)
                })
        });
        let action = Action::of(self.facts.options.fencing_action);
        Progress {
            shots: due.map(|rival| (rival.clone(), action)).collect(),
            proofs: self
                .takeover
                .conclude(&self.facts, half, &mut self.out)
                .then(Vec::new),
        }
    }

    fn prove_outsiders(&mut self, group: &Group) -> Progress {
        self.regroup.prove(&self.facts, group, &mut self.out)
    }

    fn fence_on(&mut self, ground: &Ground, node: &NodeName, action: Action) {
        let why = match ground {
            Ground::Group(_) => Why::Absent,
            Ground::HungDisk(..) => Why::Other(format!(
                "{THE_CLUSTER}: recovery waits for the disk of {node}, which accepts no writes"
            )),
            Ground::Half(_) | Ground::Order(_) | Ground::Reinstalled(_) => Why::Other(format!(
                "{THE_CLUSTER}: {node} is lost and there is no quorum"
            )),
        };
        let order = self.orders.order(&self.facts.sender(), node, action, why);
        self.out.log(
            Severity::Warning,
            entry::intent_line(node, action, &order.origin),
        );
        self.fire_shot(order, Record::OpenOrder);
    }

    /// Asks Raft to go on. Only the newest log among those here gets their votes. A new generation begins where the others may have
    /// a log that contradicts it, and may come back.
    fn go_on(&mut self, ground: Ground, proofs: Vec<Proof>) {
        match ground {
            Ground::Half(half) => self.go_on_as_half(&half),
            Ground::Group(group) => self.regroup.propose(&self.facts, group, proofs),
            Ground::Order(who) => self.go_on_by_order(&who),
            Ground::Reinstalled(proof) => self.go_on_for_successor(&proof),
            Ground::HungDisk(..) => {}
        }
    }

    fn go_on_as_half(&mut self, half: &Half) {
        let (facts, me, down) = (&self.facts, self.facts.me(), names(&half.rivals));
        let text = match half.with.is_empty() {
            true => format!("{down} is down: {me} now leads alone"),
            false => format!("{down} are down: {me} continues with {}", names(&half.with)),
        };
        self.out.log(Severity::Warning, text);
        let is_word = |node| {
            facts
                .proofs()
                .proof(node)
                .is_some_and(|proof| proof.grade == Grade::Human)
        };
        self.out.push(
            if facts.state.continues() && half.with.is_empty() && half.rivals.iter().any(is_word) {
                // The person may be wrong, and only generations find together again by themselves.
                let generation = facts.generation_after(facts.raft.term, me);
                Command::FoundGeneration(facts.founding(generation, &[me.clone()].into(), true))
            } else {
                Command::TakeOver(command::Takeover {
                    with: facts.roster().raft_ids_of(&half.with),
                    down: facts.roster().raft_ids_of(&half.rivals),
                    facts: Vec::new(),
                    by_person: false,
                })
            },
        );
        for rival in &half.rivals {
            // The next coordinator need not wait to see whether it is still heard.
            let life_number = self.facts.roster().life_to_end(rival);
            self.facts.membership.end_life(rival, life_number);
        }
    }

    fn go_on_by_order(&mut self, who: &str) {
        let gone: Vec<(NodeName, RaftId)> = self.facts.missing().collect();
        if self.facts.split_brain.distrusts_log() {
            self.facts.state.quarantined = None;
            self.trust();
        }
        let mut entries = Vec::new();
        for (node, raft_id) in &gone {
            let life_number = self.facts.roster().life_to_end(node);
            let text = format!(
                "{who} ordered {} to lead alone: {node} (life {life_number}) is declared down, NOT verified, and \
                 removed from the cluster",
                self.facts.me()
            );
            self.out.log(Severity::Error, text);
            entries.push(Entry::FenceResult {
                intent: format!("taken-over-{raft_id}-{life_number}"),
                target: node.clone(),
                life_number,
                result: Ok(Grade::Human),
                device: who.to_owned(),
                by: None,
                at_s: self.facts.now.wall_s,
            });
            entries.push(Entry::MemberRemoved { node: node.clone() });
            let is_unbroken =
                self.facts.roster().is_admitted() && self.facts.cannot_be_left_running();
            let may_be_ahead = !is_unbroken && !self.facts.is_witness(node);
            self.given_up.insert(node.clone(), may_be_ahead);
        }
        self.out.push(Command::TakeOver(command::Takeover {
            with: BTreeSet::new(),
            down: gone.into_iter().map(|(_, raft_id)| raft_id).collect(),
            facts: entries,
            by_person: true,
        }));
    }
}

// What others tell a node that has no quorum.
impl Local {
    /// Takes a person's word that a node is down, if a change of view waits for that, because nobody could commit it. Returns
    /// whether no coordinator need hear it.
    pub(crate) fn takes_word(&mut self, node: &NodeName, who: &str) -> bool {
        let rivals = self
            .facts
            .parted_half()
            .map(|half| half.rivals)
            .unwrap_or_default();
        let is_rival = rivals.contains(node) && !self.facts.has_lease();
        let is_unproven =
            self.facts.quorum().has_listened() && self.facts.down_by_word_only().contains(&node);
        let is_outsider = self.regroup.awaits_word(&self.facts, node)
            || self.facts.replaced_partner() == Some(node);
        if is_outsider || is_unproven || is_rival && !self.facts.proofs().is_proven_down(node) {
            let life_number = self.facts.roster().life_to_end(node);
            let text = format!(
                "{who} declared {node} (life {life_number}) to be down: accepted, NOT verified"
            );
            self.out.log(Severity::Error, text);
            self.note_down(node, Grade::Human, who);
        }
        if let Some(proof) = self.facts.proofs().proof(node).filter(|_| is_unproven) {
            // Another voter may be the one that leads.
            for voter in self
                .facts
                .quorum()
                .voter_names()
                .iter()
                .filter(|voter| *voter != self.facts.me())
            {
                self.out.send(voter, Message::Down(proof.clone()));
            }
        }
        is_outsider
            || is_rival
                && rivals
                    .iter()
                    .any(|n| n != node && !self.facts.proofs().is_proven_down(n))
    }

    /// Handles the proof of another voter.
    pub(crate) fn proof_received(&mut self, from: &NodeName, proof: Proof) {
        if self.facts.accepts_proof(from, &proof) {
            self.facts.evidence.accept(self.facts.ms(), proof);
        }
    }

    fn ask_about_own_access(&mut self) {
        if !(self.facts.options.fencing && self.facts.access().has_access_to_lose()) {
            return;
        }
        let question = Command::AskPower {
            target: self.facts.me().clone(),
            in_doubt: false,
            timeout_ms: self.facts.settings.power_timeout_ms,
        };
        let ms = self.facts.ms();
        if let Some(question) = self.facts.own_access.ask(ms, question) {
            self.out.push(question);
        }
    }

    pub(super) fn own_access_said(&mut self, said: &[DeviceSays]) {
        let is_at_stake = self.facts.parted_half().is_some()
            && (self.facts.options.fencing && self.facts.access().has_access_to_lose());
        let denial = said.iter().find(|says| {
            is_at_stake
                && !says.is_on
                && self
                    .facts
                    .devices
                    .has_cut_off(&says.device, Grade::VerifiedOff)
                && !self
                    .wiring
                    .is_miswired(&self.facts.for_wiring(), &says.device, self.facts.me())
        });
        if let Some(DeviceSays { device, .. }) = denial {
            let text = format!(
                "{} has been fenced by {device}: stopping all its resources",
                self.facts.me()
            );
            self.out.log(Severity::Error, text);
        }
        let ms = self.facts.ms();
        self.facts.own_access.answered(ms, denial.is_some());
    }

    /// What will happen to this node if it has no quorum and hears no other voter, or only its half.
    pub(crate) fn alone_state(&self) -> Option<Alone> {
        self.takeover.outlook(&self.facts, &self.power)
    }
}
