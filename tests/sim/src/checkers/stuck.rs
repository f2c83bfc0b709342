//! Checks that a core does not ask to be woken again and again without doing anything. (The convergence checker detects a core
//! that forgets a deadline and is never woken.)

use super::{ActualEvent, Checker};

#[derive(Clone, Debug, Default)]
pub(super) struct Stuck;

impl Checker for Stuck {
    fn name(&self) -> &'static str {
        "stuck"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::Spins { node } => Err(format!(
                "{node} asks to be woken at a time that has passed, although it was woken then"
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::judge;
    use super::*;

    #[test]
    fn spinning_is_noticed() {
        assert!(judge(Stuck, &[ActualEvent::Spins { node: "a".into() }]).is_err());
    }
}
