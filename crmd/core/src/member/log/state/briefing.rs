//! The briefing: the part of the replicated state that a remote node gets instead of the log (safety.md, 44).
//!
//! It names the full members and that node, and has the resources that run there. With their orders, also those that lead through
//! other nodes, that is enough to stop them without a quorum. It has no fence device, and nothing about other remote nodes, so its size does not grow with their number.
//! Which secrets it has is decided by [`Disclosure`].

mod orders;

use super::{MemberState, Replicated};
use crate::evaluate;
use cib::Element;
use protocol::{disclosure::Disclosure, ids::NodeName, member::Member};
use std::collections::{BTreeMap, BTreeSet};

/// The attributes by which a constraint names resources.
pub(crate) const RESOURCE_NAMES: [&str; 4] = ["rsc", "with-rsc", "first", "then"];

impl Replicated {
    /// The briefing for a remote node that has these resources. It changes only with what concerns that node.
    pub(crate) fn briefing(
        &self,
        node: &NodeName,
        resources: &BTreeSet<String>,
        disclosure: &Disclosure,
    ) -> Self {
        let full = self.full_members().iter();
        let others = full.map(|(name, member)| {
            (
                name.clone(),
                MemberState {
                    detached: Vec::new(),
                    ..member.clone()
                },
            )
        });
        let own = self
            .members
            .get(node)
            .map(|own| (node.clone(), own.clone()));
        let members: BTreeMap<_, _> = others.chain(own).collect();
        let mut cib = excerpt(&self.cib, |name| members.contains_key(name), resources);
        disclosure.apply_to_briefing(node, &mut cib);
        let intents = self
            .intents
            .iter()
            .filter(|(_, intent)| intent.target == *node);
        Self {
            digest: evaluate::digest(&cib),
            cib,
            last_raft_id: self.last_raft_id,
            keys: of_members(&self.keys, &members),
            renewals: of_members(&self.renewals, &members),
            witnesses: self.witnesses.clone(),
            intents: intents
                .map(|(id, intent)| (id.clone(), intent.clone()))
                .collect(),
            level: self.level,
            tolerance: self.tolerance,
            plain_majority: self.plain_majority,
            members,
            ..Self::default()
        }
    }

    /// Adds a member that has called a remote node. That is how one without a briefing learns whom to send heartbeats.
    pub(crate) fn introduce(&mut self, member: &Member) {
        // The last id says which members are known to have been removed, and this says nothing about that.
        let last_raft_id = self.last_raft_id;
        self.add_member(member);
        self.last_raft_id = last_raft_id;
        self.sort_members();
    }
}

fn of_members<T: Clone>(
    all: &BTreeMap<NodeName, T>,
    members: &BTreeMap<NodeName, MemberState>,
) -> BTreeMap<NodeName, T> {
    let found = members
        .keys()
        .filter_map(|node| Some((node.clone(), all.get(node)?.clone())));
    found.collect()
}

/// The document with only these nodes and resources. All nodes are listed as members, so that they need no connection.
fn excerpt(
    cib: &Element,
    is_member: impl Fn(&str) -> bool,
    resources: &BTreeSet<String>,
) -> Element {
    let mut excerpt = evaluate::empty_configuration();
    let Some(whole) = cib.child("configuration") else {
        return excerpt;
    };
    let tops = whole
        .child("resources")
        .into_iter()
        .flat_map(Element::children);
    let is_here = |top: &&Element| parts(top).any(|id| resources.contains(id));
    let here: Vec<&Element> = tops.filter(is_here).collect();
    let mut ids: BTreeSet<&str> = here.iter().flat_map(|top| parts(top)).collect();
    let mut orders = orders::through_others(whole, &ids);
    let definitions = here.iter().flat_map(|top| top.descendants().chain([*top]));
    ids.extend(definitions.filter_map(|part| part.attr("template")));
    let has_kept = |tag: &&Element| {
        tag.children()
            .filter_map(Element::id)
            .any(|id| ids.contains(id))
    };
    let tags = whole.child("tags").into_iter().flat_map(Element::children);
    let tags: Vec<&str> = tags.filter(has_kept).filter_map(Element::id).collect();
    ids.extend(tags);
    let is_kept = |part: &Element| part.id().is_some_and(|id| ids.contains(id));

    let mut configuration = whole.clone();
    configuration.retain_children(|section| section.name() != "fencing-topology");
    for section in configuration.children_mut() {
        match section.name() {
            "nodes" => {
                section.retain_children(|node| node.attr("uname").is_some_and(&is_member));
                for node in section
                    .children_mut()
                    .filter(|node| evaluate::is_remote(node))
                {
                    node.remove_attr("type");
                }
            }
            "resources" => {
                section.retain_children(|top| is_kept(top) && top.attr("class") != Some("stonith"))
            }
            "tags" => {
                section.retain_children(is_kept);
                section
                    .children_mut()
                    .for_each(|tag| tag.retain_children(is_kept));
            }
            "constraints" => {
                section.retain_children(|constraint| {
                    let mut named = RESOURCE_NAMES
                        .iter()
                        .filter_map(|name| constraint.attr(name));
                    let mut sets = constraint.children_named("resource_set").peekable();
                    named.all(|id| ids.contains(id))
                        && (sets.peek().is_none() || sets.flat_map(Element::children).any(is_kept))
                });
                for constraint in section.children_mut() {
                    let sets = constraint
                        .children_mut()
                        .filter(|set| set.name() == "resource_set");
                    sets.for_each(|set| set.retain_children(is_kept));
                    constraint
                        .retain_children(|set| set.name() != "resource_set" || !set.is_empty());
                }
                orders.drain(..).for_each(|order| section.push(order));
            }
            _ => {}
        }
    }
    excerpt.retain_children(|_| false);
    excerpt.push(configuration);
    cib.child("status")
        .into_iter()
        .for_each(|tickets| excerpt.push(tickets.clone()));
    excerpt
}

/// The ids of a resource and of those in it.
fn parts(resource: &Element) -> impl Iterator<Item = &str> {
    let is_resource = |part: &&Element| matches!(part.name(), "primitive" | "group");
    let inner = resource.children().filter(is_resource);
    let inner = inner.flat_map(move |part| part.children().filter(is_resource).chain([part]));
    inner.chain([resource]).filter_map(Element::id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_own_resources_and_the_constraints_among_them_are_told() {
        let whole = Element::parse(
            r#"<cib epoch="7"><configuration><crm_config/>
            <nodes><node id="1" uname="a"/><node id="r" uname="r" type="remote"/><node id="s" uname="s" type="remote"/></nodes>
            <resources><primitive id="bmc" class="stonith"/><template id="t"/><template id="u"/>
            <group id="g"><primitive id="db" template="t"/></group><primitive id="web"/><primitive id="mail"/></resources>
            <constraints><rsc_order id="ours" first="g" then="web"/><rsc_order id="theirs" first="g" then="mail"/>
            <rsc_order id="sets"><resource_set id="one"><resource_ref id="mail"/></resource_set>
            <resource_set id="two"><resource_ref id="web"/></resource_set></rsc_order></constraints>
            <fencing-topology><fencing-level id="level"/></fencing-topology></configuration></cib>"#,
        )
        .unwrap();
        let running = ["db", "web", "bmc"].map(str::to_owned).into();
        let told = excerpt(&whole, |node| node != "s", &running);
        let ids: Vec<&str> = told.descendants().filter_map(Element::id).collect();
        assert_eq!(
            ids,
            [
                "1",
                "r",
                "t",
                "g",
                "db",
                "web",
                "ours",
                "sets",
                "two",
                "web",
                "systole-briefing-order-0"
            ]
        );
        let through_mail = told.find_id("systole-briefing-order-0").unwrap();
        assert_eq!(
            ["first", "then"].map(|it| through_mail.attr(it)),
            [Some("g"), Some("web")]
        );
        assert_eq!(told.find_id("r").unwrap().attr("type"), None);
    }
}
