//! The flight recorder: what has happened in a cluster, and what the cluster looked like at any moment.
//!
//! Each daemon writes what it sees onto a tape of its own, and the members pass all tapes on to each other
//! ([`store`]). None of that needs a quorum, so both sides of a split are known afterwards. Readers [`search`] their node's
//! copy, link effects to their [`causes`], and add up the outages in a [`ledger`].
//!
//! The cluster must never depend on anything in here: a record that is lost or damaged costs only its readers.

pub mod causes;
mod change;
mod checksum;
mod deed;
pub mod event;
pub mod ledger;
mod line;
pub mod search;
mod segment;
pub mod states;
mod steps;
pub mod store;
mod stored;
mod words;

pub use change::{ChangeAction, PlannedChange};
pub use deed::{Deed, DrillStage};
pub use event::{Details, Occurrence, What, means_silence};
pub use words::{STOP_REQUEST, says_deleted};

use serde::{Deserialize, Serialize};
use std::{
    io,
    path::{Path, PathBuf},
};

/// The subdirectory of the events.
pub const EVENTS: &str = "events";

/// The subdirectory of the states.
pub const STATES: &str = "states";

/// What a reader asks of a record.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Question {
    /// Which events were there?
    Events(search::Query),
    /// What did the cluster look like at this time, in milliseconds since the epoch?
    State(i64),
}

/// The reply to a [`Question`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Reply {
    /// The events.
    Events(search::Findings),
    /// The state.
    State(Box<states::Moment>),
}

/// Why a question has no answer.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// A file or directory cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    File {
        /// Which.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// No state was recorded that early.
    #[error("the record does not reach back that far{}", begins(*.oldest_ms))]
    TooEarly {
        /// The time of the oldest state, in milliseconds since the epoch.
        oldest_ms: Option<i64>,
    },
    /// The state was recorded as a change of one that is missing or damaged.
    #[error("this node's record of that time is incomplete; another node may have it")]
    Incomplete,
}

fn begins(oldest_ms: Option<i64>) -> String {
    let shown = |ms: i64| scheduler::show_moment(ms.div_euclid(1_000) + 1);
    oldest_ms.map_or_else(String::new, |ms| format!(": it begins at {}", shown(ms)))
}

/// Answers a question from the record in `directory`, which a daemon may be writing to meanwhile.
///
/// # Errors
/// The record cannot be read, or does not have that state.
pub fn reply(directory: &Path, question: &Question) -> Result<Reply, ReadError> {
    Ok(match question {
        Question::Events(query) => Reply::Events(search::find(&directory.join(EVENTS), query)?),
        Question::State(at_ms) => {
            Reply::State(Box::new(states::at(&directory.join(STATES), *at_ms)?))
        }
    })
}
