//! Says which nodes are short of requests to Hetzner, which routes are in doubt, and which services do not follow their routes.

use super::problems::{Problem, problem};
use crate::routes::Route;
use scheduler::{show_moment, view::View};
use std::collections::BTreeSet;

/// The nodes that hold orders back.
pub(super) fn problems(routes: &[Route], view: &View, now_s: i64) -> Vec<Problem> {
    let problems = short(routes, view, now_s, true).map(|(node, until)| {
        problem(
            format!(
                "{node} is short of orders: to stay within Robot's limit of 50 an hour, it holds planned and repeated switches back until {until}."
            ),
            "find out why switches fail or are so frequent (systole history). A reserve is kept for a failover, and for: systole fence route ADDRESS --to SERVER",
        )
    });
    problems.collect()
}

pub(super) fn notes(routes: &[Route], view: &View, now_s: i64) -> Vec<Problem> {
    let of_queries = short(routes, view, now_s, false).map(|(node, until)| {
        problem(
            format!(
                "{node} is short of queries: to stay within Robot's limit of 100 an hour, it asks next at {until}, so it may notice a changed route late."
            ),
            "nothing: a switch needs no query",
        )
    });
    let doubts = routes
        .iter()
        .filter(|it| it.is_followed)
        .filter_map(|route| {
            let (node, _) = route.record.order.as_ref()?;
            Some(problem(
                format!(
                    "Hetzner has not confirmed that {} leads to {node}. The cluster keeps asking.",
                    route.address
                ),
                format!("to ask yourself: systole fence route {}", route.address),
            ))
        });
    let earlier = routes.iter().filter(|it| !it.is_followed);
    let earlier = BTreeSet::from_iter(earlier.filter_map(|it| it.service.as_deref()));
    let earlier = earlier.into_iter().map(|name| {
        problem(
            format!("{name} does not prefer the node to which its address leads, so a restart or a fault of Hetzner's API may move it away from its traffic."),
            format!("systole service set {name} --follow-route"),
        )
    });
    of_queries.chain(doubts).chain(earlier).collect()
}

/// The nodes that are short of orders, or of queries, each with the time when that ends.
fn short<'v>(
    routes: &'v [Route],
    view: &'v View,
    now_s: i64,
    of_orders: bool,
) -> impl Iterator<Item = (&'v str, String)> {
    view.nodes.iter().filter_map(move |node| {
        let all = routes
            .iter()
            .filter_map(|it| it.shortage_on(&node.name, view, now_s));
        let ends_s = all
            .filter(|it| it.is_of_orders == of_orders)
            .map(|it| it.until_s);
        Some((&*node.name, show_moment(ends_s.max()?)))
    })
}
