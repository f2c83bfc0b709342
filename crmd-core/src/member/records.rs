//! Keeps the history of who did what, as a part of the replicated state.

use super::Local;
use crate::{
    command::Severity,
    entry::Entry,
    record::{History, Record, RecordKind},
};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Number of records kept of what took effect.
const DONE: usize = 1_000;

/// Number of refusals kept. They are kept apart, so that a user without any rights cannot push anything else out.
const REFUSED: usize = 200;

/// A record that is older than this when it is applied is old news, and is not logged.
const NEWS_S: i64 = 60;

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

impl Local {
    pub(crate) fn history_of_cluster(&self) -> History {
        let Records { done, refused } = &self.state.records;
        let mut records: Vec<Record> = done.iter().chain(refused).cloned().collect();
        records.sort_by_key(|record| record.at_s);
        History {
            records,
            fencing: self.state.fencing.iter().cloned().collect(),
        }
    }

    /// Logs the records of an entry, unless it is only replayed.
    pub(crate) fn log_records(&mut self, entry: &Entry) {
        let since_s = self.now.wall_s - NEWS_S;
        for record in entry.records() {
            if self.raft.has_started() && record.at_s >= since_s {
                self.log(Severity::Info, format!("for the history: {record}"));
            }
        }
    }
}
