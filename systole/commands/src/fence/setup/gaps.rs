//! Lists what is still unsafe or unknown even though the new fence device answers.

use crate::fence::evaluation::{Answer, Report, Target};
use cib::Element;
use client::{
    Failure,
    source::{Source, of_daemon},
    time,
};
use diagnosis::status::{Problem, numbered, problem};
use protocol::{
    request::{Request, Response},
    view::MemberView,
};
use scheduler::Options;
use std::collections::BTreeMap;
use stonithd_core::Grade;

/// Finds everything that the administrator should know now.
///
/// # Errors
/// The cluster does not answer.
pub(super) fn find(
    source: &mut Source,
    report: &Report,
    members: &[MemberView],
    device: &str,
) -> Result<Vec<Problem>, Failure> {
    let document = source.document()?;
    let mut gaps = Vec::new();
    if !Options::of(&document, time::now_s()).fencing {
        gaps.push(problem(
            "Fencing is disabled in this cluster: no device is used.",
            "crm_attribute -n stonith-enabled -v true",
        ));
    }
    if needs_witness(report, members) {
        gaps.push(witness());
    }
    gaps.extend(only_ordered(report, device));
    gaps.extend(alone(report, &document));
    gaps.extend(never_seen(source, report)?);
    Ok(gaps)
}

/// The lines on the screen.
pub(super) fn lines(gaps: &[Problem]) -> Vec<String> {
    match gaps {
        [] => Vec::new(),
        gaps => {
            let title = "\nStill unsafe, or unknown:".to_owned();
            std::iter::once(title).chain(numbered(gaps)).collect()
        }
    }
}

/// The proofs that the devices of a node can give.
fn proofs(target: &Target) -> impl Iterator<Item = Grade> {
    let devices = target
        .levels
        .iter()
        .flat_map(|level| level.devices.values());
    let answers = devices.flat_map(BTreeMap::values);
    answers.filter_map(|answer: &Answer| Grade::from_name(&answer.proves))
}

/// Whether the cluster needs a witness. When two nodes lose contact, one continues alone only if it has proven that the other
/// is down, or has a majority.
pub(in crate::fence) fn needs_witness(report: &Report, members: &[MemberView]) -> bool {
    let mut full = members.iter().filter(|m| !m.is_remote());
    let is_alone = full.clone().count() == 2 && full.all(|m| !m.witness);
    let mut targets = report.targets.iter();
    let is_only_ordered = |target: &Target| {
        let best = proofs(target).min();
        best.map_or(target.has_watchdog, |grade| grade != Grade::VerifiedOff)
    };
    is_alone && targets.any(is_only_ordered)
}

pub(in crate::fence) fn witness() -> Problem {
    problem(
        "These two nodes need a witness. When they lose contact, both may be alive, and a watchdog or a command that was merely \
         accepted proves nothing, so neither would continue alone. With a third vote one of them has a majority. A small machine will \
         do: it votes but runs no resources.",
        "on that machine: run what 'systole cluster token' prints here, with --witness appended; then systole cluster start",
    )
}

fn only_ordered(report: &Report, device: &str) -> Option<Problem> {
    let mut targets = report.targets.iter();
    let is_it = |target: &Target| {
        !target.can_be_fenced && proofs(target).min() == Some(Grade::Acknowledged)
    };
    targets.any(is_it).then(|| {
        problem(
            format!(
                "{device} accepts commands but cannot tell whether they worked, so the resources of a lost node wait until it \
                 has rebooted."
            ),
            "to consider a silent node off once the command was accepted, run this again with --trusted; that is wrong if the \
             device ever switches another machine than you think",
        )
    })
}

/// Nodes that only one device can fence, if that device may fail together with the node.
fn alone(report: &Report, document: &Element) -> Vec<Problem> {
    let mut nodes: BTreeMap<(&str, &'static str), Vec<&str>> = BTreeMap::new();
    for target in report.targets.iter().filter(|target| target.can_be_fenced) {
        let mut working = target.levels.iter().filter(|level| level.works);
        let (Some(only), None) = (working.next(), working.next()) else {
            continue;
        };
        let kinds = only.devices.keys().filter_map(|device| {
            let kind = document.find_id(device)?.attr("type")?;
            let reason = stonithd_plugins::declaration(kind)?.alone;
            (!reason.is_empty()).then_some((device.as_str(), reason))
        });
        for known in kinds {
            nodes.entry(known).or_default().push(&target.node);
        }
    }
    let problems = nodes.into_iter().map(|((device, reason), nodes)| {
        problem(
            format!("Only {device} can fence {}, and {reason}.", nodes.join(", ")),
            "add a second device that does not fail for the same reason: docs/fencing-levels.md, \"A second level\"",
        )
    });
    problems.collect()
}

/// Nodes that were never fenced: a device that answers may still have the wrong cable.
fn never_seen(source: &mut Source, report: &Report) -> Result<Option<Problem>, Failure> {
    let request = Request::FenceHistory { target: None };
    let answer = source.live()?.request(&request, None).map_err(of_daemon)?;
    let records = match answer {
        Response::FenceHistory(records) => records,
        _ => Vec::new(),
    };
    let was_fenced = |node: &str| {
        let mut done = records.iter().filter(|r| matches!(r.result, Some(Ok(_))));
        done.any(|r| &*r.target == node && !r.device.is_empty() && r.action != "on")
    };
    let targets = report.targets.iter().map(|target| target.node.as_str());
    let untried: Vec<&str> = targets.filter(|node| !was_fenced(node)).collect();
    Ok(test_of(&untried, &source.own_node()).map(|test| {
        problem(
            format!(
                "Nobody has ever seen {} being fenced. Test it once while nothing depends on it.",
                untried.join(", ")
            ),
            test,
        )
    }))
}

/// The command that tests one of these nodes. The `own` one cannot fence itself.
fn test_of(nodes: &[&str], own: &str) -> Option<String> {
    Some(match nodes.iter().find(|node| **node != own) {
        Some(node) => format!("systole fence test {node} --yes-really"),
        None => format!(
            "on another node: systole fence test {} --yes-really",
            nodes.first()?
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fence::evaluation::Level;

    fn target(proves: Grade, levels: u32) -> Target {
        let answer = Answer {
            answer: "on".to_owned(),
            reason: String::new(),
            proves: proves.name().to_owned(),
            took_ms: 1,
        };
        let level = |level| Level {
            level,
            works: proves.frees_resources(),
            devices: [(
                format!("d{level}"),
                [("beta".to_owned(), answer.clone())].into(),
            )]
            .into(),
        };
        Target {
            has_watchdog: false,
            node: "alpha".to_owned(),
            can_be_fenced: proves.frees_resources(),
            levels: (1..=levels).map(level).collect(),
        }
    }

    fn report(target: Target) -> Report {
        Report {
            kinds: [].into(),
            modes: [].into(),
            unchecked: Vec::new(),
            ok: true,
            targets: vec![target],
            problems: Vec::new(),
            notes: Vec::new(),
            from: Vec::new(),
        }
    }

    #[test]
    fn two_that_only_order_need_a_third() {
        let two = vec![MemberView::default(), MemberView::default()];
        let ordered = report(target(Grade::AcknowledgedTrusted, 1));
        assert!(needs_witness(&ordered, &two));
        assert!(!needs_witness(&report(target(Grade::VerifiedOff, 1)), &two));
        let witness = MemberView {
            witness: true,
            ..MemberView::default()
        };
        let three = [two, vec![witness]].concat();
        assert!(!needs_witness(&ordered, &three));
    }

    #[test]
    fn one_bmc_is_not_enough_and_two_devices_are() {
        let document =
            r#"<cib><primitive id="d1" type="ipmi"/><primitive id="d2" type="lab"/></cib>"#;
        let document = Element::parse(document).unwrap();
        let one = alone(&report(target(Grade::VerifiedOff, 1)), &document);
        assert!(
            one[0]
                .what
                .contains("Only d1 can fence alpha, and a BMC loses power")
        );
        assert!(alone(&report(target(Grade::VerifiedOff, 2)), &document).is_empty());
    }

    #[test]
    fn a_robot_that_proves_off_is_not_said_to_only_reset() {
        let document = r#"<cib><primitive id="d1" type="hetzner-robot"/></cib>"#;
        let document = Element::parse(document).unwrap();
        let said = &alone(&report(target(Grade::VerifiedOff, 1)), &document)[0].what;
        assert!(
            said.contains("internet") && !said.contains("reset"),
            "{said}"
        );
    }

    #[test]
    fn no_node_is_told_to_fence_itself() {
        let test = |nodes: &[&str]| test_of(nodes, "alpha").unwrap_or_default();
        assert_eq!(
            test(&["alpha", "beta"]),
            "systole fence test beta --yes-really"
        );
        assert_eq!(
            test(&["alpha"]),
            "on another node: systole fence test alpha --yes-really"
        );
        assert_eq!(test(&[]), "");
    }
}
