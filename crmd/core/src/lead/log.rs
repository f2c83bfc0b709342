//! Requests and changes on their way into the log, and what has expired there.

mod changes;
mod expired_constraints;
pub(super) mod expired_tickets;
mod lasting_options;
pub(super) mod proposals;
pub(super) mod work;
