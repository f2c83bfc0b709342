//! Looks at the data files of a server, and sets them aside. The caller must have the rights of the server's user.

use super::{rules::durability::Files, settings::Settings};
use host::file::Options;
use std::{
    fs, io,
    os::unix::fs::DirBuilderExt as _,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    time::SystemTime,
};

/// How the name of a folder with old data goes on after the id of the primitive.
const SET_ASIDE: &str = ".set-aside-";

fn filled(file: &Path) -> Option<fs::Metadata> {
    fs::metadata(file)
        .ok()
        .filter(|it| it.is_file() && it.len() > 0)
}

/// The paths in a folder whose names begin like that of `start`.
fn beginning_like(start: &Path) -> Vec<PathBuf> {
    let entries = start.parent().into_iter().flat_map(fs::read_dir).flatten();
    let start = start.as_os_str().as_encoded_bytes();
    let paths = entries.flatten().map(|it| it.path());
    let mut all = Vec::from_iter(paths.filter(|it| {
        let path = it.as_os_str().as_encoded_bytes();
        path.starts_with(start)
    }));
    all.sort();
    all
}

impl Settings {
    /// Before version 7, the file of a log is empty until that is whole.
    pub(super) fn has_log(&self) -> bool {
        [&self.manifest(), &self.single_log]
            .into_iter()
            .any(|it| filled(it).is_some())
    }

    /// The files of the log. The manifest comes first: without it, the others are no log.
    pub(super) fn log_files(&self) -> Vec<PathBuf> {
        let manifest = self.manifest();
        let mut all = beginning_like(&self.log_part(""));
        all.sort_by_key(|it| *it != manifest);
        all.extend(Some(self.single_log.clone()).filter(|it| it.is_file()));
        all
    }

    pub(super) fn snapshot_bytes(&self) -> u64 {
        filled(&self.snapshot).map_or(0, |it| it.len())
    }

    pub(super) fn files(&self) -> Files {
        let snapshot = filled(&self.snapshot);
        Files {
            snapshot: snapshot.and_then(|it| it.created().or_else(|_| it.modified()).ok()),
            log: last_written(&self.log_files()).filter(|_| self.has_log()),
        }
    }

    /// The files of the log, or else the snapshot.
    pub(super) fn data_files(&self, is_in_log: bool) -> Vec<PathBuf> {
        match is_in_log {
            true => self.log_files(),
            false => vec![self.snapshot.clone()],
        }
    }

    pub(super) fn remove_log(&self) -> io::Result<()> {
        // The snapshot must have its name on the disk first.
        sync(&self.data)?;
        self.log_files().iter().try_for_each(fs::remove_file)?;
        // It may be missing, or hold the log of another server.
        let _ = fs::remove_dir(&self.log_folder);
        sync(&self.data)
    }

    /// Makes a log of the snapshot, which is how every log begins.
    pub(super) fn copy_snapshot_to_log(&self) -> io::Result<()> {
        let (snapshot, draft) = (
            fs::File::open(&self.snapshot)?,
            self.single_log.with_added_extension("new"),
        );
        let options = Options::synced(snapshot.metadata()?.permissions().mode());
        host::file::replace(
            &self.single_log,
            snapshot,
            options.draft(draft.file_name().unwrap_or_default()),
        )
        .map(drop)
    }

    /// The folders with old data of this primitive, from the oldest to the newest.
    pub(super) fn folders_aside(&self, id: &str) -> Vec<PathBuf> {
        beginning_like(&self.data.join(format!("systole-{id}{SET_ASIDE}")))
    }

    /// Gives the files a second name in a new folder, whose name has this ending. That takes no time, and no room until Redis replaces
    /// the files. It never overwrites one.
    pub(super) fn set_aside(&self, id: &str, files: &[PathBuf], ending: &str) -> io::Result<()> {
        let stamp = jiff::ZonedDateTime::now().strftime("%Y%m%d-%H%M%S");
        let folder = self
            .data
            .join(format!("systole-{id}{SET_ASIDE}{stamp}{ending}"));
        fs::DirBuilder::new().mode(0o700).create(&folder)?;
        let link = |file: &PathBuf| {
            let inner = file.strip_prefix(&self.data).map_err(io::Error::other)?;
            let new = folder.join(inner);
            let parent = new.parent().unwrap_or(&folder);
            fs::create_dir_all(parent)?;
            // The file may belong to another user, or be on another file system.
            fs::hard_link(file, &new).or_else(|_| fs::copy(file, &new).map(drop))?;
            sync(&new).and_then(|()| sync(parent))
        };
        let linked = files.iter().try_for_each(link);
        let kept = linked.and_then(|()| sync(&folder).and_then(|()| sync(&self.data)));
        // The files are still in their place.
        kept.inspect_err(|_| _ = fs::remove_dir_all(&folder))
    }
}

/// When data was last written to these files. A manifest has none, and Redis 8 writes it once more after its last snapshot.
pub(super) fn last_written(files: &[PathBuf]) -> Option<SystemTime> {
    let has_data = |file: &&PathBuf| file.extension().is_none_or(|it| it != "manifest");
    let all = files.iter().filter(has_data).flat_map(fs::metadata);
    all.flat_map(|about| about.modified()).max()
}

fn sync(path: &Path) -> io::Result<()> {
    fs::File::open(path)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_manifest_does_not_make_a_log_newer() {
        let folder = tempfile::tempdir().unwrap();
        let files = ["log.1.incr.aof", "log.manifest"].map(|name| folder.path().join(name));
        let times = [10, 20].map(|s| SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(s));
        for (file, time) in files.iter().zip(times) {
            fs::File::create(file).unwrap().set_modified(time).unwrap();
        }
        assert_eq!(last_written(&files), Some(times[0]));
    }

    #[test]
    fn a_log_is_set_aside_whole_and_without_that_of_another_server() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().to_str().unwrap();
        let parameters = [("rundir", data), ("config", "/dev/null")];
        let settings =
            Settings::on_this_node(|name| parameters.iter().find(|it| it.0 == name).map(|it| it.1));
        fs::write(&settings.single_log, "").unwrap();
        assert!(!settings.has_log(), "it has only been begun");

        fs::create_dir(&settings.log_folder).unwrap();
        let names = ["appendonly.aof.1.base.rdb", "appendonly.aof.manifest"];
        for name in names.into_iter().chain(["other.aof.manifest"]) {
            fs::write(settings.log_folder.join(name), name).unwrap();
        }
        let files = settings.log_files();
        assert!(settings.has_log() && files[0] == settings.manifest());
        settings.set_aside("db", &files, "-log").unwrap();
        settings.remove_log().unwrap();

        assert_eq!(settings.files(), Files::default());
        assert!(settings.log_folder.join("other.aof.manifest").exists());
        let kept = settings.folders_aside("db").pop().unwrap();
        for name in names {
            let file = kept.join("appendonlydir").join(name);
            assert_eq!(fs::read_to_string(file).unwrap(), name);
        }
        assert!(settings.folders_aside("d").is_empty());
    }
}
