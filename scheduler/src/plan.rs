//! Creates the graph and the report of a decision, and checks the graph.

pub(crate) mod lint;
pub(crate) mod produce;
pub(crate) mod relations;
pub(crate) mod report;
pub(crate) mod stuck;
pub(crate) mod waits;
