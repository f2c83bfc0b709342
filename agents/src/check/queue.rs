//! Checks a server that speaks UDP. Most such servers ignore a datagram that they do not understand, and a busy one drops some, so
//! silence proves nothing. The kernel shows whether the server reads its queue, whatever its protocol.
//!
//! The kernel frees the space of a queue in large steps, so a full queue may look the same for a long time although it is being
//! read. The server's threads and the host's count of datagrams then decide how long it is given.

use crate::{
    hang::Activity,
    probe::Datagram,
    scratch::{self, now_ms},
    sockets::{self, Protocol},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs,
    net::SocketAddr,
    path::Path,
    time::{Duration, Instant},
};

/// The time between two looks at the queue.
const PAUSE: Duration = Duration::from_millis(20);
/// A healthy server has answered by then. Only a slower one is worth the search for its processes.
const USUAL_ANSWER: Duration = Duration::from_millis(200);
/// How long a server whose threads only wake up now and then may read nothing.
const IDLE_MS: u64 = 15_000;
/// How long a server that computes may read nothing.
const COMPUTING_MS: u64 = 90_000;
/// How long a server counts as busy if only the host's count of datagrams says that it reads. Another program may cause that.
const UNPROVEN_MS: u64 = 600_000;

/// What an attempt without a clear result has seen.
#[derive(Clone, Copy, Debug, Default)]
struct Signs {
    /// One of the server's queues has neither shrunk nor been empty.
    is_stuck: bool,
    /// A queue has shrunk without being empty.
    has_backlog: bool,
    /// Some program on this host has read a datagram.
    host_reads: bool,
    /// None of the server's threads has run.
    stands_still: bool,
    /// One of them has had a processor, or has waited for one.
    computes: bool,
}

/// What the attempts since the last clear result have seen, in milliseconds since the boot.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Doubt {
    since_ms: u64,
    /// When the server may last have read something.
    read_ms: u64,
}

impl Signs {
    fn judge(self, doubt: &mut Doubt, now_ms: u64) -> Result<(), String> {
        if self.host_reads || !self.is_stuck {
            doubt.read_ms = now_ms;
        }
        if self.has_backlog && !self.is_stuck {
            doubt.since_ms = now_ms;
        }
        let allowed_ms = if self.computes { COMPUTING_MS } else { IDLE_MS };
        let is_overdue = now_ms.saturating_sub(doubt.read_ms) > allowed_ms
            || now_ms.saturating_sub(doubt.since_ms) > UNPROVEN_MS;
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

/// Sends one datagram, and watches the server for at most `limit`. `file` keeps what the next attempt has to know.
pub(super) fn attempt(
    datagram: Datagram,
    address: SocketAddr,
    limit: Duration,
    file: &Path,
) -> Result<(), String> {
    let (since_ms, read_ms) = (now_ms(), now_ms());
    let Some(signs) = watch(datagram, address, limit)? else {
        forget(file);
        return Ok(());
    };
    let earlier: Option<Doubt> = scratch::read(file);
    let mut doubt = earlier.unwrap_or(Doubt { since_ms, read_ms });
    let verdict = signs.judge(&mut doubt, now_ms());
    // Without the file, the server only gets more time.
    let _ = scratch::write(file, &doubt);
    verdict
}

pub(super) fn forget(file: &Path) {
    // There is none unless the last attempt was in doubt.
    let _ = fs::remove_file(file);
}

/// Returns `None` as soon as the server has passed.
fn watch(
    datagram: Datagram,
    address: SocketAddr,
    limit: Duration,
) -> Result<Option<Signs>, String> {
    let (began, first_count) = (Instant::now(), datagrams_read());
    let mut unread = queues(address);
    let inodes = unread.keys().copied().collect();
    let is_bound = !unread.is_empty();
    let socket = datagram.send(address).map_err(|it| it.to_string())?;
    let waits = socket.set_read_timeout(Some(PAUSE));
    waits.map_err(|it| it.to_string())?;
    let (mut signs, mut server) = (Signs::default(), None);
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
        if began.elapsed() >= USUAL_ANSWER.min(limit / 2) {
            if !is_bound || last.is_empty() {
                return Err("nothing listens on this port".to_owned());
            }
            let (owners, first) = server.get_or_insert_with(|| {
                // The first datagram could be sent, and may still be answered.
                let _ = datagram.send_second(&socket, address);
                let owners = sockets::owners(&inodes);
                (owners.clone(), Activity::of_threads(&owners))
            });
            let threads = Activity::of_threads(owners);
            signs.computes |= threads.iter().any(Activity::is_runnable);
            if began.elapsed() >= limit {
                signs.stands_still = !threads.is_empty() && threads == *first && !signs.computes;
                signs.is_stuck = !unread.is_empty();
                signs.host_reads = datagrams_read() != first_count;
                return Ok(Some(signs));
            }
        }
    }
}

/// The length of the queue of each socket that may get datagrams for this address, by its inode.
fn queues(address: SocketAddr) -> BTreeMap<u64, u64> {
    let all = Protocol::Udp.listeners().into_iter().flatten();
    let own = all.filter(|it| it.serves(address));
    own.map(|it| (it.inode, it.queue)).collect()
}

/// How many datagrams the programs of this host have read.
fn datagrams_read() -> u64 {
    let counts = [("snmp", "Udp:"), ("snmp6", "Udp6InDatagrams")].map(|(file, start)| {
        let text = fs::read_to_string(format!("/proc/net/{file}")).ok()?;
        let mut rows = text.lines().filter_map(|line| line.strip_prefix(start));
        rows.find_map(|row| row.split_whitespace().next()?.parse::<u64>().ok())
    });
    counts.into_iter().flatten().sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{net::UdpSocket, thread};

    /// The second at which a server that always shows these signs fails, within an hour.
    fn fails_at(signs: Signs) -> Option<u64> {
        let (since_ms, read_ms) = (0, 0);
        let mut doubt = Doubt { since_ms, read_ms };
        (1..3_600).find(|second| signs.judge(&mut doubt, second * 1_000).is_err())
    }

    #[test]
    fn a_server_is_given_more_time_the_more_it_seems_to_work() {
        let with = |words: &str| {
            fails_at(Signs {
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
    fn the_queue_tells_a_silent_server_from_one_that_does_not_read() {
        let server = UdpSocket::bind("127.0.0.1:0").unwrap();
        let address = server.local_addr().unwrap();
        let look = |datagram, ms| watch(datagram, address, Duration::from_millis(ms));
        assert!(look(Datagram::Empty, 100).unwrap().unwrap().is_stuck);
        let reader = thread::spawn(move || {
            loop {
                match server.recv_from(&mut [0; 100]).unwrap() {
                    // It drops the first query, as BIND does above its limit.
                    (0 | 30, _) => {}
                    (_, client) => return server.send_to(b"no", client).unwrap(),
                }
            }
        });
        assert!(look(Datagram::Empty, 20_000).unwrap().is_none());
        assert!(look(Datagram::DnsQuery, 20_000).unwrap().is_none());
        reader.join().unwrap();
        assert!(look(Datagram::Empty, 100).unwrap_err().contains("nothing"));
    }
}
