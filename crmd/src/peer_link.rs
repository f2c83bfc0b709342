//! The connections to one member. They are reopened after a short pause whenever they end, and replaced when
//! their link goes silent. The old connection is not closed before its replacement is authenticated
//! (safety.md, 6).

mod health;
mod heartbeat_channel;
mod keeper;

use crate::{raft_types::PeerNode, wire::Wire};
use health::Health;
pub(crate) use heartbeat_channel::Answer;
use heartbeat_channel::HeartbeatChannel;
use keeper::Keeper;
use prost::bytes::Bytes;
use std::{
    collections::VecDeque,
    fmt,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{Notify, watch},
    task::JoinHandle,
};
use transport::tls::{Connection, Ending};

/// The newest value of something that may be absent at times.
pub(crate) type Latest<T> = watch::Receiver<Option<T>>;

/// Maximum number of messages waiting for a connection. The oldest are dropped first; the cores ask again.
const QUEUE: usize = 4_096;

/// Time limits of the links.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Patience {
    /// Pause between two attempts to connect.
    pub(crate) pause: Duration,
    /// After this long without an acknowledged beat, the connection is replaced and other traffic uses another link.
    pub(crate) stale: Duration,
    /// After this long without one, the link is logged as lost.
    pub(crate) lost: Duration,
}

/// The connections to one member; closed when this is dropped.
#[derive(Debug)]
pub(crate) struct PeerLink {
    /// The member.
    pub(crate) node: PeerNode,
    beat: watch::Sender<Bytes>,
    calls: watch::Sender<()>,
    outbox: Arc<Outbox>,
    main: Latest<Connection>,
    health: Vec<Health>,
    channels: Vec<HeartbeatChannel>,
    patience: Patience,
    reporter: Reporter,
    tasks: Vec<JoinHandle<()>>,
}

/// An event caused by the peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum News {
    /// The peer closed the last connection.
    Closed,
    /// The peer does not accept this node as a member.
    Disowned,
}

/// Reports what the peer has done.
#[derive(Clone)]
pub(crate) struct Reporter {
    report: Arc<dyn Fn(News) + Send + Sync>,
    open: Arc<AtomicUsize>,
    /// Whether a connection was properly closed, not just reset, since the last one was opened.
    closed: Arc<AtomicBool>,
}

/// Messages for the main connection.
#[derive(Debug, Default)]
struct Outbox {
    messages: Mutex<Messages>,
    filled: Notify,
}

#[derive(Debug, Default)]
struct Messages {
    waiting: VecDeque<Bytes>,
    /// Sent over the current connection, but not acknowledged yet.
    under_way: VecDeque<Bytes>,
    /// Number of messages acknowledged on the current connection.
    acked: u64,
}

impl PeerLink {
    /// Starts connecting.
    pub(crate) fn start(
        node: PeerNode,
        wire: &Wire,
        patience: Patience,
        reporter: Reporter,
    ) -> Self {
        let (beat, beats) = watch::channel(Bytes::new());
        let (main_sender, main) = watch::channel(None);
        let (calls, called) = watch::channel(());
        let outbox = Arc::new(Outbox::default());
        let health: Vec<Health> = node.addresses.iter().map(|_| Health::default()).collect();
        let channels: Vec<HeartbeatChannel> = node
            .addresses
            .iter()
            .map(|_| HeartbeatChannel::default())
            .collect();
        let keeper = Keeper {
            node: node.clone(),
            wire: wire.clone(),
            patience,
            reporter: reporter.clone(),
            health: health.clone(),
            channels: channels.clone(),
            calls: called,
        };
        let mut tasks = vec![tokio::spawn(
            keeper.clone().keep_main(main_sender, outbox.clone()),
        )];
        for link in 0..node.addresses.len() {
            tasks.push(tokio::spawn(keeper.clone().keep_beats(link, beats.clone())));
            tasks.push(tokio::spawn(keeper.clone().watch(link)));
        }
        Self {
            node,
            beat,
            calls,
            outbox,
            main,
            health,
            channels,
            patience,
            reporter,
            tasks,
        }
    }

    /// Returns whether the peer has closed a connection, not just reset it, since the last one was opened.
    pub(crate) fn has_closed(&self) -> bool {
        self.reporter.closed.load(Ordering::SeqCst)
    }

    /// Sends a beat; it replaces one that was not sent yet.
    pub(crate) fn beat(&self, body: Bytes) {
        self.beat.send_replace(body);
    }

    /// Notes that the peer greeted this node and is therefore reachable: connection attempts do not wait.
    pub(crate) fn called(&self) {
        self.calls.send_replace(());
    }

    /// Sends Raft's heartbeat over the first link whose beats are acknowledged; `None` if it needs a call of its own.
    pub(crate) fn heartbeat(&self, body: Vec<u8>) -> Option<Answer> {
        let mut links = self.health.iter().zip(&self.channels);
        let (_, channel) = links.find(|(health, _)| health.fresh(self.patience.stale))?;
        channel.call(body)
    }

    /// Sends a message over the main connection, in order.
    pub(crate) fn deliver(&self, body: Bytes) {
        self.outbox.push(body);
    }

    /// Returns whether the member has acknowledged all messages to it.
    pub(crate) fn is_acknowledged(&self) -> bool {
        let messages = self.outbox.messages();
        messages.waiting.is_empty() && messages.under_way.is_empty()
    }

    /// Returns the main connection, as it comes and goes.
    pub(crate) fn main(&self) -> Latest<Connection> {
        self.main.clone()
    }

    /// Returns for each link whether its beats are acknowledged, and how often it was lost.
    pub(crate) fn states(&self) -> impl Iterator<Item = (bool, u64)> {
        let lost = self.patience.lost;
        self.health.iter().map(move |h| (h.fresh(lost), h.losses()))
    }
}

impl Drop for PeerLink {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

impl Outbox {
    fn push(&self, body: Bytes) {
        let mut messages = self.messages();
        if messages.waiting.len() == QUEUE {
            messages.waiting.pop_front();
        }
        messages.waiting.push_back(body);
        drop(messages);
        self.filled.notify_one();
    }

    async fn pop(&self) -> Bytes {
        loop {
            if let Some(body) = self.messages().next() {
                return body;
            }
            self.filled.notified().await;
        }
    }

    /// Notes how many messages the current connection has acknowledged.
    fn acked(&self, count: u64) {
        let mut messages = self.messages();
        while messages.acked < count && messages.under_way.pop_front().is_some() {
            messages.acked += 1;
        }
    }

    /// Moves to another connection after a link went silent: unacknowledged messages are sent again. The cores
    /// tolerate duplicates.
    fn moved(&self) {
        let mut messages = self.messages();
        let Messages {
            waiting, under_way, ..
        } = &mut *messages;
        while let Some(body) = under_way.pop_back() {
            waiting.push_front(body);
        }
        messages.acked = 0;
    }

    /// Drops unacknowledged messages after the connection ended, as the peer may have changed and not need them.
    fn ended(&self) {
        let mut messages = self.messages();
        messages.under_way.clear();
        messages.acked = 0;
    }

    fn messages(&self) -> MutexGuard<'_, Messages> {
        self.messages.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Messages {
    fn next(&mut self) -> Option<Bytes> {
        let body = self.waiting.pop_front()?;
        self.under_way.push_back(body.clone());
        Some(body)
    }
}

impl Reporter {
    /// Calls `report` when something happens.
    pub(crate) fn new(report: impl Fn(News) + Send + Sync + 'static) -> Self {
        Self {
            report: Arc::new(report),
            open: Arc::default(),
            closed: Arc::default(),
        }
    }

    fn opened(&self) {
        self.open.fetch_add(1, Ordering::SeqCst);
        self.closed.store(false, Ordering::SeqCst);
    }

    fn ended(&self, how: &Ending) {
        let last = self.open.fetch_sub(1, Ordering::SeqCst) == 1;
        if matches!(how, Ending::ByPeer(_)) {
            self.closed.store(true, Ordering::SeqCst);
        }
        if last && matches!(how, Ending::ByPeer(_) | Ending::Reset(_)) {
            (self.report)(News::Closed);
        }
    }

    fn disowned(&self) {
        (self.report)(News::Disowned);
    }
}

impl fmt::Debug for Reporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reporter")
            .field("open", &self.open)
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn what_a_silent_link_swallowed_goes_over_the_next_one() {
        let outbox = Outbox::default();
        for body in ["1", "2", "3", "4"] {
            outbox.push(Bytes::from(body));
        }
        for body in ["1", "2", "3"] {
            assert_eq!(outbox.pop().await, body);
        }
        outbox.acked(1);
        outbox.moved();
        for body in ["2", "3", "4"] {
            assert_eq!(outbox.pop().await, body);
        }
        outbox.acked(2);
        outbox.ended();
        outbox.push(Bytes::from("5"));
        assert_eq!(outbox.pop().await, "5");
    }
}
