//! Robot's failover addresses, which are also the cloud's floating ones. The routes are files that all nodes share, because each node runs the service for itself.

use super::api::Route;
use host::file::{Options, replace};
use serde::{Deserialize, Serialize};
use std::{
    fs, io,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    thread::sleep,
    time::{Duration, SystemTime},
};

/// How long a switch takes. Robot answers when it is done.
pub(super) const SWITCH: Duration = Duration::from_secs(20);
/// How long the cloud takes to assign an address.
pub(super) const ASSIGNMENT: Duration = Duration::from_secs(5);
/// Every address in this network is a failover address of the lab.
pub(super) const NETWORK: [u8; 3] = [203, 0, 113];

/// The last switch of an address.
#[derive(Serialize, Deserialize)]
struct Switch {
    from: String,
    to: String,
    ends: SystemTime,
}

/// The failover addresses of a lab.
pub(super) struct Failover<'a> {
    pub(super) dir: &'a Path,
    /// The main addresses of the servers. Every failover address begins at the first.
    pub(super) servers: Vec<String>,
    pub(super) takes: Duration,
}

impl Failover<'_> {
    /// Returns `None` if the address is no failover address.
    pub(super) fn route(&self, address: &str) -> Option<Route> {
        let parsed = address.parse::<Ipv4Addr>().ok();
        parsed.filter(|address| address.octets().starts_with(&NETWORK))?;
        let last = fs::read(self.file(address)).ok();
        let (active, is_locked) = match last.and_then(|l| serde_json::from_slice(&l).ok()) {
            Some(Switch { from, ends, .. }) if SystemTime::now() < ends => (from, true),
            Some(Switch { to, .. }) => (to, false),
            None => (self.servers.first().cloned().unwrap_or_default(), false),
        };
        Some(Route {
            servers: self.servers.clone(),
            active,
            is_locked,
        })
    }

    /// Sends an address to another server, and waits until it leads there.
    pub(super) fn switch(&self, address: &str, from: &str, to: &str) -> io::Result<()> {
        self.begin(address, from, to)?;
        sleep(self.takes);
        Ok(())
    }

    /// Begins to send an address to another server.
    pub(super) fn begin(&self, address: &str, from: &str, to: &str) -> io::Result<()> {
        let switch = Switch {
            from: from.to_owned(),
            to: to.to_owned(),
            ends: SystemTime::now() + self.takes,
        };
        // Other nodes read the file meanwhile.
        let json = serde_json::to_vec(&switch)?;
        replace(&self.file(address), &*json, Options::unsynced(0o666)).map(drop)
    }

    fn file(&self, address: &str) -> PathBuf {
        self.dir.join(format!("failover-{address}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_switched_between_the_servers() {
        let dir = tempfile::TempDir::new().unwrap();
        let failover = Failover {
            dir: dir.path(),
            servers: vec!["192.0.2.1".to_owned(), "192.0.2.2".to_owned()],
            takes: Duration::ZERO,
        };
        let active = || failover.route("203.0.113.7").unwrap().active;
        assert_eq!(active(), "192.0.2.1");
        failover
            .switch("203.0.113.7", "192.0.2.1", "192.0.2.2")
            .unwrap();
        assert_eq!(active(), "192.0.2.2");
        assert!(failover.route("192.0.2.1").is_none());
    }
}
