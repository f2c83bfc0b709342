//! Waits for the answer of a server, and has the engine judge one that stays silent.

use super::Driver;
use crate::{
    call::{Call, Failure},
    cluster::Cluster,
    hang::{self, Activity},
    outlook::{Outlook, Weight},
};
use client::time;
use ocf_runner::OcfCode;
use protocol::copies::State;
use replication::hang::{Successor, USUAL_TIMEOUT_MS, Verdict, Wait, verdict};
use std::time::{Duration, Instant};

/// How much of an operation's timeout a busy server has.
const BUSY_PERCENT: u32 = 85;

/// The parameter `hang_timeout` in milliseconds.
pub(crate) fn timeout_ms(call: &Call) -> u64 {
    let given = call.time(hang::TIMEOUT).ok().flatten();
    given.map_or(USUAL_TIMEOUT_MS, milliseconds)
}

/// The time that a busy server has left in this operation.
pub(crate) fn busy_ms(call: &Call) -> u64 {
    milliseconds(
        call.after_percent(BUSY_PERCENT)
            .duration_since(Instant::now()),
    )
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Asks until there is an answer, or the server has had its time. `question` returns nothing if there is no answer by its deadline.
pub(crate) fn ask<T>(
    mut wait: Wait,
    mut question: impl FnMut(Instant) -> Option<T>,
    activity: impl Fn() -> Option<Activity>,
) -> Option<T> {
    let mut before = None;
    loop {
        let ms = wait.next_question_ms();
        if let Some(answer) = question(Instant::now() + Duration::from_millis(ms)) {
            return Some(answer);
        }
        let now = activity();
        wait.note_silence(ms, Activity::stands_still(before, now));
        if wait.is_over() {
            return None;
        }
        before = now;
    }
}

/// The verdict on the server on this node if it is of no more use, as after a hang.
pub(crate) fn judge<D: Driver>(call: &Call, is_primary: bool) -> Verdict {
    let successor = match state_of_successor(call, is_primary) {
        None => Successor::None,
        Some(state) if state.is_current() => Successor::Current,
        Some(_) => Successor::Disconnected,
    };
    verdict(successor, D::IS_SYNCHRONOUS)
}

/// Returns the state of the copy that would be the primary without the one on this node. A cluster that cannot be asked has none.
fn state_of_successor(call: &Call, is_primary: bool) -> Option<State> {
    let mut cluster = Cluster::connect(call).ok()?;
    let mut others = cluster.reports();
    others.remove(&cluster.me);
    if !is_primary && others.values().any(|it| it.state == State::Primary) {
        return Some(State::Primary);
    }
    let document = cluster.document().ok()?;
    let outlook = Outlook::after(
        &document,
        &call.id,
        &cluster.me,
        Weight::Barring,
        time::now_s(),
    );
    Some(others.get(&outlook.node_of(&call.id)?)?.state)
}

/// The result of a monitor that has come to this verdict.
pub(crate) fn result(verdict: Verdict, what: &str, is_primary: bool) -> Failure {
    let left_alone = format!("{what}; it is left alone, because no other copy could take over");
    match (verdict, is_primary) {
        (Verdict::Failed, true) => Failure::new(OcfCode::FailedPromoted, what),
        (Verdict::Failed, false) => Failure::new(OcfCode::ErrGeneric, what),
        (Verdict::LeftAlone, true) => Failure::new(OcfCode::DegradedPromoted, left_alone),
        (Verdict::LeftAlone, false) => Failure::new(OcfCode::Degraded, left_alone),
    }
}
