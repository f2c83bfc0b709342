//! The journal in the run directory. Its append-only JSON lines tell a restarted daemon what runs here and
//! what this node's status was (safety.md, 12). The run directory is in memory and emptied by a reboot, so a
//! completed `write` survives `kill -9` without an fsync.
//!
//! An incomplete last line is left by a crash while it was written: what it announced did not happen.
//! When the core finds the journal too long, it provides the records that still matter, and the file is replaced.

mod file;

use crate::remains::{self, Remains};
use crmd_core::{command::ExecId, journal::JournalRecord};
use file::JournalFile;
use process::Group;
use protocol::{action::AgentAction, ids::Life};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// One line of the file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Line {
    /// A record of the core.
    Core(JournalRecord),
    /// A record of the daemon around it: the process group that carries out an execution.
    Group(ExecGroup),
    /// A record of the daemon around it: processes that have outlived their execution.
    Remains(Remains),
}

/// The process group that was started for an execution.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExecGroup {
    /// Which execution.
    pub(crate) exec: ExecId,
    /// Its processes.
    pub(crate) group: Group,
}

/// The journal could not be used.
#[derive(Debug, thiserror::Error)]
#[error("journal {path}: {source}")]
pub struct JournalError {
    path: PathBuf,
    source: io::Error,
}

/// An execution that began but has no recorded end.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Unfinished {
    /// Which.
    pub(crate) exec: ExecId,
    /// The resource it is about.
    pub(crate) resource: String,
    /// `start`, `monitor` and so on.
    pub(crate) operation: String,
    /// Whether its processes may change the resource.
    pub(crate) may_write: bool,
    /// Whether it is a recurring operation.
    pub(crate) recurring: bool,
    /// Its process group; `None` if the crash came before that was recorded.
    pub(crate) group: Option<Group>,
}

/// What an earlier incarnation in the same boot left behind.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Recovered {
    /// For [`crmd_core::Node::recover`].
    pub(crate) records: Vec<JournalRecord>,
    /// Executions to wait for or to kill first.
    pub(crate) unfinished: Vec<Unfinished>,
}

impl Recovered {
    /// Returns the agent and the parameters of each resource that may be running here.
    pub(crate) fn started(&self) -> Vec<AgentAction> {
        let changes = self.records.iter().filter_map(|record| match record {
            JournalRecord::Started { resource, with } => Some((resource, with)),
            _ => None,
        });
        let mut latest = BTreeMap::new();
        latest.extend(changes);
        latest.into_values().flatten().cloned().collect()
    }
}

/// The open journal; clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Journal(Arc<Mutex<Open>>);

#[derive(Debug)]
struct Open {
    path: PathBuf,
    life: Life,
    file: JournalFile,
    under_way: Vec<Unfinished>,
    remains: Vec<Remains>,
}

/// The sum of all lines. Only the core knows which of its records still matter, so all are kept
/// until it provides new ones.
#[derive(Debug, Default)]
struct State {
    records: Vec<JournalRecord>,
    under_way: Vec<Unfinished>,
    remains: Vec<Remains>,
}

impl Journal {
    /// Opens the journal of `life` and reads what an earlier incarnation left in it. The journal of another
    /// life (an earlier boot) is emptied.
    ///
    /// # Errors
    /// The file cannot be read or written.
    pub(crate) fn open(path: &Path, life: &Life) -> Result<(Self, Recovered), JournalError> {
        let failed = |source| JournalError {
            path: path.to_owned(),
            source,
        };
        let text = read_or_empty(path).map_err(failed)?;
        let mut state = replay(&text, path);
        if state.records.first() != Some(&JournalRecord::Life(life.clone())) {
            state = State::default();
            state.take(&Line::Core(JournalRecord::Life(life.clone())));
        }
        let mut file = rewrite(path, &state).map_err(failed)?;
        file.set_room_aside();
        let recovered = Recovered {
            records: std::mem::take(&mut state.records),
            unfinished: state.under_way.clone(),
        };
        let open = Open {
            path: path.to_owned(),
            life: life.clone(),
            file,
            under_way: state.under_way,
            remains: state.remains,
        };
        Ok((Self(Arc::new(Mutex::new(open))), recovered))
    }

    /// Appends a record of the core; it is written when this returns.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn append(&self, record: &JournalRecord) -> Result<(), JournalError> {
        self.open_file().append(&Line::Core(record.clone()))
    }

    /// Replaces everything with `records` (and the process groups of unfinished executions in them).
    ///
    /// # Errors
    /// The file cannot be written; the old one stays.
    pub(crate) fn rewrite(&self, records: &[JournalRecord]) -> Result<(), JournalError> {
        self.open_file().replace(records)
    }

    /// Appends the process group of an execution.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn append_group(&self, group: ExecGroup) -> Result<(), JournalError> {
        self.open_file().append(&Line::Group(group))
    }

    /// Keeps what an execution has left behind, also when the file is replaced.
    ///
    /// # Errors
    /// The file cannot be written. This incarnation knows of the processes all the same.
    pub(crate) fn append_remains(&self, remains: Remains) -> Result<(), JournalError> {
        let mut open = self.open_file();
        open.remains.push(remains.clone());
        open.append(&Line::Remains(remains))
    }

    /// Returns what the executions of a resource have left behind.
    pub(crate) fn remains_of(&self, resource: &str) -> Vec<Remains> {
        let open = self.open_file();
        let own = open.remains.iter().filter(|r| r.resource == resource);
        own.cloned().collect()
    }

    /// Forgets processes that have ended. Their line does no harm, and stays until the file is replaced.
    pub(crate) fn forget_remains(&self, ended: &Remains) {
        self.open_file().remains.retain(|remains| remains != ended);
    }

    fn open_file(&self) -> MutexGuard<'_, Open> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Open {
    fn append(&mut self, line: &Line) -> Result<(), JournalError> {
        note(&mut self.under_way, line);
        let written = self.file.append(&to_text(line));
        written.map_err(|e| self.failed(e))
    }

    fn replace(&mut self, records: &[JournalRecord]) -> Result<(), JournalError> {
        let mut state = State {
            remains: self.remains.clone(),
            ..State::default()
        };
        if !matches!(records.first(), Some(JournalRecord::Life(_))) {
            state.take(&Line::Core(JournalRecord::Life(self.life.clone())));
        }
        for record in records {
            state.take(&Line::Core(record.clone()));
        }
        for left in &mut state.under_way {
            let known = self.under_way.iter().find(|u| u.exec == left.exec);
            left.group = known.and_then(|u| u.group.clone());
        }
        self.file = rewrite(&self.path, &state).map_err(|e| self.failed(e))?;
        self.file.set_room_aside();
        self.under_way = state.under_way;
        Ok(())
    }

    fn failed(&self, source: io::Error) -> JournalError {
        JournalError {
            path: self.path.clone(),
            source,
        }
    }
}

impl State {
    fn take(&mut self, line: &Line) {
        note(&mut self.under_way, line);
        match line {
            Line::Core(record) => self.records.push(record.clone()),
            Line::Remains(remains) => self.remains.push(remains.clone()),
            Line::Group(_) => {}
        }
    }
}

/// Updates the list of unfinished executions.
fn note(under_way: &mut Vec<Unfinished>, line: &Line) {
    match line {
        Line::Core(JournalRecord::Began { exec, action, .. }) => {
            // After an interruption the outcome is looked up under the same number.
            under_way.retain(|u| u.exec != *exec);
            under_way.push(Unfinished {
                exec: *exec,
                resource: action.resource.clone(),
                operation: action.operation.clone(),
                may_write: remains::may_write(action),
                recurring: action.interval_ms > 0,
                group: None,
            });
        }
        Line::Core(JournalRecord::Ended { exec }) => under_way.retain(|u| u.exec != *exec),
        Line::Core(_) | Line::Remains(_) => {}
        Line::Group(group) => {
            let started = under_way.iter_mut().filter(|u| u.exec == group.exec);
            started.for_each(|u| u.group = Some(group.group.clone()));
        }
    }
}

fn read_or_empty(path: &Path) -> io::Result<String> {
    match fs::read(path) {
        Ok(bytes) => Ok(String::from_utf8_lossy_owned(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(error),
    }
}

fn replay(text: &str, path: &Path) -> State {
    let mut state = State::default();
    for (number, line) in text.split_inclusive('\n').enumerate() {
        if !line.ends_with('\n') {
            tracing::info!(path = %path.display(), "the journal ends in an incomplete line, as after a crash; ignored it");
            break;
        }
        match serde_json::from_str(line) {
            Ok(line) => state.take(&line),
            Err(error) => {
                tracing::warn!(path = %path.display(), line = number + 1, %error, "skipped a damaged line of the journal; resources without a later entry are probed again");
                // It may have been the latest entry of any history. A resource without one is unknown (safety.md, 8).
                let is_history = |r: &JournalRecord| matches!(r, JournalRecord::Resource { .. });
                state.records.retain(|record| !is_history(record));
            }
        }
    }
    state
}

fn rewrite(path: &Path, state: &State) -> io::Result<JournalFile> {
    let mut text = String::new();
    for record in &state.records {
        text.push_str(&to_text(&Line::Core(record.clone())));
    }
    for left in &state.under_way {
        if let Some(group) = left.group.clone() {
            let exec = left.exec;
            text.push_str(&to_text(&Line::Group(ExecGroup { exec, group })));
        }
    }
    for remains in &state.remains {
        text.push_str(&to_text(&Line::Remains(remains.clone())));
    }
    JournalFile::replace(path, &text)
}

/// Converts a line to JSON. This cannot fail for plain data with string keys.
fn to_text(line: &Line) -> String {
    let mut text = serde_json::to_string(line).unwrap_or_default();
    text.push('\n');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn life(number: u64) -> Life {
        Life {
            number,
            id: format!("boot-{number}"),
        }
    }

    fn began(exec: ExecId) -> JournalRecord {
        let action = AgentAction {
            resource: "R".to_owned(),
            class: "ocf".to_owned(),
            provider: Some("heartbeat".to_owned()),
            kind: "Dummy".to_owned(),
            operation: "start".to_owned(),
            interval_ms: 0,
            timeout_ms: 20_000,
            parameters: BTreeMap::new(),
        };
        JournalRecord::Began {
            exec,
            action,
            transition_key: "1:2:0:x".to_owned(),
            target_rc: 0,
            record: BTreeMap::new(),
        }
    }

    fn group(exec: ExecId) -> ExecGroup {
        let group = Group {
            pgid: 4711,
            start_time: 99,
            mark: "1/1/8".to_owned(),
        };
        ExecGroup { exec, group }
    }

    fn resource(xml: Option<&str>) -> JournalRecord {
        JournalRecord::Resource {
            resource: "R".to_owned(),
            xml: xml.map(str::to_owned),
        }
    }

    #[test]
    fn remains_outlast_a_rewrite_and_a_restart_but_no_boot() {
        let dir = tempfile::tempdir().unwrap();
        let open = |number| {
            Journal::open(&dir.path().join("journal"), &life(number))
                .unwrap()
                .0
        };
        let remains = Remains::new("R", "start", group(8).group, &[]);
        let journal = open(1);
        journal.append_remains(remains.clone()).unwrap();
        journal.rewrite(&[]).unwrap();
        assert_eq!(open(1).remains_of("other"), []);
        assert_eq!(open(1).remains_of("R"), [remains]);
        assert_eq!(open(2).remains_of("R"), []);
    }

    #[test]
    fn a_restarted_daemon_finds_what_was_under_way() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("journal");
        let (journal, nothing) = Journal::open(&path, &life(1)).unwrap();
        assert_eq!(nothing.unfinished, []);
        journal.append(&began(7)).unwrap();
        journal.append(&JournalRecord::Ended { exec: 7 }).unwrap();
        journal.append(&began(8)).unwrap();
        journal.append_group(group(8)).unwrap();
        journal.append(&resource(Some("<lrm_resource/>"))).unwrap();
        drop(journal);

        let (_, found) = Journal::open(&path, &life(1)).unwrap();
        let expected = Unfinished {
            exec: 8,
            resource: "R".to_owned(),
            operation: "start".to_owned(),
            may_write: true,
            recurring: false,
            group: Some(group(8).group),
        };
        assert_eq!(found.unfinished, [expected]);
        // Every record in its original order: the core resumes a monitor from one that has ended.
        let records = [
            JournalRecord::Life(life(1)),
            began(7),
            JournalRecord::Ended { exec: 7 },
            began(8),
            resource(Some("<lrm_resource/>")),
        ];
        assert_eq!(found.records, records);
    }

    #[test]
    fn another_life_starts_with_an_empty_journal() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("journal");
        let (journal, _) = Journal::open(&path, &life(1)).unwrap();
        journal.append(&began(7)).unwrap();
        let (_, found) = Journal::open(&path, &life(2)).unwrap();
        assert_eq!(found.unfinished, []);
        assert_eq!(found.records, [JournalRecord::Life(life(2))]);
    }

    /// Cut off at any byte, the journal still yields every complete line.
    #[test]
    fn a_torn_line_loses_only_itself() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("journal");
        let (journal, _) = Journal::open(&path, &life(1)).unwrap();
        for exec in 1..=3 {
            journal.append(&began(exec)).unwrap();
        }
        let whole = fs::read(&path).unwrap();
        for length in 0..=whole.len() {
            fs::write(&path, &whole[..length]).unwrap();
            let complete = whole[..length].iter().filter(|b| **b == b'\n').count();
            let (_, found) = Journal::open(&path, &life(1)).unwrap();
            assert_eq!(
                found.unfinished.len(),
                complete.saturating_sub(1),
                "cut at {length}"
            );
        }
    }

    #[test]
    fn no_history_from_before_a_damaged_line_is_believed() {
        let history = |resource: &str| JournalRecord::Resource {
            resource: resource.to_owned(),
            xml: Some("<lrm_resource/>".to_owned()),
        };
        let line = |record| to_text(&Line::Core(record));
        let (term, old, new) = (JournalRecord::Term(3), history("old"), history("new"));
        let text = line(term.clone()) + &line(old) + "{\"Core\0\n" + &line(new.clone());
        assert_eq!(replay(&text, Path::new("journal")).records, [term, new]);
    }

    #[test]
    fn a_rewrite_keeps_the_groups_of_what_is_under_way() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("journal");
        let (journal, _) = Journal::open(&path, &life(1)).unwrap();
        for exec in [1, 2] {
            journal.append(&began(exec)).unwrap();
            journal.append_group(group(exec)).unwrap();
        }
        journal.rewrite(&[began(2)]).unwrap();
        let (_, found) = Journal::open(&path, &life(1)).unwrap();
        assert_eq!(found.records, [JournalRecord::Life(life(1)), began(2)]);
        assert_eq!(found.unfinished.len(), 1);
        assert_eq!(found.unfinished[0].group, Some(group(2).group));
    }

    #[test]
    fn no_other_user_can_read_it() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("journal");
        fs::write(&path, "").unwrap();
        let _journal = Journal::open(&path, &life(1)).unwrap();
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }
}
