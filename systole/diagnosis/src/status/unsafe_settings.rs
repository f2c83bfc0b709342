//! The problems of servers whose settings lose writes or locks, of units that lack their guard, and of files that do not move.

use super::problems::{Problem, problem};
use crate::unsafe_settings::UnsafeSetting;
use cib::Element;
use client::source::Source;
use protocol::request::{Request, Response};
use scheduler::view::View;
use std::collections::BTreeMap;

/// Returns a problem for each setting that some node reports.
pub(super) fn problems(
    source: &mut Source,
    (document, view): (&Element, &View),
    now_s: i64,
) -> Vec<Problem> {
    let (request, limit) = (Request::PrivateAttributes, Some(crate::reports::LIMIT));
    let answer = source.live().ok().map(|it| it.request(&request, limit));
    let Some(Ok(Response::PrivateAttributes(all))) = answer else {
        return Vec::new();
    };
    let mut nodes = BTreeMap::<UnsafeSetting, Vec<&str>>::new();
    for (node, _, list) in all.iter().filter(|it| it.1 == ocf_runner::UNSAFE_SETTINGS) {
        for setting in serde_json::from_str::<Vec<_>>(list).unwrap_or_default() {
            nodes.entry(setting).or_default().push(node);
        }
    }
    let problems = nodes.into_iter().map(|(UnsafeSetting { resource, what, next }, nodes)| {
        problem(
            format!("{resource} is unsafe on {}: {what}.", nodes.join(", ")),
            format!("{next}; to accept the risk: systole service set {resource} --meta accept_loss=true"),
        )
    });
    let unguarded = all
        .iter()
        .filter(|it| it.1 == ocf_runner::systemd::UNGUARDED);
    let unguarded = unguarded.map(|(node, _, reason)| {
        problem(
            format!("On {node}, a boot or a package can start a second server behind the cluster's back: {reason}."),
            "correct that, and the node installs the guards of its units within a minute",
        )
    });
    problems
        .chain(unguarded)
        .chain(super::files::problems(document, view, &all, now_s))
        .collect()
}
