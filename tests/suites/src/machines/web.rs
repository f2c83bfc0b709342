//! A web client and a web server. A page is the name of whoever serves it.

use super::{
    Result, network,
    repeat::{Repeated, ensure, until},
};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{Ipv4Addr, TcpListener, TcpStream},
    time::Duration,
};

/// The address of the service `web`.
pub(super) const ADDRESS: Ipv4Addr = network::address(110);
const LIMIT: Duration = Duration::from_secs(20);

/// Returns who serves at an address.
pub(super) fn server_at(address: Ipv4Addr) -> Result<String> {
    let mut stream = TcpStream::connect_timeout(&(address, 80).into(), LIMIT)?;
    stream.set_read_timeout(Some(LIMIT))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (head, page) = answer.split_once("\r\n\r\n").unwrap_or_default();
    ensure(head.starts_with("HTTP/1.1 200"), format!("got '{answer}'"))?;
    Ok(page.trim().to_owned())
}

/// Waits until the service `web` answers, and returns its node.
pub(super) fn node() -> Result<String> {
    until("the web server answers", || server_at(ADDRESS))
}

/// Asks the service `web` five times a second, and keeps every outcome.
pub(super) fn client() -> Repeated<Vec<Result<String>>> {
    let ask = |outcomes: &mut Vec<_>| outcomes.push(server_at(ADDRESS));
    Repeated::start(Duration::from_millis(200), Vec::new(), ask)
}

/// Serves a page, one request at a time.
pub(super) fn serve(listener: TcpListener, name: String) -> Result<Repeated<TcpListener>> {
    listener.set_nonblocking(true)?;
    let accept = move |listener: &mut TcpListener| {
        // A check of the load balancer only connects.
        let _ = listener.accept().map(|(stream, _)| answer(&stream, &name));
    };
    Ok(Repeated::start(Duration::from_millis(10), listener, accept))
}

fn answer(mut stream: &TcpStream, name: &str) -> Result {
    stream.set_read_timeout(Some(LIMIT))?;
    for line in BufReader::new(stream).lines() {
        if line?.is_empty() {
            break;
        }
    }
    Ok(write!(stream, "HTTP/1.1 200 OK\r\n\r\n{name}\n")?)
}
