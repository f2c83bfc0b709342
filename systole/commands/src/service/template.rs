//! The templates: from a wish to resources and constraints.

use super::{
    agents,
    postgresql::Layout,
    relations::{Dependent, colocation, order},
    settings::MONITOR_INTERVAL_S,
    wish::{Server, Template, Wish},
};
use crate::{
    configuration::{self as config, ADDRESS_AGENT, DRBD_AGENT, SERVICE, TEMPLATE},
    pgsql,
};
use cib::{
    Element,
    options::{
        clone::{CLONE_MAX, INTERLEAVE},
        resource::{
            ALLOW_MIGRATE, FAILURE_TIMEOUT, MIGRATION_THRESHOLD, MOVE_AFTER_FAILURES, REMOTE_ADDR,
            REMOTE_NODE, RESOURCE_STICKINESS,
        },
    },
};
use client::{Failure, time, values};
use ocf_agents::{hang, postgresql, redis};
use ocf_runner::metadata::ActionInfo;
use scheduler::view::{NodeKind, View};
use std::{collections::BTreeMap, iter::once, path::Path};

/// The timeout of operations for which no agent recommends one. systemd itself waits 90 seconds for a unit.
const TIMEOUT_S: u64 = 100;
/// The shortest time for which a failed start bars a service from a node.
const FAILURE_TIMEOUT_S: u64 = 30;
/// The usual time for the stop after a failed start.
const STOP_S: u64 = 10;
/// A failure outlasts hanging starts on at most this many other nodes.
const MOST_TURNS: usize = 3;
/// Makes a standby notice within seconds that its primary is gone.
const KEEPALIVES: &str =
    "connect_timeout=2 keepalives_idle=2 keepalives_interval=1 keepalives_count=3";
const PROMOTABLE: [(&str, &str); 2] = [("promotable", "true"), ("notify", "true")];
/// A killed Redis would come back with its last snapshot, and its replicas would copy that. So a replica takes over instead.
const NO_RESTART_IN_PLACE: (&str, &str) = (MIGRATION_THRESHOLD.name, "1");
/// When it is notified, a replica waits for its link, even to a primary that is dead. The failover waits for that.
const REDIS_NOTIFY_S: u64 = 10;

/// The end of the id of the address that leads readers to a standby.
pub(super) const READ_ADDRESS: &str = "read-address";

/// The end of the id of the constraint that keeps a database off remote nodes. Services of earlier releases lack it.
pub(super) const ON_MEMBERS: &str = "-only-on-members";

/// Which form of the templates is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edition {
    Present,
    /// That of release 0.3.0, in which no agent watches for hangs, and crashes move nothing. It is only compared with existing services.
    Earlier,
}

/// Returns the `<configuration>` to add to `document`.
///
/// # Errors
/// The wish refers to something that does not exist.
pub(super) fn make(
    name: &str,
    template: Template,
    wish: &Wish,
    document: &Element,
    edition: Edition,
) -> Result<Element, Failure> {
    let maker = Maker {
        name,
        template,
        wish,
        document,
        edition,
        view: View::of_status(document, time::now_s()),
    };
    let (resources, mut constraints) = match template {
        Template::Agents => maker.of_agents()?,
        Template::Address => {
            let all = maker.addresses().map(|address| address.with_all(wish));
            (vec![maker.together(&Vec::from_iter(all))], Vec::new())
        }
        Template::Web => (
            vec![maker.group(maker.addresses().chain([maker.web_server()]))],
            Vec::new(),
        ),
        // The address comes last: clients wait for a server that does not answer, but not for one that refuses.
        Template::Nfs => (
            vec![maker.group(once(maker.nfs_server()).chain(maker.addresses()))],
            Vec::new(),
        ),
        Template::Drbd => (
            vec![
                maker.group(once(maker.unit()).chain(maker.addresses())),
                maker.mirror(),
            ],
            maker.on_mirror(),
        ),
        Template::Vm => (vec![maker.together(&[maker.machine()])], Vec::new()),
        Template::Job => (vec![maker.together(&[maker.job()])], Vec::new()),
        Template::Redis => (
            maker.replicated(&maker.redis(), maker.addresses(), &[NO_RESTART_IN_PLACE]),
            maker.for_each_address(|id| [maker.with_primary(id)]),
        ),
        Template::Postgresql => (
            maker.postgresql()?,
            maker.for_each_address(|id| maker.around_primary(id)),
        ),
    };
    if matches!(template, Template::Redis | Template::Postgresql) {
        constraints.push(maker.on_members());
    }
    if wish.read_address.is_some() {
        constraints.extend(maker.among_readable());
    }
    let own = Dependent {
        id: name,
        has_primary: resources
            .first()
            .is_some_and(|main| config::meta(main, PROMOTABLE[0].0).is_some()),
    };
    constraints.extend(wish.relations.constraints(&own, &maker.view)?);
    let section = |name, all: Vec<Element>| {
        all.into_iter()
            .fold(Element::new(name), Element::with_child)
    };
    let mut new = Element::new("configuration")
        .with_child(section("resources", resources))
        .with_child(section("constraints", constraints));
    wish.settings.apply(&mut new, name)?;
    let has_threshold = config::has_default(document, MIGRATION_THRESHOLD.name);
    wish.check.apply(&mut new, name, has_threshold)?;
    Ok(new)
}

/// Whether a failed copy waits for a person. An unknown agent may offer it for promotion as soon as it runs, whatever it lacks.
/// Those of the other templates keep track of which copies are current.
pub(super) fn is_never_retried(template: Template, wish: &Wish) -> bool {
    template == Template::Agents && wish.promotable
}

/// Returns the primitive of a PostgreSQL service with these parameters. Of two with one name, the later counts.
pub(super) fn postgresql_primitive<'p>(
    id: &str,
    parameters: impl Iterator<Item = (&'p str, &'p str)>,
) -> Element {
    let part = parameters.fold(Part::postgresql(), |part, (name, value)| {
        part.with(name, value)
    });
    part.primitive(id, true)
}

/// A primitive in the making.
struct Part {
    /// The end of its id.
    role: String,
    agent: String,
    parameters: BTreeMap<String, String>,
    /// The meta attributes of this part alone.
    meta: Vec<(&'static str, String)>,
    /// In a promotable clone, how often a standby is checked, and how often the primary.
    intervals: [String; 2],
    /// How often it is checked otherwise.
    interval: String,
    /// The timeout of a notification, unless it is the one that the agent recommends.
    notify_timeout_s: Option<u64>,
}

impl Part {
    fn new(role: &str, agent: &str) -> Self {
        Self {
            role: role.to_owned(),
            agent: agent.to_owned(),
            parameters: BTreeMap::new(),
            meta: Vec::new(),
            intervals: ["4s", "3s"].map(str::to_owned),
            interval: format!("{MONITOR_INTERVAL_S}s"),
            notify_timeout_s: None,
        }
    }

    /// A part of the user's choice, with the intervals that its agent recommends.
    fn chosen(chosen: agents::Chosen) -> Self {
        let actions = actions(&chosen.agent);
        let advised_s = |of_primary: bool| {
            let monitors = actions.iter().filter(|a| {
                a.name == "monitor" && a.depth.as_deref().is_none_or(|depth| depth == "0")
            });
            let of_role = monitors
                .filter(|a| matches!(a.role.as_deref(), Some("Promoted" | "Master")) == of_primary);
            of_role
                .filter_map(|a| a.interval_ms)
                .find(|ms| *ms > 0)
                .map(|ms| ms.div_ceil(1000))
        };
        let usual_s = advised_s(false).unwrap_or(MONITOR_INTERVAL_S);
        let primary_s = advised_s(true).unwrap_or(usual_s);
        // The cluster tells two monitors apart only by their intervals.
        let standby_s = usual_s + u64::from(usual_s == primary_s);
        Self {
            role: chosen.name,
            agent: chosen.agent,
            parameters: chosen.parameters,
            meta: Vec::new(),
            intervals: [standby_s, primary_s].map(|s| format!("{s}s")),
            interval: format!("{usual_s}s"),
            notify_timeout_s: None,
        }
    }

    /// Commits wait for a standby that hangs until a monitor of the primary has noticed that.
    fn postgresql() -> Self {
        Self {
            intervals: ["2s", "1s"].map(str::to_owned),
            ..Self::new("server", postgresql::AGENT)
        }
    }

    fn address(role: &str, address: &str) -> Self {
        let (ip, bits) = ip_and_bits(address);
        Self::new(role, ADDRESS_AGENT)
            .with("ip", ip)
            .with_any("cidr_netmask", bits)
    }

    fn can(&self, action: &str) -> bool {
        actions(&self.agent)
            .iter()
            .any(|known| known.name == action)
    }

    fn unit(role: &'static str, unit: &str) -> Self {
        Self::new(
            role,
            &format!("systemd:{}", unit.trim_end_matches(".service")),
        )
    }

    fn with(self, name: &str, value: &str) -> Self {
        self.with_any(name, Some(value))
    }

    fn with_any(mut self, name: &str, value: Option<&str>) -> Self {
        self.parameters
            .extend(value.map(|value| (name.to_owned(), value.to_owned())));
        self
    }

    fn with_all(mut self, wish: &Wish) -> Self {
        self.parameters.extend(wish.parameter.iter().cloned());
        self
    }

    /// The primitive, with the timeouts that its agent recommends.
    fn primitive(&self, id: &str, is_promotable: bool) -> Element {
        let actions = actions(&self.agent);
        let operation = |name: &str, interval: &str| {
            let advised = actions.iter().filter(|action| action.name == name);
            let timeout_ms = advised.filter_map(|action| action.timeout_ms).max();
            let advised_s = timeout_ms.map_or(TIMEOUT_S, |ms| ms.div_ceil(1000));
            let own_s = self.notify_timeout_s.filter(|_| name == "notify");
            config::operation(id, name, interval, own_s.unwrap_or(advised_s))
        };
        let mut operations = vec![operation("start", "0s"), operation("stop", "0s")];
        if is_promotable {
            operations.extend(["promote", "demote", "notify"].map(|name| operation(name, "0s")));
            let [standby, primary] = &self.intervals;
            operations.push(operation("monitor", standby));
            operations.push(operation("monitor", primary).with_attr("role", "Promoted"));
        } else {
            operations.push(operation("monitor", &self.interval));
        }
        let parameters = self.parameters.iter();
        let parameters: Vec<(&str, &str)> =
            parameters.map(|(n, v)| (n.as_str(), v.as_str())).collect();
        if self
            .meta
            .iter()
            .any(|(name, _)| *name == ALLOW_MIGRATE.name)
        {
            operations.extend(["migrate_to", "migrate_from"].map(|name| operation(name, "0s")));
        }
        let primitive = config::primitive(id, &self.agent, &parameters, operations);
        match &*Vec::from_iter(
            self.meta
                .iter()
                .map(|(name, value)| (*name, value.as_str())),
        ) {
            [] => primitive,
            meta => config::with_meta(primitive, meta),
        }
    }
}

fn ip_and_bits(address: &str) -> (&str, Option<&str>) {
    address
        .split_once('/')
        .map_or((address, None), |(ip, bits)| (ip, Some(bits)))
}

fn actions(agent: &str) -> Vec<ActionInfo> {
    config::metadata(agent).unwrap_or_default().actions
}

struct Maker<'m> {
    name: &'m str,
    template: Template,
    wish: &'m Wish,
    document: &'m Element,
    edition: Edition,
    view: View,
}

/// The parts.
impl Maker<'_> {
    fn config_or<'c>(&'c self, usual: &'c str) -> &'c str {
        self.wish.config.as_deref().unwrap_or(usual)
    }

    /// The parts `address`, `address-2` and so on.
    fn addresses(&self) -> impl Iterator<Item = Part> {
        self.wish.address.iter().zip(1..).map(|(address, number)| {
            let role = match number {
                1 => "address".to_owned(),
                _ => format!("address-{number}"),
            };
            Part::address(&role, address)
        })
    }

    fn file_system(&self) -> Option<Part> {
        let device = self.wish.device.as_deref()?;
        let part = Part::new("disk", "ocf:heartbeat:Filesystem")
            .with("device", device)
            .with_any("directory", self.wish.directory.as_deref())
            .with("fstype", self.wish.fstype.as_deref().unwrap_or("ext4"))
            .with_any("options", Path::new(device).is_file().then_some("loop"));
        Some(part)
    }

    fn web_server(&self) -> Part {
        let server = match (&self.wish.unit, self.wish.server) {
            (Some(unit), _) => return Part::unit("server", unit),
            // The agent rejects the URL that it would derive from Debian's configuration.
            (_, Some(Server::Nginx)) => Part::new("server", "ocf:heartbeat:nginx")
                .with("configfile", self.config_or("/etc/nginx/nginx.conf"))
                .with("status10url", "http://localhost/"),
            _ => Part::new("server", "ocf:heartbeat:apache")
                .with("configfile", self.config_or("/etc/apache2/apache2.conf")),
        };
        server.with_all(self.wish)
    }

    fn nfs_server(&self) -> Part {
        if let Some(unit) = &self.wish.unit {
            return Part::unit("server", unit);
        }
        let (file, name) = (self.config_or("/etc/ganesha/ganesha.conf"), self.name);
        Part::new("server", "ocf:heartbeat:anything")
            .with("binfile", "/usr/bin/ganesha.nfsd")
            .with(
                "cmdline_options",
                &format!("-F -f {file} -p /run/ganesha-{name}.pid"),
            )
            .with_all(self.wish)
    }

    fn unit(&self) -> Part {
        Part::unit("server", self.wish.unit.as_deref().unwrap_or_default())
    }

    /// The intervals are those that the agent recommends: the kernel replicates, and needs no monitor to notice a loss.
    fn drbd(&self) -> Part {
        Part {
            intervals: ["20s", "10s"].map(str::to_owned),
            ..Part::new("drbd", DRBD_AGENT).with_any("drbd_resource", self.wish.drbd.as_deref())
        }
    }

    fn machine(&self) -> Part {
        let mut meta = Vec::from_iter(
            self.wish
                .live
                .then(|| (ALLOW_MIGRATE.name, "true".to_owned())),
        );
        let guest = self
            .wish
            .guest
            .iter()
            .flat_map(|guest| guest.splitn(2, '='));
        meta.extend(
            [REMOTE_NODE.name, REMOTE_ADDR.name]
                .into_iter()
                .zip(guest.map(str::to_owned)),
        );
        let machine = Part {
            meta,
            ..Part::new("machine", "ocf:heartbeat:VirtualDomain")
        };
        machine
            .with_any("config", self.wish.config.as_deref())
            .with("hypervisor", "qemu:///system")
            .with_any("migration_transport", self.wish.live.then_some("ssh"))
            .with_all(self.wish)
    }

    fn job(&self) -> Part {
        if let Some(unit) = &self.wish.unit {
            return Part::unit("job", unit);
        }
        Part::new("job", "ocf:systole:job")
            .with_any("command", self.wish.command.as_deref())
            .with_any("every_s", self.wish.every.as_deref())
            .with_any("user", self.wish.user.as_deref())
            .with_all(self.wish)
    }

    /// A restart can make Redis forget its position. So once all have stopped, only the last primary is known to have every write.
    fn redis(&self) -> Part {
        let agent = match self.edition {
            Edition::Present => redis::AGENT,
            Edition::Earlier => redis::INNER_AGENT,
        };
        let server = Part {
            notify_timeout_s: Some(REDIS_NOTIFY_S),
            ..Part::new("server", agent)
        };
        server
            .with("config", self.config_or("/etc/redis/redis.conf"))
            .with("wait_last_known_master", "true")
            .with_any("rundir", self.redis_folder().as_deref())
            .with_all(self.wish)
    }

    /// The folder for the socket and the pid file of a Redis that is not the first. A service that exists keeps what it has.
    fn redis_folder(&self) -> Option<String> {
        let (folder, id) = (format!("/run/redis-{}", self.name), self.id("server"));
        let all = || config::section(self.document, "resources").flat_map(config::with_descendants);
        let is_needed = match all().find(|it| it.id() == Some(&id)) {
            Some(own) => config::parameter(own, "rundir") == Some(&folder),
            None => all().any(|it| it.attr("type") == Some(config::agent_parts(redis::AGENT).2)),
        };
        is_needed.then_some(folder)
    }

    /// A remote node cannot store the record of a promotion, so its copy could never take over.
    fn on_members(&self) -> Element {
        let id = format!("{}{ON_MEMBERS}", self.name);
        let condition = config::element("expression", &format!("{id}-if"))
            .with_attr("attribute", "#kind")
            .with_attr("operation", "ne")
            .with_attr("value", "cluster");
        let rule = config::element("rule", &format!("{id}-rule")).with_attr("score", "-INFINITY");
        let location = config::element("rsc_location", &id).with_attr("rsc", self.name);
        location.with_child(rule.with_child(condition))
    }

    fn postgresql(&self) -> Result<Vec<Element>, Failure> {
        let pg_ctl = self
            .wish
            .parameter
            .iter()
            .rfind(|(name, _)| name == "pgctl");
        let layout = Layout::find(self.wish.data.as_deref(), pg_ctl.map(|(_, path)| &**path))?;
        let config = self.wish.config.as_deref().or(layout.config.as_deref());
        let server = |part: Part| {
            part.with("pgctl", &layout.pg_ctl)
                .with("pgdata", &layout.data)
                .with_any("config", config)
        };
        if self.needs_pgsql() {
            let server = self.pgsql(server(Part::new("server", pgsql::AGENT)), &layout);
            return Ok(self.replicated(&server, self.addresses(), &[]));
        }
        let hang_timeout =
            (self.edition == Edition::Present).then(|| format!("{}s", hang::USUAL_TIMEOUT_S));
        let server = server(Part::postgresql())
            .with_any(hang::TIMEOUT, hang_timeout.as_deref())
            .with_any("logfile", layout.log.as_deref())
            .with_any("without_standby", self.wish.without_standby.as_deref())
            .with_any(
                postgresql::READERS,
                self.wish.read_address.as_ref().map(|_| "true"),
            )
            .with_all(self.wish);
        // Asking the network whether the address is free would slow a failover down. It is asked when the address is set.
        let addresses = self.addresses().map(|it| it.with("nodad", "true"));
        let mut resources = self.replicated(&server, addresses, &[]);
        if let Some(address) = &self.wish.read_address {
            let address =
                Part::address(READ_ADDRESS, address).primitive(&self.id(READ_ADDRESS), false);
            resources.push(self.marked(address, &self.placement()));
        }
        Ok(resources)
    }

    /// The address for readers goes where the agent's attribute is highest, and nowhere without it.
    fn among_readable(&self) -> [Element; 2] {
        let (id, attribute) = (
            self.id(READ_ADDRESS),
            format!("{}{}", self.id("server"), postgresql::READABLE),
        );
        let rules = [
            ("only", "not_defined", ("score", "-INFINITY")),
            ("best", "defined", ("score-attribute", &*attribute)),
        ];
        rules.map(|(word, operation, (kind, score))| {
            let stem = format!("{id}-{word}-readable");
            let condition = config::element("expression", &format!("{stem}-if"))
                .with_attr("attribute", &attribute)
                .with_attr("operation", operation);
            let rule = config::element("rule", &format!("{stem}-rule")).with_attr(kind, score);
            let location = config::element("rsc_location", &stem).with_attr("rsc", &id);
            location.with_child(rule.with_child(condition))
        })
    }

    /// Whether a parameter was given that only Debian's agent has.
    fn needs_pgsql(&self) -> bool {
        let has = |agent: &str, name: &str| {
            let known = config::metadata(agent).unwrap_or_default().parameters;
            known.iter().any(|parameter| parameter.name == name)
        };
        let mut given = self.wish.parameter.iter();
        given.any(|(name, _)| !has(postgresql::AGENT, name) && has(pgsql::AGENT, name))
    }

    fn pgsql(&self, server: Part, layout: &Layout) -> Part {
        let data = Path::new(&layout.data);
        let members = self
            .view
            .nodes
            .iter()
            .filter(|n| n.kind == NodeKind::Member);
        let nodes: Vec<String> = members.map(|n| n.name.to_lowercase()).collect();
        server
            .with("tmpdir", &data.with_file_name("cluster").to_string_lossy())
            .with("logfile", &data.with_file_name("log").to_string_lossy())
            .with("socketdir", "/run/postgresql")
            .with("rep_mode", "sync")
            .with("node_list", &nodes.join(" "))
            .with_any(
                "master_ip",
                self.wish.address.first().map(|it| ip_and_bits(it).0),
            )
            .with("primary_conninfo_opt", KEEPALIVES)
            .with_all(self.wish)
    }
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
            _ => self.grouped(self.name, parts),
        };
        self.marked(main, &self.placement())
    }

    fn group(&self, parts: impl Iterator<Item = Part>) -> Element {
        let parts: Vec<Part> = self.file_system().into_iter().chain(parts).collect();
        self.marked(self.grouped(self.name, &parts), &self.placement())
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
        let addresses =
            addresses.map(|it| self.marked(it.primitive(&self.id(&it.role), false), &[]));
        once(clone).chain(addresses).collect()
    }

    fn chosen_parts(&self) -> Result<Vec<Part>, Failure> {
        let chosen = agents::parse(&self.wish.agent)?;
        if chosen.len() > 1 && !self.wish.parameter.is_empty() {
            return Err(Failure::usage(
                "with several agents, write each NAME=VALUE behind its agent, without --parameter",
            ));
        }
        let parts: Vec<Part> = chosen
            .into_iter()
            .map(|chosen| Part::chosen(chosen).with_all(self.wish))
            .collect();
        match parts
            .iter()
            .find(|part| self.wish.promotable && !part.can("promote"))
        {
            Some(part) => Err(Failure::usage(format!(
                "--promotable needs an installed agent with the action 'promote', which {} is not",
                part.agent
            ))),
            None => Ok(parts),
        }
    }

    /// The resources and constraints for agents of the user's choice.
    fn of_agents(&self) -> Result<(Vec<Element>, Vec<Element>), Failure> {
        let mut parts = self.chosen_parts()?;
        if !self.wish.clone && !self.wish.promotable {
            parts.splice(..0, self.addresses());
            return Ok((vec![self.together(&parts)], Vec::new()));
        }
        let constraints = self.for_each_address(|id| {
            [
                self.with_primary(id),
                order((self.name, "promote"), (id, "start")),
            ]
        });
        Ok((
            self.beside(self.cloned(&parts), self.addresses()),
            constraints,
        ))
    }

    fn cloned(&self, parts: &[Part]) -> Element {
        let inner = match parts {
            [only] => self.member(only),
            _ => self.grouped(&self.id("group"), parts),
        };
        let [promotable, notify] = PROMOTABLE;
        let mut meta = vec![(INTERLEAVE.name, "true")];
        meta.extend(self.wish.promotable.then_some(promotable));
        meta.extend(
            parts
                .iter()
                .any(|part| part.can("notify"))
                .then_some(notify),
        );
        self.marked(config::element("clone", self.name).with_child(inner), &meta)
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

    fn mirror(&self) -> Element {
        let drbd = self.drbd();
        let clone = config::element("clone", &self.id("mirror"));
        let clone = clone.with_child(drbd.primitive(&self.id(&drbd.role), true));
        self.marked(clone, &[&PROMOTABLE[..], &[(CLONE_MAX.name, "2")]].concat())
    }

    fn marked(&self, resource: Element, meta: &[(&str, &str)]) -> Element {
        let template = self.template.to_string();
        let marks = [(SERVICE, self.name), (TEMPLATE, template.as_str())];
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
        let operations = resource.descendants().filter(|e| e.name() == "op");
        let starts = operations.filter(|op| op.attr("name") == Some("start"));
        let timeouts_ms = starts.filter_map(|op| values::time_ms(op.attr("timeout")?).ok());
        let turn_s = timeouts_ms.max().unwrap_or_default() / 1000 + STOP_S;
        let nodes_between = self.view.nodes.len().saturating_sub(2).min(MOST_TURNS);
        FAILURE_TIMEOUT_S.max(turn_s * nodes_between as u64)
    }

    /// A service should not be interrupted only because a node has returned, and should leave a node on which it keeps crashing.
    /// A default of the cluster takes precedence.
    fn placement(&self) -> Vec<(&'static str, &'static str)> {
        // A failed run of a job is no crash. Only DRBD's agent knows which node has the current data.
        let moves = self.edition == Edition::Present
            && !matches!(self.template, Template::Job | Template::Drbd);
        let mut meta = vec![(RESOURCE_STICKINESS.name, "100")];
        meta.extend(moves.then_some((MOVE_AFTER_FAILURES.name, "3")));
        meta.retain(|(name, _)| !config::has_default(self.document, name));
        meta
    }

    /// Collects the constraints for the id of each address.
    fn for_each_address<const N: usize>(
        &self,
        constraints: impl Fn(&str) -> [Element; N],
    ) -> Vec<Element> {
        self.addresses()
            .flat_map(|it| constraints(&self.id(&it.role)))
            .collect()
    }

    fn with_primary(&self, address: &str) -> Element {
        colocation(address, self.name).with_attr("with-rsc-role", "Promoted")
    }

    /// The address stays during the demotion, so that clients learn at once that their connections have ended. With Debian's agent,
    /// the standbys also need it for the last data.
    fn around_primary(&self, address: &str) -> [Element; 3] {
        let ordered = |first, then| {
            order((self.name, first), (address, then)).with_attr("symmetrical", "false")
        };
        [
            self.with_primary(address),
            ordered("promote", "start"),
            // Otherwise the address could never stop once no instance is left to demote.
            ordered("demote", "stop").with_attr("kind", "Optional"),
        ]
    }

    /// Only DRBD's primary can mount the device.
    fn on_mirror(&self) -> Vec<Element> {
        let mirror = self.id("mirror");
        vec![
            colocation(self.name, &mirror).with_attr("with-rsc-role", "Promoted"),
            order((&mirror, "promote"), (self.name, "start")),
        ]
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
        wish.unit = Some("backup".to_owned());
        let made = make(
            "job",
            Template::Job,
            &wish,
            &Element::parse(&xml).unwrap(),
            Edition::Present,
        )
        .unwrap();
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
        let made = make("vm", Template::Vm, &wish, &document, Edition::Present).unwrap();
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
    fn failures_expire_once_every_node_has_had_its_turn() {
        let timeouts = [2, 3, 32].map(|nodes| failure_timeout(nodes, "").unwrap());
        assert_eq!(timeouts, ["30s", "110s", "330s"]);
        let never = r#"<nvpair id="n" name="failure-timeout" value="0"/>"#;
        assert_eq!(failure_timeout(2, never), None);
    }
}
