//! Decides where every resource runs: a pure function from a CIB and a time to a transition graph.
//!
//! There is no clock and no I/O. Decisions are the same as Pacemaker's. [`schedule`] is the entry point; [`run()`] also
//! returns what reports and simulations need.
//!
//! The folders are layers, in the order in which a decision is made: the meaning of values (`value`), the tables of a
//! cluster (`model`), records kept while deciding (`ledger`), reading a document (`read`), placing resources (`place`),
//! creating actions (`act`), propagating the effects of actions on each other (`settle`), and the graph and report
//! (`plan`). Each layer imports only from those before it; `cargo xtask verify` checks that.

mod act;
pub mod explain;
pub mod history;
mod ledger;
mod memory;
mod model;
mod place;
mod plan;
mod read;
mod run;
mod settle;
mod simulate;
mod value;
pub mod view;

pub use act::{notify::UNANNOUNCED, stopping_replicas::STOPPING_REPLICA};
pub use cib::dates::parse_moment;
pub use memory::Memory;
pub use model::{
    graph,
    trace::{Trace, TraceLine},
};
pub use plan::{
    lint::lint,
    relations::{Family, News, Relations, Urgency},
    report::{Planned, PlannedAction},
    waits::{Stage, Ties, Waits, Work},
};
pub use read::services::{OF_ANY_AGENTS, RESETS_BY_DEFAULT, may_reset_connections};
pub use read::status::{HAS_HEARTBEAT, PROBES_WAIT, is_in_membership};
pub use run::{Causes, Run, RunOptions, run, run_with};
pub use simulate::{Executed, Failing, Step, count_failure, simulate, simulate_with, updated};
pub use value::{
    digest,
    names::{SERVICE, TEMPLATE, base_name},
    options::{NoQuorum, Options, STALL_TOLERANCE_MS},
};
pub use view::Reading;

use cib::Element;
use graph::Graph;
pub use plan::stuck::Stuck;
use std::collections::{BTreeMap, BTreeSet};

/// What one run decided, and why.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Decision {
    /// What to do, in which order.
    pub graph: Graph,
    /// Seconds since the epoch at which time alone would change the decision (a rule, a failure-timeout).
    pub recheck_at_s: Option<i64>,
    /// Problems in the configuration that were ignored or corrected, with their ids.
    pub problems: Vec<String>,
    /// What happens to each resource and node, and why.
    pub plan: Vec<Planned>,
    /// The nodes to be fenced, each with the reason.
    pub fencing: BTreeMap<String, String>,
    /// Running resources that are left alone (maintenance, unmanaged): the node, and the resource's name in its history.
    pub left_alone: BTreeSet<(String, String)>,
    /// The total priority of the resources running on each member; a promoted resource counts one more.
    pub importance: BTreeMap<String, i64>,
    /// What failures have left in a state that only an administrator ends.
    pub stuck: BTreeSet<Stuck>,
}

/// A moment as people read it.
#[must_use]
pub fn show_moment(at_s: i64) -> String {
    cib::dates::show(at_s)
}

/// The name-value pairs in all blocks called `kind` under `parent` that apply at the moment `now_s` (seconds
/// since the epoch), for what belongs to no node and no resource. `id-ref` is looked up in `document`.
#[must_use]
pub fn named_values(
    document: &Element,
    parent: &Element,
    kind: &str,
    now_s: i64,
) -> BTreeMap<String, String> {
    let context = value::rules::Context {
        now_s,
        ..value::rules::Context::default()
    };
    let mut values = BTreeMap::new();
    value::nvpairs::unpack(
        &value::nvpairs::Ids::new(document),
        parent,
        kind,
        None,
        &context,
        &mut value::rules::Recheck::default(),
        &mut values,
    );
    values
}

/// Runs the scheduler for the moment `now_s` (seconds since the epoch).
#[must_use]
pub fn schedule(cib: &Element, now_s: i64) -> Decision {
    decision(run(cib, now_s, false))
}

/// As [`schedule`], with what was kept from the run before: what has not changed since is not read again. For daemons,
/// which decide again and again on documents that share most of their memory.
#[must_use]
pub fn schedule_again(cib: &Element, now_s: i64, memory: &mut Memory) -> Decision {
    decision(run::run_again(cib, now_s, memory, |_| ()).0)
}

/// As [`schedule_again`], and also returns the causes.
#[must_use]
pub fn schedule_with_causes(cib: &Element, now_s: i64, memory: &mut Memory) -> (Decision, Causes) {
    let (run, causes) = run::run_again(cib, now_s, memory, run::causes);
    (decision(run), causes)
}

fn decision(run: Run) -> Decision {
    let fenced = run.plan.iter().filter(|p| p.is_fencing());
    Decision {
        fencing: fenced
            .filter_map(|p| Some((p.subject.clone(), p.reason.clone()?)))
            .collect(),
        left_alone: run.left_alone,
        importance: run.importance,
        stuck: run.stuck,
        recheck_at_s: run.graph.recheck_at_s,
        graph: run.graph,
        problems: run.problems,
        plan: run.plan,
    }
}
