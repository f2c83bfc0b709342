//! Decides when the kernels' lock managers talk through WireGuard, and when a node must stay out because it cannot (safety.md, 57).
//!
//! Each `dlm_controld` publishes its [`End`] in its report. The coordinator commits the switch, and each daemon's view has the [`Tunnels`].

use crate::{
    ids::NodeName,
    lockspaces::{KERNEL_PORT, PLOCK_PORT},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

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
    /// The nodes to which it has made a connection through the tunnel, with the key that each had.
    pub reached: BTreeMap<NodeName, String>,
    /// Its kernel sends through the tunnel or not at all.
    pub is_used: bool,
}

/// The tunnels of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tunnels {
    /// The ends of the nodes that run the lock manager.
    pub ends: BTreeMap<NodeName, End>,
    /// The nodes that are in a lockspace.
    pub members: BTreeSet<NodeName>,
    /// The log has the switch.
    pub are_required: bool,
}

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
    /// It may, but trials are open that could let it begin with the tunnel.
    Soon,
    /// It must not, because its kernel would be cut off, or would send what the others encrypt.
    Barred(Gap),
}

impl Tunnels {
    fn gap_between(&self, from: &NodeName, to: &NodeName) -> Option<Gap> {
        let end = |node: &NodeName| {
            let end = self.ends.get(node).ok_or_else(|| silent(node))?;
            let key = end.key.as_ref().map_err(|why| Gap {
                what: format!("{node} cannot use WireGuard ({why})"),
                next: format!("{node} needs the packages wireguard-tools and iproute2, and a kernel with the module wireguard"),
            })?;
            Ok((key, &end.reached))
        };
        match (end(from), end(to)) {
            (Err(gap), _) | (_, Err(gap)) => Some(gap),
            (Ok((_, reached)), Ok((key, _))) => (from != to && reached.get(to) != Some(key)).then(|| Gap {
                what: format!("{from} does not reach {to} through WireGuard"),
                next: format!(
                    "allow UDP port {PORT} between the nodes, and TCP ports {KERNEL_PORT} and {PLOCK_PORT} on the interface {INTERFACE}"
                ),
            }),
        }
    }

    fn gap_around<'n>(
        &self,
        node: &'n NodeName,
        others: impl Iterator<Item = &'n NodeName>,
    ) -> Option<Gap> {
        let both_ways = |it| {
            self.gap_between(node, it)
                .or_else(|| self.gap_between(it, node))
        };
        others.chain([node]).find_map(both_ways)
    }

    /// Returns the first gap between any two ends.
    #[must_use]
    pub fn gap(&self) -> Option<Gap> {
        let nodes = || self.ends.keys();
        nodes().find_map(|node| self.gap_around(node, nodes()))
    }

    /// Returns whether the nodes can switch. A node that is alone has proven nothing.
    #[must_use]
    pub fn work_everywhere(&self) -> bool {
        let have_ends = self.members.iter().all(|it| self.ends.contains_key(it));
        self.ends.len() > 1 && have_ends && self.gap().is_none()
    }

    /// Returns why a node may join no lockspace. Only the members count, so a node whose tunnel is broken keeps no other one out. A member
    /// without an end is lost, and the node waits for its fencing like the others.
    #[must_use]
    pub fn bar(&self, node: &NodeName) -> Option<Gap> {
        if !self.are_required || self.members.contains(node) {
            return None;
        }
        let members = self.members.iter().filter(|it| self.ends.contains_key(*it));
        let is_used = self.ends.get(node).is_some_and(|it| it.is_used);
        self.gap_around(node, members)
            .or_else(|| (!is_used).then(|| silent(node)))
    }

    /// Says whether a node's lock manager has started. The coordinator can count a node in only once it has an end.
    #[must_use]
    pub fn readiness(&self, node: &NodeName) -> Readiness {
        let Some(own) = self.ends.get(node) else {
            return Readiness::Barred(silent(node));
        };
        let is_settled = own.is_used && self.gap_around(node, self.ends.keys()).is_none();
        match self.bar(node) {
            Some(gap) => Readiness::Barred(gap),
            None if is_settled || self.ends.len() == 1 => Readiness::Ready,
            None => Readiness::Soon,
        }
    }
}

fn silent(node: &NodeName) -> Gap {
    Gap {
        what: format!("dlm_controld on {node} has not prepared WireGuard"),
        next: format!("see the log of dlm_controld on {node}"),
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the lock manager needs its tunnel, but {}: {}",
            self.what, self.next
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(letters: &str) -> impl Iterator<Item = String> {
        letters.chars().map(String::from)
    }

    /// Each node has its name as its key, and comes with the nodes that it reaches.
    fn tunnels(nodes: &[(&str, &str)], members: &str, are_required: bool) -> Tunnels {
        let end = |(node, reached): &(&str, &str)| {
            let end = End {
                address: String::new(),
                key: Ok((*node).to_owned()),
                reached: names(reached).map(|it| (it.as_str().into(), it)).collect(),
                is_used: are_required,
            };
            (NodeName::from(*node), end)
        };
        Tunnels {
            ends: nodes.iter().map(end).collect(),
            members: names(members).map(|it| it.as_str().into()).collect(),
            are_required,
        }
    }

    fn barred_because(tunnels: &Tunnels, node: &str) -> String {
        tunnels
            .bar(&node.into())
            .map(|it| it.what)
            .unwrap_or_default()
    }

    const PAIR: [(&str, &str); 2] = [("a", "b"), ("b", "a")];

    #[test]
    fn the_nodes_switch_only_when_each_reaches_every_other() {
        let switch =
            |nodes: &[(&str, &str)], members| tunnels(nodes, members, false).work_everywhere();
        assert!(switch(&PAIR, "ab"));
        assert!(!switch(&[("a", "")], "a"));
        assert!(!switch(&[("a", "b"), ("b", "")], "ab"));
        assert!(!switch(&[("a", "bc"), ("b", "a"), ("c", "ab")], "ab"));
        // The third member runs a daemon that knows no tunnel.
        assert!(!switch(&PAIR, "abc"));
    }

    #[test]
    fn a_broken_tunnel_bars_no_node_of_a_cluster_that_has_never_switched() {
        let tunnels = tunnels(&[("a", ""), ("b", "")], "a", false);
        assert_eq!(tunnels.readiness(&"b".into()), Readiness::Soon);
    }

    #[test]
    fn after_the_switch_a_node_needs_a_tunnel_to_every_member_that_is_not_lost() {
        let tunnels = tunnels(&[("a", "b"), ("b", "a"), ("c", "")], "ad", true);
        assert_eq!(
            barred_because(&tunnels, "c"),
            "c does not reach a through WireGuard"
        );
        assert_eq!(barred_because(&tunnels, "b"), "");
    }

    #[test]
    fn a_node_with_a_new_key_waits_until_the_members_have_reached_it() {
        let mut tunnels = tunnels(&PAIR, "a", true);
        assert_eq!(tunnels.readiness(&"b".into()), Readiness::Ready);
        tunnels.ends.get_mut("b").unwrap().key = Ok("new".to_owned());
        assert_eq!(
            barred_because(&tunnels, "b"),
            "a does not reach b through WireGuard"
        );
    }

    #[test]
    fn a_node_without_wireguard_stays_out_even_if_it_comes_first() {
        let mut tunnels = tunnels(&[("c", "")], "", true);
        tunnels.ends.get_mut("c").unwrap().key = Err("no wg".to_owned());
        assert_eq!(
            barred_because(&tunnels, "c"),
            "c cannot use WireGuard (no wg)"
        );
    }
}
