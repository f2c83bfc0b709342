//! Decides whether a device's report may be committed. If the target is still heard, the report is not believed: the device may
//! have switched another outlet, or only queued the command (safety.md, 24).

use super::{Proofs, Report};
use crate::{
    broken::{self, Breakage},
    entry::Grade,
    ids::NodeName,
};

/// What a report is worth at this moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Weight {
    /// It stands, with this grade.
    Believed(Grade),
    /// Its target has outlived it.
    Refuted,
    /// It is to be weighed again at this time.
    Open { look_ms: u64 },
}

impl Proofs<'_> {
    /// Weighs the report that a life of a node has ended.
    pub(crate) fn weigh(&self, target: &NodeName, life_number: u64, report: &Report) -> Weight {
        let (roster, peers) = (&self.roster, self.roster.membership);
        let (ms, grade, since_ms) = (roster.ms(), report.grade, report.at_ms);
        let newer = roster.identity_of(target);
        if newer.is_some_and(|i| i.life.number > life_number && life_number > 0) {
            return Weight::Believed(match grade {
                Grade::VerifiedOff => grade,
                _ => Grade::NewLife,
            });
        }
        // Silence counts only while this node listened, and only a real word contradicts the device.
        let (heard_ms, word_ms) = match target == roster.me() {
            true => (ms, ms),
            false => (peers.spoke_ms(target), roster.word_ms(target)),
        };
        let heard_ms = heard_ms.max(word_ms);
        let silence_ms = roster.settings.acknowledged_silence_ms;
        let two_beats_ms = 2 * roster.settings.heartbeat_interval_ms;
        let may_speak = roster.is_present(target) || peers.is_lost_for_not_answering(target);
        // A silence that may be a stall confirms nothing.
        let stalled_ms = match peers.is_up(target) {
            true => word_ms + peers.failure_timeout_ms(),
            false => 0,
        };
        let silent_at_ms = match grade {
            Grade::AcknowledgedTrusted => stalled_ms.max(heard_ms.max(since_ms) + silence_ms),
            // It was not off when the device said so. From then on, one late heartbeat must not count as proof.
            Grade::VerifiedOff if word_ms > since_ms + two_beats_ms => {
                stalled_ms.max(heard_ms + silence_ms)
            }
            Grade::VerifiedOff if may_speak => heard_ms + two_beats_ms,
            _ => ms,
        };
        let is_heard_elsewhere =
            grade.frees_resources() && roster.is_heard_elsewhere(target, life_number);
        let look_ms = match is_heard_elsewhere {
            true => silent_at_ms.max(ms + two_beats_ms / 8),
            false => silent_at_ms,
        };
        if self.devices.has_cut_off(&report.device, grade)
            || look_ms <= ms
            || broken::is(Breakage::ClaimIsProof)
        {
            return Weight::Believed(grade);
        }
        // A device that only accepts commands acts a little later: until then the target is still heard, and then it
        // falls silent. If it was heard after that, the device did not end it, whatever silenced it later.
        let spoke_late = word_ms > since_ms + silence_ms;
        match spoke_late || is_heard_elsewhere && ms > since_ms + 2 * silence_ms {
            true => Weight::Refuted,
            false => Weight::Open { look_ms },
        }
    }
}
