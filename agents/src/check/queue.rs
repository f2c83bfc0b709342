//! Checks a UDP server by watching the receive queue of its socket. A missing reply proves nothing, because most UDP servers ignore a
//! datagram that they do not understand, and a busy server drops some. But for any protocol, the kernel shows whether the server reads its
//! queue.
//!
//! The kernel lowers the reported size of a queue only in large steps, so a full queue may look unchanged for a long time although the
//! server is reading it. In that case, the activity of the server's threads and the host's counter of received datagrams decide how long
//! the check waits before it fails.

use crate::{
    hang::Activity,
    probe::TestDatagram,
    scratch::{self, now_ms},
};
use host::sockets::{self, Protocol};
use process::remains::Process;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs,
    net::SocketAddr,
    path::Path,
    time::{Duration, Instant},
};

/// The interval at which the size of the server's receive queue is polled.
const PAUSE: Duration = Duration::from_millis(20);
/// A healthy server normally replies within this time. The costly search of `/proc` for the server's processes starts only after it.
const USUAL_REPLY_TIME: Duration = Duration::from_millis(200);
/// How long a server may leave its receive queue unread before the check fails, if its threads are mostly asleep.
const MAX_UNREAD_MS_WHILE_IDLE: u64 = 15_000;
/// How long a server may leave its receive queue unread before the check fails, if its threads are busy on the CPU.
const MAX_UNREAD_MS_WHILE_BUSY: u64 = 90_000;
/// How long the check keeps passing if the only evidence that the server reads is the host-wide counter of received datagrams. There must
/// be a limit, because another program may be raising that counter.
const MAX_MS_WITHOUT_PROOF_OF_READING: u64 = 600_000;

/// What was observed during one inconclusive attempt: a test datagram was sent, but the server did not clearly pass before the time limit.
#[derive(Clone, Copy, Debug, Default)]
struct Observations {
    /// At least one of the server's receive queues never shrank and was never empty during the attempt.
    is_stuck: bool,
    /// A receive queue shrank but was still not empty, so the server is reading and has more to read.
    has_backlog: bool,
    /// The host-wide counter of received UDP datagrams rose, so some program has read one. It need not be the checked server.
    host_reads: bool,
    /// None of the server's threads ran during the attempt.
    stands_still: bool,
    /// At least one of the server's threads was seen running on a CPU or waiting for one.
    computes: bool,
}

/// The times that the check stores across a series of inconclusive attempts, so that it can fail once the series has lasted too long. Both
/// are in milliseconds since boot.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct InconclusiveAttempts {
    since_ms: u64,
    /// The last time at which there was any evidence that the server may have read a datagram.
    read_ms: u64,
}

impl Observations {
    fn judge(self, doubt: &mut InconclusiveAttempts, now_ms: u64) -> Result<(), String> {
        if self.host_reads || !self.is_stuck {
            doubt.read_ms = now_ms;
        }
        if self.has_backlog && !self.is_stuck {
            doubt.since_ms = now_ms;
        }
        let allowed_ms = if self.computes {
            MAX_UNREAD_MS_WHILE_BUSY
        } else {
            MAX_UNREAD_MS_WHILE_IDLE
        };
        let is_overdue = now_ms.saturating_sub(doubt.read_ms) > allowed_ms
            || now_ms.saturating_sub(doubt.since_ms) > MAX_MS_WITHOUT_PROOF_OF_READING;
        match self.is_stuck {
            true if self.stands_still || is_overdue => {
                Err("the server does not read what is sent to it".to_owned())
            }
            false if is_overdue || !self.has_backlog && !self.computes => {
                Err("no answer".to_owned())
            }
            _ => Ok(()),
        }
    }
}

/// Tests a UDP server once: sends it a datagram, and watches its receive queue for at most `limit`. If the result is inconclusive, `file`
/// stores since when that has been so, which lets a later attempt fail.
pub(super) fn attempt(
    datagram: TestDatagram,
    address: SocketAddr,
    limit: Duration,
    file: &Path,
) -> Result<(), String> {
    let (since_ms, read_ms) = (now_ms(), now_ms());
    // If nothing listens, the server has ended. The next server must not inherit its time limits.
    let watched = watch(datagram, address, limit).inspect_err(|_| forget(file));
    let Some(signs) = watched? else {
        forget(file);
        return Ok(());
    };
    let earlier: Option<InconclusiveAttempts> = scratch::read(file);
    let mut doubt = earlier.unwrap_or(InconclusiveAttempts { since_ms, read_ms });
    let verdict = signs.judge(&mut doubt, now_ms());
    // A failed write is harmless: the next attempt then starts the time limits anew, so a hung server is only detected later.
    let _ = scratch::write(file, &doubt);
    verdict
}

pub(super) fn forget(file: &Path) {
    // The file exists only after an inconclusive attempt, so a missing file is no error.
    let _ = fs::remove_file(file);
}

/// Sends a test datagram, and watches the server's receive queues and threads. Returns `Ok(None)` as soon as the server has passed,
/// `Ok(Some(..))` with the observations if `limit` expires first, and an error if nothing listens on the port or the sending fails.
fn watch(
    datagram: TestDatagram,
    address: SocketAddr,
    limit: Duration,
) -> Result<Option<Observations>, String> {
    let (began, first_count) = (Instant::now(), sockets::udp_datagrams_read());
    let mut unread = queues(address);
    let inodes = unread.keys().copied().collect();
    let is_bound = !unread.is_empty();
    let socket = datagram.send(address).map_err(|it| it.to_string())?;
    let waits = socket.set_read_timeout(Some(PAUSE));
    waits.map_err(|it| it.to_string())?;
    let (mut signs, mut server) = (Observations::default(), None);
    let mut last = unread.clone();
    loop {
        if socket.recv_from(&mut [0; 1]).is_ok() {
            return Ok(None);
        }
        let now = queues(address);
        let has_shrunk = |inode: &u64| now.get(inode) < last.get(inode);
        signs.has_backlog |= now.iter().any(|(it, size)| *size > 0 && has_shrunk(it));
        unread.retain(|it, _| now.get(it).is_some_and(|size| *size > 0) && !has_shrunk(it));
        last = now;
        if is_bound && !last.is_empty() && unread.is_empty() && !datagram.is_answered() {
            return Ok(None);
        }
        if began.elapsed() >= USUAL_REPLY_TIME.min(limit / 2) {
            if !is_bound || last.is_empty() {
                return Err("nothing listens on this port".to_owned());
            }
            let (owners, first) = server.get_or_insert_with(|| {
                // A failure to send the fallback query is ignored, because the first datagram was sent and may still be answered.
                let _ = datagram.send_fallback_dns_query(&socket, address);
                let owners = sockets::owners(&inodes).filter_map(|it| Process::with_id(it.pid()));
                let owners = Vec::from_iter(owners);
                (owners.clone(), Activity::read_for_all_threads(&owners))
            });
            let threads = Activity::read_for_all_threads(owners);
            signs.computes |= threads.iter().any(Activity::is_runnable);
            if began.elapsed() >= limit {
                signs.stands_still = !threads.is_empty() && threads == *first && !signs.computes;
                signs.is_stuck = !unread.is_empty();
                signs.host_reads = sockets::udp_datagrams_read() != first_count;
                return Ok(Some(signs));
            }
        }
    }
}

/// Returns the size in bytes of the receive queue of each UDP socket that can receive datagrams for `address`. The key is the socket's inode.
fn queues(address: SocketAddr) -> BTreeMap<u64, u64> {
    let all = Protocol::Udp.listeners().into_iter().flatten();
    let own = all.filter(|it| it.serves(address));
    own.map(|it| (it.inode, it.queue)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{net::UdpSocket, thread};

    /// Simulates one attempt per second, each with the same observations. Returns the second at which the check first fails, or `None` if
    /// it does not fail within an hour.
    fn seconds_until_check_fails(signs: Observations) -> Option<u64> {
        let (since_ms, read_ms) = (0, 0);
        let mut doubt = InconclusiveAttempts { since_ms, read_ms };
        (1..3_600).find(|second| signs.judge(&mut doubt, second * 1_000).is_err())
    }

    #[test]
    fn a_server_is_given_more_time_the_more_it_seems_to_work() {
        let with = |words: &str| {
            seconds_until_check_fails(Observations {
                is_stuck: words.contains("stuck"),
                has_backlog: words.contains("backlog"),
                host_reads: words.contains("reads"),
                stands_still: words.contains("still"),
                computes: words.contains("computes"),
            })
        };
        assert_eq!(with("stuck still reads"), Some(1));
        assert_eq!(with("stuck"), Some(16));
        assert_eq!(with("stuck computes"), Some(91));
        assert_eq!(with("stuck reads"), Some(601));
        assert_eq!(with("backlog"), None);
        assert_eq!(with("reads"), Some(1), "it drops the question");
    }

    #[test]
    fn a_closed_port_ends_the_series_of_inconclusive_attempts() {
        let server = UdpSocket::bind("127.0.0.1:0").unwrap();
        let (address, folder) = (server.local_addr().unwrap(), tempfile::tempdir().unwrap());
        let file = folder.path().join("attempts");
        let check = || {
            attempt(
                TestDatagram::Empty,
                address,
                Duration::from_millis(100),
                &file,
            )
        };
        let _ = check();
        assert!(file.exists());
        drop(server);
        assert!(check().is_err() && !file.exists());
    }

    #[test]
    fn the_queue_tells_a_silent_server_from_one_that_does_not_read() {
        let server = UdpSocket::bind("127.0.0.1:0").unwrap();
        let address = server.local_addr().unwrap();
        let look = |datagram, ms| watch(datagram, address, Duration::from_millis(ms));
        assert!(look(TestDatagram::Empty, 100).unwrap().unwrap().is_stuck);
        let reader = thread::spawn(move || {
            loop {
                match server.recv_from(&mut [0; 100]).unwrap() {
                    // This fake server ignores the empty datagram and the first DNS query (30 bytes), as BIND does when it limits its rate.
                    (0 | 30, _) => {}
                    (_, client) => return server.send_to(b"no", client).unwrap(),
                }
            }
        });
        assert!(look(TestDatagram::Empty, 20_000).unwrap().is_none());
        assert!(look(TestDatagram::DnsQuery, 20_000).unwrap().is_none());
        reader.join().unwrap();
        assert!(
            look(TestDatagram::Empty, 100)
                .unwrap_err()
                .contains("nothing")
        );
    }
}
