//! Notices `pcs cluster destroy`, which stops the node and deletes the files of Corosync and Pacemaker, but knows nothing of ours.
//!
//! It takes two signs, and both must appear while the node is stopped: `authkey` is gone or was written anew, and a mark among
//! Pacemaker's files is gone. One alone is a renewed key, or the purge of Pacemaker's package.
//!
//! Automation may leave the key, and delete the `corosync.conf` that it has written, or write the next cluster's at once. That takes
//! the place of the first sign, but only if a second mark is left, which no pattern for Pacemaker's files matches. A purge of both
//! packages deletes that one too.

use super::{
    Failure,
    init::{forget_everything, running},
};
use crate::report::Report;
use std::{
    fs,
    io::ErrorKind,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};
use tracing::warn;
use transport::{checked, config::Config, corosync::Files, durable, log::Throttle};

const MARK: &str = "If this file is deleted and /etc/corosync/authkey is replaced while Systole is stopped, it takes the cluster for destroyed.\n";

const LIST_MARK: &str = "If cib.member is deleted and /etc/corosync/corosync.conf is replaced while Systole is stopped, it takes the cluster for destroyed.\n";

/// How often a running node records the signs, in case it loses its power.
const LOOK: Duration = Duration::from_secs(10);

/// Where the two signs are on one member.
struct Signs {
    files: Files,
    /// Has the key's stamp from when the node last ran.
    stamp: PathBuf,
    /// pcs deletes `cib.*`.
    mark: PathBuf,
    /// Exists if the node had an administrator's `corosync.conf` when it last ran, and has that file's stamp.
    list_mark: PathBuf,
}

impl Signs {
    fn of(config: &Config) -> Option<Self> {
        let files = Files::of(&config.paths)?;
        Some(Self {
            stamp: config.paths.state_dir.join("authkey.stamp"),
            mark: files.pacemaker_cib().with_file_name("cib.member"),
            list_mark: files.pacemaker_cib().with_file_name(".systole-node-list"),
            files,
        })
    }

    fn has_new_key(&self) -> bool {
        let known = checked::read(&self.stamp).ok();
        known
            .zip(stamp_of(&self.files.key()))
            .is_some_and(|(known, present)| known != present.as_bytes())
    }

    /// Returns what the second mark has to say of the present `corosync.conf`, and what it does say.
    fn list_marks(&self) -> (Option<String>, Option<String>) {
        let due = stamp_of(&self.files.conf()).map(|stamp| format!("{LIST_MARK}{stamp}"));
        (due, fs::read_to_string(&self.list_mark).ok())
    }

    /// Without the key's stamp, the mark is that of an earlier cluster.
    fn has_new_list(&self) -> bool {
        self.stamp.exists() && matches!(self.list_marks(), (Some(due), Some(known)) if due != known)
    }

    fn has_no_mark(&self) -> bool {
        matches!(self.mark.try_exists(), Ok(false))
    }

    /// Takes both signs back. There is no stamp until there has been a mark.
    fn clear(&self) -> Result<(), durable::FileError> {
        let is_due = self.stamp.exists() || self.mark.exists();
        if let Some(stamp) = stamp_of(&self.files.key()).filter(|_| is_due) {
            checked::write(&self.stamp, stamp.as_bytes(), 0o600)?;
        }
        if self.has_no_mark() && self.mark.parent().is_some_and(Path::is_dir) {
            durable::write(&self.mark, MARK.as_bytes(), 0o644)?;
            return self.clear();
        }
        let has_list = self.files.is_written_by_hand() && self.mark.exists();
        match self.list_marks() {
            (Some(due), known) if has_list && known.as_ref() != Some(&due) => {
                durable::write(&self.list_mark, due.as_bytes(), 0o644)
            }
            (_, Some(_)) if !has_list => durable::remove(&self.list_mark),
            _ => Ok(()),
        }
    }
}

/// Returns a text that changes whenever a file is written, also with the same content and date.
fn stamp_of(file: &Path) -> Option<String> {
    match fs::metadata(file) {
        Ok(file) => Some(format!("{}.{}\n", file.ctime(), file.ctime_nsec())),
        Err(error) if error.kind() == ErrorKind::NotFound => Some("none\n".to_owned()),
        Err(_) => None,
    }
}

/// Moves the files of this node's membership aside if its cluster was destroyed.
pub(super) fn forget(path: &Path, report: &Report) -> Result<(), Failure> {
    let Ok(config) = Config::load(path) else {
        return Ok(());
    };
    let has_both = Signs::of(&config)
        .is_some_and(|signs| (signs.has_new_key() || signs.has_new_list()) && signs.has_no_mark());
    if !has_both || running(&config.paths).is_some() {
        return Ok(());
    }
    let cluster = &config.cluster.name;
    report.line(&format!(
        "The cluster '{cluster}' was destroyed on this node, as by `pcs cluster destroy`."
    ));
    forget_everything(path, &config.paths, report)
}

/// Records that the cluster still exists, whatever has become of those files.
pub(super) fn deny(config: &Config) -> Result<(), durable::FileError> {
    Signs::of(config).map_or(Ok(()), |signs| signs.clear())
}

/// Does the same now, and again and again for as long as this process runs.
pub(super) fn keep_denying(config: Config) -> std::io::Result<()> {
    let log = Throttle::default();
    let record = move || {
        if let Err(error) = deny(&config)
            && log.allows("")
        {
            warn!("{error}; that file helps to notice `pcs cluster destroy`");
        }
    };
    record();
    let repeat = move || {
        loop {
            thread::sleep(LOOK);
            record();
        }
    };
    thread::Builder::new().spawn(repeat).map(drop)
}
