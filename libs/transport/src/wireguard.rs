//! Connects the nodes through the kernel's WireGuard, for traffic that the kernel sends by itself.
//!
//! The private key exists only in the kernel, and is new after each boot. The callers pass the public keys on through the cluster's own
//! connections. Each node has an address that exists only inside the tunnel. What is sent between those addresses is therefore encrypted, or
//! is not sent.

use crate::{config::Config, members::Member};
use protocol::wire::{INTERFACE, PORT};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::ErrorKind,
    net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream},
    process::Command,
    time::{Duration, SystemTime},
};

/// The packets then fit into the networks that hosting providers build from tunnels of their own.
const MTU: u32 = 1320;
/// How long one of a node's addresses is tried before the next.
const TURN_S: u64 = 10;
/// How long an answer through the tunnel may take.
const ANSWER: Duration = Duration::from_millis(300);
/// How long a script may hold the interface. The first one loads the kernel's module.
const SCRIPT_LIMIT: Duration = Duration::from_secs(60);

/// Returns a member's address inside the tunnel. The range is link-local, and is none that a cloud uses for its own services.
#[must_use]
pub fn address(raft_id: u64) -> Ipv4Addr {
    let [.., high, low] = (raft_id % 2048).to_be_bytes();
    Ipv4Addr::new(169, 254, 56 + high, low)
}

/// Runs a script of the shell, and returns what it prints.
///
/// # Errors
/// A command of the script has failed, or the script has been killed because it took longer than `limit`.
pub fn run(script: &str, limit: Duration) -> Result<String, String> {
    let seconds = limit.as_secs_f32().to_string();
    let mut command = Command::new("timeout");
    command.args(["--signal=KILL", &seconds, "sh", "-ec", script]);
    let output = command.output();
    let output = output.map_err(|error| format!("cannot run sh: {error}"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    match output.status.code() {
        Some(0) => Ok(text(&output.stdout)),
        Some(_) => Err(text(&output.stderr).replace('\n', " ")),
        None => Err(format!("ip or wg has not answered within {seconds} s")),
    }
}

/// The right to change the interface, which the mirrors and the lock manager share.
#[derive(Debug)]
pub struct Interface {
    _lock: File,
}

impl Interface {
    /// Waits for that right.
    ///
    /// # Errors
    /// The run directory cannot be written.
    pub fn lock(config: &Config) -> Result<Self, String> {
        let file = File::create(config.paths.lock_file(INTERFACE));
        let locked = file.and_then(|it| it.lock().map(|()| Self { _lock: it }));
        locked.map_err(|error| format!("cannot lock the tunnel: {error}"))
    }

    /// Runs a script that changes the interface, and returns what it prints.
    ///
    /// # Errors
    /// As [`run`].
    pub fn run(&self, script: &str) -> Result<String, String> {
        run(script, SCRIPT_LIMIT)
    }

    /// Makes the interface if it is missing, and returns its public key.
    ///
    /// # Errors
    /// The kernel or the machine lacks WireGuard.
    pub fn open(&self, raft_id: u64) -> Result<String, String> {
        self.run(&format!(
            "case $(wg show {INTERFACE} public-key 2>/dev/null) in *=) ;; *)
                 key=$(wg genkey)
                 ip link show {INTERFACE} >/dev/null 2>&1 || ip link add {INTERFACE} mtu {MTU} type wireguard
                 echo $key | wg set {INTERFACE} listen-port {PORT} private-key /dev/stdin
             esac
             ip address replace {}/32 dev {INTERFACE} scope link
             ip link set {INTERFACE} up
             wg show {INTERFACE} public-key",
            address(raft_id)
        ))
    }

    /// Returns the networks that each known key may use inside the tunnel.
    fn peers(&self) -> Result<BTreeMap<String, BTreeSet<String>>, String> {
        let listed = self.run(&format!("wg show {INTERFACE} allowed-ips"))?;
        let peers = listed.lines().filter_map(|line| {
            let (key, networks) = line.split_once('\t')?;
            let networks = networks.split(' ').filter(|it| it.contains('/'));
            Some((key.to_owned(), networks.map(str::to_owned).collect()))
        });
        Ok(peers.collect())
    }

    /// Leads the tunnel to a member. `further` is another address that this member may use inside it. Repeat the call while the member
    /// does not answer, so that its addresses are tried in turn.
    ///
    /// # Errors
    /// The key is not valid, or the interface is not open.
    pub fn lead_to(
        &self,
        key: &str,
        other: &Member,
        further: Option<IpAddr>,
    ) -> Result<(), String> {
        let (inside, known) = (address(other.raft_id), self.peers()?.remove(key));
        let turn = match known {
            None => Some(0),
            Some(_) if other.addresses.len() > 1 && answers(inside) => None,
            Some(_) => {
                let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
                usize::try_from(now.as_secs() / TURN_S).ok()
            }
        };
        let host = turn.and_then(|it| other.addresses.get(it.checked_rem(other.addresses.len())?));
        let endpoint = host.map(|it| format!("endpoint '{}'", SocketAddr::new(*it, PORT)));
        let mut networks = known.unwrap_or_default();
        let wanted = further.into_iter().chain([inside.into()]);
        networks.extend(wanted.map(|it| ipnet::IpNet::from(it).to_string()));
        self.run(&format!(
            "wg set {INTERFACE} peer {} {} allowed-ips {}
             ip route replace {inside} dev {INTERFACE}",
            process::shell::quoted(key),
            endpoint.unwrap_or_default(),
            Vec::from_iter(networks).join(",")
        ))
        .map(drop)
    }

    /// Removes the keys of nodes that are no longer members, and those whose address a newer key has taken.
    ///
    /// # Errors
    /// The interface is not open.
    pub fn forget_others(&self, members: &BTreeMap<String, Member>) -> Result<(), String> {
        let wanted = members
            .values()
            .map(|it| format!("{}/32", address(it.raft_id)));
        let (wanted, mut peers) = (BTreeSet::from_iter(wanted), self.peers()?);
        peers.retain(|_, networks| networks.is_disjoint(&wanted));
        let remove = |key| self.run(&format!("wg set {INTERFACE} peer {key} remove"));
        peers.keys().try_for_each(|key| remove(key).map(drop))
    }
}

/// Nothing listens on that TCP port, but a refusal has passed the tunnel too.
fn answers(inside: Ipv4Addr) -> bool {
    let error = TcpStream::connect_timeout(&(inside, PORT).into(), ANSWER).err();
    error.is_none_or(|it| it.kind() == ErrorKind::ConnectionRefused)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_hangs_is_ended_with_its_children() {
        let ended = run("sleep 600 | sleep 600", Duration::from_millis(500));
        assert_eq!(ended.unwrap_err(), "ip or wg has not answered within 0.5 s");
    }
}
