//! One connection of libpq's, held by a `psql` that reads statements for as long as the connection lasts.

use std::{
    io::{self, BufRead, BufReader, Write},
    os::{fd::OwnedFd, unix::net::UnixStream},
    path::Path,
    process::{Child, Command},
    time::Duration,
};

/// The line that `psql` prints after a statement has succeeded. After an error it exits instead.
const DONE: &str = "statement done";
/// The shortest `connect_timeout` that libpq accepts. It applies to each host.
const CONNECT_TIMEOUT_S: u64 = 2;
/// A host that does not acknowledge a packet for this long is given up, also while connecting.
const TCP_USER_TIMEOUT_MS: u64 = 500;

pub(super) struct Psql {
    process: Child,
    /// Its input and both outputs. Unlike a pipe, a socket can be read with a time limit.
    socket: BufReader<UnixStream>,
}

impl Psql {
    /// Connects to the first of these hosts that takes writes. Each answer may then take up to `limit`.
    pub(super) fn connect(
        program: &Path,
        hosts: &[String],
        user: &str,
        limit: Duration,
    ) -> io::Result<Self> {
        let server = format!(
            "host={} user={user} dbname=postgres target_session_attrs=read-write sslmode=disable gssencmode=disable \
             connect_timeout={CONNECT_TIMEOUT_S} tcp_user_timeout={TCP_USER_TIMEOUT_MS} keepalives_idle=1 keepalives_interval=1",
            hosts.join(",")
        );
        let (ours, theirs) = UnixStream::pair()?;
        let end = || theirs.try_clone().map(OwnedFd::from);
        let process = Command::new(program)
            .env_clear()
            .args(["--no-psqlrc", "--quiet", "--no-align", "--tuples-only"])
            .args(["--no-password", "--set=ON_ERROR_STOP=1", &server])
            .stdin(end()?)
            .stdout(end()?)
            .stderr(end()?)
            .spawn()?;
        drop(theirs);
        let socket = BufReader::new(ours);
        let mut psql = Self { process, socket };
        psql.set_limit(Duration::from_secs(CONNECT_TIMEOUT_S * hosts.len() as u64) + limit)?;
        psql.run("")?;
        psql.set_limit(limit)?;
        Ok(psql)
    }

    /// Runs statements, each of which ends with a semicolon, and returns the rows.
    pub(super) fn run(&mut self, statements: &str) -> io::Result<Vec<String>> {
        let input = format!("{statements}\n\\echo {DONE}\n");
        self.socket.get_mut().write_all(input.as_bytes())?;
        let mut rows = Vec::new();
        for line in (&mut self.socket).lines() {
            match line {
                Ok(line) if line == DONE => return Ok(rows),
                Ok(line) => rows.push(line),
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => {
                    return Err(io::Error::other("the server did not answer in time"));
                }
                Err(e) if rows.is_empty() => return Err(e),
                Err(_) => break,
            }
        }
        Err(io::Error::other(rows.join(" ")))
    }

    fn set_limit(&self, limit: Duration) -> io::Result<()> {
        self.socket.get_ref().set_read_timeout(Some(limit))
    }
}

impl Drop for Psql {
    fn drop(&mut self) {
        // An interrupt would cancel the statement, and so end its wait for a standby.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
