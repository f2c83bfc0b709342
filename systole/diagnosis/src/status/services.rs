//! Problems of resources: those that are down, have failed, or are not monitored. Each resource gets one problem with all its
//! failures.

use super::{
    by_hand,
    causes::{Basis, Causes, Finding},
    is_disabled, monitors,
    problems::{self, Problem, problem},
};
use crate::{
    checks, history,
    next_start::NextStarts,
    no_primary,
    view::{
        Lookup,
        in_service::{self, Change},
    },
    waiting::Waits,
};
use cib::Element;
use protocol::record::Record;
use scheduler::{
    explain::{self, Explanation},
    view::{Failure, Node, NodeIndex, Resource, ResourceIndex, Role, View},
};
use std::{cell::LazyCell, collections::BTreeSet};

/// The time in which the first monitor of a started resource should have finished.
const FIRST_LOOK_S: i64 = 2;

/// The problems of all resources.
#[derive(Debug)]
pub(super) struct Services {
    /// Resources that should be in service and are not.
    pub(super) down: Vec<Problem>,
    /// Resources that failed but are in service again, or need not be.
    pub(super) failed_before: Vec<Problem>,
    /// Resources that are configured to stay stopped, and that nothing else needs.
    pub(super) stopped: Vec<Problem>,
}

impl Services {
    /// Finds the problems. Without quorum a node does not know what runs elsewhere, so only failures are reported.
    pub(super) fn of(
        cib: &Element,
        view: &View,
        revisions: &[Record],
        cluster: &super::Cluster,
        waits: &Waits,
        now_s: i64,
    ) -> Self {
        let quorum = cluster.quorum;
        let (mut findings, mut failed_before) = (Vec::new(), Vec::new());
        let mut next_starts = NextStarts::new(cib, view, now_s);
        // The scheduler runs only if a primary is missing.
        let explanations: LazyCell<Vec<Explanation>, _> =
            LazyCell::new(|| explain::everything(cib, now_s));
        for at in in_service::configured(view) {
            let Some(resource) = view.resources.get(at) else {
                continue;
            };
            // The problem of such a node has the failure of its connection.
            let is_unseen = |it: &Node| {
                it.unclean && it.name == resource.name && cluster.unseen.contains(&it.name)
            };
            if checks::keeps_failing(view, resource) || view.nodes.iter().any(is_unseen) {
                continue;
            }
            let failures = Failures::of(view, revisions, at);
            let is_wanted = resource.stopped_by.is_none() && !is_disabled(view, resource);
            let lacks_primary = resource.promotable
                && is_wanted
                && in_service::role(view, at) != Some(Role::Promoted);
            let explanation =
                lacks_primary.then(|| explanations.iter().find(|it| it.resource == resource.id));
            let service = Service {
                view,
                at,
                resource,
                failures,
                // Without a quorum, the cluster does not act on a failure that expires.
                next_starts: if quorum {
                    next_starts.of(at)
                } else {
                    Vec::new()
                },
                no_primary: explanation
                    .flatten()
                    .map(|it| no_primary::why(view, it, quorum)),
            };
            let is_missed = is_wanted && !cluster.unprobed.covers(at);
            let Some(problem) = service.trouble(quorum, now_s).filter(|_| is_missed) else {
                failed_before.extend(service.failed_before());
                continue;
            };
            findings.push(Finding {
                subjects: vec![at],
                basis: service.basis(now_s),
                problem,
            });
        }
        findings.extend(by_hand::stops(cib, view));
        let Causes { down, stopped } = Causes::of(findings, cib, view, waits, now_s);
        Self {
            down,
            failed_before,
            stopped,
        }
    }
}

/// The problem of running resources without a recurring monitor: their state is only what was true when they started.
/// `settled`: the state once the cluster is idle and every monitor has been scheduled.
pub(super) fn unwatched(cib: &Element, settled: &View) -> Option<Problem> {
    if settled.summary.options.maintenance {
        return None;
    }
    let lookup = Lookup::of(settled);
    let dark = in_service::configured(settled).filter_map(|at| {
        let resource = settled.resources.get(at)?;
        let parts = settled.primitives(at).into_iter();
        let is_there = |node: &NodeIndex| settled.nodes.get(*node).is_some_and(|n| n.online);
        let runs = |part: &ResourceIndex| {
            let part = settled.resources.get(*part);
            part.is_some_and(|p| p.managed && !p.maintenance && p.running_on.iter().any(is_there))
        };
        let mut parts: Vec<ResourceIndex> = parts.filter(runs).collect();
        // Promoted instances have monitors of their own.
        let role = |part: &ResourceIndex| settled.resources.get(*part).map(|p| p.role);
        if parts.iter().any(|part| role(part) == Some(Role::Promoted)) {
            parts.retain(|part| role(part) == Some(Role::Promoted));
        }
        // Heartbeats watch a remote node, whether or not its connection has a monitor.
        let is_connection = settled.nodes.iter().any(|node| {
            node.name == resource.name && node.kind != scheduler::view::NodeKind::Member
        });
        let is_watched = is_connection || parts.iter().any(|part| lookup.is_watched(*part));
        let is_dark = !parts.is_empty() && !is_watched && !problems::is_device(resource);
        is_dark.then_some((&resource.name, parts))
    });
    let dark: Vec<_> = dark.collect();
    let firsts = dark
        .iter()
        .filter_map(|(_, parts)| settled.resources.get(*parts.first()?));
    let firsts = Vec::from_iter(firsts.map(|it| (&*it.name, it.role == Role::Promoted)));
    if firsts.is_empty() {
        return None;
    }
    let names: Vec<&str> = dark.iter().map(|(name, _)| name.as_str()).collect();
    Some(problem(
        format!(
            "Nothing monitors {}: without a recurring monitor a failure goes unnoticed, also in this report.",
            names.join(", ")
        ),
        monitors::advice(cib, &firsts),
    ))
}

/// The problem of resources that have run for a while but whose monitors have not started yet. Maintenance has just ended, and
/// they have not been checked since.
pub(super) fn not_seen_yet(view: &View, settled: &View, now_s: i64) -> Option<Problem> {
    let (now, then) = (Lookup::of(view), Lookup::of(settled));
    let waits = in_service::configured(view).filter(|at| {
        let parts = view.primitives(*at).into_iter();
        let mut parts = parts.filter_map(|part| Some((part, view.resources.get(part)?)));
        parts.any(|(part, r)| {
            let newest = r.running_on.iter().flat_map(|node| {
                let done = now.operations(r, *node).iter();
                done.filter_map(|o| in_service::ended_s(o.last_change_s, o.exec_ms.as_deref()))
            });
            let is_old = newest.max().is_some_and(|at_s| at_s + FIRST_LOOK_S < now_s);
            let watched_then = then.find(&r.id).is_some_and(|at| then.is_watched(at));
            let serves = in_service::serves_on(view, r).next().is_some();
            is_old && serves && !r.maintenance && watched_then && !now.is_watched(part)
        })
    });
    let names = waits.filter_map(|at| view.resources.get(at));
    let names: Vec<&str> = names.map(|r| r.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        problem(
            format!(
                "Not checked yet: {}. The first monitors are still running.",
                names.join(", ")
            ),
            "wait a few seconds and run this again",
        )
    })
}

struct Service<'v> {
    view: &'v View,
    at: ResourceIndex,
    resource: &'v Resource,
    failures: Option<Failures>,
    /// When it is tried again where it has failed, in sentences.
    next_starts: Vec<String>,
    /// Why it has no primary, if it needs one.
    no_primary: Option<String>,
}

impl Service<'_> {
    /// Why it is not in service. `None` if it is, or if its node is to blame.
    fn trouble(&self, quorum: bool, now_s: i64) -> Option<Problem> {
        let changes = in_service::changes(self.view, self.at, now_s);
        match in_service::role(self.view, self.at) {
            Some(role) if self.resource.promotable && role < Role::Promoted => {
                return self.unpromoted(&changes);
            }
            Some(_) => return None,
            None if self.is_on_lost_nodes() => return None,
            None => {}
        }
        let name = &self.resource.name;
        if !changes.is_empty() {
            let effect = match changes.iter().all(|c| c.doing == "stopping") {
                true => "it is not in service until it runs again",
                false => "it is not in service yet",
            };
            return Some(self.changing(&changes, effect));
        }
        if let Some(failures) = &self.failures {
            let all = &failures.description;
            return Some(problem(
                format!("{name} is down: {all}.{}{}", self.blocked(), self.outlook()),
                self.clean_up(),
            ));
        }
        let is_missed = !in_service::connects_online_guest(self.view, self.resource);
        (quorum && is_missed).then(|| {
            problem(
                format!("{name} is not running anywhere.{}", self.why_no_primary()),
                format!("see why: systole explain {name}"),
            )
        })
    }

    fn basis(&self, now_s: i64) -> Basis {
        let is_only_absent = self.failures.is_none()
            && in_service::role(self.view, self.at).is_none()
            && in_service::changes(self.view, self.at, now_s).is_empty();
        match is_only_absent {
            true => Basis::Absence,
            false => Basis::OwnTrouble,
        }
    }

    fn is_on_lost_nodes(&self) -> bool {
        let nodes = self.view.locations(self.at);
        let is_gone = |at: &NodeIndex| self.view.nodes.get(*at).is_some_and(|n| !n.online);
        !nodes.is_empty() && nodes.iter().all(is_gone)
    }

    /// The problem of a promotable resource that runs but is not promoted anywhere.
    fn unpromoted(&self, changes: &[Change]) -> Option<Problem> {
        if by_hand::is_kept_unpromoted(self.resource) {
            return None;
        }
        if !changes.is_empty() {
            let mut waiting = self.changing(changes, "it is not promoted anywhere yet");
            if changes.iter().all(|change| change.operation != "promote") {
                waiting.what += &self.why_no_primary();
            }
            return Some(waiting);
        }
        let name = &self.resource.name;
        Some(problem(
            format!(
                "{name} is running but not promoted anywhere: clients that need the promoted instance get no service.{}{}{}",
                self.why_no_primary(),
                self.before(),
                self.outlook()
            ),
            format!("see why: systole explain {name} --promoted"),
        ))
    }

    fn why_no_primary(&self) -> String {
        let why = self.no_primary.as_ref();
        why.map_or_else(String::new, |why| format!(" It has no primary: {why}."))
    }

    fn outlook(&self) -> String {
        self.next_starts.iter().map(|it| format!(" {it}")).collect()
    }

    fn changing(&self, changes: &[Change], effect: &str) -> Problem {
        let changes: Vec<String> = changes.iter().map(ToString::to_string).collect();
        let before = self.before();
        problem(
            format!(
                "{} is {}: {effect}.{before}",
                self.resource.name,
                changes.join(", ")
            ),
            "wait; crm_resource --wait returns when the cluster has finished",
        )
    }

    /// The sentence with the failures that have led to its state, if there are any.
    fn before(&self) -> String {
        let failures = self.failures.as_ref();
        failures.map_or_else(String::new, |it| {
            format!(" Before that: {}.", it.description)
        })
    }

    /// The failures of a resource that is in service again, or need not be.
    fn failed_before(&self) -> Option<Problem> {
        let failures = self.failures.as_ref()?;
        let now = match self.serves_since_s() {
            Some(since_s) if Some(since_s) >= failures.last_s => {
                format!(
                    " It has been running again since {}.",
                    scheduler::show_moment(since_s)
                )
            }
            Some(_) => " It is running anyway.".to_owned(),
            None => self.blocked().to_owned(),
        };
        Some(problem(
            format!(
                "{}: {}.{now}{}",
                self.resource.name,
                failures.description,
                self.outlook()
            ),
            self.clean_up(),
        ))
    }

    /// When the most recently started part finished its start.
    fn serves_since_s(&self) -> Option<i64> {
        let parts = self.view.primitives(self.at).into_iter();
        let parts = parts.filter_map(|part| self.view.resources.get(part));
        let serving = parts.filter(|part| in_service::serves_on(self.view, part).next().is_some());
        let starts = serving.flat_map(|part| {
            let nodes = part.running_on.iter();
            let done = nodes.flat_map(|node| in_service::operations(self.view, part, *node));
            done.filter(|o| o.rc == 0 && ["start", "migrate_from"].contains(&&*o.task))
        });
        let ends = starts.map(|o| in_service::ended_s(o.last_change_s, o.exec_ms.as_deref()));
        ends.max().map(Option::unwrap_or_default)
    }

    fn blocked(&self) -> &'static str {
        match self.resource.blocked {
            true => " The cluster leaves it alone until you clean it up.",
            false => "",
        }
    }

    fn clean_up(&self) -> String {
        let command = format!("systole service cleanup {}", self.resource.name);
        match self.failures.as_ref().and_then(|f| f.changed.as_ref()) {
            Some(change) => format!("since then {change}; to try again: {command}"),
            None => format!("fix the cause, then: {command}"),
        }
    }
}

/// All failures of a resource that still count.
struct Failures {
    /// The failures as text. The same failure on several nodes appears once.
    description: String,
    /// When the last of them happened.
    last_s: Option<i64>,
    /// The last change of its configuration since then.
    changed: Option<Record>,
}

impl Failures {
    fn of(view: &View, revisions: &[Record], at: ResourceIndex) -> Option<Self> {
        let parts = view.primitives(at);
        let all = view.failures.iter().filter(|f| parts.contains(&f.resource));
        // A server that is left alone has a problem of its own, for as long as it is silent.
        let all = all.filter(|f| {
            !view.resources.get(f.resource).is_some_and(|it| {
                checks::says_silent(it, f.rc) || super::converted::is_of_script(it, f.rc)
            })
        });
        let mut kinds: Vec<Vec<&Failure>> = Vec::new();
        for failure in all {
            let is_same = |kind: &&mut Vec<&Failure>| kind.iter().all(|f| is_same(f, failure));
            match kinds.iter_mut().find(is_same) {
                Some(same) => same.push(failure),
                None => kinds.push(vec![failure]),
            }
        }
        let description: Vec<String> = kinds
            .iter()
            .filter_map(|same| failure_text(view, same))
            .collect();
        let last_s = kinds.iter().flatten().map(|f| seen_s(f)).max()?;
        let cause = history::shortly_before(revisions, view, at);
        let cause = cause.map(|c| format!(", shortly after {c}"));
        Some(Self {
            description: description.join("; ") + &cause.unwrap_or_default(),
            last_s,
            changed: history::since_failure(revisions, view, at),
        })
    }
}

fn is_same(one: &Failure, other: &Failure) -> bool {
    one.task == other.task && one.rc == other.rc && one.reason == other.reason
}

/// Describes one failure and all nodes on which it happened.
fn failure_text(view: &View, same: &[&Failure]) -> Option<String> {
    let first = same.first()?;
    let why = match first.reason.as_deref().unwrap_or_default() {
        "" => format!("exit code {}", first.rc),
        reason => format!("exit code {}, '{reason}'", first.rc),
    };
    let nodes = same.iter().filter_map(|f| view.nodes.get(f.node));
    let nodes: BTreeSet<&str> = nodes.map(|n| n.name.as_str()).collect();
    let nodes: Vec<&str> = nodes.into_iter().collect();
    let last_s = same.iter().filter_map(|f| seen_s(f)).max();
    let last = last_s.map(|at_s| format!(", {}", scheduler::show_moment(at_s)));
    Some(format!(
        "{} failed on {} ({why}{})",
        first.task,
        nodes.join(", "),
        last.unwrap_or_default()
    ))
}

fn seen_s(failure: &Failure) -> Option<i64> {
    in_service::ended_s(failure.last_change_s, failure.exec_ms.as_deref())
}
