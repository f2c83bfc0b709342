//! Keeps the two sides of a person's takeover from serving together when the removed nodes run again (safety.md, 21).
//!
//! Their logs have parted for good, so one side *gives way*: it fences and starts nothing, and stops what it runs, until its nodes
//! rejoin the other. That is the removed side, unless it serves already. Then the survivors give their takeover up, and say so.
//!
//! Must never believe a removed node in anything but that it serves, and only by the key that the log has for it. One that a person
//! has had forgotten is still told that it is removed, but what it says only reaches the status.

use crate::{
    entry::Entry,
    member::{
        findings::{CERTAIN_MS, Finding, finding},
        peers::roster::Roster,
    },
    state::Replicated,
};
use protocol::{
    ids::{Index, NodeName, RaftId},
    sides::{Memory, Notice, Removed, Report, Speaker},
    view::REJECTED,
};
use serde::{Deserialize, Serialize};
use std::{cmp::Reverse, collections::BTreeMap};

/// For how long a removed node counts as running after it was heard.
const HEARD_MS: u64 = 5_000;

/// The kind of the concern of the side that goes on.
const TAKEOVER: &str = "takeover";

/// The advice if both sides serve, and neither will give way.
const SWITCH_ONE_OFF: &str = "stop the cluster on one side now; then on each of its nodes: systole cluster leave, and join again";

/// The part of the replicated state that knows which nodes a takeover has removed, until each has returned.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Takeovers {
    /// Where the last one is in the log.
    index: Index,
    /// Those for which the survivors wait, and would give way.
    removed: BTreeMap<NodeName, Removed>,
    /// Those that a person has had forgotten.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    forgotten: BTreeMap<NodeName, Removed>,
}

impl Takeovers {
    pub(crate) fn is_empty(&self) -> bool {
        self.removed.is_empty() && self.forgotten.is_empty()
    }

    pub(crate) fn get(&self, node: &str) -> Option<&Removed> {
        self.removed.get(node)
    }

    /// Whether a removal at this index ends the wait for a node. The one that follows the takeover's result belongs to the takeover.
    pub(crate) fn ends(&self, index: Index, node: &str) -> bool {
        self.removed.contains_key(node) && index != self.index + 1
    }

    pub(crate) fn removed(&self) -> impl Iterator<Item = &Removed> {
        self.removed.values()
    }

    pub(crate) fn forgotten(&self) -> impl Iterator<Item = &NodeName> {
        self.forgotten.keys()
    }

    /// Returns whether the node was waited for.
    fn forget(&mut self, node: &str) -> bool {
        let removed = self.removed.remove_entry(node);
        let was_awaited = removed.is_some();
        self.forgotten.extend(removed);
        was_awaited
    }
}

impl Replicated {
    /// Follows an entry before it is applied to the members. Returns whether it only forgets a node that a takeover has removed.
    pub(crate) fn trace_takeovers(&mut self, index: Index, entry: &Entry) -> bool {
        match entry {
            Entry::FenceResult {
                target,
                is_takeover: true,
                ..
            } => {
                if let Some(state) = self.members.get(target) {
                    let keys = self.keys_of(target).into_iter();
                    let keys = keys.flat_map(|keys| [Some(keys.key), keys.other]).flatten();
                    let (member, keys) = (state.member.clone(), keys.collect());
                    let removed = Removed { member, keys };
                    self.takeovers.removed.insert(target.clone(), removed);
                }
                self.takeovers.index = index;
            }
            Entry::MemberRemoved { node } if self.takeovers.ends(index, node) => {
                return self.takeovers.forget(node);
            }
            Entry::TakeoverForgotten { node } if !self.members.contains_key(node) => {
                return self.takeovers.forget(node);
            }
            Entry::MemberAdded(member) => {
                self.takeovers.forgotten.remove(&member.node);
                let former = self.takeovers.removed.remove(&member.node);
                if former.is_some() && self.rules().holds_returning_nodes {
                    self.lineage.note_replacement(&member.node);
                }
            }
            _ => {}
        }
        false
    }
}

/// What this node knows about the other side.
#[derive(Clone, Debug)]
pub(crate) struct Sides {
    /// The takeover that has removed this node's side, and whether this node gives way to it.
    heard: Option<Notice>,
    is_heeded: bool,
    /// The takeover in this node's log that it has given up, and for which node.
    gave_up: Option<(Index, NodeName)>,
    /// This is a remote node without a lease, and one of its members gives way.
    is_abandoned: bool,
    /// This side has run a resource, and has had a quorum ever since.
    serves: bool,
    /// What each node of the other side has last said, and when.
    answers: BTreeMap<NodeName, (Answer, u64)>,
    /// When this daemon began to ask the removed nodes. `None`: it need not wait for them.
    asks_since_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    GivesWay,
    /// It neither serves nor gives way.
    Undecided,
    Serves,
}

impl Answer {
    fn of(report: &Report) -> Self {
        let is_heeded = |heard: &Notice| heard.given_up_for.is_none();
        if report.serves {
            Self::Serves
        } else if report.heard.as_ref().is_some_and(is_heeded)
            || report
                .own
                .as_ref()
                .is_some_and(|own| own.given_up_for.is_some())
        {
            Self::GivesWay
        } else {
            Self::Undecided
        }
    }
}

/// The log and its members, for reading.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) takeovers: &'a Takeovers,
}

impl Sides {
    pub(crate) fn new(now_ms: u64) -> Self {
        Self {
            heard: None,
            is_heeded: false,
            gave_up: None,
            is_abandoned: false,
            serves: false,
            answers: BTreeMap::new(),
            asks_since_ms: Some(now_ms),
        }
    }

    pub(crate) fn recall(&mut self, memory: Memory) {
        (self.heard, self.is_heeded) = (memory.heard, memory.is_heeded);
        self.gave_up = memory.gave_up;
    }

    pub(crate) fn memory(&self, seen: &Observed<'_>) -> Memory {
        Memory {
            removed: seen.takeovers.removed().cloned().collect(),
            forgotten: seen.takeovers.forgotten().cloned().collect(),
            gave_up: self.gave_up.clone(),
            heard: self.heard.clone(),
            is_heeded: self.is_heeded,
        }
    }

    pub(crate) fn report(&self, seen: &Observed<'_>) -> Report {
        let is_told = |notice: &&Notice| self.is_heeded || notice.given_up_for.is_some();
        Report {
            own: self.own_notice(seen),
            heard: self.against(seen).filter(is_told).cloned(),
            serves: self.serves && self.given_up_for(seen).is_none(),
        }
    }

    /// Whether this node must stop everything, and neither fence nor start.
    pub(crate) fn gives_way(&self, seen: &Observed<'_>) -> bool {
        self.is_heeded && self.against(seen).is_some()
            || self.given_up_for(seen).is_some()
            || self.is_abandoned
    }

    /// Takes a member's report on a remote node that has no lease. It must not wait for a side that gives way.
    pub(crate) fn hear_as_remote(&mut self, report: &Report) {
        self.is_abandoned |= Answer::of(report) == Answer::GivesWay;
    }

    /// A coordinator has given this node a lease.
    pub(crate) fn note_lease(&mut self) {
        self.is_abandoned = false;
    }

    /// Whether this side goes on although a takeover has removed it. The survivors' refusals then mean nothing.
    pub(crate) fn prevails(&self, seen: &Observed<'_>) -> bool {
        !self.is_heeded && self.against(seen).is_some()
    }

    /// The removed node for which this side has given its takeover up.
    pub(crate) fn given_up_for(&self, seen: &Observed<'_>) -> Option<&NodeName> {
        let (index, node) = self.gave_up.as_ref()?;
        (*index >= seen.takeovers.index && !seen.takeovers.removed.is_empty()).then_some(node)
    }

    /// Whether a node belongs to the other side of a takeover.
    pub(crate) fn opposes(&self, seen: &Observed<'_>, node: &str) -> bool {
        seen.takeovers.get(node).is_some()
            || self
                .against(seen)
                .is_some_and(|n| n.kept.contains_key(node))
    }

    /// Until when a survivor that has booted waits for the removed nodes to say that they give way, if it still does.
    pub(crate) fn asks_until_ms(
        &self,
        seen: &Observed<'_>,
        grace_ms: impl FnOnce() -> u64,
    ) -> Option<u64> {
        let is_open = |node| !matches!(self.answers.get(node), Some((Answer::GivesWay, _)));
        let waits = seen.takeovers.removed.keys().any(is_open) && !seen.roster.is_unbooted();
        let until_ms = self.asks_since_ms.filter(|_| waits)? + grace_ms();
        (seen.roster.ms() < until_ms).then_some(until_ms)
    }

    /// A node of the other side that has just said that it serves.
    pub(crate) fn serving_node(&self, seen: &Observed<'_>) -> Option<&NodeName> {
        self.heard_lately(seen).find_map(|(node, answer)| {
            (answer == Answer::Serves && self.opposes(seen, node)).then_some(node)
        })
    }

    /// A person has decided that this side goes on, or a coordinator has done the asking.
    pub(crate) fn stop_asking(&mut self) {
        self.asks_since_ms = None;
    }

    pub(crate) fn serves(&self) -> bool {
        self.serves
    }

    /// Follows this side's service. A node that finds its side serving gives way no longer.
    pub(crate) fn note_service(&mut self, serves: bool) {
        self.serves = serves;
        self.is_heeded &= !serves;
    }

    /// Takes what another node says.
    pub(crate) fn hear(&mut self, seen: &Observed<'_>, from: &Speaker, report: Report) {
        let is_among = |nodes: &BTreeMap<NodeName, Removed>| {
            (nodes.get(&from.node)).is_some_and(|r| r.keys.contains(&from.key))
        };
        if from.is_member {
            for notice in [&report.own, &report.heard].into_iter().flatten() {
                self.hear_member(seen, notice.clone());
            }
            if self.opposes(seen, &from.node) {
                self.note_answer(seen, &from.node, &report);
            }
        } else if is_among(&seen.takeovers.removed) {
            self.hear_removed(seen, &from.node, &report);
            self.note_answer(seen, &from.node, &report);
        } else if is_among(&seen.takeovers.forgotten) {
            self.note_answer(seen, &from.node, &report);
        }
    }

    fn hear_member(&mut self, seen: &Observed<'_>, notice: Notice) {
        if is_against(&notice, &seen.roster) {
            let age = |n: &Notice| (n.index, n.given_up_for.is_some(), n.forgotten.len());
            if self
                .against(seen)
                .is_none_or(|known| age(known) <= age(&notice))
            {
                self.is_heeded = notice.given_up_for.is_none() && !self.serves;
                self.heard = Some(notice);
            }
        } else if let Some(node) = notice.given_up_for
            && has_me(&notice.kept, &seen.roster)
            && notice.index == seen.takeovers.index
            && self.given_up_for(seen).is_none()
        {
            self.gave_up = Some((notice.index, node));
        }
    }

    fn hear_removed(&mut self, seen: &Observed<'_>, from: &NodeName, report: &Report) {
        let Some(own) = self.own_notice(seen) else {
            return;
        };
        // If each side has removed the other, the one that serves goes on, else the one that has removed fewer or later members.
        let rank = |serves: bool, notice: &Notice| {
            let first = notice.removed.values().min().copied();
            (serves, Reverse(notice.removed.len()), first)
        };
        let removes_us = |n: &&Notice| {
            own.kept
                .iter()
                .any(|(node, id)| n.removed.get(node) == Some(id))
        };
        let theirs = report.own.as_ref().filter(removes_us);
        let prevails = match theirs.filter(|theirs| theirs.given_up_for.is_none()) {
            // A side that has forgotten this one will not give way.
            Some(theirs) if theirs.forgotten.contains(seen.roster.me()) => true,
            Some(theirs) => rank(report.serves, theirs) > rank(self.serves, &own),
            None => report.serves,
        };
        if prevails && own.given_up_for.is_none() {
            self.gave_up = Some((own.index, from.clone()));
        }
    }

    fn note_answer(&mut self, seen: &Observed<'_>, from: &NodeName, report: &Report) {
        let answer = Answer::of(report);
        self.answers
            .insert(from.clone(), (answer, seen.roster.ms()));
    }

    /// Why this node gives way, and how it gets back. `may_run`: resources may still be running here.
    pub(crate) fn reason(&self, seen: &Observed<'_>, may_run: bool) -> Option<Finding> {
        let me = seen.roster.me();
        let (what, next) = if let Some(node) = self.given_up_for(seen) {
            (
                format!(
                    "{node} serves although a takeover has removed it, so {me} stops its resources, and fences and starts nothing"
                ),
                format!(
                    "on {me}: systole cluster rejoin; or, to go on with this side, switch the other off, then: systole cluster takeover"
                ),
            )
        } else {
            let notice = self.against(seen).filter(|_| self.is_heeded)?;
            let by = survivor(notice, &seen.roster)?;
            let way_back = match notice.forgotten.contains(me) {
                true => join_anew(me),
                false => format!("on {by}: systole cluster rejoin {me}"),
            };
            (
                format!(
                    "{by} has taken over, and has removed {me} from the cluster: {me} fences and starts nothing"
                ),
                format!("{way_back}; only if {by} is gone for good: systole cluster takeover"),
            )
        };
        let next = match may_run {
            true => format!(
                "{next}; resources that are not managed, as in maintenance, stay running here, perhaps twice: stop them by hand, or reboot {me}"
            ),
            false => next,
        };
        Some(finding(REJECTED, me, 0, what, next).hidden())
    }

    /// What the coordinator of the side that goes on tells of the other.
    pub(crate) fn concerns(&self, seen: &Observed<'_>) -> Vec<Finding> {
        let me = seen.roster.me();
        let Takeovers {
            removed, forgotten, ..
        } = seen.takeovers;
        let running = (self.heard_lately(seen))
            .filter(|(node, _)| removed.contains_key(*node) || forgotten.contains_key(*node));
        let of_removed = running.map(|(node, answer)| {
            let (state, next) = match (answer, seen.takeovers.get(node)) {
                (Answer::GivesWay, Some(_)) => (
                    "starts nothing",
                    format!("on {me}: systole cluster rejoin {node}"),
                ),
                (Answer::GivesWay, None) => ("starts nothing", join_anew(node)),
                (Answer::Serves, None) => (
                    "says that it serves: the resources may be running twice",
                    SWITCH_ONE_OFF.to_owned(),
                ),
                (Answer::Undecided | Answer::Serves, _) => (
                    "may fence or start the resources a second time",
                    format!("{}; or switch it off", join_anew(node)),
                ),
            };
            (
                node,
                format!("{node}, which a takeover has removed, is running again, and {state}"),
                next,
            )
        });
        let of_survivor = self.against(seen).and_then(|notice| {
            let by = survivor(notice, &seen.roster)?;
            let rejoin = format!("on {by}: systole cluster rejoin");
            let (state, next) = match notice.given_up_for {
                Some(_) => ("It has given way, because this side serves", rejoin),
                None if notice.forgotten.contains(me) => (
                    "It has forgotten this side, and will not give way: the resources may be running twice",
                    SWITCH_ONE_OFF.to_owned(),
                ),
                None => ("It may be running the resources too", rejoin),
            };
            let what = format!("{by} has removed the other nodes by a takeover, and has a cluster of its own. {state}");
            Some((by, what, next))
        });
        let all = of_removed.chain(of_survivor);
        all.map(|(node, what, next)| finding(TAKEOVER, node, CERTAIN_MS, what, next).hidden())
            .collect()
    }

    /// The takeover that has removed this side, unless this side has removed its survivors.
    fn against(&self, seen: &Observed<'_>) -> Option<&Notice> {
        self.heard.as_ref().filter(|n| is_against(n, &seen.roster))
    }

    fn own_notice(&self, seen: &Observed<'_>) -> Option<Notice> {
        let (takeovers, members) = (seen.takeovers, seen.roster.members.iter());
        let kept = members.filter(|(node, _)| takeovers.get(node).is_none());
        let removed = takeovers.removed.iter().chain(&takeovers.forgotten);
        (!takeovers.is_empty()).then(|| Notice {
            index: takeovers.index,
            kept: kept.map(|(n, m)| (n.clone(), m.member.raft_id)).collect(),
            removed: removed
                .map(|(n, r)| (n.clone(), r.member.raft_id))
                .collect(),
            forgotten: takeovers.forgotten().cloned().collect(),
            given_up_for: self.given_up_for(seen).cloned(),
        })
    }

    /// The nodes of the other side that have just been heard.
    fn heard_lately(&self, seen: &Observed<'_>) -> impl Iterator<Item = (&NodeName, Answer)> {
        let now_ms = seen.roster.ms();
        let recent = (self.answers.iter()).filter(move |(_, (_, at_ms))| now_ms < at_ms + HEARD_MS);
        recent.map(|(node, (answer, _))| (node, *answer))
    }
}

fn join_anew(node: &str) -> String {
    format!("on {node}: systole cluster leave, then join again")
}

/// Whether a takeover has removed this node's side, and this side still has one of its survivors as a member.
fn is_against(notice: &Notice, roster: &Roster<'_>) -> bool {
    !has_me(&notice.kept, roster)
        && members_among(&notice.removed, roster).next().is_some()
        && survivor(notice, roster).is_some()
}

/// A survivor that is a member here, if possible no witness.
fn survivor<'n>(notice: &'n Notice, roster: &Roster<'_>) -> Option<&'n NodeName> {
    members_among(&notice.kept, roster).min_by_key(|node| roster.is_witness(node))
}

fn members_among<'n>(
    nodes: &'n BTreeMap<NodeName, RaftId>,
    roster: &Roster<'_>,
) -> impl Iterator<Item = &'n NodeName> {
    let members = nodes
        .iter()
        .filter(|(node, id)| roster.raft_id_of(node) == Some(**id));
    members.map(|(node, _)| node)
}

fn has_me(nodes: &BTreeMap<NodeName, RaftId>, roster: &Roster<'_>) -> bool {
    nodes.get(roster.me()) == Some(&roster.identity.member.raft_id)
}
