//! Keeps the log that is not in the archive on every copy, and has a new primary archive what the former ones have left.

use super::{
    backlog::Backlog,
    control::Control,
    instance::{Instance, Look},
    rules::{
        archive::{self, Archiver, Attempt, Ledger, SLOT, Step, Trouble},
        copy::Copy,
    },
    server::Facts,
    state::now_ms,
};
use crate::programs::in_seconds;
use crate::replicated::Shell as _;
use protocol::copies::Advice;
use replication::Record;
use std::collections::BTreeMap;

/// How often the standbys learn how far the archive is. Each time makes the scheduler run.
const TELL_AGAIN_MS: u64 = 10_000;

impl Instance {
    /// Sees to the primary's archive. Returns the position before which that is whole.
    pub(super) fn lead_archive(
        &mut self,
        record: &Record,
        look: &Look,
    ) -> Result<Option<u64>, String> {
        let (Ok(facts), Some(copy), Some(control)) = (&look.facts, &look.copy, &look.control)
        else {
            return Ok(None);
        };
        let Some(archiver) = &facts.archiver else {
            return self.keep_log(facts, None).map(|()| None);
        };
        let known = self
            .directory()
            .notes()
            .archive
            .filter(|it| it.lineage == record.lineage);
        let is_new = known.as_ref().is_none_or(|it| it.timeline != copy.timeline);
        let mut ledger = match known {
            Some(ledger) if !is_new => ledger,
            known => self.inherit(
                record,
                known.filter(|_| !archiver.is_everywhere),
                copy,
                control,
            )?,
        };
        let waiting = self.directory().unarchived();
        self.retry_inherited(&mut ledger, archiver, &waiting)?;
        if is_new
            || self
                .state
                .archived_ms
                .is_none_or(|ms| now_ms() >= ms + TELL_AGAIN_MS)
        {
            // The server marks a segment a moment after it has flushed it, so the files are listed after the look.
            let open = waiting.keys().chain(ledger.inherited.keys());
            let position = archive::position(open, facts.position, control.segment_bytes());
            if std::mem::replace(&mut ledger.position, position) != position {
                self.state.archived_ms = Some(now_ms());
            }
        }
        self.tell_of_archive(archive::trouble(archiver, &waiting))?;
        let position = ledger.position;
        self.keep_log(facts, Some(ledger)).map(|()| Some(position))
    }

    /// Notes how far the primary's archive is. `archived` is what that has said.
    pub(super) fn follow_archive(
        &mut self,
        record: &Record,
        look: &Look,
        connection: &str,
        archived: Option<u64>,
    ) -> Result<(), String> {
        let Ok(facts) = &look.facts else {
            return Ok(());
        };
        let ledger = archived.map(|position| Ledger {
            lineage: record.lineage,
            timeline: record.timeline,
            position,
            inherited: BTreeMap::new(),
        });
        if ledger.is_some() {
            self.bound_slots(look, facts)?;
        }
        self.keep_log(facts, ledger)?;
        let (backlog, bytes) = (
            Backlog(&self.server),
            look.control.as_ref().map(Control::segment_bytes),
        );
        let (Some(copy), Some(bytes), Some(kept)) = (&look.copy, bytes, facts.archive_slot) else {
            return Ok(());
        };
        let archived = archived.unwrap_or(kept);
        let Some(before) = archive::before_unkept(copy, (archived, kept), bytes) else {
            backlog.clear();
            return Ok(());
        };
        backlog.prune(archived, bytes);
        backlog.fetch(connection, &before, kept - kept % bytes, bytes)
    }

    /// Returns how far the archive is once the primary has ended, if it has archived.
    pub(super) fn archived_at_end(&self, control: &Control) -> Option<u64> {
        let (ledger, waiting) = (
            self.directory().notes().archive?,
            self.directory().unarchived(),
        );
        let deferred = ledger
            .inherited
            .iter()
            .filter(|(_, it)| matches!(it, Attempt::Deferred(_)));
        let open = waiting.keys().chain(deferred.map(|(file, _)| file));
        control
            .is_shut_down()
            .then(|| archive::position(open, control.position(), control.segment_bytes()))
    }

    /// Takes over what the record says about the archive, because a promotion clears that.
    pub(super) fn note_archived(&self, record: &Record) -> Result<(), String> {
        self.directory().note(|notes| {
            if let Some(ledger) = notes.archive.as_mut().filter(|_| record.archived > 0) {
                ledger.position = record.archived;
            }
        })
    }

    /// Hands the archiver the files of former primaries from the position on that this copy has last heard of.
    fn inherit(
        &mut self,
        record: &Record,
        known: Option<Ledger>,
        copy: &Copy,
        control: &Control,
    ) -> Result<Ledger, String> {
        let files =
            known.map(|it| archive::inherited(&copy.history, it.position, control.segment_bytes()));
        let mut inherited = BTreeMap::new();
        for file in files.unwrap_or_default() {
            if self.queue(&file)? {
                inherited.insert(file, Attempt::First);
            }
        }
        Backlog(&self.server).clear();
        if !inherited.is_empty() {
            self.server.reload();
        }
        Ok(Ledger {
            lineage: record.lineage,
            timeline: copy.timeline,
            position: 0,
            inherited,
        })
    }

    /// Returns false if the file is gone.
    fn queue(&mut self, file: &str) -> Result<bool, String> {
        Backlog(&self.server).hand_over(file);
        let exists = self.directory().mark_for_archive(file, true)?;
        // The history of a timeline is archived before its first segment, which would be missing too.
        if !exists && self.state.gap.is_none() && !file.ends_with(".history") {
            self.note_gap(file, self.server.is_in_archive(file));
        }
        Ok(exists)
    }

    fn note_gap(&mut self, file: &str, is_in_archive: Option<bool>) {
        if is_in_archive != Some(true) {
            self.state
                .gap
                .get_or_insert((file.to_owned(), is_in_archive.is_none()));
        }
    }

    fn retry_inherited(
        &mut self,
        ledger: &mut Ledger,
        archiver: &Archiver,
        waiting: &BTreeMap<String, u64>,
    ) -> Result<(), String> {
        for step in ledger.steps(archiver, |file| waiting.contains_key(file)) {
            match step {
                Step::Queue(file) => drop(self.queue(&file)?),
                Step::Defer(file) => {
                    self.directory().mark_for_archive(&file, false)?;
                    if self.server.is_in_archive(&file) == Some(true) {
                        ledger.inherited.remove(&file);
                    }
                }
                Step::GiveUp(file) => {
                    self.directory().mark_for_archive(&file, false)?;
                    self.note_gap(&file, self.server.is_in_archive(&file));
                }
            }
            // An archiver that has failed would sleep for a minute.
            self.server.reload();
        }
        Ok(())
    }

    /// Writes the ledger, and has the slot keep the log from its position on. Without a ledger, there is no slot.
    fn keep_log(&self, facts: &Facts, ledger: Option<Ledger>) -> Result<(), String> {
        let position = ledger.as_ref().map(|it| it.position);
        self.directory().note(|notes| notes.archive = ledger)?;
        let statement = match (facts.archive_slot, position) {
            (None, Some(_)) => {
                format!("select pg_create_physical_replication_slot('{SLOT}', true)")
            }
            (Some(at), Some(due)) if at < due => {
                format!(
                    "select pg_replication_slot_advance('{SLOT}', '{:X}/{:X}')",
                    due >> 32,
                    due & 0xFFFF_FFFF
                )
            }
            (Some(_), None) => format!("select pg_drop_replication_slot('{SLOT}')"),
            _ => return Ok(()),
        };
        // If a slot is missing, the gap is reported when its files are needed.
        let _ = self.server.sql(&[&statement], in_seconds(5));
        Ok(())
    }

    fn tell_of_archive(&mut self, trouble: Option<Trouble>) -> Result<(), String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let log = self.server.settings.log.display();
        let effect = "so no backup has the latest commits, and the log fills the disk";
        self.problems.extend(trouble.map(|trouble| match trouble {
            Trouble::Failing => Advice::new(
                format!("The primary of {service} on {me} CANNOT ARCHIVE its log, {effect}"),
                format!("see {log} on {me} for what archive_command says"),
            ),
            Trouble::Behind => Advice::new(
                format!("The archive of {service} is more than a minute behind the primary on {me}, {effect}"),
                "make archive_command faster, or find out why it hangs",
            ),
        }));
        let forget = format!("then: systole service cleanup {service}");
        match &self.state.gap {
            Some((file, false)) => self.problems.push(Advice::new(
                format!("The archive of {service} HAS A GAP at {file}, so no earlier backup can be restored beyond it"),
                format!("take a new backup, {forget}"),
            )),
            Some((file, true)) => self.problems.push(Advice::new(
                format!("The primary of {service} on {me} could not archive {file} of the former primary, which may have done that itself"),
                format!("look for that file and those after it in the archive, and take a new backup if one is missing, {forget}"),
            )),
            None => {}
        }
        Ok(())
    }
}
