//! Stops, moves and bans that administrators made by hand and may have forgotten.

use crate::{
    moves::{self, BAN, PREFER},
    rolling::StoredPlan,
    status::{
        causes::{Basis, Finding},
        is_disabled,
        problems::{Problem, problem},
        undoing,
    },
    verification::retries::meta,
    what_if::Edit,
};
use cib::{Element, marks::ROLLING, options::resource};
use client::time;
use scheduler::view::{Kind, Resource, ResourceIndex, View};
use std::collections::{BTreeMap, BTreeSet};

/// Resources that are configured to stay stopped: not a failure, but no service either. A group or a service that is stopped as
/// a whole counts once.
pub(super) fn stops(cib: &Element, view: &View) -> Vec<Finding> {
    let all = view
        .top
        .iter()
        .flat_map(|top| match view.resources.get(*top) {
            Some(r) if r.kind == Kind::Group && !is_disabled(view, r) => r.children.clone(),
            _ => vec![*top],
        });
    let id = |at: &ResourceIndex| view.resources[*at].id.as_str();
    let stopped = all.filter(|at| is_disabled(view, &view.resources[*at]) && id(at) != ROLLING);
    let stopped = Vec::from_iter(stopped);
    let ids = BTreeSet::from_iter(stopped.iter().map(id));
    let services = services(cib);
    let stopped_service = |at: &ResourceIndex| services.get(id(at)).filter(|it| ids.contains(*it));
    let mut parts: BTreeMap<&str, Vec<ResourceIndex>> = BTreeMap::new();
    for at in &stopped {
        let whole = stopped_service(at).copied().unwrap_or(id(at));
        parts.entry(whole).or_default().push(*at);
    }
    let findings = stopped.iter().filter_map(|at| {
        let (name, subjects) = parts.remove_entry(id(at))?;
        let option = resource::TARGET_ROLE.name;
        let command = match stopped_service(at) {
            Some(_) => format!("systole service start {name}"),
            None => undoing::set_meta_attribute_command(cib, name, option, "Started"),
        };
        let stop = problem(
            format!("{name} is configured to stay stopped (target-role=Stopped): the cluster does not start it."),
            format!("to start it again: {command}"),
        );
        let starts = subjects.iter().map(|at| Edit::Meta(id(at).to_owned(), option.to_owned(), "Started".to_owned()));
        Some(Finding {
            problem: starts.fold(stop, Problem::by),
            basis: Basis::Stopped,
            subjects,
        })
    });
    findings.collect()
}

/// The service of each outermost resource that belongs to one.
fn services(cib: &Element) -> BTreeMap<&str, &str> {
    let resources = cib
        .child("configuration")
        .and_then(|c| c.child("resources"));
    let tops = resources.into_iter().flat_map(Element::children);
    tops.filter_map(|top| top.id().zip(meta(top, scheduler::SERVICE)))
        .collect()
}

/// Resources that are configured not to be promoted.
pub(super) fn demotions<'a>(cib: &'a Element, view: &'a View) -> impl Iterator<Item = Problem> {
    let top = view.top.iter().filter_map(|at| view.resources.get(*at));
    top.filter(|r| r.promotable && is_kept_unpromoted(r))
        .map(|r| {
            let name = &r.name;
            let command = undoing::set_meta_attribute_command(
                cib,
                name,
                resource::TARGET_ROLE.name,
                "Started",
            );
            problem(
                format!("{name} is configured not to be promoted (target-role=Unpromoted)."),
                format!("to allow promotion again: {command}"),
            )
        })
}

/// A rolling maintenance that goes on by itself, or waits for a person.
pub(super) fn rolling(cib: &Element, now_s: i64) -> Option<Problem> {
    Some(match StoredPlan::find(cib)?.halt(now_s) {
        Some(why) => problem(
            format!("A rolling maintenance has HALTED: {why}."),
            "mend the cause, then: systole node rolling --resume; to give up: systole node rolling --cancel",
        ),
        None => problem(
            "A rolling maintenance is under way.",
            "to see how far it has come: systole node rolling",
        ),
    })
}

/// Whether its target role forbids promotion.
pub(super) fn is_kept_unpromoted(resource: &Resource) -> bool {
    let target = resource.target_role.as_deref().unwrap_or_default();
    ["slave", "unpromoted"].contains(&&*target.to_lowercase())
}

/// Bans without an expiry date. Each takes away a node that will be needed one day.
pub(super) fn bans(cib: &Element, view: &View) -> Vec<Problem> {
    let all = constraints_once(cib, view).into_iter();
    let lasting = all.filter(|c| !c.prefers && c.end.is_none());
    let problems = lasting.map(|c| {
        let (name, node, id, removal) = (&c.resource, &c.node, &c.id, &c.removal);
        problem(
            format!(
                "{name} may not {} on {node}: a manual move or ban ({id}) is still in effect.",
                c.forbidden
            ),
            format!("if it is no longer needed: {removal}"),
        )
        .by(Edit::Without(id.clone()))
    });
    problems.collect()
}

/// Manual moves, which bring a resource back whenever its node returns, and everything that expires.
pub(super) fn notes(cib: &Element, view: &View) -> Vec<Problem> {
    let all = constraints_once(cib, view).into_iter();
    let notes = all.filter(|c| c.prefers || c.end.is_some()).map(|c| {
        let (name, node, id, removal) = (&c.resource, &c.node, &c.id, &c.removal);
        let what = match c.prefers {
            true => format!(
                "{name} returns to {node} whenever it can: it was moved there manually ({id})"
            ),
            false => {
                format!(
                    "{name} may not {} on {node}: it was banned from there manually ({id})",
                    c.forbidden
                )
            }
        };
        match &c.end {
            Some(end) => problem(
                format!("{what}, until {end}."),
                format!("nothing to do; to end it now: {removal}"),
            ),
            None => problem(
                format!("{what}."),
                format!("if it may stay where it is: {removal}"),
            )
            .by(Edit::Without(id.clone())),
        }
    });
    notes.collect()
}

/// A constraint of `crm_resource --move` or `--ban` that is in effect.
struct Constraint {
    id: String,
    resource: String,
    node: String,
    prefers: bool,
    /// What a ban forbids: to run, or to be promoted.
    forbidden: &'static str,
    end: Option<String>,
    /// The shell command that the status advises for removing this constraint.
    removal: String,
}

/// Returns each constraint once. The view repeats one on a group for each member.
fn constraints_once(cib: &Element, view: &View) -> Vec<Constraint> {
    let bans = view.bans.iter().map(|b| {
        let forbidden = if b.promoted_only {
            "be promoted"
        } else {
            "run"
        };
        (&b.id, b.resource, b.node, forbidden)
    });
    let moves = view.locations.iter().filter(|l| l.score > 0);
    let moves = moves.map(|l| (&l.id, l.resource, l.node, "run"));
    let ends = ends(cib);
    let mut found = Vec::new();
    let mut seen = BTreeSet::new();
    for (id, resource, node, forbidden) in bans.chain(moves) {
        // A constraint with an expiry date appears under the id of its rule.
        let has_prefix = |id: &&str| id.starts_with(PREFER) || id.starts_with(BAN);
        let whole = Some(id.as_str())
            .filter(has_prefix)
            .and_then(|id| moves::location(cib, id));
        let Some(id) = whole.and_then(Element::id).filter(|id| seen.insert(*id)) else {
            continue;
        };
        let prefers = id.starts_with(PREFER);
        let words = moves::constraint_removal_command(cib, id);
        let removal = Vec::from_iter(words.iter().map(|word| process::shell::typed(word)));
        let names = view.resources.get(resource).zip(view.nodes.get(node));
        found.extend(names.map(|(resource, node)| Constraint {
            id: id.to_owned(),
            removal: removal.join(" "),
            resource: resource.name.clone(),
            node: node.name.clone(),
            prefers,
            forbidden,
            end: ends.get(id).copied().map(in_words),
        }));
    }
    found
}

/// When constraints expire, as `--lifetime` wrote it into their rules; by the id of the constraint and of the rule.
fn ends(cib: &Element) -> BTreeMap<&str, &str> {
    let configuration = cib.child("configuration");
    let constraints = configuration.and_then(|c| c.child("constraints"));
    let all = constraints.into_iter().flat_map(Element::descendants);
    let ends =
        all.filter_map(|e| Some((e.id()?, e.descendants().find_map(|part| part.attr("end"))?)));
    ends.collect()
}

fn in_words(end: &str) -> String {
    let moment = scheduler::parse_moment(end, time::now_s());
    moment.map_or_else(|| end.to_owned(), scheduler::show_moment)
}
