//! The messages of one stream that wait for a connection or for their acknowledgement.

use prost::bytes::Bytes;
use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{sync::Notify, time::Instant};

/// Maximum number of messages waiting for a connection. The oldest are dropped first; the cores ask again.
const QUEUE: usize = 4_096;

/// From this many bytes on, a message takes noticeable time on a narrow link.
pub(super) const LARGE: usize = 16 * 1024;

/// After a large message has arrived, copies of it are dropped for this many times as long as it took: a change has to cross
/// the same network again, to every member, before it is answered.
const QUIET: u32 = 3;

/// Messages for the main connection.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    messages: Mutex<Messages>,
    filled: Notify,
    sent: Notify,
}

#[derive(Debug, Default)]
struct Messages {
    waiting: VecDeque<Bytes>,
    /// Sent over the current connection, but not acknowledged yet; with the time of sending.
    under_way: VecDeque<(Bytes, Instant)>,
    /// Number of messages acknowledged on the current connection.
    acked: u64,
    /// Large messages that have arrived over it, and until when their copies are dropped.
    arrived: Vec<(Bytes, Instant)>,
}

impl Outbox {
    /// Queues a message. The cores repeat what is not answered soon, faster than a narrow link carries it, so a large
    /// message is not queued twice.
    pub(super) fn push(&self, body: Bytes) {
        let mut messages = self.messages();
        messages
            .arrived
            .retain(|(_, until)| Instant::now() < *until);
        if body.len() >= LARGE && messages.has(&body) {
            return;
        }
        if messages.waiting.len() == QUEUE {
            messages.waiting.pop_front();
        }
        messages.waiting.push_back(body);
        drop(messages);
        self.filled.notify_one();
    }

    pub(super) async fn pop(&self) -> Bytes {
        loop {
            if let Some(body) = self.messages().next() {
                self.sent.notify_one();
                return body;
            }
            self.filled.notified().await;
        }
    }

    /// Notes how many messages the current connection has acknowledged.
    pub(super) fn acked(&self, count: u64) {
        let mut messages = self.messages();
        messages
            .arrived
            .retain(|(_, until)| Instant::now() < *until);
        while messages.acked < count
            && let Some((body, sent)) = messages.under_way.pop_front()
        {
            messages.acked += 1;
            if body.len() >= LARGE {
                let until = Instant::now() + QUIET * sent.elapsed();
                messages.arrived.push((body, until));
            }
        }
    }

    /// Waits until a message has been under way for `limit`.
    pub(super) async fn until_stuck(&self, limit: Duration) {
        loop {
            let oldest = self.messages().under_way.front().map(|(_, sent)| *sent);
            match oldest {
                Some(sent) if sent.elapsed() >= limit => return,
                Some(sent) => tokio::time::sleep_until(sent + limit).await,
                None => self.sent.notified().await,
            }
        }
    }

    /// Returns whether all messages are acknowledged.
    pub(super) fn is_empty(&self) -> bool {
        let messages = self.messages();
        messages.waiting.is_empty() && messages.under_way.is_empty()
    }

    /// Moves to another connection after a link went silent: unacknowledged messages are sent again. The cores
    /// tolerate duplicates.
    pub(super) fn moved(&self) {
        let mut messages = self.messages();
        let Messages {
            waiting, under_way, ..
        } = &mut *messages;
        while let Some((body, _)) = under_way.pop_back() {
            waiting.push_front(body);
        }
        messages.arrived.clear();
        messages.acked = 0;
    }

    /// Drops unacknowledged messages after the connection ended, as the peer may have changed and not need them.
    pub(super) fn ended(&self) {
        let mut messages = self.messages();
        messages.under_way.clear();
        messages.arrived.clear();
        messages.acked = 0;
    }

    fn messages(&self) -> MutexGuard<'_, Messages> {
        self.messages.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Messages {
    fn next(&mut self) -> Option<Bytes> {
        let body = self.waiting.pop_front()?;
        self.under_way.push_back((body.clone(), Instant::now()));
        Some(body)
    }

    fn has(&self, body: &Bytes) -> bool {
        let sent = self.under_way.iter().chain(&self.arrived);
        let mut all = sent.map(|(body, _)| body).chain(&self.waiting);
        all.any(|other| other == body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::timeout;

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

    #[tokio::test(start_paused = true)]
    async fn only_a_message_that_stays_unacknowledged_is_stuck() {
        let (outbox, limit) = (Outbox::default(), Duration::from_millis(700));
        let is_stuck = async |within| timeout(within, outbox.until_stuck(limit)).await.is_ok();
        outbox.push(Bytes::from("1"));
        assert!(!is_stuck(10 * limit).await, "it waits for a connection");
        outbox.pop().await;
        assert!(!is_stuck(limit / 2).await);
        outbox.push(Bytes::from("2"));
        outbox.pop().await;
        outbox.acked(1);
        assert!(!is_stuck(limit * 3 / 4).await, "the second one is younger");
        assert!(is_stuck(limit / 2).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_message_is_repeated_no_faster_than_the_link_carries_it() {
        let (outbox, large) = (Outbox::default(), Bytes::from(vec![0; LARGE]));
        let took = std::time::Duration::from_secs(8);
        outbox.push(large.clone());
        outbox.push(large.clone());
        outbox.pop().await;
        outbox.push(large.clone());
        tokio::time::advance(took).await;
        outbox.acked(1);
        outbox.push(large.clone());
        assert!(outbox.is_empty());
        tokio::time::advance(QUIET * took).await;
        outbox.push(large);
        assert!(!outbox.is_empty());
    }
}
