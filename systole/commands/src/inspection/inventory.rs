//! Lists what resources need on this node, and the state in which each thing is found.

use super::{
    durability,
    learned::{self, Pristine},
    machine::{self, Unit},
    need::{FILES, Need, PROGRAMS},
    risks::{self, definition, disks},
    rivals, switch_over,
};
use crate::{
    configuration as config,
    inspection::database::{NewResource, NodeData, Outlook},
    ocf::compare,
    validation::{self, Objection},
};
use cib::Element;
use client::{agents, time};
use ocf_agents::{
    files,
    guards::{Forecast, Guards},
};
use ocf_runner::{Agent, Runner};
use serde::{Deserialize, Serialize};
use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    path::{Path, PathBuf},
};

/// What one node has of the things that resources need.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Inventory {
    pub(super) items: Vec<Item>,
    pub(super) remarks: BTreeSet<Remark>,
    /// The units of new resources that only the cluster will be able to start.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) guarded: BTreeSet<String>,
    /// The aliases of those units that the node will restore.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) aliases: BTreeSet<String>,
    /// What the node has for a new database.
    #[serde(flatten)]
    pub(super) data: NodeData,
    /// The value of `--check` that this node suggests for a running server. It is set only in the reply to [`super::listening::ask`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) fitting_check: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Kind {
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
pub(crate) struct Item {
    pub(super) kind: Kind,
    pub(super) name: String,
    /// Whether a resource certainly fails without it.
    pub(super) required: bool,
    /// A digest or a version; `None` if it is missing.
    pub(super) state: Option<String>,
    /// The files of a folder, with their states.
    pub(super) parts: BTreeMap<String, String>,
    pub(super) resources: BTreeSet<String>,
}

/// Something that is wrong on a node whatever the others have.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Remark {
    pub(crate) fails: bool,
    pub(crate) what: String,
    pub(crate) next: String,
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
    pub(crate) fn of_configured(document: &Element, node: &str, read: &learned::Files) -> Self {
        let needs = Need::all(document, node);
        let mut taker = Taker::new(&needs);
        for need in &needs {
            taker.resource(need);
            // What cannot be read is missing, or on a disk that another node has mounted.
            let risks = risks::in_files(need, &taker.mounted);
            taker.remarks.extend(risks.unwrap_or_default());
        }
        let ids = Vec::from_iter(needs.iter().map(|need| need.id.as_str()));
        let obstacles = switch_over::remarks(document, node, &ids).into_iter();
        taker.remarks.extend(obstacles.map(|(what, next)| Remark {
            fails: true,
            what,
            next,
        }));
        taker.guards(document, node, &|_| true);
        taker.files_read(&needs, read);
        taker.finish()
    }

    /// The inventory of only the files that running servers read.
    pub(super) fn of_files(document: &Element, node: &str, read: &learned::Files) -> Self {
        let needs = Need::all(document, node);
        let mut taker = Taker::new(&needs);
        taker.files_read(&needs, read);
        taker.finish()
    }

    /// The inventory for the resources in `new`, which `document` contains but the cluster does not have yet.
    pub(super) fn of_new(document: &Element, node: &str, new: &Element) -> Self {
        let needs = Need::all(document, node);
        let mut taker = Taker::new(&needs);
        let mut data = NodeData::default();
        taker.guards(document, node, &|id| new.find_id(id).is_some());
        for need in needs.iter().filter(|need| new.find_id(&need.id).is_some()) {
            taker.resource(need);
            let resource = NewResource {
                need,
                document,
                new,
            };
            let outlook = match need.database() {
                Some(database) => {
                    database.inspect(&resource, (node, &needs), &mut taker, &mut data)
                }
                None => Outlook::default(),
            };
            if !outlook.is_adopted {
                taker.not_running(need);
            }
            if !outlook.are_settings_replaced {
                taker.keeps_data(need);
            }
            if !outlook.is_refused {
                taker.validate(need, document, node);
            }
        }
        Self {
            guarded: std::mem::take(&mut taker.forecast.guarded),
            aliases: std::mem::take(&mut taker.forecast.aliases),
            data,
            ..taker.finish()
        }
    }

    /// Whether it tells what data the node has for a new resource, or has a reason of its own to refuse the resource.
    pub(super) fn accounts_for(&self, id: &str) -> bool {
        let mut own = self.items.iter().filter(|item| item.resources.contains(id));
        own.any(|item| item.kind == Kind::Database || item.required && item.state.is_none())
            || self.data.is_described()
            || self.remarks.iter().any(|remark| remark.fails)
    }
}

/// The resources in `new` that replace whatever data a node has with that of their first primary. `document` contains them.
pub(super) fn replacing_data(document: &Element, node: &str, new: &Element) -> Vec<String> {
    let mut needs = Need::all(document, node);
    needs.retain(|need| new.find_id(&need.id).is_some() && need.is_promotable);
    needs.retain(|need| {
        let resource = NewResource {
            need,
            document,
            new,
        };
        need.database()
            .is_some_and(|it| it.replaces_data(&resource))
    });
    needs.into_iter().map(|need| need.id).collect()
}

/// Takes an inventory.
pub(crate) struct Taker {
    runner: Runner,
    /// Folders on which the cluster mounts file systems. What is below them exists on one node only.
    mounted: Vec<PathBuf>,
    /// The paths that the cluster copies. The status says where they differ.
    copied: Vec<PathBuf>,
    /// The paths that each agent uses unless it is given others.
    defaults: BTreeMap<String, BTreeMap<String, PathBuf>>,
    /// Files whose packages matter, with the resources that need them.
    packaged: BTreeMap<PathBuf, BTreeSet<String>>,
    items: BTreeMap<(Kind, String), Item>,
    remarks: BTreeSet<Remark>,
    /// What the guards will do to the units of the resources in question.
    forecast: Forecast,
}

impl Taker {
    fn new(needs: &[Need]) -> Self {
        Self {
            runner: agents::runner(),
            mounted: risks::mounted(needs),
            copied: needs
                .iter()
                .filter(|it| it.agent == files::AGENT)
                .filter_map(|it| it.parameter(files::PATHS))
                .flat_map(files::paths)
                .map(PathBuf::from)
                .collect(),
            defaults: BTreeMap::new(),
            packaged: BTreeMap::new(),
            items: BTreeMap::new(),
            remarks: BTreeSet::new(),
            forecast: Forecast::default(),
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
            ..Inventory::default()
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
        if need.agent == config::DRBD_AGENT {
            self.folder(need, Path::new("/etc/drbd.d"));
        }
        if need.kind() == "VirtualDomain" && !machine::libvirt_answers(need.parameter("hypervisor"))
        {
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
        if let Some(database) = need.database() {
            database.add_to_inventory(need, self);
        }
    }

    pub(crate) fn remark(&mut self, remark: Remark) {
        self.remarks.insert(remark);
    }

    /// The paths that a resource is given, and the defaults of its agent for the others.
    fn all_paths(&mut self, need: &Need) -> BTreeMap<String, PathBuf> {
        let mut paths = self.defaults(need);
        paths.extend(need.paths.clone());
        paths
    }

    fn defaults(&mut self, need: &Need) -> BTreeMap<String, PathBuf> {
        let known = self.defaults.entry(need.agent.clone());
        known.or_insert_with(|| need.default_paths()).clone()
    }

    fn unit(&mut self, need: &Need, name: &str) {
        let unit = self.ask_systemd(name);
        let state = || unit.as_ref().map(Unit::state);
        self.note(&need.id, Kind::Unit, name, state).required = true;
        let Some(unit) = unit else {
            return;
        };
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
        let of_rpm = Path::new("/etc/sysconfig");
        if of_rpm.is_dir() {
            self.path(need, Kind::File, &of_rpm.join(stem), false);
        }
    }

    /// Adds the files that the resources have been seen to read, except those in a folder that is compared as a whole.
    fn files_read(&mut self, needs: &[Need], read: &learned::Files) {
        let pristine = LazyCell::new(Pristine::read);
        let folders = self.items.values().filter(|it| it.kind == Kind::Folder);
        let known =
            folders.flat_map(|it| it.parts.keys().map(|part| format!("{}/{part}", it.name)));
        let known = BTreeSet::from_iter(known);
        for need in needs {
            for file in read.get(&need.id).into_iter().flatten() {
                if !self.is_brought(Path::new(file)) && !known.contains(file) {
                    self.note(&need.id, Kind::File, file, || pristine.state(file));
                }
            }
        }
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
        match folder.filter(|_| required && need.agent_has_config_dir()) {
            Some(folder) => {
                let name = file.display().to_string();
                self.note(&need.id, Kind::File, &name, || machine::presence(file))
                    .required = true;
                self.folder(need, folder);
            }
            None => self.path(need, Kind::File, file, required),
        }
        if need.kind() == "VirtualDomain"
            && let Ok(domain) = definition(file)
        {
            for disk in disks(&domain).filter_map(source) {
                self.path(need, Kind::Storage, &disk, true);
            }
        }
    }

    pub(crate) fn path(&mut self, need: &Need, kind: Kind, path: &Path, required: bool) {
        if self.is_brought(path) {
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

    pub(crate) fn folder(&mut self, need: &Need, path: &Path) {
        if self.is_brought(path) {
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
    pub(crate) fn note(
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

    /// Whether the cluster brings a path to the node on which a service runs.
    fn is_brought(&self, path: &Path) -> bool {
        self.mounted
            .iter()
            .chain(&self.copied)
            .any(|folder| path.starts_with(folder))
    }

    pub(crate) fn ask_systemd(&self, unit: &str) -> Option<Unit> {
        Unit::of(&self.runner.config().systemctl, unit)
    }

    /// Whether only the cluster will be able to start a unit.
    pub(crate) fn will_guard(&self, unit: &str) -> bool {
        self.forecast.guarded.contains(unit)
    }

    /// Notes what the guards do for the resources that `is_meant` accepts, and warns of the enabled units that get none.
    fn guards(&mut self, document: &Element, node: &str, is_meant: &dyn Fn(&str) -> bool) {
        let packaged = |resource: &_| rivals::packaged(&self.runner, resource);
        if let Some(own) = Guards::of(&self.runner, &packaged) {
            self.forecast = own.forecast(
                (document, node, time::now_s()),
                is_meant,
                machine::installs_guards(),
            );
        }
        self.remarks.extend(self.forecast.enabled_without_guard.iter().map(|name| Remark {
            fails: false,
            what: format!("systemd starts {name} at every boot, even if the cluster runs the same server elsewhere"),
            next: format!("unless that is another server: systemctl disable {name}"),
        }));
    }

    fn not_running(&mut self, need: &Need) {
        let units = match need.agent.strip_prefix("systemd:") {
            Some(name) => Vec::from_iter(self.ask_systemd(name)),
            None => Vec::from_iter(
                rivals::of(&self.runner, need)
                    .into_iter()
                    .filter_map(|it| it.unit),
            ),
        };
        for unit in units.iter().filter(|it| it.is_active()) {
            let name = unit.id().trim_end_matches(".service");
            self.remarks.insert(Remark {
                fails: false,
                what: format!(
                    "{name} is already running, and the cluster may stop it or collide with it"
                ),
                next: format!("systemctl stop {name}"),
            });
        }
    }

    /// Refuses a resource because something could not be looked at, unless it is refused for a missing thing anyway.
    pub(crate) fn cannot_check(&mut self, need: &Need, what: &str, why: &str) {
        if !self.lacks_something(need) {
            self.remarks.insert(Remark {
                fails: true,
                what: format!("{what} of {} cannot be checked: {why}", need.id),
                next: "correct that, or check it yourself and use --force".to_owned(),
            });
        }
    }

    fn lacks_something(&self, need: &Need) -> bool {
        let lacks = |i: &Item| i.required && i.state.is_none() && i.resources.contains(&need.id);
        self.items.values().any(lacks)
    }

    /// Whether some of its files exist only on the node on which it runs.
    fn needs_a_mount(&self, need: &Need) -> bool {
        need.kind() != "Filesystem" && need.paths.values().any(|p| self.is_brought(p))
    }

    /// Warns of settings with which the server loses acknowledged writes, and identifies the storage that all nodes must share.
    fn keeps_data(&mut self, need: &Need) {
        let mut shared = Vec::new();
        match self.risky_settings(need, &mut shared) {
            Ok(remarks) => self.remarks.extend(remarks),
            Err(_) if self.needs_a_mount(need) => {}
            Err(why) => self.cannot_check(need, "the settings", &why),
        }
        for path in shared {
            match machine::storage_identity(&path) {
                Ok(None) => {}
                Ok(Some(identity)) => {
                    self.remarks.extend(identity.is_empty().then(|| durability::warning(
                        format!("{} has no UUID, so it is not known whether all nodes see the same disk", path.display()),
                        "compare the disk's serial number on every node",
                    )));
                    let name = format!("behind {}", path.display());
                    self.note(&need.id, Kind::Storage, &name, || Some(identity));
                }
                Err(why) => self.cannot_check(need, "the storage", &why),
            }
        }
    }

    /// Judges the server's own settings, and adds the storage that they name to `shared`.
    fn risky_settings(
        &mut self,
        need: &Need,
        shared: &mut Vec<PathBuf>,
    ) -> Result<Vec<Remark>, String> {
        let paths = self.all_paths(need);
        if let Some(database) = need.database() {
            return database.risky_settings(need, &paths);
        }
        let path = |name: &str| paths.get(name);
        match (need.kind(), path("config")) {
            ("VirtualDomain", Some(file)) => {
                shared.extend(risks::written_disks(&definition(file)?).filter_map(source));
            }
            ("Filesystem", _) if !need.is_on_drbd() => shared.extend(path("device").cloned()),
            _ => {}
        }
        risks::in_files(need, &self.mounted)
    }

    /// Asks the agent whether it could start the resource here, unless it is already known that something is missing.
    fn validate(&mut self, need: &Need, document: &Element, node: &str) {
        if self.needs_a_mount(need) || need.is_on_drbd() || self.lacks_something(need) {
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
    use ocf_agents::postgresql;

    /// What a node needs for the example of the mail store, with this device.
    fn needed_with(device: &str) -> Vec<String> {
        let example = include_str!("../../../../examples/mail-store/cluster.xml");
        let nodes = r#"<configuration><nodes><node id="1" uname="alpha"/></nodes>"#;
        let configuration = example.replace("<configuration>", nodes);
        let text = format!("<cib>{configuration}<status/></cib>").replace("/dev/drbd0", device);
        let inventory =
            Inventory::of_configured(&Element::parse(&text).unwrap(), "alpha", &BTreeMap::new());
        inventory.items.iter().map(Item::title).collect()
    }

    /// Why a node refuses a new resource of this agent, as far as it could not look.
    fn unchecked(agent: &str, parameters: &[(&str, &str)]) -> String {
        let parameters = parameters
            .iter()
            .map(|(n, v)| ((*n).to_owned(), (*v).to_owned()));
        let need = Need::of_operation("new", agent, parameters.collect());
        let mut taker = Taker::new(&[]);
        taker.keeps_data(&need);
        let refusals = taker.remarks.into_iter().filter(|it| it.fails);
        refusals.map(|it| it.what).collect()
    }

    #[test]
    fn settings_that_cannot_be_read_refuse_a_resource() {
        let dir = tempfile::tempdir().unwrap();
        let (folder, file) = (dir.path().to_str().unwrap(), dir.path().join("PG_VERSION"));
        let user = nix::unistd::User::from_uid(nix::unistd::geteuid())
            .unwrap()
            .unwrap()
            .name;
        let postgresql = [
            ("pgctl", "/nonexistent/pg_ctl"),
            ("pgdata", folder),
            ("pgdba", &user),
        ];
        assert_eq!(
            unchecked(postgresql::AGENT, &postgresql),
            "",
            "it gets a copy"
        );
        std::fs::write(&file, "include /nonexistent").unwrap();
        let config = [("config", file.to_str().unwrap()), ("user", &user)];
        let drbd = [("drbd_resource", "r0"), ("drbdconf", "/nonexistent")];
        let disk = [("device", &*format!("{}/disk", file.display()))];
        for (agent, parameters, cause) in [
            (
                postgresql::AGENT,
                &postgresql[..],
                "cannot run /nonexistent/postgres",
            ),
            (
                ocf_agents::redis::AGENT,
                &config,
                "cannot read /nonexistent",
            ),
            ("ocf:heartbeat:VirtualDomain", &config, "PG_VERSION: "),
            (config::DRBD_AGENT, &drbd, "drbdadm"),
            ("ocf:heartbeat:Filesystem", &disk, "PG_VERSION/disk: "),
        ] {
            let said = unchecked(agent, parameters);
            assert!(
                said.contains("of new cannot be checked") && said.contains(cause),
                "{agent}: {said}"
            );
        }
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
