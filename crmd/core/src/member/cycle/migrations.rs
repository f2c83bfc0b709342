//! Live migrations, as source and target agree on them (safety.md, 8).
//!
//! The source publishes the migration. The target journals that the resource may arrive, and publishes that it expects
//! it. Only then does the source call the agent. So whichever nodes fail, the one on which the resource may be running
//! knows of it.

use crate::{
    executor::{Departure, Executor},
    history,
    member::peers::roster::Roster,
    status::Statuses,
};
use protocol::{action::without_instance, ids::NodeName};

/// Borrowed state from which this node answers questions about live migrations of resources, as their source or their target.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LiveMigrationContext<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) statuses: Statuses<'a>,
    pub(crate) executor: &'a Executor,
    /// How long another node may take to answer a query before it counts as lost. The wait for a migration's target is based on this time.
    pub(crate) answer_timeout_ms: u64,
}

// The target.
impl LiveMigrationContext<'_> {
    /// The transition keys of the migrations in progress that this node's journal covers.
    pub(crate) fn expected(&self) -> Vec<String> {
        let histories = self.statuses.others.all().flat_map(|source| {
            let here = source.moves.iter().filter(|(resource, action)| {
                action.migrates_to() == Some(self.roster.me())
                    && (self.executor.expects(resource) || self.is_running_here(resource))
            });
            here.filter_map(|(resource, _)| source.resources.get(resource))
        });
        let keys = histories.filter_map(history::pending_migration);
        keys.map(str::to_owned).collect()
    }

    pub(crate) fn is_running_here(&self, resource: &str) -> bool {
        let history = self.statuses.own.resources.get(resource);
        history.is_some_and(scheduler::history::is_running)
    }

    /// Whether a resource may have arrived on a node by a migration that was given up.
    pub(crate) fn may_have_arrived(&self, node: &NodeName, resource: &str) -> bool {
        let mut arriving = self.statuses.published(node).arriving();
        arriving.any(|name| without_instance(name) == resource && self.is_abandoned(name))
    }

    /// Whether no member is migrating this resource any more. A source may stop or forget it halfway, for example when
    /// it has no quorum. Then only the target's record says that it may have arrived.
    pub(crate) fn is_abandoned(&self, resource: &str) -> bool {
        self.roster.nodes.iter().all(|(node, member)| {
            let moves = self
                .statuses
                .of(node)
                .map(|k| k.moves.contains_key(resource));
            match member.is_active() {
                true => moves == Some(false),
                // This node's log may not show yet that the source is admitted.
                false => moves != Some(true) || !self.roster.is_present(node),
            }
        })
    }
}

// The source.
impl LiveMigrationContext<'_> {
    /// When the next migration has waited long enough.
    pub(crate) fn departures_deadline(&self) -> Option<u64> {
        let departures = self.executor.departures();
        departures.map(|d| self.waits_until_ms(&d)).min()
    }

    fn waits_until_ms(&self, departure: &Departure) -> u64 {
        let until = |since_ms| since_ms + self.acknowledgement_limit_ms();
        departure.since_ms.map_or(self.roster.ms(), until)
    }

    /// The target's daemon may have to restart before it can answer.
    fn acknowledgement_limit_ms(&self) -> u64 {
        self.roster.settings.daemon_grace_ms + self.answer_timeout_ms
    }

    /// Whether the target has acknowledged, as a member. If it has booted since the migration was planned, decisions
    /// ignore what it runs until it is admitted again.
    pub(crate) fn is_expected(&self, departure: &Departure) -> bool {
        let target = &departure.target;
        let member = self.roster.nodes.get(target).zip(self.statuses.of(target));
        let mut expected = self.statuses.published(target).expects();
        member.is_some_and(|(member, known)| member.is_active_in(&known.stamp.life))
            && expected.any(|key| key == departure.transition_key)
    }

    pub(crate) fn reason_to_stay(&self, departure: &Departure) -> Option<String> {
        let target = &departure.target;
        if departure.since_ms.is_none() {
            return Some("migration not started: the node has no quorum".to_owned());
        }
        let limit_ms = self.acknowledgement_limit_ms();
        (self.waits_until_ms(departure) <= self.roster.ms()).then(|| {
            format!("migration not started: {target} has not acknowledged it within {limit_ms} ms")
        })
    }
}
