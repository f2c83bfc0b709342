//! Keeps the [settings on which the guarantee rests](super::rules::guarantee) in force, and deals with what a weak value has left behind.

use super::{
    ACCEPT_LOSS,
    directory::Directory,
    instance::Instance,
    rules::guarantee::{self, COMMIT, FSYNC, FULL_PAGES},
    server::{Facts, Server},
};
use crate::{programs::in_seconds, replicated::Shell as _};
use protocol::copies::Advice;
use replication::{Nodes, Record, Step};
use std::path::Path;

/// How long one monitor waits for the disk. The next monitor goes on.
const FLUSH_S: u64 = 3;

impl Server {
    /// Gives the files a sound value for a setting. That of the service or of `postgresql.conf` is preferred, because it may be stronger.
    pub(super) fn restore(&self, name: &str) -> Result<(), String> {
        let (directory, is_weak) = (Directory::of(&self.settings), |it: String| {
            guarantee::is_weak(name, &it)
        });
        if directory.override_of(name).is_some_and(is_weak) {
            let own = self.settings.overrides.iter().find_map(|it| it.get(name));
            directory.set(&[(name, own.map(String::as_str))])?;
        }
        if self.configured(name).is_some_and(is_weak) {
            directory.set(&[(name, guarantee::needed_value(name))])?;
        }
        Ok(())
    }

    /// Puts on the disk what the server has written without `fsync`.
    fn flush(&self) -> Result<(), String> {
        let (data, owner) = (&self.settings.data, &self.settings.owner);
        let mut sync = owner.command(Path::new("sync"));
        sync.arg("-f").arg(data).arg(data.join("pg_wal"));
        sync.args(Directory::of(&self.settings).entries("pg_tblspc"));
        owner.output(&mut sync, in_seconds(FLUSH_S))?;
        Ok(())
    }
}

impl Instance {
    /// Restores what the server has weak, in either role.
    pub(super) fn uphold(&mut self, facts: &Facts) -> Result<(), String> {
        let weak = facts.relied_on.running_weak();
        self.state.has_weak_commits |= !facts.is_standby && weak.contains_key(COMMIT);
        self.state.needs_checkpoint |= !facts.is_standby && weak.contains_key(FULL_PAGES);
        self.state.is_unflushed |= weak.contains_key(FSYNC);
        self.state.save()?;
        let due = facts.relied_on.to_restore();
        if !due.is_empty() {
            due.iter().try_for_each(|name| self.server.restore(name))?;
            self.server.reload();
        }
        if !weak.is_empty() {
            let (service, me) = (self.cluster()?.service(), self.me()?);
            let values = weak.iter().map(|(name, value)| format!("{name} = {value}"));
            self.problems.insert(0, Advice::new(
                format!("{service} on {me} CAN LOSE COMMITS, because it runs with {}", Vec::from_iter(values).join(" and ")),
                format!("wait a moment, because the agent restores that setting; if the problem stays: systole service restart {service}"),
            ));
        }
        if !weak.contains_key(FULL_PAGES) && std::mem::take(&mut self.state.needs_checkpoint) {
            // The log since the last checkpoint could not mend a torn page. The checkpoint goes on without its client.
            let _ = self.server.sql(&["checkpoint"], in_seconds(1));
        }
        if self.state.is_unflushed {
            self.directory().note(|notes| notes.is_unflushed = true)?;
            if !weak.contains_key(FSYNC) {
                self.server.flush()?;
                self.directory().note(|notes| notes.is_unflushed = false)?;
                self.state.is_unflushed = false;
            }
        }
        Ok(())
    }

    /// Takes the standbys out of the record of a primary that has acknowledged commits without them. They enter it again like any
    /// others, once they have those commits.
    pub(super) fn distrust_standbys(
        &mut self,
        record: &Record,
        facts: &Facts,
    ) -> Result<(), String> {
        if !record.standbys.is_empty() {
            self.take_steps(Step::record(record.with_standbys(Nodes::new())))?;
        }
        if !facts.relied_on.running_weak().contains_key(COMMIT) {
            // Those commits may not even be flushed here. The switch flushes them.
            self.server
                .sql(&["select pg_switch_wal()"], in_seconds(5))?;
            self.state.has_weak_commits = false;
        }
        Ok(())
    }

    /// Names the databases and roles whose commits do not wait for the standbys.
    pub(super) fn tell_weakened(&mut self, facts: &Facts) -> Result<(), String> {
        let is_accepted = self
            .call
            .parameter(ACCEPT_LOSS)
            .and_then(cib::value::boolean);
        let subjects = facts.relied_on.weakened_inside();
        let Some(first) = subjects.first().filter(|_| is_accepted != Some(true)) else {
            return Ok(());
        };
        let service = self.cluster()?.service();
        let more = match subjects.len() - 1 {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        self.problems.push(Advice::new(
            format!("{service} CAN LOSE COMMITS in a failover, because {COMMIT} is weakened for {first}{more}"),
            format!("run on the primary: ALTER {first} RESET {COMMIT}; or accept the loss: systole service set {service} {ACCEPT_LOSS}=true"),
        ));
        Ok(())
    }
}
