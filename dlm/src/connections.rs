//! Finds the kernel's own connections to the other members in the table of TCP sockets.

use crate::{cannot, kernel::unless};
use dlm_core::health::Connections;
use host::sockets::{Protocol, Socket, State};
use protocol::lockspaces::KERNEL_PORT;
use std::{
    io::{self, ErrorKind},
    net::IpAddr,
    path::Path,
};

/// Reads the table of the family of this address.
pub(crate) fn of_kernel(own: IpAddr) -> io::Result<Connections> {
    let found = Protocol::Tcp.sockets_of_family(own).map(among);
    unless(ErrorKind::NotFound, found)
        .map_err(cannot("read the sockets in", Path::new("/proc/net")))
}

fn among(sockets: impl Iterator<Item = Socket>) -> Connections {
    let mut all = Connections::new();
    for socket in sockets.filter(|it| [it.local.port(), it.peer.port()].contains(&KERNEL_PORT)) {
        let is_stuck = match socket.state {
            State::SynSent => true,
            State::Established => socket.retransmissions > 0,
            _ => continue,
        };
        // Two kernels that call each other at the same moment use both connections.
        *all.entry(socket.peer.ip().to_string()).or_default() |= is_stuck;
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_kernels_open_connections_count_and_one_that_repeats_itself_is_stuck() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 010200C0:5248 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 0
   1: 010200C0:5248 020200C0:A001 01 00000000:00000000 00:00000000 00000000     0        0 0
   2: 010200C0:A002 030200C0:5248 01 00000060:00000000 01:00000014 00000003     0        0 0
   3: 010200C0:5248 030200C0:A003 01 00000000:00000000 00:00000000 00000000     0        0 0
   4: 010200C0:A004 040200C0:5248 02 00000001:00000000 01:00000014 00000000     0        0 0
   5: 010200C0:A005 020200C0:5248 04 00000001:00000000 01:00000014 00000005     0        0 0
   6: 010200C0:A006 050200C0:0016 01 00000001:00000000 01:00000014 00000005     0        0 0
   7: B80D0120000000000000000001000000:5248 B80D0120000000000000000002000000:A007 01 00000000:00000000 00:00000000 00000000 0 0 0";
        let expected = [
            ("192.0.2.2", false),
            ("192.0.2.3", true),
            ("192.0.2.4", true),
            ("2001:db8::2", false),
        ];
        assert_eq!(
            among(table.lines().filter_map(Socket::parse)),
            expected.map(|(peer, is)| (peer.to_owned(), is)).into()
        );
    }
}
