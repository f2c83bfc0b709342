//! Finds what the resources need and what each node has, for the commands that compare the nodes or add a service.

pub(crate) mod database;
pub(crate) mod durability;
pub(crate) mod findings;
mod gfs2;
pub(crate) mod inventory;
pub(crate) mod learned;
pub(crate) mod listening;
mod locks;
pub(crate) mod machine;
pub(crate) mod need;
pub(crate) mod risks;
pub(crate) mod rivals;
pub(crate) mod spares;
pub(crate) mod survey;
mod switch_over;
