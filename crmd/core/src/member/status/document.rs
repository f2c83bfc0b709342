//! Combines configuration and status into the one document that tools show and the scheduler reads.

use crate::{
    history::{self, FEATURE_SET},
    status::HeldStatus,
};
use cib::{Element, remote::SecretFileParameter};
use protocol::{
    request::{PRIVATE, set_and_name},
    standing::{Standing, standing_marks},
};
use std::{borrow::Cow, collections::BTreeSet, iter::once};

/// A node as the document shows it.
#[derive(Debug)]
pub(crate) struct Shown<'a> {
    /// Its name.
    pub name: &'a str,
    /// Its id, as in `<node id>`.
    pub id: String,
    /// Its standing.
    pub standing: Standing,
    /// It is a remote node.
    pub is_remote: bool,
    /// Its status, if known.
    pub status: Option<Cow<'a, HeldStatus>>,
}

/// Builds the document: `cib` (the configuration, and any tickets) with `have-quorum`, `dc-uuid` and a status section.
/// `unseen` are the states of remote nodes that have never been admitted.
pub(crate) fn assemble(
    cib: &Element,
    nodes: &[Shown<'_>],
    unseen: Vec<Element>,
    coordinator_id: Option<&str>,
    quorate: bool,
) -> Element {
    let mut document = cib.clone();
    document.set_attr("have-quorum", if quorate { "1" } else { "0" });
    if let Some(id) = coordinator_id {
        document.set_attr("dc-uuid", id);
    }
    let mut status = Element::new("status");
    let elsewhere = started_elsewhere(cib, nodes);
    for node in nodes {
        let mut state = node_state(node);
        if is_lost(node) {
            let lrm = state.child_mut("lrm");
            let lrm = lrm.and_then(|l| l.child_mut("lrm_resources")).into_iter();
            // That a resource was stopped there spares its next start the wait for a remote node's fencing.
            let is_outdated = |h: &Element| {
                h.id().is_some_and(|id| elsewhere.contains(id))
                    && (scheduler::history::is_running(h) || history::is_pending(h))
            };
            lrm.for_each(|l| l.retain_children(|h| !is_outdated(h)));
        }
        status.push(state);
    }
    unseen.into_iter().for_each(|state| status.push(state));
    let tickets = cib.child("status").and_then(|s| s.child("tickets"));
    let kept = tickets
        .into_iter()
        .chain(SecretFileParameter::find_list_element(cib));
    kept.for_each(|part| status.push(part.clone()));
    document.retain_children(|c| c.name() != "status");
    document.push(status);
    document
}

/// Resources that may run only once and were started, or found running, on a working member. If a lost node also ran
/// one, it was taken over without proof while fencing was disabled. If it still counted as running there, the active
/// instance would be restarted once fencing is enabled again and the lost node is fenced.
fn started_elsewhere<'a>(cib: &Element, nodes: &'a [Shown<'_>]) -> BTreeSet<&'a str> {
    if !nodes.iter().any(is_lost) {
        return BTreeSet::new();
    }
    let configuration = cib.child("configuration");
    let resources = configuration.and_then(|c| c.child("resources"));
    let tops = resources.into_iter().flat_map(Element::children);
    let single = tops.filter(|top| ["primitive", "group"].contains(&top.name()));
    let parts = single.flat_map(|top| once(top).chain(top.children()));
    let runs_once: BTreeSet<&str> = parts.filter_map(Element::id).collect();
    let online = nodes.iter().filter(|n| n.standing == Standing::Online);
    let histories = online.filter_map(|n| n.status.as_ref()).flat_map(|s| {
        s.resources
            .running()
            .filter_map(|id| s.resources.get_key_value(id))
    });
    let brought_up = |e: &Element| {
        let operation = e.attr("operation");
        matches!(operation, Some("start" | "monitor")) && e.attr("rc-code") == Some("0")
    };
    let started = histories.filter(|(id, history)| {
        runs_once.contains(id.as_str())
            && !history::is_pending(history)
            && history.children().any(brought_up)
    });
    started.map(|(id, _)| id.as_str()).collect()
}

fn is_lost(node: &Shown<'_>) -> bool {
    matches!(node.standing, Standing::Unclean | Standing::Held)
}

/// Gives a node a transient attribute in the document for a decision. `cause` is a word for the attribute's id.
pub(crate) fn set_for_decision(
    document: &mut Element,
    node: &str,
    cause: &str,
    (name, value): (&str, &str),
) {
    let states = document.child_mut("status").into_iter();
    let mut states = states.flat_map(Element::children_mut);
    if let Some(state) = states.find(|s| s.attr("uname") == Some(node)) {
        let pair = Element::nvpair(format!("status-{node}-{cause}"), name, value);
        let transient = state.child_or_insert("transient_attributes");
        transient.child_or_insert("instance_attributes").push(pair);
    }
}

/// Takes a transient attribute away from a node in the document for a decision.
pub(crate) fn unset_for_decision(document: &mut Element, node: &str, name: &str) {
    let states = document.child_mut("status").into_iter();
    let states = states
        .flat_map(Element::children_mut)
        .filter(|s| s.attr("uname") == Some(node));
    let sets = states.filter_map(|s| s.child_mut("transient_attributes"));
    for set in sets.flat_map(Element::children_mut) {
        set.retain_children(|pair| pair.attr("name") != Some(name));
    }
}

/// Replaces the histories of these resources in a node's status.
pub(crate) fn tell_of(document: &mut Element, node: &str, histories: Vec<Element>) {
    let states = document.child_mut("status").into_iter();
    let mut states = states.flat_map(Element::children_mut);
    let state = states.find(|s| s.attr("uname") == Some(node));
    let lrm = state.and_then(|s| s.child_mut("lrm")?.child_mut("lrm_resources"));
    let Some(lrm) = lrm else {
        return;
    };
    lrm.retain_children(|h| !histories.iter().any(|new| new.id() == h.id()));
    histories.into_iter().for_each(|new| lrm.push(new));
}

/// The document the scheduler decides on while operations are in progress: see [`history::before_its_end`].
pub(crate) fn before_the_end_of_what_is_under_way(mut document: Element) -> Element {
    let states = document.child_mut("status").into_iter();
    let states = states.flat_map(Element::children_mut);
    let lrm = states.filter_map(|s| s.child_mut("lrm")?.child_mut("lrm_resources"));
    for all in lrm {
        // Only a list with such a history is edited: that copies it, and the scheduler has to sort a copy anew.
        let histories = all.nodes().iter().enumerate();
        let earlier =
            histories.filter_map(|(at, it)| Some((at, history::before_its_end(it.as_element()?)?)));
        for (at, before) in Vec::from_iter(earlier) {
            if let Some(place) = all.nodes_mut().get_mut(at) {
                *place = before.into();
            }
        }
    }
    document
}

fn node_state(node: &Shown<'_>) -> Element {
    let mut state = Element::new("node_state")
        .with_attr("id", &node.id)
        .with_attr("uname", node.name);
    for (name, value) in standing_marks(node.standing) {
        state.set_attr(name, value);
    }
    state.set_attr("crm_feature_set", FEATURE_SET);
    if node.is_remote {
        state.set_attr("remote_node", "true");
        state.set_attr(scheduler::HAS_HEARTBEAT, "true");
    }
    if let Some(status) = &node.status {
        state.push(operations(&node.id, status));
        state.push(transient(&node.id, status, node.standing));
    }
    state
}

fn operations(id: &str, status: &HeldStatus) -> Element {
    Element::new("lrm")
        .with_attr("id", id)
        .with_child(status.resources.element())
}

fn transient(id: &str, status: &HeldStatus, standing: Standing) -> Element {
    let set = format!("status-{id}");
    let mut sets = Element::new("transient_attributes")
        .with_attr("id", id)
        .with_child(Element::new("instance_attributes").with_attr("id", &set));
    // A node that fails while leaving has not left (safety.md, 14). A scheduler assumes that an absent node with
    // `shutdown` set had stopped everything first, and would not fence it.
    let fell = matches!(standing, Standing::Unclean | Standing::Held);
    let reported = status.attributes.iter();
    let reported = reported.filter(|(name, _)| !name.starts_with(PRIVATE));
    for (name, value) in reported.filter(|(name, _)| !(fell && *name == "shutdown")) {
        let [name, value] = [name, value].map(|text| cib::text::for_xml(text));
        let (kind, shown) = set_and_name(&name);
        let attributes = sets.child_or_insert(kind);
        if attributes.id().is_none() {
            attributes.set_attr("id", format!("{kind}-{set}"));
        }
        attributes.push(
            Element::new("nvpair")
                .with_attr("id", format!("{set}-{}", name.replace(['#', ':'], "-")))
                .with_attr("name", shown)
                .with_attr("value", value),
        );
    }
    sets
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evaluate::empty_configuration;

    #[test]
    fn configuration_and_status_become_one_document() {
        let mut known = HeldStatus::default();
        let resource = Element::new("lrm_resource").with_attr("id", "r");
        known.resources.insert("r".into(), resource);
        known
            .attributes
            .insert("fail-count-r#start_0".into(), "2".into());
        known.attributes.insert(format!("{PRIVATE}x"), "1".into());
        let shown = Shown {
            name: "a",
            id: "1".into(),
            standing: Standing::Online,
            is_remote: false,
            status: Some(Cow::Borrowed(&known)),
        };
        let document = assemble(
            &empty_configuration(),
            &[shown],
            Vec::new(),
            Some("1"),
            true,
        );
        assert_eq!(document.attr("have-quorum"), Some("1"));
        assert_eq!(document.attr("dc-uuid"), Some("1"));
        assert!(document.find_id("r").is_some());
        let pair = document.find_id("status-1-fail-count-r-start_0").unwrap();
        assert_eq!(pair.attr("value"), Some("2"));
        let shown = document.descendants().filter(|e| e.name() == "nvpair");
        assert_eq!(shown.count(), 1, "the other one is private");
    }

    #[test]
    fn who_falls_while_leaving_has_not_left() {
        let mut known = HeldStatus::default();
        known.attributes.insert("shutdown".into(), "7".into());
        let with = |standing| {
            let shown = Shown {
                name: "a",
                id: "1".into(),
                standing,
                is_remote: false,
                status: Some(Cow::Borrowed(&known)),
            };
            let document = assemble(&empty_configuration(), &[shown], Vec::new(), None, true);
            document.find_id("status-1-shutdown").is_some()
        };
        assert!(with(Standing::Online));
        assert!(!with(Standing::Unclean));
    }

    #[test]
    fn what_was_taken_over_without_proof_no_longer_runs_on_the_lost_node() {
        let mut cib = empty_configuration();
        let resources = r#"<resources><primitive id="db"/><clone id="all"><primitive id="net"/></clone></resources>"#;
        let configuration = cib.child_or_insert("configuration");
        configuration.retain_children(|c| c.name() != "resources");
        configuration.push(Element::parse(resources).unwrap());
        let resources_on_lost = |operation: &str, rc: &str, last_there: &str, lost: Standing| {
            let known = |operation: &str, rc: &str| {
                let history = |id: &str| {
                    let entry = format!(
                        r#"<lrm_resource id="{id}"><lrm_rsc_op id="{id}_last_0" operation="{operation}" interval="0"
                        call-id="5" rc-code="{rc}" op-status="0" transition-key="1:1:0:x"
                        transition-magic="0:{rc};1:1:0:x"/></lrm_resource>"#
                    );
                    (id.to_owned(), Element::parse(&entry).unwrap())
                };
                HeldStatus {
                    resources: ["db", "net"].into_iter().map(history).collect(),
                    ..HeldStatus::default()
                }
            };
            let (here, there) = (known(operation, rc), known(last_there, "0"));
            let shown = |name, id: &str, standing, status| Shown {
                name,
                id: id.into(),
                standing,
                is_remote: false,
                status: Some(Cow::Borrowed(status)),
            };
            let nodes = [
                shown("a", "1", Standing::Online, &here),
                shown("b", "2", lost, &there),
            ];
            let document = assemble(&cib, &nodes, Vec::new(), Some("1"), true);
            let mut states = document.child("status").unwrap().children();
            let lost = states.find(|s| s.attr("uname") == Some("b")).unwrap();
            let histories = lost.descendants().filter(|e| e.name() == "lrm_resource");
            histories
                .filter_map(|h| h.id().map(str::to_owned))
                .collect::<Vec<_>>()
        };
        for lost in [Standing::Unclean, Standing::Held] {
            assert_eq!(resources_on_lost("start", "0", "start", lost), ["net"]);
            assert_eq!(resources_on_lost("start", "0", "stop", lost), ["db", "net"]);
            let after_a_refresh = resources_on_lost("monitor", "0", "start", lost);
            assert_eq!(after_a_refresh, ["net"]);
            assert_eq!(
                resources_on_lost("monitor", "7", "start", lost),
                ["db", "net"]
            );
        }
    }
}
