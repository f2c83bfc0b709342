//! This node's share of Robot's limits for failover addresses: 50 orders and 100 queries an hour for a whole account.
//!
//! A fifth of each is left to people, and the nodes divide the rest. A quarter of a node's orders is kept for the loss of another
//! node. Resets have [their own limits](super::budget). Times are in milliseconds since the epoch, because they outlast a boot.

use cib::routes::{Purpose, Shortage};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

const HOUR_MS: u64 = 3_600_000;
/// What all nodes together may send in an hour.
const ORDERS: usize = 40;
const QUERIES: usize = 80;

/// The pauses after the orders for one address that have failed in a row.
const PAUSES_S: [u64; 6] = [2, 8, 20, 60, 120, 240];
/// So many orders in a row are sent promptly as long as any are left.
const PROMPT: usize = 3;

/// The requests of the last hour.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Share {
    orders: Vec<Order>,
    queries_ms: Vec<u64>,
    /// How many nodes use the account.
    #[serde(skip)]
    nodes: usize,
    #[serde(skip)]
    now_ms: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Order {
    at_ms: u64,
    address: IpAddr,
    is_for_failover: bool,
    /// The address has not moved since.
    is_fruitless: bool,
}

impl Share {
    /// Brings it up to date. A request is never younger than the present, whatever has happened to the clock.
    pub(super) fn at(&mut self, now_ms: u64, nodes: usize) -> &mut Self {
        (self.now_ms, self.nodes) = (now_ms, nodes.max(2));
        let counts = |at_ms: &mut u64| {
            *at_ms = now_ms.min(*at_ms);
            now_ms - *at_ms < HOUR_MS
        };
        self.orders.retain_mut(|order| counts(&mut order.at_ms));
        self.queries_ms.retain_mut(counts);
        self
    }

    /// How long an order for this address has to wait.
    pub(super) fn before_order_ms(&self, address: IpAddr, purpose: Purpose) -> u64 {
        let own = (ORDERS / self.nodes.max(2)).max(1);
        let most = match purpose {
            Purpose::Person => return 0,
            Purpose::Failover => own,
            _ => own - own / 4,
        };
        let (used, failed) = (self.orders.len(), self.fruitless(address, purpose));
        let mut due_ms = failed.last().map_or(0, |last| {
            last.at_ms + 1_000 * PAUSES_S[failed.len().min(PAUSES_S.len()) - 1]
        });
        if let Some(excess) = used.checked_sub(most) {
            due_ms = due_ms.max(self.orders[excess].at_ms + HOUR_MS);
        } else if let [first, .., last] = &self.orders[..]
            && failed.len() >= PROMPT
            && used >= most / 2
        {
            // What is left has to last until the first order no longer counts.
            let rest_ms = (first.at_ms + HOUR_MS).saturating_sub(last.at_ms);
            due_ms = due_ms.max(last.at_ms + rest_ms / (most - used + 1) as u64);
        }
        due_ms.saturating_sub(self.now_ms)
    }

    /// Whether an order for this address would repeat one that has failed.
    pub(super) fn would_repeat(&self, address: IpAddr, purpose: Purpose) -> bool {
        !self.fruitless(address, purpose).is_empty()
    }

    /// A failover does not pay for the failures of a planned move.
    fn fruitless(&self, address: IpAddr, purpose: Purpose) -> Vec<&Order> {
        let counts = |it: &&Order| it.is_for_failover || purpose != Purpose::Failover;
        let own = self.orders.iter().filter(|it| it.address == address);
        own.filter(|it| it.is_fruitless).filter(counts).collect()
    }

    pub(super) fn count_order(&mut self, address: IpAddr, purpose: Purpose) {
        self.orders.push(Order {
            at_ms: self.now_ms,
            address,
            is_for_failover: purpose == Purpose::Failover,
            is_fruitless: true,
        });
    }

    /// Takes back the last order for this address, which has not reached Robot.
    pub(super) fn refund_order(&mut self, address: IpAddr) {
        if let Some(at) = self.orders.iter().rposition(|it| it.address == address) {
            self.orders.remove(at);
        }
    }

    /// Notes that an address has moved, so that the next order for it needs no pause.
    pub(super) fn settle(&mut self, address: IpAddr) {
        let own = self.orders.iter_mut().filter(|it| it.address == address);
        own.for_each(|order| order.is_fruitless = false);
    }

    /// How long a query has to wait. The last quarter of the share is spread over the hour, so that a node never stops asking.
    pub(super) fn before_query_ms(&self, purpose: Purpose) -> u64 {
        let own = (QUERIES / self.nodes.max(2)).max(4);
        let at_once = match purpose {
            Purpose::Person => return 0,
            Purpose::Routine => own / 2,
            Purpose::Failover => own - own / 8,
            _ => own - own / 4,
        };
        let used = self.queries_ms.len();
        let last_ms = self.queries_ms.last().filter(|_| used >= at_once);
        let paced_ms = last_ms.map_or(0, |ms| ms + HOUR_MS / (own / 4) as u64);
        let excess = used.checked_sub(own);
        let freed_ms = excess.map_or(0, |at| self.queries_ms[at] + HOUR_MS);
        paced_ms.max(freed_ms).saturating_sub(self.now_ms)
    }

    pub(super) fn count_query(&mut self) {
        self.queries_ms.push(self.now_ms);
    }

    pub(super) fn refund_query(&mut self) {
        self.queries_ms.pop();
    }

    /// The pause between two queries that wait for something. It grows by a second with every query of the last hour.
    pub(super) fn between_queries_ms(&self) -> u64 {
        1_000 * self.queries_ms.len().max(1) as u64
    }

    /// What a planned move of this address would have to wait for, beyond the first short pauses.
    pub(super) fn shortage(&self, address: IpAddr) -> Option<Shortage> {
        let orders_ms = self.before_order_ms(address, Purpose::Change);
        let is_brief = self.fruitless(address, Purpose::Change).len() < PROMPT
            && orders_ms <= 1_000 * PAUSES_S[PROMPT - 1];
        let (is_of_orders, wait_ms) = match orders_ms > 0 && !is_brief {
            true => (true, orders_ms),
            false => (false, self.before_query_ms(Purpose::Change)),
        };
        let until_s = (self.now_ms + wait_ms).div_ceil(1_000);
        (wait_ms > 0).then(|| Shortage::new(is_of_orders, until_s.cast_signed()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(number: u8) -> IpAddr {
        [203, 0, 113, number].into()
    }

    /// The seconds at which a node sends orders that all fail, for three hours.
    fn failing(share: &mut Share, nodes: usize, addresses: u8, purpose: Purpose) -> Vec<u64> {
        let mut sent = Vec::new();
        for second in 0..3 * 3_600 {
            for address in (0..addresses).map(address) {
                if share
                    .at(second * 1_000, nodes)
                    .before_order_ms(address, purpose)
                    == 0
                {
                    share.count_order(address, purpose);
                    sent.push(second);
                }
            }
        }
        sent
    }

    fn most_in_an_hour(sent: &[u64]) -> usize {
        let from = |first: &u64| {
            sent.iter()
                .filter(|it| (*first..first + 3_600).contains(it))
                .count()
        };
        sent.iter().map(from).max().unwrap()
    }

    #[test]
    fn failing_orders_leave_ten_to_people_however_many_nodes_and_addresses_there_are() {
        for (nodes, addresses) in [(2, 1), (2, 9), (3, 2), (5, 30)] {
            let sent = failing(&mut Share::default(), nodes, addresses, Purpose::Failover);
            assert!(nodes * most_in_an_hour(&sent) <= 40, "{nodes} {addresses}");
        }
    }

    #[test]
    fn failing_orders_begin_promptly_and_never_cease() {
        let sent = failing(&mut Share::default(), 2, 1, Purpose::Change);
        assert_eq!(sent[..6], [0, 2, 10, 30, 90, 210]);
        assert!(sent.windows(2).all(|it| it[1] - it[0] < 1_200), "{sent:?}");
    }

    #[test]
    fn a_failover_and_a_person_get_through_after_planned_moves_have_used_their_part() {
        let mut share = Share::default();
        share.at(HOUR_MS, 2);
        (0..15).for_each(|_| share.count_order(address(7), Purpose::Change));
        let purposes = [Purpose::Change, Purpose::Failover, Purpose::Person];
        let waits_ms = purposes.map(|it| share.before_order_ms(address(7), it));
        assert_eq!(waits_ms, [HOUR_MS, 0, 0]);
        assert_eq!(share.shortage(address(8)), Some(Shortage::new(true, 7_200)));
        let after_a_step_back = share.at(0, 2).before_order_ms(address(7), Purpose::Change);
        assert_eq!(after_a_step_back, HOUR_MS);
    }

    #[test]
    fn queries_stay_within_the_share_and_never_cease() {
        let (mut share, mut sent) = (Share::default(), Vec::new());
        for second in 0..3 * 3_600 {
            if share.at(second * 1_000, 2).before_query_ms(Purpose::Change) == 0 {
                share.count_query();
                sent.push(second);
            }
        }
        assert!(most_in_an_hour(&sent) <= 40);
        let mut spent = Share::default();
        (0..30).for_each(|_| spent.at(0, 2).count_query());
        let waits_ms = [Purpose::Change, Purpose::Failover].map(|it| spent.before_query_ms(it));
        assert_eq!(waits_ms, [360_000, 0]);
        assert!(sent.windows(2).all(|it| it[1] - it[0] <= 360), "{sent:?}");
    }
}
