//! Holds back what a TCP server sends to its clients. The kernel keeps the data, and sends it after the hold has ended.
//!
//! For port 5432, a service at 192.0.2.100 and a replica at 192.0.2.2, `nft list ruleset` shows rules like these during a hold:
//!
//! ```text
//! output: tcp sport 5432 tcp flags rst accept
//!         tcp sport 5432 tcp doff 8 ip length 52 accept
//!         tcp sport 5432 ip saddr 192.0.2.100 drop
//!         tcp sport 5432 ip daddr 192.0.2.2 accept
//!         tcp sport 5432 drop
//! ```

use crate::{
    Socket,
    netlink::{self, nested, number},
    nftables::{
        LOCAL_OUT, NFT_CMP_EQ, NFT_CMP_NEQ, NFT_PAYLOAD_NETWORK_HEADER,
        NFT_PAYLOAD_TRANSPORT_HEADER, NFT_REG32_00, Table, commit, compare, expression,
        is_of_family, is_of_protocol, load, octets, value,
    },
};
use std::{io, net::IpAddr};

const NFPROTO_INET: u8 = 1;
const NF_DROP: u32 = 0;
const NF_ACCEPT: u32 = 1;
const TCP: u8 = 6;
const CHAIN: &str = "output";

/// The hold on the answers from one port.
#[derive(Clone, Copy, Debug)]
pub struct Hold(u16);

impl Hold {
    /// This changes nothing in the kernel yet.
    #[must_use]
    pub fn of(port: u16) -> Self {
        Self(port)
    }

    /// Returns whether the answers are held.
    ///
    /// # Errors
    /// The kernel lacks nftables, or does not allow this process to use them.
    pub fn is_on(self) -> io::Result<bool> {
        self.table().exists()
    }

    /// Begins the hold, unless it is on. What goes to the `spared` addresses is not held, unless it comes from one of the `served` ones.
    ///
    /// # Errors
    /// As [`Self::is_on`].
    pub fn begin(self, served: &[IpAddr], spared: &[IpAddr]) -> io::Result<()> {
        let table = self.table();
        if table.exists()? {
            return Ok(());
        }
        let port = vec![
            load(NFT_REG32_00, NFT_PAYLOAD_TRANSPORT_HEADER, 0, 2),
            compare(NFT_CMP_EQ, &self.0.to_be_bytes()),
        ];
        let rule = |condition, code| {
            table.rule(
                CHAIN,
                &[
                    is_of_protocol(TCP),
                    port.clone(),
                    condition,
                    vec![verdict(code)],
                ]
                .concat(),
            )
        };
        // The chain runs before any that could change the addresses.
        let mut requests = vec![
            table.creation(),
            table.chain(CHAIN, "filter", LOCAL_OUT, -400),
            rule(is_reset(), NF_ACCEPT),
        ];
        requests.extend(without_data().map(|it| rule(it, NF_ACCEPT)));
        requests.extend(served.iter().map(|it| rule(has_address(*it, 0), NF_DROP)));
        requests.extend(spared.iter().map(|it| rule(has_address(*it, 1), NF_ACCEPT)));
        requests.push(rule(Vec::new(), NF_DROP));
        commit(requests)
    }

    /// Ends the hold, so that the clients get their answers.
    ///
    /// # Errors
    /// The kernel does not allow the change.
    pub fn release(self) -> io::Result<()> {
        self.table().delete()
    }

    /// Ends a hold whose answers must never arrive. All connections to the port are reset, also those whose server has ended.
    ///
    /// # Errors
    /// The kernel cannot end connections. The hold then stays.
    pub fn discard(self) -> io::Result<()> {
        if matches!(self.is_on(), Ok(true)) {
            Socket::destroy(&Socket::sending_from(self.0)?)?;
        }
        self.release()
    }

    fn table(self) -> Table {
        Table {
            family: NFPROTO_INET,
            name: format!("systole-hold-{}", self.0),
        }
    }
}

/// Matches the source address of a packet if `end` is 0, and its destination address if `end` is 1.
fn has_address(address: IpAddr, end: u32) -> Vec<Vec<u8>> {
    let (source, length) = if address.is_ipv4() { (12, 4) } else { (8, 16) };
    let own = vec![
        load(
            NFT_REG32_00,
            NFT_PAYLOAD_NETWORK_HEADER,
            source + end * length,
            length,
        ),
        compare(NFT_CMP_EQ, &octets(address)),
    ];
    [is_of_family(netlink::family(address)), own].concat()
}

/// Matches the segments that carry no data, for each family and each length of the TCP header. A client of PostgreSQL cancels a
/// statement through a new connection, and would hang if that were neither opened nor closed.
fn without_data() -> impl Iterator<Item = Vec<Vec<u8>>> {
    // The length in the header of IPv4 includes that header.
    let families = [
        (IpAddr::from([0; 4]), 2, 20),
        (IpAddr::from([0_u8; 16]), 4, 0),
    ];
    families.into_iter().flat_map(|(any, offset, own_bytes)| {
        (5..=15_u8).map(move |words| {
            let length: u16 = own_bytes + 4 * u16::from(words);
            let own = vec![
                load(NFT_REG32_00, NFT_PAYLOAD_TRANSPORT_HEADER, 12, 1),
                compare(NFT_CMP_EQ, &[words << 4]),
                load(NFT_REG32_00, NFT_PAYLOAD_NETWORK_HEADER, offset, 2),
                compare(NFT_CMP_EQ, &length.to_be_bytes()),
            ];
            [is_of_family(netlink::family(any)), own].concat()
        })
    })
}

fn is_reset() -> Vec<Vec<u8>> {
    let ([source, destination, length, mask, xor], flags_offset, reset) = ([1, 2, 3, 4, 5], 13, 4);
    let masking = [
        number(source, NFT_REG32_00),
        number(destination, NFT_REG32_00),
        number(length, 1),
        value(mask, &[reset]),
        value(xor, &[0]),
    ];
    vec![
        load(NFT_REG32_00, NFT_PAYLOAD_TRANSPORT_HEADER, flags_offset, 1),
        expression("bitwise", &masking),
        compare(NFT_CMP_NEQ, &[0]),
    ]
}

fn verdict(code: u32) -> Vec<u8> {
    let ([register, data], verdict_register, as_verdict) = ([1, 2], 0, 2);
    let data = nested(data, &[nested(as_verdict, &[number(1, code)])]);
    expression("immediate", &[number(register, verdict_register), data])
}
