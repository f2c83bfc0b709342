//! Takes the place of a primary's monitor while the cluster runs none, as in maintenance. Otherwise the primary would wait for a lost
//! standby without an end.
//!
//! This happens only while the relay keeps clients waiting, so a server that does its work is left alone.

use super::named_server;
use crate::{call::Call, cluster::Cluster, hang};
use client::time;
use scheduler::view::View;

/// Returns the monitor that is due for a primary whose clients wait, unless the cluster looks after that primary itself.
pub(super) fn monitor(lasting: Call) -> Option<Call> {
    named_server(&lasting).filter(|it| it.is_alive() && !hang::is_process_suspended(it.id()))?;
    let mut cluster = Cluster::connect(&lasting).ok()?;
    let view = View::of_status(&cluster.document().ok()?, time::now_s());
    let (here, node) = view.nodes.indexed().find(|(_, it)| it.name == cluster.me)?;
    let mut all = view.resources.iter();
    let own = all.find(|it| it.name == lasting.id && it.running_on.contains(&here))?;
    (node.maintenance || own.maintenance || !own.managed).then(|| {
        lasting.with_meta(&[
            ("interval", "1000"),
            ("role", "Promoted"),
            ("is_managed", "false"),
        ])
    })
}
