//! Reports the stops and demotions of clone instances that this node has carried out by itself while it had no quorum (safety.md, 8).
//!
//! Such a node cannot notify the other instances. So it lists the operations in its status, and the coordinator sends the notifications
//! once the quorum is back.

use crate::attributes::{Attribute, Published, Unannounced};
use protocol::action::AgentAction;

/// Keeps the list in the node's status until a coordinator has had time to read it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Untold {
    /// Since when this node has had a lease without a break.
    assured_since_ms: Option<u64>,
}

impl Untold {
    /// Returns the list with one more operation, or `None` if the resource wants no notifications.
    pub(crate) fn with(own: Published<'_>, me: &str, action: &AgentAction) -> Option<Attribute> {
        if action.parameters.get("CRM_meta_notify")? != "true" {
            return None;
        }
        let mut all = own.untold();
        all.retain(|it| (&it.resource, &it.operation) != (&action.resource, &action.operation));
        all.push(Unannounced {
            resource: action.resource.clone(),
            node: me.to_owned(),
            operation: action.operation.clone(),
            is_unwarned: false,
        });
        Some(Attribute::Untold(all))
    }

    /// Returns whether the list may be emptied. A coordinator that gives this node a lease also gets its status, so `patience_ms` under a
    /// lease is enough.
    pub(crate) fn is_read(&mut self, ms: u64, has_lease: bool, patience_ms: u64) -> bool {
        self.assured_since_ms = has_lease.then(|| self.assured_since_ms.unwrap_or(ms));
        self.assured_since_ms
            .is_some_and(|since_ms| since_ms + patience_ms <= ms)
    }
}
