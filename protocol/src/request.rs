//! What a local caller (tool, stonithd or the daemon's shell) can request from a core, and the answers.

use crate::{
    fencing::{FenceRecord, Grade, LeftOff},
    ids::NodeName,
    lockspaces::{Report, View},
    member::{Keys, Member, Ports},
    record::{History, RecordKind},
};
use serde::{Deserialize, Serialize};

/// Name prefix of transient attributes that are never shown in the document (`attrd_updater --private`). Agents use
/// them for values that change often and concern nobody else.
pub const PRIVATE: &str = "private:";

/// The attribute in which `cluster stop --all` announces that every node is about to leave. Its value is the time until
/// which that holds, in seconds since the epoch.
pub const FULL_STOP: &str = "private:systole-full-stop";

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

/// A request. It is forwarded to the coordinator if necessary, and answered when it has taken effect.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Request {
    /// Change the configuration.
    Cib(CibChange),
    /// Change it for a user to whom access control lists may apply. The coordinator checks them, on the very document that it
    /// changes.
    CibFor(CibChange, User),
    /// Set or delete a transient attribute of a node, including fail counts and promotion scores. To report that a
    /// resource has failed, so that it is recovered, set `fail-count-RESOURCE#asyncmon_0` to `value++`.
    Attribute {
        /// The node.
        node: NodeName,
        /// Name.
        name: String,
        /// New value; `name++` and `name+=N` work as in Pacemaker; `None` deletes the attribute.
        value: Option<String>,
    },
    /// The same, but it takes effect only once the value has been stable for a while. Answered at once.
    DampenedAttribute {
        /// The node.
        node: NodeName,
        /// Name.
        name: String,
        /// New value; `None` deletes the attribute.
        value: Option<String>,
        /// How long the value must be stable.
        delay_ms: u64,
    },
    /// Erase the history and the fail counts of a resource so that it is probed again.
    Cleanup {
        /// Resource id; `None`: all resources.
        resource: Option<String>,
        /// The node; `None`: all nodes.
        node: Option<NodeName>,
        /// Only where something failed (`--cleanup`), or everywhere (`--refresh`).
        failed_only: bool,
    },
    /// Fence a node (`reboot`, `off`), or switch it on (`on`).
    Fence {
        /// Target node.
        target: NodeName,
        /// The action.
        action: String,
        /// Overall time-out.
        timeout_ms: u64,
        /// Who requests it.
        origin: String,
    },
    /// An operator confirms that a node is down.
    ConfirmDown {
        /// The node.
        target: NodeName,
        /// Who confirms it.
        origin: String,
    },
    /// Make this node lead alone because a majority will never come back. Members that it does not hear are declared
    /// down and removed; changes that only they know are lost.
    TakeOver {
        /// Who requests it.
        origin: String,
    },
    /// List past and current fencing operations.
    FenceHistory {
        /// The target node; `None`: all nodes.
        target: Option<NodeName>,
    },
    /// Stop showing completed fencing operations.
    ForgetFencing {
        /// The target node; `None`: all nodes.
        target: Option<NodeName>,
    },
    /// Disable fencing, altogether or of one node, for a limited time (safety.md, 26).
    PauseFencing {
        /// The node; `None`: all nodes.
        node: Option<NodeName>,
        /// Duration in milliseconds.
        for_ms: u64,
        /// Refuse fencing requests during the pause; otherwise they are carried out when it ends.
        refuses: bool,
        /// Reason.
        reason: String,
        /// Who requests it.
        origin: String,
    },
    /// Enable fencing again before the pause expires.
    ResumeFencing {
        /// The node; `None`: all nodes.
        node: Option<NodeName>,
        /// Who requests it.
        origin: String,
    },
    /// Cancel the fencing request that a pause holds against a node.
    CancelFencing {
        /// The node.
        target: NodeName,
    },
    /// List the periods in which fencing was disabled.
    FencingPauses,
    /// List the private attributes of all nodes.
    PrivateAttributes,
    /// List attribute values set at this node that have not taken effect yet; answered like `PrivateAttributes`.
    DampenedAttributes,
    /// Leave the cluster: stop everything here, tell the others, exit the daemon. A caller that disconnects withdraws
    /// the request.
    Leave,
    /// Cancel every pending request that this node leave.
    Stay,
    /// Store the digest of a new join token.
    MakeToken {
        /// SHA-256 of the secret, hexadecimal.
        digest: String,
        /// How long the token is valid.
        valid_s: u64,
    },
    /// List the join tokens that this node knows.
    Tokens,
    /// Make a join token invalid.
    CancelToken {
        /// SHA-256 of the secret, hexadecimal.
        digest: String,
    },
    /// Take a step in the renewal of a member's key.
    ChangeKeys {
        /// The member.
        node: NodeName,
        /// Its keys now; the request is refused if they are others.
        from: Keys,
        /// Its keys afterwards.
        to: Keys,
    },
    /// Add to the history something that was requested at this node.
    Record {
        /// `USER/TOOL`.
        origin: String,
        /// Whether it took effect.
        kind: RecordKind,
        /// What it was.
        what: String,
    },
    /// List who did what.
    History,
    /// Use a token to make a node a member (sent by the join service). Without a token: this existing member reports
    /// the key by which it is to be recognised.
    Join {
        /// SHA-256 of the secret it presented, hexadecimal.
        digest: String,
        /// SHA-256 of the public key in its certificate, hexadecimal.
        #[serde(default)]
        key: String,
        /// Its name.
        node: NodeName,
        /// One address per link.
        addresses: Vec<String>,
        /// Its ports.
        #[serde(default)]
        ports: Ports,
        /// The node votes but runs no resources.
        #[serde(default)]
        witness: bool,
    },
    /// Permanently remove a node.
    RemoveMember {
        /// The node.
        node: NodeName,
    },
    /// Answer once the cluster is idle: the coordinator's last transition is complete and nothing is left to do.
    WaitIdle,
    /// Ask the coordinator whether a running node may leave for good. If it agrees, and [`Self::Leave`] follows within ten seconds,
    /// the node gives up its vote before it exits.
    Depart {
        /// The node.
        node: NodeName,
    },
    /// Tell all nodes that a fencing daemon cannot switch a node on again, or that this is over.
    ReportLeftOff {
        /// The node of that daemon.
        by: NodeName,
        /// The fenced node.
        node: NodeName,
        /// `None` withdraws the report.
        failure: Option<LeftOff>,
    },
    /// List those reports.
    LeftOff,
    /// Publish a report of this node's `dlm_controld`, and answer once the view of the lockspaces differs from `seen`.
    Lockspaces {
        /// The daemon's latest report. A caller that only reads gives none.
        report: Option<Report>,
        /// The view that the caller has.
        seen: Option<View>,
    },
}

impl Request {
    /// The node that the request is about, as the caller spelled it.
    pub fn node_mut(&mut self) -> Option<&mut NodeName> {
        match self {
            Self::Attribute { node, .. }
            | Self::DampenedAttribute { node, .. }
            | Self::RemoveMember { node }
            | Self::Depart { node } => Some(node),
            Self::Fence { target, .. }
            | Self::ConfirmDown { target, .. }
            | Self::CancelFencing { target } => Some(target),
            Self::Cleanup { node, .. }
            | Self::PauseFencing { node, .. }
            | Self::ResumeFencing { node, .. } => node.as_mut(),
            Self::FenceHistory { target } | Self::ForgetFencing { target } => target.as_mut(),
            _ => None,
        }
    }
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Response {
    /// It took effect.
    Done,
    /// The configuration change is committed; contains the new version of the document.
    Cib {
        /// `(admin_epoch, epoch, num_updates)`.
        version: (u32, u32, u32),
    },
    /// The node is a member (now or already).
    Joined {
        /// The node.
        member: Member,
        /// All members.
        members: Vec<Member>,
    },
    /// Fencing succeeded.
    Fenced {
        /// How certain it is that the node is down.
        grade: Grade,
        /// The device that did it.
        device: String,
        /// The node whose fencing daemon did it.
        by: Option<NodeName>,
        /// The earlier attempts that failed, as text; may be empty.
        #[serde(default)]
        tried: String,
    },
    /// Fencing history, newest first.
    FenceHistory(Vec<FenceRecord>),
    /// History of fencing pauses, oldest first.
    FencingPauses(Vec<crate::pause::PauseEvent>),
    /// Who did what.
    History(History),
    /// Join tokens.
    Tokens(Vec<TokenView>),
    /// Private attributes: node, name without [`PRIVATE`], value.
    PrivateAttributes(Vec<(NodeName, String, String)>),
    /// The request was refused; nothing changed.
    Refused(Refusal),
    /// The nodes that could not be switched on again.
    LeftOff(Vec<(NodeName, LeftOff)>),
    /// What the log says about the lockspaces.
    Lockspaces(View),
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
pub fn refused(kind: RefusalKind, text: impl Into<String>) -> Response {
    Response::Refused(Refusal {
        kind,
        text: text.into(),
    })
}
