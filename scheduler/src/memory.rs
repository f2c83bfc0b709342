//! What a daemon keeps between decisions, so that unchanged parts of a document are not read again.
//!
//! Documents are persistent: an edit copies the path to the changed element, and everything else stays the same piece
//! of memory. The memory holds on to these pieces, so that no other piece can get their address. A decision with a
//! memory is the same as one without.
//!
//! | kept | depends on | dropped when |
//! |---|---|---|
//! | nodes and resources as configured, settings of operations | the element of the configuration, and three attributes of the document | the configuration changes, or has rules or references in nodes, resources or defaults |
//! | what a history means | its element | the last document did not contain it |
//! | which resource a history belongs to, and that it matches the configuration | both of these | either changes |
//! | which histories of a node are skipped (`read::histories::skipping`) | the element of all histories of the node, and the configuration | either changes |
//! | tables of the last run | nothing: they are overwritten, which saves allocations | the configuration is not kept |
//!
//! Must never: keep anything that depends on time, on a rule or on the state of the cluster.

use std::{collections::BTreeMap, sync::Arc};

use cib::{Element, Word, options::operation};

use crate::{
    model::{
        AssignFrom, Cluster, OpMeta, assign_table,
        recall::{Configuration, NodeHistories, Recall, Same, Source, Spare},
    },
    value::document::section,
};

/// What one decision leaves for the next; initially empty. Its size is bounded: anything the last document did not
/// contain is dropped.
#[derive(Default)]
pub struct Memory {
    configuration: Option<Configuration>,
    /// By the id of the node state.
    histories: BTreeMap<String, NodeHistories>,
    spare: Spare,
}

/// A daemon decides on other threads than the one that keeps the memory.
const _: () = {
    const fn is_sent<T: Send>() {}
    is_sent::<Memory>();
};

impl Spare {
    /// Takes over the tables of a finished run. They take at most twice the memory that the run needed.
    fn of(c: &mut Cluster) -> Self {
        let mut spare = Self {
            rscs: std::mem::take(&mut c.rscs),
            rsc_ids: std::mem::take(&mut c.rsc_ids),
            acts: std::mem::take(&mut c.acts),
            orderings: std::mem::take(&mut c.orderings),
        };
        trim(&mut spare.rscs);
        trim(&mut spare.acts);
        trim(&mut spare.orderings);
        spare.acts.clear();
        spare.orderings.clear();
        spare
    }
}

/// Frees what a table takes beyond twice its size.
fn trim<T>(table: &mut Vec<T>) {
    table.shrink_to(2 * table.len());
}

impl std::fmt::Debug for Memory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let histories: usize = self.histories.values().map(NodeHistories::len).sum();
        f.debug_struct("Memory")
            .field("configuration", &self.configuration.is_some())
            .field("histories", &histories)
            .finish()
    }
}

impl PartialEq for Same {
    fn eq(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }
}

impl Source {
    fn of(cib: &Element) -> Option<Self> {
        let attribute = |name: &str| cib.attr(name).map(str::to_owned);
        Some(Self {
            configuration: Same(cib.child("configuration")?.clone()),
            attributes: ["have-quorum", "no-quorum-panic", "dc-uuid"].map(attribute),
        })
    }
}

impl Memory {
    /// Starts a run on a document.
    pub(crate) fn recall(&mut self, cib: &Element) -> Recall {
        let source = Source::of(cib);
        let configuration = self
            .configuration
            .take()
            .filter(|kept| Some(&kept.source) == source.as_ref());
        Recall {
            same_configuration: configuration.is_some(),
            configuration,
            spare: std::mem::take(&mut self.spare),
            before: std::mem::take(&mut self.histories),
            ..Recall::default()
        }
    }

    /// Ends a run and keeps what it found out.
    pub(crate) fn keep(&mut self, c: &mut Cluster) {
        let Some(recall) = c.recall.take() else {
            return;
        };
        let recall = *recall;
        self.histories = recall.histories;
        self.configuration = recall.configuration;
        if let Some(configuration) = &mut self.configuration {
            configuration.learn(c, recall.operations_had_problems);
            for histories in self.histories.values_mut() {
                histories.sort(&configuration.rscs);
            }
            self.spare = Spare::of(c);
        }
    }
}

impl Configuration {
    /// Keeps what a run found out about the configuration.
    fn learn(&mut self, c: &mut Cluster, operations_had_problems: bool) {
        for (kept, used) in self.rscs.iter_mut().zip(c.rscs.iter_mut()) {
            kept.params.assign_from(&used.params);
            // The default `on-fail` of a connection depends on more than the configuration.
            let depends = operations_had_problems || used.is_connection();
            if depends || Arc::ptr_eq(&kept.op_meta, &used.op_meta) {
                continue;
            }
            let by_time = |op: &OpMeta| operation::INTERVAL_ORIGIN.text(&op.meta).is_some();
            if used.op_meta.iter().any(|(_, _, op)| by_time(op)) {
                Arc::make_mut(&mut used.op_meta).retain(|(_, _, op)| !by_time(op));
            }
            kept.op_meta = used.op_meta.clone();
        }
    }
}

/// Restores nodes and resources to the tables. Returns whether they were known.
pub(crate) fn restore(c: &mut Cluster) -> bool {
    let Some(recall) = &mut c.recall else {
        return false;
    };
    let Some(kept) = &recall.configuration else {
        return false;
    };
    recall.configured = kept.rscs.len();
    c.nodes = kept.nodes.clone();
    c.node_names = kept.node_names.clone();
    c.node_ids = kept.node_ids.clone();
    c.tags = kept.tags.clone();
    c.templates = kept.templates.clone();
    c.rscs = std::mem::take(&mut recall.spare.rscs);
    assign_table(&mut c.rscs, &kept.rscs);
    c.top = kept.top.clone();
    c.rsc_ids = std::mem::take(&mut recall.spare.rsc_ids);
    c.rsc_ids.clone_from(&kept.rsc_ids);
    c.acts = std::mem::take(&mut recall.spare.acts);
    c.orderings = std::mem::take(&mut recall.spare.orderings);
    c.problems = kept.problems.clone();
    c.rsc_defaults = kept.rsc_defaults.clone();
    c.have_fence_device = kept.have_fence_device;
    c.unfencing = kept.unfencing;
    c.have_remote = kept.have_remote;
    true
}

/// Keeps the nodes and resources that were just read, if they depend only on the configuration.
pub(crate) fn store(c: &mut Cluster) {
    let Some(recall) = &mut c.recall else {
        return;
    };
    let Some(source) = Source::of(c.cib).filter(|_| is_plain(c.cib)) else {
        return;
    };
    let other_tables = c.acts.len()
        + c.colocations.len()
        + c.locations.len()
        + c.orderings.len()
        + c.ticket_uses.len()
        + c.singletons.len();
    if other_tables > 0 || c.recheck.at_s().is_some() || c.dc.is_some() {
        return;
    }
    recall.configured = c.rscs.len();
    recall.configuration = Some(Configuration {
        source,
        nodes: c.nodes.clone(),
        node_names: c.node_names.clone(),
        node_ids: c.node_ids.clone(),
        tags: c.tags.clone(),
        templates: c.templates.clone(),
        rscs: c.rscs.clone(),
        top: c.top.clone(),
        rsc_ids: c.rsc_ids.clone(),
        problems: c.problems.clone(),
        rsc_defaults: c.rsc_defaults.clone(),
        have_fence_device: c.have_fence_device,
        unfencing: c.unfencing,
        have_remote: c.have_remote,
    });
}

/// Whether nodes and resources depend on no rule and on nothing elsewhere in the document.
fn is_plain(cib: &Element) -> bool {
    const RULE: Word = Word::new("rule");
    const ID_REF: Word = Word::new("id-ref");
    [
        "crm_config",
        "nodes",
        "resources",
        "rsc_defaults",
        "op_defaults",
        "tags",
    ]
    .iter()
    .filter_map(|name| section(cib, name))
    .flat_map(Element::descendants)
    .all(|element| !element.is(RULE) && element.get(ID_REF).is_none())
}
