//! Compares a copy with the others before a promotion. Keeps the last primary without a server until then, and starts it as a primary.

use super::{
    instance::{Instance, Look},
    rules::{advice::Hints, comparison, replay::Wait, resumption},
    server::Facts,
    state::{Phase, now_ms},
};
use crate::programs::{MOMENT, in_seconds};
use crate::replicated::Shell as _;
use protocol::copies::State;
use replication::{Record, wait_all::Rank};
use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

/// A longer recovery from a crash goes on after the promotion, for as long as it makes progress.
const START_S: u64 = 10;
/// For so long, the failure of a promotion makes the next start fail.
const FAILURE_LASTS_MS: u64 = 30_000;

impl Instance {
    /// Finds out whether the copy waits to be started as the primary, whether it is fit, and whether another one has more of the log.
    pub(super) fn judge_resumption(
        &mut self,
        record: &Record,
        look: &mut Look,
    ) -> Result<(), String> {
        let (me, reports) = (self.me()?, self.cluster()?.reports());
        let others = reports.into_iter().filter(|(node, _)| *node != me);
        let others = others
            .map(|(node, report)| (node, Hints::of(&report)))
            .collect();
        self.judge_fitness(record, look)?;
        self.judge_log(record, look, &others)?;
        let Some(copy) = &look.copy else {
            return Ok(());
        };
        let own = (copy.timeline, self.received(look).unwrap_or(copy.position));
        let rank = comparison::rank(&me, record, own, self.state.has_followed, &others);
        look.is_overtaken =
            rank == Rank::Doubtful || resumption::is_overtaken(&me, record, copy, &others);
        look.is_outrun = rank == Rank::Outrun;
        Ok(())
    }

    /// The end of the last whole record that a standby has received, if it has not replayed that yet.
    pub(super) fn received(&self, look: &Look) -> Option<u64> {
        let (copy, facts) = (look.copy.as_ref()?, look.facts.as_ref().ok()?);
        let end = self
            .state
            .replay
            .confirmed(copy.timeline)
            .min(facts.received);
        (end > copy.position).then_some(end)
    }

    /// Reports how much of the log this standby has, before the copy on the node `heir` is promoted. A new report makes the cluster
    /// decide anew, so the heir compares itself with all others in the end.
    pub(super) fn show_position(&mut self, heir: &str) -> Result<(), String> {
        let (me, reports) = (self.me()?, self.cluster()?.reports());
        let waiting = |node: &str| reports.get(node).filter(|it| it.state == State::Waiting);
        let is_heir_new = waiting(heir).is_some_and(|it| !Hints::of(it).has_followed);
        let is_last_primary = self.record()?.is_some_and(|it| it.primary == heir);
        // A server that has been started knows how much it has only at the end of its replay.
        if is_last_primary || is_heir_new && !self.state.has_followed {
            self.check_answer()?;
            self.settle(self.call.after_percent(70));
        } else if me != heir && waiting(&me).is_some() {
            return Ok(());
        }
        self.follow(false, Duration::ZERO)
    }

    /// Lets a standby without a primary come to the end of its log, so that its report says how much it has.
    pub(super) fn settle(&self, until: Instant) {
        let is_over = || {
            let is_still =
                |it: Facts| it.replay_wait != Wait::Other || it.is_paused || !it.is_standby;
            self.server
                .postmaster()
                .is_none_or(|it| it.status == "standby")
                || self.server.facts(until).is_ok_and(is_still)
        };
        while !is_over() && Instant::now() < until {
            thread::sleep(5 * MOMENT);
        }
    }

    /// If the copy waits to be started as the primary, the look gets the position that its log is known to reach.
    fn judge_log(
        &mut self,
        record: &Record,
        look: &mut Look,
        others: &BTreeMap<String, Hints>,
    ) -> Result<(), String> {
        let (me, has_server) = (self.me()?, self.server.postmaster().is_some());
        let Some(copy) = look.copy.as_mut().filter(|it| it.is_primary && !has_server) else {
            return Ok(());
        };
        let archives = || self.server.configured("archive_mode").as_deref() != Some("off");
        let may_be_archived_further = || self.directory().was_run_by_agent() && archives();
        let Some(due) =
            resumption::due_position(&me, record, copy, others, may_be_archived_further)
        else {
            return Ok(());
        };
        let is_known = |(at, reached): (u64, u64)| at == copy.position && reached >= due;
        if due > copy.position && !self.state.log_reaches.is_some_and(is_known) {
            // The last checkpoint may be on the timeline before.
            let fork = copy.history.last().map_or(0, |(_, end)| *end);
            let (span, until) = ((copy.position.max(fork), due), self.call.after_percent(50));
            if !self.server.has_log(copy.timeline, span, until) {
                return Ok(());
            }
            self.state.log_reaches = Some((copy.position, due));
        }
        (copy.position, look.resumes) = (copy.position.max(due), true);
        Ok(())
    }

    /// Starts the server as a primary. The record names it as that already.
    pub(super) fn resume(&mut self) -> Result<(), String> {
        self.prepare_start()?;
        (self.state.phase, self.state.log_reaches) = (Phase::Running, None);
        self.state.save()?;
        let started = self
            .server
            .start(&[], in_seconds(START_S).min(self.call.after_percent(50)));
        if let Err(text) = &started {
            self.state.has_crashed = true;
            self.state.failed_start = Some((text.clone(), now_ms()));
        }
        started
    }

    /// Fails once for a server that has just failed to start as a primary.
    pub(super) fn check_last_start(&mut self) -> Result<(), String> {
        match self.state.failed_start.take() {
            Some((text, at_ms)) if now_ms() < at_ms + FAILURE_LASTS_MS => Err(text),
            _ => Ok(()),
        }
    }
}
