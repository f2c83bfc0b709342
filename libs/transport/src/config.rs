//! The daemons' configuration file: the name of this node, the paths of its files, and every time-out.
//!
//! It is a TOML file at `/etc/systole/systole.toml`, unless `--config` or the environment variable
//! `SYSTOLE_CONFIG` names another. What the cluster *runs* is configured in the CIB, not here.
//!
//! It is in this crate because [`Config::identity_files`] leads to an identity, which only TLS can check.
//!
//! ```no_run
//! use transport::config::{self, Config};
//! let path = config::path(None);
//! let config = Config::load(&path)?;
//! println!("{} listens on {:?}", config.node.name, config.bind_addresses());
//! # Ok::<(), transport::config::ConfigError>(())
//! ```

mod alerts;
mod check;
mod seeing;
mod timing;
mod watchdog;

pub use alerts::{Addresses, Alerts, Metrics};
pub use check::bad_name;
pub use logging::LOG_VARIABLE;
pub use seeing::{Recorder, Web};
pub use timing::Timing;
pub use watchdog::Watchdog;

use crate::durable::{self, FileError};
use serde::{Deserialize, Serialize};
use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
};

/// Default path of the file.
pub const DEFAULT_PATH: &str = "/etc/systole/systole.toml";

/// A link to the file in a node of a lab, for tools whose caller has cleared the environment, as pcs does.
pub const LAB_PATH: &str = "/run/systole/lab.toml";

/// Environment variable with the path of another file.
pub const PATH_VARIABLE: &str = "SYSTOLE_CONFIG";

/// The whole file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The cluster.
    pub cluster: Cluster,
    /// This node.
    pub node: Node,
    /// TCP ports of this node.
    #[serde(default)]
    pub ports: Ports,
    /// Files and directories.
    #[serde(default)]
    pub paths: Paths,
    /// Where to look for members that are not found at their recorded addresses. The current list is in the replicated log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<Member>,
    /// Time-outs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub timing: Timing,
    /// Limits for alert agents.
    #[serde(default, skip_serializing_if = "is_default")]
    pub alerts: Alerts,
    /// Metrics for Prometheus; none are served without this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<Metrics>,
    /// The flight recorder.
    #[serde(default, skip_serializing_if = "is_default")]
    pub recorder: Recorder,
    /// The web page; none is served without this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web: Option<Web>,
    /// The watchdog that resets this host; none is used without this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watchdog: Option<Watchdog>,
}

/// The cluster this node belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// The name of the cluster.
    pub name: String,
    /// Its id, created by `systole cluster init`. It never changes and is part of every certificate.
    pub id: String,
}

/// This node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    /// Its name: the `uname` of its `<node>` and the name in its certificate.
    pub name: String,
    /// Its id in the replicated log. The cluster assigns it, and never reuses it.
    pub raft_id: u64,
    /// One address per link, in the same order on every node.
    pub addresses: Vec<IpAddr>,
    /// Addresses to listen on instead of `addresses` (for example behind address translation).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bind: Vec<IpAddr>,
}

/// TCP ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Ports {
    /// The port of the node daemon, with mutual TLS.
    pub crmd: u16,
    /// The port of the fencing daemon, with mutual TLS.
    pub stonithd: u16,
    /// Joining nodes: TLS with only the server's certificate, and a token.
    pub join: u16,
    /// The port on which the supervisor shows that the host is alive. It closes every connection at once.
    pub witness: u16,
}

impl Default for Ports {
    fn default() -> Self {
        Self {
            crmd: 5560,
            stonithd: 5561,
            join: 5562,
            witness: 5563,
        }
    }
}

/// Files and directories. Several nodes can share a machine if each has its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Paths {
    /// For keys and certificates: `ca.crt`, `node.crt`, `node.key`, and `ca.key` on every member but a witness.
    pub identity_dir: PathBuf,
    /// For files that must survive a reboot: `raft.redb`, `cib.xml`, the boot counter.
    pub state_dir: PathBuf,
    /// For files that must not survive a reboot: sockets, locks, the journal of running agents.
    pub run_dir: PathBuf,
    /// Logs of daemons started without systemd.
    pub log_dir: PathBuf,
    /// `OCF_ROOT` of the resource agents.
    pub ocf_root: PathBuf,
    /// Directories searched for resource agents after those under `ocf_root`.
    pub agents_dirs: Vec<PathBuf>,
}

impl Default for Paths {
    fn default() -> Self {
        Self {
            identity_dir: "/etc/systole".into(),
            state_dir: "/var/lib/systole".into(),
            run_dir: "/run/systole".into(),
            log_dir: "/var/log/systole".into(),
            ocf_root: "/usr/lib/ocf".into(),
            agents_dirs: Vec::new(),
        }
    }
}

impl Paths {
    /// Returns the directory in which agents keep their state (`HA_RSCTMP`).
    ///
    /// That is the agents' own, where they also find what they have started under Pacemaker. Nodes that share a machine each have
    /// another, and a node that has such a directory keeps it until it boots.
    #[must_use]
    pub fn agents_state_dir(&self) -> PathBuf {
        let (own, usual) = (
            self.run_dir.join("resource-agents"),
            Self::default().run_dir,
        );
        let is_alone =
            self.run_dir == usual || self.run_dir.canonicalize().is_ok_and(|dir| dir == usual);
        match is_alone && !own.exists() {
            true => "/run/resource-agents".into(),
            false => own,
        }
    }

    /// Returns the socket of the node daemon.
    #[must_use]
    pub fn crmd_socket(&self) -> PathBuf {
        self.run_dir.join("crmd.sock")
    }

    /// Returns the socket of the fencing daemon.
    #[must_use]
    pub fn stonithd_socket(&self) -> PathBuf {
        self.run_dir.join("stonithd.sock")
    }

    /// Returns the lock file of a daemon: `crmd`, `stonithd` or `supervise`.
    #[must_use]
    pub fn lock_file(&self, daemon: &str) -> PathBuf {
        self.run_dir.join(format!("{daemon}.lock"))
    }

    /// Returns the directory of passwords and secret parameters.
    #[must_use]
    pub fn secrets_dir(&self) -> PathBuf {
        self.identity_dir.join("secrets")
    }

    /// Returns the file that keeps the member list for programs that start without crmd.
    #[must_use]
    pub fn members_file(&self) -> PathBuf {
        self.state_dir.join("members.json")
    }

    /// Returns the plain copy of the cluster's configuration.
    #[must_use]
    pub fn cib(&self) -> PathBuf {
        self.state_dir.join("cib.xml")
    }

    /// Returns the directory of the flight recorder.
    #[must_use]
    pub fn recorder_dir(&self) -> PathBuf {
        self.state_dir.join("recorder")
    }

    /// Returns the directory in which an administrator keeps the reports of drills.
    #[must_use]
    pub fn drills_dir(&self) -> PathBuf {
        self.identity_dir.join("drills")
    }

    /// Returns the directory for saved scheduler inputs. Other programs look for them in a fixed place, which a node uses if it
    /// has the default paths.
    #[must_use]
    pub fn inputs_dir(&self) -> PathBuf {
        match self.state_dir == Self::default().state_dir {
            true => "/var/lib/pacemaker/pengine".into(),
            false => self.state_dir.join("pengine"),
        }
    }
}

/// Another member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// Its name.
    pub node: String,
    /// Its id in the replicated log.
    pub raft_id: u64,
    /// One address per link.
    pub addresses: Vec<IpAddr>,
    /// Its ports.
    #[serde(default)]
    pub ports: Ports,
}

/// Why a configuration file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// It could not be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The file does not exist, because nothing was set up on this node.
    #[error(
        "{}: no such file: this node does not belong to a cluster yet; create one with `systole cluster init` or join one with \
         `systole cluster join`",
        .0.display()
    )]
    Missing(PathBuf),
    /// Its content is invalid.
    #[error("{}:{line}: {}{reason}", path.display(), key.as_ref().map(|k| format!("{k}: ")).unwrap_or_default())]
    Invalid {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// The setting as `table.key`, if one is at fault.
        key: Option<String>,
        /// What is wrong and what would be right.
        reason: String,
    },
    /// It could not be converted to another type or to text, which is a bug.
    #[error("cannot convert the configuration: {0}")]
    Convert(String),
}

/// Returns the path of the file: from the command line, else from `SYSTOLE_CONFIG`, else [`LAB_PATH`] in a lab, else
/// [`DEFAULT_PATH`].
#[must_use]
pub fn path(command_line: Option<&Path>) -> PathBuf {
    command_line
        .map(Path::to_owned)
        .or_else(|| std::env::var_os(PATH_VARIABLE).map(PathBuf::from))
        .or_else(|| std::fs::read_link(LAB_PATH).ok())
        .unwrap_or_else(|| DEFAULT_PATH.into())
}

impl Config {
    /// Reads and checks a file.
    ///
    /// # Errors
    /// The file, line and key, what is wrong and what would be right.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let text = cib::store::read_text(path).map_err(|error| match error.kind() {
            std::io::ErrorKind::NotFound => ConfigError::Missing(path.to_owned()),
            _ => FileError::new(path, "read", error).into(),
        })?;
        Self::parse(&text, path)
    }

    /// Parses and checks `text`; `path` is only used in errors.
    ///
    /// # Errors
    /// As [`Config::load`].
    pub fn parse(text: &str, path: &Path) -> Result<Self, ConfigError> {
        let config: Self = toml::from_str(text).map_err(|e| check::syntax(text, path, &e))?;
        check::sense(&config).map_err(|wrong| wrong.locate(text, path))?;
        Ok(config)
    }

    /// Writes the file durably. Time-outs are written only if they differ from the defaults.
    ///
    /// # Errors
    /// The kernel refuses; an existing file stays unchanged in that case.
    pub fn save(&self, path: &Path) -> Result<(), ConfigError> {
        let body = toml::to_string_pretty(self).map_err(|e| ConfigError::Convert(e.to_string()))?;
        let text = format!("{HEADER}{body}");
        Self::parse(&text, path)?;
        Ok(durable::write(path, text.as_bytes(), 0o644)?)
    }

    /// Returns the files of this node's identity.
    #[must_use]
    pub fn identity_files(&self) -> crate::identity::Files {
        crate::identity::Files {
            dir: self.paths.identity_dir.clone(),
            node: self.node.name.clone(),
            cluster_id: self.cluster.id.clone(),
        }
    }

    /// Returns the addresses that the daemons listen on.
    #[must_use]
    pub fn bind_addresses(&self) -> &[IpAddr] {
        if self.node.bind.is_empty() {
            &self.node.addresses
        } else {
            &self.node.bind
        }
    }

    /// Returns the addresses that a daemon listens on, with its port.
    #[must_use]
    pub fn bind_sockets(&self, port: u16) -> Vec<SocketAddr> {
        let with_port = |address: &IpAddr| SocketAddr::new(*address, port);
        self.bind_addresses().iter().map(with_port).collect()
    }
}

const HEADER: &str = "\
# Settings of Systole on this node. Written by `systole cluster`; you can edit them.
# An edit takes effect with `systole cluster restart`, which leaves the resources running. That includes the addresses
# under [node], which this node then tells the cluster. [[members]] only says where to look for a node that is not found.
# All settings and time-outs with their defaults: examples/systole.toml.

";

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests;
