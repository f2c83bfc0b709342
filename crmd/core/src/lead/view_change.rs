//! What the coordinator commits before and after a change of view.

pub(super) mod holds;
mod preference;
