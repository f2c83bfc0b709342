//! Checks that a core's memory usage does not grow: at the end of a long run it must hold as much as in the middle. Its journal
//! must be rewritten when it has become long.

use super::{ActualEvent, Checker};
use protocol::ids::NodeName;
use std::collections::BTreeMap;

/// Tolerated difference in bytes: a coordinator keeps a decision, and operation histories vary.
const MORE_BYTES: u64 = 150_000;

/// Highest allowed number of journal records. A journal is rewritten after 5,000 records, or a few moments later.
const MOST_RECORDS: usize = 6_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Growth {
    before: BTreeMap<NodeName, u64>,
}

impl Checker for Growth {
    fn name(&self) -> &'static str {
        "growth"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        let ActualEvent::Holds {
            node,
            bytes,
            records,
        } = event
        else {
            return Ok(());
        };
        if *records > MOST_RECORDS {
            return Err(format!("the journal of {node} has {records} records"));
        }
        match self.before.insert(node.clone(), *bytes) {
            Some(before) if *bytes > before + before / 4 + MORE_BYTES => Err(format!(
                "the core of {node} holds {bytes} bytes, but held {before} in the middle of the run"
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
    fn a_table_that_only_grows_is_noticed() {
        let holds = |bytes| ActualEvent::Holds {
            node: "a".into(),
            bytes,
            records: 10,
        };
        assert!(judge(Growth::default(), &[holds(100_000), holds(400_000)]).is_err());
        assert_eq!(
            judge(Growth::default(), &[holds(100_000), holds(120_000)]),
            Ok(())
        );
    }

    #[test]
    fn a_journal_that_is_never_rewritten_is_noticed() {
        let event = ActualEvent::Holds {
            node: "a".into(),
            bytes: 100_000,
            records: 10_000,
        };
        assert!(judge(Growth::default(), &[event]).is_err());
    }
}
