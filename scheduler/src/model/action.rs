//! Actions of the plan: what they do, their settings, and how they affect each other.

use std::{collections::BTreeMap, sync::Arc};

use smallvec::SmallVec;

use crate::model::{ActIx, Cluster, NodeIx, Requires, Role, RscIx};

/// What an action does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Task {
    #[default]
    None,
    Start,
    Running,
    Stop,
    Stopped,
    Promote,
    Promoted,
    Demote,
    Demoted,
    Monitor,
    MigrateTo,
    MigrateFrom,
    Notify,
    Notified,
    Cancel,
    Delete,
    LrmDelete,
    ClearFailCount,
    ReloadAgent,
    Fence,
    Shutdown,
    LoadStopped,
    /// Corrects the maintenance state of remote nodes in the status.
    MaintenanceNodes,
    OneOrMore,
    /// A configured operation that the cluster never runs itself.
    Other,
}

impl Task {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::None | Self::Other => "",
            Self::Start => "start",
            Self::MaintenanceNodes => "maintenance_nodes",
            Self::Running => "running",
            Self::Stop => "stop",
            Self::Stopped => "stopped",
            Self::Promote => "promote",
            Self::Promoted => "promoted",
            Self::Demote => "demote",
            Self::Demoted => "demoted",
            Self::Monitor => "monitor",
            Self::MigrateTo => "migrate_to",
            Self::MigrateFrom => "migrate_from",
            Self::Notify => "notify",
            Self::Notified => "notified",
            Self::Cancel => "cancel",
            Self::Delete => "delete",
            Self::LrmDelete => "lrm_delete",
            Self::ClearFailCount => "clear_failcount",
            Self::ReloadAgent => "reload-agent",
            Self::Fence => "stonith",
            Self::Shutdown => "do_shutdown",
            Self::LoadStopped => "load_stopped",
            Self::OneOrMore => "one-or-more",
        }
    }

    pub(crate) fn parse(text: &str) -> Self {
        match text {
            "start" => Self::Start,
            "running" | "started" => Self::Running,
            "stop" => Self::Stop,
            "stopped" => Self::Stopped,
            "promote" => Self::Promote,
            "promoted" => Self::Promoted,
            "demote" => Self::Demote,
            "demoted" => Self::Demoted,
            "monitor" | "status" => Self::Monitor,
            "migrate_to" => Self::MigrateTo,
            "migrate_from" => Self::MigrateFrom,
            "notify" => Self::Notify,
            "delete" => Self::Delete,
            "cancel" => Self::Cancel,
            "reload-agent" | "reload" => Self::ReloadAgent,
            "stonith" => Self::Fence,
            _ => Self::Other,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum OnFail {
    Ignore,
    #[default]
    Restart,
    Ban,
    Block,
    Stop,
    Standby,
    Fence,
    Demote,
    RestartContainer,
    ResetRemote,
}

/// The settings of an operation: the configured ones, completed by defaults.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct OpMeta {
    /// The options as the executor receives them, without the prefix `CRM_meta_`.
    pub(crate) meta: BTreeMap<String, String>,
    pub(crate) params: BTreeMap<String, String>,
    pub(crate) on_fail: OnFail,
    pub(crate) fail_role: Option<Role>,
    pub(crate) timeout_ms: i64,
    pub(crate) priority: i32,
}

/// One action of the plan.
#[derive(Clone, Debug, Default)]
pub(crate) struct Act {
    pub(crate) rsc: Option<RscIx>,
    pub(crate) node: Option<NodeIx>,
    pub(crate) task: Task,
    pub(crate) interval_ms: u32,
    /// The key, if it is not made of resource, task and interval.
    pub(crate) key: Option<Arc<str>>,
    /// The name of the operation, if it is not that of the task.
    pub(crate) name: Option<Arc<str>>,
    pub(crate) op: Option<Arc<OpMeta>>,
    pub(crate) extra: Vec<(&'static str, String)>,
    pub(crate) extra_owned: Vec<(String, String)>,
    pub(crate) priority: i32,
    pub(crate) pseudo: bool,
    pub(crate) runnable: bool,
    pub(crate) optional: bool,
    pub(crate) print_always: bool,
    pub(crate) migratable: bool,
    pub(crate) min_runnable: bool,
    pub(crate) reschedule: bool,
    pub(crate) in_graph: bool,
    pub(crate) on_dc: bool,
    /// It notifies of an operation that is not in this graph.
    pub(crate) is_overdue: bool,
    pub(crate) needs: Requires,
    pub(crate) reason: Option<ActReason>,
    pub(crate) required_before: u32,
    pub(crate) runnable_before: u32,
    pub(crate) before: Links,
    pub(crate) after: Links,
}

/// Why an action is required or cannot run.
#[derive(Clone, Debug)]
pub(crate) enum ActReason {
    /// Its resource must be with this one, which cannot run.
    Colocation(RscIx),
    /// A reason that is only shown.
    Text(Arc<str>),
}

impl ActReason {
    /// Returns the reason as a transition summary shows it.
    pub(crate) fn text(&self, c: &Cluster) -> String {
        match self {
            Self::Colocation(primary) => format!("colocation with {}", c.rscs[*primary].id),
            Self::Text(text) => text.to_string(),
        }
    }
}

/// The edges on one side of an action; most actions have a stop and a start there.
pub(crate) type Links = SmallVec<Link, 2>;

/// An edge between two actions, seen from one of them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Link {
    pub(crate) other: ActIx,
    pub(crate) flags: Relation,
}

bitflags::bitflags! {
    /// Flags that say how one action affects another. An edge without any is switched off.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub(crate) struct Relation: u32 {
        const ORDERED = 1;
        const FIRST_IMPLIES_THEN = 1 << 1;
        const THEN_IMPLIES_FIRST = 1 << 2;
        const PROMOTED_THEN_IMPLIES_FIRST = 1 << 3;
        const UNRUNNABLE_FIRST_BLOCKS = 1 << 4;
        const MIN_RUNNABLE = 1 << 5;
        const NESTED_REMOTE_PROBE = 1 << 6;
        const FIRST_IMPLIES_SAME_NODE_THEN = 1 << 7;
        const IF_ON_SAME_NODE = 1 << 8;
        const IF_ON_SAME_NODE_OR_TARGET = 1 << 9;
        const IF_REQUIRED_ON_SAME_NODE = 1 << 10;
        const THEN_CANCELS_FIRST = 1 << 11;
        const INTERMEDIATE_STOP = 1 << 12;
        const ASYMMETRIC = 1 << 13;
        const UNMIGRATABLE_THEN_BLOCKS = 1 << 14;
        const IF_FIRST_UNMIGRATABLE = 1 << 15;
        const SERIALIZE = 1 << 16;
        const FIRST_IMPLIES_THEN_GRAPHED = 1 << 18;
        const THEN_IMPLIES_FIRST_GRAPHED = 1 << 19;
        const FIRST_ELSE_THEN = 1 << 20;
        /// An ordering only, created by the cluster itself.
        const GUEST_ALLOWED = 1 << 21;
    }
}

/// "Action relation": the short name under which the flags are written, often several to a line.
pub(crate) use Relation as ar;
