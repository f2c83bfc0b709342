//! What the kernel and systemd report about this host between two monitors.

use std::{collections::BTreeSet, net::IpAddr};

/// A change on this host, for [`crate::input::Input::Host`]. None of them fails a resource: monitors run early, and their results decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostEvent {
    /// The systemd unit of a resource is no longer active.
    UnitEnded {
        /// The resource.
        resource: String,
    },
    /// The state of the network interfaces. It is reported at the start, and whenever it changes.
    Carriers {
        /// The interfaces that have or had an address, and are down or have no carrier.
        missing: BTreeSet<String>,
        /// Whether that leaves this node any of its links to the other members.
        has_cluster_link: bool,
    },
    /// These addresses are gone from their interfaces.
    AddressesRemoved(BTreeSet<IpAddr>),
    /// The process that the agent of this resource has named as its server has ended.
    ProcessEnded(String),
}
