//! Knows which addresses the cluster has just taken off a node, so that their next start need not ask the network whether they are free.
//!
//! Only an address that was up counts: the stop after a failed start says nothing about the machine that may have it.
//!
//! The stop of an address gets a hint too, if the address is expected back on its node. Its agent then keeps the connections.

use super::transition::Transition;
use crate::{history, member::peers::roster::Roster};
use cib::{
    Element,
    agents::{Agent, Capability},
};
use protocol::{action::AgentAction, ids::NodeName, request::RESTARTING};
use scheduler::graph::Action;
use std::collections::BTreeMap;

/// The hint that no machine has the address.
const IS_FREE: &str = "CRM_meta_address_is_free";
/// The hint that names the addresses that start next on the node, as `ADDRESS` or `ADDRESS%INTERFACE`, separated by spaces.
const NEXT: &str = "CRM_meta_next_addresses";
/// The name of a parameter that is passed to the agent when an IP address resource is stopped. Its value is the IP address with which the
/// resource is expected to start again on the same node, so that the agent can keep the connections open.
const RETURNING: &str = "CRM_meta_returning_address";
/// The most addresses in that hint. The agent probes them all at once.
const MOST_NEXT: usize = 64;
/// After this time, somebody may have given the address to another machine.
const FREE_FOR_MS: u64 = 10_000;

/// What is known about the addresses, by their resources.
#[derive(Clone, Debug, Default)]
pub(crate) struct FreeAddresses(BTreeMap<String, Known>);

#[derive(Clone, Debug)]
struct Known {
    /// Of the parameters with which it was up.
    digest: String,
    state: State,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    UpOn(NodeName),
    FreeSince(u64),
}

/// The cluster state that decides which hints (extra agent parameters) the start or stop of an IP address resource receives.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) cib: &'a Element,
    pub(crate) has_fencing: bool,
}

impl FreeAddresses {
    /// Takes note of a node's history of a resource; `None`: it was erased.
    pub(crate) fn note(
        &mut self,
        now_ms: u64,
        node: &NodeName,
        resource: &str,
        history: Option<&Element>,
    ) {
        let up_here = State::UpOn(node.clone());
        let was_up_here = self.0.get(resource).is_some_and(|it| it.state == up_here);
        let last = history.and_then(|history| history.find_id(&format!("{resource}_last_0")));
        let done = last.filter(|e| [e.attr("op-status"), e.attr("rc-code")] == [Some("0"); 2]);
        // If the address has vanished, somebody may have moved it by hand.
        let failure = history.and_then(history::open_failure);
        let has_vanished = failure.is_some_and(|entry| entry.attr("rc-code") == Some("7"));
        match done.and_then(|entry| entry.attr("operation").zip(entry.attr("op-digest"))) {
            _ if was_up_here && (has_vanished || history.is_none()) => {
                self.0.remove(resource);
            }
            Some(("start" | "monitor", digest)) if !has_vanished => {
                let (digest, state) = (digest.to_owned(), up_here);
                self.0.insert(resource.to_owned(), Known { digest, state });
            }
            Some(("stop", _)) if was_up_here => {
                let known = self.0.get_mut(resource).into_iter();
                known.for_each(|it| it.state = State::FreeSince(now_ms));
            }
            _ => {}
        }
    }

    pub(crate) fn note_off(&mut self, now_ms: u64, node: &NodeName) {
        let up_there = State::UpOn(node.clone());
        let known = self.0.values_mut().filter(|it| it.state == up_there);
        known.for_each(|it| it.state = State::FreeSince(now_ms));
    }

    fn is_free(&self, now_ms: u64, resource: &str, digest: &str) -> bool {
        let known = self.0.get(resource).filter(|it| it.digest == digest);
        known
            .is_some_and(|it| matches!(it.state, State::FreeSince(ms) if now_ms < ms + FREE_FOR_MS))
    }

    /// Adds hints, as extra parameters in `agent`, to the start or stop of an IP address resource.
    ///
    /// A start is told that no other machine has the address, if that is known. Otherwise it is told which addresses start next, so that
    /// the agent can check them all for duplicates at once. A stop is told which address is expected to start again on the same node.
    pub(crate) fn add_ip_agent_hints(
        &self,
        seen: Observed<'_>,
        transition: &Transition,
        action: &Action,
        agent: &mut AgentAction,
    ) {
        if is_ip_address_operation(action, "stop") {
            let returning = ip_restarting_on_same_node(seen.cib, transition, action);
            agent
                .parameters
                .extend(returning.map(|it| (RETURNING.to_owned(), it)));
        }
        if !starts_address(action) {
            return;
        }
        let digest = scheduler::history::params_digest(action);
        // Without fencing, a lost node may have started it unseen.
        let is_certain =
            seen.has_fencing || !seen.roster.nodes.keys().any(|n| seen.roster.is_lost(n));
        if is_certain && self.is_free(seen.roster.ms(), &agent.resource, &digest) {
            agent
                .parameters
                .insert(IS_FREE.to_owned(), "true".to_owned());
            return;
        }
        let next = |before: &&Action| {
            let mut followers = transition.followers(before.id);
            followers.find(|it| starts_address(it) && it.node == action.node)
        };
        let chain = std::iter::successors(Some(action), next).skip(1);
        let names = Vec::from_iter(chain.take(MOST_NEXT).filter_map(place));
        if !names.is_empty() {
            agent.parameters.insert(NEXT.to_owned(), names.join(" "));
        }
    }
}

/// Returns the IP address with which the resource that `stop` stops is expected to start again on the same node, if any.
///
/// Normally the start is in the same transition. `crm_resource --restart` stops and starts by two separate CIB changes, so that case is
/// recognised by the CIB's `update-client` attribute instead.
fn ip_restarting_on_same_node(
    cib: &Element,
    transition: &Transition,
    stop: &Action,
) -> Option<String> {
    let id = &stop.resource.as_ref()?.id;
    let is_own = |it: &&Action| it.resource.as_ref().is_some_and(|it| it.id == *id);
    let mut starts = transition.actions().filter(is_own);
    let is_restart = cib.attr("update-client") == Some(RESTARTING);
    let next = starts.find(|it| it.operation == "start");
    let next = next.or(is_restart.then_some(stop));
    next.filter(|it| it.node == stop.node)?
        .attributes
        .get("ip")
        .cloned()
}

fn starts_address(action: &Action) -> bool {
    is_ip_address_operation(action, "start")
}

fn is_ip_address_operation(action: &Action, operation: &str) -> bool {
    let agent = action
        .resource
        .as_ref()
        .filter(|_| action.operation == operation);
    let agent = agent.map(|it| Agent::new(it.provider.as_deref(), &it.kind));
    agent.is_some_and(|it| it.has(Capability::TakesAddressHints))
}

fn place(start: &Action) -> Option<String> {
    let ip = start.attributes.get("ip")?;
    let nic = start.attributes.get("nic");
    Some(nic.map_or_else(|| ip.clone(), |nic| format!("{ip}%{nic}")))
}
