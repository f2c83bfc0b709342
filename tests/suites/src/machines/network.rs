//! The network: a switch in a namespace without a way out. The namespace has no name, so it ends with its last process.

use super::{
    Result,
    process::{output, tied},
};
use nix::sched::{CloneFlags, setns, unshare};
use std::{
    fs::{self, File},
    net::Ipv4Addr,
    path::Path,
    process,
    sync::OnceLock,
    thread,
    time::Duration,
};

/// The guests. Their addresses end in 1, 2 and 3.
pub(super) const NAMES: [&str; 3] = ["alpha", "beta", "gamma"];

pub(super) const fn address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, number)
}

/// Moves the main thread into a new network, with all that it starts from now on.
pub(super) fn enter() -> Result {
    unshare(CloneFlags::CLONE_NEWNET)
        .map_err(|e| format!("cannot make a network namespace: {e}"))?;
    ip("link set lo up")?;
    // Without an address of its own, a bridge changes it when a port comes or goes.
    ip("link add switch up address 52:54:00:00:00:fe type bridge")?;
    add_address(address(254))
}

/// Moves the main thread back into the network in which it first called this, where Debian can be downloaded.
pub(super) fn leave() -> Result {
    static FIRST: OnceLock<File> = OnceLock::new();
    let present = File::open("/proc/self/ns/net")?;
    Ok(setns(
        FIRST.get_or_init(|| present),
        CloneFlags::CLONE_NEWNET,
    )?)
}

/// Moves the main thread into the network of another process, given as the target of that process's link `ns/net`.
pub(super) fn join(network: &str) -> Result {
    let processes = fs::read_dir("/proc")?.flatten();
    let mut links = processes.map(|process| process.path().join("ns/net"));
    let link = links.find(|link| fs::read_link(link).is_ok_and(|to| to == Path::new(network)));
    let link = link.ok_or_else(|| format!("no process is in the network {network}"))?;
    Ok(setns(File::open(link)?, CloneFlags::CLONE_NEWNET)?)
}

/// Makes a port for qemu.
pub(super) fn add_port(name: &str) -> Result {
    ip(&format!("tuntap add {name} mode tap"))?;
    plug(name)
}

pub(super) fn plug(port: &str) -> Result {
    ip(&format!("link set {port} master switch up"))
}

pub(super) fn unplug(port: &str) -> Result {
    ip(&format!("link set {port} nomaster"))
}

/// Lets programs of the suite be reached at an address.
pub(super) fn add_address(address: Ipv4Addr) -> Result {
    ip(&format!("address add {address}/24 dev switch"))
}

pub(super) fn remove_address(address: Ipv4Addr) -> Result {
    ip(&format!("address del {address}/24 dev switch"))
}

/// Connects another host, which also accepts packets for `shared` but does not announce that address.
///
/// The host is a namespace that lasts as long as the sockets that `listen` opens in it.
pub(super) fn add_host<T: Send>(
    number: u8,
    shared: Ipv4Addr,
    listen: impl FnOnce() -> Result<T> + Send,
) -> Result<T> {
    let (port, suite) = (format!("host{number}"), process::id());
    let inside = || {
        unshare(CloneFlags::CLONE_NEWNET)?;
        fs::write("/proc/sys/net/ipv4/conf/all/arp_ignore", "1")?;
        fs::write("/proc/sys/net/ipv4/conf/all/arp_announce", "2")?;
        ip(&format!(
            "link add eth0 type veth peer {port} netns {suite}"
        ))?;
        ip(&format!("address add {}/24 dev eth0", address(number)))?;
        ip(&format!("address add {shared}/32 dev lo"))?;
        ip("link set lo up")?;
        ip("link set eth0 up")?;
        listen()
    };
    let made = thread::scope(|scope| scope.spawn(inside).join());
    let sockets = made.or(Err("a thread has panicked"))??;
    plug(&port)?;
    Ok(sockets)
}

fn ip(words: &str) -> Result {
    output(tied("ip").args(words.split(' ')), Duration::from_secs(60)).map(drop)
}
