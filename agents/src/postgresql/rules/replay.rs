//! Judges a standby by what it replays. It goes on receiving and confirming the log when its replay has stopped.

use replication::score;
use serde::{Deserialize, Serialize};

/// A replay that has work and does not move for this long has stopped.
const STOPPED_MS: u64 = 5_000;
/// After this time, another copy is preferred.
const SUSPECT_MS: u64 = 1_000;
/// The longest header of a page of the log.
const HEADER_BYTES: u64 = 40;

/// What the process that replays the log is waiting for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Wait {
    /// More of the log.
    Log,
    /// Queries that conflict with the next change.
    Readers,
    /// The end of `recovery_min_apply_delay`.
    Delay,
    #[default]
    Other,
}

/// What a standby's server says about its replay.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sample {
    pub(crate) timeline: u32,
    pub(crate) replayed: u64,
    /// The position up to which it has flushed what it has received since its start.
    pub(crate) received: u64,
    pub(crate) page_bytes: u64,
    pub(crate) wait: Wait,
    pub(crate) is_paused: bool,
    /// It was started with a recovery target, at which a promotion would end.
    pub(crate) has_target: bool,
    /// A setting such as `max_connections` is lower than on the primary.
    pub(crate) has_lower_limits: bool,
}

/// What earlier samples have shown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Watch {
    /// The position of a replay that has work, and since when it has been there.
    still: Option<(u64, u64)>,
    /// A timeline, and the end of a record that the copy has confirmed on it. The server forgets this at a restart.
    confirmed: Option<(u32, u64)>,
}

/// A sample in the light of the earlier ones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Replay {
    sample: Sample,
    backlog_bytes: u64,
    still_ms: u64,
}

/// Why a replay has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Target,
    LowerLimits,
    Paused,
    Readers,
    Delay,
    Unknown,
}

/// What a standby needs next on its way to a promotion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// It has replayed all that it has confirmed.
    Promote,
    Wait,
    EndReaders,
    /// A start without a target, a delay or lower limits ends whatever else holds the replay up.
    Restart,
    /// A part of the log that it has confirmed is missing or damaged.
    GiveUp,
}

impl Watch {
    pub(crate) fn judge(&mut self, sample: Sample, now_ms: u64) -> Replay {
        // A primary sends its log up to the end of a record or of a page. In the second case, the replay may have to wait for more.
        if sample.received % sample.page_bytes.max(1) > HEADER_BYTES {
            self.confirmed = Some((sample.timeline, sample.received));
        }
        let end = match sample.wait {
            Wait::Log => self.confirmed(sample.timeline),
            _ => self.confirmed(sample.timeline).max(sample.received),
        };
        let backlog_bytes = end.saturating_sub(sample.replayed);
        let earlier = self.still.filter(|(at, _)| *at == sample.replayed);
        self.still = (backlog_bytes > 0).then(|| earlier.unwrap_or((sample.replayed, now_ms)));
        Replay {
            sample,
            backlog_bytes,
            still_ms: self.still.map_or(0, |(_, ms)| now_ms.saturating_sub(ms)),
        }
    }

    /// The position that a replay of this timeline has to reach.
    pub(crate) fn confirmed(&self, timeline: u32) -> u64 {
        let on_it = self.confirmed.filter(|(known, _)| *known == timeline);
        on_it.map_or(0, |(_, position)| position)
    }

    /// A server that has just been started gets its full time again.
    pub(crate) fn note_start(&mut self) {
        self.still = None;
    }
}

impl Replay {
    /// Returns why the replay has stopped, if it has.
    pub(crate) fn stop(&self) -> Option<Cause> {
        let sample = &self.sample;
        match sample.wait {
            _ if sample.has_target => Some(Cause::Target),
            _ if sample.is_paused && sample.has_lower_limits => Some(Cause::LowerLimits),
            _ if sample.is_paused => Some(Cause::Paused),
            _ if self.still_ms < STOPPED_MS => None,
            Wait::Readers => Some(Cause::Readers),
            Wait::Delay => Some(Cause::Delay),
            Wait::Log | Wait::Other => Some(Cause::Unknown),
        }
    }

    /// Whether nothing but a restart can make the replay go on.
    pub(crate) fn needs_restart(&self) -> bool {
        matches!(self.stop(), Some(Cause::Target | Cause::LowerLimits))
    }

    pub(crate) fn awaits_readers(&self) -> bool {
        self.sample.wait == Wait::Readers
    }

    /// What the promotion score of a complete copy depends on.
    pub(crate) fn progress(&self) -> score::Replay {
        match self.stop().is_some() || self.still_ms >= SUSPECT_MS {
            true => score::Replay::HeldUp(self.backlog_bytes),
            false => score::Replay::Moving(self.backlog_bytes),
        }
    }

    /// A promotion is asked for only at the end of the log, because PostgreSQL removes whatever lies beyond its new timeline.
    pub(crate) fn before_promotion(&self, was_restarted: bool) -> Step {
        let is_held = self.sample.is_paused || self.sample.wait == Wait::Delay;
        match self.sample.wait {
            _ if self.needs_restart() => Step::Restart,
            _ if self.backlog_bytes == 0 => Step::Promote,
            Wait::Readers => Step::EndReaders,
            _ if !is_held && self.still_ms < STOPPED_MS => Step::Wait,
            _ if !was_restarted => Step::Restart,
            Wait::Log => Step::GiveUp,
            _ => Step::Wait,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: u64 = 8192;

    /// A standby that has received a whole record which it has not replayed.
    fn behind(wait: Wait) -> Sample {
        Sample {
            timeline: 2,
            replayed: PAGE + 96,
            received: PAGE + 200,
            page_bytes: PAGE,
            wait,
            ..Sample::default()
        }
    }

    /// Judges a standby that says the same twice.
    fn after(ms: u64, sample: Sample) -> Replay {
        let mut watch = Watch::default();
        watch.judge(sample, 0);
        watch.judge(sample, ms)
    }

    #[test]
    fn a_replay_that_has_work_and_does_not_move_has_stopped_whatever_it_waits_for() {
        let causes = [
            (Wait::Readers, Cause::Readers),
            (Wait::Delay, Cause::Delay),
            (Wait::Log, Cause::Unknown),
            (Wait::Other, Cause::Unknown),
        ];
        for (wait, cause) in causes {
            assert_eq!(after(STOPPED_MS - 1, behind(wait)).stop(), None);
            assert_eq!(after(STOPPED_MS, behind(wait)).stop(), Some(cause));
        }
        let (mut watch, mut slow) = (Watch::default(), behind(Wait::Other));
        watch.judge(slow, 0);
        slow.replayed += 8;
        assert_eq!(watch.judge(slow, 60_000).stop(), None);
    }

    #[test]
    fn half_a_record_is_no_work() {
        let half = Sample {
            received: 9 * PAGE,
            ..behind(Wait::Log)
        };
        let replay = after(60_000, half);
        assert_eq!(
            (replay.stop(), replay.progress()),
            (None, score::Replay::Moving(0))
        );
        assert_eq!(replay.before_promotion(false), Step::Promote);
    }

    #[test]
    fn the_copy_with_the_least_left_to_replay_is_preferred() {
        let score = |ms, bytes: u64| {
            let mut sample = behind(Wait::Other);
            sample.received = sample.replayed + bytes;
            replication::Score::of(score::Candidate {
                replay: after(ms, sample).progress(),
                ..score::Candidate::default()
            })
        };
        let best_first = [
            score(0, 1000),
            score(0, 1 << 20),
            score(0, 1 << 60),
            score(SUSPECT_MS, 8),
            score(SUSPECT_MS, 1 << 30),
        ];
        assert!(best_first.is_sorted_by(|a, b| a > b), "{best_first:?}");
        assert_eq!(score(60_000, 0), score(0, 1000));
    }

    #[test]
    fn only_a_target_and_lower_limits_get_a_standby_restarted() {
        let needs = |is_paused, has_lower_limits, has_target| {
            let sample = Sample {
                is_paused,
                has_lower_limits,
                has_target,
                ..Sample::default()
            };
            let replay = after(0, sample);
            let step = replay.before_promotion(false);
            assert_eq!(replay.needs_restart(), step == Step::Restart);
            replay.needs_restart()
        };
        assert!(needs(true, true, false) && needs(false, false, true));
        assert!(!needs(true, false, false) && !needs(false, true, false));
    }

    #[test]
    fn a_copy_that_cannot_replay_what_it_has_confirmed_is_not_promoted() {
        let step = |wait| after(0, behind(wait)).before_promotion(false);
        let steps = [Wait::Readers, Wait::Delay, Wait::Log].map(step);
        assert_eq!(steps, [Step::EndReaders, Step::Restart, Step::Wait]);

        let (mut watch, mut sample) = (Watch::default(), behind(Wait::Log));
        watch.judge(sample, 0);
        let stopped = watch.judge(sample, STOPPED_MS);
        assert_eq!(stopped.before_promotion(false), Step::Restart);
        // After the restart, the server no longer knows what it has received.
        watch.note_start();
        sample.received = 0;
        let mut step = |sample, ms| watch.judge(sample, ms).before_promotion(true);
        assert_eq!(step(sample, 2 * STOPPED_MS), Step::Wait);
        assert_eq!(step(sample, 3 * STOPPED_MS), Step::GiveUp);
        sample.replayed = PAGE + 200;
        assert_eq!(step(sample, 4 * STOPPED_MS), Step::Promote);
    }
}
