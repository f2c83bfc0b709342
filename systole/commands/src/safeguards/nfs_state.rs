//! Lets the clients of the kernel's NFS server keep their locks when its unit starts on another node.
//!
//! A client may reclaim a lock only if the server remembers that client, and has the same name as before (RFC 8881, 8.4.2). A client of
//! version 3 must also be told of the restart. So while the unit runs, drop-ins have its helpers keep their records on the service's disk.
//! Nothing is mounted for that, so nothing can keep the disk in use unnoticed.

use crate::{
    configuration as config,
    inspection::{
        durability::loss,
        inventory::Remark,
        machine::{self, Unit},
        need::Need,
    },
};
use cib::{
    Element,
    agents::{Agent, Capability},
};
use host::file::{self, Options};
use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    process::Command,
};
use transport::config::Config;

/// The folder for the records, at the top of the service's file system.
const FOLDER: &str = ".systole-nfs";
/// Where a node keeps them otherwise.
const LOCAL: &str = "/var/lib/nfs";
/// The kernel drops the clients' locks on the file system whose path is written here.
const UNLOCK: &str = "/proc/fs/nfsd/unlock_filesystem";
const HOSTS: &str = "/etc/hosts";
const DROP_IN: &str = "60-systole-nfs.conf";

const SERVER: &str = "nfs-server.service";
/// It records the clients of version 4.
const TRACKER: &str = "nfsdcld.service";
/// It records the clients of version 3, and is also needed by this node's own mounts.
const MONITOR: &str = "rpc-statd.service";
/// It tells those clients of a restart.
const NOTIFIER: &str = "rpc-statd-notify.service";
const HELPERS: [&str; 3] = [TRACKER, MONITOR, NOTIFIER];

/// What a server's group has for it.
#[derive(Debug, PartialEq, Eq)]
struct Site {
    /// Where the first file system before the server is mounted.
    disk: PathBuf,
    /// The first address, under which clients know the server.
    address: Option<String>,
}

/// Prepares the start of the unit.
pub(super) fn share(need: &Need, document: &Element) -> Result<(), String> {
    let Some(site) = Site::of(need, document).filter(|_| is_left_to_us()) else {
        return Ok(());
    };
    if unit(SERVER).is_none_or(|it| it.is_active()) {
        return Ok(());
    }
    reset_units()?;
    let folder = site.disk.join(FOLDER);
    create(&site.disk, &folder)
        .and_then(|()| write_own_hosts(site.address.as_deref()))
        .map_err(|error| format!("cannot prepare {}: {error}", folder.display()))?;
    let helpers = Vec::from_iter(HELPERS.into_iter().filter(|it| unit(it).is_some()));
    systemctl(&[&["stop"], &helpers[..]].concat())?;
    for name in helpers.into_iter().chain([SERVER]) {
        let command = unit(name).and_then(|it| {
            let program = it.program()?.to_str()?;
            Some([&[program], &it.arguments()[..]].concat().join(" "))
        });
        let command = command.ok_or_else(|| format!("{name} has no command"))?;
        let text = settings(name, &command, &folder, site.address.as_deref());
        write(&drop_in(name), &text)
            .map_err(|error| format!("cannot configure {name}: {error}"))?;
    }
    systemctl(&["daemon-reload"])
}

/// Completes the stop of the unit, so that the disk can be unmounted.
pub(super) fn release(need: &Need, document: &Element) -> Result<(), String> {
    if let Some(site) =
        Site::of(need, document).filter(|it| owns_units() && is_mount_point(&it.disk))
    {
        // The locks of version 3 outlast the server if this node is a client too. If they stay, the stop of the file system says so.
        let _ = fs::write(UNLOCK, format!("{}\n", site.disk.display()));
    }
    reset_units()
}

/// Gives the helpers back to this node.
fn reset_units() -> Result<(), String> {
    let all = HELPERS.into_iter().chain([SERVER]);
    let mut changed = Vec::from_iter(all.filter(|it| drop_in(it).exists()));
    if changed.is_empty() || !owns_units() {
        return Ok(());
    }
    for name in &changed {
        fs::remove_file(drop_in(name)).map_err(|error| format!("cannot reset {name}: {error}"))?;
    }
    changed.retain(|it| *it != SERVER);
    systemctl(&[&["stop"], &changed[..]].concat())?;
    systemctl(&["daemon-reload"])?;
    match host::mounts::all().iter().any(|it| it.kind == "nfs") {
        true => systemctl(&["start", "--no-block", MONITOR]),
        false => Ok(()),
    }
}

/// Objects to a server that moves, if no folder on a shared disk is known for its records.
pub(super) fn lack_of_shared_folder(need: &Need, document: &Element) -> Option<Remark> {
    let mut clones = config::section(document, "resources").filter(|it| it.name() == "clone");
    if clones.any(|it| it.find_id(&need.id).is_some()) || !is_left_to_us() {
        return None;
    }
    let next = match need.agent.starts_with("ocf:") {
        true if need.parameter("nfs_shared_infodir").is_some() => return None,
        true => "set its parameter nfs_shared_infodir to a folder on the shared disk",
        false if Site::of(need, document).is_some() => return None,
        false => {
            "put it into a group after its file system, whose folder has only letters, digits and '/._-' in its path"
        }
    };
    Some(loss(
        "the NFS server keeps the list of its clients on this node, so they lose their locks in a move",
        next,
    ))
}

/// Objects to a unit that runs with its records on this node, although a start would put them on the shared disk.
pub(super) fn lack_of_restart(need: &Need, document: &Element) -> Option<Remark> {
    let is_local = is_left_to_us() && !drop_in(SERVER).exists() && unit(SERVER)?.is_active();
    Site::of(need, document).filter(|_| is_local)?;
    Some(loss(
        "the NFS server was started with the list of its clients on this node, so they lose their locks at its next start",
        format!(
            "while no client holds a lock: systole service restart {}",
            need.id
        ),
    ))
}

impl Site {
    fn of(need: &Need, document: &Element) -> Option<Self> {
        let mut groups = config::section(document, "resources").filter(|it| it.name() == "group");
        let group = groups.find(|it| it.find_id(&need.id).is_some())?;
        let members = || group.children_named("primitive");
        let mut before = members().take_while(|it| it.id() != Some(&need.id));
        let file_system = before.find(|it| Agent::of(it).has(Capability::Mounts))?;
        let address = members().find_map(|member| {
            Agent::of(member).capabilities().find_map(|it| match it {
                Capability::HasAddress(name) => config::parameter(member, name),
                _ => None,
            })
        });
        // Both are written into command lines.
        let is_plain = |text: &&str| {
            text.chars()
                .all(|it| it.is_alphanumeric() || "/._-:".contains(it))
        };
        Some(Self {
            disk: config::parameter(file_system, "directory")
                .filter(is_plain)?
                .into(),
            address: address.filter(is_plain).map(str::to_owned),
        })
    }
}

/// Returns the drop-in for the unit `name`, whose own command line is `command`.
fn settings(name: &str, command: &str, folder: &Path, address: Option<&str>) -> String {
    let (folder, mut more) = (folder.display(), String::new());
    let command = match name {
        TRACKER => format!("{command} --storagedir {folder}/nfsdcld"),
        MONITOR => format!("{command} --state-directory-path {folder}/statd"),
        // It sends from the service's address, which may come up after the server.
        NOTIFIER => {
            more = format!(
                "Type=simple\nBindReadOnlyPaths={}:{HOSTS}\n",
                own_hosts().display()
            );
            let sender = address.map(|it| format!(" -v {it}")).unwrap_or_default();
            format!(
                "/bin/sh -c 'until {command} -d -f -P {folder}/statd{sender}; do sleep 1; done'"
            )
        }
        // The kernel gives the server the host name of the process that starts it.
        _ => {
            let rename = format!("hostname --file {folder}/scope");
            format!("unshare --uts /bin/sh -c '{rename}; exec \"$$@\"' sh {command}")
        }
    };
    format!("[Service]\n{more}ExecStart=\nExecStart={command}\n")
}

/// The notifier insists on a name for its address, and tells the clients that name. In its own list of hosts, the name is the address itself.
fn write_own_hosts(address: Option<&str>) -> io::Result<()> {
    let own = address.map(|it| format!("{it} {it}\n")).unwrap_or_default();
    write(
        &own_hosts(),
        &(own + &fs::read_to_string(HOSTS).unwrap_or_default()),
    )
}

fn own_hosts() -> PathBuf {
    drop_in(NOTIFIER).with_file_name("systole.hosts")
}

/// Creates the folder with its contents unless they exist, and lists the clients of version 3 as those that must be told.
fn create(disk: &Path, folder: &Path) -> io::Result<()> {
    if !is_mount_point(disk) {
        return Err(io::Error::other("its file system is not mounted"));
    }
    // Clients may be able to write beside the folder.
    if folder
        .symlink_metadata()
        .is_ok_and(|it| !it.is_dir() || it.uid() != 0)
    {
        return Err(io::Error::other("it is not a folder of root"));
    }
    for (name, mode) in [
        ("", 0o711),
        ("nfsdcld", 0o700),
        ("statd", 0o700),
        ("statd/sm", 0o700),
        ("statd/sm.bak", 0o700),
    ] {
        fs::create_dir_all(folder.join(name))?;
        fs::set_permissions(folder.join(name), Permissions::from_mode(mode))?;
    }
    // The notifier would move these only after the monitor has read them, and the monitor does not record a client that it knows.
    for client in fs::read_dir(folder.join("statd/sm"))? {
        let client = client?;
        fs::rename(
            client.path(),
            folder.join("statd/sm.bak").join(client.file_name()),
        )?;
    }
    let scope = folder.join("scope");
    if !scope.exists() {
        let random = fs::read("/proc/sys/kernel/random/uuid")?;
        file::replace(&scope, &*random, Options::synced(0o600))?;
    }
    // The monitor runs as the owner of its folder, whose number may differ between the nodes.
    let mut own = ["sm", "statd/sm"]
        .map(|it| Path::new(LOCAL).join(it))
        .into_iter();
    if let Some(owner) = own.find_map(|it| it.metadata().ok()) {
        let mut chown = Command::new("chown");
        chown.args(["-hR", &format!("{}:{}", owner.uid(), owner.gid())]);
        machine::answer(chown.arg(folder.join("statd"))).map_err(io::Error::other)?;
    }
    Ok(())
}

/// Whether this node may change the units, and the administrator has not moved the records.
fn is_left_to_us() -> bool {
    let local = Path::new(LOCAL);
    owns_units() && !local.is_symlink() && !is_mount_point(local)
}

fn owns_units() -> bool {
    Config::load(&transport::config::path(None)).is_ok_and(|it| machine::owns_units(&it.paths))
}

fn is_mount_point(path: &Path) -> bool {
    let device = |path: &Path| path.metadata().ok().map(|it| it.dev());
    device(path) != device(&path.join(".."))
}

fn drop_in(name: &str) -> PathBuf {
    let units = ocf_runner::systemd::runtime_units(&ocf_runner::Config::default().systemd_dir);
    units.join(format!("{name}.d")).join(DROP_IN)
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    file::replace(path, text.as_bytes(), Options::unsynced(0o644))?;
    // With the daemon's umask, systemd would warn of the file's mode.
    fs::set_permissions(path, Permissions::from_mode(0o644))
}

fn unit(name: &str) -> Option<Unit> {
    Unit::of(&ocf_runner::Config::default().systemctl, name)
}

fn systemctl(words: &[&str]) -> Result<(), String> {
    machine::answer(Command::new(ocf_runner::Config::default().systemctl).args(words)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site(order: [&str; 3], directory: &str) -> Option<Site> {
        let member = |id: &str| match id {
            "disk" => config::primitive(
                id,
                config::FILE_SYSTEM_AGENT,
                &[("directory", directory)],
                Vec::new(),
            ),
            "address" => config::primitive(
                id,
                config::ADDRESS_AGENT,
                &[("ip", "192.0.2.9")],
                Vec::new(),
            ),
            _ => config::primitive(id, "systemd:nfs-server", &[], Vec::new()),
        };
        let members = order.map(|it| member(it).to_xml()).concat();
        let text = format!(
            r#"<cib><configuration><resources><group id="files">{members}</group></resources></configuration></cib>"#
        );
        let need = Need::of_operation("server", "systemd:nfs-server", Default::default());
        Site::of(&need, &Element::parse(&text).unwrap())
    }

    #[test]
    fn the_records_go_to_a_disk_that_is_mounted_before_the_server_starts() {
        let found = site(["disk", "server", "address"], "/srv/files").unwrap();
        assert_eq!(found.disk, Path::new("/srv/files"));
        assert_eq!(found.address.as_deref(), Some("192.0.2.9"));
        assert_eq!(site(["address", "server", "disk"], "/srv/files"), None);
        assert_eq!(site(["disk", "server", "address"], "/srv/it's"), None);
    }
}
