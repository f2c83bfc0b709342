//! Converts the times in a record to the latest clock, so that order and durations are right after clocks were set.
//!
//! All tapes are dated by the coordinator's clock, and each daemon marks on its own tape where that clock changes
//! ([`Step`]). The coordinator's mark also speaks for tapes that have none: the log's, and those of daemons that had ended.
//! Nothing on disk is ever changed.

use crate::{
    event::{Step, What},
    line::{self, Line},
    store::{self, Holdings},
};
use std::collections::BTreeMap;

/// Two daemons measure the same step with at most this difference, in milliseconds.
const ALIKE_MS: u64 = 5_000;

/// A daemon marks a step at most this long before the coordinator's mark, in milliseconds.
const EARLY_MS: i64 = 60_000;

/// A daemon's first line may be this much older than the daemon says it is, in milliseconds.
const FIRST_LINE_MS: i64 = 1_000;

/// Where and when a line was written.
#[derive(Clone, Debug)]
pub(crate) struct Stamp<'t> {
    pub(crate) tape: &'t str,
    pub(crate) number: u64,
    pub(crate) at_ms: i64,
    pub(crate) step: Option<Step>,
}

/// The step that a line marks, if it does.
pub(crate) fn of(line: &Line<'_>) -> Option<Step> {
    if !line.json.starts_with(b"{\"clock-set\"") {
        return None;
    }
    match serde_json::from_slice(line.json) {
        Ok(What::ClockSet(step)) => Some(step),
        _ => None,
    }
}

/// Returns lines of events with their times by the latest clock, each once. `lines` are in the order of their arrival.
pub(crate) fn converted(lines: &[u8]) -> Vec<u8> {
    let mut held = Holdings::default();
    let is_new = |line: &Line<'_>| {
        let is_new = line.number > held.last(line.tape);
        held.note(line.tape, line.number);
        is_new
    };
    let lines: Vec<Line<'_>> = line::all(lines).filter(is_new).collect();
    let stamps = lines.iter().map(|line| Stamp {
        tape: line.tape,
        number: line.number,
        at_ms: line.at_ms,
        step: of(line),
    });
    let mut stamps: Vec<Stamp<'_>> = stamps.collect();
    convert(&mut stamps);
    let (mut text, mut last_by_ms) = (Vec::new(), BTreeMap::new());
    for (line, stamp) in lines.iter().zip(stamps) {
        let by_ms = stamp.at_ms.saturating_sub(line.at_ms);
        let before_ms = last_by_ms.insert(line.node(), by_ms).unwrap_or(0);
        let event = (by_ms != 0 || before_ms != 0).then(|| store::read(line));
        let Some(Some(mut event)) = event else {
            text.extend_from_slice(line.text);
            continue;
        };
        let moved = |ms: &mut Option<i64>, by_ms: i64| *ms = ms.map(|ms| ms.saturating_add(by_ms));
        match &mut event.what {
            What::Operation(operation) => moved(&mut operation.last_good_ms, by_ms),
            // That sign is by the clock of the boot before.
            What::Booted { last_sign_ms } => moved(last_sign_ms, before_ms),
            _ => {}
        }
        let place = (line.tape, line.number);
        store::write(&mut text, place, stamp.at_ms, &event.what, &event.details);
    }
    text
}

/// Converts the times of lines, which are in the order of their arrival.
pub(crate) fn convert(stamps: &mut [Stamp<'_>]) {
    let marks = stamps.iter().enumerate().filter_map(|(place, stamp)| {
        Some(Mark {
            place,
            tape: stamp.tape,
            number: stamp.number,
            at_ms: stamp.at_ms,
            step: stamp.step?,
        })
    });
    for (first, echoes) in together(marks.collect()) {
        if first.step.leads {
            convert_all(stamps, &first, &echoes);
            continue;
        }
        // This daemon alone has changed its mind: it has learned the coordinator's time, say.
        let own = stamps
            .iter_mut()
            .filter(|s| s.tape == first.tape && s.number < first.number);
        own.for_each(|stamp| stamp.at_ms = stamp.at_ms.saturating_add(first.step.by_ms));
    }
}

#[derive(Clone, Copy, Debug)]
struct Mark<'t> {
    /// Its place in the order of arrival.
    place: usize,
    tape: &'t str,
    number: u64,
    at_ms: i64,
    step: Step,
}

/// Each mark of a coordinator with the others' marks of the same step, and each remaining mark alone.
fn together(marks: Vec<Mark<'_>>) -> Vec<(Mark<'_>, Vec<Mark<'_>>)> {
    let (leading, mut others): (Vec<_>, Vec<_>) = marks.into_iter().partition(|m| m.step.leads);
    let mut steps = Vec::new();
    for first in leading {
        let mut tapes = vec![first.tape];
        let echoes = others.extract_if(.., |other| {
            let is_echo = other.step.by_ms.abs_diff(first.step.by_ms) <= ALIKE_MS
                && other.at_ms >= first.at_ms.saturating_sub(EARLY_MS)
                && !tapes.contains(&other.tape);
            tapes.extend(is_echo.then_some(other.tape));
            is_echo
        });
        steps.push((first, echoes.collect()));
    }
    steps.extend(others.into_iter().map(|mark| (mark, Vec::new())));
    steps.sort_by_key(|(first, _)| first.place);
    steps
}

/// Converts what was written by the clock that the cluster had until a step. What is older than all of its daemons may
/// be by another one, as when machines boot with a wrong time: that stays, unless it would get out of order.
fn convert_all(stamps: &mut [Stamp<'_>], first: &Mark<'_>, echoes: &[Mark<'_>]) {
    let marks = || std::iter::once(first).chain(echoes);
    let by_ms = first.step.by_ms;
    let earlier = stamps.iter_mut().enumerate().filter_map(|(place, stamp)| {
        let own = marks().find(|mark| mark.tape == stamp.tape);
        let is_earlier = own.map_or(place < first.place, |own| stamp.number < own.number);
        is_earlier.then_some(&mut stamp.at_ms)
    });
    let mut earlier: Vec<&mut i64> = earlier.collect();
    earlier.sort_by_key(|at_ms| std::cmp::Reverse(**at_ms));
    let began = marks().map(|mark| mark.at_ms.saturating_sub(mark.step.after_ms));
    let mut from_ms = began
        .min()
        .unwrap_or(first.at_ms)
        .saturating_sub(FIRST_LINE_MS);
    for at_ms in earlier {
        let new_ms = at_ms.saturating_add(by_ms);
        if new_ms < from_ms && *at_ms < from_ms {
            return;
        }
        (*at_ms, from_ms) = (new_ms, from_ms.min(new_ms));
    }
}
