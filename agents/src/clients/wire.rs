//! Sends and receives packets for an address, whether or not this node has it.

use super::segment::Segment;
use nix::{libc, net::if_::if_nametoindex};
use socket2::{Domain, Protocol, SockFilter, Socket, Type};
use std::{
    io::{self, Read as _},
    net::{IpAddr, SocketAddr, SocketAddrV6},
    os::fd::{AsFd as _, OwnedFd},
    process::Stdio,
    time::Instant,
};

/// Enough for the longest header of IPv4, and that of TCP.
const HEADERS_BYTES: u32 = 80;

pub(super) struct Sender {
    socket: Socket,
    address: IpAddr,
    /// The interface's index, which a link-local address needs.
    scope: u32,
}

impl Sender {
    pub(super) fn open(address: IpAddr, interface: &str) -> io::Result<Self> {
        let family = Domain::for_address((address, 0).into());
        let sender = Self {
            socket: Socket::new(family, Type::RAW, Some(libc::IPPROTO_RAW.into()))?,
            address,
            scope: if_nametoindex(interface)?,
        };
        // This only chooses the route, and fails once the address is gone.
        let _ = sender.socket.bind(&sender.at(address).into());
        Ok(sender)
    }

    /// A client that cannot be reached must not keep the others waiting.
    pub(super) fn send(&self, segment: &Segment) {
        let to = self.at(segment.connection.client).into();
        if let Some(packet) = segment.packet(self.address) {
            let _ = (self.socket).send_to_with_flags(&packet, &to, libc::MSG_DONTWAIT);
        }
    }

    fn at(&self, ip: IpAddr) -> SocketAddr {
        match ip {
            IpAddr::V4(ip) => (ip, 0).into(),
            IpAddr::V6(ip) => SocketAddrV6::new(ip, 0, 0, self.scope).into(),
        }
    }
}

/// Gets a copy of the headers of each packet for the address that is sent to this node's interface.
pub(super) struct Tap(Socket);

impl Tap {
    pub(super) fn open(address: IpAddr, interface: &str) -> io::Result<Self> {
        let (protocol, offset, bytes) = match address {
            IpAddr::V4(ip) => (libc::ETH_P_IP, 16, ip.octets().to_vec()),
            IpAddr::V6(ip) => (libc::ETH_P_IPV6, 24, ip.octets().to_vec()),
        };
        let about = |what: i32| (libc::SKF_AD_OFF + what).cast_unsigned();
        let mut wanted = vec![
            (about(libc::SKF_AD_IFINDEX), if_nametoindex(interface)?),
            (about(libc::SKF_AD_PKTTYPE), libc::PACKET_HOST.into()),
        ];
        let words = bytes.as_chunks().0.iter().map(|it| u32::from_be_bytes(*it));
        wanted.extend((offset..).step_by(4).zip(words));
        let protocol = Protocol::from(i32::from((protocol as u16).to_be()));
        let socket = Socket::new(Domain::PACKET, Type::DGRAM, Some(protocol))?;
        socket.attach_filter(&filter(&wanted))?;
        Ok(Self(socket))
    }

    /// The tap that another process has passed to this one, with the packets that have arrived since.
    pub(super) fn from_input() -> io::Result<Self> {
        Ok(Self(io::stdin().as_fd().try_clone_to_owned()?.into()))
    }

    /// Waits for the next packet.
    pub(super) fn next(&self, until: Instant) -> Option<Vec<u8>> {
        let left = until.checked_duration_since(Instant::now())?;
        // A limit of zero microseconds would be none.
        let left = Some(left).filter(|it| it.as_millis() > 0)?;
        self.0.set_read_timeout(Some(left)).ok()?;
        let mut packet = vec![0; HEADERS_BYTES as usize];
        let length = (&self.0).read(&mut packet).ok()?;
        packet.truncate(length);
        Some(packet)
    }
}

impl From<Tap> for Stdio {
    fn from(tap: Tap) -> Self {
        OwnedFd::from(tap.0).into()
    }
}

/// A program of the classic packet filter that lets a packet pass if it has each of these words at its offset.
fn filter(wanted: &[(u32, u32)]) -> Vec<SockFilter> {
    let step = |code: u32, skipped_if_true, k| SockFilter::new(code as u16, skipped_if_true, 0, k);
    let comparisons = wanted.iter().flat_map(|(offset, word)| {
        [
            step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, *offset),
            step(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, 1, *word),
            step(libc::BPF_RET, 0, 0),
        ]
    });
    let passing = step(libc::BPF_RET, 0, HEADERS_BYTES);
    comparisons.chain([passing]).collect()
}
