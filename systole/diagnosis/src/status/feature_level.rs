//! A running cluster whose feature level is too low for this version. The daemon that is asked may be of any release.

use super::{Problem, limited, problem};
use cib::{Element, options::cluster::HOLD_FEATURE_LEVEL};
use protocol::{
    level::{Level, TooLow},
    view::NodeView,
};
use scheduler::Options;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Whether the option `hold-feature-level` is set.
pub fn is_held(cib: &Element, now_s: i64) -> bool {
    HOLD_FEATURE_LEVEL.is_on(Options::of(cib, now_s).values())
}

/// Returns the problem of a level that is too low, with what keeps the level down.
pub fn too_low(live: &NodeView, is_held: bool) -> Option<Problem> {
    let is_remote = limited::is_remote(live);
    // A node without a log, and a remote node that no member has briefed, do not know the level yet.
    if live.members.is_empty() || (is_remote && !live.quorate) {
        return None;
    }
    let members = live.members.iter().map(|member| {
        // A daemon that names no level has level 1, and does not say what the members support.
        let is_silent = live.feature_level.is_none() && member.is_here();
        let supports = member.supports.or(is_silent.then_some(Level::ONE.number()));
        (&member.node, supports)
    });
    let low = TooLow::of(live.level(), is_held, members)?;
    let mut what = format!("{}.", low.what());
    if !runs_this_version(live) {
        let (version, node) = (&live.version, &live.node);
        what += &format!(
            " {node} still runs version {version}, so its daemons cannot be upgraded yet."
        );
    }
    let next = match is_remote {
        true => "to see what keeps the level down, on a member: systole cluster status".to_owned(),
        false => low.remedy(),
    };
    Some(problem(what, next))
}

/// Returns why this version must not replace the running daemons: they manage a cluster that it would not manage.
pub fn obstacle_to_upgrade(live: &NodeView, is_held: bool) -> Option<Problem> {
    too_low(live, is_held).filter(|_| !runs_this_version(live))
}

pub(super) fn runs_this_version(live: &NodeView) -> bool {
    live.version == VERSION
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::view::MemberView;

    /// The view of node a. A member that supports no level is lost.
    fn view(version: &str, level: u32, supports: [Option<u32>; 3]) -> NodeView {
        let members = ["a", "b", "c"].into_iter().zip(supports);
        let members = members.map(|(node, supports)| MemberView {
            node: node.into(),
            state: supports.map_or("lost", |_| "online").to_owned(),
            supports,
            ..MemberView::default()
        });
        NodeView {
            node: "a".to_owned(),
            version: version.to_owned(),
            feature_level: Some(level),
            members: members.collect(),
            ..NodeView::default()
        }
    }

    fn remedy(live: &NodeView, is_held: bool) -> String {
        obstacle_to_upgrade(live, is_held).unwrap().next
    }

    #[test]
    fn the_refusal_names_what_keeps_the_level_down() {
        let old = remedy(&view("0.6.0", 6, [Some(6), Some(7), Some(6)]), false);
        assert_eq!(
            old,
            "upgrade a, c to release 0.7.0 first, or else stop the whole cluster, upgrade every node, and start it"
        );
        let absent = remedy(&view("0.7.0", 6, [Some(7), Some(7), None]), false);
        assert!(absent.starts_with("c is not heard"), "{absent}");
        let held = remedy(&view("0.7.0", 6, [Some(7); 3]), true);
        assert!(held.starts_with("the level is held"), "{held}");
    }

    #[test]
    fn a_daemon_that_names_no_level_has_the_first() {
        let mut live = view("0.1.0", 1, [Some(1), Some(1), None]);
        live.feature_level = None;
        live.members.iter_mut().for_each(|it| it.supports = None);
        let text = obstacle_to_upgrade(&live, false).unwrap().to_string();
        for part in ["feature level 1,", "upgrade a, b to", "c is not heard"] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn daemons_of_this_version_have_the_problem_but_may_be_restarted() {
        let live = view(VERSION, 6, [Some(7); 3]);
        assert!(too_low(&live, true).is_some());
        assert_eq!(obstacle_to_upgrade(&live, true), None);
    }

    #[test]
    fn a_level_that_is_served_or_not_known_yet_is_no_problem() {
        assert_eq!(
            too_low(&view("0.7.0", 7, [Some(7), None, None]), true),
            None
        );
        let mut joining = view("0.7.0", 1, [None; 3]);
        joining.members.clear();
        assert_eq!(too_low(&joining, false), None);
    }
}
