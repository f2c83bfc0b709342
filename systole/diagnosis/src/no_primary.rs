//! Says why a promotable resource has no primary, in the same words for `systole status` and `systole explain`.

use protocol::holds::is_hold;
use scheduler::{
    explain::{Explanation, NodeReasons, Reason, Why},
    view::View,
};

/// This agent compares the copies by their last transactions, and a new database has none.
const MARIADB: &str = "ocf:heartbeat:mariadb";

const NO_QUORUM: &str = "the cluster has no quorum";

/// Returns whether copies of the resource will run, and none of them will be promoted.
pub(crate) fn applies(explanation: &Explanation) -> bool {
    let copies = &explanation.promotion;
    !copies.is_empty() && copies.iter().all(|copy| !copy.is_chosen)
}

/// Returns the reason as a clause. `has_quorum` can be newer than what the view says.
pub(crate) fn why(view: &View, explanation: &Explanation, has_quorum: bool) -> String {
    if !has_quorum && view.summary.options.no_quorum_policy != "ignore" {
        return NO_QUORUM.to_owned();
    }
    if let Some(reason) = explanation.blockers.first() {
        return named(reason);
    }
    let copies = &explanation.promotion;
    if let Some(chosen) = copies.iter().find(|copy| copy.is_chosen) {
        let waits = explanation
            .waits
            .iter()
            .map(|it| format!(", but {}", it.text));
        let waits = String::from_iter(waits);
        return format!(
            "the cluster is about to promote it on {}{waits}",
            chosen.node
        );
    }
    let is_empty = |row: &&NodeReasons| copies.iter().all(|copy| copy.node != row.node);
    let empty = explanation.nodes.iter().filter(is_empty);
    let of_copies = copies
        .iter()
        .filter_map(|copy| Some((copy, of_copy(copy)?)));
    let of_others = empty.filter_map(|row| Some((row, of_node_without_copy(row)?)));
    let mut clauses = by_reason(of_copies.chain(of_others));
    let is_unscored = !copies.is_empty() && copies.iter().all(has_no_score);
    if is_unscored && uses(view, explanation, MARIADB) {
        clauses.push(
            "this agent scores no copy of a new database before its first transaction".to_owned(),
        );
    }
    match clauses.is_empty() {
        true => "no instance runs".to_owned(),
        false => clauses.join("; "),
    }
}

fn of_copy(copy: &NodeReasons) -> Option<String> {
    let mut ids = copy.blockers.iter().filter_map(|it| it.id.as_deref());
    if let Some(hold) = ids.find(|id| is_hold(id)) {
        return Some(format!(
            "the copy is held back, because it may lack the newest data [{hold}]"
        ));
    }
    let reason = copy.blockers.first()?;
    let text = match reason.why {
        Why::Promotion if has_no_score(copy) => "its agent has set no promotion score",
        Why::Promotion => "its agent has set a negative promotion score",
        Why::Location => "a location constraint keeps it from being promoted",
        _ => &reason.text,
    };
    Some(with_id(text, reason))
}

/// The scheduler counts a missing score as -1.
fn has_no_score(copy: &NodeReasons) -> bool {
    let mut parts = copy.contributions.iter();
    parts.any(|part| part.reason.why == Why::Promotion && part.amount == -1)
}

fn of_node_without_copy(row: &NodeReasons) -> Option<String> {
    let reason = row.blockers.first()?;
    Some(match reason.why {
        Why::FailCount | Why::HardError | Why::FailureBan => {
            "no copy can run after a failure".to_owned()
        }
        _ => format!("no copy can run ({})", named(reason)),
    })
}

/// Returns one clause for all nodes that have the same reason.
fn by_reason<'e>(rows: impl Iterator<Item = (&'e NodeReasons, String)>) -> Vec<String> {
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for (row, reason) in rows {
        match groups.iter_mut().find(|(same, _)| *same == reason) {
            Some((_, nodes)) => nodes.push(&row.node),
            None => groups.push((reason, vec![&row.node])),
        }
    }
    let clauses = groups.into_iter().map(|(reason, mut nodes)| {
        nodes.sort_unstable();
        nodes.dedup();
        format!("on {}, {reason}", nodes.join(" and "))
    });
    clauses.collect()
}

fn uses(view: &View, explanation: &Explanation, agent: &str) -> bool {
    let clone = view.find(&explanation.resource).map(|at| view.top_of(at));
    let mut parts = clone.into_iter().flat_map(|clone| view.primitives(clone));
    parts.any(|part| view.resources[part].agent == agent)
}

fn named(reason: &Reason) -> String {
    with_id(&reason.text, reason)
}

fn with_id(text: &str, reason: &Reason) -> String {
    match reason.id.as_ref().filter(|id| !text.contains(*id)) {
        Some(id) => format!("{text} [{id}]"),
        None => text.to_owned(),
    }
}
