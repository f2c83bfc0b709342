//! What the coordinator knows to wait for a person. `member/reports/concerns.rs` publishes and alerts it.

use super::{
    Coordinator,
    fencing::postponement::FencingPostponeReason,
    peers::{feature_level, tolerance},
};
use crate::member::{
    Local,
    findings::{CERTAIN_MS, Finding, LASTING_MS, SLOW_MS, finding},
    isolation::other_side::PossiblyActiveLostNode,
    reports::concerns::pause_ends,
};
use protocol::{ids::NodeName, standing::Standing, view::Waits};
use scheduler::Stuck;

impl Coordinator {
    /// The concerns of the cluster as a whole.
    pub(crate) fn concerns(&self, local: &Local) -> Vec<Finding> {
        if !local.facts.may_coordinate() {
            return Vec::new();
        }
        if let Some(level) = feature_level::too_low(&local.facts) {
            let (what, next) = (level.what(), level.remedy());
            return vec![finding(
                "feature-level",
                local.facts.me(),
                SLOW_MS,
                what,
                next,
            )];
        }
        let mut found = Vec::from_iter(tolerance::held_back(local));
        for node in local.facts.state.members.keys() {
            found.extend(self.not_proven_down(local, node));
            found.extend(self.postponed(local, node));
            found.extend(self.pending(local, node));
            found.extend(alive_after_its_end(local, node));
            found.extend(left_running(local, node));
            found.extend(super::peers::remotes::unconnected(&local.facts, node));
        }
        let facts = &local.facts;
        let other_sides = PossiblyActiveLostNode::all(&facts.state, facts.roster(), &facts.options);
        let taken_over = other_sides.filter(|it| facts.is_taken_for_stopped(it.node));
        found.extend(taken_over.map(PossiblyActiveLostNode::concern));
        if found.is_empty() && !self.queries.is_settled() {
            let what = format!(
                "Not every member has answered {}: nothing is started",
                local.facts.me()
            );
            found.push(finding(
                "answers",
                local.facts.me(),
                2 * SLOW_MS,
                what,
                "see who is missing: systole status",
            ));
        }
        found.extend(self.held(&local.facts));
        found.extend(
            self.planner
                .stuck()
                .iter()
                .map(|stuck| given_up(local.facts.me(), stuck)),
        );
        found
    }

    /// A node whose resources wait for a proof that is not coming.
    fn not_proven_down(&self, local: &Local, node: &NodeName) -> Option<Finding> {
        if local.facts.access().failed_unfencing(node).is_some() {
            return None;
        }

        let is_to_fence = self.planner.fence_reasons().contains_key(&**node);
        let has_failed = local.backoff.has_failed(node);
        let is_unclean =
            local.facts.options.fencing && local.facts.standing(node) == Standing::Unclean;
        let holds_any = || local.facts.runs_any(node) || self.doubts.concerns(node);
        let resting = local.facts.devices.resting(local.facts.now.wall_s);
        let resting = Vec::from_iter(resting.map(|(id, _)| id)).join(" and ");
        let is_paused = is_to_fence && self.held.is_held_back(node);
        let is_resting = is_to_fence && has_failed && !resting.is_empty();
        let out = match is_paused {
            true => "must be fenced, but fencing is out of service".to_owned(),
            false => format!("must be fenced, but {resting} is out of service"),
        };
        if (is_paused || is_resting) && local.facts.is_present(node) {
            let what = format!("{node} {out}: its resources are not recovered");
            let next = format!("{}; to fence it now: systole fence enable", clean_up(node));
            return Some(finding("fencing", node, CERTAIN_MS, what, next));
        }
        let (why, remedy) = if is_paused || is_resting {
            (&*out, "systole fence enable")
        } else if is_to_fence && has_failed {
            (
                "must be fenced, but no device has proven it down",
                "systole fence check",
            )
        } else if is_unclean
            && self.unproven.is_unfenceable(node)
            && local.facts.options.maintenance
        {
            (
                "is lost, and no node is fenced in maintenance mode",
                "crm_attribute -n maintenance-mode -D",
            )
        } else if is_unclean && self.unproven.is_unfenceable(node) {
            ("is lost, and no device can fence it", "systole fence check")
        } else if local.facts.waits(node) == Some(Waits::ForPerson) && holds_any() {
            ("is lost, and fencing is disabled", "bring it back")
        } else {
            return None;
        };
        let what = format!("{node} {why}: its resources are not recovered");
        let next = format!(
            "{remedy}; or, once you have seen that it is off: stonith_admin --confirm {node}"
        );
        Some(finding("fencing", node, CERTAIN_MS, what, next))
    }

    /// Returns a problem report for the cluster status if `node` must be fenced but its fencing is postponed. The cluster postpones fencing
    /// a running node when that could leave every node switched off.
    fn postponed(&self, local: &Local, node: &NodeName) -> Option<Finding> {
        let is_waiting = self.planner.fence_reasons().contains_key(&**node)
            && !self.fencing.is_against(node)
            && !self.held.is_held_back(node);
        let why = is_waiting.then(|| FencingPostponeReason::of(node, local, &self.fencing))??;
        let what = format!(
            "{node} must be fenced, but {}: its resources wait",
            why.reason()
        );
        Some(finding("fencing", node, LASTING_MS, what, clean_up(node)).perhaps_slow())
    }

    /// A node that will be fenced when a pause, of fencing or of a device, ends soon.
    fn pending(&self, local: &Local, node: &NodeName) -> Option<Finding> {
        let is_to_fence = self.planner.fence_reasons().contains_key(&**node);
        let harmless = match (
            is_to_fence,
            local
                .facts
                .state
                .pauses
                .holds_request(&local.facts.roster(), node),
        ) {
            (false, false) => return None,
            (false, true) => format!("systole fence cancel {node}"),
            (true, _) if local.facts.is_present(node) => clean_up(node),
            (true, _) => "bring it back, or confirm that it is off".to_owned(),
        };
        let has_failed = local.backoff.has_failed(node);
        let resting = local.facts.devices.resting(local.facts.now.wall_s);
        let device_s = resting.map(|(_, left_s)| left_s).min();
        let left_ms = match local.facts.pauses().pause_of(node) {
            Some((_, _, end_ms)) => end_ms - local.facts.ms(),
            None => device_s.filter(|_| has_failed)?.saturating_mul(1_000),
        };
        pause_ends(node, left_ms, &harmless)
    }
}

/// The step that makes it needless to fence a running node.
fn clean_up(node: &NodeName) -> String {
    format!("repair what failed there, then: systole service cleanup --node {node}")
}

fn alive_after_its_end(local: &Local, node: &NodeName) -> Option<Finding> {
    let ended = local.facts.state.members.get(node)?.ended;
    let is_over =
        local.facts.is_present(node) && local.facts.identity_of(node)?.life.number <= ended;
    is_over.then(|| {
        let what = format!(
            "{node} was declared down but is running: it cannot join until it has rebooted"
        );
        finding("reboot", node, SLOW_MS, what, format!("reboot {node}")).hidden()
    })
}

fn left_running(local: &Local, node: &NodeName) -> Option<Finding> {
    let is_detached = local.facts.standing(node) == Standing::Detached;
    let names = is_detached.then(|| local.facts.names().perhaps_renamed(node).join(", "))?;
    (!names.is_empty()).then(|| {
        let what = format!("{names} may be running on {node} under a name that was deleted after it left: not started elsewhere");
        let next = format!("start systole on {node} again, or, if it is off: stonith_admin --confirm {node}");
        finding("resource", node, CERTAIN_MS, what, next).hidden()
    })
}

fn given_up(me: &NodeName, stuck: &Stuck) -> Finding {
    let clean_up = |what: String| format!("fix the cause, then: systole service cleanup {what}");
    let (node, what, next) = match stuck {
        Stuck::NoFenceDevice => {
            let what = "No fence device is configured: nothing is started".to_owned();
            // A new cluster is like this while it is being set up.
            return finding("fencing", me, 2 * SLOW_MS, what, "systole fence setup");
        }
        Stuck::Blocked { resource, node } => (
            node.as_str().into(),
            format!("{resource} is blocked on {node}: the cluster neither stops nor recovers it"),
            clean_up(resource.to_string()),
        ),
        Stuck::GivenUp { resource } => (
            me.clone(),
            format!("{resource} has failed, and there is no node left to start it on"),
            clean_up(resource.to_string()),
        ),
        Stuck::Standby { node } => (
            node.as_str().into(),
            format!("{node} is in standby because something failed there"),
            clean_up(format!("--node {node}")),
        ),
    };
    finding("resource", &node, LASTING_MS, what, next)
}
