//! Finds what the resources need and what each node has, for the commands that compare the nodes or add a service.

mod boot;
pub(crate) mod database;
mod durability;
pub(crate) mod findings;
mod gfs2;
pub(crate) mod inventory;
pub(crate) mod listening;
mod locks;
mod machine;
pub(crate) mod need;
mod rivals;
pub(crate) mod survey;
mod switch_over;
