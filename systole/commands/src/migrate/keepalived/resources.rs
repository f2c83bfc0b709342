//! Builds the configuration. Its services are those that `systole service add` makes, so all commands know them.

use super::{
    placement::{self, Preemption},
    router::Router,
    services::{Notified, Part, Service, Side},
    trackers::{Question, Tracked, Tracker},
};
use crate::{
    configuration as config,
    migrate::{
        elements::{self, element, set},
        report::{Fate, Report},
    },
    service::assembly::{Assembly, Piece},
};
use cib::{Element, options::resource::RESOURCE_STICKINESS};
use client::names::sanitized;
use ocf_agents::{
    check::{self, settings},
    notify,
};
use std::collections::{BTreeMap, BTreeSet};

/// What an operation of `ipvs` needs besides the checks of the real servers.
const RESERVE_S: u64 = 30;
/// How often the agents for trackers and notify scripts are monitored. Their watchers do the work in between.
const MONITOR_MS: u64 = 10_000;
/// The same for interfaces. A node may track many, and their monitors are most of what they cost.
const INTERFACE_MONITOR_MS: u64 = 20_000;

type Parameters = Vec<(&'static str, String)>;

pub(super) fn document(
    routers: &[Router],
    services: &[Service<'_>],
    report: &mut Report,
) -> Element {
    let mut builder = Builder {
        nodes: routers.iter().map(|router| router.node.as_str()).collect(),
        configuration: Element::new("configuration"),
        ids: BTreeSet::new(),
        report,
    };
    for section in ["crm_config", "nodes", "resources", "constraints"] {
        builder.configuration.push(Element::new(section));
    }
    let ids = Vec::from_iter(services.iter().map(|it| builder.unused_id(&it.name)));
    let mut users: BTreeMap<&Tracker, BTreeSet<&str>> = BTreeMap::new();
    let sides = || services.iter().flat_map(|service| &service.sides);
    for side in sides() {
        for tracked in &side.tracked {
            users.entry(&tracked.tracker).or_default().insert(side.node);
        }
    }
    let names = BTreeMap::from_iter(users.keys().map(|it| (*it, builder.unused_id(&it.name))));
    for (id, service) in ids.iter().zip(services) {
        builder.service(id, service, &names);
    }
    for ((tracker, nodes), id) in users.iter().zip(names.values()) {
        // After a fault, keepalived is a backup for a while.
        let bars = |it: &&Tracked| it.tracker == **tracker && it.weight == 0;
        let barred = sides().filter(|side| side.tracked.iter().any(bars));
        let hold_off_ms = barred.map(|side| side.backup_ms[0]).max();
        builder.tracker(id, tracker, nodes, hold_off_ms);
    }
    for (id, service) in ids.iter().zip(services) {
        builder.notifiers(id, service, &names);
    }
    elements::document(builder.configuration)
}

/// The node attribute that the check with this id sets.
fn attribute(id: &str) -> String {
    format!("{id}-passes")
}

struct Builder<'a> {
    nodes: Vec<&'a str>,
    configuration: Element,
    /// The names of the services.
    ids: BTreeSet<String>,
    report: &'a mut Report,
}

impl Builder<'_> {
    /// Returns a name that `systole service` accepts, and that no other service has.
    fn unused_id(&mut self, wanted: &str) -> String {
        let plain = wanted.replace(|c: char| !c.is_ascii_alphanumeric() && c != '_', "-");
        let plain = match plain.starts_with(|c: char| c.is_ascii_alphabetic()) {
            true => plain,
            false => format!("vrrp-{plain}"),
        };
        let id = config::unused_id(&plain, |id| self.ids.contains(id));
        self.ids.insert(id.clone());
        id
    }

    fn service(&mut self, id: &str, service: &Service<'_>, names: &BTreeMap<&Tracker, String>) {
        let Some(first) = service.sides.first() else {
            return;
        };
        let stickiness = Preemption::of(service).stickiness(service).to_string();
        let meta = (!service.runs_everywhere).then_some((RESOURCE_STICKINESS.name, stickiness));
        let assembly = Assembly {
            name: id,
            pieces: pieces(&first.parts),
            is_clone: service.runs_everywhere,
            meta: meta.into_iter().collect(),
        };
        self.add(&assembly, &service.sides.iter().map(|it| it.node).collect());
        for (part, piece) in first.parts.iter().zip(&assembly.pieces) {
            let own = service.sides.iter().filter_map(|side| {
                let own = side.parts.iter().find(|it| it.name == part.name)?;
                Some((side.node, own.agent.parameters.clone()))
            });
            for (node, list) in self.vary(&assembly.id_of(piece), &Vec::from_iter(own)) {
                self.report
                    .taken(format!("{} has its own {list} on {node}", part.name));
            }
        }
        let subject = &service.subject;
        if service.runs_everywhere {
            return self.report.taken(format!(
                "{subject}, as the service {id}; no instance has its address, so it runs on every node that had it"
            ));
        }
        let parts = Vec::from_iter(first.parts.iter().map(|it| it.name.as_str())).join(", ");
        self.report
            .taken(format!("{subject}, as the service {id} with {parts}"));
        placement::describe(id, service, names, self.report);
        let attributes = names.iter().map(|(it, id)| (*it, attribute(id))).collect();
        for constraint in placement::constraints(id, service, &attributes) {
            self.configuration
                .child_or_insert("constraints")
                .push(constraint);
        }
        let tracked = service.sides.iter().flat_map(|side| &side.tracked);
        for tracker in BTreeSet::from_iter(tracked.filter_map(|it| names.get(&it.tracker))) {
            self.start_before(tracker, id);
        }
    }

    /// Orders the two only if both start, or both stop. So the first place of a service does not depend on which node reports first.
    fn start_before(&mut self, first: &str, then: &str) {
        let id = format!("{then}-after-{first}");
        let attributes = [
            ("id", &*id),
            ("first", first),
            ("then", then),
            ("kind", "Optional"),
        ];
        let constraints = self.configuration.child_or_insert("constraints");
        constraints.push(element("rsc_order", &attributes));
    }

    fn tracker(
        &mut self,
        id: &str,
        tracker: &Tracker,
        nodes: &BTreeSet<&str>,
        hold_off_ms: Option<u64>,
    ) {
        let mut parameters = match &tracker.question {
            Question::Interface(name) => vec![(settings::INTERFACE, name.clone())],
            Question::Command(command) => {
                let mut all = vec![(settings::COMMAND, command.line.clone())];
                all.extend(command.user.clone().map(|it| (settings::USER, it)));
                all
            }
        };
        parameters.extend(
            tracker
                .is_reversed
                .then(|| (settings::REVERSE, "true".to_owned())),
        );
        parameters.extend([
            (settings::ATTRIBUTE, attribute(id)),
            (settings::EVERY, time(tracker.interval_ms)),
            (settings::TIMEOUT, time(tracker.timeout_ms)),
            (settings::FAILURES, tracker.failures.to_string()),
            (settings::SUCCESSES, tracker.successes.to_string()),
        ]);
        parameters.extend(hold_off_ms.map(|ms| (settings::HOLD_OFF, time(ms))));
        let value = |name: &str| Some(parameters.iter().find(|it| it.0 == name)?.1.as_str());
        match settings::Settings::of(value) {
            Ok(_) => drop(self.watcher(id, "check", check::AGENT, parameters, nodes)),
            Err(why) => self.report.wrong(format!("the check {id}: {why}")),
        }
    }

    /// Adds a service for each instance and sync group with scripts. Those of the nodes are matched by their order.
    fn notifiers(&mut self, of: &str, service: &Service<'_>, names: &BTreeMap<&Tracker, String>) {
        let waits = placement::must_wait_for_notify_scripts(service);
        let mut attributes = Vec::new();
        for number in 0.. {
            let mut subjects = service
                .sides
                .iter()
                .filter_map(|it| it.notified.get(number));
            let Some(any) = subjects.next() else {
                break;
            };
            let mut own = Vec::from_iter(service.sides.iter().filter_map(|side| {
                let parameters = match side.notified.get(number) {
                    Some(subject) => notifying(of, side, subject, names),
                    // This node has no notify scripts, but the service prefers nodes whose "ready" attribute is set. Run the notify agent here
                    // without scripts, only to set that attribute.
                    None if waits => {
                        without_notify_script_parameters(notifying(of, side, any, names))
                    }
                    None => return None,
                };
                Some((side.node, parameters))
            }));
            let id = self.unused_id(&format!("{of}-notify"));
            if waits {
                let attribute = format!("{id}-ready");
                for (_, parameters) in &mut own {
                    parameters.push((notify::READY_FOR_MASTER_ATTRIBUTE, attribute.clone()));
                }
                attributes.push(attribute);
            }
            let usual = own.first().map(|it| it.1.clone()).unwrap_or_default();
            let nodes = own.iter().map(|it| it.0).collect();
            let primitive = self.watcher(&id, "scripts", notify::AGENT, usual, &nodes);
            self.vary(&primitive, &own);
            self.start_before(&id, of);
            for Notified { name, scripts, .. } in [any].into_iter().chain(subjects) {
                let text = format!("the service {id} runs this on each node, as keepalived did");
                for (keyword, _) in &scripts.0 {
                    self.report
                        .about_once(&format!("{keyword} of {name}"), (Fate::Taken, &text));
                }
            }
        }
        if let Some(constraint) = placement::constraint_preferring_ready_nodes(of, &attributes) {
            self.configuration
                .child_or_insert("constraints")
                .push(constraint);
        }
    }

    /// Adds a clone whose agent works in the background. Returns the id of its primitive.
    fn watcher(
        &mut self,
        id: &str,
        role: &str,
        agent: &str,
        parameters: Parameters,
        nodes: &BTreeSet<&str>,
    ) -> String {
        let monitor_ms = match parameters.iter().any(|it| it.0 == settings::INTERFACE) {
            true => INTERFACE_MONITOR_MS,
            false => MONITOR_MS,
        };
        let piece = Piece {
            role: role.to_owned(),
            agent: agent.to_owned(),
            parameters,
            operations: times(monitor_ms, RESERVE_S, RESERVE_S),
        };
        let assembly = Assembly {
            name: id,
            pieces: vec![piece],
            is_clone: true,
            meta: Vec::new(),
        };
        self.add(&assembly, nodes);
        String::from_iter(assembly.pieces.iter().map(|it| assembly.id_of(it)))
    }

    /// Adds a service that may run only on these nodes.
    fn add(&mut self, assembly: &Assembly<'_>, nodes: &BTreeSet<&str>) {
        let id = assembly.name;
        match assembly.configuration(&self.nodes) {
            Ok(new) => config::merge(&mut self.configuration, &new),
            Err(failure) => return self.report.wrong(format!("{id}: {}", failure.text)),
        }
        for node in self.nodes.iter().filter(|node| !nodes.contains(*node)) {
            let own = format!("{id}-not-on-{}", sanitized(node));
            let ban = element("rsc_location", &[("id", &own), ("rsc", id), ("node", node)]);
            let constraints = self.configuration.child_or_insert("constraints");
            constraints.push(ban.with_attr("score", "-INFINITY"));
        }
    }

    /// Gives a primitive, which has the parameters of the first node, those in which other nodes differ. Returns their names by node.
    fn vary<'n>(&mut self, id: &str, nodes: &[(&'n str, Parameters)]) -> Vec<(&'n str, String)> {
        let usual = BTreeMap::from_iter(nodes.iter().take(1).flat_map(|it| it.1.clone()));
        let mut varied = Vec::new();
        for (name, parameters) in nodes {
            let mut own = BTreeMap::from_iter(usual.keys().map(|name| (*name, String::new())));
            own.extend(parameters.iter().cloned());
            own.retain(|name, value| usual.get(name) != Some(&*value));
            let primitive = find(self.configuration.child_or_insert("resources"), id);
            let Some(primitive) = primitive.filter(|_| !own.is_empty()) else {
                continue;
            };
            varied.push((*name, Vec::from_iter(own.keys().copied()).join(", ")));
            let set_id = format!("{id}-params-{}", sanitized(name));
            let node = placement::expression(&format!("{set_id}-node"), "#uname", "eq", name);
            let rule = element(
                "rule",
                &[("id", &format!("{set_id}-rule")), ("score", "INFINITY")],
            );
            let mut set = set(
                "instance_attributes",
                &set_id,
                &set_id,
                &Vec::from_iter(own),
            );
            set.insert_child(0, rule.with_child(node));
            primitive.push(set.with_attr("score", "1"));
        }
        varied
    }
}

/// The parameters of the agent `notify` on one node.
fn notifying(
    service: &str,
    side: &Side<'_>,
    subject: &Notified<'_>,
    names: &BTreeMap<&Tracker, String>,
) -> Parameters {
    // A fault of one instance is a fault of its whole sync group, but each has its own priority.
    let barring = side.tracked.iter().copied().filter(|it| it.weight == 0);
    let own = subject.instance.into_iter().flat_map(|it| &it.tracked);
    let all = barring.chain(own.filter(|it| it.weight != 0));
    let trackers = all.filter_map(|it| {
        Some(format!(
            "{}:{}",
            attribute(names.get(&it.tracker)?),
            it.weight
        ))
    });
    let mut parameters = vec![
        (notify::SERVICE, service.to_owned()),
        (notify::NAME, subject.name.to_owned()),
        match subject.instance {
            Some(instance) => (notify::PRIORITY, instance.priority.to_string()),
            None => (notify::GROUP, "true".to_owned()),
        },
        (notify::SCRIPT_WAIT, time(side.backup_ms[1])),
        (notify::TRACKERS, Vec::from_iter(trackers).join(" ")),
    ];
    parameters.extend(subject.scripts.parameters());
    parameters.retain(|(_, value)| !value.is_empty());
    parameters
}

fn without_notify_script_parameters(mut parameters: Parameters) -> Parameters {
    let is_of = |script, name| script == name || notify::user_of(script) == Some(name);
    parameters.retain(|(name, _)| !notify::SCRIPTS.iter().any(|it| is_of(*it, *name)));
    parameters
}

fn pieces(parts: &[Part<'_>]) -> Vec<Piece> {
    let mut pieces: Vec<Piece> = Vec::new();
    for part in parts {
        let role = match part.agent.kind.as_str() {
            "vip" => "address",
            "ipvs" => "balancer",
            "Dummy" => "master",
            _ => "route",
        };
        let operations = part.balancer.map(|it| {
            let timeout_s = it.check_s + RESERVE_S;
            times(it.interval_ms, timeout_s, timeout_s)
        });
        pieces.push(Piece {
            role: config::unused_id(role, |role| pieces.iter().any(|it| it.role == role)),
            agent: part.agent.name(),
            parameters: part.agent.parameters.clone(),
            operations: operations.unwrap_or_default(),
        });
    }
    pieces
}

fn times(interval_ms: u64, start_s: u64, monitor_s: u64) -> Vec<[String; 3]> {
    let options = [
        ["start", "timeout", &format!("{start_s}s")],
        ["monitor", "timeout", &format!("{monitor_s}s")],
        ["monitor", "interval", &time(interval_ms)],
    ];
    options.map(|option| option.map(str::to_owned)).into()
}

fn time(ms: u64) -> String {
    match ms % 1000 {
        0 => format!("{}s", ms / 1000),
        _ => format!("{ms}ms"),
    }
}

fn find<'e>(parent: &'e mut Element, id: &str) -> Option<&'e mut Element> {
    parent
        .children_mut()
        .find_map(|child| match child.id() == Some(id) {
            true => Some(child),
            false => find(child, id),
        })
}
