//! Reads the remote nodes that exchange heartbeats with the members.
//!
//! The status says whether such a node is online or lost, as it does of a member. Its connection only says whether the node may be
//! used, so no failure of that resource gets the node fenced.

use cib::Element;

use crate::{
    ledger::fences,
    model::{Cluster, Heard, NodeIx, RscIx},
    read::histories,
    value::score,
};

/// What the `<node_state>` of such a node says.
pub(super) fn of(state: &Element, is_up: bool) -> Heard {
    match (is_up, state.attr("expected") == Some("member")) {
        (true, true) => Heard::Online,
        (true, false) => Heard::Waiting,
        (false, _) if score::is_true(state.attr("detached")) => Heard::Held,
        (false, true) => Heard::Lost,
        (false, false) => Heard::Off,
    }
}

/// Notes how a node is heard. A guest's fate also depends on its machine, and is decided by [`read_others`].
pub(super) fn note(c: &mut Cluster, node: NodeIx, heard: Heard, is_expected: bool) {
    // The maintenance of the member that runs the connection is not known yet, and is not meant.
    let is_unmanaged = c.nodes[node].connection.is_some_and(|r| !c.rscs[r].managed);
    let n = &mut c.nodes[node];
    n.maintenance |= is_unmanaged && heard == Heard::Online;
    n.attrs.insert("#uname".to_owned(), n.name.clone());
    (n.heard, n.online, n.expected_up) = (Some(heard), heard == Heard::Online, is_expected);
    (n.detached, n.unclean, n.unseen) = (
        heard == Heard::Held,
        heard == Heard::Held && is_expected,
        false,
    );
    // Nothing that follows from a failed connection waits for a fencing.
    n.remote_was_fenced = true;
    n.probes &= n
        .attrs
        .get("resource-discovery-enabled")
        .is_none_or(|v| score::is_true(Some(v)));
    if is_plain(c, node) {
        fence_if_lost(c, node);
    }
}

/// Whether a node is known to be no guest. Of one whose connection has been deleted, only the members' histories say that.
pub(super) fn is_plain(c: &Cluster, node: NodeIx) -> bool {
    !c.is_guest(node)
        && c.nodes[node]
            .connection
            .is_some_and(|r| !c.rscs[r].is_removed())
}

fn fence_if_lost(c: &mut Cluster, node: NodeIx) {
    if c.nodes[node].heard == Some(Heard::Lost) && c.options.fencing {
        fences::fence_node(c, node, "peer is no longer part of the cluster", true);
    }
}

/// Reads the histories of the guests and of the nodes without a connection, once those of the members are known.
pub(super) fn read_others(c: &mut Cluster, states: Vec<(NodeIx, &Element)>) {
    for (node, state) in states {
        let Some(heard) = c.nodes[node].heard.filter(|_| !is_plain(c, node)) else {
            continue;
        };
        let is_read = match c.nodes[node].connection.and_then(|r| c.rscs[r].container) {
            Some(machine) => judge_guest(c, node, heard, machine),
            None => {
                fence_if_lost(c, node);
                has_history(c, heard)
            }
        };
        if is_read {
            c.nodes[node].history_unpacked = true;
            histories::unpack_node(c, node, state);
        }
    }
}

/// Whether the history of a node that is no guest is read. What a node reports before its admission counts for nothing.
pub(super) fn has_history(c: &Cluster, heard: Heard) -> bool {
    matches!(heard, Heard::Online | Heard::Held) || heard == Heard::Lost && c.options.fencing
}

/// Decides from the state of its machine whether a guest has to be fenced. Returns whether its history is read.
fn judge_guest(c: &mut Cluster, node: NodeIx, heard: Heard, machine: RscIx) -> bool {
    let m = &c.rscs[machine];
    let (runs, is_managed) = (!m.running_on.is_empty(), m.managed);
    let mut hosts = c
        .nodes
        .indices()
        .filter(|n| c.nodes[*n].online && !c.is_remote_node(*n));
    // The guest's silence is noticed only later.
    let is_stopped = !runs && hosts.all(|host| m.known_on.contains(host));
    let is_doomed =
        is_stopped || m.has_failed() || m.running_on.iter().any(|host| c.nodes[*host].unclean);
    if heard == Heard::Lost || heard == Heard::Online && is_doomed && is_managed {
        let n = &mut c.nodes[node];
        // A machine that the cluster may not stop proves nothing.
        (n.online, n.remote_requires_reset, n.unclean) = (false, is_managed, !is_managed);
        if runs {
            fences::fence_node(c, node, "peer is no longer part of the cluster", false);
        }
    }
    matches!(heard, Heard::Online | Heard::Held | Heard::Lost)
}

/// Applies what the connections say, once all histories are read.
pub(super) fn finish(c: &mut Cluster, node: NodeIx) {
    let n = &mut c.nodes[node];
    n.shutdown |= n.connection.is_none();
    n.remote_maintenance = n.maintenance;
}
