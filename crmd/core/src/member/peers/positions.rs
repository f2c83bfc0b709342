//! The position of each member in the node list that other programs read. fence_scsi makes a node's key on the shared disks
//! from it, so a position must never change, and never pass to another member.
//!
//! At the beginning of an old log, members are numbered by name. They keep those numbers when the positions are fixed.
//! A later member is numbered by its Raft id, which is higher than all of them.

use crate::{member::log::state::Replicated, stored::rules::Rules};
use cib::Element;
use protocol::{
    ids::{NodeName, RaftId},
    level::Level,
};
use std::collections::BTreeMap;

/// The first position of a remote node. A key has four hexadecimal digits for the position.
const REMOTES_FROM: u64 = 0x8000;

impl Replicated {
    /// The position of every member. Removed members leave gaps.
    pub(crate) fn positions(&self) -> BTreeMap<NodeName, u64> {
        let numbered = self.numbered_by_name();
        let position = |id: RaftId| {
            let by_name = numbered.iter().position(|known| *known == id);
            let number = id
                .checked_sub(cib::remote::IDS_ABOVE)
                .map_or(id, |number| REMOTES_FROM + number);
            by_name.map_or(number.saturating_sub(1), |at| at as u64)
        };
        let members = self.members.iter();
        members
            .map(|(name, m)| (name.clone(), position(m.member.raft_id)))
            .collect()
    }

    /// Must be called before the cluster's level becomes `level`.
    pub(crate) fn fix_positions(&mut self, level: Level) {
        if Rules::at(level).fixes_positions {
            self.fixed_positions = self.numbered_by_name();
        }
    }

    /// Returns why this node can be neither added nor removed now: that would change the keys of other nodes.
    pub(crate) fn would_change_keys(&self, node: &NodeName) -> Option<String> {
        let next = self.members.keys().find(|other| *other > node);
        let moved = next.filter(|_| !self.rules().fixes_positions)?;
        let device = self
            .cib
            .descendants()
            .find(|e| has_keys_by_position(e))?
            .id()?;
        Some(format!(
            "adding or removing {node} would change the key by which {device} fences {moved}: first start all members, \
             or give {device} the parameter key_value=hash"
        ))
    }

    fn numbered_by_name(&self) -> Vec<RaftId> {
        match self.rules().fixes_positions {
            true => self.fixed_positions.clone(),
            false => self.members.values().map(|m| m.member.raft_id).collect(),
        }
    }
}

fn has_keys_by_position(device: &Element) -> bool {
    let is_other_key = |pair: &Element| {
        let pair = pair.attr("name").zip(pair.attr("value"));
        matches!(pair, Some(("key", _) | ("key_value", "hash")))
    };
    device.attr("type") == Some("fence_scsi") && !device.descendants().any(is_other_key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::Entry;
    use protocol::member::{Member, Ports};

    /// Plays `+NODE`, `-NODE` and feature levels, with a restart after each, and returns the positions.
    fn after(steps: &str) -> String {
        let mut state = Replicated::default();
        for (index, step) in (1..).zip(steps.split(' ')) {
            let entry = match step.split_at(1) {
                ("+", node) => Entry::MemberAdded(Member {
                    node: node.into(),
                    raft_id: state.last_raft_id + 1,
                    addresses: Vec::new(),
                    ports: Ports::default(),
                }),
                ("-", node) => Entry::MemberRemoved { node: node.into() },
                _ => Entry::FeatureLevel {
                    level: step.parse::<u32>().unwrap().try_into().unwrap(),
                },
            };
            state.apply_entry(index, &entry);
            state = Replicated::restore(&state.snapshot()).unwrap();
        }
        let all = state.positions().into_iter();
        Vec::from_iter(all.map(|(node, at)| format!("{node}{at}"))).join(" ")
    }

    #[test]
    fn joins_and_removals_move_nobody() {
        assert_eq!(after("3 +c +d +b"), "b2 c0 d1");
        assert_eq!(after("3 +c +d +b -c +a"), "a3 b2 d1");
    }

    #[test]
    fn an_upgrade_keeps_the_numbers_of_the_older_release() {
        assert_eq!(after("2 +d +x +c +b -x"), "b0 c1 d2");
        assert_eq!(after("2 +d +x +c +b -x 3"), "b0 c1 d2");
        assert_eq!(after("2 +d +x +c +b -x 3 -b +a 3"), "a4 c1 d2");
    }
}
