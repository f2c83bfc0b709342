//! What a member accepts from a remote node: its own status, and requests about itself (safety.md, 45).

use crate::{
    attributes,
    ids::NodeName,
    journal::JournalRecord,
    message::{Beat, Message, NodeStatus},
    request::{RefusalKind, Request, Response, refused},
};

/// Returns a remote node's message without what it may not say, unless nothing is left of it.
pub(crate) fn accepted(from: &NodeName, message: Message) -> Option<Message> {
    Some(match message {
        Message::Beat(beat) => Message::Beat(Beat {
            coordinator: beat.coordinator.filter(|node| node != from),
            heard: Default::default(),
            lease_ms: 0,
            storage_failing: false,
            ..beat
        }),
        Message::StatusDelta {
            from,
            to,
            mut changes,
        } => {
            changes.retain(|change| match change {
                JournalRecord::Attribute { name, .. } => !attributes::speaks_for_others(name),
                other => matches!(other, JournalRecord::Resource { .. }),
            });
            Message::StatusDelta { from, to, changes }
        }
        Message::StatusFull(status) => Message::StatusFull(own_part(status)),
        Message::Answer { term, status } => Message::Answer {
            term,
            status: own_part(status),
        },
        Message::Forward { ref request_id, .. } if *request_id.node == **from => message,
        Message::OrderTaken { .. }
        | Message::OrderRefused { .. }
        | Message::OrderDone { .. }
        | Message::Restarting { .. }
        | Message::StatePull => message,
        _ => return None,
    })
}

/// The record of a migration would make its target run an action that the remote node has written.
fn own_part(mut status: NodeStatus) -> NodeStatus {
    status
        .attributes
        .retain(|name, _| !attributes::speaks_for_others(name));
    status.moves.clear();
    status
}

/// The refusal of a request that this remote node may not make.
pub(crate) fn refusal(remote: &NodeName, request: &Request) -> Option<Response> {
    let is_allowed = match request {
        Request::Attribute { node, .. }
        | Request::DampenedAttribute { node, .. }
        | Request::Cleanup {
            node: Some(node), ..
        } => node == remote,
        Request::DampenedAttributes
        | Request::FenceHistory { .. }
        | Request::FencingPauses
        | Request::History
        | Request::Leave
        | Request::PrivateAttributes
        | Request::Stay
        | Request::WaitIdle => true,
        _ => false,
    };
    let text = format!(
        "{remote} is a remote node, which may only read the status and set its own attributes: run this on a member"
    );
    (!is_allowed).then(|| refused(RefusalKind::Denied, text))
}
