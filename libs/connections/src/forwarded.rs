//! Lists and deletes the TCP connections that this node forwards by DNAT, as it does for a container's published port.
//!
//! Such a connection has no socket in this network namespace. It is only in the kernel's connection tracking.

use crate::{
    Connection,
    netlink::{self, Kernel, attribute, find, nested, number, to_netfilter},
};
use netlink_packet_core::{NLM_F_ACK, NLM_F_DUMP};
use rustix::net::netlink::NETFILTER;
use std::{collections::BTreeSet, fs, io, net::IpAddr};

// The numbers of linux/netfilter/nfnetlink_conntrack.h.
const GET: u16 = 1 << 8 | 1;
const DELETE: u16 = 1 << 8 | 2;
const TUPLE_ORIG: u16 = 1;
const STATUS: u16 = 3;
const ZONE: u16 = 18;
const STATUS_MASK: u16 = 26;
const TUPLE_IP: u16 = 1;
const TUPLE_PROTO: u16 = 2;
const PROTO_SRC_PORT: u16 = 2;
const PROTO_DST_PORT: u16 = 3;
/// The path to the state, which only an entry for TCP has.
const TCP_STATE: [u16; 3] = [4, 1, 1];
const DST_NAT: u32 = 1 << 5;

// The states of linux/netfilter/nf_conntrack_tcp.h in which the client may not know of an end.
const SYN_RECV: u8 = 2;
const ESTABLISHED: u8 = 3;
const FIN_WAIT: u8 = 4;
const CLOSE_WAIT: u8 = 5;

/// An entry of the connection tracking.
#[derive(Clone, Debug)]
pub(crate) struct Forwarded {
    /// The address that the client has called.
    pub(crate) address: IpAddr,
    pub(crate) connection: Connection,
    /// Whether one end has closed the connection.
    pub(crate) is_closing: bool,
    /// The attributes by which the kernel finds the entry.
    key: Vec<Vec<u8>>,
}

impl Forwarded {
    /// Returns the forwarded connections to these addresses.
    pub(crate) fn to(addresses: &[IpAddr]) -> io::Result<Vec<Self>> {
        let mut found = Vec::new();
        // A request would load the modules on a node that tracks nothing.
        let count = fs::read_to_string("/proc/sys/net/netfilter/nf_conntrack_count");
        if !count.is_ok_and(|it| it.trim() != "0") {
            return Ok(found);
        }
        let mut kernel = Kernel::open(NETFILTER)?;
        for family in BTreeSet::from_iter(addresses.iter().copied().map(netlink::family)) {
            // A kernel before 5.15 ignores this filter.
            let filter = [STATUS, STATUS_MASK].map(|kind| number(kind, DST_NAT));
            let request = (GET, NLM_F_DUMP, to_netfilter(family, &filter));
            kernel.ask([request], |answer| {
                let entry = answer.get(4..).and_then(Self::read);
                found.extend(entry.filter(|it| addresses.contains(&it.address)));
            })?;
        }
        Ok(found)
    }

    /// Deletes these entries. While an entry exists, the kernel changes the port of any other packet from the address to that client.
    pub(crate) fn delete<'f>(all: impl Iterator<Item = &'f Self>) -> io::Result<()> {
        let mut all = all.peekable();
        if all.peek().is_none() {
            return Ok(());
        }
        let mut kernel = Kernel::open(NETFILTER)?;
        for entry in all {
            let body = to_netfilter(netlink::family(entry.address), &entry.key);
            match kernel.ask([(DELETE, NLM_F_ACK, body)], |_| {}) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                answer => answer?,
            }
        }
        Ok(())
    }

    fn read(entry: &[u8]) -> Option<Self> {
        let status = u32::from_be_bytes(*find(entry, &[STATUS])?.first_chunk()?);
        let state = *find(entry, &TCP_STATE)?.first()?;
        if status & DST_NAT == 0 || ![SYN_RECV, ESTABLISHED, FIN_WAIT, CLOSE_WAIT].contains(&state)
        {
            return None;
        }
        let tuple = find(entry, &[TUPLE_ORIG])?;
        let ip = |v4, v6| match find(tuple, &[TUPLE_IP, v4]) {
            Some(bytes) => Some(IpAddr::from(*bytes.first_chunk::<4>()?)),
            None => Some(IpAddr::from(
                *find(tuple, &[TUPLE_IP, v6])?.first_chunk::<16>()?,
            )),
        };
        let port = |kind| {
            Some(u16::from_be_bytes(
                *find(tuple, &[TUPLE_PROTO, kind])?.first_chunk()?,
            ))
        };
        let (client, address) = (ip(1, 3)?, ip(2, 4)?);
        let mut key = vec![nested(TUPLE_ORIG, &[tuple.to_vec()])];
        key.extend(find(entry, &[ZONE]).map(|zone| attribute(ZONE, zone)));
        Some(Self {
            address,
            connection: Connection::new((client, port(PROTO_SRC_PORT)?), port(PROTO_DST_PORT)?),
            is_closing: state >= FIN_WAIT,
            key,
        })
    }
}
