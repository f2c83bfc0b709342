//! Samples the commits of the primary for the relay's guard, through one `psql` that keeps running.

use super::{
    rules::commits::Commits,
    server::{self, Postmaster},
    settings::Settings,
};
use crate::{programs::Owner, replicated::guard};
use connections::Hold;
use replication::hold::Sample;
use serde::{Deserialize, Serialize};
use std::{
    io::{self, BufRead as _, BufReader, Write as _},
    os::{fd::OwnedFd, unix::net::UnixStream},
    path::PathBuf,
    process::Child,
    time::Duration,
};

const PATIENCE: Duration = Duration::from_secs(3);

/// Keeps the samples out of the server's log and statistics, and prepares them. It prints one line.
const OPENING: &str = "select count(set_config(name, value, false)) from pg_settings join (values
        ('log_statement', 'none'), ('log_duration', 'off'), ('log_min_duration_statement', '-1'), ('log_min_duration_sample', '-1'),
        ('log_transaction_sample_rate', '0'), ('log_statement_stats', 'off'), ('debug_print_plan', 'off'), ('idle_session_timeout', '0'),
        ('auto_explain.log_min_duration', '-1'), ('pgaudit.log', 'none'), ('pg_stat_statements.track', 'none'),
        ('client_min_messages', 'error')) own (name, value) using (name);
    prepare sample as select json_build_object(
        'ended', concat(pg_current_snapshot(), ' ', (select max(prepared) from pg_prepared_xact())),
        'is_waiting', exists (select from pg_stat_get_activity(null) where wait_event = 'SyncRep'),
        'position', pg_current_wal_flush_lsn() - '0/0',
        'required', current_setting('synchronous_standby_names'),
        'flushed', array(select max(flush_lsn - '0/0') from pg_stat_replication
            where sync_priority > 0 and flush_lsn is not null group by application_name order by 1 desc));";

/// The relay of the next release reads this too.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Access {
    psql: PathBuf,
    data: PathBuf,
    owner: String,
}

impl Access {
    pub(super) fn to(settings: &Settings) -> Self {
        Self {
            psql: settings.program("psql"),
            data: settings.data.clone(),
            owner: settings.owner.name.clone(),
        }
    }
}

pub(crate) struct Sensor {
    psql: Child,
    /// The input, the output and the errors of `psql`.
    stream: BufReader<UnixStream>,
    data: PathBuf,
    owner: Owner,
    commits: Commits,
}

impl guard::Sensor for Sensor {
    type Access = Access;

    fn open(access: &Access) -> Result<Self, String> {
        let (data, owner) = (access.data.clone(), Owner::named(&access.owner)?);
        // A server would log each connection that it refuses.
        let postmaster = Postmaster::read(&data, &owner).filter(|it| it.status == "ready");
        let postmaster = postmaster.ok_or("PostgreSQL takes no connections")?;
        let mut psql = owner.command(&access.psql);
        server::begin_session(&mut psql, &data, &postmaster.connection("postgres"), "");
        psql.env("PGAPPNAME", "systole guard");
        let mut connect = || -> io::Result<UnixStream> {
            let (own, other) = UnixStream::pair()?;
            let other = OwnedFd::from(other);
            psql.stdin(other.try_clone()?).stdout(other.try_clone()?);
            psql.stderr(other);
            own.set_read_timeout(Some(PATIENCE)).map(|()| own)
        };
        let stream = BufReader::new(connect().map_err(|error| error.to_string())?);
        let mut sensor = Self {
            psql: owner.spawn(&mut psql)?,
            stream,
            data,
            owner,
            commits: Commits::new(!matches!(Hold::of(postmaster.port).is_on(), Ok(false))),
        };
        // The command has its own ends of the socket, which would hide the end of the process.
        drop(psql);
        sensor.ask::<u32>(OPENING)?;
        Ok(sensor)
    }

    fn sample(&mut self) -> Result<Sample, String> {
        // A smart shutdown waits for every session.
        if Postmaster::read(&self.data, &self.owner).is_some_and(|it| it.status == "stopping") {
            return Err("PostgreSQL is shutting down".to_owned());
        }
        let reading = self.ask("execute sample;")?;
        Ok(self.commits.sample(reading))
    }
}

impl Sensor {
    /// Returns the line that some statements print. Warnings, such as those at a login, are skipped.
    fn ask<T: serde::de::DeserializeOwned>(&mut self, statements: &str) -> Result<T, String> {
        // If `psql` has ended, its last words say why.
        let _ = self
            .stream
            .get_mut()
            .write_all(format!("{statements}\n").as_bytes());
        let mut said = Vec::new();
        loop {
            let start = said.len();
            if !matches!(self.stream.read_until(b'\n', &mut said), Ok(1..)) {
                return Err(
                    match crate::programs::in_one_line(&String::from_utf8_lossy(&said)) {
                        words if words.is_empty() => "PostgreSQL does not answer".to_owned(),
                        words => words,
                    },
                );
            }
            if let Ok(answer) = serde_json::from_slice(&said[start..]) {
                return Ok(answer);
            }
        }
    }
}

impl Drop for Sensor {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.psql.kill().and_then(|()| self.psql.wait());
    }
}
