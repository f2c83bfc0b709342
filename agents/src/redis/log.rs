//! Has a server that is no cache append every write to its log, whatever its configuration file says.
//!
//! Whoever starts the server from that file alone gets the snapshot. So a log that only the agent has asked for lasts no longer than the
//! server: an orderly end leaves a complete snapshot, and no log. After a crash, the note beside the data vouches for the log.

use super::{
    client::Trouble,
    info::Info,
    instance::Instance,
    ledger::Note,
    neighbours,
    rules::durability::{LOG, PATTERNS, SETTINGS},
    settings::Settings,
};
use crate::{
    programs::{MOMENT, in_seconds},
    replicated::relay,
};
use process::remains::Process;
use protocol::copies::Advice;
use std::{collections::BTreeMap, fs, io, thread, time::Instant};

/// A snapshot without keys has only a few fields about the server, and is shorter than this.
pub const EMPTY_SNAPSHOT_BYTES: usize = 256;

pub(super) const MISSED_LOG: &str =
    "Redis was started with its snapshot, but its append-only file is newer";

impl Instance {
    /// Does some work on the data files, with the rights of the server's user.
    pub(super) fn with_files<T: Send>(
        &self,
        work: impl FnOnce(&Settings) -> io::Result<T> + Send,
    ) -> Result<T, String> {
        let settings = &self.settings;
        let done = settings.owner.as_ref()?.run(|| work(settings));
        done.map_err(|error| format!("{}: {error}", settings.data.display()))
    }

    /// Before a start, decides whether the server loads its log or its snapshot. A note whose data is gone is removed.
    pub(super) fn choose_files(&mut self) -> Result<(), String> {
        let files = self.with_files(|it| Ok(it.files()))?;
        let is_noted = self.note().is_some_and(|it| it.is_in_log);
        let (has_log, has_snapshot) = (files.log.is_some(), files.snapshot.is_some());
        let is_imposed = self.settings.imposes_log();
        let is_vouched_for = is_noted && has_log && self.has_record();
        if is_imposed && !is_vouched_for {
            self.state.log_rival = self.log_rival();
        }
        let may_impose = is_imposed && self.state.log_rival.is_none();
        let is_in_log = match may_impose {
            true => files.is_in_log(is_vouched_for),
            false => has_log && self.settings.asks_for_log(),
        };
        let was_in_log = is_noted || self.settings.asks_for_log() || may_impose && !has_snapshot;
        if was_in_log && !has_log {
            self.forget();
        }
        if has_log && !is_in_log && (may_impose || is_vouched_for) {
            self.set_log_aside()?;
        }
        if is_in_log && files.has_later_snapshot() && self.has_crashed() {
            // Somebody has run a server without the log since, and that may have taken writes.
            let id = &self.call.id;
            self.with_files(|it| it.set_aside(id, &it.data_files(false), "-snapshot"))?;
        }
        self.state.written_ms = match self.note().and_then(|it| it.written_ms) {
            Some(before_last_start) => before_last_start,
            None => self.written_ms(is_in_log),
        };
        let must_log = may_impose || self.settings.asks_for_log();
        let mut is_from_snapshot = must_log && has_snapshot && !is_in_log;
        if is_from_snapshot && self.settings.directives.command("config").is_none() {
            // It could not be told to begin a log later.
            self.with_files(Settings::copy_snapshot_to_log)?;
            is_from_snapshot = false;
        }
        if may_impose {
            // Only a crash leaves one.
            let _ = self.with_files(|it| fs::remove_file(it.unfinished_log()));
        }
        self.state.is_from_snapshot = is_from_snapshot;
        self.state.is_from_log = must_log && !is_from_snapshot;
        self.state.writes_log = self.state.is_from_log;
        self.state.is_overridden = self.settings.cache.is_none();
        self.vouch_for_log(may_impose && is_in_log);
        Ok(())
    }

    /// The options that go with the chosen files. Started with a log that it lacks, a server would ignore its snapshot.
    pub(super) fn log_options(&self) -> Vec<String> {
        let others = SETTINGS.into_iter().filter(|it| *it != LOG);
        let others = others.filter(|_| self.settings.cache.is_none());
        let log = match self.state.is_from_log {
            true => LOG.safe,
            false => LOG.default,
        };
        let all = others.map(|it| (it.name, it.safe)).chain([(LOG.name, log)]);
        all.flat_map(|(name, value)| [format!("--{name}"), value.to_owned()])
            .collect()
    }

    /// Whether the server was started with a log. The state of release 0.7.0 says only when it was not.
    pub(super) fn has_loaded_log(&self) -> bool {
        self.state.is_from_log || self.settings.asks_for_log() && !self.state.is_from_snapshot
    }

    /// Whether another agent has started the server from the snapshot, although the data is in the log. Only a restart loads that.
    pub(super) fn has_missed_log(&mut self, info: &Info) -> bool {
        let is_stranger = !self.state.writes_log && !self.state.is_overridden && !info.is_logging;
        let is_unused = !info.is_primary && !self.is_live(info);
        is_stranger
            && is_unused
            && self.settings.cache.is_none()
            && self.note().is_some_and(|it| it.is_in_log)
            && self.has_record()
    }

    /// Whether somebody has started this server from the snapshot, after the agent's own has crashed with newer data in its log.
    pub(super) fn is_stale_stranger(&mut self, server: Process) -> bool {
        if !self.has_crashed() {
            return false;
        }
        let files = self.with_files(|it| Ok(it.log_files())).unwrap_or_default();
        let has_log = host::proc::Entry::of(server.id())
            .open_files()
            .any(|it| files.contains(&it));
        let is_stale = !has_log && self.note().is_some_and(|it| it.is_in_log);
        if !is_stale {
            self.forget_crash();
        }
        is_stale
    }

    pub(super) fn has_crashed(&self) -> bool {
        relay::crash_note::<Self>(&self.call).exists()
    }

    pub(super) fn forget_crash(&self) {
        // Usually, there is none.
        let _ = fs::remove_file(relay::crash_note::<Self>(&self.call));
    }

    /// Gives a running server the settings that it should have, and notes what keeps it from logging.
    pub(super) fn tend_log(&mut self, info: &Info) {
        if info.is_loading || info.is_syncing {
            return;
        }
        let outcome = match self.settings.cache {
            None => self.impose_log(info),
            Some(_) => self.release_cache(),
        };
        match outcome {
            Ok(()) => self.state.log_failure = None,
            Err(Trouble::Refused(text)) => self.state.log_failure = Some(text),
            Err(Trouble::Late | Trouble::Busy) => {}
        }
    }

    fn impose_log(&mut self, info: &Info) -> Result<(), Trouble> {
        self.state.writes_log |= info.is_logging;
        let is_whole = self.has_whole_log(info);
        self.vouch_for_log(is_whole && self.settings.imposes_log());
        let running = self.running_settings()?;
        let differs = |name: &str, safe: &str| running.get(name).is_none_or(|it| it != safe);
        for setting in SETTINGS.into_iter().filter(|it| differs(it.name, it.safe)) {
            if setting == LOG && !self.state.writes_log {
                self.make_way_for_log().map_err(Trouble::Refused)?;
            }
            self.state.is_overridden = true;
            self.client.set(setting.name, setting.safe)?;
        }
        if !is_whole && info.has_failed_rewrite {
            let text = "it cannot write its append-only file, and its log file says why";
            return Err(Trouble::Refused(text.to_owned()));
        }
        if is_whole && info.has_keys && self.settings.imposes_log() {
            self.save_first_keys();
        }
        Ok(())
    }

    /// What the server has, or else what it was started with if that is safe and it does not tell.
    fn running_settings(&self) -> Result<BTreeMap<String, String>, Trouble> {
        let answer = PATTERNS.iter().try_fold(BTreeMap::new(), |mut all, it| {
            let mut more = self.client.ask(&["config", "get", it], in_seconds(1))?;
            all.append(&mut more);
            Ok(all)
        });
        match answer {
            Err(Trouble::Refused(_)) if self.has_started_safely() => {
                Ok(SETTINGS.map(|it| (it.name.into(), it.safe.into())).into())
            }
            answer => answer,
        }
    }

    fn has_started_safely(&self) -> bool {
        let mut all = SETTINGS.into_iter();
        let is_safe_file = all.all(|it| self.settings.in_file(it).eq_ignore_ascii_case(it.safe));
        self.has_loaded_log() && (self.state.is_overridden || is_safe_file)
    }

    /// A log that this server has not written is stale. It would count until the new one is whole.
    fn make_way_for_log(&mut self) -> Result<(), String> {
        if self.state.log_rival.is_none() && self.settings.imposes_log() {
            self.state.log_rival = self.log_rival();
        }
        if let Some(rival) = &self.state.log_rival {
            return Err(format!("{rival} has the same append-only file"));
        }
        if self.with_files(|it| Ok(it.has_log()))? {
            self.set_log_aside()?;
        }
        self.state.writes_log = true;
        self.state.save()
    }

    fn set_log_aside(&self) -> Result<(), String> {
        let id = &self.call.id;
        let moved = self.with_files(|it| {
            it.set_aside(id, &it.log_files(), "-log")?;
            it.remove_log()
        });
        moved.map_err(|text| format!("an old append-only file cannot be set aside in {text}"))
    }

    /// The other resource or process whose log has the same name.
    fn log_rival(&self) -> Option<String> {
        neighbours::sharing_log(&self.call, &self.settings).or_else(|| {
            let files = self.with_files(|it| Ok(it.log_files())).ok()?;
            let own = self.state.process.map(Process::id);
            neighbours::process_with(&files, own).map(|pid| format!("the process {pid}"))
        })
    }

    /// An agent that takes the snapshot for the data can tell from its keys that there is data, and that it lacks the rest.
    fn save_first_keys(&mut self) {
        if !std::mem::replace(&mut self.state.has_saved_keys, true) {
            let bytes = self.with_files(|it| Ok(it.snapshot_bytes()));
            if bytes.is_ok_and(|it| it <= EMPTY_SNAPSHOT_BYTES as u64) {
                // It may be saving already.
                let _ = self.client.run(&[&["bgsave", "schedule"]], in_seconds(1));
            }
        }
    }

    /// Gives a cache the settings of its file, if the agent has set others.
    fn release_cache(&mut self) -> Result<(), Trouble> {
        let awaits_log =
            self.settings.asks_for_log() && self.state.is_from_snapshot && !self.state.writes_log;
        if !self.state.is_overridden && !awaits_log {
            return Ok(());
        }
        for setting in SETTINGS {
            self.client
                .set(setting.name, self.settings.in_file(setting))?;
        }
        if self.state.writes_log && !self.settings.asks_for_log() {
            self.vouch_for_log(false);
            self.with_files(Settings::remove_log)
                .map_err(Trouble::Refused)?;
        }
        (self.state.is_overridden, self.state.writes_log) = (false, self.settings.asks_for_log());
        Ok(())
    }

    /// Whether the log has all data. After a start from a snapshot and after a full synchronization, a new one has to be written first.
    pub(super) fn has_whole_log(&self, info: &Info) -> bool {
        let is_whole = |it: &Settings| {
            let is_replaced = info.is_rewriting && it.unfinished_log().exists();
            Ok(!is_replaced && (it.has_log() || !info.is_rewriting))
        };
        info.is_logging && self.with_files(is_whole) == Ok(true)
    }

    /// Waits until the server would not lose a write that it took now, or until it is clear that waiting does not help.
    pub(super) fn await_log(&mut self, server: Process, mut info: Info) -> Result<(), String> {
        while self.settings.cache.is_none() && Instant::now() < self.call.after_percent(60) {
            self.tend_log(&info);
            if self.state.log_failure.is_some() || self.has_whole_log(&info) {
                break;
            }
            thread::sleep(MOMENT);
            info = self.look_in_promotion(server)?;
        }
        Ok(())
    }

    /// Sees to it that the server saves a snapshot when it ends, and does not wait for a log that is not needed then.
    pub(super) fn prepare_last_snapshot(&self, info: &Info) {
        if !self.settings.imposes_log() || !self.state.writes_log {
            return;
        }
        // If the server refuses, its log stays.
        if self.client.setting("save").is_ok_and(|it| it.is_empty()) {
            let _ = self.client.set("save", "3600 1");
        }
        if !self.has_whole_log(info) {
            let _ = self.client.set(LOG.name, LOG.default);
        }
    }

    /// Removes the log of a server that has ended in order and has saved everything. Only a crash leaves the pid file, but a server that
    /// somebody else has started since may have removed it.
    pub(super) fn close_log(&self) {
        if !self.settings.imposes_log() || !self.state.writes_log || self.has_crashed() {
            return;
        }
        let is_saved = |it: &Settings| Ok(!it.pid_file.exists() && it.files().has_later_snapshot());
        if self.with_files(is_saved) == Ok(true) {
            self.vouch_for_log(false);
            let removed = self.with_files(Settings::remove_log);
            removed.unwrap_or_else(|text| eprintln!("cannot remove the log in {text}"));
        }
    }

    fn vouch_for_log(&self, is_in_log: bool) {
        let note = self.note().unwrap_or_default();
        if note.is_in_log != is_in_log {
            self.keep(&Note { is_in_log, ..note });
        }
    }

    /// The problem of a server that should log, and does not.
    pub(super) fn lack_of_log(&self, service: &str, me: &str) -> Option<Advice> {
        let why = self.state.log_failure.as_ref();
        let why = why.filter(|_| self.settings.cache.is_none())?;
        let config = self.settings.config.display();
        let remedy = match self.state.log_rival {
            Some(_) => format!("give it its own appendfilename in {config}, and restart {service}"),
            None => format!(
                "mend that, or put 'appendonly yes' and 'appendfsync always' into {config} and restart {service}"
            ),
        };
        Some(Advice::new(
            format!(
                "The agent cannot make {service} on {me} put every write on its disk, so A BLACKOUT LOSES WRITES: {why}"
            ),
            format!("{remedy}. If it is a cache: systole service set {service} cache=true"),
        ))
    }

    /// The note on a service that only its configuration file makes a cache.
    pub(super) fn note_on_cache(&self, service: &str) -> Option<Advice> {
        let (sign, config) = (self.settings.cache?.sign()?, self.settings.config.display());
        Some(Advice::new(
            format!("{service} counts as a cache and may lose writes, because {config} {sign}"),
            format!(
                "to keep every write, put 'appendonly yes' into that file. To confirm that it is a cache: systole service set {service} cache=true"
            ),
        ))
    }
}
