//! A small cluster as one node sees it, from which tests take the views that the part under test reads.

use super::{
    Identity,
    fencing::{
        evidence::{Evidence, Proofs},
        policy::Policy,
    },
    peers::{hearsay::Hearsay, raft_view::Raft, roster::Roster},
    quorum::Quorum,
};
use crate::{
    entry::Entry,
    membership::Membership,
    message::{Beat, Proof},
    pauses::{ActivePauses, PauseEnds},
    state::Replicated,
};
use cib::fencing::Action;
use protocol::{
    devices::Devices,
    fencing::Grade,
    ids::{Life, NodeName, Stamp},
    member::{Member, Ports},
    settings::Settings,
};
use std::collections::BTreeSet;

pub(super) const POLICY: Policy = Policy {
    is_enabled: true,
    may_fence_alone: true,
    relies_on_watchdogs: false,
    watchdog_timeout_ms: 0,
    action: Action::Reboot,
    timeout_ms: 60_000,
};

pub(super) struct Scene {
    pub(super) identity: Identity,
    pub(super) settings: Settings,
    pub(super) now_ms: u64,
    pub(super) log: Replicated,
    pub(super) raft: Raft,
    pub(super) membership: Membership,
    pub(super) hearsay: Hearsay,
    pub(super) evidence: Evidence,
    pub(super) devices: Devices,
    pub(super) pause_ends: PauseEnds,
}

impl Scene {
    /// All members vote, are admitted in their first life, and have just been heard. Their Raft ids count from 1.
    pub(super) fn new(me: &str, names: &[&str]) -> Self {
        let members = Vec::from_iter(names.iter().zip(1..).map(|(name, raft_id)| Member {
            node: (*name).into(),
            raft_id,
            addresses: Vec::new(),
            ports: Ports::default(),
        }));
        let voters = vec![members.iter().map(|m| m.raft_id).collect()];
        let mut scene = Self {
            identity: Identity {
                node: me.into(),
                life: life(1),
                incarnation: 1,
                version: String::new(),
                member: members.iter().find(|m| *m.node == *me).unwrap().clone(),
                machine: None,
            },
            settings: Settings::default(),
            now_ms: 0,
            log: Replicated::default(),
            raft: Raft {
                term: 1,
                in_log: voters.clone(),
                voters,
                ..Raft::default()
            },
            membership: Membership::new(me.into(), Settings::default(), 0),
            hearsay: Hearsay::default(),
            evidence: Evidence::default(),
            devices: Devices::default(),
            pause_ends: PauseEnds::default(),
        };
        scene
            .membership
            .set_peers(0, members.iter().map(|m| (&m.node, m.raft_id)));
        for member in members {
            let node = member.node.clone();
            scene.apply(&Entry::MemberAdded(member));
            scene.hear(&node);
            scene.apply(&Entry::Admitted {
                node,
                life: life(1),
            });
        }
        scene
    }

    pub(super) fn apply(&mut self, entry: &Entry) {
        self.log.apply_entry(self.log.applied + 1, entry);
    }

    /// A heartbeat of a node's first life arrives.
    pub(super) fn hear(&mut self, node: &str) {
        let beat = Beat {
            sent_ms: self.now_ms,
            ..beat()
        };
        self.membership
            .beat(self.now_ms, &node.into(), beat, 0, &mut Vec::new());
    }

    /// Time passes until every other node but these is lost.
    pub(super) fn lose_all_but(&mut self, heard: &[&str]) {
        for _ in 0..50 {
            self.now_ms += self.settings.heartbeat_interval_ms;
            heard.iter().for_each(|node| self.hear(node));
            let timeout_ms = self.settings.failure_timeout_ms;
            self.membership
                .tick(self.now_ms, timeout_ms, &mut Vec::new());
        }
    }

    /// A device or a person reports that the first life of a node has ended.
    pub(super) fn report_down(&mut self, node: &str, grade: Grade) {
        let proof = Proof {
            node: node.into(),
            life_number: 1,
            intent: String::new(),
            grade,
            device: "reporter".to_owned(),
            by: self.identity.node.clone(),
        };
        self.evidence.accept(self.now_ms, proof);
    }

    pub(super) fn roster(&self) -> Roster<'_> {
        Roster {
            identity: &self.identity,
            settings: &self.settings,
            now_ms: self.now_ms,
            woke_ms: 0,
            members: self.log.full_members(),
            nodes: &self.log.members,
            witnesses: &self.log.witnesses,
            membership: &self.membership,
            hearsay: &self.hearsay,
        }
    }

    pub(super) fn quorum(&self) -> Quorum<'_> {
        Quorum {
            roster: self.roster(),
            log: &self.log,
            raft: &self.raft,
            every_side_serves: false,
            may_heed_quorum_soon: false,
            pair_goes_on: false,
        }
    }

    pub(super) fn proofs(&self) -> Proofs<'_> {
        Proofs {
            roster: self.roster(),
            evidence: &self.evidence,
            devices: &self.devices,
        }
    }

    pub(super) fn pauses(&self) -> ActivePauses<'_> {
        ActivePauses {
            now_ms: self.now_ms,
            logged: &self.log.pauses,
            ends: &self.pause_ends,
        }
    }
}

pub(super) fn life(number: u64) -> Life {
    Life {
        number,
        id: format!("boot{number}"),
    }
}

pub(super) fn names(all: &[&str]) -> BTreeSet<NodeName> {
    all.iter().map(|name| (*name).into()).collect()
}

/// A heartbeat of a first life that follows nobody and hears nobody.
pub(super) fn beat() -> Beat {
    Beat {
        term: 1,
        coordinator: None,
        stamp: Stamp {
            life: life(1),
            incarnation: 1,
            sequence: 0,
        },
        heard: BTreeSet::new(),
        sent_ms: 0,
        echo_ms: None,
        lease_ms: 0,
        load: 0.0,
        storage_failing: false,
        machine: None,
    }
}
