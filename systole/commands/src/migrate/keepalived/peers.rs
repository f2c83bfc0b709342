//! Finds the nodes' own addresses, the links that the cluster needs, and whether the file of a node is missing.

use super::router::Router;
use crate::migrate::{found::Machine, report::Report};
use std::{collections::BTreeSet, net::IpAddr};

pub(super) fn machines(routers: &[Router], report: &mut Report) -> Vec<Machine> {
    if let [only] = routers {
        report.wrong(format!(
            "only the file of {0} was read, and priorities differ by node: copy /etc/keepalived of every node, and run \
             'systole migrate --keepalived {0}=DIR --keepalived NODE=DIR'",
            only.node
        ));
    }
    let instances = routers.iter().flat_map(|router| &router.instances);
    for instance in instances.filter(|_| routers.len() > 1) {
        let named = BTreeSet::from_iter(instance.peers.iter().chain(&instance.source));
        if named.len() > routers.len() {
            let list = Vec::from_iter(named.iter().map(ToString::to_string)).join(", ");
            report.wrong(format!(
                "{} runs on {list}, which are more nodes than were given: add --keepalived for each",
                instance.name
            ));
        }
    }
    routers
        .iter()
        .take(1)
        .for_each(|it| ask_for_links(it, report));
    let machine = |router: &Router| {
        let address = own_address(router, routers).map(|ip| ip.to_string());
        Machine {
            addresses: vec![address.unwrap_or_else(|| router.node.clone())],
            ..Machine::named(&router.node)
        }
    };
    routers.iter().map(machine).collect()
}

/// Each instance has heard its peers on its own interface. The instances of a sync group fail together, so one link does for them.
fn ask_for_links(router: &Router, report: &mut Report) {
    let instances = || router.instances.iter();
    let interfaces = BTreeSet::from_iter(instances().filter_map(|it| it.interface.as_deref()));
    let units = BTreeSet::from_iter(instances().map(|it| it.group.as_ref().unwrap_or(&it.name)));
    if interfaces.len() > 1 && units.len() > 1 {
        report.open(format!(
            "the instances advertise on {}, so give the cluster a link on each: add every node's address there to the steps below. \
             Otherwise, a broken link puts the addresses of the other interfaces on two nodes",
            Vec::from_iter(interfaces).join(" and ")
        ));
    }
}

/// The address that a node sends from, or else the only one that the others send to and it does not.
fn own_address(router: &Router, all: &[Router]) -> Option<IpAddr> {
    let is_usable = |ip: &IpAddr| !matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
    let mut sources = router.instances.iter().filter_map(|it| it.source);
    sources.find(is_usable).or_else(|| {
        let own = router.instances.iter().find(|it| !it.peers.is_empty())?;
        let instances = all.iter().flat_map(|other| &other.instances);
        let same = instances.filter(|it| it.router_id == own.router_id);
        let peers = same.flat_map(|it| it.peers.iter().copied());
        let mut left = BTreeSet::from_iter(peers.filter(|ip| !own.peers.contains(ip)));
        left.pop_first()
            .filter(|ip| left.is_empty() && is_usable(ip))
    })
}
