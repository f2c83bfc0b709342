//! Decides when the kernels' lock managers talk through WireGuard, and when a node must stay out because it cannot (safety.md, 57).
//!
//! Each `dlm_controld` publishes its [`End`] in its report, and gets those of all nodes in its view.

use crate::{
    ids::NodeName,
    lockspaces::{KERNEL_PORT, PLOCK_PORT, View},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// WireGuard's UDP port on every node.
pub const PORT: u16 = 5565;
/// The name of the network interface.
pub const INTERFACE: &str = "systole0";

/// One node's end of the tunnels.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// The IP address on which its kernel listens.
    pub address: String,
    /// Its public key, or why it has none.
    pub key: Result<String, String>,
    /// The keys of the nodes to which it has made a connection through the tunnel.
    pub reached: BTreeSet<String>,
    /// Its kernel sends through the tunnel or not at all. That lasts beyond a boot.
    pub is_used: bool,
}

/// The ends of the nodes that are present and run the lock manager.
pub type Ends = BTreeMap<NodeName, End>;

/// Why the tunnel is not known to work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The cause.
    pub what: String,
    /// What a person can do.
    pub next: String,
}

/// Whether a node's resource `controld` may count as started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// It may.
    Ready,
    /// It may, but after a short wait its traffic could be encrypted from the beginning.
    Unencrypted,
    /// It must not, because its kernel would be cut off, or would send what the others encrypt.
    Barred(Gap),
}

fn gap_between(ends: &Ends, from: &NodeName, to: &NodeName) -> Option<Gap> {
    let end = |node: &NodeName| {
        let end = ends.get(node).ok_or_else(|| Gap {
            what: format!("dlm_controld on {node} has not reported its key for WireGuard"),
            next: format!("see the log of dlm_controld on {node}"),
        })?;
        let key = end.key.as_ref().map_err(|why| Gap {
            what: format!("{node} cannot use WireGuard ({why})"),
            next: format!(
                "{node} needs the package wireguard-tools, and a kernel with the module wireguard"
            ),
        })?;
        Ok((key, &end.reached))
    };
    match (end(from), end(to)) {
        (Err(gap), _) | (_, Err(gap)) => Some(gap),
        (Ok((_, reached)), Ok((key, _))) => (from != to && !reached.contains(key)).then(|| Gap {
            what: format!("{from} does not reach {to} through WireGuard"),
            next: format!(
                "allow UDP port {PORT} between the nodes, and TCP ports {KERNEL_PORT} and {PLOCK_PORT} on the interface {INTERFACE}"
            ),
        }),
    }
}

fn members(view: &View) -> impl Iterator<Item = &NodeName> {
    view.spaces.values().flat_map(|it| it.members.keys())
}

/// Returns the first gap between any two nodes that run the lock manager or may hold locks.
#[must_use]
pub fn gap(view: &View) -> Option<Gap> {
    let ends = view.ends.as_ref()?;
    let nodes = BTreeSet::from_iter(ends.keys().chain(members(view)));
    let from = |from: &&NodeName| nodes.iter().find_map(|to| gap_between(ends, from, to));
    nodes.iter().find_map(from)
}

/// Returns whether the nodes are to switch. A node that is alone has proven nothing.
#[must_use]
pub fn works_everywhere(view: &View) -> bool {
    view.ends.as_ref().is_some_and(|it| it.len() > 1) && gap(view).is_none()
}

/// Only the members of a lockspace can bar a node, so a node whose tunnel is broken keeps no other from starting.
#[must_use]
pub fn readiness(view: &View, me: &NodeName) -> Readiness {
    let Some(ends) = &view.ends else {
        return Readiness::Ready;
    };
    if members(view).any(|it| it == me) {
        return Readiness::Ready;
    }
    let own = ends.get(me);
    if own.is_some() && ends.values().all(|it| !it.is_used) {
        return match ends.len() {
            1 => Readiness::Ready,
            _ => Readiness::Unencrypted,
        };
    }
    let both_ways = |other| gap_between(ends, me, other).or_else(|| gap_between(ends, other, me));
    let late = || {
        gap(view).unwrap_or_else(|| Gap {
            what: format!("{me} has not switched to WireGuard"),
            next: format!("see the log of dlm_controld on {me}"),
        })
    };
    let found = members(view).chain([me]).find_map(both_ways);
    let found = found.or_else(|| own.is_some_and(|it| !it.is_used).then(late));
    found.map_or(Readiness::Ready, Readiness::Barred)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lockspaces::Member;

    /// Each node has its name as its key, and comes with the nodes that it reaches. The nodes in `used` have switched.
    fn view(nodes: &[(&str, &str)], used: &str, members: &str) -> View {
        let end = |(node, reached): &(&str, &str)| {
            let end = End {
                address: String::new(),
                key: Ok((*node).to_owned()),
                reached: reached.chars().map(String::from).collect(),
                is_used: used.contains(node),
            };
            (NodeName::from(*node), end)
        };
        let mut view = View {
            ends: Some(nodes.iter().map(end).collect()),
            ..View::default()
        };
        let member = |node: char| (NodeName::from(&*node.to_string()), Member::default());
        let space = view.spaces.entry("fs".to_owned()).or_default();
        space.members = members.chars().map(member).collect();
        view
    }

    fn barred_because(view: &View, node: &str) -> Option<String> {
        match readiness(view, &node.into()) {
            Readiness::Barred(gap) => Some(gap.what),
            _ => None,
        }
    }

    #[test]
    fn the_nodes_switch_only_when_each_reaches_every_other() {
        let pair = [("a", "b"), ("b", "a")];
        assert!(works_everywhere(&view(&pair, "", "ab")));
        assert!(!works_everywhere(&view(&[("a", "")], "", "a")));
        assert!(!works_everywhere(&view(&[("a", "b"), ("b", "")], "", "ab")));
        let three = [("a", "bc"), ("b", "a"), ("c", "ab")];
        assert!(!works_everywhere(&view(&three, "", "ab")));
        // The third member is lost, or runs a daemon that knows no tunnel.
        assert!(!works_everywhere(&view(&pair, "", "abc")));
        let below_the_level = View::default();
        assert!(!works_everywhere(&below_the_level));
        assert_eq!(readiness(&below_the_level, &"a".into()), Readiness::Ready);
    }

    #[test]
    fn a_broken_tunnel_bars_no_node_of_a_cluster_that_has_never_switched() {
        let view = view(&[("a", ""), ("b", "")], "", "a");
        assert_eq!(readiness(&view, &"b".into()), Readiness::Unencrypted);
    }

    #[test]
    fn after_the_switch_a_node_starts_only_with_a_tunnel_to_every_member() {
        let nodes = [("a", "b"), ("b", "a"), ("c", "")];
        for used in ["ab", "abc"] {
            let view = view(&nodes, used, "a");
            let why = "c does not reach a through WireGuard";
            assert_eq!(barred_because(&view, "c").as_deref(), Some(why));
            assert_eq!(readiness(&view, &"b".into()), Readiness::Ready);
        }
    }

    #[test]
    fn a_node_with_a_new_key_waits_until_the_members_have_reached_it() {
        let mut view = view(&[("a", "b"), ("b", "a")], "ab", "a");
        let ends = view.ends.as_mut().unwrap();
        ends.get_mut("b").unwrap().key = Ok("new".to_owned());
        let why = "a does not reach b through WireGuard";
        assert_eq!(barred_because(&view, "b").as_deref(), Some(why));
    }

    #[test]
    fn a_new_node_switches_before_it_starts() {
        let view = view(&[("a", "b"), ("b", "a")], "a", "a");
        assert!(works_everywhere(&view));
        assert!(barred_because(&view, "b").is_some());
    }
}
