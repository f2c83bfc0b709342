//! What is observed during a storm on a site. The checks read nothing else. All times are milliseconds since the epoch.

use super::{plan::GUEST_NODE, service::Service, setup::MACHINE};
use crate::beside::{
    data::writes::Acknowledged,
    storms::{
        measure::{Change, Event},
        plan::Node,
    },
};
use std::{collections::BTreeSet, ops::Range};

#[derive(Debug, Default)]
pub(super) struct Record {
    /// The members and the witness.
    pub(super) voters: Vec<Node>,
    pub(super) events: Vec<Event>,
    pub(super) looks: Vec<Look>,
    pub(super) served: Vec<Served>,
    pub(super) silences: Vec<Silence>,
    /// For each database, the confirmed writes that it lacks at the end, or why it could not be asked.
    pub(super) lost: Vec<(Service, Result<Vec<Acknowledged>, String>)>,
    pub(super) disturbances: Vec<Disturbance>,
    /// The moments at which the site was found settled, in order.
    pub(super) settled_ms: Vec<u64>,
    pub(super) reports: Vec<Report>,
    pub(super) loss: Option<Loss>,
    pub(super) advice: Vec<Advice>,
    pub(super) orders: Vec<Order>,
}

/// What runs where at one moment, as seen from outside.
#[derive(Clone, Debug, Default)]
pub(super) struct Look {
    /// When the look ended, so that it is later than the cause of all that it shows.
    pub(super) at_ms: u64,
    pub(super) instances: BTreeSet<Instance>,
}

/// An address, a server or the guest's machine on one node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Instance {
    /// Its name in the cluster.
    pub(super) resource: String,
    pub(super) node: Node,
    /// The process of a server.
    pub(super) pid: Option<u32>,
    /// Whether it is a server of a database that is not known to be a primary.
    pub(super) is_copy: bool,
}

/// What the client of a service has seen.
#[derive(Debug)]
pub(super) struct Served {
    pub(super) service: Service,
    /// The time in which the service was meant to run.
    pub(super) wanted_ms: Range<u64>,
    pub(super) answered_ms: Vec<u64>,
}

/// A connection that has got neither data nor an error while its service had something to tell it.
#[derive(Clone, Debug)]
pub(super) struct Silence {
    pub(super) service: Service,
    pub(super) role: &'static str,
    pub(super) opened_ms: u64,
    /// From the last that it has heard until it was given up.
    pub(super) during_ms: Range<u64>,
}

/// A fault, or a command of the administrator.
#[derive(Clone, Debug)]
pub(super) struct Disturbance {
    pub(super) target: Target,
    pub(super) during_ms: Range<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Service(Service),
    /// A fault, for which any of these machines may be fenced.
    Machines(Vec<Node>),
    Reboot(Node),
    Standby(Node),
}

/// What a node has shown while a client was failing.
#[derive(Debug)]
pub(super) struct Report {
    pub(super) node: Node,
    pub(super) medium: Medium,
    pub(super) asked_ms: Range<u64>,
    pub(super) text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Medium {
    /// `systole status --json`.
    Status,
    Page,
}

/// The loss of a machine in a settled cluster.
#[derive(Debug)]
pub(super) struct Loss {
    /// What the line *Spare* said before.
    pub(super) spare: String,
    pub(super) node: Node,
    /// From the loss until the cluster has settled again, or its time is over.
    pub(super) during_ms: Range<u64>,
}

/// A command that the status has advised, and what came of it.
#[derive(Debug)]
pub(super) struct Advice {
    pub(super) command: String,
    pub(super) answer: Answer,
    /// Whether the same node gave the same advice afterwards. If not, the cluster may have changed before the command.
    pub(super) still_stands: bool,
}

/// A command in a settled cluster, with its dry run.
#[derive(Debug)]
pub(super) struct Order {
    pub(super) command: String,
    /// The answer is JSON.
    pub(super) dry_run: Answer,
    pub(super) answer: Answer,
    pub(super) before: Look,
    /// When the cluster has settled again.
    pub(super) after: Look,
}

#[derive(Debug, Default)]
pub(super) struct Answer {
    pub(super) code: i32,
    pub(super) text: String,
}

impl Record {
    /// A service that has been moved to the guest is moved there again when the guest has booted. That is recorded like the first
    /// move, but only if the service had gone elsewhere: one that has waited for the boot has no excuse.
    pub(super) fn note_return(&mut self, service: Service, lost_ms: u64, events: &[Event]) {
        let is_boot = |it: &&Event| {
            it.node == GUEST_NODE && it.change == Change::Booted && it.at_ms > lost_ms
        };
        let Some(booted_ms) = events.iter().find(is_boot).map(|it| it.at_ms) else {
            return;
        };
        let before = self.looks.iter().rfind(|look| look.at_ms < booted_ms);
        if before.is_some_and(|look| look.serving(service).any(|it| it.node != GUEST_NODE)) {
            self.disturbances.push(Disturbance {
                target: Target::Service(service),
                during_ms: booted_ms..booted_ms,
            });
        }
    }
}

impl Look {
    pub(super) fn of(&self, service: Service) -> impl Iterator<Item = &Instance> {
        self.instances
            .iter()
            .filter(move |it| service.owns(&it.resource))
    }

    /// The instances that serve the clients of a service.
    pub(super) fn serving(&self, service: Service) -> impl Iterator<Item = &Instance> {
        self.of(service).filter(|it| !it.is_copy)
    }

    /// Whether a part of the service is on this machine, or in a guest that the machine runs.
    pub(super) fn depends_on(&self, service: Service, machine: Node) -> bool {
        self.of(service).any(|it| it.node == machine) || self.is_in_guest_of(service, machine)
    }

    pub(super) fn is_in_guest_of(&self, service: Service, host: Node) -> bool {
        let mut machines = self.instances.iter().filter(|it| it.resource == MACHINE);
        machines.any(|it| it.node == host) && self.of(service).any(|it| it.node == GUEST_NODE)
    }
}

impl Served {
    /// Returns the times between two answers, from the beginning to the end of the time in which the service was meant to run.
    pub(super) fn gaps_ms(&self) -> impl Iterator<Item = Range<u64>> {
        let within = || {
            self.answered_ms
                .iter()
                .copied()
                .filter(|at_ms| self.wanted_ms.contains(at_ms))
        };
        let starts = [self.wanted_ms.start].into_iter().chain(within());
        starts
            .zip(within().chain([self.wanted_ms.end]))
            .map(|(start, end)| start..end)
    }
}

/// Observations for the tests of the checks.
#[cfg(test)]
pub(super) mod examples {
    use super::*;

    /// Each instance is a resource, its node, and the process of a server. Process 0 stands for a copy.
    pub(crate) fn look(at_s: u64, instances: &[(&str, Node, u32)]) -> Look {
        let instance = |&(resource, node, pid): &(&str, Node, u32)| Instance {
            resource: resource.to_owned(),
            node,
            pid: Some(pid),
            is_copy: pid == 0,
        };
        Look {
            at_ms: at_s * 1_000,
            instances: instances.iter().map(instance).collect(),
        }
    }

    /// A client that is answered in each of 300 seconds but these.
    pub(crate) fn served(service: Service, down_s: Range<u64>) -> Served {
        let seconds = (0..300).filter(|at_s| !down_s.contains(at_s));
        Served {
            service,
            wanted_ms: 0..300_000,
            answered_ms: seconds.map(|at_s| at_s * 1_000).collect(),
        }
    }
}
