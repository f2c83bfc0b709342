//! A client of Redis, which counts at the address of the primary.

use super::{Result, network, repeat::Repeated};
use std::{
    io::{BufRead, BufReader, Write},
    net::{Ipv4Addr, TcpStream},
    time::Duration,
};

/// The address that follows the primary.
pub(super) const ADDRESS: Ipv4Addr = network::address(111);
const LIMIT: Duration = Duration::from_secs(20);

/// Adds one to the counter, and returns its new value.
pub(super) fn count() -> Result<u64> {
    let mut stream = TcpStream::connect_timeout(&(ADDRESS, 6379).into(), LIMIT)?;
    stream.set_read_timeout(Some(LIMIT))?;
    stream.write_all(b"INCR counter\r\n")?;
    let mut answer = String::new();
    BufReader::new(stream).read_line(&mut answer)?;
    let number = answer.trim().strip_prefix(':');
    Ok(number.ok_or(format!("got '{answer}'"))?.parse()?)
}

/// Counts five times a second, and keeps every outcome.
pub(super) fn client() -> Repeated<Vec<Result<u64>>> {
    let ask = |outcomes: &mut Vec<_>| outcomes.push(count());
    Repeated::start(Duration::from_millis(200), Vec::new(), ask)
}
