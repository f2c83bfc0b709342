//! Fencing that a pause holds back: whom its end will hit, why, and the harmless way to prevent it.

use super::problems::{Problem, problem};
use protocol::view::PauseView;
use scheduler::view::{NodeKind, View};
use serde::Serialize;

/// A node that will be fenced as soon as that is possible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Pending {
    /// Its name.
    pub node: String,
    /// Why, as a clause.
    why: String,
    /// What makes it needless.
    #[serde(skip)]
    pub harmless: String,
}

impl Pending {
    /// `beta (stop of web failed there)`.
    pub fn words(&self) -> String {
        format!("{} ({})", self.node, self.why)
    }
}

/// The nodes that the cluster must fence.
pub fn unclean(view: &View) -> Vec<Pending> {
    let options = &view.summary.options;
    let all = view.nodes.indexed();
    let all = all.filter(|_| options.fencing && !options.maintenance);
    let unclean = all.filter(|(_, n)| n.unclean && n.kind != NodeKind::Guest);
    let pending = unclean.map(|(at, node)| {
        let name = &node.name;
        let failures = view.failures.iter().filter(|f| f.node == at);
        let worst = failures.max_by_key(|f| f.task == "stop");
        let failed = worst.and_then(|f| Some((&f.task, &view.resources.get(f.resource)?.id)));
        let (why, harmless) = match (node.online, failed) {
            (false, _) => (
                "it is lost".to_owned(),
                format!(
                    "bring {name} back, or, once you have seen that it is off: stonith_admin --confirm {name}"
                ),
            ),
            (true, Some((task, resource))) => (
                format!("{task} of {resource} failed there"),
                format!("repair {resource} on {name}, then: systole service cleanup --node {name}"),
            ),
            (true, None) => (
                "it is UNCLEAN".to_owned(),
                format!("repair what failed on {name}, then: systole service cleanup --node {name}"),
            ),
        };
        Pending {
            node: name.clone(),
            why,
            harmless,
        }
    });
    pending.collect()
}

/// What one pause holds back.
pub fn behind(pause: &PauseView, view: &View) -> Vec<Pending> {
    let mut all = unclean(view);
    // Of two nodes, a pause of either keeps the survivor from fencing.
    let holds_all = !view.summary.quorate;
    all.retain(|p| holds_all || pause.node.as_ref().is_none_or(|node| **node == *p.node));
    all.extend(pause.held.iter().map(|node| Pending {
        node: node.to_string(),
        why: "as requested".to_owned(),
        harmless: format!("systole fence cancel {node}"),
    }));
    all
}

/// Makes the problem of a pause say whom its end will hit, and puts the harmless steps before `enable`.
pub(super) fn announced(calm: Problem, pending: &[Pending], enable: &str) -> Problem {
    if pending.is_empty() {
        return calm;
    }
    let whom = Vec::from_iter(pending.iter().map(Pending::words)).join(", ");
    let steps = Vec::from_iter(pending.iter().map(|p| &*p.harmless)).join("; ");
    problem(
        format!(
            "{} When that ends, the cluster WILL FENCE {whom}.",
            calm.what
        ),
        format!("to prevent that, first: {steps}; only then, or to fence now: {enable}"),
    )
}
