//! Dampened attributes (`attrd_updater --delay`): a change takes effect only once the value has been stable for a
//! while, so that a gateway that is briefly unreachable does not move resources.

use protocol::{ids::NodeName, request::Request};
use std::collections::BTreeMap;

/// The latest value of each waiting attribute, and when it takes effect.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dampened(BTreeMap<(NodeName, String), (Option<String>, u64)>);

impl Dampened {
    /// Discards a waiting value, because another one has been set without a delay.
    pub(crate) fn forget(&mut self, node: &NodeName, name: &str) {
        self.0.remove(&(node.clone(), name.to_owned()));
    }

    pub(crate) fn deadline(&self) -> Option<u64> {
        self.0.values().map(|(_, due_ms)| *due_ms).min()
    }

    /// The waiting values: node, name, value.
    pub(crate) fn waiting(&self) -> Vec<(NodeName, String, String)> {
        let set = self.0.iter().filter_map(|((node, name), (value, _))| {
            let value = value.clone()?;
            Some((node.clone(), name.clone(), value))
        });
        set.collect()
    }

    pub(crate) fn take_due(&mut self, now_ms: u64) -> Vec<Request> {
        let mut due = Vec::new();
        self.0.retain(|(node, name), (value, due_ms)| {
            let waits = *due_ms > now_ms;
            if !waits {
                due.push(Request::Attribute {
                    node: node.clone(),
                    name: name.clone(),
                    value: value.take(),
                });
            }
            waits
        });
        due
    }

    /// Stores a value that is to take effect at `due_ms`.
    pub(crate) fn dampen(
        &mut self,

        node: NodeName,
        name: String,
        value: Option<String>,
        due_ms: u64,
    ) {
        let waiting = self.0.entry((node, name)).or_default();
        // Agents repeat the same value: only a different one restarts the delay.
        if waiting.1 == 0 || waiting.0 != value {
            *waiting = (value, due_ms);
        }
    }
}
