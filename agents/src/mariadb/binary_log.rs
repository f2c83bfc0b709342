//! Checks that the primary's binary log has all writes, because equal positions prove nothing otherwise.

use super::{instance::Instance, rules::succession, server};
use crate::programs::in_seconds;
use crate::replicated::Shell as _;
use replication::{Record, Step};

/// A statement that changes nothing, and that every copy logs.
pub(super) const NOTHING: &str = "DROP TABLE IF EXISTS mysql.systole_mark";

/// The columns of `SHOW MASTER STATUS` that are named like the options which filter the log.
const FILTERS: [&str; 2] = ["Binlog_Do_DB", "Binlog_Ignore_DB"];

impl Instance {
    /// If somebody has reset the log, records a new lineage with a new `server_id`, so that every replica is replaced. Returns that id.
    pub(super) fn disown_reset_log(&mut self, record: &Record) -> Result<Option<u32>, String> {
        if !succession::is_reset(record, &self.facts()?.history) {
            return Ok(None);
        }
        eprintln!("somebody has reset the binary log, so every replica gets a new copy");
        let server_id = server::new_id()?;
        self.claim(record, server_id).map(|_| Some(server_id))
    }

    /// Gives the record a mark. A log that has had no other `server_id` yet gets a transaction under one.
    pub(super) fn mark_log(&mut self, record: &Record) -> Result<Record, String> {
        let facts = self.facts()?;
        let mark = match facts.history.oldest_server_besides(facts.server_id) {
            Some(mark) => mark,
            None => {
                let (mark, until) = (server::new_id()?, in_seconds(1));
                let logging = format!("SET SESSION server_id={mark}, sql_log_bin=1");
                self.spare_session(until)?
                    .run(&[&logging, NOTHING], until)?;
                if !self.facts()?.history.has_server(mark) {
                    return Err("the server has not logged the statement".to_owned());
                }
                mark
            }
        };
        let marked = Record {
            mark,
            ..record.next()
        };
        self.take_steps(Step::record(marked.clone()))
            .map(|_| marked)
    }

    /// Asks the primary for its filters, unless they are known. They cannot change while it runs.
    pub(super) fn learn_filters(&mut self) -> Result<(), String> {
        if self.leading().filters.is_some() {
            return Ok(());
        }
        // The statement waits for as long as a commit waits for a replica.
        let until = in_seconds(1);
        let rows = self
            .spare_session(until)?
            .rows("SHOW MASTER STATUS", until)?;
        let is_set = |name: &&str| rows.iter().any(|it| !it.text(name).is_empty());
        let filters = Vec::from_iter(FILTERS.into_iter().filter(is_set).map(str::to_lowercase));
        if !filters.is_empty() {
            self.directory().note(|it| it.has_filtered = true)?;
        }
        self.leading().filters = Some(filters);
        Ok(())
    }
}
