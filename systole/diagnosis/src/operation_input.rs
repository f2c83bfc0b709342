//! Finds out what a cluster would pass to an agent for an operation. Runs the scheduler on a copy of the configuration in
//! which nothing prevents that operation, and takes the agent's input from the transition graph.

use crate::what_if::status::{NodeChange, change_node};
use cib::{
    Element,
    options::{Setting, cluster, resource},
};
use client::{
    Failure, nodes,
    resources::{Definition, is_resource},
};
use ocf_runner::Action;
use protocol::action::fail_offset;
use scheduler::{
    base_name,
    graph::{self, Graph},
    history,
};

/// The maximum number of transitions for one change: other resources may have to be started first.
const ROUNDS: usize = 4;
/// The name of an extra node if the configuration has only one.
const ANOTHER: &str = "another-node";
/// Settings that describe the current situation. Agents do not get them.
const OF_THE_MOMENT: [&str; 5] = [
    resource::TARGET_ROLE.name,
    resource::IS_MANAGED.name,
    "maintenance",
    "standby",
    "shutdown",
];
/// Cluster options that could prevent an operation, besides those that stop resources.
const IN_THE_WAY: [Setting; 7] = [
    cluster::FENCING_ENABLED,
    cluster::NO_QUORUM_POLICY,
    cluster::MAINTENANCE_MODE,
    cluster::ENABLE_STARTUP_PROBES,
    cluster::SYMMETRIC_CLUSTER,
    cluster::PLACEMENT_STRATEGY,
    cluster::NODE_HEALTH_STRATEGY,
];
/// Prefixes of the node attributes that record failures.
const OF_FAILURES: [&str; 2] = ["fail-count-", "last-failure-"];
/// The id prefix of everything added to the copy.
const OWN: &str = "ocf-runner";

/// Returns the agent call that a cluster would make for an operation of a resource.
///
/// # Errors
/// There is no such resource, or no cluster would ever run that operation.
pub fn as_ordered(
    document: &Element,
    resource: &str,
    operation: &str,
    node: &str,
    now_s: i64,
) -> Result<Action, Failure> {
    let all = nodes::all(document);
    // The document may come from another machine and not know this node.
    let here = all.iter().find(|n| n.name == node).or(all.first());
    let node = here.map_or(node, |n| n.name.as_str());
    let inputs = OperationInputs::new(document, resource, node, now_s)?;
    Ok(inputs.order(&Wanted::named(operation))?.action)
}

/// The requested operation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wanted {
    /// `start`, `monitor` (a recurring one), `probe` (a one-time monitor), `notify`, …
    pub operation: String,
    /// The interval of a monitor.
    pub interval_ms: Option<u64>,
    /// The role of a monitor: `Promoted`.
    pub role: Option<String>,
    /// For a notification: `pre` or `post`, and the operation it is about.
    pub(crate) notice: Option<(String, String)>,
}

impl Wanted {
    /// Parses `start`, `notify pre-promote`, `monitor Promoted` and the like.
    pub fn named(name: &str) -> Self {
        let (operation, rest) = name.split_once(' ').unwrap_or((name, ""));
        let notice = rest.split_once('-').filter(|_| operation == "notify");
        Self {
            operation: operation.to_owned(),
            notice: notice.map(|(when, what)| (when.to_owned(), what.to_owned())),
            role: Some(rest.to_owned()).filter(|r| operation == "monitor" && !r.is_empty()),
            interval_ms: None,
        }
    }
}

/// An operation as a cluster would run it.
#[derive(Clone, Debug)]
pub struct Ordered {
    /// The call of the agent.
    pub action: Action,
    /// The exit code that the cluster expects.
    pub expected: i32,
    /// `on-fail`, if it is configured.
    pub on_fail: Option<String>,
    /// The state of the cluster at that moment.
    pub cib: Element,
    /// The operation in the transition graph.
    pub planned: graph::Action,
    /// What its failure would add to the fail count: `1`, `INFINITY` or nothing ([`protocol::action::UNCOUNTED`]).
    pub fail_offset: String,
}

/// A copy of the configuration in which one resource can do anything on one node.
#[derive(Clone, Debug)]
pub struct OperationInputs {
    ready: Element,
    /// The cluster options as configured.
    options: Element,
    primitive: String,
    /// The resource and those that contain it.
    chain: Vec<String>,
    template: Option<String>,
    is_promotable: bool,
    node: String,
    now_s: i64,
}

impl OperationInputs {
    /// Creates the copy for a resource of a configuration.
    ///
    /// # Errors
    /// There is no such resource, or it contains several.
    pub fn new(
        document: &Element,
        resource: &str,
        node: &str,
        now_s: i64,
    ) -> Result<Self, Failure> {
        let named = Definition::named(document, resource).map_err(|failure| {
            // Leave out the lines that 'crm_resource' adds for scripts.
            let text = failure.text.lines().next().unwrap_or_default();
            Failure::new(failure.code, text)
        })?;
        let primitive = primitive_of(&named)?;
        let id = primitive.id().unwrap_or_default();
        let definition = Definition::named(document, id)?;
        let parts = std::iter::once(definition.element).chain(definition.parents.iter().copied());
        let chain: Vec<&Element> = parts.filter(|e| is_resource(e)).collect();
        let is_promotable = chain
            .iter()
            .any(|e| e.name() == "master" || says(e, "promotable"));
        let mut ready = document.clone();
        calm(&mut ready, node);
        let options = document.child("configuration");
        let options = options.and_then(|c| c.child("crm_config"));
        Ok(Self {
            ready,
            options: options.map_or_else(|| Element::new("crm_config"), Element::clone),
            primitive: id.to_owned(),
            template: primitive.attr("template").map(str::to_owned),
            chain: chain
                .iter()
                .filter_map(|e| e.id())
                .map(str::to_owned)
                .collect(),
            is_promotable,
            node: node.to_owned(),
            now_s,
        })
    }

    /// The primitive's name.
    pub fn primitive(&self) -> &str {
        &self.primitive
    }

    /// The outermost resource that it is part of, or itself.
    pub fn top(&self) -> &str {
        self.chain.last().unwrap_or(&self.primitive)
    }

    /// Returns the operation as a cluster would run it.
    ///
    /// # Errors
    /// No cluster would ever run it.
    pub fn order(&self, wanted: &Wanted) -> Result<Ordered, Failure> {
        let known = [
            "start",
            "stop",
            "monitor",
            "probe",
            "promote",
            "demote",
            "notify",
            "migrate_to",
            "migrate_from",
        ];
        if known.contains(&wanted.operation.as_str()) {
            return self.play(&self.ready, wanted);
        }
        // No transition contains this operation, or only after a change that cannot be guessed. So it gets the input of a
        // start, with its own configured timeout and parameters.
        let mut renamed = self.ready.clone();
        let owners = [Some(&self.primitive), self.template.as_ref()];
        each(&mut renamed, &mut |e| {
            if owners
                .iter()
                .flatten()
                .any(|id| e.id() == Some(id.as_str()))
            {
                as_start(e, &wanted.operation);
            }
        });
        let mut ordered = self.play(&renamed, &Wanted::named("start"))?;
        ordered.action.operation.clone_from(&wanted.operation);
        if let Some(name) = ordered.action.parameters.get_mut("CRM_meta_name") {
            name.clone_from(&wanted.operation);
        }
        Ok(ordered)
    }

    /// Simulates transitions until one contains the operation.
    fn play(&self, ready: &Element, wanted: &Wanted) -> Result<Ordered, Failure> {
        let mut cib = ready.clone();
        for (role, node) in self.scenes(wanted) {
            self.want(&mut cib, role, &node, wanted);
            for _ in 0..ROUNDS {
                let graph = scheduler::schedule(&cib, self.now_s).graph;
                if let Some(found) = self.find(&graph, wanted) {
                    return self.ordered(found, &graph, cib);
                }
                if graph.synapses.is_empty() {
                    break;
                }
                cib = scheduler::simulate(&cib, &graph, self.now_s).cib;
            }
        }
        Err(self.never(wanted))
    }

    fn never(&self, wanted: &Wanted) -> Failure {
        let (id, node, operation) = (&self.primitive, &self.node, &wanted.operation);
        let why = match operation.as_str() {
            "promote" | "demote" if !self.is_promotable => "it is not in a promotable clone",
            "notify" => "it is not in a clone with notify=true, or there is no such notification",
            "monitor" if wanted.role.is_some() || wanted.interval_ms.is_some() => {
                "no monitor with that role and interval is configured"
            }
            _ => {
                "the scheduler never runs it: check the configuration with 'crm_verify' and 'crm_simulate'"
            }
        };
        Failure::no_such(format!(
            "no cluster would run '{operation}' of {id} on {node}: {why}"
        ))
    }

    /// The roles and nodes that the resource goes through to reach the operation.
    fn scenes(&self, wanted: &Wanted) -> Vec<(&'static str, String)> {
        let here = || self.node.clone();
        let runs = if self.is_promotable {
            "Unpromoted"
        } else {
            "Started"
        };
        match wanted.operation.as_str() {
            "migrate_to" => vec![(runs, here()), (runs, self.another())],
            "migrate_from" => vec![(runs, self.another()), (runs, here())],
            _ if !self.is_promotable => vec![(runs, here()), ("Stopped", here())],
            "stop" => vec![(runs, here()), ("Stopped", here())],
            _ => vec![
                (runs, here()),
                ("Promoted", here()),
                (runs, here()),
                ("Stopped", here()),
            ],
        }
    }

    fn another(&self) -> String {
        let all = nodes::all(&self.ready);
        let other = all
            .into_iter()
            .find(|n| n.name != self.node && !n.is_remote());
        other.map_or_else(|| ANOTHER.to_owned(), |n| n.name)
    }

    /// Sets constraints and target roles that leave the scheduler no choice.
    fn want(&self, cib: &mut Element, role: &str, node: &str, wanted: &Wanted) {
        if node == ANOTHER {
            change_node(cib, NodeChange::Up, ANOTHER);
        }
        let location = |id: &str| {
            Element::new("rsc_location")
                .with_attr("id", format!("{OWN}-{id}"))
                .with_attr("rsc", self.top())
                .with_attr("node", node)
                .with_attr("score", "INFINITY")
        };
        let mut constraints = Element::new("constraints").with_child(location("place"));
        if role == "Promoted" {
            constraints.push(location("promotion").with_attr("role", role));
        }
        let configuration = cib.child_or_insert("configuration");
        configuration.retain_children(|c| c.name() != "constraints");
        configuration.push(constraints);
        let moves = wanted.operation.starts_with("migrate_");
        let mut meta = vec![(resource::TARGET_ROLE.name, role)];
        meta.extend(moves.then_some((resource::ALLOW_MIGRATE.name, "true")));
        each(cib, &mut |e| {
            if self.chain.iter().any(|id| e.id() == Some(id)) && is_resource(e) {
                e.retain_children(|c| !c.id().is_some_and(|id| id.starts_with(OWN)));
                e.push(pairs("meta_attributes", &meta));
            }
        });
    }

    fn find<'g>(&self, graph: &'g Graph, wanted: &Wanted) -> Option<&'g graph::Action> {
        let own = graph.synapses.iter().flat_map(|s| &s.actions).filter(|a| {
            let is_here = a.node.as_deref() == Some(&self.node);
            is_here && is_of(a, &self.primitive)
        });
        let has = |a: &graph::Action, name: &str, value: &str| {
            a.attributes.get(name).is_some_and(|v| v == value)
        };
        match wanted.operation.as_str() {
            "probe" => own
                .filter(|a| a.operation == "monitor" && history::interval_ms(a) == 0)
                .min_by_key(|a| a.id),
            "monitor" => own
                .filter(|a| a.operation == "monitor" && history::interval_ms(a) > 0)
                .filter(|a| {
                    let interval_ms = u64::from(history::interval_ms(a));
                    wanted.interval_ms.is_none_or(|ms| ms == interval_ms)
                })
                .filter(|a| {
                    let promoted = history::target_rc(a) == PROMOTED;
                    wanted.role.is_none() || promoted
                })
                .min_by_key(|a| history::interval_ms(a)),
            "notify" => own.filter(|a| a.operation == "notify").find(|a| {
                wanted.notice.as_ref().is_none_or(|(when, what)| {
                    has(a, "CRM_meta_notify_type", when)
                        && has(a, "CRM_meta_notify_operation", what)
                })
            }),
            operation => own
                .filter(|a| a.operation == operation)
                .min_by_key(|a| a.id),
        }
    }

    fn ordered(
        &self,
        found: &graph::Action,
        graph: &Graph,
        cib: Element,
    ) -> Result<Ordered, Failure> {
        let agent = protocol::action::agent_action(found)
            .ok_or_else(|| Failure::no_such(format!("{} has no agent", self.primitive)))?;
        // Monitors and notifications of the same transition run after the start.
        let is_later = matches!(found.operation.as_str(), "monitor" | "notify")
            && history::interval_ms(found) > 0;
        let mut cib = match is_later {
            true => scheduler::simulate(&cib, graph, self.now_s).cib,
            false => cib,
        };
        // Agents must see the cluster's own options.
        let configuration = cib.child_or_insert("configuration");
        configuration.retain_children(|c| c.name() != "crm_config");
        configuration.push(self.options.clone());
        Ok(Ordered {
            fail_offset: fail_offset(graph, found).to_owned(),
            planned: found.clone(),
            expected: history::target_rc(found),
            on_fail: found.attributes.get("CRM_meta_on_fail").cloned(),
            cib,
            action: Action {
                resource: agent.resource,
                class: agent.class,
                provider: agent.provider,
                kind: agent.kind,
                operation: agent.operation,
                interval_ms: agent.interval_ms,
                timeout_ms: agent.timeout_ms,
                parameters: agent.parameters,
                mark: String::new(),
                control_group: None,
            },
        })
    }
}

/// The exit code of a monitor of a promoted instance.
pub const PROMOTED: i32 = 8;

/// Whether an action is for this resource, or for an instance of it.
pub fn is_of(action: &graph::Action, primitive: &str) -> bool {
    let id = action.resource.as_ref().map_or("", |r| &r.id);
    id == primitive || base_name(id) == primitive
}

/// The primitive itself, or the only one inside a clone or group.
fn primitive_of<'d>(definition: &Definition<'d>) -> Result<&'d Element, Failure> {
    let element = definition.element;
    if element.name() == "primitive" {
        return Ok(element);
    }
    let inside: Vec<&Element> = element
        .descendants()
        .filter(|e| e.name() == "primitive")
        .collect();
    match inside.as_slice() {
        [only] => Ok(only),
        several => {
            let names: Vec<&str> = several.iter().filter_map(|e| e.id()).collect();
            let id = element.id().unwrap_or_default();
            let text = format!(
                "'{id}' is a {} with several resources: name one of {}",
                element.name(),
                names.join(", ")
            );
            Err(Failure::usage(text))
        }
    }
}

/// Whether a meta attribute is true on the element itself.
fn says(element: &Element, name: &str) -> bool {
    let sets = element.children_named("meta_attributes");
    let mut pairs = sets.flat_map(|set| set.children_named("nvpair"));
    let value = pairs.find(|p| p.attr("name") == Some(name));
    value
        .and_then(|p| p.attr("value"))
        .and_then(cib::value::boolean)
        == Some(true)
}

/// Resets the cluster: all nodes online, nothing running, no target roles or other temporary settings.
fn calm(cib: &mut Element, node: &str) {
    let configuration = cib.child_or_insert("configuration");
    let options = configuration.child_or_insert("crm_config");
    // Rules and agents may use the other options, such as the cluster's name.
    let names: Vec<&str> = IN_THE_WAY.iter().flat_map(Setting::names).collect();
    forget(options, &|name| names.contains(&name));
    let own = [
        (cluster::FENCING_ENABLED.name, "false"),
        (cluster::NO_QUORUM_POLICY.name, "ignore"),
    ];
    options.push(pairs("cluster_property_set", &own));
    for section in ["nodes", "resources", "rsc_defaults"] {
        let section = configuration.child_mut(section);
        section
            .into_iter()
            .for_each(|s| forget(s, &is_of_the_moment));
    }
    wake(cib, node);
    let mut lifted = Vec::new();
    while let Some(option) = stopping_option(cib).filter(|option| !lifted.contains(option)) {
        let options = cib
            .child_or_insert("configuration")
            .child_or_insert("crm_config");
        forget(options, &|name| option.is_called(name));
        lifted.push(option);
    }
}

/// Returns a cluster option that keeps resources stopped.
fn stopping_option(cib: &Element) -> Option<Setting> {
    let view = scheduler::view::View::of_status(cib, client::time::now_s());
    view.resources.iter().find_map(|r| r.stopped_by)
}

/// Sets all nodes online and clears their history. Keeps only node attributes that do not record failures.
pub(crate) fn wake(cib: &mut Element, node: &str) {
    let status = cib.child_or_insert("status");
    for state in status.children_mut() {
        state.retain_children(|c| c.name() == "transient_attributes");
    }
    forget(status, &is_of_the_moment);
    forget(status, &|name| {
        OF_FAILURES.iter().any(|begin| name.starts_with(begin))
    });
    let mut names: Vec<String> = nodes::all(cib)
        .into_iter()
        .filter(|n| !n.is_remote())
        .map(|n| n.name)
        .collect();
    if names.is_empty() {
        names.push(node.to_owned());
    }
    for name in &names {
        change_node(cib, NodeChange::Up, name);
    }
    cib.set_attr("have-quorum", "1");
    if let Some(first) = nodes::all(cib).first() {
        cib.set_attr("dc-uuid", &first.id);
    }
}

fn is_of_the_moment(name: &str) -> bool {
    OF_THE_MOMENT.contains(&name)
}

/// Removes all pairs with such names, but no parameters of agents: `shutdown` is an attribute of nodes, and a parameter of some.
fn forget(element: &mut Element, is_it: &impl Fn(&str) -> bool) {
    element.retain_children(|child| {
        child.name() != "nvpair" || !is_it(child.attr("name").unwrap_or_default())
    });
    let is_of_node = ["node", "transient_attributes"].contains(&element.name());
    let sets = element.children_mut();
    sets.filter(|child| is_of_node || child.name() != "instance_attributes")
        .for_each(|child| forget(child, is_it));
}

fn each(element: &mut Element, change: &mut dyn FnMut(&mut Element)) {
    for child in element.children_mut() {
        change(child);
        each(child, change);
    }
}

/// A set of pairs that takes precedence over all others.
fn pairs(kind: &str, pairs: &[(&str, &str)]) -> Element {
    let set = Element::new(kind).with_attr("id", format!("{OWN}-set"));
    pairs
        .iter()
        .fold(set.with_attr("score", "INFINITY"), |set, (name, value)| {
            let pair = Element::new("nvpair").with_attr("id", format!("{OWN}-{name}"));
            set.with_child(pair.with_attr("name", name).with_attr("value", value))
        })
}

/// Turns the configuration of an operation into that of the start.
fn as_start(owner: &mut Element, operation: &str) {
    let Some(operations) = owner.child_mut("operations") else {
        return;
    };
    operations.retain_children(|op| op.attr("name") != Some("start"));
    for op in operations.children_mut() {
        if op.attr("name") == Some(operation) {
            op.set_attr("name", "start");
            op.set_attr("interval", "0");
        }
    }
}
