//! Builds the configuration. Its services are those that `systole service add` makes, so all commands know them.

use super::{
    placement::{self, Preemption},
    router::Router,
    services::{Part, Service},
    trackers::Tracker,
};
use crate::{
    configuration as config,
    migrate::{
        elements::{self, element, set},
        report::Report,
    },
    service::assembly::{Assembly, Piece},
};
use cib::{Element, options::resource::RESOURCE_STICKINESS};
use client::names::sanitized;
use ocf_agents::check::{self, settings};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// What an operation of `ipvs` needs besides the checks of the real servers.
const RESERVE_S: u64 = 30;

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
    for side in services.iter().flat_map(|service| &service.sides) {
        for tracked in &side.tracked {
            users.entry(&tracked.tracker).or_default().insert(side.node);
        }
    }
    let names = BTreeMap::from_iter(users.keys().map(|it| (*it, builder.unused_id(&it.name))));
    for (id, service) in ids.iter().zip(services) {
        builder.service(id, service, &names);
    }
    for ((tracker, nodes), id) in users.iter().zip(names.values()) {
        builder.tracker(id, tracker, nodes);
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
            self.vary(&assembly.id_of(piece), part, service);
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
    }

    fn tracker(&mut self, id: &str, tracker: &Tracker, nodes: &BTreeSet<&str>) {
        let parameters = vec![
            (settings::COMMAND, tracker.command.clone()),
            (settings::ATTRIBUTE, attribute(id)),
            (settings::TIMEOUT, time(tracker.timeout_ms)),
            (settings::FAILURES, tracker.failures.to_string()),
            (settings::SUCCESSES, tracker.successes.to_string()),
        ];
        let value = |name: &str| Some(parameters.iter().find(|it| it.0 == name)?.1.as_str());
        let [start, monitor] = match settings::Settings::of(value) {
            Ok(it) => it.timeouts(Duration::from_millis(tracker.interval_ms)),
            Err(why) => return self.report.wrong(format!("the check {id}: {why}")),
        };
        let piece = Piece {
            role: "check".to_owned(),
            agent: check::AGENT.to_owned(),
            parameters,
            operations: times(tracker.interval_ms, start.as_secs(), monitor.as_secs()),
        };
        let assembly = Assembly {
            name: id,
            pieces: vec![piece],
            is_clone: true,
            meta: Vec::new(),
        };
        self.add(&assembly, nodes);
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

    /// Gives a primitive, which has the parameters of the first node, those in which other nodes differ.
    fn vary(&mut self, id: &str, first: &Part<'_>, service: &Service<'_>) {
        let usual = BTreeMap::from_iter(first.agent.parameters.iter().cloned());
        for side in &service.sides {
            let Some(part) = side.parts.iter().find(|it| it.name == first.name) else {
                continue;
            };
            let mut own = BTreeMap::from_iter(usual.keys().map(|name| (*name, String::new())));
            own.extend(part.agent.parameters.iter().cloned());
            own.retain(|name, value| usual.get(name) != Some(&*value));
            let primitive = find(self.configuration.child_or_insert("resources"), id);
            let Some(primitive) = primitive.filter(|_| !own.is_empty()) else {
                continue;
            };
            let list = Vec::from_iter(own.keys().copied()).join(", ");
            self.report.taken(format!(
                "{} has its own {list} on {}",
                first.name, side.node
            ));
            let set_id = format!("{id}-params-{}", sanitized(side.node));
            let node = placement::expression(&format!("{set_id}-node"), "#uname", "eq", side.node);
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
    }
}

fn pieces(parts: &[Part<'_>]) -> Vec<Piece> {
    let mut pieces: Vec<Piece> = Vec::new();
    for part in parts {
        let role = match part.agent.kind.as_str() {
            "vip" => "address",
            "ipvs" => "balancer",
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
