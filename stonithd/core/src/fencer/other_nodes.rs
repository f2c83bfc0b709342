//! Tries a device that has failed from every other node that may use it: the fault may be in one node's path or files.
//!
//! That comes after the remaining levels. A device that has lost its power fails from everywhere, and must not delay the next
//! level by one time-out for each node.

use super::Fencer;
use crate::operation::{Attempt, Level, Operation, Step};
use cib::fencing::Action;

impl Fencer {
    /// Notes that the current step has failed, and plans another attempt if a node is left to make it.
    pub(super) fn plan_from_another_node(&self, op: &mut Operation) {
        // Without levels, the other nodes are going to try all their devices anyway.
        if op.attempts.contains(&Attempt::Elsewhere) || !self.passes_to_another_node(op) {
            return;
        }
        op.attempts.push_back(match &op.level {
            Some(level) => Attempt::Again(level.devices.clone()),
            None => Attempt::Elsewhere,
        });
    }

    /// Notes that the node whose turn it is has failed with the current device. Returns whether another node may try it.
    pub(super) fn passes_to_another_node(&self, op: &mut Operation) -> bool {
        let id = op.level.as_ref().and_then(Level::device).map(str::to_owned);
        let device = id.as_ref().and_then(|id| self.registry.devices.get(id));
        let only_target_can =
            op.request.action() == Action::On && device.is_some_and(|d| d.unfences);
        if op.request.relayed || op.checks_again() || only_target_can {
            return false;
        }
        let failed = match &op.step {
            Step::Relaying { node, .. } => node,
            Step::Calling { .. } | Step::Pause { .. } if device.is_some() => &self.node,
            _ => return false,
        };
        // Each further attempt needs a new failure, so their number is limited.
        let is_new = op.failed_from.insert((id.clone(), failed.clone())) || op.is_first_try();
        op.device_nodes
            .retain(|device, _| Some(device) != id.as_ref());
        let nodes = self.registry.node_attributes.keys();
        let mut allowed = nodes
            .filter(|node| **node != self.node && **node != op.request.target)
            .filter(|node| !device.is_some_and(|d| d.banned_on.contains(node)));
        // A node fences itself only after all others have failed.
        is_new
            && *failed != op.request.target
            && allowed.any(|node| !op.has_failed_from(id.as_deref(), node))
    }
}
