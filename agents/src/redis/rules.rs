//! Decides which copies of Redis are current, and which may be promoted. Nothing here reads a file, a clock or a server.

pub(super) mod divergence;
pub(super) mod durability;
pub(super) mod heirs;
pub(super) mod standing;

use protocol::copies::Report;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the instances tell each other in their reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Hints {
    /// Of a primary: it enters its replicas in the record. Otherwise they do that themselves.
    pub(super) keeps_record: bool,
    /// Of a primary: its answers wait for the replicas in the record.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) awaits: bool,
    /// Of a replica: its data is not the primary's, so it must not be in the record.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) differs: bool,
    /// Of a primary: how far its replicas are behind, if that is worth telling.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) lags: BTreeMap<String, u64>,
    /// Of a primary: it writes nothing to its disk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_volatile: bool,
    /// Of a primary: whether it admits clients without a password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) is_open: Option<bool>,
    /// Of a replica: it is loading its data, and will then say how much that is.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_loading: bool,
    /// Of a replica: it believes that its link to the primary works.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_linked: bool,
    /// Of a replica without a primary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) copy: Option<heirs::Copy>,
}

impl Hints {
    pub(super) fn of(report: &Report) -> Self {
        serde_json::from_value(report.for_agents.clone()).unwrap_or_default()
    }
}
