//! Feeds this host's watchdog for as long as nobody may take the host for reset (safety.md, 25).
//!
//! A node that has a watchdog promises that it runs nothing from a certain time after it was last heard. It keeps that
//! promise by not feeding: without a lease, it is reset unless it has stopped everything. This does not depend on any
//! cluster option, because a node that is cut off cannot know what the options are by now.

use crate::{
    attributes::Published,
    broken::{self, Breakage},
    command::{Command, Severity},
    invariant::{Checked, ensure},
    member::{Outbox, peers::roster::Roster, quorum::Quorum},
    status::HeldStatus,
};
use protocol::{
    ids::{Life, NodeName},
    settings::Settings,
};

/// The watchdog is fed this often within its time-out, along with a heartbeat.
const FEEDINGS: u64 = 10;
/// The watchdog's clock may be slow by one in this many.
const DRIFT: u64 = 10;
/// Time from the decision to feed until the feeding, at most.
const FEEDING_MS: u64 = 250;
/// Time from the watchdog's alarm until nothing runs.
const MARGIN_MS: u64 = 250;

/// What decides whether the watchdog is fed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) roster: Roster<'a>,
    /// This node's own attributes.
    pub(crate) published: Published<'a>,
    /// The others take this life for ended.
    pub(crate) is_declared_down: bool,
    /// The cluster has decided to fence this life, and relies on watchdogs.
    pub(crate) is_being_fenced: bool,
    /// The end of the lease and of the grace after it.
    pub(crate) fed_until_ms: u64,
    /// The others may start what runs here merely because time passes. They need a majority for that, which they do not have
    /// without the only voter, or without one of two.
    pub(crate) may_be_taken_for_reset: bool,
}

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
    pub(crate) fn check(&self, now_ms: u64, timeout_ms: u64) -> Checked {
        let holds = self.next_ms <= now_ms + timeout_ms / FEEDINGS;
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
    pub(crate) fn is_promised(&self, own: Published<'_>) -> bool {
        self.runs || own.has_watchdog()
    }

    /// Feeds it if that is due, unless the host is to be reset. `may_run_here` says whether any resource may be running.
    pub(crate) fn feed(
        &mut self,
        seen: &Observed<'_>,
        may_run_here: impl FnOnce() -> bool,
        out: &mut Outbox,
    ) {
        let roster = &seen.roster;
        let (timeout_ms, is_promised) = (
            roster.settings.watchdog_timeout_ms,
            self.is_promised(seen.published),
        );
        if roster.ms() < self.next_ms {
            return;
        }
        let reason = seen.reason_to_starve(may_run_here);
        self.tell_of_starving(roster, reason, out);
        if reason.is_none() {
            self.next_ms = roster.ms() + timeout_ms / FEEDINGS;
            self.was_fed = true;
            let until_ms = roster.ms() + FEEDING_MS;
            out.push(Command::FeedWatchdog {
                until_ms,
                is_promised,
            });
        }
    }

    fn tell_of_starving(&mut self, roster: &Roster<'_>, reason: Option<&str>, out: &mut Outbox) {
        let starved = std::mem::replace(&mut self.starves, reason.is_some());
        let (me, timeout_ms) = (roster.me(), roster.settings.watchdog_timeout_ms);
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
    pub(crate) fn stop(&mut self, settings: &Settings, is_declared_down: bool, out: &mut Outbox) {
        if settings.watchdog_timeout_ms > 0 && !is_declared_down {
            out.push(Command::StopWatchdog);
        }
    }
}

impl Observed<'_> {
    fn reason_to_starve(&self, may_run_here: impl FnOnce() -> bool) -> Option<&'static str> {
        let roster = &self.roster;
        let promised_ms = roster.nodes.get(roster.me()).and_then(|m| m.watchdog_ms);
        let is_overdue = self.may_be_taken_for_reset && roster.ms() >= self.fed_until_ms;
        if self.is_declared_down {
            Some("it was declared down")
        } else if self.is_being_fenced && roster.is_anybody_else_there() {
            Some("it is being fenced")
        } else if promised_ms.is_some_and(|ms| ms < promise_ms(roster.settings)) {
            Some("the cluster does not know its longer time-outs yet")
        } else if is_overdue && may_run_here() && !broken::is(Breakage::FedWithoutALease) {
            Some("it has no quorum, and resources may be running")
        } else {
            None
        }
    }
}

/// How long after this node was last heard it runs nothing any more, without the stall tolerance.
pub(crate) fn promise_ms(s: &Settings) -> u64 {
    let reset_ms = s.watchdog_timeout_ms + s.watchdog_timeout_ms / DRIFT;
    s.lease_ms + s.watchdog_grace_ms + FEEDING_MS + reset_ms + MARGIN_MS
}

/// Whether a node promises nothing, because the log has what it keeps running without a quorum. Nobody starts that elsewhere.
pub(crate) fn is_released_from_promise(quorum: &Quorum<'_>, node: &NodeName, life: &Life) -> bool {
    let runs_on = |left: HeldStatus| left.resources.running().next().is_some();
    quorum.has_left_for_quorum(node, life) && quorum.log.left_running(node).is_some_and(runs_on)
}

/// Whether a node that is released from its promise still publishes it. The node must not be admitted then: it may read of its
/// release, but not of the admission, and would feed its watchdog although the others rely on it again.
pub(crate) fn may_yet_drop_promise(
    quorum: &Quorum<'_>,
    published: Published<'_>,
    node: &NodeName,
    life: &Life,
) -> bool {
    published.has_watchdog() && is_released_from_promise(quorum, node, life)
}
