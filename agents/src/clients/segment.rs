//! Reads and writes IP packets with a TCP segment that has no data (RFC 791, 8200 and 9293).

use connections::Connection;
use std::net::IpAddr;

const TCP: u8 = 6;
const HOPS: u8 = 64;
const HEADER_BYTES: u8 = 20;
const SYN: u8 = 2;
const RST: u8 = 4;
const ACK: u8 = 16;

/// A segment from a client to the address, or the other way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Segment {
    pub(super) connection: Connection,
    sequence: u32,
    acknowledged: u32,
    flags: u8,
}

impl Segment {
    /// An ACK whose numbers are almost certainly wrong. If they are right, it changes nothing. A client's firewall may drop it for
    /// those numbers, so every other round adds a SYN, which passes and gets the same answer (RFC 5961, 4.2).
    pub(super) fn tickle(connection: Connection, round: u32) -> Self {
        let number = round << 30;
        Self {
            connection,
            sequence: number,
            acknowledged: number,
            flags: if round % 2 == 1 { SYN | ACK } else { ACK },
        }
    }

    /// Reads the beginning of a packet, if that is TCP for this address.
    pub(super) fn read(packet: &[u8], address: IpAddr) -> Option<Self> {
        let (protocol, client, to, tcp) = match packet.first()? >> 4 {
            // Only the first fragment has the header.
            4 if u16::from_be_bytes(at(packet, 6)?) & 0x1fff == 0 => {
                let [from, to] = [12, 16].map(|it| at::<4>(packet, it).map(IpAddr::from));
                let length = usize::from(packet[0] & 15) * 4;
                (packet.get(9)?, from?, to?, packet.get(length..)?)
            }
            6 => {
                let [from, to] = [8, 24].map(|it| at::<16>(packet, it).map(IpAddr::from));
                (packet.get(6)?, from?, to?, packet.get(40..)?)
            }
            _ => return None,
        };
        let [client_port, port] = [0, 2].map(|it| at(tcp, it).map(u16::from_be_bytes));
        let segment = Self {
            connection: Connection::new((client, client_port?), port?),
            sequence: u32::from_be_bytes(at(tcp, 4)?),
            acknowledged: u32::from_be_bytes(at(tcp, 8)?),
            flags: *tcp.get(13)?,
        };
        (*protocol == TCP && to == address).then_some(segment)
    }

    /// Whether it asks for a new connection.
    pub(super) fn opens(&self) -> bool {
        self.flags & (SYN | RST | ACK) == SYN
    }

    /// The answer of a host that has no such connection (RFC 9293, 3.10.7.1).
    pub(super) fn reset(self) -> Option<Self> {
        let (sequence, acknowledged, flags) = match self.flags & (RST | ACK) {
            ACK => (self.acknowledged, 0, RST),
            _ if self.opens() => (0, self.sequence.wrapping_add(1), RST | ACK),
            _ => return None,
        };
        Some(Self {
            sequence,
            acknowledged,
            flags,
            ..self
        })
    }

    /// The packet from this address to the client. The kernel adds the checksum of an IPv4 header.
    pub(super) fn packet(&self, address: IpAddr) -> Option<Vec<u8>> {
        let (head, ends) = match (address, self.connection.client) {
            (IpAddr::V4(from), IpAddr::V4(to)) => (
                vec![0x45, 0, 0, 2 * HEADER_BYTES, 0, 0, 0x40, 0, HOPS, TCP, 0, 0],
                [from.octets(), to.octets()].concat(),
            ),
            (IpAddr::V6(from), IpAddr::V6(to)) => (
                vec![0x60, 0, 0, 0, 0, HEADER_BYTES, TCP, HOPS],
                [from.octets(), to.octets()].concat(),
            ),
            _ => return None,
        };
        let tcp = |checksum: u16| {
            let ports = [self.connection.port, self.connection.client_port].map(u16::to_be_bytes);
            let numbers = [self.sequence, self.acknowledged].map(u32::to_be_bytes);
            // The length of the header in words, the flags and the window; then the checksum and the urgent pointer.
            let rest = [[5 << 4, self.flags], [4, 0], checksum.to_be_bytes(), [0, 0]];
            [
                ports.as_flattened(),
                numbers.as_flattened(),
                rest.as_flattened(),
            ]
            .concat()
        };
        let sum = checksum(&[&ends[..], &[0, TCP, 0, HEADER_BYTES], &tcp(0)].concat());
        Some([head, ends, tcp(sum)].concat())
    }
}

fn at<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}

/// The checksum of RFC 1071, for a few whole words.
fn checksum(bytes: &[u8]) -> u16 {
    let words = bytes.as_chunks().0.iter().map(|it| u16::from_be_bytes(*it));
    !words.fold(0, |sum: u16, word| {
        let (sum, carries) = sum.overflowing_add(word);
        sum + u16::from(carries)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What the address makes of a segment that a client has sent with these flags.
    fn received(client: &str, address: &str, flags: u8) -> (Vec<u8>, IpAddr) {
        let [client, address] = [client, address].map(|it| it.parse().unwrap());
        let sent = Segment {
            connection: Connection::new((address, 80), 40_000),
            sequence: u32::MAX,
            acknowledged: 7,
            flags,
        };
        (sent.packet(client).unwrap(), address)
    }

    #[test]
    fn a_reset_has_the_numbers_that_the_client_expects_and_answers_no_reset() {
        for ends in [["192.0.2.9", "192.0.2.1"], ["2001:db8::9", "2001:db8::1"]] {
            let answer = |flags| {
                let (packet, address) = received(ends[0], ends[1], flags);
                let reset = Segment::read(&packet, address).unwrap().reset()?;
                let client = (ends[0].parse().unwrap(), 40_000);
                assert_eq!(reset.connection, Connection::new(client, 80));
                Some((reset.sequence, reset.acknowledged, reset.flags))
            };
            assert_eq!(answer(ACK), Some((7, 0, RST)));
            assert_eq!(answer(SYN), Some((0, 0, RST | ACK)));
            assert_eq!([answer(RST | ACK), answer(0)], [None, None]);
        }
    }

    #[test]
    fn a_packet_that_is_cut_short_or_for_another_address_is_ignored() {
        let (packet, address) = received("192.0.2.9", "192.0.2.1", SYN);
        assert!((0..34).all(|end| Segment::read(&packet[..end], address).is_none()));
        assert_eq!(Segment::read(&packet, [192, 0, 2, 2].into()), None);
    }

    #[test]
    fn the_checksum_is_that_of_the_standards_example() {
        let bytes = [0x00, 0x01, 0xf2, 0x03, 0xf4, 0xf5, 0xf6, 0xf7];
        assert_eq!(checksum(&bytes), !0xddf2);
    }
}
