//! Finds the host and the port at which the copy on another node is reached. That is an entrance of the tunnel wherever there is one.
//!
//! The node's name comes first, because it may stand for a network of its own. Without a name service, the cluster's addresses do.

use super::{info::Info, instance::Instance};
use crate::{
    replicated::{Shell as _, ways},
    scratch::now_ms,
};
use std::{
    net::{IpAddr, TcpStream, ToSocketAddrs as _},
    sync::mpsc,
    thread,
    time::Duration,
};

/// How long a name service or another node may take, while a failover may be waiting.
const PATIENCE: Duration = Duration::from_millis(200);
/// How long the addresses of a name are taken to stay the same.
const FRESH_MS: u64 = 30_000;

pub(super) type Way = (String, u16);

impl Instance {
    /// The way to a node's copy. It stays the same during an operation.
    pub(super) fn way_to(&mut self, node: &str) -> Way {
        if let Some(known) = self.ways.get(node) {
            return known.clone();
        }
        let way = self.entrance(node).unwrap_or_else(|| self.plain_way(node));
        self.ways.insert(node.to_owned(), way.clone());
        way
    }

    /// The same for a replica, which keeps any plain way to that node that works.
    pub(super) fn way_for_replica(&mut self, node: &str, info: &Info) -> Way {
        let named = self.settings.way_to(node);
        if !info.is_linked && !info.is_syncing || self.entrance(node).is_some() {
            return self.way_to(node);
        }
        if info.aims_at(&named) {
            return named;
        }
        let mut others = self.ways_by_address(node).into_iter();
        let present = others.find(|it| named.0 == node && info.aims_at(it));
        present.unwrap_or_else(|| self.way_to(node))
    }

    /// Where the tunnel finds a node. There is nothing to find if the parameters name a tunnel of the owner's.
    pub(super) fn hosts_of(&mut self, node: &str) -> Option<ways::Way> {
        let (name, port) = self.settings.way_to(node);
        if !self.has_relay || name != node {
            return None;
        }
        if !self.state.hosts.contains_key(node) {
            self.survey_addresses();
        }
        let known = self.state.hosts.get(node).into_iter().flatten();
        let mut hosts = Vec::from_iter(known.map(ToString::to_string));
        hosts.extend(hosts.is_empty().then_some(name));
        Some(ways::Way { hosts, port })
    }

    /// Notes the addresses of the nodes and of the service, so that no failover has to look for them.
    pub(super) fn survey_addresses(&mut self) {
        let Ok(cluster) = self.cluster() else {
            return;
        };
        let (mut members, served) = (cluster.all_addresses(), cluster.writers_addresses());
        let nodes = cluster.nodes().into_iter().chain(cluster.remotes());
        let state = &mut *self.state;
        let is_stale = now_ms() >= state.named_ms + FRESH_MS;
        for node in nodes {
            if is_stale || !state.named.contains_key(&node) {
                let found = resolve(&node);
                let named = state.named.entry(node.clone()).or_default();
                // A name service that fails takes no address away.
                found.into_iter().for_each(|all| *named = all);
                state.named_ms = now_ms();
            }
            let mut all = state.named.get(&node).cloned().unwrap_or_default();
            let links = members.remove(&node).unwrap_or_default();
            let links = Vec::from_iter(links.iter().filter_map(|it| it.parse().ok()));
            if links.is_empty() && state.hosts.contains_key(&node) && all.is_empty() {
                continue;
            }
            all.extend(Vec::from_iter(
                links.into_iter().filter(|it| !all.contains(it)),
            ));
            state.hosts.insert(node, all);
        }
        served.into_iter().for_each(|all| state.served_at = all);
    }

    fn entrance(&mut self, node: &str) -> Option<Way> {
        let direct = self.hosts_of(node)?;
        let way = Some(ways::to(self, node, &direct)).filter(|it| *it != direct)?;
        Some((way.hosts.first()?.clone(), way.port))
    }

    fn plain_way(&mut self, node: &str) -> Way {
        let named = self.settings.way_to(node);
        if named.0 != node || resolve(node).is_some() {
            return named;
        }
        let all = self.ways_by_address(node);
        let working = all.iter().find(|it| all.len() > 1 && connects(it));
        working.or(all.first()).cloned().unwrap_or(named)
    }

    fn ways_by_address(&mut self, node: &str) -> Vec<Way> {
        let (_, port) = self.settings.way_to(node);
        let addresses = self.cluster().map(|it| it.addresses(node));
        let addresses = addresses.unwrap_or_default().into_iter();
        addresses.map(|it| (it, port)).collect()
    }
}

/// A thread asks, because the library has no time limit.
fn resolve(name: &str) -> Option<Vec<IpAddr>> {
    let ((sender, receiver), way) = (mpsc::channel(), (name.to_owned(), 0));
    let ask = move || sender.send(way.to_socket_addrs().ok()).is_ok();
    thread::Builder::new().spawn(ask).ok()?;
    let found = receiver.recv_timeout(PATIENCE).ok()??;
    Some(found.map(|it| it.ip()).collect())
}

fn connects(way: &Way) -> bool {
    let mut places = way.to_socket_addrs().into_iter().flatten();
    places.any(|it| TcpStream::connect_timeout(&it, PATIENCE).is_ok())
}
