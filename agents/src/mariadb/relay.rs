//! Connects the server on this node to a source, and disconnects it without losing what it has acknowledged.
//!
//! MariaDB deletes the relay log whenever replication is configured or started anew. So the agent first has all of the relay log
//! applied, and then removes the configuration. A server without that configuration therefore has all its commits in its tables.

use super::{
    account,
    facts::{Facts, Link},
    instance::Instance,
    peers::Answer,
    rules::relay::{self, FIRST_EVENT, Scan},
    server,
    sql::literal,
};
use crate::programs::{self, MOMENT, Mishap, in_seconds};
use replication::Position as _;
use std::{thread, time::Instant};

/// What has become of the relay log.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Drained {
    Fully,
    /// The server is still applying the relay log.
    Partly,
    /// The copy cannot apply the relay log, or has writes of its own, for this reason.
    Diverged(String),
}

pub(super) const OWN_WRITES: &str = "somebody has written to this copy while it was a replica";
pub(super) const RESET_LOG: &str = "somebody has reset the binary log of this copy";
pub(super) const SKIPPED_WRITES: &str = "somebody has made this copy skip writes of the primary";

impl Instance {
    /// Ends the connection to the source, and has the relay log applied, as far as that gets by this time.
    pub(super) fn drain(&mut self, until: Instant) -> Result<Drained, String> {
        loop {
            let facts = self.facts()?;
            let Some(link) = &facts.link else {
                (self.state.run.connection, self.state.run.replay_end) = (None, None);
                return Ok(Drained::Fully);
            };
            if link.has_receiver {
                self.run(&["STOP SLAVE IO_THREAD"])?;
                continue;
            }
            self.state.run.connection = None;
            let end = link
                .received
                .as_ref()
                .or(self.state.run.replay_end.as_ref());
            match end {
                Some(end) if facts.applied.covers(end) => return self.remove_link(),
                Some(_) if link.is_applying && Instant::now() >= until => {
                    return Ok(Drained::Partly);
                }
                Some(_) if link.is_applying => thread::sleep(MOMENT),
                _ => {
                    if let Some(outcome) = self.replay(link)? {
                        return Ok(outcome);
                    }
                }
            }
        }
    }

    /// Has the server apply its relay log from the first transaction that it lacks. Returns an outcome if no replay has begun.
    fn replay(&mut self, link: &Link) -> Result<Option<Drained>, String> {
        if self.state.run.replay_end.is_some() && !link.applying_error.is_empty() {
            // The server's position was read before its status, and the error may be about a torn event after the end.
            let applied = self.facts()?.applied;
            return match self
                .state
                .run
                .replay_end
                .iter()
                .all(|end| applied.covers(end))
            {
                true => self.remove_link().map(Some),
                false => Ok(Some(Drained::Diverged(link.applying_error.clone()))),
            };
        }
        self.run(&["STOP SLAVE"])?;
        let (mut scan, until) = (
            Scan::after(self.facts()?.applied),
            self.call.after_percent(80),
        );
        self.session()?.admit_largest_events(until)?;
        for file in self.directory().relay_files()? {
            let mut last = None;
            let query = format!("SHOW RELAYLOG EVENTS IN {}", literal(&file));
            let read = self.session()?.each_row(&query, until, |row| {
                last = Some(row.number("Pos"));
                scan.event(
                    &file,
                    row.number("Pos"),
                    row.text("Event_type"),
                    row.text("Info"),
                );
            });
            match read {
                Ok(()) => {}
                Err(Mishap::Failed(text)) if text.contains("EVENTS") => {
                    let rest = self
                        .directory()
                        .bytes_from(&file, last.unwrap_or(FIRST_EVENT));
                    if !rest.is_ok_and(|it| relay::is_torn(&it, last.is_some())) {
                        let why = format!("its server cannot read the relay log {file}: {text}");
                        return Ok(Some(Drained::Diverged(why)));
                    }
                    scan.damage();
                }
                Err(mishap) => return Err(format!("cannot read {file}: {}", String::from(mishap))),
            }
        }
        let replay = match scan.replay() {
            Ok(Some(replay)) => replay,
            Ok(None) => return self.remove_link().map(Some),
            Err(text) => return Ok(Some(Drained::Diverged(text))),
        };
        // Only without GTIDs does the server keep its relay log when a thread is started.
        self.run(&[&format!(
            "CHANGE MASTER TO master_use_gtid=no, relay_log_file={}, relay_log_pos={}",
            literal(&replay.file),
            replay.offset
        )])?;
        self.state.run.replay_end = Some(replay.end);
        self.start_applying().map(|()| None)
    }

    fn remove_link(&mut self) -> Result<Drained, String> {
        self.run(&["STOP SLAVE"])?;
        let facts = self.facts()?;
        if !facts.applied.covers(&facts.position) {
            return Ok(Drained::Diverged(OWN_WRITES.to_owned()));
        }
        if facts.link.is_some_and(|it| it.is_filtered) || !facts.position.covers(&facts.applied) {
            return Ok(Drained::Diverged(SKIPPED_WRITES.to_owned()));
        }
        self.run(&["RESET SLAVE ALL"])?;
        self.state.run.replay_end = None;
        Ok(Drained::Fully)
    }

    /// Makes a drained server a replica of the source that has given this answer.
    pub(super) fn connect(&mut self, source: &Answer, acknowledges: bool) -> Result<(), String> {
        let change = format!(
            "CHANGE MASTER TO master_host={}, master_port={}, master_user='{}', master_password={}, master_use_gtid=slave_pos, \
             master_heartbeat_period=1, master_connect_retry=86400",
            literal(&source.host),
            source.port,
            account::USER,
            literal(&self.settings.password)
        );
        self.run(&[
            "SET GLOBAL rpl_semi_sync_master_enabled=0",
            "SET GLOBAL gtid_slave_pos=@@gtid_binlog_pos",
            &change,
        ])?;
        self.start_applying()?;
        self.start_receiving(acknowledges)
    }

    /// Starts the thread that receives. A replica that does not acknowledge need not sync its relay log, so it catches up faster.
    pub(super) fn start_receiving(&mut self, acknowledges: bool) -> Result<(), String> {
        let switch = u8::from(acknowledges);
        self.rename()?;
        self.run(&[
            &format!(
                "SET GLOBAL rpl_semi_sync_slave_enabled={switch}, GLOBAL sync_relay_log={switch}"
            ),
            "START SLAVE IO_THREAD",
        ])
    }

    /// Gives the server a new `server_id`. A replica skips transactions that have its own id, and a primary can hang if a replica
    /// connects with the id of a connection that is dead.
    pub(super) fn rename(&mut self) -> Result<(), String> {
        self.run(&[&format!("SET GLOBAL server_id={}", server::new_id()?)])
    }

    /// Parallel workers ignore `init_slave`, so they can write only if the server's default allows that while they start.
    fn start_applying(&mut self) -> Result<(), String> {
        const START: &str = "START SLAVE SQL_THREAD";
        const WORKERS: &str = "SELECT @@slave_parallel_threads AS wanted, COUNT(*) AS started FROM information_schema.processlist \
                               WHERE command = 'Slave_worker'";
        let have_workers_started = |instance: &mut Self| {
            let row = instance
                .session()?
                .rows(WORKERS, in_seconds(2))?
                .pop()
                .unwrap_or_default();
            Ok::<_, String>(row.number::<u32>("started") >= row.number("wanted"))
        };
        if have_workers_started(self)? {
            return self.run(&[START]);
        }
        let started = self.run(&["SET GLOBAL TRANSACTION READ WRITE", START]);
        programs::wait(in_seconds(2), || have_workers_started(self) != Ok(false));
        self.run(&["SET GLOBAL TRANSACTION READ ONLY"]).and(started)
    }

    /// What the server says now. The operation has had a first answer, so this one has a fixed time.
    pub(super) fn facts(&mut self) -> Result<Facts, String> {
        Ok(Facts::ask(self.session()?, in_seconds(6))?)
    }
}
