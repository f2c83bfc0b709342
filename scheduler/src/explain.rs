//! Explains why a resource is where it is, or why it is not running: where each score comes from, what blocks it, and
//! what it waits for.
//!
//! [`explain`] is a function of a CIB, a time and a resource. To find out what a change would do, call it with a
//! changed CIB. It makes no decisions itself: it runs the scheduler and reports what the scheduler recorded.

mod describe;
mod obstacles;
mod roles;

use std::collections::BTreeMap;

use cib::Element;

use crate::{
    model::{Cluster, Kind, NodeIx, RscIx, replicas},
    plan::{produce, report},
    read::constraints,
    run::{RunOptions, decide, read, read_for},
    value::score,
};

pub use crate::model::Role;

/// Why a resource is where it is.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Explanation {
    /// The resource.
    pub resource: String,
    /// `primitive`, `group`, `clone` or `bundle`.
    pub kind: &'static str,
    /// For a group, the member whose location is decisive.
    pub member: Option<String>,
    /// Where it is now.
    pub current: Vec<Place>,
    /// Where it will be after the planned transition.
    pub decided: Vec<Place>,
    /// What the next transition does with it.
    pub plan: Vec<report::Planned>,
    /// What prevents it from running or from moving to its node, regardless of the node.
    pub blockers: Vec<Reason>,
    /// Every node, sorted by name.
    pub nodes: Vec<NodeReasons>,
    /// For a promotable clone: each placed instance and whether it is promoted, in order of promotion.
    pub promotion: Vec<NodeReasons>,
    /// What must happen before it can start on its node, or be promoted (fencing of a node).
    pub waits: Vec<Reason>,
}

/// An instance of a resource on a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The node.
    pub node: String,
    /// Its role.
    pub role: Role,
    /// The instance.
    pub instance: String,
}

/// The reasons for and against a node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeReasons {
    /// The node.
    pub node: String,
    /// The primitive or instance that the score belongs to.
    pub instance: String,
    /// The score; `None`: the resource may run there only if a constraint allows it, and none does.
    pub score: Option<i32>,
    /// The resource will run there.
    pub is_chosen: bool,
    /// The resource would run there if [`Explanation::blockers`] did not prevent it.
    pub is_wanted: bool,
    /// The parts of the score, in the order in which they were added. Their sum, with absorbing infinities, is the
    /// score.
    pub contributions: Vec<Contribution>,
    /// Why it will not run there; empty if it will.
    pub blockers: Vec<Reason>,
}

/// A part of a score.
#[derive(Clone, Debug, PartialEq)]
pub struct Contribution {
    /// The amount added; ±1000000 is infinity.
    pub amount: i32,
    /// It replaced everything before it.
    pub replaces: bool,
    /// Where it comes from.
    pub reason: Reason,
}

/// A reason, both as text and in parts for programs.
#[derive(Clone, Debug, PartialEq)]
pub struct Reason {
    /// The kind of reason.
    pub why: Why,
    /// The id of the constraint (or the name of the option or attribute) that it comes from.
    pub id: Option<String>,
    /// The id of the rule within the constraint.
    pub rule: Option<String>,
    /// A related resource, ticket or node.
    pub about: Option<String>,
    /// Numbers: name, amount needed, amount available.
    pub amounts: Vec<(String, i64, i64)>,
    /// The text for users.
    pub text: String,
}

macro_rules! kinds {
    ($($(#[$doc:meta])* $name:ident = $text:literal,)*) => {
        /// Kinds of reasons.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Why { $($(#[$doc])* $name,)* }

        impl Why {
            /// Returns a short name for programs.
            #[must_use]
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }
        }
    };
}

kinds! {
    /// A location constraint.
    Location = "location",
    /// The health of a node.
    Health = "node-health",
    /// It prefers to stay where it is.
    Stickiness = "stickiness",
    /// A colocation in which it depends on another resource.
    Colocation = "colocation",
    /// A colocation in which another resource depends on it.
    Dependent = "dependent-colocation",
    /// It is in a group with other resources.
    Group = "group-member",
    /// The maximum number of instances is already promoted.
    PromotedMax = "promoted-max",
    /// The promotion score set by its agent.
    Promotion = "promotion-score",
    /// Its fail count reached the migration threshold.
    FailCount = "fail-count",
    /// It could not be stopped.
    StopFailed = "stop-failed",
    /// Its agent cannot run there, or anywhere.
    HardError = "hard-error",
    /// A failure keeps it off the node until it is cleaned up, or for a pause.
    FailureBan = "failure-ban",
    /// It is configured to be stopped.
    TargetRole = "target-role",
    /// A failure keeps it stopped until it is cleaned up.
    FailureStop = "failure-stop",
    /// A failure blocks it until it is cleaned up.
    Blocked = "failure-block",
    /// A ticket is not held here, or is in standby.
    Ticket = "ticket",
    /// The node has too little capacity.
    Capacity = "utilization",
    /// It is locked to its node, which was shut down cleanly.
    ShutdownLock = "shutdown-lock",
    /// A constraint with exclusive resource discovery allows only other nodes.
    Discovery = "resource-discovery",
    /// The maximum number of instances exists already.
    CloneMax = "clone-max",
    /// The node has the maximum number of instances.
    CloneNodeMax = "clone-node-max",
    /// The whole clone is banned from the node.
    CloneBanned = "clone-banned",
    /// It is no longer configured.
    Removed = "removed",
    /// It was active on too many nodes.
    MultipleActive = "multiple-active",
    /// It cannot run on remote nodes, or only on one of them.
    Remote = "remote-node",
    /// The parts of a bundle stay together.
    Bundle = "bundle",
    /// The base score of the node.
    NodeScore = "node-score",
    /// The node is offline.
    Offline = "node-offline",
    /// The state of the node is unknown; it must be fenced.
    Unclean = "node-unclean",
    /// The node is in standby.
    Standby = "node-standby",
    /// A failure put the node in standby.
    StandbyOnFail = "node-standby-failure",
    /// The node is in maintenance.
    NodeMaintenance = "node-maintenance",
    /// The node is joining.
    Pending = "node-pending",
    /// The node is shutting down.
    Leaving = "node-shutdown",
    /// Resources run only where constraints allow them (`symmetric-cluster` is off).
    OptIn = "symmetric-cluster",
    /// The total score is negative.
    Negative = "negative-score",
    /// Another node has a higher score.
    Outscored = "lower-score",
    /// Another node has the same score.
    Tie = "same-score",
    /// The cluster must not start or stop it.
    Unmanaged = "unmanaged",
    /// The whole cluster is in maintenance.
    MaintenanceMode = "maintenance-mode",
    /// The cluster has no quorum.
    NoQuorum = "no-quorum",
    /// A cluster option keeps it stopped, such as `stop-all-resources`.
    StoppedByOption = "cluster-option",
    /// A resource that must start first does not start.
    Ordering = "ordering",
    /// A node must be fenced first.
    Fencing = "fencing",
    /// Anything else.
    Other = "other",
}

impl Reason {
    pub(crate) fn new(why: Why, text: impl Into<String>) -> Self {
        Self {
            why,
            id: None,
            rule: None,
            about: None,
            amounts: Vec::new(),
            text: text.into(),
        }
    }

    pub(crate) fn id(mut self, id: impl Into<String>) -> Self {
        self.id = Some(id.into());
        self
    }

    pub(crate) fn about(mut self, about: impl Into<String>) -> Self {
        self.about = Some(about.into());
        self
    }
}

/// Returns a score as text, with `INFINITY` by name.
#[must_use]
pub fn show_score(score: i32) -> String {
    score::show(score)
}

/// Explains one resource at the time `now_s` (seconds since the epoch). It is found by its id or by the name that its
/// instances share. Returns `None` if there is no such resource.
#[must_use]
pub fn explain(cib: &Element, now_s: i64, resource: &str) -> Option<Explanation> {
    let asked = RunOptions {
        reasons: true,
        ..RunOptions::default()
    };
    let mut c = read_for(cib, now_s, asked, None);
    decide(&mut c);
    produce::build(&mut c, false);
    let rsc = constraints::find(&c, resource)?;
    let plan = Plan::of(&c);
    Some(explanation(&mut c, rsc, &plan))
}

/// Returns only where a resource will be, as in [`Explanation::decided`], or `None` if there is no such resource.
#[must_use]
pub fn outcome(cib: &Element, now_s: i64, resource: &str) -> Option<Vec<Place>> {
    let mut c = read(cib, now_s);
    decide(&mut c);
    produce::build(&mut c, false);
    let rsc = constraints::find(&c, resource)?;
    Some(decided(&c, rsc))
}

/// Explains every configured resource: the members of groups one by one, clones and bundles as a whole.
#[must_use]
pub fn everything(cib: &Element, now_s: i64) -> Vec<Explanation> {
    those(cib, now_s, |_, _| true)
}

/// Like [`everything`], but only for resources that will not run (for a bundle: not with all of its replicas).
#[must_use]
pub fn idle(cib: &Element, now_s: i64) -> Vec<Explanation> {
    those(cib, now_s, |c, rsc| {
        let running = decided(c, rsc).len();
        let is_short = c.rscs[rsc].kind == Kind::Bundle && running < instances(c, rsc).len();
        running == 0 || is_short
    })
}

fn those(cib: &Element, now_s: i64, wanted: impl Fn(&Cluster, RscIx) -> bool) -> Vec<Explanation> {
    let asked = RunOptions {
        reasons: true,
        ..RunOptions::default()
    };
    let mut c = read_for(cib, now_s, asked, None);
    decide(&mut c);
    produce::build(&mut c, false);
    let plan = Plan::of(&c);
    let top = c
        .top
        .iter()
        .copied()
        .filter(|rsc| !c.rscs[*rsc].is_removed());
    let all = top.flat_map(|rsc| match c.rscs[rsc].kind {
        Kind::Group => c.rscs[rsc].children.clone(),
        _ => vec![rsc],
    });
    let all: Vec<RscIx> = all.filter(|rsc| wanted(&c, *rsc)).collect();
    all.into_iter()
        .map(|rsc| explanation(&mut c, rsc, &plan))
        .collect()
}

/// The planned actions by the id of their subject, each with its position in the plan.
struct Plan(BTreeMap<String, Vec<(usize, report::Planned)>>);

impl Plan {
    fn of(c: &Cluster) -> Self {
        let mut by_subject: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (at, planned) in report::transition(c).into_iter().enumerate() {
            let actions = by_subject.entry(planned.subject.clone()).or_default();
            actions.push((at, planned));
        }
        Self(by_subject)
    }

    /// Returns the actions on all parts of a resource, in order.
    fn of_resource(&self, c: &Cluster, rsc: RscIx) -> Vec<report::Planned> {
        let parts = parts(c, rsc).into_iter();
        let actions = parts.filter_map(|part| self.0.get(&c.rscs[part].id));
        let in_order: BTreeMap<_, _> = actions
            .flatten()
            .map(|(at, planned)| (at, planned))
            .collect();
        in_order.into_values().cloned().collect()
    }
}

fn explanation(c: &mut Cluster, rsc: RscIx, plan: &Plan) -> Explanation {
    let kind = match c.rscs[rsc].kind {
        Kind::Primitive => "primitive",
        Kind::Group => "group",
        Kind::Clone => "clone",
        Kind::Bundle => "bundle",
    };
    let lead = lead(c, rsc);
    let mut out = Explanation {
        resource: c.rscs[rsc].id.clone(),
        kind,
        member: (c.rscs[rsc].kind == Kind::Group).then(|| c.rscs[lead].id.clone()),
        current: current(c, rsc),
        decided: decided(c, rsc),
        plan: plan.of_resource(c, rsc),
        ..Explanation::default()
    };
    out.blockers = obstacles::of_resource(c, lead);
    out.waits = obstacles::waits(c, lead, &parts(c, rsc));
    for node in c.node_order.clone() {
        if c.nodes[node].bundle && !c.is_bundled(rsc) {
            // A guest node inside a bundle's container is only for the bundled resource.
            continue;
        }
        let row = node_reasons(c, rsc, lead, node);
        out.nodes.push(row);
    }
    obstacles::compare(c, lead, &mut out);
    out.promotion = roles::promotion(c, rsc);
    out
}

/// Returns the instances of a clone or bundle, or else the resource itself.
fn instances(c: &Cluster, rsc: RscIx) -> Vec<RscIx> {
    match c.rscs[rsc].kind {
        Kind::Clone | Kind::Bundle => replicas::instances(c, rsc),
        _ => vec![rsc],
    }
}

/// Returns all primitives of a resource.
fn parts(c: &Cluster, rsc: RscIx) -> Vec<RscIx> {
    match c.rscs[rsc].kind {
        Kind::Bundle => replicas::parts(c, rsc),
        _ => c.primitives(rsc),
    }
}

/// Returns the primitive that decides where an instance runs: in a group the first that will not run, or else the
/// first.
fn leader(c: &Cluster, rsc: RscIx) -> RscIx {
    let all = c.primitives(rsc);
    let idle = all.iter().find(|p| runs_on(c, **p).is_none());
    idle.or(all.first()).copied().unwrap_or(rsc)
}

/// Like [`leader`]. For a clone or bundle, this is the one of the first instance that will not run, or else of the
/// first.
fn lead(c: &Cluster, rsc: RscIx) -> RscIx {
    let all = instances(c, rsc);
    let idle = all.iter().find(|i| runs_on(c, leader(c, **i)).is_none());
    let chosen = idle.or(all.first()).copied().unwrap_or(rsc);
    leader(c, chosen)
}

fn current(c: &Cluster, rsc: RscIx) -> Vec<Place> {
    let mut out = Vec::new();
    for part in instances(c, rsc) {
        let part = leader_now(c, part);
        let r = &c.rscs[part];
        if r.role <= Role::Stopped {
            continue;
        }
        out.extend(r.running_on.iter().map(|node| Place {
            node: c.nodes[*node].name.clone(),
            role: r.role,
            instance: r.id.clone(),
        }));
    }
    out.sort();
    out
}

/// Returns the first member of a group that is not running now, or else the first: a group runs only if it is complete.
fn leader_now(c: &Cluster, rsc: RscIx) -> RscIx {
    let all = c.primitives(rsc);
    let idle = all.iter().find(|p| c.rscs[**p].role <= Role::Stopped);
    idle.or(all.first()).copied().unwrap_or(rsc)
}

/// Returns where a resource will be.
fn decided(c: &Cluster, rsc: RscIx) -> Vec<Place> {
    let mut out = Vec::new();
    for part in instances(c, rsc) {
        let part = leader(c, part);
        if let Some((node, role)) = runs_on(c, part) {
            out.push(Place {
                node: c.nodes[node].name.clone(),
                role,
                instance: c.rscs[part].id.clone(),
            });
        }
    }
    out.sort();
    out
}

/// Returns where a primitive will run: it was assigned to that node, and the necessary actions can run.
fn runs_on(c: &Cluster, rsc: RscIx) -> Option<(NodeIx, Role)> {
    let r = &c.rscs[rsc];
    let node = r.assigned?;
    let role = match r.next_role {
        Role::Stopped => return None,
        Role::Unknown => Role::Started,
        role => role,
    };
    let here = r.role > Role::Stopped && r.running_on.contains(&node);
    if !r.managed {
        return here.then_some((node, r.role));
    }
    let stays = here && !obstacles::must_stop(c, rsc, node);
    (stays || obstacles::can_come(c, rsc, node)).then_some((node, role))
}

/// Returns the reasons for and against one node, for the instance that runs there or that could.
fn node_reasons(c: &mut Cluster, rsc: RscIx, lead: RscIx, node: NodeIx) -> NodeReasons {
    let all = instances(c, rsc);
    let on = |c: &Cluster, i: &RscIx| {
        let part = leader(c, *i);
        runs_on(c, part).filter(|(n, _)| *n == node).map(|_| part)
    };
    let here = all.iter().find_map(|i| on(c, i));
    let everything_placed = all.len() > 1 && runs_on(c, lead).is_some();
    let who = match here {
        Some(part) => part,
        None if everything_placed => rsc,
        None => lead,
    };
    let score = match c.rscs[who].kind {
        Kind::Clone | Kind::Bundle => describe::shown_score(c, who, node),
        _ => c.rscs[who].allowed.get(node).map(|e| e.score),
    };
    let contributions = describe::contributions(c, who, node);
    let mut row = NodeReasons {
        node: c.nodes[node].name.clone(),
        instance: c.rscs[who].id.clone(),
        score,
        is_chosen: here.is_some(),
        is_wanted: here.is_none() && c.rscs[who].assigned == Some(node),
        contributions,
        blockers: Vec::new(),
    };
    if here.is_none() {
        row.blockers = obstacles::of_node(c, rsc, who, node, &row);
    }
    row
}
