//! Which nodes are fenced by their watchdogs, and what is missing for that.

use super::problems::{Problem, problem};
use cib::{Element, options::cluster::FENCING_WATCHDOG_TIMEOUT};
use protocol::view::{MemberView, NodeView};

/// The nodes that count as reset after a while if they are lost.
pub fn relied_on(live: &NodeView) -> Vec<String> {
    names(live, |m| {
        live.relies_on_watchdogs && m.watchdog_ms.is_some()
    })
}

fn names(live: &NodeView, is_meant: impl Fn(&MemberView) -> bool) -> Vec<String> {
    let nodes = live
        .members
        .iter()
        .filter(|m| !m.witness && (!m.is_remote() || m.watchdog_ms.is_some()) && is_meant(m));
    nodes.map(|m| m.node.to_string()).collect()
}

/// Watchdogs that the cluster relies on but that are not there, or the other way round.
pub(super) fn problems(cib: &Element, live: &NodeView) -> Option<Problem> {
    let is_relied_on = live.relies_on_watchdogs;
    let odd = names(live, |m| {
        m.state == "online" && m.watchdog_ms.is_some() != is_relied_on
    })
    .join(", ");
    (!odd.is_empty()).then(|| match is_relied_on {
        true => problem(
            format!("No watchdog is running on {odd}, although stonith-watchdog-timeout is set: only a device can fence there."),
            "add [watchdog] to /etc/systole/systole.toml there, then: systole cluster restart; if it has that, see its log: the watchdog of a virtual machine is refused without allow_virtual = true",
        ),
        false => problem(
            format!("A watchdog resets {odd} when the quorum is lost, but the other nodes do not rely on that."),
            format!("with fencing enabled: crm_attribute -n {} -v 10s", super::problems::name_in_use(cib, &FENCING_WATCHDOG_TIMEOUT)),
        ),
    })
}
