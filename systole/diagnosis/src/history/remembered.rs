//! What the cluster itself remembers of the past, apart from the flight recorder: who did what, fencing, and the last
//! operations. It is all there is for a file, or for a user who may not read the record.

use super::configuration;
use crate::view::{self, in_service::ended_s};
use client::daemon::Daemon;
use protocol::{
    fencing::FenceRecord,
    pause::{PauseEvent, PauseEventKind},
    record::{Record, RecordKind},
    request::{Request, Response},
};
use recorder::{
    Occurrence, What,
    event::{Failure, Fenced, Operation},
};
use scheduler::view::{NodeIndex, ResourceIndex, View};

/// The events that are part of the replicated state, and who did what if this user may know.
pub(super) fn by_cluster(daemon: &mut Daemon, may_know: bool) -> Vec<Occurrence> {
    let history = may_know.then(|| configuration::of_cluster(daemon));
    let mut history = history.flatten().unwrap_or_default();
    if history.fencing.is_empty()
        && let Ok(Response::FenceHistory(fencing)) =
            daemon.request(&Request::FenceHistory { target: None }, None)
    {
        history.fencing = fencing;
    }
    let pauses = match daemon.request(&Request::FencingPauses, None) {
        Ok(Response::FencingPauses(pauses)) => pauses,
        _ => Vec::new(),
    };
    let requests = history.records.into_iter().map(request);
    let fencing = history.fencing.into_iter().filter_map(fenced);
    requests
        .chain(fencing)
        .chain(pauses.into_iter().map(paused))
        .collect()
}

/// Who did what lately, if this user may know.
pub(crate) fn requests(daemon: &mut Daemon) -> Vec<Occurrence> {
    let history = configuration::of_cluster(daemon).unwrap_or_default();
    history.records.into_iter().map(request).collect()
}

fn event(at_s: i64, by: &str, what: What) -> Occurrence {
    Occurrence::from_words(at_s.saturating_mul(1_000), by.to_owned(), what)
}

fn request(record: Record) -> Occurrence {
    event(record.at_s, "", What::Request(record))
}

fn fenced(record: FenceRecord) -> Option<Occurrence> {
    let fenced = Fenced {
        node: record.target.to_string(),
        action: record.action,
        origin: record.origin,
        device: record.device,
        result: record.result?,
    };
    let mut event = event(record.at_s, "", What::Fenced(fenced));
    event.details.confirmation = record.proven;
    Some(event)
}

fn paused(pause: PauseEvent) -> Occurrence {
    let (node, origin) = (pause.node.map(|node| node.to_string()), pause.origin);
    let what = match pause.kind {
        PauseEventKind::Began { for_ms } | PauseEventKind::Changed { for_ms } => What::Paused {
            node,
            for_ms,
            reason: pause.reason,
            origin,
        },
        PauseEventKind::Ended => What::Resumed { node, origin },
    };
    event(pause.at_s, "", what)
}

/// The last change of the configuration, as the document tells it.
pub(super) fn last_change(view: &View) -> Option<Occurrence> {
    let last = &view.summary.last_change;
    let at_s = cib::dates::parse_written(&last.time)?;
    let origin = format!("{}/{}", view::user(&last.user), last.client);
    let what = ["the last change".to_owned()];
    let node = last.origin.as_str().into();
    Some(request(Record::new(
        at_s,
        &origin,
        &node,
        RecordKind::Configured,
        &what,
    )))
}

/// The last failure and the last change of each resource on each node.
pub(super) fn operations(view: &View) -> Vec<Occurrence> {
    let of = |resource: ResourceIndex, node: NodeIndex, name: &str, at_s: Option<i64>, failure| {
        let operation = Operation {
            resource: view.resources.get(resource)?.name.clone(),
            name: name.to_owned(),
            took_ms: 0,
            transition: None,
            role: None,
            last_good_ms: None,
            failure,
        };
        Some(event(
            at_s?,
            &view.nodes.get(node)?.name,
            What::Operation(operation),
        ))
    };
    let mut events = Vec::new();
    for failed in &view.failures {
        let failure = Box::new(Failure {
            rc: i32::try_from(failed.rc).ok(),
            reason: failed.reason.clone().unwrap_or_default(),
            output: Vec::new(),
        });
        let at_s = ended_s(failed.last_change_s, failed.exec_ms.as_deref());
        events.extend(of(
            failed.resource,
            failed.node,
            &failed.task,
            at_s,
            Some(failure),
        ));
    }
    for history in &view.histories {
        let all = history.resources.iter();
        for (resource, done) in all.flat_map(|r| r.operations.iter().map(|o| (r.resource, o))) {
            // A reload is recorded as a start or a promotion, though neither happened.
            let name = if done.reloaded { "reload" } else { &done.task };
            let at_s = ended_s(done.last_change_s, done.exec_ms.as_deref());
            if done.rc == 0 && !matches!(name, "monitor" | "probe") {
                events.extend(of(resource, history.node, name, at_s, None));
            }
        }
    }
    // Within one second, what ends comes before what begins.
    events.sort_by_key(
        |e| matches!(&e.what, What::Operation(o) if o.failure.is_none() && o.name != "stop"),
    );
    events
}

#[cfg(test)]
mod tests {
    use super::{super::line, *};
    use cib::Element;

    #[test]
    fn a_reload_is_none_of_what_it_is_recorded_as() {
        for operation in ["start", "promote"] {
            let text = format!(
                r#"<cib have-quorum="1"><configuration><crm_config/><nodes><node id="1" uname="alpha"/></nodes><resources>
                <primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></resources><constraints/></configuration>
                <status><node_state id="1" uname="alpha" in_ccm="true" crmd="online" join="member" expected="member">
                <lrm id="1"><lrm_resources><lrm_resource id="web" class="ocf" provider="heartbeat" type="Dummy">
                <lrm_rsc_op id="web_last_0" operation_key="web_{operation}_0" operation="{operation}" call-id="3"
                transition-key="1:1:0:a" transition-magic="0:0;1:1:0:a" rc-code="0" op-status="0" interval="0"
                last-rc-change="1000020" reloaded="true"/>
                </lrm_resource></lrm_resources></lrm></node_state></status></cib>"#
            );
            let view = View::of(&Element::parse(&text).unwrap(), 1_000_100);
            let recorded = operations(&view);
            let recorded: Vec<_> = recorded
                .iter()
                .map(|e| (e.at_ms, line::of(e, &e.by).unwrap().text))
                .collect();
            assert_eq!(
                recorded,
                [(
                    1_000_020_000,
                    "web reloaded its parameters on alpha".to_owned()
                )]
            );
        }
    }
}
