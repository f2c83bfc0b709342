//! Waits for a server that is busy, gives up on one that hangs, and ends it.

use super::{client::Trouble, info::Info, instance::Instance, state::Silence};
use crate::{
    call::Failure,
    hang::{self, Activity},
    programs::{self, MOMENT, in_seconds, signal},
    replicated::{Shell as _, log, silence},
};
use process::remains::Process;
use protocol::copies::State;
use replication::hang::{Verdict, Wait};
use rustix::process::Signal;
use std::{
    thread,
    time::{Duration, Instant},
};

pub(super) const SILENT: &str = "Redis does not answer";
/// The time between two looks at a server for which an action waits.
const LOOK_MS: u64 = 250;
const LOOK: Duration = Duration::from_millis(LOOK_MS);

impl Instance {
    /// Asks the server. One that is busy has most of the action's time, and one that does nothing has the `hang_timeout`.
    pub(super) fn look(&mut self, server: Process) -> Result<Info, Trouble> {
        if self.is_given_up(server) && !self.call.is_recurring() {
            return Err(Trouble::Late);
        }
        let activity = || Activity::of(server.id());
        // An earlier action may have given the server up, or found it standing still.
        let still_hangs = self
            .state
            .silence
            .is_some_and(|it| it.has_heir || Activity::stands_still(it.activity, activity()));
        let (mut before, waited_ms) = self.unanswered.take().unwrap_or_default();
        let mut wait = Wait::new(
            silence::timeout_ms(&self.call),
            waited_ms + silence::busy_ms(&self.call),
        );
        wait.note_silence(waited_ms, false);
        let mut question = self.client.begin(&[]);
        for looks in 1.. {
            match self.client.info_from(&question, Instant::now() + LOOK) {
                Err(Trouble::Late) => {}
                Err(Trouble::Busy) => {
                    thread::sleep(LOOK);
                    question = self.client.begin(&[]);
                }
                answer => {
                    (self.state.silence, self.state.login) = (None, self.client.login());
                    return answer;
                }
            }
            let now = activity();
            wait.note_silence(LOOK_MS, Activity::stands_still(before, now));
            before = now;
            // On a busy machine, a look takes longer than it counts.
            if wait.is_over() || silence::busy_ms(&self.call) == 0 || still_hangs && looks > 1 {
                break;
            }
        }
        self.state.silence.get_or_insert_default().activity = activity();
        if self.is_replicated() && !self.is_taken_for_primary() {
            log(self.state.save().and_then(|()| self.give_way()));
        }
        Err(Trouble::Late)
    }

    /// Asks the server in its promotion. No other copy is promoted until a silent server is gone, so that server is given up if
    /// another copy has its data.
    pub(super) fn look_in_promotion(&mut self, server: Process) -> Result<Info, String> {
        let answer = self.look(server);
        if answer == Err(Trouble::Late) {
            let has_heir = self.has_complete_peer();
            self.state.silence.get_or_insert_default().has_heir |= has_heir == Ok(true);
        }
        Ok(answer?)
    }

    /// Whether a monitor or a promotion has failed the server in favour of another copy, and it has done nothing since.
    fn is_given_up(&self, server: Process) -> bool {
        self.state.silence.is_some_and(|it| {
            it.has_heir && Activity::stands_still(it.activity, Activity::of(server.id()))
        })
    }

    /// The result of a monitor for a silent server.
    pub(super) fn verdict(&mut self) -> Failure {
        let is_primary = self.is_taken_for_primary();
        let verdict = silence::judge::<Self>(&self.call, is_primary);
        self.state.silence.get_or_insert_default().has_heir = verdict == Verdict::Failed;
        silence::result(verdict, SILENT, is_primary)
    }

    /// Asks the server to shut down. Kills it if it hangs or refuses, and another copy has the data. Returns whether it has ended by
    /// itself.
    pub(super) fn end(&mut self, server: Process) -> Result<bool, String> {
        // The failover waits, and such a server would not heed a request.
        if self.is_given_up(server) && self.is_dispensable() && kill(server)? {
            return Ok(false);
        }
        let patience = match self.state.silence {
            Some(_) => self.hang_timeout / 2,
            // It waits 10 s for replicas that lack writes.
            None => {
                2 * self
                    .hang_timeout
                    .max(Duration::from_secs(hang::USUAL_TIMEOUT_S))
            }
        };
        let (kills_from, mut before) = (Instant::now() + patience, None);
        let has_ended = || !server.is_alive();
        while Instant::now() < self.call.after_percent(95) {
            // It refuses while it writes its first log, so it is asked again and again.
            signal(server.id(), Signal::TERM);
            signal(server.id(), Signal::CONT);
            if programs::wait(Instant::now() + 2 * LOOK, has_ended) {
                return Ok(true);
            }
            let now = Activity::of(server.id());
            let is_saving = || {
                self.state.silence.is_none()
                    && Instant::now() < self.call.after_percent(85)
                    && !Activity::stands_still(before, now)
                    && self.client.info(Instant::now() + LOOK).is_err()
            };
            let is_due = Instant::now() >= kills_from && !is_saving();
            if is_due && self.is_dispensable() && kill(server)? {
                return Ok(false);
            }
            before = now;
            thread::sleep(MOMENT);
        }
        Err(match self.state.silence {
            Some(_) => format!("{SILENT}, and has not shut down"),
            None => "Redis has not shut down; it may be unable to save its data".to_owned(),
        })
    }

    fn is_dispensable(&mut self) -> bool {
        let has_heir = self.state.silence.is_some_and(|it: Silence| it.has_heir);
        let Ok(cluster) = self.fresh_cluster() else {
            return false;
        };
        let mut others = cluster.reports();
        others.remove(&cluster.me);
        others
            .values()
            .any(|copy| copy.state.is_current() || has_heir && copy.state != State::Copying)
    }
}

/// Kills the server and its children. Returns whether it has ended within a second.
fn kill(server: Process) -> Result<bool, String> {
    let below = host::proc::below(server.id())
        .into_iter()
        .map(|(pid, _)| pid);
    for pid in [server.id()].into_iter().chain(below) {
        signal(pid, Signal::KILL);
    }
    let has_ended = programs::wait(in_seconds(1), || !server.is_alive());
    match !has_ended && programs::is_doomed(server.id()) {
        true => Err("Redis was killed, but still waits for its disk".to_owned()),
        false => Ok(has_ended),
    }
}
