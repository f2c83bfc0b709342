//! Finds out from a node's reports whether its held copy has received the primary's data (safety.md, 36).

use crate::{history, member::holds::Promotable, status::HeldStatus};
use cib::Element;
use protocol::copies::{self, Report, State};

/// How far a held copy has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FirstSync {
    /// It should have been reported on. Most agents give no promotion score to a copy that lacks the data, but some do.
    Unreported,
    /// It is reported not to follow a primary yet.
    UnderWay,
    /// It has started, has not failed since, and is reported to follow a primary or to have done so.
    Done,
    /// The same, but it is reported as synchronous. DRBD says that of any two connected copies, so it counts only beside a primary.
    Connected,
}

impl FirstSync {
    /// Returns `None` if only the agent's own operations can tell.
    pub(super) fn of(resource: &Promotable, status: &HeldStatus) -> Option<Self> {
        // A server that was only found running may have followed a primary long before its hold began.
        let was_started = || super::histories(resource, status).any(has_start);
        let state_of = |primitive: &String| {
            let name = copies::attribute(primitive);
            let (_, report) = Report::read(&name, status.attributes.get(&name)?)?;
            Some(match report.has_followed && was_started() {
                true => State::Asynchronous,
                false => report.state,
            })
        };
        if resource
            .credulous
            .iter()
            .any(|it| state_of(&it.id).is_none())
        {
            return Some(Self::Unreported);
        }
        let mut states = resource.primitives.iter().map(state_of);
        if states.clone().flatten().any(|state| !state.is_current()) {
            return Some(Self::UnderWay);
        }
        let reached = match states.clone().any(|it| it == Some(State::Synchronous)) {
            true => Self::Connected,
            false => Self::Done,
        };
        let follows = states.all(|state| state.is_some_and(|state| state != State::Primary));
        let is_done = follows && super::histories(resource, status).all(is_calm);
        is_done.then_some(reached)
    }
}

/// Whether no failure is open, and nothing but a monitor is under way.
fn is_calm(history: &Element) -> bool {
    history::open_failure(history).is_none()
        && history::pending(history).all(|entry| entry.attr("operation") == Some("monitor"))
}

fn has_start(history: &Element) -> bool {
    let mut entries = history.children();
    entries.any(|entry| entry.attr("operation") == Some("start"))
}
