//! What `lost-voter-policy` means for this cluster.

use super::{Problem, problem};
use cib::{Element, options::cluster::LOST_VOTER_POLICY};
use crmd_core::view::NodeView;
use scheduler::{Options, view::View};

/// Whether nodes that lose each other all go on, and nobody is fenced.
pub(super) fn every_side_serves(view: &View, live: &NodeView) -> bool {
    let options = &view.summary.options;
    live.continues_without_voters == Some(true)
        && !options.fencing
        && options.no_quorum_policy == "ignore"
}

/// The warning that services run twice in a partition.
pub(super) fn runs_twice(view: &View, live: &NodeView) -> Option<Problem> {
    every_side_serves(view, live).then(|| {
        problem(
            "If the network between the nodes fails, each side starts every resource, so they run twice (fencing is disabled, and no-quorum-policy=ignore).",
            "configure and enable fencing; or, to wait for a person instead: crm_attribute -n no-quorum-policy -D",
        )
    })
}

/// The note on a cluster that waits for lost voters although nobody has chosen that.
pub(super) fn waits_unasked(cib: &Element, live: &NodeView, now_s: i64) -> Option<Problem> {
    let (name, options) = (LOST_VOTER_POLICY.name, Options::of(cib, now_s));
    let is_unasked = live.continues_without_voters == Some(false)
        && LOST_VOTER_POLICY.word(options.values()) != "wait";
    (is_unasked && live.members.len() > 1).then(|| {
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
