//! Lets the check of a port leave out attempts while the kernel shows no sign of trouble. Many servers log every connection that
//! says nothing, and a check every two seconds would fill their logs.
//!
//! A sign only causes an attempt, and never a failure. So a wrong sign costs no more than a line in the server's log.

use crate::{
    hang,
    scratch::{self, now_ms},
    sockets::{self, Protocol, Socket},
};
use ocf_runner::KnownProgram;
use process::remains::Process;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, net::SocketAddr, path::PathBuf, thread, time::Duration};

/// A healthy server has served a waiting client after this time.
const MOMENT: Duration = Duration::from_millis(100);

/// The state of the server when it last passed.
#[derive(Default, Serialize, Deserialize)]
struct Passed {
    at_ms: u64,
    /// The inodes of its listening sockets.
    listeners: BTreeSet<u64>,
    /// The processes that have them open.
    owners: Vec<Process>,
    /// The clients that it was neglecting even then.
    neglected: BTreeSet<SocketAddr>,
}

/// The checked port, and the file that remembers its last pass.
pub(super) struct Port {
    pub(super) protocol: Protocol,
    pub(super) address: SocketAddr,
    pub(super) file: PathBuf,
}

impl Port {
    pub(super) fn note_pass(&self) {
        let all = self.sockets();
        let listeners = listeners(&all);
        let mut owners = sockets::owners(&listeners);
        // The kernel shows nothing of a server in a container. Without an owner, the port is never calm.
        owners.retain(|it| !KnownProgram::named(&sockets::name_of(*it)).stands_in());
        let passed = Passed {
            at_ms: now_ms(),
            owners,
            listeners,
            neglected: waiting(all.iter().filter(|it| !it.listens())),
        };
        // Without the file, every monitor makes its attempt.
        let _ = scratch::write(&self.file, &passed);
    }

    /// Whether the server has passed within this time, is still the same, is not suspended, and keeps no client waiting.
    pub(super) fn is_calm(&self, interval: Duration) -> bool {
        let (passed, all): (Passed, _) = (scratch::read(&self.file), self.sockets());
        let is_recent = Duration::from_millis(now_ms().saturating_sub(passed.at_ms)) < interval;
        let mut living = passed.owners.iter().filter(|it| it.is_alive()).peekable();
        let is_same = living.peek().is_some() && listeners(&all) == passed.listeners;
        if !is_recent || !is_same || living.any(|it| hang::is_suspended(it.id())) {
            return false;
        }
        let new = &waiting(&all) - &passed.neglected;
        new.is_empty() || {
            thread::sleep(MOMENT);
            new.is_disjoint(&waiting(&self.sockets()))
        }
    }

    fn sockets(&self) -> Vec<Socket> {
        self.protocol.sockets_at(self.address)
    }
}

fn listeners(all: &[Socket]) -> BTreeSet<u64> {
    let listeners = all.iter().filter(|it| it.listens());
    listeners.map(|it| it.inode).collect()
}

/// The peers of the sockets that the server is behind with. A listener's peer is the address 0.
fn waiting<'s>(sockets: impl IntoIterator<Item = &'s Socket>) -> BTreeSet<SocketAddr> {
    let behind = sockets.into_iter().filter(|it| it.is_behind());
    behind.map(|it| it.peer).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        io::Write as _,
        net::{TcpListener, TcpStream},
    };

    #[test]
    fn a_waiting_client_ends_the_calm() {
        let (listener, dir) = (
            TcpListener::bind("127.0.0.1:0").unwrap(),
            tempfile::tempdir().unwrap(),
        );
        let port = Port {
            protocol: Protocol::Tcp,
            address: listener.local_addr().unwrap(),
            file: dir.path().join("calm"),
        };
        let is_calm = || port.is_calm(Duration::from_secs(3_600));
        assert!(!is_calm(), "it has never passed");
        port.note_pass();
        assert!(is_calm() && !port.is_calm(Duration::ZERO));
        let mut client = TcpStream::connect(port.address).unwrap();
        assert!(!is_calm(), "the client is not accepted");
        let _accepted = listener.accept().unwrap();
        assert!(is_calm());
        client.write_all(b"hello").unwrap();
        assert!(!is_calm(), "its request is not read");
        port.note_pass();
        assert!(is_calm(), "the server has passed despite that");
        drop(listener);
        assert!(!is_calm());
    }
}
