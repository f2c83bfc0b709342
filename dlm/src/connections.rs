//! Finds the kernel's own connections to the other members in the table of TCP sockets.

use crate::{cannot, kernel::unless};
use dlm_core::health::Connections;
use protocol::lockspaces::KERNEL_PORT;
use std::{
    fs,
    io::{self, ErrorKind},
    net::IpAddr,
    path::Path,
};

const ESTABLISHED: &str = "01";
const CONNECTING: &str = "02";

/// Reads the table of the family of this address.
pub(crate) fn of_kernel(own: IpAddr) -> io::Result<Connections> {
    let path = Path::new(if own.is_ipv4() {
        "/proc/net/tcp"
    } else {
        "/proc/net/tcp6"
    });
    let table = unless(ErrorKind::NotFound, fs::read_to_string(path));
    Ok(in_table(&table.map_err(cannot("read", path))?))
}

fn in_table(table: &str) -> Connections {
    let mut all = Connections::new();
    for (peer, is_stuck) in table.lines().filter_map(connection) {
        // Two kernels that call each other at the same moment use both connections.
        *all.entry(peer.to_string()).or_default() |= is_stuck;
    }
    all
}

fn connection(line: &str) -> Option<(IpAddr, bool)> {
    let mut words = line.split_whitespace();
    let (local, remote, state, repeats) =
        (words.nth(1)?, words.next()?, words.next()?, words.nth(2)?);
    let is_of_kernel = |end: &str| {
        end.split_once(':')
            .and_then(|(_, port)| u16::from_str_radix(port, 16).ok())
            == Some(KERNEL_PORT)
    };
    if !is_of_kernel(local) && !is_of_kernel(remote) || ![ESTABLISHED, CONNECTING].contains(&state)
    {
        return None;
    }
    let is_stuck = state == CONNECTING || u32::from_str_radix(repeats, 16).ok()? > 0;
    Some((address(remote.split_once(':')?.0)?, is_stuck))
}

/// The table prints each four bytes of an address as one number of this machine.
fn address(hexadecimal: &str) -> Option<IpAddr> {
    let word = |digits| u32::from_str_radix(str::from_utf8(digits).ok()?, 16).ok();
    let words: Option<Vec<u32>> = hexadecimal.as_bytes().chunks(8).map(word).collect();
    let bytes = Vec::from_iter(words?.into_iter().flat_map(u32::to_ne_bytes));
    let four = <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from);
    four.or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from))
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_kernels_open_connections_count_and_one_that_repeats_itself_is_stuck() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid
   0: 010200C0:5248 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0
   1: 010200C0:5248 020200C0:A001 01 00000000:00000000 00:00000000 00000000     0
   2: 010200C0:A002 030200C0:5248 01 00000060:00000000 01:00000014 00000003     0
   3: 010200C0:5248 030200C0:A003 01 00000000:00000000 00:00000000 00000000     0
   4: 010200C0:A004 040200C0:5248 02 00000001:00000000 01:00000014 00000000     0
   5: 010200C0:A005 020200C0:5248 04 00000001:00000000 01:00000014 00000005     0
   6: 010200C0:A006 050200C0:0016 01 00000001:00000000 01:00000014 00000005     0
   7: B80D0120000000000000000001000000:5248 B80D0120000000000000000002000000:A007 01 00000000:00000000 00:00000000 00000000 0";
        let expected = [
            ("192.0.2.2", false),
            ("192.0.2.3", true),
            ("192.0.2.4", true),
            ("2001:db8::2", false),
        ];
        assert_eq!(
            in_table(table),
            expected.map(|(peer, is)| (peer.to_owned(), is)).into()
        );
    }
}
