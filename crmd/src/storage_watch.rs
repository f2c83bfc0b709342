//! Watches the disk with the Raft log. Reports trouble to the core, and stops this node's Raft heartbeats while
//! the disk does not write, so that another node becomes leader (safety.md, 5).

use crate::{
    events::{Event, Events},
    log_store::Health,
    raft_timers::Pace,
};
use crmd_core::input::Input;
use std::time::Duration;

/// Runs until the daemon stops. A write that takes longer than `stall` counts as trouble.
pub(crate) async fn watch(health: Health, pace: Pace, stall: Duration, events: Events) {
    let mut last_trouble = None;
    let mut steps_back = false;
    let _ = events.send(Event::Input(Input::LogIsWritable(true)));
    loop {
        let stalled = health.writing_for().filter(|taken| *taken >= stall);
        if stalled.is_some() != steps_back {
            steps_back = stalled.is_some();
            pace.hold(steps_back);
            // A closed queue means that the daemon is stopping.
            let _ = events.send(Event::Input(Input::LogIsWritable(!steps_back)));
        }
        let trouble = health
            .trouble()
            .or_else(|| stalled.map(|_| slow_words(stall)));
        if trouble != last_trouble {
            last_trouble.clone_from(&trouble);
            if events
                .send(Event::Input(Input::Storage { trouble }))
                .is_err()
            {
                return;
            }
        }
        if health.writing_for().is_none() && !steps_back {
            health.stirs().await;
        }
        tokio::time::sleep(stall / 4).await;
    }
}

/// Tells the core at once when a leader replaces or contradicts committed entries. The core must know before it reads in
/// that leader's entries that its life is over: it would exit still trusting its log, and need a second reboot
/// (safety.md, 18).
pub(crate) async fn report_divergence(health: Health, events: Events) {
    loop {
        health.diverged().await;
        if events.send(Event::Input(Input::LogsDiverged)).is_err() {
            return;
        }
    }
}

fn slow_words(stall: Duration) -> String {
    format!(
        "the disk under the log has not finished a write within {} ms",
        stall.as_millis()
    )
}
