//! Reads and writes the record of the current copies, and what a copy notes about it beside its data.

use super::{LAST_PRIMARY, info::Position, instance::Instance};
use crate::record::{PROPERTY, Record};
use client::time;
use scheduler::view::{Role, View};
use serde::{Deserialize, Serialize};
use std::{
    fs,
    io::{self, Write as _},
    path::PathBuf,
    time::UNIX_EPOCH,
};

/// The set in which Debian's agent looks for the last primary. So does ours on a node that has release 0.4.0.
const SET_OF_LAST_PRIMARY: &str = "redis_replication";

/// A file beside the data. It goes when the data goes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Note {
    /// The last record that this copy was in.
    pub(super) record: String,
    /// Where its server was when it was stopped in order. The log does not say that.
    pub(super) end: Option<Position>,
}

impl Instance<'_> {
    /// Returns the record, or what stands in for it. It is first brought up to date with whatever has happened without it: the choice
    /// of a person, the promotion by an earlier release, or the return of an old configuration.
    pub(super) fn record(&mut self) -> Result<Record, String> {
        let remembered = self.note().and_then(|it| it.record.parse::<Record>().ok());
        let remote_primary = self.remote_primary()?;
        let [own, last] = self.properties();
        let cluster = self.cluster()?;
        let stored: Option<Record> = cluster.property(&own).and_then(|it| it.parse().ok());
        let is_name = |it: &&str| !it.is_empty() && !it.contains([' ', '\'', '"']);
        let named = cluster.property(&last).filter(is_name).map(str::to_owned);
        let primaries = cluster.primaries();
        let serves = |node: &str| primaries.iter().any(|it| it == node);
        let now_s = time::now_s().unsigned_abs();
        let due = match (stored, remembered, remote_primary.or(named)) {
            (Some(stored), Some(own), _) if own.replaces(&stored, &cluster.me, serves) => own,
            (Some(stored), _, Some(named))
                if named != stored.primary && !serves(&stored.primary) =>
            {
                Record::chosen(&named, Some(&stored), now_s)
            }
            (Some(stored), ..) => return Ok(stored),
            (None, _, named) => {
                return Ok(Record {
                    primary: named.unwrap_or_default(),
                    ..Record::default()
                });
            }
        };
        if !cluster.is_remote(&cluster.me) {
            self.write(&due)?;
        }
        Ok(due)
    }

    /// The remote node that serves as the primary. An earlier release may have promoted it, without any record of that.
    fn remote_primary(&mut self) -> Result<Option<String>, String> {
        let id = &self.call.id;
        let cluster = self.cluster()?;
        let mut primaries = cluster.primaries().into_iter();
        let Some(remote) = primaries.find(|node| cluster.is_remote(node)) else {
            return Ok(None);
        };
        // The report follows a demotion with a delay.
        let view = View::of_status(&cluster.document()?, time::now_s());
        let all = view.resources.iter();
        let promoted =
            all.filter(|it| scheduler::base_name(&it.id) == id && it.role == Role::Promoted);
        let mut nodes = promoted.flat_map(|it| &it.running_on);
        let serves = nodes.any(|at| view.nodes.get(*at).is_some_and(|it| it.name == remote));
        Ok(serves.then_some(remote))
    }

    /// The names of the properties with the record and with the last primary.
    fn properties(&self) -> [String; 2] {
        [PROPERTY, LAST_PRIMARY].map(|end| format!("{}{end}", self.call.id))
    }

    /// Replaces the record that was read last, unless the cluster has this one. After success, a majority has stored it.
    pub(super) fn write(&mut self, record: &Record) -> Result<(), String> {
        let ([own, last], text) = (self.properties(), record.to_string());
        let cluster = self.cluster()?;
        if [cluster.property(&own), cluster.property(&last)]
            == [Some(&*text), Some(&*record.primary)]
        {
            return Ok(());
        }
        cluster.swap_properties(&[
            (&own, &own, &text),
            (SET_OF_LAST_PRIMARY, &last, &record.primary),
        ])
    }

    fn note_file(&self) -> PathBuf {
        self.settings
            .data
            .join(format!("systole-{}.record", self.call.id))
    }

    pub(super) fn note(&self) -> Option<Note> {
        let owner = self
            .settings
            .owner
            .as_ref()
            .ok()
            .filter(|_| self.settings.is_saved())?;
        serde_json::from_slice(&owner.read(&self.note_file()).ok()?).ok()
    }

    /// Notes that this copy is in the record.
    pub(super) fn remember(&self, record: &Record) {
        self.keep(&Note {
            record: record.to_string(),
            end: None,
        });
    }

    /// A copy that cannot write its note still serves. It only does not count after a restart.
    pub(super) fn keep(&self, note: &Note) {
        let owner = self.settings.owner.as_ref().ok();
        let Some(owner) =
            owner.filter(|_| self.settings.is_saved() && self.note().as_ref() != Some(note))
        else {
            return;
        };
        let (file, folder) = (self.note_file(), &self.settings.data);
        let written = owner.run(|| {
            let new = file.with_extension("new");
            let mut open = fs::File::create(&new)?;
            open.write_all(&serde_json::to_vec(note)?)?;
            open.sync_all()?;
            fs::rename(&new, &file)?;
            fs::File::open(folder)?.sync_all()
        });
        written.unwrap_or_else(|error| eprintln!("cannot write {}: {error}", file.display()));
    }

    /// Before a start, looks what the server can load, and when that was written. A note whose log is gone is removed.
    pub(super) fn look_at_files(&mut self) {
        let Ok(owner) = &self.settings.owner else {
            return;
        };
        let (settings, note) = (&self.settings, self.note_file());
        let found = owner.run(|| -> io::Result<_> {
            let lacks_log =
                settings.is_logged() && !settings.signs_of_log().iter().any(|it| it.is_file());
            if lacks_log {
                // There may be none.
                let _ = fs::remove_file(note);
            }
            let has_snapshot = fs::metadata(&settings.snapshot).is_ok_and(|it| it.len() > 0);
            let files = settings.loaded_files();
            let inside = files.iter().flat_map(fs::read_dir).flatten().flatten();
            let all = inside
                .map(|entry| entry.path())
                .chain(files.iter().cloned());
            let all = all.flat_map(fs::metadata).filter(fs::Metadata::is_file);
            let last = all.flat_map(|about| about.modified()).max();
            let written = last.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            Ok((lacks_log && has_snapshot, written.unwrap_or_default()))
        });
        let (is_from_snapshot, written) = found.unwrap_or_default();
        self.state.is_from_snapshot = is_from_snapshot;
        self.state.written_ms = u64::try_from(written.as_millis()).unwrap_or(0);
    }
}
