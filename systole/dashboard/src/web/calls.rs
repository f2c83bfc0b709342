//! What the process that faces visitors may ask of the privileged one, and how.
//!
//! Each call has a pair of sockets of its own, of which one end is sent over the channel between the processes. A call and its
//! answers are lines of JSON. Closing the socket cancels the call, but never an action that has begun.

use super::{actions::Action, listen::Visitor};
use crate::commands::{self, Command};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    io::{self, IoSlice, IoSliceMut},
    mem::MaybeUninit,
    os::fd::{AsFd as _, OwnedFd},
};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, Interest},
    net::UnixStream,
};

/// The largest call. It has room for whatever fits into the address of a request.
const CALL_BYTES: u64 = 128 * 1024;

/// The most events on one page.
const EVENTS: &str = "300";

/// A call. Without a valid session, all but the first end without an answer.
#[derive(Serialize, Deserialize)]
pub(super) enum Call {
    /// Answered with a [`LogIn`].
    LogIn {
        from: Visitor,
        user: String,
        password: String,
    },
    /// Answered with the [`User`]. `by_person`: the request keeps the session from being idle.
    Visit { pass: Pass, by_person: bool },
    /// Answered with `()`.
    LogOut(Pass),
    /// Answered with the output, as `Result<String, String>`.
    Run(Pass, Job),
    /// Predicts an action. Answered with the output and a ticket, as `Result<(String, String), String>`.
    Propose(Pass, Action),
    /// Begins the action with this ticket, unless it has begun before. Answered with whether the session has such a ticket.
    Agree(Pass, String),
    /// Waits a moment for the action with this ticket to end. Answered with an `Option` of the action and its stage.
    Follow(Pass, String),
    /// Answered with an `Option<String>` at once and then every few seconds: a picture in JSON if there is a new one.
    Watch(Pass),
}

/// What a visitor shows of a session.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Pass {
    pub(super) id: String,
    pub(super) from: Visitor,
}

#[derive(Serialize, Deserialize)]
pub(super) enum LogIn {
    /// The id of the new session.
    Accepted(String),
    Refused,
    TooOften,
}

#[derive(Serialize, Deserialize)]
pub(super) struct User {
    pub(super) name: String,
    /// The secret in every form.
    pub(super) token: String,
}

/// The commands behind the pages. Besides those of an [`Action`], no other can be run, whatever the process that faces visitors sends.
#[derive(Serialize, Deserialize)]
pub(super) enum Job {
    Picture {
        at: String,
        supposed: String,
    },
    History {
        since: String,
        until: String,
        resource: String,
        node: String,
    },
    Availability {
        month: String,
    },
    Why {
        resource: String,
        at: String,
    },
    WhatIf {
        supposed: String,
    },
}

impl Job {
    pub(super) fn command(&self) -> Command {
        match self {
            Self::Picture { at, supposed } => {
                let once = commands::watch().flag("once");
                once.with("at", at).with("if", supposed).flag("json")
            }
            Self::History {
                since,
                until,
                resource,
                node,
            } => commands::history()
                .with("since", since)
                .with("until", until)
                .with("resource", resource)
                .with("node", node)
                .with("last", EVENTS)
                .flag("json"),
            Self::Availability { month } => {
                commands::availability().with("month", month).flag("json")
            }
            Self::Why { resource, at } => commands::why(resource, at),
            Self::WhatIf { supposed } => commands::what_if(supposed),
        }
    }
}

/// One end of the connection between the two processes.
#[derive(Debug)]
pub(super) struct Channel(UnixStream);

impl Channel {
    pub(super) fn new(socket: OwnedFd) -> io::Result<Self> {
        stream(socket).map(Self)
    }

    /// Makes a call and returns its first answer, or `None` if it was refused.
    pub(super) async fn ask<T: DeserializeOwned>(&self, call: &Call) -> io::Result<Option<T>> {
        self.open(call).await?.answer().await
    }

    pub(super) async fn open(&self, call: &Call) -> io::Result<Line> {
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        let send = || {
            let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
            let sockets = [theirs.as_fd()];
            let mut control = SendAncillaryBuffer::new(&mut space);
            control.push(SendAncillaryMessage::ScmRights(&sockets));
            Ok(sendmsg(
                &self.0,
                &[IoSlice::new(&[0])],
                &mut control,
                SendFlags::NOSIGNAL,
            )?)
        };
        self.0.async_io(Interest::WRITABLE, send).await?;
        drop(theirs);
        let mut line = Line::new(ours.into())?;
        line.send(call).await?;
        Ok(line)
    }

    /// Waits for the next call. Returns `None` when the other process has gone.
    pub(super) async fn accept(&self) -> Option<Line> {
        let receive = || {
            let (mut space, mut byte) = (
                [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))],
                [0],
            );
            let mut control = RecvAncillaryBuffer::new(&mut space);
            let data = &mut [IoSliceMut::new(&mut byte)];
            let got = recvmsg(&self.0, data, &mut control, RecvFlags::CMSG_CLOEXEC)?;
            let socket = control.drain().find_map(|message| match message {
                RecvAncillaryMessage::ScmRights(mut sockets) => sockets.next(),
                _ => None,
            });
            Ok((got.bytes, socket))
        };
        loop {
            match self.0.async_io(Interest::READABLE, receive).await.ok()? {
                (0, _) => return None,
                // The socket is missing if this process has no room for another.
                (_, socket) => match socket.map(Line::new) {
                    Some(Ok(line)) => return Some(line),
                    _ => continue,
                },
            }
        }
    }
}

/// One end of a call.
pub(super) struct Line(BufReader<UnixStream>);

impl Line {
    fn new(socket: OwnedFd) -> io::Result<Self> {
        stream(socket).map(BufReader::new).map(Self)
    }

    pub(super) async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        let mut json = serde_json::to_vec(message)?;
        json.push(b'\n');
        self.0.write_all(&json).await
    }

    pub(super) async fn call(&mut self) -> io::Result<Option<Call>> {
        self.receive(CALL_BYTES).await
    }

    pub(super) async fn answer<T: DeserializeOwned>(&mut self) -> io::Result<Option<T>> {
        self.receive(u64::MAX).await
    }

    /// Waits until the caller, who has nothing more to send, has gone.
    pub(super) async fn cancelled(&mut self) {
        let _ = self.0.read_u8().await;
    }

    async fn receive<T: DeserializeOwned>(&mut self, most_bytes: u64) -> io::Result<Option<T>> {
        let mut json = Vec::new();
        let mut limited = (&mut self.0).take(most_bytes);
        match limited.read_until(b'\n', &mut json).await? {
            0 => Ok(None),
            _ => Ok(Some(serde_json::from_slice(&json)?)),
        }
    }
}

fn stream(socket: OwnedFd) -> io::Result<UnixStream> {
    let socket = std::os::unix::net::UnixStream::from(socket);
    // This fails for anything but a Unix socket.
    socket.local_addr()?;
    socket.set_nonblocking(true)?;
    UnixStream::from_std(socket)
}
