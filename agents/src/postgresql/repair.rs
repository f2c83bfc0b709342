//! Rewinds a copy, or replaces it with a new one. That may take hours, so a process of its own does it, and monitors report on it.
//!
//! Nothing that was in the data directory is deleted: a rewind keeps the log that it drops, and a new copy the whole old one.

use super::{
    directory::{self, Directory, SET_ASIDE},
    instance::Instance,
    rules::copy::Remedy,
    server::Server,
    settings::{Settings, beside},
    state::{self, Locked, Phase, Repair, State, now_ms},
    tablespaces,
};
use crate::{
    call::{Call, Failure},
    programs::{self, in_seconds},
    replicated::{comparison, worker},
    selinux,
};
use protocol::copies::{self, Report};
use replication::new_copy::Outcome;
use rustix::fs::{Access, access};
use serde::{Deserialize, Serialize};
use std::{
    fs,
    io::{self, BufRead as _, BufReader},
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _, lchown},
    path::{Path, PathBuf},
    process::Stdio,
};

/// The agent's action that does the work.
pub(super) const ACTION: &str = "repair";

/// A new copy must leave this much room, for the log that arrives with it.
const SPARE_BYTES: u64 = 64 << 20;
/// The time for a step whose duration depends on the size of the database.
const DAYS_S: u64 = 7 * 86_400;

/// What the worker has to say.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct News {
    /// Of a new copy, which may have replaced a rewind that has failed.
    percent: Option<u8>,
    outcome: Option<Result<(), String>>,
}

/// The primary, as far as a repair needs it. The fields are those of [`Repair`].
pub(super) struct Source {
    pub(super) connection: String,
    pub(super) behind_tunnel: Option<(String, u16)>,
    pub(super) slot: String,
    pub(super) system: u64,
    pub(super) log_place: Option<PathBuf>,
}

/// Starts the worker.
pub(super) fn begin(
    call: &Call,
    state: &mut Locked,
    remedy: Remedy,
    source: Source,
) -> Result<Report, String> {
    state::write(&state::file(call, ACTION), &News::default())?;
    state.repair = Some(Repair {
        remedy,
        connection: source.connection,
        behind_tunnel: source.behind_tunnel,
        slot: source.slot,
        system: source.system,
        log_place: source.log_place,
        worker: worker::spawn::<Instance>(call, ACTION)?,
    });
    (state.phase, state.stalled) = (Phase::Idle, None);
    state.replay = Default::default();
    (state.has_all_files, state.missing_file) = (false, None);
    state.save()?;
    Ok(report(remedy, &News::default()))
}

/// Returns the report on a repair that is under way. Notes the outcome of one that has ended.
pub(super) fn progress(call: &Call, state: &mut State) -> Option<Report> {
    let Repair { remedy, worker, .. } = *state.repair.as_ref()?;
    let is_alive = worker.is_alive();
    let news: News = state::read(&state::file(call, ACTION));
    if is_alive {
        return Some(report(remedy, &news));
    }
    cancel(state);
    state.is_on_trial = remedy != Remedy::NewCopy && news.percent.is_none();
    let outcome = match news.outcome {
        Some(Ok(())) if state.is_on_trial => Outcome::Rewound,
        Some(Ok(())) => Outcome::Replaced,
        Some(Err(text)) => Outcome::Failed(text),
        None => Outcome::Failed("its repair was interrupted".to_owned()),
    };
    if outcome == Outcome::Replaced {
        comparison::note_new_copy::<Instance>(call);
    }
    state.attempts.note_end(outcome, now_ms());
    None
}

fn report(remedy: Remedy, news: &News) -> Report {
    match (remedy, news.percent) {
        (Remedy::Rewind(_), None) => Report::of(copies::State::Rewinding),
        _ => worker::copying(news.percent),
    }
}

/// Ends the worker and what it has started.
pub(super) fn cancel(state: &mut State) {
    worker::cancel(state.repair.take().map(|it| it.worker));
}

/// The worker. It does nothing unless the operation that has started it has also recorded it.
pub(super) fn work(call: &Call) -> Result<(), Failure> {
    let repair = Locked::take(call)?.repair.clone();
    let Some(repair) = repair.filter(|it| worker::is_caller(it.worker)) else {
        return Ok(());
    };
    let mut server = Server {
        settings: Settings::of(call)?,
    };
    let primary = repair.behind_tunnel.as_ref();
    server.look_up_password(primary.map(|(host, port)| (&**host, *port)));
    let mut worker = Worker {
        server,
        repair,
        news: News::default(),
        file: state::file(call, ACTION),
    };
    worker.news.outcome = Some(worker.run());
    Ok(state::write(&worker.file, &worker.news)?)
}

struct Worker {
    server: Server,
    repair: Repair,
    news: News,
    /// Where it writes its news.
    file: PathBuf,
}

impl Worker {
    fn run(&mut self) -> Result<(), String> {
        self.server.stop(in_seconds(600))?;
        let failed_rewind = match self.repair.remedy {
            Remedy::NewCopy => None,
            Remedy::Rewind(fork) => match self.rewind(fork) {
                Ok(()) => return Ok(()),
                Err(text) => Some(text),
            },
        };
        self.replace().map_err(|text| match &failed_rewind {
            Some(first) => format!("it cannot be rewound ({first}), and gets no new copy: {text}"),
            None => format!("it gets no new copy: {text}"),
        })
    }

    fn rewind(&self, fork: u64) -> Result<(), String> {
        let Settings { data, owner, .. } = &self.server.settings;
        let directory = Directory::of(&self.server.settings);
        let source = format!("{} dbname=postgres", self.repair.connection);
        // pg_rewind learns the primary's timeline from its last checkpoint. A user who may not ask for one waits for the next.
        let _ = self
            .server
            .ask(&source, &["checkpoint"], in_seconds(DAYS_S));
        let is_current = "select timeline_id = ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int from pg_control_checkpoint()";
        while self
            .server
            .ask(&source, &[is_current], in_seconds(60))?
            .trim()
            != "t"
        {
            std::thread::sleep(100 * programs::MOMENT);
        }
        self.keep_tail(fork)?;
        let mark = directory.rewind_mark();
        self.create(&mark)?;
        let mut rewind = self.server.client("pg_rewind")?;
        rewind.args(["--no-ensure-shutdown", "--source-server", &source, "-D"]);
        owner.output(rewind.arg(data), in_seconds(DAYS_S))?;
        directory.end_restore()?;
        directory.forget_damage()?;
        directory.make_standby()?;
        self.change("remove", &mark, || fs::remove_dir(&mark))
    }

    /// Sets aside what a rewind drops: the log after the fork, and the configuration files.
    fn keep_tail(&self, fork: u64) -> Result<(), String> {
        let owner = &self.server.settings.owner;
        let directory = Directory::of(&self.server.settings);
        let control = directory.control()?;
        let kept = fork.saturating_sub(control.segment_bytes() - 1)..=control.position();
        let segments = directory.segments(&control).into_iter();
        let segments = segments
            .filter(|s| kept.contains(&s.position))
            .map(|s| s.file);
        let others = directory.entries("").into_iter();
        let others = others.filter(|file| file.extension().is_some_and(|e| e == "conf"));
        let files: Vec<PathBuf> = segments.chain(others).collect();
        let sizes = files
            .iter()
            .filter_map(|file| Some(fs::metadata(file).ok()?.len()));
        self.check_room(owner.run(|| Ok(sizes.sum())).unwrap_or(0))?;
        let folder = self.place_aside("-wal");
        self.create(&folder)?;
        let copy = || {
            for file in &files {
                let copy = folder.join(file.file_name().unwrap_or_default());
                fs::copy(file, &copy)?;
                fs::File::open(copy)?.sync_all()?;
            }
            fs::File::open(&folder)?.sync_all()
        };
        owner.run(copy).map_err(cannot("fill", &folder))
    }

    fn replace(&mut self) -> Result<(), String> {
        self.tell(0)?;
        let data = self.server.settings.data.clone();
        if let Some(parent) = data.parent().filter(|parent| !parent.exists()) {
            self.create(parent)?;
        }
        let new = beside(&data, "new-copy");
        let notes = beside(&data, tablespaces::NOTES);
        self.clear_tablespaces(&notes)?;
        self.discard(&new)?;
        self.create(&new)?;
        self.note_tablespaces(&notes)?;
        if let Err(text) = self.fetch(&new) {
            self.clear_tablespaces(&notes)?;
            return self.discard(&new).and(Err(text));
        }
        self.discard(&notes)?;
        let directory = Directory::of(&self.server.settings);
        if !directory.is_empty()? {
            let about = fs::symlink_metadata(&data).map_err(cannot("read", &data))?;
            if about.uid() != self.server.settings.owner.uid {
                return Err(format!("{} belongs to another user", data.display()));
            }
            let aside = self.place_aside("");
            self.change("set aside", &data, || fs::rename(&data, aside))?;
        }
        let mark = directory.rewind_mark();
        self.change("rename", &new, || {
            fs::rename(&new, &data)?;
            // Only a failed rewind has left one.
            let _ = fs::remove_dir(mark);
            Ok(())
        })
    }

    /// Notes the folders that the copy will fill besides its own. A primary that does not tell them is copied all the same.
    fn note_tablespaces(&self, notes: &Path) -> Result<(), String> {
        let source = format!("{} dbname=postgres", self.repair.connection);
        let ask = "select pg_tablespace_location(oid) from pg_tablespace";
        let answer = self.server.ask(&source, &[ask], in_seconds(60));
        let answer = answer.unwrap_or_default();
        let folders = Vec::from_iter(answer.lines().map(Path::new).filter(|it| it.is_absolute()));
        if folders.is_empty() {
            return Ok(());
        }
        self.create(notes)?;
        let owner = &self.server.settings.owner;
        let noted = owner.run(|| tablespaces::note(notes, &folders));
        noted.map_err(cannot("fill", notes))
    }

    /// Removes what an unfinished copy has written into the folders of tablespaces.
    fn clear_tablespaces(&self, notes: &Path) -> Result<(), String> {
        let Settings { data, owner, .. } = &self.server.settings;
        let cleared = owner.run(|| tablespaces::clear(notes, data, in_seconds(DAYS_S)));
        cleared.map_err(cannot("empty the folders named in", notes))?;
        self.discard(notes)
    }

    fn fetch(&mut self, new: &Path) -> Result<(), String> {
        let owner = &self.server.settings.owner;
        let mut backup = self.server.client("pg_basebackup")?;
        backup.args([
            "--checkpoint=fast",
            "--progress",
            "--no-password",
            "--no-manifest",
        ]);
        backup.args(["-d", &self.repair.connection, "--slot", &self.repair.slot]);
        backup
            .arg("-D")
            .arg(new)
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        if let Some(folder) = self.folder_for_log() {
            backup.arg("--waldir").arg(folder);
        }
        let mut child = owner.spawn(&mut backup)?;
        let lines = child.stderr.take().map(|pipe| BufReader::new(pipe).lines());
        let mut complaints = String::new();
        for line in lines.into_iter().flatten().map_while(Result::ok) {
            let Some((done, total)) = kibibytes(&line) else {
                complaints.push_str(&format!(" {line}"));
                continue;
            };
            let has_room = self.check_room(total.saturating_sub(done) << 10);
            let percent = u8::try_from(done * 100 / total.max(1)).unwrap_or(100);
            if let Err(text) = has_room.and_then(|()| self.tell(percent)) {
                // It may have ended just now.
                let _ = child.kill().and_then(|()| child.wait());
                return Err(text);
            }
        }
        if !child.wait().is_ok_and(|status| status.success()) {
            return Err(programs::in_one_line(&complaints));
        }
        let copy = Directory::at(&self.server.settings, new);
        match copy.control()?.system() == self.repair.system {
            true => {
                copy.end_restore()?;
                copy.forget_damage()?;
                copy.make_standby()
            }
            false => Err("the server at the primary's address has another database".to_owned()),
        }
    }

    /// Returns an empty folder for the log of a new copy, on the disk where the old copy has its log, or else where the primary does.
    ///
    /// The server's user says where that is, so root creates nothing there. The old copy keeps its own log.
    fn folder_for_log(&self) -> Option<PathBuf> {
        let own = Directory::of(&self.server.settings).log_place();
        let place = own.as_ref().or(self.repair.log_place.as_ref())?;
        let name = format!("pg_wal-{}", stamp());
        let found = self.server.settings.owner.run(|| {
            let is_empty =
                |folder: &PathBuf| fs::read_dir(folder).is_ok_and(|mut it| it.next().is_none());
            let is_made = |folder: &PathBuf| {
                let made = fs::DirBuilder::new().mode(0o700).create(folder);
                made.map(|()| match folder == place {
                    true => selinux::label_by_policy(folder),
                    false => selinux::label_like(folder, place),
                })
                .is_ok()
            };
            let mut folders = [
                place.clone(),
                place.with_file_name(&name),
                place.join(&name),
            ]
            .into_iter();
            Ok(folders.find(|folder| {
                is_made(folder) || is_empty(folder) && access(folder, Access::WRITE_OK).is_ok()
            }))
        });
        found.ok().flatten()
    }

    fn tell(&mut self, percent: u8) -> Result<(), String> {
        self.news.percent = Some(percent);
        state::write(&self.file, &self.news)
    }

    fn check_room(&self, bytes: u64) -> Result<(), String> {
        let data = &self.server.settings.data;
        let parent = data.parent().unwrap_or(data);
        match directory::room(parent).is_some_and(|free| free < bytes + SPARE_BYTES) {
            true => Err(format!(
                "there is no room in {} beside the present data, which is never deleted",
                parent.display()
            )),
            false => Ok(()),
        }
    }

    fn place_aside(&self, ending: &str) -> PathBuf {
        let name = format!("{SET_ASIDE}{}{ending}", stamp());
        beside(&self.server.settings.data, &name)
    }

    /// Creates a folder for the server's user.
    fn create(&self, folder: &Path) -> Result<(), String> {
        let owner = &self.server.settings.owner;
        self.change("create", folder, || {
            fs::DirBuilder::new().mode(0o700).create(folder)?;
            selinux::label_like(folder, &self.server.settings.data);
            lchown(folder, Some(owner.uid), Some(owner.gid))
        })
    }

    /// Removes what has arrived of a new copy, if anything has.
    fn discard(&self, unfinished: &Path) -> Result<(), String> {
        // In a folder of root, this removes only the content.
        let owner = &self.server.settings.owner;
        let _ = owner.run(|| fs::remove_dir_all(unfinished));
        self.change("remove", unfinished, || match fs::remove_dir(unfinished) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        })
    }

    /// Changes an entry of a folder around the data, so that this survives a loss of power. `work` may run as root, so it must not
    /// follow or enter the entry.
    fn change(
        &self,
        verb: &str,
        entry: &Path,
        work: impl FnOnce() -> io::Result<()> + Send,
    ) -> Result<(), String> {
        let (settings, folder) = (&self.server.settings, entry.parent().unwrap_or(entry));
        let changed = settings.work_in(folder, || {
            work()?;
            fs::File::open(folder)?.sync_all()
        });
        changed.map_err(|error| {
            let is_denied = error.kind() == io::ErrorKind::PermissionDenied;
            let text = cannot(verb, entry)(error);
            match is_denied && settings.may_be_redirected {
                true => format!(
                    "{text}; root does not follow a link that the server's user can change, so pgdata must name the directory itself"
                ),
                false => text,
            }
        })
    }
}

fn stamp() -> String {
    jiff::ZonedDateTime::now()
        .strftime("%Y%m%d-%H%M%S")
        .to_string()
}

fn cannot(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> String {
    let what = format!("cannot {verb} {}", path.display());
    move |error| format!("{what}: {error}")
}

/// Reads a line of `pg_basebackup --progress`: how much has arrived, and how much is expected.
fn kibibytes(line: &str) -> Option<(u64, u64)> {
    let (done, total) = line.split_once(" kB (")?.0.trim().split_once('/')?;
    Some((done.parse().ok()?, total.parse().ok()?))
}
