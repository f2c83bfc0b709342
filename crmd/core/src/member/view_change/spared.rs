//! Whom the cluster does not fence on its own, on whichever ground it goes on (safety.md, 33).

use super::holds::section;
use crate::{
    generation::Spared,
    ids::NodeName,
    member::{Facts, log::evaluate},
};
use cib::{Element, fencing::Action};
use std::collections::BTreeMap;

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
    /// Any set that may apply counts, whatever its rule.
    pub(crate) fn of(cib: &Element) -> Self {
        let by_default = is_left_alone(section(cib, "rsc_defaults"));
        let mut answers = Vec::new();
        for resource in section(cib, "resources") {
            each(resource, by_default == Some(true), &mut answers);
        }
        match (answers.contains(&true), answers.contains(&false)) {
            (false, _) => Self::None,
            (true, true) => Self::Some,
            (true, false) => Self::All,
        }
    }
}

/// Notes for a resource and those in it whether they are unmanaged.
fn each(resource: &Element, inherited: bool, answers: &mut Vec<bool>) {
    if matches!(
        resource.name(),
        "primitive" | "group" | "clone" | "master" | "bundle"
    ) {
        let is_unmanaged =
            is_left_alone(resource.children_named("meta_attributes")).unwrap_or(inherited);
        answers.push(is_unmanaged);
        resource
            .children()
            .for_each(|child| each(child, is_unmanaged, answers));
    }
}

/// What these sets of attributes say about that, if anything.
fn is_left_alone<'a>(sets: impl Iterator<Item = &'a Element>) -> Option<bool> {
    let said = sets.flat_map(Element::children).filter_map(|pair| {
        match (
            pair.attr("name")?,
            cib::value::boolean(pair.attr("value")?)?,
        ) {
            ("is-managed", is_managed) => Some(!is_managed),
            ("maintenance", true) => Some(true),
            _ => None,
        }
    });
    said.max()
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
        }
    }
}

impl Facts {
    /// Whether this node may fence without a quorum.
    pub(crate) fn may_shoot(&self) -> bool {
        self.options.fencing && !self.options.maintenance && self.unmanaged != Unmanaged::All
    }

    /// The members that this node's log spares if they are not known to be lost, each with the reason. One with unmanaged
    /// resources may have left in order, and a coordinator would not fence it then.
    pub(crate) fn spared(&self) -> BTreeMap<NodeName, Spared> {
        let reason = |node: &NodeName| {
            if self.is_witness(node) {
                Some(Spared::Witness)
            } else if !self.options.fencing || self.is_paused(node, Action::Off) {
                Some(Spared::FencingIsDisabled)
            } else if !self.may_shoot() {
                Some(Spared::Maintenance)
            } else {
                let entry = evaluate::listed(&self.state.cib, node);
                let is_maintained =
                    entry.is_some_and(|entry| is_left_alone(entry.children()) == Some(true));
                (self.unmanaged == Unmanaged::Some || is_maintained).then_some(Spared::Unmanaged)
            }
        };
        let members = self.state.members.keys();
        members
            .filter_map(|node| Some((node.clone(), reason(node)?)))
            .collect()
    }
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
}
