//! What a service with the distributed lock manager asks of the whole cluster, and the lock manager that such services share.

use super::{
    relations,
    settings::{self, META},
};
use crate::{
    configuration::{self as config, TEMPLATE},
    fence,
    inspection::findings::Finding,
    order::Step,
    removal,
};
use cib::{
    Element,
    agents::{Agent, Capability},
    options::{clone::INTERLEAVE, cluster::NO_QUORUM_POLICY},
};
use client::{
    Failure,
    attributes::Place,
    source::{Source, of_daemon},
    time,
};
use diagnosis::lock_users::{LockUsers, needs_freeze};
use scheduler::view::{NodeKind, View};

/// The name of the service that the template `gfs2` makes for the lock manager.
pub(super) const MANAGER: &str = "lock-manager";

pub(super) const WHY_FREEZE: &str = "The cluster option no-quorum-policy becomes freeze, because a node without a quorum cannot unmount a shared \
                                     file system. Such a node then keeps all its services running until it is fenced.";

pub(super) fn has_manager(outer: &Element) -> bool {
    config::with_descendants(outer).any(|it| Agent::of(it).has(Capability::IsLockManager))
}

/// Whether `new`, which is a part of the document `future`, has the lock manager or takes its locks.
pub(super) fn are_needed(new: &Element, future: &Element) -> bool {
    let locks = LockUsers::of(future, time::now_s());
    locks.all().any(|id| new.find_id(id).is_some())
}

/// Has a clone that starts after a shared file system wait only for its own node. Otherwise every mount would restart all its instances.
pub(super) fn interleave(
    configuration: &mut Element,
    id: &str,
    added: &[Element],
    locks: &LockUsers,
) -> Result<(), Failure> {
    let mut needed = added.iter().filter_map(|it| it.attr("first"));
    let follows = needed.any(|first| locks.all().any(|it| it == first));
    let own = configuration
        .child("resources")
        .and_then(|it| it.find_id(id));
    match own.is_some_and(|it| {
        follows && it.name() == "clone" && config::meta(it, INTERLEAVE.name).is_none()
    }) {
        true => settings::put(configuration, id, META, INTERLEAVE.name, Some("true")),
        false => Ok(()),
    }
}

/// Returns the step that sets `no-quorum-policy`, if this cluster needs that for its locks.
pub(super) fn freezing(source: &mut Source, document: &Element) -> Result<Option<Step>, Failure> {
    // Only the daemon knows of a witness, with which two nodes are no pair.
    let members = match source.is_file() {
        true => {
            let view = View::of_status(document, time::now_s());
            view.nodes
                .iter()
                .filter(|it| it.kind == NodeKind::Member)
                .count()
        }
        false => {
            let state = source.live()?.view().map_err(of_daemon)?;
            state.members.iter().filter(|it| !it.is_remote()).count()
        }
    };
    Ok(
        needs_freeze(document, members, time::now_s()).then_some(Step::Attribute {
            place: Place::Section("crm_config"),
            name: NO_QUORUM_POLICY.name,
            value: Some("freeze"),
        }),
    )
}

/// Returns why the lock manager would not start in a running cluster, or could not release the locks of a lost node.
pub(super) fn obstacles(
    source: &mut Source,
    document: &Element,
    new: &Element,
) -> Result<Vec<Finding>, Failure> {
    let mut found = Vec::new();
    if source.is_file() || source.is_partial() {
        return Ok(found);
    }
    if !View::of_status(document, time::now_s())
        .summary
        .options
        .fencing
    {
        // For a new lock manager, the advice on the configuration says this.
        found.extend((!has_manager(new)).then(|| {
            Finding::failure(
                "The lock manager takes no new file system while fencing is disabled.",
                "systole fence setup",
            )
        }));
        return Ok(found);
    }
    match fence::of_members(source) {
        Ok(outcome) => {
            found.extend(outcome.problems.iter().map(|what| {
                Finding::failure(
                    format!("The locks of a lost node are released only by fencing. {what}"),
                    "systole fence check",
                )
            }));
            let devices = outcome.access_devices.iter();
            found.extend(devices.map(|device| leaves_node_running(document, device)));
        }
        Err(failure) => found.push(Finding::failure(
            format!("Fencing could not be checked: {}.", failure.text),
            "systole fence check",
        )),
    }
    Ok(found)
}

/// Judges a fence device that only takes a node's access away.
fn leaves_node_running(document: &Element, device: &str) -> Finding {
    let primitive = document.find_id(device);
    let template = primitive.and_then(|it| document.find_id(it.attr("template")?));
    let agent = template.or(primitive).and_then(|it| it.attr("type"));
    match agent.is_some_and(protocol::lockspaces::cuts_storage) {
        true => Finding::warning(
            format!("{device} leaves a node running, and its success releases that node's locks."),
            "see that the device covers this disk",
        ),
        false => Finding::failure(
            format!(
                "{device} leaves a node running and is not known to cut it off from the disk, so the locks of a fenced node would wait."
            ),
            "put a device that switches the power into the same level",
        ),
    }
}

/// Returns the lock manager that the template has made, if nothing needs it once these resources are removed.
pub(super) fn left_over(document: &Element, removed: &[String]) -> Option<String> {
    let mut tops = config::section(document, "resources");
    tops.find(|it| it.id() == Some(MANAGER) && config::meta(it, TEMPLATE) == Some("gfs2"))?;
    let users = LockUsers::of(document, time::now_s()).users;
    let mut ends = config::section(document, "constraints").filter_map(relations::ends);
    let was_needed =
        ends.any(|(own, other)| other == MANAGER && removed.iter().any(|it| it == own));
    let with_manager = [removed, &[MANAGER.to_owned()]].concat();
    let is_free = users.iter().all(|it| removed.contains(it))
        && removal::rehearse(document, &with_manager, false).is_ok();
    (was_needed && is_free).then(|| MANAGER.to_owned())
}
