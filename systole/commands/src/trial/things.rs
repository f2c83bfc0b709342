//! Describes the files, folders and networks that a resource uses, so that a spare can be compared with the node on which it runs.

use super::{Brought, units};
use crate::inspection::{
    learned::Pristine,
    machine::{self, Unit},
    need::{FILES, Need, PROGRAMS},
};
use cib::{
    Element,
    agents::{Agent, Capability},
};
use client::time;
use diagnosis::{
    moving_files,
    trials::{Thing, Weight},
};
use nix::unistd::{Group, User};
use ocf_agents::reads;
use scheduler::Reading;
use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    fs,
    net::IpAddr,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

/// The folders in which a packaged server has a directory with its own name.
const OWN_FOLDERS: [&str; 3] = ["/var/cache", STATE_FOLDER, "/var/log"];
const HOSTS: &str = "/etc/hosts";
const STATE_FOLDER: &str = "/var/lib";
/// The most files of such a directory whose owners are compared.
const MOST_FILES: usize = 50;

type Things = BTreeMap<String, Thing>;

pub(super) struct Reader<'a> {
    document: &'a Element,
    /// The private attributes of all nodes, by name. They say what each running resource has been seen to use.
    attributes: BTreeMap<&'a str, &'a str>,
    brought: &'a Brought,
    /// The paths that the cluster mounts, mirrors or copies. The status has its own problems for those.
    moving: Vec<PathBuf>,
    reading: Option<Reading<'a>>,
    pristine: LazyCell<Pristine>,
    /// The names of users and groups, by their numbers. They may have other numbers on each node.
    owners: BTreeMap<(u32, u32), String>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(
        document: &'a Element,
        attributes: &'a [(String, String, String)],
        brought: &'a Brought,
    ) -> Self {
        Self {
            document,
            attributes: attributes.iter().map(|it| (&*it.1, &*it.2)).collect(),
            brought,
            moving: moving_files::all(document),
            reading: None,
            pristine: LazyCell::new(Pristine::read),
            owners: BTreeMap::new(),
        }
    }

    pub(super) fn of(&mut self, need: &Need, unit: Option<&Unit>) -> Things {
        let (mut things, (files, folders)) = (networks(need), self.paths(need, unit));
        if let Some(unit) = unit {
            let thing = present(Weight::Note, Some(unit.state()));
            things.insert(format!("the unit {}", unit.id()), thing);
        }
        if files.is_empty() && folders.is_empty() {
            return things;
        }
        let reading = self
            .reading
            .get_or_insert_with(|| Reading::of(self.document, time::now_s()));
        let local = moving_files::local(reading, &need.id);
        let is_own = |this: &Self, path: &Path| {
            !this.brought.has(path)
                && !this
                    .moving
                    .iter()
                    .chain(&local)
                    .any(|it| path.starts_with(it))
        };
        let switches = BTreeSet::from_iter(files.keys().filter_map(|it| switches_of(it)));
        for folder in switches.iter().filter(|it| is_own(self, it)) {
            let members = names_in(folder);
            let digest = machine::short_digest(format!("{members:?}").as_bytes());
            let thing = Thing {
                members,
                ..present(Weight::Problem, Some(digest))
            };
            things.insert(format!("the directory {}", folder.display()), thing);
        }
        if let Some(folder) = need.database().and_then(|it| it.extensions(need)) {
            let thing = Thing {
                members: names_in(&folder),
                ..present(Weight::Note, Some(String::new()))
            };
            things.insert(format!("the directory {}", folder.display()), thing);
        }
        let is_text = |it: &&PathBuf| is_own(self, it) && it.starts_with("/etc");
        let mut members = host_names(files.keys().filter(is_text));
        // A node may know its own name in another way.
        let nodes = crate::configuration::section(self.document, "nodes");
        for name in nodes.filter_map(|it| it.attr("uname")) {
            members.retain(|it| it.split('.').next() != name.split('.').next());
        }
        let thing = Thing {
            members,
            ..present(Weight::Note, Some(String::new()))
        };
        things.insert(format!("the file {HOSTS}"), thing);
        for (path, weight) in files {
            if let Some(name) = path.to_str().filter(|_| is_own(self, &path)) {
                // Programs differ while the nodes are upgraded in turn.
                let content = match reads::is_compared(name) || need.database().is_some() {
                    true => {
                        let pristine = &*self.pristine;
                        need.look(|| pristine.state(name))
                    }
                    false => path.exists().then(String::new),
                };
                let access = self.access(&path, 0o004);
                things.insert(
                    format!("the file {name}"),
                    Thing {
                        access,
                        ..present(weight, content)
                    },
                );
            }
        }
        for (path, is_written) in folders {
            if is_own(self, &path) {
                let thing = Thing {
                    access: self.access(&path, if is_written { 0o003 } else { 0o001 }),
                    ..present(Weight::Note, path.exists().then(String::new))
                };
                things.insert(format!("the directory {}", path.display()), thing);
            }
            // A spare need not have such a file, but the server must be able to write it if it is there.
            if is_written && path.starts_with(STATE_FOLDER) && is_own(self, &path) {
                for file in entries(&path).take(MOST_FILES).filter(|it| it.is_file()) {
                    let thing = Thing {
                        access: self.access(&file, 0o006),
                        ..present(Weight::Note, Some(String::new()))
                    };
                    let name = file.to_str().filter(|it| reads::is_plain(it));
                    if let Some(name) = name {
                        things.entry(format!("the file {name}")).or_insert(thing);
                    }
                }
            }
        }
        things
    }

    /// Returns the files with the weight of their absence, and the folders with whether the server writes to them.
    fn paths(
        &self,
        need: &Need,
        unit: Option<&Unit>,
    ) -> (BTreeMap<PathBuf, Weight>, BTreeMap<PathBuf, bool>) {
        let learned = |start: &str, matters| {
            let value = self.attributes.get(&*format!("{start}{}", need.id));
            reads::from_value(value.unwrap_or(&""), matters)
                .into_iter()
                .map(PathBuf::from)
        };
        let mut files = BTreeMap::new();
        let mut folders =
            BTreeMap::from_iter(learned(reads::PACKAGED, reads::is_plain).map(|it| (it, false)));
        if let Some(unit) = unit {
            files.extend(units::environment_files(unit).map(|it| (it.to_owned(), Weight::Note)));
            let arguments = units::starts(unit, "ExecStart")
                .into_iter()
                .flat_map(|it| it.arguments);
            let arguments = arguments
                .filter(|it| reads::is_compared(it))
                .map(PathBuf::from);
            files.extend(arguments.map(|it| (it, Weight::Note)));
            if !units::makes_folders(unit) {
                let stem = unit.id().split(['@', '.']).next().unwrap_or_default();
                folders.extend(OWN_FOLDERS.map(|it| (Path::new(it).join(stem), true)));
            }
        }
        // What the server writes is its state, for which the status has a problem of its own.
        let written = BTreeSet::from_iter(learned(reads::WRITTEN, reads::is_state));
        let read = learned(reads::ATTRIBUTE, reads::is_compared).filter(|it| !written.contains(it));
        files.extend(read.map(|it| (it, Weight::Problem)));
        match need.database() {
            Some(database) => files.extend(
                database
                    .shared_files(need)
                    .into_iter()
                    .map(|it| (it, Weight::Note)),
            ),
            None => {
                let is_needed =
                    |name: &str| FILES.iter().chain(&PROGRAMS).any(|it| name.contains(it));
                let named = need.paths.iter().filter(|(name, _)| is_needed(name));
                files.extend(named.map(|(_, path)| (path.clone(), Weight::Problem)));
            }
        }
        (files, folders)
    }

    /// Describes those parts of a path that not everybody may use. `wanted` are the bits of the mode that everybody would need on its last part.
    fn access(&mut self, path: &Path, wanted: u32) -> BTreeMap<String, String> {
        let parts = path.ancestors().enumerate().filter_map(|(level, part)| {
            let (about, wanted) = (
                fs::metadata(part).ok()?,
                if level == 0 { wanted } else { 0o001 },
            );
            (about.mode() & wanted != wanted).then_some((part, about))
        });
        let described = parts.map(|(part, it)| {
            let owners = self.owners.entry((it.uid(), it.gid())).or_insert_with(|| {
                let user = User::from_uid(it.uid().into()).ok().flatten();
                let group = Group::from_gid(it.gid().into()).ok().flatten();
                format!("{:?} {:?}", user.map(|it| it.name), group.map(|it| it.name))
            });
            let access = format!("{owners} {:o}", it.mode() & 0o777);
            (
                part.display().to_string(),
                machine::short_digest(access.as_bytes()),
            )
        });
        described.collect()
    }

    /// Returns the folders on this node's own disks to which a resource has been seen to write.
    pub(super) fn written_folders(&self, need: &Need) -> BTreeSet<PathBuf> {
        let value = self
            .attributes
            .get(&*format!("{}{}", reads::WRITTEN, need.id));
        let files = reads::from_value(value.unwrap_or(&""), reads::is_state);
        let folders = files.iter().filter_map(|it| Path::new(it).parent());
        folders
            .filter(|it| !self.brought.has(it))
            .map(Path::to_owned)
            .collect()
    }
}

fn names_in(folder: &Path) -> BTreeSet<String> {
    let names = entries(folder).filter_map(|it| Some(it.file_name()?.to_str()?.to_owned()));
    names.filter(|it| !it.contains(char::is_control)).collect()
}

/// Returns those names of other hosts in [`HOSTS`] that one of the files mentions.
fn host_names<'f>(files: impl Iterator<Item = &'f PathBuf>) -> BTreeSet<String> {
    let hosts = machine::text(Path::new(HOSTS)).unwrap_or_default();
    let lines = hosts.lines().filter_map(|line| {
        let mut words = line.split('#').next()?.split_whitespace();
        let address = words.next()?.parse::<IpAddr>().ok()?;
        (!address.is_loopback() && !address.is_multicast()).then_some(words)
    });
    let known = BTreeSet::from_iter(lines.flatten());
    let mut mentioned = BTreeSet::new();
    for start in files.filter_map(|it| machine::beginning(it).ok()) {
        let text = String::from_utf8_lossy(&start);
        let words = text.split(|c: char| !c.is_alphanumeric() && !".-_".contains(c));
        mentioned.extend(words.filter(|it| known.contains(it)).map(str::to_owned));
    }
    mentioned
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let all = fs::read_dir(folder).into_iter().flatten().flatten();
    all.map(|it| it.path())
}

/// On Debian, links in a folder such as `sites-enabled` choose which files of `sites-available` a server reads.
fn switches_of(file: &Path) -> Option<PathBuf> {
    let stem = file.parent()?.to_str()?.strip_suffix("-available")?;
    Some(format!("{stem}-enabled").into())
}

fn present(weight: Weight, content: Option<String>) -> Thing {
    Thing {
        weight,
        content,
        access: BTreeMap::new(),
        members: BTreeSet::new(),
    }
}

/// An address needs its interface, or else another address in its network by which the agent finds one.
fn networks(need: &Need) -> Things {
    let address = Agent::named(&need.agent)
        .capabilities()
        .find_map(|it| match it {
            Capability::HasAddress(name) => need.parameter(name)?.parse::<IpAddr>().ok(),
            _ => None,
        });
    let Some(address) = address else {
        return Things::new();
    };
    let mut interfaces = nix::ifaddrs::getifaddrs().into_iter().flatten();
    // Each node may have its own name for the interface.
    let (name, weight, is_there) = match need.parameter("nic") {
        Some(nic) => (
            format!("the interface for {address}"),
            Weight::Unfit,
            interfaces.any(|it| it.interface_name == nic),
        ),
        None => (
            format!("an interface in the network of {address}"),
            Weight::Problem,
            interfaces.any(|it| {
                machine::network(&it)
                    .is_some_and(|it| it.addr() != address && it.contains(&address))
            }),
        ),
    };
    [(name, present(weight, is_there.then(String::new)))].into()
}
