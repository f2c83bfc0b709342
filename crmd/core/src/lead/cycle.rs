//! The cycle of the coordinator: ask the members, decide, and carry the decision out.

mod answers;
mod decide;
mod dispatch;
pub(super) mod doubts;
pub(super) mod orders;
pub(super) mod planner;
pub(super) mod queries;
