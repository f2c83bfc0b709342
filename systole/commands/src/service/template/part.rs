//! One primitive of a service, with the operations that its agent recommends.

use crate::{
    configuration::{self as config, ADDRESS_AGENT},
    service::{
        connections::{CORRECT_UDP_SOURCE_PARAMETER, LIFETIME},
        settings::MONITOR_INTERVAL_S,
        wish::Wish,
    },
};
use cib::{Element, options::resource::ALLOW_MIGRATE};
use ocf_runner::metadata::ActionInfo;
use std::collections::BTreeMap;

/// The timeout of operations for which no agent recommends one. systemd itself waits 90 seconds for a unit.
const TIMEOUT_S: u64 = 100;

/// A primitive in the making.
pub(in crate::service) struct Part {
    /// The end of its id.
    pub(in crate::service) role: String,
    pub(in crate::service) agent: String,
    pub(in crate::service) parameters: BTreeMap<String, String>,
    /// The meta attributes of this part alone.
    pub(in crate::service) meta: Vec<(&'static str, String)>,
    /// In a promotable clone, how often a standby is checked, and how often the primary.
    pub(in crate::service) intervals: [String; 2],
    /// How often it is checked otherwise.
    pub(in crate::service) interval: String,
    /// The timeout of a notification, unless it is the one that the agent recommends.
    pub(in crate::service) notify_timeout_s: Option<u64>,
    /// No operation gets less time than this, whatever the agent recommends.
    pub(in crate::service) least_timeout_s: u64,
}

impl Part {
    pub(in crate::service) fn new(role: &str, agent: &str) -> Self {
        Self {
            role: role.to_owned(),
            agent: agent.to_owned(),
            parameters: BTreeMap::new(),
            meta: Vec::new(),
            intervals: ["4s", "3s"].map(str::to_owned),
            interval: format!("{MONITOR_INTERVAL_S}s"),
            notify_timeout_s: None,
            least_timeout_s: 0,
        }
    }

    /// Returns a virtual IP resource with only the address and its netmask set. It lacks the extra parameters of [`Self::address`], so that a
    /// service converted from keepalived behaves as it did before.
    pub(super) fn keepalived_style_virtual_ip(role: &str, address: &str) -> Self {
        let (ip, bits) = ip_and_bits(address);
        Self::new(role, ADDRESS_AGENT)
            .with("ip", ip)
            .with_any("cidr_netmask", bits)
    }

    pub(super) fn address(role: &str, address: &str) -> Self {
        Self::keepalived_style_virtual_ip(role, address)
            .with(CORRECT_UDP_SOURCE_PARAMETER, "true")
            // Mark an IPv6 address as deprecated (`preferred_lft=0`). Otherwise the kernel may choose it as the source address of the node's own
            // outgoing connections, which would break when the address moves to another node.
            .with_any(LIFETIME, address.contains(':').then_some("0"))
    }

    pub(super) fn can(&self, action: &str) -> bool {
        actions(&self.agent)
            .iter()
            .any(|known| known.name == action)
    }

    pub(super) fn unit(role: &str, unit: &str) -> Self {
        Self::new(
            role,
            &format!("systemd:{}", unit.trim_end_matches(".service")),
        )
    }

    pub(in crate::service) fn with(self, name: &str, value: &str) -> Self {
        self.with_any(name, Some(value))
    }

    pub(in crate::service) fn with_any(mut self, name: &str, value: Option<&str>) -> Self {
        self.parameters
            .extend(value.map(|value| (name.to_owned(), value.to_owned())));
        self
    }

    pub(super) fn with_all(mut self, wish: &Wish) -> Self {
        self.parameters.extend(wish.parameter.iter().cloned());
        self
    }

    /// The primitive, with the timeouts that its agent recommends.
    pub(in crate::service) fn primitive(&self, id: &str, is_promotable: bool) -> Element {
        let actions = actions(&self.agent);
        let operation = |name: &str, interval: &str| {
            let advised = actions.iter().filter(|action| action.name == name);
            let timeout_ms = advised.filter_map(|action| action.timeout_ms).max();
            let advised_s = timeout_ms.map_or(TIMEOUT_S, |ms| ms.div_ceil(1000));
            let own_s = self.notify_timeout_s.filter(|_| name == "notify");
            config::operation(
                id,
                name,
                interval,
                own_s.unwrap_or(advised_s).max(self.least_timeout_s),
            )
        };
        let mut operations = vec![operation("start", "0s"), operation("stop", "0s")];
        if is_promotable {
            operations.extend(["promote", "demote", "notify"].map(|name| operation(name, "0s")));
            let [standby, primary] = &self.intervals;
            operations.push(operation("monitor", standby));
            operations.push(operation("monitor", primary).with_attr("role", "Promoted"));
        } else {
            operations.push(operation("monitor", &self.interval));
        }
        let parameters = self.parameters.iter();
        let parameters: Vec<(&str, &str)> =
            parameters.map(|(n, v)| (n.as_str(), v.as_str())).collect();
        if self
            .meta
            .iter()
            .any(|(name, _)| *name == ALLOW_MIGRATE.name)
        {
            operations.extend(["migrate_to", "migrate_from"].map(|name| operation(name, "0s")));
        }
        let primitive = config::primitive(id, &self.agent, &parameters, operations);
        match &*Vec::from_iter(
            self.meta
                .iter()
                .map(|(name, value)| (*name, value.as_str())),
        ) {
            [] => primitive,
            meta => config::with_meta(primitive, meta),
        }
    }
}

pub(super) fn ip_and_bits(address: &str) -> (&str, Option<&str>) {
    address
        .split_once('/')
        .map_or((address, None), |(ip, bits)| (ip, Some(bits)))
}

pub(super) fn actions(agent: &str) -> Vec<ActionInfo> {
    config::metadata(agent).unwrap_or_default().actions
}
