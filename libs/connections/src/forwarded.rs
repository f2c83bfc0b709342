//! Lists and deletes the TCP connections that this node forwards by DNAT, for example to the published port of a container.
//!
//! Such a connection has no socket in this network namespace. It exists only as an entry in the kernel's connection tracking (conntrack) table.

use crate::{
    Connection,
    netlink::{self, Kernel, attribute, build_netfilter_payload, find, nested, number},
};
use netlink_packet_core::{NLM_F_ACK, NLM_F_DUMP};
use rustix::net::netlink::NETFILTER;
use std::{collections::BTreeSet, fs, io, net::IpAddr};

// The netlink message types and attribute types for conntrack, from linux/netfilter/nfnetlink_conntrack.h.
const CONNTRACK_GET_MESSAGE: u16 = 1 << 8 | 1;
const CONNTRACK_DELETE_MESSAGE: u16 = 1 << 8 | 2;
const CTA_TUPLE_ORIG: u16 = 1;
const CTA_STATUS: u16 = 3;
const CTA_ZONE: u16 = 18;
const CTA_STATUS_MASK: u16 = 26;
const CTA_TUPLE_IP: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_PROTO_SRC_PORT: u16 = 2;
const CTA_PROTO_DST_PORT: u16 = 3;
/// The nested netlink attributes that lead to the TCP state of a conntrack entry: `CTA_PROTOINFO`, `CTA_PROTOINFO_TCP` and
/// `CTA_PROTOINFO_TCP_STATE`. Entries for other protocols do not have them.
const TCP_STATE_ATTRIBUTE_PATH: [u16; 3] = [4, 1, 1];
/// The status bit of a conntrack entry whose destination is rewritten by DNAT, from linux/netfilter/nf_conntrack_common.h.
const IPS_DST_NAT: u32 = 1 << 5;

// The conntrack TCP states in which the client may still believe that the connection is open, from linux/netfilter/nf_conntrack_tcp.h.
const TCP_CONNTRACK_SYN_RECV: u8 = 2;
const TCP_CONNTRACK_ESTABLISHED: u8 = 3;
const TCP_CONNTRACK_FIN_WAIT: u8 = 4;
const TCP_CONNTRACK_CLOSE_WAIT: u8 = 5;

/// A TCP connection that this node forwards by DNAT, as read from the kernel's conntrack table.
#[derive(Clone, Debug)]
pub(crate) struct DnatConnection {
    /// The IP address to which the client has connected, before DNAT rewrote it.
    pub(crate) address: IpAddr,
    pub(crate) connection: Connection,
    /// Whether the client or the server has started to close the connection by sending a FIN.
    pub(crate) is_closing: bool,
    /// The encoded netlink attributes (the original tuple and the zone) that identify this conntrack entry in a request to delete it.
    key: Vec<Vec<u8>>,
}

impl DnatConnection {
    /// Returns the open TCP connections that clients have made to one of these addresses, and that this node forwards by DNAT.
    pub(crate) fn to(addresses: &[IpAddr]) -> io::Result<Vec<Self>> {
        let mut found = Vec::new();
        // Return early if the conntrack table is missing or empty. Otherwise the netlink request would make the kernel load the conntrack
        // modules on a node that does not use them.
        let count = fs::read_to_string("/proc/sys/net/netfilter/nf_conntrack_count");
        if !count.is_ok_and(|it| it.trim() != "0") {
            return Ok(found);
        }
        let mut kernel = Kernel::open(NETFILTER)?;
        for family in BTreeSet::from_iter(addresses.iter().copied().map(netlink::family)) {
            // Ask the kernel for DNAT entries only. Kernels before 5.15 ignore this filter, so `read` checks each entry's status again.
            let filter = [CTA_STATUS, CTA_STATUS_MASK].map(|kind| number(kind, IPS_DST_NAT));
            let request = (
                CONNTRACK_GET_MESSAGE,
                NLM_F_DUMP,
                build_netfilter_payload(family, &filter),
            );
            kernel.ask([request], |answer| {
                let entry = answer.get(4..).and_then(Self::read);
                found.extend(entry.filter(|it| addresses.contains(&it.address)));
            })?;
        }
        Ok(found)
    }

    /// Deletes these connections from the conntrack table. That is needed before their clients can be reset: while an entry exists, NAT
    /// changes the source port of any packet that this node itself sends from the same address and port to that client.
    pub(crate) fn delete<'f>(all: impl Iterator<Item = &'f Self>) -> io::Result<()> {
        let mut all = all.peekable();
        if all.peek().is_none() {
            return Ok(());
        }
        let mut kernel = Kernel::open(NETFILTER)?;
        for entry in all {
            let body = build_netfilter_payload(netlink::family(entry.address), &entry.key);
            match kernel.ask([(CONNTRACK_DELETE_MESSAGE, NLM_F_ACK, body)], |_| {}) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                answer => answer?,
            }
        }
        Ok(())
    }

    fn read(entry: &[u8]) -> Option<Self> {
        let status = u32::from_be_bytes(*find(entry, &[CTA_STATUS])?.first_chunk()?);
        let state = *find(entry, &TCP_STATE_ATTRIBUTE_PATH)?.first()?;
        if status & IPS_DST_NAT == 0
            || ![
                TCP_CONNTRACK_SYN_RECV,
                TCP_CONNTRACK_ESTABLISHED,
                TCP_CONNTRACK_FIN_WAIT,
                TCP_CONNTRACK_CLOSE_WAIT,
            ]
            .contains(&state)
        {
            return None;
        }
        let tuple = find(entry, &[CTA_TUPLE_ORIG])?;
        let ip = |v4, v6| match find(tuple, &[CTA_TUPLE_IP, v4]) {
            Some(bytes) => Some(IpAddr::from(*bytes.first_chunk::<4>()?)),
            None => Some(IpAddr::from(
                *find(tuple, &[CTA_TUPLE_IP, v6])?.first_chunk::<16>()?,
            )),
        };
        let port = |kind| {
            Some(u16::from_be_bytes(
                *find(tuple, &[CTA_TUPLE_PROTO, kind])?.first_chunk()?,
            ))
        };
        let (client, address) = (ip(1, 3)?, ip(2, 4)?);
        let mut key = vec![nested(CTA_TUPLE_ORIG, &[tuple.to_vec()])];
        key.extend(find(entry, &[CTA_ZONE]).map(|zone| attribute(CTA_ZONE, zone)));
        Some(Self {
            address,
            connection: Connection::new(
                (client, port(CTA_PROTO_SRC_PORT)?),
                port(CTA_PROTO_DST_PORT)?,
            ),
            is_closing: state >= TCP_CONNTRACK_FIN_WAIT,
            key,
        })
    }
}
