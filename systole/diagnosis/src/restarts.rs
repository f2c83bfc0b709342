//! Where resources end up that a transition stops because their remote or guest node restarts.
//!
//! The scheduler plans to start them there again. But the coordinator plans anew when that node leaves, and what has been stopped by
//! then has no stickiness, so it may start on another node.

use cib::Element;
use scheduler::{
    Decision, Planned, PlannedAction,
    graph::{Action, ActionKind},
};
use std::collections::BTreeSet;

/// Returns the document and the decision with which the cluster finishes what it decides for `cib`. The plan covers all of that.
pub(crate) fn last_decision(
    cib: &Element,
    mut decide: impl FnMut(&Element) -> Decision,
    now_s: i64,
) -> (Element, Decision) {
    let mut first = decide(cib);
    let leaving = leaving_nodes(&first.plan);
    if leaving.is_empty() {
        return (cib.clone(), first);
    }
    let disconnects = |action: &Action| {
        let resource = action.resource.as_ref();
        action.kind != ActionKind::Cluster
            && action.operation == "stop"
            && resource.is_some_and(|it| leaving.contains(&it.id))
    };
    let synapses = &mut first.graph.synapses;
    synapses.retain(|it| !it.actions.iter().any(disconnects));
    let halfway = scheduler::simulate(cib, &first.graph, now_s).cib;
    let mut last = decide(&halfway);
    for change in first.plan.iter_mut().filter(|it| is_restart(it)) {
        redirect(change, &last.plan);
    }
    last.plan = first.plan;
    (halfway, last)
}

/// The instances of a clone are left out: each node gets its own back.
fn is_restart(change: &Planned) -> bool {
    change.action == PlannedAction::Restart && !change.blocked && !change.subject.contains(':')
}

/// Returns the nodes on which something restarts while their own connection, which has their name, is stopped.
fn leaving_nodes(plan: &[Planned]) -> BTreeSet<String> {
    use PlannedAction::{Move, Recover, Restart};
    let interrupted = plan
        .iter()
        .filter(|it| matches!(it.action, Move | Recover | Restart) && !it.blocked);
    let interrupted = BTreeSet::from_iter(interrupted.map(|it| &it.subject));
    let restarts = plan.iter().filter(|it| is_restart(it));
    let nodes = restarts.filter_map(|it| it.source.clone());
    nodes.filter(|node| interrupted.contains(node)).collect()
}

/// Turns a restart into a move if the later plan starts the resource on another node.
fn redirect(restart: &mut Planned, later: &[Planned]) {
    let start = later
        .iter()
        .find(|it| it.action == PlannedAction::Start && it.subject == restart.subject);
    if let Some((from, to)) = restart
        .source
        .as_ref()
        .zip(start.and_then(|it| it.dest.as_ref()))
        && from != to
    {
        restart.action = PlannedAction::Move;
        restart.place = format!("{from} -> {to}");
        restart.dest = Some(to.clone());
    }
}

#[cfg(test)]
mod tests {
    use crate::{explain::new_changes, settled_state::settled_document};
    use cib::Element;
    use scheduler::view::View;

    /// The machine of the guest `inside` prefers `host`, and `web` has this score for the guest.
    fn site(host: &str, score: i32) -> Element {
        let xml = format!(
            r#"<cib have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
            <nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
            <nodes><node id="1" uname="a"/><node id="2" uname="b"/></nodes><resources>
            <primitive id="vm" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="m">
            <nvpair id="n" name="remote-node" value="inside"/></meta_attributes></primitive>
            <primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></resources><constraints>
            <rsc_location id="host" rsc="vm" node="{host}" score="INFINITY"/>
            <rsc_location id="guest" rsc="web" node="inside" score="{score}"/>
            <rsc_location id="member" rsc="web" node="a" score="10"/></constraints>
            <rsc_defaults><meta_attributes id="d"><nvpair id="s" name="resource-stickiness" value="100"/></meta_attributes></rsc_defaults>
            </configuration><status><node_state id="1" uname="a" in_ccm="true" crmd="online" join="member" expected="member"/>
            <node_state id="2" uname="b" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>"#
        );
        Element::parse(&xml).unwrap()
    }

    /// Returns the forecast for `web` when the machine moves, and the node on which it ends.
    fn after_a_move(score: i32) -> (String, String) {
        let running = settled_document(&site("a", 50), 0).unwrap();
        let configured = |host| {
            let mut cib = running.clone();
            *cib.child_mut("configuration").unwrap() =
                site(host, score).child("configuration").unwrap().clone();
            cib
        };
        let changes = new_changes(&configured("a"), &configured("b"), 0);
        let change = changes.iter().find(|it| it.subject == "web").unwrap();
        let end = View::of(&settled_document(&configured("b"), 0).unwrap(), 0);
        let web = end.resources.iter().find(|it| it.name == "web").unwrap();
        (
            change.short_line(),
            end.nodes[web.running_on[0]].name.clone(),
        )
    }

    #[test]
    fn what_only_stickiness_keeps_in_a_guest_leaves_when_the_machine_moves() {
        let (line, node) = after_a_move(0);
        assert_eq!(line, "Move web ( inside -> a ) due to required vm start");
        assert_eq!(node, "a");
    }

    #[test]
    fn what_prefers_a_guest_waits_for_it() {
        let (line, node) = after_a_move(50);
        assert_eq!(line, "Restart web ( inside ) due to required vm start");
        assert_eq!(node, "inside");
    }
}
