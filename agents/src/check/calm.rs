//! Lets the monitor of a port skip its test connection while the port is "calm", which means that the kernel shows no symptom of trouble,
//! such as a waiting client or a suspended server process. Many servers log every connection that sends no request, so a test connection
//! every two seconds would fill their logs.
//!
//! A symptom never fails the monitor by itself. It only causes a test connection, so a false alarm costs one line in the server's log.

use crate::{
    hang,
    scratch::{self, now_ms},
};
use host::sockets::{self, Protocol, Socket};
use ocf_runner::KnownProgram;
use process::remains::Process;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, net::SocketAddr, path::PathBuf, thread, time::Duration};

/// How long to wait before looking again at a client that is waiting for the server. A healthy server serves the client within this time.
const WAITING_CLIENT_GRACE: Duration = Duration::from_millis(100);

/// The state of the server's sockets and processes when the server last passed the check. Later monitors compare the current state with it.
#[derive(Default, Serialize, Deserialize)]
struct Passed {
    at_ms: u64,
    /// The inodes of the server's listening sockets.
    listeners: BTreeSet<u64>,
    /// The server's processes, which are those that have the listening sockets open.
    owners: Vec<Process>,
    /// The addresses of the clients that were already waiting for the server when it passed. They do not count as a symptom of trouble.
    neglected: BTreeSet<SocketAddr>,
}

/// A port that the check tests, with the path of the file that stores the server's state at the last successful test.
pub(super) struct Port {
    pub(super) protocol: Protocol,
    pub(super) address: SocketAddr,
    pub(super) file: PathBuf,
}

impl Port {
    pub(super) fn note_pass(&self) {
        let all = self.sockets();
        let listeners = listeners(&all);
        // Ignore proxies such as docker-proxy, because their state says nothing about the server behind them. If no process remains in the
        // list, no monitor skips its test connection.
        let is_proxy = |name: String| KnownProgram::named(&name).stands_in_for_server();
        let servers = sockets::owners(&listeners).filter(|it| !it.name().is_some_and(is_proxy));
        let owners = servers
            .filter_map(|it| Process::with_id(it.pid()))
            .collect();
        let passed = Passed {
            at_ms: now_ms(),
            owners,
            listeners,
            neglected: waiting(all.iter().filter(|it| !it.listens())),
        };
        // A failed write is harmless: without the file, every monitor makes a test connection.
        let _ = scratch::write(&self.file, &passed);
    }

    /// Returns whether this monitor may skip its test connection. That requires that the server has passed a test within `interval`, still
    /// has the same listening sockets and a live process, is not suspended, and keeps no new client waiting.
    pub(super) fn can_skip_attempt(&self, interval: Duration) -> bool {
        let (passed, all): (Passed, _) = (scratch::read(&self.file), self.sockets());
        let is_recent = Duration::from_millis(now_ms().saturating_sub(passed.at_ms)) < interval;
        let mut living = passed.owners.iter().filter(|it| it.is_alive()).peekable();
        let is_same = living.peek().is_some() && listeners(&all) == passed.listeners;
        if !is_recent || !is_same || living.any(|it| hang::is_process_suspended(it.id())) {
            return false;
        }
        let new = &waiting(&all) - &passed.neglected;
        new.is_empty() || {
            thread::sleep(WAITING_CLIENT_GRACE);
            new.is_disjoint(&waiting(&self.sockets()))
        }
    }

    fn sockets(&self) -> Vec<Socket> {
        self.protocol.sockets_with_local_address(self.address)
    }
}

fn listeners(all: &[Socket]) -> BTreeSet<u64> {
    let listeners = all.iter().filter(|it| it.listens());
    listeners.map(|it| it.inode).collect()
}

/// Returns the addresses of the clients that are waiting for the server on these sockets. A listening socket with a non-empty queue
/// contributes the unspecified address with port 0, because it has no peer.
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
        let can_skip_attempt = || port.can_skip_attempt(Duration::from_secs(3_600));
        assert!(!can_skip_attempt(), "it has never passed");
        port.note_pass();
        assert!(can_skip_attempt() && !port.can_skip_attempt(Duration::ZERO));
        let mut client = TcpStream::connect(port.address).unwrap();
        assert!(!can_skip_attempt(), "the client is not accepted");
        let _accepted = listener.accept().unwrap();
        assert!(can_skip_attempt());
        client.write_all(b"hello").unwrap();
        assert!(!can_skip_attempt(), "its request is not read");
        port.note_pass();
        assert!(can_skip_attempt(), "the server has passed despite that");
        drop(listener);
        assert!(!can_skip_attempt());
    }
}
