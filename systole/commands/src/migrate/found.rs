//! What the readers of `corosync.conf`, `ha.cf` and `haresources` find out. They read nothing but the text they are given.

use super::report::Report;

/// A machine of the other cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Machine {
    /// Corosync may know a machine only by its addresses.
    pub(super) name: Option<String>,
    /// Corosync's `nodeid`.
    pub(super) id: Option<String>,
    /// Addresses or host names, one for each network, as in the other installation.
    pub(super) addresses: Vec<String>,
}

impl Machine {
    /// A machine that is reached by its name.
    pub(super) fn named(name: &str) -> Self {
        Self {
            name: Some(name.to_owned()),
            id: None,
            addresses: vec![name.to_owned()],
        }
    }
}

/// How Heartbeat used the hosts that it pinged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Pinger {
    /// `ipfail` moved groups to the node that reached more of them.
    Ipfail,
    /// `pingd` set an attribute for rules. These are its options, as parameters of the agent `ping`.
    Pingd(Vec<(&'static str, String)>),
}

/// The settings of the other installation that are not in a CIB, and the report on it.
#[derive(Debug, Default)]
pub(super) struct Found {
    /// The cluster's name, if it had one.
    pub(super) name: Option<String>,
    pub(super) machines: Vec<Machine>,
    /// Machines could join without being listed.
    pub(super) admits_others: bool,
    /// Corosync's `two_node` is on.
    pub(super) two_node: bool,
    /// Whether host names stand for IPv6 addresses, if that is set.
    pub(super) prefers_ipv6: Option<bool>,
    /// The silence that it rode out, in milliseconds, and the setting that says so.
    pub(super) tolerance: Option<(u64, String)>,
    /// Corosync's `last_man_standing` is on.
    pub(super) last_man_standing: bool,
    /// The settings of Corosync's quorum device, as they are shown. There are none without a device.
    pub(super) quorum_device: Vec<String>,
    /// The host of that device, as it is written.
    pub(super) quorum_host: Option<String>,
    /// The quorum device's setting `algorithm: lms`, formatted for the migration report, if `corosync.conf` has it. With that algorithm, the
    /// last running node keeps the quorum.
    pub(super) quorum_for_last_node: Option<String>,
    /// `ha.cf` says that the resources are in a CIB, not in `haresources`.
    pub(super) uses_cib: bool,
    /// Whether groups return to their home nodes, and the directive that says so.
    pub(super) failback: Option<(bool, String)>,
    /// The hosts of `ping` and `ping_group`.
    pub(super) pinged: Vec<String>,
    pub(super) pinger: Option<Pinger>,
    pub(super) report: Report,
}

impl Found {
    /// Notes the setting for how long a node may be silent. `ms` is `None` if its value cannot be read.
    pub(super) fn tolerates(&mut self, setting: String, ms: Option<u64>) {
        let Some(ms) = ms else {
            return self.report.open(format!("{setting}: this is not a time"));
        };
        if let Some((_, earlier)) = self.tolerance.replace((ms, setting)) {
            self.overridden(earlier);
        }
    }

    /// Reports a setting that is given again further down.
    pub(super) fn overridden(&mut self, setting: String) {
        let text = format!("{setting}: a later line takes precedence");
        self.report.changed(text);
    }

    /// Returns the name of a machine as it is listed. Heartbeat ignores the case of letters.
    pub(super) fn listed(&self, name: &str) -> Option<&str> {
        let mut names = self.machines.iter().filter_map(|m| m.name.as_deref());
        names.find(|listed| listed.eq_ignore_ascii_case(name))
    }

    /// Lists a machine, unless it is listed already.
    pub(super) fn list(&mut self, name: &str) {
        if self.listed(name).is_none() {
            self.machines.push(Machine::named(name));
        }
    }
}
