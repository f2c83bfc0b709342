//! Waits until the standbys of a service that has just been set up have their copies.

use crate::{
    order::copies::in_lines,
    parts::{LASTING, PAUSE},
    progress::Progress,
    report::Report,
};
use client::{Failure, exit, source::Source, time};
use diagnosis::copies::{self, Copy};
use protocol::copies::State;
use scheduler::view::View;
use std::{
    thread,
    time::{Duration, Instant},
};

/// Shows their progress. A large database takes longer than `limit`, which is no failure.
///
/// # Errors
/// A standby needs a person.
pub(super) fn wait(
    source: &mut Source,
    name: &str,
    limit: Duration,
    report: &Report,
) -> Result<(), Failure> {
    let progress = Progress::begin(format!("Waiting for the standbys of {name}"));
    let (until, mut untroubled) = (Instant::now() + limit, Instant::now());
    loop {
        let document = source.document()?;
        let mirrors = crate::mirrors::of(&document, name);
        let mut all = copies::all(&document, &View::of(&document, time::now_s()));
        all.retain(|copy| copy.resource == name || mirrors.contains(&copy.resource));
        all.retain(|copy| copy.report.state != State::Primary);
        let late: Vec<&Copy> = all
            .iter()
            .filter(|c| !c.report.state.is_current())
            .collect();
        let states = Vec::from_iter(late.iter().map(ToString::to_string)).join("; ");
        let problems = in_lines(late.iter().filter_map(|copy| copy.report.problem.as_ref()));
        if problems.is_empty() {
            untroubled = Instant::now();
        } else if untroubled.elapsed() >= LASTING || Instant::now() >= until {
            let text = format!("{name} runs, but LACKS A STANDBY{problems}");
            return Err(Failure::new(exit::ERROR, text));
        }
        if late.is_empty() {
            return Ok(());
        }
        if Instant::now() >= until {
            drop(progress);
            report.line(&format!(
                "The copying goes on ({states}). To follow it: systole service list"
            ));
            return Ok(());
        }
        progress.now(states);
        thread::sleep(PAUSE);
    }
}
