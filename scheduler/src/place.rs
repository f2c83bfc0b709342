//! Decides which node each resource runs on, and which instances are promoted.

pub(crate) mod assign;
pub(crate) mod colocation;
pub(crate) mod containers;
pub(crate) mod instances;
pub(crate) mod pauses;
pub(crate) mod promotion;
pub(crate) mod readiness;
pub(crate) mod repeated_failures;
pub(crate) mod routes;
pub(crate) mod utilization;
