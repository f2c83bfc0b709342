//! Checks that no node is fenced because of routine work, after it has already rebooted, or while fencing is paused.

use super::{ActualEvent, Checker};

#[derive(Clone, Debug, Default)]
pub(super) struct NeedlessFencing {
    routine: bool,
}

impl Checker for NeedlessFencing {
    fn name(&self) -> &'static str {
        "needless-fencing"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::Routine => self.routine = true,
            ActualEvent::Disturbed => self.routine = false,
            ActualEvent::FencingOrdered(node) if self.routine => {
                return Err(format!(
                    "{node} is to be fenced although nothing has failed"
                ));
            }
            ActualEvent::TakenFromTheLiving(node) => {
                return Err(format!("{node} is considered down but is running"));
            }
            ActualEvent::FencedInPause(node) => {
                return Err(format!("{node} is to be fenced while fencing is paused"));
            }
            ActualEvent::FencedInMaintenance(node) => {
                return Err(format!("{node} is to be fenced in maintenance mode"));
            }
            ActualEvent::BlamedWrongly(node) => {
                return Err(format!("the device of {node} is blamed although it works"));
            }
            ActualEvent::FencedAgain(node) => {
                return Err(format!(
                    "{node} was already fenced and is to be fenced again"
                ));
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::judge;
    use super::*;

    #[test]
    fn fencing_needs_a_fault() {
        let ordered = || ActualEvent::FencingOrdered("a".into());
        let needless = [ActualEvent::Routine, ordered()];
        assert!(judge(NeedlessFencing::default(), &needless).is_err());
        for other in [
            ActualEvent::FencedAgain("a".into()),
            ActualEvent::FencedInPause("a".into()),
            ActualEvent::FencedInMaintenance("a".into()),
            ActualEvent::BlamedWrongly("a".into()),
        ] {
            assert!(judge(NeedlessFencing::default(), &[other]).is_err());
        }
        let needed = [ActualEvent::Routine, ActualEvent::Disturbed, ordered()];
        assert_eq!(judge(NeedlessFencing::default(), &needed), Ok(()));
    }
}
