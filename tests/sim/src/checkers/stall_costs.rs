//! Checks that nothing is fenced, stopped or started for a stall within the tolerance.

use super::{ActualEvent, Checker};

#[derive(Clone, Debug, Default)]
pub(super) struct StallCosts {
    only_stalls: bool,
}

impl Checker for StallCosts {
    fn name(&self) -> &'static str {
        "stall-costs"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::Stalls(only) => self.only_stalls = *only,
            _ if !self.only_stalls => {}
            ActualEvent::FencingOrdered(node) | ActualEvent::Shot((node, _)) => {
                return Err(format!("{node} is fenced for a stall"));
            }
            ActualEvent::Inactive {
                place, resource, ..
            }
            | ActualEvent::Active {
                place, resource, ..
            } => {
                let node = &place.0;
                return Err(format!("a stall stops or starts {resource} on {node}"));
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{judge, place};
    use super::*;

    #[test]
    fn only_what_follows_a_stall_counts() {
        let stopped = ActualEvent::Inactive {
            place: place("a", 1),
            resource: "r".to_owned(),
            form: String::new(),
        };
        for cost in [stopped, ActualEvent::FencingOrdered("a".into())] {
            let after = |only| [ActualEvent::Stalls(only), cost.clone()];
            assert!(judge(StallCosts::default(), &after(true)).is_err());
            assert_eq!(judge(StallCosts::default(), &after(false)), Ok(()));
        }
    }
}
