//! Makes UDP servers reply from the virtual IP address to which the client sent its request.
//!
//! If a server listens on all addresses and does not choose a source address, the kernel sends its replies from the node's own address, and
//! most clients drop them. To correct that, an nftables table remembers the client's address, the client's port and the server's port of
//! each request to the virtual address. It then rewrites the source address of the matching replies.
//!
//! The table needs neither the program `nft` nor connection tracking. It drops no packets, and has no effect on a node that does not have
//! the address. For 192.0.2.100, `nft list ruleset` shows these rules:
//!
//! ```text
//! input:  ip daddr 192.0.2.100 update @asked { ip saddr . udp sport . udp dport }
//!         ip daddr != 192.0.2.100 delete @asked { ip saddr . udp sport . udp dport }
//! output: ip saddr != 192.0.2.100 ip daddr . udp dport . udp sport @asked ip saddr set 192.0.2.100
//! ```

use crate::{
    netlink::{self, Request, attribute, nested, number},
    nftables::{
        LOCAL_IN, LOCAL_OUT, NFT_CMP_EQ, NFT_CMP_NEQ, NFT_PAYLOAD_NETWORK_HEADER,
        NFT_PAYLOAD_TRANSPORT_HEADER, NFT_REG32_00, Table, commit, compare, expression,
        is_of_protocol, load, octets, text, value,
    },
};
use netlink_packet_core::NLM_F_CREATE;
use std::{io, net::IpAddr};

/// How long the nftables set remembers a client after the client's last datagram to the virtual address.
const TIMEOUT_MS: u64 = 60_000;
/// The maximum number of client sockets in the nftables set. Once the set is full, replies to further clients keep their uncorrected source address.
const MAX_TRACKED_CLIENT_SOCKETS: u32 = 1 << 20;
const SET: &str = "asked";

// Constants from linux/netfilter/nf_tables.h.
const NFT_MSG_NEWSET: u8 = 9;
const NFT_DYNSET_OP_UPDATE: u32 = 1;
const NFT_DYNSET_OP_DELETE: u32 = 2;
const UDP: u8 = 17;

/// A handle for the nftables table that makes one virtual IP address the source of the UDP replies to its clients.
#[derive(Clone, Copy, Debug)]
pub struct UdpReplySourceRules(IpAddr);

/// Selects the source or the destination of a datagram. The value is the position of that address or port in its header: the source comes first.
#[derive(Clone, Copy)]
enum End {
    Source = 0,
    Destination = 1,
}

impl UdpReplySourceRules {
    /// Returns the handle for the table that makes UDP replies come from `address`. This changes nothing in the kernel yet.
    #[must_use]
    pub fn of(address: IpAddr) -> Self {
        Self(address)
    }

    /// Creates the nftables table that corrects the source address of UDP replies. Does nothing if the table already exists.
    ///
    /// # Errors
    /// The kernel lacks nftables, or does not allow the change.
    pub fn install(self) -> io::Result<()> {
        let table = self.table();
        if table.exists()? {
            return Ok(());
        }
        let asks = |comparison, operation| {
            let (key, change) = (
                self.load_key(End::Source, End::Destination),
                modify_client_set_expression(operation),
            );
            [
                self.match_udp_address_expressions(End::Destination, comparison),
                key,
                vec![change],
            ]
            .concat()
        };
        let answers = [
            self.match_udp_address_expressions(End::Source, NFT_CMP_NEQ),
            self.load_key(End::Destination, End::Source),
            vec![client_set_lookup_expression()],
            self.rewrite_source_address_expressions(),
        ];
        commit(vec![
            table.creation(),
            self.set(),
            // Priority 200 runs this chain after the usual firewall chains, so that datagrams that the firewall drops do not fill the set of clients.
            table.chain("input", "filter", LOCAL_IN, 200),
            // Priority -300 runs this chain before connection tracking, which therefore sees the corrected source address and recognises
            // the datagram as a reply.
            table.chain("output", "route", LOCAL_OUT, -300),
            table.rule("input", &asks(NFT_CMP_EQ, NFT_DYNSET_OP_UPDATE)),
            table.rule("input", &asks(NFT_CMP_NEQ, NFT_DYNSET_OP_DELETE)),
            table.rule("output", &answers.concat()),
        ])
    }

    /// Deletes the nftables table that corrects the source address of UDP replies. Does nothing if the table does not exist.
    ///
    /// # Errors
    /// The kernel does not allow the change.
    pub fn uninstall(self) -> io::Result<()> {
        self.table().delete()
    }

    /// The colons of an IPv6 address become underscores in the name, because `nft` cannot parse a name with a colon.
    fn table(self) -> Table {
        Table {
            family: netlink::family(self.0),
            name: format!("systole-{}", self.0).replace(':', "_"),
        }
    }

    fn set(self) -> Request {
        let [name, flags, key_type, key_length, description, id, timeout] = [2, 3, 4, 5, 9, 10, 11];
        let (has_timeout, is_dynamic, size) = (0x10, 0x20, 1);
        // These are the ids that the program `nft` has for its data types: IPv4 address (7), IPv6 address (8) and port (13). With them,
        // `nft list` can print the set's keys as an address and two ports.
        let (address_type, port_type) = (if self.0.is_ipv4() { 7 } else { 8 }, 13);
        let attributes = [
            text(name, SET),
            number(flags, has_timeout | is_dynamic),
            number(key_type, address_type << 12 | port_type << 6 | port_type),
            number(key_length, self.length() + 8),
            nested(description, &[number(size, MAX_TRACKED_CLIENT_SOCKETS)]),
            number(id, 1),
            attribute(timeout, &TIMEOUT_MS.to_be_bytes()),
        ];
        self.table()
            .request(NFT_MSG_NEWSET, NLM_F_CREATE, &attributes)
    }

    /// Returns the nftables expressions that match a UDP datagram whose source or destination address (`end`) equals the virtual address,
    /// or differs from it, depending on `comparison`.
    fn match_udp_address_expressions(self, end: End, comparison: u32) -> Vec<Vec<u8>> {
        let address = vec![
            load(
                NFT_REG32_00,
                NFT_PAYLOAD_NETWORK_HEADER,
                self.offset(end),
                self.length(),
            ),
            compare(comparison, &octets(self.0)),
        ];
        [is_of_protocol(UDP), address].concat()
    }

    /// Returns the nftables expressions that load the key for the set of clients into registers: the client's address, the client's port
    /// and the server's port. The arguments say which end of the datagram is the client and which is the server.
    fn load_key(self, client: End, server: End) -> Vec<Vec<u8>> {
        let after_address = NFT_REG32_00 + self.length() / 4;
        vec![
            load(
                NFT_REG32_00,
                NFT_PAYLOAD_NETWORK_HEADER,
                self.offset(client),
                self.length(),
            ),
            load(
                after_address,
                NFT_PAYLOAD_TRANSPORT_HEADER,
                client as u32 * 2,
                2,
            ),
            load(
                after_address + 1,
                NFT_PAYLOAD_TRANSPORT_HEADER,
                server as u32 * 2,
                2,
            ),
        ]
    }

    fn rewrite_source_address_expressions(self) -> Vec<Vec<u8>> {
        let [
            base,
            offset,
            length,
            register,
            checksum_type,
            checksum_offset,
            checksum_flags,
        ] = [2, 3, 4, 5, 6, 7, 8];
        // Changing the source address invalidates checksums, so the kernel is told to update them. Only IPv4 has a checksum in its IP
        // header, at offset 10. The UDP checksum covers the source address in both IPv4 and IPv6.
        let (has_checksum, covers_source) = (u32::from(self.0.is_ipv4()), 1);
        let writing = [
            number(base, NFT_PAYLOAD_NETWORK_HEADER),
            number(offset, self.offset(End::Source)),
            number(length, self.length()),
            number(register, NFT_REG32_00),
            number(checksum_type, has_checksum),
            number(checksum_offset, has_checksum * 10),
            number(checksum_flags, covers_source),
        ];
        let loading = [number(1, NFT_REG32_00), value(2, &octets(self.0))];
        vec![
            expression("immediate", &loading),
            expression("payload", &writing),
        ]
    }

    /// Returns the byte offset of the source or destination address in the IPv4 or IPv6 header.
    fn offset(self, end: End) -> u32 {
        let source = if self.0.is_ipv4() { 12 } else { 8 };
        source + end as u32 * self.length()
    }

    fn length(self) -> u32 {
        octets(self.0).len() as u32
    }
}

fn modify_client_set_expression(change: u32) -> Vec<u8> {
    let [set, operation, key] = [1, 3, 4];
    expression(
        "dynset",
        &[
            text(set, SET),
            number(operation, change),
            number(key, NFT_REG32_00),
        ],
    )
}

fn client_set_lookup_expression() -> Vec<u8> {
    let [set, key] = [1, 2];
    expression("lookup", &[text(set, SET), number(key, NFT_REG32_00)])
}
