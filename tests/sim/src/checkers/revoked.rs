//! Checks that a resource does not start after its ticket was revoked, because another site may be running it.

use super::{ActualEvent, Checker};
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default)]
pub(super) struct Revoked(BTreeSet<String>);

impl Checker for Revoked {
    fn name(&self) -> &'static str {
        "revoked"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::Revoked(resource) => {
                self.0.insert(resource.clone());
            }
            ActualEvent::Began {
                place,
                resource,
                operation,
            } if operation == "start" && self.0.contains(resource) => {
                let node = &place.0;
                return Err(format!(
                    "{resource} starts on {node} although its ticket was revoked"
                ));
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{began, judge};
    use super::*;

    #[test]
    fn only_a_start_after_the_revocation_counts() {
        let revoked = || ActualEvent::Revoked("r".to_owned());
        let start = || began("a", 1, "start");
        assert!(judge(Revoked::default(), &[revoked(), start()]).is_err());
        assert_eq!(judge(Revoked::default(), &[start(), revoked()]), Ok(()));
    }
}
