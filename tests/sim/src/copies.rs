//! Databases whose copies lie on disks and have versions, and the agents that look after them.
//!
//! The primary takes writes, and every replica that reaches it replaces its own copy with the primary's.

use crate::{
    actual_events::ActualEvent, clients::Purpose, configuration::change, host::Power,
    wanted::Keeping, world::World,
};
use cib::Element;
use protocol::request::Request;
use std::collections::BTreeSet;

/// The promotion score of a primary.
const PRIMARY: u64 = 500_000;
/// The time in which the coordinator learns the score of an instance that has started.
const SCORED_MS: u64 = 2_000;

/// The data of one database on one machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replica {
    /// The writes that it holds. Later writes have higher numbers.
    pub writes: BTreeSet<u64>,
    /// When its instance was last started.
    since_ms: u64,
    /// The score that its agent has last set.
    score: Option<u64>,
    /// As a primary: the machines that got its last write.
    reached: Vec<usize>,
}

impl World<'_> {
    /// Returns the databases that have such copies.
    pub(crate) fn databases(&self) -> Vec<(String, Keeping)> {
        let all = self.wanted.iter();
        all.filter_map(|r| Some((r.id.clone(), r.keeping?)))
            .collect()
    }

    pub(crate) fn keeping(&self, resource: &str) -> Option<Keeping> {
        self.wanted.iter().find(|r| r.id == resource)?.keeping
    }

    /// Returns whether an instance runs on a machine, and if so whether it is promoted.
    pub(crate) fn role(&self, node: usize, resource: &str) -> Option<bool> {
        let mut active = self.hosts[node].active.iter();
        active
            .find(|((id, _), _)| id == resource)
            .map(|(_, a)| a.promoted)
    }

    /// Returns the running machines that this one reaches, including itself.
    pub(crate) fn side_of(&self, node: usize) -> Vec<usize> {
        let is_near = |n: &usize| {
            self.hosts[*n].power == Power::On && (*n == node || self.net.both_ways(node, *n))
        };
        (0..self.hosts.len()).filter(is_near).collect()
    }

    /// Returns those of them that run an instance.
    pub(crate) fn instances_near(&self, node: usize, resource: &str) -> Vec<usize> {
        let mut side = self.side_of(node);
        side.retain(|n| self.role(*n, resource).is_some());
        side
    }

    /// Lets every primary replicate, and take a write if it has not since its replicas changed.
    pub(crate) fn tend_copies(&mut self) {
        for (resource, keeping) in self.databases() {
            for node in 0..self.hosts.len() {
                if self.role(node, &resource) == Some(true) {
                    self.serve(node, &resource, keeping);
                }
            }
            for node in 0..self.hosts.len() {
                let score = self.score_of(node, &resource);
                if self.role(node, &resource).is_some()
                    && self.replica(node, &resource).score != score
                {
                    self.set_score(node, &resource, "monitor");
                }
            }
        }
    }

    /// Lets every primary take another write.
    pub(crate) fn write_everywhere(&mut self) {
        let replicas = self.hosts.iter_mut().flat_map(|h| h.replicas.values_mut());
        replicas.for_each(|replica| replica.reached.clear());
        self.tend_copies();
    }

    fn serve(&mut self, node: usize, resource: &str, keeping: Keeping) {
        let reached = self.instances_near(node, resource);
        self.replicate(node, resource, &reached);
        if self.replica(node, resource).reached == reached
            || keeping == Keeping::Records && !self.record(node, resource, &reached)
        {
            return;
        }
        let write = self.fresh();
        let replica = self.replica(node, resource);
        replica.writes.insert(write);
        replica.reached.clone_from(&reached);
        self.replicate(node, resource, &reached);
        let mut members = self.side_of(node);
        members.retain(|n| self.hosts[*n].daemon.is_some() && self.hosts[*n].is_member());
        // A primary that has just been cut off serves for a moment under any cluster manager.
        let voters = self.hosts[node].log().config().1;
        let decides =
            voters.is_quorum(|id| members.iter().any(|n| self.hosts[*n].member.raft_id == id));
        self.tell(ActualEvent::Stored {
            resource: resource.to_owned(),
            write,
            is_guarded: keeping == Keeping::Records
                || decides && 2 * members.len() < self.members().count(),
        });
    }

    fn replicate(&mut self, from: usize, resource: &str, to: &[usize]) {
        let writes = self.replica(from, resource).writes.clone();
        for node in to {
            self.replica(*node, resource).writes.clone_from(&writes);
        }
    }

    /// Notes in the configuration which copies are current. Returns whether it says so already.
    fn record(&mut self, node: usize, resource: &str, current: &[usize]) -> bool {
        let names = Vec::from_iter(current.iter().map(|n| &*self.hosts[*n].name)).join(" ");
        if self.recorded(node, resource) == Some(&names) {
            return true;
        }
        let pair = Element::new("nvpair")
            .with_attr("id", format!("{resource}-current"))
            .with_attr("name", format!("{resource}-current"))
            .with_attr("value", names);
        let set = Element::new("cluster_property_set").with_attr("id", "replication");
        if !self.is_asking(node, Purpose::Record) {
            let request = change(
                "modify",
                "crm_config",
                set.with_child(pair).to_xml_compact(),
            );
            self.ask_at(node, request, Purpose::Record);
        }
        false
    }

    /// Returns the names of the current copies according to the configuration of a node.
    pub(crate) fn recorded(&self, node: usize, resource: &str) -> Option<&str> {
        let daemon = self.hosts[node].daemon.as_ref()?;
        let options = daemon
            .core
            .configuration()
            .child("configuration")?
            .child("crm_config")?;
        options
            .find_id(&format!("{resource}-current"))?
            .attr("value")
    }

    /// Returns whether the agent would promote this copy.
    pub(crate) fn is_promotable(&self, node: usize, resource: &str) -> bool {
        let names = self.recorded(node, resource);
        names.is_none_or(|names| names.split(' ').any(|n| *n == *self.hosts[node].name))
    }

    fn score_of(&self, node: usize, resource: &str) -> Option<u64> {
        let copy = self.hosts[node].replicas.get(resource);
        let version = copy.and_then(|c| c.writes.last()).copied().unwrap_or(0);
        match (self.role(node, resource)?, self.keeping(resource)?) {
            (true, _) => Some(PRIMARY),
            (false, Keeping::Compares) => Some(1 + version),
            (false, Keeping::Records) => self.is_promotable(node, resource).then_some(1),
        }
    }

    /// Sets the promotion score during an action of the agent.
    pub(crate) fn set_score(&mut self, node: usize, resource: &str, operation: &str) {
        let score = self
            .score_of(node, resource)
            .filter(|_| operation != "stop");
        let now = self.now;
        let replica = self.replica(node, resource);
        replica.score = score;
        if operation == "start" {
            replica.since_ms = now;
            replica.reached.clear();
        }
        let request = Request::Attribute {
            node: self.hosts[node].name.clone(),
            name: format!("master-{resource}"),
            value: score.map(|score| score.to_string()),
        };
        self.ask_at(node, request, Purpose::Agent);
    }

    /// Tells the checkers what a new primary holds.
    pub(crate) fn tell_primary(&mut self, node: usize, resource: &str) {
        let near = self.instances_near(node, resource);
        let copies = near
            .iter()
            .filter_map(|n| self.hosts[*n].replicas.get(resource));
        let scored = copies.filter(|copy| copy.since_ms + SCORED_MS < self.now);
        let event = ActualEvent::Primary {
            place: self.hosts[node].place(),
            resource: resource.to_owned(),
            offered: scored
                .flat_map(|copy| copy.writes.iter().copied())
                .collect(),
            writes: self.replica(node, resource).writes.clone(),
        };
        self.tell(event);
    }

    /// Tells the checkers that a person has allowed any instance on this side to be promoted.
    pub(crate) fn forfeit(&mut self, node: usize, resource: &str) {
        let mut side = self.side_of(node);
        side.retain(|n| !self.universe.is_witness(*n));
        for node in side {
            let kept = self.replica(node, resource).writes.clone();
            let resource = resource.to_owned();
            self.tell(ActualEvent::Forfeited { resource, kept });
        }
    }

    fn replica(&mut self, node: usize, resource: &str) -> &mut Replica {
        let replicas = &mut self.hosts[node].replicas;
        replicas.entry(resource.to_owned()).or_default()
    }
}
