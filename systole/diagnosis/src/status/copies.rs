//! Problems of the copies of a service's data.

use super::problems::{Problem, problem};
use crate::{
    copies::Copy,
    redis::{self, Server},
    verification::data_loss,
    view::in_service,
};
use cib::Element;
use protocol::{
    copies::{Advice, State},
    holds::is_hold,
};
use scheduler::view::{NodeIndex, NodeKind, Role, View};
use std::collections::BTreeSet;

/// The ways in which the configuration would lose data.
pub(super) fn risks(cib: &Element) -> impl Iterator<Item = Problem> {
    let risks = data_loss::of_copies(cib).into_iter();
    risks.map(|risk| problem(format!("{}.", risk.text), risk.expected))
}

/// Why services have no primary, in the words of their agents. All instances of a service say the same.
pub(super) fn without_primary(copies: &[Copy]) -> Vec<Problem> {
    let waiting = copies
        .iter()
        .filter(|copy| copy.report.state == State::Waiting);
    let mut said: Vec<_> = waiting
        .filter_map(|copy| Some((&copy.resource, copy.report.problem.as_ref()?)))
        .collect();
    said.dedup_by_key(|(resource, _)| *resource);
    said.into_iter()
        .map(|(_, advice)| of_advice(advice))
        .collect()
}

/// The databases that acknowledge nothing until their primary has dropped a standby whose node is gone.
pub(super) fn undropped(
    cib: &Element,
    view: &View,
    reported: &[Copy],
    has_quorum: bool,
) -> Vec<Problem> {
    let is_explained = |resource: &String| {
        let mut own = reported.iter().filter(|it| it.resource == *resource);
        own.any(|it| it.report.state == State::Primary && it.report.problem.is_some())
    };
    // A node that was stopped in maintenance has left its server running.
    let is_gone = |name: &String| {
        let mut nodes = view.nodes.iter();
        nodes.any(|it| it.name == *name && !it.online && !it.maintenance)
    };
    let mut all = crate::copies::lacking_standbys(cib, view);
    all.values_mut().for_each(|nodes| nodes.retain(is_gone));
    all.retain(|resource, nodes| !nodes.is_empty() && !is_explained(resource));
    let (why, next) = match has_quorum {
        true => (
            "has not yet dropped a lost standby",
            "wait; the primary sees to that by itself",
        ),
        false => (
            "cannot drop a lost standby without a quorum",
            "they go on by themselves once there is quorum again",
        ),
    };
    let told = |(resource, nodes): (String, Vec<String>)| {
        let nodes = nodes.join(", ");
        problem(
            format!("The primary of {resource} {why}: COMMITS WAIT for {nodes}."),
            next,
        )
    };
    all.into_iter().map(told).collect()
}

/// The copies of services with a primary that do not get every write.
pub(super) fn incomplete(copies: &[Copy]) -> impl Iterator<Item = Problem> {
    let has_primary = |copy: &&Copy| {
        let is_its = |it: &Copy| it.resource == copy.resource && it.report.state == State::Primary;
        copies.iter().any(is_its)
    };
    // The primary lacks a standby because of the problems of the others, so it comes last.
    let all = copies.iter().rev().filter(has_primary).filter_map(|copy| {
        let Copy {
            resource,
            node,
            report,
        } = copy;
        let is_late = !report.state.is_current() && report.state != State::Unknown;
        let late = is_late.then(|| {
            problem(
                format!("The copy of {resource} on {node} could not take over yet ({report})."),
                "wait; the node sees to that by itself",
            )
        });
        let told = report
            .problem
            .as_ref()
            .filter(|_| report.state != State::Waiting);
        told.map(of_advice).or(late)
    });
    // Remove duplicates: if a problem affects the whole replicated service, every instance reports it with the same text.
    let mut said = BTreeSet::new();
    all.filter(move |it| said.insert(it.what.clone()))
}

/// The held copies that are starting beside a primary. Their nodes report nothing on them yet.
pub(super) fn held_and_starting(view: &View) -> impl Iterator<Item = Problem> {
    let starting = view
        .resources
        .indexed()
        .filter(|(_, it)| it.shown_role == "Starting");
    starting.filter_map(|(at, copy)| {
        let (top, node) = (view.top_of(at), copy.pending_on?);
        let mut holds = view.bans.iter().filter(|ban| is_hold(&ban.id));
        let is_held = holds.any(|hold| hold.node == node && view.top_of(hold.resource) == top);
        let (resource, node) = (&view.resources.get(top)?.name, &view.nodes.get(node)?.name);
        (is_held && in_service::role(view, top) == Some(Role::Promoted)).then(|| {
            problem(
                format!("The copy of {resource} on {node} could not take over yet: it is starting, and is held back until it has run beside the primary."),
                "wait; crm_resource --wait returns when the cluster has finished",
            )
        })
    })
}

pub(super) fn notes(copies: &[Copy]) -> impl Iterator<Item = Problem> {
    let notes = copies.iter().filter_map(|copy| copy.report.note.as_ref());
    notes.map(of_advice)
}

fn of_advice(advice: &Advice) -> Problem {
    problem(format!("{}.", advice.what), &advice.next)
}

/// The services that get no primary until the node with the newest data runs them again. `settled`: the state once the cluster is idle.
pub(super) fn awaited(cib: &Element, settled: &View, now_s: i64) -> impl Iterator<Item = Problem> {
    let is_explained = move |id: &str| {
        let mut reports = protocol::copies::all(cib).filter(|(_, primitive, _)| *primitive == id);
        reports.any(|(.., report)| report.state == State::Waiting && report.problem.is_some())
    };
    let servers = redis::servers(cib, now_s).into_iter();
    let waiting = servers.filter(move |it| it.waits_for_last_primary && !is_explained(it.id));
    waiting.filter_map(|server| without_last_primary(&server, server.last_primary(cib)?, settled))
}

fn without_last_primary(server: &Server, last: &str, view: &View) -> Option<Problem> {
    let instances = || view.resources.iter().filter(|r| r.name == server.id);
    let nodes = instances()
        .flat_map(|r| &r.running_on)
        .filter_map(|at| view.nodes.get(*at));
    let nodes: Vec<&str> = nodes
        .filter(|n| n.online)
        .map(|n| n.name.as_str())
        .collect();
    if nodes.is_empty() || instances().any(|r| r.role == Role::Promoted || !r.managed) {
        return None;
    }
    let top = view.top_of(instances().next()?.parent?);
    let name = &view.resources.get(top)?.name;
    let choose = format!(
        "crm_attribute --name {} --update NODE",
        server.last_primary_property()
    );
    let is_remote = |n: &scheduler::view::Node| n.name == last && n.kind != NodeKind::Member;
    if view.nodes.iter().any(is_remote) {
        return Some(problem(
            format!(
                "{name} has no primary: its last one was on the remote node {last}, which is not promoted again, and the data on the members may be older."
            ),
            format!(
                "stop {name}, and copy the data files of {last} to a member NODE. Then choose that NODE, which loses any writes that it lacks: {choose}"
            ),
        ));
    }
    if !nodes.contains(&last) {
        return Some(problem(
            format!(
                "{name} waits for {last}, which was its last primary: the data on {} may be older.",
                nodes.join(", ")
            ),
            format!(
                "let {name} run on {last} again. To go on with the data of another NODE, and lose the writes that it lacks: {choose}"
            ),
        ));
    }
    let is_last = |at: NodeIndex| view.nodes.get(at).is_some_and(|node| node.name == last);
    let mut bans = view
        .bans
        .iter()
        .filter(|ban| ban.score <= -cib::value::INFINITY);
    let ban = bans.find(|ban| view.top_of(ban.resource) == top && is_last(ban.node))?;
    Some(problem(
        format!(
            "{name} has no primary: its agent promotes only {last}, the last primary that it knows of, and {} forbids that.",
            ban.id
        ),
        format!(
            "if another NODE was the primary after {last}, wait until it is back, and then choose it: {choose}. If none was, delete that constraint"
        ),
    ))
}
