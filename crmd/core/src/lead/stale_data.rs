//! Holds promotions back after a generation has begun without members that may have newer data (safety.md, 36).
//!
//! The hold is an ordinary constraint, as with DRBD's own fencing, so every tool shows it and a person can remove it.

use super::Lead;
use crate::{
    entry::Entry,
    generation::STALE_DATA,
    ids::NodeName,
    member::{
        Facts,
        concerns::{CERTAIN_MS, Finding, finding},
    },
};
use cib::{Element, options::clone, schema::SchemaVersion};

/// How the ids of these constraints begin.
const PREFIX: &str = "systole-stale-data-";

impl Lead<'_> {
    /// Adds the constraints that a new generation needs, and removes one when the node with the newest data is promoted.
    pub(super) fn hold_promotions(&mut self) {
        let me = self.local.me().clone();
        if self.local.state.lineage.ahead().is_empty() {
            if self.local.state.lineage.has_forked() && self.once("", "stale data") {
                let ended = holds(self.local).find(|hold| is_promoted_as_allowed(self.local, hold));
                if let Some(id) = ended.and_then(Element::id) {
                    let hold = Element::new("rsc_location").with_attr("id", id);
                    self.change_own(&me, "constraints", "delete", &hold);
                }
            }
        } else if self.once("", "stale data") {
            let missing = missing_holds(self.local, promoted_role(&self.local.state.cib));
            if missing.children().next().is_some() {
                self.change_own(&me, "constraints", "modify", &missing);
            } else {
                self.propose(Entry::PromotionsHeld);
            }
        }
    }
}

/// The promotions that wait for a person.
pub(super) fn concerns(facts: &Facts) -> impl Iterator<Item = Finding> {
    holds(facts).filter_map(|hold| {
        let (id, resource) = (hold.id()?, hold.attr("rsc")?);
        let (who, first) = match allowed_node(hold) {
            Some(node) if facts.is_present(&node.into()) => (node, format!("see what keeps it from being promoted on {node}: systole explain {resource}")),
            Some(node) => (node, format!("start {node}, which is then promoted")),
            None => ("another node", "start the other nodes, and make sure that the one with the newest data has the highest promotion score".to_owned()),
        };
        let what = format!("{resource} is not promoted, because {who} may have run alone and have newer data");
        let next = format!("{first}; to allow a promotion anywhere, which may lose that data: cibadmin --delete --xml-text '<rsc_location id=\"{id}\"/>'");
        let node = allowed_node(hold).map_or_else(|| facts.me().clone(), NodeName::from);
        Some(finding(STALE_DATA, &node, CERTAIN_MS, what, next).hidden())
    })
}

fn section<'a>(facts: &'a Facts, name: &str) -> impl Iterator<Item = &'a Element> + use<'a> {
    let section = facts
        .state
        .cib
        .child("configuration")
        .and_then(|c| c.child(name));
    section.into_iter().flat_map(Element::children)
}

fn holds(facts: &Facts) -> impl Iterator<Item = &Element> {
    let all = section(facts, "constraints").take_while(|_| facts.state.lineage.has_forked());
    all.filter(|constraint| constraint.id().is_some_and(|id| id.starts_with(PREFIX)))
}

/// A `<constraints>` section with a hold for each promotable resource that has none for this generation.
fn missing_holds(facts: &Facts, role: &str) -> Element {
    let (cib, lineage) = (&facts.state.cib, &facts.state.lineage);
    let promotable = section(facts, "resources").filter(|resource| is_promotable(facts, resource));
    let holds = promotable.filter_map(Element::id).filter_map(|resource| {
        let id = format!("{PREFIX}{resource}-{}", lineage.generation());
        let nodes = Element::new("expression")
            .with_attr("id", format!("{id}-nodes"))
            .with_attr("attribute", "#uname");
        // Of several absent nodes, nobody knows which one ran last.
        let ahead = lineage
            .ahead()
            .iter()
            .filter(|node| !never_runs(facts, resource, node));
        let nodes = match Vec::from_iter(ahead)[..] {
            [] => return None,
            [only] => nodes.with_attr("operation", "ne").with_attr("value", only),
            _ => nodes.with_attr("operation", "defined"),
        };

        let rule = Element::new("rule")
            .with_attr("id", format!("{id}-rule"))
            .with_attr("role", role)
            .with_attr("score", "-INFINITY");
        let hold = Element::new("rsc_location")
            .with_attr("id", &id)
            .with_attr("rsc", resource);
        cib.find_id(&id)
            .is_none()
            .then(|| hold.with_child(rule.with_child(nodes)))
    });
    holds.fold(Element::new("constraints"), Element::with_child)
}

/// Whether a resource is banned from a node for good, as from one that only votes. The bans of `crm_resource` come and go.
fn never_runs(facts: &Facts, resource: &str, node: &str) -> bool {
    section(facts, "constraints").any(|ban| {
        ["rsc", "node", "score", "role"].map(|name| ban.attr(name))
            == [Some(resource), Some(node), Some("-INFINITY"), None]
            && ban.id().is_some_and(|id| !id.starts_with("cli-"))
    })
}

/// The name of the promoted role in the schema of a configuration.
fn promoted_role(cib: &Element) -> &'static str {
    let version = cib.attr("validate-with").and_then(SchemaVersion::from_name);
    if version.is_some_and(|version| version < SchemaVersion(3, 7)) {
        "Master"
    } else {
        "Promoted"
    }
}

/// Errs on the side of a hold: any set that may apply counts, whatever its rule.
fn is_promotable(facts: &Facts, resource: &Element) -> bool {
    let resolved = |e: &'_ Element| {
        e.attr("id-ref")
            .and_then(|id| facts.state.cib.find_id(id))
            .unwrap_or(e)
            .clone()
    };
    let says_so = |pair: Element| {
        pair.attr("name") == Some("promotable")
            && pair.attr("value").and_then(cib::value::boolean) == Some(true)
    };
    match resource.name() {
        "master" => true,
        "clone" => {
            let sets = resource
                .children_named("meta_attributes")
                .chain(section(facts, "rsc_defaults"));
            sets.map(resolved)
                .any(|set| set.children().map(resolved).any(says_so))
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

fn allowed_node(hold: &Element) -> Option<&str> {
    hold.child("rule")?.child("expression")?.attr("value")
}

fn is_promoted_as_allowed(facts: &Facts, hold: &Element) -> bool {
    let status = allowed_node(hold).and_then(|node| facts.status_of(node));
    let resource = section(facts, "resources").find(|r| r.id() == hold.attr("rsc"));
    status.zip(resource).is_some_and(|(status, resource)| {
        let mut histories = resource
            .descendants()
            .filter_map(|e| status.resources.get(e.id()?));
        histories.any(|history| {
            scheduler::history::is_promoted(history)
                && !crate::history::is_pending(history)
                && !history.children().any(scheduler::history::tells_of_failure)
        })
    })
}
