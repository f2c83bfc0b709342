//! Who waits for what while the cluster is busy: resources for operations, and commands for their own resources.

use cib::Element;
use client::source::Source;
use protocol::view::{Awaited, NodeView, Wait};
use scheduler::{
    Memory, base_name,
    graph::ActionKind,
    view::{Probes, ResourceIndex, View},
};
use std::collections::{BTreeMap, BTreeSet};

/// What the coordinator says that each resource waits for, by the names of the primitives.
#[derive(Debug, Default)]
pub(crate) struct Waits(BTreeMap<String, Awaited>);

impl Waits {
    /// Asks the daemon. Nothing is known without a coordinator.
    pub(crate) fn ask(source: &mut Source, live: Option<&NodeView>) -> Self {
        let has_coordinator = live.is_some_and(|live| live.quorate && live.coordinator.is_some());
        let reports = has_coordinator.then(|| crate::reports::ask(source));
        Self::of(&reports.flatten().unwrap_or_default().waits)
    }

    pub(crate) fn of(all: &[Wait]) -> Self {
        let each = all.iter().flat_map(|wait| {
            let names = wait.resources.iter();
            names.map(|name| (name.clone(), wait.awaited.clone()))
        });
        Self(each.collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// What a resource waits for, or the first of its parts that waits.
    pub(crate) fn of_resource(&self, view: &View, at: ResourceIndex) -> Option<&Awaited> {
        let parts = view.primitives(at).into_iter();
        let mut parts = parts.filter_map(|part| view.resources.get(part));
        parts.find_map(|part| self.0.get(base_name(&part.id)))
    }
}

/// The words that follow "waits for".
pub(crate) fn words(awaited: &Awaited) -> String {
    match awaited {
        Awaited::Operation {
            operation,
            resource,
            node,
        } => {
            let what = match operation.as_str() {
                "promote" => "promotion",
                "demote" => "demotion",
                "notify" => "notification",
                "migrate_to" | "migrate_from" => "migration",
                "reload-agent" => "reload",
                other => other,
            };
            format!("the {what} of {resource} on {node}")
        }
        Awaited::Fencing { node } => format!("the fencing of {node}"),
        Awaited::Node { node } => format!("{node} to report what it runs, or to be proven down"),
        Awaited::Limit { node } => format!(
            "other operations to end, because no more may run on {node} (node-action-limit, batch-limit, migration-limit)"
        ),
        Awaited::CleanUp => "a clean-up".to_owned(),
        _ => "other work of the cluster".to_owned(),
    }
}

/// Warns that a prediction takes some primitives for stopped only because they have not been probed yet. `is_meant` is asked for the
/// name of each primitive.
#[must_use]
pub fn unprobed_warning(probes: &Probes, is_meant: impl Fn(&str) -> bool) -> Option<String> {
    let (names, nodes): (BTreeSet<_>, BTreeSet<_>) =
        probes.all().filter(|(name, _)| is_meant(name)).unzip();
    let [names, nodes] = [names, nodes].map(|all| Vec::from_iter(all).join(", "));
    (!names.is_empty()).then(|| {
        format!(
            "The cluster has yet to probe {names} on {nodes}. This prediction is wrong if a probe finds a resource running."
        )
    })
}

/// Whether the cluster is busy, but has nothing left to do for these resources and for those related to them. Returns the names of
/// all of them if so.
///
/// An idle cluster gets `None` too. Only its coordinator knows whether it is about to do more.
#[must_use]
pub fn rest_beside_others(
    document: &Element,
    view: &View,
    ids: &BTreeSet<String>,
    now_s: i64,
) -> Option<BTreeSet<String>> {
    let memory = &mut Memory::default();
    let (decision, causes) = scheduler::schedule_with_causes(document, now_s, memory);
    let relations = causes.relations;
    let own = BTreeSet::from_iter(ids.iter().filter_map(|id| relations.family_of(id)));
    let actions = decision.graph.synapses.iter().flat_map(|s| &s.actions);
    let actions = actions.filter(|action| action.kind == ActionKind::Resource);
    let planned = actions.filter_map(|action| relations.family_of_action(action.id));
    let pending = view.resources.iter().filter(|r| r.is_pending);
    let pending = pending.filter_map(|r| relations.family_of(&r.id));
    let busy = BTreeSet::from_iter(planned.chain(pending));
    // The loss of a node may concern any resource once the node is fenced.
    let rests = !busy.is_empty() && busy.is_disjoint(&own) && decision.fencing.is_empty();
    let related = relations.resources().filter(|(_, of)| own.contains(of));
    rests.then(|| related.map(|(name, _)| name.to_owned()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `db` is starting, `app` is ordered after it, and `web` runs.
    fn cluster() -> Element {
        let history = |id: &str, operation: &str, rc: &str, status: &str| {
            format!(
                r#"<lrm_resource id="{id}" class="ocf" provider="heartbeat" type="Dummy"><lrm_rsc_op id="{id}_last_0"
                operation="{operation}" interval="0" call-id="3" rc-code="{rc}" op-status="{status}"
                op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" transition-key="1:1:0:x" transition-magic="{status}:{rc};1:1:0:x"/></lrm_resource>"#
            )
        };
        let histories = history("db", "start", "193", "-1")
            + &history("app", "stop", "0", "0")
            + &history("web", "start", "0", "0");
        let primitives = ["db", "app", "web"]
            .map(|id| {
                format!(r#"<primitive id="{id}" class="ocf" provider="heartbeat" type="Dummy"/>"#)
            })
            .concat();
        let xml = format!(
            r#"<cib have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
            <nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
            <nodes><node id="1" uname="a"/></nodes><resources>{primitives}</resources>
            <constraints><rsc_order id="db-app" first="db" then="app"/></constraints></configuration>
            <status><node_state id="1" uname="a" in_ccm="true" crmd="online" join="member" expected="member">
            <lrm id="1"><lrm_resources>{histories}</lrm_resources></lrm></node_state></status></cib>"#
        );
        Element::parse(&xml).unwrap()
    }

    #[test]
    fn only_what_is_unrelated_to_a_start_rests_beside_it() {
        let cib = cluster();
        let view = View::of(&cib, 0);
        let rest = |id: &str| rest_beside_others(&cib, &view, &[id.to_owned()].into(), 0);
        assert_eq!(rest("web"), Some(["web".to_owned()].into()));
        assert_eq!((rest("db"), rest("app")), (None, None));
    }

    #[test]
    fn a_wait_is_put_into_words_even_if_a_later_version_has_named_it() {
        let view = View::of(&cluster(), 0);
        let waits = Waits::of(&serde_json::from_str::<Vec<_>>(
r#"[{"awaited":{"kind":"operation","operation":"promote","resource":"db","node":"a"},"resources":["app"]},
            {"awaited":{"kind":"weather","until":3},"resources":["web"]}]"#,
).unwrap());
        let said = |name| waits.of_resource(&view, view.find(name)?).map(words);
        assert_eq!(said("app").unwrap(), "the promotion of db on a");
        assert_eq!(said("web").unwrap(), "other work of the cluster");
        assert_eq!(said("db"), None);
    }
}
