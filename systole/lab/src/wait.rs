//! Waits for a condition, with a time limit.

use crate::error::LabError;
use std::{
    thread,
    time::{Duration, Instant},
};

/// After this time, the user is told what is being waited for.
const PATIENCE: Duration = Duration::from_secs(10);

/// Polls until there is an answer. Errors do not end the wait; the last one is added to the message on timeout. A long wait is
/// announced on standard error.
///
/// # Errors
/// Returns that `what` did not happen within `limit`.
pub(crate) fn wait_for<T>(
    what: &str,
    limit: Duration,
    pause: Duration,
    ask: impl FnMut() -> Result<Option<T>, LabError>,
) -> Result<T, LabError> {
    let announce = |line: String| eprintln!("{line}");
    poll(what, limit, pause, (PATIENCE, announce), ask)
}

/// Calls `announce` once, when `patience` has passed without an answer.
fn poll<T>(
    what: &str,
    limit: Duration,
    pause: Duration,
    (patience, announce): (Duration, impl FnOnce(String)),
    mut ask: impl FnMut() -> Result<Option<T>, LabError>,
) -> Result<T, LabError> {
    let (began, mut announce) = (Instant::now(), Some(announce));
    let deadline = began + limit;
    loop {
        let last = match ask() {
            Ok(Some(answer)) => return Ok(answer),
            Ok(None) => String::new(),
            Err(e) => format!(" (last: {e})"),
        };
        if Instant::now() > deadline {
            return Err(LabError::TooLate {
                what: format!("{what} did not happen{last}"),
                limit_ms: limit.as_millis() as u64,
            });
        }
        if let Some(announce) = announce.take_if(|_| began.elapsed() >= patience) {
            let left_s = limit.saturating_sub(patience).as_secs();
            announce(format!("Waiting for up to {left_s} s more for: {what}"));
        }
        thread::sleep(pause);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_wait_is_announced_and_only_once() {
        let hour = Duration::from_secs(3_600);
        let announced = |patience| {
            let (mut lines, mut answers) = (Vec::new(), vec![Some(()), None, None]);
            let announce = (patience, |line| lines.push(line));
            let ask = || Ok(answers.pop().flatten());
            poll("the start of web", hour, Duration::ZERO, announce, ask).unwrap();
            lines
        };
        assert_eq!(
            announced(Duration::ZERO),
            ["Waiting for up to 3600 s more for: the start of web"]
        );
        assert!(announced(hour).is_empty());
    }
}
