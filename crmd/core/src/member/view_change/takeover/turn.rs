//! When this node fences a node of the other half: in its turn, and only when the devices answer (safety.md, 19).

use super::{ECHO_FORGOTTEN_MS, Race, Takeover};
use crate::member::{fencing::lifecycle::Phase, quorum::Quorum};
use protocol::ids::NodeName;

/// Delay before a node is fenced again if the device only accepted the last reset command; doubled each time. The reset
/// may come when the node has long since rebooted, and look like another loss.
const ECHO_MS: u64 = 5_000;
/// Longest such delay.
pub(super) const ECHO_MAX_MS: u64 = 60_000;

impl Takeover {
    /// When a lost node is to be fenced (again); `None`: it is down, or must not be fenced.
    pub(super) fn shot_due_ms(&self, race: &Race<'_>, rival: &NodeName) -> Option<u64> {
        let due_ms = self.usual_shot_ms(race, rival)?;
        Some(due_ms + self.unplugged_ms(race))
    }

    /// How much longer this node waits because it has had no link since it last heard the other half, and so probably serves nobody.
    ///
    /// The preferred node then fires a turn after the other. If both have lost their links, both add the same, and keep their order.
    pub(super) fn unplugged_ms(&self, race: &Race<'_>) -> u64 {
        if !race.was_unplugged || race.is_out() {
            return 0;
        }
        let extra_ms = race.extra_delay_of_rivals_ms() + self.extra_delay_ms(&race.quorum);
        2 * race.one_turn_ms() + extra_ms + race.tolerance_lead_ms()
    }

    fn usual_shot_ms(&self, race: &Race<'_>, rival: &NodeName) -> Option<u64> {
        if !race.policy.may_fence_alone || race.proofs.is_over_in_log(rival) {
            return None;
        }
        let shot = race.proofs.shot_at(rival);
        let turn_ms = race.turn_ms();
        let paused_ms = race.fencing_of_halves_returns_ms();
        let due_ms = match shot.map(|s| &s.phase) {
            Some(Phase::Fired { deadline_ms }) => paused_ms.max(*deadline_ms) + turn_ms,
            Some(Phase::Failed { again_ms, .. }) => paused_ms.max(*again_ms) + turn_ms,
            Some(Phase::Reported(report))
                if !race.roster.spoke_since(rival, report.at_ms)
                    && !race.proofs.was_only_cycled(rival) =>
            {
                return None;
            }
            // The report was about an earlier life, so it is no proof. But a node that is off cannot fence this one.
            // Only a repetition waits, or each order could hit the life that the order before has booted.
            None if race.proofs.has_hit_next_life(rival) && !race.refuses(rival) => {
                let echo_ms = self.echo_ms(race.roster.ms(), rival);
                return Some(paused_ms.max(self.since_ms?) + echo_ms.saturating_sub(ECHO_MS));
            }
            Some(Phase::Reported(_)) | None => {
                paused_ms.max(self.since_ms?) + turn_ms.max(self.echo_ms(race.roster.ms(), rival))
            }
        };
        let due_ms = due_ms.max(race.proofs.verdict_ms(rival));
        if race.refuses(rival) {
            return Some(due_ms);
        }
        let devices = race.devices.get(rival)?.readiness?;
        let began_ms = paused_ms.max(self.since_ms?);
        let one_turn_ms = race.one_turn_ms();
        if turn_ms > 0 && devices.was_deaf {
            // Devices that did not answer have made this half late, and perhaps the other one, too.
            let ready_ms = devices.after(turn_ms + devices.longest_ms);
            let latest_ms = began_ms + turn_ms + 2 * one_turn_ms;
            return Some(due_ms.max(ready_ms).max(latest_ms));
        }
        let due_ms = due_ms.max(devices.after(turn_ms));
        // The preferred half may have waited for its devices, or for its other voters.
        let has_waited = devices.was_deaf || !race.half.with.is_empty() && shot.is_none();
        let stalled_ms = race.lost_while_stalled_ms().filter(|_| shot.is_none());
        let expected_ms = stalled_ms.map(|ms| ms.max(paused_ms));
        let expected_ms = expected_ms.or(has_waited.then_some(began_ms));
        let has_passed = |ms: u64| due_ms.max(race.roster.ms()) > ms + race.leeway_ms();
        let is_late = turn_ms == 0 && expected_ms.is_some_and(has_passed);
        Some(match is_late && !race.is_out() {
            true => due_ms.max(began_ms + 2 * one_turn_ms),
            false => due_ms,
        })
    }

    /// For how long the silence of a node may be the late effect of this node's last fencing command.
    fn echo_ms(&self, now_ms: u64, rival: &NodeName) -> u64 {
        let echo = self.echoes.get(rival);
        let echo = echo.filter(|(_, at_ms)| now_ms < at_ms + ECHO_FORGOTTEN_MS);
        echo.map_or(0, |(times, _)| {
            (ECHO_MS << (times - 1).min(8)).min(ECHO_MAX_MS)
        })
    }

    /// How much later than usual this node will act on the next silence.
    pub(super) fn extra_delay_ms(&self, quorum: &Quorum<'_>) -> u64 {
        let rivals = self.echoes.keys();
        let echo_ms = rivals
            .map(|rival| self.echo_ms(quorum.roster.ms(), rival))
            .max()
            .unwrap_or(0);
        let slack_ms = match quorum.raft.is_even() {
            true => quorum.roster.membership.most_slack_ms(),
            false => 0,
        };
        echo_ms + slack_ms
    }
}
