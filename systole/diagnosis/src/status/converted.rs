//! What only the services that were converted from keepalived can have: scripts that fail, and the form of an earlier release.

use super::problems::{Problem, problem};
use crate::{checks, view::in_service};
use cib::Element;
use ocf_agents::{
    check::{self, settings},
    notify,
};
use scheduler::{
    base_name,
    history::is_degraded,
    view::{Resource, View},
};
use std::collections::BTreeSet;

/// How the id of the first constraint ends by which a converted service follows its checks.
const FOLLOWS: &str = "-tracks-1";

/// Whether a result only says that a notify script has failed. That has a problem of its own, for as long as it lasts.
pub(super) fn is_of_script(part: &Resource, rc: i64) -> bool {
    part.agent == notify::AGENT && i32::try_from(rc).is_ok_and(is_degraded)
}

pub(super) fn problems(cib: &Element, view: &View) -> Vec<Problem> {
    let each = view.resources.iter().filter_map(|part| match &*part.agent {
        notify::AGENT => failed_script(view, part),
        check::AGENT if checks::silent_on(view, part).is_none() => unreported(cib, view, part),
        _ => None,
    });
    each.collect()
}

fn failed_script(view: &View, part: &Resource) -> Option<Problem> {
    let at = *part.running_on.first()?;
    in_service::last_operation(view, part, at).filter(|it| is_of_script(part, it.rc))?;
    let name = base_name(&part.id);
    let is_own = |place| {
        view.resources
            .get(place)
            .is_some_and(|it| base_name(&it.id) == name)
    };
    let failure = view
        .failures
        .iter()
        .find(|it| it.node == at && is_own(it.resource));
    let why = failure
        .and_then(|it| it.reason.as_deref())
        .unwrap_or("no reason was given");
    let (service, node) = (
        &view.resources.get(part.parent?)?.name,
        &view.nodes.get(at)?.name,
    );
    Some(problem(
        format!(
            "A notify script of {service} FAILS on {node}, so its work may not have been done: {why}."
        ),
        format!(
            "repair the script and run it there by hand. Then: systole service cleanup {service}"
        ),
    ))
}

/// A check in the background sets its attribute at once, and its next monitor gives the reason.
fn unreported(cib: &Element, view: &View, part: &Resource) -> Option<Problem> {
    let node = view
        .nodes
        .get(*part.running_on.first()?)
        .filter(|it| it.online && !part.maintenance)?;
    let primitive = cib.child("configuration")?.find_id(base_name(&part.id))?;
    let attribute =
        parameter(primitive, settings::EVERY).and(parameter(primitive, settings::ATTRIBUTE))?;
    let is_quiet =
        parameter(primitive, settings::QUIET).and_then(cib::value::boolean) == Some(true);
    let fails = node
        .attributes
        .iter()
        .any(|it| it.name == attribute && it.value == "0");
    (fails && !is_quiet)
        .then(|| failing_tracker((cib, view), part, &node.name, &format!("{attribute} is 0")))
}

/// Says that a check on every node fails on one, and which of the services that follow it are still there.
pub(super) fn failing_tracker(
    (cib, view): (&Element, &View),
    check: &Resource,
    node: &str,
    why: &str,
) -> Problem {
    let is_there = |id: &&str| {
        let parts = view.find(id).into_iter().flat_map(|at| view.primitives(at));
        let mut nodes = parts.flat_map(|at| in_service::serves_on(view, &view.resources[at]));
        nodes.any(|it| it.name == node)
    };
    let staying = Vec::from_iter(
        followers(cib, check)
            .unwrap_or_default()
            .into_iter()
            .filter(is_there),
    );
    let effect = match staying.as_slice() {
        [] => "so the services that follow it avoid that node".to_owned(),
        [only] => format!("but {only} STILL RUNS there"),
        several => format!("but {} STILL RUN there", several.join(", ")),
    };
    problem(
        format!("The check {} FAILS on {node}, {effect}: {why}.", check.name),
        "repair the server there; the cluster does not restart it, and the check goes on",
    )
}

/// Returns the resources whose location depends on the attribute of a check.
fn followers<'d>(cib: &'d Element, check: &Resource) -> Option<BTreeSet<&'d str>> {
    let configuration = cib.child("configuration")?;
    let attribute = parameter(
        configuration.find_id(base_name(&check.id))?,
        settings::ATTRIBUTE,
    )?;
    let locations = configuration
        .child("constraints")?
        .children_named("rsc_location");
    let following = locations.filter(|it| {
        it.descendants()
            .any(|it| it.attr("attribute") == Some(attribute))
    });
    Some(following.filter_map(|it| it.attr("rsc")).collect())
}

/// Names the services whose addresses are not taken as keepalived takes them.
pub(super) fn note(cib: &Element) -> Option<Problem> {
    let configuration = cib.child("configuration")?;
    let ids = configuration
        .child("constraints")?
        .children()
        .filter_map(Element::id);
    let is_probed = |it: &Element| {
        it.attr("type") == Some("vip")
            && ["assume_free", "nodad"]
                .iter()
                .all(|name| parameter(it, name).is_none())
    };
    let old = ids.filter_map(|id| id.strip_suffix(FOLLOWS)).filter(|id| {
        let service = configuration.find_id(id);
        service.is_some_and(|it| is_probed(it) || it.children().any(is_probed))
    });
    let names = Vec::from_iter(old).join(", ");
    (!names.is_empty()).then(|| {
        problem(
            format!(
                "An earlier release has converted {names} from keepalived. Unlike keepalived, it moves addresses one by one, does not \
                 take them from a node that hangs, and runs no notify script."
            ),
            "convert the files again; see 'Converting again' in docs/upgrading.md",
        )
    })
}

fn parameter<'e>(primitive: &'e Element, name: &str) -> Option<&'e str> {
    let sets = primitive.children_named("instance_attributes");
    let mut pairs = sets.flat_map(Element::children);
    pairs
        .find(|it| it.attr("name") == Some(name))?
        .attr("value")
}
