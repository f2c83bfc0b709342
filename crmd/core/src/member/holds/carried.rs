//! What a node takes along when it gives way to another generation, so that the holds which wait for it can end (safety.md, 36).
//!
//! Agents note in the configuration which copy is the newest, and so does the cluster itself. That must stay in force, although the
//! rest of that configuration is set aside.

use super::{Hold, Holds, Kind, Promotable, section, tickets};
use crate::{evaluate, generation, member::quorum::Quorum};
use cib::{
    Element,
    agents::{Agent, Capability},
    notes::mentions,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What one side did after it had parted from the other.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Carried {
    /// The generation of that side.
    pub(crate) generation: u64,
    /// The version of its configuration.
    pub(crate) version: (u32, u32, u32),
    /// For each promotable resource, the notes about it that have changed. Nothing is known about one that is missing.
    pub(crate) notes: BTreeMap<String, Vec<Note>>,
    /// The resources that had a primary in a generation which the other side has never been in.
    pub(crate) rivals: BTreeSet<String>,
    /// The tickets that were revoked or put in standby.
    pub(crate) revoked: BTreeSet<String>,
}

/// An attribute or constraint that says something about the copies of a resource.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Note {
    /// The names and ids of the elements around it, below `<configuration>`.
    parents: Vec<(String, Option<String>)>,
    id: String,
    /// The element in XML; `None`: it was deleted.
    xml: Option<String>,
}

impl Carried {
    /// Compares a configuration with the last one that both sides had. `is_shared` says whether both have been in a generation.
    pub(crate) fn of(
        own: &Element,
        shared: &Element,
        generation: u64,
        is_shared: impl Fn(u64) -> bool,
    ) -> Self {
        let holds = Holds::of(own);
        let changed = |resource: &Promotable| {
            let (now, before) = (notes(own, resource), notes(shared, resource));
            let deleted = before
                .iter()
                .filter(|old| now.iter().all(|new| new.id != old.id));
            let deleted = deleted.map(|old| Note {
                xml: None,
                ..old.clone()
            });
            let written = now.iter().filter(|new| !before.contains(new)).cloned();
            (resource.id.clone(), deleted.chain(written).collect())
        };
        let own_holds = holds.all.iter().filter(|hold| {
            hold.kind == Kind::Outdates && !is_shared(hold.generation) && !hold.is_for_new_nodes()
        });
        Self {
            generation,
            version: evaluate::version(own),
            notes: holds.promotables.iter().map(changed).collect(),
            rivals: own_holds.map(|hold| hold.resource.clone()).collect(),
            revoked: tickets::withdrawn(shared, own),
        }
    }

    /// Puts the notes about a resource in force.
    pub(crate) fn apply(&self, resource: &str, cib: &mut Element) {
        for note in self.notes.get(resource).into_iter().flatten() {
            note.apply(cib);
        }
    }
}

impl Note {
    /// Does nothing if its node is no longer listed.
    fn apply(&self, cib: &mut Element) -> Option<()> {
        let new = self.xml.as_deref().and_then(|xml| Element::parse(xml).ok());
        let mut parent = cib.child_mut("configuration")?;
        for (name, id) in &self.parents {
            let is_it = |e: &Element| e.name() == name && e.id() == id.as_deref();
            if new.is_some() && name != "node" && !parent.children().any(is_it) {
                parent.push(Element::new(name).with_attr("id", id.as_ref()?));
            }
            parent = parent.children_mut().find(|e| is_it(e))?;
        }
        let name = new.as_ref().and_then(|e| e.attr("name"));
        parent.retain_children(|e| {
            e.id() != Some(&self.id) && (name.is_none() || e.attr("name") != name)
        });
        parent.push(new?);
        Some(())
    }
}

/// Whether no hold waits any more for what this node has brought along. Ask only while it has a lease.
pub(crate) fn is_delivered(quorum: &Quorum<'_>, holds: &Holds) -> bool {
    let (me, lineage) = (quorum.roster.me(), &quorum.log.lineage);
    let awaits = |hold: &Hold| hold.kind == Kind::Awaits && hold.nodes.contains(me);
    quorum.roster.is_admitted()
        && lineage.generation() == generation::of(quorum.raft.term)
        && !lineage.has_left_out(me)
        && lineage.ahead().is_empty()
        && !holds.all.iter().any(awaits)
        && !tickets::all(&quorum.log.cib).any(|ticket| tickets::awaited(ticket).contains(me))
}

/// The notes about a resource: attributes that are named after it, and the constraints that keep old copies from being promoted.
fn notes(cib: &Element, resource: &Promotable) -> Vec<Note> {
    let note = |element: &Element, parents: &[(&str, Option<&str>)]| {
        let owned = parents
            .iter()
            .map(|(name, id)| ((*name).to_owned(), id.map(str::to_owned)));
        Some(Note {
            parents: owned.collect(),
            id: element.id()?.to_owned(),
            xml: Some(element.to_xml_compact()),
        })
    };
    let primitives = resource.primitives.iter().filter_map(|id| cib.find_id(id));
    let capabilities = primitives.flat_map(|it| Agent::of(it).capabilities());
    let starts = Vec::from_iter(capabilities.flat_map(|capability| match capability {
        Capability::NotesUnder(starts) => starts,
        _ => &[],
    }));
    let is_its = |pair: &&Element| {
        let name = pair.attr("name").unwrap_or_default();
        resource.primitives.iter().any(|id| mentions(name, id))
            || starts.iter().any(|start| name.starts_with(**start))
    };
    let mut notes = Vec::new();
    for set in section(cib, "crm_config") {
        let parents = [("crm_config", None), (set.name(), set.id())];
        notes.extend(
            set.children()
                .filter(is_its)
                .filter_map(|pair| note(pair, &parents)),
        );
    }
    for node in section(cib, "nodes") {
        for set in node.children_named("instance_attributes") {
            let parents = [("nodes", None), ("node", node.id()), (set.name(), set.id())];
            notes.extend(
                set.children()
                    .filter(is_its)
                    .filter_map(|pair| note(pair, &parents)),
            );
        }
    }
    let guards = section(cib, "constraints").filter(|constraint| {
        let is_of_drbd = constraint
            .id()
            .is_some_and(|id| id.starts_with("drbd-fence-"));
        constraint.attr("rsc") == Some(&resource.id)
            && (is_of_drbd
                || Hold::read(constraint).is_some_and(|hold| hold.kind == Kind::Outdates))
    });
    notes.extend(guards.filter_map(|constraint| note(constraint, &[("constraints", None)])));
    notes
}

#[cfg(test)]
mod tests {
    use super::{super::tests::configuration, *};

    fn with(pairs: &[(&str, &str)]) -> Element {
        let pair = |(name, value): &(&str, &str)| {
            format!(r#"<nvpair id="{name}" name="{name}" value="{value}"/>"#)
        };
        configuration(&String::from_iter(pairs.iter().map(pair)), "")
    }

    #[test]
    fn only_changed_notes_about_the_resource_are_put_in_force() {
        let shared = with(&[("db_REPL_INFO", "a"), ("db-gone", "1"), ("db-same", "1")]);
        let own = with(&[
            ("db_REPL_INFO", "c"),
            ("db-same", "1"),
            ("dbus", "1"),
            ("rack", "2"),
        ]);
        let mut winner = with(&[("db_REPL_INFO", "a"), ("db-gone", "1"), ("db-same", "2")]);
        Carried::of(&own, &shared, 0, |_| true).apply("db-clone", &mut winner);
        assert_eq!(winner, with(&[("db-same", "2"), ("db_REPL_INFO", "c")]));
    }

    #[test]
    fn an_attribute_of_a_node_gets_its_set() {
        let (shared, mut own) = (with(&[]), with(&[]));
        let set = r#"<instance_attributes id="s"><nvpair id="n" name="db-data-status" value="DISCONNECT"/></instance_attributes>"#;
        let nodes = own
            .child_or_insert("configuration")
            .child_or_insert("nodes");
        nodes
            .child_or_insert("node")
            .push(Element::parse(set).unwrap());
        let mut winner = shared.clone();
        Carried::of(&own, &shared, 0, |_| true).apply("db-clone", &mut winner);
        assert_eq!(winner, own);
    }
}
