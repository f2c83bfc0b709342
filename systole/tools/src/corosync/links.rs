//! `corosync-cfgtool -s`, `-sb` and `-n`: which node each link reaches.

use super::{Cluster, Links};
use client::daemon::Daemon;
use protocol::{
    ids::NodeName,
    view::{MemberView, NodeView},
};
use rustix::net::sockopt;
use std::net::{IpAddr, UdpSocket};

/// A member, as this node sees it.
struct Peer<'v> {
    id: &'v str,
    member: &'v MemberView,
    is_own: bool,
    is_reachable: bool,
    /// The links that do not reach it, although another one does.
    down: Vec<usize>,
}

impl Peer<'_> {
    fn is_connected(&self, link: usize) -> bool {
        self.is_reachable && !self.down.contains(&link)
    }
}

pub(super) fn show(cluster: &Cluster, wanted: &Links) -> String {
    let down = down_links(&cluster.view).unwrap_or_default();
    let peers = peers(&cluster.view, &down, |name| cluster.id(name));
    text(peers, wanted, mtu)
}

/// Asks crmd which network links from this node are down. Returns the peer's name and the link number for each such link, or `None` if crmd
/// cannot be asked.
fn down_links(view: &NodeView) -> Option<Vec<(NodeName, usize)>> {
    let all = Daemon::connect().ok()?.reports(None).ok()?.links_down;
    let own = all.into_iter().filter(|down| *down.node == *view.node);
    Some(own.map(|down| (down.peer, down.link)).collect())
}

fn peers<'v>(
    view: &'v NodeView,
    down: &[(NodeName, usize)],
    id: impl Fn(&str) -> &'v str,
) -> Vec<Peer<'v>> {
    let own = view.members.iter().find(|m| *m.node == *view.node);
    let unheard = own.map_or(&[][..], |m| &m.unheard);
    let peer = |member: &'v MemberView| {
        let down = down.iter().filter(|(peer, _)| *peer == member.node);
        Peer {
            id: id(&member.node),
            member,
            is_own: *member.node == *view.node,
            is_reachable: member.is_here() && !unheard.contains(&member.node.to_string()),
            down: down.map(|(_, link)| *link).collect(),
        }
    };
    view.members.iter().map(peer).collect()
}

fn text(
    mut peers: Vec<Peer<'_>>,
    wanted: &Links,
    mtu: impl Fn(&str, &str) -> Option<u32>,
) -> String {
    let own = peers.iter().find(|peer| peer.is_own);
    let (id, addresses) = own.map_or(("0", &[][..]), |it| (it.id, &it.member.addresses));
    let mut text = format!("Local node ID {id}, transport knet\n");
    if wanted.brief || wanted.nodes {
        // A witness has no id, and Corosync lists no quorum device either.
        peers.retain(|peer| peer.is_own || !peer.member.witness);
        peers.sort_by_key(|peer| peer.id.parse::<u64>().ok());
    }
    if wanted.nodes {
        for peer in peers.iter().filter(|it| it.is_reachable && !it.is_own) {
            text.push_str(&format!("nodeid: {} reachable\n", peer.id));
            for (link, (from, to)) in addresses.iter().zip(&peer.member.addresses).enumerate() {
                let state = if peer.is_connected(link) {
                    " connected"
                } else {
                    ""
                };
                let mtu = mtu(from, to).unwrap_or(0);
                text.push_str(&format!(
                    "   LINK: {link} udp ({from}->{to}) enabled{state} mtu: {mtu}\n"
                ));
            }
            text.push('\n');
        }
        return text;
    }
    for (link, address) in addresses.iter().enumerate() {
        let state = |peer: &Peer<'_>| match (peer.is_own, peer.is_connected(link)) {
            (true, _) => ('n', "localhost"),
            (_, true) => ('3', "connected"),
            (_, false) => ('1', "disconnected"),
        };
        let line = |peer: &Peer<'_>| format!("\t\tnodeid: {:>10}:\t{}\n", peer.id, state(peer).1);
        let status = match wanted.brief {
            true => format!(
                "\t= {}\n",
                String::from_iter(peers.iter().map(|it| state(it).0))
            ),
            false => format!(":\n{}", String::from_iter(peers.iter().map(line))),
        };
        text.push_str(&format!(
            "LINK ID {link} udp\n\taddr\t= {address}\n\tstatus{status}"
        ));
    }
    text
}

/// Asks the kernel for the largest packet on a route. Nothing is sent.
fn mtu(from: &str, to: &str) -> Option<u32> {
    let (from, to): (IpAddr, IpAddr) = (from.parse().ok()?, to.parse().ok()?);
    let socket = UdpSocket::bind((from, 0)).ok()?;
    socket.connect((to, 1)).ok()?;
    match to {
        IpAddr::V4(_) => sockopt::ip_mtu(&socket).ok(),
        IpAddr::V6(_) => sockopt::ipv6_mtu(&socket).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    /// This node is b. It has lost its second link to c, and all links to a. w is a witness.
    fn shown(option: &str) -> String {
        let member = |(name, number, state): (&str, u8, &str)| MemberView {
            node: name.into(),
            state: state.to_owned(),
            witness: name == "w",
            addresses: vec![format!("192.0.2.{number}"), format!("198.51.100.{number}")],
            ..MemberView::default()
        };
        let view = NodeView {
            node: "b".into(),
            members: [
                ("a", 10, "lost"),
                ("b", 1, "online"),
                ("c", 2, "online"),
                ("w", 3, "online"),
            ]
            .map(member)
            .into(),
            ..NodeView::default()
        };
        let id = |name: &str| match name {
            "a" => "10",
            "b" => "1",
            _ => "2",
        };
        let wanted = Links::parse_from(["corosync-cfgtool", option]);
        text(peers(&view, &[("c".into(), 1)], id), &wanted, |_, _| {
            Some(1500)
        })
    }

    #[test]
    fn every_form_shows_a_lost_node_and_a_lost_link() {
        assert_eq!(
            shown("-sb"),
            "Local node ID 1, transport knet\nLINK ID 0 udp\n\taddr\t= 192.0.2.1\n\tstatus\t= n31\n\
             LINK ID 1 udp\n\taddr\t= 198.51.100.1\n\tstatus\t= n11\n"
        );
        assert_eq!(
            shown("-n"),
            "Local node ID 1, transport knet\nnodeid: 2 reachable\n   \
             LINK: 0 udp (192.0.2.1->192.0.2.2) enabled connected mtu: 1500\n   \
             LINK: 1 udp (198.51.100.1->198.51.100.2) enabled mtu: 1500\n\n"
        );
        let long = shown("-s");
        assert!(
            long.contains("\tstatus:\n\t\tnodeid:         10:\tdisconnected\n"),
            "{long}"
        );
        assert_eq!(long.matches("disconnected").count(), 3);
    }
}
