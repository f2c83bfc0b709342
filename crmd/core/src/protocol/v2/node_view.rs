//! The status that crmd returns when a tool asks for the state of the local node and of the cluster.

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
    /// Status information that the CIB does not show, such as failed links.
    ///
    /// It is `None` if the daemon runs release 0.6.0 or earlier, if the node is a remote node, or if the caller is neither root nor the
    /// daemon's user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reports: Option<Reports>,
}

/// Status information that the members publish for the tools and that the CIB does not show, such as failed links.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Reports {
    /// The quorum rules in effect, and the settings for taking over from a lost node without fencing.
    pub rules: Rules,
    /// The reasons why resources are waiting, as the coordinator reports them.
    pub waits: Vec<view::Wait>,
    /// The nodes that fencing has switched off for a reboot but could not switch on again, each with the details of the failure.
    pub left_off: Vec<(NodeName, LeftOff)>,
    /// The network links that are down between two nodes, as each node reports them.
    pub links_down: Vec<FailedNetworkLink>,
}

/// One node's report that it cannot reach another node over one of the cluster's network links.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FailedNetworkLink {
    /// The node that reports that the link is down.
    pub node: NodeName,
    /// The node that the reporting node cannot reach over this link.
    pub peer: NodeName,
    /// The index of the link among the cluster's network links, starting at 0.
    pub link: usize,
}

impl NodeView {
    /// Consumes the view and returns only its list of cluster members.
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
