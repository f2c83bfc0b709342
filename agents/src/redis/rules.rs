//! Decides which copies of Redis may be promoted. Nothing here reads a file, a clock or a server.
//!
//! A replica cannot tell a dead primary from one that it does not reach. So the primary judges the replicas while it serves, and its
//! last verdict outlasts it. What it had no time to see, the replicas find by comparing their positions before a promotion.

use super::info::{Info, Link, Position};
use crmd_core::copies::{Report, State};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A replica that lacks writes and has confirmed nothing for longer than this does not follow.
const SILENT_S: u64 = 3;

/// What a barred replica tells the primary in its report while it believes that its link works.
pub(crate) const LINKED: &str = "linked";

/// Why a copy has the promotion score that forbids its promotion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Bar {
    /// The history of which it lacks writes.
    pub(crate) history: String,
    /// The promotion score that it had before.
    pub(crate) score: Option<String>,
    /// The remote nodes that may have served after it without any record of that.
    pub(crate) rivals: Vec<String>,
}

/// What the primary knows of another node's copy.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replica {
    pub(crate) addresses: Vec<String>,
    pub(crate) report: Option<Report>,
}

/// The primary's verdict on a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    Follows,
    Behind,
    /// A connection from an unknown address may be its own, and it has not said whether it has one.
    Unknown,
}

/// What a replica must have done to count as following.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Demand {
    /// It has confirmed all writes, or any a moment ago.
    KeepsUp,
    /// It has confirmed the writes up to this offset.
    Reaches(u64),
}

/// Judges each replica by the primary's connections. One that comes through a tunnel or another network is taken at its word.
pub(crate) fn standings(
    primary: &Info,
    replicas: &BTreeMap<String, Replica>,
    demand: Demand,
) -> BTreeMap<String, Standing> {
    let is_good = |link: &Link| match demand {
        Demand::KeepsUp => link.silent_s <= SILENT_S || link.confirmed >= primary.position.offset,
        Demand::Reaches(offset) => link.confirmed >= offset,
    };
    let is_of = |link: &Link, replica: &Replica| replica.addresses.contains(&link.address);
    let good = || primary.links.iter().filter(|link| is_good(link));
    let has_stranger = good().any(|link| !replicas.values().any(|it| is_of(link, it)));
    let standing = |replica: &Replica| match &replica.report {
        _ if good().any(|link| is_of(link, replica)) => Standing::Follows,
        _ if !has_stranger || primary.links.iter().any(|it| is_of(it, replica)) => Standing::Behind,
        Some(it) if it.state.is_current() || it.for_agents == LINKED => Standing::Follows,
        Some(it) if it.state != State::Waiting => Standing::Behind,
        _ => Standing::Unknown,
    };
    let all = replicas.iter();
    all.map(|(node, it)| (node.clone(), standing(it))).collect()
}

/// Whether the other copy has writes that continue this one's.
pub(crate) fn is_overtaken(own: &Position, other: &Position) -> bool {
    let is_related = other.history == own.history || other.parent.as_ref() == Some(&own.history);
    is_related && other.offset > own.offset
}

/// What a barred replica knows.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sight<'s> {
    /// It believes that it is connected to the primary. That lasts for a minute after packets have begun to be dropped.
    pub(crate) is_linked: bool,
    /// This operation has made that connection.
    pub(crate) has_connected: bool,
    pub(crate) history: &'s str,
    /// There is no primary, and the record names this copy: it was the last primary, or a person has chosen it.
    pub(crate) is_awaited: bool,
    /// The record is known to account for remote nodes.
    pub(crate) is_record_checked: bool,
}

impl Bar {
    /// Whether the replica may end its bar without the primary's verdict.
    pub(crate) fn is_over(&self, sight: Sight) -> bool {
        let has_caught_up =
            sight.is_linked && (sight.has_connected || sight.history != self.history);
        has_caught_up || sight.is_awaited && (self.rivals.is_empty() || sight.is_record_checked)
    }
}

#[cfg(test)]
mod tests {
    use super::{Standing::*, *};

    fn position(history: &str, parent: Option<&str>, offset: u64) -> Position {
        Position {
            history: history.to_owned(),
            parent: parent.map(str::to_owned),
            offset,
        }
    }

    /// The verdict of a primary at the offset 100 on a replica that has the address `b`, and says this of itself.
    fn verdict(links: &[(&str, u64, u64)], state: State, demand: Demand) -> Standing {
        let links = links.iter().map(|&(address, confirmed, silent_s)| Link {
            address: address.to_owned(),
            confirmed,
            silent_s,
        });
        let primary = Info {
            position: position("h", None, 100),
            links: links.collect(),
            ..Info::default()
        };
        let replica = |address: &str| Replica {
            addresses: vec![address.to_owned()],
            report: Some(Report::of(state)),
        };
        let replicas = ["b", "c"].map(|node| (node.to_owned(), replica(node)));
        standings(&primary, &replicas.into(), demand)["b"]
    }

    #[test]
    fn a_replica_that_the_primary_does_not_hear_is_behind_whatever_it_believes() {
        let of = |links: &[_]| verdict(links, State::Asynchronous, Demand::KeepsUp);
        assert_eq!(of(&[("b", 90, 1)]), Follows);
        assert_eq!(of(&[("b", 100, 50)]), Follows, "it lacks nothing");
        assert_eq!(of(&[("c", 100, 0)]), Behind);
        assert_eq!(of(&[("b", 90, SILENT_S + 1), ("backup", 100, 0)]), Behind);
    }

    #[test]
    fn before_a_demotion_a_replica_must_confirm_what_was_written() {
        let of = |offset| {
            verdict(
                &[("b", 90, 0)],
                State::Asynchronous,
                Demand::Reaches(offset),
            )
        };
        assert_eq!((of(90), of(91)), (Follows, Behind));
    }

    #[test]
    fn a_replica_behind_a_tunnel_is_taken_at_its_word() {
        let states = [State::Asynchronous, State::Disconnected, State::Waiting];
        let found = states.map(|state| verdict(&[("127.0.0.1", 100, 0)], state, Demand::KeepsUp));
        assert_eq!(found, [Follows, Behind, Unknown]);
    }

    #[test]
    fn only_more_of_the_same_writes_overtake_a_copy() {
        let by = |other| is_overtaken(&position("h", None, 50), &other);
        assert!(by(position("h", None, 51)) && by(position("next", Some("h"), 51)));
        assert!(!by(position("h", None, 50)) && !by(position("other", None, 900)));
    }

    #[test]
    fn an_old_link_does_not_end_a_bar() {
        let bar = Bar {
            history: "h".to_owned(),
            ..Bar::default()
        };
        let is_over = |is_linked, has_connected, history| {
            bar.is_over(Sight {
                is_linked,
                has_connected,
                history,
                ..Sight::default()
            })
        };
        assert!(is_over(true, true, "h") && is_over(true, false, "next"));
        assert!(!is_over(true, false, "h") && !is_over(false, true, "next"));
    }

    #[test]
    fn the_recorded_copy_counts_unless_a_remote_node_may_have_served_after_it() {
        let is_over = |rivals: &[&str], is_record_checked| {
            let bar = Bar {
                rivals: rivals.iter().map(ToString::to_string).collect(),
                ..Bar::default()
            };
            bar.is_over(Sight {
                is_awaited: true,
                is_record_checked,
                ..Sight::default()
            })
        };
        assert!(is_over(&[], false) && is_over(&["far"], true));
        assert!(!is_over(&["far"], false));
    }
}
