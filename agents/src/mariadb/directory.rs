//! The data directory, and the notes that the agent keeps in it.

use super::{options::Options, settings::Settings};
use crate::selinux;
use replication::Record;
use serde::{Deserialize, Serialize};
use std::{
    fs,
    io::{self, Read as _, Seek as _, SeekFrom},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, lchown},
    path::{Path, PathBuf},
};

/// The file with the [`Notes`].
const NOTES: &str = "systole-copy.json";
/// How the names of the relay log's files begin.
pub(super) const RELAY_LOG: &str = "systole-relay";
/// The file in which the agent's server keeps the configuration of its replication.
pub(super) const SOURCE_FILE: &str = "systole-master.info";
/// At every start, a server creates an index whose name is this and the name of that file.
const SOURCE_INDEX: &str = "multi-";

const SET_ASIDE: &str = "set-aside-";

/// The ending of the directory beside the data that receives a new copy.
pub(super) const NEW_COPY: &str = "new-copy";

/// The folders that a new installation has.
const SYSTEM_FOLDERS: [&str; 4] = ["mysql", "sys", "performance_schema", "lost+found"];

/// What the agent knows about a copy. A later version can add fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Notes {
    /// The last record that the copy has seen as the primary, or as one of that primary's replicas.
    pub(super) record: String,
    /// The position of a new copy, until its server has been told.
    pub(super) copied_at: Option<String>,
    /// Why the copy cannot follow a primary any more.
    pub(super) divergence: Option<String>,
    /// The copy has been a primary with a filter on its binary log, since the other copies were last replaced.
    pub(super) has_filtered: bool,
    /// The events that the last primary had disabled.
    pub(super) disabled_events: Vec<(String, String)>,
}

impl Notes {
    pub(super) fn record(&self) -> Option<Record> {
        self.record.parse().ok()
    }
}

/// What a data directory holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// It is missing or empty.
    Nothing,
    /// It is as the package has installed it.
    Pristine,
    Data,
}

#[derive(Clone, Copy)]
pub(super) struct Directory<'s> {
    settings: &'s Settings,
    path: &'s Path,
}

impl<'s> Directory<'s> {
    pub(super) fn of(settings: &'s Settings) -> Self {
        Self::at(settings, &settings.datadir)
    }

    pub(super) fn at(settings: &'s Settings, path: &'s Path) -> Self {
        Self { settings, path }
    }

    pub(super) fn content(self) -> Result<Content, String> {
        let look = || {
            let entries = match list(self.path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
                entries => entries?,
            };
            let is_own = |entry: &PathBuf| {
                let name = name_of(entry);
                let is_unused = || {
                    name == "test"
                        && list(entry).is_ok_and(|all| all.iter().all(|it| it.ends_with("db.opt")))
                };
                // A user's home has folders such as `.cache`.
                SYSTEM_FOLDERS.contains(&&*name) || name.starts_with('.') || is_unused()
            };
            Ok(match entries.iter().filter(|it| it.is_dir()).all(is_own) {
                false => Content::Data,
                true if self.path.join("mysql").is_dir() => Content::Pristine,
                true if entries.iter().all(is_own) => Content::Nothing,
                true => Content::Data,
            })
        };
        self.settings
            .owner
            .run(look)
            .map_err(cannot("read", self.path))
    }

    /// Returns nothing for a directory that the agent has never run.
    pub(super) fn notes(self) -> Option<Notes> {
        let text = self.settings.owner.read(&self.path.join(NOTES)).ok()?;
        let mut notes: Notes = serde_json::from_slice(&text).ok()?;
        if self.is_wiped() {
            notes.divergence = Some("its files have been deleted".to_owned());
        }
        Some(notes)
    }

    /// Whether the system tables are missing. A running server still answers then.
    pub(super) fn is_wiped(self) -> bool {
        let about = fs::symlink_metadata(self.path.join("mysql"));
        about.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    }

    /// Changes the notes in one step that survives a loss of power.
    pub(super) fn note(self, change: impl FnOnce(&mut Notes)) -> Result<(), String> {
        let old = self.notes();
        let mut notes = old.clone().unwrap_or_default();
        change(&mut notes);
        if old.as_ref() == Some(&notes) {
            return Ok(());
        }
        let (file, options) = (
            self.path.join(NOTES),
            host::file::Options::synced(0o600).draft("systole.new"),
        );
        let write = || host::file::replace(&file, &*serde_json::to_vec(&notes)?, options).map(drop);
        self.settings
            .owner
            .run(write)
            .map_err(cannot("write", &file))
    }

    /// Whether a server that the agent has not started has run here since the agent has last accepted the directory. Such a server may
    /// have changed the data without writing a binary log.
    pub(super) fn has_had_other_server(self) -> Result<bool, String> {
        let traces = self.settings.owner.run(|| self.traces_of_other_servers());
        Ok(!traces.map_err(cannot("read", self.path))?.is_empty())
    }

    /// Accepts whatever other servers have done to the data.
    pub(super) fn forget_other_servers(self) -> Result<(), String> {
        let remove = || {
            let traces = self.traces_of_other_servers()?;
            traces.iter().try_for_each(fs::remove_file)?;
            match traces.is_empty() {
                true => Ok(()),
                false => fs::File::open(self.path)?.sync_all(),
            }
        };
        self.settings
            .owner
            .run(remove)
            .map_err(cannot("change", self.path))
    }

    fn traces_of_other_servers(self) -> io::Result<Vec<PathBuf>> {
        let mut files = list(self.path)?;
        files.retain(|file| {
            let name = name_of(file);
            name.strip_prefix(SOURCE_INDEX)
                .is_some_and(|rest| rest != SOURCE_FILE)
                && file.is_file()
        });
        Ok(files)
    }

    /// The text of a file in the directory.
    pub(super) fn text(self, name: &str) -> io::Result<String> {
        let bytes = self.settings.owner.read(&self.path.join(name))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// The bytes of a file in the directory, from an offset to its end.
    pub(super) fn bytes_from(self, name: &str, offset: u64) -> io::Result<Vec<u8>> {
        self.settings.owner.run(|| {
            let (mut options, mut bytes) = (fs::OpenOptions::new(), Vec::new());
            let options = options.read(true).custom_flags(nix::libc::O_NONBLOCK);
            let mut file = options.open(self.path.join(name))?;
            let length = file.metadata()?.len().saturating_sub(offset);
            file.seek(SeekFrom::Start(offset))?;
            file.take(length).read_to_end(&mut bytes).map(|_| bytes)
        })
    }

    /// The names of the relay log's files, from the oldest to the newest.
    pub(super) fn relay_files(self) -> Result<Vec<String>, String> {
        let name = format!("{RELAY_LOG}.index");
        let index = self
            .text(&name)
            .map_err(cannot("read", &self.path.join(&name)))?;
        Ok(index.lines().map(|it| name_of(Path::new(it))).collect())
    }

    /// Writes to the disk what the replica has received while it did not sync its relay log.
    pub(super) fn sync_relay_log(self) -> Result<(), String> {
        let files = self.relay_files()?;
        let sync = || {
            files
                .iter()
                .try_for_each(|name| match fs::File::open(self.path.join(name)) {
                    // The server has applied and removed the file.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                    file => file?.sync_all(),
                })
        };
        self.settings
            .owner
            .run(sync)
            .map_err(cannot("sync the relay log in", self.path))
    }

    /// Writes every file to the disk.
    pub(super) fn sync(self) -> Result<(), String> {
        let sync = || walk(self.path, &mut |path| fs::File::open(path)?.sync_all());
        self.settings
            .owner
            .run(sync)
            .map_err(cannot("sync", self.path))
    }

    /// About how large a backup would be. It has no logs, and those are files outside the folders of the databases.
    pub(super) fn backup_bytes(self) -> u64 {
        let mut bytes = 0;
        let mut add = |path: &Path| {
            let is_log = path.parent() == Some(self.path) && !name_of(path).starts_with("ibdata");
            bytes += fs::metadata(path).map_or(0, |it| it.len()) * u64::from(!is_log);
            Ok(())
        };
        // An estimate that is too low does no harm.
        let _ = self.settings.owner.run(|| walk(self.path, &mut add));
        bytes
    }

    /// Creates the directory for the server's user, unless it exists.
    pub(super) fn create(self, mode: u32) -> Result<(), String> {
        let Settings { owner, datadir, .. } = self.settings;
        self.change("create", || {
            match fs::DirBuilder::new().mode(mode).create(self.path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
                Err(error) => Err(error),
                Ok(()) => {
                    match self.path == self.settings.beside(NEW_COPY) {
                        true => selinux::label_like(self.path, datadir),
                        false => selinux::label_by_policy(self.path),
                    }
                    lchown(self.path, Some(owner.uid), Some(owner.gid))
                }
            }
        })
    }

    /// Removes a directory that the agent has made for an unfinished copy.
    pub(super) fn discard(self) -> Result<(), String> {
        // In a folder of root, this removes only the content.
        let _ = self.settings.owner.run(|| fs::remove_dir_all(self.path));
        self.change("remove", || match fs::remove_dir(self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        })
    }

    /// Puts a new copy in the place of the data directory, which is set aside with its binary log.
    pub(super) fn replace_with(self, new: &Path, options: &Options) -> Result<(), String> {
        let ending = format!(
            "{SET_ASIDE}{}",
            jiff::ZonedDateTime::now().strftime("%Y%m%d-%H%M%S")
        );
        self.set_outer_log_aside(options, &ending)?;
        self.change("replace", || {
            if let Ok(old) = fs::symlink_metadata(self.path) {
                // Clients may have to reach a socket in the data directory.
                let _ = self
                    .settings
                    .owner
                    .run(|| fs::set_permissions(new, old.permissions()));
                if fs::remove_dir(self.path).is_err() {
                    fs::rename(self.path, self.settings.beside(&ending))?;
                }
            }
            fs::rename(new, self.path)
        })
    }

    /// A binary log outside the data directory describes the old data, so the new copy must not find it.
    fn set_outer_log_aside(self, options: &Options, ending: &str) -> Result<(), String> {
        for name in ["log-bin", "log-bin-index"]
            .iter()
            .filter_map(|it| options.value(it))
        {
            let log = self.path.join(name).with_extension("");
            let Some(folder) = log.parent().filter(|it| !it.starts_with(self.path)) else {
                continue;
            };
            let aside = log.with_extension(ending);
            let move_files = || {
                let is_part = |file: &PathBuf| {
                    file.is_file() && name_of(file).starts_with(&format!("{}.", name_of(&log)))
                };
                for file in list(folder)?.into_iter().filter(is_part) {
                    fs::create_dir_all(&aside)?;
                    fs::rename(&file, aside.join(name_of(&file)))?;
                }
                fs::File::open(folder)?.sync_all()
            };
            self.settings
                .owner
                .run(move_files)
                .map_err(cannot("set aside", &log))?;
        }
        Ok(())
    }

    /// The data directories that new copies have replaced.
    pub(super) fn set_aside(self) -> Vec<PathBuf> {
        let start = name_of(&self.settings.beside(SET_ASIDE));
        let all = self.path.parent().and_then(|parent| list(parent).ok());
        all.into_iter()
            .flatten()
            .filter(|it| name_of(it).starts_with(&start))
            .collect()
    }

    /// The free bytes of the file system around the directory.
    pub(super) fn room(self) -> Option<u64> {
        let about = rustix::fs::statvfs(self.path.parent()?).ok()?;
        Some(about.f_bavail.saturating_mul(about.f_frsize))
    }

    /// Whether the disk has so little room that commits wait for more.
    pub(super) fn is_full(self) -> bool {
        self.room().is_some_and(|free| free < 1 << 20)
    }

    /// Changes this entry of its folder, so that the change survives a loss of power. Root does the work only if the server's user
    /// cannot redirect the folder, and `work` must not follow or enter the entry.
    pub(super) fn change(
        self,
        verb: &str,
        work: impl FnOnce() -> io::Result<()> + Send,
    ) -> Result<(), String> {
        let (owner, folder) = (
            &self.settings.owner,
            self.path.parent().unwrap_or(self.path),
        );
        let work = || work().and_then(|()| fs::File::open(folder)?.sync_all());
        let changed = match owner.is_shut_out_of(&owner.resolve_others_links(folder)) {
            true => work(),
            false => owner.run(work),
        };
        changed.map_err(cannot(verb, self.path))
    }
}

fn list(folder: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(folder)?.map(|it| Ok(it?.path())).collect()
}

/// Visits the files and folders below a folder, and then that folder.
fn walk(folder: &Path, visit: &mut impl FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    for entry in list(folder)? {
        match fs::symlink_metadata(&entry) {
            Ok(about) if about.is_dir() => walk(&entry, visit)?,
            Ok(about) if about.is_file() => visit(&entry)?,
            _ => {}
        }
    }
    visit(folder)
}

fn name_of(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

fn cannot(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> String + use<> {
    let what = format!("cannot {verb} {}", path.display());
    move |error| format!("{what}: {error}")
}
