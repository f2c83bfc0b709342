//! Holds: what keeps a copy that may be old from being promoted, and a ticket that may be revoked from counting (safety.md, 36).
//!
//! A hold only forbids. Those of promotions are ordinary constraints, as with DRBD's own fencing, so every tool shows them and a
//! person can delete them. This file reads and writes them; `lead/holds.rs` decides when.

pub(crate) mod carried;
pub(crate) mod tickets;

use cib::{
    Element,
    agents::{Agent, Capability},
    options::clone,
    schema::SchemaVersion,
};
use protocol::{
    holds::{AWAITING, OUTDATING},
    ids::NodeName,
};
use std::collections::BTreeSet;

/// What a hold of promotions says about the nodes that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// They may have newer data, so nothing is promoted until they are back.
    Awaits,
    /// A primary has served without them while most members were away, so they are not promoted.
    Outdates,
    /// Only this node is promoted. Release 0.2.0 wrote these, and they end when that has happened.
    Allows,
}

impl Kind {
    /// How the ids of its constraints begin.
    fn prefix(self) -> &'static str {
        match self {
            Self::Awaits | Self::Allows => AWAITING,
            Self::Outdates => OUTDATING,
        }
    }
}

/// A hold of the promotions of one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hold {
    pub(crate) kind: Kind,
    pub(crate) id: String,
    pub(crate) resource: String,
    /// The generation in which it began.
    pub(crate) generation: u64,
    pub(crate) nodes: BTreeSet<NodeName>,
}

impl Hold {
    /// Reads a constraint, if it is a hold.
    pub(crate) fn read(constraint: &Element) -> Option<Self> {
        let id = constraint.id()?;
        let mut kinds = [Kind::Awaits, Kind::Outdates].into_iter();
        let kind = kinds.find(|kind| id.starts_with(kind.prefix()))?;
        let expressions = constraint.child("rule")?.children();
        let expressions: Vec<&Element> = expressions.collect();
        let allows = expressions
            .iter()
            .any(|e| e.attr("operation") == Some("ne"));
        let names = expressions.iter().filter_map(|e| e.attr("value"));
        Some(Self {
            kind: if allows { Kind::Allows } else { kind },
            id: id.to_owned(),
            resource: constraint.attr("rsc")?.to_owned(),
            generation: id.rsplit('-').next()?.parse().unwrap_or(0),
            nodes: names.map(NodeName::from).collect(),
        })
    }

    /// Whether it names nodes whose copies may be empty. Unlike others of its kind, it does not show that a primary has served.
    pub(crate) fn is_for_new_nodes(&self) -> bool {
        self.id == id_for_new_nodes(&self.resource, self.generation)
    }

    /// The constraint. One that awaits nodes applies to all, and names those only for the record.
    fn constraint(&self, role: &str) -> Element {
        let id = &self.id;
        let expression = |suffix: &str, operation: &str| {
            Element::new("expression")
                .with_attr("id", format!("{id}-{suffix}"))
                .with_attr("attribute", "#uname")
                .with_attr("operation", operation)
        };
        let all = (self.kind == Kind::Awaits).then(|| expression("nodes", "defined"));
        let named = self.nodes.iter().enumerate();
        let named =
            named.map(|(at, node)| expression(&format!("node{at}"), "eq").with_attr("value", node));
        let rule = Element::new("rule")
            .with_attr("id", format!("{id}-rule"))
            .with_attr("role", role)
            .with_attr("score", "-INFINITY")
            .with_attr("boolean-op", "or");
        Element::new("rsc_location")
            .with_attr("id", id)
            .with_attr("rsc", &self.resource)
            .with_child(all.into_iter().chain(named).fold(rule, Element::with_child))
    }
}

fn id_for_new_nodes(resource: &str, generation: u64) -> String {
    format!("{OUTDATING}new-nodes-{resource}-{generation}")
}

/// A resource that can be promoted.
#[derive(Clone, Debug)]
pub(crate) struct Promotable {
    pub(crate) id: String,
    /// The ids of its primitives.
    pub(crate) primitives: Vec<String>,
    /// The one whose agent may give a promotion score to a copy without the data, if any.
    pub(crate) credulous: Option<Credulous>,
    /// The nodes from which it is banned for good, such as one that only votes. The bans of `crm_resource` come and go.
    pub(crate) banned: BTreeSet<NodeName>,
}

/// A primitive whose copies count as current only when an observer says so.
#[derive(Clone, Debug)]
pub(crate) struct Credulous {
    pub(crate) id: String,
    /// The command with which the observer asks.
    pub(crate) question: &'static str,
}

impl Credulous {
    fn of(primitive: &Element) -> Option<Self> {
        let agent = Some(Agent::of(primitive)).filter(|it| it.has(Capability::ScoresAnyCopy))?;
        Some(Self {
            id: primitive.id()?.to_owned(),
            question: agent.observed_with()?,
        })
    }
}

/// The holds in a configuration, and the resources that can have them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Holds {
    pub(crate) all: Vec<Hold>,
    pub(crate) promotables: Vec<Promotable>,
}

impl Holds {
    pub(crate) fn of(cib: &Element) -> Self {
        let resources = section(cib, "resources").filter(|resource| is_promotable(cib, resource));
        let promotables = resources.filter_map(|resource| {
            let id = resource.id()?;
            let primitives = resource.descendants().filter(|e| e.name() == "primitive");
            let bans = section(cib, "constraints").filter(|ban| {
                ["rsc", "score", "role"].map(|name| ban.attr(name))
                    == [Some(id), Some("-INFINITY"), None]
                    && ban.id().is_some_and(|id| !id.starts_with("cli-"))
            });
            let mut all = section(cib, "constraints");
            let remotes = all.any(|ban| ban.attr("rsc") == Some(id) && bans_remote_nodes(ban));
            let remotes = remotes.then(|| cib::remote::connected(cib).into_keys());
            Some(Promotable {
                id: id.to_owned(),
                credulous: resource.descendants().find_map(Credulous::of),
                primitives: primitives
                    .filter_map(|e| Some(e.id()?.to_owned()))
                    .collect(),
                banned: bans
                    .filter_map(|ban| ban.attr("node"))
                    .chain(remotes.into_iter().flatten())
                    .map(NodeName::from)
                    .collect(),
            })
        });
        Self {
            all: section(cib, "constraints").filter_map(Hold::read).collect(),
            promotables: promotables.collect(),
        }
    }

    /// The holds of a resource that are of this kind.
    pub(crate) fn on<'a>(
        &'a self,
        resource: &'a str,
        kind: Kind,
    ) -> impl Iterator<Item = &'a Hold> + Clone {
        self.all
            .iter()
            .filter(move |hold| hold.resource == resource && hold.kind == kind)
    }

    /// A hold that waits for a node, and that a change would delete together with its resource. If that were added again, an old
    /// copy could be promoted.
    pub(crate) fn dropped_by(&self, new: &Element) -> Option<&Hold> {
        let mut waiting = self.all.iter().filter(|hold| hold.kind != Kind::Outdates);
        waiting.find(|hold| new.find_id(&hold.resource).is_none())
    }

    /// The nodes that they name.
    pub(crate) fn named(&self, resource: &str, kind: Kind) -> BTreeSet<NodeName> {
        self.on(resource, kind)
            .flat_map(|hold| hold.nodes.iter().cloned())
            .collect()
    }

    /// The hold of a generation, with these nodes added; `None` if it names them all.
    pub(crate) fn widened<'a>(
        &self,
        resource: &Promotable,
        kind: Kind,
        generation: u64,
        nodes: impl Iterator<Item = &'a NodeName>,
    ) -> Option<Hold> {
        let id = format!("{}{}-{generation}", kind.prefix(), resource.id);
        self.widened_by_id(id, resource, kind, generation, nodes)
    }

    /// The same for nodes that have just joined. They have a hold of their own, so that a person can end the others and keep this one.
    pub(crate) fn widened_for_new<'a>(
        &self,
        resource: &Promotable,
        generation: u64,
        nodes: impl Iterator<Item = &'a NodeName>,
    ) -> Option<Hold> {
        let id = id_for_new_nodes(&resource.id, generation);
        self.widened_by_id(id, resource, Kind::Outdates, generation, nodes)
    }

    fn widened_by_id<'a>(
        &self,
        id: String,
        resource: &Promotable,
        kind: Kind,
        generation: u64,
        nodes: impl Iterator<Item = &'a NodeName>,
    ) -> Option<Hold> {
        let mut hold = self
            .all
            .iter()
            .find(|hold| hold.id == id)
            .cloned()
            .unwrap_or(Hold {
                kind,
                id,
                resource: resource.id.clone(),
                generation,
                nodes: BTreeSet::new(),
            });
        let before = hold.nodes.len();
        hold.nodes.extend(
            nodes
                .filter(|node| !resource.banned.contains(*node))
                .cloned(),
        );
        (hold.nodes.len() > before).then_some(Hold { kind, ..hold })
    }
}

/// Whether a constraint keeps its resource off every node that is no full member.
fn bans_remote_nodes(constraint: &Element) -> bool {
    constraint.children_named("rule").any(|rule| {
        let is_meant = |condition: &Element| {
            ["attribute", "operation", "value"].map(|name| condition.attr(name))
                == ["#kind", "ne", "cluster"].map(Some)
        };
        [
            rule.attr("score"),
            rule.attr("role"),
            constraint.attr("role"),
        ] == [Some("-INFINITY"), None, None]
            && rule.children().all(is_meant)
    })
}

/// Writes a hold into a configuration. One that names nobody is removed.
pub(crate) fn write(cib: &mut Element, hold: &Hold) {
    let version = cib.attr("validate-with").and_then(SchemaVersion::from_name);
    let is_old = version.is_some_and(|version| version < SchemaVersion(3, 7));
    let constraints = cib
        .child_or_insert("configuration")
        .child_or_insert("constraints");
    constraints.retain_children(|constraint| constraint.id() != Some(&hold.id));
    if !hold.nodes.is_empty() {
        constraints.push(hold.constraint(if is_old { "Master" } else { "Promoted" }));
    }
}

/// Puts back the holds that a replacement has left out, while their resources remain. A file that was written before a hold began
/// does not mean to give up any data.
pub(crate) fn keep(old: &Element, new: &mut Element) {
    let is_left_out = |constraint: &&Element| {
        Hold::read(constraint).is_some_and(|hold| {
            new.find_id(&hold.id).is_none() && new.find_id(&hold.resource).is_some()
        })
    };
    let left_out = Vec::from_iter(section(old, "constraints").filter(is_left_out).cloned());
    for constraint in left_out {
        let configuration = new.child_or_insert("configuration");
        configuration
            .child_or_insert("constraints")
            .push(constraint);
    }
}

/// The children of a section of the configuration.
pub(crate) fn section<'a>(
    cib: &'a Element,
    name: &str,
) -> impl Iterator<Item = &'a Element> + use<'a> {
    let section = cib.child("configuration").and_then(|c| c.child(name));
    section.into_iter().flat_map(Element::children)
}

/// The element that one with an `id-ref` stands for.
pub(crate) fn resolved<'a>(cib: &'a Element, e: &'a Element) -> &'a Element {
    e.attr("id-ref").and_then(|id| cib.find_id(id)).unwrap_or(e)
}

/// Errs on the side of a hold: any set that may apply counts, whatever its rule.
fn is_promotable(cib: &Element, resource: &Element) -> bool {
    let says_so = |pair: &Element| {
        pair.attr("name") == Some("promotable")
            && pair.attr("value").and_then(cib::value::boolean) == Some(true)
    };
    match resource.name() {
        "master" => true,
        "clone" => {
            let sets = resource
                .children_named("meta_attributes")
                .chain(section(cib, "rsc_defaults"));
            let mut pairs = sets.flat_map(|set| resolved(cib, set).children());
            pairs.any(|pair| says_so(resolved(cib, pair)))
        }
        "bundle" => {
            let mut most = resource
                .children()
                .filter_map(|c| c.attr(clone::PROMOTED_MAX.name).or(c.attr("masters")));
            most.any(|number| number != "0")
        }
        _ => false,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A configuration with the promotable resource `db-clone` and these properties and constraints.
    pub(crate) fn configuration(properties: &str, constraints: &str) -> Element {
        Element::parse(&format!(
            r#"<cib epoch="1"><configuration><crm_config><cluster_property_set id="set">{properties}</cluster_property_set></crm_config>
            <nodes><node id="1" uname="a"/></nodes><resources><clone id="db-clone"><meta_attributes id="m">
            <nvpair id="p" name="promotable" value="true"/></meta_attributes><primitive id="db"/></clone></resources>
            <constraints>{constraints}</constraints></configuration></cib>"#
        ))
        .unwrap()
    }

    #[test]
    fn a_hold_is_read_as_it_was_written_and_leaves_out_banned_nodes() {
        let ban = r#"<rsc_location id="never" rsc="db-clone" node="c" score="-INFINITY"/>"#;
        for kind in [Kind::Awaits, Kind::Outdates] {
            let mut cib = configuration("", ban);
            let nodes = ["a", "b", "c"].map(NodeName::from);
            let widened =
                |holds: &Holds| holds.widened(&holds.promotables[0], kind, 7, nodes.iter());
            let hold = widened(&Holds::of(&cib)).unwrap();
            assert_eq!(hold.nodes, ["a".into(), "b".into()].into());
            write(&mut cib, &hold);
            assert_eq!(Holds::of(&cib).all, [hold]);
            assert_eq!(widened(&Holds::of(&cib)), None);
        }
    }

    #[test]
    fn a_resource_that_keeps_off_remote_nodes_has_no_copy_there_to_hold() {
        let ban = r##"<rsc_location id="members" rsc="db-clone"><rule id="r" score="-INFINITY">
            <expression id="e" attribute="#kind" operation="ne" value="cluster"/></rule></rsc_location>"##;
        for (constraints, banned) in [(ban, 1), ("", 0)] {
            let mut cib = configuration("", constraints);
            let resources = cib
                .child_or_insert("configuration")
                .child_or_insert("resources");
            resources.push(cib::remote::connection("far"));
            assert_eq!(Holds::of(&cib).promotables[0].banned.len(), banned);
        }
    }

    #[test]
    fn a_waiting_hold_goes_with_its_resource_but_not_with_the_whole_configuration() {
        let mut cib = configuration("", "");
        let (holds, node) = (Holds::of(&cib), NodeName::from("c"));
        let hold = holds.widened(&holds.promotables[0], Kind::Awaits, 3, [&node].into_iter());
        write(&mut cib, &hold.unwrap());
        let holds = Holds::of(&cib);
        assert!(holds.dropped_by(&configuration("", "")).is_none());
        assert!(holds.dropped_by(&Element::new("cib")).is_some());
    }

    #[test]
    fn a_replacement_keeps_the_holds_of_the_resources_that_remain() {
        let (mut held, node) = (configuration("", ""), NodeName::from("c"));
        let holds = Holds::of(&held);
        let hold = holds.widened(
            &holds.promotables[0],
            Kind::Outdates,
            3,
            [&node].into_iter(),
        );
        write(&mut held, &hold.unwrap());
        for (mut new, expected) in [
            (configuration("", ""), held.clone()),
            (held.clone(), held.clone()),
            (Element::new("cib"), Element::new("cib")),
        ] {
            keep(&held, &mut new);
            assert_eq!(new, expected);
        }
    }

    #[test]
    fn a_hold_of_the_last_release_is_recognised() {
        let old = r##"<rsc_location id="systole-stale-data-db-clone-3" rsc="db-clone"><rule id="r" role="Promoted" score="-INFINITY">
            <expression id="e" attribute="#uname" operation="ne" value="c"/></rule></rsc_location>"##;
        let holds = Holds::of(&configuration("", old));
        assert_eq!(holds.named("db-clone", Kind::Allows), ["c".into()].into());
    }
}
