//! Which resources read a node attribute, and which may set it.
//!
//! No agent declares the attributes that it sets, so the names are the only evidence. Without any, every resource may be the one if the
//! status has the attribute. Otherwise it is a label, which an administrator sets.

use std::collections::{BTreeMap, BTreeSet};

use cib::Element;

use super::{Relations, finding::Index};
use crate::{
    model::{Cluster, Kind, RscIx},
    read::constraints::attributes_in,
    value::names::base_name,
};

/// Adds the families that read an attribute, each after those that may set it.
pub(super) fn add(c: &Cluster, index: &Index, relations: &mut Relations) {
    let mut read = readers(c);
    read.retain(|(_, attribute)| !is_built_in(attribute));
    if read.is_empty() {
        return;
    }
    let (evidence, transient) = (Evidence::of(c), transient(c));
    for (reader, attribute) in read {
        // An attribute is often named after the resource that it is meant for. But an agent does set its own promotion score.
        let may_set = |rsc: &RscIx| {
            c.top_parent(*rsc, true) != c.top_parent(reader, true)
                || attribute.strip_prefix("master-") == Some(base_name(&c.rscs[*rsc].id))
        };
        let setters = Vec::from_iter(evidence.setters_of(&attribute).filter(may_set));
        let family = index.families[reader];
        if setters.is_empty() && transient.contains(&*attribute) {
            relations.watchers.insert(family);
        }
        for setter in setters {
            // Each instance of a plain clone, such as that of `ping`, reports on its own node. A primary may report on all.
            let pairs = match c
                .clone_of(setter)
                .filter(|it| !c.rscs[*it].traits.promotable)
            {
                Some(_) => &mut relations.local_followers,
                None => &mut relations.followers,
            };
            pairs.insert((index.families[setter], family));
        }
        relations
            .readers
            .entry(attribute)
            .or_default()
            .insert(family);
    }
}

/// The attributes that the status of some node has.
fn transient<'a>(c: &Cluster<'a>) -> BTreeSet<&'a str> {
    let states = c
        .cib
        .child("status")
        .into_iter()
        .flat_map(Element::children);
    let owners = states.filter_map(|it| it.child("transient_attributes"));
    let sets = owners.flat_map(|it| it.children_named("instance_attributes"));
    let pairs = sets.flat_map(|set| set.children_named("nvpair"));
    pairs.filter_map(|pair| pair.attr("name")).collect()
}

/// The attributes in location rules, colocations and the rules for parameters.
fn readers(c: &Cluster) -> BTreeSet<(RscIx, String)> {
    let mut read = c.located_by.clone();
    let colocations = c.colocations.iter();
    read.extend(colocations.filter_map(|it| Some((it.dependent, it.attribute.clone()?))));
    for (rsc, r) in c.rscs.indexed().filter(|(_, r)| r.traits.params_by_rule) {
        let sets = r.xml.iter();
        let sets = sets.flat_map(|xml| xml.children_named("instance_attributes"));
        let names = sets.flat_map(|set| attributes_in(&c.ids, set));
        read.extend(names.map(|name| (rsc, name.to_owned())));
    }
    read
}

fn is_built_in(attribute: &str) -> bool {
    attribute.starts_with('#') && !attribute.starts_with("#health")
}

/// The primitives by the words that suggest an attribute of theirs.
#[derive(Default)]
struct Evidence<'c> {
    /// A parameter names the attribute.
    values: BTreeMap<&'c str, Vec<RscIx>>,
    /// The id is a part of its name, as in `master-db` and `db-status`.
    ids: BTreeMap<&'c str, Vec<RscIx>>,
    /// Its name begins with that of the agent, as `pingd` does.
    agents: BTreeMap<&'c str, Vec<RscIx>>,
}

impl<'c> Evidence<'c> {
    fn of(c: &'c Cluster) -> Self {
        let mut evidence = Self::default();
        for (rsc, r) in c.rscs.indexed().filter(|(_, r)| r.kind == Kind::Primitive) {
            let sets = r.xml.iter();
            let sets = sets.flat_map(|xml| xml.children_named("instance_attributes"));
            let pairs = sets.flat_map(|set| set.children_named("nvpair"));
            for value in pairs.filter_map(|pair| pair.attr("value")) {
                evidence.values.entry(value).or_default().push(rsc);
            }
            let (id, agent) = (base_name(&r.id), &*r.agent);
            evidence.ids.entry(id).or_default().push(rsc);
            evidence.agents.entry(agent).or_default().push(rsc);
        }
        evidence
    }

    fn setters_of<'s>(&'s self, attribute: &'s str) -> impl Iterator<Item = RscIx> + 's {
        let separators = attribute.match_indices(['-', '_', '.']);
        let parts = separators.flat_map(|(at, _)| [&attribute[..at], &attribute[at + 1..]]);
        let by_id = parts.chain([attribute]).filter_map(|id| self.ids.get(id));
        let agents = self.agents.iter();
        let agents =
            agents.filter(|(agent, _)| !agent.is_empty() && attribute.starts_with(**agent));
        let by_agent = agents.map(|(_, all)| all);
        let by_value = self.values.get(attribute);
        by_id.chain(by_agent).chain(by_value).flatten().copied()
    }
}
