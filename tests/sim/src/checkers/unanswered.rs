//! Checks that every request to a working node is answered, even if only with a rejection, and that a coordinator learns the
//! result of every action.

use super::{ActualEvent, Checker};

#[derive(Clone, Debug, Default)]
pub(super) struct Unanswered;

impl Checker for Unanswered {
    fn name(&self) -> &'static str {
        "unanswered"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::Unanswered { node, what } => Err(format!("{node} never answered: {what}")),
            ActualEvent::Unheard { node, what } => Err(format!("{node}: {what}")),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::judge;
    use super::*;

    #[test]
    fn silence_is_no_answer() {
        let silence = ActualEvent::Unanswered {
            node: "a".into(),
            what: "a change".to_owned(),
        };
        assert!(judge(Unanswered, &[silence]).is_err());
    }
}
