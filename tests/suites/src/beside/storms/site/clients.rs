//! One client for each service. All of them run at the same time, in the network of a machine that is no part of the cluster.

use super::{
    service::{self, Kind, Service},
    waiters::Waiters,
};
use crate::beside::{
    data::{
        Connection, Database, Endpoint,
        postgresql::Postgresql,
        redis::{Manner, Redis},
        writer::{Pace, Writer},
    },
    side::Side,
};
use std::{
    io::{self, BufRead, BufReader, Write},
    net::{SocketAddr, TcpStream},
    path::Path,
    time::Duration,
};

const PACE: Pace = Pace {
    after_write: Duration::from_millis(200),
    after_error: Duration::from_millis(250),
};
const HTTP_LIMIT: Duration = Duration::from_secs(1);

pub(super) struct Client<'a> {
    pub(super) service: Service,
    pub(super) writer: Writer,
    pub(super) waiters: Waiters,
    server: Server<'a>,
}

enum Server<'a> {
    Postgresql(&'a Postgresql),
    Redis(Redis<'a>),
    Http(Http),
}

/// A web server. Each request has a connection of its own, and promises nothing.
#[derive(Clone, Copy)]
struct Http(&'static str, u16);

pub(super) fn all<'a>(side: &'a Side, postgresql: &'a Postgresql) -> [Client<'a>; 5] {
    service::ALL.map(|service| Client {
        service,
        writer: Writer::default(),
        waiters: Waiters::of(service),
        server: match (service.redis(), service.kind) {
            (Some(instance), _) => Server::Redis(Redis::of(side, instance, Manner::Careful)),
            (_, Kind::Http { port }) => Server::Http(Http(service.address, port)),
            _ => Server::Postgresql(postgresql),
        },
    })
}

/// Runs the clients for as long as `act` lasts.
pub(super) fn during<T>(clients: &[Client], lab: &Path, act: impl FnOnce() -> T) -> T {
    match clients {
        [] => act(),
        [first, rest @ ..] => first.writer.during(lab, first.endpoint(), PACE, || {
            first.waiters.during(lab, || during(rest, lab, act))
        }),
    }
}

impl Client<'_> {
    pub(super) fn database(&self) -> Option<&dyn Database> {
        match &self.server {
            Server::Postgresql(it) => Some(*it),
            Server::Redis(it) => Some(it),
            Server::Http(_) => None,
        }
    }

    fn endpoint(&self) -> &dyn Endpoint {
        match &self.server {
            Server::Postgresql(it) => *it,
            Server::Redis(it) => it,
            Server::Http(it) => it,
        }
    }
}

impl Endpoint for Http {
    fn connect(&self) -> io::Result<Box<dyn Connection + '_>> {
        Ok(Box::new(*self))
    }
}

impl Connection for Http {
    fn write(&mut self, _: u64) -> io::Result<bool> {
        let address = SocketAddr::new(self.0.parse().map_err(io::Error::other)?, self.1);
        let mut socket = TcpStream::connect_timeout(&address, HTTP_LIMIT)?;
        socket.set_read_timeout(Some(HTTP_LIMIT))?;
        socket.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        let mut line = String::new();
        BufReader::new(socket).read_line(&mut line)?;
        match line.split(' ').nth(1) {
            Some("200") => Ok(false),
            _ => Err(io::Error::other(format!("the answer is '{}'", line.trim()))),
        }
    }
}
