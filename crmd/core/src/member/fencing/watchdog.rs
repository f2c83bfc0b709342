//! Feeds this host's watchdog for as long as nobody may take the host for reset (safety.md, 25).
//!
//! A node that has a watchdog promises that it runs nothing from a certain time after it was last heard. It keeps that
//! promise by not feeding: without a lease, it is reset unless it has stopped everything. This does not depend on any
//! cluster option, because a node that is cut off cannot know what the options are by now.

use crate::{
    broken::{self, Breakage},
    command::{Command, Severity},
    ids::{Life, NodeName},
    invariant::{Checked, ensure},
    member::{Facts, Outbox},
};

/// The watchdog is fed this often within its time-out, along with a heartbeat.
const FEEDINGS: u64 = 10;
/// The watchdog's clock may be slow by one in this many.
const DRIFT: u64 = 10;
/// Time from the decision to feed until the feeding, at most.
const FEEDING_MS: u64 = 250;
/// Time from the watchdog's alarm until nothing runs.
const MARGIN_MS: u64 = 250;

/// The state of this host's watchdog.
#[derive(Clone, Debug, Default)]
pub(crate) struct Watchdog {
    /// This run of the daemon has started it.
    runs: bool,
    next_ms: u64,
    /// It is not being fed, and that has been logged.
    starves: bool,
    /// This run of the daemon has tried to start it.
    was_fed: bool,
}

impl Watchdog {
    /// What always holds.
    pub(crate) fn check(&self, facts: &Facts) -> Checked {
        let holds = self.next_ms <= facts.ms() + facts.settings.watchdog_timeout_ms / FEEDINGS;
        ensure(holds, "the next feeding is due well within the time-out")
    }

    /// Whether it does not run although it should, or has only just been told to.
    pub(crate) fn is_refused(&self) -> bool {
        self.was_fed && !self.runs
    }

    /// Notes that the shell has started it.
    pub(crate) fn started(&mut self) {
        self.runs = true;
    }

    /// Whether the others are told to rely on this watchdog.
    pub(crate) fn is_promised(&self, facts: &Facts) -> bool {
        self.runs || facts.own.status().published().has_watchdog()
    }

    /// Feeds it if that is due, unless the host is to be reset.
    pub(crate) fn feed(&mut self, facts: &Facts, out: &mut Outbox) {
        let (timeout_ms, is_promised) =
            (facts.settings.watchdog_timeout_ms, self.is_promised(facts));
        if facts.ms() < self.next_ms {
            return;
        }
        let reason = facts.reason_to_starve();
        self.tell_of_starving(facts, reason, out);
        if reason.is_none() {
            self.next_ms = facts.ms() + timeout_ms / FEEDINGS;
            self.was_fed = true;
            let until_ms = facts.ms() + FEEDING_MS;
            out.push(Command::FeedWatchdog {
                until_ms,
                is_promised,
            });
        }
    }

    fn tell_of_starving(&mut self, facts: &Facts, reason: Option<&str>, out: &mut Outbox) {
        let starved = std::mem::replace(&mut self.starves, reason.is_some());
        let (me, timeout_ms) = (facts.me(), facts.settings.watchdog_timeout_ms);
        match reason {
            Some(reason) if !starved => {
                let text = format!(
                    "{me} no longer feeds its watchdog, which resets this host within {timeout_ms} ms: {reason}"
                );
                out.log(Severity::Warning, text);
            }
            None if starved => out.log(Severity::Info, format!("{me} feeds its watchdog again")),
            _ => {}
        }
    }

    /// Stops the watchdog because this node leaves. A node that was declared down lets it reset the host instead: only a
    /// new life brings it back (safety.md, 24).
    pub(crate) fn stop(&mut self, facts: &Facts, out: &mut Outbox) {
        if facts.settings.watchdog_timeout_ms > 0 && !facts.own_life_ended() {
            out.push(Command::StopWatchdog);
        }
    }
}

impl Facts {
    /// Whether a node with a watchdog counts as reset after a while.
    pub(crate) fn relies_on_watchdogs(&self) -> bool {
        self.options.fencing && self.options.watchdog_timeout_ms != 0
    }

    /// Whether a node promises nothing, because the log has what it keeps running without a quorum. Nobody starts that elsewhere.
    pub(crate) fn is_released_from_promise(&self, node: &NodeName, life: &Life) -> bool {
        let runs_on = |left: crate::status::HeldStatus| left.resources.running().next().is_some();
        self.has_left_for_quorum(node, life) && self.state.left_running(node).is_some_and(runs_on)
    }

    /// Whether such a node still publishes its promise. It must not be admitted then: it may read of its release, but not of the
    /// admission, and would feed its watchdog although the others rely on it again.
    pub(crate) fn may_yet_drop_promise(&self, node: &NodeName, life: &Life) -> bool {
        let status = self.status_of(node);
        status.is_some_and(|status| status.published().has_watchdog())
            && self.is_released_from_promise(node, life)
    }

    /// How long after this node was last heard it runs nothing any more, without the stall tolerance.
    pub(crate) fn watchdog_promise_ms(&self) -> u64 {
        let s = &self.settings;
        let reset_ms = s.watchdog_timeout_ms + s.watchdog_timeout_ms / DRIFT;
        s.lease_ms + s.watchdog_grace_ms + FEEDING_MS + reset_ms + MARGIN_MS
    }

    fn reason_to_starve(&self) -> Option<&'static str> {
        let promised_ms = self
            .state
            .members
            .get(self.me())
            .and_then(|m| m.watchdog_ms);
        if self.own_life_ended() {
            Some("it was declared down")
        } else if self.is_to_reset() {
            Some("it is being fenced")
        } else if promised_ms.is_some_and(|ms| ms < self.watchdog_promise_ms()) {
            Some("the cluster does not know its longer time-outs yet")
        } else if self.may_be_taken_for_reset() && !broken::is(Breakage::FedWithoutALease) {
            Some("it has no quorum, and resources may be running")
        } else {
            None
        }
    }

    /// Whether the cluster has decided to fence this life, and relies on watchdogs.
    fn is_to_reset(&self) -> bool {
        let intent = self.state.intent_against(self.me());
        self.relies_on_watchdogs()
            && intent.is_some_and(|(_, i)| i.life_number >= self.identity.life.number)
            && self.is_anybody_else_there()
    }

    /// Whether others may start what runs here merely because time passes. They need a majority for that, which they do
    /// not have without the only voter, or without one of two.
    fn may_be_taken_for_reset(&self) -> bool {
        let fed_until_ms = self.lease_until().unwrap_or(0) + self.watchdog_grace_ms();
        self.ms() >= fed_until_ms
            && self.may_run_here()
            && !self.votes_alone()
            && !self.is_released_from_promise(self.me(), &self.identity.life)
            && !self.half().is_some_and(|half| half.with.is_empty())
    }
}
