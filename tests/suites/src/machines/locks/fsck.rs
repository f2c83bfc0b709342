//! Checks a GFS2 that no node has mounted, and avoids a fault of the kernel that would spoil this check.
//!
//! A node that replays a journal updates the totals in the statfs file without a lock, and keeps that block in its cache. When the node
//! next saves its own totals, it overwrites what other nodes have saved meanwhile. `fsck.gfs2` then finds wrong totals, also under
//! Pacemaker. So in these plays, no node saves its totals by itself, and the node that has replayed a journal saves them first.

use crate::machines::{Result, cluster::on_each, guest::Guest, play::Stage};

/// The mount option with which a node saves its totals only on request, or when it unmounts.
pub(in crate::machines) const MOUNT_OPTION: &str = "statfs_quantum=86400";

/// Has the nodes save their totals if they have replayed a journal since the last call. That also drops the block from their cache.
pub(super) fn save_totals_after_replay(nodes: &[&Guest]) -> Result {
    let line = "touch /run/replays; dmesg | sed -n '/gfs2: .*Replaying journal/p' >/run/replays.new; \
        cmp -s /run/replays /run/replays.new || { echo 1 | tee /sys/fs/gfs2/*/statfs_sync && mv /run/replays.new /run/replays; }";
    on_each(nodes, |node| node.ask(line)).map(drop)
}

pub(in crate::machines) fn check(stage: &mut Stage, device: &str) {
    let line = format!("blockdev --flushbufs {device} && fsck.gfs2 -n {device} 2>&1");
    let checked = stage.cluster.alpha().attempt(&line);
    stage.check("fsck.gfs2 finds nothing", checked.ok, checked.output);
}
