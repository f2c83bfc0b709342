//! The notifications that have been delivered before an operation which has not been carried out yet.
//!
//! News about a clone aborts its plan, also between a notification and its operation. If the next transition notified again, news that comes
//! more often than a notification takes would put off a promotion for ever. So the same notification is not repeated while every
//! decision plans it anew, and nothing else has happened to its resource.

use protocol::action::without_instance;
use scheduler::graph::{Action, ActionKind, Graph};
use std::collections::BTreeMap;

/// A resource without its instance number, a node, and the key of a notification.
type Recipient = (String, String, String);

/// What each recipient has been told.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct Notified(BTreeMap<Recipient, BTreeMap<String, String>>);

impl Notified {
    /// Whether an action is a notification that has been delivered with the same words.
    pub(super) fn has(&self, action: &Action) -> bool {
        recipient(action).is_some_and(|it| self.0.get(&it) == Some(&action.attributes))
    }

    /// Takes note of an action that has ended.
    pub(super) fn note_end(&mut self, action: &Action, is_done: bool) {
        match (recipient(action), resource_of(action)) {
            (Some(recipient), _) if is_done => {
                self.0.insert(recipient, action.attributes.clone());
            }
            (None, Some(resource)) if action.operation != "monitor" => {
                self.0.retain(|(other, ..), _| other != resource);
            }
            _ => {}
        }
    }

    /// Forgets what a new decision does not plan.
    pub(super) fn keep_planned(&mut self, graph: &Graph) {
        let actions = graph.synapses.iter().flat_map(|s| &s.actions);
        let planned = actions.filter(|action| self.has(action));
        let planned = planned.filter_map(|it| Some((recipient(it)?, it.attributes.clone())));
        self.0 = planned.collect();
    }

    /// Forgets what a node has been told, because its daemon may have lost what the agent has noted then.
    pub(super) fn forget(&mut self, node: &str) {
        self.0.retain(|(_, other, _), _| other != node);
    }
}

fn resource_of(action: &Action) -> Option<&str> {
    let resource = action.resource.as_ref()?;
    (action.kind == ActionKind::Resource).then(|| without_instance(&resource.id))
}

/// Returns `None` unless the action is a notification before an operation.
fn recipient(action: &Action) -> Option<Recipient> {
    if action.operation != "notify" || action.attributes.get("CRM_meta_notify_type")? != "pre" {
        return None;
    }
    let resource = resource_of(action)?.to_owned();
    Some((resource, action.node.clone()?, action.key.clone()))
}
