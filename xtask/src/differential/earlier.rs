//! Rules of 2.1.5 that have changed in 3.0.2, and that our program can apply in their earlier form. This reproduces the decision
//! of 2.1.5, and everything must then be equal.

/// A changed rule.
pub(super) struct Rule {
    /// Its name for `crm_simulate --earlier`.
    name: &'static str,
    /// Description of the change.
    pub(super) change: &'static str,
}

pub(super) const RULES: &[Rule] = &[
    Rule {
        name: "in-order",
        change: "mandatory colocations are applied first",
    },
    Rule {
        name: "unyielding",
        change: "a resource leaves a node to a dependent that must be apart from it and has no other node",
    },
    Rule {
        name: "instances-alone",
        change: "a clone's optional colocations, and those of its dependents, apply to its instances",
    },
    Rule {
        name: "apart-in-any-role",
        change: "resources that must be apart in one role may be together in another",
    },
    Rule {
        name: "last-link",
        change: "each colocation in a chain weights a preference that passes through it",
    },
    Rule {
        name: "one-try",
        change: "when an instance is tried again on its current node, the first attempt has no effect",
    },
    Rule {
        name: "inactive-in-between",
        change: "instances without a node come last",
    },
    Rule {
        name: "fence-in-turn",
        change: "nodes are fenced at the same time unless that is disabled",
    },
    Rule {
        name: "next-instance",
        change: "instances of an ordered clone wait for all earlier ones",
    },
    Rule {
        name: "group-gaps",
        change: "a member of a group starts after the stop of a later member that is running without it",
    },
    Rule {
        name: "groups-twice",
        change: "preferences that pass through a group count once, even before placement of the group begins",
    },
    Rule {
        name: "first-stop-notified",
        change: "if fencing implies several stops, notifications mention all of them, not just the first",
    },
    Rule {
        name: "plain-sums",
        change: "INFINITY and anything is INFINITY in the promotion scores of groups, too",
    },
    Rule {
        name: "same-node-as-clone",
        change: "a mandatory colocation with a clone respects the node attribute",
    },
    Rule {
        name: "held-where-active",
        change: "a resource that is active on a node in maintenance is in maintenance everywhere",
    },
    Rule {
        name: "on-fail-as-it-stands",
        change: "an invalid on-fail is not passed to the executor",
    },
    Rule {
        name: "expected-anywhere",
        change: "a resource that leaves several nodes for another is started there",
    },
    Rule {
        name: "promoted-without",
        change: "an instance that is to be promoted together with another resource is not promoted without it",
    },
    Rule {
        name: "primaries-twice",
        change: "resources with which promoted instances are colocated count once when choosing which to promote",
    },
    Rule {
        name: "lenient-groups",
        change: "a resource that must be with a group that cannot start does not start either",
    },
    Rule {
        name: "migrating-copies",
        change: "a resource that is active on several nodes does not migrate to a node where it is active",
    },
    Rule {
        name: "groups-unranked",
        change: "colocations of a group's instances that name a role affect which are promoted",
    },
    Rule {
        name: "score-beside-promoted",
        change: "no score is shown for the node of a promoted instance if its dependent was never allowed there",
    },
];

/// Returns the arguments that enable these rules.
pub(super) fn arguments(rules: &[Rule]) -> Vec<&'static str> {
    let names = rules.iter().map(|rule| ["--earlier", rule.name]);
    names.flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rule_is_asked_for_by_name() {
        let all = arguments(RULES);
        assert_eq!(all.len(), RULES.len() * 2);
        assert_eq!(arguments(&RULES[1..2]), ["--earlier", "unyielding"]);
    }
}
