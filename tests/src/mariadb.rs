//! A client of MariaDB for accounts without a password. It speaks the text protocol itself, because a test must know exactly when a commit
//! was acknowledged, and the server's own client can neither give up a silent host quickly nor connect twenty times a second cheaply.

use crate::writer::{Connection, Endpoint};
use nix::sys::socket::{setsockopt, sockopt::TcpUserTimeout};
use std::{
    io::{self, BufReader, Read, Write},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

/// The server's usual port.
pub const PORT: u16 = 3306;

/// Creates the table for the numbers, the account `admin`, and the account `writer`, which has only the rights of an application.
pub const SCHEMA: &str = "create database app; create table app.written (n bigint primary key) engine=InnoDB; \
    create user admin; grant all on *.* to admin; create user writer; grant select, insert on app.* to writer";

/// A host that does not acknowledge a packet for this long is given up, also while connecting.
const SILENCE_MS: u32 = 500;
/// How long an application waits for a commit on a host that still answers.
const COMMIT_LIMIT: Duration = Duration::from_secs(5);
/// How long any other answer may take.
const QUERY_LIMIT: Duration = Duration::from_secs(60);

/// `CLIENT_MYSQL`, `CLIENT_PROTOCOL_41` and `CLIENT_SECURE_CONNECTION`.
const CAPABILITIES: u32 = 1 | 1 << 9 | 1 << 15;
const UTF8MB4: u8 = 45;
const COM_QUERY: u8 = 3;
/// The first bytes of the packets that are no rows.
const OK: u8 = 0;
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// The server at an address.
#[derive(Clone, Copy, Debug)]
pub struct Server(pub SocketAddr);

/// One connection. It stays in the network of the thread that has opened it.
pub struct Session(BufReader<TcpStream>);

impl Server {
    /// Returns the server that has the usual port at this address.
    pub fn at(address: &str) -> io::Result<Self> {
        let address = address.parse().map_err(io::Error::other)?;
        Ok(Self(SocketAddr::new(address, PORT)))
    }

    /// Logs in as this user.
    pub fn log_in(self, user: &str) -> io::Result<Session> {
        let stream = TcpStream::connect_timeout(&self.0, Duration::from_millis(SILENCE_MS.into()))?;
        setsockopt(&stream, TcpUserTimeout, &SILENCE_MS)?;
        stream.set_nodelay(true)?;
        let mut session = Session(BufReader::new(stream));
        session.set_limit(COMMIT_LIMIT)?;
        session.receive()?;
        let mut response = [CAPABILITIES.to_le_bytes(), (1u32 << 24).to_le_bytes()].concat();
        response.push(UTF8MB4);
        response.extend([0; 23]);
        response.extend(user.bytes());
        // The name ends, and the password is empty.
        response.extend([0, 0]);
        session.send(1, &response)?;
        if session.receive()?.first() != Some(&OK) {
            return Err(io::Error::other(format!("{user} needs a password")));
        }
        session.set_limit(QUERY_LIMIT)?;
        Ok(session)
    }

    /// Logs in as the application, which gives up on a commit after a few seconds.
    pub fn log_in_as_writer(self) -> io::Result<Session> {
        let session = self.log_in("writer")?;
        session.set_limit(COMMIT_LIMIT)?;
        Ok(session)
    }
}

impl Endpoint for Server {
    fn connect(&self) -> io::Result<Box<dyn Connection + '_>> {
        Ok(Box::new(self.log_in_as_writer()?))
    }
}

impl Connection for Session {
    fn write(&mut self, number: u64) -> io::Result<bool> {
        self.query(&format!("insert into app.written values ({number})"))
            .map(|_| true)
    }
}

impl Session {
    /// Runs one statement and returns its rows, with a tab between two columns.
    pub fn query(&mut self, statement: &str) -> io::Result<Vec<String>> {
        self.begin(statement)?;
        self.finish()
    }

    /// Sends a statement, and does not wait for its answer.
    pub fn begin(&mut self, statement: &str) -> io::Result<()> {
        self.send(0, &[&[COM_QUERY], statement.as_bytes()].concat())
    }

    /// Waits for the answer to the statement that was begun.
    pub fn finish(&mut self) -> io::Result<Vec<String>> {
        if self.receive()?.first() == Some(&OK) {
            return Ok(Vec::new());
        }
        let _columns = self.receive_until_eof()?;
        let rows = self.receive_until_eof()?;
        rows.iter().map(|row| parse_row(row)).collect()
    }

    fn set_limit(&self, limit: Duration) -> io::Result<()> {
        self.0.get_ref().set_read_timeout(Some(limit))
    }

    fn send(&mut self, sequence: u8, payload: &[u8]) -> io::Result<()> {
        let mut header = (payload.len() as u32).to_le_bytes();
        header[3] = sequence;
        self.0.get_mut().write_all(&[&header, payload].concat())
    }

    /// Returns the next packet, or the error that the server reports in it.
    fn receive(&mut self) -> io::Result<Vec<u8>> {
        let mut header = [0; 4];
        self.0.read_exact(&mut header)?;
        header[3] = 0;
        let mut packet = vec![0; u32::from_le_bytes(header) as usize];
        self.0.read_exact(&mut packet)?;
        match packet.as_slice() {
            [ERROR, low, high, text @ ..] => Err(io::Error::other(format!(
                "error {}: {}",
                u16::from_le_bytes([*low, *high]),
                String::from_utf8_lossy(text)
            ))),
            _ => Ok(packet),
        }
    }

    fn receive_until_eof(&mut self) -> io::Result<Vec<Vec<u8>>> {
        let mut packets = Vec::new();
        loop {
            match self.receive()? {
                packet if packet.first() == Some(&EOF) => return Ok(packets),
                packet => packets.push(packet),
            }
        }
    }
}

/// Each value follows its length. No test asks for a value of more than 64 KiB.
fn parse_row(mut row: &[u8]) -> io::Result<String> {
    let mut values = Vec::new();
    while !row.is_empty() {
        let parts = match row {
            [0xfb, rest @ ..] => Some((&b"NULL"[..], rest)),
            [0xfc, low, high, rest @ ..] => {
                rest.split_at_checked(u16::from_le_bytes([*low, *high]).into())
            }
            [length @ ..0xfb, rest @ ..] => rest.split_at_checked((*length).into()),
            _ => None,
        };
        let (value, rest) = parts.ok_or_else(|| io::Error::other("a row is malformed"))?;
        values.push(String::from_utf8_lossy(value));
        row = rest;
    }
    Ok(values.join("\t"))
}
