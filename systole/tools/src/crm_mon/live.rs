//! Reads from a running cluster what its document does not contain.

use cib::Element;
use protocol::{
    fencing::FenceRecord,
    request::{RefusalKind, Request, Response},
    view::NodeView,
};
use scheduler::view::{Node, NodeKind, View};

use super::options::Wanted;
use client::{
    daemon::{Daemon, DaemonError},
    time,
};
use diagnosis::{
    status::pauses,
    view::{Fencing, Live, Section},
};

/// Reads the daemon's state and completes the view of its document.
pub(super) fn read(
    daemon: &mut Daemon,
    document: &Element,
    view: &mut View,
    wanted: &Wanted,
) -> Result<Live, DaemonError> {
    let state = daemon.view()?;
    view.nodes.extend(coordinating_witness(&state));
    let summary = &mut view.summary;
    summary
        .stack
        .get_or_insert_with(|| protocol::software::STACK.to_owned());
    summary
        .dc_version
        .get_or_insert_with(|| protocol::software::DC_VERSION.to_owned());
    summary.quorate = state.quorate;
    if let Some(name) = &state.coordinator {
        summary.dc = view.nodes.find(|n| n.name.as_str() == &**name);
    }
    features(document, view);
    let resting = pauses::resting(document, time::now_s());
    let resting = resting.iter().map(pauses::resting_line);
    Ok(Live {
        daemons: "running".to_owned(),
        node: state.node.clone(),
        fencing: fencing(daemon, wanted)?,
        pauses: state
            .pauses
            .iter()
            .map(pauses::line)
            .chain(resting)
            .collect(),
    })
}

/// A witness is in no document. While it coordinates, it is shown as a node, because programs take a cluster without a DC for broken.
fn coordinating_witness(state: &NodeView) -> Option<Node> {
    let name = state.coordinator.as_ref()?;
    let member = state.members.iter().find(|m| *m.node == **name)?;
    member.witness.then(|| Node {
        id: member.raft_id.to_string(),
        name: name.to_string(),
        online: true,
        expected_up: true,
        is_dc: true,
        ..Node::default()
    })
}

/// Takes each node's feature set from its status, where a live document has it.
fn features(document: &Element, view: &mut View) {
    let status = document.child("status");
    for node in view.nodes.iter_mut() {
        let mut states = status
            .into_iter()
            .flat_map(|s| s.children_named("node_state"));
        let state = states.find(|s| s.id() == Some(node.id.as_str()));
        let reported = state.and_then(|s| s.attr("crm_feature_set"));
        if node.kind == NodeKind::Member && node.feature_set.is_some() && reported.is_some() {
            node.feature_set = reported.map(str::to_owned);
        }
    }
}

fn fencing(daemon: &mut Daemon, wanted: &Wanted) -> Result<Vec<Fencing>, DaemonError> {
    let sections = [
        Section::FencingFailed,
        Section::FencingPending,
        Section::FencingSucceeded,
    ];
    let agent_wants_fencing = wanted.agent.as_ref().is_some_and(|agent| agent.fencing);
    if !agent_wants_fencing && !sections.iter().any(|s| wanted.show.sections.has(*s)) {
        return Ok(Vec::new());
    }
    let answer = match daemon.request(&Request::FenceHistory { target: None }, None) {
        // A remote node that reaches no member says so, and shows what it has.
        Err(DaemonError::Refused(it)) if it.kind == RefusalKind::NoQuorum => return Ok(Vec::new()),
        answer => answer?,
    };
    match answer {
        Response::FenceHistory(records) => {
            let mut events: Vec<Fencing> = records.into_iter().map(event).collect();
            events.sort_by_key(|e| std::cmp::Reverse(e.completed_s));
            if !wanted.every_fencing {
                newest_only(&mut events);
            }
            Ok(events)
        }
        other => Err(DaemonError::Answer(format!("{other:?}"))),
    }
}

/// Keeps only the newest entry for each node, action and result.
fn newest_only(events: &mut Vec<Fencing>) {
    let mut known: Vec<(String, String, &'static str)> = Vec::new();
    events.retain(|e| {
        let kind = (e.target.clone(), e.action.clone(), e.status);
        let is_new = !known.contains(&kind);
        known.push(kind);
        is_new
    });
}

/// Returns the program and the node that requested a fencing action, from `PROGRAM@NODE (user 0)`. For an action of the
/// cluster itself, returns the reason instead.
pub(crate) fn asked_by(origin: &str) -> (&str, &str) {
    match origin.split_once('@') {
        Some((program, rest)) if !program.contains(' ') => {
            (program, rest.split([' ', ':']).next().unwrap_or_default())
        }
        _ => (origin, ""),
    }
}

fn event(record: FenceRecord) -> Fencing {
    let (client, origin) = asked_by(&record.origin);
    Fencing {
        target: record.target.to_string(),
        action: record.action,
        client: client.to_owned(),
        origin: origin.to_owned(),
        delegate: record.by.map(|n| n.to_string()).unwrap_or_default(),
        status: match record.result {
            None => "pending",
            Some(Ok(_)) => "success",
            Some(Err(_)) => "failed",
        },
        completed_s: record.at_s,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_asked_is_not_what_did_it() {
        let record = |origin: &str| FenceRecord {
            intent: "1".to_owned(),
            target: "beta".into(),
            action: "off".to_owned(),
            origin: origin.to_owned(),
            result: None,
            device: "power".to_owned(),
            by: Some("gamma".into()),
            at_s: 0,
            proven: None,
        };
        let asked = event(record("stonith_admin.12@alpha (user 0): it smokes"));
        assert_eq!(
            (&*asked.client, &*asked.origin, &*asked.delegate),
            ("stonith_admin.12", "alpha", "gamma")
        );
        let wanted = event(record("the cluster: web's stop failed on beta"));
        assert_eq!(wanted.client, "the cluster: web's stop failed on beta");
        assert_eq!(wanted.origin, "");
    }
}
