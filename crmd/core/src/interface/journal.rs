//! The journal: what a daemon must know again after `kill -9`. It is kept in the run directory, which a reboot empties.

use crate::{command::ExecId, message::NodeStatus};
use protocol::{
    action::AgentAction,
    ids::{Life, NodeName, Term},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One record of the journal. A restarted daemon passes all of them to [`crate::Node::recover`], in order, after its
/// shell has waited for or killed every execution that had not finished.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum JournalRecord {
    /// First record of a journal; a journal from another life is ignored.
    Life(Life),
    /// An execution is about to start.
    Began {
        /// The execution.
        exec: ExecId,
        /// The action.
        action: AgentAction,
        /// The coordinator's transition key (`action:transition:target-rc:uuid`).
        transition_key: String,
        /// The expected exit code.
        target_rc: i32,
        /// Attributes for the history entry that only the coordinator knows.
        record: BTreeMap<String, String>,
    },
    /// An execution ended, and its effects on the node's status are recorded.
    Ended {
        /// The execution.
        exec: ExecId,
    },
    /// The parameters a resource was started with; nothing once it is stopped (safety.md, 13a).
    Started {
        /// Resource (instance) name.
        resource: String,
        /// Agent and parameters.
        with: Option<AgentAction>,
    },
    /// This node's history of a resource changed.
    Resource {
        /// Resource (instance) name.
        resource: String,
        /// The complete `<lrm_resource>` in XML; `None`: the history was erased.
        xml: Option<String>,
    },
    /// A transient attribute changed.
    Attribute {
        /// Its name.
        name: String,
        /// New value; `None`: deleted.
        value: Option<String>,
    },
    /// A live migration away from this node, with the parameters it uses: the configuration may change before the
    /// resource arrives.
    Moves {
        /// Resource (instance) name.
        resource: String,
        /// The `migrate_to` action, which names the target; its time-out is that of a stop there. `None` once the
        /// resource is stopped here.
        with: Option<AgentAction>,
    },
    /// Another node has started to migrate a resource here. It may be running here before any history says so.
    Arrives {
        /// Resource (instance) name.
        resource: String,
        /// The action that settles whether it runs here: its stop, or a probe once the source node has ended. `None`
        /// once the history covers it, or it can no longer arrive.
        settled_by: Option<AgentAction>,
        /// The time-out of the migration; 0 once it is over, and in journals of older versions.
        #[serde(default)]
        limit_ms: u64,
    },
    /// The last known status of a lost member, which a restarted daemon could not get from anywhere else.
    StatusOf {
        /// The member.
        node: NodeName,
        /// Its status.
        status: NodeStatus,
    },
    /// Highest coordinator term obeyed.
    Term(Term),
}
