//! Debian's Redis: how it becomes a service of ours, and what a client asks of it.

use super::{ADDRESS, Connection, Database, Endpoint, SERVICE, add_service, parse_number};
use crate::beside::side::Side;
use std::{
    collections::BTreeSet,
    io::{self, BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpStream},
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

pub(crate) const PID_FILE: &str = "/run/redis/redis-server.pid";
pub(crate) const PROGRAM: &str = "redis-server";
/// Debian's `redis-server` is a link to this program, whose package starts no service.
pub(crate) const EXECUTABLE: &str = "/usr/bin/redis-check-rdb";
const SENTINEL_PORT: u16 = 26379;
const PORT: u16 = 6379;
const CONNECT_LIMIT: Duration = Duration::from_millis(500);
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

/// What sets one service of Redis apart from others on the same nodes.
#[derive(Clone, Copy)]
pub(crate) struct Instance {
    pub(crate) name: &'static str,
    pub(crate) address: &'static str,
    pub(crate) port: u16,
    /// The folder of its data. Its configuration is that path with `.conf`.
    pub(crate) folder: &'static str,
}

impl Instance {
    /// The service of a cluster that has no other.
    pub(crate) const ONLY: Self = Self {
        name: SERVICE,
        address: ADDRESS,
        port: PORT,
        folder: "/run/node/redis",
    };

    /// Returns the shell line that prepares a node for a server that puts every write on its disk.
    pub(crate) fn configure_script(&self) -> String {
        let Self {
            name, port, folder, ..
        } = self;
        format!(
            "install -d -o redis -g redis {folder} && install -d -m 777 /run/node/server-log && cat >{folder}.conf <<END
bind 0.0.0.0
port {port}
protected-mode no
dir {folder}
logfile /run/node/server-log/redis-{name}.log
repl-diskless-sync-delay 0
appendonly yes
appendfsync always
END
sync -f {folder}"
        )
    }
}

/// How a client finds the primary, and how long it waits for an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Manner {
    /// It connects to the floating address, and waits some seconds for each answer.
    Careful,
    /// It connects to the floating address, and gives up on a connection soon.
    Hasty,
    /// The same, but it asks a Sentinel for the primary.
    ThroughSentinel,
}

/// A primary with replicas on all other nodes of a cluster.
pub(crate) struct Redis<'a> {
    side: &'a Side,
    instance: Instance,
    manner: Manner,
    /// How often a Sentinel has not answered. The next one is then asked.
    turn: AtomicUsize,
}

struct Session {
    socket: BufReader<TcpStream>,
}

/// Keeps the server on a node from replicating for a time.
pub(crate) fn break_link_script(seconds: u64) -> String {
    format!(
        r#": break the link
timeout 2 redis-cli config set masterauth wrong >/dev/null && timeout 2 redis-cli client kill type master >/dev/null || exit 1
sleep {seconds}
timeout 2 redis-cli config set masterauth '' >/dev/null"#
    )
}

/// Kills a primary and deletes its data, if so many replicas have all of that.
pub(crate) fn wipe_script(replicas: usize) -> String {
    format!(
        r#": wipe the data
[ "$(printf 'incr wipes\nwait {replicas} 1000\n' | timeout 3 redis-cli | tail -n 1)" = {replicas} ] || exit 1
pid=$(cat {PID_FILE})
kill -STOP "$pid" && find /run/node/redis -mindepth 1 ! -name lost+found -delete
kill -KILL "$pid""#
    )
}

impl<'a> Redis<'a> {
    /// Makes a service of an empty Redis.
    pub(crate) fn add(side: &Side, instance: Instance) -> Result<(), String> {
        for node in side.nodes() {
            side.run(node, &instance.configure_script())
                .output("configure Redis")?;
        }
        let link = format!("/run/lab/told/{PROGRAM}");
        side.run(side.nodes()[0], &format!("ln -sf {EXECUTABLE} {link}"))
            .output("link Redis")?;
        let options = format!(
            "--template redis --config {}.conf -p bin={link}",
            instance.folder
        );
        add_service(side, instance.name, instance.address, &options)
    }

    pub(crate) fn of(side: &'a Side, instance: Instance, manner: Manner) -> Self {
        Self {
            side,
            instance,
            manner,
            turn: AtomicUsize::new(0),
        }
    }

    /// Returns the node from which all others replicate.
    pub(crate) fn primary(&self) -> io::Result<&'static str> {
        let info = self.session()?.ask("info replication")?.concat();
        let nodes = self.side.nodes().iter().zip(1..);
        // A replica behind the tunnel announces the name of its node.
        let primaries = nodes.filter(|(node, number)| {
            !info.contains(&format!("ip={node},"))
                && !info.contains(&format!("ip=192.0.2.{number},"))
        });
        match Vec::from_iter(primaries)[..] {
            [(primary, _)] => Ok(primary),
            _ => Err(io::Error::other("not all nodes replicate")),
        }
    }

    /// Whether the server of the machine with this address says that it is a primary.
    pub(crate) fn is_primary_at(&self, address: &str) -> io::Result<bool> {
        let info = self
            .session_at(address, self.instance.port)?
            .ask("info replication")?;
        Ok(info.concat().contains("role:master"))
    }

    fn session(&self) -> io::Result<Session> {
        if self.manner != Manner::ThroughSentinel {
            return self.session_at(self.instance.address, self.instance.port);
        }
        let number = self.turn.load(Ordering::Relaxed) % self.side.nodes().len() + 1;
        let sentinel = self.session_at(&format!("192.0.2.{number}"), SENTINEL_PORT);
        let told = sentinel
            .and_then(|mut it| it.ask(&format!("sentinel get-master-addr-by-name {SERVICE}")));
        let told = told.inspect_err(|_| _ = self.turn.fetch_add(1, Ordering::Relaxed))?;
        self.session_at(told.first().map_or("", String::as_str), PORT)
    }

    fn session_at(&self, address: &str, port: u16) -> io::Result<Session> {
        let address = SocketAddr::new(address.parse().map_err(io::Error::other)?, port);
        let socket = TcpStream::connect_timeout(&address, CONNECT_LIMIT)?;
        let is_patient = self.manner == Manner::Careful;
        socket.set_read_timeout(Some(if is_patient {
            ANSWER_LIMIT
        } else {
            CONNECT_LIMIT
        }))?;
        Ok(Session {
            socket: BufReader::new(socket),
        })
    }
}

impl Endpoint for Redis<'_> {
    fn connect(&self) -> io::Result<Box<dyn Connection + '_>> {
        Ok(Box::new(self.session()?))
    }
}

impl Database for Redis<'_> {
    /// A set exists from its first member on.
    fn create(&self) -> io::Result<()> {
        Ok(())
    }

    fn all_replicate(&self) -> io::Result<bool> {
        let info = self.session()?.ask("info replication")?.concat();
        let replicas = self.side.nodes().len() - 1;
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

impl Connection for Session {
    fn write(&mut self, number: u64) -> io::Result<bool> {
        self.ask(&format!("sadd written {number}")).map(|_| true)
    }
}

impl Session {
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
