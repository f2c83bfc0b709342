//! Carries a backup from the primary to a node that needs a new copy. `mariadb-backup` has to run beside the primary's files.
//!
//! The primary listens only while a node asks for a copy. Each side first proves that it knows the replication password. Then the
//! primary sends the expected size, and the backup in chunks that each begin with their length. After an empty chunk, one more says
//! why the backup has failed, and is empty if it has not. Then the replica names the backup's place in the binary log, and gets a chunk
//! with its GTID position and one with the failure. The tunnel encrypts the stream.

use super::{
    account,
    directory::Directory,
    new_copy::last_words,
    options::Options,
    server::Server,
    settings::{BACKUP, Settings, option},
    sql::{Session, literal},
};
use crate::{
    call::{Call, Failure},
    programs::{MOMENT, in_seconds},
};
use ring::{
    hmac,
    rand::{SystemRandom, generate},
};
use socket2::{Domain, SockRef, Socket, TcpKeepalive, Type};
use std::{
    io::{self, BufRead as _, BufReader, Read, Write as _},
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, ToSocketAddrs as _},
    process::Stdio,
    thread,
    time::{Duration, Instant},
};

/// The agent's action that sends copies.
pub(super) const ACTION: &str = "send-copies";

/// The primary stops listening after this time without a copy to send. A node tries to connect for the same time.
const LISTENING_S: u64 = 10;
const HANDSHAKE: Duration = Duration::from_secs(2);
const CHUNK_BYTES: usize = 1 << 20;
/// The time for finding a position, for which the server reads a file of its binary log.
pub(super) const POSITION_S: u64 = 600;

/// The server's options that suit it to its machine, and that the backup needs for the same reasons.
const MACHINE_OPTIONS: [&str; 3] = ["tmpdir", "open-files-limit", "innodb-use-native-aio"];

type Nonce = [u8; 32];

/// Sends copies, one at a time, until no node has asked for a while.
pub(super) fn serve(call: &Call) -> Result<(), Failure> {
    let settings = Settings::of(call)?;
    let listener = listen(settings.copy_port)
        .map_err(|error| format!("cannot listen on port {}: {error}", settings.copy_port))?;
    let mut until = in_seconds(LISTENING_S);
    while Instant::now() < until {
        let Ok((mut stream, _)) = listener.accept() else {
            thread::sleep(5 * MOMENT);
            continue;
        };
        if admit(&mut stream, &settings.password).is_ok() {
            // The other node notices a broken connection itself.
            let _ = send(&mut stream, &settings);
            until = in_seconds(LISTENING_S);
        }
    }
    Ok(())
}

fn listen(port: u16) -> io::Result<TcpListener> {
    let bind = |address: SocketAddr| {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
        if address.is_ipv6() {
            socket.set_only_v6(false)?;
        }
        socket.set_reuse_address(true)?;
        socket.bind(&address.into())?;
        socket.listen(16)?;
        socket.set_nonblocking(true).map(|()| socket.into())
    };
    bind((Ipv6Addr::UNSPECIFIED, port).into())
        .or_else(|_: io::Error| bind((Ipv4Addr::UNSPECIFIED, port).into()))
}

/// The primary's side of the handshake.
fn admit(stream: &mut TcpStream, password: &str) -> io::Result<()> {
    keep_alive(stream)?;
    stream.set_read_timeout(Some(HANDSHAKE))?;
    let own = nonce()?;
    stream.write_all(&own)?;
    let nonces = [own, read_array(stream)?];
    check_proof(stream, password, "replica", &nonces)?;
    stream.write_all(proof(password, "primary", &nonces).as_ref())
}

/// The replica's side of the handshake. The primary may first have to finish another node's copy.
fn introduce(stream: &mut TcpStream, password: &str) -> io::Result<()> {
    keep_alive(stream)?;
    let nonces = [read_array(stream)?, nonce()?];
    stream.write_all(&nonces[1])?;
    stream.write_all(proof(password, "replica", &nonces).as_ref())?;
    check_proof(stream, password, "primary", &nonces)
}

fn proof(password: &str, role: &str, nonces: &[Nonce; 2]) -> hmac::Tag {
    hmac::sign(&key(password), &message(role, nonces))
}

fn check_proof(
    stream: &mut TcpStream,
    password: &str,
    role: &str,
    nonces: &[Nonce; 2],
) -> io::Result<()> {
    let tag: [u8; 32] = read_array(stream)?;
    let checked = hmac::verify(&key(password), &message(role, nonces), &tag);
    checked.map_err(|_| io::Error::other("the other side does not know the replication password"))
}

fn key(password: &str) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, password.as_bytes())
}

fn message(role: &str, nonces: &[Nonce; 2]) -> Vec<u8> {
    [
        b"systole mariadb copy 1 ",
        role.as_bytes(),
        nonces.as_flattened(),
    ]
    .concat()
}

fn nonce() -> io::Result<Nonce> {
    let random = generate(&SystemRandom::new()).map(|it| it.expose());
    random.map_err(|_| io::Error::other("the kernel gives no random numbers"))
}

/// Makes each side notice within half a minute that the other one has lost its power.
fn keep_alive(stream: &TcpStream) -> io::Result<()> {
    let (socket, pause) = (SockRef::from(stream), Duration::from_secs(5));
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(pause).with_interval(pause))?;
    socket.set_tcp_user_timeout(Some(6 * pause))
}

fn send(stream: &mut TcpStream, settings: &Settings) -> io::Result<()> {
    stream.write_all(&Directory::of(settings).backup_bytes().to_be_bytes())?;
    let outcome = back_up(stream, settings);
    write_chunk(stream, &[])?;
    write_chunk(stream, outcome.err().unwrap_or_default().as_bytes())?;
    stream.set_read_timeout(Some(Duration::from_secs(POSITION_S)))?;
    let place = read_chunk(stream)?;
    let position = find_position(settings, &String::from_utf8_lossy(&place));
    write_chunk(stream, position.as_deref().unwrap_or_default().as_bytes())?;
    write_chunk(stream, position.err().unwrap_or_default().as_bytes())
}

/// Only an administrator's session can read past a large event, so the replica cannot ask the server itself.
fn find_position(settings: &Settings, place: &str) -> Result<String, String> {
    let server = Server::find(settings, None).ok_or("the primary's server has ended")?;
    let until = in_seconds(POSITION_S);
    let mut session = server.session(settings, until)?;
    session.admit_largest_events(until)?;
    position_at(&mut session, place)
}

/// The GTID position at a place, whose first words are the primary's `server_id`, a file of its binary log, and an offset.
pub(super) fn position_at(session: &mut Session, place: &str) -> Result<String, String> {
    let mut words = place.split_whitespace().map(literal);
    let [server_id, file, offset] = [(); 3].map(|()| words.next().unwrap_or_else(|| literal("")));
    let query = format!(
        "SELECT position FROM (SELECT BINLOG_GTID_POS({file}, {offset}) AS position) AS backup \
         WHERE position IS NOT NULL AND @@global.server_id = {server_id}"
    );
    let row = session.rows(&query, in_seconds(POSITION_S))?.pop();
    let row = row.ok_or_else(|| format!("it no longer has the binary log {file}"))?;
    Ok(row.text("position").to_owned())
}

fn back_up(stream: &mut TcpStream, settings: &Settings) -> Result<(), String> {
    let server = Server::find(settings, None).ok_or("the primary's server has ended")?;
    let (options, mut backup) = (
        Options::read(settings)?,
        settings.owner.command(&settings.tool(BACKUP)?),
    );
    // The option files have the choices of the site's own backups and clients. The program asks the server about the data's layout.
    backup.args([
        "--no-defaults",
        "--backup",
        "--stream=xbstream",
        "--user",
        account::USER,
    ]);
    backup.args(
        MACHINE_OPTIONS
            .iter()
            .filter_map(|name| Some(format!("--{name}={}", options.value(name)?))),
    );
    backup.args([
        option("socket", &server.socket()),
        option("datadir", &settings.datadir),
    ]);
    // Only the server's user can read the environment, whereas everybody can read the command line.
    backup.env("MYSQL_PWD", &settings.password);
    let mut child = settings
        .owner
        .spawn(backup.stdout(Stdio::piped()).stderr(Stdio::piped()))?;
    let (mut output, messages) = child
        .stdout
        .take()
        .zip(child.stderr.take())
        .ok_or("mariadb-backup has no output")?;
    let messages = thread::spawn(|| {
        let lines = BufReader::new(messages).split(b'\n').map_while(Result::ok);
        lines.fold(String::new(), |before, line| {
            last_words(&format!("{before} {}", String::from_utf8_lossy(&line)))
        })
    });
    let mut chunk = vec![0; CHUNK_BYTES];
    let sent = loop {
        match output.read(&mut chunk).and_then(|length| match length {
            0 => Ok(false),
            _ => write_chunk(stream, &chunk[..length]).map(|()| true),
        }) {
            Ok(true) => {}
            end => break end,
        }
    };
    if sent.is_err() {
        // The backup may hold a lock on the primary's commits.
        let _ = child.kill();
    }
    match child.wait().is_ok_and(|status| status.success()) {
        true => sent.map(drop).map_err(|error| error.to_string()),
        false => Err(format!(
            "mariadb-backup has failed on the primary: {}",
            messages.join().unwrap_or_default()
        )),
    }
}

fn write_chunk(stream: &mut TcpStream, chunk: &[u8]) -> io::Result<()> {
    stream.write_all(&(chunk.len() as u64).to_be_bytes())?;
    stream.write_all(chunk)
}

fn read_chunk(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let length = usize::try_from(u64::from_be_bytes(read_array(stream)?));
    let length = length
        .ok()
        .filter(|it| *it <= CHUNK_BYTES)
        .ok_or(io::ErrorKind::InvalidData)?;
    let mut chunk = vec![0; length];
    stream.read_exact(&mut chunk).map(|()| chunk)
}

fn read_array<const LENGTH: usize>(stream: &mut impl Read) -> io::Result<[u8; LENGTH]> {
    let mut bytes = [0; LENGTH];
    stream.read_exact(&mut bytes).map(|()| bytes)
}

/// A backup that is arriving from the primary.
pub(super) struct Download {
    stream: TcpStream,
    pub(super) expected_bytes: u64,
    /// The primary has said that the backup is whole.
    pub(super) is_complete: bool,
}

impl Download {
    /// The primary begins to listen at its next monitor, so this tries for a while.
    pub(super) fn begin((host, port): (&str, u16), settings: &Settings) -> Result<Self, String> {
        let until = in_seconds(LISTENING_S);
        let attempt = || {
            let address = (host, port)
                .to_socket_addrs()?
                .next()
                .ok_or(io::ErrorKind::NotFound)?;
            let mut stream = TcpStream::connect_timeout(&address, HANDSHAKE)?;
            introduce(&mut stream, &settings.password)?;
            io::Result::Ok(Self {
                expected_bytes: u64::from_be_bytes(read_array(&mut stream)?),
                stream,
                is_complete: false,
            })
        };
        loop {
            match attempt() {
                Ok(download) => return Ok(download),
                Err(_) if Instant::now() < until => thread::sleep(20 * MOMENT),
                Err(error) => {
                    return Err(match settings.copy_port {
                        own if own == port => format!(
                            "the primary sends copies from TCP port {port} of {host}, which must be free there and open in the firewall: {error}"
                        ),
                        own => format!(
                            "the primary sends copies from its TCP port {own}, which must be free there: {error}"
                        ),
                    });
                }
            }
        }
    }

    /// Returns nothing after the last chunk of a whole backup.
    pub(super) fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, String> {
        let broken = |error| format!("the connection to the primary has broken: {error}");
        let chunk = read_chunk(&mut self.stream).map_err(broken)?;
        if !chunk.is_empty() {
            return Ok(Some(chunk));
        }
        let failure = read_chunk(&mut self.stream).map_err(broken)?;
        self.is_complete = failure.is_empty();
        self.is_complete
            .then_some(None)
            .ok_or_else(|| String::from_utf8_lossy(&failure).into_owned())
    }

    /// After a whole backup, returns what the primary's agent gets from [`position_at`].
    pub(super) fn ask_position(mut self, place: &str) -> io::Result<Result<String, String>> {
        write_chunk(&mut self.stream, place.as_bytes())?;
        let mut next =
            || read_chunk(&mut self.stream).map(|it| String::from_utf8_lossy(&it).into_owned());
        let (position, failure) = (next()?, next()?);
        Ok(failure.is_empty().then_some(position).ok_or(failure))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_side_goes_on_with_one_that_lacks_the_password() {
        let meet = |replicas_password: &str| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let mut stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let primary =
                thread::spawn(move || admit(&mut listener.accept().unwrap().0, "the right one"));
            let replica = introduce(&mut stream, replicas_password);
            (primary.join().unwrap().is_ok(), replica.is_ok())
        };
        assert_eq!(meet("the right one"), (true, true));
        assert_eq!(meet("another one"), (false, false));
    }
}
