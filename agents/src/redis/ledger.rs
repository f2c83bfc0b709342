//! Reads and writes the record of the current copies, and what a copy notes about it beside its data.

use super::{LAST_PRIMARY, info::Position, instance::Instance};
use crate::{
    call::Call,
    cluster::Cluster,
    replicated::{RECORD, Shell as _},
};
use client::time;
use host::file::Options;
use replication::{Record, Step};
use scheduler::view::{Role, View};
use serde::{Deserialize, Serialize};
use std::{fs, path::PathBuf};

/// The set in which Debian's agent looks for the last primary.
const SET_OF_LAST_PRIMARY: &str = "redis_replication";

/// A file beside the data. It goes when the data goes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "StoredNote", into = "StoredNote")]
pub(super) struct Note {
    /// The last record that this copy was in.
    pub(super) record: String,
    /// Where its server was when it was stopped in order. The log does not say that.
    pub(super) end: Option<Position>,
    /// When the data was last written, if a server has only loaded it and saved it again since.
    pub(super) written_ms: Option<u64>,
    /// The data is in a log that the configuration file does not ask for.
    pub(super) is_in_log: bool,
    /// The data has been set aside.
    pub(super) is_set_aside: bool,
}

/// Release 0.7.0 would load the snapshot in place of such a log. It finds no record then, and so knows that the copy lacks data. And
/// once it has written a note of its own, nothing vouches for the log any more.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredNote {
    record: String,
    record_of_log: Option<String>,
    end: Option<Position>,
    written_ms: Option<u64>,
    is_set_aside: bool,
}

impl From<StoredNote> for Note {
    fn from(stored: StoredNote) -> Self {
        Self {
            is_in_log: stored.record_of_log.is_some(),
            record: stored.record_of_log.unwrap_or(stored.record),
            end: stored.end,
            written_ms: stored.written_ms,
            is_set_aside: stored.is_set_aside,
        }
    }
}

impl From<Note> for StoredNote {
    fn from(note: Note) -> Self {
        let (record, record_of_log) = match note.is_in_log {
            true => (String::new(), Some(note.record)),
            false => (note.record, None),
        };
        Self {
            record,
            record_of_log,
            end: note.end,
            written_ms: note.written_ms,
            is_set_aside: note.is_set_aside,
        }
    }
}

/// The names of the properties with the record and with the last primary.
fn properties(call: &Call) -> [String; 2] {
    [RECORD, LAST_PRIMARY].map(|end| format!("{}{end}", call.id))
}

/// Replaces the record that was read last, and names its primary as the last one, unless the cluster has both.
pub(super) fn store(cluster: &mut Cluster, call: &Call, record: &Record) -> Result<(), String> {
    let ([own, last], text) = (properties(call), record.to_string());
    if [cluster.property(&own), cluster.property(&last)] == [Some(&*text), Some(&*record.primary)] {
        return Ok(());
    }
    cluster.swap_properties(&[
        (&own, &own, &text),
        (SET_OF_LAST_PRIMARY, &last, &record.primary),
    ])
}

impl Instance {
    /// Returns the record, or what stands in for it. If the last primary has been named without the record, that counts as a person's
    /// choice.
    pub(super) fn record_or_stand_in(&mut self) -> Result<Record, String> {
        let (stored, remote_primary) = (self.record()?, self.remote_primary()?);
        let [_, last] = properties(&self.call);
        let cluster = self.cluster()?;
        let is_name = |it: &&str| !it.is_empty() && !it.contains([' ', '\'', '"']);
        let named = cluster.property(&last).filter(is_name).map(str::to_owned);
        let chosen = match (stored, remote_primary.or(named)) {
            (Some(stored), Some(named))
                if named != stored.primary && !cluster.primaries().contains(&stored.primary) =>
            {
                Record::chosen(&named, Some(&stored), time::now_s().unsigned_abs())
            }
            (Some(stored), _) => return Ok(stored),
            (None, named) => {
                return Ok(Record {
                    primary: named.unwrap_or_default(),
                    ..Record::default()
                });
            }
        };
        if !cluster.is_remote(&cluster.me) {
            self.take_steps(vec![Step::Store(chosen.clone())])?;
        }
        Ok(chosen)
    }

    /// Whether the service has kept a record. Otherwise, anybody may have run the server since the note was written.
    pub(super) fn has_record(&mut self) -> bool {
        let [own, _] = properties(&self.call);
        let cluster = self.is_replicated().then(|| self.cluster());
        cluster.is_some_and(|it| !it.is_ok_and(|it| it.property(&own).is_none()))
    }

    /// The remote node that serves as the primary. No record says so, because a remote node cannot store one.
    fn remote_primary(&mut self) -> Result<Option<String>, String> {
        let id = self.call.id.clone();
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
    pub(super) fn note_record(&self, record: &Record) {
        self.keep(&Note {
            record: record.to_string(),
            is_in_log: self.note().is_some_and(|it| it.is_in_log),
            ..Note::default()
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
        let file = self.note_file();
        let draft = file.with_extension("new");
        let options = Options::synced(0o666).draft(draft.file_name().unwrap_or_default());
        let written = owner
            .run(|| host::file::replace(&file, &*serde_json::to_vec(note)?, options).map(drop));
        written.unwrap_or_else(|error| eprintln!("cannot write {}: {error}", file.display()));
    }

    /// Removes the note of a copy that has lost its data.
    pub(super) fn forget(&self) {
        let file = self.note_file();
        // There may be none.
        let _ = self.with_files(|_| fs::remove_file(file));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_whose_data_is_in_the_log_shows_no_record_to_an_agent_that_would_load_the_snapshot() {
        let earlier: Note = serde_json::from_str(r#"{"record":"r","end":null}"#).unwrap();
        assert_eq!((&*earlier.record, earlier.is_in_log), ("r", false));
        for (is_in_log, shown) in [(false, "r"), (true, "")] {
            let note = Note {
                is_in_log,
                ..earlier.clone()
            };
            let stored = serde_json::to_value(&note).unwrap();
            assert_eq!(stored["record"], shown);
            assert_eq!(serde_json::from_value::<Note>(stored).unwrap(), note);
        }
    }
}
