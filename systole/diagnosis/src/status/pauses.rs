//! Messages about fencing, or single fence devices, that are temporarily out of service.

use super::{
    pending::{self, Pending},
    problems::{Problem, problem},
};
use cib::Element;
use client::time::lasting;
use protocol::view::PauseView;
use scheduler::view::View;
use stonithd_core::Registry;

/// Whether a pause keeps `node` from being fenced if it were lost now.
pub fn covers(pauses: &[PauseView], node: &str) -> bool {
    let covers = |pause: &PauseView| pause.node.as_ref().is_none_or(|n| **n == *node);
    pauses.iter().any(covers)
}

/// The pause in one line: for how long, and why.
pub fn line(pause: &PauseView) -> String {
    let of = match &pause.node {
        Some(node) => format!("Fencing of {node}"),
        None => "Fencing".to_owned(),
    };
    format!(
        "{of} is OUT OF SERVICE for another {}: {} ({})",
        lasting(pause.left_ms),
        pause.reason,
        pause.origin
    )
}

/// A problem for each pause: it is intended, but lost nodes are not fenced meanwhile, and its end may fence some.
pub fn with_pending(pauses: &[PauseView], view: &View) -> Vec<Problem> {
    let problems = pauses.iter().map(|pause| {
        let option = pause.node.as_ref().map(|node| format!(" --node {node}"));
        let enable = format!("systole fence enable{}", option.unwrap_or_default());
        let calm = problem(
            format!(
                "{}. If a node is lost meanwhile, its resources wait until then.",
                line(pause)
            ),
            format!("fencing resumes automatically; if the work is done earlier: {enable}"),
        );
        let pending = pending::behind(pause, view);
        let mut told = pending::announced(calm, &pending, &enable);
        if !view.summary.quorate && !pending.is_empty() {
            told.what.push_str(" But this node has no quorum: if it is the one that is cut off, the others may fence it instead.");
        }
        told
    });
    problems.collect()
}

/// Fence devices that are out of service for maintenance: the name, and until when and why.
pub fn resting(cib: &Element, now_s: i64) -> Vec<(String, String)> {
    let (registry, _) = Registry::read(cib);
    let devices = registry.devices.into_values();
    let resting =
        devices.filter_map(|d| Some((d.id.clone(), d.out_of_service(now_s)?.to_string())));
    resting.collect()
}

/// One of them, in one line.
pub fn resting_line((device, out): &(String, String)) -> String {
    format!("Fence device {device} is {out}")
}

/// The problem of such a device. It, too, returns to service automatically.
/// `pending`: the nodes that wait for it. `is_last`: no other device is in use.
pub(super) fn resting_problem(
    resting: &(String, String),
    pending: &[Pending],
    is_last: bool,
) -> Problem {
    let enable = format!("systole fence enable --device {}", resting.0);
    let effect = match is_last {
        true => {
            " No other device is in use: if a node is lost meanwhile, its resources wait until then."
        }
        false => "",
    };
    let calm = problem(
        format!("{}.{effect}", resting_line(resting)),
        format!("it returns to service automatically; if the work is done earlier: {enable}"),
    );
    pending::announced(calm, pending, &enable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_a_quorum_may_be_the_one_that_is_fenced() {
        let pauses = [PauseView {
            held: ["beta".into()].into(),
            ..PauseView::default()
        }];
        for has_quorum in [true, false] {
            let mut view = View::default();
            view.summary.quorate = has_quorum;
            let what = &with_pending(&pauses, &view)[0].what;
            assert_eq!(what.contains("may fence it instead"), !has_quorum, "{what}");
        }
    }

    #[test]
    fn a_pause_of_one_node_is_none_of_the_others() {
        let pause = PauseView {
            node: Some("beta".into()),
            left_ms: 60_000,
            reason: "new BMC".to_owned(),
            origin: "root@alpha".to_owned(),
            ..PauseView::default()
        };
        let pauses = [pause];
        assert!(covers(&pauses, "beta") && !covers(&pauses, "alpha"));
        let message = with_pending(&pauses, &View::default())[0].to_string();
        assert!(
            message.starts_with(
                "Fencing of beta is OUT OF SERVICE for another 60 s: new BMC (root@alpha)."
            ),
            "{message}"
        );
    }
}
