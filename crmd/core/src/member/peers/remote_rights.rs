//! What a member accepts from a remote node: its own status, and requests about itself (safety.md, 45).

use crate::{
    attributes,
    journal::JournalRecord,
    message::{Beat, Message, NodeStatus},
};
use cib::{Element, options};
use protocol::{
    ids::NodeName,
    request::{RefusalKind, Request, Response, refused},
};

/// The most that the entry of a remote node may grow to by its own changes.
const MOST_BYTES: usize = 16 * 1024;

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
        | Request::Depart { node }
        | Request::ReportLeftOff { by: node, .. }
        | Request::Cleanup {
            node: Some(node), ..
        } => node == remote,
        // What it changes is judged by `oversteps`.
        Request::Cib(change) | Request::CibFor(change, _) => {
            change.section.as_deref() == Some("nodes")
                && change.xpath.is_none()
                && ["modify", "delete"].contains(&&*change.action)
        }
        Request::DampenedAttributes
        | Request::FenceHistory { .. }
        | Request::FencingPauses
        | Request::History
        | Request::Leave
        | Request::LeftOff
        | Request::PrivateAttributes
        | Request::Stay
        | Request::WaitIdle => true,
        _ => false,
    };
    (!is_allowed).then(|| refused(RefusalKind::Denied, denial(remote)))
}

/// Why a remote node may not change the configuration like this. It may change only permanent attributes of its own that are harmless.
pub(crate) fn oversteps(remote: &NodeName, before: &Element, after: &Element) -> Option<String> {
    let lasting = |it: &'_ Element| {
        ["admin_epoch", "validate-with"].map(|name| it.attr(name).map(str::to_owned))
    };
    if lasting(before) != lasting(after) || before.child("status") != after.child("status") {
        return Some(denial(remote));
    }
    let [before, after] = [before, after].map(|it| it.child("configuration"));
    let levels = before.and_then(|it| it.child("fencing-topology"));
    let targets = levels.into_iter().flat_map(Element::children);
    let targets = Vec::from_iter(targets.filter_map(|it| it.attr("target-attribute")));
    let is_harmless = |name: &str| !is_relied_on(name) && !targets.contains(&name);
    let [before, rest] =
        [before, after].map(|it| it.map(|it| without_own(it, remote, &is_harmless)));
    if before != rest {
        return Some(format!(
            "{}. Of its permanent attributes, it may set none that the cluster relies on",
            denial(remote)
        ));
    }
    let mut nodes = after?.child("nodes")?.children();
    let size = nodes
        .find(|it| it.attr("uname") == Some(remote))?
        .to_xml_compact()
        .len();
    (size > MOST_BYTES).then(|| {
        format!(
            "the permanent attributes of the remote node {remote} may not exceed {MOST_BYTES} bytes"
        )
    })
}

/// Whether an attribute decides what is fenced, managed or promoted.
fn is_relied_on(name: &str) -> bool {
    let names = [
        "terminate",
        "shutdown",
        "site-name",
        options::cluster::CLUSTER_NAME.name,
        "resource-discovery-enabled",
    ];
    let beginnings = [
        "#",
        "systole",
        "master-",
        "fail-count-",
        "last-failure-",
        "hana_",
    ];
    options::find(&[options::NODE], name).is_some()
        || names.contains(&name)
        || beginnings.iter().any(|it| name.starts_with(it))
        || name.ends_with("-data-status")
}

/// The configuration without a remote node's harmless attributes, and without the set and the entry that only these need.
fn without_own(
    configuration: &Element,
    remote: &str,
    is_harmless: &impl Fn(&str) -> bool,
) -> Element {
    let has_only = |it: &Element, names: &[&str]| it.attrs().all(|(name, _)| names.contains(&name));
    let is_own = |it: &Element| {
        ["id", "uname", "type"].map(|name| it.attr(name)) == [remote, remote, "remote"].map(Some)
    };
    let mut rest = configuration.clone();
    let nodes = rest.child_or_insert("nodes");
    for node in nodes
        .children_mut()
        .filter(|it| it.attr("uname") == Some(remote))
    {
        for set in node
            .children_mut()
            .filter(|it| it.name() == "instance_attributes")
        {
            set.retain_children(|it| {
                !(it.name() == "nvpair"
                    && has_only(it, &["id", "name", "value"])
                    && it.attr("name").is_some_and(is_harmless))
            });
        }
        node.retain_children(|it| {
            !(it.name() == "instance_attributes" && it.is_empty() && has_only(it, &["id"]))
        });
    }
    nodes.retain_children(|it| {
        !(is_own(it) && it.is_empty() && has_only(it, &["id", "uname", "type"]))
    });
    rest
}

fn denial(remote: &NodeName) -> String {
    format!(
        "{remote} is a remote node, which may only read the status and set its own attributes: run this on a member"
    )
}
