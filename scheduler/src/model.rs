//! The cluster as the scheduler sees it: nodes, resources, constraints and actions in flat tables, referenced by index.
//! Everything else in this crate reads and changes these tables.

mod action;
pub(crate) mod causes;
pub mod graph;
mod node_set;
pub(crate) mod pauses;
pub(crate) mod recall;
pub(crate) mod replicas;
mod reuse;
mod state;
mod table;
pub(crate) mod trace;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    rc::Rc,
    sync::Arc,
};

use cib::{
    ByNode, Element,
    agents::{Agent, Capability},
    options::group,
};
use indexmap::IndexMap;

use crate::value::{
    names::base_name,
    nvpairs::Ids,
    options::Options,
    rules::Recheck,
    score::{self, INFINITY},
};

pub(crate) use action::{Act, ActReason, Link, OnFail, OpMeta, Relation, Task, ar};
pub(crate) use node_set::NodeSet;
pub(crate) use reuse::{AssignFrom, assign_from, assign_table};
pub(crate) use state::{Due, Failed, Maintenance, Placing, Presence, Purpose, Traits};
pub(crate) use table::{ActIx, NodeIx, RscIx};
pub use table::{NodeIndex, ResourceIndex, Table};

/// The state of a resource on a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Nothing is known.
    #[default]
    Unknown,
    /// It is not running.
    Stopped,
    /// It is running and is not promotable.
    Started,
    /// It is running, promotable and not promoted.
    Unpromoted,
    /// It is running and promoted.
    Promoted,
}

impl Role {
    /// Parses a role in any of Pacemaker's spellings, including deprecated ones.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "stopped" => Some(Self::Stopped),
            "started" => Some(Self::Started),
            "unpromoted" | "slave" => Some(Self::Unpromoted),
            "promoted" | "master" => Some(Self::Promoted),
            _ => None,
        }
    }

    /// Returns Pacemaker's name for the role.
    #[must_use]
    pub fn text(self) -> &'static str {
        match self {
            Self::Unknown => "Unknown",
            Self::Stopped => "Stopped",
            Self::Started => "Started",
            Self::Unpromoted => "Unpromoted",
            Self::Promoted => "Promoted",
        }
    }
}

/// Whether a resource may be probed on a node (`resource-discovery`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Discover {
    #[default]
    Always,
    Never,
    Exclusive,
}

/// What a resource knows about one node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Allowed {
    pub(crate) present: bool,
    pub(crate) score: i32,
    pub(crate) discover: Discover,
    /// The number of clone instances placed there so far.
    pub(crate) count: u32,
}

/// What a resource knows about all nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeTable(pub(crate) Table<NodeIx, Allowed>);

impl NodeTable {
    pub(crate) fn get(&self, node: NodeIx) -> Option<&Allowed> {
        self.0.get(node).filter(|entry| entry.present)
    }

    pub(crate) fn get_mut(&mut self, node: NodeIx) -> Option<&mut Allowed> {
        self.0.get_mut(node).filter(|entry| entry.present)
    }

    /// Returns the entry of a node; a missing one is created with a base score.
    pub(crate) fn entry(&mut self, node: NodeIx, base: i32) -> &mut Allowed {
        let entry = self.0.grow_to(node);
        if !entry.present {
            *entry = Allowed {
                present: true,
                score: base,
                ..Allowed::default()
            };
        }
        entry
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeIx> + '_ {
        self.entries().map(|(node, _)| node)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = (NodeIx, &Allowed)> + '_ {
        self.0.indexed().filter(|(_, e)| e.present)
    }

    pub(crate) fn entries_mut(&mut self) -> impl Iterator<Item = (NodeIx, &mut Allowed)> + '_ {
        self.0.indexed_mut().filter(|(_, e)| e.present)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.nodes().next().is_none()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum NodeKind {
    #[default]
    Member,
    /// Runs the remote executor; its connection is a resource. A guest node runs in a container resource.
    Remote,
}

/// What the members know of a remote node that exchanges heartbeats with them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Heard {
    Online,
    /// It is up, and is admitted when its connection starts.
    Waiting,
    /// It is silent, and not proven down.
    Lost,
    /// It is away, and its resources count as running there.
    Held,
    /// It has left, or is proven down.
    Off,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) kind: NodeKind,
    /// The score that every resource starts from on this node.
    pub(crate) score: i32,
    pub(crate) attrs: BTreeMap<String, String>,
    pub(crate) utilization: BTreeMap<String, i64>,
    pub(crate) priority: i32,
    pub(crate) online: bool,
    pub(crate) standby: bool,
    pub(crate) standby_onfail: bool,
    pub(crate) pending: bool,
    /// It is a member that is up, and will take resources once it has been admitted.
    pub(crate) is_coming: bool,
    /// The node is down or unreachable, but what its history shows as active keeps running there. It must not be
    /// touched or started elsewhere. (Systole's own mark in the status, `detached`.)
    pub(crate) detached: bool,
    pub(crate) unclean: bool,
    pub(crate) unseen: bool,
    pub(crate) shutdown: bool,
    pub(crate) expected_up: bool,
    pub(crate) is_dc: bool,
    pub(crate) maintenance: bool,
    pub(crate) probes: bool,
    pub(crate) remote_requires_reset: bool,
    /// Set for a remote node that exchanges heartbeats with the members.
    pub(crate) heard: Option<Heard>,
    /// The resource whose failure is the reason to fence it.
    pub(crate) fenced_for: Option<RscIx>,
    pub(crate) remote_was_fenced: bool,
    pub(crate) remote_maintenance: bool,
    pub(crate) history_unpacked: bool,
    /// A guest node inside a bundle's container, for the bundled resource only.
    pub(crate) bundle: bool,
    /// The position of the node when nodes are sorted by name. Names that compare equal share a position.
    pub(crate) rank: usize,
    pub(crate) health: i32,
    /// The number of resources placed there in this run.
    pub(crate) placed: usize,
    pub(crate) running: Vec<RscIx>,
    pub(crate) assigned: Vec<RscIx>,
    /// The connection resource, if this is a remote node.
    pub(crate) connection: Option<RscIx>,
    pub(crate) fence_action: Option<ActIx>,
    pub(crate) shutdown_at_s: i64,
}

impl Node {
    /// Whether the node asked to shut down.
    pub(crate) fn shutdown_requested(&self) -> bool {
        self.attrs.get("shutdown").is_some_and(|v| v != "0")
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    #[default]
    Primitive,
    Group,
    Clone,
    Bundle,
}

/// What to do about a resource that is active on more nodes than it should be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum MultiplyActive {
    #[default]
    StopStart,
    StopOnly,
    Block,
    StopUnexpected,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum RestartType {
    #[default]
    Ignore,
    Restart,
}

/// What a start requires from the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Requires {
    #[default]
    Nothing,
    Quorum,
    Fencing,
    Unfencing,
}

/// The settings of a clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct CloneSettings {
    pub(crate) max: u32,
    pub(crate) node_max: u32,
    pub(crate) promoted_max: u32,
    pub(crate) promoted_node_max: u32,
    pub(crate) min: u32,
    pub(crate) ordered: bool,
    /// The number of instances, including active ones beyond `clone-max`.
    pub(crate) total: u32,
    /// The pseudo-actions around the notifications of each kind of change.
    pub(crate) notices: BTreeMap<Task, Notices>,
    pub(crate) promoted_placed: u32,
}

/// The pseudo-actions around the notifications of one kind of change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Notices {
    pub(crate) pre: Option<ActIx>,
    pub(crate) pre_done: Option<ActIx>,
    pub(crate) post: ActIx,
    pub(crate) post_done: ActIx,
}

/// The parts of one replica of a bundle.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replica {
    pub(crate) container: RscIx,
    pub(crate) ip: Option<RscIx>,
    /// The connection to the guest node in the container.
    pub(crate) remote: Option<RscIx>,
    pub(crate) address: Option<String>,
    pub(crate) child: Option<RscIx>,
    pub(crate) node: Option<NodeIx>,
}

/// The settings of a bundle.
#[derive(Clone, Debug, Default)]
pub(crate) struct BundleSettings {
    pub(crate) replicas: Vec<Replica>,
    pub(crate) per_host: u32,
    /// The clone of the bundled resource.
    pub(crate) child: Option<RscIx>,
}

#[derive(Clone, Debug)]
pub(crate) struct OpDef {
    pub(crate) xml: Element,
    pub(crate) name: String,
    pub(crate) interval_ms: u32,
    pub(crate) enabled: bool,
    pub(crate) role: Option<Role>,
}

assign_from! {
#[derive(Clone, Debug, Default)]
pub(crate) struct Rsc {
    pub(crate) id: String,
    /// The name in the operation history: the id without an instance number.
    pub(crate) history_id: Option<String>,
    pub(crate) xml: Option<Element>,
    pub(crate) ops: Arc<Vec<OpDef>>,
    pub(crate) kind: Kind,
    pub(crate) parent: Option<RscIx>,
    pub(crate) children: Vec<RscIx>,
    pub(crate) class: Arc<str>,
    pub(crate) provider: Option<Arc<str>>,
    pub(crate) agent: Arc<str>,
    pub(crate) meta: Arc<BTreeMap<String, String>>,
    pub(crate) utilization: Arc<BTreeMap<String, i64>>,
    pub(crate) params: Option<Arc<BTreeMap<String, String>>>,
    pub(crate) clone: CloneSettings,
    pub(crate) bundle: Option<Box<BundleSettings>>,

    pub(crate) priority: i32,
    pub(crate) promotion_priority: i32,
    pub(crate) stickiness: i32,
    pub(crate) failure_timeout_ms: i64,
    pub(crate) migration_threshold: i32,
    pub(crate) multiply_active: MultiplyActive,
    pub(crate) restart_type: RestartType,
    pub(crate) requires: Requires,
    pub(crate) remote_reconnect_ms: u32,

    pub(crate) purpose: Purpose,
    pub(crate) traits: Traits,

    pub(crate) presence: Presence,
    pub(crate) maintenance: Maintenance,
    pub(crate) failed: Failed,
    /// The cluster may start and stop it.
    pub(crate) managed: bool,
    /// It cannot be recovered without an administrator.
    pub(crate) blocked: bool,
    /// One of its failures has `on-fail=ignore`.
    pub(crate) ignored_failure: bool,

    pub(crate) placing: Placing,
    pub(crate) due: Due,

    /// The resource in which this one runs: the container of a guest node's connection.
    pub(crate) container: Option<RscIx>,
    /// The resources that run inside this one: connections to its guest nodes.
    pub(crate) contained: Vec<RscIx>,
    /// The node to which this connection resource connects.
    pub(crate) remote_node: Option<NodeIx>,

    pub(crate) running_on: Vec<NodeIx>,
    pub(crate) known_on: NodeSet,
    pub(crate) dangling_migrations: Vec<NodeIx>,
    pub(crate) partial_target: Option<NodeIx>,
    pub(crate) partial_source: Option<NodeIx>,
    /// Whether one of our coordinators has begun the partial or dangling migration.
    pub(crate) is_migration_ours: bool,
    pub(crate) role: Role,
    pub(crate) next_role: Role,
    pub(crate) pending_op: Option<String>,
    pub(crate) pending_node: Option<NodeIx>,
    pub(crate) lock_node: Option<NodeIx>,
    pub(crate) lock_time_s: i64,

    pub(crate) allowed: NodeTable,
    pub(crate) assigned: Option<NodeIx>,
    /// The key by which instances are sorted for promotion.
    pub(crate) sort_index: i32,
    pub(crate) actions: Vec<ActIx>,
    /// The tasks of `actions`, in the same order, for fast lookup.
    pub(crate) tasks: Vec<Task>,
    /// The probe on each node.
    pub(crate) probes: Table<NodeIx, Option<ActIx>>,
    pub(crate) this_with: Vec<usize>,
    pub(crate) with_this: Vec<usize>,
    pub(crate) locations: Vec<usize>,
    pub(crate) tickets: Vec<usize>,
    pub(crate) op_meta: Arc<Vec<(Task, u32, Arc<OpMeta>)>>,
    /// Monitors to restart because their failure has expired: the node, and the id of the failed entry in its history.
    pub(crate) monitors_to_renew: Vec<(NodeIx, String)>,
}
}

impl Rsc {
    pub(crate) fn is_fence_device(&self) -> bool {
        self.purpose == Purpose::FenceDevice
    }

    /// Whether it is the connection to a remote or guest node.
    pub(crate) fn is_connection(&self) -> bool {
        self.purpose == Purpose::Connection
    }

    /// Whether it is no longer configured.
    pub(crate) fn is_removed(&self) -> bool {
        self.presence != Presence::Configured
    }

    pub(crate) fn is_in_maintenance(&self) -> bool {
        self.maintenance != Maintenance::Off
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failed != Failed::No
    }

    /// Notes a failure, unless a worse one is known.
    pub(crate) fn fail(&mut self, failed: Failed) {
        self.failed = self.failed.max(failed);
    }

    /// Returns its actions for a task, oldest first.
    pub(crate) fn actions_of(&self, task: Task) -> impl DoubleEndedIterator<Item = ActIx> {
        let all = self.actions.iter().zip(&self.tasks);
        all.filter(move |(_, t)| **t == task).map(|(ix, _)| *ix)
    }

    /// Adds an action.
    pub(crate) fn add_action(&mut self, ix: ActIx, act: &Act) {
        self.actions.push(ix);
        self.tasks.push(act.task);
        if act.task != Task::Monitor || act.interval_ms != 0 || act.key.is_some() {
            return;
        }
        let Some(node) = act.node else {
            self.due.unplaced_probe = true;
            return;
        };
        *self.probes.grow_to(node) = Some(ix);
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Colocation {
    pub(crate) id: Rc<str>,
    pub(crate) attribute: Option<String>,
    pub(crate) score: i32,
    pub(crate) dependent: RscIx,
    pub(crate) primary: RscIx,
    pub(crate) dependent_role: Role,
    pub(crate) primary_role: Role,
    pub(crate) influence: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Location {
    pub(crate) id: Rc<str>,
    pub(crate) role: Role,
    pub(crate) discover: Discover,
    pub(crate) nodes: Vec<(NodeIx, i32)>,
}

/// One end of an ordering: an operation of a resource, or one action.
#[derive(Clone, Debug, Default)]
pub(crate) struct End {
    pub(crate) rsc: Option<RscIx>,
    pub(crate) task: Task,
    pub(crate) interval_ms: u32,
    pub(crate) act: Option<ActIx>,
}

#[derive(Clone, Debug)]
pub(crate) struct Ordering {
    pub(crate) first: End,
    pub(crate) then: End,
    pub(crate) flags: Relation,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LossPolicy {
    #[default]
    Stop,
    Demote,
    Fence,
    Freeze,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Ticket {
    pub(crate) granted: bool,
    pub(crate) standby: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct TicketUse {
    pub(crate) id: Rc<str>,
    pub(crate) ticket: String,
    pub(crate) role: Role,
    pub(crate) loss: LossPolicy,
}

/// All data of one run.
pub(crate) struct Cluster<'a> {
    pub(crate) cib: &'a Element,
    pub(crate) ids: Ids<'a>,
    pub(crate) now_s: i64,
    pub(crate) options: Options,
    pub(crate) quorate: bool,
    pub(crate) nodes: Table<NodeIx, Node>,
    pub(crate) rscs: Table<RscIx, Rsc>,
    /// Resources without a parent, in configuration order.
    pub(crate) top: Vec<RscIx>,
    pub(crate) rsc_ids: IndexMap<String, RscIx>,
    pub(crate) node_names: ByNode<NodeIx>,
    pub(crate) node_ids: BTreeMap<String, NodeIx>,
    pub(crate) tags: BTreeMap<String, Vec<String>>,
    pub(crate) templates: BTreeMap<String, Vec<String>>,
    pub(crate) tickets: BTreeMap<String, Ticket>,
    pub(crate) ticket_uses: Vec<TicketUse>,
    pub(crate) colocations: Vec<Colocation>,
    pub(crate) locations: Vec<Location>,
    /// The node attributes in the location rules of each resource.
    pub(crate) located_by: BTreeSet<(RscIx, String)>,
    pub(crate) orderings: Vec<Ordering>,
    /// So many of the orderings, the first ones, come from constraints.
    pub(crate) configured_orderings: usize,
    pub(crate) acts: Table<ActIx, Act>,
    pub(crate) singletons: BTreeMap<String, ActIx>,
    pub(crate) recheck: Recheck,
    pub(crate) problems: Vec<String>,
    /// Score lines, if requested.
    pub(crate) trace: Option<Vec<trace::TraceLine>>,
    pub(crate) utilization_trace: Option<Vec<trace::TraceLine>>,
    /// What changed each score, if requested.
    pub(crate) explain: Option<Box<causes::Recorder>>,
    /// The values of private parameters are not known.
    pub(crate) secrets_masked: bool,
    /// How many more colocations may be followed while preferences are collected.
    pub(crate) links_left: u32,
    /// The warning that some colocations were not followed has been issued.
    pub(crate) wishes_left_out: bool,
    /// What is known from earlier runs.
    pub(crate) recall: Option<Box<recall::Recall>>,
    pub(crate) have_fence_device: bool,
    pub(crate) unfencing: bool,
    pub(crate) have_remote: bool,
    pub(crate) dc: Option<NodeIx>,
    /// Failed operations that cannot be compared with the configuration yet: resource, node, history entry.
    pub(crate) compare_later: Vec<(RscIx, NodeIx, Element)>,
    /// Failed operations that still count: resource, node, history entry.
    pub(crate) failed_ops: Vec<(RscIx, NodeIx, Element)>,
    /// Where starts and promotions are not yet tried again after a failure.
    pub(crate) pauses: pauses::Pauses,
    /// The node that each resource prefers because its traffic is routed there. A group's first member stands for the group.
    pub(crate) traffic: BTreeMap<RscIx, NodeIx>,
    /// For each outermost resource, the nodes on which a clone that it needs does not run yet, if that clone runs on others.
    pub(crate) unready: BTreeMap<RscIx, BTreeSet<NodeIx>>,
    /// The routes, each with the nodes on which its failures must not move anything else.
    pub(crate) routes: BTreeMap<RscIx, Vec<NodeIx>>,
    /// Nodes sorted by name.
    pub(crate) node_order: Vec<NodeIx>,
    pub(crate) rsc_defaults: Arc<BTreeMap<String, String>>,
    pub(crate) stop_needed: Vec<RscIx>,
    /// The operation settings read most recently.
    pub(crate) last_op_metas: VecDeque<Arc<OpMeta>>,
}

impl<'a> Cluster<'a> {
    /// Reports a problem with the configuration.
    pub(crate) fn problem(&mut self, text: impl Into<String>) {
        self.problems.push(text.into());
    }

    /// Reports a problem with a resource's configuration, once for all instances of a clone.
    pub(crate) fn problem_of(&mut self, rsc: RscIx, text: &str) {
        let id = base_name(&self.rscs[rsc].id);
        let text = format!("resource '{id}': {text}");
        if self.problems.last() != Some(&text) {
            self.problems.push(text);
        }
    }

    /// Returns the topmost parent of a resource. A bundle counts only with `through_bundle`.
    pub(crate) fn top_parent(&self, rsc: RscIx, through_bundle: bool) -> RscIx {
        let mut at = rsc;
        while let Some(parent) = self.rscs[at].parent {
            if !through_bundle && self.rscs[parent].kind == Kind::Bundle {
                break;
            }
            at = parent;
        }
        at
    }

    /// Whether this is a clone outside a bundle whose instances are primitives with such an agent.
    pub(crate) fn instances_have(&self, clone: RscIx, capability: Capability) -> bool {
        let r = &self.rscs[clone];
        let first = r.children.first().map(|it| &self.rscs[*it]);
        r.kind == Kind::Clone
            && r.parent.is_none()
            && first.is_some_and(|it| Agent::new(it.provider.as_deref(), &it.agent).has(capability))
    }

    /// Returns the primitive with such an agent that a resource is or contains.
    pub(crate) fn part_with(&self, rsc: RscIx, capability: Capability) -> Option<RscIx> {
        let r = &self.rscs[rsc];
        if r.kind == Kind::Primitive {
            let agent = Agent::new(r.provider.as_deref(), &r.agent);
            return agent.has(capability).then_some(rsc);
        }
        let mut children = r.children.iter();
        children.find_map(|it| self.part_with(*it, capability))
    }

    /// Returns the clone that a resource is an instance of or is contained in.
    pub(crate) fn clone_of(&self, rsc: RscIx) -> Option<RscIx> {
        let top = self.top_parent(rsc, false);
        (self.rscs[top].kind == Kind::Clone).then_some(top)
    }

    /// Whether a resource is in an anonymous clone.
    pub(crate) fn is_anonymous_instance(&self, rsc: RscIx) -> bool {
        self.clone_of(rsc)
            .is_some_and(|clone| clone != rsc && !self.rscs[clone].traits.unique)
    }

    /// Whether a resource has a name of its own, which histories and fail counts use in full, including an instance
    /// number.
    pub(crate) fn has_own_name(&self, rsc: RscIx) -> bool {
        self.rscs[rsc].traits.unique || self.clone_of(rsc).is_none()
    }

    /// Returns all primitives in a resource, or the resource itself if it is a primitive.
    pub(crate) fn primitives(&self, rsc: RscIx) -> Vec<RscIx> {
        if self.rscs[rsc].kind == Kind::Primitive {
            return vec![rsc];
        }
        self.rscs[rsc]
            .children
            .iter()
            .flat_map(|c| self.primitives(*c))
            .collect()
    }

    /// Whether a resource is part of a bundle.
    pub(crate) fn is_bundled(&self, rsc: RscIx) -> bool {
        let top = self.top_parent(rsc, true);
        top != rsc && self.rscs[top].kind == Kind::Bundle
    }

    pub(crate) fn is_guest(&self, node: NodeIx) -> bool {
        self.nodes[node]
            .connection
            .is_some_and(|rsc| self.rscs[rsc].container.is_some())
    }

    /// Whether a guest with a heartbeat can run resources only after its machine has booted.
    pub(crate) fn is_dead_guest(&self, node: NodeIx) -> bool {
        let n = &self.nodes[node];
        n.heard.is_some_and(|heard| {
            (n.remote_requires_reset || heard == Heard::Off) && self.is_guest(node)
        })
    }

    /// Whether a resource that is `active` on some node would have to wait for a guest's machine, which boots or migrates.
    pub(crate) fn is_unready_guest(&self, node: NodeIx, active: Option<NodeIx>) -> bool {
        let n = &self.nodes[node];
        let moves = |connection: RscIx| {
            let r = &self.rscs[connection];
            r.assigned.is_some_and(|host| !r.running_on.contains(&host))
        };
        let is_newcomer = n.heard.is_some() && self.is_guest(node) && active != Some(node);
        self.is_dead_guest(node) || is_newcomer && n.connection.is_some_and(moves)
    }

    pub(crate) fn is_remote_node(&self, node: NodeIx) -> bool {
        self.nodes[node].kind == NodeKind::Remote
    }

    /// Whether resources may run on a node, regardless of scores.
    pub(crate) fn can_run(&self, node: NodeIx) -> bool {
        let n = &self.nodes[node];
        n.online && !n.shutdown && !n.unclean && !n.standby && !n.maintenance
    }

    /// Returns a node's base score for a resource that had no score for it. It is -INFINITY if the node is known to be
    /// down or is shutting down. (A node that was never seen may still join.)
    pub(crate) fn default_score(&self, node: NodeIx) -> i32 {
        let n = &self.nodes[node];
        let gone = n.kind != NodeKind::Remote && !n.unseen && (!n.online || n.shutdown);
        if gone { -INFINITY } else { n.score }
    }

    /// Whether a node is online and does not need fencing.
    pub(crate) fn clean_online(&self, node: NodeIx) -> bool {
        self.nodes[node].online && !self.nodes[node].unclean
    }

    /// Returns the node that counts as the resource's current one: the source of an unfinished migration, else the
    /// first clean node.
    pub(crate) fn current_node(&self, rsc: RscIx) -> Option<NodeIx> {
        self.active_node(rsc).0
    }

    /// Like [`Self::current_node`], with the number of nodes on which the resource is active, and how many of them are
    /// clean.
    pub(crate) fn active_node(&self, rsc: RscIx) -> (Option<NodeIx>, usize, usize) {
        let r = &self.rscs[rsc];
        let mut active: Option<NodeIx> = None;
        let (mut all, mut clean) = (0, 0);
        let of_parts;
        let nodes = match r.kind {
            Kind::Primitive => &r.running_on,
            _ => {
                of_parts = self.active_nodes(rsc);
                &of_parts
            }
        };
        let fences = matches!(r.requires, Requires::Fencing | Requires::Unfencing);
        for node in nodes.iter().copied() {
            all += 1;
            let is_clean = self.clean_online(node);
            if is_clean {
                clean += 1;
            }
            let is_source = r.partial_source == Some(node) && r.partial_target.is_some();
            let active_is_clean = active.is_some_and(|a| self.clean_online(a));
            // A resource that requires fencing stays on its first node: if that node is unclean, it will be fenced.
            let better = is_clean && !active_is_clean && r.partial_source.is_none() && !fences;
            if active.is_none() || is_source || better {
                active = Some(node);
            }
        }
        (active, all, clean)
    }

    /// Returns the nodes on which a resource, or any part of it, is active.
    pub(crate) fn active_nodes(&self, rsc: RscIx) -> Vec<NodeIx> {
        let r = &self.rscs[rsc];
        match r.kind {
            Kind::Primitive => r.running_on.clone(),
            Kind::Bundle => {
                let containers = r
                    .bundle
                    .iter()
                    .flat_map(|b| &b.replicas)
                    .map(|x| x.container);
                self.union_nodes(containers)
            }
            _ => self.union_nodes(r.children.iter().copied()),
        }
    }

    fn union_nodes(&self, rscs: impl Iterator<Item = RscIx>) -> Vec<NodeIx> {
        let mut out = Vec::new();
        for rsc in rscs {
            for node in self.active_nodes(rsc) {
                if !out.contains(&node) {
                    out.push(node);
                }
            }
        }
        out
    }

    /// Returns the role of a resource; for a collection, the highest role of its parts (for a group, that of its first
    /// member).
    pub(crate) fn state(&self, rsc: RscIx, current: bool) -> Role {
        let r = &self.rscs[rsc];
        match r.kind {
            Kind::Primitive => {
                if current {
                    r.role
                } else {
                    r.next_role
                }
            }
            _ => r
                .children
                .iter()
                .map(|c| self.state(*c, current))
                .max()
                .unwrap_or(Role::Unknown),
        }
    }

    /// Returns the resource's name in the operation history.
    pub(crate) fn history_id(&self, rsc: RscIx) -> &str {
        let r = &self.rscs[rsc];
        r.history_id.as_deref().unwrap_or(&r.id)
    }

    /// Returns the operation key `RSC_TASK_INTERVAL`.
    pub(crate) fn key_of(&self, act: ActIx) -> String {
        let a = &self.acts[act];
        if let Some(key) = &a.key {
            return key.to_string();
        }
        let rsc = a.rsc.map_or("", |r| self.rscs[r].id.as_str());
        let name = a.name.as_deref().unwrap_or_else(|| a.task.text());
        format!("{rsc}_{name}_{}", a.interval_ms)
    }

    pub(crate) fn is_group_colocated(&self, group: RscIx) -> bool {
        self.rscs[group]
            .meta
            .get(group::COLLOCATED.name)
            .is_none_or(|v| score::is_true(Some(v)))
    }

    pub(crate) fn is_group_ordered(&self, group: RscIx) -> bool {
        self.rscs[group]
            .meta
            .get(group::ORDERED.name)
            .is_none_or(|v| score::is_true(Some(v)))
    }
}
