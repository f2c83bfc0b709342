//! Skips histories that only say that a resource is not running on a node.
//!
//! Most histories of a large cluster are like that. If none of a node's histories has changed, only two kinds are read:
//! those that say more, and those of resources for which some other history says more. For the others it is enough to
//! know that they exist. This is remembered for each node as long as the element of its histories is the same piece of
//! memory and the configuration is unchanged. Nothing is skipped where histories affect each other: in clusters with
//! remote nodes, and on nodes with failures.
//!
//! Must never: skip a history that would change anything, if it were read, except that the resource's state is known.

use std::collections::BTreeSet;

use cib::Element;

use crate::{
    model::{
        Cluster, Kind, NodeIx, NodeSet, Role, Rsc, RscIx, Table,
        recall::{History, NodeHistories, Recall, Skipped},
    },
    read::{
        failures,
        histories::{self, state, summaries},
    },
};

impl NodeHistories {
    /// Returns the number of histories.
    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    /// Whether they were read from this element.
    pub(crate) fn are_of(&self, resources: &Element) -> bool {
        self.source.as_ref().is_some_and(|s| s.ptr_eq(resources))
    }

    /// Forgets what depended on the previous configuration.
    pub(crate) fn forget_configuration(&mut self) {
        self.all.iter_mut().for_each(History::forget_configuration);
        self.sorted = false;
    }

    /// Records that more is known about one of the histories, so they must be sorted again.
    pub(crate) fn learnt(&mut self) {
        self.sorted = false;
    }

    /// Returns a history by its position.
    pub(crate) fn get_mut(&mut self, at: usize) -> Option<&mut History> {
        self.all.get_mut(at)
    }

    /// Updates the histories from an element that may have changed.
    pub(super) fn read(&mut self, resources: &Element) {
        if self.are_of(resources) {
            return;
        }
        self.source = Some(resources.clone());
        self.all = summaries::read_again(resources, std::mem::take(&mut self.all));
        self.sorted = false;
    }

    /// Sorts the histories into those to read and those to skip, according to the configuration.
    pub(crate) fn sort(&mut self, configured: &Table<RscIx, Rsc>) {
        if self.sorted {
            return;
        }
        self.always_read.clear();
        self.skippable.clear();
        self.read_everywhere.clear();
        for (at, history) in self.all.iter().enumerate() {
            match history.resource().filter(|_| history.is_quiet()) {
                Some(rsc) if configured.get(rsc).is_some_and(is_calm) => {
                    self.skippable.push((rsc, at))
                }
                _ => self.always_read.push(at),
            }
        }
        self.skippable.sort_unstable();
        // Two histories of one resource affect each other.
        let twice = self.skippable.windows(2).filter(|two| two[0].0 == two[1].0);
        self.read_everywhere.extend(twice.map(|two| two[0].0));
        let skippable = |rsc: &RscIx| {
            self.skippable
                .binary_search_by_key(rsc, |(rsc, _)| *rsc)
                .is_ok()
        };
        let always_read = self.always_read.iter().filter_map(|at| self.all.get(*at));
        let also_always_read = always_read.filter_map(History::resource).filter(skippable);
        self.read_everywhere.extend(also_always_read);
        self.sorted = true;
    }

    /// Returns the positions of the histories to read in this run, in document order.
    pub(crate) fn to_look_at(&self, skipped: Option<&Skipped>) -> Vec<usize> {
        let Some(skipped) = skipped.filter(|_| self.passed) else {
            return (0..self.all.len()).collect();
        };
        let mut positions = self.always_read.clone();
        for rsc in &skipped.read_everywhere {
            let from = self.skippable.partition_point(|(other, _)| other < rsc);
            let own = self.skippable.iter().skip(from);
            let own = own.take_while(|(other, _)| other == rsc);
            positions.extend(own.map(|(_, at)| *at));
        }
        positions.sort_unstable();
        positions
    }
}

/// Whether, as far as the configuration goes, a history of this resource can say only that it is not running there.
fn is_calm(r: &Rsc) -> bool {
    r.kind == Kind::Primitive
        && r.role == Role::Stopped
        && r.next_role == Role::Unknown
        && r.history_id.is_none()
        && r.container.is_none()
        && r.contained.is_empty()
        && !r.traits.has_target_role
        && !r.has_failed()
        && !r.is_connection()
}

/// Starts a run: determines which histories must be read, before any is read.
pub(crate) fn begin(c: &mut Cluster, states: &[&Element]) {
    let Some(mut recall) = c.recall.take() else {
        return;
    };
    if recall.same_configuration && !c.have_remote && are_different(c, states) {
        let mut skipped = Skipped {
            nodes: vec![NodeSet::default(); recall.configured].into(),
            ..Skipped::default()
        };
        for state in states {
            let (Some(key), Some(resources)) = (state.id(), histories::histories_in(state)) else {
                continue;
            };
            let Some(node) = c.node_ids.get(key).copied() else {
                continue;
            };
            let mut known = recall.known_before(key);
            known.read(resources);
            known.passed = false;
            skipped.note_read_everywhere(c, node, &known);
            recall.histories.insert(key.to_owned(), known);
        }
        recall.skipped = Some(skipped);
    }
    c.recall = Some(recall);
}

/// Whether each state belongs to a different node.
fn are_different(c: &Cluster, states: &[&Element]) -> bool {
    let mut seen = BTreeSet::new();
    let mut nodes = states
        .iter()
        .map(|state| state.id().and_then(|id| c.node_ids.get(id)));
    nodes.all(|node| node.is_some_and(|node| seen.insert(*node)))
}

impl Skipped {
    /// Records the resources for which a node's histories say more than where they run.
    fn note_read_everywhere(&mut self, c: &Cluster, node: NodeIx, known: &NodeHistories) {
        self.read_everywhere.extend(&known.read_everywhere);
        let resource = |history: &History| {
            let by_id = || history.xml.id().and_then(|id| c.rsc_ids.get(id)).copied();
            history.resource().or_else(by_id)
        };
        if known.sorted {
            let always_read = known.always_read.iter().filter_map(|at| known.all.get(*at));
            let says_more = always_read.filter(|history| !history.is_plain());
            self.read_everywhere.extend(says_more.filter_map(resource));
        } else {
            let says_more = known.all.iter().filter(|history| !history.is_plain());
            self.read_everywhere.extend(says_more.filter_map(resource));
        }
        if failures::has_failures(c, node) {
            let forgets = |rsc: &RscIx| failures::can_expire(c, *rsc);
            let all = known.all.iter().filter_map(resource);
            self.read_everywhere.extend(all.filter(forgets));
        }
    }
}

/// Skips the histories of a node that need not be read, if that is known.
pub(crate) fn pass_over(c: &mut Cluster, node: NodeIx, known: &mut NodeHistories) {
    known.passed = false;
    let failed = failures::has_failures(c, node);
    let skipped = c.recall.as_mut().and_then(|recall| recall.skipped.as_mut());
    let Some(skipped) = skipped.filter(|_| known.sorted && !failed) else {
        return;
    };
    known.passed = true;
    for (rsc, _) in &known.skippable {
        if let Some(nodes) = skipped.nodes.get_mut(*rsc) {
            nodes.insert(node);
        }
    }
}

/// Records the resource states known from skipped histories, once all histories have been read.
pub(crate) fn conclude(c: &mut Cluster) {
    let skipped = c.recall.as_mut().and_then(|recall| recall.skipped.as_mut());
    let Some(skipped) = skipped else {
        return;
    };
    let mut nodes = std::mem::take(&mut skipped.nodes);
    for rsc in &skipped.read_everywhere {
        if let Some(looked_at) = nodes.get_mut(*rsc) {
            *looked_at = NodeSet::default();
        }
    }
    for (rsc, nodes) in nodes.indexed() {
        if !nodes.is_empty() {
            state::note_known_on_all(c, rsc, nodes);
        }
    }
}

impl Recall {
    /// Returns what earlier runs learned about a node's histories.
    pub(crate) fn known_before(&mut self, state_id: &str) -> NodeHistories {
        let mut known = self.before.remove(state_id).unwrap_or_default();
        if !self.same_configuration {
            known.forget_configuration();
        }
        known
    }
}
