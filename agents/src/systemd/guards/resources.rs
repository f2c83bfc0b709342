//! Reads from a configuration what the guards of one node depend on. It is pure.

use cib::{Element, value::INFINITY};
use scheduler::view::{Kind, NodeIndex, NodeKind, Reading, ResourceIndex, View};
use std::{
    collections::{BTreeMap, BTreeSet},
    iter::successors,
};

/// A primitive that the cluster may run or probe on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resource {
    /// Its id, without an instance number.
    pub id: String,
    /// Its agent, such as `systemd:nginx` or `ocf:heartbeat:nginx`.
    pub agent: String,
    /// Its parameters on this node.
    pub parameters: BTreeMap<String, String>,
    /// On how many nodes it runs.
    pub spread: Spread,
    /// The administrator has taken it out of the cluster's hands: it is unmanaged, or it, this node or the cluster is in maintenance.
    pub is_released: bool,
}

/// On how many nodes a resource runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spread {
    /// It is in no clone.
    OneNode,
    /// It is in a promotable clone.
    Promotable,
    /// It is in another clone.
    PlainClone,
}

/// Returns the resources that concern a node at the moment `now_s` (seconds since the epoch).
///
/// The histories are left out. With them, a resource would also count as unmanaged because its stop has failed, or because another
/// node runs it in maintenance, and then it must not start here.
pub(super) fn of(document: &Element, node: &str, now_s: i64) -> Vec<Resource> {
    let mut document = document.clone();
    for state in document.child_or_insert("status").children_mut() {
        state.retain_children(|it| it.name() != "lrm");
    }
    let (view, mut reading) = (View::of(&document, now_s), Reading::of(&document, now_s));
    let here = view.nodes.find(|it| it.name == node);
    let in_maintenance =
        view.summary.options.maintenance || here.is_some_and(|it| view.nodes[it].maintenance);
    let discovery = Discovery::of(&document, &view);
    let mut all = BTreeMap::new();
    for at in view.top.iter().flat_map(|it| view.primitives(*it)) {
        let (resource, top) = (&view.resources[at], &view.resources[view.top_of(at)]);
        let id = resource.name.split(':').next().unwrap_or_default();
        let spread = match top.kind {
            Kind::Primitive | Kind::Group => Spread::OneNode,
            Kind::Clone if top.promotable => Spread::Promotable,
            Kind::Clone => Spread::PlainClone,
            Kind::Bundle => continue,
        };
        if !all.contains_key(id) && !here.is_some_and(|it| discovery.keeps_away(at, it)) {
            let values = reading.values(id, Some(node)).unwrap_or_default();
            let found = Resource {
                id: id.to_owned(),
                agent: resource.agent.clone(),
                parameters: values.parameters,
                spread,
                is_released: in_maintenance || !resource.managed,
            };
            all.insert(id, found);
        }
    }
    all.into_values().collect()
}

/// Where the cluster neither runs a resource nor looks for it. A unit of the same name is that node's own. A ban alone does not say
/// that: the cluster stops what it finds on a banned node.
struct Discovery<'a> {
    view: &'a View,
    /// The value of `resource-discovery`, by the id of a location constraint or of its rule.
    modes: BTreeMap<&'a str, &'a str>,
    /// The resources that have a constraint with the value `exclusive`.
    exclusive: BTreeSet<ResourceIndex>,
}

impl<'a> Discovery<'a> {
    fn of(document: &'a Element, view: &'a View) -> Self {
        let section = document
            .child("configuration")
            .and_then(|it| it.child("constraints"));
        let mut modes = BTreeMap::new();
        for constraint in section.into_iter().flat_map(Element::children) {
            if let Some(mode) = constraint.attr("resource-discovery") {
                let parts = constraint.children().chain([constraint]);
                modes.extend(parts.filter_map(Element::id).map(|id| (id, mode)));
            }
        }
        let locations = view.locations.iter();
        let exclusive = locations.filter(|it| modes.get(&*it.id) == Some(&"exclusive"));
        let exclusive = exclusive.map(|it| it.resource).collect();
        Self {
            view,
            modes,
            exclusive,
        }
    }

    fn keeps_away(&self, resource: ResourceIndex, node: NodeIndex) -> bool {
        let view = self.view;
        let is_guest = view.nodes[node].kind == NodeKind::Guest;
        if self.modes.is_empty() && !is_guest {
            return false;
        }
        let line = Vec::from_iter(successors(Some(resource), |it| view.resources[*it].parent));
        let locations = view.locations.iter();
        let own =
            Vec::from_iter(locations.filter(|it| it.node == node && line.contains(&it.resource)));
        let has = |mode| own.iter().any(|it| self.modes.get(&*it.id) == Some(&mode));
        let is_for_others = line.iter().any(|it| self.exclusive.contains(it)) && !has("exclusive");
        let is_banned = own.iter().any(|it| it.score <= -INFINITY)
            || own.is_empty() && !view.summary.options.symmetric;
        is_for_others || is_banned && (is_guest || has("never"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEB: &str = r#"<primitive id="web" class="systemd" type="nginx"/>"#;

    fn set(kind: &str, name: &str, value: &str) -> String {
        format!(
            r#"<{kind} id="{name}-set"><nvpair id="{name}" name="{name}" value="{value}"/></{kind}>"#
        )
    }

    /// Returns what alpha and beta make of a cluster in which `web` runs on alpha. A released resource has a star.
    fn seen(options: &str, of_alpha: &str, resources: &str, constraints: &str) -> [String; 2] {
        let state = |id, name, history| {
            format!(
                r#"<node_state id="{id}" uname="{name}" in_ccm="true" crmd="online" join="member" expected="member">{history}</node_state>"#
            )
        };
        let history = r#"<lrm id="1"><lrm_resources><lrm_resource id="web" class="systemd" type="nginx"><lrm_rsc_op id="web_last_0"
            operation="start" call-id="1" rc-code="0" op-status="0" interval="0"/></lrm_resource></lrm_resources></lrm>"#;
        let text = format!(
            r#"<cib have-quorum="1"><configuration><crm_config>{options}</crm_config><nodes><node id="1" uname="alpha">{of_alpha}</node>
            <node id="2" uname="beta"/></nodes><resources>{resources}</resources><constraints>{constraints}</constraints></configuration>
            <status>{}{}</status></cib>"#,
            state(1, "alpha", history),
            state(2, "beta", "")
        );
        let document = Element::parse(&text).unwrap();
        let show = |it: Resource| {
            format!(
                "{} {:?}{}",
                it.id,
                it.spread,
                if it.is_released { "*" } else { "" }
            )
        };
        ["alpha", "beta"].map(|node| of(&document, node, 0).into_iter().map(show).collect())
    }

    #[test]
    fn maintenance_releases_a_resource_only_where_it_applies() {
        let (held, released) = ("web OneNode", "web OneNode*");
        assert_eq!(seen("", "", WEB, ""), [held, held]);
        let cluster = set("cluster_property_set", "maintenance-mode", "true");
        assert_eq!(seen(&cluster, "", WEB, ""), [released, released]);
        let node = set("instance_attributes", "maintenance", "true");
        assert_eq!(seen("", &node, WEB, ""), [released, held]);
        for (name, value) in [("is-managed", "false"), ("maintenance", "true")] {
            let group = format!(
                r#"<group id="g">{}{WEB}</group>"#,
                set("meta_attributes", name, value)
            );
            assert_eq!(seen("", "", &group, ""), [released, released], "{name}");
        }
    }

    #[test]
    fn a_clone_counts_once_and_a_removed_resource_not_at_all() {
        for (promotable, expected) in [("false", "web PlainClone"), ("true", "web Promotable")] {
            let meta = set("meta_attributes", "promotable", promotable);
            let clone = format!(r#"<clone id="c">{meta}<group id="g">{WEB}</group></clone>"#);
            assert_eq!(seen("", "", &clone, ""), [expected, expected]);
        }
        assert_eq!(seen("", "", "", ""), ["", ""]);
    }

    #[test]
    fn a_node_keeps_its_own_unit_only_if_the_cluster_does_not_look_there() {
        let with = |mode: &str, rest: &str| {
            let constraint = format!(
                r#"<rsc_location id="l" rsc="g" resource-discovery="{mode}" {rest}</rsc_location>"#
            );
            seen(
                "",
                "",
                &format!(r#"<group id="g">{WEB}</group>"#),
                &constraint,
            )
            .map(|it| !it.is_empty())
        };
        let ban = r#"node="beta" score="-INFINITY">"#;
        let rule = r##"><rule id="r" score="-INFINITY"><expression id="e" attribute="#uname" operation="ne" value="alpha"/></rule>"##;
        assert_eq!(with("always", ban), [true, true]);
        assert_eq!(with("never", ban), [true, false]);
        assert_eq!(with("never", rule), [true, false]);
        assert_eq!(with("never", r#"node="beta" score="5">"#), [true, true]);
        assert_eq!(
            with("exclusive", r#"node="alpha" score="0">"#),
            [true, false]
        );
    }
}
