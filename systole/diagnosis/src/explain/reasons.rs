//! Completes the scheduler's reasons with what it does not report: that a lost node may still run a resource, where an
//! error that rules out every node happened, which group member decides, and what is not available yet.

use cib::{Element, options::resource, value};
use scheduler::{
    Reading,
    explain::{self, Explanation, Place, Reason, Why},
    view::{Failure, Node, ResourceIndex, Role, View},
};

use crate::{
    view::{self, Lookup, in_service},
    waiting::{self, Waits},
};
use protocol::view::Awaited;
use scheduler::base_name;
use std::collections::BTreeSet;

/// Like [`explain::explain`]. If the resource stays on a node that is lost, or that was stopped without stopping the
/// resource, the first blocker says so.
pub(super) fn explained(cib: &Element, now_s: i64, resource: &str) -> Option<Explanation> {
    let mut explanation = explain::explain(cib, now_s, resource)?;
    let view = View::of(cib, now_s);
    complete(cib, now_s, &Lookup::of(&view), &mut None, &mut explanation);
    Some(explanation)
}

/// Returns every resource that will not run or may not be running. `now`: also those not available at the moment,
/// whatever is planned.
pub(super) fn idle(cib: &Element, now_s: i64, now: bool) -> Vec<Explanation> {
    let view = View::of(cib, now_s);
    let lookup = Lookup::of(&view);
    let is_down = |at: ResourceIndex| now && !in_service::serves(&view, at);
    let is_gone = |n: &Node| !n.online && !n.running.is_empty();
    let mut all = explain::idle(cib, now_s);
    if view.nodes.iter().any(is_gone) || in_service::configured(&view).any(is_down) {
        let idle: BTreeSet<String> = all.into_iter().map(|e| e.resource).collect();
        all = explain::everything(cib, now_s);
        all.retain(|e| {
            idle.contains(&e.resource)
                || left_behind(&view, e).is_some()
                || lookup.find(&e.resource).is_some_and(is_down)
        });
    }
    let mut reading = None;
    for explanation in &mut all {
        complete(cib, now_s, &lookup, &mut reading, explanation);
    }
    all
}

/// Adds what the coordinator says that the resources wait for.
pub(super) fn add_waits(cib: &Element, now_s: i64, waits: &Waits, all: &mut [Explanation]) {
    if waits.is_empty() {
        return;
    }
    let view = View::of(cib, now_s);
    let lookup = Lookup::of(&view);
    for explanation in all {
        let at = lookup.find(&explanation.resource);
        let Some(awaited) = at.and_then(|at| waits.of_resource(&view, at)) else {
            continue;
        };
        let (why, about) = match awaited {
            Awaited::Operation { resource, .. } => (Why::Ordering, Some(resource.as_str())),
            Awaited::Fencing { node } => (Why::Fencing, Some(node.as_str())),
            Awaited::Node { node } => (Why::Pending, Some(node.as_str())),
            _ => (Why::Ordering, None),
        };
        let is_known = |it: &Reason| it.why == Why::Fencing && why == Why::Fencing;
        if !explanation.waits.iter().any(is_known) {
            let text = format!("it waits for {}", waiting::words(awaited));
            explanation.waits.push(reason(why, about, &text));
        }
    }
}

/// Returns a warning if the resource in question, or else any resource, is still to be probed somewhere.
pub(super) fn unprobed(cib: &Element, now_s: i64, resource: Option<&str>) -> Option<String> {
    let view = View::of_status(cib, now_s);
    let own = resource.and_then(|it| view.find(it));
    let parts = own.map(|at| view.primitives(view.top_of(at)));
    let is_named =
        |name: &str, at: &ResourceIndex| scheduler::base_name(&view.resources[*at].id) == name;
    waiting::unprobed_warning(&scheduler::view::Probes::to_come(cib, now_s), |name| {
        parts
            .as_ref()
            .is_none_or(|all| all.iter().any(|at| is_named(name, at)))
    })
}

/// Returns resources in maintenance that were running when last seen and are not monitored.
pub(super) fn only_last_seen(cib: &Element, now_s: i64) -> Vec<String> {
    let view = View::of(cib, now_s);
    let lookup = Lookup::of(&view);
    let seen = in_service::configured(&view).filter(|at| lookup.is_as_last_seen(*at));
    let names = seen.filter_map(|at| Some(view.resources.get(at)?.name.clone()));
    names.collect()
}

/// Returns promotable resources that run but will not be promoted on any node. `now`: also those not promoted at the
/// moment.
pub(super) fn unpromoted(cib: &Element, now_s: i64, now: bool) -> Vec<String> {
    let view = View::of(cib, now_s);
    if !view.resources.iter().any(|r| r.promotable) {
        return Vec::new();
    }
    let lookup = Lookup::of(&view);
    let all = explain::everything(cib, now_s).into_iter();
    let unpromoted = all.filter(|e| {
        let at = lookup.find(&e.resource);
        let is_promotable = at.and_then(|at| view.resources.get(at));
        let is_now = |at| in_service::role(&view, at).is_some_and(|role| role < Role::Promoted);
        is_promotable.is_some_and(|r| r.promotable)
            && !e.decided.is_empty()
            && (now && at.is_some_and(is_now) || e.decided.iter().all(|p| p.role != Role::Promoted))
    });
    unpromoted.map(|e| e.resource).collect()
}

/// Returns why a resource is not available although it is on a node: it is still starting or has failed, and works
/// nowhere else. `None` for resources that will not run at all, as other reasons matter there.
pub(super) fn not_serving(explanation: &Explanation) -> Option<&Reason> {
    let own = || explanation.waits.iter().filter(|r| is_current_state(r));
    let is_explained = |place: &Place| own().any(|r| r.about.as_ref() == Some(&place.node));
    let is_meant = !explanation.decided.is_empty() && explanation.current.iter().all(is_explained);
    own().next().filter(|_| is_meant)
}

/// Returns whether a reason describes the present and not the plan.
pub(super) fn is_current_state(wait: &Reason) -> bool {
    wait.why == Why::Other
}

/// Returns the lost node that may still run it, with the reason that [`explained`] has added.
pub(super) fn unknown_on(explanation: &Explanation) -> Option<(&str, &Reason)> {
    let first = explanation.blockers.first()?;
    let is_ours = first.why == Why::Unclean;
    Some((first.about.as_deref().filter(|_| is_ours)?, first))
}

/// Returns the member of its group that decides where this one runs, if that is another one.
pub(super) fn leader(cib: &Element, now_s: i64, of: &Explanation) -> Option<Explanation> {
    let mut seen = vec![of.resource.clone()];
    let mut found: Option<Explanation> = None;
    while let Some(name) = group_leader(found.as_ref().unwrap_or(of)) {
        if seen.iter().any(|known| known == name) {
            break;
        }
        let next = explained(cib, now_s, name)?;
        seen.push(next.resource.clone());
        found = Some(next);
    }
    found
}

/// Returns the member it follows in its group, if nothing else rules out any node that is open to resources.
fn group_leader(explanation: &Explanation) -> Option<&str> {
    let rows = explanation.nodes.iter().map(|row| &row.blockers);
    let open = rows.filter(|blockers| !blockers.iter().any(|r| closes_node(r.why)));
    let mut reasons = explanation.blockers.iter().chain(open.flatten());
    let first = reasons.next().filter(|r| r.why == Why::Group)?;
    let about = first.about.as_deref()?;
    let same = |r: &Reason| r.why == Why::Group && r.about.as_deref() == Some(about);
    reasons.all(same).then_some(about)
}

/// Returns whether the node is closed to every resource.
fn closes_node(why: Why) -> bool {
    matches!(
        why,
        Why::Offline | Why::Unclean | Why::Standby | Why::StandbyOnFail
    )
}

/// Returns what failed of a resource on a node, as text.
pub(super) fn failure(cib: &Element, now_s: i64, resource: &str, node: &str) -> Option<String> {
    let view = View::of_status(cib, now_s);
    let found = failures(&view, resource).find(|(_, at)| at.name == node)?;
    Some(failure_text(resource, found))
}

fn failures<'v>(view: &'v View, name: &str) -> impl Iterator<Item = (&'v Failure, &'v Node)> {
    view.failures.iter().rev().filter_map(move |failure| {
        let resource = view.resources.get(failure.resource)?;
        let is_meant = base_name(&resource.id) == base_name(name);
        is_meant.then_some((failure, view.nodes.get(failure.node)?))
    })
}

fn failure_text(resource: &str, (failure, node): (&Failure, &Node)) -> String {
    let why = view::outcome(failure.rc, failure.reason.as_deref());
    let (task, node) = (&failure.task, &node.name);
    format!("{task} of {resource} failed on {node}: {why}")
}

/// `reading` keeps the document for the next call once it had to be read.
fn complete<'d>(
    cib: &'d Element,
    now_s: i64,
    lookup: &Lookup,
    reading: &mut Option<Reading<'d>>,
    explanation: &mut Explanation,
) {
    let view = lookup.view;
    for row in &mut explanation.nodes {
        let parts = row.contributions.iter_mut().map(|part| &mut part.reason);
        let hard = |r: &&mut Reason| r.why == Why::HardError;
        for reason in parts.chain(&mut row.blockers).filter(hard) {
            errors_elsewhere(view, &row.instance, &row.node, reason);
        }
    }
    let at = lookup.find(&explanation.resource);
    let now = at.into_iter().flat_map(|at| present(view, now_s, at));
    explanation.waits.splice(0..0, now);
    if at.is_some_and(|at| lookup.is_as_last_seen(at)) {
        let text = "this is its last known state: it is in maintenance and not monitored";
        explanation.waits.push(reason(Why::Unmanaged, None, text));
    }
    put_into_words(explanation);
    let gone = left_behind(view, explanation);
    if drop_implied_unmanaged(cib, now_s, reading, explanation)
        && gone.is_none_or(|n| n.unclean)
        && fences(view)
    {
        let text =
            "there is no fence device; without one the cluster does not start or stop resources";
        explanation
            .blockers
            .insert(0, reason(Why::Unmanaged, None, text));
    }
    if let Some(node) = gone {
        let lost = reason(Why::Unclean, Some(&node.name), &loss(view, node));
        explanation.blockers.insert(0, lost);
        let there = explanation.nodes.iter_mut().filter(|r| r.node == node.name);
        let parts = there.flat_map(|row| &mut row.contributions);
        for reason in parts.map(|part| &mut part.reason) {
            let text = match reason.why {
                Why::Unmanaged => "it was here, and the cluster must not move it",
                Why::Stickiness => "it was here and prefers to stay",
                _ => continue,
            };
            text.clone_into(&mut reason.text);
        }
    }
}

/// Fills in reasons for which the scheduler gives no text: the planned action.
fn put_into_words(explanation: &mut Explanation) {
    let plan = explanation
        .plan
        .first()
        .map(|planned| format!("the planned action is '{}'", planned.short_line()));
    let silent = explanation
        .blockers
        .iter_mut()
        .filter(|r| r.text.is_empty());
    for reason in silent {
        let text = plan.as_deref().unwrap_or("the scheduler gives no reason");
        text.clone_into(&mut reason.text);
    }
}

/// Returns what is happening to it now, and where it has failed.
fn present(view: &View, now_s: i64, at: ResourceIndex) -> Vec<Reason> {
    let changes = in_service::changes(view, at, now_s).into_iter();
    let changes = changes.map(|change| {
        let text = format!("it is {change}");
        reason(Why::Other, Some(&change.node), &text)
    });
    let parts = view.primitives(at).into_iter();
    let parts = parts.filter_map(|part| view.resources.get(part));
    let failed =
        parts.filter(|r| in_service::has_failed(view, r) && !r.failure_ignored && !r.is_pending);
    let places = failed.flat_map(|r| &r.running_on);
    let places = places.filter_map(|node| view.nodes.get(*node).filter(|n| n.online));
    let failed = places.map(|node| {
        let text = format!("it has failed on {}", node.name);
        reason(Why::Other, Some(&node.name), &text)
    });
    changes.chain(failed).collect()
}

fn fences(view: &View) -> bool {
    view.summary.options.fencing
}

/// Reports an error that rules out every node where it happened, not as if it had happened on every node.
fn errors_elsewhere(view: &View, resource: &str, node: &str, reason: &mut Reason) {
    if failures(view, resource).any(|(_, at)| at.name == node) {
        return;
    }
    if let Some(found) = failures(view, resource).next() {
        reason.text = format!(
            "{}, which rules out every node",
            failure_text(resource, found)
        );
        reason.about = Some(found.1.name.clone());
    }
}

/// Returns the lost node on which the scheduler leaves the resource.
fn left_behind<'v>(view: &'v View, explanation: &Explanation) -> Option<&'v Node> {
    let is_on = |all: &[Place], node: &Node| all.iter().any(|p| p.node == node.name);
    view.nodes.iter().find(|node| {
        !node.online && is_on(&explanation.current, node) && is_on(&explanation.decided, node)
    })
}

/// Removes `is-managed` from the blockers if nobody has set it to false, and returns whether it did. The scheduler also
/// reports it for resources it must not touch because there is no fence device or because of their node.
fn drop_implied_unmanaged<'d>(
    cib: &'d Element,
    now_s: i64,
    reading: &mut Option<Reading<'d>>,
    explanation: &mut Explanation,
) -> bool {
    let name = resource::IS_MANAGED.name;
    let is_it = |r: &Reason| r.why == Why::Unmanaged && r.id.as_deref() == Some(name);
    if !explanation.blockers.iter().any(is_it) {
        return false;
    }
    let asked = explanation.member.as_deref();
    let asked = asked.unwrap_or(&explanation.resource);
    let reading = reading.get_or_insert_with(|| Reading::of(cib, now_s));
    let values = reading.values(asked, None).unwrap_or_default();
    let managed = values.meta.get(name).and_then(|v| value::boolean(v));
    if managed == Some(false) {
        return false;
    }
    explanation.blockers.retain(|r| !is_it(r));
    true
}

pub(super) fn reason(why: Why, about: Option<&str>, text: &str) -> Reason {
    Reason {
        why,
        id: None,
        rule: None,
        about: about.map(str::to_owned),
        amounts: Vec::new(),
        text: text.to_owned(),
    }
}

fn loss(view: &View, node: &Node) -> String {
    let name = &node.name;
    if !node.unclean {
        return format!("{name} was stopped and left it running there, as configured");
    }
    match fences(view) {
        true => format!("{name} is lost and has not been fenced"),
        false => {
            format!(
                "{name} is lost, and with fencing disabled nothing confirms that it is down; 'systole status' says how \
                 long the cluster will wait"
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_reason_is_without_words() {
        let mut explanation = Explanation {
            blockers: vec![reason(Why::Other, None, "")],
            plan: vec![scheduler::Planned {
                action: scheduler::PlannedAction::Stop,
                subject: "address".to_owned(),
                place: "alpha".to_owned(),
                source: Some("alpha".to_owned()),
                dest: None,
                role: None,
                next_role: None,
                reason: Some("unrunnable server stop".to_owned()),
                blocked: false,
            }],
            ..Explanation::default()
        };
        put_into_words(&mut explanation);
        let expected =
            "the planned action is 'Stop address ( alpha ) due to unrunnable server stop'";
        assert_eq!(explanation.blockers[0].text, expected);
    }

    #[test]
    fn what_starts_does_not_run() {
        let operation = r#"<lrm_rsc_op id="web_last_0" operation_key="web_start_0" operation="start"
            transition-key="1:1:0:a" transition-magic="-1:193;1:1:0:a" call-id="3" rc-code="193" op-status="-1"
            interval="0" last-rc-change="88"/>"#;
        let text = format!(
            r#"<cib have-quorum="1"><configuration><crm_config/><nodes><node id="1" uname="alpha"/></nodes><resources>
            <primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></resources><constraints/>
            </configuration><status><node_state id="1" uname="alpha" in_ccm="true" crmd="online" join="member"
            expected="member"><lrm id="1"><lrm_resources><lrm_resource id="web" class="ocf" provider="heartbeat"
            type="Dummy">{operation}</lrm_resource></lrm_resources></lrm></node_state></status></cib>"#
        );
        let cib = Element::parse(&text).unwrap();
        let explanation = explained(&cib, 100, "web").unwrap();
        let present = not_serving(&explanation).map(|r| r.text.as_str());
        assert_eq!(present, Some("it is starting on alpha, for 12 s"));
        assert_eq!(idle(&cib, 100, true).len(), 1);
        assert_eq!(idle(&cib, 100, false).len(), 0);
    }
}
