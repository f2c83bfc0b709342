//! The processes that a failed or interrupted operation has left behind, and that may still change its resource (safety.md, 38).

use crate::threads;
use process::{Group, remains::Process};
use protocol::action::AgentAction;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, time::Duration};

/// The longest wait for a search of all processes, which any process that hangs can hold up.
const SEARCH_LIMIT: Duration = Duration::from_secs(5);

/// What one operation has left behind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Remains {
    pub(crate) resource: String,
    pub(crate) operation: String,
    /// Identifies the operation's processes by their mark.
    group: Group,
    /// The processes that have outlived SIGKILL. Their mark may no longer be readable.
    survivors: Vec<Process>,
}

impl Remains {
    pub(crate) fn new(resource: &str, operation: &str, group: Group, survivors: &[i32]) -> Self {
        let survivors = survivors.iter().copied().filter_map(Process::with_id);
        Self {
            resource: resource.to_owned(),
            operation: operation.to_owned(),
            group,
            survivors: survivors.collect(),
        }
    }

    /// Returns the living processes that have outlived SIGKILL.
    pub(crate) fn survivors(&self) -> BTreeSet<Process> {
        let all = self.survivors.iter().copied();
        all.filter(|process| process.is_alive()).collect()
    }

    /// Returns all living processes of the operation. The service itself may be among them.
    pub(crate) async fn processes(&self) -> BTreeSet<Process> {
        let group = self.group.clone();
        let search = threads::PROCESSES.run(move || process::remains::marked(&group));
        let mut found = self.survivors();
        match tokio::time::timeout(SEARCH_LIMIT, search).await {
            Ok(Ok(marked)) => found.extend(marked),
            _ => tracing::warn!(
                "{}: the search for processes of the failed {} hangs; only those in its process group are known",
                self.resource,
                self.operation
            ),
        }
        found
    }
}

/// Returns whether the processes of an action may change its resource. An ordinary monitor only reads, but a deeper one may write.
pub(crate) fn may_write(action: &AgentAction) -> bool {
    let level = action.parameters.get("OCF_CHECK_LEVEL");
    action.operation != "monitor" || level.is_some_and(|level| level != "0")
}
