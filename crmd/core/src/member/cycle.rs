//! A node's part in running resources. The coordinator repeatedly collects the status, runs the scheduler and orders operations. These
//! modules execute the operations, and track resources that may be running although no operation history shows them.

pub(crate) mod carriers;
pub(crate) mod executor;
pub(crate) mod free_addresses;
pub(super) mod migrations;
pub(crate) mod remotes;
pub(crate) mod renamed;
pub(super) mod showing;
pub(crate) mod transition;
pub(crate) mod unseen;
