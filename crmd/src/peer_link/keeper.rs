//! The tasks that keep up a peer's connections: one for ordered messages, over the first link that works;
//! one per link for the beats; and one per link that logs when it is lost.

use super::{
    Beat, Outbox, Outboxes, Patience, Reporter, health::Health, heartbeat_channel::HeartbeatChannel,
};
use crate::{
    raft_types::PeerNode,
    wire::{Wire, WireError},
};
use futures::StreamExt;
use proto::peer::{Ack, Envelope, RaftMessage, peer_client::PeerClient};
use std::{collections::BTreeSet, future::Future, sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use transport::tls::{ConnectError, Connection, Ending};

/// Maximum number of messages queued in one stream.
const WINDOW: usize = 64;

/// Time allowed between the end of a stream and the end of its connection, or of the port.
const SETTLE: Duration = Duration::from_millis(20);

/// A large transfer stays on its connection until it has stood still for this many times `link_stale_ms`.
const CARRYING: u32 = 4;

/// Messages move to another link when one has been under way for this many times `link_stale_ms`.
const STUCK: u32 = 2;

/// Each such move doubles that time, at most this often, because the messages may only be too large for slow links.
const MOST_DOUBLINGS: u32 = 6;

/// Everything that a task needs to keep up a connection.
#[derive(Clone, Debug)]
pub(super) struct Keeper {
    pub(super) node: PeerNode,
    pub(super) wire: Wire,
    pub(super) patience: Patience,
    pub(super) reporter: Reporter,
    /// One per link.
    pub(super) health: Vec<Health>,
    /// Also one per link.
    pub(super) channels: Vec<HeartbeatChannel>,
    /// Changes when the peer greets this node.
    pub(super) calls: watch::Receiver<()>,
}

/// How a task's connection ended.
enum End {
    Ended(Ending),
    Replaced(usize, Connection),
}

impl Keeper {
    pub(super) async fn keep_main(
        self,
        main: watch::Sender<Option<Connection>>,
        outboxes: Arc<Outboxes>,
    ) {
        let mut log = ChangeLog::default();
        let mut calls = self.calls.clone();
        let mut was_reset = false;
        let mut moves = 0;
        for (first, address) in self.node.addresses.iter().enumerate().cycle() {
            let began = Instant::now();
            let opened = tokio::select! {
                opened = self.open_while_called(address, &mut calls) => opened.map(|new| (first, new)),
                other = self.instead_of(first) => Ok(other),
            };
            let (mut link, mut connection) = match opened {
                Ok(opened) => opened,
                Err(error) => {
                    log.failed(&self.node.node, address, &error);
                    self.reporter.failed(&error);
                    // The port of a dying daemon outlasts its connections by a moment, and only a refusal shows its end.
                    match std::mem::take(&mut was_reset) {
                        true => tokio::time::sleep(SETTLE).await,
                        false => self.pause(began, &mut calls).await,
                    }
                    continue;
                }
            };
            log.connected(
                &self.node.node,
                self.node.addresses.get(link).unwrap_or(address),
            );
            main.send_replace(Some(connection.clone()));
            loop {
                let same = connection.clone();
                let end = tokio::select! {
                    how = deliver_until_end(connection, &outboxes) => End::Ended(how),
                    () = self.wire.dismissed(&same) => End::Ended(Ending::Here),
                    (link, connection) = self.better(link, &same) => End::Replaced(link, connection),
                    (link, connection) = self.unstuck(link, &same, &outboxes, &mut moves) => End::Replaced(link, connection),
                };
                match end {
                    End::Ended(how) => {
                        outboxes.both().into_iter().for_each(Outbox::ended);
                        main.send_replace(None);
                        was_reset = matches!(how, Ending::Reset(_));
                        self.reporter.ended(&how);
                        tracing::info!(peer = %self.node.node, ?how, "connection closed; reconnecting");
                        break;
                    }
                    End::Replaced(other, new) => {
                        outboxes.both().into_iter().for_each(Outbox::moved);
                        self.reporter.ended(&Ending::Here);
                        let is_renewed = other == link && self.wire.is_outdated(&same);
                        if !is_renewed {
                            tracing::info!(
                                peer = %self.node.node, from = link, to = other,
                                "link went silent; messages now use another connection"
                            );
                        }
                        // Calls in progress are given up when they see a change. They can end on a connection that works.
                        main.send_if_modified(|main| {
                            *main = Some(new.clone());
                            !is_renewed
                        });
                        (link, connection) = (other, new);
                    }
                }
            }
        }
    }

    /// Waits until `link` can no longer be trusted with the connection, then opens another over a link that works. Beats
    /// that were only late are no reason, and neither is anything while the connection itself is seen to work.
    async fn better(&self, link: usize, old: &Connection) -> (usize, Connection) {
        let Some(health) = self.health.get(link) else {
            return std::future::pending().await;
        };
        let stale = self.patience.stale;
        // Beats may connect slightly later than the messages.
        health.until_fresh(stale).await;
        let mut epoch = health.epoch();
        loop {
            tokio::select! {
                () = health.until_stale(stale) => {}
                () = health.until_replaced(epoch) => {}
            }
            if old.is_carrying(CARRYING * stale) && !self.wire.is_outdated(old) {
                epoch = health.epoch();
                tokio::time::sleep(self.patience.pause).await;
                continue;
            }
            tokio::select! {
                biased;
                () = health.until_recovered(epoch, stale) => {}
                new = self.over_a_fresh_link(|_| true) => return new,
            }
        }
    }

    /// Waits until messages stand still on `link`, then opens a connection over another one. A link that drops only large packets
    /// passes every beat, and the kernel may keep retransmitting for longer than a member may take to answer. `moves` counts how
    /// often that has happened since the messages last got through.
    async fn unstuck(
        &self,
        link: usize,
        old: &Connection,
        outboxes: &Outboxes,
        moves: &mut u32,
    ) -> (usize, Connection) {
        if self.health.len() == 1 {
            return std::future::pending().await;
        }
        let stale = self.patience.stale;
        loop {
            let limit = stale * (STUCK << (*moves).min(MOST_DOUBLINGS));
            tokio::select! {
                () = outboxes.ordered.until_stuck(limit) => {}
                () = outboxes.bulky.until_stuck(limit) => {}
                () = tokio::time::sleep(stale), if *moves > 0 => {
                    if outboxes.both().into_iter().all(Outbox::is_empty) {
                        *moves = 0;
                    }
                    continue;
                }
            }
            if !old.is_carrying(CARRYING * stale)
                && let Some((other, new)) =
                    self.try_fresh_links(link + 1, |other| other != link).await
            {
                *moves += 1;
                if self.health.get(link).is_some_and(|h| h.fresh(stale)) {
                    tracing::warn!(
                        "link {link} to {} passes heartbeats, but a message has been under way for {} ms; \
                         if this repeats, check the link's MTU",
                        self.node.node,
                        limit.as_millis()
                    );
                }
                return (other, new);
            }
            tokio::time::sleep(self.patience.pause).await;
        }
    }

    /// Gives `link` a head start, then opens a connection over another one.
    async fn instead_of(&self, link: usize) -> (usize, Connection) {
        if self.health.len() == 1 {
            return std::future::pending().await;
        }
        tokio::time::sleep(self.patience.pause / 2).await;
        self.over_a_fresh_link(|other| other != link).await
    }

    /// Opens a connection over the first `wanted` link whose beats are acknowledged, as soon as there is one.
    async fn over_a_fresh_link(&self, wanted: impl Fn(usize) -> bool) -> (usize, Connection) {
        loop {
            if let Some(opened) = self.try_fresh_links(0, &wanted).await {
                return opened;
            }
            tokio::time::sleep(self.patience.pause / 4).await;
        }
    }

    /// Tries each `wanted` link whose beats are acknowledged once, beginning with `first`.
    async fn try_fresh_links(
        &self,
        first: usize,
        wanted: impl Fn(usize) -> bool,
    ) -> Option<(usize, Connection)> {
        let links = self.health.iter().zip(&self.node.addresses).enumerate();
        for (link, (health, address)) in links.cycle().skip(first).take(self.health.len()) {
            if wanted(link)
                && health.fresh(self.patience.stale)
                && let Ok(connection) = self.open(address).await
            {
                return Some((link, connection));
            }
        }
        None
    }

    pub(super) async fn keep_beats(self, link: usize, beats: watch::Receiver<Beat>) {
        let (Some(address), Some(health), Some(channel)) = (
            self.node.addresses.get(link),
            self.health.get(link),
            self.channels.get(link),
        ) else {
            return;
        };
        let mut log = ChangeLog::default();
        let mut calls = self.calls.clone();
        loop {
            let began = Instant::now();
            let mut connection = match self.open_while_called(address, &mut calls).await {
                Ok(connection) => connection,
                Err(error) => {
                    if self.works_otherwise(link) {
                        log.failed(&self.node.node, address, &error);
                    }
                    self.pause(began, &mut calls).await;
                    continue;
                }
            };
            log = ChangeLog::default();
            loop {
                health.opened();
                let same = connection.clone();
                let end = tokio::select! {
                    how = beat_until_end(connection, beats.clone(), self.patience.stale, health, channel) => End::Ended(how),
                    () = self.wire.dismissed(&same) => End::Ended(Ending::Here),
                    new = self.replacement(address, health) => End::Replaced(link, new),
                    new = self.with_new_keys(address, &same, channel) => End::Replaced(link, new),
                };
                match end {
                    End::Ended(how) => {
                        health.closed();
                        channel.begin(None);
                        self.reporter.ended(&how);
                        break;
                    }
                    End::Replaced(_, new) => {
                        self.reporter.ended(&Ending::Here);
                        connection = new;
                    }
                }
            }
            self.pause(Instant::now(), &mut calls).await;
        }
    }

    /// Returns whether another link works.
    fn works_otherwise(&self, link: usize) -> bool {
        let mut others = self.health.iter().enumerate().filter(|(i, _)| *i != link);
        others.any(|(_, h)| h.fresh(self.patience.stale))
    }

    /// Waits until the link goes silent, then opens a new connection over it, unless the old one speaks again first.
    async fn replacement(&self, address: &str, health: &Health) -> Connection {
        let reopened = || async {
            loop {
                let began = Instant::now();
                if let Ok(connection) = self.open(address).await {
                    return connection;
                }
                tokio::time::sleep_until(began + self.patience.pause).await;
            }
        };
        loop {
            health.until_stale(self.patience.stale).await;
            tokio::select! {
                biased;
                () = health.until_fresh(self.patience.stale) => {}
                connection = reopened() => return connection,
            }
        }
    }

    /// Waits until an end has a new key, then opens a connection with it. The messages follow the beats (see [`Self::better`]).
    async fn with_new_keys(
        &self,
        address: &str,
        old: &Connection,
        channel: &HeartbeatChannel,
    ) -> Connection {
        self.wire.outdated(old).await;
        loop {
            let opened = self
                .wire
                .open(&self.node.node, address, self.node.ports.crmd)
                .await;
            if let Some(new) = opened.ok().filter(|new| new.ends() != old.ends()) {
                // A heartbeat in progress would lose its answer.
                let _ = tokio::time::timeout(self.patience.stale, channel.until_idle()).await;
                self.reporter.opened();
                return new;
            }
            tokio::time::sleep(self.patience.pause).await;
        }
    }

    /// Logs when a link is lost and when it is back.
    pub(super) async fn watch(self, link: usize) {
        let (Some(address), Some(health)) = (self.node.addresses.get(link), self.health.get(link))
        else {
            return;
        };
        let (peer, patience) = (&self.node.node, self.patience);
        loop {
            health.until_fresh(patience.stale).await;
            health.until_lost(patience.lost).await;
            health.lost();
            let lost_ms = patience.lost.as_millis();
            if self.works_otherwise(link) {
                tracing::warn!(
                    "link {link} to {peer} ({address}) is lost: no heartbeat was acknowledged for {lost_ms} ms; \
                     traffic uses another link"
                );
            } else {
                // The node may have left. If not, the core warns of it.
                tracing::info!(
                    "link {link} to {peer} ({address}) is silent, and no other link works"
                );
            }
            health.until_fresh(patience.stale).await;
            tracing::info!("link {link} to {peer} ({address}) works again");
        }
    }

    async fn open_while_called(
        &self,
        address: &str,
        calls: &mut watch::Receiver<()>,
    ) -> Result<Connection, WireError> {
        anew_when_called(calls, || self.open(address)).await
    }

    /// Waits for the next attempt after one that `began` then; ends early if the peer greets this node.
    async fn pause(&self, began: Instant, calls: &mut watch::Receiver<()>) {
        tokio::select! {
            () = tokio::time::sleep_until(began + self.patience.pause) => {}
            Ok(()) = calls.changed() => {}
        }
    }

    async fn open(&self, address: &str) -> Result<Connection, WireError> {
        let connection = self
            .wire
            .open(&self.node.node, address, self.node.ports.crmd)
            .await;
        self.reporter
            .rejections
            .note(address, connection.as_ref().err());
        match &connection {
            Ok(_) => self.reporter.opened(),
            Err(WireError::Connect(ConnectError::Refused { .. })) => self.reporter.refused(),
            Err(_) => {}
        }
        connection
    }
}

/// Restarts a connection attempt when the peer greets this node meanwhile. The attempt went to a machine that was
/// switched off or unreachable at the time, and would wait for its time-out.
async fn anew_when_called<F: Future>(
    calls: &mut watch::Receiver<()>,
    attempt: impl Fn() -> F,
) -> F::Output {
    loop {
        calls.mark_unchanged();
        tokio::select! {
            done = attempt() => return done,
            Ok(()) = calls.changed() => {}
        }
    }
}

async fn deliver_until_end(mut connection: Connection, outboxes: &Outboxes) -> Ending {
    let client = PeerClient::new(connection.channel.clone());
    let ordered = deliver(client.clone(), &outboxes.ordered);
    until_end(&mut connection, ordered, deliver(client, &outboxes.bulky)).await
}

/// Sends the messages of an outbox until their stream ends.
async fn deliver(mut client: PeerClient<Channel>, outbox: &Outbox) {
    let (sender, receiver) = mpsc::channel(WINDOW);
    let stream = async {
        let acks = client.deliver(ReceiverStream::new(receiver)).await;
        let each = |ack: Ack| outbox.acked(ack.count);
        drain(acks.map(tonic::Response::into_inner), each).await;
    };
    let feed = async {
        loop {
            let body = outbox.pop().await.to_vec();
            let envelope = Envelope {
                body,
                ..Envelope::default()
            };
            if sender.send(envelope).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = stream => {}
        () = feed => {}
    }
}

async fn beat_until_end(
    mut connection: Connection,
    mut beats: watch::Receiver<Beat>,
    stale: Duration,
    health: &Health,
    channel: &HeartbeatChannel,
) -> Ending {
    channel.begin(connection.peer.raft_id);
    let (sender, receiver) = mpsc::channel(1);
    let mut client = PeerClient::new(connection.channel.clone());
    let stream = async {
        let answers = client.beats(ReceiverStream::new(receiver)).await;
        let each = |answer: Envelope| match answer.heartbeat {
            Some(heartbeat) => channel.answered(answer.call, heartbeat.body),
            None if answer.call == 0 => health.acked(),
            None => channel.refused(answer.call),
        };
        drain(answers.map(tonic::Response::into_inner), each).await;
    };
    let feed = async {
        // After an outage the peer should not have to wait for the next beat, unless the last one is outdated.
        if beats
            .borrow_and_update()
            .as_ref()
            .is_some_and(|(_, at)| at.elapsed() < stale)
        {
            beats.mark_changed();
        }
        loop {
            let envelope = tokio::select! {
                changed = beats.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    health.sent();
                    let body = beats.borrow_and_update().as_ref().map(|(body, _)| body.to_vec());
                    let body = body.unwrap_or_default();
                    Envelope { body, ..Envelope::default() }
                }
                (call, body) = channel.next() => Envelope {
                    heartbeat: Some(RaftMessage { body, ..RaftMessage::default() }),
                    call,
                    ..Envelope::default()
                },
            };
            if sender.send(envelope).await.is_err() {
                return;
            }
        }
    };
    until_end(&mut connection, stream, feed).await
}

/// Waits for the end of a connection and returns how it ended. A stream ends slightly before its connection does. If
/// the connection is still open after that (the peer refused the stream), we close it ourselves.
async fn until_end(
    connection: &mut Connection,
    stream: impl Future<Output = ()>,
    feed: impl Future<Output = ()>,
) -> Ending {
    tokio::select! {
        how = connection.ended() => return how,
        () = stream => {}
        () = feed => {}
    }
    tokio::time::timeout(SETTLE, connection.ended())
        .await
        .unwrap_or(Ending::Here)
}

async fn drain<T>(stream: Result<tonic::Streaming<T>, tonic::Status>, each: impl Fn(T)) {
    match stream {
        Ok(mut items) => {
            while let Some(Ok(item)) = items.next().await {
                each(item);
            }
        }
        Err(status) => tracing::debug!(%status, "the peer refused the stream"),
    }
}

/// Logs a peer's reachability when it changes, not at every attempt.
#[derive(Debug, Default)]
struct ChangeLog {
    /// The addresses that have failed since the last connection, each with the reason if the peer gave one. A host that
    /// is off fails in several ways by turns.
    said: BTreeSet<(String, Option<String>)>,
}

impl ChangeLog {
    fn connected(&mut self, peer: &str, address: &str) {
        self.said.clear();
        tracing::info!(peer, address, "connected");
    }

    fn failed(&mut self, peer: &str, address: &str, error: &WireError) {
        let reason = error.is_refusal().then(|| error.to_string());
        if !self.said.insert((address.to_owned(), reason)) {
            return;
        }
        if error.is_refusal() {
            tracing::warn!(peer, address, %error, "cannot connect; retrying");
        } else {
            tracing::info!(peer, address, %error, "cannot connect; retrying");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};

    #[tokio::test(start_paused = true)]
    async fn an_attempt_at_a_dead_machine_is_begun_anew_when_it_greets() {
        let (caller, mut calls) = watch::channel(());
        caller.send_replace(());
        let attempts = AtomicU32::new(0);
        let attempt = || async {
            if attempts.fetch_add(1, Ordering::Relaxed) == 0 {
                std::future::pending::<()>().await;
            }
        };
        let greet = async {
            tokio::time::sleep(Duration::from_millis(50)).await;
            caller.send_replace(());
        };
        tokio::join!(anew_when_called(&mut calls, attempt), greet);
        assert_eq!(
            attempts.into_inner(),
            2,
            "the greeting of before counts for nothing"
        );
    }
}
