//! A tracker with the parameter `every`: a watcher makes its attempts and sets its attribute, and the monitor only reports the result.
//!
//! So an attempt costs no more than the command itself, and a change of an interface is noticed at once.

use super::{Check, PASSING, tracker};
use crate::{
    call::{Call, Failure},
    cluster::Cluster,
    interfaces::Changes,
    programs::{self, in_seconds},
    scratch,
    watcher::Watcher,
};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::{
    fs,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

/// The value of the attribute during `hold_off`. A node whose cable is back has not met the others yet, and must not take what they run.
const RECOVERED: &str = "soon";
/// How often the watcher sees that the attribute is still there.
const CONFIRMATION: Duration = Duration::from_secs(10);
/// The least time between two attempts. A host that starts containers reports hundreds of changes in a second.
const LEAST_PAUSE: Duration = Duration::from_millis(50);

/// What the watcher has found.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Verdict {
    /// Why the check fails; `None`: it passes.
    why: Option<String>,
    /// Why the cluster does not know that.
    untold: Option<String>,
}

/// Counts the attempts that contradict the verdict.
#[derive(Default)]
struct Tally(u32);

impl Tally {
    /// Returns the new verdict's reason. The very first attempt decides alone.
    fn take(
        &mut self,
        old: Option<&Verdict>,
        why: Option<String>,
        [successes, failures]: [u32; 2],
    ) -> Option<String> {
        let Some(old) = old.filter(|old| old.why.is_some() != why.is_some()) else {
            self.0 = 0;
            return why;
        };
        self.0 += 1;
        if self.0 < if why.is_some() { failures } else { successes } {
            return old.why.clone();
        }
        self.0 = 0;
        why
    }
}

fn watcher(call: &Call) -> Watcher<'_> {
    Watcher::of("check", call)
}

fn file(call: &Call) -> PathBuf {
    watcher(call).file("verdict")
}

fn verdict(call: &Call) -> Option<Verdict> {
    scratch::read(&file(call))
}

/// Waits a little for the first result, so that an address is placed when all nodes have one.
pub(super) fn start(check: &Check<'_>) -> Result<(), Failure> {
    check.note(PASSING)?;
    watcher(check.call).keep()?;
    programs::wait(in_seconds(5), || verdict(check.call).is_some());
    Ok(())
}

pub(super) fn monitor(call: &Call, attribute: &str) -> Result<(), Failure> {
    let kept = match call.is_recurring() {
        true => watcher(call).keep(),
        false => Ok(()),
    };
    let Verdict { why, untold } = verdict(call).unwrap_or_default();
    tracker::report(call, attribute, why, kept.err().or(untold))
}

pub(super) fn stop(call: &Call) {
    for attempt in watcher(call).end() {
        programs::signal(attempt, Signal::KILL);
    }
    // There is none if the check has no watcher.
    let _ = fs::remove_file(file(call));
}

pub(super) fn watch(check: &Check<'_>, attribute: &str, every: Duration) {
    let (call, settings) = (check.call, &check.settings);
    let Some(mut duty) = watcher(call).begin() else {
        return;
    };
    let changes = settings
        .probe
        .is_interface()
        .then(Changes::subscribe)
        .flatten();
    let (mut last, mut tally) = (verdict(call), Tally::default());
    let (mut told, mut confirm_at, mut held_until) = (None, Instant::now(), Instant::now());
    while duty.goes_on(every + settings.timeout) {
        let next = Instant::now() + every;
        let counts = [settings.successes, settings.failures];
        let why = tally.take(last.as_ref(), check.attempt().err(), counts);
        let now = Instant::now();
        if why.is_none() && last.as_ref().is_some_and(|it| it.why.is_some()) {
            held_until = now + settings.hold_off;
        }
        let (value, next) = match why {
            Some(_) => ("0", next),
            None if now < held_until => (RECOVERED, next.min(held_until)),
            None => ("1", next),
        };
        let mut untold = None;
        if told != Some(value) || confirm_at <= now {
            let set = Cluster::connect(call).and_then(|mut it| it.set(attribute, Some(value)));
            told = set.is_ok().then_some(value);
            untold = set.err();
            confirm_at = Instant::now() + CONFIRMATION;
        }
        let rest = match untold {
            Some(_) => LEAST_PAUSE * 10,
            None => every,
        };
        let new = Some(Verdict { why, untold });
        if new != last && scratch::write(&file(call), &new).is_ok() {
            last = new;
        }
        let left = || next.saturating_duration_since(Instant::now());
        match &changes {
            Some(changes) => {
                thread::sleep(LEAST_PAUSE);
                changes.wait(left().min(rest));
            }
            None => thread::sleep(left()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verdict_changes_after_so_many_attempts_in_a_row() {
        let (mut tally, mut last) = (Tally::default(), None);
        let verdicts = "+--+---+-++".chars().map(|result| {
            let why = (result == '-').then(String::new);
            let why = tally.take(last.as_ref(), why, [2, 3]);
            let sign = if why.is_some() { '-' } else { '+' };
            last = Some(Verdict { why, untold: None });
            sign
        });
        assert_eq!(String::from_iter(verdicts), "++++++----+");
    }
}
