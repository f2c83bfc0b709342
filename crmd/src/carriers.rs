//! Watches the carriers and addresses of this host's network interfaces through rtnetlink(7), and tells the core of every change.

use crate::events::{Event, Events};
use crmd_core::{host::HostEvent, input::Input};
use nix::{
    errno::Errno,
    ifaddrs, libc,
    net::if_::InterfaceFlags,
    sys::socket::{self, AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    os::fd::{AsRawFd, OwnedFd},
    thread,
    time::Duration,
};

/// The least time between two looks. A host that starts containers reports hundreds of changes in a second.
const PAUSE: Duration = Duration::from_millis(50);

/// A network interface as the kernel lists it.
#[derive(Debug, Default)]
struct Interface {
    has_carrier: bool,
    addresses: Vec<IpAddr>,
}

impl Interface {
    /// Every interface has a link-local address, such as those of containers, so these say nothing about its use.
    fn routable(&self) -> impl Iterator<Item = &IpAddr> {
        let is_local = |ip: &&IpAddr| matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
        self.addresses.iter().filter(move |ip| !is_local(ip))
    }
}

/// What earlier looks have shown. An interface that is set down loses its IPv6 addresses.
#[derive(Debug, Default)]
struct Seen {
    /// The interfaces that have had an address.
    in_use: BTreeSet<String>,
    /// This node's addresses in the cluster, each with the interface on which it was last found.
    links: BTreeMap<IpAddr, Option<String>>,
    /// All addresses of the last look, each with its interface.
    addresses: BTreeSet<(IpAddr, String)>,
}

/// Reports the carriers at once, and then whenever they change. `links` are this node's addresses in the cluster.
pub(crate) fn watch(links: &[IpAddr], events: Events) {
    let seen = Seen::of(links);
    let complain = |error: &dyn std::error::Error| {
        tracing::warn!(
            "cannot watch the network interfaces: {error}; only the regular monitors will notice a lost carrier"
        );
    };
    let watcher = thread::Builder::new().name("carrier-watch".to_owned());
    let started = watcher.spawn(move || keep_looking(seen, &events).map_err(|e| complain(&e)));
    if let Err(error) = started {
        complain(&error);
    }
}

fn keep_looking(mut seen: Seen, events: &Events) -> nix::Result<()> {
    let changes = subscribe()?;
    let mut told = None;
    loop {
        // The list cannot be read while the interfaces change too fast, or while the host is short of memory.
        if let Ok(interfaces) = interfaces() {
            let report = seen.report(&interfaces);
            let is_news = told.replace(report.clone()).as_ref() != Some(&report);
            // The carriers come first, because their loss excuses a monitor.
            let news = [is_news.then_some(report), seen.removals(&interfaces)];
            for event in news.into_iter().flatten() {
                if events.send(Event::Input(Input::Host(event))).is_err() {
                    return Ok(());
                }
            }
            thread::sleep(PAUSE);
            wait(&changes)?;
        } else {
            thread::sleep(20 * PAUSE);
        }
    }
}

fn subscribe() -> nix::Result<OwnedFd> {
    let (flags, protocol) = (SockFlag::SOCK_CLOEXEC, SockProtocol::NetlinkRoute);
    let changes = socket::socket(AddressFamily::Netlink, SockType::Raw, flags, protocol)?;
    let groups = libc::RTMGRP_LINK | libc::RTMGRP_IPV4_IFADDR | libc::RTMGRP_IPV6_IFADDR;
    socket::bind(
        changes.as_raw_fd(),
        &NetlinkAddr::new(0, groups.cast_unsigned()),
    )?;
    Ok(changes)
}

/// Waits for a message, and discards all that have arrived. The next look shows what they say, even if some were dropped.
fn wait(changes: &OwnedFd) -> nix::Result<()> {
    let mut flags = MsgFlags::empty();
    loop {
        match socket::recv(changes.as_raw_fd(), &mut [0], flags) {
            Ok(_) | Err(Errno::ENOBUFS | Errno::EINTR) => flags = MsgFlags::MSG_DONTWAIT,
            Err(Errno::EAGAIN) => return Ok(()),
            Err(error) => return Err(error),
        }
    }
}

fn interfaces() -> nix::Result<BTreeMap<String, Interface>> {
    let mut all = BTreeMap::<String, Interface>::new();
    for entry in ifaddrs::getifaddrs()? {
        // An address with a label is listed as `eth0:label`.
        let name = entry.interface_name.split(':').next().unwrap_or_default();
        let interface = all.entry(name.to_owned()).or_default();
        interface.has_carrier = entry.flags.contains(InterfaceFlags::IFF_RUNNING);
        let address = entry.address.as_ref();
        let v4 = address.and_then(|it| it.as_sockaddr_in()).map(|it| it.ip());
        let v6 = address
            .and_then(|it| it.as_sockaddr_in6())
            .map(|it| it.ip());
        interface
            .addresses
            .extend(v4.map(IpAddr::V4).or(v6.map(IpAddr::V6)));
    }
    Ok(all)
}

impl Seen {
    fn of(links: &[IpAddr]) -> Self {
        Self {
            in_use: BTreeSet::new(),
            links: links.iter().map(|address| (*address, None)).collect(),
            addresses: BTreeSet::new(),
        }
    }

    fn removals(&mut self, interfaces: &BTreeMap<String, Interface>) -> Option<HostEvent> {
        let present = interfaces
            .iter()
            .flat_map(|(name, it)| it.addresses.iter().map(|ip| (*ip, name.clone())));
        let before = std::mem::replace(&mut self.addresses, present.collect());
        let removed = BTreeSet::from_iter(before.difference(&self.addresses).map(|it| it.0));
        (!removed.is_empty()).then_some(HostEvent::AddressesRemoved(removed))
    }

    fn report(&mut self, interfaces: &BTreeMap<String, Interface>) -> HostEvent {
        self.in_use.retain(|name| interfaces.contains_key(name));
        for (name, interface) in interfaces {
            for address in interface.routable() {
                self.in_use.insert(name.clone());
                let link = self.links.get_mut(address).into_iter();
                link.for_each(|found| *found = Some(name.clone()));
            }
        }
        let works = |name: &String| interfaces.get(name).is_some_and(|it| it.has_carrier);
        // An address that is on no interface may be translated, and nothing is known about its link.
        let mut links = self.links.values();
        HostEvent::Carriers {
            missing: self
                .in_use
                .iter()
                .filter(|name| !works(name))
                .cloned()
                .collect(),
            has_cluster_link: links.any(|name| name.as_ref().is_none_or(works)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(seen: &mut Seen, interfaces: &[(&str, bool, &str)]) -> (String, bool) {
        let interface = |(name, has_carrier, address): &(&str, bool, &str)| {
            let interface = Interface {
                has_carrier: *has_carrier,
                addresses: Vec::from_iter(address.parse().ok()),
            };
            ((*name).to_owned(), interface)
        };
        match seen.report(&interfaces.iter().map(interface).collect()) {
            HostEvent::Carriers {
                missing,
                has_cluster_link,
            } => (Vec::from_iter(missing).join(" "), has_cluster_link),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_node_is_unplugged_only_when_all_its_links_are_down() {
        let (first, second) = ("192.0.2.1", "2001:db8::1");
        let mut seen = Seen::of(&[first, second].map(|it| it.parse().unwrap()));
        let one_down = [
            ("eth0", false, first),
            ("eth1", true, second),
            ("spare", false, ""),
        ];
        assert_eq!(report(&mut seen, &one_down), ("eth0".to_owned(), true));
        // It was set down, and has lost its IPv6 address.
        let both_down = [("eth0", false, first), ("eth1", false, "")];
        assert_eq!(
            report(&mut seen, &both_down),
            ("eth0 eth1".to_owned(), false)
        );
    }

    #[test]
    fn an_address_is_reported_when_it_leaves_an_interface() {
        let (mut seen, address) = (Seen::default(), "fe80::1".parse().unwrap());
        let mut look = |names: &[&str]| {
            let interface = || Interface {
                has_carrier: true,
                addresses: vec![address],
            };
            seen.removals(
                &names
                    .iter()
                    .map(|it| (it.to_string(), interface()))
                    .collect(),
            )
        };
        assert_eq!(look(&["eth0", "eth1"]), None);
        let removed = HostEvent::AddressesRemoved([address].into());
        assert_eq!(look(&["eth0"]), Some(removed));
        assert_eq!(look(&["eth0"]), None);
    }

    #[test]
    fn a_translated_address_counts_as_a_link() {
        let mut seen = Seen::of(&["198.51.100.1".parse().unwrap()]);
        let down = [("eth0", false, "192.0.2.1")];
        assert_eq!(report(&mut seen, &down), ("eth0".to_owned(), true));
    }
}
