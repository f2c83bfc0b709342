//! The location constraints by which a person moves or bans a resource, and the edits that create and remove them.
//!
//! Their ids are Pacemaker's, by which other programs recognise them. Nothing is sent to a cluster here.

use crate::verification::data_loss;
use cib::{
    Element,
    edit::{Action, Operation},
};
use client::{Failure, exit, nodes, resources::Definition, time::Moment};
use scheduler::view::{Kind, NodeIndex, ResourceIndex, Role, View};

/// How the id of a preference for a node begins.
pub(crate) const PREFER: &str = "cli-prefer-";
/// How the id of a ban from a node begins.
pub(crate) const BAN: &str = "cli-ban-";

/// A resource that is about to be moved or banned.
pub struct Move<'a> {
    document: &'a Element,
    view: &'a View,
    index: ResourceIndex,
    id: String,
    role: Role,
}

impl<'a> Move<'a> {
    /// `view` is that of the `document`. With `only_promoted`, the constraints concern only the promoted role.
    pub fn of(
        document: &'a Element,
        view: &'a View,
        resource: ResourceIndex,
        only_promoted: bool,
    ) -> Self {
        Self {
            document,
            view,
            index: resource,
            id: constrained_id(view, resource),
            role: match only_promoted {
                true => Role::Promoted,
                false => Role::Started,
            },
        }
    }

    /// Returns the node that the move starts from: the only one where the resource is active, or promoted.
    ///
    /// # Errors
    /// There is no such node, or more than one.
    pub fn present_node(&self) -> Result<&'a str, Failure> {
        let (view, id) = (self.view, &self.id);
        let (active, promoted) = (view.locations(self.index), promoted_on(view, self.index));
        let resource = view.resources.get(self.index);
        let is_promotable = resource.is_some_and(|r| r.promotable || r.in_promotable);
        let moves_primary = is_promotable && (self.role == Role::Promoted || !promoted.is_empty());
        let nodes = if moves_primary { &promoted } else { &active };
        if let [only] = nodes[..]
            && let Some(node) = view.nodes.get(only)
        {
            return Ok(&node.name);
        }
        let mut count = format!("active in {} locations", active.len());
        let has_instances = resource.is_some_and(|r| matches!(r.kind, Kind::Clone | Kind::Bundle));
        if has_instances && !promoted.is_empty() {
            count += &format!(" (promoted in {})", promoted.len());
        }
        Err(Failure::usage(format!(
            "Resource '{id}' not moved: {count}.\nTo prevent '{id}' from running on a \
             specific location, specify a node.\nTo prevent '{id}' from being promoted at a \
             specific location, specify a node and the --promoted option."
        )))
    }

    /// Checks that a move to this node would move anything.
    ///
    /// # Errors
    /// The resource is already there.
    pub fn check_destination(&self, node: &str) -> Result<(), Failure> {
        if self.present_node().ok() != Some(node) {
            return Ok(());
        }
        let text = format!(
            "Error performing operation: Requested item already exists: {} is already active on {node}",
            self.id
        );
        Err(Failure::new(exit::EXISTS, text))
    }

    /// Returns the edits that send the resource to a node, for good or `until` a time.
    pub fn prefer(&self, node: &str, until: Option<Moment>) -> Vec<Operation> {
        let wish = self.wish(node, until);
        let replaced = locations(self.document).filter(|old| wish.replaces(old));
        let preference = creation(wish.preference(self.document));
        replaced.map(removal).chain([preference]).collect()
    }

    /// Returns the edit that keeps the resource off a node, for good or `until` a time.
    pub fn ban(&self, node: &str, until: Option<Moment>) -> Operation {
        creation(self.wish(node, until).ban())
    }

    fn wish<'w>(&'w self, node: &'w str, until: Option<Moment>) -> Wish<'w> {
        Wish {
            resource: &self.id,
            node,
            role: self.role,
            until,
        }
    }
}

/// Returns the location constraints that move and ban commands have created (`cli-prefer-*` and `cli-ban-*`) for `resource`, or for all
/// resources if it is `None`.
///
/// A constraint matches by its `rsc` attribute or by the resource name in its id. The two can differ if the resource was put into a group after
/// the constraint was created.
pub fn constraints<'d>(document: &'d Element, resource: Option<&str>) -> Vec<&'d Element> {
    let is_meant = |constraint: &&Element| {
        let id = constraint.id().unwrap_or_default();
        is_move_or_ban_constraint(constraint)
            && resource.is_none_or(|resource| {
                constraint.attr("rsc") == Some(resource)
                    || id == preference_id(resource)
                    || id.starts_with(&ban_id(resource, ""))
            })
    };
    locations(document).filter(is_meant).collect()
}

fn is_move_or_ban_constraint(constraint: &Element) -> bool {
    is_preference(constraint) || constraint.id().is_some_and(|id| id.starts_with(BAN))
}

/// Returns the location constraint whose own id is `id`, or that contains a rule with that id.
pub(crate) fn location<'d>(document: &'d Element, id: &str) -> Option<&'d Element> {
    locations(document).find(|it| it.id() == Some(id) || it.find_id(id).is_some())
}

/// Returns the node that a move or ban constraint names, either in its `node` attribute or in a rule that tests `#uname`.
#[must_use]
pub fn node_of(constraint: &Element) -> Option<&str> {
    let in_rule = || {
        let mut parts = constraint.descendants();
        parts
            .find(|e| e.name() == "expression" && e.attr("attribute") == Some("#uname"))?
            .attr("value")
    };
    constraint.attr("node").or_else(in_rule)
}

/// Returns the command line that a user can run to delete the constraint or rule `id`. That is `crm_resource --clear` for a move or ban of an
/// existing resource, and `cibadmin --delete` for anything else.
pub(crate) fn constraint_removal_command(document: &Element, id: &str) -> Vec<String> {
    let own = |words: &[&str]| words.iter().map(|w| (*w).to_owned()).collect();
    let found = document
        .child("configuration")
        .and_then(|it| it.find_id(id));
    let manual = found.filter(|it| it.name() == "rsc_location" && is_move_or_ban_constraint(it));
    let resource = manual.and_then(|it| it.attr("rsc"));
    if let Some(resource) = resource.filter(|it| Definition::find(document, it).is_some()) {
        let node = manual.filter(|it| !is_preference(it)).and_then(node_of);
        return match node.filter(|node| nodes::find(document, node).is_some()) {
            Some(node) => own(&["crm_resource", "--clear", "-r", resource, "-N", node]),
            None => own(&["crm_resource", "--clear", "-r", resource]),
        };
    }
    let name = found.map_or("rsc_location", Element::name);
    let xml = Element::new(name).with_attr("id", id).to_xml_compact();
    own(&[
        "cibadmin",
        "--delete",
        "-o",
        "constraints",
        "--xml-text",
        &xml,
    ])
}

/// Returns whether one of the [`constraints`] is a preference for a node, and not a ban.
pub fn is_preference(constraint: &Element) -> bool {
    constraint.id().is_some_and(|id| id.starts_with(PREFER))
}

/// Returns the edit that removes one of the [`constraints`].
pub fn removal(constraint: &Element) -> Operation {
    let named = Element::new("rsc_location").with_attr("id", constraint.id().unwrap_or_default());
    Operation::new(Action::Delete, Some(named)).in_section("constraints")
}

/// Returns the name that constraints use for a resource: that of its definition, unless its instances are distinguishable.
pub fn constrained_id(view: &View, resource: ResourceIndex) -> String {
    let Some(r) = view.resources.get(resource) else {
        return String::new();
    };
    let top = view.resources.get(view.top_of(resource));
    let is_interchangeable = top.is_some_and(|top| match top.kind {
        Kind::Clone => !top.unique,
        Kind::Bundle => true,
        Kind::Primitive | Kind::Group => false,
    });
    let numbered = r.id.rsplit_once(':');
    let numbered = numbered.filter(|_| is_interchangeable && r.parent.is_some());
    numbered.map_or(r.id.as_str(), |(base, _)| base).to_owned()
}

/// Returns the nodes on which a resource, or any of its instances, is promoted.
pub fn promoted_on(view: &View, resource: ResourceIndex) -> Vec<NodeIndex> {
    let parts = view.primitives(resource).into_iter();
    let parts = parts.filter_map(|part| view.resources.get(part));
    let promoted = parts.filter(|part| part.role == Role::Promoted);
    promoted
        .flat_map(|part| part.running_on.iter().copied())
        .collect()
}

/// What a constraint says about a resource and a node.
pub(crate) struct Wish<'a> {
    pub(crate) resource: &'a str,
    pub(crate) node: &'a str,
    pub(crate) role: Role,
    /// When the constraint expires.
    pub(crate) until: Option<Moment>,
}

impl Wish<'_> {
    /// Returns the constraint that sends the resource to the node.
    pub(crate) fn preference(&self, document: &Element) -> Element {
        let ids = ["rule", "expr", "lifetime-end"]
            .map(|part| format!("{PREFER}{part}-{}", self.resource));
        let location = self.location(&preference_id(self.resource), "INFINITY", &ids);
        data_loss::safe_move(document, location)
    }

    /// Whether the preference takes the place of a constraint: an earlier preference for any node, or the ban from this one.
    pub(crate) fn replaces(&self, constraint: &Element) -> bool {
        let has_id = constraint.id().is_some_and(|id| {
            id == preference_id(self.resource) || id == ban_id(self.resource, self.node)
        });
        let is_own =
            is_move_or_ban_constraint(constraint) && constraint.attr("rsc") == Some(self.resource);
        has_id
            || is_own && (is_preference(constraint) || constraint.attr("node") == Some(self.node))
    }

    fn ban(&self) -> Element {
        let id = ban_id(self.resource, self.node);
        let ids = ["rule", "expr", "lifetime"].map(|part| format!("{id}-{part}"));
        self.location(&id, "-INFINITY", &ids)
    }

    /// Creates a constraint with a node and a score. If it expires, it has a rule with the same effect until then.
    fn location(&self, id: &str, score: &str, ids_in_rule: &[String; 3]) -> Element {
        let constraint = Element::new("rsc_location")
            .with_attr("id", id)
            .with_attr("rsc", self.resource)
            .with_attr("role", self.role.text());
        let Some(until) = self.until else {
            return constraint
                .with_attr("node", self.node)
                .with_attr("score", score);
        };
        let [rule, expression, end] = ids_in_rule;
        let node = Element::new("expression")
            .with_attr("id", expression)
            .with_attr("attribute", "#uname")
            .with_attr("operation", "eq")
            .with_attr("value", self.node)
            .with_attr("type", "string");
        let end = Element::new("date_expression")
            .with_attr("id", end)
            .with_attr("operation", "lt")
            .with_attr("end", until.show());
        let rule = Element::new("rule")
            .with_attr("id", rule)
            .with_attr("score", score)
            .with_attr("boolean-op", "and")
            .with_child(node)
            .with_child(end);
        constraint.with_child(rule)
    }
}

fn preference_id(resource: &str) -> String {
    format!("{PREFER}{resource}")
}

fn ban_id(resource: &str, node: &str) -> String {
    format!("{BAN}{resource}-on-{node}")
}

fn locations(document: &Element) -> impl Iterator<Item = &Element> {
    let configuration = document.child("configuration");
    let constraints = configuration.and_then(|c| c.child("constraints"));
    constraints
        .into_iter()
        .flat_map(|all| all.children_named("rsc_location"))
}

fn creation(constraint: Element) -> Operation {
    let mut edit = Operation::new(Action::Modify, Some(constraint)).in_section("constraints");
    edit.allow_create = true;
    edit
}
