//! Methods of `Local` that pass this node's state to the modules in `member::cycle` and act on their results. They handle lost network
//! carriers, the hints for agents of IP addresses, and live migrations.

use crate::{
    attributes::Attribute,
    entry::Entry,
    journal::JournalRecord,
    member::{
        Local,
        cycle::{carriers::Surroundings, executor::Departure, free_addresses},
    },
    transition::Transition,
};
use cib::agents::{Agent, Capability};
use protocol::{action::AgentAction, fencing::Grade, ids::NodeName};
use scheduler::graph::Action;
use std::collections::BTreeSet;

impl Local {
    /// Takes a report of the interfaces without a carrier.
    pub(crate) fn carriers_changed(&mut self, missing: BTreeSet<String>, has_cluster_link: bool) {
        let facts = &mut self.facts;
        let now_ms = facts.now.mono_ms;
        if facts.carriers.note(now_ms, missing, has_cluster_link) {
            facts.executor.monitor_link_users(now_ms);
        }
        self.tell_carriers();
    }

    /// Has the monitors run once a loss is no stall, and the failures cleared once a carrier is back.
    pub(crate) fn carriers_step(&mut self) {
        if self.facts.carriers.is_settled() {
            return;
        }
        let around = Surroundings::of(
            self.facts.roster(),
            self.facts.statuses(),
            self.facts.has_lease(),
        );
        let (facts, out) = (&mut self.facts, &mut self.out);
        let now_ms = facts.now.mono_ms;
        let steps = facts.carriers.step(now_ms, &around);
        if steps.clears_failures {
            let missing = facts.carriers.suspects();
            for resource in facts.executor.failed_for_links(&facts.own, &missing) {
                let counts = facts.fail_counts(facts.me(), &resource);
                facts
                    .executor
                    .clear_failures(&resource, &counts, &mut facts.own, out);
            }
        }
        if steps.monitors || steps.clears_failures {
            facts.executor.monitor_link_users(now_ms);
        }
        self.tell_carriers();
    }

    fn tell_carriers(&mut self) {
        let facts = &mut self.facts;
        let (suspects, is_stall) = (facts.carriers.suspects(), facts.carriers.is_stall());
        facts.executor.set_link_trouble(suspects, is_stall);
        self.publish(Attribute::LostCarrier(
            self.facts.carriers.has_recently_lost_carrier(),
        ));
    }

    /// Takes note of the addresses that a node has started or stopped.
    pub(crate) fn note_addresses(&mut self, node: &NodeName, changes: &[JournalRecord]) {
        let facts = &self.facts;
        for change in changes {
            let JournalRecord::Resource { resource, .. } = change else {
                continue;
            };
            let history = facts
                .status_of(node)
                .and_then(|it| it.resources.get(resource));
            if history.is_none_or(|it| Agent::of(it).has(Capability::TakesAddressHints)) {
                self.free_addresses
                    .note(facts.ms(), node, resource, history);
            }
        }
    }

    /// Takes note of a fencing that has switched a node off. One that is only cut off, or off by a person's word, may have its addresses.
    pub(crate) fn free_fenced_addresses(&mut self, entry: &Entry) {
        if let Entry::FenceResult {
            target,
            life_number,
            result: Ok(grade),
            device,
            ..
        } = entry
            && grade.frees_resources()
            && *grade != Grade::Human
            && !self.facts.devices.has_cut_off(device, *grade)
            && let Some(status) = self.facts.status_of(target)
            && status.stamp.life.number <= *life_number
        {
            self.free_addresses.note_off(self.facts.ms(), target);
        }
    }

    /// Adds extra parameters to `agent` if `action` starts or stops an IP address resource. They tell the agent, for example, that it can
    /// skip the check for a duplicate address.
    pub(crate) fn add_address_hints(
        &self,
        transition: &Transition,
        action: &Action,
        agent: &mut AgentAction,
    ) {
        let seen = free_addresses::Observed {
            roster: self.facts.roster(),
            cib: &self.facts.state.cib,
            has_fencing: self.facts.options.fencing,
        };
        self.free_addresses
            .add_ip_agent_hints(seen, transition, action, agent);
    }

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
                && !self.facts.migrations().is_running_here(resource)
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
            if self.facts.has_lease() && self.facts.migrations().is_abandoned(name) {
                self.facts.executor.source_ended(name, &mut self.out);
            }
        }
        let expected = self.facts.migrations().expected();
        self.publish(Attribute::Arriving(names));
        self.publish(Attribute::Expects(expected));
    }

    /// Begins the migrations that their targets expect, and fails those that have waited in vain.
    pub(crate) fn departures_step(&mut self) {
        let departures: Vec<Departure> = self.facts.executor.departures().collect();
        for departure in departures {
            let resource = &departure.resource;
            if let Some(reason) = self.facts.migrations().reason_to_stay(&departure) {
                let (facts, out) = (&mut self.facts, &mut self.out);
                facts
                    .executor
                    .stay(facts.now, resource, reason, &mut facts.own, out);
            } else if self.facts.migrations().is_expected(&departure) {
                self.facts.executor.depart(resource, &mut self.out);
            }
        }
    }
}
