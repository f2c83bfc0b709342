//! Checks that the cluster comes to rest within a time limit after all repairs, and that from then on nothing is fenced, started
//! or stopped.

use super::{ActualEvent, Checker};

/// Time limit from the end of the last fault to rest, in simulated milliseconds.
pub const BOUND_MS: u64 = 60_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Convergence {
    healed_ms: Option<u64>,
    converged: bool,
}

impl Checker for Convergence {
    fn name(&self) -> &'static str {
        "convergence"
    }

    fn see(&mut self, now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::Healed => self.healed_ms = Some(now_ms),
            ActualEvent::Disturbed => *self = Self::default(),
            ActualEvent::Converged => self.converged = true,
            ActualEvent::Lacking(what) => return self.lacking(now_ms, what),
            ActualEvent::Shot((node, life)) if self.converged => {
                return Err(format!(
                    "{node} (life {life}) was fenced after the cluster had converged"
                ));
            }
            ActualEvent::Began {
                place,
                resource,
                operation,
            } if self.converged => {
                if matches!(operation.as_str(), "start" | "stop" | "promote" | "demote") {
                    return Err(format!(
                        "{operation} of {resource} on {} after the cluster had converged",
                        place.0
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl Convergence {
    fn lacking(&self, now_ms: u64, what: &str) -> Result<(), String> {
        let late = self.healed_ms.is_some_and(|at| now_ms > at + BOUND_MS);
        if self.converged {
            return Err(format!("the cluster had converged, then: {what}"));
        }
        if late {
            return Err(format!(
                "{} s after the last repair: {what}",
                BOUND_MS / 1000
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{began, place};
    use super::*;

    #[test]
    fn unrest_beyond_the_bound_is_noticed() {
        let mut checker = Convergence::default();
        let lacking = ActualEvent::Lacking("r is nowhere".to_owned());
        checker.see(5_000, &ActualEvent::Healed).unwrap();
        checker.see(5_000 + BOUND_MS, &lacking).unwrap();
        let saw = checker.see(5_001 + BOUND_MS, &lacking).unwrap_err();
        assert!(saw.contains("r is nowhere"), "{saw}");
    }

    #[test]
    fn fencing_and_moving_after_rest_are_noticed() {
        let shot = ActualEvent::Shot(place("a", 1));
        let start = began("a", 1, "start");
        for late in [shot, start] {
            let mut checker = Convergence::default();
            checker.see(0, &ActualEvent::Healed).unwrap();
            checker.see(1, &late).unwrap();
            checker.see(2, &ActualEvent::Converged).unwrap();
            checker.see(3, &began("a", 1, "monitor")).unwrap();
            assert!(checker.see(4, &late).is_err());
        }
    }
}
