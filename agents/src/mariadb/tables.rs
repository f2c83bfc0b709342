//! Finds the tables that are not InnoDB, and converts the new ones on the primary.
//!
//! The server's own `enforce_storage_engine` cannot do that. It refuses temporary MEMORY tables in every routine and session whose
//! `sql_mode` has `NO_ENGINE_SUBSTITUTION`, does not bind open sessions, and is not replicated. So a monitor only looks whether a
//! database's folder has changed. A worker then reads the tables' definitions from the files, which waits for no lock of the server.

use super::{
    directory::Directory,
    instance::Instance,
    rules::tables::{self, Engine, HEADER_BYTES, Name, Table},
    server::Server,
    settings::Settings,
    sql::{Session, literal},
    state::State,
};
use crate::{
    call::{Call, Failure},
    programs::{Mishap, in_seconds},
    replicated::worker,
    scratch::{self, now_ms},
};
use nix::libc;
use process::remains::Process;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fs,
    io::{self, Read as _},
    os::unix::fs::{MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    time::Duration,
};

/// The agent's action that does the work.
pub(super) const ACTION: &str = "convert-tables";

/// The file in the data directory with the tables that the agent leaves as they are: those that it found at its first look, those
/// that were made while the service accepted a loss, and those that InnoDB has refused.
const KEPT: &str = "systole-tables.json";
const SYSTEM_DATABASES: [&str; 3] = ["mysql", "sys", "performance_schema"];
/// A change in the same tick of the clock leaves a folder's time as it is, so the folders are read once more.
const LOOKS: u8 = 2;
/// The pause after a look is so many times as long as the look, without its successful conversions.
const PAUSE_FACTOR: u64 = 4;
const PAUSE_AFTER_FAILURE_MS: u64 = 5_000;
/// The kernel has written a file of this age to the disk by itself.
const WRITTEN_BACK: Duration = Duration::from_secs(600);
/// The time for a conversion depends on the size of the table.
const DAYS_S: u64 = 7 * 86_400;

/// It is written by the worker while one runs, and otherwise by the monitors.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Findings {
    /// The tables that are not InnoDB after the last look.
    pub(super) tables: Vec<Table>,
    /// Why the last look has failed.
    pub(super) failure: Option<String>,
    subject: Subject,
    looks_left: u8,
    next_ms: u64,
}

/// A change of any of these calls for another look.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Subject {
    /// The sum of the times at which the databases' folders were changed.
    folders: i64,
    server: Option<Process>,
    converts: bool,
}

impl Findings {
    pub(super) fn read(call: &Call) -> Self {
        scratch::read(&Self::file(call))
    }

    fn file(call: &Call) -> PathBuf {
        scratch::file::<State>(call, "tables")
    }
}

impl Instance {
    /// Starts the worker if the tables may have changed.
    pub(super) fn watch_tables(&mut self) -> Result<(), String> {
        let (call, settings) = (&self.call, &self.settings);
        if self.is_promotion && read_kept(settings).is_none() {
            // Whatever a client creates after this is new.
            return write_kept(settings, &names(&find(settings)?));
        }
        let worker_file = scratch::file::<State>(call, ACTION);
        let is_busy = scratch::read::<Option<Process>>(&worker_file).is_some_and(Process::is_alive);
        if is_busy || !call.is_recurring() || !call.is_managed() {
            return Ok(());
        }
        let subject = Subject {
            folders: on_files(settings, || sum_of_times(&settings.datadir))?,
            server: self.state.process,
            converts: self.is_primary() && !settings.accepts_loss,
        };
        let mut findings = Findings::read(call);
        if (findings.subject.server, findings.subject.converts)
            != (subject.server, subject.converts)
        {
            (findings.failure, findings.next_ms) = (None, 0);
        }
        if findings.subject != subject {
            (findings.subject, findings.looks_left) = (subject, LOOKS);
        }
        if findings.looks_left == 0 || now_ms() < findings.next_ms {
            return Ok(());
        }
        scratch::write(&Findings::file(call), &findings)?;
        scratch::write(&worker_file, &worker::spawn::<Self>(call, ACTION)?)
    }
}

/// The worker. It ends with the server, and a demotion ends its session like any other.
pub(super) fn work(call: &Call) -> Result<(), Failure> {
    let (settings, mut findings) = (Settings::of(call)?, Findings::read(call));
    findings.failure = look(&settings, &mut findings).err();
    if findings.failure.is_some() {
        findings.next_ms = now_ms() + PAUSE_AFTER_FAILURE_MS;
    }
    Ok(scratch::write(&Findings::file(call), &findings)?)
}

fn look(settings: &Settings, findings: &mut Findings) -> Result<(), String> {
    let began_ms = now_ms();
    sync_definitions(settings)?;
    let mut left = find(settings)?;
    let (known, mut kept) = (read_kept(settings), names(&left));
    if let (Some(known), false) = (&known, settings.accepts_loss) {
        kept.retain(|it| known.contains(it));
    }
    let (mut spent_ms, mut is_done) = (now_ms() - began_ms, true);
    let mut tables = Vec::new();
    if !left.is_empty() {
        let server = Server::find(settings, None).ok_or("MariaDB has ended")?;
        let mut session = server.session(settings, in_seconds(6))?;
        session.check_room(in_seconds(6))?;
        let new = tables::to_convert(&left, &kept).into_iter().cloned();
        for table in Vec::from_iter(new.filter(|_| findings.subject.converts)) {
            let began_ms = now_ms();
            match convert(&mut session, &table)? {
                Conversion::Done => {
                    sync_definitions(settings)?;
                    left.retain(|it| *it != table);
                }
                Conversion::Refused => drop(kept.insert(table.name)),
                Conversion::Later => (spent_ms, is_done) = (spent_ms + now_ms() - began_ms, false),
            }
        }
        for table in &left {
            tables.push(with_real_names(&mut session, table)?);
        }
    }
    if known.as_ref() != Some(&kept) {
        write_kept(settings, &kept)?;
    }
    (findings.tables, findings.next_ms) = (tables, now_ms() + PAUSE_FACTOR * spent_ms);
    findings.looks_left = findings.looks_left.saturating_sub(u8::from(is_done));
    Ok(())
}

enum Conversion {
    Done,
    /// InnoDB cannot have this table.
    Refused,
    /// A client is using the table, or the server takes no writes now.
    Later,
}

fn convert(session: &mut Session, table: &Table) -> Result<Conversion, Mishap> {
    /// The errors for a lock that was not granted, a deadlock, a statement that was killed, and a table that is gone.
    const PASSING: [u16; 4] = [1205, 1213, 1317, 1146];
    let table = with_real_names(session, table)?;
    // A demotion sets this before it ends the sessions, so no statement of this one can reach a replica's log.
    let role = session.rows("SELECT @@global.read_only AS is_read_only", in_seconds(6))?;
    if !role
        .iter()
        .any(|it| ["0", "OFF"].contains(&it.text("is_read_only")))
    {
        return Ok(Conversion::Later);
    }
    // Without the strict mode, the server could cut values short.
    let preparation = "SET SESSION sql_log_bin=1, sql_mode='NO_BACKSLASH_ESCAPES,STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION'";
    let statements = [preparation, &table.conversion()];
    let Err(error) = session.attempt(|it| it.run(&statements, in_seconds(DAYS_S))) else {
        eprintln!("the new table {} is InnoDB now", table.label());
        return Ok(Conversion::Done);
    };
    let is_passing = error.code.is_some_and(|it| PASSING.contains(&it));
    eprintln!("cannot convert {}: {}", table.label(), String::from(error));
    // An error with which the session ends says nothing about the table.
    session.run(&["DO 0"], in_seconds(6))?;
    Ok(match is_passing {
        true => Conversion::Later,
        false => Conversion::Refused,
    })
}

/// The tables that are not InnoDB. Their names are those of their files, in which `@` begins the code of a special character.
pub(super) fn find(settings: &Settings) -> Result<Vec<Table>, String> {
    on_files(settings, || {
        let mut tables = Vec::new();
        for file in files(&settings.datadir)? {
            tables.extend(unless_gone(read_table(&file))?.flatten());
        }
        tables.sort();
        Ok(tables)
    })
}

/// The server syncs neither the file that lists a table's partitions nor the options of a database. After a loss of power, a new table
/// with partitions could not be opened, even one of InnoDB.
fn sync_definitions(settings: &Settings) -> Result<(), String> {
    let sync = |file: &Path| {
        let age = fs::metadata(file)?.modified()?.elapsed();
        match age.unwrap_or_default() < WRITTEN_BACK {
            true => open(file)?.sync_all(),
            false => Ok(()),
        }
    };
    on_files(settings, || {
        let mut all = files(&settings.datadir)?;
        all.retain(|it| ["par", "opt"].contains(&&*text(it.extension())));
        all.iter()
            .try_for_each(|it| unless_gone(sync(it)).map(drop))
    })
}

/// Lets the server decode the names of a table's files.
pub(super) fn with_real_names(session: &mut Session, table: &Table) -> Result<Table, Mishap> {
    let mut decode = |name: &String| -> Result<String, Mishap> {
        if !name.contains('@') {
            return Ok(name.clone());
        }
        let name = literal(name);
        let query =
            format!("SELECT CONVERT(CONVERT(_binary{name} USING filename) USING utf8mb4) AS name");
        let row = session.rows(&query, in_seconds(6))?.pop();
        Ok(row.unwrap_or_default().text("name").to_owned())
    };
    Ok(Table {
        name: (decode(&table.name.0)?, decode(&table.name.1)?),
        engine: table.engine,
    })
}

fn read_table(file: &Path) -> io::Result<Option<Table>> {
    let database = text(file.parent().and_then(Path::file_name));
    let table = text(file.file_stem());
    // The server builds a changed table under a name that begins like this.
    if text(file.extension()) != "frm" || table.starts_with("#sql") {
        return Ok(None);
    }
    let mut header = Vec::new();
    open(file)?
        .take(HEADER_BYTES as u64)
        .read_to_end(&mut header)?;
    let engine = header.first_chunk().and_then(Engine::of);
    Ok(engine.map(|engine| Table {
        name: (database, table),
        engine,
    }))
}

/// A pipe in the file's place makes nobody wait.
fn open(file: &Path) -> io::Result<fs::File> {
    let mut options = fs::OpenOptions::new();
    options.read(true).custom_flags(libc::O_NONBLOCK).open(file)
}

/// The files of all databases.
fn files(datadir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for folder in databases(datadir)? {
        for entry in unless_gone(fs::read_dir(folder))?.into_iter().flatten() {
            files.push(entry?.path());
        }
    }
    Ok(files)
}

fn databases(datadir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut folders = Vec::new();
    for entry in unless_gone(fs::read_dir(datadir))?.into_iter().flatten() {
        let path = entry?.path();
        let name = text(path.file_name());
        // The server writes these characters of a database's name as codes.
        let is_other = name.contains(['.', '+', '#']) || SYSTEM_DATABASES.contains(&&*name);
        folders.extend((!is_other && path.is_dir()).then_some(path));
    }
    Ok(folders)
}

fn sum_of_times(datadir: &Path) -> io::Result<i64> {
    let folders = databases(datadir)?;
    let times = folders.iter().flat_map(fs::metadata);
    let times = times.map(|it| it.ctime().wrapping_shl(30) ^ it.ctime_nsec());
    Ok(times.fold(0, i64::wrapping_add))
}

fn names(tables: &[Table]) -> BTreeSet<Name> {
    tables.iter().map(|it| it.name.clone()).collect()
}

fn read_kept(settings: &Settings) -> Option<BTreeSet<Name>> {
    serde_json::from_str(&Directory::of(settings).text(KEPT).ok()?).ok()
}

fn write_kept(settings: &Settings, kept: &BTreeSet<Name>) -> Result<(), String> {
    let options = host::file::Options::synced(0o600).draft("systole-tables.new");
    let file = settings.datadir.join(KEPT);
    let write = || host::file::replace(&file, &*serde_json::to_vec(kept)?, options).map(drop);
    let written = settings.owner.run(write);
    written.map_err(|error| format!("cannot write {}: {error}", file.display()))
}

fn on_files<T: Send>(
    settings: &Settings,
    read: impl FnOnce() -> io::Result<T> + Send,
) -> Result<T, String> {
    let datadir = settings.datadir.display();
    let cannot = |error| format!("cannot read the tables in {datadir}: {error}");
    settings.owner.run(read).map_err(cannot)
}

/// A client may drop a table or a database at any moment.
fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn text(name: Option<&std::ffi::OsStr>) -> String {
    name.unwrap_or_default().to_string_lossy().into_owned()
}
