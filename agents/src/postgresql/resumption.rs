//! Keeps the last primary without a server until its promotion, and then starts it as a primary.

use super::{
    instance::{Instance, Look},
    rules::{advice::Hints, record::Record, resumption},
    state::{Phase, now_ms},
};
use crate::programs::in_seconds;

/// A longer recovery from a crash goes on after the promotion, for as long as it makes progress.
const START_S: u64 = 10;
/// For so long, the failure of a promotion makes the next start fail.
const FAILURE_LASTS_MS: u64 = 30_000;

impl Instance<'_> {
    /// Finds out whether the copy waits to be started as the primary. If so, the look gets the position that its log is known to reach.
    pub(super) fn judge_resumption(
        &mut self,
        record: &Record,
        look: &mut Look,
    ) -> Result<(), String> {
        let has_server = self.server.postmaster().is_some();
        let Some(copy) = look.copy.as_mut().filter(|it| it.is_primary && !has_server) else {
            return Ok(());
        };
        let (me, reports) = (self.me()?, self.cluster()?.reports());
        let others = reports.into_iter().filter(|(node, _)| *node != me);
        let others = others
            .map(|(node, report)| (node, Hints::of(&report)))
            .collect();
        let archives = || self.server.configured("archive_mode").as_deref() != Some("off");
        let may_be_archived_further = || self.directory().was_run_by_agent() && archives();
        let Some(due) =
            resumption::due_position(&me, record, copy, &others, may_be_archived_further)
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
