//! Machines rented from Hetzner: cloud servers, which report whether they are off, and dedicated servers, most of which the
//! webservice Robot can only reset.

mod accounts;
mod budget;
mod cloud;
mod errors;
mod failover;
mod floating;
mod robot;
mod server;
mod share;

pub(super) use cloud::{Cloud, DECLARATION as CLOUD};
pub(super) use robot::{DECLARATION as ROBOT, Robot};
use std::net::{IpAddr, Ipv6Addr};

/// In IPv6, Hetzner knows both movable addresses and servers by the address of their /64 subnet.
fn subnet(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(host) => Ipv6Addr::from_bits(host.to_bits() & (u128::MAX << 64)).into(),
    }
}
