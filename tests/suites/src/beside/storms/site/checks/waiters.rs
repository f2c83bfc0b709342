//! No connection is left without data and without an error.
//!
//! The manual names two exceptions, both for a machine that has gone down with the address: the connection was too young to be listed, or
//! the next node has not got the list or has lost it.

use crate::beside::storms::{
    cluster::time_of_day,
    measure::Change,
    plan::Node,
    site::record::{Record, Silence, Target},
};

/// A connection is listed on the other nodes at this age.
const LISTED_MS: u64 = 5_000;
/// The time in which a machine that has booted starts its daemon, and gets the lists.
const JOIN_MS: u64 = 10_000;

pub(super) fn left_waiting(record: &Record) -> Vec<String> {
    let unexcused = record.silences.iter().filter(|it| !is_excused(it, record));
    let said = unexcused.map(|it| {
        let (role, service, since) = (it.role, it.service, time_of_day(it.during_ms.start));
        format!("the {role} of {service} has got neither data nor an error since {since}")
    });
    said.collect()
}

fn is_excused(silence: &Silence, record: &Record) -> bool {
    let Silence {
        opened_ms,
        during_ms,
        ..
    } = silence;
    let holder = |at_ms| {
        let mut earlier = record.looks.iter().rev().filter(|it| it.at_ms <= at_ms);
        earlier.find_map(|look| {
            let mut own = look.of(silence.service);
            Some(own.find(|it| it.resource.ends_with("-address"))?.node)
        })
    };
    let Some((old, next)) = holder(during_ms.start).zip(holder(during_ms.end)) else {
        return false;
    };
    let has = |node: Node, since_ms: u64, is_it: fn(Change) -> bool| {
        let mut own = record.events.iter().filter(|it| it.node == node);
        own.any(|it| (since_ms..during_ms.end).contains(&it.at_ms) && is_it(it.change))
    };
    let goes_down = |it| matches!(it, Change::Crashed | Change::Off { .. });
    // From the moment at which it was due until the loss, a fault of either machine may have held the list up.
    let is_held_up = record.disturbances.iter().any(|it| {
        matches!(&it.target, Target::Machines(nodes) if nodes.contains(&old) || nodes.contains(&next))
            && it.during_ms.start < opened_ms + LISTED_MS
            && during_ms.start < it.during_ms.end + LISTED_MS
    });
    let has_booted = has(next, during_ms.start.saturating_sub(JOIN_MS), |it| {
        it == Change::Booted
    });
    has(old, during_ms.start, goes_down)
        && (during_ms.start < opened_ms + LISTED_MS || is_held_up || has_booted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::beside::storms::{
        measure::Event,
        site::{record::examples::look, service::CACHE},
    };

    /// What is found if the address moves from alpha to beta, and a connection that was opened at this time hears nothing from 100 s on.
    fn found(opened_s: u64, events: &[(u64, Node, Change)]) -> Vec<String> {
        let event = |&(at_s, node, change): &(u64, Node, Change)| Event {
            at_ms: at_s * 1_000,
            node,
            change,
        };
        let looks = [(99, "alpha"), (120, "beta")];
        left_waiting(&Record {
            looks: Vec::from(looks.map(|(at_s, node)| look(at_s, &[("cache-address", node, 1)]))),
            events: events.iter().map(event).collect(),
            silences: vec![Silence {
                service: CACHE,
                role: "subscriber",
                opened_ms: opened_s * 1_000,
                during_ms: 100_000..130_000,
            }],
            ..Record::default()
        })
    }

    #[test]
    fn only_a_lost_node_excuses_a_connection_and_only_if_the_next_cannot_know_it() {
        let crash = (101, "alpha", Change::Crashed);
        let expected =
            ["the subscriber of cache has got neither data nor an error since 00:01:40.000"];
        assert_eq!(found(50, &[crash]), expected);
        assert_eq!(
            found(98, &[]),
            expected,
            "a node that runs knows every connection"
        );
        assert_eq!(found(50, &[crash, (60, "beta", Change::Booted)]), expected);
        assert!(found(98, &[crash]).is_empty());
        assert!(found(50, &[crash, (110, "beta", Change::Booted)]).is_empty());
    }
}
