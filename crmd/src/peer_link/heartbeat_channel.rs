//! Sends Raft's heartbeats over the same stream as a link's beats, and returns their answers. A separate call for
//! each heartbeat would cost an idle member more than everything else it does.

use protocol::ids::RaftId;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::sync::{Notify, oneshot};

/// Maximum number of calls waiting for an answer. Raft has one in progress per member.
const MOST: usize = 16;

/// Receives the answer to a heartbeat; an error if the connection ended first.
pub(crate) type Answer = oneshot::Receiver<Vec<u8>>;

/// The heartbeats of one link; clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct HeartbeatChannel(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    calls: Mutex<Calls>,
    filled: Notify,
}

#[derive(Debug, Default)]
struct Calls {
    /// The id in the certificate at the other end of the connection.
    peer: Option<RaftId>,
    /// The number of the last call.
    last: u64,
    /// The next heartbeat, not sent yet.
    next: Option<(u64, Vec<u8>)>,
    waiting: BTreeMap<u64, oneshot::Sender<Vec<u8>>>,
}

impl HeartbeatChannel {
    /// Sends a heartbeat at the next opportunity; `None` if another one is waiting for that, or the peer is not the one meant.
    pub(super) fn call(
        &self,
        body: Vec<u8>,
        is_meant: impl Fn(Option<RaftId>) -> bool,
    ) -> Option<Answer> {
        let mut calls = self.calls();
        if calls.next.is_some() || !is_meant(calls.peer) {
            return None;
        }
        let (sender, answer) = oneshot::channel();
        calls.last += 1;
        let number = calls.last;
        calls.next = Some((number, body));
        if calls.waiting.len() == MOST {
            calls.waiting.pop_first();
        }
        calls.waiting.insert(number, sender);
        drop(calls);
        self.0.filled.notify_one();
        Some(answer)
    }

    /// Waits for the next heartbeat to send and returns it with its number.
    pub(super) async fn next(&self) -> (u64, Vec<u8>) {
        loop {
            if let Some(call) = self.calls().next.take() {
                return call;
            }
            self.0.filled.notified().await;
        }
    }

    /// Passes the peer's answer to the caller.
    pub(super) fn answered(&self, number: u64, body: Vec<u8>) {
        if let Some(waiting) = self.calls().waiting.remove(&number) {
            // An error means that the caller no longer waits.
            let _ = waiting.send(body);
        }
    }

    /// Notes that the peer has no answer.
    pub(super) fn refused(&self, number: u64) {
        self.calls().waiting.remove(&number);
    }

    /// Waits until no call waits for its answer.
    pub(super) async fn until_idle(&self) {
        while !self.calls().waiting.is_empty() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Starts over after the connection was replaced or lost; calls in progress get no answer.
    pub(super) fn begin(&self, peer: Option<RaftId>) {
        let mut calls = self.calls();
        calls.peer = peer;
        calls.next = None;
        calls.waiting.clear();
    }

    fn calls(&self) -> MutexGuard<'_, Calls> {
        self.0.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_caller_gets_the_answer_to_its_own_call() {
        let channel = HeartbeatChannel::default();
        let first = channel.call(b"1".to_vec(), |_| true).unwrap();
        let (one, body) = channel.next().await;
        assert_eq!(body, b"1");
        let second = channel.call(b"2".to_vec(), |_| true).unwrap();
        let (two, _) = channel.next().await;
        channel.answered(two, b"second".to_vec());
        channel.answered(one, b"first".to_vec());
        assert_eq!(first.await.as_deref(), Ok(&b"first"[..]));
        assert_eq!(second.await.as_deref(), Ok(&b"second"[..]));
    }

    #[tokio::test]
    async fn what_a_connection_took_along_is_an_error() {
        let channel = HeartbeatChannel::default();
        let answer = channel.call(Vec::new(), |_| true).unwrap();
        let (number, _) = channel.next().await;
        channel.begin(None);
        channel.answered(number, Vec::new());
        assert!(answer.await.is_err());
    }

    #[tokio::test]
    async fn a_second_heartbeat_does_not_make_the_first_one_fail() {
        let channel = HeartbeatChannel::default();
        let first = channel.call(b"first".to_vec(), |_| true).unwrap();
        assert!(channel.call(b"second".to_vec(), |_| true).is_none());
        let (number, body) = channel.next().await;
        channel.answered(number, body);
        assert_eq!(first.await.as_deref(), Ok(&b"first"[..]));
    }

    #[test]
    fn calls_that_nobody_answers_do_not_pile_up() {
        let channel = HeartbeatChannel::default();
        for _ in 0..100 {
            drop(channel.call(Vec::new(), |_| true));
            channel.calls().next = None;
        }
        assert_eq!(channel.calls().waiting.len(), MOST);
    }
}
