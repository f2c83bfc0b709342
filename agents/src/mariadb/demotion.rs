//! Ends the writes on the primary, so that a successor has all of them.

use replication::wait_any;

use super::{
    account,
    facts::Counters,
    instance::{Found, Instance},
    peers,
    replica::Occasion,
};
use crate::{
    call::Failure,
    hang,
    programs::{self, in_seconds},
    replicated::{Shell as _, worker},
};
use std::time::Duration;

/// How long a demotion waits for a server that is not known to be silent. Killing the server loses nothing, but costs a recovery.
const ANSWER_S: u64 = 3;
/// How long a demotion waits for a standby to receive the last writes.
const HANDOVER: Duration = Duration::from_millis(1_500);

impl Instance {
    pub(super) fn step_down(&mut self) -> Result<(), Failure> {
        self.end_writes()?;
        self.end_guard();
        if self.has_ended() {
            self.state.has_crashed = true;
            self.forget_server();
        }
        if self.state.is_started {
            let found = self.glance();
            let tended = self.tend(found, Occasion::Demotion);
            tended.unwrap_or_else(|text| eprintln!("{text}"));
        }
        Ok(())
    }

    /// Leaves no primary on this node. A server that cannot be made read-only in good order is killed, because a clean shutdown would
    /// finish the commits that wait for a replica, and the copy would diverge.
    pub(super) fn end_writes(&mut self) -> Result<(), String> {
        worker::cancel(self.state.sender.take());
        let Some(server) = self.server() else {
            return Ok(());
        };
        let is_hung = self.state.run.is_silent || hang::is_process_suspended(server.process.id());
        let answers = !is_hung && matches!(self.ask(in_seconds(ANSWER_S)), Found::Facts(_));
        if !self.is_primary() {
            return Ok(());
        }
        let closed = match answers {
            true => self.close(),
            false => Err("it does not answer".to_owned()),
        };
        if let Err(text) = closed {
            eprintln!("MariaDB is killed, because it cannot be made read-only: {text}");
            server.kill(self.call.after_percent(90))?;
            self.state.has_crashed = true;
            self.forget_server();
            return Ok(());
        }
        self.state.run.leading = None;
        self.note_disabled_events()
            .unwrap_or_else(|text| eprintln!("{text}"));
        self.seal().unwrap_or_else(|text| eprintln!("{text}"));
        Ok(())
    }

    fn close(&mut self) -> Result<(), String> {
        const READ_ONLY: &str = "SET GLOBAL read_only=1";
        self.run(&[
            "SET GLOBAL TRANSACTION READ ONLY",
            "SET GLOBAL event_scheduler=OFF",
        ])?;
        // This waits for the running writes, and for the commits that wait for a replica.
        let is_read_only = self.run(&[READ_ONLY]).is_ok();
        if !programs::wait(in_seconds(u64::from(is_read_only)), || {
            self.has_waiting_commits() == Ok(false)
        }) {
            return Err("its commits wait for a replica".to_owned());
        }
        // The sessions of administrators can still write.
        self.disconnect_clients()?;
        if !programs::wait(in_seconds(ANSWER_S), || {
            self.clients().is_ok_and(|it| !it.contains(&Client::Ending))
        }) {
            return Err("its clients' statements do not end".to_owned());
        }
        self.run(&[READ_ONLY])?;
        self.rename()
    }

    fn has_waiting_commits(&mut self) -> Result<bool, String> {
        let counters = Counters::ask(self.session()?, "Rpl_semi_sync_master_wait_", in_seconds(1))?;
        Ok(counters.get("sessions") > 0)
    }

    /// Ends the sessions of all clients. Replicas and backups stay connected.
    pub(super) fn disconnect_clients(&mut self) -> Result<(), String> {
        for client in self.clients()? {
            if let Client::Connected(id) = client {
                // The session may have ended by itself.
                let _ = self.run(&[&format!("KILL CONNECTION {id}")]);
            }
        }
        Ok(())
    }

    fn clients(&mut self) -> Result<Vec<Client>, String> {
        let query = format!(
            "SELECT id, command FROM information_schema.processlist WHERE id <> CONNECTION_ID() \
             AND user NOT IN ('system user', '{}') AND command NOT IN ('Binlog Dump', 'Daemon')",
            account::USER
        );
        let rows = self.session()?.rows(&query, in_seconds(ANSWER_S))?;
        let clients = rows.iter().map(|row| match row.text("command") {
            "Killed" => Client::Ending,
            _ => Client::Connected(row.number("id")),
        });
        Ok(clients.collect())
    }

    /// Records the position of the last write, if a standby has it. A successor with that position then need not ask any other copy.
    fn seal(&mut self) -> Result<(), String> {
        let (me, position) = (self.me()?, self.facts()?.position);
        let Some(record) = self
            .record()?
            .filter(|it| it.primary == me && it.system != 0)
        else {
            return Ok(());
        };
        if self.disown_reset_log(&record)?.is_some() {
            return Ok(());
        }
        let survey = peers::survey(&self.peers(&record.standbys)?, position, HANDOVER);
        self.take_steps(wait_any::seal(&record, &survey)).map(drop)
    }
}

#[derive(PartialEq, Eq)]
enum Client {
    Connected(u64),
    /// Its session was killed, but may still finish a commit.
    Ending,
}
