//! Starts, stops and asks the server on this node.

use super::{
    directory::Directory,
    rules::{
        archive::{self, Archiver},
        connection,
        guarantee::{self, Observed},
        replay::Wait,
        slots::{IdleSlot, LogicalSlot},
        synchronous::Sender,
    },
    settings::{self, Settings},
};
use crate::{
    call::{Call, Failure},
    programs::{self, MOMENT, Mishap, Owner, in_seconds, signal},
    selinux,
};
use host::proc::{self, Entry};
use process::remains::Process;
use rustix::{
    fs::{MemfdFlags, memfd_create},
    process::Signal,
};
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    fs,
    io::{self, Read as _, Seek as _, Write as _},
    os::unix::fs::{OpenOptionsExt as _, fchown, lchown},
    path::Path,
    process::{Child, Command},
    thread,
    time::{Duration, Instant},
};

/// Where both layouts have the server's socket. A boot empties it.
const SOCKETS: &str = "/run/postgresql";
/// How long a server that has written its last checkpoint may wait for standbys to confirm it.
const LAST_CONFIRMATION: Duration = Duration::from_secs(3);

/// How long the consumers of logical slots have to confirm the last changes. A shutdown would wait for them without end.
const LAST_CONSUMPTION: Duration = Duration::from_secs(1);

/// The settings of the agent's own sessions, which must not depend on the defaults of a database or a role.
const SESSION: &str = "-c statement_timeout=0 -c lock_timeout=0 -c idle_in_transaction_session_timeout=0 \
    -c default_transaction_read_only=off -c default_transaction_isolation=read\\ committed -c search_path=pg_catalog -c role=none \
    -c standard_conforming_strings=on -c DateStyle=ISO -c jit=off";
/// The same for a session that may commit. One that has this setting cannot see the server's own value.
const OWN_COMMITS: &str = "-c synchronous_commit=local";
/// The same from version 17 on.
const NEWER_SESSION: &str = "-c transaction_timeout=0";

/// `RELIED_ON` stands for the names of [`guarantee::SETTINGS`].
const FACTS: &str = "select json_build_object(
    'is_standby', pg_is_in_recovery(),
    'position', case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_flush_lsn() end - '0/0',
    'received', coalesce(pg_last_wal_receive_lsn() - '0/0', 0),
    'last_commit', date_trunc('second', pg_last_xact_replay_timestamp())::text,
    'receiver', (select json_build_array(sender_host, coalesce(latest_end_lsn - '0/0', 0))
        from pg_stat_wal_receiver where status = 'streaming'),
    'page_bytes', current_setting('wal_block_size')::int,
    'is_paused', case when pg_is_in_recovery() then pg_is_wal_replay_paused() else false end,
    'has_target', exists (select from unnest('{\"\",_lsn,_name,_time,_xid}'::text[]) kind
        where current_setting('recovery_target' || kind) <> ''),
    'replay_wait', coalesce((select case
            when wait_event in ('RecoveryWalStream', 'RecoveryRetrieveRetryInterval') then 'log'
            when wait_event_type in ('Lock', 'BufferPin') or wait_event ^@ 'RecoveryConflict' then 'readers'
            when wait_event = 'RecoveryApplyDelay' then 'delay' end
        from pg_stat_activity where backend_type = 'startup'), 'other'),
    'limits', (select json_object_agg(name, current_setting(name)::int) from unnest('{max_connections,max_worker_processes,
        max_wal_senders,max_prepared_transactions,max_locks_per_transaction}'::text[]) name),
    'waiting_commits', array(select concat_ws(' ', pid, backend_xid, query_start) from pg_stat_activity
        where wait_event = 'SyncRep' order by query_start),
    'required', current_setting('synchronous_standby_names'),
    'is_checkpointer_asleep', exists (select from pg_stat_activity
        where backend_type = 'checkpointer' and wait_event in ('CheckpointerMain', 'CheckpointWriteDelay')),
    'idle_slots', (select coalesce(json_object_agg(slot_name, json_build_object(
            'is_lost', coalesce(wal_status = 'lost', false), 'position', restart_lsn - '0/0')), '{}')
        from pg_replication_slots where not active and slot_name ~ '^systole_|^archive_systole$'),
    'is_read_only', coalesce((select lower(setting) ~ '^(on|t|y|1)' from pg_file_settings
        where lower(name) = 'default_transaction_read_only' and error is null order by seqno desc limit 1), false),
    'relied_on', json_build_object(
        'running', (select json_object_agg(name, json_build_array(setting, source)) from pg_settings where name = any('{RELIED_ON}')),
        'filed', (select coalesce(json_object_agg(lower(name), setting order by seqno), '{}') from pg_file_settings
            where lower(name) = any('{RELIED_ON}')),
        'inside', array(select json_build_array(case
                when setrole = 0 and setdatabase = 0 then 'ROLE ALL'
                else concat_ws(' IN ', 'ROLE ' || nullif(setrole, 0)::regrole, 'DATABASE ' || quote_ident(datname)) end, item)
            from pg_db_role_setting left join pg_database base on base.oid = setdatabase, unnest(setconfig) item
            where lower(item) ^@ 'synchronous_commit=' order by setdatabase, setrole)),
    'version', current_setting('server_version_num')::int / 10000,
    'timeline_goal', current_setting('recovery_target_timeline'),
    'disk_waiters', array(select pid from pg_stat_activity where backend_type in ('client backend', 'walwriter')
        and (wait_event_type = 'IO' or wait_event_type = 'LWLock' and wait_event in ('WALWrite', 'WALInsert'))),
    'pending', array(select name from pg_settings where case source
        when 'command line' then name ^@ 'max_' else pending_restart and not name ^@ 'recovery_target'
            and (source = 'configuration file' or lower(name) in (select lower(name) from pg_file_settings)) end order by name),
    'archiver', (select json_build_object('is_everywhere', current_setting('archive_mode') = 'always',
            'successes', archived_count, 'failures', failed_count,
            'refused', case when last_failed_time > coalesce(last_archived_time, '-infinity') then last_failed_wal end)
        from pg_stat_archiver where current_setting('archive_mode') <> 'off'),
    'archive_slot', (select coalesce(restart_lsn - '0/0', 0) from pg_replication_slots where slot_name = 'archive_systole'),
    'logical_slots', array(select json_build_object('name', slot_name,
            'is_for_failover', to_jsonb(slot) @> '{\"failover\": true}', 'is_copy', to_jsonb(slot) @> '{\"synced\": true}')
        from pg_replication_slots slot where slot_type = 'logical' and not temporary and wal_status <> 'lost' order by slot_name),
    'senders', (select coalesce(json_object_agg(slot_name || ' ' || application_name, json_build_object(
            'is_streaming', state = 'streaming', 'is_synchronous', sync_state = 'sync',
            'flushed', coalesce(flush_lsn - '0/0', 0), 'replayed', coalesce(replay_lsn - '0/0', 0))), '{}')
        from pg_stat_replication join pg_replication_slots on active_pid = pid))";

/// What a server says about itself.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Facts {
    pub(crate) is_standby: bool,
    /// The position up to which a primary has flushed its log, or a standby has replayed it.
    pub(super) position: u64,
    /// The position up to which a standby has flushed what it has received since its start.
    pub(super) received: u64,
    pub(super) last_commit: Option<String>,
    /// Of a standby that streams: the address of its primary, and the position that this has last reported.
    pub(super) receiver: Option<(String, u64)>,
    /// The size of a page of the log.
    pub(super) page_bytes: u64,
    pub(super) is_paused: bool,
    /// The server was started with a recovery target.
    pub(super) has_target: bool,
    pub(super) replay_wait: Wait,
    /// The settings that a standby must not have lower than its primary.
    pub(super) limits: BTreeMap<String, u64>,
    /// A name for each commit that waits for standbys.
    pub(super) waiting_commits: Vec<String>,
    /// The value of `synchronous_standby_names`.
    pub(super) required: String,
    /// Commits begin to wait for standbys only once the checkpointer has reloaded the settings, which it does not do while it works.
    pub(super) is_checkpointer_asleep: bool,
    /// The agent's slots that nobody uses, by their names.
    pub(super) idle_slots: BTreeMap<String, IdleSlot>,
    /// The configuration makes the transactions of clients read-only.
    pub(super) is_read_only: bool,
    pub(super) relied_on: Observed,
    /// The major version.
    pub(super) version: u32,
    /// The value of `recovery_target_timeline`.
    pub(super) timeline_goal: String,
    /// The processes of clients, and the writer of the log, that wait for the disk or for the log.
    pub(super) disk_waiters: Vec<i32>,
    /// The settings that take effect at the next start, and the limits that a standby has taken from its primary.
    pub(super) pending: Vec<String>,
    /// `None`: the log is not archived.
    pub(super) archiver: Option<Archiver>,
    /// The position from which [`archive::SLOT`] keeps the log, if there is that slot.
    pub(super) archive_slot: Option<u64>,
    pub(super) logical_slots: Vec<LogicalSlot>,
    /// By the names of slot and application, with a space between them.
    pub(super) senders: BTreeMap<String, Sender>,
}

impl Facts {
    /// Whether a standby streams, and has all that its primary had when it last said so.
    pub(super) fn has_received_all(&self) -> bool {
        let written = self.receiver.as_ref().map(|(_, written)| *written);
        written.is_some_and(|written| self.received.max(self.position) >= written)
    }

    /// How far a standby that streams has yet to replay.
    pub(crate) fn lag_bytes(&self) -> Option<u64> {
        let (_, written) = self.receiver.as_ref()?;
        Some(self.received.max(*written).saturating_sub(self.position))
    }
}

/// The content of `postmaster.pid`, while that process runs.
#[derive(Clone, Debug)]
pub(super) struct Postmaster {
    pub(super) pid: i32,
    /// Seconds since the epoch.
    pub(super) started_s: u64,
    pub(super) port: u16,
    /// The directory of its socket, or else an address.
    host: String,
    /// `starting`, `ready`, `stopping`, or `standby` for one that takes no connections.
    pub(super) status: String,
}

impl Postmaster {
    /// Reads the file, which a server that has crashed leaves behind.
    pub(super) fn read(data: &Path, owner: &Owner) -> Option<Self> {
        let bytes = owner.read(&data.join("postmaster.pid")).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        let line = |number: usize| text.lines().nth(number).unwrap_or_default().trim();
        let host = [line(4), line(5)].into_iter().find(|host| !host.is_empty());
        Some(Self {
            pid: line(0).parse().ok()?,
            started_s: line(2).parse().unwrap_or(0),
            port: line(3).parse().unwrap_or(0),
            host: host.unwrap_or_default().replace('*', "localhost"),
            status: line(7).to_owned(),
        })
    }

    /// The connection string for one of its databases.
    pub(super) fn connection(&self, database: &str) -> String {
        let port = self.port.to_string();
        connection::written([("host", &*self.host), ("port", &port), ("dbname", database)])
    }
}

/// Has `psql` connect with the settings of the agent's sessions, print only values, and end at the first error.
pub(super) fn begin_session(psql: &mut Command, data: &Path, connection: &str, options: &str) {
    let is_new = settings::version(data).is_some_and(|version| version >= 17);
    let newer = if is_new { NEWER_SESSION } else { "" };
    psql.env("PGOPTIONS", format!("{SESSION} {newer} {options}"));
    psql.args(["-XAtqw", "-v", "ON_ERROR_STOP=1", "-d", connection]);
}

#[derive(Clone, Debug)]
pub(crate) struct Server {
    pub(super) settings: Settings,
}

impl Server {
    /// The server of Debian's agent, whose parameters have the same names.
    pub(crate) fn of_pgsql(call: &Call) -> Result<Self, Failure> {
        Settings::of(call).map(|settings| Self { settings })
    }

    pub(super) fn postmaster(&self) -> Option<Postmaster> {
        let Settings { data, owner, .. } = &self.settings;
        Postmaster::read(data, owner).filter(|it| {
            is_of(it.pid, data, self.settings.only_user()) && !programs::is_doomed(it.pid)
        })
    }

    /// Runs statements, each in its own transaction, whatever the user's own settings are.
    pub(super) fn sql(&self, statements: &[&str], until: Instant) -> Result<String, Mishap> {
        self.sql_in("postgres", statements, until)
    }

    /// The same in any database.
    pub(super) fn sql_in(
        &self,
        database: &str,
        statements: &[&str],
        until: Instant,
    ) -> Result<String, Mishap> {
        self.run(self.session(database, OWN_COMMITS)?, statements, until)
    }

    /// A `psql` for a database of the server on this node.
    pub(super) fn session(&self, database: &str, options: &str) -> Result<Command, Mishap> {
        let postmaster = self.postmaster();
        let postmaster =
            postmaster.ok_or(Mishap::Failed("the server is not running".to_owned()))?;
        let (mut psql, connection) = (self.command("psql"), postmaster.connection(database));
        begin_session(&mut psql, &self.settings.data, &connection, options);
        Ok(psql)
    }

    /// Runs statements on the primary.
    pub(super) fn ask(
        &self,
        connection: &str,
        statements: &[&str],
        until: Instant,
    ) -> Result<String, Mishap> {
        let mut psql = self.client("psql").map_err(Mishap::Failed)?;
        begin_session(&mut psql, &self.settings.data, connection, OWN_COMMITS);
        self.run(psql, statements, until)
    }

    fn run(
        &self,
        mut psql: Command,
        statements: &[&str],
        until: Instant,
    ) -> Result<String, Mishap> {
        psql.args(statements.iter().flat_map(|statement| ["-c", statement]));
        self.settings.owner.output(&mut psql, until)
    }

    pub(crate) fn facts(&self, until: Instant) -> Result<Facts, Mishap> {
        let names = guarantee::SETTINGS.map(|(name, _)| name).join(",");
        let question = FACTS.replace("RELIED_ON", &names);
        let text = self.run(self.session("postgres", "")?, &[&question], until)?;
        serde_json::from_str(&text)
            .map_err(|e| Mishap::Failed(format!("cannot read '{text}': {e}")))
    }

    pub(super) fn command(&self, program: &str) -> Command {
        self.settings.owner.command(&self.settings.program(program))
    }

    /// A program that connects to the primary. It gets the secrets where other users cannot read them.
    pub(super) fn client(&self, program: &str) -> Result<Command, String> {
        let (mut command, options) = (
            self.command(program),
            self.settings.connection_options.clone()?,
        );
        command.envs(options.any_password().map(|it| ("PGPASSWORD", it)));
        if let Some(text) = options.service_file() {
            command
                .stdin(self.private_input(program, text.as_bytes())?)
                .env("PGSERVICEFILE", "/proc/self/fd/0")
                .env("PGSERVICE", connection::SERVICE);
        }
        Ok(command)
    }

    /// A file in memory, which a program that has it as its input can open as `/proc/self/fd/0`.
    pub(super) fn private_input(&self, program: &str, bytes: &[u8]) -> Result<fs::File, String> {
        let file = self.settings.owner.run(|| {
            let mut file = fs::File::from(memfd_create("input", MemfdFlags::CLOEXEC)?);
            file.write_all(bytes).map(|()| file)
        });
        file.map_err(|error| format!("cannot pass secrets to {program}: {error}"))
    }

    /// Whether the server's `restore_command` finds a file. Without that command, it is not known.
    pub(super) fn is_in_archive(&self, file: &str) -> Option<bool> {
        let Settings { data, owner, .. } = &self.settings;
        let template = self
            .configured("restore_command")
            .filter(|it| !it.is_empty())?;
        let path = "pg_wal/systole.fetched";
        let mut shell = owner.command(Path::new("/bin/sh"));
        shell
            .args(["-c", &archive::command(&template, file, path)])
            .current_dir(data);
        let has_succeeded = owner.output(&mut shell, in_seconds(5)).is_ok();
        Some(owner.run(|| fs::remove_file(data.join(path))).is_ok() && has_succeeded)
    }

    /// Whether the log of a server that does not run has whole records from one position to another.
    pub(super) fn has_log(&self, timeline: u32, (from, to): (u64, u64), until: Instant) -> bool {
        let [from, to] = [from, to].map(|at| format!("{:X}/{:X}", at >> 32, at & 0xFFFF_FFFF));
        let mut dump = self.command("pg_waldump");
        dump.args([
            "--quiet",
            "-t",
            &timeline.to_string(),
            "-s",
            &from,
            "-e",
            &to,
            "-p",
        ]);
        dump.arg(self.settings.data.join("pg_wal"));
        self.settings.owner.output(&mut dump, until).is_ok()
    }

    /// The process with this word in its title, such as `startup` for the one that replays the log.
    pub(super) fn process(&self, kind: &str) -> Option<i32> {
        self.titled(|title| title.split([' ', '\0']).take(3).any(|word| word == kind))
    }

    /// Whether the title of a standby's receiver says that it streams. That costs much less than a question.
    pub(super) fn seems_to_stream(&self) -> bool {
        let says_so = |title: &str| title.contains("walreceiver") && title.contains("streaming");
        self.titled(says_so).is_some()
    }

    fn titled(&self, is_meant: impl Fn(&str) -> bool) -> Option<i32> {
        let children = proc::below(self.postmaster()?.pid).into_iter();
        let title = |pid: i32| Entry::of(pid).text("cmdline").unwrap_or_default();
        children
            .map(|(pid, _)| pid)
            .find(|pid| is_meant(&title(*pid)))
    }

    /// Ends the sessions of a standby's clients. A replay that is waiting for one does not read a changed setting.
    pub(super) fn end_readers(&self) {
        let end = "select pg_terminate_backend(pid) from pg_stat_activity \
                   where backend_type = 'client backend' and pid <> pg_backend_pid() and pg_is_in_recovery()";
        // The caller sees whether the replay goes on.
        let _ = self.sql(&[end], in_seconds(5));
    }

    /// Says where the configuration has a mistake for which the server ignores all of it at a reload.
    pub(super) fn unreadable_setting(&self) -> Option<String> {
        let mistake = "select concat(error, ' in line ' || sourceline || ' of ' || sourcefile) from pg_file_settings \
                       where error is not null and name is null or error ^@ 'unrecognized' order by seqno limit 1";
        let mistake = self.sql(&[mistake], in_seconds(5)).ok()?;
        Some(programs::in_one_line(&mistake)).filter(|text| !text.is_empty())
    }

    /// Overrides some settings, and has the server reload them if that is a change.
    pub(super) fn set(&self, settings: &[(&str, Option<&str>)]) -> Result<(), String> {
        if Directory::of(&self.settings).set(settings)? {
            self.reload();
        }
        Ok(())
    }

    pub(super) fn reload(&self) {
        if let Some(postmaster) = self.postmaster() {
            signal(postmaster.pid, Signal::HUP);
        }
    }

    /// The value that the configuration has for a setting.
    pub(super) fn configured(&self, name: &str) -> Option<String> {
        let mut postgres = self.postgres(&["-C".to_owned(), name.to_owned()]);
        let value = self.settings.owner.output(&mut postgres, in_seconds(10));
        Some(value.ok()?.trim().to_owned())
    }

    /// Fails if the server would refuse its configuration files at its next start.
    pub(super) fn check_configuration(&self) -> Result<(), String> {
        let mut postgres = self.postgres(&["-C", "port", "--log_line_prefix="].map(str::to_owned));
        match self.settings.owner.output(&mut postgres, in_seconds(10)) {
            Err(Mishap::Failed(text)) => Err(super::rules::overrides::mistakes(&text)),
            _ => Ok(()),
        }
    }

    fn postgres(&self, options: &[String]) -> Command {
        let Settings { data, config, .. } = &self.settings;
        let mut postgres = self.command("postgres");
        postgres.args(options).arg("-D").arg(data);
        if let Some(file) = config {
            postgres.arg(format!("--config-file={}", file.display()));
            postgres.arg(format!("--data-directory={}", data.display()));
        }
        postgres
    }

    /// Starts the server. Returns when it is ready, or is still replaying its log at `until`.
    pub(super) fn start(&self, options: &[String], until: Instant) -> Result<(), String> {
        let Settings {
            data, owner, log, ..
        } = &self.settings;
        Directory::of(&self.settings).check_tablespaces()?;
        // After a crash, the id in the file may be that of another process by now.
        kill_all(data, self.settings.only_user(), in_seconds(10))?;
        self.check_no_doomed_process()?;
        let _ = owner.run(|| fs::remove_file(data.join("postmaster.pid")));
        if fs::create_dir(SOCKETS).is_ok() {
            selinux::label_by_policy(SOCKETS.as_ref());
            lchown(SOCKETS, Some(owner.uid), Some(owner.gid))
                .map_err(|error| format!("cannot hand over {SOCKETS}: {error}"))?;
        }
        self.create_statistics_folder();
        let cannot = |error: io::Error| format!("cannot write {}: {error}", log.display());
        let mut output = self.open_log().map_err(cannot)?;
        if *log == settings::beside(data, "log") {
            // At every start, because `restorecon` gives this file the label of its directory.
            let _ = owner.run(|| {
                selinux::label_like(log, data);
                Ok(())
            });
        }
        let begins_at = output.seek(io::SeekFrom::End(0)).map_err(cannot)?;
        self.restore(guarantee::COMMIT)?;
        let mut postgres = self.postgres(options);
        postgres.args(guarantee::options());
        postgres.stdout(output.try_clone().map_err(cannot)?);
        programs::in_own_session(postgres.stderr(output));
        match self.survives(owner.spawn(&mut postgres)?, until) {
            true => Ok(()),
            false => Err(format!(
                "PostgreSQL does not start: {}; see {}",
                self.complaint(begins_at),
                log.display()
            )),
        }
    }

    /// Fails while a killed process of an earlier server may still finish a write.
    pub(super) fn check_no_doomed_process(&self) -> Result<(), String> {
        let data = &self.settings.data;
        match processes(data, self.settings.only_user())
            .into_iter()
            .find(|pid| programs::is_doomed(*pid))
        {
            Some(pid) => Err(format!(
                "process {pid} of the former server still waits for the disk of {}",
                data.display()
            )),
            None => Ok(()),
        }
    }

    /// Up to version 14, Debian has that folder below `/run`, and only its own `pg_ctlcluster` creates it.
    fn create_statistics_folder(&self) {
        let is_old = settings::version(&self.settings.data).is_some_and(|version| version < 15);
        if let Some(folder) = is_old
            .then(|| self.configured("stats_temp_directory"))
            .flatten()
        {
            // If this fails, the server says so.
            let _ = self
                .settings
                .owner
                .run(|| fs::create_dir_all(self.settings.data.join(folder)));
        }
    }

    fn survives(&self, mut child: Child, until: Instant) -> bool {
        while matches!(child.try_wait(), Ok(None)) {
            let is_up = |it: Postmaster| {
                ["ready", "standby"].contains(&&*it.status) || Instant::now() >= until
            };
            if self.postmaster().is_some_and(is_up) {
                return true;
            }
            thread::sleep(MOMENT);
        }
        false
    }

    fn open_log(&self) -> io::Result<fs::File> {
        let Settings { owner, log, .. } = &self.settings;
        let mut options = fs::OpenOptions::new();
        options.append(true).mode(0o640);
        let as_owner = owner.run(|| options.clone().create(true).open(log));
        as_owner.or_else(|error| {
            // The folder may be root's. A file that must be new is never a link.
            let create = |log| options.create_new(true).open(log).ok();
            let new = self.settings.log_for_root().and_then(create).ok_or(error)?;
            fchown(&new, Some(owner.uid), Some(owner.gid))?;
            Ok(new)
        })
    }

    /// What the log says about the end of a server that began to write there.
    fn complaint(&self, begins_at: u64) -> String {
        let bytes = self.settings.owner.run(|| {
            let (mut log, mut bytes) = (fs::File::open(&self.settings.log)?, Vec::new());
            log.seek(io::SeekFrom::Start(begins_at))?;
            log.take(1 << 20).read_to_end(&mut bytes)?;
            Ok(bytes)
        });
        let text = String::from_utf8_lossy(bytes.as_deref().unwrap_or_default());
        let is_grave = |line: &&str| line.contains("FATAL:") || line.contains("PANIC:");
        let line = text.lines().rfind(is_grave).or(text.lines().next_back());
        let line = line.unwrap_or("it has ended without a word");
        match line.split_once("Future log output will appear in ") {
            Some((_, place)) => format!("its reason is in {}", place.trim_end_matches('.')),
            None => programs::in_one_line(line),
        }
    }

    /// The processes that send changes to the consumers of logical slots.
    fn consumers(&self) -> Vec<Process> {
        if Directory::of(&self.settings)
            .notes()
            .logical_slots
            .is_empty()
        {
            return Vec::new();
        }
        let active =
            "select active_pid from pg_replication_slots where slot_type = 'logical' and active";
        let pids = self.sql(&[active], in_seconds(1)).unwrap_or_default();
        let pids = pids.lines().filter_map(|pid| pid.parse().ok());
        let own = pids.filter(|pid| is_of(*pid, &self.settings.data, self.settings.only_user()));
        own.filter_map(Process::with_id).collect()
    }

    /// Shuts the server down. From `until` on, it no longer gets the time to write a checkpoint, which loses no commit.
    pub(super) fn stop(&self, until: Instant) -> Result<(), String> {
        if let Some(Postmaster { pid, .. }) = self.postmaster() {
            let consumers = self.consumers();
            signal(pid, Signal::INT);
            let has_ended = || Process::with_id(pid).is_none();
            let is_consuming = || consumers.iter().any(|it| it.is_alive());
            if !programs::wait(until.min(Instant::now() + LAST_CONSUMPTION), || {
                !is_consuming()
            }) {
                let left = consumers.iter().filter(|it| it.is_alive());
                left.for_each(|it| signal(it.id(), Signal::TERM));
            }
            let mut has_checkpoint = false;
            while !programs::wait(until.min(Instant::now() + LAST_CONFIRMATION), has_ended)
                && !has_checkpoint
                && Instant::now() < until
            {
                let control = Directory::of(&self.settings).control();
                has_checkpoint = control.is_ok_and(|control| control.is_shut_down());
            }
        }
        kill_all(
            &self.settings.data,
            self.settings.only_user(),
            in_seconds(10),
        )
    }
}

fn processes(data: &Path, owner: Option<&Owner>) -> Vec<i32> {
    let pids = proc::all().map(|it| it.pid());
    pids.filter(|pid| is_of(*pid, data, owner)).collect()
}

/// Ends every process of the server of a data directory at once. With an `owner`, it spares those of other users.
///
/// A killed process that waits for a hung disk counts as ended, because it can answer no client any more (safety.md, 38).
pub(super) fn kill_all(data: &Path, owner: Option<&Owner>, until: Instant) -> Result<(), String> {
    let all = || {
        Vec::from_iter(
            processes(data, owner)
                .into_iter()
                .filter(|pid| !programs::is_doomed(*pid)),
        )
    };
    for (kind, until) in [(Signal::QUIT, in_seconds(2)), (Signal::KILL, until)] {
        let have_ended = || {
            let left = all();
            left.iter().for_each(|pid| signal(*pid, kind));
            left.is_empty()
        };
        if programs::wait(until, have_ended) {
            // Most waits for a disk end in a moment.
            programs::wait(in_seconds(1), || processes(data, owner).is_empty());
            return Ok(());
        }
    }
    Err(format!(
        "processes of PostgreSQL cannot be killed: {:?}",
        all()
    ))
}

/// All processes of a server work in its data directory. One that has just been started has it on its command line.
fn is_of(pid: i32, data: &Path, owner: Option<&Owner>) -> bool {
    let process = Entry::of(pid);
    let was_given_it = || {
        let words = process.arguments();
        let names_it =
            |[option, value]: &[std::ffi::OsString; 2]| option == "-D" && value == data.as_os_str();
        words.array_windows().any(names_it) && !words.iter().any(|word| word == "-C")
    };
    let runs_as = |owner: &Owner| process.status().is_some_and(|it| it.uid == owner.uid);
    matches!(process.name().as_deref(), Some("postgres" | "postmaster"))
        && owner.is_none_or(runs_as)
        && (process.working_directory().is_some_and(|it| it == data) || was_given_it())
}
