//! Decides whether a machine that knows the key gets a join token (safety.md, 42). A removed node still knows it.

use super::NodeList;
use crate::members::List;
use std::net::IpAddr;

/// A machine that asks.
#[derive(Clone, Copy)]
pub(super) struct Asker<'a> {
    pub(super) node: &'a str,
    pub(super) from: IpAddr,
}

/// `confirmed` is the number of removals when the node list was last confirmed. The error says why not.
pub(super) fn judge(
    Asker { node, from }: Asker<'_>,
    list: &NodeList,
    members: &List,
    confirmed: u64,
) -> Result<(), String> {
    let listed = list.nodes.iter().find(|listed| listed.has(from));
    let is_listed = listed.is_some_and(|it| it.name.as_ref().is_none_or(|name| name == node));
    if !is_listed {
        return Err(format!("its corosync.conf has no node '{node}' at {from}"));
    }
    match members.members.get(node) {
        Some(member) if member.witness => Err(format!(
            "'{node}' is a witness, which joins only with `systole cluster join --witness`"
        )),
        Some(member) if !member.addresses.contains(&from) => Err(format!(
            "the member '{node}' has other addresses than {from}"
        )),
        // It was reinstalled. The coordinator lets it in once its earlier life has ended.
        Some(_) => Ok(()),
        None if members.removals() == confirmed => Ok(()),
        None => Err(format!(
            "a node has been removed or replaced since corosync.conf was reloaded there; if '{node}' belongs in the cluster, run \
             `corosync-cfgtool -R` on a member"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        corosync::list::tests::{ip, listing},
        members::Member,
    };

    fn judged(node: &str, from: &str, last_raft_id: u64, confirmed: u64) -> Result<(), String> {
        let nodes = [
            "name: alpha;ring0_addr: 192.0.2.1",
            "name: beta;ring0_addr: 192.0.2.2",
            "ring0_addr: 192.0.2.3",
        ];
        let alpha = Member {
            raft_id: 1,
            addresses: vec![ip("192.0.2.1")],
            ..Member::default()
        };
        let members = List {
            members: [("alpha".to_owned(), alpha)].into(),
            last_raft_id,
            ..List::default()
        };
        let from = ip(from);
        judge(
            Asker { node, from },
            &listing(&nodes).unwrap(),
            &members,
            confirmed,
        )
    }

    #[test]
    fn a_node_gets_in_only_from_its_listed_address() {
        assert_eq!(judged("beta", "192.0.2.2", 1, 0), Ok(()));
        assert_eq!(judged("anything", "192.0.2.3", 1, 0), Ok(()));
        assert!(judged("beta", "192.0.2.9", 1, 0).is_err());
        assert!(judged("delta", "192.0.2.2", 1, 0).is_err());
        assert!(judged("alpha", "192.0.2.3", 1, 0).is_err());
    }

    #[test]
    fn after_a_removal_only_a_reload_lets_a_new_node_in() {
        let refusal = judged("beta", "192.0.2.2", 2, 0).unwrap_err();
        assert!(refusal.contains("corosync-cfgtool -R"), "{refusal}");
        assert_eq!(judged("beta", "192.0.2.2", 2, 1), Ok(()));
        assert!(judged("beta", "192.0.2.2", 3, 1).is_err());
        assert_eq!(judged("alpha", "192.0.2.1", 3, 0), Ok(()), "reinstalled");
    }
}
