//! The connections to one member. They are reopened after a short pause whenever they end, and replaced when
//! their link goes silent. The old connection is not closed before its replacement is authenticated
//! (safety.md, 6).

mod health;
mod heartbeat_channel;
mod incoming;
mod keeper;
mod outbox;

use crate::{
    raft_types::PeerNode,
    wire::{Wire, WireError},
};
use health::Health;
pub(crate) use heartbeat_channel::Answer;
use heartbeat_channel::HeartbeatChannel;
use incoming::Incoming;
use keeper::Keeper;
use outbox::Outbox;
use prost::bytes::Bytes;
use protocol::ids::RaftId;
use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{sync::watch, task::JoinHandle, time::Instant};
use transport::tls::{Connection, Ending};

/// The newest value of something that may be absent at times.
pub(crate) type Latest<T> = watch::Receiver<Option<T>>;

/// The newest beat, and when the core sent it.
type Beat = Option<(Bytes, Instant)>;

/// The two streams of messages on the main connection.
#[derive(Debug, Default)]
struct Outboxes {
    /// Messages that keep their order.
    ordered: Outbox,
    /// Large messages that the others may overtake.
    bulky: Outbox,
}

impl Outboxes {
    fn both(&self) -> [&Outbox; 2] {
        [&self.ordered, &self.bulky]
    }
}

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
    beat: watch::Sender<Beat>,
    calls: watch::Sender<()>,
    incoming: watch::Sender<Incoming>,
    outboxes: Arc<Outboxes>,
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
    /// A machine with this Raft id has answered, and this node does not accept its key.
    Stranger(RaftId),
}

/// Reports what the peer has done.
#[derive(Clone)]
pub(crate) struct Reporter {
    report: Arc<dyn Fn(News) + Send + Sync>,
    open: Arc<AtomicUsize>,
    /// Whether a connection was properly closed, not just reset, since the last one was opened.
    closed: Arc<AtomicBool>,
    /// Whether the last connection was reset and none closed. The peer's kernel does that to connections that it gave up during
    /// an outage, so it is news only if the next one is refused.
    reset: Arc<AtomicBool>,
    rejections: crate::rejection::Rejections,
}

impl PeerLink {
    /// Starts connecting.
    pub(crate) fn start(
        node: PeerNode,
        wire: &Wire,
        patience: Patience,
        reporter: Reporter,
    ) -> Self {
        let (beat, beats) = watch::channel(None);
        let (main_sender, main) = watch::channel(None);
        let (calls, called) = watch::channel(());
        let outboxes = Arc::new(Outboxes::default());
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
        let mut tasks = vec![process::spawn(
            keeper.clone().keep_main(main_sender, outboxes.clone()),
        )];
        for link in 0..node.addresses.len() {
            tasks.push(process::spawn(
                keeper.clone().keep_beats(link, beats.clone()),
            ));
            tasks.push(process::spawn(keeper.clone().watch(link)));
        }
        Self {
            node,
            beat,
            calls,
            incoming: watch::Sender::default(),
            outboxes,
            main,
            health,
            channels,
            patience,
            reporter,
            tasks,
        }
    }

    /// Returns whether the peer has closed a connection, not just reset it.
    pub(crate) fn has_closed(&self) -> bool {
        self.reporter.closed.load(Ordering::SeqCst)
            || self.incoming.borrow().has_just_exited(Instant::now())
    }

    /// Returns why the peer does not accept this node, if it answers and does not.
    pub(crate) fn rejection(&self) -> Option<String> {
        self.reporter.rejections.reason()
    }

    /// Sends a beat; it replaces one that was not sent yet.
    pub(crate) fn beat(&self, body: Bytes) {
        self.beat.send_replace(Some((body, Instant::now())));
    }

    /// Sends the last beat again.
    pub(crate) fn repeat_beat(&self) {
        self.beat.send_if_modified(|beat| beat.is_some());
    }

    /// Notes that the peer greeted this node and is therefore reachable: connection attempts do not wait.
    pub(crate) fn called(&self, mut ending: watch::Receiver<Ending>) {
        self.calls.send_replace(());
        let incoming = self.incoming.clone();
        incoming.send_modify(|all| all.opened(Instant::now()));
        process::spawn(async move {
            let how = ending.wait_for(|how| *how != Ending::Open).await;
            let is_closed = how.is_ok_and(|how| matches!(*how, Ending::ByPeer(_)));
            incoming.send_modify(|all| all.ended(Instant::now(), is_closed));
        });
    }

    /// Sends Raft's heartbeat over the first link whose beats are acknowledged; `None` if it needs a call of its own.
    pub(crate) fn heartbeat(
        &self,
        body: Vec<u8>,
        is_meant: impl Fn(Option<RaftId>) -> bool,
    ) -> Option<Answer> {
        let mut links = self.health.iter().zip(&self.channels);
        let (_, channel) = links.find(|(health, _)| health.fresh(self.patience.stale))?;
        channel.call(body, is_meant)
    }

    /// Sends a message over the main connection, in order.
    pub(crate) fn deliver(&self, body: Bytes) {
        self.outboxes.ordered.push(body);
    }

    /// Sends a message over the main connection. If it is large, later ones do not wait for it.
    pub(crate) fn deliver_unordered(&self, body: Bytes) {
        match body.len() >= outbox::LARGE {
            true => self.outboxes.bulky.push(body),
            false => self.deliver(body),
        }
    }

    /// Returns whether the member has acknowledged all messages to it.
    pub(crate) fn is_acknowledged(&self) -> bool {
        self.outboxes.both().into_iter().all(Outbox::is_empty)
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

impl Reporter {
    /// Calls `report` when something happens.
    pub(crate) fn new(report: impl Fn(News) + Send + Sync + 'static) -> Self {
        Self {
            report: Arc::new(report),
            open: Arc::default(),
            rejections: Default::default(),
            closed: Arc::default(),
            reset: Arc::default(),
        }
    }

    fn opened(&self) {
        self.open.fetch_add(1, Ordering::SeqCst);
        self.closed.store(false, Ordering::SeqCst);
        self.reset.store(false, Ordering::SeqCst);
    }

    fn ended(&self, how: &Ending) {
        let last = self.open.fetch_sub(1, Ordering::SeqCst) == 1;
        if matches!(how, Ending::ByPeer(_)) {
            self.closed.store(true, Ordering::SeqCst);
        }
        if last && matches!(how, Ending::ByPeer(_) | Ending::Reset(_)) {
            match self.closed.load(Ordering::SeqCst) {
                true => (self.report)(News::Closed),
                false => self.reset.store(true, Ordering::SeqCst),
            }
        }
    }

    fn refused(&self) {
        if self.reset.swap(false, Ordering::SeqCst) {
            (self.report)(News::Closed);
        }
    }

    fn failed(&self, error: &WireError) {
        match error {
            WireError::Disowned(_) => (self.report)(News::Disowned),
            WireError::OtherKey(_, Some(id)) => (self.report)(News::Stranger(*id)),
            _ => {}
        }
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

    /// Returns a reporter with two open connections, and the number of its reports.
    fn connected() -> (Reporter, impl Fn() -> usize) {
        let count = Arc::new(AtomicUsize::new(0));
        let counter = count.clone();
        let reporter = Reporter::new(move |_| {
            counter.fetch_add(1, Ordering::SeqCst);
        });
        reporter.opened();
        reporter.opened();
        (reporter, move || count.load(Ordering::SeqCst))
    }

    #[test]
    fn connections_that_a_stall_has_ended_are_no_news() {
        let (reporter, reports) = connected();
        reporter.ended(&Ending::Lost(String::new()));
        reporter.ended(&Ending::Reset(String::new()));
        reporter.opened();
        reporter.refused();
        assert_eq!(reports(), 0);
    }

    #[test]
    fn a_reset_is_news_once_a_refusal_follows() {
        let (reporter, reports) = connected();
        reporter.ended(&Ending::Reset(String::new()));
        reporter.ended(&Ending::Reset(String::new()));
        assert_eq!(reports(), 0);
        reporter.refused();
        reporter.refused();
        assert_eq!(reports(), 1);
    }

    #[test]
    fn a_killed_daemon_is_news_at_once() {
        let (reporter, reports) = connected();
        reporter.ended(&Ending::ByPeer(String::new()));
        reporter.ended(&Ending::Reset(String::new()));
        assert_eq!(reports(), 1);
    }
}
