//! Sorts resources into families: those that groups, clones, bundles, containers, orderings and colocations join.

use crate::model::{Cluster, End, RscIx};

/// Disjoint sets of resources and actions. The resources are numbered first, and each set is named by its lowest number.
pub(crate) struct Families {
    parents: Vec<usize>,
    first_action: usize,
}

impl Families {
    /// The families without any constraints.
    pub(crate) fn of_parts(c: &Cluster) -> Self {
        let mut families = Self {
            parents: (0..c.rscs.len() + c.acts.len()).collect(),
            first_action: c.rscs.len(),
        };
        for (rsc, r) in c.rscs.indexed() {
            for around in r.parent.into_iter().chain(r.container) {
                families.join_resources(around, rsc);
            }
        }
        families
    }

    pub(crate) fn of(c: &Cluster) -> Self {
        let mut families = Self::of_parts(c);
        for colocation in &c.colocations {
            families.join_resources(colocation.primary, colocation.dependent);
        }
        for ordering in c.orderings.iter().take(c.configured_orderings) {
            let ends = [&ordering.first, &ordering.then].map(|end| families.place_of(end));
            if let [Some(first), Some(then)] = ends {
                families.join(first, then);
            }
        }
        families
    }

    pub(crate) fn number_of_resource(&mut self, rsc: RscIx) -> usize {
        self.root(rsc.into())
    }

    pub(crate) fn join_resources(&mut self, one: RscIx, other: RscIx) {
        self.join(one.into(), other.into());
    }

    fn place_of(&self, end: &End) -> Option<usize> {
        let of_action = end.act.map(|act| self.first_action + usize::from(act));
        end.rsc.map(usize::from).or(of_action)
    }

    fn root(&mut self, mut at: usize) -> usize {
        while self.parents[at] != at {
            self.parents[at] = self.parents[self.parents[at]];
            at = self.parents[at];
        }
        at
    }

    fn join(&mut self, one: usize, other: usize) {
        let (one, other) = (self.root(one), self.root(other));
        self.parents[one.max(other)] = one.min(other);
    }
}
