//! The daemon's answer when a tool asks for the state of its node.

use super::LeftOff;
use crate::{electorate::Rules, ids::NodeName, view};
use serde::{Deserialize, Serialize};
use std::ops::{Deref, DerefMut};

/// The state of the daemon at one moment.
///
/// It dereferences to the released [`view::NodeView`], so it has all fields of that type, and released functions accept it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeView {
    #[serde(flatten)]
    pub(crate) released: view::NodeView,
    /// `None` if the daemon runs release 0.6.0 or an earlier one, if the node is a remote node, or if the caller is neither root nor
    /// the daemon's user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reports: Option<Reports>,
}

/// What the members report about the cluster, and the CIB does not show.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Reports {
    /// The quorum rules in force, and the terms of a takeover without fencing.
    pub rules: Rules,
    /// What the resources wait for, according to the coordinator.
    pub waits: Vec<view::Wait>,
    /// The fenced nodes that a fencing daemon could not switch on again.
    pub left_off: Vec<(NodeName, LeftOff)>,
    /// The network links over which one node does not reach another.
    pub links_down: Vec<LinkDown>,
}

/// A network link that is down between two nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LinkDown {
    /// The node that reports the failure.
    pub node: NodeName,
    /// The node that cannot be reached over the link.
    pub peer: NodeName,
    /// The number of the link, counted from 0.
    pub link: usize,
}

impl NodeView {
    /// Returns the members, and drops the rest.
    #[must_use]
    pub fn into_members(self) -> Vec<view::MemberView> {
        self.released.members
    }
}

impl Deref for NodeView {
    type Target = view::NodeView;

    fn deref(&self) -> &Self::Target {
        &self.released
    }
}

impl DerefMut for NodeView {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.released
    }
}
