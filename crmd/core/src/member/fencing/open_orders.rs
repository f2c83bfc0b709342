//! The fencing orders that this node has given without a committed intent, and that may still take effect (safety.md, 23).
//!
//! They are kept in an attribute of its status. So they are journalled, and every coordinator can keep their targets from being
//! admitted, as it does for the intents in the log.

use crate::{attributes::OPEN_ORDERS, ids::NodeName, member::Facts};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The target of each order by its intent, and until when it may take effect, by the monotonic clock of the node that gave it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct OpenOrders(BTreeMap<String, (NodeName, u64)>);

impl OpenOrders {
    /// Reads those that a member has told of.
    pub(crate) fn of(facts: &Facts, node: &NodeName) -> Self {
        let text = facts
            .status_of(node)
            .and_then(|status| status.attributes.get(OPEN_ORDERS));
        text.and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }

    pub(crate) fn open(&mut self, intent: &str, target: &NodeName, until_ms: u64) {
        self.0.insert(intent.to_owned(), (target.clone(), until_ms));
    }

    /// Changes until when an order may take effect, if it is one of these.
    pub(crate) fn set_end(&mut self, intent: &str, until_ms: u64) {
        if let Some((_, end_ms)) = self.0.get_mut(intent) {
            *end_ms = until_ms;
        }
    }

    pub(crate) fn targets(&self) -> impl Iterator<Item = &NodeName> {
        self.0.values().map(|(target, _)| target)
    }

    /// The value of the attribute, without the orders that are over.
    pub(crate) fn into_attribute(mut self, now_ms: u64) -> Option<String> {
        self.0.retain(|_, (_, until_ms)| now_ms < *until_ms);
        serde_json::to_string(&self)
            .ok()
            .filter(|_| !self.0.is_empty())
    }
}

impl Facts {
    /// The targets of the open orders of this node and of those that it hears.
    pub(crate) fn under_order(&self) -> BTreeSet<NodeName> {
        let members = self
            .state
            .members
            .keys()
            .filter(|node| self.may_return(node));
        let orders = Vec::from_iter(members.map(|node| OpenOrders::of(self, node)));
        orders
            .iter()
            .flat_map(OpenOrders::targets)
            .cloned()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_is_told_until_it_can_no_longer_take_effect() {
        let mut orders = OpenOrders::default();
        orders.open("one", &"a".into(), 100);
        orders.set_end("another", 500);
        assert_eq!(orders.clone().into_attribute(100), None);
        orders.set_end("one", 200);
        let told: OpenOrders = serde_json::from_str(&orders.into_attribute(100).unwrap()).unwrap();
        assert_eq!(Vec::from_iter(told.targets()), [&NodeName::from("a")]);
    }
}
