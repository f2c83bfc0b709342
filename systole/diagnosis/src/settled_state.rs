//! Computes the state that the cluster reaches when the scheduler has nothing left to do.

use crate::{readers, restarts, successors::Successors};
use cib::Element;
use scheduler::{
    Memory, Planned,
    graph::{Action, ActionKind},
    view::View,
};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// The time spent on scheduler runs. With thousands of resources each takes tenths of a second.
pub(crate) const LIMIT: Duration = Duration::from_secs(3);
/// The maximum number of transitions. If there is always another one, it changes nothing that matters here.
const ROUNDS: usize = 10;

/// The time for which the scheduler decides, and the time by which it has to be done.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    now_s: i64,
    until: Instant,
}

impl Limit {
    pub(crate) fn new(now_s: i64) -> Self {
        Self::within(now_s, LIMIT)
    }

    pub(crate) fn within(now_s: i64, time: Duration) -> Self {
        Self {
            now_s,
            until: Instant::now() + time,
        }
    }

    /// The time for which the scheduler decides, in seconds since the epoch.
    pub(crate) fn now_s(self) -> i64 {
        self.now_s
    }

    pub(crate) fn is_over(self) -> bool {
        Instant::now() >= self.until
    }
}

/// What a final state has to show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    All,
    /// Only where resources run, and in which roles. Their new monitors may be missing, which saves half of the operations.
    Roles,
}

/// Returns the final state if every operation and every fencing succeeds, or `None` if that takes too long to find out.
pub fn settled(cib: &Element, now_s: i64) -> Option<View> {
    of(cib, &|_| true, Limit::new(now_s))
}

/// The same as a document.
pub fn settled_document(cib: &Element, now_s: i64) -> Option<Element> {
    course(cib, &|_| true, Limit::new(now_s)).map(|(cib, _)| cib)
}

/// Returns the final state, or `None` if time ran out. `can_fence` tells for which nodes fencing would succeed.
pub(crate) fn of(cib: &Element, can_fence: &impl Fn(&str) -> bool, limit: Limit) -> Option<View> {
    course(cib, can_fence, limit).map(|(cib, _)| View::of(&cib, limit.now_s))
}

/// The same as a document, with the changes that lead there.
pub(crate) fn course(
    cib: &Element,
    can_fence: &impl Fn(&str) -> bool,
    limit: Limit,
) -> Option<(Element, Vec<Planned>)> {
    course_again(cib, can_fence, Detail::All, limit, &mut Memory::default())
}

/// The same for one of several variants of a document. With a common `memory`, what they share is read once.
pub(crate) fn course_again(
    cib: &Element,
    can_fence: &impl Fn(&str) -> bool,
    detail: Detail,
    limit: Limit,
    memory: &mut Memory,
) -> Option<(Element, Vec<Planned>)> {
    let mut successors = Successors::of(cib, limit.now_s);
    let (mut cib, mut changes) = (cib.clone(), Vec::new());
    let mut decide = |cib: &Element| {
        let mut decision = scheduler::schedule_again(cib, limit.now_s, memory);
        // Actions that depend on failing fencing wait for ever.
        let fails = |a: &Action| fences(a) && !can_fence(a.node.as_deref().unwrap_or_default());
        let synapses = &mut decision.graph.synapses;
        synapses.retain(|s| !s.actions.iter().any(fails));
        // Only its monitor tells whether a resource runs that is left alone.
        if detail == Detail::Roles && decision.left_alone.is_empty() {
            let awaited = BTreeSet::from_iter(synapses.iter().flat_map(|s| &s.inputs).copied());
            let is_needless = |a: &Action| recurs(a) && !awaited.contains(&a.id);
            synapses.retain(|s| !s.actions.iter().all(is_needless));
        }
        decision
    };
    for _ in 0..ROUNDS {
        if limit.is_over() {
            return None;
        }
        let (basis, decision) = restarts::last_decision(&cib, &mut decide, limit.now_s);
        let (graph, mut plan) = (decision.graph, decision.plan);
        // What is blocked is planned again in every round.
        plan.retain(|change| !change.blocked || !changes.contains(change));
        changes.append(&mut plan);
        let mut after = scheduler::simulate(&basis, &graph, limit.now_s).cib;
        successors.score(&mut after, limit.now_s);
        let mut actions = graph.synapses.iter().flat_map(|s| &s.actions);
        if actions.any(|a| a.operation == "promote") {
            readers::follow_roles(&mut after, limit.now_s);
        }
        if after == cib {
            break;
        }
        cib = after;
    }
    Some((cib, changes))
}

fn recurs(action: &Action) -> bool {
    action.operation == "monitor" && scheduler::history::interval_ms(action) > 0
}

fn fences(action: &Action) -> bool {
    action.kind == ActionKind::Cluster && action.operation == "stonith"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_are_the_same_without_the_monitors() {
        let primitive = |id: &str| {
            format!(
                r#"<primitive id="{id}" class="ocf" provider="heartbeat" type="Dummy"><operations>
                <op id="{id}-m" name="monitor" interval="10s"/></operations></primitive>"#
            )
        };
        let [address, server, copy] = ["address", "server", "copy"].map(primitive);
        let xml = format!(
            r#"<cib have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
            <nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
            <nodes><node id="1" uname="a"/></nodes><resources><group id="web">{address}{server}</group>
            <clone id="db"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes>{copy}</clone>
            </resources><constraints><rsc_location id="l" rsc="db" role="Promoted" node="a" score="10"/>
            <rsc_order id="r" first="db" first-action="promote" then="web" then-action="start"/></constraints></configuration>
            <status><node_state id="1" uname="a" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>"#
        );
        let (cib, memory) = (Element::parse(&xml).unwrap(), &mut Memory::default());
        let [all, roles] = [Detail::All, Detail::Roles].map(|detail| {
            let (end, _) = course_again(&cib, &|_| true, detail, Limit::new(0), memory).unwrap();
            end
        });
        let monitor = "server_monitor_10000";
        assert!(all.find_id(monitor).is_some() && roles.find_id(monitor).is_none());
        let [all, roles] = [all, roles].map(|end| View::of_status(&end, 0).resources);
        assert_eq!(all, roles);
    }
}
