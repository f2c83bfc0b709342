//! The state of a cluster for status tools: nodes, resources, histories, bans, tickets.
//!
//! [`View::of`] reads a CIB at a given time into plain data, and renderers choose what to show. Nodes and resources are
//! in flat tables and refer to each other by index. Nothing is decided here.

mod bundle;
mod extras;
mod history;
mod nodes;
mod placement_constraints;
mod probes;
mod reach;
mod resources;

use std::collections::BTreeMap;

use cib::Element;

use crate::{
    ledger::{actions::op_meta, params},
    memory::Memory,
    model::{Cluster, Rsc, RscIx, Task, trace::Trace},
    read::{constraints, failures, retries},
    run::{self, Run, RunOptions, finish, read},
};

pub use crate::model::{NodeIndex, ResourceIndex, Role, Table, pauses::Pause};
pub use crate::read::failures::Expiry;
pub use probes::Probes;
pub use reach::Reach;

/// Everything a status tool can show.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct View {
    /// The cluster as a whole.
    pub summary: Summary,
    /// Nodes, remote nodes and guest nodes, sorted by name (numbers count: `n2` before `n10`).
    pub nodes: Table<NodeIndex, Node>,
    /// Every resource and every instance of one; [`Resource::children`] are indices into this table.
    pub resources: Table<ResourceIndex, Resource>,
    /// The indices of resources without a parent, in configuration order.
    pub top: Vec<ResourceIndex>,
    /// The nodes from which location constraints ban resources, the newest constraint first.
    pub bans: Vec<Ban>,
    /// The scores of location constraints.
    pub locations: Vec<Location>,
    /// The colocation constraints.
    pub colocations: Vec<Colocation>,
    /// Tickets by name.
    pub tickets: Vec<Ticket>,
    /// Failed operations that still count, in the order in which they were read. This includes probes for programs that
    /// are not installed.
    pub failures: Vec<Failure>,
    /// The operations of each online node, in the order of the status section.
    pub histories: Vec<NodeHistory>,
    /// The members of each tag.
    pub tags: BTreeMap<String, Vec<String>>,
}

/// The cluster as a whole.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Summary {
    /// The messaging layer (`cluster-infrastructure`), if configured.
    pub stack: Option<String>,
    /// The version of the designated controller (`dc-version`), if configured.
    pub dc_version: Option<String>,
    /// The index of the designated controller.
    pub dc: Option<NodeIndex>,
    /// Whether the partition has quorum.
    pub quorate: bool,
    /// Whether online nodes have different feature sets.
    pub mixed_version: bool,
    /// When and by whom the configuration was last changed.
    pub last_change: LastChange,
    /// The numbers of resource instances.
    pub counts: Counts,
    /// Options that affect the whole cluster.
    pub options: ClusterOptions,
}

/// When and by whom the configuration was last changed, as recorded in the CIB.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LastChange {
    /// The time in Pacemaker's format (`Wed Oct  2 13:07:16 2013`).
    pub time: String,
    /// The user; may be empty.
    pub user: String,
    /// The program; may be empty.
    pub client: String,
    /// The node; may be empty.
    pub origin: String,
}

/// The numbers of primitive instances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// All configured ones, and removed ones that are still active.
    pub all: usize,

    /// Those that are to be stopped.
    pub disabled: usize,
    /// Those that are blocked by a failure.
    pub blocked: usize,
}

/// Options that affect the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterOptions {
    /// Whether nodes may be fenced.
    pub fencing: bool,
    /// Whether anything is configured that could fence them: a device, or the watchdog.
    pub has_fence_device: bool,
    /// How a node is fenced: `reboot` or `off`.
    pub fencing_action: &'static str,
    /// The timeout for fencing, in milliseconds.
    pub fencing_timeout_ms: i64,
    /// Whether resources may run anywhere unless banned.
    pub symmetric: bool,
    /// What happens without quorum, as Pacemaker names it.
    pub no_quorum_policy: &'static str,
    /// Nothing is started, stopped or monitored.
    pub maintenance: bool,
    /// All resources are to be stopped.
    pub stop_all: bool,
    /// The delay before fencing the node with the more important resources, in milliseconds.
    pub priority_fencing_delay_ms: i64,
}

/// The kind of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NodeKind {
    /// A member of the cluster.
    #[default]
    Member,
    /// Runs only the remote executor; its connection is a resource.
    Remote,
    /// Like a remote node, but in a container or virtual machine that is a resource.
    Guest,
}

/// A node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Node {
    /// The id in the CIB.
    pub id: String,
    /// The name.
    pub name: String,
    /// The kind.
    pub kind: NodeKind,
    /// Whether it is online.
    pub online: bool,
    /// Whether it is in standby.
    pub standby: bool,
    /// Whether it is in standby because of a failure.
    pub standby_onfail: bool,
    /// Whether it is in maintenance.
    pub maintenance: bool,
    /// Whether it is joining the cluster.
    pub pending: bool,
    /// Whether its state is unknown, so that it must be fenced.
    pub unclean: bool,
    /// Health: -1 red, 0 yellow, 1 green.
    pub health: i32,
    /// Whether health affects placement (`node-health-strategy`).
    pub health_counts: bool,
    /// The feature set, for online members.
    pub feature_set: Option<String>,
    /// Whether it is shutting down.
    pub shutdown: bool,
    /// Whether it is expected to be up.
    pub expected_up: bool,
    /// Whether it is the designated controller.
    pub is_dc: bool,
    /// The indices of the resources running there, in the order of the histories.
    pub running: Vec<ResourceIndex>,
    /// For a guest node: the index of the resource it runs in.
    pub container: Option<ResourceIndex>,
    /// User-visible attributes, by name, without those the cluster uses internally.
    pub attributes: Vec<Attribute>,
}

/// An attribute of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attribute {
    /// The name.
    pub name: String,
    /// The value.
    pub value: String,
    /// For an attribute set by a ping resource: the value if every host responds.
    pub expected: Option<i64>,
}

/// The kind of a resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    /// A single resource.
    #[default]
    Primitive,
    /// Resources that run together.
    Group,
    /// A resource that runs on several nodes.
    Clone,
    /// Containers, with a resource in each.
    Bundle,
}

/// A resource or an instance of one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Resource {
    /// The id, with the instance number if it has one.
    pub id: String,
    /// The name for users, without an instance number in anonymous clones.
    pub name: String,
    /// The kind.
    pub kind: Kind,
    /// The index of the resource that contains it.
    pub parent: Option<ResourceIndex>,
    /// The indices of its parts.
    pub children: Vec<ResourceIndex>,
    /// `class:provider:type` of a primitive; `class:type` if it has no provider.
    pub agent: String,
    /// Its role.
    pub role: Role,
    /// Its role as shown; a pending change (`Starting`) takes precedence.
    pub shown_role: String,
    /// The configured target role.
    pub target_role: Option<String>,
    /// The cluster option that keeps it stopped.
    pub stopped_by: Option<cib::options::Setting>,
    /// The indices of the nodes on which it is active.
    pub running_on: Vec<NodeIndex>,
    /// The node that decisions treat as its current one.
    pub current: Option<NodeIndex>,
    /// The node with a pending operation, such as a start.
    pub pending_on: Option<NodeIndex>,
    /// The node that it is locked to while that node is down.
    pub locked_to: Option<NodeIndex>,
    /// A pending operation that is not a change of role (`Monitoring`).
    pub pending: Option<String>,
    /// Whether an operation is pending.
    pub is_pending: bool,
    /// Whether the cluster created it for internal use; it needs no line of its own.
    pub internal: bool,
    /// Whether it is no longer configured.
    pub removed: bool,
    /// Whether a failure blocks it.
    pub blocked: bool,
    /// Whether it is in maintenance.
    pub maintenance: bool,
    /// Whether the cluster may start and stop it.
    pub managed: bool,
    /// Whether it failed.
    pub failed: bool,
    /// Whether it failed and the failure is ignored.
    pub failure_ignored: bool,
    /// For a clone: whether instances have names of their own.
    pub unique: bool,
    /// For a clone: whether instances can be promoted.
    pub promotable: bool,
    /// Whether it, or what contains it, is promotable.
    pub in_promotable: bool,
    /// For a clone: the number of instances.
    pub clone_max: usize,
    /// For a clone: the indices of the nodes where instances may run, sorted.
    pub allowed: Vec<NodeIndex>,
    /// Probes that found that the resource cannot run: the index of the node, and the exit code.
    pub failed_probes: Vec<(NodeIndex, i64)>,
    /// The description for users.
    pub description: Option<String>,
    /// For a bundle: its replicas.
    pub bundle: Option<Bundle>,
}

/// The details of a bundle.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bundle {
    /// `docker` or `podman`.
    pub engine: String,
    /// The image of the containers.
    pub image: String,
    /// The replicas.
    pub replicas: Vec<Replica>,
}

/// One container of a bundle and the parts that belong to it, as indices of resources.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replica {
    /// The number, from 0.
    pub number: usize,
    /// Its IP address, if it has its own.
    pub address: Option<String>,
    /// The resource that manages the address.
    pub ip: Option<ResourceIndex>,
    /// The resource inside the container.
    pub child: Option<ResourceIndex>,
    /// The container.
    pub container: ResourceIndex,
    /// The connection to the executor in the container.
    pub remote: Option<ResourceIndex>,
}

/// A node from which a constraint bans a resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ban {
    /// The constraint.
    pub id: String,
    /// The index of the resource.
    pub resource: ResourceIndex,
    /// The index of the node.
    pub node: NodeIndex,
    /// The score, which is negative.
    pub score: i32,
    /// Whether the ban applies only to the promoted role.
    pub promoted_only: bool,
}

/// The score that a location constraint gives a resource for a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Location {
    /// The constraint.
    pub id: String,
    /// The index of the resource.
    pub resource: ResourceIndex,
    /// The index of the node.
    pub node: NodeIndex,
    /// The score; 1000000 is infinity.
    pub score: i32,
}

/// A colocation constraint between two resources.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Colocation {
    /// The constraint.
    pub id: String,
    /// The index of the dependent resource.
    pub dependent: ResourceIndex,
    /// The index of the resource it depends on.
    pub primary: ResourceIndex,
    /// The score; 1000000 is infinity.
    pub score: i32,
    /// The node attribute that must match; `None`: the node itself.
    pub node_attribute: Option<String>,
    /// The role in which the dependent resource is affected, if limited.
    pub dependent_role: Option<Role>,
    /// The role that the other resource must have, if limited.
    pub primary_role: Option<Role>,
}

/// A ticket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ticket {
    /// The name.
    pub id: String,
    /// Whether it is granted.
    pub granted: bool,
    /// Whether it is in standby.
    pub standby: bool,
    /// When it was last granted, in seconds since the epoch.
    pub last_granted_s: Option<i64>,
    /// Its other attributes.
    pub attributes: BTreeMap<String, String>,
}

/// A failed operation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failure {
    /// The index of the resource.
    pub resource: ResourceIndex,
    /// The index of the node.
    pub node: NodeIndex,
    /// The operation key (`rsc_monitor_10000`), if the history has one.
    pub key: Option<String>,
    /// The id of the entry in the history.
    pub id: String,
    /// The name of the operation.
    pub task: String,
    /// The interval, in milliseconds.
    pub interval_ms: u64,
    /// The exit code of the agent.
    pub rc: i64,
    /// The execution status, as Pacemaker numbers it.
    pub status: i64,
    /// The call id.
    pub call: String,
    /// The exit reason given by the agent, if recorded.
    pub reason: Option<String>,
    /// When the result was first seen, in seconds since the epoch.
    pub last_change_s: Option<i64>,
    /// The time spent in the queue, in milliseconds, as recorded.
    pub queue_ms: Option<String>,
    /// The execution time, in milliseconds, as recorded.
    pub exec_ms: Option<String>,
}

/// The operations run on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeHistory {
    /// The index of the node.
    pub node: NodeIndex,
    /// The histories of its resources.
    pub resources: Vec<ResourceHistory>,
}

/// The operations of a resource on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceHistory {
    /// The index of the resource.
    pub resource: ResourceIndex,
    /// The number of failures that bans it from the node.
    pub migration_threshold: i32,
    /// The fail count on the node; 1000000 is infinity.
    pub fail_count: i32,
    /// The time of the last failure, in seconds since the epoch; 0: unknown.
    pub last_failure_s: i64,
    /// The operations, oldest first, without probes that found nothing.
    pub operations: Vec<Operation>,
}

/// One operation in a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Operation {
    /// The call id.
    pub call: String,
    /// The name; `probe` for a monitor without an interval.
    pub task: String,
    /// Whether it was a reload, which is recorded as a start or promotion.
    pub reloaded: bool,
    /// The interval, in milliseconds.
    pub interval_ms: u64,
    /// The exit code.
    pub rc: i64,
    /// When the result was first seen, in seconds since the epoch.
    pub last_change_s: Option<i64>,
    /// The execution time, in milliseconds, as recorded.
    pub exec_ms: Option<String>,
    /// The time spent in the queue, in milliseconds, as recorded.
    pub queue_ms: Option<String>,
}

/// The effective settings of a resource, including rules, templates, the resources that contain it, and defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Values {
    /// The parameters of its agent.
    pub parameters: BTreeMap<String, String>,
    /// Meta-attributes.
    pub meta: BTreeMap<String, String>,
    /// The capacity that it needs.
    pub utilization: BTreeMap<String, i64>,
}

impl Values {
    /// Reads the settings at the time `now_s` (seconds since the epoch) as they apply on the given node, or else on the
    /// node where the resource is running, if any. An instance is also found by the name of the resource it was made
    /// from. Returns `None` if there is no such resource.
    ///
    /// This reads the whole document. For several resources, use [`Reading::values`].
    #[must_use]
    pub fn of(cib: &Element, now_s: i64, resource: &str, node: Option<&str>) -> Option<Self> {
        Reading::of(cib, now_s).values(resource, node)
    }
}

/// Finds a resource, or else the first instance that was made from it.
fn resource_or_instance(c: &Cluster, name: &str) -> Option<RscIx> {
    let first_instance = || c.rsc_ids.get(&format!("{name}:0"));
    let configured = c.rsc_ids.get(name).or_else(first_instance).copied();
    // What is known only from a history may have any number.
    let is_meant =
        |r: &Rsc| r.id == name || r.id.rsplit_once(':').is_some_and(|(base, _)| base == name);
    configured.or_else(|| c.rscs.find(is_meant))
}

/// How long it may take to bring a resource down, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StopLimits {
    /// The time-out of its stop.
    pub stop_ms: u64,
    /// The time-out of its demotion.
    pub demote_ms: u64,
}

impl View {
    /// Reads a CIB at the time `now_s` (seconds since the epoch), including the effects of constraints.
    #[must_use]
    pub fn of(cib: &Element, now_s: i64) -> Self {
        let mut cluster = run::read(cib, now_s);
        constraints::unpack(&mut cluster);
        let mut view = Self::read(&cluster);
        view.histories = history::all(&mut cluster);
        view.bans = extras::bans(&cluster);
        view.locations = placement_constraints::locations(&cluster);
        view.colocations = placement_constraints::colocations(&cluster);
        view
    }

    /// Reads the nodes and resources of a CIB without constraints and histories.
    #[must_use]
    pub fn of_status(cib: &Element, now_s: i64) -> Self {
        Self::read(&run::read(cib, now_s))
    }

    /// As [`Self::of_status`], with the memory of [`crate::schedule_again`]: what has not changed since is not read again.
    #[must_use]
    pub fn of_status_again(cib: &Element, now_s: i64, memory: &mut Memory) -> Self {
        let recall = Box::new(memory.recall(cib));
        let mut cluster = run::read_for(cib, now_s, RunOptions::default(), Some(recall));
        let view = Self::read(&cluster);
        memory.keep(&mut cluster);
        view
    }

    /// Reads the tables of a cluster, without constraints and histories.
    pub(crate) fn read(c: &Cluster) -> Self {
        let mut view = Self {
            nodes: nodes::all(c),
            resources: resources::all(c),
            top: resources::positions(&c.top),
            tickets: extras::tickets(c),
            failures: history::failures(c),
            tags: c.tags.clone(),
            ..Self::default()
        };
        view.summary = extras::summary(c, &view);
        view
    }

    /// Removes all pending operations.
    pub fn forget_pending(&mut self) {
        for r in self.resources.iter_mut() {
            r.pending = None;
            r.is_pending = false;
            r.shown_role = resources::role_text(r.role, r.in_promotable).to_owned();
        }
    }

    /// Whether any part of a resource is active or, with `all`, every part. A resource on an offline node counts only
    /// if the node is unclean or the resource is unmanaged.
    #[must_use]
    pub fn is_active(&self, resource: ResourceIndex, all: bool) -> bool {
        let Some(r) = self.resources.get(resource) else {
            return false;
        };
        if r.kind == Kind::Primitive {
            let nodes = r.running_on.iter().filter_map(|n| self.nodes.get(*n));
            return nodes
                .into_iter()
                .any(|n| n.unclean || n.online || !r.managed);
        }
        let parts = self.parts(resource);
        let mut active = parts.iter().map(|part| self.is_active(*part, all));
        if all {
            !parts.is_empty() && active.all(|a| a)
        } else {
            active.any(|a| a)
        }
    }

    /// Returns the indices of the direct parts of a resource, including the hidden parts of bundles.
    #[must_use]
    pub fn parts(&self, resource: ResourceIndex) -> Vec<ResourceIndex> {
        let Some(r) = self.resources.get(resource) else {
            return Vec::new();
        };
        match &r.bundle {
            Some(bundle) => bundle.replicas.iter().flat_map(Replica::parts).collect(),
            None => r.children.clone(),
        }
    }

    /// Returns the indices of all primitives in a resource, or of the resource itself if it is a primitive.
    #[must_use]
    pub fn primitives(&self, resource: ResourceIndex) -> Vec<ResourceIndex> {
        match self.resources.get(resource) {
            None => Vec::new(),
            Some(r) if r.kind == Kind::Primitive => vec![resource],
            Some(_) => {
                let parts = self.parts(resource);
                parts.iter().flat_map(|p| self.primitives(*p)).collect()
            }
        }
    }

    /// Returns the indices of the nodes on which any part of a resource is active, in the order in which they are
    /// found.
    #[must_use]
    pub fn locations(&self, resource: ResourceIndex) -> Vec<NodeIndex> {
        let mut found = Vec::new();
        for primitive in self.primitives(resource) {
            for node in &self.resources[primitive].running_on {
                if !found.contains(node) {
                    found.push(*node);
                }
            }
        }
        found
    }

    /// Returns the highest role of any part of a resource.
    #[must_use]
    pub fn role(&self, resource: ResourceIndex) -> Role {
        let primitives = self.primitives(resource);
        let roles = primitives.iter().map(|p| self.resources[*p].role);
        roles.max().unwrap_or_default()
    }

    /// Returns the topmost parent of a resource.
    #[must_use]
    pub fn top_of(&self, resource: ResourceIndex) -> ResourceIndex {
        let mut at = resource;
        while let Some(parent) = self.resources.get(at).and_then(|r| r.parent) {
            at = parent;
        }
        at
    }

    /// Finds a resource by its id or, for an instance, by its name in the history.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<ResourceIndex> {
        let by_id = self.resources.find(|r| r.id == name);
        by_id.or_else(|| self.resources.find(|r| r.name == name))
    }

    /// Returns the node on which a guest node's container is running.
    #[must_use]
    pub fn host_of(&self, node: &Node) -> Option<&Node> {
        let container = self.resources.get(node.container?)?;
        self.nodes.get(container.current?)
    }
}

impl Replica {
    /// Returns the indices of all its parts.
    pub fn parts(&self) -> impl Iterator<Item = ResourceIndex> + use<> {
        [self.ip, self.child, Some(self.container), self.remote]
            .into_iter()
            .flatten()
    }
}

/// A CIB that has been read at a given time: it can be viewed, and then decided on without reading it again.
pub struct Reading<'a>(Cluster<'a>);

impl<'a> Reading<'a> {
    /// Reads a CIB at the time `now_s` (seconds since the epoch).
    #[must_use]
    pub fn of(cib: &'a Element, now_s: i64) -> Self {
        Self(read(cib, now_s))
    }

    /// Returns the nodes and resources without constraints and histories.
    #[must_use]
    pub fn view(&self) -> View {
        View::read(&self.0)
    }

    /// Returns the settings of a resource, as [`Values::of`] does.
    pub fn values(&mut self, resource: &str, node: Option<&str>) -> Option<Values> {
        let c = &mut self.0;
        let ix = resource_or_instance(c, resource)?;
        let node = match node {
            Some(name) => c.node_names.get(name).copied(),
            None => c.rscs[ix].running_on.first().copied(),
        };
        let parameters = params::params(c, ix, node);
        let r = &c.rscs[ix];
        Some(Values {
            parameters: (*parameters).clone(),
            meta: (*r.meta).clone(),
            utilization: (*r.utilization).clone(),
        })
    }

    /// Returns the time-outs that a decision would give to the stop and the demotion of a resource, if there is one.
    pub fn stop_limits(&mut self, resource: &str) -> Option<StopLimits> {
        Some(StopLimits {
            stop_ms: self.limit_ms(resource, "stop")?,
            demote_ms: self.limit_ms(resource, "demote")?,
        })
    }

    /// Returns the time-out that a decision would give to a `start`, `stop`, `promote` or `demote` of a resource, in
    /// milliseconds.
    pub fn limit_ms(&mut self, resource: &str, operation: &str) -> Option<u64> {
        let rsc = resource_or_instance(&self.0, resource)?;
        let task = match operation {
            "start" => Task::Start,
            "stop" => Task::Stop,
            "promote" => Task::Promote,
            "demote" => Task::Demote,
            _ => return None,
        };
        u64::try_from(op_meta(&mut self.0, rsc, task, 0).timeout_ms).ok()
    }

    /// Returns when the failures of a primitive on a node expire, or `None` if the node has counted none.
    pub fn expiry(&mut self, resource: &str, node: &str) -> Option<Expiry> {
        let rsc = resource_or_instance(&self.0, resource)?;
        let node = *self.0.node_names.get(node)?;
        failures::expiry(&mut self.0, rsc, node)
    }

    /// Returns the pause before a primitive is started on a node again after a failure, or else the one before it is promoted there.
    pub fn pause(&mut self, resource: &str, node: &str) -> Option<Pause> {
        let c = &mut self.0;
        let rsc = resource_or_instance(c, resource)?;
        let node = *c.node_names.get(node)?;
        let mut roles = [Role::Started, Role::Promoted].into_iter();
        roles.find_map(|role| retries::pause(c, rsc, node, role))
    }

    /// Runs the scheduler and records what is requested.
    #[must_use]
    pub fn decide(self, asked: RunOptions) -> Run {
        finish(self.0, asked).0
    }

    /// Like [`Self::decide`], but returns the scores and the utilization as values. Their lines in the [`Run`] stay empty.
    #[must_use]
    pub fn decide_with_trace(self, asked: RunOptions) -> (Run, Trace) {
        let (run, trace, _) = run::finish_with_trace(self.0, asked);
        (run, trace)
    }
}
