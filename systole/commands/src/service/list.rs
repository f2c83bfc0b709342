//! The services of a cluster and their state; `systole service list`.

use crate::{
    configuration::{self as config, ADDRESS_AGENT, SERVICE, TEMPLATE},
    inspection::survey,
    parts,
    report::Report,
};
use cib::{Element, agents::Agent};
use client::{Failure, exit, source::Source, time};
use diagnosis::{
    checks,
    copies::{self, Copy},
    view::in_service,
};
use scheduler::view::{Probes, Resource, ResourceIndex, Role, View};
use serde::Serialize;
use serde_json::json;
use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
};

#[derive(Debug, Serialize)]
pub(super) struct Service {
    pub(super) name: String,
    template: String,
    /// The first of its addresses.
    address: Option<String>,
    addresses: Vec<String>,
    /// Its resources that are not part of another.
    pub(super) resources: Vec<String>,
    /// Whether all its parts are in service, and a primary exists if it needs one.
    pub(super) runs: bool,
    /// It is left running although its server does not answer.
    #[serde(skip)]
    pub(super) is_silent: bool,
    /// It may run all the same, because it has yet to be probed on these nodes.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    unprobed_on: BTreeSet<String>,
    /// The operation that is in progress on one of its parts.
    #[serde(skip)]
    doing: Option<String>,
    /// Where it runs, or has its primary.
    node: Option<String>,
    /// All such nodes: a clone has several.
    nodes: BTreeSet<String>,
    standbys: BTreeSet<String>,
    /// The other nodes that would answer if its address were routed to them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    ready: BTreeSet<String>,
    /// What has failed since the last clean-up, also if it runs.
    failures: Vec<String>,
    /// The copies of its data, if their nodes report on them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    copies: Vec<Copy>,
}

pub(super) fn run(report: &mut Report) -> Result<u8, Failure> {
    let mut source = Source::from_environment()?;
    let document = source.document()?;
    let view = View::of(&document, time::now_s());
    let (mut services, mut others) = (all(&document, &view), others(&document, &view));
    if !source.is_file() && view.summary.quorate {
        let probes = LazyCell::new(|| Probes::to_come(&document, time::now_s()));
        for service in services.iter_mut().chain(&mut others) {
            let absent = parts::places(&view, &service.resources).filter(|at| !serves(&view, *at));
            service.unprobed_on = absent.flat_map(|at| probes.may_find(&view, at)).collect();
        }
    }
    report.set("services", json!(services));
    report.set("other_resources", json!(others));
    if services.is_empty() && others.is_empty() {
        report.line("There are no services. 'systole service add' makes one.");
    }
    // Without a quorum, a node knows only what runs on itself.
    let has_quorum = source.is_file() || view.summary.quorate;
    let alone = (!has_quorum).then(|| source.own_node());
    report.set("quorate", json!(has_quorum));
    tell(&services, alone.as_deref(), report);
    tell(&others, alone.as_deref(), report);
    if let Some(own) = &alone {
        report.line(&format!(
            "{own} has no quorum, so it does not know what other nodes run now. To see why: systole status"
        ));
    }
    let is_known = |service: &Service| alone.iter().all(|own| service.nodes.contains(own));
    Ok(match services.iter().all(|s| s.runs && is_known(s)) {
        true => exit::OK,
        false => exit::ERROR,
    })
}

/// `alone` is this node, if it has no quorum.
fn tell(services: &[Service], alone: Option<&str>, report: &Report) {
    let width = services.iter().map(|s| s.name.len()).max().unwrap_or(0);
    for service in services {
        let name = &service.name;
        let template = if service.template.is_empty() {
            "-"
        } else {
            &service.template
        };
        let state = alone.map_or_else(|| service.state(), |own| service.state_on(own));
        report.line(&format!("{name:<width$}  {template:<10}  {state}"));
        for copy in &service.copies {
            report.line(&format!("{:width$}  {copy}", ""));
        }
        for copy in &service.copies {
            if let Some(at_s) = copy.report.equal_at_s {
                let ago = time::lasting((time::now_s() - at_s).max(0).unsigned_abs() * 1_000);
                let text = format!(
                    "The data on {} was last found equal to the primary's {ago} ago.",
                    copy.node
                );
                report.line(&format!("{:width$}  {text}", ""));
            }
        }
        for failure in &service.failures {
            report.line(&format!("{:width$}  {failure}", ""));
        }
    }
}

pub(super) fn all(document: &Element, view: &View) -> Vec<Service> {
    let marked = config::section(document, "resources").filter_map(|r| config::meta(r, SERVICE));
    let names: BTreeSet<&str> = marked.collect();
    names
        .into_iter()
        .map(|name| Service::of(name, document, view))
        .collect()
}

/// The resources that were made in XML or with other tools, each as a service. Fence devices and Systole's own helpers are left out.
fn others(document: &Element, view: &View) -> Vec<Service> {
    let tops = config::section(document, "resources")
        .filter(|r| config::meta(r, SERVICE).is_none() && !cib::marks::is_mark(r));
    let copies = copies::all(document, view);
    let others =
        tops.filter_map(|top| Some(Service::of_resources(top.id()?, &[top], view, &copies)));
    let serves_clients =
        |part: &&Resource| !part.agent.starts_with("stonith:") && part.agent != survey::AGENT;
    others
        .filter(|other| parts::of(view, &other.resources).iter().any(serves_clients))
        .collect()
}

impl Service {
    pub(super) fn of(name: &str, document: &Element, view: &View) -> Self {
        let tops = config::section(document, "resources");
        let tops: Vec<&Element> = tops
            .filter(|r| config::meta(r, SERVICE) == Some(name))
            .collect();
        Self::of_resources(name, &tops, view, &copies::all(document, view))
    }

    fn of_resources(name: &str, tops: &[&Element], view: &View, copies: &[Copy]) -> Self {
        let resources: Vec<String> = tops
            .iter()
            .filter_map(|r| r.id())
            .map(str::to_owned)
            .collect();
        let parts = parts::of(view, &resources);
        // If the servers run everywhere, the service is where its routes are.
        let servers = format!("{name}-{}", super::routes::SERVERS);
        let (servers, placed): (Vec<_>, Vec<_>) =
            resources.iter().cloned().partition(|id| *id == servers);
        let placed = parts::of(view, &placed);
        let nodes = |of_standbys: bool| -> BTreeSet<String> {
            let is_standby =
                |p: &Resource| p.in_promotable && in_service::role_of(p) != Role::Promoted;
            // An address for readers runs beside a standby.
            let counts =
                |p: &Resource| p.name != format!("{name}-{}", super::template::READ_ADDRESS);
            let meant = placed
                .iter()
                .filter(|part| is_standby(part) == of_standbys && counts(part));
            let nodes = meant.flat_map(|part| in_service::serves_on(view, part));
            nodes.map(|node| node.name.clone()).collect()
        };
        let is_silent = parts
            .iter()
            .any(|part| checks::silent_on(view, part).is_some());
        let runs = !resources.is_empty()
            && !is_silent
            && parts::places(view, &resources).all(|top| serves(view, top));
        let inside = tops.iter().copied().flat_map(config::with_descendants);
        let addresses: Vec<String> = inside.flat_map(addresses).collect();
        let template = tops.iter().find_map(|r| config::meta(r, TEMPLATE));
        Self {
            name: name.to_owned(),
            template: template.unwrap_or_default().to_owned(),
            address: addresses.first().cloned(),
            addresses,
            runs,
            is_silent,
            unprobed_on: BTreeSet::new(),
            doing: parts::doing(view, parts::places(view, &resources)),
            node: nodes(false).pop_first(),
            nodes: nodes(false),
            standbys: nodes(true),
            ready: &complete_on(view, &servers) - &nodes(false),
            failures: parts::failed_operations(view, &resources),
            copies: copies
                .iter()
                .filter(|copy| resources.contains(&copy.resource))
                .cloned()
                .collect(),
            resources,
        }
    }

    pub(super) fn node(&self) -> Option<&str> {
        self.node.as_deref()
    }

    pub(super) fn has_standbys(&self) -> bool {
        !self.standbys.is_empty()
    }

    /// The state as far as a node without a quorum can vouch for it.
    fn state_on(&self, own: &str) -> String {
        match self.runs && self.nodes.contains(own) {
            true => format!("runs on {own}"),
            false => "DOES NOT RUN here, and is unknown elsewhere".to_owned(),
        }
    }

    pub(super) fn state(&self) -> String {
        if self.is_silent {
            return "DOES NOT ANSWER; to see why: systole status".to_owned();
        }
        if !self.unprobed_on.is_empty() {
            let nodes = crate::forecast::listed(&self.unprobed_on);
            return format!("is not probed yet on {nodes}, so its state is unknown");
        }
        if !self.runs || self.nodes.is_empty() {
            return match &self.doing {
                Some(doing) => format!("DOES NOT RUN at the moment: {doing}"),
                None => format!("DOES NOT RUN; to see why: systole explain {}", self.name),
            };
        }
        let mut state = format!("runs on {}", crate::forecast::listed(&self.nodes));
        if !self.addresses.is_empty() {
            state.push_str(&format!(" at {}", self.addresses.join(", ")));
        }
        let follows = |node: &&String| {
            let mut own = self.copies.iter().filter(|copy| copy.node == **node);
            own.all(|copy| copy.report.state.is_current())
        };
        let standbys = Vec::from_iter(self.standbys.iter().filter(follows).map(String::as_str));
        if !standbys.is_empty() {
            state.push_str(&format!(", with standbys on {}", standbys.join(", ")));
        }
        if !self.ready.is_empty() {
            state.push_str(&format!(
                ", and is ready on {}",
                crate::forecast::listed(&self.ready)
            ));
        }
        state
    }
}

/// The nodes on which every primitive of these resources is in service.
fn complete_on(view: &View, ids: &[String]) -> BTreeSet<String> {
    let mut by_primitive = BTreeMap::<_, BTreeSet<_>>::new();
    for part in parts::of(view, ids) {
        let nodes = in_service::serves_on(view, part);
        let known = by_primitive.entry(scheduler::base_name(&part.id));
        known
            .or_default()
            .extend(nodes.map(|node| node.name.clone()));
    }
    let common = by_primitive.into_values().reduce(|a, b| &a & &b);
    common.unwrap_or_default()
}

fn serves(view: &View, top: ResourceIndex) -> bool {
    match view.resources.get(top).is_some_and(|r| r.promotable) {
        true => in_service::role(view, top) == Some(Role::Promoted),
        false => in_service::serves(view, top),
    }
}

fn addresses(primitive: &Element) -> Vec<String> {
    if primitive.attr("type") != Some(config::agent_parts(ADDRESS_AGENT).2) {
        return Vec::new();
    }
    let mut parameters = BTreeMap::new();
    for (name, value) in config::pairs(primitive, "instance_attributes") {
        parameters
            .entry(name.to_owned())
            .or_insert_with(|| value.to_owned());
    }
    // The first stays as it is written.
    let first = parameters.remove("ip");
    let more = cib::addresses::in_parameters(Agent::named(ADDRESS_AGENT), &parameters);
    first
        .into_iter()
        .chain(more.iter().map(ToString::to_string))
        .collect()
}
