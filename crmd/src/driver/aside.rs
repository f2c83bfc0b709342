//! Lets the core work on a change of the configuration in another thread. That can take seconds; meanwhile Raft's heartbeats
//! go on, those of the others are acknowledged, and the core's last beats are repeated. A repeated beat is a sign of life and
//! nothing more: like one that the network has delayed, it extends no lease.
//!
//! Must never hide a core that hangs for longer than [`VOUCH`].

use crate::{events::Event, links::Links, realtime, threads};
use crmd_core::{entry::Entry, input::Input, message::Message};
use protocol::request::Request;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How long beats are repeated for one input.
const VOUCH: Duration = Duration::from_secs(30);

/// Returns whether the time that the core needs for an input grows with the configuration, or with what a user has sent.
pub(super) fn may_take_long(event: &Event) -> bool {
    match event {
        Event::Client { request, .. }
        | Event::Input(Input::Received {
            message: Message::Forward { request, .. },
            ..
        }) => matches!(request, Request::Cib(_) | Request::CibFor(..)),
        Event::Input(Input::Applied { entry, .. }) => matches!(entry, Entry::Cib { .. }),
        Event::Input(Input::Received { message, .. }) => matches!(message, Message::State { .. }),
        Event::Input(Input::SnapshotInstalled { .. }) | Event::Snapshot { .. } => true,
        _ => false,
    }
}

/// Runs `work` in a thread of its own, because all of the runtime's may be waiting for a disk. Returns `None` if it panics.
pub(super) async fn run<T: Send + 'static>(
    links: &Links,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let mut result = threads::CORE.run(move || {
        realtime::thread();
        work()
    });
    let began = Instant::now();
    loop {
        if let Ok(result) = timeout(links.repeat_interval(), &mut result).await {
            return result.ok();
        }
        if began.elapsed() < VOUCH {
            links.repeat_beats();
        }
    }
}
