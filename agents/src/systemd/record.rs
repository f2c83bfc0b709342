//! What a node remembers about the server of a unit, from one operation to the next, until the unit is stopped.
//!
//! The text form is a stored format: after an upgrade and after going back, another release reads it while the unit keeps running.

use super::unit::list;
use host::sockets::{self, Protocol};
use std::{collections::BTreeSet, fmt, net::SocketAddr, path::PathBuf};

/// One process. Its start time tells it from a later one with the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Identity {
    pub(super) pid: i32,
    /// In ticks since boot.
    pub(super) born: u64,
}

/// How the server was recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    /// By a port or a PID file.
    Proven,
    /// Only by having run for some time.
    Lasting,
    /// Only by being the main process of a unit that another unit groups.
    Main,
}

/// What shows that a process is a daemon.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sign {
    Port(Protocol, SocketAddr),
    /// The path has no white space, which separates the words of the record.
    PidFile(PathBuf),
}

/// One sign of a daemon. A daemon is a tree of processes, and has one such entry for each of its ports and PID files.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Daemon {
    /// Its topmost process within the unit.
    pub(super) top: Identity,
    /// `None` while it is too new to be missed, and from a start or a reload of the unit until the next scan.
    pub(super) sign: Option<Sign>,
}

/// The record of one unit. Times are in ticks since boot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) evidence: Option<Evidence>,
    /// When all daemons were last seen running.
    pub(super) seen_at: u64,
    /// When a daemon was first found missing since then.
    pub(super) missed_at: Option<u64>,
    /// The processes of the server.
    pub(super) servers: BTreeSet<Identity>,
    /// The inodes of the sockets on which the server listens.
    pub(super) sockets: BTreeSet<u64>,
    /// The TCP ports of those sockets.
    pub(super) ports: BTreeSet<u16>,
    pub(super) daemons: Vec<Daemon>,
    /// systemd's timestamp of the unit's last start or reload, which happened between `unchanged_at` and `changed_at`.
    pub(super) change: Option<u64>,
    pub(super) unchanged_at: u64,
    pub(super) changed_at: u64,
}

const EVIDENCE: [(Evidence, &str); 3] = [
    (Evidence::Proven, "proven"),
    (Evidence::Lasting, "lasting"),
    (Evidence::Main, "main"),
];
/// A port begins with the state that the kernel's table shows for its socket.
const STATES: [(Protocol, &str); 2] = [(Protocol::Tcp, "0A"), (Protocol::Udp, "07")];

impl Record {
    /// Whether the unit has had a server whose end is a failure.
    pub(super) fn has_had_server(&self) -> bool {
        matches!(self.evidence, Some(Evidence::Proven | Evidence::Lasting))
    }

    pub(super) fn is_proven(&self) -> bool {
        self.evidence == Some(Evidence::Proven)
    }

    /// Reads the text form. A word that is missing or cannot be read counts as unknown.
    pub(super) fn parse(text: &str) -> Self {
        let words = |line| {
            text.lines()
                .nth(line)
                .unwrap_or_default()
                .split_whitespace()
        };
        let number = |line, word| words(line).nth(word)?.parse().ok();
        let evidence = EVIDENCE.iter().find(|it| words(0).next() == Some(it.1));
        Self {
            evidence: evidence.map(|it| it.0),
            seen_at: number(1, 0).unwrap_or(0),
            missed_at: number(1, 1),
            servers: words(2).filter_map(Identity::parse).collect(),
            sockets: words(3).flat_map(str::parse).collect(),
            ports: words(4)
                .flat_map(|it| u16::from_str_radix(it, 16))
                .collect(),
            daemons: words(5).filter_map(Daemon::parse).collect(),
            change: number(6, 0),
            unchanged_at: number(6, 1).unwrap_or(0),
            changed_at: number(6, 2).unwrap_or(0),
        }
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let evidence = EVIDENCE.iter().find(|it| Some(it.0) == self.evidence);
        let ports = self.ports.iter().map(|port| format!("{port:04X}"));
        let change = self.change.map_or("none".to_owned(), |it| it.to_string());
        writeln!(f, "{}", evidence.map_or("", |it| it.1))?;
        writeln!(f, "{} {}", self.seen_at, list(self.missed_at))?;
        writeln!(f, "{}\n{}", list(&self.servers), list(&self.sockets))?;
        writeln!(f, "{}\n{}", list(ports), list(&self.daemons))?;
        writeln!(f, "{change} {} {}", self.unchanged_at, self.changed_at)
    }
}

impl Identity {
    fn parse(word: &str) -> Option<Self> {
        let (pid, born) = word.split_once(':')?;
        let (pid, born) = (pid.parse().ok()?, born.parse().ok()?);
        Some(Self { pid, born })
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.pid, self.born)
    }
}

impl Daemon {
    fn parse(word: &str) -> Option<Self> {
        let (top, sign) = word.split_once(',')?;
        let sign = match sign.split_once('/') {
            None => None,
            Some(("", _)) => Some(Sign::PidFile(sign.into())),
            Some((state, address)) => {
                let (protocol, _) = STATES.iter().find(|it| it.1 == state)?;
                Some(Sign::Port(*protocol, sockets::parse_address(address)?))
            }
        };
        let top = Identity::parse(top)?;
        Some(Self { top, sign })
    }
}

impl fmt::Display for Daemon {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{},", self.top)?;
        match &self.sign {
            None => Ok(()),
            Some(Sign::PidFile(path)) => path.display().fmt(f),
            Some(Sign::Port(protocol, address)) => {
                let state = STATES.iter().find(|it| it.0 == *protocol);
                let address = sockets::format_address(*address);
                write!(f, "{}/{address}", state.map_or("", |it| it.1))
            }
        }
    }
}

impl Sign {
    /// Returns the reason for the failure of a unit whose daemon with this sign is missing.
    pub(super) fn loss(&self) -> String {
        let (protocol, port) = match self {
            Self::PidFile(path) => {
                return format!("the process that {} names has ended", path.display());
            }
            Self::Port(Protocol::Tcp, address) => ("TCP", address.port()),
            Self::Port(Protocol::Udp, address) => ("UDP", address.port()),
        };
        format!("the process that listened on {protocol} port {port} has ended")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_is_read_and_written_word_for_word() {
        let full = "proven\n900 950\n 41:700 42:701\n 5150 5151\n 0050\n \
                    41:700,0A/0100007F:0050 41:700,07/00000000000000000000000000000000:007B 41:700,/run/a,b.pid 43:890,\n\
                    7000123 0 720\n";
        for text in [full, "\n0 \n\n\n\n\nnone 0 0\n"] {
            let written = Record::parse(text).to_string();
            assert_eq!(written, text.replace("\n ", "\n"));
        }
        let signs = Record::parse(full)
            .daemons
            .into_iter()
            .flat_map(|it| it.sign);
        assert_eq!(
            Vec::from_iter(signs.map(|it| it.loss())),
            [
                "the process that listened on TCP port 80 has ended",
                "the process that listened on UDP port 123 has ended",
                "the process that /run/a,b.pid names has ended"
            ]
        );
        assert_eq!(Record::parse(""), Record::default());
    }
}
