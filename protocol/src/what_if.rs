//! Builds the document for the case that a member is lost, for tools that answer "what if".

use crate::{
    action::without_instance,
    standing::{Standing, has_unfencing, standing_marks, without_fencing},
    stops::{leaves_running, stop_ms},
};
use cib::Element;
use scheduler::{NoQuorum, Options};
use std::collections::BTreeSet;

/// The document as a coordinator would have it at `now_s` (seconds since the epoch) after a member has fallen silent
/// and nothing proves that it is down. With fencing disabled, this is the state once the member must have stopped its
/// resources; those it would not stop count as still running there.
#[must_use]
pub fn lost(cib: &Element, node: &str, now_s: i64) -> Element {
    let options = Options::of(cib, now_s);
    let is_held = !options.fencing
        && !cib::remote::is_guest(cib, node)
        && match options.no_quorum {
            NoQuorum::Ignore => false,
            NoQuorum::Freeze => true,
            _ => stops_ms(cib, node, now_s).is_none(),
        };
    let standing = if is_held {
        Standing::Held
    } else {
        Standing::Unclean
    };
    let mut lost = cib.clone();
    for state in states(&mut lost).filter(|s| s.attr("uname") == Some(node)) {
        stand(state, standing);
    }
    lost
}

/// The document as a coordinator decides on it if no other node is configured: with fencing disabled, because nobody else could
/// fence it or take over.
#[must_use]
pub fn of_single_node(cib: Element) -> Element {
    let nodes = cib.child("configuration").and_then(|c| c.child("nodes"));
    let members = nodes.into_iter().flat_map(Element::children);
    let members = members.filter(|n| n.attr("type").is_none_or(|kind| kind == "member"));
    match members.count() == 1 && cib::remote::connected(&cib).is_empty() && !has_unfencing(&cib) {
        true => without_fencing(cib),
        false => cib,
    }
}

/// How long the stops of a member without a quorum may take; `None`: it would leave something running.
#[must_use]
pub fn stops_ms(cib: &Element, node: &str, now_s: i64) -> Option<u64> {
    let mut alone = cib.clone();
    alone.set_attr("have-quorum", "0");
    let mut running = BTreeSet::new();
    for state in states(&mut alone) {
        if state.attr("uname") != Some(node) {
            stand(state, Standing::Offline);
            state.retain_children(|_| false);
            continue;
        }
        let histories = state.child("lrm").and_then(|l| l.child("lrm_resources"));
        let histories = histories.into_iter().flat_map(Element::children);
        let names = histories.filter(|h| scheduler::history::is_running(h));
        running.extend(names.filter_map(|h| h.id().map(str::to_owned)));
    }
    let decision = scheduler::schedule(&alone, now_s);
    let running: BTreeSet<&str> = running.iter().map(|name| without_instance(name)).collect();
    let policy = Options::of(cib, now_s).no_quorum;
    (!leaves_running(policy, &decision, node, &running))
        .then(|| decision.graph.longest(|action| stop_ms(action, node)))
}

fn states(cib: &mut Element) -> impl Iterator<Item = &mut Element> {
    let status = cib.child_mut("status").into_iter();
    let states = status.flat_map(Element::children_mut);
    let has_heartbeat =
        |s: &Element| s.attr("remote_node").is_none() || s.attr(scheduler::HAS_HEARTBEAT).is_some();
    states.filter(move |s| s.name() == "node_state" && has_heartbeat(s))
}

fn stand(state: &mut Element, standing: Standing) {
    for (name, value) in standing_marks(standing) {
        state.set_attr(name, value);
    }
}
