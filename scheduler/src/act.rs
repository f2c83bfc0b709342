//! Creates the actions that take every resource from its current to its planned state, and their orderings.

pub(crate) mod bundle;
pub(crate) mod capacity;
pub(crate) mod changes;
pub(crate) mod create;
pub(crate) mod fencing;
pub(crate) mod handover;
pub(crate) mod migration;
pub(crate) mod notify;
pub(crate) mod probes;
pub(crate) mod recurring;
pub(crate) mod remote;
pub(crate) mod secrets;
pub(crate) mod stopping_replicas;
pub(crate) mod unfencing;
