//! Corrects the scheduler's explanations where it counts on a fencing or a start that would not succeed.

use super::reasons::reason;
use crate::{copies, settled_state, status::Prospects, view::in_service};
use cib::Element;
use scheduler::{
    explain::{self, Explanation, Why},
    view::{Role, View},
};

/// Corrects the explanations of one document.
pub(super) struct Corrector<'p> {
    prospects: &'p Prospects,
    stall: Option<Stall>,
}

/// The effect of lost nodes that are not fenced.
struct Stall {
    nodes: Vec<String>,
    cause: String,
    /// The state at rest as it would be, and as it would be with their fencing.
    end: View,
    hoped: View,
}

impl<'p> Corrector<'p> {
    pub(super) fn of(prospects: &'p Prospects, supposed: &Element, now_s: i64) -> Self {
        let lost = View::of_status(supposed, now_s).nodes;
        let lost = lost.iter().filter(|it| it.unclean);
        let causes = lost.filter_map(|it| {
            Some((
                it.name.clone(),
                prospects.hindrance(&it.name)?.cause(&it.name),
            ))
        });
        let (nodes, causes): (Vec<_>, Vec<_>) = causes.unzip();
        let stall = (!nodes.is_empty()).then(|| {
            Some(Stall {
                nodes,
                cause: causes.join(", and "),
                end: prospects.outcome(supposed, now_s)?,
                hoped: settled_state::settled(supposed, now_s)?,
            })
        });
        Self {
            prospects,
            stall: stall.flatten(),
        }
    }

    /// Returns the warning for each lost node that would not be fenced.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let nodes = self.stall.iter().flat_map(|it| &it.nodes);
        nodes.filter_map(|node| Some(self.prospects.hindrance(node)?.warning(node)))
    }

    pub(super) fn has_stall(&self) -> bool {
        self.stall.is_some()
    }

    /// Whether a resource would stay out of service, or without a primary, for lack of a fencing.
    pub(super) fn waits(&self, resource: &str) -> bool {
        let role = |view: &View| {
            let at = view
                .find(resource)
                .filter(|at| in_service::serves(view, *at))?;
            in_service::role(view, at)
        };
        let stall = self.stall.as_ref();
        stall.is_some_and(|it| role(&it.end) < role(&it.hoped))
    }

    /// Adds the resources that wait to those that the scheduler leaves stopped, and corrects all of them.
    pub(super) fn complete(&self, idle: &mut Vec<Explanation>, supposed: &Element, now_s: i64) {
        if self.has_stall() {
            let mut waiting = explain::everything(supposed, now_s);
            waiting.retain(|it| {
                self.waits(&it.resource) && idle.iter().all(|known| known.resource != it.resource)
            });
            idle.append(&mut waiting);
        }
        idle.iter_mut().for_each(|it| self.correct(it));
    }

    pub(super) fn correct(&self, explanation: &mut Explanation) {
        let rows = explanation
            .nodes
            .iter_mut()
            .chain(&mut explanation.promotion);
        let of_rows = rows.flat_map(|row| {
            let parts = row.contributions.iter_mut().map(|it| &mut it.reason);
            parts.chain(&mut row.blockers)
        });
        for reason in of_rows.chain(&mut explanation.blockers) {
            if let Some(bar) = reason.id.as_deref().and_then(|it| self.prospects.bar(it)) {
                reason.text = format!(
                    "{} would not start there, because {}",
                    bar.resource, bar.cause
                );
                (reason.id, reason.why) = (None, Why::Other);
            }
        }
        if let Some(stall) = self
            .stall
            .as_ref()
            .filter(|_| self.waits(&explanation.resource))
        {
            stall.hold_back(explanation);
        }
    }

    /// Whether a constraint stands for a start that would fail. No command deletes it.
    pub(super) fn is_bar(&self, constraint: &str) -> bool {
        self.prospects.bar(constraint).is_some()
    }
}

/// Returns a sentence on each database that would miss a copy. Without a quorum, its primary cannot go on without that copy.
pub(super) fn waiting_commits(supposed: &Element, now_s: i64) -> Vec<String> {
    let lacking = copies::lacking_standbys(supposed, &View::of(supposed, now_s));
    let told = lacking.into_iter().map(|(resource, nodes)| {
        format!(
            "The COMMITS of {resource} WOULD WAIT for {} until there is a quorum again.",
            nodes.join(", ")
        )
    });
    told.collect()
}

impl Stall {
    fn hold_back(&self, explanation: &mut Explanation) {
        let at = self.end.find(&explanation.resource);
        let parts = at.filter(|at| in_service::serves(&self.end, *at));
        let parts = parts.into_iter().flat_map(|at| self.end.primitives(at));
        let serving =
            parts.flat_map(|at| in_service::serves_on(&self.end, &self.end.resources[at]));
        let serving = Vec::from_iter(serving.map(|it| &it.name));
        explanation.decided.retain(|it| serving.contains(&&it.node));
        for place in &mut explanation.decided {
            place.role = place.role.min(Role::Unpromoted);
        }
        let unplaced = explanation
            .nodes
            .iter_mut()
            .filter(|it| !serving.contains(&&it.node));
        for row in unplaced.chain(&mut explanation.promotion) {
            row.is_wanted |= std::mem::take(&mut row.is_chosen);
        }
        explanation.plan.clear();
        explanation.waits.clear();
        let mut places = explanation.current.iter();
        let blocker = match places.find(|it| self.nodes.contains(&it.node)) {
            Some(place) => reason(Why::Unclean, Some(&place.node), &self.cause),
            None => reason(Why::Fencing, None, &self.cause),
        };
        explanation.blockers.insert(0, blocker);
    }
}
