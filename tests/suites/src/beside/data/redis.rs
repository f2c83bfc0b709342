//! Debian's Redis: how it becomes a service of ours, and what a client asks of it.
//!
//! Redis answers before its replicas have a write. So a write counts as promised only if all running replicas have confirmed it
//! with `WAIT`, as `docs/data.md` demands. Which ones run is seen from outside, because a primary that is cut off does not know.

use super::{ADDRESS, Connection, Database, add_service, parse_number};
use crate::beside::{namespaces, side::Side};
use std::{
    collections::BTreeSet,
    io::{self, BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

pub(crate) const PID_FILE: &str = "/run/redis/redis-server.pid";
pub(crate) const PROGRAM: &str = "redis-server";
const PORT: u16 = 6379;
const CONNECT_LIMIT: Duration = Duration::from_millis(500);
const ANSWER_LIMIT: Duration = Duration::from_secs(3);
/// How long the replicas have to confirm a write.
const WAIT_MS: u64 = 1_000;

const CONFIGURE: &str =
    "install -d -o redis -g redis /run/node/redis && cat >/run/node/redis/redis.conf <<END
bind 0.0.0.0
protected-mode no
dir /run/node/redis
logfile /run/node/redis/log
repl-diskless-sync-delay 0
appendonly yes
appendfsync always
END";

/// A primary with replicas on all other nodes of a cluster.
pub(crate) struct Redis<'a>(&'a Side);

struct Session<'a> {
    redis: &'a Redis<'a>,
    socket: BufReader<TcpStream>,
}

impl<'a> Redis<'a> {
    /// Makes a service of an empty Redis that puts every write on its disk.
    pub(crate) fn add(side: &'a Side) -> Result<Self, String> {
        for node in side.nodes() {
            side.run(node, CONFIGURE).output("configure Redis")?;
        }
        let options = "--template redis --config /run/node/redis/redis.conf";
        add_service(side, side.nodes()[0], options).map(|()| Self(side))
    }

    /// Counts the servers that run beside one primary, even if they are paused or cut off.
    fn running_replicas(&self) -> u64 {
        let server =
            |node: &&str| namespaces::running_process(self.0.dir(), node, PID_FILE, PROGRAM);
        (self.0.nodes().iter().filter_map(server).count() as u64).saturating_sub(1)
    }

    fn session(&self) -> io::Result<Session<'_>> {
        let address = SocketAddr::new(ADDRESS.parse().map_err(io::Error::other)?, PORT);
        let socket = TcpStream::connect_timeout(&address, CONNECT_LIMIT)?;
        socket.set_read_timeout(Some(ANSWER_LIMIT))?;
        Ok(Session {
            redis: self,
            socket: BufReader::new(socket),
        })
    }
}

impl Database for Redis<'_> {
    /// A set exists from its first member on.
    fn create(&self) -> io::Result<()> {
        Ok(())
    }

    fn connect(&self) -> io::Result<Box<dyn Connection + '_>> {
        Ok(Box::new(self.session()?))
    }

    fn all_replicate(&self) -> io::Result<bool> {
        let info = self.session()?.ask("info replication")?.concat();
        let replicas = self.0.nodes().len() - 1;
        Ok(info.contains("role:master") && info.matches("state=online").count() == replicas)
    }

    fn numbers(&self) -> io::Result<BTreeSet<u64>> {
        let members = self.session()?.ask("smembers written")?;
        members.iter().map(|text| parse_number(text)).collect()
    }

    fn delete(&self, number: u64) -> io::Result<()> {
        self.session()?
            .ask(&format!("srem written {number}"))
            .map(drop)
    }
}

impl Connection for Session<'_> {
    fn write(&mut self, number: u64) -> io::Result<bool> {
        let running = self.redis.running_replicas();
        self.ask(&format!("sadd written {number}"))?;
        let confirmed = parse_number(&self.ask(&format!("wait {running} {WAIT_MS}"))?.concat())?;
        let is_everywhere = confirmed + 1 == self.redis.0.nodes().len() as u64;
        // A replica may have started meanwhile.
        Ok(is_everywhere || confirmed >= running.max(self.redis.running_replicas()))
    }
}

impl Session<'_> {
    /// Sends a command, and returns the values of its answer.
    fn ask(&mut self, command: &str) -> io::Result<Vec<String>> {
        let line = format!("{command}\r\n");
        self.socket.get_mut().write_all(line.as_bytes())?;
        read_answer(&mut self.socket)
    }
}

/// Reads one answer in Redis's protocol RESP2. An array is flattened.
fn read_answer(from: &mut impl BufRead) -> io::Result<Vec<String>> {
    let mut line = String::new();
    from.read_line(&mut line)?;
    let line = line
        .strip_suffix("\r\n")
        .ok_or(io::ErrorKind::UnexpectedEof)?;
    match line.split_at_checked(1) {
        Some(("+" | ":", value)) => Ok(vec![value.to_owned()]),
        Some(("$", length)) => {
            let mut value = String::new();
            from.take(parse_number(length)?)
                .read_to_string(&mut value)?;
            from.read_exact(&mut [0; 2])?;
            Ok(vec![value])
        }
        Some(("*", count)) => {
            let parts = (0..parse_number(count)?).map(|_| read_answer(from));
            Ok(parts.collect::<io::Result<Vec<_>>>()?.concat())
        }
        _ => Err(io::Error::other(format!("Redis answers '{line}'"))),
    }
}
