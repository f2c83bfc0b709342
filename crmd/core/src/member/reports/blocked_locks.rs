//! Finds out for which node the locks of shared file systems wait, why, and what a person can do.

use crate::member::{
    Facts,
    findings::{CERTAIN_MS, Finding, LASTING_MS, SLOW_MS, finding},
    lockspaces::{report_of, tunnels},
};
use protocol::{
    ids::NodeName,
    lockspaces::{KERNEL_PORT, PLOCK_PORT, Troubles},
    wire::{self, Gap},
};

const KIND: &str = "locks";

/// Returns what blocks any lockspace. The coordinator reports that, or a node that has no coordinator.
pub(crate) fn concerns(facts: &Facts) -> Vec<Finding> {
    if facts.leads.is_none() && facts.has_lease() {
        return Vec::new();
    }
    let mut found = Vec::new();
    for node in facts.state.full_members().keys() {
        if facts.state.lockspaces.include(node) {
            found.extend(absent(facts, node).or_else(|| late(facts, node)));
        }
        let report = report_of(facts, node).filter(|_| facts.is_present(node));
        found.extend(
            report
                .iter()
                .flat_map(|it| troubles(facts, node, &it.troubles)),
        );
    }
    found.extend(without_tunnel(facts));
    found
}

/// The nodes go on by themselves once the gap is closed.
fn without_tunnel(facts: &Facts) -> Option<Finding> {
    let tunnels = tunnels(facts, |it| facts.is_present(it))?;
    let Gap { what, next } = tunnels.gap()?;
    let what = match tunnels.are_required {
        true => format!("Not every node can use the shared storage, because {what}"),
        false if tunnels.members.len() > 1 => {
            format!("The lock manager's traffic is not encrypted, because {what}")
        }
        false => return None,
    };
    Some(finding(KIND, facts.me(), SLOW_MS, what, next).hidden())
}

/// Returns why the cluster does not fence a node by itself now, and the command that changes that.
pub(crate) fn obstacle_to_fencing(
    facts: &Facts,
    node: &NodeName,
) -> Option<(&'static str, String)> {
    if !facts.options.fencing {
        Some((
            "fencing is disabled",
            "crm_attribute --name stonith-enabled --update true".to_owned(),
        ))
    } else if facts.pauses().pause_of(node).is_some() {
        Some(("fencing is paused", "systole fence enable".to_owned()))
    } else if facts.options.maintenance {
        Some((
            "the cluster is in maintenance mode",
            format!("stonith_admin --reboot {node}"),
        ))
    } else if is_in_maintenance(facts, node) {
        Some((
            "that node is in maintenance",
            format!("stonith_admin --reboot {node}"),
        ))
    } else {
        None
    }
}

fn is_in_maintenance(facts: &Facts, node: &NodeName) -> bool {
    let is_on = |value: &str| cib::value::boolean(value) == Some(true);
    let entry = crate::evaluate::listed(&facts.state.cib, node).into_iter();
    let mut pairs = entry.flat_map(cib::Element::descendants);
    let transient = facts
        .status_of(node)
        .and_then(|it| it.attributes.get("maintenance"));
    transient.is_some_and(|it| is_on(it))
        || pairs
            .any(|it| it.attr("name") == Some("maintenance") && it.attr("value").is_some_and(is_on))
}

fn blocked(facts: &Facts, node: &NodeName) -> String {
    let names = Vec::from_iter(facts.state.lockspaces.of(node)).join(", ");
    format!("The shared storage is blocked: the locks of {names} wait for {node}")
}

fn absent(facts: &Facts, node: &NodeName) -> Option<Finding> {
    let is_active = facts
        .state
        .members
        .get(node)
        .is_some_and(|it| it.is_active());
    if is_active && !facts.roster().is_lost(node) {
        return None;
    }
    let confirm = format!(
        "once you have seen that {node} is off: stonith_admin --confirm {node} (if {node} still runs, that destroys the file system)"
    );
    let (why, next) = if !is_active {
        (
            "which has only been cut off from the network, and can still write to the disk"
                .to_owned(),
            format!("reset {node}; or, {confirm}"),
        )
    } else if let Some((why, command)) = obstacle_to_fencing(facts, node) {
        (
            format!("which is lost and is not fenced, because {why}"),
            format!("{command}; or, {confirm}"),
        )
    } else {
        (
            "which is lost and not yet proven to be down".to_owned(),
            format!(
                "if fencing does not succeed, check the quorum and the fence devices; or, {confirm}"
            ),
        )
    };
    let what = format!("{}, {why}", blocked(facts, node));
    Some(finding(KIND, node, 0, what, next).perhaps_slow())
}

fn late(facts: &Facts, node: &NodeName) -> Option<Finding> {
    let mut awaited = facts
        .state
        .lockspaces
        .all()
        .values()
        .flat_map(|it| it.awaited());
    awaited.find(|it| *it == node)?;
    let what = format!(
        "{}, whose dlm_controld does not take part in the recovery",
        blocked(facts, node)
    );
    let next = format!(
        "see the log of dlm_controld on {node}; {}",
        remedy(facts, node)
    );
    Some(finding(KIND, node, LASTING_MS, what, next).perhaps_slow())
}

fn remedy(facts: &Facts, node: &NodeName) -> String {
    match obstacle_to_fencing(facts, node) {
        Some((why, command)) => {
            format!("nobody is fenced for this, because {why}; to change that: {command}")
        }
        None => "if this lasts, the cluster fences a node".to_owned(),
    }
}

fn troubles(facts: &Facts, node: &NodeName, troubles: &Troubles) -> Vec<Finding> {
    let withdrawn = troubles.withdrawn.iter().map(|name| {
        (
            format!("The file system {name} has withdrawn on {node}, and does not work there until {node} has rebooted"),
            format!("the kernel's log on {node} names the cause; check the disk, and run fsck.gfs2 while no node has the file system mounted"),
        )
    });
    // If the heartbeats are missing too, the status says that, and a port is not the cause.
    let is_heard = |peer: &&NodeName| {
        let fresh_until_ms = facts.membership.last_word_ms(peer) + facts.roster().fresh_ms();
        facts.state.lockspaces.include(peer) && (*peer == facts.me() || facts.ms() < fresh_until_ms)
    };
    let unreachable = troubles.unreachable.iter().filter(is_heard).map(|peer| {
        let ports = match facts.state.lockspaces.are_encrypted {
            true => format!("TCP port {KERNEL_PORT} on the interface {}, and UDP port {}", wire::INTERFACE, wire::PORT),
            false => format!("TCP port {KERNEL_PORT}"),
        };
        (
            format!("The shared storage is blocked: the locks of {node} wait for {peer}, because their kernels cannot reach each other"),
            format!("allow {ports} between the first addresses of {node} and {peer}; {}", remedy(facts, peer)),
        )
    });
    let unheard = troubles.unheard.iter().filter(is_heard).map(|peer| {
        (
            format!("The fcntl locks on the shared storage wait for {peer}, because {node} does not hear its dlm_controld"),
            format!("allow TCP port {PLOCK_PORT} between the first addresses of {node} and {peer}, and see the log of dlm_controld on {peer}"),
        )
    });
    let all = withdrawn.chain(unreachable).chain(unheard);
    all.map(|(what, next)| finding(KIND, node, CERTAIN_MS, what, next).perhaps_slow())
        .collect()
}
