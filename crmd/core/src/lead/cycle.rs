//! The cycle of the coordinator: ask the members, decide, and carry the decision out.

pub(super) mod announcements;
mod answers;
mod decide;
mod dispatch;
pub(super) mod doubts;
mod gate;
pub(super) mod notified;
pub(super) mod orders;
pub(super) mod planner;
pub(super) mod queries;
mod unfinished;
pub(super) mod waits;
