//! Reads what a trial needs of the machine: its disks, its sockets, its firewall, and the processes of a resource.

use super::Finding;
use crate::inspection::{
    machine::{self, Unit},
    need::Need,
};
use diagnosis::trials::{Kind, Listener};
use host::{
    proc::{self, Entry},
    sockets::{FIRST_EPHEMERAL_PORT, Protocol},
};
use rustix::fs::{StatVfsMountFlags, statvfs};
use std::{collections::BTreeSet, env, fs, path::Path, process::Command};

/// Where almost every server writes.
pub(super) const WRITTEN_FOLDERS: [&str; 4] = ["/run", "/tmp", "/var/lib", "/var/log"];
/// With less room than this for an ordinary user, a file system counts as full.
const LEAST_BYTES: u64 = 1 << 20;
/// A busy server has many processes and connections. Its first ones have the listening sockets.
const MOST_PROCESSES: usize = 32;
const MOST_SOCKETS: usize = 256;
/// A firewall may have a rule for every address that it has banned.
const MOST_RULES: usize = 200;

pub(super) fn unusable_disk(folders: impl IntoIterator<Item: AsRef<Path>>) -> Option<Finding> {
    folders.into_iter().find_map(|folder| {
        let folder = folder.as_ref();
        let about = statvfs(folder).ok()?;
        let (state, next) = match about {
            it if it.f_flag.contains(StatVfsMountFlags::RDONLY) => (
                "is mounted read-only",
                "look for errors of its disk with dmesg",
            ),
            it if it.f_blocks > 0 && it.f_bavail.saturating_mul(it.f_frsize) < LEAST_BYTES => {
                ("is full", "make room")
            }
            it if it.f_files > 0 && it.f_favail == 0 => ("has no free inode", "delete files"),
            _ => return None,
        };
        Some(Finding {
            kind: Kind::Risk,
            what: format!("the file system of {} {state}", folder.display()),
            next: next.to_owned(),
        })
    })
}

/// Returns the processes of a unit, or those in the control group that the daemon has made for a resource beside its own processes.
pub(super) fn processes(need: &Need, unit: Option<&Unit>) -> Vec<Entry> {
    let of_agent = || {
        let groups = Entry::own().text("cgroup")?;
        let own = groups.lines().find_map(|it| it.strip_prefix("0::"))?;
        let start = format!("{}@{}@", need.id, need.kind());
        let names = proc::groups_below(own).into_iter();
        let names = names.filter(|it| it.starts_with(&start));
        let members = names.flat_map(|it| proc::in_control_group(&format!("{own}/{it}")));
        Some(members.collect())
    };
    let pids = match unit {
        Some(unit) => proc::in_control_group(unit.property("ControlGroup")),
        None => of_agent().unwrap_or_default(),
    };
    let pids = BTreeSet::from_iter(pids.into_iter().filter(|it| *it > 0));
    pids.into_iter()
        .take(MOST_PROCESSES)
        .map(Entry::of)
        .collect()
}

/// Our own processes beside a server replace themselves after an upgrade.
pub(super) fn replaced_program(processes: &[Entry]) -> Option<Finding> {
    let replaced = |link: &Path| Some(link.to_str()?.strip_suffix(" (deleted)")?.to_owned());
    let own = env::current_exe().ok()?;
    let own = replaced(&own).map_or(own, Into::into);
    let mut programs = processes
        .iter()
        .filter_map(|it| replaced(&it.executable()?));
    let program = programs.find(|it| *Path::new(it) != own && fs::exists(it).unwrap_or(false))?;
    Some(Finding {
        kind: Kind::ReplacedProgram,
        what: program,
        next: String::new(),
    })
}

/// The sockets of this machine that wait for clients.
pub(super) struct Sockets {
    pub(super) all: BTreeSet<Listener>,
}

impl Sockets {
    pub(super) fn read() -> Self {
        let all = [Protocol::Tcp, Protocol::Udp]
            .into_iter()
            .flat_map(|protocol| {
                let sockets = protocol.listeners().into_iter().flatten();
                sockets.map(move |it| Listener {
                    is_tcp: protocol == Protocol::Tcp,
                    address: it.local,
                    inode: it.inode,
                })
            });
        let lasting = all.filter(|it| it.address.port() < FIRST_EPHEMERAL_PORT);
        Self {
            all: lasting.collect(),
        }
    }

    pub(super) fn of(&self, processes: &[Entry]) -> BTreeSet<Listener> {
        let inodes = processes
            .iter()
            .flat_map(|it| it.sockets().take(MOST_SOCKETS));
        let inodes = BTreeSet::from_iter(inodes);
        let own = self.all.iter().filter(|it| inodes.contains(&it.inode));
        own.copied().collect()
    }
}

/// Returns the rules of nftables that name a port, and the policies for incoming packets. They include those of `iptables-nft`.
pub(super) fn firewall() -> BTreeSet<String> {
    let listing = ["--stateless", "--terse", "list", "ruleset"];
    let rules = machine::answer(Command::new("nft").args(listing)).unwrap_or_default();
    let mut is_outgoing = false;
    let incoming = rules.lines().map(str::trim).filter(|line| {
        is_outgoing = line.contains("hook output") || is_outgoing && !line.starts_with("chain ");
        !is_outgoing && (line.contains(" dport ") || line.contains("hook input"))
    });
    incoming.take(MOST_RULES).map(str::to_owned).collect()
}
