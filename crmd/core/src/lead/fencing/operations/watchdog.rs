//! The wait for a target's watchdog, when no device has proven the target down (safety.md, 25).

use super::{Context, Operations, Stage};
use crate::{
    broken::{self, Breakage},
    command::Severity,
};
use protocol::{fencing::Grade, ids::NodeName};

/// What the history shows as the device.
const DEVICE: &str = "watchdog";

/// The wait for a target's watchdog.
#[derive(Clone, Debug)]
pub(super) struct Wait {
    /// When the operation started. Earlier coordinators gave no lease after that.
    since_ms: u64,
    /// When to check again.
    pub(super) look_ms: u64,
    /// Why the devices were not enough.
    failure: String,
}

impl Operations {
    /// How long after it was last heard a node runs nothing any more, if the cluster may rely on its watchdog.
    fn watchdog_wait_ms(cx: &Context<'_>, node: &NodeName) -> Option<u64> {
        let option_ms = cx
            .policy
            .relies_on_watchdogs
            .then_some(cx.policy.watchdog_timeout_ms)?;
        let member = cx.roster.nodes.get(node);
        let promised_ms = member.filter(|m| m.is_active())?.watchdog_ms?;
        Some(match broken::is(Breakage::WatchdogIsNotAwaited) {
            true => cx.roster.settings.lease_ms,
            false => promised_ms.max(option_ms),
        })
    }

    /// Goes on to wait for the target's watchdog if the devices' result is not enough. Returns whether it does.
    pub(super) fn falls_back_on_watchdog(
        &mut self,
        cx: &mut Context<'_>,
        intent: &str,
        result: &Result<Grade, String>,
    ) -> bool {
        let failure = match result {
            Ok(grade) if grade.frees_resources() => return false,
            Ok(_) => "its fence device does not prove that it is down".to_owned(),
            Err(reason) => reason.clone(),
        };
        let fencing = self.fencing.get(intent).filter(|f| f.action.fences());
        let target = fencing.map(|f| f.target.clone());
        let wait_ms = target.as_ref().and_then(|t| Self::watchdog_wait_ms(cx, t));
        let wait_ms = wait_ms.map(|ms| ms + cx.tolerance_ms);
        let (Some(wait_ms), Some(f)) = (wait_ms, self.fencing.get_mut(intent)) else {
            return false;
        };
        let Some(since_ms) = f.fired_ms.take() else {
            return false;
        };
        let text = format!(
            "{} counts as reset by its watchdog once it has been silent for {wait_ms} ms ({failure})",
            f.target
        );
        f.may_act_late = result.is_ok();
        f.stage = Stage::Watchdog(Wait {
            since_ms,
            look_ms: since_ms,
            failure,
        });
        cx.out.log(Severity::Warning, text);
        true
    }

    /// Ends the wait once the target has been silent for long enough, or if it is still heard long after it should have
    /// stopped feeding.
    pub(super) fn watchdog_step(&mut self, cx: &mut Context<'_>, intent: &str) {
        let Some(target) = self.fencing.get(intent).map(|f| f.target.clone()) else {
            return;
        };
        let (ms, wait_ms) = (cx.roster.ms(), Self::watchdog_wait_ms(cx, &target));
        let peer = cx.roster.membership.peer(&target);
        let heard_ms = peer.map_or(ms, |p| p.heard_ms);
        // The promise does not include the stall tolerance, which has mostly passed before a node counts as lost.
        let leased_ms = heard_ms.max(self.quorum_since_ms.unwrap_or(ms));
        let tolerated_ms = leased_ms + cx.tolerance_ms;
        let stage = self.fencing.get_mut(intent).map(|f| &mut f.stage);
        let Some(Stage::Watchdog(wait)) = stage else {
            return;
        };
        let Some(wait_ms) = wait_ms.filter(|wait_ms| heard_ms < wait.since_ms + 2 * wait_ms) else {
            let reason = format!("{}; and its watchdog has not reset it", wait.failure);
            return self.ended(cx, intent, Err(reason), String::new(), None);
        };
        wait.look_ms = tolerated_ms.max(wait.since_ms) + wait_ms;
        if wait.look_ms <= ms {
            self.ended(
                cx,
                intent,
                Ok(Grade::WatchdogElapsed),
                DEVICE.to_owned(),
                None,
            );
        }
    }
}
