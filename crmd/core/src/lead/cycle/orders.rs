//! The orders that the coordinator has given and that have not ended, and when each is sent again.

use crate::{
    executor::ends_by_message,
    invariant::{Checked, ensure},
    member::Facts,
    message::{Order, OrderKind},
    transition::brings_up,
};
use protocol::{
    action::AgentAction,
    ids::{NodeName, Stamp},
};
use std::collections::{BTreeMap, BTreeSet};

/// The orders of one term, by number.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct Orders {
    last_number: u64,
    orders: BTreeMap<u64, Sent>,
}

/// An order in progress.
#[derive(Clone, Debug)]
pub(in crate::lead) struct Sent {
    pub(in crate::lead) node: NodeName,
    pub(in crate::lead) order: Order,
    /// The action it belongs to: transition and action id.
    pub(in crate::lead) step: Option<(u64, u32)>,
    /// The client request it belongs to.
    pub(in crate::lead) work: Option<u64>,
    /// The node has acknowledged it.
    taken: bool,
    /// When it was created.
    since_ms: u64,
    next_ms: u64,
    /// Set when the order was executed; it counts as done once the coordinator holds this status.
    done: Option<Stamp>,
}

impl Sent {
    /// Whether it is sent again. If only a message reports its end, that goes on until the message arrives, because it may be lost.
    fn is_repeated(&self) -> bool {
        let needs_message = match &self.order.kind {
            OrderKind::Run { action, .. } => ends_by_message(action),
            OrderKind::Leave => false,
            _ => true,
        };
        !self.taken || needs_message && self.done.is_none()
    }

    /// The resource that this order may have started or promoted.
    pub(in crate::lead) fn brings_up(&self) -> Option<&str> {
        match &self.order.kind {
            OrderKind::Run { action, .. } if brings_up(&action.operation) => Some(&action.resource),
            _ => None,
        }
    }
}

impl Orders {
    /// What always holds.
    pub(crate) fn check(&self, is_settled: bool) -> Checked {
        let steps: Vec<_> = self.orders.values().filter_map(|s| s.step).collect();
        let holds = BTreeSet::from_iter(&steps).len() == steps.len();
        ensure(holds, "an action has one order at most")?;
        let holds = is_settled || self.orders.values().all(|s| s.brings_up().is_none());
        ensure(holds, "nothing is started before the members have answered")
    }

    pub(in crate::lead) fn next_number(&self) -> u64 {
        self.last_number + 1
    }

    /// Notes an order that is about to be sent. Returns its number.
    pub(in crate::lead) fn add(
        &mut self,
        facts: &Facts,
        node: &NodeName,
        kind: OrderKind,
        transition_key: String,
        step: Option<(u64, u32)>,
        work: Option<u64>,
    ) -> u64 {
        self.last_number += 1;
        let number = self.last_number;
        let order = Order {
            number,
            transition_key,
            kind,
        };
        let sent = Sent {
            node: node.clone(),
            order,
            step,
            work,
            taken: false,
            since_ms: facts.ms(),
            next_ms: facts.ms() + facts.settings.order_resend_ms,
            done: None,
        };
        self.orders.insert(number, sent);
        number
    }

    pub(in crate::lead) fn get(&self, number: u64) -> Option<&Sent> {
        self.orders.get(&number)
    }

    pub(in crate::lead) fn remove(&mut self, number: u64) -> Option<Sent> {
        self.orders.remove(&number)
    }

    /// The numbers of the orders that match, oldest first.
    pub(in crate::lead) fn numbers(&self, matches: impl Fn(&Sent) -> bool) -> Vec<u64> {
        let orders = self.orders.iter().filter(|(_, sent)| matches(sent));
        orders.map(|(number, _)| *number).collect()
    }

    /// The operations that their nodes have not acknowledged.
    pub(in crate::lead) fn unacknowledged(&self) -> impl Iterator<Item = &AgentAction> {
        let sent = self.orders.values().filter(|sent| !sent.taken);
        sent.filter_map(|sent| match &sent.order.kind {
            OrderKind::Run { action, .. } => Some(action),
            _ => None,
        })
    }

    /// The orders to a node whose effects are in its status with this stamp.
    pub(in crate::lead) fn done_by(&self, node: &NodeName, held: &Stamp) -> Vec<u64> {
        self.numbers(|s| s.node == *node && s.done.as_ref().is_some_and(|stamp| stamp <= held))
    }

    /// The order to a node that has this transition key.
    pub(in crate::lead) fn with_key(&self, node: &NodeName, key: &str) -> Option<&Sent> {
        let mut orders = self.orders.values();
        orders.find(|s| s.node == *node && s.order.transition_key == key)
    }

    /// Notes that a node has accepted an order, or has executed it with the status `done`.
    pub(in crate::lead) fn acknowledge(&mut self, number: u64, done: Option<Stamp>) {
        if let Some(sent) = self.orders.get_mut(&number) {
            sent.taken = true;
            sent.done = done.or(sent.done.take());
        }
    }

    /// When the next order is sent again.
    pub(in crate::lead) fn deadline(&self) -> Option<u64> {
        let open = self.orders.values().filter(|sent| sent.is_repeated());
        open.map(|sent| sent.next_ms).min()
    }

    /// Returns the orders to send again, and the nodes that have left one unacknowledged for too long.
    pub(in crate::lead) fn take_due(&mut self, facts: &Facts) -> (Vec<u64>, BTreeSet<NodeName>) {
        let ms = facts.ms();
        let again_ms = ms + facts.settings.order_resend_ms;
        let timeout_ms = facts.settings.failure_timeout_ms;
        let mut due = Vec::new();
        let mut deaf = BTreeSet::new();
        for (number, sent) in self
            .orders
            .iter_mut()
            .filter(|(_, s)| s.is_repeated() && s.next_ms <= ms)
        {
            sent.next_ms = again_ms;
            due.push(*number);
            let is_running = sent.taken && matches!(sent.order.kind, OrderKind::Run { .. });
            if !is_running && sent.since_ms + timeout_ms <= ms {
                deaf.insert(sent.node.clone());
            }
        }
        (due, deaf)
    }

    pub(in crate::lead) fn is_ordered(
        &self,
        node: &NodeName,
        kind: impl Fn(&OrderKind) -> bool,
    ) -> bool {
        let orders = self.orders.values();
        let mut mine = orders.filter(|s| s.node == *node && s.work.is_none());
        mine.any(|s| kind(&s.order.kind))
    }
}
