//! Keeps the data of a copy that may have writes which the primary lacks, before a full synchronization replaces it.

use super::{
    files,
    info::Info,
    instance::Instance,
    ledger::Note,
    rules::divergence::{Past, Surplus},
    settings::Settings,
};
use crate::replicated::Shell as _;
use replication::Record;

use std::{fs, io, path::PathBuf, time::UNIX_EPOCH};

/// How the name of a folder ends that the next one of its kind replaces.
const OF_FAILOVER: &str = "-failover";
/// The synchronization needs room for a snapshot and for a new log. As much again is left for both to be rewritten.
const ROOM_FACTOR: u64 = 4;

impl Instance {
    /// When the log or the snapshot was last written, in milliseconds since the epoch.
    pub(super) fn written_ms(&self, is_in_log: bool) -> u64 {
        let last = self.with_files(|it| Ok(files::last_written(&it.data_files(is_in_log))));
        let since = last.ok().flatten().map(|it| it.duration_since(UNIX_EPOCH));
        let ms = since.and_then(Result::ok).unwrap_or_default().as_millis();
        u64::try_from(ms).unwrap_or(0)
    }

    pub(super) fn past(&self, info: &Info) -> Past {
        let followed = self.state.followed_record.clone();
        let followed = followed.filter(|_| self.state.served.is_none());
        let record = followed.or_else(|| Some(self.note()?.record));
        Past {
            record: record.and_then(|it| it.parse().ok()),
            position: self.position(info),
            written_ms: match self.is_live(info) {
                true => self.written_ms(info.is_logging),
                false => self.state.written_ms,
            },
            is_linked: info.is_linked,
        }
    }

    /// Sets the files aside if the primary of this record may lack some of their data. After an error, the copy must not follow it.
    pub(super) fn keep_surplus(&mut self, info: &Info, record: &Record) -> Result<(), String> {
        let note = self.note().unwrap_or_default();
        if self.settings.cache.is_some() || !info.has_keys || note.is_set_aside {
            return Ok(());
        }
        let past = self.past(info);
        let surplus = match past.surplus(&self.me()?, record) {
            None => return Ok(()),
            // Such a copy is never in the record, so it would be a stranger after each start.
            Some(_) if past.record.is_none() && self.is_on_remote_node()? => Surplus::LastWrites,
            Some(surplus) => surplus,
        };
        let (id, is_in_log) = (&self.call.id, self.has_data_in_log(info));
        match surplus {
            Surplus::Unknown => self.set_data_aside(info)?,
            Surplus::LastWrites => {
                let kept = self.with_files(|it| keep_last(it, id, &it.data_files(is_in_log)));
                kept.unwrap_or_else(|text| eprintln!("cannot keep the old data in {text}"));
            }
        }
        self.keep(&Note {
            is_set_aside: true,
            ..note
        });
        Ok(())
    }

    /// Keeps all data that the server has, until a person deletes it.
    pub(super) fn set_data_aside(&self, info: &Info) -> Result<(), String> {
        let (id, is_in_log) = (&self.call.id, self.has_data_in_log(info));
        if self.is_live(info) && !is_in_log {
            self.client.run(&[&["save"]], self.call.after_percent(70))?;
        }
        self.with_files(|it| it.set_aside(id, &it.data_files(is_in_log), ""))
    }

    fn has_data_in_log(&self, info: &Info) -> bool {
        self.has_whole_log(info) && (self.is_live(info) || self.has_loaded_log())
    }

    /// Notes that the copy has the data of this record's primary.
    pub(super) fn note_following(&mut self, record: &Record) {
        self.state.followed_record = Some(record.to_string());
        if let Some(note) = self.note() {
            self.keep(&Note {
                is_set_aside: false,
                written_ms: None,
                ..note
            });
        }
    }
}

/// Keeps the files in place of those of the last failover, if the disk has plenty of room.
fn keep_last(settings: &Settings, id: &str, files: &[PathBuf]) -> io::Result<()> {
    let earlier = settings.folders_aside(id).into_iter();
    earlier
        .filter(|it| it.to_string_lossy().ends_with(OF_FAILOVER))
        .try_for_each(fs::remove_dir_all)?;
    let bytes: u64 = files.iter().flat_map(fs::metadata).map(|it| it.len()).sum();
    let disk = rustix::fs::statvfs(&settings.data)?;
    if disk.f_bavail.saturating_mul(disk.f_frsize) / ROOM_FACTOR < bytes {
        return Err(io::ErrorKind::StorageFull.into());
    }
    settings.set_aside(id, files, OF_FAILOVER)
}
