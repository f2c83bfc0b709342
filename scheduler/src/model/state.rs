//! What is known about a resource besides its role: what it is for, what its configuration allows, what has gone wrong,
//! and how far this run has got with it.

/// What a primitive is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Purpose {
    #[default]
    Service,
    /// Its class is `stonith`.
    FenceDevice,
    /// It connects to a remote or guest node.
    Connection,
}

/// Whether a resource is still in the configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Presence {
    #[default]
    Configured,
    /// Only histories know it.
    Removed,
    /// Removed, and its history names the container that it ran in.
    RemovedGuest,
}

/// Why a resource is in maintenance. The later reason outweighs the earlier.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Maintenance {
    #[default]
    Off,
    /// A node on which it is active is in maintenance.
    ByNode,
    /// It is itself, or the whole cluster is.
    Configured,
}

/// Whether a resource has failed. Of several failures, the worst counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Failed {
    #[default]
    No,
    /// It is demoted or blocked, as `on-fail` says, but not stopped.
    InPlace,
    /// It has to stop.
    NeedsStop,
}

/// What the configuration says about a resource. These are independent of one another.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traits {
    /// `globally-unique`: instances can be told apart.
    pub(crate) unique: bool,
    /// `notify`.
    pub(crate) notify: bool,
    /// `promotable`.
    pub(crate) promotable: bool,
    /// `allow-migrate`, unless a migration was left unfinished.
    pub(crate) migratable: bool,
    /// `critical`: the default of `influence` in its colocations.
    pub(crate) critical: bool,
    /// `target-role` is set in its meta-attributes.
    pub(crate) has_target_role: bool,
    /// Its parameters depend on rules, and so on the node.
    pub(crate) params_by_rule: bool,
    /// A location has `resource-discovery=exclusive`.
    pub(crate) exclusive_probes: bool,
    /// `provides=unfencing`.
    pub(crate) provides_unfencing: bool,
    /// `allow-remote`.
    pub(crate) allow_remote: bool,
    /// The connection to a bundle's container, which may itself run on a remote node.
    pub(crate) nesting_allowed: bool,
}

/// How far placement has got with a resource. Placement is recursive, so most of these guard against loops.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Placing {
    /// Nothing has been decided yet, not even that it stops.
    pub(crate) unassigned: bool,
    /// A node is being chosen.
    pub(crate) assigning: bool,
    /// Its scores are being passed on through colocations.
    pub(crate) updating_nodes: bool,
    /// The promotion scores of this clone have been added to its node scores.
    pub(crate) promotion_added: bool,
    /// Roles are being assigned to the instances of this clone.
    pub(crate) choosing_roles: bool,
}

/// What a resource needs in addition to a change of its role or node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Due {
    /// A start is in progress, and the graph waits for it.
    pub(crate) start_pending: bool,
    /// The input says that this replica is being stopped, and that it was healthy when the stop was ordered.
    pub(crate) replica_stop_pending: bool,
    /// It keeps running on one node and stops on the others (`multiple-active=stop_unexpected`).
    pub(crate) stop_unexpected: bool,
    /// Its agent has to reload changed parameters.
    pub(crate) reload: bool,
    /// There is a probe whose node is not known yet.
    pub(crate) unplaced_probe: bool,
}
