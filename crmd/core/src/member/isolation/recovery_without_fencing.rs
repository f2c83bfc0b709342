//! Recovery with fencing disabled: nothing proves that a lost node is down, but its resources must eventually run
//! elsewhere (safety.md, 27).
//!
//! Every member publishes in advance what it would do without a quorum. It runs the scheduler on the view it would then
//! have ([`super::no_quorum`]) and publishes the result with its status. So a later coordinator need not guess which
//! configuration the member had when it was cut off.
//!
//! The coordinator commits its conclusion, and from then on only that record counts.

use crate::{
    broken::{self, Breakage},
    command::RunId,
    member::Facts,
};
use protocol::{
    action::without_instance,
    electorate::WithoutQuorum,
    ids::NodeName,
    stops::{is_stop, leaves_running, stop_ms},
    unfenced::{Ground, Terms},
    view::Waits,
};
use scheduler::{Decision, NoQuorum, graph::Action};
use std::collections::BTreeSet;

/// Delay while fencing is enabled: the answer is needed only if fencing is disabled later, so several changes can be
/// combined.
const LAZY_MS: u64 = 5_000;

/// The scheduler run that finds out what this node would do without a quorum.
#[derive(Clone, Debug, Default)]
pub(crate) struct NoQuorumForecast {
    due_ms: Option<u64>,
    run: Option<RunId>,
    /// Those of the latest run.
    premises: Option<Premises>,
}

/// All that a forecast depends on and that a change of the members or voters can alter.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Premises {
    is_admitted: bool,
    is_cut_off: bool,
    /// The sum of the priorities must be current before the voters can be parted into halves.
    is_even: bool,
    keeps_running: bool,
    may_await_stops: bool,
    unseen_ms: u64,
}

impl Premises {
    fn of(facts: &Facts) -> Self {
        Self {
            is_admitted: facts.roster().is_admitted(),
            is_cut_off: facts.access().runs_on_cut_off(facts.me()),
            is_even: facts.raft.is_even(),
            keeps_running: facts.may_be_in_half()
                || facts.runs_on_as_last()
                || facts.waits_for_takeover(),
            may_await_stops: facts.may_await_stops(),
            unseen_ms: facts.executor.unseen_ms(&facts.own),
        }
    }
}

/// What happens to the resources of a lost node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// They are started elsewhere at once: the configuration explicitly says so.
    NotWaitedFor,
    /// The node has stopped them by this time, provided that nothing on its host answers. While the host is up without
    /// its daemons, nobody stops anything there.
    StopsBy(u64),
    /// The lost node belongs to a pair with `takeover-without-fencing=two-node`, so it does not stop its resources. The value is the time
    /// at which the node was last heard. Its resources are started elsewhere once a probe after that time finds its host down.
    ServesSince(u64),
    /// The node keeps them running. An operator must say what happened to them.
    RunsOn,
}

impl Fate {
    /// Returns the earliest time at which the lost node's resources may be taken over, provided that a probe then finds its host down.
    /// Returns `None` if the takeover does not depend on time.
    fn due_ms(self) -> Option<u64> {
        match self {
            Self::StopsBy(at_ms) | Self::ServesSince(at_ms) => Some(at_ms),
            Self::NotWaitedFor | Self::RunsOn => None,
        }
    }
}

impl NoQuorumForecast {
    /// Schedules a new calculation, because the configuration or the resources running here have changed.
    /// Returns whether what this node has published must be withdrawn until then.
    pub(crate) fn outdated(&mut self, facts: &Facts) -> bool {
        // With two halves, a change may affect which one is preferred; the last node must keep its resources running.
        let is_urgent = facts.raft.is_even() || facts.roster().is_last();
        let wait_ms = if facts.options.fencing && !is_urgent {
            LAZY_MS
        } else {
            0
        };
        let has_said = facts.own.status().published().without_quorum().is_some();

        let due_ms = facts.ms() + wait_ms;
        let earlier = self.due_ms.unwrap_or(due_ms);
        self.due_ms = Some(earlier.min(due_ms));
        // If this node is lost before it has recalculated, nobody may rely on what it published earlier, nor on its
        // having published nothing.
        wait_ms > 0 && (has_said || facts.executor.has_started_any())
    }

    pub(crate) fn deadline(&self, facts: &Facts) -> Option<u64> {
        let is_free = |_: &u64| self.run.is_none() && facts.has_lease();
        self.due_ms.filter(is_free)
    }

    /// Returns true once when a calculation is due.
    pub(crate) fn take_due(&mut self, facts: &Facts) -> bool {
        let is_due = self.deadline(facts).is_some_and(|at| at <= facts.ms());
        if is_due {
            (self.due_ms, self.premises) = (None, Some(Premises::of(facts)));
        }
        is_due
    }

    /// Whether the latest forecast holds for the present members and voters.
    pub(crate) fn still_applies(&self, facts: &Facts) -> bool {
        self.premises == Some(Premises::of(facts))
    }

    /// Whether nothing has changed since the latest calculation began.
    pub(crate) fn is_current(&self) -> bool {
        self.due_ms.is_none()
    }

    /// Notes that the scheduler runs.
    pub(crate) fn awaits(&mut self, run: RunId) {
        self.run = Some(run);
    }

    /// Ends the wait for a run of the scheduler. Returns false if the run belongs to someone else.
    pub(crate) fn take_run(&mut self, run: RunId) -> bool {
        self.run.take_if(|r| *r == run).is_some()
    }
}

impl Facts {
    pub(super) fn may_be_in_half(&self) -> bool {
        self.options.fencing
            && self.raft.is_even()
            && self.raft.is_more_than_pair()
            && !self.quorum().keeps_votes()
    }

    /// How long each configured resource may take to stop here.
    pub(crate) fn stop_limits_ms(&self, decision: &Decision) -> Vec<(String, u64)> {
        let actions = decision.graph.synapses.iter().flat_map(|s| &s.actions);
        let stops = actions.filter(|a| is_stop(a, self.me()));
        let limit = |a: &Action| Some((a.resource.as_ref()?.id.clone(), stop_ms(a, self.me())));
        let limits = stops.filter_map(limit);
        limits
            .filter(|(id, _)| self.names().is_configured(id))
            .collect()
    }

    /// What this node publishes, given what the scheduler would decide without a quorum.
    pub(crate) fn promise_without_quorum(&self, decision: &Decision) -> WithoutQuorum {
        let policy = self.options.no_quorum;
        // With fencing, the wait for the stops on other nodes has no limit that could be told in advance.
        let waits = self.may_await_stops();
        let runs_on = self.may_be_in_half()
            || self.waits_for_takeover()
            || waits && self.options.fencing
            || self.runs_on_as_last()
            || leaves_running(policy, decision, self.me(), &self.running());
        if runs_on {
            WithoutQuorum::RunsOn
        } else {
            let graph = &decision.graph;
            let stops_ms = graph.longest(|action| stop_ms(action, self.me()));
            let unseen_ms = self.executor.unseen_ms(&self.own);
            let wait_ms = u64::from(waits) * self.settings.stop_budget_ms;
            WithoutQuorum::StopsWithinMs(
                wait_ms + stops_ms + unseen_ms + self.executor.longest_ms(),
            )
        }
    }

    /// Whether a lost node must have stopped by now, but its host may still answer.
    pub(crate) fn is_host_in_doubt(&self, node: &NodeName) -> bool {
        let is_due = self.fate(node).due_ms().is_some_and(|ms| ms <= self.ms());
        is_due
            && !self.is_taken_for_stopped(node)
            && self.reason_to_take_over_without_fencing(node).is_none()
    }

    /// The resources running here, without instance numbers.
    pub(crate) fn running(&self) -> BTreeSet<&str> {
        let running = self.own.status().resources.running();
        running.map(without_instance).collect()
    }

    /// Whether a node's status shows a resource that may be running.
    pub(crate) fn runs_any(&self, node: &NodeName) -> bool {
        self.status_of(node)
            .is_some_and(|k| k.resources.running().next().is_some())
    }

    fn fate(&self, node: &NodeName) -> Fate {
        match self.options.no_quorum {
            NoQuorum::Ignore => return Fate::NotWaitedFor,
            NoQuorum::Freeze => return Fate::RunsOn,
            _ => {}
        }
        let stops_ms = match self.statuses().published(node).without_quorum() {
            None => 0,
            Some(WithoutQuorum::StopsWithinMs(ms)) => ms,
            Some(WithoutQuorum::RunsOn) => return Fate::RunsOn,
        };
        let heard_ms = self.membership.peer(node).map_or(0, |p| p.heard_ms);
        if self.pair_goes_on() {
            return Fate::ServesSince(heard_ms);
        }
        let unseen = self.without_fencing.possible_starts.on(self, node);
        let (terms, times) = (
            self.takeover_rules_for_lost_node(node),
            self.takeover_times(),
        );
        Fate::StopsBy(heard_ms.saturating_add(terms.wait_ms(times, stops_ms, unseen)))
    }

    /// Returns the rules for taking over the resources of the lost `node` without fencing.
    ///
    /// The shortened wait of `takeover-without-fencing` is only for resources without data. It does not apply if the node runs a resource
    /// that has been deleted: the configuration no longer shows whether that resource has data, and somebody may add it again.
    fn takeover_rules_for_lost_node(&self, node: &NodeName) -> Terms<'_> {
        let (terms, status) = (self.terms(), self.status_of(node).into_iter());
        let mut running = status.flat_map(|it| it.resources.running());
        match terms.is_brief() && running.any(|it| !self.names().is_configured(it)) {
            true => terms.with_unshortened_takeover_wait(),
            false => terms,
        }
    }

    /// How long the resources of a lost node still have to wait before they start elsewhere.
    pub(crate) fn waits(&self, node: &NodeName) -> Option<Waits> {
        if self.options.fencing || !self.roster().is_lost(node) || self.is_taken_for_stopped(node) {
            return None;
        }
        match self.fate(node) {
            Fate::StopsBy(at_ms) if at_ms > self.ms() => Some(Waits::ForMs(at_ms - self.ms())),
            // The takeover is already allowed, and only waits for its log entry to be committed.
            _ if self.reason_to_take_over_without_fencing(node).is_some() => Some(Waits::ForMs(0)),
            _ => Some(Waits::ForPerson),
        }
    }

    /// Whether resources of a lost node will start elsewhere merely because time passes.
    pub(crate) fn takes_over_soon(&self) -> bool {
        self.unfenced()
            .iter()
            .any(|node| self.runs_any(node) && matches!(self.waits(node), Some(Waits::ForMs(_))))
    }

    /// Returns the reason why the resources of the lost `node` may now be assumed to have stopped without fencing, or `None` if they may
    /// not. The answer depends on the current cluster options and on the last probe of the node's host.
    pub(crate) fn reason_to_take_over_without_fencing(&self, node: &NodeName) -> Option<Ground> {
        let (at_ms, ground) = match self.fate(node) {
            Fate::NotWaitedFor => return Some(Ground::QuorumIgnored),
            Fate::RunsOn => return None,
            Fate::StopsBy(at_ms) => (at_ms, Ground::Waited),
            Fate::ServesSince(at_ms) => (at_ms, Ground::TwoNode),
        };
        let is_host_down = || {
            self.membership.is_host_silent(node, at_ms)
                || self.membership.host_seems_rebooted(node, at_ms)
                    && self.takeover_rules_for_lost_node(node).is_brief()
                || broken::is(Breakage::LivingHostIsForgotten)
        };
        (at_ms <= self.ms() && is_host_down()).then_some(ground)
    }

    /// Whether the resources of a lost node count as stopped.
    pub(crate) fn is_taken_for_stopped(&self, node: &NodeName) -> bool {
        self.state.unproven.ground(node).is_some()
    }

    /// Whether nothing has to wait for a lost node any more: it must have stopped by now, or its known resources are
    /// left to it.
    pub(crate) fn is_written_off(&self, node: &NodeName) -> bool {
        if self.options.fencing || !self.roster().is_lost(node) {
            return false;
        }
        let late = |fate| !matches!(fate, Fate::StopsBy(at_ms) if at_ms > self.ms());
        self.is_taken_for_stopped(node) || self.status_of(node).is_some() && late(self.fate(node))
    }

    pub(crate) fn unfenced(&self) -> Vec<NodeName> {
        if self.options.fencing {
            return Vec::new();
        }
        let members = self.state.members.keys();
        members
            .filter(|n| self.roster().is_lost(n))
            .cloned()
            .collect()
    }

    /// When the next step for a lost node is due.
    pub(crate) fn unfenced_deadline(&self) -> Option<u64> {
        let ms = self.ms();
        let times = self.unfenced().into_iter().filter_map(|name| {
            let at_ms = self.fate(&name).due_ms()?;
            let again_ms = ms + self.settings.failure_timeout_ms;
            (!self.is_taken_for_stopped(&name)).then_some(if at_ms > ms { at_ms } else { again_ms })
        });
        times.min()
    }
}
