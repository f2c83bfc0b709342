//! What one run keeps for the next (`memory`), and what is known about unchanged histories (`read::histories`).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use cib::{ByNode, Element};
use indexmap::IndexMap;

use crate::model::{Act, ActIx, Node, NodeIx, NodeSet, Ordering, Rsc, RscIx, Table};

/// Tables of the last run. The next run overwrites them and never reads them.
#[derive(Default)]
pub(crate) struct Spare {
    pub(crate) rscs: Table<RscIx, Rsc>,
    pub(crate) rsc_ids: IndexMap<String, RscIx>,
    pub(crate) acts: Table<ActIx, Act>,
    pub(crate) orderings: Vec<Ordering>,
}

/// The memory of earlier runs, as used during a run.
#[derive(Default)]
pub(crate) struct Recall {
    pub(crate) configuration: Option<Configuration>,
    pub(crate) spare: Spare,
    pub(crate) same_configuration: bool,
    /// The number of resources in the kept configuration.
    pub(crate) configured: usize,
    pub(crate) before: BTreeMap<String, NodeHistories>,
    /// Histories read in this run, by the id of the node state.
    pub(crate) histories: BTreeMap<String, NodeHistories>,
    /// What is skipped in this run, if that is known.
    pub(crate) skipped: Option<Skipped>,
    /// Reading operation settings reported a problem, which must be reported again in each run.
    pub(crate) operations_had_problems: bool,
}

/// Nodes and resources as read from a configuration.
pub(crate) struct Configuration {
    pub(crate) source: Source,
    pub(crate) nodes: Table<NodeIx, Node>,
    pub(crate) node_names: ByNode<NodeIx>,
    pub(crate) node_ids: BTreeMap<String, NodeIx>,
    pub(crate) tags: BTreeMap<String, Vec<String>>,
    pub(crate) templates: BTreeMap<String, Vec<String>>,
    pub(crate) rscs: Table<RscIx, Rsc>,
    pub(crate) top: Vec<RscIx>,
    pub(crate) rsc_ids: IndexMap<String, RscIx>,
    pub(crate) problems: Vec<String>,
    pub(crate) rsc_defaults: Arc<BTreeMap<String, String>>,
    pub(crate) have_fence_device: bool,
    pub(crate) unfencing: bool,
    pub(crate) have_remote: bool,
}

/// Everything that nodes and resources are read from.
#[derive(PartialEq)]
pub(crate) struct Source {
    pub(crate) configuration: Same,
    /// Attributes of the document's root element.
    pub(crate) attributes: [Option<String>; 3],
}

/// An element that is equal only to the same piece of memory.
pub(crate) struct Same(pub(crate) Element);

/// A resource history with what is known about it.
pub(crate) struct History {
    /// The element of the history.
    pub(crate) xml: Element,
    pub(crate) meaning: Meaning,
    /// The resource it belongs to, valid while the configuration is unchanged.
    pub(crate) rsc: Option<RscIx>,
    /// While the configuration is unchanged: comparing the two has no effect unless the resource is running there.
    pub(crate) same_agent: bool,
    /// While the configuration is unchanged: comparing has no effect even if the resource is running there, unless
    /// something else requires it.
    pub(crate) same_operations: bool,
}

/// What a history says.
pub(crate) enum Meaning {
    /// No operation was run there, and nothing is locked.
    Nothing,
    /// All operations succeeded as expected.
    Plain(Plain),
    /// The entries must be read one by one.
    Other,
}

/// What a history says in which all operations succeeded.
pub(crate) struct Plain {
    pub(crate) role: PlainRole,
    /// Some entry clears earlier failures.
    pub(crate) clears: bool,
    /// The intervals of active monitors, in milliseconds.
    pub(crate) monitors_ms: Vec<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PlainRole {
    Unknown,
    Stopped,
    Started,
    /// Started, or unpromoted if the resource is promotable.
    Active,
    Unpromoted,
    Promoted,
}

/// The histories of a node, with what is known about them.
#[derive(Default)]
pub(crate) struct NodeHistories {
    /// The element that contains them.
    pub(crate) source: Option<Element>,
    pub(crate) all: Vec<History>,
    /// Whether the following fields match `all`.
    pub(crate) sorted: bool,
    /// The positions of histories that are read in every run, in document order.
    pub(crate) always_read: Vec<usize>,
    /// The positions of the others, by resource.
    pub(crate) skippable: Vec<(RscIx, usize)>,
    /// Resources whose histories must be read on every node because of what this node's histories say.
    pub(crate) read_everywhere: Vec<RscIx>,
    /// Some histories were skipped in this run.
    pub(crate) passed: bool,
}

/// What is skipped in a run.
#[derive(Default)]
pub(crate) struct Skipped {
    /// Resources whose histories are all read.
    pub(crate) read_everywhere: BTreeSet<RscIx>,
    /// The nodes on which histories were skipped, by resource.
    pub(crate) nodes: Table<RscIx, NodeSet>,
}
