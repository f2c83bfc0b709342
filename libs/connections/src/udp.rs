//! Has UDP servers answer from the address at which they were asked.
//!
//! If a server listens on all addresses and does not choose a source, the kernel gives its answers the node's own address, and most
//! clients drop them. So a table of nftables remembers which client's socket has asked which port of the address, and corrects the source
//! of the datagrams from that port to that socket. The table needs neither the program `nft` nor connection tracking, drops nothing, and
//! has no effect on a node that lacks the address. For 192.0.2.100, `nft list ruleset` shows these rules:
//!
//! ```text
//! input:  ip daddr 192.0.2.100 update @asked { ip saddr . udp sport . udp dport }
//!         ip daddr != 192.0.2.100 delete @asked { ip saddr . udp sport . udp dport }
//! output: ip saddr != 192.0.2.100 ip daddr . udp dport . udp sport @asked ip saddr set 192.0.2.100
//! ```

use crate::netlink::{self, Kernel, Request, attribute, nested, number, to_netfilter};
use netlink_packet_core::{NLM_F_ACK, NLM_F_APPEND, NLM_F_CREATE, NLM_F_EXCL};
use rustix::net::netlink::NETFILTER;
use std::{io, net::IpAddr};

/// How long a client's socket is remembered after its last datagram.
const TIMEOUT_MS: u64 = 60_000;
/// The most sockets that are remembered. The answers to further ones stay as they are.
const MOST_SOCKETS: u32 = 1 << 20;
const SET: &str = "asked";

// The numbers of linux/netfilter/nf_tables.h and nfnetlink.h. Those of attributes are named where they are used.
const SUBSYSTEM: u8 = 10;
const BATCH_BEGIN: u16 = 16;
const BATCH_END: u16 = 17;
const NEW_TABLE: u8 = 0;
const GET_TABLE: u8 = 1;
const DELETE_TABLE: u8 = 2;
const NEW_CHAIN: u8 = 3;
const NEW_RULE: u8 = 6;
const NEW_SET: u8 = 9;
const EQUAL: u32 = 0;
const UNEQUAL: u32 = 1;
const UPDATE: u32 = 1;
const DELETE: u32 = 2;
const NETWORK_HEADER: u32 = 1;
const TRANSPORT_HEADER: u32 = 2;
/// The first of the registers of four bytes.
const REGISTER: u32 = 8;
const UDP: u8 = 17;

/// The table for one address.
#[derive(Clone, Copy, Debug)]
pub struct UdpAnswers(IpAddr);

/// One end of a datagram.
#[derive(Clone, Copy)]
enum End {
    Source = 0,
    Destination = 1,
}

impl UdpAnswers {
    /// Takes the address from which the answers are to come.
    #[must_use]
    pub fn of(address: IpAddr) -> Self {
        Self(address)
    }

    /// Adds the table, unless it exists.
    ///
    /// # Errors
    /// The kernel lacks nftables, or does not allow the change.
    pub fn correct(self) -> io::Result<()> {
        if self.exists()? {
            return Ok(());
        }
        let asks = |comparison, operation| {
            let (key, change) = (
                self.load_key(End::Source, End::Destination),
                change_set(operation),
            );
            [
                self.is_udp_with(End::Destination, comparison),
                key,
                vec![change],
            ]
            .concat()
        };
        let answers = [
            self.is_udp_with(End::Source, UNEQUAL),
            self.load_key(End::Destination, End::Source),
            vec![is_in_set()],
            self.set_source(),
        ];
        let (local_in, local_out) = (1, 3);
        commit(vec![
            self.request(NEW_TABLE, NLM_F_CREATE | NLM_F_EXCL, &[]),
            self.set(),
            // After a firewall, so that what it drops takes no room.
            self.chain("input", "filter", local_in, 200),
            // Before connection tracking, which then takes the datagram for the reply that it is.
            self.chain("output", "route", local_out, -300),
            self.rule("input", &asks(EQUAL, UPDATE)),
            self.rule("input", &asks(UNEQUAL, DELETE)),
            self.rule("output", &answers.concat()),
        ])
    }

    /// Deletes the table, if it exists.
    ///
    /// # Errors
    /// The kernel does not allow the change.
    pub fn leave_alone(self) -> io::Result<()> {
        match self.exists() {
            Ok(true) => commit(vec![self.request(DELETE_TABLE, 0, &[])]),
            _ => Ok(()),
        }
    }

    fn exists(self) -> io::Result<bool> {
        match Kernel::open(NETFILTER)?.ask([self.request(GET_TABLE, NLM_F_ACK, &[])], |_| {}) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            answer => answer.map(|()| true),
        }
    }

    /// In every kind of request, the first attribute names the table. `nft` can read no name with a colon.
    fn request(self, kind: u8, flags: u16, attributes: &[Vec<u8>]) -> Request {
        let table = text(1, &format!("systole-{}", self.0).replace(':', "_"));
        let body = to_netfilter(netlink::family(self.0), &[&[table], attributes].concat());
        (u16::from_be_bytes([SUBSYSTEM, kind]), flags, body)
    }

    fn set(self) -> Request {
        let [name, flags, key_type, key_length, description, id, timeout] = [2, 3, 4, 5, 9, 10, 11];
        let (has_timeout, is_dynamic, size) = (0x10, 0x20, 1);
        // By these numbers, `nft` shows an address and two ports.
        let (address_type, port_type) = (if self.0.is_ipv4() { 7 } else { 8 }, 13);
        let attributes = [
            text(name, SET),
            number(flags, has_timeout | is_dynamic),
            number(key_type, address_type << 12 | port_type << 6 | port_type),
            number(key_length, self.length() + 8),
            nested(description, &[number(size, MOST_SOCKETS)]),
            number(id, 1),
            attribute(timeout, &TIMEOUT_MS.to_be_bytes()),
        ];
        self.request(NEW_SET, NLM_F_CREATE, &attributes)
    }

    fn chain(self, own_name: &str, own_type: &str, hook_number: u32, priority: i32) -> Request {
        let [name, hook, kind] = [3, 4, 7];
        let place = [number(1, hook_number), number(2, priority.cast_unsigned())];
        let attributes = [
            text(name, own_name),
            nested(hook, &place),
            text(kind, own_type),
        ];
        self.request(NEW_CHAIN, NLM_F_CREATE, &attributes)
    }

    fn rule(self, chain_name: &str, all: &[Vec<u8>]) -> Request {
        let [chain, expressions] = [2, 4];
        let attributes = [text(chain, chain_name), nested(expressions, all)];
        self.request(NEW_RULE, NLM_F_CREATE | NLM_F_APPEND, &attributes)
    }

    /// Matches UDP, and compares one of its ends with the address.
    fn is_udp_with(self, end: End, comparison: u32) -> Vec<Vec<u8>> {
        let ([register, key], transport_protocol) = ([1, 2], 16);
        vec![
            expression(
                "meta",
                &[number(register, REGISTER), number(key, transport_protocol)],
            ),
            compare(EQUAL, &[UDP]),
            load(REGISTER, NETWORK_HEADER, self.offset(end), self.length()),
            compare(comparison, &self.bytes()),
        ]
    }

    /// Loads the client's address, the client's port and the server's port.
    fn load_key(self, client: End, server: End) -> Vec<Vec<u8>> {
        let after_address = REGISTER + self.length() / 4;
        vec![
            load(REGISTER, NETWORK_HEADER, self.offset(client), self.length()),
            load(after_address, TRANSPORT_HEADER, client as u32 * 2, 2),
            load(after_address + 1, TRANSPORT_HEADER, server as u32 * 2, 2),
        ]
    }

    fn set_source(self) -> Vec<Vec<u8>> {
        let [
            base,
            offset,
            length,
            register,
            checksum_type,
            checksum_offset,
            checksum_flags,
        ] = [2, 3, 4, 5, 6, 7, 8];
        // Only the header of IPv4 has a checksum. That of UDP covers the source in both families.
        let (has_checksum, covers_source) = (u32::from(self.0.is_ipv4()), 1);
        let writing = [
            number(base, NETWORK_HEADER),
            number(offset, self.offset(End::Source)),
            number(length, self.length()),
            number(register, REGISTER),
            number(checksum_type, has_checksum),
            number(checksum_offset, has_checksum * 10),
            number(checksum_flags, covers_source),
        ];
        let loading = [number(1, REGISTER), value(2, &self.bytes())];
        vec![
            expression("immediate", &loading),
            expression("payload", &writing),
        ]
    }

    /// Where the IP header has the address of this end.
    fn offset(self, end: End) -> u32 {
        let source = if self.0.is_ipv4() { 12 } else { 8 };
        source + end as u32 * self.length()
    }

    fn length(self) -> u32 {
        self.bytes().len() as u32
    }

    fn bytes(self) -> Vec<u8> {
        match self.0 {
            IpAddr::V4(ip) => ip.octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        }
    }
}

/// Makes all these changes, or none.
fn commit(mut changes: Vec<Request>) -> io::Result<()> {
    if let Some((_, flags, _)) = changes.last_mut() {
        *flags |= NLM_F_ACK;
    }
    let mark = |kind| vec![(kind, 0, vec![0, 0, 0, SUBSYSTEM])];
    let batch = [mark(BATCH_BEGIN), changes, mark(BATCH_END)].concat();
    Kernel::open(NETFILTER)?.ask(batch, |_| {})
}

fn expression(kind: &str, attributes: &[Vec<u8>]) -> Vec<u8> {
    let [element, name, data] = [1, 1, 2];
    nested(element, &[text(name, kind), nested(data, attributes)])
}

fn load(register: u32, header: u32, offset: u32, length: u32) -> Vec<u8> {
    let numbered = (1..).zip([register, header, offset, length]);
    expression(
        "payload",
        &Vec::from_iter(numbered.map(|(kind, it)| number(kind, it))),
    )
}

fn compare(comparison: u32, bytes: &[u8]) -> Vec<u8> {
    let [register, operation, data] = [1, 2, 3];
    let attributes = [
        number(register, REGISTER),
        number(operation, comparison),
        value(data, bytes),
    ];
    expression("cmp", &attributes)
}

fn change_set(change: u32) -> Vec<u8> {
    let [set, operation, key] = [1, 3, 4];
    expression(
        "dynset",
        &[
            text(set, SET),
            number(operation, change),
            number(key, REGISTER),
        ],
    )
}

fn is_in_set() -> Vec<u8> {
    let [set, key] = [1, 2];
    expression("lookup", &[text(set, SET), number(key, REGISTER)])
}

fn value(kind: u16, bytes: &[u8]) -> Vec<u8> {
    nested(kind, &[attribute(1, bytes)])
}

fn text(kind: u16, text: &str) -> Vec<u8> {
    attribute(kind, &[text.as_bytes(), &[0]].concat())
}
