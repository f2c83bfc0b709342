//! Waits for a condition, and fails the test if it does not come true in time.

use std::{
    thread::sleep,
    time::{Duration, Instant},
};

/// A time limit, and the pause between two looks at the condition.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    limit: Duration,
    pause: Duration,
}

impl Wait {
    /// Waits for up to half a minute.
    pub const USUAL: Self = Self::up_to(Duration::from_secs(30));

    /// Waits for up to this time, and looks every 20 ms.
    pub const fn up_to(limit: Duration) -> Self {
        let pause = Duration::from_millis(20);
        Self { limit, pause }
    }

    /// Sets another pause, for a look that is expensive or a wait that is timed.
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
            if let Some(found) = look() {
                return found;
            }
            assert!(began.elapsed() < self.limit, "never: {what}\n{}", logs());
            sleep(self.pause);
        }
    }
}
