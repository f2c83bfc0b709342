//! Leads the kernel's connections through WireGuard (safety.md, 57).
//!
//! The kernel keeps its addresses for as long as it has a lockspace. So only the route changes: rules send what has the kernel's port to a
//! routing table that leads into the tunnel. The open connections survive that. A trial takes the same way with other ports.

use crate::Result;
use protocol::{
    ids::NodeName,
    lockspaces::{KERNEL_PORT, PLOCK_PORT},
    wire::{self, End, INTERFACE, Tunnels},
};
use socket2::{Domain, Socket, Type};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, SocketAddr},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::{Duration, Instant},
};
use tokio::sync::watch;
use transport::{
    config::Config,
    members::Members,
    wireguard::{self, Interface},
};

/// The number of the routing table.
const TABLE: u16 = wire::PORT;
/// The number of the protocol. `ip` knows its name only if the machine has `/etc/protocols`.
const TCP: u8 = 6;
/// The port from which a trial calls the other daemon. No firewall needs to open it.
const TRIAL_PORT: u16 = 21066;
const TRIAL_LIMIT: Duration = Duration::from_secs(1);
/// The removal of the rules is part of a stop, which must not time out.
const REMOVAL_LIMIT: Duration = Duration::from_secs(3);
/// The pause between two rounds while the nodes are finding each other, and afterwards.
const SOON: Duration = Duration::from_secs(2);
const SELDOM: Duration = Duration::from_secs(15);

/// The tunnels, and the members that the kernel cannot reach.
pub(crate) type News = (Tunnels, BTreeSet<NodeName>);

struct Keeper {
    config: Config,
    members: Members,
    address: IpAddr,
    end: End,
}

/// Starts a thread that keeps the tunnel, so that no lock waits for its programs. `saved` is the end of the daemon's last run.
pub(crate) fn keep(
    config: &Config,
    members: Members,
    address: IpAddr,
    saved: Option<End>,
) -> io::Result<(mpsc::Sender<News>, watch::Receiver<Option<End>>)> {
    let mut keeper = Keeper {
        config: config.clone(),
        members,
        address,
        end: saved
            .clone()
            .filter(|it| it.address == address.to_string())
            .unwrap_or_else(|| End {
                address: address.to_string(),
                key: Err(String::new()),
                reached: BTreeMap::new(),
                is_used: false,
            }),
    };
    let ((sender, all_news), (ends, receiver)) = (mpsc::channel(), watch::channel(saved));
    thread::Builder::new().spawn(move || {
        let Ok(mut news) = all_news.recv() else {
            return;
        };
        let mut heard = Instant::now();
        loop {
            if let Err(error) = keeper.follow(&news) {
                keeper.end.key = Err(error.to_string());
            }
            let end = Some(keeper.end.clone());
            ends.send_if_modified(|last| std::mem::replace(last, end.clone()) != end);
            match all_news.recv_timeout(if heard.elapsed() < SELDOM {
                SOON
            } else {
                SELDOM
            }) {
                Ok(first) => {
                    (news, heard) = (all_news.try_iter().last().unwrap_or(first), Instant::now())
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    })?;
    Ok((sender, receiver))
}

/// Removes the rules, so that they are in the way of no other lock manager. The daemon has ended, so nothing else changes them.
pub(crate) fn end() -> Result {
    let script = format!(
        "for family in -4 -6; do while ip $family rule delete table {TABLE}; do :; done; done"
    );
    Ok(wireguard::run(&script, REMOVAL_LIMIT).map(drop)?)
}

impl Keeper {
    fn follow(&mut self, (tunnels, unreachable): &News) -> Result {
        let key = Ok(self.open(tunnels.are_required)?);
        if tunnels.are_required && !self.end.is_used {
            tracing::info!("the lock manager's traffic passes through WireGuard");
        }
        self.end.is_used = tunnels.are_required;
        if self.end.key != key {
            // No trial can succeed before the others have this key.
            self.end.key = key;
            self.end.reached.clear();
            return Ok(());
        }
        let members = self.members.everybody();
        let peers = tunnels
            .ends
            .iter()
            .filter(|(node, _)| ***node != *self.config.node.name);
        let peers = peers.filter_map(|(node, end)| {
            let (key, address) = (end.key.as_ref().ok()?, end.address.parse().ok()?);
            Some((node, members.get(&**node)?, key, address))
        });
        for (node, member, key, address) in Vec::from_iter(peers) {
            // Until the switch, an old success proves too little. Afterwards, the kernel's own connection shows what is wrong.
            let is_proven = tunnels.are_required && !unreachable.contains(node);
            if self.end.reached.get(node) == Some(key) && (is_proven || self.reaches(address)) {
                continue;
            }
            let interface = Interface::lock(&self.config)?;
            interface.lead_to(key, member, Some(address))?;
            interface.forget_others(&members)?;
            drop(interface);
            self.end.reached.remove(node);
            let reached = self.reaches(address).then(|| (node.clone(), key.clone()));
            self.end.reached.extend(reached);
        }
        Ok(())
    }

    /// Makes whatever is missing of the interface, the table and the rules, and returns the public key. Without the interface, the table
    /// leads nowhere. systemd-networkd deletes the rules and routes that it does not know, unless their protocol is `kernel`. A strict
    /// `rp_filter` would drop what arrives in the tunnel, because the kernel ignores ports when it looks for the way back.
    fn open(&self, is_used: bool) -> Result<String> {
        let interface = Interface::lock(&self.config)?;
        let key = interface.open(self.config.node.raft_id)?;
        let ip = if self.address.is_ipv4() {
            "ip -4"
        } else {
            "ip -6"
        };
        let present = interface.run(&format!(
            "echo 2 >/proc/sys/net/ipv4/conf/{INTERFACE}/rp_filter
             {ip} route replace unreachable default metric 2 table {TABLE} protocol kernel
             {ip} route replace default dev {INTERFACE} metric 1 table {TABLE} protocol kernel
             {ip} -Numeric rule list table {TABLE}"
        ))?;
        let mut ports = vec![
            format!("sport {TRIAL_PORT} dport {PLOCK_PORT}"),
            format!("sport {PLOCK_PORT} dport {TRIAL_PORT}"),
        ];
        if is_used {
            ports.extend(["sport", "dport"].map(|end| format!("{end} {KERNEL_PORT}")));
        }
        for ports in ports
            .iter()
            .filter(|it| !present.contains(&format!("{it} lookup")))
        {
            interface.run(&format!(
                "{ip} rule add priority 1 iif lo ipproto {TCP} {ports} table {TABLE} protocol kernel"
            ))?;
        }
        Ok(key)
    }

    fn reaches(&self, other: IpAddr) -> bool {
        let trial = || {
            let own = SocketAddr::new(self.address, TRIAL_PORT);
            let socket = Socket::new(Domain::for_address(own), Type::STREAM, None)?;
            // The next trial needs the same ports at once.
            socket.set_linger(Some(Duration::ZERO))?;
            socket.bind(&own.into())?;
            socket.connect_timeout(&SocketAddr::new(other, PLOCK_PORT).into(), TRIAL_LIMIT)
        };
        trial().is_ok()
    }
}
