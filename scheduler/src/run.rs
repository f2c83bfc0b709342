//! One run of the scheduler from start to end; each step builds on the previous ones.

use std::collections::{BTreeMap, BTreeSet};

use cib::{ByNode, Element};
use indexmap::IndexMap;

use crate::{
    act::{changes, create, fencing, handover, notify, probes, remote, stopping_replicas},
    ledger::{fences, reasons},
    memory::{self, Memory},
    model::{Cluster, Kind, NodeKind, Table, graph::Graph, recall::Recall, trace::Trace},
    place::assign,
    plan::{
        produce,
        relations::{self, Relations},
        report::{self, Planned},
        stuck::{self, Stuck},
    },
    read::{constraints, failures, histories, nodes, resources, status},
    settle,
    value::{
        names,
        nvpairs::Ids,
        options::{NoQuorum, Options},
        rules::Recheck,
        score,
    },
};

/// Everything that one run found out and decided.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Run {
    /// What to do.
    pub graph: Graph,
    /// Problems in the configuration that were ignored or corrected.
    pub problems: Vec<String>,
    /// What happens to each resource and node, and why.
    pub plan: Vec<Planned>,
    /// Running resources that are left alone (maintenance, unmanaged): the node, and the resource's name in its
    /// history.
    pub left_alone: BTreeSet<(String, String)>,
    /// The total priority of the resources running on each member; a promoted resource counts one more.
    pub importance: BTreeMap<String, i64>,
    /// What failures have left in a state that only an administrator ends.
    pub stuck: BTreeSet<Stuck>,
    /// Score lines, if requested.
    pub scores: Vec<String>,
    /// The free capacity of the nodes, if requested.
    pub utilization: Vec<String>,
    /// The score lines again, calculated from the recorded reasons alone, if both were requested.
    pub score_sums: Vec<String>,
}

impl Run {
    /// Returns the planned changes, one line each.
    #[must_use]
    pub fn transition_summary(&self) -> Vec<String> {
        self.plan.iter().map(Planned::to_string).collect()
    }
}

/// The causes behind a decision, for programs. The decision has them only as sentences.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Causes {
    /// The nodes that are to be fenced because of a failure, each with the resource that has failed.
    pub failed_resources: BTreeMap<String, String>,
    /// Which actions wait for an unfinished operation of which resources.
    pub relations: Relations,
}

/// What a run records in addition to its decision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunOptions {
    /// Scores.
    pub scores: bool,
    /// The free capacity of the nodes, and what uses it.
    pub utilization: bool,
    /// The reasons for each score.
    pub reasons: bool,
    /// The values of private parameters are not known (they were masked), so changes in them are ignored.
    pub secrets_masked: bool,
    /// Only the planned changes are needed: the graph contains no actions.
    pub no_actions: bool,
}

/// Runs the scheduler for a given time; `trace`: with score lines.
#[must_use]
pub fn run(cib: &Element, now_s: i64, trace: bool) -> Run {
    let asked = RunOptions {
        scores: trace,
        ..RunOptions::default()
    };
    run_with(cib, now_s, asked)
}

/// Runs the scheduler for a given time and records what is requested.
#[must_use]
pub fn run_with(cib: &Element, now_s: i64, asked: RunOptions) -> Run {
    finish(read_for(cib, now_s, asked, None), asked).0
}

/// Runs the scheduler with the memory of an earlier run, and updates it for the next. `inspect` reads the finished tables.
pub(crate) fn run_again<T>(
    cib: &Element,
    now_s: i64,
    memory: &mut Memory,
    inspect: impl FnOnce(&Cluster) -> T,
) -> (Run, T) {
    let recall = Box::new(memory.recall(cib));
    let asked = RunOptions::default();
    let (run, mut c) = finish(read_for(cib, now_s, asked, Some(recall)), asked);
    let found = inspect(&c);
    memory.keep(&mut c);
    (run, found)
}

pub(crate) fn finish(c: Cluster, asked: RunOptions) -> (Run, Cluster) {
    let (mut run, trace, c) = finish_with_trace(c, asked);
    run.scores = trace.scores.iter().map(ToString::to_string).collect();
    run.utilization = trace.utilization.iter().map(ToString::to_string).collect();
    (run, c)
}

pub(crate) fn finish_with_trace(mut c: Cluster, asked: RunOptions) -> (Run, Trace, Cluster) {
    c.secrets_masked = asked.secrets_masked;
    c.trace = asked.scores.then(Vec::new);
    c.utilization_trace = asked.utilization.then(Vec::new);
    decide(&mut c);
    let graph = produce::build(&mut c, !asked.no_actions);
    let plan = report::transition(&c);
    let run = Run {
        graph,
        left_alone: left_alone(&c),
        importance: importance(&c),
        stuck: stuck::find(&c),
        plan,
        problems: std::mem::take(&mut c.problems),
        scores: Vec::new(),
        score_sums: c.explain.take().map(|r| r.lines).unwrap_or_default(),
        utilization: Vec::new(),
    };
    let trace = Trace {
        scores: c.trace.take().unwrap_or_default(),
        utilization: c.utilization_trace.take().unwrap_or_default(),
    };
    (run, trace, c)
}

pub(crate) fn causes(c: &Cluster) -> Causes {
    let failed = c
        .nodes
        .iter()
        .filter_map(|node| Some((node.name.clone(), c.rscs[node.fenced_for?].id.to_string())));
    Causes {
        failed_resources: failed.collect(),
        relations: relations::find(c),
    }
}

fn importance(c: &Cluster) -> BTreeMap<String, i64> {
    let members = c.nodes.iter().filter(|n| n.kind == NodeKind::Member);
    members
        .map(|n| (n.name.clone(), i64::from(n.priority)))
        .collect()
}

/// A resource that is blocked by a failure does not count as left alone: it needs an administrator.
fn left_alone(c: &Cluster) -> BTreeSet<(String, String)> {
    let alone = c.rscs.iter().filter(|r| r.kind == Kind::Primitive);
    let alone = alone.filter(|r| !r.managed && (!r.blocked || r.is_in_maintenance()));
    let places = alone.flat_map(|r| {
        let name = r.history_id.as_ref().unwrap_or(&r.id);
        let nodes = r.running_on.iter();
        nodes.map(move |node| (c.nodes[*node].name.clone(), name.to_string()))
    });
    places.collect()
}

/// Reads configuration and status.
pub(crate) fn read(cib: &Element, now_s: i64) -> Cluster<'_> {
    read_for(cib, now_s, RunOptions::default(), None)
}

/// With `no-quorum-policy=fence`, a partition that has lost quorum fences its own nodes.
fn fence_inquorate(c: &mut Cluster) {
    if c.quorate || c.options.no_quorum != NoQuorum::Fence {
        return;
    }
    for node in c.nodes.indices() {
        let n = &c.nodes[node];
        if n.kind == NodeKind::Member && n.online && !n.unclean {
            fences::fence_node(c, node, "cluster does not have quorum", false);
        }
    }
}

/// Like [`read`], for a run that records what is requested.
pub(crate) fn read_for(
    cib: &Element,
    now_s: i64,
    asked: RunOptions,
    recall: Option<Box<Recall>>,
) -> Cluster<'_> {
    let ids = Ids::new(cib);
    let mut recheck = Recheck::default();
    let mut problems = Vec::new();
    let options = Options::in_document(&ids, cib, now_s, &mut recheck, &mut problems);
    let mut c = Cluster::new(cib, ids, now_s, options, recheck, problems);
    c.quorate = score::is_true(cib.attr("have-quorum"));
    let had_quorum = score::is_true(cib.attr("no-quorum-panic"));
    if c.options.no_quorum == NoQuorum::Fence && !c.quorate && !had_quorum {
        // This partition never had quorum, so it has started nothing that would have to be fenced.
        c.options.no_quorum = NoQuorum::Stop;
    }
    c.recall = recall;
    if !memory::restore(&mut c) {
        nodes::unpack(&mut c);
        nodes::unpack_remote(&mut c);
        mark_dc(&mut c);
        nodes::add_builtin_attributes(&mut c);
        constraints::unpack_tags(&mut c);
        resources::unpack(&mut c);
        memory::store(&mut c);
    }

    if asked.reasons {
        reasons::begin(&mut c);
    }
    status::unpack(&mut c);
    fence_inquorate(&mut c);
    histories::apply_target_roles(&mut c);
    nodes::add_builtin_attributes(&mut c);
    c.node_order = c.nodes.indices().collect();
    let mut order = std::mem::take(&mut c.node_order);
    order.sort_by(|a, b| names::compare(&c.nodes[*a].name, &c.nodes[*b].name));
    let mut rank = 0;
    for (at, node) in order.iter().copied().enumerate() {
        let same = |before: usize| {
            let before = &c.nodes[order[before]].name;
            names::compare(before, &c.nodes[node].name).is_eq()
        };
        if !at.checked_sub(1).is_some_and(same) {
            rank = at;
        }
        c.nodes[node].rank = rank;
    }
    c.node_order = order;
    c
}

fn mark_dc(c: &mut Cluster) {
    if let Some(dc) = c
        .cib
        .attr("dc-uuid")
        .and_then(|id| c.node_ids.get(id))
        .copied()
    {
        c.nodes[dc].is_dc = true;
    }
}

/// Makes all decisions that the graph is built from.
pub(crate) fn decide(c: &mut Cluster) {
    constraints::unpack(c);
    c.configured_orderings = c.orderings.len();
    assign::apply_criteria(c);
    create::internal_constraints(c);
    changes::check(c);
    assign::assign_all(c);
    failures::compare_rest(c);
    probes::schedule(c);
    let stopping = stopping_replicas::take_out(c);
    create::all(c);
    remote::order(c);
    remote::tell_maintenance(c);
    fencing::schedule(c);
    settle::apply_all(c);
    notify::create_all(c);
    handover::order_all(c);
    stopping_replicas::put_back(c, &stopping);
}

impl<'a> Cluster<'a> {
    fn new(
        cib: &'a Element,
        ids: Ids<'a>,
        now_s: i64,
        options: Options,
        recheck: Recheck,
        problems: Vec<String>,
    ) -> Self {
        Self {
            cib,
            ids,
            now_s,
            options,
            quorate: false,
            nodes: Table::default(),
            rscs: Table::default(),
            top: Vec::new(),
            rsc_ids: IndexMap::new(),
            node_names: ByNode::default(),
            node_ids: BTreeMap::new(),
            tags: BTreeMap::new(),
            templates: BTreeMap::new(),
            tickets: BTreeMap::new(),
            ticket_uses: Vec::new(),
            colocations: Vec::new(),
            locations: Vec::new(),
            located_by: BTreeSet::new(),
            orderings: Vec::new(),
            configured_orderings: 0,
            acts: Table::default(),
            singletons: BTreeMap::new(),
            recheck,
            problems,
            trace: None,
            utilization_trace: None,
            explain: None,
            secrets_masked: false,
            links_left: 0,
            wishes_left_out: false,
            recall: None,
            have_fence_device: false,
            unfencing: false,
            have_remote: false,
            dc: None,
            compare_later: Vec::new(),
            failed_ops: Vec::new(),
            pauses: Default::default(),
            traffic: BTreeMap::new(),
            unready: BTreeMap::new(),
            routes: BTreeMap::new(),
            node_order: Vec::new(),
            rsc_defaults: Default::default(),
            stop_needed: Vec::new(),
            last_op_metas: Default::default(),
        }
    }
}
