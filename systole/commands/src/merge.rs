//! Merges a wanted configuration into the present one, given what both have come from. Each side keeps what only it has changed.
//!
//! The unit is an element with its attributes. Of the common base only checksums are needed, so it fits into a comment.

use cib::{Element, Node, describe, marks, options::resource::TARGET_ROLE};
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) type Checksum = [u8; 6];

/// For the key of each element, the checksum of its attributes. The key is the checksum of the element's path.
pub(crate) type Base = BTreeMap<Checksum, Checksum>;

/// The key of `<configuration>`.
const ROOT: Checksum = [0; 6];

/// Elements whose children's order is a setting of its own.
const ORDERED: [&str; 2] = ["group", "resource_set"];

/// Elements that only hold others, and mean the same when they are empty and when they are missing.
const CONTAINERS: [&str; 11] = [
    "acls",
    "alerts",
    "cluster_property_set",
    "fencing-topology",
    "instance_attributes",
    "meta_attributes",
    "op_defaults",
    "operations",
    "rsc_defaults",
    "tags",
    "utilization",
];

pub(crate) struct Merged {
    /// The result. Where there is a conflict, it has what is wanted.
    pub(crate) configuration: Element,
    /// What both sides have changed in different ways, in words.
    pub(crate) conflicts: Vec<String>,
}

pub(crate) fn three_way(base: &Base, wanted: &Element, present: &Element) -> Merged {
    let mut merger = Merger {
        base,
        conflicts: Vec::new(),
    };
    let configuration = merger.both(ROOT, "", wanted, present);
    Merged {
        configuration,
        conflicts: merger.conflicts,
    }
}

/// The present configuration without the change from `old` to `new`.
pub(crate) fn reverted(old: &Element, new: &Element, present: &Element) -> Element {
    let mut configuration = three_way(&base_of(new), old, present).configuration;
    let record = |of: &Element| {
        of.nodes()
            .iter()
            .find(|node| marks::is_applied(node))
            .cloned()
    };
    if record(old) == record(new) && record(old) != record(present) {
        configuration
            .nodes_mut()
            .retain(|node| !marks::is_applied(node));
        configuration.nodes_mut().extend(record(present));
    }
    configuration
}

pub(crate) fn base_of(configuration: &Element) -> Base {
    let mut base = Base::new();
    visit(configuration, &mut |key, _, element| {
        base.insert(key, content(element));
        base.extend(order(key, element));
    });
    base
}

/// Calls `each` with the key and the ancestors of every element, from the section downwards.
pub(crate) fn visit<'e>(
    configuration: &'e Element,
    each: &mut impl FnMut(Checksum, &[&'e Element], &'e Element),
) {
    fn below<'e>(
        key: Checksum,
        parent: &'e Element,
        path: &mut Vec<&'e Element>,
        each: &mut impl FnMut(Checksum, &[&'e Element], &'e Element),
    ) {
        for (key, child) in keyed(key, parent) {
            each(key, path, child);
            path.push(child);
            below(key, child, path, each);
            path.pop();
        }
    }
    below(ROOT, configuration, &mut Vec::new(), each);
}

/// Checksums are stored in users' files and in clusters, so what goes into them must never change.
pub(crate) fn checksum<'p>(parts: impl IntoIterator<Item = &'p [u8]>) -> Checksum {
    let digest = parts.into_iter().fold(Sha256::new(), |digest, part| {
        digest.chain_update(part).chain_update([0])
    });
    digest.finalize().first_chunk().copied().unwrap_or_default()
}

struct Merger<'b> {
    base: &'b Base,
    conflicts: Vec<String>,
}

impl Merger<'_> {
    /// Merges an element that both sides have. `owner` names what it belongs to, as the beginning of a message.
    fn both(&mut self, key: Checksum, owner: &str, wanted: &Element, present: &Element) -> Element {
        let (old, ours, theirs) = (
            self.base.get(&key).copied(),
            content(wanted),
            content(present),
        );
        let mut merged = if ours != theirs && old == Some(ours) {
            present.clone()
        } else {
            wanted.clone()
        };
        if ours != theirs && old != Some(ours) && old != Some(theirs) {
            self.clash(owner, wanted, present);
        }
        let inner = match name(wanted) {
            Some(name) if !is_container(wanted) => format!("{name}: "),
            _ => owner.to_owned(),
        };
        self.find_rival_settings(key, &inner, wanted, present);
        let [ours, theirs] = [wanted, present].map(|side| keyed(key, side));
        let keys = match order(key, wanted)
            .is_some_and(|(key, order)| self.base.get(&key) == Some(&order))
        {
            true => interleaved(&theirs, &ours),
            false => interleaved(&ours, &theirs),
        };
        let [ours, theirs] = [ours, theirs].map(BTreeMap::from_iter);
        let children = keys.iter().filter_map(|key| {
            self.either(
                *key,
                &inner,
                ours.get(key).copied(),
                theirs.get(key).copied(),
            )
        });
        *merged.nodes_mut() = children.map(Node::Element).collect();
        let comments = wanted
            .nodes()
            .iter()
            .enumerate()
            .filter(|(_, node)| node.as_element().is_none());
        for (position, comment) in comments {
            merged.insert_node(position.min(merged.nodes().len()), comment.clone());
        }
        merged
    }

    fn either(
        &mut self,
        key: Checksum,
        owner: &str,
        wanted: Option<&Element>,
        present: Option<&Element>,
    ) -> Option<Element> {
        if let (Some(wanted), Some(present)) = (wanted, present) {
            return Some(self.both(key, owner, wanted, present));
        }
        let only = wanted.or(present)?;
        let is_new = !self.base.contains_key(&key);
        if is_container(only) {
            let mut empty = only.clone();
            empty.nodes_mut().clear();
            let merged = self.both(
                key,
                owner,
                wanted.unwrap_or(&empty),
                present.unwrap_or(&empty),
            );
            return (is_new || merged.children().next().is_some()).then_some(merged);
        }
        if is_new {
            return Some(only.clone());
        }
        if !self.is_edited(key, only) {
            return None;
        }
        let how = match wanted {
            Some(_) => "is changed in the file, and was deleted in the cluster",
            None => "is deleted in the file, and was changed in the cluster",
        };
        self.conflicts.push(format!(
            "{owner}{} {how}",
            name(only).unwrap_or(only.name())
        ));
        wanted.cloned()
    }

    /// Whether anything was added to or changed in an element. To stop a resource before it is deleted is no such change.
    fn is_edited(&self, key: Checksum, element: &Element) -> bool {
        let mut children = keyed(key, element)
            .into_iter()
            .filter(|(_, child)| child.attr("name") != Some(TARGET_ROLE.name));
        !is_container(element) && self.base.get(&key) != Some(&content(element))
            || children.any(|(key, child)| self.is_edited(key, child))
    }

    /// Both sides may have added the same setting, each in a set of its own. Only one of the two would have an effect.
    fn find_rival_settings(
        &mut self,
        key: Checksum,
        owner: &str,
        wanted: &Element,
        present: &Element,
    ) {
        let [ours, theirs] = [wanted, present].map(|side| {
            let sets = keyed(key, side)
                .into_iter()
                .filter(|(_, set)| is_container(set));
            let pairs = sets.flat_map(|(key, set)| {
                keyed(key, set)
                    .into_iter()
                    .map(move |(key, pair)| (key, set, pair))
            });
            let added = pairs
                .filter(|(key, _, pair)| pair.name() == "nvpair" && !self.base.contains_key(key));
            BTreeMap::from_iter(
                added.map(|(key, set, pair)| ((set.name(), name(pair)), (key, pair))),
            )
        });
        for (setting, (key, wanted)) in ours {
            if let Some((_, present)) = theirs
                .get(&setting)
                .filter(|(other, pair)| *other != key && content(pair) != content(wanted))
            {
                self.clash(owner, wanted, present);
            }
        }
    }

    fn clash(&mut self, owner: &str, wanted: &Element, present: &Element) {
        let name = name(wanted).unwrap_or(wanted.name());
        let [ours, theirs] = [wanted, present].map(|side| {
            if side.name() == "nvpair" {
                return describe::setting(name, side.attr("value"));
            }
            let differing = side
                .attrs()
                .filter(|(a, _)| wanted.attr(a) != present.attr(a));
            differing.fold(name.to_owned(), |text, (a, value)| {
                format!("{text} {}", describe::setting(a, Some(value)))
            })
        });
        self.conflicts.push(format!(
            "{owner}{ours} in the file, {theirs} in the cluster"
        ));
    }
}

fn is_container(element: &Element) -> bool {
    CONTAINERS.contains(&element.name())
        && element.attr("id-ref").is_none()
        && element.child("rule").is_none()
}

/// Settings and nodes go by their names, because tools choose their ids.
fn name(element: &Element) -> Option<&str> {
    let own = match element.name() {
        "nvpair" => element.attr("name"),
        "node" => element.attr("uname"),
        _ => None,
    };
    own.or(element.id()).or(element.attr("id-ref"))
}

/// The children of the element with this key, each with its own.
fn keyed(key: Checksum, parent: &Element) -> Vec<(Checksum, &Element)> {
    let mut taken = BTreeSet::new();
    let children = parent.children().map(|child| {
        let mut key = checksum([
            &key[..],
            child.name().as_bytes(),
            name(child).unwrap_or_default().as_bytes(),
        ]);
        while !taken.insert(key) {
            key = checksum([&key[..]]);
        }
        (key, child)
    });
    children.collect()
}

fn content(element: &Element) -> Checksum {
    let attributes: BTreeSet<_> = element.attrs().filter(|(name, _)| *name != "id").collect();
    checksum(
        attributes
            .into_iter()
            .flat_map(|(name, value)| [name.as_bytes(), value.as_bytes()]),
    )
}

/// The entry of a base for the order of an element's children, if that matters.
fn order(key: Checksum, element: &Element) -> Option<(Checksum, Checksum)> {
    let members = element
        .children()
        .filter(|child| !is_container(child))
        .filter_map(name);
    ORDERED.contains(&element.name()).then(|| {
        (
            checksum([&key[..], b"order"]),
            checksum(members.map(str::as_bytes)),
        )
    })
}

/// The keys of `leading` in their order, with each key that only `other` has behind its predecessor there.
fn interleaved(leading: &[(Checksum, &Element)], other: &[(Checksum, &Element)]) -> Vec<Checksum> {
    let mut ranks: BTreeMap<Checksum, (usize, usize)> = leading
        .iter()
        .zip(1..)
        .map(|((key, _), at)| (*key, (at, 0)))
        .collect();
    let mut last = (0, 0);
    for (key, _) in other {
        last = *ranks.entry(*key).or_insert((last.0, last.1 + 1));
    }
    let mut keys: Vec<Checksum> = ranks.keys().copied().collect();
    keys.sort_by_key(|key| ranks.get(key));
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A group with a member for each word; `a=1` has the type 1.
    fn group(members: &str) -> Element {
        let members = members.split(' ').map(|word| {
            let (id, kind) = word.split_once('=').unwrap_or((word, "0"));
            Element::new("primitive")
                .with_attr("id", id)
                .with_attr("type", kind)
        });
        Element::new("configuration")
            .with_child(members.fold(Element::new("group"), Element::with_child))
    }

    #[test]
    fn each_side_keeps_what_only_it_has_changed() {
        for (wanted, present, result, conflicts) in [
            ("a=1 b", "a b=2", "a=1 b=2", 0),
            ("a b y", "a x b", "a x b y", 0),
            ("a=1 b", "b a", "b a=1", 0),
            ("b a", "a=1 b", "b a=1", 0),
            ("a", "a b x", "a x", 0),
            ("a b", "b", "b", 0),
            ("a=1 b", "a=1 b", "a=1 b", 0),
            ("a=1 b", "a=2 b", "a=1 b", 1),
            ("a=1", "b=2", "a=1", 2),
            ("a b x=1", "a b x=2", "a b x=1", 1),
        ] {
            let merged = three_way(&base_of(&group("a b")), &group(wanted), &group(present));
            assert_eq!(
                (merged.configuration, merged.conflicts.len()),
                (group(result), conflicts),
                "{wanted} into {present}"
            );
        }
    }

    #[test]
    fn an_undo_spares_what_others_have_written_meanwhile() {
        assert_eq!(
            reverted(&group("a b"), &group("a=1 c"), &group("x a=1 c")),
            group("x a b")
        );
    }
}
