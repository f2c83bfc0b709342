//! A fencing daemon's report that it cannot switch a fenced node on again. It is kept in a private attribute of the daemon's own node.

use super::Request;
use crate::{ids::NodeName, request::PRIVATE};
use serde::{Deserialize, Serialize};

/// The name of the attribute, before the name of the fenced node.
const PREFIX: &str = "systole-left-off-";

/// Why a node that a reboot has switched off is still off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LeftOff {
    /// The life that was ended. The report is outdated once the node has another.
    pub life_number: u64,
    /// Another attempt will follow.
    pub is_retried: bool,
    /// Why the last attempt failed.
    pub reason: String,
}

impl LeftOff {
    /// Describes a failure.
    #[must_use]
    pub fn new(life_number: u64, is_retried: bool, reason: String) -> Self {
        Self {
            life_number,
            is_retried,
            reason,
        }
    }

    /// Puts it into words for people.
    #[must_use]
    pub fn describe(&self, node: &str) -> String {
        let next = match self.is_retried {
            true => "The cluster keeps trying for ten minutes.",
            false => "The cluster has given up.",
        };
        let reason = &self.reason;
        format!("{node} was fenced, but could not be switched on again: {reason}. {next}")
    }

    /// The request that stores a report about `node`, or deletes it.
    pub(crate) fn request(by: NodeName, node: &str, failure: Option<Self>) -> Request {
        Request::Attribute {
            node: by,
            name: format!("{PRIVATE}{PREFIX}{node}"),
            value: failure.map(|it| format!("{} {} {}", it.life_number, it.is_retried, it.reason)),
        }
    }

    /// The reports among the private attributes of all nodes, each with the node that is off.
    pub(crate) fn among(attributes: &[(NodeName, String, String)]) -> Vec<(NodeName, Self)> {
        let reports = attributes.iter().filter_map(|(_, name, value)| {
            let node = name.strip_prefix(PREFIX)?.into();
            let mut words = value.splitn(3, ' ');
            let failure = Self {
                life_number: words.next()?.parse().ok()?,
                is_retried: words.next()?.parse().ok()?,
                reason: words.next()?.to_owned(),
            };
            Some((node, failure))
        });
        reports.collect()
    }
}
