//! Keeps the members of the kernel's lockspaces in the replicated state (safety.md, 49 and 50).
//!
//! Removing a member lets the others replay its journal and take its locks. So this file is the only place that removes one, and it does so
//! only for the member's own departure, for its admission after a boot, and for a proof that it can no longer write.

use super::MemberState;
use crate::{
    broken::{self, Omission},
    entry::Entry,
};
use protocol::{
    ids::{Life, NodeName},
    lockspaces::{Change, Epoch, Lockspace, Member, NodeId, Report},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The lockspaces that have members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lockspaces {
    by_name: BTreeMap<String, Lockspace>,
    /// The id of the lockspace that was created last.
    last_id: u32,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) are_encrypted: bool,
}

impl Lockspaces {
    pub(super) fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn all(&self) -> &BTreeMap<String, Lockspace> {
        &self.by_name
    }

    /// Returns the names of the lockspaces of which a node is a member.
    pub(crate) fn of<'a>(&'a self, node: &'a str) -> impl Iterator<Item = &'a str> {
        let all = self.by_name.iter();
        all.filter_map(move |(name, it)| it.members.contains_key(node).then_some(&**name))
    }

    /// Returns whether a node is a member of any lockspace.
    pub(crate) fn include(&self, node: &str) -> bool {
        self.of(node).next().is_some()
    }

    /// Returns why a node that is no longer active can be neither removed nor replaced. Nothing could release its locks afterwards.
    pub(crate) fn obstacle_to_forgetting(&self, node: &str) -> Option<String> {
        self.include(node).then(|| {
            format!(
                "{node} has only been cut off from the network, and may still write to a shared disk: first switch it off, and confirm \
                 that it is down (stonith_admin --confirm {node})"
            )
        })
    }

    /// Returns whether a node must stay in the cluster because of its lockspaces.
    pub(crate) fn keep(&self, node: &str) -> bool {
        self.include(node) && !broken::omits(Omission::LeavesWithLocks)
    }

    /// Returns the changes that a node's report asks for, and that would take effect.
    pub(crate) fn wanted(&self, node: &str, life: &Life, report: &Report) -> Vec<(String, Change)> {
        let left = self.of(node).filter(|it| !report.spaces.contains_key(*it));
        let serial = report.serial;
        let departures = left.map(|name| (name.to_owned(), Change::Departed { serial }));
        let others = report.spaces.iter().filter_map(|(name, presence)| {
            let member = self.by_name.get(name).and_then(|it| it.members.get(node));
            let change = match member.is_some_and(|it| it.instance == presence.instance) {
                true => Change::Stopped(presence.stop?),
                false => Change::Joined {
                    address: report.address.clone(),
                    instance: presence.instance,
                },
            };
            Some((name.clone(), change))
        });
        let all = departures.chain(others);
        all.filter(|(name, change)| self.accepts(name, node, life, change))
            .collect()
    }

    /// Returns whether a change is news. A new coordinator may propose one from an outdated report.
    fn accepts(&self, name: &str, node: &str, life: &Life, change: &Change) -> bool {
        let space = self.by_name.get(name);
        let Some((space, member)) = space.and_then(|it| Some((it, it.members.get(node)?))) else {
            return matches!(change, Change::Joined { .. });
        };
        member.life == *life
            && match change {
                Change::Joined { instance, .. } => *instance > member.instance,
                Change::Departed { serial } => *serial > member.instance,
                Change::Stopped(stop) => {
                    stop.epoch == space.epoch
                        && stop.serial > member.stop.unwrap_or(member.instance)
                }
            }
    }

    /// Follows a committed entry at the position `now`. The caller has already applied the entry to `members`.
    pub(super) fn apply(
        &mut self,
        now: Epoch,
        entry: &Entry,
        members: &BTreeMap<NodeName, MemberState>,
    ) {
        match entry {
            Entry::Lockspace {
                name,
                node,
                life,
                change,
            } => {
                let state = members.get(node).filter(|it| it.is_active_in(life));
                let id = state.and_then(|it| node_id(it.member.raft_id));
                if let Some(id) = id.filter(|_| self.accepts(name, node, life, change)) {
                    self.change(now, name, (node, id, life), change);
                }
            }
            Entry::LocksEncrypted => self.are_encrypted = true,
            // A node that has left is admitted again without any fencing. Only another boot id shows that its kernel is a new one.
            Entry::Admitted { node, life } => {
                if let Some(state) = members.get(node).filter(|it| it.is_active_in(life)) {
                    let id = node_id(state.member.raft_id);
                    self.release(now, node, |it| Some(it.id) == id && it.life.id != life.id);
                }
            }
            Entry::UnprovenTakeover { node, .. }
                if broken::omits(Omission::EstimateReleasesLocks) =>
            {
                self.release(now, node, |_| true);
            }
            _ => {}
        }
    }

    fn change(&mut self, now: Epoch, name: &str, who: (&NodeName, NodeId, &Life), change: &Change) {
        let (node, id, life) = who;
        let space = self.by_name.entry(name.to_owned()).or_insert_with(|| {
            self.last_id = self.last_id.checked_add(1).unwrap_or(1);
            Lockspace {
                id: self.last_id,
                ..Lockspace::default()
            }
        });
        match change {
            Change::Joined { address, instance } => {
                let member = Member {
                    id,
                    life: life.clone(),
                    address: address.clone(),
                    instance: *instance,
                    stop: None,
                };
                space.members.insert(node.clone(), member);
            }
            Change::Departed { .. } => drop(space.members.remove(node)),
            Change::Stopped(stop) => {
                let member = space.members.get_mut(node);
                if let Some(member) = member.filter(|it| it.stop.is_none()) {
                    member.stop = Some(stop.serial);
                    return;
                }
            }
        }
        begin_epoch(space, now);
        self.by_name.retain(|_, it| !it.members.is_empty());
    }

    /// Removes a node from every lockspace in which `is_proven_down` holds for it.
    pub(super) fn release(
        &mut self,
        now: Epoch,
        node: &str,
        is_proven_down: impl Fn(&Member) -> bool,
    ) {
        self.by_name.retain(|_, space| {
            if space.members.get(node).is_some_and(&is_proven_down) {
                space.members.remove(node);
                begin_epoch(space, now);
            }
            !space.members.is_empty()
        });
    }
}

fn begin_epoch(space: &mut Lockspace, now: Epoch) {
    space.epoch = now;
    space.members.values_mut().for_each(|it| it.stop = None);
}

/// Returns the kernel's number for a member. The kernel takes a positive 32-bit integer, so a remote node has none.
pub(crate) fn node_id(raft_id: u64) -> Option<NodeId> {
    i32::try_from(raft_id).ok()?.try_into().ok()
}

#[cfg(test)]
mod tests;
