//! Checks that no two leaders of one generation commit different entries at the same place of the log.

use super::{ActualEvent, Checker};
use crmd_core::generation;
use protocol::ids::{Index, Term};
use std::collections::BTreeMap;

/// The term of each committed entry, by its generation and index.
#[derive(Clone, Debug, Default)]
pub(super) struct OneHistory(BTreeMap<(u64, Index), Term>);

impl Checker for OneHistory {
    fn name(&self) -> &'static str {
        "one-history"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match *event {
            ActualEvent::Committed(term, index) => {
                let first = *self.0.entry((generation::of(term), index)).or_insert(term);
                if first != term {
                    return Err(format!(
                        "entry {index} is committed in term {term}, after another in term {first}"
                    ));
                }
            }
            ActualEvent::Destroyed { generation, after } => {
                self.0
                    .retain(|(of, index), term| *of != generation || (*term, *index) <= after);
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
    fn an_entry_is_replaced_only_if_no_disk_has_it() {
        let history = |after| {
            [
                ActualEvent::Committed(2, 7),
                ActualEvent::Destroyed {
                    generation: 0,
                    after,
                },
                ActualEvent::Committed(3, 7),
            ]
        };
        assert!(judge(OneHistory::default(), &history((2, 7))).is_err());
        assert_eq!(judge(OneHistory::default(), &history((2, 6))), Ok(()));
    }
}
