//! Joins the outages of all resources into the interruptions that clients see. A database and its address are down together, which is one
//! interruption.

use dashboard::model::{Cost, Service};
use std::{cmp::Reverse, collections::BTreeMap, ops::Range};

/// A time in which something was down without a break, for one kind of cause.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Interruption {
    pub(super) reason: String,
    /// In milliseconds since the epoch.
    time: Range<i64>,
}

impl Interruption {
    pub(super) fn length_ms(&self) -> i64 {
        self.time.end - self.time.start
    }
}

pub(super) fn of(services: &[Service], period: &Range<i64>) -> Vec<Interruption> {
    // The outages of a group include those of its members.
    let outages = services
        .iter()
        .filter(|it| !it.is_member)
        .flat_map(|service| &service.outages);
    let mut all = Vec::from_iter(outages.map(|outage| {
        let start = outage.last_good_ms.max(period.start);
        Interruption {
            reason: outage.reason.clone(),
            time: start..start + outage.at_most_ms,
        }
    }));
    all.sort_by(|a, b| (&a.reason, a.time.start).cmp(&(&b.reason, b.time.start)));
    all.dedup_by(|next, last| {
        let overlaps = next.reason == last.reason && next.time.start <= last.time.end;
        if overlaps {
            last.time.end = last.time.end.max(next.time.end);
        }
        overlaps
    });
    all
}

/// Returns the sums by kind of cause, the largest first.
pub(super) fn costs(interruptions: &[Interruption]) -> Vec<Cost> {
    let mut sums = BTreeMap::<&str, (usize, i64)>::new();
    for interruption in interruptions {
        let sum = sums.entry(&interruption.reason).or_default();
        *sum = (sum.0 + 1, sum.1 + interruption.length_ms());
    }
    let mut costs = Vec::from_iter(sums.into_iter().map(|(reason, (outages, down_ms))| Cost {
        reason: reason.to_owned(),
        outages,
        down_ms,
    }));
    costs.sort_by_key(|cost| Reverse(cost.down_ms));
    costs
}

#[cfg(test)]
mod tests {
    use super::*;
    use dashboard::model::Outage;

    #[test]
    fn a_service_and_its_address_are_interrupted_once() {
        let service = |outages: &[(i64, i64)]| Service {
            outages: Vec::from_iter(outages.iter().map(|(last_good_ms, at_most_ms)| Outage {
                last_good_ms: *last_good_ms,
                at_most_ms: *at_most_ms,
                reason: "lost node".to_owned(),
                ..Outage::default()
            })),
            ..Service::default()
        };
        let services = [
            service(&[(100, 10), (500, 20)]),
            service(&[(101, 12), (500, 19)]),
        ];
        let costs = costs(&of(&services, &(0..1_000)));
        assert_eq!(
            Vec::from_iter(costs.iter().map(|it| (it.outages, it.down_ms))),
            [(2, 33)]
        );
    }
}
