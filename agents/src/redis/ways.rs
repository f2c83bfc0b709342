//! Finds the host and the port at which the copy on another node is reached.
//!
//! The node's name comes first, because it may stand for a network of its own. Without a name service, the cluster's addresses do.

use super::{info::Info, instance::Instance};
use crate::replicated::Shell as _;
use std::{
    net::{TcpStream, ToSocketAddrs as _},
    sync::mpsc,
    thread,
    time::Duration,
};

/// How long a name service or another node may take, while a failover may be waiting.
const PATIENCE: Duration = Duration::from_millis(200);

pub(super) type Way = (String, u16);

impl Instance {
    /// The way to a node's copy. It stays the same during an operation.
    pub(super) fn way_to(&mut self, node: &str) -> Way {
        if let Some(known) = self.ways.get(node) {
            return known.clone();
        }
        let named = self.settings.way_to(node);
        let way = match named.0 != node || resolves(&named) {
            true => named,
            false => {
                let all = self.ways_by_address(node);
                let working = all.iter().find(|it| all.len() > 1 && connects(it));
                working.or(all.first()).cloned().unwrap_or(named)
            }
        };
        self.ways.insert(node.to_owned(), way.clone());
        way
    }

    /// The same for a replica, which keeps any way to that node that works.
    pub(super) fn way_for_replica(&mut self, node: &str, info: &Info) -> Way {
        let named = self.settings.way_to(node);
        if !info.is_linked && !info.is_syncing {
            return self.way_to(node);
        }
        if info.aims_at(&named) {
            return named;
        }
        let mut others = self.ways_by_address(node).into_iter();
        let present = others.find(|it| named.0 == node && info.aims_at(it));
        present.unwrap_or_else(|| self.way_to(node))
    }

    fn ways_by_address(&mut self, node: &str) -> Vec<Way> {
        let (_, port) = self.settings.way_to(node);
        let addresses = self.cluster().map(|it| it.addresses(node));
        let addresses = addresses.unwrap_or_default().into_iter();
        addresses.map(|it| (it, port)).collect()
    }
}

/// A thread asks, because the library has no time limit.
fn resolves(way: &Way) -> bool {
    let ((sender, receiver), way) = (mpsc::channel(), way.clone());
    let asking = thread::Builder::new().spawn(move || sender.send(way.to_socket_addrs().is_ok()));
    asking.is_ok() && receiver.recv_timeout(PATIENCE) == Ok(true)
}

fn connects(way: &Way) -> bool {
    let mut places = way.to_socket_addrs().into_iter().flatten();
    places.any(|it| TcpStream::connect_timeout(&it, PATIENCE).is_ok())
}
