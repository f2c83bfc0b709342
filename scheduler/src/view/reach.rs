//! Which resources may run or be probed on each remote node, and which values their agents would get there.
//!
//! The constraints are read and applied by the code that places and probes, so every form of a ban counts as it does in a
//! decision. What passes by itself does not count: standby, failures, health, and where other resources run.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter::successors,
};

use cib::Element;

use crate::{
    act::{
        probes,
        secrets::{must_defer_probe_until_enabled, of_operations},
    },
    ledger::params,
    model::{Cluster, Kind, NodeIx, RscIx},
    place::assign,
    read::constraints,
    run::read,
    value::{names::base_name, score::INFINITY},
};

/// Names with their values. A name may have another value in each operation.
type Values = BTreeSet<(String, String)>;

/// What may reach the remote and guest nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    /// By node, the primitives that may run or be probed there, each with its selected values. One without any is left out.
    pub by_node: BTreeMap<String, BTreeMap<String, BTreeSet<(String, String)>>>,
    /// Seconds since the epoch at which time alone may change the answer.
    pub recheck_at_s: Option<i64>,
}

impl Reach {
    /// Works it out for the moment `now_s` (seconds since the epoch). `is_selected` is given a name and its value.
    #[must_use]
    pub fn of(cib: &Element, now_s: i64, is_selected: impl Fn(&str, &str) -> bool) -> Self {
        let c = &mut read(cib, now_s);
        let remotes = Vec::from_iter(c.nodes.indices().filter(|it| c.is_remote_node(*it)));
        for node in &remotes {
            // A node without a status has no name for rules yet, but it has one by the time that anything goes there.
            let node = &mut c.nodes[*node];
            node.attrs.insert("#uname".to_owned(), node.name.clone());
        }
        constraints::unpack(c);
        assign::apply_constraints(c);
        let selected = |values: &BTreeMap<String, String>| {
            let pairs = values.iter().filter(|it| is_selected(it.0, it.1));
            Values::from_iter(pairs.map(|(name, value)| (name.clone(), value.clone())))
        };
        let mut reach = Self::default();
        for rsc in c.rscs.indices() {
            let nodes = Vec::from_iter(remotes.iter().copied().filter(|it| may_go(c, rsc, *it)));
            if nodes.is_empty() {
                continue;
            }
            let of_operations = Values::from_iter(of_operations(c, rsc).iter().flat_map(selected));
            let mut values = Values::new();
            for (at, node) in nodes.into_iter().enumerate() {
                // Only parameters that are the same on all nodes are kept with the resource.
                if at == 0 || c.rscs[rsc].params.is_none() {
                    values = &selected(&params::params(c, rsc, Some(node))) | &of_operations;
                }
                if !values.is_empty() {
                    let there = reach.by_node.entry(c.nodes[node].name.clone());
                    let id = base_name(&c.rscs[rsc].id).to_owned();
                    there.or_default().insert(id, values.clone());
                }
            }
        }
        reach.recheck_at_s = c.recheck.at_s();
        reach
    }
}

/// Whether a resource is a primitive that may run or be probed on a remote node.
fn may_go(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let r = &c.rscs[rsc];
    if r.kind != Kind::Primitive || r.is_removed() || r.is_fence_device() || r.is_connection() {
        return false;
    }
    let is_probed = c.options.probes && c.nodes[node].probes && probes::is_permitted(c, rsc, node);
    let may_run = r.allowed.get(node).is_some() && !is_banned(c, rsc, node);
    (is_probed || may_run) && !must_defer_probe_until_enabled(c, rsc, node)
}

/// Whether a ban holds for a resource, for what contains it, or for a member of its group that it has to run beside.
fn is_banned(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let parent = c.rscs[rsc].parent;
    let group = parent.filter(|it| c.rscs[*it].kind == Kind::Group && c.is_group_colocated(*it));
    let members = group.into_iter().flat_map(|it| c.rscs[it].children.iter());
    let earlier = members.copied().take_while(|it| *it != rsc);
    let mut all = successors(Some(rsc), |it| c.rscs[*it].parent).chain(earlier);
    all.any(|it| {
        let entry = c.rscs[it].allowed.get(node);
        entry.is_some_and(|entry| entry.score <= -INFINITY)
    })
}
