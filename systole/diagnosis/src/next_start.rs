//! Says when a resource is tried again on the nodes from which its failures bar it, or on which it has a pause. The scheduler knows the times.

use crate::view::in_service;
use cib::{Element, value::INFINITY};
use scheduler::{
    Reading,
    history::{NO_CARRIER, is_last_failure},
    view::{Expiry, Failure, Pause, Resource, ResourceIndex, Role, View},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

/// The exit codes that bar a resource whatever its fail count: from invalid parameters to "not configured".
const HARD_ERRORS: RangeInclusive<i64> = 2..=6;

/// Answers for the resources of one document, which it reads only if one of them is barred or may have a pause.
pub(crate) struct NextStarts<'d> {
    document: &'d Element,
    view: &'d View,
    now_s: i64,
    reading: Option<Reading<'d>>,
}

impl<'d> NextStarts<'d> {
    pub(crate) fn new(document: &'d Element, view: &'d View, now_s: i64) -> Self {
        Self {
            document,
            view,
            now_s,
            reading: None,
        }
    }

    /// Returns a sentence for each time at which a part of the resource is tried again, the earliest first.
    pub(crate) fn of(&mut self, resource: ResourceIndex) -> Vec<String> {
        let (view, parts) = (self.view, self.view.primitives(resource));
        let own = view.failures.iter().filter(|f| parts.contains(&f.resource));
        let mut barred: BTreeMap<(Expiry, &str), BTreeSet<&str>> = BTreeMap::new();
        let (mut unplugged, mut paused) = (BTreeSet::new(), BTreeSet::new());
        for failure in own.filter(|failure| would_be_tried(view, failure)) {
            let (part, node) = (&view.resources[failure.resource], &view.nodes[failure.node]);
            if !bars(view, failure) {
                let may_pause = matches!(&*failure.task, "start" | "monitor") || part.in_promotable;
                let pause = may_pause.then(|| self.reading().pause(&part.id, &node.name));
                let pause = pause.flatten();
                paused.extend(pause.map(|it| (it.until_s, of_pause(&part.name, &node.name, it))));
                continue;
            }
            if let Some(interfaces) = without_carrier(self.document, &part.name, &node.name) {
                let (name, node, interfaces) =
                    (&part.name, &node.name, interfaces.replace(' ', " or "));
                unplugged.insert(format!(
                    "{name} is allowed on {node} again as soon as {interfaces} has a carrier there."
                ));
                continue;
            }
            if let Some(expiry) = self.reading().expiry(&part.id, &node.name) {
                let nodes = barred.entry((expiry, &part.name)).or_default();
                nodes.insert(&node.name);
            }
        }
        let sentences = barred.into_iter().filter_map(|((expiry, name), nodes)| {
            let nodes = Vec::from_iter(nodes).join(", ");
            sentence(name, &nodes, expiry, runs_elsewhere(view, name))
        });
        let paused = paused.into_iter().map(|(_, sentence)| sentence);
        let soon = unplugged.into_iter().chain(paused);
        soon.chain(sentences).collect()
    }

    fn reading(&mut self) -> &mut Reading<'d> {
        let read = || Reading::of(self.document, self.now_s);
        self.reading.get_or_insert_with(read)
    }
}

fn of_pause(name: &str, node: &str, pause: Pause) -> String {
    let done = match pause.role {
        Role::Promoted => "promoted",
        _ => "started",
    };
    let unless = match pause.is_strict {
        true => "",
        false => ", unless no other node can take it",
    };
    let until = scheduler::show_moment(pause.until_s);
    if pause.is_restart {
        return format!(
            "Restarts of {name} on {node} have not helped, so the next one there is due at {until}."
        );
    }
    format!("{name} will not be {done} on {node} again before {until}{unless}.")
}

/// The interfaces that had no carrier when a resource last failed on a node.
fn without_carrier<'d>(document: &'d Element, resource: &str, node: &str) -> Option<&'d str> {
    let mut states = document.child("status")?.children();
    let state = states.find(|it| it.attr("uname") == Some(node))?;
    let mut histories = state.descendants().filter(|it| it.name() == "lrm_resource");
    let history = histories.find(|it| it.id() == Some(resource))?;
    let mut failures = history.children().filter(|it| is_last_failure(it));
    failures.find_map(|it| it.attr(NO_CARRIER))
}

fn sentence(name: &str, nodes: &str, expiry: Expiry, runs_elsewhere: bool) -> Option<String> {
    let when = match expiry {
        Expiry::Never => {
            return Some(format!(
                "{name} will not be tried again on {nodes} until you clean it up."
            ));
        }
        Expiry::At(at_s) => format!("at {}", scheduler::show_moment(at_s)),
        Expiry::AfterRecovery => {
            "once it has been stopped there and its failure-timeout has passed".to_owned()
        }
    };
    Some(match runs_elsewhere {
        true => format!("{name} is allowed on {nodes} again {when}."),
        false => format!("{name} will be tried again on {nodes} {when}."),
    })
}

/// Whether a primitive that needs only one node has found one.
fn runs_elsewhere(view: &View, name: &str) -> bool {
    view.resources.indexed().any(|(at, part)| {
        let is_cloned = view.resources[view.top_of(at)].clone_max > 0;
        part.name == name && !is_cloned && in_service::serves(view, at)
    })
}

/// Whether the cluster would be free to start the resource on the node if it had not failed there.
fn would_be_tried(view: &View, failure: &Failure) -> bool {
    let (part, node) = (&view.resources[failure.resource], &view.nodes[failure.node]);
    let top = view.top_of(failure.resource);
    let is_banned = view.bans.iter().any(|ban| {
        let is_here = ban.node == failure.node && view.top_of(ban.resource) == top;
        is_here && ban.score <= -INFINITY && !ban.promoted_only
    });
    let is_open = !is_banned && !node.standby && !node.maintenance && !node.unclean;
    is_open && is_wanted(view, part)
}

fn is_wanted(view: &View, part: &Resource) -> bool {
    let is_stopped =
        part.removed || part.stopped_by.is_some() || in_service::is_disabled(view, part);
    part.managed && !part.blocked && !part.failure_ignored && !is_stopped
}

fn bars(view: &View, failure: &Failure) -> bool {
    let name = &view.resources[failure.resource].name;
    let there = view.histories.iter().filter(|h| h.node == failure.node);
    let mut histories = there.flat_map(|history| &history.resources);
    let has_reached_threshold = histories.any(|h| {
        view.resources[h.resource].name == *name
            && (1..=h.fail_count).contains(&h.migration_threshold)
    });
    has_reached_threshold || HARD_ERRORS.contains(&failure.rc)
}
