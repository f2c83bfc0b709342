//! Waits for a condition, and fails the test if it does not come true in time.

use std::{
    thread::sleep,
    time::{Duration, Instant},
};

/// The longest pause that the cost of a look can cause.
const LONGEST_REST: Duration = Duration::from_millis(400);

/// A time limit, and the shortest pause between two looks at the condition.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    limit: Duration,
    pause: Duration,
}

impl Wait {
    /// Waits for up to half a minute.
    pub const USUAL: Self = Self::up_to(Duration::from_secs(30));

    /// Waits for up to this time, and pauses at least 20 ms between looks.
    pub const fn up_to(limit: Duration) -> Self {
        let pause = Duration::from_millis(20);
        Self { limit, pause }
    }

    /// Sets another shortest pause.
    pub const fn every_ms(self, pause_ms: u64) -> Self {
        let pause = Duration::from_millis(pause_ms);
        Self { pause, ..self }
    }

    /// Waits until a condition holds.
    #[track_caller]
    pub fn until(self, what: &str, holds: impl FnMut() -> bool) {
        self.until_or_show(what, holds, String::new);
    }

    /// Waits until a condition holds. A failure includes the `logs`.
    #[track_caller]
    pub fn until_or_show(
        self,
        what: &str,
        mut holds: impl FnMut() -> bool,
        logs: impl Fn() -> String,
    ) {
        self.poll(what, || holds().then_some(()), logs);
    }

    /// Waits until something is found, and returns it.
    #[track_caller]
    pub fn find<T>(self, what: &str, look: impl FnMut() -> Option<T>) -> T {
        self.poll(what, look, String::new)
    }

    #[track_caller]
    fn poll<T>(
        self,
        what: &str,
        mut look: impl FnMut() -> Option<T>,
        logs: impl Fn() -> String,
    ) -> T {
        let began = Instant::now();
        loop {
            let look_began = Instant::now();
            if let Some(found) = look() {
                return found;
            }
            assert!(began.elapsed() < self.limit, "never: {what}\n{}", logs());
            sleep(self.pause_after(look_began.elapsed(), began.elapsed()));
        }
    }

    /// A look that runs a command in a node costs as much as an idle lab does in half a second. Such looks become rarer as the
    /// wait goes on, which leaves the processors to other labs.
    fn pause_after(self, look: Duration, waited: Duration) -> Duration {
        (look * 10)
            .min(waited / 5)
            .min(LONGEST_REST)
            .max(self.pause)
    }
}
