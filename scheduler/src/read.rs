//! Reads a document into the tables: nodes, resources, constraints and their status.

pub(crate) mod bundles;
pub(crate) mod compare;
pub(crate) mod constraints;
pub(crate) mod failures;
mod heard;
pub(crate) mod histories;
pub(crate) mod nodes;
pub(crate) mod order_constraints;
pub(crate) mod resources;
pub(crate) mod retries;
pub(crate) mod services;
pub(crate) mod status;
