//! The limit for the instances of a clone and the replicas of a bundle. Each one costs time, even if it can run nowhere.

use crate::{
    Element,
    options::clone::{CLONE_MAX, CLONE_NODE_MAX, PROMOTED_MAX},
    value,
};
use std::collections::BTreeMap;

/// The most instances of a clone.
pub const MAX_INSTANCES: u32 = 2_000;

/// The most replicas of a bundle. It is lower because each replica is a node for all others.
pub const MAX_REPLICAS: u32 = 500;

/// Large clusters may have this many for each node, whatever the limit.
const FOR_EACH_NODE: u32 = 10;

/// Beyond the limit, at least this many are created, even if the nodes have room for fewer.
const AT_LEAST: u32 = 100;

/// Returns how many to create, and the end of a message if that is fewer than `wanted`.
///
/// A number beyond the limit mostly means "everywhere", so then only those are created that the nodes have room for.
#[must_use]
pub fn apply(wanted: u32, limit: u32, nodes: u32, per_node: u32) -> (u32, Option<String>) {
    let limit = limit.max(nodes.saturating_mul(FOR_EACH_NODE));
    if wanted <= limit {
        return (wanted, None);
    }
    let used = nodes.saturating_mul(per_node).max(AT_LEAST).min(limit);
    let why = format!("is above the limit of {limit}; using {used}");
    (used, Some(why))
}

/// Counts the primitives that the clones and bundles of a document stand for. Where rules choose among several numbers, the largest counts.
#[must_use]
pub fn count(document: &Element) -> usize {
    let section = |name| document.child("configuration")?.child(name);
    let nodes = section("nodes").map_or(0, |it| it.children().count());
    let nodes = u32::try_from(nodes.max(1)).unwrap_or(u32::MAX);
    let mut meta = Meta::default();
    let defaults = section("rsc_defaults").map(|it| meta.of(document, it));
    let resources = section("resources").into_iter().flat_map(Element::children);
    let counts = resources.map(|resource| {
        let primitives = resource.descendants().filter(|it| it.name() == "primitive");
        let (copies, parts) = match resource.name() {
            "clone" | "master" => {
                let own = meta.of(document, resource);
                let [wanted, per_node] = larger(own, defaults.unwrap_or_default());
                let (wanted, per_node) = (wanted.unwrap_or(nodes), per_node.unwrap_or(1));
                (
                    apply(wanted, MAX_INSTANCES, nodes, per_node).0,
                    primitives.count(),
                )
            }
            "bundle" => (replicas(resource, nodes), PARTS_OF_A_REPLICA),
            _ => (0, 0),
        };
        usize::try_from(copies).map_or(usize::MAX, |it| it.saturating_mul(parts))
    });
    counts.fold(0, usize::saturating_add)
}

/// An address, a container, a connection and the resource inside.
const PARTS_OF_A_REPLICA: usize = 4;

fn replicas(bundle: &Element, nodes: u32) -> u32 {
    let of = |name| bundle.children().find_map(|it| number(it.attr(name)?));
    let wanted = ["replicas", PROMOTED_MAX.name, "masters"]
        .into_iter()
        .find_map(of);
    let per_node = of("replicas-per-host").unwrap_or(1);
    apply(wanted.unwrap_or(1), MAX_REPLICAS, nodes, per_node).0
}

fn number(text: &str) -> Option<u32> {
    u32::try_from(value::integer(text)?).ok()
}

/// The values of `clone-max` and `clone-node-max`.
type Numbers = [Option<u32>; 2];

fn larger(one: Numbers, other: Numbers) -> Numbers {
    [one[0].max(other[0]), one[1].max(other[1])]
}

/// Reads [`Numbers`] from meta attributes.
#[derive(Default)]
struct Meta<'d> {
    /// The numbers of the sets and pairs that an `id-ref` can name. They are collected at the first reference.
    by_id: Option<BTreeMap<&'d str, Numbers>>,
}

impl<'d> Meta<'d> {
    fn of(&mut self, document: &'d Element, owner: &Element) -> Numbers {
        let by_id = &mut self.by_id;
        let mut named = |id: &str| {
            let by_id = by_id.get_or_insert_with(|| all_by_id(document));
            by_id.get(id).copied().unwrap_or_default()
        };
        let sets = owner.children_named("meta_attributes");
        let each = sets.map(|set| numbers(set, &mut named));
        each.fold(Numbers::default(), larger)
    }
}

fn all_by_id(document: &Element) -> BTreeMap<&str, Numbers> {
    let mut found: BTreeMap<&str, Numbers> = BTreeMap::new();
    // A set may refer to a pair, so the pairs come first.
    for kind in ["nvpair", "meta_attributes"] {
        let all = document.children_named("configuration");
        let all = all.flat_map(Element::descendants);
        for element in all.filter(|it| it.name() == kind) {
            let own = numbers(element, &mut |id| {
                found.get(id).copied().unwrap_or_default()
            });
            found.extend(element.id().map(|id| (id, own)));
        }
    }
    found
}

/// Returns the numbers in a set or a pair.
fn numbers(element: &Element, named: &mut dyn FnMut(&str) -> Numbers) -> Numbers {
    if let Some(id) = element.attr("id-ref") {
        return named(id);
    }
    let own = [CLONE_MAX, CLONE_NODE_MAX].map(|option| {
        let is_meant = element.attr("name") == Some(option.name);
        number(element.attr("value").filter(|_| is_meant)?)
    });
    let pairs = element.children_named("nvpair");
    pairs.map(|pair| numbers(pair, named)).fold(own, larger)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_cut_up_to_the_limit() {
        assert_eq!(apply(500, 500, 2, 1), (500, None));
        assert_eq!(apply(700, 500, 70, 10), (700, None));
    }

    #[test]
    fn instances_are_counted_however_their_number_is_given() {
        let of = |resources: &str, defaults: &str| {
            let text = format!(
                r#"<cib><configuration><nodes><node/><node/></nodes><resources>{resources}</resources>
                <rsc_defaults>{defaults}</rsc_defaults></configuration></cib>"#
            );
            count(&Element::parse(&text).unwrap())
        };
        let clone =
            |meta: &str| format!("<clone>{meta}<group><primitive/><primitive/></group></clone>");
        let set = |max: u32| {
            format!(
                r#"<meta_attributes id="s"><nvpair id="p" name="clone-max" value="{max}"/></meta_attributes>"#
            )
        };
        assert_eq!(of("<primitive/>", ""), 0);
        assert_eq!(of(&clone(""), ""), 4);
        assert_eq!(of(&clone(&set(50)), ""), 100);
        assert_eq!(of(&clone(""), &set(50)), 100);
        assert_eq!(of(&clone(&set(1_000_000)), ""), 200);
        for reference in [
            r#"<meta_attributes id-ref="s"/>"#,
            r#"<meta_attributes id="t"><nvpair id-ref="p"/></meta_attributes>"#,
        ] {
            assert_eq!(of(&(clone(reference) + &clone(&set(50))), ""), 200);
        }
        assert_eq!(of(r#"<bundle><podman replicas="7"/></bundle>"#, ""), 28);
    }

    #[test]
    fn beyond_the_limit_the_room_counts() {
        let used = |per_node| apply(501, 500, 2, per_node).0;
        assert_eq!([1, 80, u32::MAX].map(used), [100, 160, 500]);
    }
}
