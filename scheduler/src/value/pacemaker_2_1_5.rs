//! Rules that Pacemaker changed between 2.1.5 and 3.0.2, as they were in 2.1.5.
//!
//! These are only for `cargo xtask differential`. With them, the scheduler calculates exactly what 2.1.5 would, which
//! proves that a difference comes from a known change and from nothing else. A daemon must never decide by them.

macro_rules! old_rules {
    ($($(#[$what:meta])* $rule:ident = $name:literal,)*) => {
        /// Which rules apply as they were in 2.1.5; by default none.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct OldRules {
            $($(#[$what])* pub $rule: bool,)*
        }

        impl OldRules {
            /// The names by which rules can be selected.
            pub const NAMES: &[&str] = &[$($name),*];

            /// Adds a rule by name, or returns `None` if there is no such rule.
            #[must_use]
            pub fn and(mut self, name: &str) -> Option<Self> {
                match name {
                    $($name => self.$rule = true,)*
                    _ => return None,
                }
                Some(self)
            }
        }
    };
}

old_rules! {
    /// Colocations are applied in their own order; mandatory ones do not come first.
    in_order = "in-order",
    /// A resource that must be apart from a dependent with only one possible node does not leave that node to the
    /// dependent.
    unyielding = "unyielding",
    /// A clone's optional colocations, and those of resources that depend on it, do not apply to its instances. Only
    /// the clone's mandatory colocations and anti-colocations do.
    instances_alone = "instances-alone",
    /// An anti-colocation applies in every role except the one it names.
    apart_in_any_role = "apart-in-any-role",
    /// In a chain of colocations, only the last one determines the weight of a preference; the others determine only
    /// its sign.
    last_link = "last-link",
    /// An instance is tried only once on its current node. If it is tried again, the colocations of its clone count
    /// twice.
    one_try = "one-try",
    /// An instance without a node sorts after those with a promotion score and before those without.
    inactive_in_between = "inactive-in-between",
    /// Nodes are fenced one after the other unless `concurrent-fencing` says otherwise.
    fence_in_turn = "fence-in-turn",
    /// An instance of an ordered clone waits only for the previous one, not for all previous ones.
    next_instance = "next-instance",
    /// A member of a group does not wait for the stop of a later member that runs without it.
    group_gaps = "group-gaps",
    /// An `on-fail` that is not valid for an operation is still passed to the executor.
    on_fail_as_it_stands = "on-fail-as-it-stands",
    /// A resource that is active on a node in maintenance is in maintenance only there, not everywhere.
    held_where_active = "held-where-active",
    /// A resource with a mandatory colocation with a clone must be on a node of the clone, regardless of
    /// `node-attribute`.
    same_node_as_clone = "same-node-as-clone",
    /// The promotion score of a group is the plain sum of its members' scores. (Now INFINITY plus anything is
    /// INFINITY.)
    plain_sums = "plain-sums",
    /// The preferences of resources colocated with a group count twice: for its members and for the group.
    groups_twice = "groups-twice",
    /// With `multiple-active=stop_unexpected`, the resource is not started even on a node where it was not active.
    expected_anywhere = "expected-anywhere",
    /// A resource is promoted although the resource it must be promoted with has no node.
    promoted_without = "promoted-without",
    /// Resources that promoted instances must be colocated with also affect the order of promotion.
    primaries_twice = "primaries-twice",
    /// A group that cannot start does not block resources that must be colocated with it or with one of its members.
    lenient_groups = "lenient-groups",
    /// A resource that is active on several nodes can migrate from one of them to another.
    migrating_copies = "migrating-copies",
    /// Colocations of a cloned group that name a role do not affect which of its instances are promoted.
    groups_unranked = "groups-unranked",
    /// The score is also shown for the node of a promoted instance on which its dependent was never allowed.
    score_beside_promoted = "score-beside-promoted",
    /// If several instances of a clone stop because their nodes are fenced, the others are notified only of the first
    /// stop.
    first_stop_notified = "first-stop-notified",
}
