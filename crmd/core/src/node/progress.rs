//! Lists, in order, the steps that a node runs after every input, such as a message or a timer tick. A step that must also run at a certain
//! time has a function that returns this deadline, so that the node is woken for it.

use super::Node;
use crate::member::Local;

/// Limits the rounds in which a node's orders and messages to itself are processed at once.
const ROUNDS: usize = 1_000;

/// One piece of work that the node does after every input. `take` does the work. `deadline` returns the time at which the step must run
/// again even if no input arrives.
struct Step {
    take: fn(&mut Node),
    deadline: fn(&Node) -> Option<u64>,
}

impl Step {
    /// Creates a step without a deadline. Use it for work that only reacts to inputs, or that is run often enough by the heartbeat timer.
    const fn of(take: fn(&mut Node)) -> Self {
        Self::timed(take, |_| None)
    }

    const fn timed(take: fn(&mut Node), deadline: fn(&Node) -> Option<u64>) -> Self {
        Self { take, deadline }
    }
}

/// The steps that run once after each input, before the repeated steps in [`ROUND`].
const FIRST: &[Step] = &[
    Step::timed(Node::check_heartbeat_timeouts, |node| {
        let (facts, first_contact_ms) = (&node.local.facts, first_contact_ms(&node.local));
        Some(facts.membership.deadline(facts.ms(), first_contact_ms))
    }),
    Step::of(|node| node.local.forget_moved_disks()),
    // Before anything is started under a new lease.
    Step::of(|node| node.local.keep_own_lease()),
    Step::timed(Node::process_due_sbd_fencing_results, |node| {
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
            .step(local.facts.peer_address_context(), &mut local.out)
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
        local.quarantine.deadline(local.facts.quarantine_context())
    }),
];

/// The steps that run repeatedly after each input, until a pass produces no more status changes or messages to send.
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
        |Node { local, .. }| local.blockers.step(&local.facts),
        |Node { local, .. }| local.blockers.deadline(local.facts.ms()),
    ),
    Step::timed(
        |node| node.local.lost_access_step(),
        |node| node.local.lost_access.deadline(),
    ),
    Step::of(|node| node.local.late_boots_step()),
    Step::timed(
        |node| match node.leading() {
            Some(mut lead) => lead.coordinate(),
            None => node.local.drop_old_doubts(),
        },
        |node| node.coordinator.as_ref()?.deadline(&node.local),
    ),
    // This step publishes which resources may be running here without an operation history. It must run after the coordinator's step, so
    // that new probe results first cause a new scheduler run.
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
    // Also wake up when a pause of fencing ends, because a takeover that was waiting for fencing may then begin.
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

/// The steps that run once after each input, when the repeated steps in [`ROUND`] have finished.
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
    // Before the daemon exits, `dlm_controld` must learn that the cluster has declared this node down.
    Step::of(|Node { local, .. }| local.lock_watchers.answer(&local.facts, &mut local.out)),
    Step::of(|node| node.local.leave_if_done()),
    Step::of(|node| node.local.flush()),
];

impl Node {
    /// Performs everything that can be done now, until nothing more follows from it.
    pub(super) fn progress(&mut self) {
        self.run_steps(FIRST);
        for _ in 0..ROUNDS {
            self.run_steps(ROUND);
            if !self.publish() {
                break;
            }
        }
        self.run_steps(LAST);
    }

    /// Returns the earliest time at which any step must run even if no input arrives.
    pub(super) fn next_deadline(&self) -> Option<u64> {
        let steps = [FIRST, ROUND, LAST].into_iter().flatten();
        steps.filter_map(|step| (step.deadline)(self)).min()
    }

    fn run_steps(&mut self, steps: &[Step]) {
        for step in steps {
            (step.take)(self);
        }
    }

    /// Checks the heartbeat timeouts of the other members, and handles the resulting events, such as the loss of a member.
    fn check_heartbeat_timeouts(&mut self) {
        let (ms, first_contact_ms) = (self.local.facts.ms(), first_contact_ms(&self.local));
        let (facts, out) = (&mut self.local.facts, &mut self.local.out);
        let events = facts.membership.tick(ms, first_contact_ms, out);
        self.member_events(events);
    }

    /// Processes the successful SBD fencings whose waiting time has now passed. Such a success is held back until the target must have read
    /// the message on the shared disk and reset itself.
    fn process_due_sbd_fencing_results(&mut self) {
        let ms = self.local.facts.ms();
        while let Some((intent, outcome)) = self.local.wiring.messages.take_due(ms) {
            self.fence_done(intent, outcome);
        }
    }
}

/// Returns how long this node waits for the first heartbeat of a member before it declares that member lost.
fn first_contact_ms(local: &Local) -> u64 {
    let facts = &local.facts;
    local
        .startup
        .first_contact_ms(facts.timeouts(), || facts.may_coordinate())
}

/// Requests a rebuild of the CIB document that the tools read, if that document is out of date and a rebuild is due.
fn show(local: &mut Local) {
    if std::mem::take(&mut local.facts.membership.has_news) {
        local.showing.outdate();
    }
    let (facts, out) = (&local.facts, &mut local.out);
    local
        .showing
        .show(facts.appearance(), facts.roster(), facts.statuses(), out);
}
