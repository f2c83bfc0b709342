//! Checks that nothing is started on a node that has received nothing new for longer than a lease. It was suspended or cut off,
//! and others may have decided otherwise meanwhile (safety.md, 10).

use super::{ActualEvent, Checker};

#[derive(Clone, Debug, Default)]
pub(super) struct UnheardStart;

impl Checker for UnheardStart {
    fn name(&self) -> &'static str {
        "unheard-start"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::BroughtUpUnheard {
                place,
                resource,
                silent_ms,
            } => Err(format!(
                "{resource} is started on {}, which has received nothing that was sent in the last {silent_ms} ms",
                place.0
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{judge, place};
    use super::*;

    #[test]
    fn a_sleeper_must_ask_first() {
        let event = ActualEvent::BroughtUpUnheard {
            place: place("a", 1),
            resource: "r".to_owned(),
            silent_ms: 9_000,
        };
        assert!(judge(UnheardStart, &[event]).is_err());
    }
}
