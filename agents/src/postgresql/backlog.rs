//! The log that is not in the archive, and is older than a standby's own: a new copy begins with the primary's last checkpoint.
//!
//! It is kept in a folder of its own, because a standby deletes whatever is older than its slots from `pg_wal`.

use super::{rules::archive, server::Server};
use crate::programs::in_seconds;
use std::{fs, path::PathBuf};

const FOLDER: &str = "pg_wal/systole.unarchived";
/// How long one monitor fetches. The next one goes on from there.
const FETCH_S: u64 = 5;

pub(super) struct Backlog<'s>(pub(super) &'s Server);

impl Backlog<'_> {
    /// Fetches the segments that follow the one named `before`, up to the position `end`.
    pub(super) fn fetch(
        &self,
        connection: &str,
        before: &str,
        end: u64,
        segment_bytes: u64,
    ) -> Result<(), String> {
        let (folder, owner) = (self.folder(), &self.0.settings.owner);
        let segments = self.segments(segment_bytes);
        if segments.iter().any(|(_, at)| at + segment_bytes >= end) {
            return Ok(());
        }
        // The program begins after the last segment that it finds.
        let marker = folder.join(before);
        let marked = owner.run(|| {
            fs::create_dir_all(&folder)?;
            fs::File::create(&marker)?.set_len(segment_bytes)
        });
        marked.map_err(|error| format!("cannot write {}: {error}", marker.display()))?;
        let mut receive = self.0.client("pg_receivewal")?;
        receive
            .args(["--no-loop", "--no-password", "-d", connection, "-D"])
            .arg(&folder);
        receive.arg(format!("--endpos={:X}/{:X}", end >> 32, end & 0xFFFF_FFFF));
        let received = owner.output(&mut receive, in_seconds(FETCH_S));
        let _ = owner.run(|| fs::remove_file(marker));
        received.map(drop).map_err(|mishap| {
            format!(
                "cannot fetch the log that the archive lacks: {}",
                String::from(mishap)
            )
        })
    }

    /// Deletes the segments before this position.
    pub(super) fn prune(&self, archived: u64, segment_bytes: u64) {
        let old = self
            .segments(segment_bytes)
            .into_iter()
            .filter(|(_, at)| *at < archived);
        let _ = self.0.settings.owner.run(|| {
            old.into_iter()
                .try_for_each(|(file, _)| fs::remove_file(file))
        });
    }

    pub(super) fn clear(&self) {
        let _ = self
            .0
            .settings
            .owner
            .run(|| fs::remove_dir_all(self.folder()));
    }

    /// Moves a file into `pg_wal`, unless that has it.
    pub(super) fn hand_over(&self, file: &str) {
        let (from, to) = (
            self.folder().join(file),
            self.0.settings.data.join("pg_wal").join(file),
        );
        // The caller sees whether the file is there.
        let _ = self
            .0
            .settings
            .owner
            .run(|| fs::hard_link(&from, to).and_then(|()| fs::remove_file(&from)));
    }

    /// The whole segments, each with the position at which it begins.
    fn segments(&self, segment_bytes: u64) -> Vec<(PathBuf, u64)> {
        let of = |entry: fs::DirEntry| {
            Some((
                entry.path(),
                archive::segment(entry.file_name().to_str()?, segment_bytes)?.1,
            ))
        };
        let all = self.0.settings.owner.run(|| {
            Ok(fs::read_dir(self.folder())?
                .flatten()
                .filter_map(of)
                .collect())
        });
        all.unwrap_or_default()
    }

    fn folder(&self) -> PathBuf {
        self.0.settings.data.join(FOLDER)
    }
}
