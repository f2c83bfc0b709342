//! Builds the netlink requests that change a table of nftables, so that the program `nft` is not needed.

use crate::netlink::{Kernel, Request, attribute, build_netfilter_payload, nested, number};
use netlink_packet_core::{NLM_F_ACK, NLM_F_APPEND, NLM_F_CREATE, NLM_F_EXCL};
use rustix::net::netlink::NETFILTER;
use std::{io, net::IpAddr};

// Constants from linux/netfilter/nf_tables.h and nfnetlink.h. The numbers of netlink attributes are not listed here: each function that
// needs some defines them as local variables.
const NFNL_SUBSYS_NFTABLES: u8 = 10;
const NFNL_MSG_BATCH_BEGIN: u16 = 16;
const NFNL_MSG_BATCH_END: u16 = 17;
const NFT_MSG_NEWTABLE: u8 = 0;
const NFT_MSG_GETTABLE: u8 = 1;
const NFT_MSG_DELTABLE: u8 = 2;
const NFT_MSG_NEWCHAIN: u8 = 3;
const NFT_MSG_NEWRULE: u8 = 6;
const NFT_META_NFPROTO: u32 = 15;
const NFT_META_L4PROTO: u32 = 16;
pub(crate) const NFT_CMP_EQ: u32 = 0;
pub(crate) const NFT_CMP_NEQ: u32 = 1;
pub(crate) const NFT_PAYLOAD_NETWORK_HEADER: u32 = 1;
pub(crate) const NFT_PAYLOAD_TRANSPORT_HEADER: u32 = 2;
/// The first of the 32-bit registers of nftables, in which one expression of a rule leaves data for the next.
pub(crate) const NFT_REG32_00: u32 = 8;
/// The hooks for the packets to this host, and for those from it.
pub(crate) const LOCAL_IN: u32 = 1;
pub(crate) const LOCAL_OUT: u32 = 3;

/// A table, which need not exist.
pub(crate) struct Table {
    pub(crate) family: u8,
    pub(crate) name: String,
}

impl Table {
    pub(crate) fn exists(&self) -> io::Result<bool> {
        match Kernel::open(NETFILTER)?.ask([self.request(NFT_MSG_GETTABLE, NLM_F_ACK, &[])], |_| {})
        {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            answer => answer.map(|()| true),
        }
    }

    /// Does nothing if the table does not exist.
    pub(crate) fn delete(&self) -> io::Result<()> {
        match self.exists() {
            Ok(true) => commit(vec![self.request(NFT_MSG_DELTABLE, 0, &[])]),
            _ => Ok(()),
        }
    }

    pub(crate) fn creation(&self) -> Request {
        self.request(NFT_MSG_NEWTABLE, NLM_F_CREATE | NLM_F_EXCL, &[])
    }

    /// Every type of request has the table's name as its first attribute.
    pub(crate) fn request(&self, kind: u8, flags: u16, attributes: &[Vec<u8>]) -> Request {
        let body =
            build_netfilter_payload(self.family, &[&[text(1, &self.name)], attributes].concat());
        (
            u16::from_be_bytes([NFNL_SUBSYS_NFTABLES, kind]),
            flags,
            body,
        )
    }

    pub(crate) fn chain(
        &self,
        own_name: &str,
        own_type: &str,
        hook_number: u32,
        priority: i32,
    ) -> Request {
        let [name, hook, kind] = [3, 4, 7];
        let place = [number(1, hook_number), number(2, priority.cast_unsigned())];
        let attributes = [
            text(name, own_name),
            nested(hook, &place),
            text(kind, own_type),
        ];
        self.request(NFT_MSG_NEWCHAIN, NLM_F_CREATE, &attributes)
    }

    pub(crate) fn rule(&self, chain_name: &str, all: &[Vec<u8>]) -> Request {
        let [chain, expressions] = [2, 4];
        let attributes = [text(chain, chain_name), nested(expressions, all)];
        self.request(NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND, &attributes)
    }
}

/// Sends these nftables requests to the kernel as one batch. The kernel applies either all of them or none.
pub(crate) fn commit(mut changes: Vec<Request>) -> io::Result<()> {
    if let Some((_, flags, _)) = changes.last_mut() {
        *flags |= NLM_F_ACK;
    }
    let mark = |kind| vec![(kind, 0, vec![0, 0, 0, NFNL_SUBSYS_NFTABLES])];
    let batch = [
        mark(NFNL_MSG_BATCH_BEGIN),
        changes,
        mark(NFNL_MSG_BATCH_END),
    ]
    .concat();
    Kernel::open(NETFILTER)?.ask(batch, |_| {})
}

pub(crate) fn expression(kind: &str, attributes: &[Vec<u8>]) -> Vec<u8> {
    let [element, name, data] = [1, 1, 2];
    nested(element, &[text(name, kind), nested(data, attributes)])
}

pub(crate) fn load(register: u32, header: u32, offset: u32, length: u32) -> Vec<u8> {
    let numbered = (1..).zip([register, header, offset, length]);
    expression(
        "payload",
        &Vec::from_iter(numbered.map(|(kind, it)| number(kind, it))),
    )
}

pub(crate) fn compare(comparison: u32, bytes: &[u8]) -> Vec<u8> {
    let [register, operation, data] = [1, 2, 3];
    let attributes = [
        number(register, NFT_REG32_00),
        number(operation, comparison),
        value(data, bytes),
    ];
    expression("cmp", &attributes)
}

pub(crate) fn value(kind: u16, bytes: &[u8]) -> Vec<u8> {
    nested(kind, &[attribute(1, bytes)])
}

pub(crate) fn text(kind: u16, text: &str) -> Vec<u8> {
    attribute(kind, &[text.as_bytes(), &[0]].concat())
}

/// The expressions that match the packets of a transport protocol.
pub(crate) fn is_of_protocol(protocol: u8) -> Vec<Vec<u8>> {
    has_meta(NFT_META_L4PROTO, protocol)
}

/// The expressions that match the packets of a family of addresses.
pub(crate) fn is_of_family(family: u8) -> Vec<Vec<u8>> {
    has_meta(NFT_META_NFPROTO, family)
}

fn has_meta(which: u32, wanted: u8) -> Vec<Vec<u8>> {
    let [register, key] = [1, 2];
    let loading = [number(register, NFT_REG32_00), number(key, which)];
    vec![expression("meta", &loading), compare(NFT_CMP_EQ, &[wanted])]
}

pub(crate) fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    }
}
