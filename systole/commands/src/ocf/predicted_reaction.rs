//! Predicts how a cluster would react to an agent's exit code: records that result as the coordinator would, and simulates
//! transitions until the cluster has nothing more to do.

use super::{guard::CHANGING, subject::Subject};
use cib::{Element, options::resource};
use diagnosis::{
    operation_input::{Ordered, PROMOTED, Wanted, is_of},
    status::starts_nothing,
    what_if::status::{NodeChange, change_node, record},
};
use protocol::{action::UNCOUNTED, what_if};
use scheduler::{
    Failing, base_name, count_failure,
    graph::{Action, ActionKind},
    history,
    view::{Resource, Values, View},
};
use std::collections::BTreeSet;

/// The score of the node on which the operation ran. It beats other preferences, but not a ban.
const IS_BEST: &str = "999999";

/// The node that an agent without a configuration could run on instead.
const ANOTHER: &str = "another node";

/// The maximum number of transitions after one failure.
const ROUNDS: usize = 6;

/// Added to a result that would never come about in this cluster.
const NO_DEVICE: &str =
    "; but this cluster starts nothing: fencing is enabled, and there is no fence device";

/// Returns what the cluster would do, one step per line. There is always at least one line.
pub(super) fn of(subject: &Subject, ordered: &Ordered, rc: i32) -> Vec<String> {
    let action = &ordered.action;
    if rc == ordered.expected {
        let document = what_if::of_single_node(subject.document.clone());
        let view = View::of(&document, subject.now_s);
        let but = if starts_nothing(&view) { NO_DEVICE } else { "" };
        return vec![format!("continue: this is the expected result{but}")];
    }
    let effective_code = ocf_runner::effective_code(rc);
    if effective_code == ordered.expected {
        let degraded =
            "continue, and show it as degraded until you clean it up ('systole service cleanup')";
        return vec![degraded.to_owned()];
    }
    if action.operation == "monitor" && action.interval_ms == 0 && matches!(effective_code, 0 | 8) {
        let seen = "consider it running here; if it runs elsewhere too, stop it everywhere and start it once";
        return vec![seen.to_owned()];
    }
    let promoted = || subject.inputs.order(&Wanted::named("monitor Promoted"));
    if action.operation == "monitor"
        && effective_code == PROMOTED
        && let Ok(right) = promoted()
    {
        return vec![format!(
            "continue if it is promoted here: the monitor for that role (--interval {}ms) expects this result",
            right.action.interval_ms
        )];
    }
    if action.operation == "notify" {
        return vec!["continue: results of notifications are ignored".to_owned()];
    }
    // A cluster runs other operations only on request.
    let by_itself = ["monitor", "reload-agent"].contains(&action.operation.as_str());
    if !by_itself && !CHANGING.contains(&action.operation.as_str()) {
        return vec!["do nothing: it runs this operation only on request".to_owned()];
    }
    let mut cib = after(subject, ordered, rc);
    let view = View::of(&cib, subject.now_s);
    let changes = Changes::until_settled(&mut cib, subject);
    let mut lines = Vec::new();
    if ordered.on_fail.as_deref() == Some("standby") {
        let node = &subject.node;
        lines.push(format!(
            "put {node} into standby: everything that runs there moves"
        ));
    }
    lines.extend(
        changes
            .fenced
            .iter()
            .map(|node| format!("fence {node}: everything that runs there is interrupted")),
    );
    lines.extend(changes.in_words(&View::of(&cib, subject.now_s), subject));
    if lines.is_empty() {
        lines.push(nothing(ordered.on_fail.as_deref(), &view, subject));
    }
    if changes.started.contains(&subject.node) {
        lines.extend(threshold(subject));
    }
    lines
}

/// What happens to the resource, by node, until the cluster has nothing more to do.
#[derive(Debug, Default)]
struct Changes {
    fenced: BTreeSet<String>,
    stopped: BTreeSet<String>,
    started: BTreeSet<String>,
    demoted: BTreeSet<String>,
    promoted: BTreeSet<String>,
}

impl Changes {
    /// Simulates transitions.
    fn until_settled(cib: &mut Element, subject: &Subject) -> Self {
        let mut changes = Self::default();
        for _ in 0..ROUNDS {
            let graph = scheduler::schedule(cib, subject.now_s).graph;
            if graph.synapses.is_empty() {
                break;
            }
            let actions = graph.synapses.iter().flat_map(|s| &s.actions);
            actions.for_each(|action| changes.note(action, subject.inputs.primitive()));
            *cib = scheduler::simulate(cib, &graph, subject.now_s).cib;
        }
        changes
    }

    fn note(&mut self, action: &Action, primitive: &str) {
        let nodes = match action.operation.as_str() {
            "stonith" if action.fencing() == "on" => return,
            "stonith" => {
                let node = action.node.as_deref().unwrap_or_default();
                self.fenced.insert(format!("{node} ({})", action.fencing()));
                return;
            }
            // Pseudo-actions stand for what ends with a fenced node.
            _ if action.kind != ActionKind::Resource || !is_of(action, primitive) => return,
            "stop" => &mut self.stopped,
            "start" | "migrate_from" => &mut self.started,
            "demote" => &mut self.demoted,
            "promote" => &mut self.promoted,
            _ => return,
        };
        nodes.extend(action.node.clone());
    }

    /// Describes them as one step. `view`: the cluster afterwards.
    fn in_words(&self, view: &View, subject: &Subject) -> Option<String> {
        let (from, to) = (listed(&self.stopped), listed(&self.started));
        let runs = instances(view, subject).any(|r| !r.running_on.is_empty());
        let moved = match (self.stopped.is_empty(), self.started.is_empty()) {
            (true, true) => None,
            (true, false) => Some(format!("start it on {to}")),
            (false, true) if runs => Some(format!("stop it on {from}")),
            (false, true) => Some(format!("stop it on {from} and leave it stopped")),
            (false, false) if from == to => Some(format!("restart it on {to}")),
            (false, false) => Some(format!("stop it on {from} and start it on {to}")),
        };
        let promoted = listed(&self.promoted);
        let again = self.promoted.is_subset(&self.demoted);
        match (moved, self.demoted.is_empty(), self.promoted.is_empty()) {
            (None, true, true) => None,
            (None, false, true) => Some(format!("demote it on {}", listed(&self.demoted))),
            (None, _, false) if again => {
                Some(format!("demote it on {promoted} and promote it again"))
            }
            (None, _, false) => Some(format!("promote it on {promoted}")),
            (Some(moved), false, true) if !self.started.is_empty() => {
                Some(format!("{moved}, and not promote it again"))
            }
            (Some(moved), _, true) => Some(moved),
            (Some(moved), _, false) if again => Some(format!("{moved}, and promote it again")),
            (Some(moved), _, false) => Some(format!("{moved}, and promote it on {promoted}")),
        }
    }
}

fn listed(nodes: &BTreeSet<String>) -> String {
    let names: Vec<&str> = nodes.iter().map(String::as_str).collect();
    names.join(" and ")
}

/// The resource, or its instances.
fn instances<'v>(view: &'v View, subject: &'v Subject) -> impl Iterator<Item = &'v Resource> {
    let name = subject.inputs.primitive();
    let all = view.resources.iter();
    all.filter(move |r| r.id == name || base_name(&r.id) == name)
}

/// The state of the cluster after this result, recorded as the coordinator would.
fn after(subject: &Subject, ordered: &Ordered, rc: i32) -> Element {
    let planned = &ordered.planned;
    let mut cib = subject.document.clone();
    for name in ["have-quorum", "dc-uuid"] {
        cib.set_attr(name, ordered.cib.attr(name).unwrap_or_default());
    }
    cib.retain_children(|c| c.name() != "status");
    cib.push(
        ordered
            .cib
            .child("status")
            .map_or_else(|| Element::new("status"), Element::clone),
    );
    if subject.is_agent {
        change_node(&mut cib, NodeChange::Up, ANOTHER);
    }
    let target = planned.attributes.get("CRM_meta_migrate_target");
    let place = Element::new("rsc_location")
        .with_attr("id", "ocf-runner-place")
        .with_attr("rsc", subject.inputs.top())
        .with_attr("node", target.unwrap_or(&subject.node))
        .with_attr("score", IS_BEST);
    let constraints = cib
        .child_or_insert("configuration")
        .child_or_insert("constraints");
    if ordered.expected == PROMOTED {
        // The agent's promotion score, which made the cluster promote it here.
        let place = place.clone().with_attr("id", "ocf-runner-promotion");
        constraints.push(place.with_attr("role", "Promoted"));
    }
    constraints.push(place);
    record(&mut cib, planned, rc, subject.now_s);
    if ordered.fail_offset != UNCOUNTED {
        let failing = Failing {
            resource: ordered.action.resource.clone(),
            op: planned.operation.clone(),
            interval_ms: history::interval_ms(planned),
            node: subject.node.clone(),
            rc,
        };
        let node_id = planned.node_uuid.as_deref().unwrap_or_default();
        let offset = &ordered.fail_offset;
        count_failure(&mut cib, node_id, &failing, offset, subject.now_s);
    }
    what_if::of_single_node(cib)
}

/// Explains why the cluster would do nothing.
fn nothing(on_fail: Option<&str>, view: &View, subject: &Subject) -> String {
    let here = view.nodes.find(|n| n.name == subject.node);
    let runs_here = |r: &&Resource| here.is_some_and(|here| r.running_on.contains(&here));
    let resource = instances(view, subject).find(runs_here);
    let resource = resource.or_else(|| instances(view, subject).next());
    let node = &subject.node;
    match (on_fail, resource) {
        (Some("ignore"), _) => "ignore it (on-fail=ignore)".to_owned(),
        (_, Some(r)) if r.blocked => {
            "leave it as it is until you check it and clean it up ('systole service cleanup')".to_owned()
        }
        (_, Some(r)) if r.maintenance || !r.managed => {
            "leave it alone: it is not managed, or in maintenance".to_owned()
        }
        (_, Some(r)) if runs_here(&r) => match here.is_some_and(|here| view.nodes[here].unclean) {
            true => format!(
                "wait: it may still run on {node}, which must be fenced first, and there is no fence device"
            ),
            false => format!("leave it as it is on {node}"),
        },
        _ if starts_nothing(view) => {
            "leave it stopped: fencing is enabled, and without a fence device the cluster starts nothing"
                .to_owned()
        }
        _ => "leave it stopped: there is no other node for it".to_owned(),
    }
}

/// Describes the number of failures after which the resource may no longer run here.
fn threshold(subject: &Subject) -> Option<String> {
    let name = subject.inputs.primitive();
    let values = Values::of(&subject.document, subject.now_s, name, Some(&subject.node))?;
    let most = resource::MIGRATION_THRESHOLD.text(&values.meta)?;
    let forgotten = match resource::FAILURE_TIMEOUT.text(&values.meta) {
        Some(time) => format!(", or for {time}"),
        None => String::new(),
    };
    Some(format!(
        "at failure number {most}, keep it away from {} until you clean it up{forgotten} (migration-threshold)",
        subject.node
    ))
}
