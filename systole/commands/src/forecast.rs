//! What the cluster will do about a change of its configuration, and the wait until it has done that.

use crate::{
    configuration as config, instances,
    parts::{self, IDLE_LOOKS, LASTING},
    progress::Progress,
    report::Report,
    scope::Scope,
};
use cib::Element;
use client::{Failure, exit, source::Source, time};
use diagnosis::{drill::Placement, status, view::in_service};
use ocf_agents::check::settings::ATTRIBUTE;
use protocol::copies::{self, State};
use scheduler::{
    Planned, PlannedAction,
    view::{Probes, Resource, Role, View},
};
use serde_json::json;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// A resource that has failed this often on one node since a change is not expected to come to rest.
const RESTARTS: i32 = 3;

/// How the message about a missing service begins.
pub(crate) const DOES_NOT_RUN: &str = "the change was made, but this DOES NOT RUN";

/// The scheduler's answer to a change, if no agent fails.
#[derive(Default)]
pub(crate) struct Forecast {
    /// The actions that the change adds to the plan.
    actions: Vec<Action>,
    /// What is in service now and will not be afterwards.
    pub(crate) stops: BTreeSet<String>,
    /// The primitives that are started, restarted, moved or promoted.
    pub(crate) starts: BTreeSet<String>,
    /// The primitives that keep running with changed operations or parameters. A new monitor or a reload can fail as a start can.
    pub(crate) rechecked: BTreeSet<String>,
    /// The primitives whose primary is demoted, stopped or restarted.
    pub(crate) demotes: BTreeSet<String>,
    /// The state afterwards; `None` if it is not known.
    pub(crate) end: Option<View>,
    /// The warning that probes which are still to come may prove this forecast wrong.
    pub(crate) doubt: Option<String>,
    /// What the change concerns.
    pub(crate) scope: Scope,
    /// The document from which that state follows.
    basis: Option<Element>,
}

/// A line of a forecast.
struct Action {
    for_programs: String,
    for_people: String,
}

impl Action {
    fn of(mut change: Planned) -> Self {
        let for_programs = change.to_string();
        // That reason would puzzle somebody who has just stopped the resource.
        if change.is_for_lack_of_a_node() && !change.blocked {
            change.reason = None;
        }
        Self {
            for_programs,
            for_people: change.to_string(),
        }
    }

    fn plain(line: String) -> Self {
        Self {
            for_programs: line.clone(),
            for_people: line,
        }
    }
}

impl Forecast {
    pub(crate) fn of(before: &Element, after: &Element) -> Self {
        let (now_s, edited_document) = (time::now_s(), after);
        let (end, view) = (status::settled(after, now_s), View::of(before, now_s));
        let later = end
            .as_ref()
            .and_then(|end| without_results_of_stopped_checks(before, after, end));
        let (after, end) = match &later {
            Some(later) => (later, status::settled(later, now_s)),
            None => (after, end),
        };
        let present = in_service(&view);
        let started = end
            .iter()
            .flat_map(|end| instances::started(&view, end).into_keys());
        let stops = end.as_ref().map(|end| &present - &in_service(end));
        let edited = |child| instances::edited(&view, before, after, child);
        let mut changes = diagnosis::explain::new_changes(before, after, now_s);
        correct_roles(&mut changes, &view);
        // What was to be started anyway may now get another node, but has its own reasons to wait.
        let planned = scheduler::run(before, now_s, false).plan;
        let planned = BTreeSet::from_iter(planned.iter().map(|change| &change.subject));
        let affected = changes.iter().map(|change| change.subject.clone());
        let affected = affected.filter(|subject| !planned.contains(subject));
        let probes = Probes::to_come(before, now_s);
        let scope = Scope::of_change(before, edited_document, (&view, &probes), affected);
        let scope = scope.with_relatives([before, edited_document]);
        let started = started.map(|(name, _)| name);
        Self {
            doubt: diagnosis::waiting::unprobed_warning(&probes, |name| scope.covers(name)),
            starts: started.filter(|name| scope.covers(name)).collect(),
            scope,
            actions: changes.into_iter().map(Action::of).collect(),
            stops: stops.unwrap_or_default(),
            demotes: end
                .as_ref()
                .map(|end| instances::demoted(&view, end))
                .unwrap_or_default(),
            rechecked: &edited("operations") | &edited("instance_attributes"),
            basis: Some(after.clone()),
            end,
        }
    }

    /// The forecast for a restart of these primitives, which are stopped by the document `stopped`. What has been stopped has no
    /// stickiness, so it may start on another node. Also returns the state after the restart.
    pub(crate) fn of_restart(
        document: &Element,
        stopped: &Element,
        names: BTreeSet<String>,
    ) -> (Self, Option<View>) {
        let now_s = time::now_s();
        let end = status::settled_document(stopped, now_s).and_then(|mut again| {
            *again.child_or_insert("configuration") = document.child("configuration")?.clone();
            status::settled(&again, now_s)
        });
        let before = Placement::of(&View::of(document, now_s));
        let after = end.as_ref().map(Placement::of).unwrap_or_default();
        let action = |name: &String| {
            let (from, to) = (before.get(name).nodes, after.get(name).nodes);
            match to.is_subset(&from) {
                true => format!("Restart {name}"),
                false => format!("Move {name} ( {} -> {} )", listed(&from), listed(&to)),
            }
        };
        let forecast = Self {
            actions: names.iter().map(action).map(Action::plain).collect(),
            scope: Scope::of(names.clone()).with_relatives([document, stopped]),
            starts: names,
            demotes: Self::of(document, stopped).demotes,
            ..Self::of(document, document)
        };
        (forecast, end)
    }

    /// What the change has started or monitors differently, and the cluster restarts again and again.
    pub(crate) fn restless(&self, view: &View) -> BTreeSet<String> {
        let failures = self
            .end
            .iter()
            .flat_map(|end| instances::new_failures(end, view));
        // A failed start counts as infinitely many, and the cluster then tries another node.
        let repeated =
            failures.filter(|(_, times)| (RESTARTS..cib::value::INFINITY / 2).contains(times));
        repeated
            .map(|((name, _), _)| name)
            .filter(|name| self.starts.contains(name) || self.rechecked.contains(name))
            .collect()
    }

    pub(crate) fn tell(&self, report: &mut Report) {
        let lines = Vec::from_iter(self.actions.iter().map(|action| &action.for_programs));
        report.set("actions", json!(lines));
        report.set("stops", json!(self.stops));
        let actions = Vec::from_iter(self.actions.iter().map(|action| action.for_people.as_str()));
        report.line(&match self.actions.is_empty() {
            true => "Nothing starts, stops or moves.".to_owned(),
            false => format!("The cluster will:\n  {}", actions.join("\n  ")),
        });
        if !self.stops.is_empty() {
            report.line(&format!("OUT OF SERVICE then: {}", listed(&self.stops)));
        }
    }

    /// The failed operations in this state that were not known before the change.
    pub(crate) fn unforeseen_failures(&self, view: &View) -> Vec<String> {
        let mut failures = parts::all_failed_operations(view);
        let known = self.end.as_ref().map(parts::all_failed_operations);
        failures.retain(|failure| known.as_ref().is_some_and(|known| !known.contains(failure)));
        failures
    }

    /// Waits until the resources that the change concerns are at rest, and the `goal` is no longer [`Goal::Near`]. Returns the document and the state then.
    ///
    /// # Errors
    /// The time is over, or something does not run that should.
    pub(crate) fn wait(
        &self,
        source: &mut Source,
        limit: Duration,
        goal: &dyn Fn(&View) -> Goal,
    ) -> Result<(Element, View), Failure> {
        let progress = Progress::begin("Waiting for the cluster");
        let expected = self.expected();
        let (began, mut idle_looks) = (Instant::now(), 0);
        let mut hopeful = began;
        loop {
            let look = self.scope.look(source)?;
            let (is_idle, view) = (look.rests, &look.view);
            let (mut missing, goal) = (&expected - &in_service(view), goal(view));
            if is_idle && !missing.is_empty() {
                missing = &missing - &self.stopped_by_others(&look.document);
            }
            if !self.waits_for_a_person(&look.document) {
                hopeful = Instant::now();
            }
            let is_near = goal == Goal::Near && hopeful.elapsed() < LASTING;
            idle_looks = match is_idle && !is_near {
                true => idle_looks + 1,
                false => 0,
            };
            let is_done = is_idle && goal == Goal::Reached;
            if missing.is_empty() && (is_done || idle_looks > IDLE_LOOKS) {
                return Ok((look.document, look.view));
            }
            if idle_looks > IDLE_LOOKS {
                return Err(not_in_service(view, &missing));
            }
            let restless = self.restless(view);
            if !restless.is_empty() {
                return Err(not_in_service(view, &restless));
            }
            let parts = view.top.iter().flat_map(|top| view.primitives(*top));
            let is_own = |part: &Resource| self.scope.covers(scheduler::base_name(&part.id));
            let own = parts.filter(|at| view.resources.get(*at).is_some_and(is_own));
            let doing = parts::doing(view, own);
            if began.elapsed() >= limit {
                let doing = doing.map(|doing| format!(" ({doing})")).unwrap_or_default();
                let text = format!(
                    "the change was made, but the cluster has not finished yet{doing}\nTo follow it: systole watch"
                );
                return Err(Failure::new(exit::TIMEOUT, text));
            }
            doing.into_iter().for_each(|doing| progress.now(doing));
            look.pause();
        }
    }

    /// What must be in service after the change. An unrelated service may fail meanwhile without being harmed by it.
    fn expected(&self) -> BTreeSet<String> {
        let mut expected = self.end.as_ref().map(in_service).unwrap_or_default();
        expected.retain(|name| self.scope.covers(primitive_in(name)));
        expected
    }

    /// What was to stay in service, and would be stopped by what others have changed in the configuration since.
    fn stopped_by_others(&self, document: &Element) -> BTreeSet<String> {
        let stopped = || {
            let (mut changed, end) = (self.basis.clone()?, self.end.as_ref()?);
            *changed.child_mut("configuration")? = document.child("configuration")?.clone();
            let later = status::settled(&changed, time::now_s())?;
            Some(&in_service(end) - &in_service(&later))
        };
        let mut stopped = stopped().unwrap_or_default();
        stopped.retain(|name| !self.starts.contains(primitive_in(name)));
        stopped
    }

    /// Whether a database that is started says why it cannot get a primary.
    fn waits_for_a_person(&self, document: &Element) -> bool {
        copies::all(document).any(|(_, id, report)| {
            self.starts.contains(id) && report.state == State::Waiting && report.problem.is_some()
        })
    }
}

/// A check that is stopped deletes its node attribute, by which a rule may place an address. Returns `after` without those attributes,
/// if there are any.
fn without_results_of_stopped_checks(
    before: &Element,
    after: &Element,
    end: &View,
) -> Option<Element> {
    let running = BTreeSet::from_iter(instances::of(end).into_keys().map(|(name, _)| name));
    let checks = config::section(before, "resources").flat_map(config::with_descendants);
    let stopped = checks.filter(|it| {
        it.attr("provider").zip(it.attr("type")) == Some(("systole", "check"))
            && it.id().is_some_and(|id| !running.contains(id))
    });
    let names = Vec::from_iter(stopped.filter_map(|it| config::parameter(it, ATTRIBUTE)));
    let mut later = (!names.is_empty()).then(|| after.clone())?;
    config::prune(later.child_mut("status")?, &|it| {
        it.name() == "nvpair" && it.attr("name").is_some_and(|name| names.contains(&name))
    });
    Some(later)
}

/// To the scheduler, a deleted clone is one resource with one role, so its summary calls every instance promoted.
fn correct_roles(changes: &mut [Planned], before: &View) {
    let instances = instances::of(before);
    for change in changes {
        if change.action == PlannedAction::Stop
            && change.role == Some(Role::Promoted.text())
            && let Some(node) = &change.source
            && let Some(instance) = instances.get(&(change.subject.clone(), node.clone()))
            && !instance.is_promoted
        {
            let role = Role::Unpromoted.text();
            change.place = format!("{role} {node}");
            change.role = Some(role);
        }
    }
}

/// Whether a change has had the effect for which it was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goal {
    Reached,
    /// Not yet, but it may even while the cluster is idle: an agent needs a few monitors to choose a primary.
    Near,
    Missed,
}

impl From<bool> for Goal {
    fn from(is_reached: bool) -> Self {
        match is_reached {
            true => Self::Reached,
            false => Self::Missed,
        }
    }
}

/// The names of the primitives that are in service anywhere, and of their primaries.
pub(crate) fn in_service(view: &View) -> BTreeSet<String> {
    let parts = view.top.iter().flat_map(|top| view.primitives(*top));
    let parts = parts.filter_map(|at| view.resources.get(at));
    let mut names = BTreeSet::new();
    for part in parts.filter(|part| in_service::serves_on(view, part).next().is_some()) {
        let name = scheduler::base_name(&part.id);
        names.insert(name.to_owned());
        if in_service::role_of(part) == Role::Promoted {
            names.insert(primary(name));
        }
    }
    names
}

/// How the primary of a primitive is named among what is in service.
pub(crate) fn primary(name: &str) -> String {
    format!("{name} (promoted)")
}

/// The primitive that an item of what is in service names.
fn primitive_in(name: &str) -> &str {
    name.split(' ').next().unwrap_or(name)
}

pub(crate) fn not_in_service(view: &View, missing: &BTreeSet<String>) -> Failure {
    let names = missing.iter().map(|name| primitive_in(name));
    let tops = names.filter_map(|name| view.resources.get(view.top_of(view.find(name)?)));
    let tops: Vec<String> = tops.map(|top| top.id.clone()).collect();
    let text = format!(
        "{DOES_NOT_RUN}: {}{}\nTo see why: systole explain {}",
        listed(missing),
        parts::failures(view, &tops),
        tops.first()
            .or(missing.first())
            .map_or("", |name| primitive_in(name))
    );
    Failure::new(exit::ERROR, text)
}

pub(crate) fn listed(names: &BTreeSet<String>) -> String {
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `db` has this role, and `web` that one. Nothing runs yet.
    fn document(db: &str, web: &str) -> Element {
        let primitive = |id: &str, role: &str| {
            format!(
                r#"<primitive id="{id}" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="{id}-meta">
                <nvpair id="{id}-role" name="target-role" value="{role}"/></meta_attributes></primitive>"#
            )
        };
        let xml = format!(
            r#"<cib have-quorum="1"><configuration><crm_config><cluster_property_set id="options">
            <nvpair id="fencing" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
            <nodes><node id="1" uname="a"/><node id="2" uname="b"/></nodes><resources>{}{}</resources><constraints/>
            <rsc_defaults><meta_attributes id="defaults"><nvpair id="stays" name="resource-stickiness" value="100"/></meta_attributes></rsc_defaults>
            </configuration><status><node_state id="1" uname="a" in_ccm="true" crmd="online" join="member" expected="member"/>
            <node_state id="2" uname="b" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>"#,
            primitive("db", db),
            primitive("web", web)
        );
        Element::parse(&xml).unwrap()
    }

    #[test]
    fn a_start_that_was_planned_anyway_is_not_waited_for() {
        // The start of db sends web to the other node.
        let forecast = Forecast::of(
            &document("Stopped", "Started"),
            &document("Started", "Started"),
        );
        assert_eq!(forecast.actions.len(), 2);
        assert_eq!(forecast.scope, Scope::of(["db".to_owned()]));
        assert_eq!(listed(&forecast.starts), "db");
        assert_eq!(listed(&forecast.expected()), "db");
    }

    #[test]
    fn a_stop_by_a_colleague_is_no_failure_of_the_change() {
        let before =
            status::settled_document(&document("Stopped", "Started"), time::now_s()).unwrap();
        let configured = |db, web| {
            let mut changed = before.clone();
            *changed.child_mut("configuration").unwrap() =
                document(db, web).child("configuration").unwrap().clone();
            changed
        };
        let forecast = Forecast::of(&before, &configured("Started", "Started"));
        let stopped = |db, web| listed(&forecast.stopped_by_others(&configured(db, web)));
        assert_eq!(stopped("Started", "Started"), "");
        assert_eq!(stopped("Started", "Stopped"), "web");
        assert_eq!(
            stopped("Stopped", "Started"),
            "",
            "the change was to start it"
        );
    }
}
