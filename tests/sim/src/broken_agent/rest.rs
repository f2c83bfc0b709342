//! Checks that a cluster comes to rest beside an action that always fails: every service runs, the action is rarely tried, and
//! services on the other nodes are interrupted ever more rarely.

/// The name of this check.
pub(super) const NAME: &str = "comes-to-rest";

/// The time in which the cluster may do anything to recover, including a fencing and a boot.
const SETTLES_MS: u64 = 60_000;

/// The least time between two calls of the action that fails.
const RETRY_EVERY_MS: u64 = 30_000;

/// The time within which calls belong to the same retry.
const ROUND_MS: u64 = 20_000;

/// The least time before the first interruption.
const FIRST_CALM_MS: u64 = 240_000;

#[derive(Clone, Debug)]
pub(super) struct Rest {
    settled_ms: u64,
    retried_ms: Option<u64>,
    /// When the last interruption began, or else the agent broke.
    interrupted_ms: u64,
    /// The least time from then to the next interruption.
    calm_ms: u64,
    /// A resource that did not serve at the last look.
    down: Option<String>,
}

impl Rest {
    /// Begins at the time at which the agent breaks.
    pub(super) fn since(now_ms: u64) -> Self {
        Self {
            settled_ms: now_ms + SETTLES_MS,
            retried_ms: None,
            interrupted_ms: now_ms,
            calm_ms: FIRST_CALM_MS,
            down: None,
        }
    }

    /// Judges a call of the action that fails.
    pub(super) fn retried(&mut self, now_ms: u64, what: &str) -> Result<(), String> {
        let is_recovering = now_ms <= self.settled_ms.max(self.interrupted_ms + ROUND_MS);
        match self.retried_ms.replace(now_ms) {
            Some(last_ms) if !is_recovering && now_ms < last_ms + RETRY_EVERY_MS => {
                let after_ms = now_ms - last_ms;
                Err(format!("{what} is tried again after {after_ms} ms"))
            }
            _ => Ok(()),
        }
    }

    /// Judges a call that takes a resource away from a sound node.
    pub(super) fn interrupted(&mut self, now_ms: u64, what: &str) -> Result<(), String> {
        let calm_ms = now_ms - self.interrupted_ms;
        if now_ms <= self.settled_ms || calm_ms <= ROUND_MS {
            return Ok(());
        }
        if calm_ms < self.calm_ms {
            let (calm_s, least_s) = (calm_ms / 1_000, self.calm_ms / 1_000);
            return Err(format!("{what} after {calm_s} s of rest, not {least_s} s"));
        }
        (self.interrupted_ms, self.calm_ms) = (now_ms, calm_ms * 3 / 2);
        Ok(())
    }

    /// Judges a look at the services. One look may fall into a retry, but two in a row may not.
    pub(super) fn look(&mut self, now_ms: u64, down: Option<String>) -> Result<(), String> {
        let before = std::mem::replace(&mut self.down, down);
        match before.and(self.down.as_ref()) {
            Some(resource) if now_ms > self.settled_ms => Err(format!("{resource} does not serve")),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Judge = fn(&mut Rest, u64, &str) -> Result<(), String>;

    fn accepts(judge: Judge, times_s: &[u64]) -> bool {
        let mut rest = Rest::since(0);
        let mut times = times_s.iter();
        times.all(|at_s| judge(&mut rest, at_s * 1_000, "call").is_ok())
    }

    #[test]
    fn frequent_retries_are_noticed() {
        assert!(accepts(Rest::retried, &[1, 2, 40, 80, 140]));
        assert!(!accepts(Rest::retried, &[1, 2, 80, 85]));
    }

    #[test]
    fn interruptions_must_become_rarer() {
        assert!(accepts(Rest::interrupted, &[1, 30, 300, 302, 900]));
        assert!(!accepts(Rest::interrupted, &[1, 100]));
        assert!(!accepts(Rest::interrupted, &[300, 600]));
    }

    #[test]
    fn a_lasting_outage_is_noticed() {
        let (mut rest, down) = (Rest::since(0), || Some("web".to_owned()));
        assert_eq!(rest.look(90_000, down()), Ok(()));
        assert!(rest.look(120_000, down()).is_err());
    }
}
