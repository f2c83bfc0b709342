//! Finds what a change does to a database whose instances all keep running, so that no monitor fails.

use crate::{
    forecast::Forecast,
    instances::{self, Instance, Place},
    parts::{LASTING, PAUSE},
};
use cib::{
    Element,
    agents::{Agent, Capability},
};
use client::{Failure, exit, source::Source, time};
use diagnosis::copies::{self, Copy};
use protocol::copies::{Advice, State};
use scheduler::view::View;
use std::{
    collections::{BTreeMap, BTreeSet},
    thread,
    time::Instant,
};

/// Puts each problem and its remedy on new lines.
pub(crate) fn in_lines<'a>(problems: impl Iterator<Item = &'a Advice>) -> String {
    let lines = problems.map(|p| format!("\n{}.\n   -> {}", p.what, p.next));
    String::from_iter(BTreeSet::from_iter(lines))
}

/// Warns of the databases that are only in memory, and whose primary ends without a successor on another node.
pub(super) fn erased(before: &Element, forecast: &Forecast) -> Vec<String> {
    let later = forecast.end.as_ref().map(instances::of).unwrap_or_default();
    let volatile = protocol::copies::all(before).filter(|(node, id, report)| {
        let mut primaries = later.iter().filter(|(_, it)| it.is_promoted);
        ocf_agents::redis::is_volatile(report)
            && forecast.demotes.contains(*id)
            && !primaries.any(|((name, other), _)| name == id && other != node)
    });
    let warning = |(node, id, _)| {
        format!(
            "{id} keeps its data only in memory, and no other copy takes over from {node}: ALL DATA MAY BE LOST"
        )
    };
    volatile.map(warning).collect()
}

/// What is wrong with databases after a change.
pub(super) struct Problems {
    pub(super) lines: String,
    /// Whether a copy that was current no longer follows. Otherwise, a database has been started and gets no primary.
    pub(super) has_cost_a_standby: bool,
}

/// Returns the lasting problems that are new since `before`, of the databases that have one of these instances.
///
/// Only our own agents report often enough to tell a lasting problem from a passing one.
pub(super) fn new_problems(
    source: &mut Source,
    before: &Element,
    view: &View,
    touched: &BTreeMap<Place, Instance>,
) -> Result<Option<Problems>, Failure> {
    let is_ours = |name: &str| {
        view.resources
            .iter()
            .any(|r| r.name == name && Agent::named(&r.agent).has(Capability::ReportsCopies))
    };
    let ours = touched.iter().filter(|((name, _), _)| is_ours(name));
    let tops = BTreeSet::from_iter(ours.map(|(_, instance)| &instance.top));
    if tops.is_empty() {
        return Ok(None);
    }
    let (old, began) = (read(before), Instant::now());
    loop {
        let mut new = read(&source.document()?);
        new.retain(|copy| tops.contains(&copy.resource) && is_worse(copy, &old));
        let lines = in_lines(new.iter().filter_map(|copy| copy.report.problem.as_ref()));
        if lines.is_empty() {
            return Ok(None);
        }
        if began.elapsed() >= LASTING {
            return Ok(Some(Problems {
                lines,
                has_cost_a_standby: new
                    .iter()
                    .any(|copy| copy.report.state == State::Disconnected),
            }));
        }
        thread::sleep(PAUSE);
    }
}

/// Fails if the copies of the clone `name` have a lasting problem that they did not have `before` their settings were changed.
pub(crate) fn check_settings(
    source: &mut Source,
    before: &Element,
    name: &str,
) -> Result<(), Failure> {
    let (old, began) = (read(before), Instant::now());
    loop {
        let new = read(&source.document()?).into_iter();
        let new = new.filter(|copy| copy.resource == name);
        let harms = Vec::from_iter(new.filter_map(|copy| harm(&copy, &old)));
        if harms.is_empty() {
            return Ok(());
        }
        if began.elapsed() >= LASTING {
            let text = format!("after the change, this is WRONG:{}", in_lines(harms.iter()));
            return Err(Failure::new(exit::ERROR, text));
        }
        thread::sleep(PAUSE);
    }
}

/// What is wrong with a copy that was in order before.
fn harm(copy: &Copy, before: &[Copy]) -> Option<Advice> {
    let is_same = |old: &&Copy| old.resource == copy.resource && old.node == copy.node;
    let old = &before.iter().find(is_same)?.report;
    let has_fallen_behind = old.state.is_current() && !copy.report.state.is_current();
    let problem = copy.report.problem.clone();
    let problem = problem.filter(|_| old.state.is_current() && copy.report.problem != old.problem);
    problem.or(has_fallen_behind.then(|| {
        let what = format!(
            "The copy of {} on {} no longer follows its primary",
            copy.resource, copy.node
        );
        Advice::new(what, "see the server's log there")
    }))
}

fn read(document: &Element) -> Vec<Copy> {
    copies::all(document, &View::of(document, time::now_s()))
}

fn is_worse(copy: &Copy, before: &[Copy]) -> bool {
    let mut old = before.iter().filter(|old| old.resource == copy.resource);
    match copy.report.state {
        State::Disconnected => {
            old.any(|old| old.node == copy.node && old.report.state.is_current())
        }
        State::Waiting => old.all(|old| old.report.state != State::Waiting),
        _ => false,
    }
}
