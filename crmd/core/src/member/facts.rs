//! What this node knows about the cluster and itself. Every part reads it, and only the node changes it.
//!
//! No method of [`Facts`] changes anything. Questions that belong to one topic stand in the file of that topic. A member's parts
//! for fencing and the change of view never see the facts as a whole: `views` selects what each reads. The coordinator's parts do.

pub(super) mod permits;
mod views;

use super::{
    Identity,
    cycle::{carriers::Carriers, executor::Executor, remotes, showing::Appearance},
    fencing::{evidence::Evidence, own_access::OwnAccess, pauses::PauseEnds},
    holds::Holds,
    isolation::terms::WithoutFencing,
    log::{evaluate, state::Replicated},
    peers::{
        clocks::Clocks,
        hearsay::Hearsay,
        membership::{BeatContent, Membership},
        raft_view::Raft,
    },
    view_change::{
        pending::Pending, regroup::BootGuard, reinstalled::Successors, sides::Sides,
        spared::Unmanaged, split_brain::SplitBrain, takeover::Half,
    },
};
use crate::{
    broken::{self, Breakage},
    document::{self, Shown},
    invariant::{Checked, ensure},
    journal::JournalRecord,
    member::fencing::delays::Delays,
    membership::Reach,
    message::PeerIdentity,
    status::{HeldStatus, Others, Own, Statuses},
};
use cib::Element;
use permits::Permits;
use protocol::{
    devices::Devices,
    ids::{NodeName, Now, RaftId, Term},
    member::Member,
    settings::Settings,
    standing::Standing,
};
use scheduler::Options;
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

/// The log, the members and their statuses, and everything else that decides whether this node has a quorum.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    pub(crate) identity: Identity,
    pub(crate) settings: Settings,
    pub(crate) now: Now,
    pub(crate) clocks: Clocks,
    /// When this node last woke from a pause longer than its lease, or started.
    pub(crate) woke_ms: u64,
    pub(crate) state: Replicated,
    pub(crate) own: Own,
    pub(crate) others: Others,
    pub(crate) membership: Membership,
    pub(crate) executor: Executor,
    pub(crate) carriers: Carriers,
    pub(crate) raft: Raft,
    /// The coordinator that this node's executor obeys, with its term.
    pub(crate) obeyed: Option<(Term, NodeName)>,
    /// The term in which this node coordinates, if it does.
    pub(crate) leads: Option<Term>,
    /// The fence devices, as of the last configuration change.
    pub(crate) devices: Devices,
    /// The delays that the configuration gives them.
    pub(crate) delays: Delays,
    /// The ids of the primitives, likewise.
    pub(crate) primitives: BTreeSet<String>,
    /// The holds, likewise.
    pub(crate) holds: Holds,
    /// The nodes that resources connect, likewise. Each guest node has the resource that is its machine.
    pub(crate) connected: BTreeMap<NodeName, Option<String>>,
    /// This remote node has had a briefing since its daemon started.
    pub(crate) is_briefed: bool,
    /// How many resources are unmanaged, as of the last configuration change.
    pub(crate) unmanaged: Unmanaged,
    pub(crate) hearsay: Hearsay,
    pub(crate) split_brain: SplitBrain,
    pub(crate) sides: Sides,
    pub(crate) boot_guard: BootGuard,
    pub(crate) pending: Pending,
    pub(crate) successors: Successors,
    /// The cluster options, as of the last configuration change or the start of the last decision.
    pub(crate) options: Options,
    pub(crate) exiting: bool,
    /// What is wrong with the disk that holds the log, if anything.
    pub(crate) storage_trouble: Option<String>,
    /// The log can be written in spite of that trouble.
    pub(crate) is_log_writable: bool,
    pub(crate) evidence: Evidence,
    pub(crate) own_access: OwnAccess,
    pub(crate) pause_ends: PauseEnds,
    pub(crate) without_fencing: WithoutFencing,
}

impl Facts {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        self.membership.check()?;
        self.executor.check()?;
        self.own.status().resources.check()?;
        self.evidence.check()?;
        self.split_brain.check(self.state.quarantined.is_some())?;
        self.pause_ends.check(&self.state.pauses)?;
        self.without_fencing.possible_starts.check(self)?;
        let obeyed = self.obeyed.as_ref().map(|(term, _)| *term);
        let holds = obeyed.max(self.leads) <= Some(self.executor.term());
        ensure(holds, "the executor knows the latest term")
    }

    pub(super) fn new(identity: Identity, settings: Settings, now: Now) -> Self {
        let (me, life, incarnation) = (
            identity.node.clone(),
            identity.life.clone(),
            identity.incarnation,
        );
        Self {
            own: Own::new(identity.member.raft_id, life.clone(), incarnation),
            others: Others::default(),
            membership: Membership::new(me.clone(), settings.clone(), now.mono_ms),
            executor: Executor::new(me.clone(), life, incarnation),
            carriers: Carriers::default(),
            devices: Devices::default(),
            delays: Delays::default(),
            primitives: BTreeSet::new(),
            holds: Holds::default(),
            connected: BTreeMap::new(),
            is_briefed: false,
            unmanaged: Unmanaged::None,
            hearsay: Hearsay::default(),
            split_brain: SplitBrain::default(),
            sides: Sides::new(now.mono_ms),
            boot_guard: BootGuard::default(),
            pending: Pending::default(),
            successors: Successors::default(),
            own_access: OwnAccess::default(),
            options: Options::of(&Element::new("cib"), now.wall_s),
            clocks: Clocks::new(now),
            identity,
            settings,
            now,
            woke_ms: now.mono_ms,
            state: Replicated::default(),
            raft: Raft::default(),
            obeyed: None,
            leads: None,
            exiting: false,
            storage_trouble: None,
            is_log_writable: false,
            evidence: Evidence::default(),
            pause_ends: PauseEnds::default(),
            without_fencing: WithoutFencing::default(),
        }
    }

    pub(super) fn last_heard_of(&self, node: &NodeName) -> Option<JournalRecord> {
        let status = self.others.get(node)?.to_status();
        let node = node.clone();
        Some(JournalRecord::StatusOf { node, status })
    }

    pub(crate) fn ms(&self) -> u64 {
        self.now.mono_ms
    }

    pub(crate) fn me(&self) -> &NodeName {
        &self.identity.node
    }

    /// Until when this node holds a quorum lease.
    pub(crate) fn lease_until(&self) -> Option<u64> {
        self.membership.lease_end()
    }

    /// Until when this node, as the coordinator, is assured of a quorum.
    pub(crate) fn quorum_until(&self) -> Option<u64> {
        let term = self.leads?;
        let name = |id: &RaftId| match self.state.name_of(*id) {
            None if *id == self.identity.member.raft_id => Some(&self.identity.node),
            name => name,
        };
        let until = |set: &BTreeSet<RaftId>| {
            let known = set.iter().filter_map(name);
            self.membership
                .quorum_until(self.ms(), term, set.len(), known)
        };
        // Every voter set must assure it.
        self.raft.voters.iter().map(until).min().flatten()
    }

    /// Whether its lease has not run out, whatever else may restrain it.
    pub(crate) fn is_assured(&self) -> bool {
        self.lease_until().is_some_and(|end| self.ms() < end)
    }

    pub(crate) fn has_lease(&self) -> bool {
        self.is_assured() && self.permits().may_start()
    }

    /// What this node may do.
    pub(crate) fn permits(&self) -> Permits<'_> {
        Permits(self)
    }

    /// Whether this node, as the coordinator, has a quorum.
    pub(crate) fn may_coordinate(&self) -> bool {
        self.quorum_until().is_some_and(|end| self.ms() < end) && self.permits().may_lead()
    }

    /// Whether this node's log works, and the node stays in the cluster.
    pub(crate) fn is_fit(&self) -> bool {
        (self.storage_trouble.is_none() || self.is_log_writable) && self.is_fit_but_for_its_disk()
    }

    fn is_fit_but_for_its_disk(&self) -> bool {
        !self.exiting && !self.is_leaving(self.me()) && self.permits().may_take_over()
    }

    /// Whether this node has no quorum, or one that can commit nothing.
    pub(crate) fn is_stuck(&self) -> bool {
        !self.has_lease() || self.leads_in_vain()
    }

    /// Whether this node leads with a quorum, but can commit nothing.
    pub(crate) fn leads_in_vain(&self) -> bool {
        self.leads.is_some() && self.has_lease() && !self.quorum().can_commit()
    }

    /// This node's half, if it may take over with one.
    pub(crate) fn half(&self) -> Option<Half> {
        Half::find(&self.quorum(), self.options.fencing, self.is_fit())
    }

    /// Whether this is one of two voters, whose resources the other takes over only after proving it down. That does not depend on
    /// this node's disk (safety.md, 20).
    pub(crate) fn is_safe_in_pair(&self) -> bool {
        let half = Half::find(
            &self.quorum(),
            self.options.fencing,
            self.is_fit_but_for_its_disk(),
        );
        half.is_some_and(|half| half.with.is_empty())
    }

    /// This node's half, if it has lost the other.
    pub(crate) fn parted_half(&self) -> Option<Half> {
        let half = self.membership.has_lost_any().then(|| self.half())?;
        half.filter(|half| half.is_parted(&self.quorum()))
    }

    /// The node that this node regards as coordinator.
    pub(crate) fn coordinator(&self) -> Option<&NodeName> {
        match (self.leads, &self.obeyed) {
            (Some(_), _) => Some(self.me()),
            (None, Some((term, name))) if *term == self.executor.term() => Some(name),
            _ => None,
        }
    }

    /// The coordinator that requests go to at present.
    pub(crate) fn whom_to_ask(&self) -> Option<(Term, NodeName)> {
        if let Some(term) = self.leads {
            return Some((term, self.me().clone()));
        }
        let obeyed = self
            .obeyed
            .clone()
            .filter(|(term, _)| *term >= self.raft.term);
        let led = self.raft.leader.clone().map(|l| (self.raft.term, l));
        obeyed.or(led).filter(|(_, name)| name != self.me())
    }

    pub(crate) fn beat_content(&self) -> BeatContent {
        // A node that must not start anything does not claim to lead: a leader that serves would give way to it.
        let until_ms = self.quorum_until().filter(|_| self.permits().may_start());
        let lease_ms = until_ms.unwrap_or(0).saturating_sub(self.ms());
        BeatContent {
            term: self.executor.term(),
            coordinator: self.coordinator().cloned(),
            stamp: self.own.stamp().clone(),
            lease_ms,
            storage_failing: self.storage_trouble.is_some(),
            machine: self.identity.machine,
        }
    }

    /// The id of a node in the configuration.
    pub(crate) fn node_id(&self, name: &str) -> String {
        let id = evaluate::listed(&self.state.cib, name).and_then(Element::id);
        match (id, self.state.members.get(name)) {
            (Some(id), _) => id.to_owned(),
            (None, Some(member)) if !member.is_remote() => member.member.raft_id.to_string(),
            (None, _) => name.to_owned(),
        }
    }

    /// Nodes in the configuration that are not members, because they have not joined yet or were removed. They cannot
    /// run anything and are certainly down.
    pub(super) fn strangers(
        &self,
        standings: &[(NodeName, Standing)],
    ) -> Vec<(NodeName, Standing)> {
        let nodes = self
            .state
            .cib
            .child("configuration")
            .and_then(|c| c.child("nodes"));
        let listed = nodes.into_iter().flat_map(|n| n.children_named("node"));
        let names = listed
            .filter(|n| !evaluate::is_remote(n))
            .filter_map(|n| n.attr("uname"))
            .filter(|name| !standings.iter().any(|(n, _)| **n == **name));
        names.map(|name| (name.into(), Standing::Offline)).collect()
    }

    /// The latest status of a node that has reached this one.
    pub(crate) fn status_of(&self, node: &str) -> Option<&HeldStatus> {
        self.statuses().of(node)
    }

    pub(crate) fn statuses(&self) -> Statuses<'_> {
        Statuses {
            me: self.me(),
            own: self.own.status(),
            others: &self.others,
        }
    }

    /// Members that the coordinator hears but this node does not: they are not lost, only the path between the two is
    /// broken.
    pub(super) fn unheard(&self) -> Vec<NodeName> {
        let follows = self.membership.has_lost_any() && self.leads.is_none() && self.has_lease();
        let coordinator = self.obeyed.as_ref().filter(|_| follows);
        let heard = coordinator.into_iter();
        let heard = heard.flat_map(|(_, name)| self.membership.heard_by(name));
        heard
            .filter(|n| self.roster().is_lost(n))
            .cloned()
            .collect()
    }

    pub(crate) fn appearance(&self) -> Appearance {
        let unheard = self.unheard();
        let standing = |name: &NodeName| match unheard.contains(name) {
            true => Standing::Online,
            false => self.standing(name),
        };
        let names = self.state.members.keys();
        Appearance {
            standings: names.map(|n| (n.clone(), standing(n))).collect(),
            coordinator: self.coordinator().cloned(),
            quorate: self.has_lease(),
        }
    }

    /// Configuration and status in one document, as tools see it.
    pub(crate) fn document(&self) -> Element {
        let shown = self.appearance();
        let dc = shown.coordinator.map(|n| self.node_id(&n));
        self.assembled(&shown.standings, dc.as_deref(), shown.quorate)
    }

    pub(crate) fn assembled(
        &self,
        standings: &[(NodeName, Standing)],
        dc: Option<&str>,
        quorate: bool,
    ) -> Element {
        let strangers = self.strangers(standings);
        let shown: Vec<Shown<'_>> = standings
            .iter()
            .chain(&strangers)
            .filter(|(name, _)| !self.is_witness(name) && !remotes::is_unseen(&self.state, name))
            .map(|(name, standing)| Shown {
                name,
                id: self.node_id(name),
                standing: *standing,
                is_remote: self.state.is_remote(name) && name != self.me(),
                status: match standing {
                    Standing::Offline => None,
                    Standing::Detached => self.names().status_of_detached(name).map(Cow::Owned),
                    Standing::Online => self.status_of_online(name, standings),
                    _ => self.status_of(name).map(Cow::Borrowed),
                }
                .map(|status| self.dates().by_own_clock(name, status)),
            })
            .collect();
        let unseen = self
            .connected
            .keys()
            .filter_map(|node| remotes::state_of_unseen(self.remotes(), node))
            .chain(remotes::states_of_removed(self.remotes()));
        document::assemble(&self.state.cib, &shown, unseen.collect(), dc, quorate)
    }

    /// The status of an online node as the document shows it: in standby while it waits, if another node can serve, and
    /// while it lacks its access.
    fn status_of_online(
        &self,
        node: &NodeName,
        standings: &[(NodeName, Standing)],
    ) -> Option<Cow<'_, HeldStatus>> {
        let mut status = Cow::Borrowed(self.status_of(node)?);
        let (fence_loops, access) = (self.fence_loops(), self.access());
        let serves = |(other, standing): &(NodeName, Standing)| {
            *standing == Standing::Online
                && !self.is_witness(other)
                && !fence_loops.waits_out_loop(other)
        };
        let loops = fence_loops.waits_out_loop(node) && standings.iter().any(serves);
        let rests = access.rests_from_unfencing(node);
        let mut set = |name: &str, value: &str| {
            status
                .to_mut()
                .attributes
                .insert(name.to_owned(), value.to_owned())
        };
        if loops || access.is_passed_over(node) || access.awaits_unfencing(node).is_some() {
            set("standby", "on");
        }
        if loops && fence_loops.loops_despite_standby(node) || rests {
            set(scheduler::PROBES_WAIT, "true");
        }
        Some(status)
    }

    /// The members that a node calls, and that node itself. A remote node knows no other remote node.
    pub(crate) fn members_known_to(&self, node: &NodeName) -> Vec<Member> {
        let is_remote = self.state.is_remote(node);
        let known = self
            .state
            .members
            .values()
            .filter(|m| !is_remote || !m.is_remote() || m.member.node == *node);
        known.map(|m| m.member.clone()).collect()
    }

    /// Names of the attributes that count a resource's failures on a node.
    pub(crate) fn fail_counts(&self, node: &str, resource: &str) -> Vec<String> {
        let known = self.status_of(node).map(|k| k.attributes.keys());
        let of_resource = |name: &String| {
            let rest = name
                .strip_prefix("fail-count-")
                .or_else(|| name.strip_prefix("last-failure-"));
            let rest = rest.unwrap_or_default();
            rest == resource
                || rest
                    .strip_prefix(resource)
                    .is_some_and(|r| r.starts_with('#'))
        };
        known
            .into_iter()
            .flatten()
            .filter(|n| of_resource(n))
            .cloned()
            .collect()
    }

    pub(crate) fn identity_of(&self, node: &NodeName) -> Option<PeerIdentity> {
        self.roster().identity_of(node)
    }

    pub(crate) fn is_present(&self, node: &NodeName) -> bool {
        self.roster().is_present(node)
    }

    pub(crate) fn is_witness(&self, node: &NodeName) -> bool {
        self.roster().is_witness(node)
    }

    /// Whether the daemon of a node that has left in the log runs, and is admitted as soon as a majority is there.
    pub(crate) fn awaits_quorum(&self, node: &NodeName) -> bool {
        self.quorum().keeps_votes()
            && !self.state.is_remote(node)
            && self.is_present(node)
            && !self.is_leaving(node)
    }

    /// Whether `node` has asked to leave the cluster, which it does by setting its `shutdown` attribute.
    pub(crate) fn is_leaving(&self, node: &NodeName) -> bool {
        self.leaving().is_leaving(node)
    }

    /// Whether a node was never heard by this daemon and its time has not run out yet.
    pub(crate) fn may_be_booting(&self, node: &NodeName) -> bool {
        let peer = self.membership.peer(node);
        peer.is_some_and(|p| p.identity.is_none() && p.reach == Reach::Unknown)
            && self.proofs().known_off(node).is_none()
    }

    /// Whether this node is one of two voters, and fit to take over.
    pub(crate) fn is_one_of_pair(&self) -> bool {
        self.half().is_some_and(|half| half.with.is_empty())
    }

    /// How the scheduler sees a node.
    pub(crate) fn standing(&self, node: &NodeName) -> Standing {
        let Some(member) = self.state.members.get(node) else {
            return Standing::Offline;
        };
        let detached = !member.detached.is_empty() && !broken::is(Breakage::DetachedIsForgotten);
        if !member.is_active() && detached {
            return Standing::Detached;
        }
        if !member.is_active() {
            return match self.is_present(node) {
                true => Standing::Joining,
                false => Standing::Offline,
            };
        }
        match self.roster().is_lost(node) {
            true if self.is_witness(node) => Standing::Offline,
            true if self.remotes().machine_of(node).is_some() && member.is_remote() => {
                // Stopping its machine needs no fence device, but is a fencing all the same.
                match self.pauses().is_paused(node, cib::fencing::Action::Off) {
                    true => Standing::Held,
                    false => Standing::Unclean,
                }
            }
            true if self.options.fencing || self.is_taken_for_stopped(node) => Standing::Unclean,
            true => Standing::Held,
            false => Standing::Online,
        }
    }
}
