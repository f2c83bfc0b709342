//! The parts of a local caller's [requests](crate::v2::Request), and of the answers.

pub use super::compat::released::{Request, Response};

use crate::{ids::NodeName, v2};
use serde::{Deserialize, Serialize};

/// Name prefix of transient attributes that are never shown in the document (`attrd_updater --private`). Agents use
/// them for values that change often and concern nobody else.
pub const PRIVATE: &str = "private:";

/// Name prefix of transient attributes that are a node's capacities (`attrd_updater --utilization`).
pub const UTILIZATION: &str = "#utilization:";

/// The value of the CIB's `update-client` attribute after `crm_resource --restart` has made the change that stops the resource. From it,
/// the coordinator knows that a start will follow.
pub const RESTARTING: &str = "crm_resource --restart";

/// Returns the kind of set in which the document shows a transient attribute, and its name there.
#[must_use]
pub fn set_and_name(attribute: &str) -> (&'static str, &str) {
    match attribute.strip_prefix(UTILIZATION) {
        Some(name) => ("utilization", name),
        None => ("instance_attributes", attribute),
    }
}

/// A configuration change, as `cibadmin` defines it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CibChange {
    /// `create`, `modify`, `replace`, `delete`, `delete-all`, `patch`, `bump`, `erase`, `upgrade`.
    pub action: String,
    /// Section (`resources`, `constraints`, …), if given.
    pub section: Option<String>,
    /// XPath expression, instead of a section.
    pub xpath: Option<String>,
    /// The element, in XML.
    pub xml: String,
    /// `--allow-create` of modify.
    pub allow_create: bool,
    /// Who made the change, for the log: user, program, node.
    pub origin: String,
}

/// A user of a node, as its kernel and its user database name them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Name.
    pub name: String,
    /// Names of the user's groups.
    pub groups: Vec<String>,
}

impl User {
    /// Returns the user as access control lists see them.
    #[must_use]
    pub fn subject(&self) -> cib::acl::Subject<'_> {
        cib::acl::Subject {
            user: &self.name,
            groups: &self.groups,
        }
    }
}

/// A join token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenView {
    /// SHA-256 of the secret, hexadecimal.
    pub digest: String,
    /// When it ends, in seconds since the epoch.
    pub expires_s: i64,
    /// The node that has used it.
    pub used_by: Option<NodeName>,
}

/// Why a request was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// For programs.
    pub kind: RefusalKind,
    /// For people: what was refused, why, and how to fix it.
    pub text: String,
}

/// Kinds of refusal; they determine the exit codes of the tools.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RefusalKind {
    /// No such element, node or resource (`ENXIO`, CRM_EX_NOSUCH).
    NotFound,
    /// Already exists (`EEXIST`).
    Exists,
    /// The document would be invalid (CRM_EX_CONFIG, 78).
    Invalid,
    /// The patch does not match the current version (CRM_EX_OLD).
    OldVersion,
    /// No quorum or no leader; retry later (CRM_EX_QUORUM, `EAGAIN`).
    NoQuorum,
    /// Timed out; it may still take effect (CRM_EX_TIMEOUT, 124).
    TimedOut,
    /// Fencing failed.
    Fencing,
    /// The access control lists do not allow it (CRM_EX_INSUFFICIENT_PRIV).
    Denied,
    /// The join token is wrong, used or expired.
    Token,
    /// The coordinator's disk accepts no writes (`ENOSPC`, CRM_EX_CANTCREAT).
    Storage,
    /// Anything else.
    Other,
}

/// Builds a refusal.
pub(crate) fn refused(kind: RefusalKind, text: impl Into<String>) -> v2::Response {
    v2::Response::Refused(Refusal {
        kind,
        text: text.into(),
    })
}
