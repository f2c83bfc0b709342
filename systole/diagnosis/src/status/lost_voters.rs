//! What `last-man-standing` and `lost-voter-policy` mean for this cluster.

use super::{Problem, problem};
use cib::{
    Element,
    options::cluster::{LAST_MAN_STANDING, LOST_VOTER_POLICY, NO_QUORUM_POLICY},
};
use client::source::Source;
use protocol::{electorate::Rules, view::NodeView};
use scheduler::{Options, view::View};

/// Whether `last-man-standing` is false. `None` if the daemon cannot be asked.
pub fn has_plain_majority(source: &mut Source) -> Option<bool> {
    rules(source).map(|rules| rules.has_plain_majority)
}

/// Which quorum the cluster has. `None` if the daemon cannot be asked.
pub fn rules(source: &mut Source) -> Option<Rules> {
    Some(crate::reports::ask(source)?.rules)
}

/// The note on a cluster whose quorum shrinks although nobody has chosen that.
pub(super) fn shrinks_unasked(
    cib: &Element,
    live: &NodeView,
    has_plain_majority: Option<bool>,
    now_s: i64,
) -> Option<Problem> {
    let name = LAST_MAN_STANDING.name;
    let is_unasked =
        has_plain_majority == Some(false) && !Options::of(cib, now_s).values().contains_key(name);
    (is_unasked && super::votes::full_members(live).count() > 2).then(|| {
        problem(
            "The option last-man-standing is not set but still in force, so nodes that stop lose their votes, and the last one can serve alone. A plain majority is safer, but needs more than half of the members to run.",
            format!("once all nodes are upgraded and online, switch to it: crm_attribute -n {name} -v false; or keep it as it is: crm_attribute -n {name} -v true"),
        )
    })
}

/// Whether nodes that lose each other all go on, and nobody is fenced.
pub(super) fn every_side_serves(view: &View, live: &NodeView) -> bool {
    let options = &view.summary.options;
    live.continues_without_voters == Some(true)
        && !options.fencing
        && options.no_quorum_policy == "ignore"
}

/// The warning that services run twice in a partition.
pub(super) fn runs_twice(cib: &Element, view: &View, live: &NodeView) -> Option<Problem> {
    every_side_serves(view, live).then(|| {
        problem(
            "If the network between the nodes fails, each side starts every resource, so they run twice (fencing is disabled, and no-quorum-policy=ignore).",
            format!("configure and enable fencing; or, to wait for a person instead: {}", super::undoing::delete_option_command(cib, &NO_QUORUM_POLICY)),
        )
    })
}

/// The note on a cluster that waits for lost voters although nobody has chosen that.
pub(super) fn waits_unasked(cib: &Element, live: &NodeView, now_s: i64) -> Option<Problem> {
    let (name, options) = (LOST_VOTER_POLICY.name, Options::of(cib, now_s));
    let is_unasked = live.continues_without_voters == Some(false)
        && LOST_VOTER_POLICY.word(options.values()) != "wait";
    (is_unasked && super::votes::full_members(live).count() > 1).then(|| {
        problem(
            "An earlier release created this cluster, so it waits for a person if the node that ran last does not come back, or if the disk of one of two nodes hangs.",
            format!("once all nodes are upgraded, let it recover by itself: crm_attribute -n {name} -v continue; or keep it as it is: crm_attribute -n {name} -v wait"),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cluster_that_was_not_asked_is_told_of_the_plain_majority() {
        let is_noted = |members, has_plain_majority, pair: &str| {
            let xml = format!(
                r#"<cib><configuration><crm_config><cluster_property_set id="s">{pair}</cluster_property_set></crm_config></configuration></cib>"#
            );
            let live = NodeView {
                members: vec![Default::default(); members],
                ..NodeView::default()
            };
            shrinks_unasked(&Element::parse(&xml).unwrap(), &live, has_plain_majority, 0).is_some()
        };
        assert!(is_noted(3, Some(false), ""));
        assert!(!is_noted(2, Some(false), ""));
        assert!(!is_noted(3, Some(true), ""));
        assert!(!is_noted(3, None, ""));
        assert!(!is_noted(
            3,
            Some(false),
            r#"<nvpair id="p" name="last-man-standing" value="true"/>"#
        ));
    }

    #[test]
    fn only_a_cluster_that_was_not_asked_is_told_that_it_waits() {
        let is_noted = |continues: bool, pair: &str| {
            let xml = format!(
                r#"<cib><configuration><crm_config><cluster_property_set id="s">{pair}</cluster_property_set></crm_config></configuration></cib>"#
            );
            let live = NodeView {
                continues_without_voters: Some(continues),
                members: vec![Default::default(); 2],
                ..NodeView::default()
            };
            waits_unasked(&Element::parse(&xml).unwrap(), &live, 0).is_some()
        };
        assert!(is_noted(false, ""));
        assert!(!is_noted(true, ""));
        assert!(!is_noted(
            false,
            r#"<nvpair id="p" name="lost-voter-policy" value="wait"/>"#
        ));
    }
}
