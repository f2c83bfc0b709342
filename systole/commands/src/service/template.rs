//! From a wish to resources and constraints. Each template has its own file, and this one has what they share.

mod address;
mod chosen;
mod database;
mod drbd;
mod gfs2;
mod job;
mod mariadb;
mod nfs;
mod part;
mod postgresql;
mod redis;
mod routed;
mod vm;
mod web;

pub(super) use part::Part;
pub(super) use postgresql::{NODE_LIST, postgresql_primitive};
pub(super) use redis::WAIT_FOR_LAST_PRIMARY;

use super::{
    connections, locks,
    relations::{Dependent, colocation},
    routes,
    wish::{Template, Wish},
};
use crate::{
    configuration::{self as config, SERVICE, TEMPLATE},
    safeguards::mirrored_mount,
};
use cib::{
    Element,
    options::resource::{
        FAILURE_TIMEOUT, MIGRATION_THRESHOLD, MOVE_AFTER_FAILURES, RESOURCE_STICKINESS,
    },
};
use client::{Failure, time, values};
use diagnosis::lock_users::LockUsers;
use scheduler::view::{NodeKind, View};
use std::{iter::once, path::Path};

/// The shortest time for which a failed start bars a service from a node.
const FAILURE_TIMEOUT_S: u64 = 30;
/// The usual time for the stop after a failed start.
const STOP_S: u64 = 10;
/// A failure outlasts hanging starts on at most this many other nodes.
const MOST_TURNS: usize = 3;
const PROMOTABLE: [(&str, &str); 2] = [("promotable", "true"), ("notify", "true")];

/// The end of the id of the address that leads readers to a standby.
pub(super) const READ_ADDRESS: &str = "read-address";

/// The end of the id of the constraint that keeps a resource off remote nodes.
pub(super) const ON_MEMBERS: &str = "-only-on-members";

/// Returns the `<configuration>` to add to `document`.
///
/// # Errors
/// The wish refers to something that does not exist.
pub(super) fn make(
    name: &str,
    template: Template,
    wish: &Wish,
    document: &Element,
) -> Result<Element, Failure> {
    let mut new = without_options(name, template, wish, document)?;
    wish.settings.apply(&mut new, name)?;
    let has_threshold = config::has_default(document, MIGRATION_THRESHOLD.name);
    wish.check.apply(&mut new, name, has_threshold)?;
    // A service that exists keeps what it has.
    if wish.hetzner.is_some() && !routes::are_ignored(document, name) {
        routes::follow(&mut new, name)?;
    }
    Ok(new)
}

/// The same without `--meta`, `--op` and `--check`.
pub(super) fn without_options(
    name: &str,
    template: Template,
    wish: &Wish,
    document: &Element,
) -> Result<Element, Failure> {
    let maker = Maker {
        name,
        template,
        wish,
        document,
        view: View::of_status(document, time::now_s()),
    };
    routed::check(&maker)?;
    let (resources, mut constraints) = match template {
        Template::Address => address::make(&maker),
        Template::Agents => chosen::make(&maker)?,
        Template::Drbd => drbd::make(&maker),
        Template::Gfs2 => gfs2::make(&maker)?,
        Template::Job => job::make(&maker),
        Template::Mariadb => mariadb::make(&maker),
        Template::Nfs => nfs::make(&maker),
        Template::Postgresql => postgresql::make(&maker)?,
        Template::Redis => redis::make(&maker),
        Template::Vm => vm::make(&maker),
        Template::Web => web::make(&maker),
    };
    let own = Dependent {
        id: name,
        has_primary: resources
            .first()
            .is_some_and(|main| config::meta(main, PROMOTABLE[0].0).is_some()),
    };
    let locks = LockUsers::of(document, time::now_s());
    let mut related = wish.relations.constraints(&own, &maker.view, &locks)?;
    // The template has these already if `--with` names the lock manager.
    related.retain(|it| !constraints.contains(it));
    constraints.extend(related.iter().cloned());
    let takes_locks = |it: &&Element| template == Template::Gfs2 || locks::has_manager(it);
    constraints.extend(
        resources
            .iter()
            .filter(takes_locks)
            .filter_map(Element::id)
            .map(on_members),
    );
    let section = |name, all: Vec<Element>| {
        all.into_iter()
            .fold(Element::new(name), Element::with_child)
    };
    let mut new = Element::new("configuration")
        .with_child(section("resources", resources))
        .with_child(section("constraints", constraints));
    locks::interleave(&mut new, name, &related, &locks)?;
    if !wish.is_converted {
        connections::apply(&mut new, name)?;
    }
    Ok(new)
}

/// Whether a failed copy waits for a person. An unknown agent may offer it for promotion as soon as it runs, whatever it lacks.
/// Those of the other templates keep track of which copies are current.
fn is_never_retried(template: Template, wish: &Wish) -> bool {
    template == Template::Agents && wish.promotable
}

/// The time that a start may hang on so many nodes, but at least the shortest `failure-timeout`.
fn turns_s(resource: &Element, nodes: usize) -> u64 {
    let operations = resource.descendants().filter(|e| e.name() == "op");
    let starts = operations.filter(|op| op.attr("name") == Some("start"));
    let timeouts_ms = starts.filter_map(|op| values::time_ms(op.attr("timeout")?).ok());
    let turn_s = timeouts_ms.max().unwrap_or_default() / 1000 + STOP_S;
    FAILURE_TIMEOUT_S.max(turn_s * nodes as u64)
}

/// Whether a template gives a resource this `failure-timeout` in a cluster of some size. For agents of the user's choice with a
/// primary, earlier releases have set one and people are advised to change it, so any counts.
pub(super) fn is_own_failure_timeout(resource: &Element, value: &str) -> bool {
    let is_advised = config::meta(resource, TEMPLATE) == Some("agents")
        && config::meta(resource, PROMOTABLE[0].0).is_some();
    is_advised || (0..=MOST_TURNS).any(|nodes| value == format!("{}s", turns_s(resource, nodes)))
}

fn numbered(role: &str, number: usize) -> String {
    match number {
        1 => role.to_owned(),
        _ => format!("{role}-{number}"),
    }
}

/// The resources and the constraints of a template.
type Made = (Vec<Element>, Vec<Element>);

struct Maker<'m> {
    name: &'m str,
    template: Template,
    wish: &'m Wish,
    document: &'m Element,
    view: View,
}

/// The parts.
impl Maker<'_> {
    fn config_or<'c>(&'c self, usual: &'c str) -> &'c str {
        self.wish.config.as_deref().unwrap_or(usual)
    }

    /// The server that the service already has, if it exists.
    fn existing_server(&self) -> Option<&Element> {
        let resources = self.document.child("configuration")?.child("resources")?;
        resources.find_id(&self.id("server"))
    }

    /// Whether the service exists with this agent, which earlier releases chose for it.
    fn has_agent(&self, agent: &str) -> bool {
        self.existing_server()
            .is_some_and(|it| config::agent(it) == agent)
    }

    /// The parts `address`, `address-2` and so on.
    fn addresses(&self) -> impl Iterator<Item = Part> {
        self.wish.address.iter().zip(1..).map(|(address, number)| {
            let role = numbered("address", number);
            match self.wish.hetzner {
                Some(_) => Part::routed_address(&role, address),
                None if self.wish.is_converted => Part::keepalived_style_virtual_ip(&role, address),
                None => Part::address(&role, address),
            }
        })
    }

    /// The parts for `--unit`, such as `server`, `server-2` and so on. Without that option, it is the given part.
    fn units_or(&self, role: &str, other: impl FnOnce() -> Part) -> Vec<Part> {
        match self.wish.unit.is_empty() {
            true => vec![other()],
            false => self.units(role).collect(),
        }
    }

    fn units(&self, role: &str) -> impl Iterator<Item = Part> {
        let all = self.wish.unit.iter().zip(1..);
        all.map(move |(unit, number)| Part::unit(&numbered(role, number), unit))
    }

    fn file_system(&self) -> Option<Part> {
        let device = self.wish.device.as_deref()?;
        let options = match self.template {
            Template::Drbd if self.wish.flushes => Some(mirrored_mount::ASYNC),
            Template::Drbd => Some(mirrored_mount::SYNC),
            _ => Path::new(device).is_file().then_some("loop"),
        };
        let part = Part::new("disk", config::FILE_SYSTEM_AGENT)
            .with("device", device)
            .with_any("directory", self.wish.directory.as_deref())
            .with("fstype", self.wish.fstype.as_deref().unwrap_or("ext4"))
            .with_any(mirrored_mount::OPTIONS, options);
        Some(part)
    }

    /// A remote node cannot store the record of a promotion, so its copy could never take over.
    fn on_members(&self) -> Element {
        on_members(self.name)
    }
}

/// Keeps a resource off remote nodes.
pub(super) fn on_members(resource: &str) -> Element {
    let id = format!("{resource}{ON_MEMBERS}");
    let condition = config::element("expression", &format!("{id}-if"))
        .with_attr("attribute", "#kind")
        .with_attr("operation", "ne")
        .with_attr("value", "cluster");
    let rule = config::element("rule", &format!("{id}-rule")).with_attr("score", "-INFINITY");
    let location = config::element("rsc_location", &id).with_attr("rsc", resource);
    location.with_child(rule.with_child(condition))
}

/// How the parts are put together. The main resource always has the name of the service.
impl Maker<'_> {
    fn id(&self, role: &str) -> String {
        format!("{}-{role}", self.name)
    }

    /// One resource for parts that run on one node.
    fn together(&self, parts: &[Part]) -> Element {
        let main = match parts {
            [only] => only.primitive(self.name, false),
            _ => self.with_routes(self.grouped(self.name, parts)),
        };
        self.marked(main, &self.placement())
    }

    fn group(&self, parts: impl Iterator<Item = Part>) -> Element {
        let parts: Vec<Part> = self.file_system().into_iter().chain(parts).collect();
        self.marked(
            self.with_routes(self.grouped(self.name, &parts)),
            &self.placement(),
        )
    }

    fn replicated(
        &self,
        server: &Part,
        addresses: impl Iterator<Item = Part>,
        meta: &[(&str, &str)],
    ) -> Vec<Element> {
        let clone = config::element("clone", self.name);
        let clone = clone.with_child(server.primitive(&self.id(&server.role), true));
        let meta = [&PROMOTABLE, meta].concat();
        self.beside(self.marked(clone, &meta), addresses)
    }

    /// A clone, and a resource for each address that follows its primary.
    fn beside(&self, clone: Element, addresses: impl Iterator<Item = Part>) -> Vec<Element> {
        let addresses = addresses
            .chain(self.routes())
            .map(|it| self.marked(it.primitive(&self.id(&it.role), false), &[]));
        once(clone).chain(addresses).collect()
    }

    fn grouped(&self, id: &str, parts: &[Part]) -> Element {
        parts
            .iter()
            .map(|part| self.member(part))
            .fold(config::element("group", id), Element::with_child)
    }

    fn member(&self, part: &Part) -> Element {
        part.primitive(&self.id(&part.role), self.wish.promotable)
    }

    fn marked(&self, resource: Element, meta: &[(&str, &str)]) -> Element {
        self.marked_as(self.name, resource, meta)
    }

    fn marked_as(&self, service: &str, resource: Element, meta: &[(&str, &str)]) -> Element {
        let template = self.template.to_string();
        let marks = [(SERVICE, service), (TEMPLATE, template.as_str())];
        let mut all = [marks.as_slice(), meta].concat();
        let timeout = format!("{}s", self.failure_timeout_s(&resource));
        let is_copy = resource.name() == "clone" && is_never_retried(self.template, self.wish);
        match (
            is_copy,
            config::has_default(self.document, FAILURE_TIMEOUT.name),
        ) {
            (false, false) => all.push((FAILURE_TIMEOUT.name, &timeout)),
            (true, true) => all.push((FAILURE_TIMEOUT.name, "0")),
            (false, true) | (true, false) => {}
        }
        config::with_meta(resource, &all)
    }

    /// Failures expire, or a passing fault on each node would leave a service with no node. They last until the last node has
    /// had its turn, or two nodes on which the start hangs could hand the service back and forth.
    fn failure_timeout_s(&self, resource: &Element) -> u64 {
        // A failed start bars Redis from a node, which may be the only one with its data.
        if self.template == Template::Redis && resource.name() == "clone" {
            return FAILURE_TIMEOUT_S;
        }
        let is_anywhere = !crate::inspection::database::is_template(&self.template.to_string());
        let nodes = self.view.nodes.iter();
        let nodes = nodes.filter(|node| is_anywhere || node.kind == NodeKind::Member);
        let nodes_between = nodes.count().saturating_sub(2).min(MOST_TURNS);
        turns_s(resource, nodes_between)
    }

    /// A service should not be interrupted only because a node has returned, and should leave a node on which it keeps crashing.
    /// A default of the cluster takes precedence.
    fn placement(&self) -> Vec<(&'static str, &'static str)> {
        // A failed run of a job is no crash. Only DRBD's agent knows which node has the current data.
        let moves = !matches!(self.template, Template::Job | Template::Drbd);
        let mut meta = vec![(RESOURCE_STICKINESS.name, "100")];
        meta.extend(moves.then_some((MOVE_AFTER_FAILURES.name, "3")));
        meta.retain(|(name, _)| !config::has_default(self.document, name));
        meta
    }

    /// Collects the constraints for the id of each address, and of each route.
    fn for_each_address<const N: usize>(
        &self,
        constraints: impl Fn(&str) -> [Element; N],
    ) -> Vec<Element> {
        self.addresses()
            .chain(self.routes())
            .flat_map(|it| constraints(&self.id(&it.role)))
            .collect()
    }

    fn with_primary(&self, address: &str) -> Element {
        colocation(address, self.name).with_attr("with-rsc-role", "Promoted")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The `failure-timeout` of a unit's service in a cluster of this size.
    fn failure_timeout(nodes: usize, defaults: &str) -> Option<String> {
        let node = |n| format!(r#"<node id="{n}" uname="n{n}"/>"#);
        let nodes: String = (1..=nodes).map(node).collect();
        let xml = format!(
            r#"<cib><configuration><nodes>{nodes}</nodes><resources/><rsc_defaults><meta_attributes id="d">{defaults}</meta_attributes></rsc_defaults></configuration><status/></cib>"#
        );
        let mut wish = Wish::default();
        wish.unit = vec!["backup".to_owned()];
        let made = make("job", Template::Job, &wish, &Element::parse(&xml).unwrap()).unwrap();
        let mut all = made.descendants();
        let pair = all.find(|e| e.attr("name") == Some(FAILURE_TIMEOUT.name))?;
        pair.attr("value").map(str::to_owned)
    }

    #[test]
    fn a_machine_with_a_guest_has_each_id_once() {
        let mut wish = Wish::default();
        (wish.config, wish.live) = (Some("/etc/vm.xml".to_owned()), true);
        wish.guest = Some("inside=192.0.2.50".to_owned());
        let document = cib::edit::empty_document();
        let made = make("vm", Template::Vm, &wish, &document).unwrap();
        let ids = Vec::from_iter(made.descendants().filter_map(Element::id));
        assert_eq!(
            ids.len(),
            std::collections::BTreeSet::from_iter(&ids).len(),
            "{ids:?}"
        );
        let whole = Element::new("cib").with_child(made);
        assert!(cib::remote::is_guest(&whole, "inside"));
    }

    #[test]
    fn a_remote_node_has_no_turn_in_a_database() {
        let xml = r#"<cib><configuration><nodes><node id="1" uname="a"/><node id="2" uname="b"/></nodes><resources>
            <primitive id="far" class="ocf" provider="pacemaker" type="remote"/></resources></configuration><status/></cib>"#;
        assert_eq!(timeout_of_database(Template::Postgresql, xml), "30s");
    }

    #[test]
    fn a_crashed_redis_is_soon_tried_again_in_a_larger_cluster() {
        let xml = r#"<cib><configuration><nodes><node id="1" uname="a"/><node id="2" uname="b"/><node id="3" uname="c"/></nodes>
            <resources/></configuration><status/></cib>"#;
        assert_eq!(timeout_of_database(Template::Redis, xml), "30s");
    }

    fn timeout_of_database(template: Template, xml: &str) -> String {
        let document = Element::parse(xml).unwrap();
        let made = make("db", template, &Wish::default(), &document).unwrap();
        let mut all = made.descendants();
        let pair = all.find(|e| e.attr("name") == Some(FAILURE_TIMEOUT.name));
        pair.unwrap().attr("value").unwrap().to_owned()
    }

    #[test]
    fn failures_expire_once_every_node_has_had_its_turn() {
        let timeouts = [2, 3, 32].map(|nodes| failure_timeout(nodes, "").unwrap());
        assert_eq!(timeouts, ["30s", "110s", "330s"]);
        let never = r#"<nvpair id="n" name="failure-timeout" value="0"/>"#;
        assert_eq!(failure_timeout(2, never), None);
    }
}
