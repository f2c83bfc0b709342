//! The resources as the administrator wants them: their configuration and expected state.

use crate::{
    character::Device,
    character::{Twist, Universe},
    configuration::{START_S, Start, change, device, operations},
    rng::Rng,
    slow,
};
use protocol::request::Request;

/// The kind of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Active in one place.
    Single,
    /// Active in one place, with live migration.
    Migrates,
    /// Active in one place, together with the others of its group.
    Member,
    /// Active on one member, and lets the cluster use the remote node of the same name.
    Connection,
    /// Active on every node.
    Clone,
    /// Active on every node and promoted on one of them. The others copy its data.
    Database,
}

impl Kind {
    /// Returns whether every node runs an instance.
    pub(crate) fn is_everywhere(self) -> bool {
        matches!(self, Self::Clone | Self::Database)
    }
}

/// How the agent of a database whose copies have versions keeps an old one from being promoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keeping {
    /// A newer copy gets a higher score.
    Compares,
    /// The primary names the current copies in the configuration before it takes a write, and only those get a score.
    Records,
}

/// A resource.
#[derive(Clone, Debug)]
pub(crate) struct Resource {
    /// Its name.
    pub id: String,
    /// Its kind.
    pub kind: Kind,
    /// For a database whose copies have versions: its agent. Other databases keep their data in memory.
    pub keeping: Option<Keeping>,
    /// Number of its address. With another address it counts as another service.
    pub address: u64,
    /// Whether its agent can change the address while it is running.
    pub reloads: bool,
    /// Whether it is currently configured.
    pub present: bool,
    /// How it starts.
    pub start: Start,
    /// `clone-max`, if it is configured.
    pub most: Option<usize>,
    /// The remote node that it connects, or the guest whose machine it is.
    pub node: Option<String>,
}

/// Name of the agent that can change the address of a running resource.
pub(crate) const RELOADS: &str = "Reloads";

/// Name of the agent of a connection.
pub(crate) const CONNECTS: &str = "remote";

/// Timeout for the start of a connection, in seconds. That is enough for a machine to boot.
pub(crate) const CONNECT_S: u64 = 20;

/// Number of different addresses for a resource.
pub(crate) const ADDRESSES: u64 = 3;

impl Resource {
    /// Returns the address that it is started with.
    pub(crate) fn form(&self) -> String {
        format!("{}.{}", self.id, self.address)
    }

    /// Returns the request that sets its address.
    pub(crate) fn readdress(&self) -> Request {
        change("modify", "resources", self.pair())
    }

    /// Returns the request that disables or enables a connection or a machine.
    pub(crate) fn switch(&self, is_on: bool) -> Request {
        change("modify", "resources", self.role_pair(is_on))
    }

    fn role_pair(&self, is_on: bool) -> String {
        let (id, role) = (&self.id, if is_on { "Started" } else { "Stopped" });
        format!(r#"<nvpair id="{id}-role" name="target-role" value="{role}"/>"#)
    }

    /// Returns the meta attributes of a connection or a machine.
    fn node_meta(&self, node: &str) -> String {
        let (id, role) = (&self.id, self.role_pair(true));
        let guest = match self.kind {
            Kind::Connection => String::new(),
            _ => format!(
                r#"<nvpair id="{id}-guest" name="remote-node" value="{node}"/><nvpair id="{id}-connects" name="remote-connect-timeout" value="{CONNECT_S}s"/>"#
            ),
        };
        format!(r#"<meta_attributes id="{id}-node">{role}{guest}</meta_attributes>"#)
    }

    /// Returns the request that sets `clone-max`, if it is configured.
    pub(crate) fn resize(&self) -> Option<Request> {
        self.most?;
        Some(change("modify", "resources", self.most_pair()))
    }

    fn most_pair(&self) -> String {
        let (id, most) = (&self.id, self.most);
        let pair = |most| format!(r#"<nvpair id="{id}-most" name="clone-max" value="{most}"/>"#);
        most.map(pair).unwrap_or_default()
    }

    fn pair(&self) -> String {
        let (id, form) = (&self.id, self.form());
        format!(r#"<nvpair id="{id}-address" name="address" value="{form}"/>"#)
    }

    fn primitive(&self) -> String {
        let (id, pair) = (&self.id, self.pair());
        let migrates = match self.kind {
            Kind::Migrates => format!(
                r#"<meta_attributes id="{id}-meta"><nvpair id="{id}-migrates" name="allow-migrate" value="true"/></meta_attributes>"#
            ),
            _ => String::new(),
        };
        let node = self
            .node
            .as_ref()
            .map(|node| self.node_meta(node))
            .unwrap_or_default();
        let (provider, agent) = match self.kind {
            Kind::Connection => ("pacemaker", CONNECTS),
            Kind::Database if slow::OUR_DATABASES.contains(&&**id) => ("systole", &**id),
            _ if self.reloads => ("heartbeat", RELOADS),
            _ => ("heartbeat", "Dummy"),
        };
        let promoted = match self.kind {
            Kind::Database => format!(
                r#"<op id="{id}-promoted" name="monitor" interval="7s" timeout="4s" role="Promoted" on-fail="demote"/>"#
            ),
            _ => String::new(),
        };
        let operations = operations(id, self.start, 6, &promoted);
        format!(
            r#"<primitive id="{id}" class="ocf" provider="{provider}" type="{agent}"><instance_attributes id="{id}-parameters">{pair}</instance_attributes>{migrates}{node}{operations}</primitive>"#
        )
    }
}

/// Returns the resources of a universe.
pub(crate) fn resources(universe: &Universe, rng: &mut Rng) -> Vec<Resource> {
    if universe.twist == Twist::SlowOperations {
        return slow::resources(universe);
    }
    let group = rng.chance(300) || universe.start.timeout_s > START_S;
    let kind = |nth: usize, rng: &mut Rng| match (nth, rng.below(100)) {
        (1, 0..25) => Kind::Migrates,
        (2 | 3, _) if group => Kind::Member,
        (4, 0..40) => Kind::Clone,
        (4, _) => Kind::Database,
        (6.., 0..15) => Kind::Clone,
        _ => Kind::Single,
    };
    let one = |nth| {
        let kind = kind(nth, rng);
        Resource {
            id: format!("r{nth}"),
            kind,
            keeping: None,
            address: 1,
            reloads: rng.chance(300),
            present: true,
            start: universe.start,
            most: (kind == Kind::Clone && universe.limits_clones).then_some(universe.machines()),
            node: None,
        }
    };
    let mut all = Vec::from_iter((1..=universe.resources).map(one));
    if universe.twist == Twist::Takeovers {
        make_only_first_resource_hold_data(&mut all);
    }
    all
}

/// Changes the resources so that only the first one counts as having data, and leaves that one out of the initial configuration.
///
/// The cluster assumes data for promotable clones and for agents that it does not know. So only the first resource gets an unknown agent
/// (through `reloads`), and databases and migrating resources become plain primitives.
fn make_only_first_resource_hold_data(resources: &mut [Resource]) {
    for (place, resource) in resources.iter_mut().enumerate() {
        (resource.reloads, resource.present) = (place == 0, place != 0);
        if matches!(resource.kind, Kind::Database | Kind::Migrates) {
            resource.kind = Kind::Single;
        }
    }
}

/// Returns a promotable clone with notifications, as databases use it.
fn promotable(id: &str, primitive: &str) -> String {
    let pair = |name| format!(r#"<nvpair id="{id}-{name}" name="{name}" value="true"/>"#);
    let pairs = pair("promotable") + &pair("notify");
    format!(
        r#"<clone id="{id}-clone"><meta_attributes id="{id}-clone-meta">{pairs}</meta_attributes>{primitive}</clone>"#
    )
}

/// Returns the section `resources`, with the fence devices.
pub(crate) fn section(nodes: &[String], kind: Option<Device>, resources: &[Resource]) -> Request {
    let behind_heuristic = |agent| {
        device("fencing", agent, nodes) + &device("fencing-uplink", "fence_heuristics_ping", nodes)
    };
    let mut xml = match kind {
        Some(Device::Storage) => behind_heuristic("fence_scsi"),
        Some(Device::Network) => behind_heuristic("fence_ifmib"),
        Some(Device::Message) => behind_heuristic("fence_sbd"),
        Some(Device::Evidence) => behind_heuristic("fence_kdump"),
        Some(Device::Agent) => device("fencing", "fence_xvm", nodes),
        Some(_) => device("fencing", "sim", nodes),
        None => String::new(),
    };
    let present = || resources.iter().filter(|r| r.present);
    for resource in present().filter(|r| r.kind != Kind::Member) {
        let primitive = resource.primitive();
        xml += &match resource.kind {
            Kind::Clone => {
                let (id, pair) = (&resource.id, resource.most_pair());
                format!(
                    r#"<clone id="{id}-clone"><meta_attributes id="{id}-clone-meta">{pair}</meta_attributes>{primitive}</clone>"#
                )
            }
            Kind::Database => promotable(&resource.id, &primitive),
            _ => primitive,
        };
    }
    let members = present().filter(|r| r.kind == Kind::Member);
    let members: String = members.map(Resource::primitive).collect();
    if !members.is_empty() {
        xml += &format!(r#"<group id="group">{members}</group>"#);
    }
    change(
        "replace",
        "resources",
        format!("<resources>{xml}</resources>"),
    )
}
