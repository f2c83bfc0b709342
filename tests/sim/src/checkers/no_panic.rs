//! Checks that a core never panics, whatever its input.

use super::{ActualEvent, Checker};

#[derive(Clone, Debug, Default)]
pub(super) struct NoPanic;

impl Checker for NoPanic {
    fn name(&self) -> &'static str {
        "no-panic"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::Panicked { node, what } => Err(format!("{node}: {what}")),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::judge;
    use super::*;

    #[test]
    fn a_panic_is_noticed() {
        let panic = ActualEvent::Panicked {
            node: "a".into(),
            what: "index out of bounds".to_owned(),
        };
        assert!(judge(NoPanic, &[panic]).is_err());
    }
}
