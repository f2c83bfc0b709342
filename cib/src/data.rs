//! What the name of an agent says about the data of its resources.

use crate::agents::{Agent, Capability};

/// The units and init scripts of proxies and web servers.
const STATELESS_UNITS: [&str; 5] = ["haproxy", "nginx", "apache2", "httpd", "varnish"];

/// How the names of units begin that are known to have data.
const DATA_UNITS: &str = "postgres mysql mariadb redis valkey mongo etcd influx elasticsearch opensearch rabbitmq slapd \
                          dovecot cyrus postfix exim nfs smb samba drbd iscsi tgt lvm zfs libvirt virtqemu qemu lxc";

/// The kinds of units that stand for storage.
const STORAGE_UNITS: [&str; 3] = [".mount", ".automount", ".swap"];

/// What a resource keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keeps {
    /// It keeps no data.
    Nothing,
    /// Only the user knows.
    Unknown,
    /// It keeps some, or its agent is not known.
    Data,
}

impl Keeps {
    /// Judges an agent such as `systemd:nginx` or `ocf:heartbeat:Filesystem`.
    #[must_use]
    pub fn of(agent: &str) -> Self {
        match agent.split_once(':') {
            Some(("systemd" | "service" | "lsb", unit)) => Self::of_unit(unit),
            _ if Agent::named(agent).has(Capability::RunsAnyProgram) => Self::Unknown,
            _ if Agent::named(agent).has(Capability::KeepsNoData) => Self::Nothing,
            _ => Self::Data,
        }
    }

    fn of_unit(unit: &str) -> Self {
        let is_storage = STORAGE_UNITS.iter().any(|kind| unit.ends_with(kind));
        if is_storage || DATA_UNITS.split(' ').any(|start| unit.starts_with(start)) {
            Self::Data
        } else if STATELESS_UNITS.contains(&unit.trim_end_matches(".service")) {
            Self::Nothing
        } else {
            Self::Unknown
        }
    }
}
