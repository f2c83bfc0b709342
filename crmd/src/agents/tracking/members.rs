//! The processes of one resource: those in its control group, and the record of those that were found outside it.
//!
//! A server that was found is not moved into the group, because it may belong to a unit of systemd.

use super::{
    groups::ControlGroup,
    search::{self, Query},
};
use crate::threads;
use host::file::{self, Options};
use ocf_runner::leftovers::{self, Leftover, Treatment};
use process::remains::Process;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::{
    collections::BTreeSet,
    fs,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

#[derive(Debug)]
pub(super) struct Members {
    /// `None` if this node has no control groups.
    group: Option<ControlGroup>,
    /// The file with [`State::found`], as JSON.
    record: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The processes outside the group. Some may have ended.
    found: BTreeSet<Process>,
    /// Whether the group and `found` have all that the agent has started. It is false after a restart of the daemon.
    is_complete: bool,
    /// Whether a search is under way in the background. A disk that hangs must not collect more of them.
    is_searching: bool,
}

/// A process that counts against a stop.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) process: Process,
    /// Its name and id.
    pub(super) name: String,
    pub(super) treatment: Treatment,
}

impl Members {
    /// Reads what an earlier run of the daemon has found.
    pub(super) fn load(group: Option<ControlGroup>, record: PathBuf) -> Self {
        let text = fs::read(&record).unwrap_or_default();
        let state = State {
            found: serde_json::from_slice(&text).unwrap_or_default(),
            ..State::default()
        };
        Self {
            group,
            record,
            state: Mutex::new(state),
        }
    }

    pub(super) fn group_folder(&self) -> Option<PathBuf> {
        Some(self.group.as_ref()?.folder().to_owned())
    }

    /// Takes note of an operation that may have started processes. `is_first`: the resource was stopped before it.
    pub(super) fn note_start(&self, is_first: bool) {
        let was_in_group = self.group_folder().is_some_and(|it| it.exists());
        let mut state = self.state();
        state.is_complete = was_in_group && (is_first || state.is_complete);
    }

    /// Returns whether a search could find something, other than by a pid file.
    pub(super) fn may_be_outside(&self) -> bool {
        let state = self.state();
        !state.is_complete || !state.found.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.in_group().is_empty() && self.living_found().is_empty()
    }

    /// Starts a [search](Self::search), unless it cannot find anything.
    pub(super) fn search_in_background(self: &Arc<Self>, query: Query) {
        let is_useful = self.may_be_outside() || (query.has_pid_file() && self.is_empty());
        if is_useful && !std::mem::replace(&mut self.state().is_searching, true) {
            let members = self.clone();
            drop(threads::SERVERS.run(move || {
                members.search(&query);
                members.state().is_searching = false;
            }));
        }
    }

    /// Adds the resource's processes outside its group to the record. This blocks.
    pub(super) fn search(&self, query: &Query) {
        let was_complete = self.state().is_complete;
        let mut new = self.living_found();
        if !was_complete {
            new.extend(query.by_environment());
        }
        // Somebody may have restarted the server by hand. Otherwise no file is opened, because it may be on a disk that is to be unmounted.
        if !was_complete || self.is_empty() {
            new.extend(query.by_pid_file());
        }
        new.extend(search::descendants(&new));
        let in_group = self.in_group();
        new.retain(|it| !in_group.contains(&it.id()));
        self.change(|found| found.extend(new));
        self.state().is_complete = true;
    }

    /// Returns the processes that count against a stop, and releases those that are spared. This blocks.
    pub(super) fn examine(&self) -> Vec<Member> {
        let mut found = self.living_found();
        found.extend(search::descendants(&found));
        self.change(|known| known.extend(&found));
        found.extend(self.in_group().into_iter().filter_map(Process::with_id));
        let read = |process: Process| Some((process, Leftover::read(process.id())?));
        let (processes, all): (Vec<_>, Vec<_>) = found.into_iter().filter_map(read).unzip();
        let treatments = leftovers::treatments(&all);
        let each = processes.into_iter().zip(&all).zip(treatments);
        let members = each.map(|((process, leftover), treatment)| Member {
            process,
            name: leftover.to_string(),
            treatment,
        });
        let (spared, rest): (Vec<_>, _) = members.partition(|it| it.treatment == Treatment::Spare);
        spared.iter().for_each(|it| self.release(it.process));
        rest
    }

    pub(super) fn kill_group(&self) {
        if let Some(group) = &self.group {
            group.kill();
        }
    }

    /// Lets all processes go. This blocks.
    pub(super) fn release_all(&self) {
        let in_group = self.in_group().into_iter().filter_map(Process::with_id);
        in_group
            .chain(self.living_found())
            .for_each(|it| self.release(it));
        self.state().is_complete = true;
    }

    /// Removes the record and the group, which are empty.
    pub(super) fn remove(&self) {
        self.change(BTreeSet::clear);
        if let Some(folder) = self.group_folder().filter(|it| it.exists()) {
            // This waits for a lock of the kernel. If the group is in use again by then, it stays.
            drop(threads::PROCESSES.run(move || fs::remove_dir(folder)));
        }
    }

    fn release(&self, process: Process) {
        self.change(|found| found.retain(|it| *it != process));
        if let Some(group) = &self.group
            && self.in_group().contains(&process.id())
        {
            group.release(process.id());
        }
    }

    fn in_group(&self) -> Vec<i32> {
        self.group
            .as_ref()
            .map(ControlGroup::processes)
            .unwrap_or_default()
    }

    fn living_found(&self) -> BTreeSet<Process> {
        let mut found = self.state().found.clone();
        found.retain(|it| it.is_alive());
        found
    }

    /// Changes the record, and drops the processes that have ended from it.
    fn change(&self, edit: impl FnOnce(&mut BTreeSet<Process>)) {
        let known = self.state().found.clone();
        let ended = BTreeSet::from_iter(known.into_iter().filter(|it| !it.is_alive()));
        let mut state = self.state();
        let before = state.found.clone();
        edit(&mut state.found);
        state.found.retain(|it| !ended.contains(it));
        if state.found != before
            && let Err(error) = self.save(&state.found)
        {
            tracing::warn!(%error, "cannot write {}; a restarted daemon will search for these processes again", self.record.display());
        }
    }

    fn save(&self, found: &BTreeSet<Process>) -> std::io::Result<()> {
        if found.is_empty() {
            // The file may never have been written, and one that stays names only processes that have ended or are spared.
            let _ = fs::remove_file(&self.record);
            return Ok(());
        }
        self.record.parent().map_or(Ok(()), fs::create_dir_all)?;
        let text = serde_json::to_vec(found)?;
        file::replace(&self.record, text.as_slice(), Options::unsynced(0o600)).map(drop)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Member {
    /// Sends signals. Whoever needs the process to end looks whether it has.
    pub(super) fn signal(&self, signals: &[Signal]) {
        let pid = Pid::from_raw(self.process.id());
        let handle = pid.and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok());
        // The id may have been reused before it was opened.
        if let Some(handle) = handle.filter(|_| self.process.is_alive()) {
            for signal in signals {
                let _ = pidfd_send_signal(&handle, *signal);
            }
        }
    }
}
