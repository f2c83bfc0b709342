//! The fencing orders that this node has given without a committed intent, and that may still take effect (safety.md, 23).
//!
//! They are kept in an attribute of its status. So they are journalled, and every coordinator can keep their targets from being
//! admitted, as it does for the intents in the log.

use crate::{
    attributes::{Attribute, OrdersByIntent, Published},
    member::peers::roster::Roster,
    status::Statuses,
};
use protocol::ids::NodeName;
use std::collections::BTreeSet;

/// The open orders of one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct OpenOrders(OrdersByIntent);

impl OpenOrders {
    /// Reads those that a member has told of.
    pub(crate) fn of(published: Published<'_>) -> Self {
        Self(published.open_orders())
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

    /// The attribute, without the orders that are over.
    pub(crate) fn into_attribute(mut self, now_ms: u64) -> Attribute {
        self.0.retain(|_, (_, until_ms)| now_ms < *until_ms);
        Attribute::OpenOrders(self.0)
    }
}

/// The targets of the open orders of this node and of those that it hears.
pub(crate) fn under_order(roster: &Roster<'_>, statuses: Statuses<'_>) -> BTreeSet<NodeName> {
    let heard = roster.members.keys().filter(|node| roster.may_return(node));
    let orders = heard.flat_map(|node| statuses.published(node).open_orders().into_values());
    orders.map(|(target, _)| target).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_is_told_until_it_can_no_longer_take_effect() {
        let mut orders = OpenOrders::default();
        orders.open("one", &"a".into(), 100);
        orders.set_end("another", 500);
        assert_eq!(orders.clone().into_attribute(100).encode().1, None);
        orders.set_end("one", 200);
        let told = orders.into_attribute(100).encode().1;
        assert_eq!(told.as_deref(), Some(r#"{"one":["a",200]}"#));
    }
}
