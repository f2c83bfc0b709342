//! The paths of a lab, outside and inside its nodes, and the description of what it consists of.

use crate::{
    error::{LabError, While, said},
    program,
};
use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use std::{
    fs, io,
    net::Ipv4Addr,
    os::unix::fs::{DirBuilderExt, MetadataExt, symlink},
    path::{Path, PathBuf},
};

/// Last byte of the address before the first management controller's.
const BEFORE_CONTROLLERS: u8 = 100;

/// Path of the shared folder inside a node.
pub(crate) const IN_NODE_SHARED: &str = "/run/lab";
/// Path of a node's own folder inside the node.
pub(crate) const IN_NODE_OWN: &str = "/run/node";
/// Root of the daemons' files inside a node. Its `run` is a link to the real `/run`.
pub(crate) const IN_NODE_ROOT: &str = "/run/node/root";
/// Names of the nodes, in order: the Greek alphabet, then letters that it has lost or that only some used.
const NAMES: [&str; 32] = [
    "alpha", "beta", "gamma", "delta", "epsilon", "zeta", "eta", "theta", "iota", "kappa",
    "lambda", "mu", "nu", "xi", "omicron", "pi", "rho", "sigma", "tau", "upsilon", "phi", "chi",
    "psi", "omega", "digamma", "stigma", "heta", "yot", "san", "koppa", "sampi", "sho",
];
/// Maximum number of guests.
const GUESTS: usize = 8;
/// Maximum number of remote nodes. Higher addresses are left to services.
const REMOTES: usize = 120;
/// How the name of a guest begins. A number follows.
const GUEST: &str = "guest";
/// One network for each link, from those reserved for documentation (RFC 5737).
const NETWORKS: [[u8; 3]; 3] = [[192, 0, 2], [198, 51, 100], [203, 0, 113]];

/// What keeps the nodes of a lab apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Isolation {
    /// Each has its own network, mounts and processes.
    Namespaces,
    /// Each has only its own address and directory.
    Loopback,
}

/// A lab's directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout(PathBuf);

impl Layout {
    /// Returns the layout of a lab in this directory.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        // The lab's programs do not run in the caller's working directory.
        let dir = dir.into();
        Self(std::path::absolute(&dir).unwrap_or(dir))
    }

    /// Returns the default directory: in `XDG_RUNTIME_DIR`, or in `/tmp` with the user's id.
    pub(crate) fn default_dir() -> PathBuf {
        let uid = rustix::process::geteuid().as_raw();
        match std::env::var_os("XDG_RUNTIME_DIR") {
            Some(dir) if !dir.is_empty() => PathBuf::from(dir).join("systole-lab"),
            _ => PathBuf::from(format!("/tmp/systole-lab-{uid}")),
        }
    }

    /// The directory itself.
    pub fn dir(&self) -> &Path {
        &self.0
    }

    /// Socket for the `lab` commands.
    pub(crate) fn control(&self) -> PathBuf {
        self.0.join("lab.sock")
    }

    /// Log of what the lab did.
    pub fn events(&self) -> PathBuf {
        self.0.join("events.jsonl")
    }

    /// Log of the lab's daemon.
    pub(crate) fn log(&self) -> PathBuf {
        self.0.join("lab.log")
    }

    fn spec(&self) -> PathBuf {
        self.0.join("lab.json")
    }

    /// The folder that all nodes see at `/run/lab`.
    pub fn shared(&self) -> PathBuf {
        self.0.join("shared")
    }

    /// The file with the network of a lab without namespaces.
    pub(crate) fn loopback_file(&self) -> PathBuf {
        self.shared().join("loopback")
    }

    /// Whether the lab has no namespaces; see [`crate::loopback`].
    pub(crate) fn is_on_loopback(&self) -> bool {
        self.loopback_file().exists()
    }

    /// Socket for fencing, accessible from the nodes.
    pub(crate) fn fence(&self) -> PathBuf {
        self.shared().join("fence.sock")
    }

    /// The agents we ship, unpacked.
    pub(crate) fn agents(&self) -> PathBuf {
        self.shared().join("agents")
    }

    /// Folder with locks and events of audited agents.
    pub fn audit(&self) -> PathBuf {
        self.shared().join("audit")
    }

    /// Log of audited agents.
    pub(crate) fn audit_events(&self) -> PathBuf {
        self.audit().join("events")
    }

    /// The executable that all nodes run.
    pub(crate) fn program(&self) -> PathBuf {
        self.shared().join("bin/systole")
    }

    /// Files for the management controller of a node.
    pub(crate) fn bmc(&self, node: &str) -> PathBuf {
        self.0.join("bmc").join(node)
    }

    /// The folder that a node sees at `/run/node`.
    pub fn node(&self, node: &str) -> PathBuf {
        self.0.join("nodes").join(node)
    }

    /// The file that stands in for a node's watchdog.
    pub(crate) fn watchdog(&self, node: &str) -> PathBuf {
        self.node(node).join("watchdog")
    }

    /// The folder that a node sees at `/run`. Emptied when it boots.
    pub fn run(&self, node: &str) -> PathBuf {
        self.node(node).join("run")
    }

    /// The local socket of a node's crmd.
    pub(crate) fn crmd_socket(&self, node: &str) -> PathBuf {
        self.run(node).join("systole/crmd.sock")
    }

    /// The log of a node's daemons.
    pub(crate) fn node_log(&self, node: &str) -> PathBuf {
        self.node(node).join("log/systole.log")
    }

    /// The configuration with which ssh reaches the nodes from outside.
    pub(crate) fn ssh_config(&self) -> PathBuf {
        self.0.join("ssh_config")
    }

    /// All that a lab creates in its directory. The file that marks it as a lab is last, so that a failed removal can be repeated.
    fn entries(&self) -> [PathBuf; 8] {
        [
            self.0.join("nodes"),
            self.0.join("bmc"),
            self.shared(),
            self.control(),
            self.events(),
            self.log(),
            self.ssh_config(),
            self.spec(),
        ]
    }

    /// Removes what the lab has created, and the directory if nothing else is in it.
    pub(crate) fn remove(&self) -> Result<(), LabError> {
        for entry in self.entries() {
            let removed = if entry.is_dir() {
                fs::remove_dir_all(&entry)
            } else {
                fs::remove_file(&entry)
            };
            match removed {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                removed => removed.during(|| format!("remove {}", entry.display()))?,
            }
        }
        // It may hold the user's files, or be a link or a mount point.
        let _ = fs::remove_dir(&self.0);
        Ok(())
    }

    /// Creates the directory, which must have none of a lab's entries yet, and the folders in it.
    pub(crate) fn make(&self, spec: &Spec, isolation: Isolation) -> Result<(), LabError> {
        let made = fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.0);
        made.during(|| format!("make {}", self.0.display()))?;
        self.check_owner()?;
        let mut entries = fs::read_dir(&self.0).during(|| format!("read {}", self.0.display()))?;
        // In a directory such as /tmp, another user could put something in the place of the lab's programs.
        let is_public = fs::metadata(&self.0).is_ok_and(|dir| dir.mode() & 0o022 != 0);
        let is_taken = self
            .entries()
            .iter()
            .any(|own| own.symlink_metadata().is_ok());
        if is_taken || is_public && entries.next().is_some() {
            return said(format!(
                "{} is not empty: end the lab there with 'systole lab down', or choose another --dir",
                self.0.display()
            ));
        }
        for dir in [
            self.audit(),
            self.shared().join("bin"),
            self.0.join("nodes"),
        ] {
            fs::create_dir_all(&dir).during(|| format!("make {}", dir.display()))?;
        }
        let real_run = match isolation {
            Isolation::Namespaces => "/run",
            Isolation::Loopback => "../run",
        };
        for node in spec.machines() {
            for sub in ["etc", "root/var", "log", "run"] {
                let dir = self.node(node).join(sub);
                fs::create_dir_all(&dir).during(|| format!("make {}", dir.display()))?;
            }
            // The daemons' `run` must be emptied by a boot like the real one.
            let run = self.node(node).join("root/run");
            symlink(real_run, &run).during(|| format!("make {}", run.display()))?;
        }
        let hosts = self.shared().join("hosts");
        fs::write(&hosts, spec.hosts()).during(|| format!("write {}", hosts.display()))
    }

    /// Refuses a directory that another user has made, as anybody can below /tmp: the lab runs the programs in it.
    fn check_owner(&self) -> Result<(), LabError> {
        let owner = |m: io::Result<fs::Metadata>| m.map(|m| m.uid()).ok();
        let me = rustix::process::geteuid().as_raw();
        let owners = [fs::symlink_metadata(&self.0), fs::metadata(&self.0)].map(owner);
        if owners
            .into_iter()
            .flatten()
            .all(|uid| uid == me || uid == 0)
        {
            return Ok(());
        }
        let dir = self.0.display();
        said(format!(
            "{dir} belongs to another user: choose another --dir"
        ))
    }

    pub(crate) fn write_spec(&self, spec: &Spec) -> Result<(), LabError> {
        program::write_json(&self.spec(), spec)
    }

    /// Reads what the lab in this directory consists of.
    pub(crate) fn read_spec(&self) -> Result<Spec, LabError> {
        self.check_owner()?;
        let text = fs::read(self.spec()).map_err(|source| LabError::Io {
            what: format!("there is no lab in {}", self.0.display()),
            source,
        })?;
        serde_json::from_slice(&text)
            .map_err(io::Error::from)
            .during(|| format!("{}", self.spec().display()))
    }
}

/// How the nodes of a lab are fenced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Power {
    /// With the lab's own switch.
    #[default]
    Lab,
    /// One management controller per node, with Systole's own plugin.
    Ipmi,
    /// One management controller per node, with the usual fence agent.
    #[value(name = "fence_ipmilan")]
    FenceIpmilan,
    /// One management controller per node, with Heartbeat's plugin.
    #[value(name = "external_ipmi")]
    ExternalIpmi,
    /// Simulated servers of the Hetzner Cloud.
    HetznerCloud,
    /// Simulated dedicated servers of Hetzner, which can only be reset.
    HetznerRobot,
    /// No fence device: each node has a simulated watchdog.
    Watchdog,
}

fn is_guest(machine: &str) -> bool {
    let number = machine.strip_prefix(GUEST);
    number.is_some_and(|number| number.parse::<usize>().is_ok())
}

/// What a lab consists of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spec {
    /// Nodes in order.
    pub nodes: Vec<String>,
    /// Number of networks between them.
    pub links: usize,
    /// Additional machines in the same networks that are not part of the cluster: clients, hypervisors. They are called `guest1`,
    /// `guest2` and so on. Those with other names are the cluster's remote nodes.
    #[serde(default)]
    pub guests: Vec<String>,
    /// Size of each node's own disk in MiB, which can fill up. Without it the nodes share the host's disk.
    #[serde(default)]
    pub disk_mib: Option<u32>,
    /// How the nodes are fenced.
    #[serde(default)]
    pub power: Power,
    /// Every node has an ssh server.
    #[serde(default)]
    pub ssh: bool,
    /// The first guest is the cluster's witness.
    #[serde(default)]
    pub witness: bool,
}

impl Spec {
    /// Describes a lab with `nodes` nodes and `links` networks.
    ///
    /// # Errors
    /// Fails if a limit is exceeded.
    pub fn new(nodes: usize, links: usize) -> Result<Self, LabError> {
        if !(1..=NAMES.len()).contains(&nodes) || !(1..=NETWORKS.len()).contains(&links) {
            return said(format!(
                "a lab has 1 to {} nodes and 1 to {} links, not {nodes} and {links}",
                NAMES.len(),
                NETWORKS.len()
            ));
        }
        let nodes = NAMES.iter().take(nodes).map(|&n| n.to_owned()).collect();
        Ok(Self {
            nodes,
            links,
            guests: Vec::new(),
            disk_mib: None,
            power: Power::default(),
            ssh: false,
            witness: false,
        })
    }

    /// Adds machines `guest1`, `guest2`, … to the nodes.
    ///
    /// # Errors
    /// Fails if there are too many.
    pub(crate) fn with_guests(mut self, count: usize) -> Result<Self, LabError> {
        if count > GUESTS {
            return said(format!("a lab has at most {GUESTS} guests, not {count}"));
        }
        self.guests = (1..=count).map(|n| format!("{GUEST}{n}")).collect();
        Ok(self)
    }

    /// Makes the first guest a witness, if `wanted`. Adds one if there is none.
    ///
    /// # Errors
    /// As [`Self::with_guests`].
    pub(crate) fn with_witness(self, wanted: bool) -> Result<Self, LabError> {
        let guests = self.guests.len().max(usize::from(wanted));
        Ok(Self {
            witness: wanted,
            ..self.with_guests(guests)?
        })
    }

    /// Adds remote nodes after all other machines: those with these names, and as many more as make `count`.
    pub(crate) fn with_remotes(mut self, named: &[String], count: usize) -> Result<Self, LabError> {
        let count = count.max(named.len());
        if count > REMOTES {
            return said(format!(
                "a lab has at most {REMOTES} remote nodes, not {count}"
            ));
        }
        if count > 0 && !matches!(self.power, Power::Lab | Power::Watchdog) {
            return said(
                "remote nodes have no simulated management controller: leave out --power, or choose watchdog",
            );
        }
        if let Some(name) = named
            .iter()
            .find(|name| is_guest(name) || self.nodes.contains(name))
        {
            return said(format!(
                "a remote node cannot be called {name} in a lab, which has its own machine of that name"
            ));
        }
        let numbered = (1..)
            .map(|n| format!("remote{n}"))
            .filter(|name| !named.contains(name));
        self.guests
            .extend(named.iter().cloned().chain(numbered).take(count));
        Ok(self)
    }

    /// Returns the remote nodes.
    pub(crate) fn remotes(&self) -> impl Iterator<Item = &String> {
        self.guests.iter().filter(|name| !is_guest(name))
    }

    /// Returns the full members of the cluster: the nodes, then the witness.
    pub(crate) fn members(&self) -> impl Iterator<Item = &String> {
        self.machines()
            .take(self.nodes.len() + usize::from(self.witness))
    }

    /// Returns nodes and guests in order.
    pub(crate) fn machines(&self) -> impl Iterator<Item = &String> {
        self.nodes.iter().chain(&self.guests)
    }

    /// Returns the number of a machine, starting at 1.
    pub(crate) fn number(&self, node: &str) -> Result<u8, LabError> {
        let position = self.machines().position(|n| n == node);
        match position.and_then(|p| u8::try_from(p + 1).ok()) {
            Some(number) => Ok(number),
            None => said(format!(
                "there is no node '{node}' in this lab; its nodes are {}",
                self.nodes.join(", ")
            )),
        }
    }

    /// Returns the first addresses of all nodes in the format of `/etc/hosts`.
    fn hosts(&self) -> String {
        let lines = (1..)
            .zip(self.machines())
            .map(|(number, node)| format!("{} {node}\n", Self::address(0, number)));
        std::iter::once("127.0.0.1 localhost\n".to_owned())
            .chain(lines)
            .collect()
    }

    /// Returns the address of node `number` on a link.
    pub(crate) fn address(link: usize, number: u8) -> Ipv4Addr {
        let [a, b, c] = NETWORKS.get(link).copied().unwrap_or_default();
        Ipv4Addr::new(a, b, c, number)
    }

    /// Returns the address of a node's management controller.
    pub(crate) fn controller(&self, node: &str) -> Result<Ipv4Addr, LabError> {
        Ok(Self::address(0, BEFORE_CONTROLLERS + self.number(node)?))
    }

    /// Returns all addresses of a node, one for each link.
    pub fn addresses(&self, node: &str) -> Result<Vec<Ipv4Addr>, LabError> {
        let number = self.number(node)?;
        Ok((0..self.links)
            .map(|link| Self::address(link, number))
            .collect())
    }

    /// Returns the hardware address of node `number` on a link. It is the same in every life, so that neighbours' ARP tables stay
    /// valid.
    pub(crate) fn hardware_address(link: usize, number: u8) -> [u8; 6] {
        [0x02, 0, 0x5e, 0, link as u8, number]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relative_directory_is_made_absolute() {
        let here = std::env::current_dir().unwrap();
        assert_eq!(Layout::new("lab").dir(), here.join("lab"));
    }

    #[test]
    fn in_the_largest_lab_no_name_or_address_is_used_twice() {
        let spec = Spec::new(32, 3).unwrap().with_guests(GUESTS).unwrap();
        let mut taken = std::collections::BTreeSet::new();
        for machine in spec.machines() {
            let own = spec.addresses(machine).unwrap().into_iter();
            taken.extend(own.chain([spec.controller(machine).unwrap()]));
        }
        assert_eq!(taken.len(), (32 + GUESTS) * 4);
        assert!(Spec::new(33, 1).is_err());
    }

    #[test]
    #[ignore = "needs root"]
    fn a_directory_of_another_user_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path());
        if std::os::unix::fs::chown(dir.path(), Some(4711), None).is_err() {
            return println!("skipped: only root gives a directory away");
        }
        let made = layout.make(&Spec::new(3, 1).unwrap(), Isolation::Namespaces);
        for error in [made.unwrap_err(), layout.read_spec().unwrap_err()] {
            assert!(error.to_string().contains("another user"), "{error}");
        }
    }
}
