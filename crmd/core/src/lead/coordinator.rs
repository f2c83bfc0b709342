//! The state a coordinator keeps during its term.

use super::{
    cycle::{
        announcements::Announcements, doubts::DoubtTracker, notified::Notified, orders::Orders,
        planner::Planner, queries::Queries,
    },
    fencing::{
        mass_loss::MassLoss, operations::Operations, pauses::HeldFencing, unrecorded::Unrecorded,
    },
    holds::{failed_starts::HeldCopies, vanished::Vanished},
    isolation::Unproven,
    lockspaces::LockKeeper,
    log::{proposals::Proposals, work::Work},
    peers::{admission::Admissions, full_stop::FullStop, remotes::Briefings, voters::Voters},
};
use crate::{
    command::RunId,
    invariant::{Checked, ensure},
    member::{Facts, Local, Restraint},
};

/// The parts that exist only while this node coordinates. `Lead` connects them.
#[derive(Clone, Debug)]
pub(crate) struct Coordinator {
    pub(super) proposals: Proposals,
    pub(super) queries: Queries,
    pub(super) voters: Voters,
    pub(super) full_stop: FullStop,
    pub(super) admissions: Admissions,
    pub(super) briefings: Briefings,
    pub(super) planner: Planner,
    pub(super) announcements: Announcements,
    pub(super) notified: Notified,
    /// When the members are next told what the resources wait for.
    pub(super) waits_due_ms: Option<u64>,
    pub(super) unproven: Unproven,
    pub(super) locks: LockKeeper,
    pub(super) unrecorded: Unrecorded,
    pub(super) orders: Orders,
    pub(super) doubts: DoubtTracker,
    pub(super) held: HeldFencing,
    pub(super) held_copies: HeldCopies,
    pub(super) vanished: Vanished,
    pub(super) mass_loss: MassLoss,
    pub(crate) fencing: Operations,
    pub(super) work: Work,
    /// When it became the coordinator.
    began_ms: u64,
}

impl Coordinator {
    pub(crate) fn note_causes(&mut self, run: RunId, causes: scheduler::Causes) {
        self.planner.note_causes(run, causes);
    }

    /// What always holds.
    pub(crate) fn check(&self, facts: &Facts) -> Checked {
        self.queries.check()?;
        self.planner.check()?;
        self.orders.check(self.queries.is_settled())?;
        self.voters.check()?;
        self.doubts.check(facts)?;
        let log = &facts.state;
        self.fencing.check(|intent| {
            log.intents.contains_key(intent) || log.fencing.iter().any(|r| r.intent == intent)
        })?;
        let holds = !facts.state.is_untrusted();
        ensure(holds, "a quarantined node does not coordinate")
    }

    /// Starts a term after that of the coordinator that this node has obeyed; every peer is queried first.
    pub(crate) fn new(local: &Local) -> Self {
        let began_ms = local.facts.now.mono_ms;

        Self {
            proposals: Proposals::default(),
            queries: Queries::new(&local.facts),
            voters: Voters::default(),
            full_stop: FullStop::default(),
            admissions: Admissions::default(),
            briefings: Briefings::default(),
            planner: Planner::new(&local.facts),
            announcements: Announcements::new(&local.facts),
            notified: Notified::default(),
            waits_due_ms: None,
            unproven: Unproven::default(),
            locks: LockKeeper::default(),
            unrecorded: Unrecorded::default(),
            orders: Orders::default(),
            doubts: DoubtTracker::new(&local.facts),
            held: HeldFencing::default(),
            held_copies: HeldCopies::default(),
            vanished: Vanished::default(),
            mass_loss: MassLoss::default(),
            fencing: Operations::default(),
            work: Work::default(),
            began_ms,
        }
    }

    /// Marks the last decision as out of date.
    pub(crate) fn dirty(&mut self, reason: &str) {
        self.planner.dirty(reason);
    }

    /// When the coordinator next has something to do.
    pub(crate) fn deadline(&self, local: &Local) -> Option<u64> {
        let now_ms = local.facts.ms();
        let later = |ms: u64| ms.max(now_ms + 1);
        let asks = self.queries.deadline(&local.facts).map(later);
        let owing = self.queries.owing(&local.facts).map(|(_, ms)| later(ms));
        if !local.facts.may_coordinate() {
            // Nothing else happens until members answer again, and their answers wake this node.
            return asks
                .into_iter()
                .chain([later(self.abdication_ms(local))])
                .min();
        }
        if !local.facts.permits().may_manage() {
            let retries = self.proposals.deadlines().filter(|ms| *ms > now_ms);
            return retries.chain(asks).min();
        }

        let recheck = self.planner.recheck_at_s().map(|at_s| {
            let in_s = u64::try_from(at_s - local.facts.now.wall_s).unwrap_or(0);
            later(now_ms + in_s * 1_000)
        });
        let queued = self.fencing.queued(now_ms).map(|(_, ms)| *ms);
        let holds = queued
            .chain(local.backoff.ends_ms())
            .chain([self.mass_loss.until_ms()])
            .chain(local.boots.ends_ms());
        let future = |ms: &u64| *ms > now_ms;
        let wait_ms = local.facts.settings.promotion_patience_ms;
        let back = self.admissions.waiting().values();
        let back = back.map(|since_ms| since_ms + wait_ms);
        [
            asks,
            owing.min(),
            self.orders.deadline().map(later),
            recheck,
            self.fencing.deadline().map(later),
            holds.filter(future).min(),
            self.voters.deadline().filter(future),
            self.proposals.deadlines().filter(future).min(),
            back.filter(future).min(),
            self.locks.deadline(now_ms),
            self.planner.deadline(now_ms).map(later),
            local.facts.unfenced_deadline().map(later),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// When a leader without a quorum next asks another node to lead.
    pub(super) fn abdication_ms(&self, local: &Local) -> u64 {
        if local.facts.permits().yields_to_other_side()
            || local.facts.permits().has(Restraint::AsksRemoved)
            || local.other_possible_leaders().is_empty()
        {
            // No other member would be better off.
            return u64::MAX;
        }
        let without_ms = local.facts.quorum_until().unwrap_or(0).max(self.began_ms);
        let first_ms = if local.facts.access().runs_on_cut_off(local.facts.me()) {
            0
        } else {
            without_ms + 2 * local.facts.settings.failure_timeout_ms
        };
        first_ms.max(local.handed_over.next_ms())
    }

    /// Whether a node is about to be admitted.
    pub(super) fn somebody_comes(&self, local: &Local) -> bool {
        let held = self.fencing.queued(local.facts.ms()).map(|(node, _)| node);
        self.admissions.waiting().keys().chain(held).any(|node| {
            let member = local.facts.state.members.get(node);
            member.is_some_and(|m| !m.is_active())
                && self.queries.is_ready(&local.facts, node)
                && !local.facts.is_leaving(node)
        })
    }

    /// Whether the cluster is idle: nothing to do and nothing in progress.
    pub(crate) fn is_idle(&self, local: &Local) -> bool {
        self.queries.is_settled()
            && self.planner.rests()
            && self.work.is_idle()
            && self.fencing.is_empty()
            && !local.lost_access.examines(&local.facts.roster())
            && !local.facts.leaving().somebody_leaves()
            && !self.somebody_comes(local)
            && !local.facts.takes_over_soon()
            && local.facts.may_coordinate()
            && local.facts.permits().may_manage()
    }
}
