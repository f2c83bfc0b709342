//! Finds the replicas of a primary among its connections, and judges whether their links work.

use super::Hints;
use crate::{
    redis::info::{Info, Link},
    replicated,
};
use protocol::copies::{Report, State};
use replication::{Nodes, asynchronous};
use std::collections::BTreeMap;

/// A replica that lacks writes and has confirmed nothing for longer than this does not follow. A shorter time would let a brief fault of
/// the network cost the service its spare.
pub(crate) const SILENT_S: u64 = 5;

/// What the primary knows of another node's copy.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replica {
    /// The name of its node, which it announces, and the addresses of that node.
    pub(crate) addresses: Vec<String>,
    /// It is absent if the replica must not be taken at its word.
    pub(crate) report: Option<Report>,
}

/// The copies that run on other nodes.
pub(crate) type Replicas = BTreeMap<String, Replica>;

impl Replica {
    /// Its connections to the primary. One that comes through a tunnel or another network is taken at its word, for any unknown address.
    fn links<'i>(&self, primary: &'i Info, all: &Replicas) -> Vec<&'i Link> {
        let is_of = |link: &Link, replica: &Self| replica.addresses.contains(&link.address);
        let own = Vec::from_iter(primary.links.iter().filter(|link| is_of(link, self)));
        let says_so = self
            .report
            .as_ref()
            .is_some_and(|it| it.state == State::Asynchronous || Hints::of(it).is_linked);
        if !own.is_empty() || !says_so {
            return own;
        }
        let strangers = primary.links.iter();
        strangers
            .filter(|link| !all.values().any(|it| is_of(link, it)))
            .collect()
    }

    /// The offset that it has confirmed.
    pub(crate) fn confirmed(&self, primary: &Info, all: &Replicas) -> Option<u64> {
        self.links(primary, all).iter().map(|it| it.confirmed).max()
    }
}

/// The replicas whose links work.
pub(crate) fn heard(primary: &Info, replicas: &Replicas) -> Nodes {
    let works =
        |link: &&Link| link.silent_s <= SILENT_S || link.confirmed >= primary.position.offset;
    let heard = replicas
        .iter()
        .filter(|(_, it)| it.links(primary, replicas).iter().any(works));
    heard.map(|(node, _)| node.clone()).collect()
}

/// The replicas that are current. One that is not `recorded` yet must have reached the `barrier`, an offset of a moment ago.
pub(crate) fn current(
    primary: &Info,
    replicas: &Replicas,
    recorded: &Nodes,
    barrier: u64,
) -> Nodes {
    let confirmed = heard(primary, replicas).into_iter().filter_map(|node| {
        let offset = replicas.get(&node)?.confirmed(primary, replicas)?;
        Some((node, offset))
    });
    asynchronous::standbys(recorded, &confirmed.collect(), &barrier)
}

/// Returns in what two copies differ, if they are at the same offset and have other numbers of keys.
pub(crate) fn miscount(one: &Info, other: &Info) -> Option<String> {
    let is_settled = |it: &Info| !it.is_loading && (it.is_primary || it.is_linked);
    let [own, others] = [one, other].map(|it| (&it.position.history, it.position.offset));
    let mut databases = one.keys.keys().chain(other.keys.keys());
    let database = databases.find(|it| one.keys.get(it) != other.keys.get(it))?;
    (own == others && is_settled(one) && is_settled(other))
        .then(|| format!("the number of keys in database {database}"))
}

/// How far the replicas are behind, as far as that is worth telling.
pub(crate) fn lags(primary: &Info, replicas: &Replicas) -> BTreeMap<String, u64> {
    let lags = replicas.iter().filter_map(|(node, replica)| {
        let bytes = primary
            .position
            .offset
            .saturating_sub(replica.confirmed(primary, replicas)?);
        Some((node.clone(), replicated::told_lag(bytes)?))
    });
    lags.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated::tests::nodes;

    /// Whether a primary at the offset 100 counts the replica that has the address `b`, and says this of itself.
    fn is_current(links: &[(&str, u64, u64)], state: State, recorded: &str) -> bool {
        let links = links.iter().map(|&(address, confirmed, silent_s)| Link {
            address: address.to_owned(),
            confirmed,
            silent_s,
        });
        let mut primary = Info {
            links: links.collect(),
            ..Info::default()
        };
        primary.position.offset = 100;
        let replica = |address: &str| Replica {
            addresses: vec![address.to_owned()],
            report: Some(Report::of(state)),
        };
        let replicas = ["b", "c"].map(|node| (node.to_owned(), replica(node)));
        current(&primary, &replicas.into(), &nodes(recorded), 95).contains("b")
    }

    #[test]
    fn a_replica_that_the_primary_does_not_hear_is_behind_whatever_it_believes() {
        let of = |links: &[_]| is_current(links, State::Asynchronous, "b");
        assert!(of(&[("b", 90, 1)]));
        assert!(of(&[("b", 100, 50)]), "it lacks nothing");
        assert!(!of(&[("c", 100, 0)]));
        assert!(!of(&[("b", 90, SILENT_S + 1), ("backup", 100, 0)]));
    }

    #[test]
    fn numbers_of_keys_are_compared_only_at_the_same_offset() {
        let info = |role: &str, offset: u64, keys: u64| {
            let text = format!(
                "role:{role}\nmaster_link_status:up\nmaster_repl_offset:{offset}\ndb0:keys=1\ndb3:keys={keys},expires=0"
            );
            Info::read(&text).unwrap()
        };
        let of = |offset, keys| miscount(&info("master", 9, 5), &info("slave", offset, keys));
        assert_eq!([of(9, 5), of(8, 4)], [None, None]);
        assert_eq!(of(9, 4).unwrap(), "the number of keys in database 3");
    }

    #[test]
    fn a_newcomer_must_have_caught_up() {
        let of = |confirmed| is_current(&[("b", confirmed, 0)], State::CatchingUp, "c");
        assert!(of(95) && !of(94));
    }

    #[test]
    fn a_replica_behind_a_tunnel_is_taken_at_its_word() {
        let of = |state| is_current(&[("127.0.0.1", 100, 0)], state, "b");
        assert!(of(State::Asynchronous) && !of(State::Disconnected));
    }
}
