//! Keeps the history of who did what, as a part of the replicated state.

use crate::state::Replicated;
use protocol::record::{History, Record, RecordKind};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Number of records kept of what took effect.
const DONE: usize = 1_000;

/// Number of refusals kept. They are kept apart, so that a user without any rights cannot push anything else out.
const REFUSED: usize = 200;

/// The latest records, oldest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Records {
    done: VecDeque<Record>,
    refused: VecDeque<Record>,
}

impl Records {
    pub(crate) fn add(&mut self, record: &Record) {
        let (kept, most) = match record.kind {
            RecordKind::Configured | RecordKind::Done => (&mut self.done, DONE),
            RecordKind::Refused => (&mut self.refused, REFUSED),
        };
        if kept.len() == most {
            kept.pop_front();
        }
        kept.push_back(record.clone());
    }
}

impl Replicated {
    pub(crate) fn history_of_cluster(&self) -> History {
        let Records { done, refused } = &self.records;
        // Each kind keeps the order of the log. Times only say where the refusals go between the others.
        let (mut records, mut refused) = (Vec::new(), refused.iter().peekable());
        for record in done {
            while let Some(earlier) = refused.next_if(|r| r.at_s < record.at_s) {
                records.push(earlier.clone());
            }
            records.push(record.clone());
        }
        records.extend(refused.cloned());
        History {
            records,
            fencing: Vec::from_iter(self.fencing.iter().map(|r| self.with_proof(r))),
        }
    }
}
