//! The note on a node that would not return to the cluster after a reboot.

use super::{Problem, problems::problem};
use client::unit::{self, UNIT};

/// Says if systemd would not start the cluster on this node, whose name is given.
pub(super) fn note(node: &str) -> Option<Problem> {
    unit::stays_down_at_boot().then(|| {
        problem(
            format!("{UNIT} will not start at boot on {node}, so the node stays out of the cluster after a reboot or a fencing."),
            format!("unless that is intended, run on {node}: systemctl enable systole"),
        )
    })
}
