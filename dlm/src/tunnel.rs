//! Leads the kernel's connections through WireGuard (safety.md, 57).
//!
//! The kernel keeps its addresses for as long as it has a lockspace. So only the route changes: rules send what has the kernel's port to a
//! routing table that leads into the tunnel. The open connections survive that. A trial takes the same way with other ports.

use crate::Result;
use protocol::{
    ids::NodeName,
    lockspaces::{KERNEL_PORT, PLOCK_PORT, View},
    wire::{self, End, INTERFACE},
};
use socket2::{Domain, Socket, Type};
use std::{
    collections::BTreeSet,
    io,
    net::{IpAddr, SocketAddr},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};
use tokio::sync::watch;
use transport::{config::Config, durable, members::Members, wireguard::Interface};

/// The number of the routing table.
const TABLE: u16 = wire::PORT;
/// The port from which a trial calls the other daemon. No firewall needs to open it.
const TRIAL_PORT: u16 = 21066;
const TRIAL_LIMIT: Duration = Duration::from_secs(1);
/// The pause before trials are repeated.
const PAUSE: Duration = Duration::from_secs(3);
/// The file in the state directory that says that this node has switched.
const SWITCHED: &str = "locks.encrypted";

/// The latest view, and the members that the kernel cannot reach.
pub(crate) type News = (View, BTreeSet<NodeName>);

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
        end: End {
            address: address.to_string(),
            key: Err(String::new()),
            reached: saved.clone().map(|it| it.reached).unwrap_or_default(),
            is_used: config.paths.state_dir.join(SWITCHED).try_exists()?,
        },
    };
    let ((sender, all_news), (ends, receiver)) = (mpsc::channel(), watch::channel(saved));
    thread::Builder::new().spawn(move || {
        let mut news = News::default();
        loop {
            match all_news.recv_timeout(PAUSE) {
                Ok(first) => news = all_news.try_iter().last().unwrap_or(first),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            if news.0.ends.is_some() {
                if let Err(error) = keeper.follow(&news) {
                    keeper.end.key = Err(error.to_string());
                }
                let end = Some(keeper.end.clone());
                ends.send_if_modified(|last| std::mem::replace(last, end.clone()) != end);
            }
        }
    })?;
    Ok((sender, receiver))
}

/// Removes the rules, so that they are in the way of no other lock manager.
pub(crate) fn end(config: &Config) -> Result {
    let script = format!(
        "for family in -4 -6; do while ip $family rule delete table {TABLE}; do :; done; done"
    );
    Ok(Interface::lock(config)?.run(&script).map(drop)?)
}

impl Keeper {
    fn follow(&mut self, (view, unreachable): &News) -> Result {
        if self.end.key.is_err() {
            return self.open();
        }
        let (members, own) = (self.members.everybody(), self.end.clone());
        let peers = view.ends.iter().flatten();
        let peers = peers.filter(|(node, _)| ***node != *self.config.node.name);
        let peers = peers.filter_map(|(node, end)| {
            let (key, address) = (end.key.as_ref().ok()?, end.address.parse().ok()?);
            Some((node, members.get(&**node)?, key, address))
        });
        let (mut reached, mut missed) = (BTreeSet::new(), Vec::new());
        for (node, member, key, address) in peers {
            // Until the switch, an old success proves too little. Afterwards, the kernel's own connection shows what is wrong.
            let is_known = own.reached.contains(key);
            if is_known && (own.is_used && !unreachable.contains(node) || self.reaches(address)) {
                reached.insert(key.clone());
            } else {
                missed.push((member, key, address));
            }
        }
        if !missed.is_empty() {
            self.open()?;
            let interface = Interface::lock(&self.config)?;
            for (member, key, address) in &missed {
                interface.lead_to(key, member, Some(*address))?;
            }
            interface.forget_others(&members)?;
        }
        missed.retain(|(.., address)| self.reaches(*address));
        reached.extend(missed.into_iter().map(|(_, key, _)| key.clone()));
        self.end.reached = reached;
        if !own.is_used && wire::works_everywhere(view) {
            durable::write(&self.config.paths.state_dir.join(SWITCHED), b"", 0o600)?;
            self.end.is_used = true;
            self.open()?;
            tracing::info!("the lock manager's traffic passes through WireGuard from now on");
        }
        Ok(())
    }

    /// Makes whatever is missing of the interface, the table and the rules. Without the interface, the table leads nowhere.
    /// systemd-networkd deletes the rules and routes that it does not know, unless their protocol is `kernel`.
    fn open(&mut self) -> Result {
        let interface = Interface::lock(&self.config)?;
        let key = interface.open(self.config.node.raft_id)?;
        let ip = if self.address.is_ipv4() {
            "ip -4"
        } else {
            "ip -6"
        };
        interface.run(&format!(
            "{ip} route replace unreachable default metric 2 table {TABLE} protocol kernel
             {ip} route replace default dev {INTERFACE} metric 1 table {TABLE} protocol kernel"
        ))?;
        let mut ports = vec![
            format!("sport {TRIAL_PORT} dport {PLOCK_PORT}"),
            format!("sport {PLOCK_PORT} dport {TRIAL_PORT}"),
        ];
        if self.end.is_used {
            ports.extend(["sport", "dport"].map(|end| format!("{end} {KERNEL_PORT}")));
        }
        let present = interface.run(&format!("{ip} -Numeric rule list table {TABLE}"))?;
        for ports in ports
            .iter()
            .filter(|it| !present.contains(&format!("{it} lookup")))
        {
            interface.run(&format!(
                "{ip} rule add priority 1 iif lo ipproto tcp {ports} table {TABLE} protocol kernel"
            ))?;
        }
        self.end.key = Ok(key);
        Ok(())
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
