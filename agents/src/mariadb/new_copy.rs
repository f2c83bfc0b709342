//! Replaces the data directory with a new copy from the primary. That may take hours, so a process of its own does it, and monitors
//! report on it. The old data is set aside, and only when the new copy is complete.

use super::{
    account,
    directory::{Directory, NEW_COPY},
    instance::Instance,
    options::Options,
    rules::succession,
    server::{self, Server},
    settings::{BACKUP, Settings, UNPACK, option},
    sql::Session,
    state::State,
    transfer::{self, Download},
};
use crate::{
    call::{Call, Failure},
    programs::in_seconds,
    replicated::worker,
    scratch::{self, Locked, now_ms},
};
use protocol::copies::Report;
use replication::{
    Record,
    new_copy::{Attempts, Outcome},
};
use serde::{Deserialize, Serialize};
use std::{
    io::Write as _,
    path::{Path, PathBuf},
    process::Stdio,
};

/// The agent's action that does the work.
pub(super) const ACTION: &str = "fetch-copy";

/// A new copy must leave this much room, for the logs that its server writes.
const SPARE_BYTES: u64 = 256 << 20;
/// The time for a step whose duration depends on the size of the database.
const DAYS_S: u64 = 7 * 86_400;
/// The file in which a backup has its position, with the name that it has from MariaDB 11.1 on and with the one before.
const POSITION_FILES: [&str; 2] = ["mariadb_backup_binlog_info", "xtrabackup_binlog_info"];

/// What the worker is to do, and what it has to say.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Job {
    host: String,
    port: u16,
    record: String,
    percent: u8,
    outcome: Option<Result<(), String>>,
}

fn job_file(call: &Call) -> PathBuf {
    scratch::file::<State>(call, ACTION)
}

/// Starts the worker, which fetches a copy from the record's primary at this address.
pub(super) fn begin(
    call: &Call,
    state: &mut Locked<State>,
    (host, port): (String, u16),
    record: &Record,
) -> Result<Report, String> {
    let last: Job = scratch::read(&job_file(call));
    if last
        .record
        .parse()
        .is_ok_and(|it| !succession::continues(&it, record))
    {
        // A new lineage replaces every copy, however well it has followed.
        state.attempts = Attempts::default();
    }
    let job = Job {
        host,
        port,
        record: record.to_string(),
        ..Job::default()
    };
    scratch::write(&job_file(call), &job)?;
    state.fetcher = Some(worker::spawn::<Instance>(call, ACTION)?);
    state.save()?;
    Ok(worker::copying(Some(job.percent)))
}

/// Returns the report on a copy that is being fetched, and notes the outcome of one that has ended. `record` is the record of the
/// primary that serves. A copy from any other primary is given up, because it may have commits that the successor lacks.
pub(super) fn progress(call: &Call, state: &mut State, record: Option<&Record>) -> Option<Report> {
    let is_alive = state.fetcher?.is_alive();
    let job: Job = scratch::read(&job_file(call));
    let source = job.record.parse::<Record>().unwrap_or_default();
    let is_from_primary = record.is_some_and(|it| it.history == source.history);
    if is_alive && is_from_primary {
        return Some(worker::copying(Some(job.percent)));
    }
    worker::cancel(state.fetcher.take());
    state.cannot_truncate = false;
    let outcome = match job.outcome {
        Some(Ok(())) => Outcome::Replaced,
        _ if !is_from_primary => Outcome::Abandoned,
        Some(Err(text)) => Outcome::Failed(text),
        None => Outcome::Failed("the copying was interrupted".to_owned()),
    };
    state.attempts.note_end(outcome, now_ms());
    None
}

/// The worker. It does nothing unless the operation that has started it has also recorded it.
pub(super) fn work(call: &Call) -> Result<(), Failure> {
    let recorded = Locked::<State>::take(call)?.fetcher;
    if !recorded.is_some_and(worker::is_caller) {
        return Ok(());
    }
    let (settings, file) = (Settings::of(call)?, job_file(call));
    let (mut job, new): (Job, _) = (scratch::read(&file), settings.beside(NEW_COPY));
    let outcome = replace(&settings, &new, &mut job, &file);
    job.outcome = Some(outcome.and(Directory::at(&settings, &new).discard()));
    Ok(scratch::write(&file, &job)?)
}

fn replace(settings: &Settings, new: &Path, job: &mut Job, job_file: &Path) -> Result<(), String> {
    let directory = Directory::at(settings, new);
    directory.discard()?;
    directory.create(0o700)?;
    let download = download(settings, new, job, job_file)?;
    let position = position_of(directory, download, settings, job)?;
    // For this step, the program reads only the option file that it has put into the backup.
    let mut prepare = settings.owner.command(&settings.tool(BACKUP)?);
    prepare.arg("--prepare").arg(option("target-dir", new));
    let prepared = settings.owner.output(&mut prepare, in_seconds(DAYS_S));
    prepared.map_err(|why| {
        format!(
            "mariadb-backup cannot prepare the copy: {}",
            last_words(&String::from(why))
        )
    })?;
    directory.note(|notes| {
        notes.record.clone_from(&job.record);
        notes.copied_at = Some(position);
    })?;
    directory.sync()?;
    while let Some(packaged) = Server::find(settings, None) {
        // A large server takes several attempts to shut down.
        let _ = server::end_packaged(&packaged);
    }
    Directory::of(settings).replace_with(new, &Options::read(settings)?)
}

/// Asks the primary for the GTID position of the place in its binary log that a backup names. The backup's own GTID position is wrong if
/// the primary has had another `server_id` at its last commit.
fn position_of(
    copy: Directory,
    download: Download,
    settings: &Settings,
    job: &Job,
) -> Result<String, String> {
    let info = POSITION_FILES.iter().find_map(|name| copy.text(name).ok());
    let info = info.ok_or("the copy does not say at which position it was made")?;
    let record = job.record.parse::<Record>().unwrap_or_default();
    let place = format!("{} {info}", record.history);
    // The agent of release 0.7.0 does not answer, so its server is asked.
    let position = download.ask_position(&place).unwrap_or_else(|_| {
        let (primary, until) = ((&*job.host, record.port), in_seconds(transfer::POSITION_S));
        let mut session = Session::remote(primary, account::USER, &settings.password, until)?;
        transfer::position_at(&mut session, &place)
    });
    position.map_err(|why| format!("cannot ask the primary for the copy's position: {why}"))
}

fn download(
    settings: &Settings,
    new: &Path,
    job: &mut Job,
    job_file: &Path,
) -> Result<Download, String> {
    let mut download = Download::begin((&job.host, job.port), settings)?;
    let expected = download.expected_bytes;
    if Directory::of(settings)
        .room()
        .is_some_and(|free| free < expected + SPARE_BYTES)
    {
        let datadir = settings.datadir.display();
        return Err(format!(
            "there is no room beside {datadir}, whose present data is never deleted"
        ));
    }
    let mut unpack = settings.owner.command(&settings.tool(UNPACK)?);
    unpack.arg("-x").arg("-C").arg(new);
    let unpack = unpack
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    let mut child = settings.owner.spawn(unpack)?;
    let (mut input, mut done) = (child.stdin.take().ok_or("mbstream has no input")?, 0);
    while let Some(chunk) = download.next_chunk()? {
        if input.write_all(&chunk).is_err() {
            break;
        }
        done += chunk.len() as u64;
        let percent = u8::try_from((done * 100 / expected.max(1)).min(99)).unwrap_or(99);
        if std::mem::replace(&mut job.percent, percent) != percent {
            scratch::write(job_file, job)?;
        }
    }
    drop(input);
    let output = child
        .wait_with_output()
        .map_err(|error| error.to_string())?;
    match output.status.success() && download.is_complete {
        true => Ok(download),
        false => Err(format!(
            "mbstream cannot unpack the copy: {}",
            last_words(&String::from_utf8_lossy(&output.stderr))
        )),
    }
}

/// The end of a program's messages, where it says why it has failed.
pub(super) fn last_words(messages: &str) -> String {
    let words = Vec::from_iter(messages.split_whitespace());
    words[words.len().saturating_sub(40)..].join(" ")
}
