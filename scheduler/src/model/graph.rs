//! The transition graph: actions and what each waits for.

use std::collections::{BTreeMap, BTreeSet};

use cib::options::cluster;

/// A plan of actions, like Pacemaker's `<transition_graph>`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Graph {
    /// `cluster-delay` as configured.
    pub cluster_delay: String,
    /// `fencing-timeout` as configured.
    pub fencing_timeout: String,
    /// How long the effects of an action may take to propagate (`cluster-delay`), in milliseconds.
    pub cluster_delay_ms: u64,
    /// `fencing-timeout`, in milliseconds.
    pub fencing_timeout_ms: u64,
    /// The maximum number of actions in progress at once; 0: no limit.
    pub batch_limit: u32,
    /// The maximum number of migrations in progress on one node; negative: no limit.
    pub migration_limit: i32,
    /// `failed-stop-offset`.
    pub failed_stop_offset: String,
    /// `failed-start-offset`.
    pub failed_start_offset: String,
    /// The time at which the plan changes even if nothing happens (`recheck-by`), in seconds since the epoch.
    pub recheck_at_s: Option<i64>,
    /// The names under which histories know clone instances. A simulated transition continues to use them.
    pub known_instances: BTreeSet<String>,
    /// Steps; `Action::id` is unique across all of them.
    pub synapses: Vec<Synapse>,
}

/// Actions that may start when all their inputs are complete.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Synapse {
    /// The number in the graph.
    pub id: u32,
    /// Higher priorities start first.
    pub priority: i32,
    /// What to do (one action).
    pub actions: Vec<Action>,
    /// The ids of actions that must be complete first.
    pub inputs: Vec<u32>,
}

/// Who carries out an action.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ActionKind {
    /// A resource agent on a node (`rsc_op`).
    #[default]
    Resource,
    /// The cluster itself: fencing, `lrm_delete`, `clear_failcount`, `maintenance_nodes` (`crm_event`).
    Cluster,
    /// Nothing is carried out: it only marks a point in the order (`pseudo_event`).
    Pseudo,
}

/// One action.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Action {
    /// The id, unique in the graph.
    pub id: u32,
    /// Who carries it out.
    pub kind: ActionKind,
    /// `start`, `stop`, `monitor`, `stonith`, `cancel`, `delete`, …
    pub operation: String,
    /// `operation_key`.
    pub key: String,
    /// `internal_operation_key`, of notifications.
    pub internal_key: Option<String>,
    /// `on_node`.
    pub node: Option<String>,
    /// `on_node_uuid`.
    pub node_uuid: Option<String>,
    /// `router_node`: the cluster node that relays to a remote one.
    pub router_node: Option<String>,
    /// The resource it is for.
    pub resource: Option<ResourceRef>,
    /// `<attributes>`: parameters, `CRM_meta_*`, `crm_feature_set`.
    pub attributes: BTreeMap<String, String>,
    /// `<downed>`: nodes that are down once the action is complete.
    pub downed: Vec<String>,
    /// `<maintenance>`: remote nodes, and whether the status should show them in maintenance.
    pub maintenance: Vec<(String, bool)>,
    /// Since when the resource has been locked to the node that shuts down (`shutdown-lock`), in seconds since the
    /// epoch.
    pub shutdown_lock_s: Option<i64>,
}

impl Action {
    /// Returns what a fencing action does to its node: `reboot`, `off` or `on`.
    #[must_use]
    pub fn fencing(&self) -> &str {
        let action = self.attributes.get("CRM_meta_stonith_action");
        action.map_or("reboot", String::as_str)
    }
}

/// The `<primitive>` of an action.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceRef {
    /// The name of the instance.
    pub id: String,
    /// The long name of an anonymous clone's instance (`long-id`).
    pub long_id: Option<String>,
    /// `ocf`, `stonith`, …
    pub class: String,
    /// The OCF provider.
    pub provider: Option<String>,
    /// The agent.
    pub kind: String,
}

impl Graph {
    /// Returns the graph as Pacemaker's `<transition_graph>`.
    #[must_use]
    pub fn to_xml(&self, transition_id: u64) -> String {
        let mut out = String::with_capacity(1024 * (self.synapses.len() + 1));
        out.push_str("<transition_graph");
        attr(&mut out, cluster::CLUSTER_DELAY.name, &self.cluster_delay);
        attr(
            &mut out,
            cluster::FENCING_TIMEOUT.name,
            &self.fencing_timeout,
        );
        attr(&mut out, "failed-stop-offset", &self.failed_stop_offset);
        attr(&mut out, "failed-start-offset", &self.failed_start_offset);
        if self.batch_limit > 0 {
            attr(
                &mut out,
                cluster::BATCH_LIMIT.name,
                &self.batch_limit.to_string(),
            );
        }
        attr(&mut out, "transition_id", &transition_id.to_string());
        if self.migration_limit >= 0 {
            attr(
                &mut out,
                cluster::MIGRATION_LIMIT.name,
                &self.migration_limit.to_string(),
            );
        }
        if let Some(at_s) = self.recheck_at_s {
            attr(&mut out, "recheck-by", &at_s.to_string());
        }
        out.push_str(">\n");
        let by_id: BTreeMap<u32, &Action> = self
            .synapses
            .iter()
            .flat_map(|s| &s.actions)
            .map(|a| (a.id, a))
            .collect();
        for synapse in &self.synapses {
            write_synapse(&mut out, synapse, &by_id);
        }
        out.push_str("</transition_graph>\n");
        out
    }

    /// Returns how long the whole graph may take, in the unit of `takes`, if each action takes as long as `takes` says.
    #[must_use]
    pub fn longest(&self, takes: impl Fn(&Action) -> u64) -> u64 {
        let step_of: BTreeMap<u32, usize> = self
            .synapses
            .iter()
            .enumerate()
            .flat_map(|(at, s)| s.actions.iter().map(move |a| (a.id, at)))
            .collect();
        let mut next = vec![Vec::new(); self.synapses.len()];
        let mut waits_for = vec![0; self.synapses.len()];
        for (at, synapse) in self.synapses.iter().enumerate() {
            for input in synapse.inputs.iter().filter_map(|id| step_of.get(id)) {
                next[*input].push(at);
                waits_for[at] += 1;
            }
        }
        let mut begins = vec![0; self.synapses.len()];
        let mut free: Vec<usize> = (0..begins.len()).filter(|at| waits_for[*at] == 0).collect();
        let mut longest = 0;
        while let Some(at) = free.pop() {
            let takes = self.synapses[at].actions.iter().map(&takes).max();
            let ends = begins[at] + takes.unwrap_or(0);
            longest = longest.max(ends);
            for after in &next[at] {
                begins[*after] = ends.max(begins[*after]);
                waits_for[*after] -= 1;
                if waits_for[*after] == 0 {
                    free.push(*after);
                }
            }
        }
        longest
    }

    /// Returns the graph in Graphviz format.
    #[must_use]
    pub fn to_dot(&self) -> String {
        let mut lines = Vec::new();
        let by_id: BTreeMap<u32, &Action> = self
            .synapses
            .iter()
            .flat_map(|s| &s.actions)
            .map(|a| (a.id, a))
            .collect();
        for synapse in &self.synapses {
            for action in &synapse.actions {
                let font = if action.kind == ActionKind::Pseudo {
                    "orange"
                } else {
                    "black"
                };
                lines.push(format!(
                    "\"{}\" [ style=bold color=\"green\" fontcolor=\"{font}\"]",
                    action.label()
                ));
                for input in synapse.inputs.iter().filter_map(|id| by_id.get(id)) {
                    lines.push(format!(
                        "\"{}\" -> \"{}\" [ style = bold]",
                        input.label(),
                        action.label()
                    ));
                }
            }
        }
        lines.sort();
        format!(" digraph \"g\" {{\n{}\n}}\n", lines.join("\n"))
    }
}

impl Action {
    /// Returns the key and node, as graphs and logs name an action.
    #[must_use]
    pub fn label(&self) -> String {
        match &self.node {
            Some(node) => format!("{} {node}", self.key),
            None => self.key.clone(),
        }
    }

    fn tag(&self) -> &'static str {
        match self.kind {
            ActionKind::Resource => "rsc_op",
            ActionKind::Cluster => "crm_event",
            ActionKind::Pseudo => "pseudo_event",
        }
    }
}

fn attr(out: &mut String, name: &str, value: &str) {
    out.push(' ');
    out.push_str(name);
    out.push_str("=\"");
    for c in value.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\n' => out.push_str("&#10;"),
            '\t' => out.push_str("&#9;"),
            c => out.push(c),
        }
    }
    out.push('"');
}

fn write_synapse(out: &mut String, synapse: &Synapse, by_id: &BTreeMap<u32, &Action>) {
    out.push_str("  <synapse");
    attr(out, "id", &synapse.id.to_string());
    if synapse.priority > 0 {
        attr(out, "priority", &synapse.priority.to_string());
    }
    out.push_str(">\n    <action_set>\n");
    for action in &synapse.actions {
        write_action(out, action);
    }
    out.push_str("    </action_set>\n");
    if synapse.inputs.is_empty() {
        out.push_str("    <inputs/>\n");
    } else {
        out.push_str("    <inputs>\n");
        for input in synapse.inputs.iter().filter_map(|id| by_id.get(id)) {
            out.push_str("      <trigger>\n        ");
            let named = Action {
                shutdown_lock_s: None,
                ..(*input).clone()
            };
            open(out, &named);
            out.push_str("/>\n      </trigger>\n");
        }
        out.push_str("    </inputs>\n");
    }
    out.push_str("  </synapse>\n");
}

fn open(out: &mut String, action: &Action) {
    out.push('<');
    out.push_str(action.tag());
    attr(out, "id", &action.id.to_string());
    attr(out, "operation", &action.operation);
    attr(out, "operation_key", &action.key);
    if let Some(key) = &action.internal_key {
        attr(out, "internal_operation_key", key);
    }
    if let Some(node) = &action.node {
        attr(out, "on_node", node);
    }
    if let Some(uuid) = &action.node_uuid {
        attr(out, "on_node_uuid", uuid);
    }
    if let Some(router) = &action.router_node {
        attr(out, "router_node", router);
    }
    if action.operation == "lrm_delete" {
        attr(out, "mode", "cib");
    }
    if let Some(at_s) = action.shutdown_lock_s {
        attr(out, cluster::SHUTDOWN_LOCK.name, &at_s.to_string());
    }
}

fn write_nodes<'n>(
    out: &mut String,
    tag: &str,
    nodes: impl Iterator<Item = (&'n String, Option<&'static str>)>,
) {
    let mut nodes = nodes.peekable();
    if nodes.peek().is_none() {
        return;
    }
    out.push_str(&format!("        <{tag}>\n"));
    for (node, in_maintenance) in nodes {
        out.push_str("          <node");
        attr(out, "id", node);
        if let Some(value) = in_maintenance {
            attr(out, "node_in_maintenance", value);
        }
        out.push_str("/>\n");
    }
    out.push_str(&format!("        </{tag}>\n"));
}

fn is_xml_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && name
            .chars()
            .all(|c| c.is_alphanumeric() || matches!(c, '-' | '_' | '.'))
}

fn write_action(out: &mut String, action: &Action) {
    out.push_str("      ");
    open(out, action);
    out.push_str(">\n");
    if let Some(rsc) = &action.resource {
        out.push_str("        <primitive");
        attr(out, "id", &rsc.id);
        if let Some(long) = &rsc.long_id {
            attr(out, "long-id", long);
        }
        attr(out, "class", &rsc.class);
        if let Some(provider) = &rsc.provider {
            attr(out, "provider", provider);
        }
        attr(out, "type", &rsc.kind);
        out.push_str("/>\n");
    }
    out.push_str("        <attributes");
    // A parameter may have a name that is not valid for an XML attribute.
    let (plain, odd): (Vec<_>, Vec<_>) = action
        .attributes
        .iter()
        .partition(|(name, _)| is_xml_name(name));
    for (name, value) in plain {
        attr(out, name, value);
    }
    if odd.is_empty() {
        out.push_str("/>\n");
    } else {
        out.push('>');
        for (name, value) in odd {
            out.push_str("<param");
            attr(out, "name", name);
            attr(out, "value", value);
            out.push_str("/>");
        }
        out.push_str("</attributes>\n");
    }
    let downed = action.downed.iter().map(|node| (node, None));
    let maintenance = action.maintenance.iter();
    let maintenance = maintenance.map(|(node, on)| (node, Some(if *on { "1" } else { "0" })));
    write_nodes(out, "downed", downed);
    write_nodes(out, "maintenance", maintenance);
    out.push_str(&format!("      </{}>\n", action.tag()));
}
