//! The replicated state: the result of applying all log entries, and of nothing else.
//!
//! Every member computes the same state. A member that computes a different digest of the configuration reports it and
//! is quarantined (safety.md, 11). Nothing here reads a clock or makes decisions.

mod briefing;
mod credentials;
mod lockspaces;
mod proven;
mod unproven;

use super::records::Records;
use crate::{
    broken::{self, Omission},
    stored::{
        entries,
        rules::Rules,
        snapshots::{acknowledged_by_time, complete_confirmations},
    },
};
pub(crate) use briefing::RESOURCE_NAMES;
use lockspaces::Lockspaces;
pub(crate) use lockspaces::node_id;
use protocol::fencing::FenceRecord;
use proven::Proven;
use unproven::TakeoversWithoutFencing;

use crate::{
    entry::{Entry, Worth},
    evaluate, history,
    member::{
        fencing::{
            access::CutOff, delays::Delays, fence_times::FenceTimes, reboots::OpenReboots,
            sbd::SbdDaemons, wiring::Blamed,
        },
        view_change::{lineage::Lineage, sides::Takeovers},
    },
    message::MachineId,
    pauses::Pauses,
    recent::Recent,
    status::HeldStatus,
    tolerance::Tolerance,
};
use cib::{Element, fencing::Action};
use protocol::{
    devices::Devices,
    fencing::Grade,
    ids::{Index, Life, NodeName, RaftId, RequestId},
    level::Level,
    lockspaces::Epoch,
    member::Member,
    unfenced::Choice,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Number of fencing records kept.
const FENCE_RECORDS: usize = 500;
/// Number of requests whose retry is recognised.
const RECENT_REQUESTS: usize = 2_000;

/// A committed fencing operation that is not known to have ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// Target node.
    pub target: NodeName,
    /// The last life to end.
    pub life_number: u64,
    /// `reboot`, `off`, `on`.
    pub action: String,
    /// When it counts as failed, seconds since the epoch.
    pub deadline_s: i64,
    /// Who requested it.
    pub origin: String,
    /// The target's Raft id: a machine that has joined under the same name since is not meant.
    #[serde(default)]
    pub member: RaftId,
}

/// A member as recorded in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberState {
    /// Name, Raft id, addresses and ports.
    pub member: Member,
    /// The last life it was admitted in.
    pub admitted: Option<Life>,
    /// Its lives up to this number are proven over.
    pub ended: u64,
    /// Only an operator's word says that the last of these lives has ended.
    #[serde(default)]
    pub ended_by_word: bool,
    /// It left cleanly, in the life it was admitted in.
    pub left: bool,
    /// Resources deliberately left running there, as `<lrm_resource>` elements in XML. They start nowhere else until
    /// the node is admitted again or proven down.
    pub detached: Vec<String>,
    /// It has a watchdog: this many milliseconds after it was last heard, it runs nothing any more.
    #[serde(default)]
    pub watchdog_ms: Option<u64>,
    /// The machine on which it was last recorded in an admitted life.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<MachineId>,
}

impl MemberState {
    /// Whether it may be running resources: it was admitted in a life that is not proven over, and has not left.
    pub fn is_active(&self) -> bool {
        !self.left
            && self
                .admitted
                .as_ref()
                .is_some_and(|l| l.number > self.ended)
    }

    /// Whether it is a remote node: it runs resources, but has no log and no vote.
    pub(crate) fn is_remote(&self) -> bool {
        cib::remote::is_id(self.member.raft_id)
    }

    /// Whether it is active in exactly this life.
    pub fn is_active_in(&self, life: &Life) -> bool {
        self.is_active() && self.admitted.as_ref() == Some(life)
    }
}

/// A join token; only its digest is known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// Seconds since the epoch.
    pub expires_s: i64,
    /// The node that used it.
    pub used_by: Option<NodeName>,
    /// The key and the Raft id it was used for. A retry with the same key gets the same answer until the token
    /// ends.
    #[serde(default)]
    pub gave: Option<(String, RaftId)>,
}

/// Which half of the voters fences at once when they lose each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preference {
    /// The preferred node.
    pub node: NodeName,
    /// The longest that a device has taken to fence a node, in milliseconds.
    pub slowest_ms: u64,
    /// With more than two voters, what each runs.
    #[serde(default)]
    pub worth: BTreeMap<NodeName, Worth>,
    /// Index of the log entry that says so.
    pub index: Index,
}

/// The replicated state.
#[derive(Clone, Debug)]
pub struct Replicated {
    /// The configuration with its version counters, without the status.
    pub cib: Element,
    /// Digest of the configuration.
    pub digest: String,
    /// Last applied index.
    pub applied: Index,
    /// Members by name, including the remote nodes.
    pub members: BTreeMap<NodeName, MemberState>,
    /// The members without the remote nodes, if there are any of those.
    without_remotes: Option<BTreeMap<NodeName, MemberState>>,
    /// Highest Raft id ever assigned (safety.md, 17), apart from those of remote nodes.
    pub last_raft_id: RaftId,
    /// How many ids remote nodes have been given.
    pub(crate) remote_ids: u64,
    /// Join tokens by digest.
    pub tokens: BTreeMap<String, Token>,
    /// The key that a node presenting a member's name must hold: SHA-256 of the public key, hexadecimal. Members that
    /// joined before keys were recorded are missing until they have reported theirs.
    pub keys: BTreeMap<NodeName, String>,
    /// Of the members whose key has been renewed: the second key during a renewal, and the number of renewals.
    renewals: BTreeMap<NodeName, (Option<String>, u64)>,
    /// Who did what.
    pub(crate) records: Records,
    /// Raft ids of the members that vote but run no resources.
    pub witnesses: BTreeSet<RaftId>,
    /// Fencing in progress, by intent.
    pub intents: BTreeMap<String, Intent>,
    /// Fencing history, oldest first.
    pub fencing: VecDeque<FenceRecord>,
    /// What each success in that history has shown.
    proven: Proven,
    /// When the fencing of a node was last acknowledged, in seconds since the epoch. Snapshots hold this in place of `acknowledged`, where both say the same.
    pub fencing_seen: BTreeMap<NodeName, i64>,
    /// The intents of the records that had ended when they were acknowledged, and are no longer shown.
    acknowledged: BTreeSet<String>,
    /// Fencing pauses.
    pub pauses: Pauses,
    /// Which half of the voters fences at once when they lose each other.
    pub preferred: Option<Preference>,
    /// Fence devices that do not control their node.
    pub(crate) blamed: Blamed,
    /// How long it takes to fence each node.
    pub(crate) fence_times: FenceTimes,
    /// The delays of the fence devices at the last preference entry. Nodes that agree on that entry agree on these.
    pub(crate) delays: Delays,
    /// The reboots that have yet to switch their target on.
    pub(crate) reboots: OpenReboots,
    /// The cluster was created at feature level 5 or later.
    pub(crate) is_from_level_5: bool,
    /// Requests already carried out, oldest first.
    recent: Recent<()>,
    /// Why this member's state can no longer be trusted, if so.
    pub quarantined: Option<String>,
    /// The cluster's feature level.
    level: Level,
    /// The latest step of the stall tolerance, and its index.
    tolerance: (Tolerance, Index),
    /// The generations that the log has been through.
    pub(crate) lineage: Lineage,
    /// The nodes that a person's takeover has removed.
    pub(crate) takeovers: Takeovers,
    /// The members that run sbd.
    pub(crate) sbd: SbdDaemons,
    /// The members that have not been unfenced since a device took their access away.
    pub(crate) cut_off: CutOff,
    /// The members at the time when their positions were fixed, in the order of their names.
    pub(crate) fixed_positions: Vec<RaftId>,
    /// `last-man-standing` is false.
    pub(crate) plain_majority: bool,
    /// The last value of `takeover-without-fencing`.
    pub(crate) without_fencing: Choice,
    /// The lost nodes whose resources the cluster has taken over without fencing or other proof that those nodes are down.
    pub(crate) unproven: TakeoversWithoutFencing,
    /// The members of the kernel's lockspaces.
    pub(crate) lockspaces: Lockspaces,
}

/// The reason for a quarantine in which nothing of the state is trusted (safety.md, 18). Snapshots hold these words.
pub(crate) const DIVERGED: &str = "its log has diverged from the cluster's";

/// The stored form of [`Replicated`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Snapshot {
    cib: String,
    digest: String,
    applied: Index,
    members: Vec<MemberState>,
    last_raft_id: RaftId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    remote_ids: Option<u64>,
    tokens: BTreeMap<String, Token>,
    #[serde(default)]
    keys: BTreeMap<NodeName, String>,
    #[serde(default)]
    renewals: BTreeMap<NodeName, (Option<String>, u64)>,
    #[serde(default)]
    records: Records,
    #[serde(default)]
    witnesses: BTreeSet<RaftId>,
    intents: BTreeMap<String, Intent>,
    fencing: VecDeque<FenceRecord>,
    #[serde(default, skip_serializing_if = "Proven::is_empty")]
    proven: Proven,
    #[serde(default)]
    fencing_seen: BTreeMap<NodeName, i64>,
    /// Left out where the times in `fencing_seen` say the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    acknowledged: Option<BTreeSet<String>>,
    #[serde(default)]
    pauses: Pauses,
    #[serde(default)]
    preferred: Option<Preference>,
    #[serde(default, skip_serializing_if = "Blamed::is_empty")]
    blamed: Blamed,
    #[serde(default, skip_serializing_if = "FenceTimes::is_empty")]
    fence_times: FenceTimes,
    #[serde(default, skip_serializing_if = "Delays::is_empty")]
    delays: Delays,
    #[serde(default, skip_serializing_if = "OpenReboots::is_empty")]
    reboots: OpenReboots,
    #[serde(
        default,
        rename = "waits_out_deadtime",
        skip_serializing_if = "std::ops::Not::not"
    )]
    is_from_level_5: bool,
    recent: VecDeque<RequestId>,
    quarantined: Option<String>,
    #[serde(default)]
    level: Level,
    #[serde(default)]
    tolerance: (Tolerance, Index),
    #[serde(default, skip_serializing_if = "Lineage::is_empty")]
    lineage: Lineage,
    #[serde(default, skip_serializing_if = "Takeovers::is_empty")]
    takeovers: Takeovers,
    #[serde(default, skip_serializing_if = "SbdDaemons::is_empty")]
    sbd: SbdDaemons,
    #[serde(default, skip_serializing_if = "CutOff::is_empty")]
    cut_off: CutOff,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    fixed_positions: Vec<RaftId>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    plain_majority: bool,
    #[serde(default, skip_serializing_if = "Choice::is_wait")]
    without_fencing: Choice,
    #[serde(default, skip_serializing_if = "TakeoversWithoutFencing::is_empty")]
    unproven: TakeoversWithoutFencing,
    #[serde(default, skip_serializing_if = "Lockspaces::is_unused")]
    lockspaces: Lockspaces,
}

/// Why a snapshot was rejected.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// It does not have the form that [`Replicated::snapshot`] writes.
    #[error("cannot read the snapshot of the replicated state: {0}")]
    Form(#[from] serde_json::Error),
    /// The configuration in it is not XML.
    #[error("cannot read the configuration in the snapshot: {0}")]
    Xml(#[from] cib::ParseError),
}

impl Default for Replicated {
    fn default() -> Self {
        let cib = evaluate::empty_configuration();
        Self {
            digest: evaluate::digest(&cib),
            cib,
            applied: 0,
            members: BTreeMap::new(),
            without_remotes: None,
            last_raft_id: 0,
            remote_ids: 0,
            tokens: BTreeMap::new(),
            keys: BTreeMap::new(),
            renewals: BTreeMap::new(),
            records: Records::default(),
            witnesses: BTreeSet::new(),
            intents: BTreeMap::new(),
            fencing: VecDeque::new(),
            proven: Proven::default(),
            fencing_seen: BTreeMap::new(),
            acknowledged: BTreeSet::new(),
            pauses: Pauses::default(),
            preferred: None,
            blamed: Blamed::default(),
            fence_times: FenceTimes::default(),
            delays: Delays::default(),
            reboots: OpenReboots::default(),
            is_from_level_5: false,
            recent: Recent::new(RECENT_REQUESTS),
            quarantined: None,
            level: Level::ONE,
            tolerance: Default::default(),
            lineage: Lineage::default(),
            takeovers: Takeovers::default(),
            sbd: SbdDaemons::default(),
            cut_off: CutOff::default(),
            fixed_positions: Vec::new(),
            plain_majority: false,
            without_fencing: Choice::Wait,
            unproven: TakeoversWithoutFencing::default(),
            lockspaces: Lockspaces::default(),
        }
    }
}

impl Replicated {
    /// Applies the next entry. Returns whether the configuration changed.
    pub fn apply_entry(&mut self, index: Index, entry: &Entry) -> bool {
        let meant = self.meaning_of(index, entry);
        self.apply_meant(index, meant.as_ref().unwrap_or(entry))
    }

    /// What the next entry means, if it has an earlier form.
    pub(crate) fn meaning_of(&self, index: Index, entry: &Entry) -> Option<Entry> {
        entries::present_form(entry, |node| {
            !self.members.contains_key(node) && self.takeovers.ends(index, node)
        })
    }

    /// Applies an entry that has no earlier form.
    pub(crate) fn apply_meant(&mut self, index: Index, entry: &Entry) -> bool {
        let is_of_remote = matches!(entry, Entry::MemberRemoved { node } if self.is_remote(node));
        let only_forgets = self.trace_takeovers(index, entry);
        // Whatever is still known of a forgotten node goes as it would at a removal.
        let removal = match entry {
            Entry::TakeoverForgotten { node } if only_forgets => {
                Some(Entry::MemberRemoved { node: node.clone() })
            }
            _ => None,
        };
        let entry = removal.as_ref().unwrap_or(entry);
        let has_changed = self.apply_content(index, entry);
        self.sort_members();
        self.unproven.apply(entry, &self.members);
        self.trace_lineage(entry, is_of_remote || only_forgets);
        self.lockspaces.apply(self.position(), entry, &self.members);
        self.trace_quorum(entry);
        self.without_fencing = self.choice_with(&self.cib);
        has_changed
    }

    fn apply_content(&mut self, index: Index, entry: &Entry) -> bool {
        self.applied = self.applied.max(index);
        self.blamed.forgive(entry);
        self.fence_times.apply(entry);
        self.sbd.apply(entry);
        self.reboots.apply(entry, &self.intents);
        match entry {
            Entry::Blank
            | Entry::FenceTook(_)
            | Entry::Continued(_)
            | Entry::LocksEncrypted
            | Entry::Lockspace { .. }
            | Entry::PromotionsHeld
            | Entry::RebootEnded { .. }
            | Entry::RebootOpened { .. }
            | Entry::TakeoverForgotten { .. }
            | Entry::UnprovenTakeover { .. }
            | Entry::Sbd { .. } => {}
            Entry::Miswired(miswiring) => self.blamed.add(miswiring),
            Entry::FeatureLevel { level } => {
                self.fix_positions(*level);
                self.level = self.level.max(*level);
                self.is_from_level_5 |=
                    Rules::at(*level).marks_new_clusters && self.last_raft_id == 0;
            }
            Entry::Tolerance { after, tolerance } if *after == self.tolerance.1 => {
                self.tolerance = (*tolerance, index);
            }
            Entry::Tolerance { .. } => {}
            Entry::Cib {
                requests,
                patch,
                digest,
                ..
            } => return self.take_once(requests, entry) && self.apply_cib(patch, digest),
            Entry::Recorded { request, .. } => {
                self.take_once(std::slice::from_ref(request), entry);
            }
            Entry::MemberAdded(member) => self.add_member(member),
            Entry::MemberMoved(member) if self.name_of(member.raft_id) == Some(&member.node) => {
                self.add_member(member);
            }
            Entry::MemberMoved(_) => {}
            Entry::MemberRemoved { node } => {
                if let Some(gone) = self.members.remove(node) {
                    self.witnesses.remove(&gone.member.raft_id);
                }
                self.forget_key(node, "");
                self.cut_off.forget(node);
            }
            Entry::Admitted { node, life } => self.admit(node, life),
            Entry::Left {
                node,
                life,
                detached,
            } => {
                // A join may have been committed just before this entry. A node that has left would never be fenced.
                if let Some(state) = self.members.get_mut(node)
                    && state.admitted.as_ref() == Some(life)
                    && !self.lockspaces.keep(node)
                {
                    state.left = true;
                    // It stops its watchdog, although it may leave resources running.
                    state.watchdog_ms = None;
                    state.detached = detached.clone();
                }
            }
            Entry::FenceIntent {
                intent,
                target,
                life_number,
                action,
                deadline_s,
                origin,
            } => {
                let new = Intent {
                    target: target.clone(),
                    life_number: *life_number,
                    action: action.clone(),
                    deadline_s: *deadline_s,
                    origin: origin.clone(),
                    member: self.members.get(target).map_or(0, |m| m.member.raft_id),
                };
                self.remember(FenceRecord {
                    intent: intent.clone(),
                    target: target.clone(),
                    action: action.clone(),
                    origin: origin.clone(),
                    result: None,
                    device: String::new(),
                    by: None,
                    at_s: *deadline_s,
                    proven: None,
                });
                self.intents.insert(intent.clone(), new);
            }
            Entry::FenceResult { .. } => self.fenced(entry),
            Entry::FenceCalledOff { intent, .. } => {
                self.intents.remove(intent);
                self.fencing.retain(|record| record.intent != *intent);
                self.proven.forget(intent);
            }
            Entry::FencingSeen { target, at_s } => self.acknowledge(target.as_ref(), *at_s),
            Entry::FencingPause { pause, change } => self.pauses.apply(pause, change),
            Entry::Preferred {
                node,
                slowest_ms,
                worth,
            } => {
                self.preferred = Some(Preference {
                    node: node.clone(),
                    slowest_ms: *slowest_ms,
                    worth: worth.clone(),
                    index,
                });
                if self.rules().records_delays {
                    self.delays = Delays::of(&self.cib);
                }
            }
            Entry::Host {
                node,
                life_number,
                within_ms,
                machine,
            } => self.note_host(node, *life_number, *within_ms, *machine),
            Entry::TokenMade { .. }
            | Entry::TokenUsed { .. }
            | Entry::TokenEnds { .. }
            | Entry::KeysChanged { .. } => self.apply_credentials(entry),
        }
        false
    }

    /// The members that have a log and may vote: all but the remote nodes. Only these count in majorities and halves.
    pub(crate) fn full_members(&self) -> &BTreeMap<NodeName, MemberState> {
        self.without_remotes.as_ref().unwrap_or(&self.members)
    }

    /// Whether a member is a remote node.
    pub(crate) fn is_remote(&self, node: &str) -> bool {
        self.without_remotes.is_some() && self.members.get(node).is_some_and(MemberState::is_remote)
    }

    /// The remote nodes.
    pub(crate) fn remotes(&self) -> impl Iterator<Item = (&NodeName, &MemberState)> {
        self.members.iter().filter(|(_, member)| member.is_remote())
    }

    fn sort_members(&mut self) {
        let has_remotes = self.remotes().next().is_some();
        self.without_remotes = has_remotes.then(|| {
            let mut full = self.members.clone();
            full.retain(|_, member| !member.is_remote());
            full
        });
    }

    /// The cluster's feature level: every member supports it, and it is never lowered.
    #[must_use]
    pub fn level(&self) -> Level {
        self.level
    }

    /// The rules by which the next entry is applied.
    pub(crate) fn rules(&self) -> Rules {
        Rules::at(self.level)
    }

    /// The place of the last applied entry.
    pub(crate) fn position(&self) -> Epoch {
        Epoch {
            generation: self.lineage.generation(),
            index: self.applied,
        }
    }

    /// The committed stall tolerance.
    #[must_use]
    pub fn tolerance(&self) -> Tolerance {
        self.tolerance.0
    }

    /// The index of its latest step; 0: there is none.
    pub(crate) fn tolerance_index(&self) -> Index {
        self.tolerance.1
    }

    /// Notes the requests and records of an entry. Returns false if it only repeats an earlier one.
    fn take_once(&mut self, requests: &[RequestId], entry: &Entry) -> bool {
        if requests.iter().all(|r| self.is_done(r)) {
            return false;
        }
        for request in requests {
            self.recent.note(request, ());
        }
        for record in entry.records() {
            self.records.add(record);
        }
        true
    }

    fn apply_cib(&mut self, patch: &str, digest: &str) -> bool {
        let index = self.applied;
        let reason = match evaluate::patched(&self.cib, patch)
            .map(|cib| (evaluate::digest(&cib), cib))
        {
            Ok((own, cib)) if own == digest => {
                if self.rules().keeps_fence_times {
                    self.fence_times.follow_secrets(&self.cib, &cib);
                }
                (self.digest, self.cib) = (own, cib);
                if evaluate::is_whole(patch) && !self.has_diverged() {
                    self.quarantined = None;
                }
                return true;
            }
            Ok((own, _)) => format!(
                "the configuration digest is {own} at log index {index}, but the leader computed {digest}"
            ),
            Err(reason) => format!("the patch at log index {index} does not apply: {reason}"),
        };
        self.quarantined.get_or_insert(reason);
        true
    }

    /// Whether it is quarantined for more than its configuration.
    pub(crate) fn has_diverged(&self) -> bool {
        self.quarantined.as_deref() == Some(DIVERGED)
    }

    fn add_member(&mut self, member: &Member) {
        match member.raft_id.checked_sub(cib::remote::IDS_ABOVE) {
            Some(number) => self.remote_ids = self.remote_ids.max(number),
            None => self.last_raft_id = self.last_raft_id.max(member.raft_id),
        }
        match self.members.get_mut(&member.node) {
            Some(state) if state.member.raft_id == member.raft_id => state.member = member.clone(),
            // Another machine under the name of an older one: nothing known about the old one applies to it.
            _ => {
                let state = MemberState {
                    member: member.clone(),
                    admitted: None,
                    ended: 0,
                    ended_by_word: false,
                    left: false,
                    detached: Vec::new(),
                    watchdog_ms: None,
                    machine: None,
                };
                let former = self.members.insert(member.node.clone(), state);
                if former.is_some_and(|former| former.admitted.is_some()) {
                    self.lineage.note_replacement(&member.node);
                }
            }
        }
    }

    fn admit(&mut self, node: &NodeName, life: &Life) {
        if self.intent_against(node).is_some() {
            return;
        }
        if let Some(state) = self.members.get_mut(node)
            && life.number > state.ended
        {
            state.admitted = Some(life.clone());
            state.left = false;
            state.detached.clear();
            state.watchdog_ms = None;
        }
    }

    fn note_host(
        &mut self,
        node: &NodeName,
        life_number: u64,
        within_ms: Option<u64>,
        machine: Option<MachineId>,
    ) {
        if let Some(state) = self.members.get_mut(node)
            && state.admitted.as_ref().map(|l| l.number) == Some(life_number)
            && !state.left
        {
            state.watchdog_ms = within_ms;
            state.machine = machine.or(state.machine);
        }
    }

    fn fenced(&mut self, entry: &Entry) {
        let Entry::FenceResult {
            intent,
            target,
            life_number,
            result,
            device,
            by,
            at_s,
            proven,
            ..
        } = entry
        else {
            return;
        };
        let begun = self.intents.remove(intent);
        let frees =
            |result: &Result<Grade, String>| result.as_ref().is_ok_and(|g| g.frees_resources());
        let mut records = self.fencing.iter().filter(|r| r.intent == *intent);
        let known = records.find_map(|r| r.result.as_ref());
        if begun.is_none() && known.is_some_and(|known| frees(known) || !frees(result)) {
            // Committed twice, by a node that did not know that the first time had worked. An operator's confirmation
            // does count if it follows a device's answer that proved nothing.
            return;
        }
        let meant = begun.as_ref().map_or(0, |i| i.member);
        let (action, origin) = begun.map_or_else(
            || ("confirm".to_owned(), "operator".to_owned()),
            |i| (i.action, i.origin),
        );
        if Action::of(&action).fences()
            && frees(result)
            && let Some(state) = self.members.get_mut(target)
            && [0, state.member.raft_id].contains(&meant)
        {
            let is_word = *result == Ok(Grade::Human);
            if *life_number > state.ended || !is_word {
                state.ended_by_word = is_word;
            }
            state.ended = state.ended.max(*life_number);
            state.detached.clear();
            let id = node_id(state.member.raft_id);
            if Devices::of(&self.cib).has_ended_writes(device, *proven)
                || broken::omits(Omission::NetworkCutReleasesLocks)
            {
                // A machine that has taken the name of a member proves nothing about that member.
                let is_meant = |it: &protocol::lockspaces::Member| match Some(it.id) == id {
                    true => it.life.number <= *life_number,
                    false => is_word,
                };
                self.lockspaces.release(self.position(), target, is_meant);
            }
        }
        let record = FenceRecord {
            intent: intent.clone(),
            target: target.clone(),
            action,
            origin,
            result: Some(result.clone()),
            device: device.clone(),
            by: by.clone(),
            at_s: *at_s,
            proven: None,
        };
        if self.rules().tracks_access {
            self.cut_off.note(&self.cib, &record);
        }
        self.acknowledged.remove(intent);
        self.proven.note(&record, *proven, &self.cib);
        match self.fencing.iter_mut().rev().find(|r| r.intent == *intent) {
            Some(known) => *known = record,
            None => self.remember(record),
        }
    }

    /// The fencing records to show, newest first. Acknowledged ones stay in [`Self::fencing`], which is also used to
    /// recognise duplicate results.
    pub(crate) fn fencing_to_tell(&self) -> impl Iterator<Item = &FenceRecord> {
        let all = self.fencing.iter().rev();
        all.filter(|record| !self.acknowledged.contains(&record.intent))
    }

    /// Acknowledges what has ended earlier in the log, whatever the clocks said.
    fn acknowledge(&mut self, target: Option<&NodeName>, at_s: i64) {
        let all = self.fencing.iter();
        for record in all.filter(|record| target.is_none_or(|t| *t == record.target)) {
            self.fencing_seen.insert(record.target.clone(), at_s);
            if record.result.is_some() {
                self.acknowledged.insert(record.intent.clone());
            }
        }
    }

    fn remember(&mut self, record: FenceRecord) {
        self.fencing.push_back(record);
        if self.fencing.len() > FENCE_RECORDS
            && let Some(oldest) = self.fencing.pop_front()
        {
            self.acknowledged.remove(&oldest.intent);
            self.proven.forget(&oldest.intent);
        }
    }

    /// Whether the request with this id has already been carried out.
    pub(crate) fn is_done(&self, request: &RequestId) -> bool {
        self.recent.get(request).is_some()
    }

    /// The requests that were carried out last.
    pub(crate) fn last_requests(&self, count: usize) -> Vec<RequestId> {
        let older = self.recent.requests().count().saturating_sub(count);
        self.recent.requests().skip(older).cloned().collect()
    }

    /// A committed operation that would end this node and is not known to have ended itself.
    pub(crate) fn intent_against(&self, node: &str) -> Option<(&String, &Intent)> {
        self.intents
            .iter()
            .find(|(_, i)| *i.target == *node && Action::of(&i.action).fences())
    }

    /// The target of every fencing in progress, by intent.
    pub(crate) fn targets(&self) -> BTreeMap<String, NodeName> {
        let intents = self.intents.iter();
        intents
            .map(|(id, i)| (id.clone(), i.target.clone()))
            .collect()
    }

    /// The histories of the resources that a node left running when it left.
    pub(crate) fn left_running(&self, node: &str) -> Option<HeldStatus> {
        let detached = &self.members.get(node)?.detached;
        let elements = detached.iter().map(|xml| history::read(None, xml));
        let by_name = elements.filter_map(|e| Some((e.id()?.to_owned(), e)));
        Some(HeldStatus {
            resources: by_name.collect(),
            ..HeldStatus::default()
        })
    }

    /// Whether resources may run on a member: it is active, or has left some running.
    pub(crate) fn may_run_on(&self, node: &str) -> bool {
        let runs = |left: HeldStatus| left.resources.running().next().is_some();
        self.members.get(node).is_some_and(MemberState::is_active)
            || self.left_running(node).is_some_and(runs)
    }

    /// The name of the member with this Raft id.
    pub fn name_of(&self, id: RaftId) -> Option<&NodeName> {
        let mut members = self.members.iter();
        members
            .find(|(_, s)| s.member.raft_id == id)
            .map(|(name, _)| name)
    }

    /// The member with this name, ignoring case: `Alpha` is `alpha`.
    pub(crate) fn member_called(&self, name: &str) -> Option<&NodeName> {
        let mut names = self.members.keys();
        names.find(|member| member.eq_ignore_ascii_case(name))
    }

    /// Serialises the state.
    pub fn snapshot(&self) -> Vec<u8> {
        let snapshot = Snapshot {
            cib: self.cib.to_xml_compact(),
            digest: self.digest.clone(),
            applied: self.applied,
            members: self.members.values().cloned().collect(),
            last_raft_id: self.last_raft_id,
            remote_ids: Some(self.remote_ids).filter(|count| *count > 0),
            tokens: self.tokens.clone(),
            keys: self.keys.clone(),
            renewals: self.renewals.clone(),
            records: self.records.clone(),
            witnesses: self.witnesses.clone(),
            intents: self.intents.clone(),
            fencing: self.fencing.clone(),
            proven: self.proven.clone(),
            fencing_seen: self.fencing_seen.clone(),
            acknowledged: Some(self.acknowledged.clone())
                .filter(|all| *all != acknowledged_by_time(&self.fencing, &self.fencing_seen)),
            pauses: self.pauses.clone(),
            preferred: self.preferred.clone(),
            blamed: self.blamed.clone(),
            fence_times: self.fence_times.clone(),
            delays: self.delays.clone(),
            reboots: self.reboots.clone(),
            is_from_level_5: self.is_from_level_5,
            recent: self.recent.requests().cloned().collect(),
            quarantined: self.quarantined.clone(),
            level: self.level,
            tolerance: self.tolerance,
            lineage: self.lineage.clone(),
            takeovers: self.takeovers.clone(),
            sbd: self.sbd.clone(),
            cut_off: self.cut_off.clone(),
            fixed_positions: self.fixed_positions.clone(),
            plain_majority: self.plain_majority,
            without_fencing: self.without_fencing,
            unproven: self.unproven.clone(),
            lockspaces: self.lockspaces.clone(),
        };
        serde_json::to_vec(&snapshot).unwrap_or_default()
    }

    /// Restores the state from a snapshot. It is quarantined if its configuration does not have the digest that it names.
    ///
    /// # Errors
    /// If the snapshot cannot be read.
    pub fn restore(bytes: &[u8]) -> Result<Self, SnapshotError> {
        let s: Snapshot = serde_json::from_slice(bytes)?;
        let members = s.members.into_iter();
        let mut recent = Recent::new(RECENT_REQUESTS);
        for request in &s.recent {
            recent.note(request, ());
        }
        let cib = Element::parse(&s.cib)?;
        let digest = evaluate::digest(&cib);
        let damage = (digest != s.digest).then(|| {
            let (index, named) = (s.applied, &s.digest);
            format!("the configuration digest is {digest} in the snapshot at log index {index}, but was {named}")
        });
        let mut state = Self {
            cib,
            digest,
            applied: s.applied,
            members: members.map(|m| (m.member.node.clone(), m)).collect(),
            without_remotes: None,
            last_raft_id: s.last_raft_id,
            remote_ids: s.remote_ids.unwrap_or(0),
            tokens: s.tokens,
            keys: s.keys,
            renewals: s.renewals,
            records: s.records,
            witnesses: s.witnesses,
            intents: s.intents,
            acknowledged: s
                .acknowledged
                .unwrap_or_else(|| acknowledged_by_time(&s.fencing, &s.fencing_seen)),
            fencing: s.fencing,
            proven: s.proven,
            fencing_seen: s.fencing_seen,
            pauses: s.pauses,
            preferred: s.preferred,
            blamed: s.blamed,
            fence_times: s.fence_times,
            delays: s.delays,
            reboots: s.reboots,
            is_from_level_5: s.is_from_level_5,
            recent,
            quarantined: s.quarantined.or(damage),
            level: s.level,
            tolerance: s.tolerance,
            lineage: s.lineage,
            takeovers: s.takeovers,
            sbd: s.sbd,
            cut_off: s.cut_off,
            fixed_positions: s.fixed_positions,
            plain_majority: s.plain_majority,
            without_fencing: s.without_fencing,
            unproven: s.unproven,
            lockspaces: s.lockspaces,
        };
        state.sort_members();
        complete_confirmations(&mut state.proven.0, &state.fencing, &state.cib);
        Ok(state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::member::Ports;

    fn life(number: u64) -> Life {
        Life {
            number,
            id: format!("boot{number}"),
        }
    }

    fn with_member() -> Replicated {
        let mut state = Replicated::default();
        let member = Member {
            node: "b".into(),
            raft_id: 2,
            addresses: vec!["127.0.0.2".into()],
            ports: Ports::default(),
        };
        state.apply_entry(1, &Entry::MemberAdded(member));
        state.apply_entry(
            2,
            &Entry::Admitted {
                node: "b".into(),
                life: life(1),
            },
        );
        state
    }

    fn result(life_number: u64, result: Result<Grade, String>) -> Entry {
        Entry::FenceResult {
            intent: "i".into(),
            target: "b".into(),
            life_number,
            result,
            device: "lab".into(),
            by: None,
            at_s: 5,
            proven: None,
            is_takeover: false,
        }
    }

    fn intent() -> Entry {
        Entry::FenceIntent {
            intent: "i".into(),
            target: "b".into(),
            life_number: 1,
            action: "reboot".into(),
            deadline_s: 60,
            origin: "test".into(),
        }
    }

    #[test]
    fn a_life_ends_only_by_a_confirmation_that_frees() {
        let mut state = with_member();
        assert!(state.members["b"].is_active());
        state.apply_entry(3, &intent());
        state.apply_entry(
            4,
            &Entry::Admitted {
                node: "b".into(),
                life: life(2),
            },
        );
        assert!(
            state.members["b"].is_active_in(&life(1)),
            "not while fencing is unresolved"
        );
        state.apply_entry(5, &result(1, Ok(Grade::Asked)));
        assert!(state.members["b"].is_active(), "ssh proves nothing");
        state.apply_entry(6, &intent());
        state.apply_entry(7, &result(1, Ok(Grade::VerifiedOff)));
        assert!(!state.members["b"].is_active());
        state.apply_entry(
            8,
            &Entry::Admitted {
                node: "b".into(),
                life: life(1),
            },
        );
        assert!(
            !state.members["b"].is_active(),
            "an ended life is not admitted again"
        );
        state.apply_entry(
            9,
            &Entry::Admitted {
                node: "b".into(),
                life: life(2),
            },
        );
        assert!(state.members["b"].is_active());
        assert_eq!(state.fencing.len(), 2);
    }

    #[test]
    fn fencing_that_somebody_has_seen_is_told_no_more_and_still_known() {
        let mut state = with_member();
        state.apply_entry(3, &intent());
        let seen = |target: Option<&str>, at_s| Entry::FencingSeen {
            target: target.map(Into::into),
            at_s,
        };
        state.apply_entry(4, &seen(None, i64::MAX));
        assert_eq!(state.fencing_to_tell().count(), 1, "it is under way");
        state.apply_entry(5, &result(1, Ok(Grade::VerifiedOff)));
        let restored = |state: &Replicated| Replicated::restore(&state.snapshot()).unwrap();
        let mut state = restored(&state);
        assert_eq!(
            state.fencing_to_tell().count(),
            1,
            "it ended later in the log"
        );
        state.apply_entry(6, &seen(Some("a"), i64::MAX));
        assert_eq!(state.fencing_to_tell().count(), 1, "of another node");
        for (index, at_s) in [(7, -1), (8, i64::MAX)] {
            state.apply_entry(index, &seen(Some("b"), at_s));
            assert_eq!(restored(&state).fencing_to_tell().count(), 0, "at {at_s}");
        }
        assert_eq!(state.fencing.len(), 1);
    }

    #[test]
    fn a_persons_word_counts_after_a_device_that_proved_nothing() {
        let mut state = with_member();
        state.apply_entry(3, &intent());
        state.apply_entry(4, &result(1, Ok(Grade::Acknowledged)));
        state.apply_entry(5, &result(1, Err("no answer".into())));
        assert!(state.members["b"].is_active());
        state.apply_entry(6, &result(1, Ok(Grade::Human)));
        assert!(!state.members["b"].is_active());
    }

    #[test]
    fn who_left_may_come_back_in_the_same_life() {
        let mut state = with_member();
        state.apply_entry(
            3,
            &Entry::Left {
                node: "b".into(),
                life: life(1),
                detached: vec![],
            },
        );
        assert!(!state.members["b"].is_active());
        state.apply_entry(
            4,
            &Entry::Admitted {
                node: "b".into(),
                life: life(1),
            },
        );
        assert!(state.members["b"].is_active());
    }

    #[test]
    fn another_machine_under_the_same_name_counts_its_lives_anew() {
        let mut state = with_member();
        state.apply_entry(3, &intent());
        state.apply_entry(4, &result(7, Ok(Grade::VerifiedOff)));
        state.apply_entry(5, &intent());
        let mut member = state.members["b"].member.clone();
        member.raft_id = 9;
        state.apply_entry(6, &Entry::MemberAdded(member));
        assert_eq!(state.members["b"].ended, 0);
        state.apply_entry(7, &result(7, Ok(Grade::VerifiedOff)));
        assert_eq!(state.members["b"].ended, 0, "the older machine was meant");
        state.apply_entry(
            8,
            &Entry::Admitted {
                node: "b".into(),
                life: life(1),
            },
        );
        assert!(state.members["b"].is_active());
    }

    #[test]
    fn a_snapshot_whose_configuration_has_changed_is_quarantined_also_when_it_is_passed_on() {
        let whole = String::from_utf8(with_member().snapshot()).unwrap();
        let restored = |text: &str| Replicated::restore(text.as_bytes()).unwrap();
        assert_eq!(restored(&whole).quarantined, None);
        let damaged = restored(&whole.replace("<resources", "<sesources"));
        assert!(damaged.quarantined.is_some());
        let passed_on = Replicated::restore(&damaged.snapshot()).unwrap();
        assert_eq!(passed_on.quarantined, damaged.quarantined);
    }

    #[test]
    fn a_snapshot_gives_everything_back() {
        let mut state = with_member();
        state.apply_entry(3, &intent());
        state.apply_entry(
            4,
            &Entry::TokenMade {
                digest: "t".into(),
                expires_s: 9,
            },
        );
        let again = Replicated::restore(&state.snapshot()).unwrap();
        assert_eq!(again.snapshot(), state.snapshot());
        assert_eq!(again.intents, state.intents);
        assert!(Replicated::restore(b"junk").is_err());
    }
}
