//! Decides whether a device's report may be committed. If the target is still heard, the report is not believed: the device may
//! have switched another outlet, or only queued the command (safety.md, 24).

use super::{Proofs, Report};
use crate::broken::{self, Breakage};
use protocol::{fencing::Grade, ids::NodeName};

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
        if self.has_newer_life(target, life_number) {
            return Weight::Believed(match grade {
                Grade::VerifiedOff => grade,
                _ => Grade::NewLife,
            });
        }
        if self.devices.has_cut_off(&report.device, grade) || broken::is(Breakage::ClaimIsProof) {
            return Weight::Believed(grade);
        }
        // This comes before the silence, which may be long by now: a coordinator weighs nothing while it has no quorum.
        if self.is_outlived(target, life_number, report) {
            return Weight::Refuted;
        }
        // Silence counts only while this node listened, and only a real word contradicts the device.
        let word_ms = self.word_ms(target);
        let heard_ms = peers.spoke_ms(target).max(word_ms);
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
        if look_ms <= ms {
            return Weight::Believed(grade);
        }
        match is_heard_elsewhere && ms > since_ms + 2 * silence_ms {
            true => Weight::Refuted,
            false => Weight::Open { look_ms },
        }
    }

    /// Whether a life was heard so long after the report of its end that the report proves nothing. A device that only accepts commands
    /// acts a little later. If the target was heard after that, the device did not end it, whatever silenced it later.
    pub(super) fn is_outlived(&self, target: &NodeName, life_number: u64, report: &Report) -> bool {
        report.grade.frees_resources()
            && self.word_ms(target) > report.at_ms + self.roster.settings.acknowledged_silence_ms
            && !self.has_newer_life(target, life_number)
            && !self.devices.has_cut_off(&report.device, report.grade)
    }

    fn has_newer_life(&self, target: &NodeName, life_number: u64) -> bool {
        let heard = self.roster.identity_of(target);
        heard.is_some_and(|i| i.life.number > life_number && life_number > 0)
    }

    /// When a node, which may be this one, is last known to have been up.
    fn word_ms(&self, node: &NodeName) -> u64 {
        match node == self.roster.me() {
            true => self.roster.ms(),
            false => self.roster.word_ms(node),
        }
    }
}
