//! The operations of clones whose notifications have yet to be sent (safety.md, 8).
//!
//! A transition usually sends them itself. But its coordinator may be replaced, and the stop that a fencing implies is in no later
//! graph. So each is remembered, and told to the members, until the executors have its notifications. If no transition is going to
//! send them, the scheduler is asked to.

use super::unfinished::{Source, Unfinished};
use crate::{attributes::Unannounced, member::Facts};
use cib::Element;
use scheduler::{
    Stage, Work, base_name,
    graph::{Action, Graph},
};
use std::collections::{BTreeMap, BTreeSet};

/// The operations that instances of a clone are notified of.
const NOTIFIED: [&str; 4] = ["start", "stop", "promote", "demote"];

/// The parameters of an operation.
type Parameters = BTreeMap<String, String>;

/// An operation on a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Operation {
    resource: String,
    node: String,
    name: String,
}

#[derive(Clone, Copy, Debug, Default)]
struct Owed {
    /// The notification before it is owed too.
    is_unwarned: bool,
    /// The input of the last decision names it.
    is_marked: bool,
    /// One of its notifications has been ordered.
    is_sent: bool,
}

/// The notifications that are owed in one term.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct Announcements {
    owed: BTreeMap<Operation, Owed>,
    /// The operations that members still list as carried out without a quorum, and that have been taken over already.
    taken: BTreeSet<Operation>,
}

impl Announcements {
    /// Takes over what earlier coordinators have owed.
    pub(in crate::lead) fn new(facts: &Facts) -> Self {
        let members = facts.state.members.keys();
        let told = members.flat_map(|node| facts.statuses().published(node).unannounced());
        let mut all = Self::default();
        for it in told {
            all.owe(&it.resource, &it.node, &it.operation).is_unwarned |= it.is_unwarned;
        }
        all
    }

    /// Takes over the operations that members have carried out without a quorum. Returns whether any of them is new.
    pub(super) fn take_untold(&mut self, facts: &Facts) -> bool {
        let listed = facts.state.members.keys().flat_map(|node| {
            let all = facts.statuses().published(node).untold().into_iter();
            all.map(|it| Operation::new(&it.resource, node, &it.operation))
        });
        let before = std::mem::replace(&mut self.taken, listed.collect());
        let new = Vec::from_iter(self.taken.difference(&before).cloned());
        for operation in &new {
            self.owed.insert(operation.clone(), Owed::default());
        }
        !new.is_empty()
    }

    /// What the next coordinator has to know.
    pub(in crate::lead) fn published(&self) -> Vec<Unannounced> {
        let all = self.owed.iter().map(|(operation, owed)| Unannounced {
            resource: operation.resource.clone(),
            node: operation.node.clone(),
            operation: operation.name.clone(),
            is_unwarned: owed.is_unwarned,
        });
        all.collect()
    }

    fn owe(&mut self, resource: &str, node: &str, name: &str) -> &mut Owed {
        self.owed
            .entry(Operation::new(resource, node, name))
            .or_default()
    }

    /// Takes note of an action that is being ordered, with its graph.
    pub(super) fn note_order(&mut self, action: &Action, graph: &Graph) {
        let (Some(resource), Some(node)) = (&action.resource, &action.node) else {
            return;
        };
        let parameters = &action.attributes;
        if action.operation == "notify" {
            for (operation, owed) in &mut self.owed {
                owed.is_unwarned &= !operation.is_told_by(parameters, "pre");
                owed.is_sent |= operation.is_told_by(parameters, "post");
            }
        } else if NOTIFIED.contains(&&*action.operation) && is_on(parameters, "CRM_meta_notify") {
            let operation = Operation::new(&resource.id, node, &action.operation);
            if notifications_in(graph).any(|it| operation.is_told_by(it, "post")) {
                self.owed.insert(operation, Owed::default());
            }
        }
    }

    /// Forgets the operations whose notifications are all in the hands of executors. `on_their_way`: the parameters of the
    /// notifications that are not.
    pub(super) fn settle<'a, I>(&mut self, on_their_way: impl Fn() -> I)
    where
        I: Iterator<Item = &'a Parameters>,
    {
        self.owed.retain(|operation, owed| {
            !owed.is_sent || on_their_way().any(|it| operation.is_told_by(it, "post"))
        });
    }

    /// Names in the scheduler's input the operations whose clones have no other work, and whose nodes are not being fenced.
    /// Returns those that wait for other work as unfinished work.
    ///
    /// `stopping` has the resource and the node of each healthy replica that is being stopped. Such a stop delays only its own
    /// notifications.
    pub(super) fn mark(
        &mut self,
        cib: &mut Element,
        unfinished: &[Unfinished],
        stopping: &[(String, String)],
        are_kin: impl Fn(&str, &str) -> bool,
    ) -> Vec<Unfinished> {
        // An earlier coordinator may have been lost before it could publish what it owes.
        for it in unfinished.iter().filter(|it| it.source == Source::Foreign) {
            let (work, resource) = (&it.work, it.work.resource.as_deref().unwrap_or_default());
            if NOTIFIED.contains(&&*work.operation) && is_cloned(cib, base_name(resource)) {
                self.owe(resource, &work.node, &work.operation);
            }
        }
        let mut later = Vec::new();
        for (
            Operation {
                resource,
                node,
                name,
            },
            owed,
        ) in &mut self.owed
        {
            // A node may be heard again while a device is about to hit it. No later graph would imply its operations.
            if unfinished.iter().any(|it| it.work == Work::fencing(node)) {
                owed.is_marked = false;
                continue;
            }
            let replicas = stopping.iter().filter(|it| it.0 == base_name(resource));
            let stopping_on = Vec::from_iter(replicas.map(|(_, node)| node));
            let is_of_replica = |work: &Work| {
                stopping_on.contains(&&work.node) || work.is_planned_notification_of_stop()
            };
            let skips_replicas = !stopping_on.is_empty() && !stopping_on.contains(&node);
            let busy = unfinished.iter().filter(|it| it.work.stage != Stage::Lost);
            let busy = busy.filter(|it| !(skips_replicas && is_of_replica(&it.work)));
            let mut busy = busy.filter_map(|it| it.work.name());
            owed.is_marked = !busy.any(|other| are_kin(other, base_name(resource)));
            if !owed.is_marked {
                let work = Work::notification(resource, node, Some(name), Stage::Planned);
                later.push(Source::Later.has(work));
                continue;
            }
            let mark = Element::new(scheduler::UNANNOUNCED)
                .with_attr("resource", resource)
                .with_attr("node", node)
                .with_attr("operation", name)
                .with_attr("before", owed.is_unwarned.to_string());
            cib.child_or_insert("status").push(mark);
        }
        later
    }

    /// Takes note of a new graph. It implies the operations on the nodes that are to be fenced, and has no notification of an
    /// operation that has failed, or that nobody is to be told of.
    pub(super) fn planned(&mut self, graph: &Graph, is_to_be_fenced: impl Fn(&str) -> bool) {
        let notifications = Vec::from_iter(notifications_in(graph));
        self.owed.retain(|operation, owed| {
            let mut all = notifications.iter();
            !owed.is_marked || all.any(|it| operation.is_told_by(it, "post"))
        });
        for parameters in notifications {
            let is_unique = is_on(parameters, "CRM_meta_globally_unique");
            for (name, instance, node) in subjects(parameters, "post") {
                if ["demote", "stop"].contains(&name) && is_to_be_fenced(node) {
                    let resource = if is_unique {
                        instance
                    } else {
                        base_name(instance)
                    };
                    let owed = Owed {
                        is_unwarned: true,
                        ..Owed::default()
                    };
                    let operation = Operation::new(resource, node, name);
                    // A notification from before the fencing is about an operation that has failed, or that may still be running.
                    if self.owed.get(&operation).is_none_or(|it| it.is_sent) {
                        self.owed.insert(operation, owed);
                    }
                }
            }
        }
    }
}

impl Operation {
    fn new(resource: &str, node: &str, name: &str) -> Self {
        Self {
            resource: resource.to_owned(),
            node: node.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Whether a notification, `pre` or `post`, is about it.
    fn is_told_by(&self, parameters: &Parameters, when: &str) -> bool {
        subjects(parameters, when).any(|(name, instance, node)| {
            (name, base_name(instance), node) == (&self.name, base_name(&self.resource), &self.node)
        })
    }
}

fn notifications_in(graph: &Graph) -> impl Iterator<Item = &Parameters> {
    let actions = graph.synapses.iter().flat_map(|it| &it.actions);
    let notifications = actions.filter(|it| it.operation == "notify");
    notifications.map(|it| &it.attributes)
}

/// The operations that a notification of this type is about: their name, the instance and its node.
fn subjects<'p>(
    parameters: &'p Parameters,
    when: &str,
) -> impl Iterator<Item = (&'p str, &'p str, &'p str)> + use<'p> {
    let get = |part: &str| parameters.get(&format!("CRM_meta_notify_{part}"));
    let name = get("operation").filter(|_| get("type").is_some_and(|it| it == when));
    let name = name.map_or("", String::as_str);
    let list = |kind: &str| get(&format!("{name}_{kind}")).map_or("", String::as_str);
    let places = list("resource")
        .split_whitespace()
        .zip(list("uname").split_whitespace());
    places.map(move |(instance, node)| (name, instance, node))
}

fn is_on(parameters: &Parameters, name: &str) -> bool {
    parameters.get(name).is_some_and(|it| it == "true")
}

/// Whether a resource is in a clone or a bundle. Only the scheduler knows whether that wants notifications.
fn is_cloned(cib: &Element, name: &str) -> bool {
    let resources = cib
        .child("configuration")
        .and_then(|it| it.child("resources"));
    let mut tops = resources.into_iter().flat_map(Element::children);
    tops.any(|top| !["primitive", "group"].contains(&top.name()) && top.find_id(name).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use scheduler::graph::Synapse;

    /// A graph that tells of the demotion of db on b.
    fn announcing() -> Graph {
        let parts = [
            ("type", "post"),
            ("operation", "demote"),
            ("demote_resource", "db:1"),
            ("demote_uname", "b"),
        ];
        let parts =
            parts.map(|(part, value)| (format!("CRM_meta_notify_{part}"), value.to_owned()));
        let action = Action {
            operation: "notify".to_owned(),
            attributes: parts.into(),
            ..Action::default()
        };
        let synapse = Synapse {
            actions: vec![action],
            ..Synapse::default()
        };
        Graph {
            synapses: vec![synapse],
            ..Graph::default()
        }
    }

    #[test]
    fn a_notification_from_before_a_fencing_does_not_settle_what_the_fencing_implies() {
        let mut owed = Announcements::default();
        owed.owe("db", "b", "demote").is_sent = true;
        owed.planned(&announcing(), |node| node == "b");
        owed.settle(std::iter::empty);
        assert_eq!(owed.published().len(), 1);
    }

    #[test]
    fn what_a_fencing_implies_stays_owed_while_its_node_is_heard_again() {
        let mut owed = Announcements::default();
        owed.planned(&announcing(), |node| node == "b");
        let mut is_marked = |unfinished: &[Unfinished]| {
            let mut cib = Element::new("cib");
            assert_eq!(owed.mark(&mut cib, unfinished, &[], |a, b| a == b), []);
            owed.planned(&Graph::default(), |_| false);
            cib.child("status").is_some()
        };
        assert!(!is_marked(&[Source::Continued.has(Work::fencing("b"))]));
        assert!(is_marked(&[]));
        assert!(!is_marked(&[]), "the scheduler has found nobody to tell");
    }
}
