//! The state that all members share through the Raft log, and the code that applies committed log entries to that state.

pub(crate) mod evaluate;
pub(crate) mod recent;
pub(crate) mod records;
pub mod state;
