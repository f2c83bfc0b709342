//! Notices `pcs cluster destroy`, which deletes the files of Corosync and Pacemaker but knows nothing of ours.
//!
//! It takes two signs: `authkey` is gone or was written anew, and a mark among Pacemaker's files is gone. One alone is a
//! renewed key, or the purge of Pacemaker's package.

use super::{
    Failure,
    init::{forget_everything, running},
};
use crate::report::Report;
use std::{
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};
use transport::{config::Config, corosync::Files, durable};

const MARK: &str = "If this file is gone and /etc/corosync/authkey has changed, Systole takes the cluster for destroyed.\n";

/// The two signs on one member.
struct Signs {
    config: Config,
    /// pcs deletes `cib.*`.
    mark: PathBuf,
    /// When the key was written, and the file that has that from the last start.
    stamp: String,
    stamp_file: PathBuf,
}

impl Signs {
    fn of(path: &Path) -> Option<Self> {
        let config = Config::load(path).ok()?;
        let files = Files::of(&config.paths)?;
        let stamp = match fs::metadata(files.key()) {
            Ok(key) => format!("{}\n", key.mtime()),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => "none\n".to_owned(),
            Err(_) => return None,
        };
        Some(Self {
            mark: files.pacemaker_cib().with_file_name("cib.member"),
            stamp,
            stamp_file: config.paths.state_dir.join("authkey.stamp"),
            config,
        })
    }

    fn has_new_key(&self) -> bool {
        fs::read_to_string(&self.stamp_file).is_ok_and(|known| known != self.stamp)
    }

    fn has_no_mark(&self) -> bool {
        matches!(self.mark.try_exists(), Ok(false))
    }
}

/// Moves the files of this node's membership aside if its cluster was destroyed.
pub(super) fn forget(path: &Path, report: &Report) -> Result<(), Failure> {
    match Signs::of(path) {
        Some(signs)
            if signs.has_new_key()
                && signs.has_no_mark()
                && running(&signs.config.paths).is_none() =>
        {
            let cluster = &signs.config.cluster.name;
            report.line(&format!(
                "The cluster '{cluster}' was destroyed on this node, as by `pcs cluster destroy`."
            ));
            forget_everything(path, &signs.config.paths, report)
        }
        _ => Ok(()),
    }
}

/// Records both signs as they are on a member that starts.
pub(super) fn watch_for(path: &Path) -> Result<(), Failure> {
    let Some(signs) = Signs::of(path).filter(|it| it.mark.parent().is_some_and(Path::is_dir))
    else {
        return Ok(());
    };
    if signs.has_no_mark() {
        durable::write(&signs.mark, MARK.as_bytes(), 0o644)?;
    }
    if signs.has_new_key() || !signs.stamp_file.exists() {
        durable::write(&signs.stamp_file, signs.stamp.as_bytes(), 0o600)?;
    }
    Ok(())
}
