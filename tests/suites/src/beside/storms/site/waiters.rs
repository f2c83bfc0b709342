//! The connections of a database's client that only wait: a subscriber, and a reader that blocks. They have neither a timeout nor
//! keepalives, so they go on only after an error. A third connection gives them something to hear.

use super::{
    record::Silence,
    service::{Kind, Service},
};
use crate::beside::{
    data::{
        Connection, Endpoint, on_guest,
        writer::{Pace, Writer, locked},
    },
    now_ms,
};
use std::{
    io::{self, ErrorKind, Read, Write},
    net::{SocketAddr, TcpStream},
    path::Path,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, sleep},
    time::Duration,
};

const PAUSE: Duration = Duration::from_millis(250);
const PACE: Pace = Pace {
    after_write: PAUSE,
    after_error: PAUSE,
};
/// The time for a connection, a login, and an answer to the feeder.
const LIMIT: Duration = Duration::from_secs(2);
/// A waiter hangs if it hears nothing while the feeder is answered so often, which takes at least 6 s.
const MISSED: usize = 24;

/// Each waiter with what it sends once, and what it sends again after each answer.
type Role = (&'static str, Option<&'static str>, Option<&'static str>);
const OF_REDIS: [Role; 2] = [
    ("subscriber", Some("subscribe news"), None),
    ("blocked reader", None, Some("brpop jobs 0")),
];
const OF_POSTGRESQL: [Role; 2] = [
    ("subscriber", Some("listen news"), None),
    ("blocked reader", None, Some("select pg_sleep(1)")),
];

pub(super) struct Waiters {
    service: Service,
    feeder: Writer,
    silences: Mutex<Vec<Silence>>,
    is_stopped: AtomicBool,
}

/// Stops the waiters when it is dropped, so that a panic does not leave the scope waiting for them.
struct Stop<'a>(&'a AtomicBool);

/// A connection in the protocol of the service's server.
struct Link {
    socket: TcpStream,
    is_redis: bool,
}

impl Waiters {
    pub(super) fn of(service: Service) -> Self {
        Self {
            service,
            feeder: Writer::default(),
            silences: Mutex::default(),
            is_stopped: AtomicBool::new(false),
        }
    }

    /// Runs them in the lab's guest for as long as `act` lasts.
    pub(super) fn during<T>(&self, lab: &Path, act: impl FnOnce() -> T) -> T {
        let roles: &[Role] = match self.service.kind {
            Kind::Postgresql => &OF_POSTGRESQL,
            Kind::Redis { .. } => &OF_REDIS,
            Kind::Http { .. } => return act(),
        };
        thread::scope(|scope| {
            for role in roles {
                scope.spawn(move || {
                    while !self.is_stopped.load(Ordering::Relaxed) {
                        // After any error, an application connects again.
                        let _ = on_guest(lab, || self.wait(role));
                        sleep(PAUSE);
                    }
                });
            }
            let _stop = Stop(&self.is_stopped);
            self.feeder.during(lab, self, PACE, act)
        })
    }

    pub(super) fn silences(&self) -> Vec<Silence> {
        locked(&self.silences).clone()
    }

    /// Uses one connection until it fails. One that hangs is recorded and given up, so that the next fault finds a waiter again.
    fn wait(&self, &(role, first, again): &Role) -> io::Result<()> {
        let (opened_ms, mut link) = (now_ms(), Link::to(self.service)?);
        first.or(again).iter().try_for_each(|it| link.send(it))?;
        // The limit only lets the storm look on. The connection stays as it is.
        link.socket.set_read_timeout(Some(PAUSE))?;
        let mut heard_ms = now_ms();
        while !self.is_stopped.load(Ordering::Relaxed) {
            match link.receive() {
                Ok(()) => {
                    heard_ms = now_ms();
                    again.iter().try_for_each(|it| link.send(it))?;
                }
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                Err(_) if self.feeder.answers_since(heard_ms) < MISSED => {}
                Err(_) => {
                    locked(&self.silences).push(Silence {
                        service: self.service,
                        role,
                        opened_ms,
                        during_ms: heard_ms..now_ms(),
                    });
                    break;
                }
            }
        }
        Ok(())
    }
}

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Endpoint for Waiters {
    fn connect(&self) -> io::Result<Box<dyn Connection + '_>> {
        Ok(Box::new(Link::to(self.service)?))
    }
}

impl Connection for Link {
    fn write(&mut self, _: u64) -> io::Result<bool> {
        let commands: &[&str] = match self.is_redis {
            true => &["publish news 1", "lpush jobs 1"],
            false => &["notify news"],
        };
        for command in commands {
            self.send(command)?;
            self.receive()?;
        }
        Ok(false)
    }
}

impl Link {
    fn to(service: Service) -> io::Result<Self> {
        let port = service.redis().map(|it| it.port);
        let address = service.address.parse().map_err(io::Error::other)?;
        let address = SocketAddr::new(address, port.unwrap_or(5432));
        let mut link = Self {
            socket: TcpStream::connect_timeout(&address, LIMIT)?,
            is_redis: port.is_some(),
        };
        link.socket.set_read_timeout(Some(LIMIT))?;
        if !link.is_redis {
            link.send_message(b"", b"\0\x03\0\0user\0writer\0database\0postgres\0\0")?;
            link.receive()?;
        }
        Ok(link)
    }

    fn send(&mut self, command: &str) -> io::Result<()> {
        match self.is_redis {
            true => self.socket.write_all(format!("{command}\r\n").as_bytes()),
            false => self.send_message(b"Q", format!("{command}\0").as_bytes()),
        }
    }

    /// Sends a message of PostgreSQL's protocol.
    fn send_message(&mut self, kind: &[u8], body: &[u8]) -> io::Result<()> {
        let length = (body.len() as u32 + 4).to_be_bytes();
        self.socket.write_all(&[kind, &length, body].concat())
    }

    /// Waits for an answer or a notification. Those of Redis are so short that they come in one piece.
    fn receive(&mut self) -> io::Result<()> {
        let refusal = || {
            Err(io::Error::other(
                "the server refuses, or has closed the connection",
            ))
        };
        if self.is_redis {
            let mut answer = [b'-'; 4_096];
            let length = self.socket.read(&mut answer)?;
            return if length == 0 || answer[0] == b'-' {
                refusal()
            } else {
                Ok(())
            };
        }
        loop {
            let mut head = [0; 5];
            self.socket.read_exact(&mut head)?;
            let [kind, length @ ..] = head;
            let length = u32::from_be_bytes(length).saturating_sub(4);
            io::copy(&mut (&self.socket).take(length.into()), &mut io::sink())?;
            match kind {
                b'E' => return refusal(),
                b'Z' | b'A' => return Ok(()),
                _ => {}
            }
        }
    }
}
