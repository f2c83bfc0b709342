//! One step of the change of view, as a function from what was observed to decisions.

use super::{
    Ground, Progress,
    hung_disk::{self, HungDisk},
    own_state::OwnState,
    regroup::{self, Means, Regroup, Restraints},
    reinstalled,
    takeover::{self, Half, Race, Takeover},
};
use crate::{
    attributes::{Attribute, Published},
    command::Command,
    generation::Group,
    member::{
        Outbox,
        fencing::{evidence::Proofs, own_orders::Why, pauses::ActivePauses},
        quorum::Quorum,
    },
    message::Proof,
};
use cib::fencing::Action;
use protocol::ids::NodeName;

/// What the change of view remembers from one step to the next.
#[derive(Clone, Debug, Default)]
pub(crate) struct ViewChange {
    pub(crate) takeover: Takeover,
    pub(crate) regroup: Regroup,
    hung_disk: HungDisk,
}

/// What one step is decided from. Each optional field is the observation for one [`Ground`], and is missing while that ground
/// cannot hold, as in a healthy cluster.
pub(crate) struct Observation<'a> {
    pub(crate) quorum: Quorum<'a>,
    pub(crate) proofs: Proofs<'a>,
    pub(crate) pauses: ActivePauses<'a>,
    /// What this node has published.
    pub(crate) published: Published<'a>,
    pub(crate) has_lease: bool,
    /// This node's half, while it has no lease.
    pub(crate) half: Option<Half>,
    /// That half has lost the other.
    pub(crate) race: Option<(Race<'a>, OwnState)>,
    /// This node is ready to go on with those that it hears.
    pub(crate) gathering: Option<Gathering<'a>>,
    /// The disk of a member fails.
    pub(crate) hung_disk: Option<hung_disk::Observed<'a>>,
    /// The other node of a pair has been reinstalled, and this shows that its last life has ended.
    pub(crate) replaced_partner: Option<(Proof, OwnState)>,
    pub(crate) wall_s: i64,
}

/// What a group needs to prove the others off.
pub(crate) struct Gathering<'a> {
    pub(crate) seen: regroup::Observed<'a>,
    pub(crate) restraints: Restraints,
    pub(crate) means: Means<'a>,
}

/// What the node is to do, in this order.
#[derive(Debug)]
pub(crate) enum Decision {
    Publish(Attribute),
    /// Fence a node without a committed intent.
    Fence(NodeName, Action, Why),
    /// Switch on a node that was left off while a group voted.
    SwitchOn(NodeName),
    /// The takeover is over, so its failed attempts must not delay or hasten the next one.
    ForgetFailures,
    /// Ask the devices whether the other half has taken this node's access away.
    AskAboutOwnAccess,
    /// A node is proven down, so the next coordinator need not wait to see whether it is still heard.
    EndLife(NodeName),
    /// An attempt to go on without a reinstalled partner begins.
    NoteAttemptWithoutPartner,
    /// A line for the log, a message, a question to a device, or a request to Raft.
    Command(Command),
}

/// The decisions of a step, in their order among the commands that the parts give.
#[derive(Default)]
struct Decisions {
    made: Vec<Decision>,
    out: Outbox,
}

impl Decisions {
    fn push(&mut self, decision: Decision) {
        self.take_commands();
        self.made.push(decision);
    }

    fn take_commands(&mut self) {
        self.made.extend(self.out.drain(..).map(Decision::Command));
    }
}

impl ViewChange {
    /// Finds out on which ground this node may go on, lets the other grounds stand down, and takes the next steps.
    pub(crate) fn decide(&mut self, seen: &Observation<'_>) -> Vec<Decision> {
        let mut decisions = Decisions::default();
        let half = self.gather_half(seen, &mut decisions);
        let group = self.gather_group(seen, &mut decisions);
        let hung_disk = self.gather_hung_disk(seen);
        let reinstalled = seen
            .replaced_partner
            .as_ref()
            .map(|(proof, _)| proof.clone());
        let reinstalled = reinstalled.filter(|_| !self.regroup.ballot.is_voting());
        if let Some(ground) = Ground::choose(group, reinstalled, half, hung_disk) {
            let progress = self.prove(seen, &ground, &mut decisions);
            for (node, action) in progress.shots {
                let why = ground.why_fenced(&node);
                decisions.push(Decision::Fence(node, action, why));
            }
            if let Some(proofs) = progress.proofs {
                self.go_on(seen, ground, proofs, &mut decisions);
            }
        }
        decisions.take_commands();
        decisions.made
    }

    fn gather_half(&mut self, seen: &Observation<'_>, decisions: &mut Decisions) -> Option<Half> {
        let parted = seen.race.as_ref().map(|(race, _)| &race.half);
        let attributes =
            self.takeover
                .attributes(&seen.quorum, seen.pauses, seen.has_lease, parted);
        decisions.made.extend(attributes.map(Decision::Publish));
        if parted.is_none()
            && self
                .takeover
                .stand_down(&seen.quorum, seen.has_lease, seen.half.as_ref())
            && !self.hung_disk.has_target()
        {
            decisions.push(Decision::ForgetFailures);
        }
        parted.cloned()
    }

    fn gather_group(&mut self, seen: &Observation<'_>, decisions: &mut Decisions) -> Option<Group> {
        let gathering = seen.gathering.as_ref();
        let group = gathering.and_then(|g| self.regroup.group_to_fence_for(&g.seen, &g.restraints));
        if group.is_none() {
            for node in self.regroup.stand_down(seen.published) {
                decisions.push(Decision::SwitchOn(node));
            }
        }
        group
    }

    fn gather_hung_disk(&mut self, seen: &Observation<'_>) -> Option<(NodeName, Action)> {
        if seen.hung_disk.is_none() {
            self.hung_disk = HungDisk::default();
        }
        self.hung_disk.due(seen.hung_disk.as_ref()?)
    }

    /// Finds out who is still to be fenced, or that everybody else is proven down.
    fn prove(
        &mut self,
        seen: &Observation<'_>,
        ground: &Ground,
        decisions: &mut Decisions,
    ) -> Progress {
        match (ground, &seen.race, &seen.gathering) {
            (Ground::Half(_), Some((race, _)), _) => {
                let may_fire = self.takeover.count_down(race, &mut decisions.out);
                if race.has_access_to_lose {
                    decisions.push(Decision::AskAboutOwnAccess);
                }
                self.takeover.prove(race, may_fire, &mut decisions.out)
            }
            (Ground::Group(group), _, Some(g)) => {
                self.regroup
                    .prove(&g.seen, &g.restraints, &g.means, group, &mut decisions.out)
            }
            (Ground::HungDisk(node, action), ..) => Progress {
                shots: vec![(node.clone(), *action)],
                proofs: None,
            },
            (Ground::Reinstalled(_), ..) => Progress {
                shots: Vec::new(),
                proofs: Some(Vec::new()),
            },
            (Ground::Half(_) | Ground::Group(_), ..) => Progress::default(),
        }
    }

    /// Asks Raft to go on. Only the newest log among those here gets their votes. A new generation begins where the others may have
    /// a log that contradicts it, and may come back.
    fn go_on(
        &mut self,
        seen: &Observation<'_>,
        ground: Ground,
        proofs: Vec<Proof>,
        decisions: &mut Decisions,
    ) {
        match (ground, &seen.race, &seen.gathering, &seen.replaced_partner) {
            (Ground::Half(half), Some((_, state)), ..) => {
                takeover::go_on(
                    &seen.quorum,
                    *state,
                    &seen.proofs,
                    &half,
                    &mut decisions.out,
                );
                for rival in half.rivals {
                    decisions.push(Decision::EndLife(rival));
                }
            }
            (Ground::Group(group), _, Some(g), _) => {
                self.regroup
                    .propose(&g.seen, &g.restraints, g.means.policy.action, group, proofs);
            }
            (Ground::Reinstalled(proof), .., Some((_, state))) => {
                decisions.push(Decision::NoteAttemptWithoutPartner);
                reinstalled::go_on(
                    &seen.quorum,
                    *state,
                    seen.wall_s,
                    &proof,
                    &mut decisions.out,
                );
            }
            _ => {}
        }
    }
}
