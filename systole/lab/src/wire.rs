//! The protocol of the lab's daemon: one request as a JSON object on one line, one answer, then the connection ends. Both the
//! fence devices inside the nodes and the `lab` commands outside use it.

use crate::error::{LabError, While, said};
use serde::{Deserialize, Serialize};
use std::{
    io::{self, BufRead, BufReader, Read, Write},
    os::unix::net::UnixStream,
    path::Path,
    time::Duration,
};

/// Longest line that is accepted, in bytes.
const LONGEST: u64 = 64 * 1024;

/// A request to the lab's daemon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "kebab-case")]
pub(crate) enum Ask {
    /// Cut the power. Answered when no process of the node is left.
    Off {
        /// Name of the node.
        node: String,
    },
    /// Switch a node on, which begins a new life.
    On {
        /// Name of the node.
        node: String,
    },
    /// Return whether a node is on or off.
    Status {
        /// Name of the node.
        node: String,
    },
    /// List the nodes.
    List,
    /// Describe the whole lab (only from outside).
    Describe,
    /// Kill every process of a node and let its kernel close the connections (only from outside).
    Kill {
        /// Name of the node.
        node: String,
    },
    /// Disable the links of a node, then kill every process, as in a power failure (only from outside). Its power switch still
    /// reports "on".
    Silence {
        /// Name of the node.
        node: String,
    },
    /// Set whether a fenced node stays off until it is switched on from outside, or can boot again (only from outside).
    KeepOff {
        /// Name of the node.
        node: String,
        /// Whether it stays off.
        keep: bool,
    },
    /// Set whether a node that a device switches on waits in its firmware, as a server does for minutes (only from outside).
    HoldBoot {
        /// Name of the node.
        node: String,
        /// Whether it waits. If not, a waiting node boots.
        hold: bool,
    },
    /// Drop what `from` sends to `to` (only from outside).
    Cut {
        /// Sender.
        from: String,
        /// Receiver.
        to: String,
        /// Both directions.
        both: bool,
        /// The link, or all.
        link: Option<usize>,
    },
    /// Take the carrier from links of these nodes (only from outside).
    Unplug {
        /// Names of the nodes.
        nodes: Vec<String>,
        /// The link, or all.
        link: Option<usize>,
    },
    /// Suspend every process of a node, or let them continue (only from outside).
    Pause {
        /// Name of the node.
        node: String,
        /// Whether they stand still.
        paused: bool,
    },
    /// Drop this share of all packets between nodes (only from outside).
    Lose {
        /// Packets out of a hundred.
        percent: u8,
    },
    /// Let a node's fence device stop answering (only from outside).
    BreakDevice {
        /// Name of the node.
        node: String,
    },
    /// Set how long the fence devices and the boots take (only from outside).
    Slow(Slowness),
    /// Restore all links and fence devices (only from outside).
    Heal,
    /// End the lab (only from outside).
    Down,
}

/// How long real hardware would take, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Slowness {
    /// Until a fence device has accepted a request. It drops one whose caller has ended meanwhile.
    pub login_ms: u64,
    /// From then until the power is off, whatever becomes of the caller.
    pub off_ms: u64,
    /// From the moment at which a device switches a node on until its first process runs.
    pub boot_ms: u64,
}

/// The answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Answer {
    /// Whether the request succeeded.
    pub ok: bool,
    /// Power state: `on` or `off`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power: Option<String>,
    /// Names of the nodes, for `list`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Vec<String>>,
    /// State of the nodes, for `describe`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machines: Option<Vec<MachineState>>,
    /// Cut links, for `describe`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cuts: Option<Vec<String>>,
    /// Why the request failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// State of a node for `lab status`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineState {
    /// Name of the node.
    pub node: String,
    /// `running`, `crashed` (power on, but no process running) or `off`.
    pub state: String,
    /// How often it was booted.
    pub life: u64,
    /// Addresses.
    pub addresses: Vec<String>,
    /// Process id of its first process in the daemon's namespace.
    pub pid: u32,
}

/// Sends a request to the daemon behind a socket.
///
/// # Errors
/// Returns the daemon's message if it rejected the request, or a timeout.
pub(crate) fn ask(socket: &Path, ask: &Ask, limit: Duration) -> Result<Answer, LabError> {
    let what = || format!("ask the lab at {}", socket.display());
    let mut stream = UnixStream::connect(socket).during(what)?;
    stream.set_read_timeout(Some(limit)).during(what)?;
    send_line(&mut stream, ask).during(what)?;
    let answer: Answer = receive_line(&stream).during(what)?;
    match answer.error {
        Some(error) => said(error),
        None => Ok(answer),
    }
}

/// Writes one line.
pub(crate) fn send_line(stream: &mut UnixStream, value: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    stream.write_all(&line)
}

/// Reads one line.
pub(crate) fn receive_line<T: for<'a> Deserialize<'a>>(stream: &UnixStream) -> io::Result<T> {
    let mut line = String::new();
    BufReader::new(stream.take(LONGEST)).read_line(&mut line)?;
    if line.is_empty() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(serde_json::from_str(&line)?)
}
