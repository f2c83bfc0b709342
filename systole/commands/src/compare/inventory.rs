//! Lists what resources need on this node, and the state in which each thing is found.

use super::{
    databases::Database,
    durability,
    machine::{self, Unit},
    survey, switch_over,
};
use crate::{
    configuration as config,
    ocf::compare,
    validation::{self, Objection},
};
use cib::Element;
use client::{agents, time};
use diagnosis::verification::data_loss;
use ocf_agents::postgresql::{self, Control};
use ocf_runner::{Action, Agent, Runner};
use scheduler::{
    Reading,
    view::{NodeIndex, Resource, ResourceIndex, View},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    path::{Path, PathBuf},
};

/// Parts of the names of parameters that name configuration files, and programs. Other paths, such as those of logs and
/// sockets, rightly exist only where the resource runs.
const FILES: [&str; 4] = ["conf", "cfg", "cert", "keyfile"];
const PROGRAMS: [&str; 6] = ["bin", "ctl", "httpd", "psql", "script", "command"];

/// Agents whose server a distribution also starts as a unit, and that unit. Their configuration is a whole folder.
const SERVERS: [(&str, &str); 5] = [
    ("apache", "apache2"),
    ("nginx", "nginx"),
    ("pgsql", "postgresql"),
    ("postgresql", "postgresql"),
    ("redis", "redis-server"),
];

/// What one node has of the things that resources need.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Inventory {
    pub(super) items: Vec<Item>,
    pub(super) remarks: BTreeSet<Remark>,
    /// The data for new PostgreSQL services.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) databases: Vec<Database>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Kind {
    Agent,
    Unit,
    Package,
    Program,
    File,
    Folder,
    Storage,
    Database,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Item {
    pub(super) kind: Kind,
    pub(super) name: String,
    /// Whether a resource certainly fails without it.
    pub(super) required: bool,
    /// A digest or a version; `None` if it is missing.
    pub(super) state: Option<String>,
    /// The files of a folder, with their states.
    pub(super) parts: BTreeMap<String, String>,
    resources: BTreeSet<String>,
}

/// Something that is wrong on a node whatever the others have.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Remark {
    pub(super) fails: bool,
    pub(super) what: String,
    pub(super) next: String,
}

impl Item {
    pub(super) fn title(&self) -> String {
        let kind = format!("{:?}", self.kind).to_lowercase();
        format!("The {kind} {}", self.name)
    }

    pub(super) fn users(&self) -> String {
        let first: Vec<&str> = self.resources.iter().take(3).map(String::as_str).collect();
        match self.resources.len() - first.len() {
            0 => first.join(", "),
            more => format!("{} and {more} more", first.join(", ")),
        }
    }
}

impl Inventory {
    /// The inventory for all resources that may run on this node.
    pub(super) fn of_configured(document: &Element, node: &str) -> Self {
        let needs = Need::all(document, node);
        let mut taker = Taker::new(&needs);
        needs.iter().for_each(|need| taker.resource(need));
        let ids = Vec::from_iter(needs.iter().map(|need| need.id.as_str()));
        let obstacles = switch_over::remarks(document, node, &ids).into_iter();
        taker.remarks.extend(obstacles.map(|(what, next)| Remark {
            fails: true,
            what,
            next,
        }));
        taker.finish()
    }

    /// The inventory for the resources in `new`, which `document` contains but the cluster does not have yet.
    pub(super) fn of_new(document: &Element, node: &str, new: &Element) -> Self {
        let needs = Need::all(document, node);
        let mut taker = Taker::new(&needs);
        let mut databases = Vec::new();
        for need in needs.iter().filter(|need| new.find_id(&need.id).is_some()) {
            let database = need.database(new, node);
            taker.resource(need);
            taker.not_running(need);
            // Settings within a data directory that is about to be replaced do not count.
            if database.as_ref().is_none_or(|it| it.is_source) || need.has_settings_outside_data() {
                taker.keeps_data(need);
            }
            databases.extend(database);
            taker.redis_data(need, document, node);
            taker.validate(need, document, node);
        }
        Self {
            databases,
            ..taker.finish()
        }
    }
}

/// A primitive, with those of its parameters that are paths.
#[derive(Clone)]
struct Need {
    id: String,
    agent: String,
    paths: BTreeMap<String, PathBuf>,
    hypervisor: Option<String>,
    drbd_resource: Option<String>,
    /// The user who runs PostgreSQL.
    pgdba: Option<String>,
    is_promotable: bool,
}

impl Need {
    fn all(document: &Element, node: &str) -> Vec<Self> {
        let view = View::of(document, time::now_s());
        let here = |at: NodeIndex| view.nodes.get(at).is_some_and(|n| n.name == node);
        let bans = view.bans.iter().filter(|ban| here(ban.node));
        let bans = bans.filter(|ban| ban.score <= -cib::value::INFINITY && !ban.promoted_only);
        let bans = bans.filter(|ban| !switch_over::follows_tracker(document, &ban.id));
        let banned: BTreeSet<ResourceIndex> = bans.map(|ban| view.top_of(ban.resource)).collect();
        let tops = view.top.iter().filter(|top| !banned.contains(*top));
        let primitives = tops.flat_map(|top| view.primitives(*top));
        let primitives = primitives.filter_map(|at| view.resources.get(at));
        let mut seen = BTreeSet::new();
        let needs = primitives.filter(|r| r.agent != survey::AGENT && seen.insert(&r.name));
        let configuration = document.child("configuration").into_iter();
        let elements = configuration.flat_map(Element::descendants);
        let configured: BTreeSet<&str> = elements.filter_map(Element::id).collect();
        let mut reading = Reading::of(document, time::now_s());
        needs
            .filter_map(|r| Self::of(&mut reading, &configured, r, node))
            .collect()
    }

    fn of(
        reading: &mut Reading,
        configured: &BTreeSet<&str>,
        resource: &Resource,
        node: &str,
    ) -> Option<Self> {
        let id = *configured.get(resource.name.split(':').next()?)?;
        let parameters = reading
            .values(id, Some(node))
            .unwrap_or_default()
            .parameters;
        Some(Self {
            id: id.to_owned(),
            hypervisor: parameters.get("hypervisor").cloned(),
            drbd_resource: parameters.get("drbd_resource").cloned(),
            pgdba: parameters.get("pgdba").cloned(),
            is_promotable: resource.in_promotable,
            agent: resource.agent.clone(),
            paths: paths(parameters),
        })
    }

    fn kind(&self) -> &str {
        self.agent.rsplit(':').next().unwrap_or_default()
    }

    /// The data that our agent for PostgreSQL would find on this node, if `new` chooses a node to start from.
    fn database(&self, new: &Element, node: &str) -> Option<Database> {
        let record = format!("{}{}", self.id, postgresql::RECORD);
        let record = new
            .descendants()
            .find(|e| e.attr("name") == Some(&record))?;
        let (data, pg_ctl) = (self.paths.get("pgdata")?, self.paths.get("pgctl")?);
        let control = Control::read(pg_ctl, data, self.pgdba()).ok();
        Some(Database {
            path: data.display().to_string(),
            is_source: postgresql::complete_copies(record.attr("value")?) == [node],
            system: control.as_ref().map(Control::system),
            checkpoint: control
                .as_ref()
                .map(Control::checkpoint)
                .unwrap_or_default(),
            is_pristine: control.as_ref().is_some_and(Control::is_pristine),
            was_a_copy: self
                .look(|| postgresql::was_a_copy(data).then_some(()))
                .is_some(),
        })
    }

    fn has_settings_outside_data(&self) -> bool {
        let paths = self.paths.get("config").zip(self.paths.get("pgdata"));
        paths.is_some_and(|(config, data)| !config.starts_with(data))
    }

    fn pgdba(&self) -> &str {
        self.pgdba.as_deref().unwrap_or(postgresql::DEFAULT_OWNER)
    }

    /// Looks at the resource's files. PostgreSQL's user can put links among them, so root does not read those.
    fn look<T: Send>(&self, work: impl FnOnce() -> Option<T> + Send) -> Option<T> {
        match self.kind() {
            "pgsql" | "postgresql" => postgresql::as_owner(self.pgdba(), work),
            _ => work(),
        }
    }

    /// DRBD's devices exist only while its resource runs, and can be opened only on the primary.
    fn is_on_drbd(&self) -> bool {
        let device = self.paths.get("device").and_then(|path| path.to_str());
        device.is_some_and(|device| device.starts_with(config::DRBD_DEVICES))
    }

    /// The unit as which a distribution would start the same server.
    fn rival(&self) -> Option<&'static str> {
        let known = SERVERS.iter().find(|(kind, _)| *kind == self.kind());
        known
            .filter(|_| self.agent.starts_with("ocf:"))
            .map(|s| s.1)
    }

    fn action(&self) -> Action {
        let (class, provider, kind) = config::agent_parts(&self.agent);
        Action {
            class: class.to_owned(),
            provider: provider.map(str::to_owned),
            kind: kind.to_owned(),
            ..Action::default()
        }
    }
}

/// The parameters that are paths. Of a command line, only the program counts.
fn paths(parameters: impl IntoIterator<Item = (String, String)>) -> BTreeMap<String, PathBuf> {
    let parameters = parameters.into_iter().map(|(name, value)| {
        // The agent `anything` is given the configuration file of a server among its options.
        let file = value.split(' ').skip_while(|word| *word != "-f").nth(1);
        match file.filter(|_| name == "cmdline_options") {
            Some(file) => ("config".to_owned(), file.to_owned()),
            None => (name, value),
        }
    });
    let absolute = parameters.filter(|(_, value)| value.starts_with('/'));
    let paths = absolute.map(|(name, value)| match value.split([' ', ';']).next() {
        Some(program) if PROGRAMS.iter().any(|part| name.contains(part)) => (name, program.into()),
        _ => (name, value.into()),
    });
    paths.collect()
}

/// Takes an inventory.
struct Taker {
    runner: Runner,
    /// Folders on which the cluster mounts file systems. What is below them exists on one node only.
    mounted: Vec<PathBuf>,
    /// The paths that each agent uses unless it is given others.
    defaults: BTreeMap<String, BTreeMap<String, PathBuf>>,
    /// Files whose packages matter, with the resources that need them.
    packaged: BTreeMap<PathBuf, BTreeSet<String>>,
    items: BTreeMap<(Kind, String), Item>,
    remarks: BTreeSet<Remark>,
}

impl Taker {
    fn new(needs: &[Need]) -> Self {
        let file_systems = needs.iter().filter(|need| need.kind() == "Filesystem");
        let mounted = file_systems.filter_map(|need| need.paths.get("directory").cloned());
        Self {
            runner: agents::runner(),
            mounted: mounted.collect(),
            defaults: BTreeMap::new(),
            packaged: BTreeMap::new(),
            items: BTreeMap::new(),
            remarks: BTreeSet::new(),
        }
    }

    fn finish(mut self) -> Inventory {
        let packaged = std::mem::take(&mut self.packaged);
        let files: Vec<&Path> = packaged.keys().map(PathBuf::as_path).collect();
        for (file, name, version) in machine::packages(&files) {
            for id in packaged.get(file).into_iter().flatten() {
                self.note(id, Kind::Package, &name, || Some(version.clone()));
            }
        }
        Inventory {
            items: self.items.into_values().collect(),
            remarks: self.remarks,
            databases: Vec::new(),
        }
    }

    fn resource(&mut self, need: &Need) {
        // `systole fence check` knows more about fence devices.
        if need.agent.starts_with("stonith:") {
            return;
        }
        match self.runner.locate(&need.action()) {
            Ok(Agent::Systemd(unit)) => self.unit(need, &unit),
            Ok(Agent::Ocf(script) | Agent::Lsb(script)) => self.agent(need, &script),
            Err(_) if need.agent.starts_with("systemd:") => self.unit(need, need.kind()),
            Err(_) => {
                self.note(&need.id, Kind::Agent, &need.agent, || None)
                    .required = true
            }
        }
        for (name, path) in &need.paths {
            self.parameter(need, name, path, true);
        }
        if need.agent == ocf_agents::redis::AGENT {
            self.resource(&Need {
                agent: ocf_agents::redis::INNER_AGENT.to_owned(),
                ..need.clone()
            });
        }
        if need.agent == config::DRBD_AGENT {
            self.folder(need, Path::new("/etc/drbd.d"));
        }
        if need.kind() == "VirtualDomain" && !machine::libvirt_answers(need.hypervisor.as_deref()) {
            self.remarks.insert(Remark {
                fails: true,
                what: "libvirt does not answer, and the agent of a virtual machine then gets the node fenced".to_owned(),
                next: "systemctl enable --now libvirtd".to_owned(),
            });
        }
    }

    fn agent(&mut self, need: &Need, script: &Path) {
        let state = || machine::content(script);
        self.note(&need.id, Kind::Agent, &need.agent, state)
            .required = true;
        self.in_package(need, script);
        let text = cib::store::read_text(script).unwrap_or_default();
        if text.contains("ocf-shellfuncs") {
            let libraries = self.runner.config().ocf_root.join("lib/heartbeat");
            self.folder(need, &libraries);
        }
        for program in compare::programs(&text) {
            let file = compare::installed(&program);
            let state = || file.as_deref().and_then(machine::content);
            self.note(&need.id, Kind::Program, &program, state);
            file.iter().for_each(|file| self.in_package(need, file));
        }
        for (name, path) in self.defaults(need) {
            if !need.paths.contains_key(&name) {
                self.parameter(need, &name, &path, false);
            }
        }
        if let Some(name) = need.rival()
            && let Some(unit) = self.ask_systemd(name)
        {
            self.not_enabled(name, &unit);
        }
    }

    fn defaults(&mut self, need: &Need) -> BTreeMap<String, PathBuf> {
        let known = self.defaults.entry(need.agent.clone()).or_insert_with(|| {
            let parameters = config::metadata(&need.agent)
                .into_iter()
                .flat_map(|m| m.parameters);
            paths(parameters.filter_map(|p| Some((p.name, p.default?))))
        });
        known.clone()
    }

    fn unit(&mut self, need: &Need, name: &str) {
        let unit = self.ask_systemd(name);
        let state = || unit.as_ref().map(Unit::state);
        self.note(&need.id, Kind::Unit, name, state).required = true;
        let Some(unit) = unit else {
            return;
        };
        self.not_enabled(name, &unit);
        self.in_package(need, &unit.file());
        if let Some(program) = unit.program() {
            self.path(need, Kind::Program, program, true);
        }
        let stem = name.split(['@', '.']).next().unwrap_or(name);
        self.folder(need, &Path::new("/etc").join(stem));
        self.path(
            need,
            Kind::File,
            &Path::new("/etc/default").join(stem),
            false,
        );
    }

    fn parameter(&mut self, need: &Need, name: &str, path: &Path, required: bool) {
        let is = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
        match (need.kind(), name) {
            ("pgsql", "pgdata") => self.path(need, Kind::Database, path, required),
            ("Filesystem", "device") if need.is_on_drbd() => {}
            ("Filesystem", "device") => self.path(need, Kind::Storage, path, required),
            _ if is(&FILES) => self.configuration(need, path, required),
            _ if is(&PROGRAMS) => self.path(need, Kind::Program, path, required),
            _ => {}
        }
    }

    fn configuration(&mut self, need: &Need, file: &Path, required: bool) {
        let is_own = |folder: &&Path| folder.starts_with("/etc") && *folder != Path::new("/etc");
        let folder = file.parent().filter(is_own);
        match folder.filter(|_| required && need.rival().is_some()) {
            Some(folder) => {
                let name = file.display().to_string();
                self.note(&need.id, Kind::File, &name, || machine::presence(file))
                    .required = true;
                self.folder(need, folder);
            }
            None => self.path(need, Kind::File, file, required),
        }
        if need.kind() == "VirtualDomain" {
            for disk in disks(&definition(file)).filter_map(source) {
                self.path(need, Kind::Storage, &disk, true);
            }
        }
    }

    fn path(&mut self, need: &Need, kind: Kind, path: &Path, required: bool) {
        if self.is_mounted(path) {
            return;
        }
        let state = || match kind {
            Kind::Storage => machine::presence(path),
            Kind::Database => machine::database(path),
            _ => machine::content(path),
        };
        self.note(&need.id, kind, &path.display().to_string(), || {
            need.look(state)
        })
        .required |= required;
        if kind == Kind::Program {
            self.in_package(need, path);
        }
    }

    fn folder(&mut self, need: &Need, path: &Path) {
        if self.is_mounted(path) {
            return;
        }
        let name = path.display().to_string();
        let item = self.note(&need.id, Kind::Folder, &name, || None);
        if item.state.is_none() && path.is_dir() {
            item.parts = need
                .look(|| Some(machine::folder(path)))
                .unwrap_or_default();
            item.state = Some(machine::short_digest(
                format!("{:?}", item.parts).as_bytes(),
            ));
        }
    }

    /// Records that a resource needs a thing. Its state is read only once.
    fn note(
        &mut self,
        resource: &str,
        kind: Kind,
        name: &str,
        state: impl FnOnce() -> Option<String>,
    ) -> &mut Item {
        let item = self.items.entry((kind, name.to_owned()));
        let item = item.or_insert_with(|| Item {
            kind,
            name: name.to_owned(),
            required: false,
            state: state(),
            parts: BTreeMap::new(),
            resources: BTreeSet::new(),
        });
        item.resources.insert(resource.to_owned());
        item
    }

    fn in_package(&mut self, need: &Need, file: &Path) {
        let users = self.packaged.entry(file.to_owned()).or_default();
        users.insert(need.id.clone());
    }

    fn is_mounted(&self, path: &Path) -> bool {
        self.mounted.iter().any(|folder| path.starts_with(folder))
    }

    fn ask_systemd(&self, unit: &str) -> Option<Unit> {
        Unit::of(&self.runner.config().systemctl, unit)
    }

    fn not_enabled(&mut self, name: &str, unit: &Unit) {
        if unit.is_enabled() {
            self.remarks.insert(Remark {
                fails: false,
                what: format!(
                    "systemd starts {name} at every boot, even if the cluster runs it elsewhere"
                ),
                next: format!("systemctl disable {name}"),
            });
        }
    }

    fn not_running(&mut self, need: &Need) {
        let name = need.agent.strip_prefix("systemd:").or(need.rival());
        if let Some(name) = name
            && self.ask_systemd(name).is_some_and(|unit| unit.is_active())
        {
            self.remarks.insert(Remark {
                fails: false,
                what: format!(
                    "{name} is already running, and the cluster may stop it or collide with it"
                ),
                next: format!("systemctl stop {name}"),
            });
        }
    }

    /// Warns of settings with which the server loses acknowledged writes, and identifies the storage that all nodes must share.
    fn keeps_data(&mut self, need: &Need) {
        let defaults = self.defaults(need);
        let path = |name: &str| need.paths.get(name).or(defaults.get(name));
        let setting = |name: &str| {
            let (pg_ctl, data, config) =
                (path("pgctl")?, path("pgdata")?, need.paths.get("config"));
            need.look(|| machine::postgresql_setting(pg_ctl, data, config, name))
        };
        let mut shared = Vec::new();
        let warnings = match (need.kind(), path("config")) {
            ("redis", Some(file)) => durability::redis(file, machine::text),
            ("pgsql", _) => durability::postgresql(setting),
            ("postgresql", _) => {
                let mut remarks = durability::postgresql(setting);
                remarks.extend(durability::postgresql_replication(setting));
                remarks
            }
            ("drbd", _) => {
                let name = need.drbd_resource.as_deref().unwrap_or_default();
                durability::drbd(name, &machine::drbd_configuration())
            }
            ("nfs-server" | "nfs-kernel-server" | "nfsserver", _) => {
                durability::exports(&machine::exports())
            }
            ("VirtualDomain", Some(file)) => {
                let domain = definition(file);
                let written = || disks(&domain).filter(|disk| durability::is_written(disk));
                shared.extend(written().filter_map(source));
                written().filter_map(durability::virtual_disk).collect()
            }
            ("Filesystem", _) if !need.is_on_drbd() => {
                shared.extend(path("device").cloned());
                Vec::new()
            }
            _ => Vec::new(),
        };
        self.remarks.extend(warnings);
        for path in shared {
            if let Some(identity) = machine::storage_identity(&path) {
                let name = format!("behind {}", path.display());
                self.note(&need.id, Kind::Storage, &name, || Some(identity));
            }
        }
    }

    /// Notes the data that a replicated Redis already has here. The first primary's data replaces that of all others, so unless the
    /// agent remembers a primary, all nodes must have the same.
    fn redis_data(&mut self, need: &Need, document: &Element, node: &str) {
        let config = need
            .paths
            .get("config")
            .filter(|_| need.kind() == "redis" && need.is_promotable);
        let Some(paths) = config.and_then(|file| durability::redis_data(file, machine::text))
        else {
            return;
        };
        let state = machine::data_files(&paths, durability::has_keys);
        let directory = paths[0].parent().unwrap_or(&paths[0]).display().to_string();
        match data_loss::last_primary(document, &need.id) {
            None => {
                self.note(&need.id, Kind::Database, &directory, || Some(state));
            }
            Some(last) if last != node && !state.is_empty() => {
                self.remarks.insert(durability::warning(
                    format!("the data in {directory} will be replaced with that of {last}, which was the last primary of {}", need.id),
                    format!("if you need it, copy it to {last} first"),
                ));
            }
            Some(_) => {}
        }
    }

    /// Asks the agent whether it could start the resource here, unless it is already known that something is missing.
    fn validate(&mut self, need: &Need, document: &Element, node: &str) {
        let lacks = |i: &Item| i.required && i.state.is_none() && i.resources.contains(&need.id);
        let needs_a_mount =
            need.kind() != "Filesystem" && need.paths.values().any(|p| self.is_mounted(p));
        if needs_a_mount || need.is_on_drbd() || self.items.values().any(lacks) {
            return;
        }
        let is_thorough = [
            config::ADDRESS_AGENT,
            config::ROUTE_AGENT,
            ocf_agents::check::AGENT,
        ]
        .contains(&&*need.agent);
        let depth = is_thorough.then_some("20");
        // A server may listen on an address that the cluster brings up before it.
        let is_brought_up = |lacked: IpAddr| {
            let all = config::section(document, "resources").flat_map(config::with_descendants);
            let addresses = all
                .filter(|it| it.attr("type") == Some(config::agent_parts(config::ADDRESS_AGENT).2));
            addresses
                .filter_map(|it| config::parameter(it, "ip"))
                .any(|ip| ip.parse() == Ok(lacked))
        };
        let objection = validation::objection(document, &need.id, node, depth);
        if let Some(Objection { reason, .. }) =
            objection.filter(|it| !it.lacked_address.is_some_and(is_brought_up))
        {
            self.remarks.insert(Remark {
                fails: true,
                what: format!("{} cannot start: {reason}", need.id),
                next: format!(
                    "correct that; to see the agent's parameters: ocf-runner info {}",
                    need.agent
                ),
            });
        }
    }
}

/// Reads libvirt's definition of a virtual machine. One that cannot be read has no disks.
fn definition(file: &Path) -> Element {
    let text = cib::store::read_text(file).unwrap_or_default();
    Element::parse(&text).unwrap_or_else(|_| Element::new("domain"))
}

fn disks(domain: &Element) -> impl Iterator<Item = &Element> {
    domain.descendants().filter(|e| e.name() == "disk")
}

fn source(disk: &Element) -> Option<PathBuf> {
    let source = disk.child("source")?;
    source
        .attr("file")
        .or(source.attr("dev"))
        .map(PathBuf::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a node needs for the example of the mail store, with this device.
    fn needed_with(device: &str) -> Vec<String> {
        let example = include_str!("../../../../examples/mail-store/cluster.xml");
        let nodes = r#"<configuration><nodes><node id="1" uname="alpha"/></nodes>"#;
        let configuration = example.replace("<configuration>", nodes);
        let text = format!("<cib>{configuration}<status/></cib>").replace("/dev/drbd0", device);
        let inventory = Inventory::of_configured(&Element::parse(&text).unwrap(), "alpha");
        inventory.items.iter().map(Item::title).collect()
    }

    #[test]
    fn drbd_needs_its_configuration_but_makes_its_device_itself() {
        let storage = |title: &String| title.starts_with("The storage");
        let needed = needed_with("/dev/drbd0");
        assert!(needed.contains(&"The folder /etc/drbd.d".to_owned()));
        assert!(!needed.iter().any(storage), "{needed:?}");
        assert!(needed_with("/dev/sdb").iter().any(storage));
    }
}
