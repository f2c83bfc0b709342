//! What a server says about its data and its replication.

use super::{
    rules::gtid::{History, Position},
    sql::{Row, Session},
};
use crate::programs::Mishap;
use std::{collections::BTreeMap, time::Instant};

/// The error by which a primary says that its binary log does not continue the replica's data.
const CANNOT_CONTINUE: u32 = 1236;

/// How the names of the columns with the replication's filters end.
const FILTERS: &str = "Do_DB Ignore_DB Do_Table Ignore_Table Wild_Do_Table Wild_Ignore_Table Rewrite_DB Ignore_Server_Ids Do_Domain_Ids Ignore_Domain_Ids";

/// None of these waits for the binary log's lock, which commits hold while they wait for a replica.
const VARIABLES: &str = "SELECT @@global.server_id AS server_id, @@global.read_only AS read_only, @@gtid_slave_pos AS applied, \
                         @@gtid_binlog_pos AS position, @@gtid_binlog_state AS history, @@slave_skip_errors AS skipped_errors";

#[derive(Clone, Debug)]
pub(super) struct Facts {
    pub(super) server_id: u32,
    pub(super) is_read_only: bool,
    /// The end of the server's binary log.
    pub(super) position: Position,
    pub(super) history: History,
    /// The last transaction that the server has applied as a replica.
    pub(super) applied: Position,
    /// It is `None` if the server is not configured as a replica, and then the server has no relay log.
    pub(super) link: Option<Link>,
}

/// A replica's connection to its source, as `SHOW SLAVE STATUS` describes it.
#[derive(Clone, Debug)]
pub(super) struct Link {
    /// The host and the port that the server calls.
    pub(super) source: (String, u16),
    pub(super) is_connected: bool,
    /// The thread that receives is running, whether or not it is connected.
    pub(super) has_receiver: bool,
    pub(super) is_applying: bool,
    /// The end of the relay log. A server does not know that after a restart.
    pub(super) received: Option<Position>,
    /// The place in the source's binary log. Unlike `received`, it also moves within a large transaction.
    pub(super) place: String,
    /// How much of the relay log is still to be applied.
    pub(super) unapplied_bytes: u64,
    /// How long ago the primary wrote what the replica is applying now.
    pub(super) delay_s: u64,
    /// Somebody has told the running server to leave some writes out.
    pub(super) is_filtered: bool,
    pub(super) is_refused_as_diverged: bool,
    pub(super) receiving_error: String,
    pub(super) applying_error: String,
}

impl Facts {
    pub(super) fn ask(session: &mut Session, until: Instant) -> Result<Self, Mishap> {
        let variables = session.rows(VARIABLES, until)?.pop().unwrap_or_default();
        // This comes second, so that what has been received is never older than what has been applied.
        let link = session.rows("SHOW SLAVE STATUS", until)?.pop();
        Ok(Self {
            server_id: variables.number("server_id"),
            is_read_only: !["0", "OFF"].contains(&variables.text("read_only")),
            position: Position::read(variables.text("position")),
            history: History::read(variables.text("history")),
            applied: Position::read(variables.text("applied")),
            link: link.map(|it| Link::of(&it, variables.text("skipped_errors"))),
        })
    }

    /// The end of all that the copy has, applied or not, if the server knows it.
    pub(super) fn received(&self) -> Option<&Position> {
        match &self.link {
            Some(link) => link.received.as_ref(),
            None => Some(&self.position),
        }
    }
}

impl Link {
    fn of(row: &Row, skipped_errors: &str) -> Self {
        let is_applying = row.text("Slave_SQL_Running") == "Yes";
        let received = Position::read(row.text("Gtid_IO_Pos"));
        let is_known = row.text("Using_Gtid") != "No" && (is_applying || !received.is_empty());
        let (file, read) = (
            row.text("Master_Log_File"),
            row.number::<u64>("Read_Master_Log_Pos"),
        );
        Self {
            source: (
                row.text("Master_Host").to_owned(),
                row.number("Master_Port"),
            ),
            is_connected: row.text("Slave_IO_Running") == "Yes",
            has_receiver: row.text("Slave_IO_Running") != "No",
            is_applying,
            received: is_known.then_some(received),
            place: format!("{file}:{read}"),
            unapplied_bytes: match file == row.text("Relay_Master_Log_File") {
                true => read.saturating_sub(row.number("Exec_Master_Log_Pos")),
                false => row
                    .number::<u64>("Relay_Log_Space")
                    .saturating_sub(row.number("Relay_Log_Pos")),
            },
            delay_s: row.number("Seconds_Behind_Master"),
            is_filtered: !["", "OFF"].contains(&skipped_errors)
                || FILTERS
                    .split_whitespace()
                    .any(|it| !row.text(&format!("Replicate_{it}")).is_empty()),
            is_refused_as_diverged: row.number::<u32>("Last_IO_Errno") == CANNOT_CONTINUE,
            receiving_error: row.text("Last_IO_Error").to_owned(),
            applying_error: row.text("Last_SQL_Error").to_owned(),
        }
    }
}

/// Some of the server's status variables, by their names.
pub(super) struct Counters(BTreeMap<String, String>);

impl Counters {
    /// Reads those whose names begin like this.
    pub(super) fn ask(session: &mut Session, start: &str, until: Instant) -> Result<Self, Mishap> {
        let rows = session.rows(&format!("SHOW GLOBAL STATUS LIKE '{start}%'"), until)?;
        let pair = |row: &Row| {
            let name = row.text("Variable_name").get(start.len()..);
            (
                name.unwrap_or_default().to_owned(),
                row.text("Value").to_owned(),
            )
        };
        Ok(Self(rows.iter().map(pair).collect()))
    }

    /// The value of the variable whose name ends like this. `ON` counts as 1.
    pub(super) fn get(&self, ending: &str) -> u64 {
        let value = self.0.get(ending).map_or("", String::as_str);
        value.parse().unwrap_or(u64::from(value == "ON"))
    }
}
