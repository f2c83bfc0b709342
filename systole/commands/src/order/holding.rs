//! Watches what has just been started. A start that succeeds proves little: many servers die a moment later.

use crate::{
    instances::{self, Instance, Place},
    parts::PAUSE,
    progress::Progress,
};
use client::{Failure, source::Source, time};
use scheduler::view::View;
use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

/// The longest interval of a monitor that a command waits for unasked.
pub(crate) const LONGEST_HOLD: Duration = Duration::from_secs(30);

/// The time in which a monitor that is due runs, and its result reaches this node.
const REPORTING: Duration = Duration::from_millis(1_500);

/// The time after which each of the instances has been monitored again, except those with an interval above `longest`.
pub(super) fn until_monitored(started: &BTreeMap<Place, Instance>, longest: Duration) -> Duration {
    let intervals = started
        .values()
        .filter_map(|instance| instance.interval_ms)
        .map(Duration::from_millis);
    intervals
        .filter(|interval| *interval <= longest)
        .max()
        .map_or(Duration::ZERO, |interval| interval + REPORTING)
}

/// Returns the first of the instances that fails within this time, with the state then.
pub(super) fn first_failure(
    source: &mut Source,
    since: &View,
    started: &BTreeMap<Place, Instance>,
    lasting: Duration,
    ends_early: impl Fn() -> bool,
) -> Result<Option<(Place, View)>, Failure> {
    let _progress = Progress::begin(format!(
        "Watching for {} s whether it keeps running",
        lasting.as_secs()
    ));
    let began = Instant::now();
    while !started.is_empty() && began.elapsed() < lasting && !ends_early() {
        thread::sleep(PAUSE);
        let view = View::of(&source.document()?, time::now_s());
        if let Some(place) = instances::new_failures(since, &view)
            .into_keys()
            .find(|place| started.contains_key(place))
        {
            return Ok(Some((place, view)));
        }
    }
    Ok(None)
}
