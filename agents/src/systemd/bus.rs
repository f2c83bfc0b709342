//! A blocking D-Bus connection to systemd. zbus encodes and decodes the messages.
//!
//! zbus's own connections cannot be used, because they refuse every message on systemd's private socket: its sender is systemd's
//! well-known name, where the specification wants a unique one.
//!
//! A connection must be dropped as soon as its answer has come. systemd sends every signal to every private connection, and holds back
//! the signals of the whole host while too many are unread.

use rustix::process::geteuid;
use serde::Serialize;
use std::{
    fs,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    os::unix::{fs::MetadataExt as _, net::UnixStream},
    path::Path,
    time::Duration,
};
use zbus::{
    DynamicType, Error, Message, Result,
    connection::{AuthMechanism, handshake::Command},
    message::{PrimaryHeader, Type},
};

const SYSTEMD: &str = "org.freedesktop.systemd1";
const BUS_DAEMON: &str = "org.freedesktop.DBus";
const SYSTEM_BUS: &str = "/run/dbus/system_bus_socket";
/// How long a call waits for a sign of life, as is usual in D-Bus.
const USUAL_PATIENCE: Duration = Duration::from_secs(25);
/// The length of the part of a header that says how long the message is.
const FIXED_HEADER_BYTES: usize = 16;

pub(super) struct Bus {
    stream: BufReader<UnixStream>,
    has_daemon: bool,
}

impl Bus {
    /// Connects to the systemd whose runtime directory is `folder`. Its own user, root, needs no bus daemon. Other users may not
    /// use the private socket, and go through the system bus.
    pub(super) fn connect(folder: &Path) -> Result<Self> {
        let uid = geteuid().as_raw();
        let has_daemon = fs::metadata(folder)?.uid() != uid;
        let stream = BufReader::new(match has_daemon {
            true => UnixStream::connect(SYSTEM_BUS)?,
            false => UnixStream::connect(folder.join("private"))?,
        });
        let mut bus = Self { stream, has_daemon };
        bus.set_patience(Some(USUAL_PATIENCE))?;
        bus.authenticate(uid)?;
        if has_daemon {
            bus.call_daemon("Hello", &())?;
        }
        Ok(bus)
    }

    /// Sets how long a read may take; `None`: for ever.
    pub(super) fn set_patience(&self, patience: Option<Duration>) -> io::Result<()> {
        self.stream.get_ref().set_read_timeout(patience)
    }

    /// Calls a method of systemd, and returns the reply. Signals that come before the reply are dropped.
    pub(super) fn call(
        &mut self,
        path: &str,
        (interface, method): (&str, &str),
        arguments: &(impl Serialize + DynamicType),
    ) -> Result<Message> {
        let call = Message::method_call(path, method).interface(interface);
        self.exchange(&call.destination(SYSTEMD).build(arguments)?)
    }

    /// Makes sure that systemd's signals of this name are passed on to this connection.
    pub(super) fn listen_for(&mut self, signal: &str) -> Result<()> {
        let rule = format!("type='signal',sender='{SYSTEMD}',member='{signal}'");
        match self.has_daemon {
            true => self.call_daemon("AddMatch", &rule),
            false => Ok(()),
        }
    }

    /// Waits for the next signal of this name.
    pub(super) fn next_signal(&mut self, name: &str) -> Result<Message> {
        loop {
            let (kind, bytes) = self.receive()?;
            // A signal about something else must not end an operation, even if it cannot be read.
            if kind == Type::Signal
                && let Ok(signal) = decode(bytes)
                && signal
                    .header()
                    .member()
                    .is_some_and(|it| it.as_str() == name)
            {
                return Ok(signal);
            }
        }
    }

    /// systemd overlooks a message that arrives together with `BEGIN`, so that command goes ahead with the first one.
    fn authenticate(&mut self, uid: u32) -> Result<()> {
        let claim = Command::Auth(Some(AuthMechanism::External), Some(uid.to_string().into()));
        let greeting = format!("\0{claim}\r\n{}\r\n", Command::Begin);
        self.stream.get_mut().write_all(greeting.as_bytes())?;
        let mut answer = String::new();
        self.stream.read_line(&mut answer)?;
        if !answer.ends_with('\n') {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        match answer.parse()? {
            Command::Ok(_) => Ok(()),
            other => Err(Error::Handshake(other.to_string())),
        }
    }

    fn call_daemon(
        &mut self,
        method: &str,
        arguments: &(impl Serialize + DynamicType),
    ) -> Result<()> {
        let call = Message::method_call("/org/freedesktop/DBus", method).interface(BUS_DAEMON);
        let call = call.destination(BUS_DAEMON).build(arguments)?;
        self.exchange(&call).map(drop)
    }

    /// Only one call is open at a time, so the next reply is its reply.
    fn exchange(&mut self, call: &Message) -> Result<Message> {
        self.stream.get_mut().write_all(call.data())?;
        loop {
            match self.receive()? {
                (Type::MethodReturn, bytes) => return decode(bytes),
                (Type::Error, bytes) => return Err(method_error(decode(bytes)?)),
                _ => {}
            }
        }
    }

    fn receive(&mut self) -> Result<(Type, Vec<u8>)> {
        let mut bytes = vec![0; FIXED_HEADER_BYTES];
        self.stream.read_exact(&mut bytes)?;
        let (header, length) = PrimaryHeader::parse_with_len(&bytes)?;
        bytes.resize(length, 0);
        self.stream.read_exact(&mut bytes[FIXED_HEADER_BYTES..])?;
        Ok((header.msg_type(), bytes))
    }
}

/// Gives every error the same form. zbus's own conversion has another one for the standard errors.
fn method_error(reply: Message) -> Error {
    let name = reply.header().error_name().map(|it| it.to_owned().into());
    let text = reply.body().deserialize().ok();
    name.map_or(Error::MissingField, |name| {
        Error::MethodError(name, text, reply)
    })
}

/// Decodes a message. If its header has systemd's well-known name, that name first gets the colon with which a unique name begins.
fn decode(mut bytes: Vec<u8>) -> Result<Message> {
    let (primary, length) = PrimaryHeader::parse_with_len(&bytes)?;
    let header = &mut bytes[..length - primary.body_len() as usize];
    let is_name = |it: &[u8]| it.strip_suffix(b"\0") == Some(SYSTEMD.as_bytes());
    if let Some(at) = header.windows(SYSTEMD.len() + 1).position(is_name) {
        header[at] = b':';
    }
    Message::from_parts(bytes, &mut Vec::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_read_although_zbus_refuses_its_sender() {
        let signal = Message::signal("/", "org.freedesktop.systemd1.Manager", "Reloading");
        let signal = signal.sender(":rg.freedesktop.systemd1").build(&SYSTEMD);
        let mut bytes = signal.unwrap().data().to_vec();
        let colon = bytes.windows(3).position(|it| it == b":rg").unwrap();
        bytes[colon] = b'o';
        assert!(Message::from_parts(bytes.clone(), &mut Vec::new()).is_err());
        let body = decode(bytes).unwrap().body();
        assert_eq!(body.deserialize::<&str>().unwrap(), SYSTEMD);
    }
}
