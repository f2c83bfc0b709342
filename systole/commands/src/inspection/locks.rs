//! Checks what the distributed lock manager and GFS2 need on this node. It changes no disk, and loads no module.

use super::{
    gfs2::{self, FileSystem},
    inventory::{Inventory, Item, Kind, Remark},
    machine,
    need::Need,
};
use crate::{
    configuration as config,
    ocf::compare::installed,
    ports::{self, firewall},
};
use cib::{
    Element,
    agents::{Agent, Capability},
    options::clone::CLONE_MAX,
};
use client::{
    Failure, agents,
    source::{Source, of_daemon},
    time,
};
use process::shell::typed;
use protocol::lockspaces;
use scheduler::view::{NodeKind, View};
use std::{
    collections::BTreeMap, fs, net::SocketAddr, os::unix::fs::MetadataExt, path::Path,
    process::Command,
};

/// The longest names that `mkfs.gfs2` accepts for a cluster, and for a file system.
const CLUSTER_NAME_BYTES: usize = 32;
const LOCKSPACE_NAME_BYTES: usize = 30;

/// Adds the findings on the resources in `new`, which `document` contains, or else on all its resources.
pub(super) fn inspect(
    source: &mut Source,
    document: &Element,
    new: Option<&Element>,
    inventory: &mut Inventory,
) -> Result<(), Failure> {
    if diagnosis::lock_users::LockUsers::of(document, time::now_s())
        .all()
        .next()
        .is_none()
    {
        return Ok(());
    }
    let needs = Need::all(document, &source.own_node());
    let cluster = source.live()?.config().cluster.name.clone();
    for need in needs
        .iter()
        .filter(|it| new.is_none_or(|new| new.find_id(&it.id).is_some()))
    {
        if Agent::named(&need.agent).has(Capability::IsLockManager) {
            inventory
                .remarks
                .extend(without_module("dlm", "/sys/kernel/dlm"));
            // A lock manager that runs is watched by the cluster.
            if new.is_some() {
                inventory.remarks.extend(closed_ports(source)?);
            }
        } else if let Some(device) = gfs2_device(need) {
            inventory
                .remarks
                .extend(without_module("gfs2", "/sys/fs/gfs2"));
            Mount::of(need, device, &cluster, document).inspect(&needs, inventory);
            let directory = need.parameter("directory").filter(|_| new.is_some());
            let hidden = directory.and_then(|it| hidden_files(Path::new(it), device));
            inventory.remarks.extend(hidden);
        }
    }
    Ok(())
}

/// DRBD's device can be read only while its resource is a primary.
fn gfs2_device(need: &Need) -> Option<&Path> {
    let is_gfs2 = Agent::named(&need.agent).has(Capability::Mounts)
        && need.parameter("fstype") == Some("gfs2");
    need.paths
        .get("device")
        .filter(|_| is_gfs2 && !need.is_on_drbd())
        .map(|it| &**it)
}

/// Objects to a directory with files that a mount of the device would hide.
fn hidden_files(directory: &Path, device: &Path) -> Option<Remark> {
    let file_system = fs::metadata(directory).ok()?.dev();
    let is_mounted = fs::metadata(device).is_ok_and(|it| it.rdev() == file_system);
    let has_files = fs::read_dir(directory).ok()?.next().is_some();
    (has_files && !is_mounted).then(|| {
        failure(
            format!(
                "{} is not empty, and the mount would hide its files",
                directory.display()
            ),
            "move the files away, or choose another directory",
        )
    })
}

/// Returns the value of a mount option, which is empty for a flag.
fn option<'n>(need: &'n Need, name: &str) -> Option<&'n str> {
    let all = need.parameter("options")?.split(',');
    let mut pairs = all.map(|it| it.split_once('=').unwrap_or((it, "")));
    pairs.rfind(|it| it.0 == name).map(|it| it.1)
}

fn failure(what: String, next: impl Into<String>) -> Remark {
    Remark {
        fails: true,
        what,
        next: next.into(),
    }
}

/// `shown_at` exists while the module is loaded, or if it is built in.
fn without_module(name: &str, shown_at: &str) -> Option<Remark> {
    let is_found = |modprobe| {
        let ended = Command::new(modprobe)
            .args(["--dry-run", "--quiet", name])
            .output();
        ended.is_ok_and(|it| it.status.success())
    };
    let is_there = Path::new(shown_at).exists() || installed("modprobe").is_some_and(is_found);
    (!is_there).then(|| {
        failure(
            format!("the kernel has no module {name}"),
            "install kmod, and a kernel or a package of extra modules that has it",
        )
    })
}

/// Calls only our own port. Nothing listens there yet, so a refusal shows that the way is open.
fn closed_ports(source: &mut Source) -> Result<Option<Remark>, Failure> {
    let state = source.live()?.view().map_err(of_daemon)?;
    let members = state
        .members
        .iter()
        .filter(|it| it.is_here() && !it.witness && !it.is_remote());
    let firsts = members.filter_map(|it| it.addresses.first()?.parse().ok());
    let sockets = firsts.map(|ip| SocketAddr::new(ip, lockspaces::PLOCK_PORT));
    let mut closed = agents::runtime()?.block_on(ports::unreachable(sockets.collect(), ""));
    closed.retain(|it| !it.is_refused);
    let numbers @ [kernel, daemon] = [lockspaces::KERNEL_PORT, lockspaces::PLOCK_PORT];
    Ok((!closed.is_empty()).then(|| {
        failure(
            format!(
                "the lock manager cannot reach {}",
                ports::described(&closed).join(", ")
            ),
            format!(
                "open the TCP ports {kernel} and {daemon} there, with one of:\n      {}",
                firewall::usual(numbers).join("\n      ")
            ),
        )
    }))
}

/// A resource that mounts GFS2.
struct Mount<'m> {
    need: &'m Need,
    device: &'m Path,
    cluster: &'m str,
    /// The name for a new file system.
    name: String,
    /// How many nodes may mount it at once.
    nodes: u64,
}

impl<'m> Mount<'m> {
    fn of(need: &'m Need, device: &'m Path, cluster: &'m str, document: &Element) -> Self {
        let top = config::section(document, "resources").find(|it| it.find_id(&need.id).is_some());
        let id = top.and_then(Element::id).unwrap_or(&need.id);
        let view = View::of(document, time::now_s());
        let is_banned = |node| {
            let mut bans = view
                .bans
                .iter()
                .filter(|it| it.node == node && it.score <= -cib::value::INFINITY);
            bans.any(|it| view.resources[view.top_of(it.resource)].id == id)
        };
        let members = view
            .nodes
            .indexed()
            .filter(|(at, it)| it.kind == NodeKind::Member && !is_banned(*at));
        let most = top.filter(|it| it.name() == "clone").map_or(1, |clone| {
            let given = config::meta(clone, CLONE_MAX.name).and_then(|it| it.parse().ok());
            given.unwrap_or(u64::MAX)
        });
        Self {
            need,
            device,
            cluster,
            name: id
                .replace('.', "-")
                .chars()
                .take(LOCKSPACE_NAME_BYTES)
                .collect(),
            nodes: most.min(members.count() as u64).max(1),
        }
    }

    /// A missing device is in the inventory already.
    fn inspect(&self, all: &[Need], inventory: &mut Inventory) {
        let device = self.device.display();
        let found = match gfs2::read(self.device) {
            Ok(found) => found,
            Err(_) if !self.device.exists() => return,
            Err(error) => {
                let what = format!("{device} cannot be checked: {error}");
                inventory.remarks.insert(failure(
                    what,
                    "correct that, or check it yourself and use --force",
                ));
                return;
            }
        };
        // The general check of the storage only warns of a difference.
        let name = format!("behind {device}");
        inventory
            .items
            .retain(|it| it.kind != Kind::Storage || it.name != name);
        let identity = found.as_ref().map(|it| machine::short_digest(&it.uuid));
        inventory
            .items
            .push(self.item(name, identity.unwrap_or_default(), true));
        // A copy of a disk has the same UUID. But hypervisors may give one disk different serial numbers, so this only warns.
        let serial = serial_number(self.device)
            .map(|it| self.item(format!("with the serial number of {device}"), it, false));
        inventory.items.extend(serial);
        if self.device.is_file() && self.nodes > 1 {
            let what =
                format!("{device} is a file, of which each node would cache a copy of its own");
            inventory
                .remarks
                .insert(failure(what, "use a disk that all nodes share"));
        }
        match found {
            Some(found) => inventory.remarks.extend(self.objections(&found, all)),
            None => drop(inventory.remarks.insert(self.unformatted())),
        }
    }

    fn item(&self, name: String, state: String, required: bool) -> Item {
        Item {
            kind: Kind::Storage,
            name,
            required,
            state: Some(state),
            parts: BTreeMap::new(),
            resources: [self.need.id.clone()].into(),
        }
    }

    fn typed_device(&self) -> String {
        typed(&self.device.display().to_string()).to_string()
    }

    fn unformatted(&self) -> Remark {
        let tags = ["--probe", "-s", "TYPE", "-s", "PTTYPE", "-o", "value"];
        let blkid = installed("blkid").unwrap_or_else(|| "blkid".into());
        let content =
            machine::answer(Command::new(blkid).args(tags).arg(self.device)).unwrap_or_default();
        let content = content
            .split_whitespace()
            .next()
            .map(|it| format!(", but {it}"));
        let what = format!(
            "{} has no GFS2{}",
            self.device.display(),
            content.unwrap_or_default()
        );
        let (cluster, name, nodes) = (self.cluster, &self.name, self.nodes);
        let next = match cluster.len() > CLUSTER_NAME_BYTES || cluster.contains('.') {
            true => format!(
                "GFS2 cannot have this cluster's name '{cluster}': it allows {CLUSTER_NAME_BYTES} letters, digits, '-' and '_'"
            ),
            false => format!(
                "to format the disk, which ERASES it, run this on one node, and then repeat your command: mkfs.gfs2 -p lock_dlm -t {cluster}:{name} -j {nodes} {}",
                self.typed_device()
            ),
        };
        failure(what, next)
    }

    fn objections(&self, found: &FileSystem, all: &[Need]) -> Vec<Remark> {
        let (shown, device, cluster) = (self.device.display(), self.typed_device(), self.cluster);
        let retune = |setting: &str| {
            format!("unmount it on every machine, then: tunegfs2 -o {setting} {device}")
        };
        let mut remarks = Vec::new();
        let given = option(self.need, "lockproto");
        let protocol = given.unwrap_or(&found.protocol);
        if protocol != "lock_dlm" && self.nodes == 1 {
            return remarks;
        }
        if protocol != "lock_dlm" {
            let next = given.map_or_else(
                || retune("lockproto=lock_dlm"),
                |_| "remove lockproto from the mount options".to_owned(),
            );
            remarks.push(failure(
                format!("{shown} would be mounted with {protocol}, so the nodes would destroy it"),
                next,
            ));
        }
        let table = table(self.need, found);
        let own_table = format!("locktable={cluster}:{}", self.name);
        if table
            .split_once(':')
            .is_none_or(|(name, _)| name != cluster)
        {
            let what = format!(
                "{shown} has the lock table '{table}', which does not name this cluster, {cluster}"
            );
            remarks.push(failure(
                what,
                format!("if no other cluster uses the disk, {}", retune(&own_table)),
            ));
        }
        for other in all.iter().filter(|it| it.id != self.need.id) {
            match gfs2_device(other).and_then(|it| gfs2::read(it).ok()?) {
                // The agent's stop unmounts every mount of its device.
                Some(its) if its.uuid == found.uuid => remarks.push(failure(
                    format!("{} mounts the file system of {shown} too, or a copy of it", other.id),
                    format!(
                        "mount it only once, because a stop would end both mounts; only if {shown} is a copy that no node has mounted: \
                         tunegfs2 -U \"$(uuidgen)\" -o {own_table} {device}"
                    ),
                )),
                Some(its) if self::table(other, &its) == table => {
                    remarks.push(failure(format!("{shown} has the same lock table as {}, '{table}'", other.id), retune(&own_table)));
                }
                _ => {}
            }
        }
        if found.journals < self.nodes {
            let (journals, nodes) = (found.journals, self.nodes);
            remarks.push(failure(
                format!("{shown} has journals for only {journals} of the {nodes} nodes"),
                format!(
                    "journals are added while it is mounted (a new service needs --force, once this is the only problem): gfs2_jadd -j {} {}",
                    nodes - journals,
                    typed(self.need.parameter("directory").unwrap_or("DIRECTORY"))
                ),
            ));
        }
        remarks.extend(option(self.need, "localflocks").map(|_| Remark {
            fails: false,
            what: format!("with localflocks, the flock and fcntl locks on {shown} do not exclude other nodes"),
            next: "remove that mount option, unless one node at a time exports the file system over NFS".to_owned(),
        }));
        remarks
    }
}

fn table<'a>(need: &'a Need, found: &'a FileSystem) -> &'a str {
    option(need, "locktable").unwrap_or(&found.table)
}

/// The identifier that a whole disk, or a device of the device mapper, gives for itself.
fn serial_number(device: &Path) -> Option<String> {
    let folder =
        Path::new("/sys/class/block").join(device.canonicalize().ok()?.strip_prefix("/dev").ok()?);
    let texts = ["dm/uuid", "wwid", "device/wwid", "serial"]
        .map(|name| fs::read_to_string(folder.join(name)));
    texts
        .into_iter()
        .flatten()
        .map(|it| it.trim().to_owned())
        .find(|it| !it.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspection::{findings, gfs2::tests::format};

    /// A cluster of three members and a remote node, with a clone for each of these devices and its mount options.
    fn document(mounts: &[(&Path, &str)]) -> Element {
        let clones = mounts
            .iter()
            .zip(["shared", "other"])
            .map(|((device, options), id)| {
                let parameters = [
                    ("device", device.to_str().unwrap()),
                    ("directory", "/srv"),
                    ("fstype", "gfs2"),
                    ("options", options),
                ];
                let disk = config::primitive(
                    &format!("{id}-disk"),
                    config::FILE_SYSTEM_AGENT,
                    &parameters,
                    Vec::new(),
                );
                config::element("clone", id).with_child(disk).to_xml()
            });
        let text = format!(
            "<cib><configuration><nodes><node id='1' uname='a'/><node id='2' uname='b'/><node id='3' uname='c'/></nodes>\
             <resources>{}{}</resources></configuration><status/></cib>",
            String::from_iter(clones),
            cib::remote::connection("far").to_xml()
        );
        Element::parse(&text).unwrap()
    }

    /// The inventory for the first mount, without the objection to every image file.
    fn inventory(cluster: &str, mounts: &[(&Path, &str)]) -> Inventory {
        let (document, mut inventory) = (document(mounts), Inventory::default());
        let needs = Need::all(&document, "a");
        Mount::of(&needs[0], mounts[0].0, cluster, &document).inspect(&needs, &mut inventory);
        let before = inventory.remarks.len();
        inventory
            .remarks
            .retain(|it| !it.what.contains("is a file"));
        assert_eq!(inventory.remarks.len() + 1, before);
        inventory
    }

    fn said(cluster: &str, mounts: &[(&Path, &str)]) -> String {
        let remarks = inventory(cluster, mounts).remarks.into_iter();
        remarks
            .map(|it| format!("{} {} -> {}\n", it.fails, it.what, it.next))
            .collect()
    }

    #[test]
    fn the_printed_command_makes_a_file_system_that_passes() {
        let image = tempfile::NamedTempFile::new().unwrap();
        let mounts = [(image.path(), "noatime")];
        let first = said("web", &mounts);
        let (_, command) = first.trim().split_once("mkfs.gfs2 ").unwrap();
        assert_eq!(
            command,
            format!("-p lock_dlm -t web:shared -j 3 {}", image.path().display())
        );
        assert_eq!(image.as_file().metadata().unwrap().len(), 0);
        assert!(!said("web.example", &mounts).contains("mkfs"));
        if format(image.path(), &Vec::from_iter(command.split(' ').take(6))) {
            assert_eq!(said("web", &mounts), "");
        }
    }

    #[test]
    fn each_wrong_setting_is_named_with_its_remedy() {
        let image = tempfile::NamedTempFile::new().unwrap();
        for (made_with, options, expected) in [
            (
                "-j 3 -t web2:files",
                "",
                "true {} has the lock table 'web2:files'",
            ),
            (
                "-j 3 -t web2:files",
                "",
                "tunegfs2 -o locktable=web:shared {}",
            ),
            ("-j 3 -t web:files", "locktable=mail:files", "'mail:files'"),
            ("-j 1 -t web:files", "", "gfs2_jadd -j 2 /srv"),
            (
                "-j 3 -t web:files -p lock_nolock",
                "",
                "tunegfs2 -o lockproto=lock_dlm {}",
            ),
            (
                "-j 3 -t web:files",
                "lockproto=lock_nolock",
                "remove lockproto",
            ),
            (
                "-j 3 -t web:files",
                "noatime,localflocks",
                "false with localflocks",
            ),
        ] {
            if !format(image.path(), &Vec::from_iter(made_with.split(' '))) {
                return;
            }
            let said = said("web", &[(image.path(), options)]);
            let expected = expected.replace("{}", image.path().to_str().unwrap());
            assert!(
                said.lines().count() == 1 && said.contains(&expected),
                "{expected}: {said}"
            );
        }
    }

    #[test]
    fn a_directory_with_files_is_refused() {
        let (directory, device) = (tempfile::tempdir().unwrap(), Path::new("/dev/null"));
        assert!(hidden_files(&directory.path().join("missing"), device).is_none());
        assert!(hidden_files(directory.path(), device).is_none());
        fs::write(directory.path().join("notes"), "").unwrap();
        assert!(hidden_files(directory.path(), device).is_some_and(|it| it.fails));
    }

    #[test]
    fn two_file_systems_are_told_apart() {
        let images = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
        if !images
            .iter()
            .all(|it| format(it.path(), &["-j", "3", "-t", "web:files"]))
        {
            return;
        }
        let [one, other] = [0, 1].map(|at| (images[at].path(), ""));
        assert!(said("web", &[one, other]).contains("the same lock table as other-disk"));
        assert!(said("web", &[one, one]).contains("true other-disk mounts the file system"));

        // Two nodes have different disks at one path.
        let seen = inventory("web", &[one]);
        let again = inventory("web", &[one]);
        fs::rename(other.0, one.0).unwrap();
        let nodes = [("a", seen), ("b", again), ("c", inventory("web", &[one]))];
        let found = findings::of(&nodes.map(|(node, it)| (node.to_owned(), it)).into());
        assert!(
            matches!(&found[..], [only] if only.fails && only.nodes == ["c"]),
            "{found:?}"
        );
    }
}
