//! The steps that a node takes after an input, in their order. A part that acts when time has passed names its deadline beside its step.

use super::Node;
use crate::member::Local;

/// Limits the rounds in which a node's orders and messages to itself are processed at once.
const ROUNDS: usize = 1_000;

/// What one part does after an input, and when the node must be woken for that part although no input comes.
struct Step {
    take: fn(&mut Node),
    deadline: fn(&Node) -> Option<u64>,
}

impl Step {
    /// A step that depends only on the inputs, or for which this node's own heartbeats come often enough.
    const fn of(take: fn(&mut Node)) -> Self {
        Self::timed(take, |_| None)
    }

    const fn timed(take: fn(&mut Node), deadline: fn(&Node) -> Option<u64>) -> Self {
        Self { take, deadline }
    }
}

/// The steps before the rounds.
const FIRST: &[Step] = &[
    Step::timed(Node::membership_step, |node| {
        let (facts, first_contact_ms) = (&node.local.facts, first_contact_ms(&node.local));
        Some(facts.membership.deadline(facts.ms(), first_contact_ms))
    }),
    // Before anything is started under a new lease.
    Step::of(|node| node.local.keep_own_lease()),
    Step::timed(Node::take_delayed_outcomes, |node| {
        node.local.wiring.messages.deadline()
    }),
    Step::of(|node| node.local.fencing().expire_open_orders()),
    Step::of(|node| match node.is_remote() {
        true => node.ask_for_briefing(),
        false => node.local.regroup_step(),
    }),
    Step::of(|node| node.local.watchdog_step()),
    Step::of(|node| node.local.tell_clock()),
    Step::of(|node| node.local.note_catching_up()),
    Step::of(|node| node.local.tell_supported_level()),
    Step::of(|node| node.local.tell_tolerance()),
    Step::of(|node| node.local.tell_quorum()),
    Step::of(|node| node.local.wiring_step()),
    Step::of(|Node { local, .. }| {
        local
            .greetings
            .step(local.facts.for_addresses(), &mut local.out)
    }),
    Step::timed(
        |node| node.local.carriers_step(),
        |Node { local, .. }| local.facts.carriers.deadline(local.facts.ms()),
    ),
    Step::timed(
        |Node { local, .. }| {
            let (facts, out) = (&mut local.facts, &mut local.out);
            facts.executor.tick(facts.now, &mut facts.own, out);
        },
        |node| node.local.facts.executor.deadline(),
    ),
    Step::timed(Node::dampened_tick, |node| node.local.dampened.deadline()),
    Step::timed(Node::requests_tick, |node| node.local.requests.deadline()),
    Step::timed(Node::quarantine_step, |Node { local, .. }| {
        local.quarantine.deadline(local.facts.for_quarantine())
    }),
];

/// The steps of a round. They are repeated for as long as a round leaves something to send.
const ROUND: &[Step] = &[
    Step::of(|node| {
        let facts = &mut node.local.facts;
        if let Some(counts) = facts.without_fencing.possible_starts.renewed(facts) {
            facts.without_fencing.possible_starts = counts;
        }
    }),
    Step::of(|node| node.local.keep_own_lease()),
    Step::timed(
        |node| node.local.sides_step(),
        |node| node.local.facts.permits().asks_removed_until_ms(),
    ),
    Step::of(|Node { local, .. }| local.set_lease(local.facts.has_lease())),
    Step::of(|node| node.local.tell_notifications()),
    Step::timed(
        |node| match node.leading() {
            Some(mut lead) => lead.coordinate(),
            None => node.local.drop_old_doubts(),
        },
        |node| node.coordinator.as_ref()?.deadline(&node.local),
    ),
    // Not before the coordinator's step: what was found out since must first lead to another decision.
    Step::timed(
        |node| node.local.tell_unseen(),
        |Node { local, .. }| local.probes.deadline(local.facts.unseen()),
    ),
    Step::timed(
        |node| node.local.departures_step(),
        |node| node.local.facts.migrations().departures_deadline(),
    ),
    Step::timed(
        |Node { local, .. }| local.power.step(&local.facts.for_power(), &mut local.out),
        |Node { local, .. }| local.power.deadline(&local.facts.for_power()),
    ),
    // The end of a pause of fencing can let a takeover begin.
    Step::timed(
        |node| node.local.view_change_step(),
        |Node { local, .. }| {
            let deadlines = [
                local.takeover_deadline(),
                local.facts.pauses().pause_deadline(),
            ];
            deadlines.into_iter().flatten().min()
        },
    ),
    Step::timed(
        |node| node.local.reboots_step(),
        |Node { local, .. }| local.power_ons.deadline(local.facts.ms()),
    ),
    Step::timed(
        |node| node.local.isolated_step(),
        |Node { local, .. }| {
            local
                .isolated
                .deadline(&local.facts, &local.view_change.takeover)
        },
    ),
    Step::timed(
        |node| node.local.forecast_no_quorum(),
        |Node { local, .. }| local.forecast.deadline(&local.facts),
    ),
    Step::of(|node| node.local.tell_unheard()),
    Step::of(|node| {
        let coordinator = node.coordinator.as_ref();
        node.local
            .concerns_step(|local| coordinator.map_or_else(Vec::new, |c| c.concerns(local)));
    }),
];

/// The steps after the rounds.
const LAST: &[Step] = &[
    Step::of(|node| node.local.beat_if_due()),
    Step::of(|node| node.local.alert_operations()),
    Step::of(|Node { local, .. }| {
        if local.facts.has_lease() {
            let (facts, out) = (&local.facts, &mut local.out);
            local.alerts.membership(facts, facts.me(), true, out);
        }
    }),
    Step::timed(
        |node| show(&mut node.local),
        |node| node.local.showing.deadline(),
    ),
    Step::of(Node::tell_standing),
    Step::of(|node| node.local.leave_if_done()),
    Step::of(|node| node.local.flush()),
];

impl Node {
    /// Performs everything that can be done now, until nothing more follows from it.
    pub(super) fn progress(&mut self) {
        self.take_steps(FIRST);
        for _ in 0..ROUNDS {
            self.take_steps(ROUND);
            if !self.publish() {
                break;
            }
        }
        self.take_steps(LAST);
    }

    /// Returns the earliest deadline of all parts.
    pub(super) fn next_deadline(&self) -> Option<u64> {
        let steps = [FIRST, ROUND, LAST].into_iter().flatten();
        steps.filter_map(|step| (step.deadline)(self)).min()
    }

    fn take_steps(&mut self, steps: &[Step]) {
        for step in steps {
            (step.take)(self);
        }
    }

    /// Notices the members that have been silent for too long.
    fn membership_step(&mut self) {
        let (ms, first_contact_ms) = (self.local.facts.ms(), first_contact_ms(&self.local));
        let (facts, out) = (&mut self.local.facts, &mut self.local.out);
        let events = facts.membership.tick(ms, first_contact_ms, out);
        self.member_events(events);
    }

    /// Handles the results of fencing orders that were held back until now.
    fn take_delayed_outcomes(&mut self) {
        let ms = self.local.facts.ms();
        while let Some((intent, outcome)) = self.local.wiring.messages.take_due(ms) {
            self.fence_done(intent, outcome);
        }
    }
}

/// Returns how long a member that was never heard may stay silent.
fn first_contact_ms(local: &Local) -> u64 {
    let facts = &local.facts;
    local
        .startup
        .first_contact_ms(facts.timeouts(), || facts.may_coordinate())
}

/// Has the document for the tools assembled anew, if that is due.
fn show(local: &mut Local) {
    if std::mem::take(&mut local.facts.membership.has_news) {
        local.showing.outdate();
    }
    let (facts, out) = (&local.facts, &mut local.out);
    local
        .showing
        .show(facts.appearance(), facts.roster(), facts.statuses(), out);
}
