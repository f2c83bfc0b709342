//! The cycle of ask, decide and carry out, as a member takes part in it: its executor, and what may be running without a history.

pub(crate) mod carriers;
pub(crate) mod executor;
pub(crate) mod free_addresses;
pub(super) mod migrations;
pub(crate) mod remotes;
pub(crate) mod renamed;
pub(super) mod showing;
pub(crate) mod transition;
pub(crate) mod unseen;
