//! Live migrations, as source and target agree on them (safety.md, 8).
//!
//! The source publishes the migration. The target journals that the resource may arrive, and publishes that it expects
//! it. Only then does the source call the agent. So whichever nodes fail, the one on which the resource may be running
//! knows of it.

use crate::{
    attributes::Attribute,
    executor::Departure,
    history,
    ids::NodeName,
    journal::JournalRecord,
    member::{Facts, Local},
    recovery_without_fencing::without_instance,
};

// The target.
impl Facts {
    /// The transition keys of the migrations in progress that this node's journal covers.
    fn expected(&self) -> Vec<String> {
        let histories = self.others.all().flat_map(|source| {
            let here = source.moves.iter().filter(|(resource, action)| {
                action.migrates_to() == Some(self.me())
                    && (self.executor.expects(resource) || self.is_running_here(resource))
            });
            here.filter_map(|(resource, _)| source.resources.get(resource))
        });
        let keys = histories.filter_map(history::pending_migration);
        keys.map(str::to_owned).collect()
    }

    fn is_running_here(&self, resource: &str) -> bool {
        let history = self.own.status().resources.get(resource);
        history.is_some_and(scheduler::history::is_running)
    }

    /// Whether a resource may have arrived on a node by a migration that was given up.
    pub(super) fn may_have_arrived(&self, node: &NodeName, resource: &str) -> bool {
        let mut arriving = self.statuses().published(node).arriving();
        arriving.any(|name| without_instance(name) == resource && self.is_abandoned(name))
    }

    /// Whether no member is migrating this resource any more. A source may stop or forget it halfway, for example when
    /// it has no quorum. Then only the target's record says that it may have arrived.
    fn is_abandoned(&self, resource: &str) -> bool {
        self.state.members.iter().all(|(node, member)| {
            let moves = self.status_of(node).map(|k| k.moves.contains_key(resource));
            match member.is_active() {
                true => moves == Some(false),
                // This node's log may not show yet that the source is admitted.
                false => moves != Some(true) || !self.is_present(node),
            }
        })
    }
}

impl Local {
    /// Notes resources that other nodes migrate here. They keep the parameters they run with there, whatever the
    /// configuration says by now.
    pub(crate) fn note_arrivals(&mut self, changes: &[JournalRecord]) {
        for change in changes {
            let JournalRecord::Moves {
                resource,
                with: Some(action),
            } = change
            else {
                continue;
            };
            if action.migrates_to() == Some(self.facts.me())
                && !self.facts.is_running_here(resource)
            {
                self.facts.executor.arrives(action, &mut self.out);
                let me = self.facts.me().clone();
                self.isolated.moved(&self.facts, &me);
                self.rehearse_soon();
            }
        }
    }

    /// Tells the other nodes what is being migrated here. What its source has given up is to be probed for.
    pub(crate) fn tell_arrivals(&mut self) {
        let names: Vec<String> = self.facts.executor.arriving().map(str::to_owned).collect();
        for name in &names {
            if self.facts.has_lease() && self.facts.is_abandoned(name) {
                self.facts.executor.source_ended(name, &mut self.out);
            }
        }
        let expected = self.facts.expected();
        self.publish(Attribute::Arriving(names));
        self.publish(Attribute::Expects(expected));
    }
}

// The source.
impl Facts {
    /// When the next migration has waited long enough.
    pub(crate) fn departures_deadline(&self) -> Option<u64> {
        let departures = self.executor.departures();
        departures.map(|d| self.waits_until_ms(&d)).min()
    }

    fn waits_until_ms(&self, departure: &Departure) -> u64 {
        let until = |since_ms| since_ms + self.acknowledgement_limit_ms();
        departure.since_ms.map_or(self.ms(), until)
    }

    /// The target's daemon may have to restart before it can answer.
    fn acknowledgement_limit_ms(&self) -> u64 {
        self.settings.daemon_grace_ms + self.answer_timeout_ms()
    }

    /// Whether the target has acknowledged, as a member. If it has booted since the migration was planned, decisions
    /// ignore what it runs until it is admitted again.
    fn is_expected(&self, departure: &Departure) -> bool {
        let target = &departure.target;
        let member = self.state.members.get(target).zip(self.status_of(target));
        let mut expected = self.statuses().published(target).expects();
        member.is_some_and(|(member, known)| member.is_active_in(&known.stamp.life))
            && expected.any(|key| key == departure.transition_key)
    }

    fn reason_to_stay(&self, departure: &Departure) -> Option<String> {
        let target = &departure.target;
        if departure.since_ms.is_none() {
            return Some("migration not started: the node has no quorum".to_owned());
        }
        let limit_ms = self.acknowledgement_limit_ms();
        (self.waits_until_ms(departure) <= self.ms()).then(|| {
            format!("migration not started: {target} has not acknowledged it within {limit_ms} ms")
        })
    }
}

impl Local {
    /// Begins the migrations that their targets expect, and fails those that have waited in vain.
    pub(crate) fn departures_step(&mut self) {
        let departures: Vec<Departure> = self.facts.executor.departures().collect();
        for departure in departures {
            let resource = &departure.resource;
            if let Some(reason) = self.facts.reason_to_stay(&departure) {
                let (facts, out) = (&mut self.facts, &mut self.out);
                facts
                    .executor
                    .stay(facts.now, resource, reason, &mut facts.own, out);
            } else if self.facts.is_expected(&departure) {
                self.facts.executor.depart(resource, &mut self.out);
            }
        }
    }
}
