//! `systole agent announce COUNT PAUSE_MS ADDRESS%INTERFACE…`: tells the neighbours that this node has these addresses.
//!
//! The agent `vip` calls it for a list, for which a program for each address would take too long.

use nix::{
    ifaddrs::{self, InterfaceAddress},
    net::if_::InterfaceFlags,
    sys::socket::{
        self, AddressFamily, LinkAddr, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn6,
        sockopt,
    },
};
use std::{
    fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6},
    os::fd::{AsRawFd as _, OwnedFd},
    thread,
    time::Duration,
};

const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);

type Mac = [u8; 6];

/// Each round comes after the pause. An address that is gone is left out, or the neighbours would be led away from its next node.
pub(crate) fn run(count: &str, pause_ms: &str, places: &[&str]) -> Result<(), String> {
    let number = |text: &str| {
        text.parse()
            .map_err(|_| format!("'{text}' is not a number"))
    };
    let (count, pause) = (number(count)?, Duration::from_millis(number(pause_ms)?));
    let place = |text: &'_ &str| {
        let (ip, interface) = text.split_once('%').unwrap_or((text, ""));
        let ip = ip
            .parse()
            .map_err(|_| format!("'{ip}' is not an address"))?;
        Ok((ip, interface.to_owned()))
    };
    let places: Vec<(IpAddr, String)> = places.iter().map(place).collect::<Result<_, String>>()?;
    // Closing such a socket takes the kernel many milliseconds, so all addresses share one.
    let flags = SockFlag::SOCK_CLOEXEC;
    let frames = socket::socket(AddressFamily::Packet, SockType::Raw, flags, None);
    let mut result = Ok(());
    for _ in 0..count {
        thread::sleep(pause);
        let all = Vec::from_iter(ifaddrs::getifaddrs().map_err(|error| error.to_string())?);
        for (ip, interface) in &places {
            let Some((link, mac)) = link_with(&all, *ip, interface) else {
                continue;
            };
            let sent = match ip {
                IpAddr::V4(ip) => send_arp(&frames, *ip, link, mac),
                IpAddr::V6(ip) => send_advertisement(*ip, interface, link, mac),
            };
            result = result.and(sent.map_err(|error| format!("{ip} on {interface}: {error}")));
        }
    }
    result
}

/// The interface, if it has the address, and has neighbours on an Ethernet.
fn link_with<'a>(
    all: &'a [InterfaceAddress],
    ip: IpAddr,
    interface: &str,
) -> Option<(&'a LinkAddr, Mac)> {
    // An address with a label is listed under that.
    let mut addresses = all.iter().filter_map(|it| it.address.as_ref());
    let is_present = addresses.any(|it| {
        it.as_sockaddr_in().is_some_and(|it| it.ip() == ip)
            || it.as_sockaddr_in6().is_some_and(|it| it.ip() == ip)
    });
    let alone = InterfaceFlags::IFF_NOARP | InterfaceFlags::IFF_LOOPBACK;
    let mut own = all
        .iter()
        .filter(|it| it.interface_name == interface && !it.flags.intersects(alone));
    let link = own.find_map(|it| it.address.as_ref()?.as_link_addr())?;
    Some((link, link.addr()?)).filter(|(link, mac)| is_present && link.halen() == mac.len())
}

fn send_arp(
    frames: &nix::Result<OwnedFd>,
    ip: Ipv4Addr,
    link: &LinkAddr,
    mac: Mac,
) -> nix::Result<()> {
    let socket = frames.as_ref().map_err(|error| *error)?.as_raw_fd();
    // Some neighbours heed only a request, and others only a reply (RFC 5227, section 3).
    [1, 2].into_iter().try_for_each(|operation| {
        socket::sendto(socket, &arp(ip, mac, operation), link, MsgFlags::empty()).map(drop)
    })
}

/// The frame of a gratuitous ARP (RFC 826).
fn arp(ip: Ipv4Addr, mac: Mac, operation: u8) -> Vec<u8> {
    let (ip, target) = (ip.octets(), if operation == 1 { [0; 6] } else { mac });
    let header = [8, 6, 0, 1, 8, 0, 6, 4, 0, operation];
    [&[0xff; 6][..], &mac, &header, &mac, &ip, &target, &ip].concat()
}

/// An unsolicited neighbour advertisement (RFC 4861, section 7.2.6). The kernel adds its checksum.
fn send_advertisement(ip: Ipv6Addr, interface: &str, link: &LinkAddr, mac: Mac) -> nix::Result<()> {
    let forwards = fs::read_to_string(format!("/proc/sys/net/ipv6/conf/{interface}/forwarding"));
    // Without the first flag, hosts would stop using the address as their router. The second replaces what they know.
    let flags = if forwards.is_ok_and(|it| it.trim() != "0") {
        0xa0
    } else {
        0x20
    };
    let message = [
        &[136, 0, 0, 0, flags, 0, 0, 0][..],
        &ip.octets(),
        &[2, 1],
        &mac,
    ]
    .concat();
    let (flags, protocol) = (SockFlag::SOCK_CLOEXEC, SockProtocol::IcmpV6);
    let socket = socket::socket(AddressFamily::Inet6, SockType::Raw, flags, protocol)?;
    socket::setsockopt(&socket, sockopt::Ipv6MulticastHops, &255)?;
    let index = u32::try_from(link.ifindex()).unwrap_or_default();
    let at = |ip| SockaddrIn6::from(SocketAddrV6::new(ip, 0, 0, index));
    socket::bind(socket.as_raw_fd(), &at(ip))?;
    socket::sendto(
        socket.as_raw_fd(),
        &message,
        &at(ALL_NODES),
        MsgFlags::empty(),
    )
    .map(drop)
}
