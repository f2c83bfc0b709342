//! Whom the cluster does not fence on its own, on whichever ground it goes on (safety.md, 33).

use super::pending::Pending;
use crate::{
    generation::Spared,
    member::{
        fencing::pauses::ActivePauses,
        holds::{resolved, section},
        log::evaluate,
        peers::roster::Roster,
    },
};
use cib::{
    Element,
    fencing::Action,
    options::resource::{IS_MANAGED, MAINTENANCE},
};
use protocol::ids::NodeName;
use scheduler::Options;
use std::collections::{BTreeMap, BTreeSet};

/// How many of the resources the cluster must leave alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Unmanaged {
    #[default]
    None,
    Some,
    /// The scheduler then fences nobody, as in maintenance mode.
    All,
}

impl Unmanaged {
    /// Rules are not evaluated, because all members must read the same whatever their clocks show. So a set with a rule can make
    /// it [`Self::Some`], and never [`Self::All`].
    pub(crate) fn of(cib: &Element) -> Self {
        let answers = of_each(cib).into_iter().map(|(_, answer)| answer);
        answers.reduce(Self::or_else).unwrap_or_default()
    }

    /// Whether a cluster with these options fences anybody on its own.
    pub(crate) fn lets_fence(self, options: &Options) -> bool {
        options.fencing && !options.maintenance && self != Self::All
    }

    /// What holds if it is not known which of the two applies.
    fn or_else(self, other: Self) -> Self {
        if self == other { self } else { Self::Some }
    }
}

/// Returns the ids of the resources that are unmanaged on this node whatever the rules say.
pub(crate) fn surely_unmanaged<'c>(
    cib: &'c Element,
    options: &Options,
    node: &NodeName,
) -> BTreeSet<&'c str> {
    let are_all = options.maintenance || of_node(cib, node) == Unmanaged::All;
    let all = of_each(cib).into_iter();
    let unmanaged = all.filter(|(_, answer)| are_all || *answer == Unmanaged::All);
    unmanaged.map(|(id, _)| id).collect()
}

fn of_node(cib: &Element, node: &NodeName) -> Unmanaged {
    let entry = evaluate::listed(cib, node);
    entry.map_or_default(|entry| said(cib, entry.children(), Unmanaged::None))
}

/// Returns the id of each resource, and whether it is unmanaged.
fn of_each(cib: &Element) -> Vec<(&str, Unmanaged)> {
    let by_default = said(cib, section(cib, "rsc_defaults"), Unmanaged::None);
    let mut answers = Vec::new();
    for resource in section(cib, "resources") {
        each(cib, resource, by_default, &mut answers);
    }
    answers
}

/// Notes for a resource and those in it whether they are unmanaged.
fn each<'c>(
    cib: &Element,
    resource: &'c Element,
    inherited: Unmanaged,
    answers: &mut Vec<(&'c str, Unmanaged)>,
) {
    if matches!(
        resource.name(),
        "primitive" | "group" | "clone" | "master" | "bundle"
    ) {
        let own = said(cib, resource.children_named("meta_attributes"), inherited);
        answers.push((resource.id().unwrap_or_default(), own));
        resource
            .children()
            .for_each(|child| each(cib, child, own, answers));
    }
}

/// What these sets of attributes say about that, or what is inherited.
fn said<'a>(
    cib: &'a Element,
    sets: impl Iterator<Item = &'a Element>,
    inherited: Unmanaged,
) -> Unmanaged {
    let answers = sets.map(|set| resolved(cib, set)).flat_map(|set| {
        set.children().filter_map(move |pair| {
            let pair = resolved(cib, pair);
            let answer = match (
                pair.attr("name")?,
                cib::value::boolean(pair.attr("value")?)?,
            ) {
                (name, true) if IS_MANAGED.is_called(name) => Unmanaged::None,
                (name, false) if IS_MANAGED.is_called(name) => Unmanaged::All,
                (name, true) if MAINTENANCE.is_called(name) => Unmanaged::All,
                _ => return None,
            };
            Some(
                set.child("rule")
                    .map_or(answer, |_| answer.or_else(inherited)),
            )
        })
    });
    answers.reduce(Unmanaged::or_else).unwrap_or(inherited)
}

impl Spared {
    /// The reason, for people.
    pub(crate) fn why(self) -> &'static str {
        match self {
            Self::Witness => "a witness is never fenced",
            Self::FencingIsDisabled => "fencing is disabled",
            Self::Maintenance => {
                "nobody is fenced in maintenance mode, or while every resource is unmanaged"
            }
            Self::Unmanaged => "it may be running unmanaged resources, so it is not fenced",
            Self::DevicesChange => {
                "the fence devices were just being changed, so they are not used"
            }
        }
    }
}

/// Why a configuration spares a node that runs resources.
pub(crate) fn spared_by(
    cib: &Element,
    options: &Options,
    unmanaged: Unmanaged,
    node: &NodeName,
) -> Option<Spared> {
    if !options.fencing {
        return Some(Spared::FencingIsDisabled);
    }
    if !unmanaged.lets_fence(options) {
        return Some(Spared::Maintenance);
    }
    let is_maintained = of_node(cib, node) != Unmanaged::None;
    (unmanaged == Unmanaged::Some || is_maintained).then_some(Spared::Unmanaged)
}

/// The members that this node's log spares if they are not known to be lost, each with the reason. One with unmanaged
/// resources may have left in order, and a coordinator would not fence it then. `configured` is [`spared_by`] for the configuration
/// in force.
pub(crate) fn spared(
    roster: &Roster<'_>,
    pauses: ActivePauses<'_>,
    pending: Option<&Pending>,
    configured: impl Fn(&NodeName) -> Option<Spared>,
) -> BTreeMap<NodeName, Spared> {
    let reason = |node: &NodeName| {
        let reasons = [
            roster.is_witness(node).then_some(Spared::Witness),
            pauses
                .is_paused(node, Action::Off)
                .then_some(Spared::FencingIsDisabled),
            configured(node),
            pending.and_then(|pending| pending.spares(roster.ms(), node)),
        ];
        // Only unmanaged resources allow a node to be fenced that is off already, so any other reason comes first.
        reasons
            .into_iter()
            .flatten()
            .min_by_key(|reason| *reason == Spared::Unmanaged)
    };
    let members = roster.members.keys();
    members
        .filter_map(|node| Some((node.clone(), reason(node)?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_setting_says_whether_a_resource_is_unmanaged() {
        let set = |pair: &str| match pair.split_once('=') {
            Some((name, value)) => format!(
                r#"<meta_attributes><nvpair name="{name}" value="{value}"/></meta_attributes>"#
            ),
            None => String::new(),
        };
        let of = |defaults, member| {
            let (defaults, member) = (set(defaults), set(member));
            let sections = format!(
                "<resources><group><primitive>{member}</primitive></group></resources><rsc_defaults>{defaults}</rsc_defaults>"
            );
            Unmanaged::of(
                &Element::parse(&format!(
                    "<cib><configuration>{sections}</configuration></cib>"
                ))
                .unwrap(),
            )
        };
        assert_eq!(of("", "is-managed=true"), Unmanaged::None);
        assert_eq!(of("", "maintenance=on"), Unmanaged::Some);
        assert_eq!(of("is-managed=false", "is-managed=true"), Unmanaged::Some);
        assert_eq!(of("is-managed=false", "maintenance=off"), Unmanaged::All);
    }

    #[test]
    fn a_set_with_a_rule_may_not_apply() {
        let xml = r#"<cib><configuration><resources><primitive/></resources><rsc_defaults><meta_attributes><rule/>
            <nvpair name="is-managed" value="false"/></meta_attributes></rsc_defaults></configuration></cib>"#;
        assert_eq!(
            Unmanaged::of(&Element::parse(xml).unwrap()),
            Unmanaged::Some
        );
    }
}
