//! Checks whether the nodes that are assumed to fail leave a majority.

use super::{
    pair::Pair,
    votes::{Minority, Votes},
};
use crate::what_if::{Edit, status::NodeChange};
use cib::{Element, options::cluster};
use protocol::view::{Alone, NodeView};
use scheduler::view::View;

/// What happens to the quorum.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum QuorumEffect {
    /// The quorum is lost.
    Minority(Minority),
    /// The quorum is kept, but would be lost with any one of these nodes.
    Needs(Vec<String>),
}

/// Returns what the assumed changes do to the quorum. `None` if they affect no node, set the quorum themselves, or
/// there is no quorum now.
pub(crate) fn left(
    cib: &Element,
    votes: &Votes,
    edits: &[Edit],
    now_s: i64,
) -> Option<QuorumEffect> {
    let is_said = edits.iter().any(|edit| matches!(edit, Edit::Quorum(_)));
    if is_said
        || !edits.iter().any(Edit::is_of_a_node)
        || !View::of_status(cib, now_s).summary.quorate
    {
        return None;
    }
    let mut votes = votes.clone();
    // The votes once the failed nodes have been fenced.
    let mut then = votes.clone();
    for edit in edits {
        match edit {
            Edit::Node(NodeChange::Down, node) | Edit::Fenced(node) => {
                votes.leaves(node);
                then.leaves(node);
            }
            Edit::Node(NodeChange::Up, node) => {
                votes.returns(node);
                then.returns(node);
            }
            Edit::Node(NodeChange::Fail, node) => {
                votes.fails(node);
                then.leaves(node);
            }
            _ => {}
        }
    }
    let needs = then.needed();
    Some(
        votes
            .minority()
            .map_or(QuorumEffect::Needs(needs), QuorumEffect::Minority),
    )
}

impl QuorumEffect {
    pub(crate) fn line(&self) -> Option<String> {
        match self {
            Self::Minority(minority) => Some(minority.to_string()),
            Self::Needs(needed) if needed.is_empty() => None,
            Self::Needs(needed) => Some(format!(
                "In that state, losing {} would also lose quorum.",
                needed.join(" or ")
            )),
        }
    }

    /// Adds what follows from a lost quorum to the assumed changes.
    pub(crate) fn suppose(&self, edits: &mut Vec<Edit>) {
        let Self::Minority(minority) = self else {
            return;
        };
        edits.push(Edit::Quorum(false));
        if minority.is_half() {
            // This goes first, because it also decides what the lost node keeps.
            edits.insert(0, runs_on_alone());
        }
    }
}

/// Returns whether a node has lost the other one of two, or waits for it to speak again.
pub(crate) fn is_half(live: &NodeView) -> bool {
    matches!(live.alone, Some(Alone::FencesIn(_) | Alone::ForPerson))
        || Pair::of(live, None).is_some_and(Pair::waits_out_stall)
}

/// Returns the option that a running cluster acts by although the document does not set it.
pub(crate) fn acts_as_if(live: &NodeView) -> Option<Edit> {
    if is_half(live) {
        return Some(runs_on_alone());
    }
    let fencing_off =
        || Edit::Setting(cluster::FENCING_ENABLED.name.to_owned(), "false".to_owned());
    live.is_last.then(fencing_off)
}

/// Returns the policy of a node that has lost the other one of two (docs/safety.md, 20).
pub(crate) fn runs_on_alone() -> Edit {
    Edit::Setting(
        cluster::NO_QUORUM_POLICY.name.to_owned(),
        "freeze".to_owned(),
    )
}
