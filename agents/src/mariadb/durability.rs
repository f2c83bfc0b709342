//! Reads the settings on which the guarantee rests from the running server, restores them, and makes up for what they may have done.

use super::{
    instance::Instance,
    rules::durability::{self, Harm, Setting},
    server,
};
use crate::{
    programs::{Mishap, in_seconds},
    replicated::Shell as _,
};
use replication::{Record, wait_any};

/// A setting with the unsafe value that the server shows.
struct Weakened {
    setting: Setting,
    shown: String,
}

impl Instance {
    /// Restores the settings of the primary. Returns the next record, if the standbys had to leave it.
    pub(super) fn restore_settings(&mut self, record: &Record) -> Result<Option<Record>, String> {
        let weakened = self.weakened_settings()?;
        let has = |harm| weakened.iter().any(|it| it.setting.harm == harm);
        let (late, early): (Vec<_>, Vec<_>) = weakened
            .iter()
            .partition(|it| matches!(it.setting.harm, Harm::Unreplicated | Harm::LoggedStatements));
        // From the next step on, this server's own disk is the only one with a new commit.
        self.set_back(&early)?;
        if late.is_empty() && !self.state.run.is_unsynced {
            return Ok(None);
        }
        // The next steps switch the wait on again. Until then, no commit holds the lock that the sync needs.
        let mut next = self.take_steps(wait_any::release(record))?;
        // In the format MIXED, the server logs rows wherever a statement could have another result.
        let is_unsafe = has(Harm::LoggedStatements) && late.iter().all(|it| it.shown != "MIXED");
        if is_unsafe {
            eprintln!("the primary has logged statements, so every replica gets a new copy");
            self.directory().note(|it| it.has_filtered = true)?;
        }
        self.set_back(&late)?;
        if is_unsafe {
            let server_id = server::new_id()?;
            next = Some(self.claim(next.as_ref().unwrap_or(record), server_id)?);
            // This also ends the sessions, which keep the format with which they began.
            self.open_for_writes(server_id)?;
        }
        self.sync_logs().map(|()| next)
    }

    /// Restores the settings of a server that is no primary. A copy that may have left out writes is marked as diverged.
    pub(super) fn restore_replica_settings(&mut self) -> Result<(), String> {
        if self.is_primary() {
            return Ok(());
        }
        let weakened = self.weakened_settings()?;
        let with = |harm| weakened.iter().find(|it| it.setting.harm == harm);
        if let Some(Weakened { setting, shown }) = with(Harm::Skipped)
            && self.facts()?.link.is_some()
        {
            let why = format!("it has replicated with {} = '{shown}'", setting.name);
            self.directory().note(|it| it.divergence = Some(why))?;
            self.run(&["STOP SLAVE"])?;
            self.state.run.connection = None;
        } else if with(Harm::WrongAcknowledgements).is_some() {
            // The setting takes effect when the replica connects.
            self.run(&["STOP SLAVE IO_THREAD"])?;
            self.state.run.connection = None;
        }
        self.set_back(&Vec::from_iter(&weakened))?;
        self.sync_logs()
    }

    fn weakened_settings(&mut self) -> Result<Vec<Weakened>, String> {
        let acknowledges = self.state.run.connection.as_ref().map(|it| it.acknowledges);
        let settings = durability::list(self.settings.accepts_loss, acknowledges);
        let query = durability::query(&settings);
        let row = self.session()?.rows(&query, in_seconds(6))?.pop();
        let row = row.ok_or("the server does not show its settings")?;
        let all = settings.into_iter().map(|setting| Weakened {
            shown: row.text(setting.name).to_owned(),
            setting,
        });
        let weakened = Vec::from_iter(all.filter(|it| it.setting.is_weakened(&it.shown)));
        let run = &mut self.state.run;
        run.unrestored
            .retain(|name, _| weakened.iter().any(|it| it.setting.name == name));
        run.is_unsynced |= weakened.iter().any(|it| it.setting.harm == Harm::Unsynced);
        self.state.save().map(|()| weakened)
    }

    /// A server that has run since before the agent was upgraded may have a value that only a restart changes. The status names that.
    fn set_back(&mut self, weakened: &[&Weakened]) -> Result<(), String> {
        for Weakened { setting, shown } in weakened {
            let Setting { name, value, .. } = setting;
            match self.session()?.run(&[&setting.statement()], in_seconds(6)) {
                Ok(()) => eprintln!("{name} was '{shown}', and the agent has set it to '{value}'"),
                Err(Mishap::Failed(text)) => {
                    let words = format!("{name} = '{shown}' ({text})");
                    self.state.run.unrestored.insert((*name).to_owned(), words);
                }
                Err(late) => return Err(late.into()),
            }
        }
        Ok(())
    }

    /// Writes to the disk what the server has committed or acknowledged while it did not sync.
    fn sync_logs(&mut self) -> Result<(), String> {
        if self.state.run.is_unsynced {
            if self.facts()?.link.is_some() {
                self.directory().sync_relay_log()?;
            }
            self.run(&["FLUSH LOCAL ENGINE LOGS, BINARY LOGS"])?;
            self.state.run.is_unsynced = false;
        }
        Ok(())
    }
}
