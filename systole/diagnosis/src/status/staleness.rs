//! Says when the configuration that a node shows may not be the cluster's.
//!
//! A node stores a change before it is acknowledged, but notes only later that it was. After a power cut, it learns that again from a
//! coordinator. It may also have missed changes that the others have made without it.

use super::{Problem, problem};
use protocol::view::NodeView;

/// The warning that this node's answers may lack an acknowledged change. Read the view before the document.
pub fn may_lack_changes(live: &NodeView) -> Option<Problem> {
    (!live.quorate || live.coordinator.is_none()).then(|| {
        problem(
            format!(
                "Until {} has a quorum and a coordinator, its queries and backups may lack the last acknowledged change, as after a power cut.",
                live.node
            ),
            "repeat them then, before you rely on them",
        )
    })
}
