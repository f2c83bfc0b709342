//! The cycle of ask, decide and carry out, as a member takes part in it: its executor, and the statuses of all members.

pub(crate) mod carriers;
pub(crate) mod document;
pub(crate) mod executor;
pub(crate) mod free_addresses;
pub(crate) mod history;
pub(super) mod migrations;
pub(crate) mod promotions;
pub(crate) mod remotes;
pub(crate) mod renamed;
pub(super) mod showing;
pub(crate) mod status;
pub(crate) mod transition;
pub(crate) mod unseen;
pub mod what_if;
