//! Interprets one history entry: what its result means for the operation and for the resource.

use std::sync::Arc;

use crate::{
    ledger::{actions, fences, reasons},
    model::{Cluster, NodeIx, OnFail, OpMeta, Role, RscIx, Task, causes},
    read::{
        failures,
        histories::{self, Entry, State, exec, migration, ocf},
    },
    value::score::INFINITY,
};

/// Applies one entry.
pub(crate) fn unpack<'e>(
    c: &mut Cluster,
    rsc: RscIx,
    node: NodeIx,
    entry: &mut Entry<'e>,
    state: &mut State<'e>,
) {
    if entry.task == Task::Notify || entry.status == exec::CANCELLED {
        return;
    }
    let expired = failures::entry_expired(c, rsc, node, entry) && entry.status != exec::PENDING;
    remap(c, rsc, node, entry, state, expired);
    if expired && entry.rc != entry.target_rc {
        if entry.interval_ms == 0 {
            return;
        }
        if c.clean_online(node) {
            // The monitor is still active but reports only changes, so it is restarted. If the failure is recorded in a
            // separate entry, the monitor's own entry decides.
            if !entry.is_last_failure()
                && entry.xml.attr("op-digest").is_some()
                && let Some(id) = entry.xml.id()
            {
                c.rscs[rsc].monitors_to_renew.push((node, id.to_owned()));
            }
            return;
        }
    }
    if entry.is_masked_probe() && !c.is_bundled(rsc) {
        // If the agent is missing, the resource is not running and cannot run there.
        success(c, rsc, node, entry, entry.target_rc, state);
        note_failure(c, rsc, node, entry);
        return ban_top(c, rsc, Some(node), "masked-probe-failure");
    }
    match entry.status {
        exec::PENDING => pending(c, rsc, node, entry),
        exec::DONE => success(c, rsc, node, entry, entry.rc, state),
        _ => failure(c, rsc, node, entry, state),
    }
}

fn failure<'e>(
    c: &mut Cluster,
    rsc: RscIx,
    node: NodeIx,
    entry: &mut Entry<'e>,
    state: &mut State<'e>,
) {
    let mut op = settings(c, rsc, entry);
    let missing = entry.status == exec::NOT_INSTALLED || entry.rc == ocf::NOT_INSTALLED;
    if missing
        && c.rscs[rsc].is_removed()
        && entry.task == Task::Stop
        && op.on_fail == OnFail::Fence
    {
        // The resource and its package were removed. Do not fence the node for that: other resources run there.
        op = Arc::new(OpMeta {
            on_fail: OnFail::Block,
            ..(*op).clone()
        });
    }
    if entry.status == exec::NOT_INSTALLED {
        if op.on_fail == OnFail::Ignore {
            // A missing agent cannot be ignored.
            op = Arc::new(OpMeta {
                on_fail: OnFail::Ban,
                ..(*op).clone()
            });
        }
        ban_top(c, rsc, Some(node), "hard-error");
        return record(c, rsc, node, entry, state, &op);
    }
    let container_stop = op.on_fail == OnFail::RestartContainer && entry.task == Task::Stop;
    if op.on_fail == OnFail::Ignore || container_stop {
        success(c, rsc, node, entry, entry.target_rc, state);
        c.rscs[rsc].ignored_failure = true;
        note_failure(c, rsc, node, entry);
        if container_stop && fences::severity(state.on_fail) <= fences::severity(op.on_fail) {
            state.on_fail = op.on_fail;
        }
        return;
    }
    record(c, rsc, node, entry, state, &op);
    match entry.status {
        exec::ERROR_HARD => ban_top(c, rsc, Some(node), "hard-error"),
        exec::ERROR_FATAL => ban_top(c, rsc, None, "fatal-error"),
        _ => {}
    }
}

fn ban_top(c: &mut Cluster, rsc: RscIx, node: Option<NodeIx>, why: &str) {
    // If an anonymous instance cannot run there, no instance of the clone can. A member of a plain group is banned
    // alone.
    let top = if c.is_anonymous_instance(rsc) {
        c.top_parent(rsc, false)
    } else {
        rsc
    };
    histories::ban(c, top, node, why);
}

fn note_failure(c: &mut Cluster, rsc: RscIx, node: NodeIx, entry: &Entry) {
    if c.nodes[node].online {
        c.failed_ops.push((rsc, node, entry.xml.clone()));
    }
}

/// Determines what an exit code means for this operation.
fn remap(
    c: &mut Cluster,
    rsc: RscIx,
    node: NodeIx,
    entry: &mut Entry,
    state: &mut State,
    expired: bool,
) {
    let degraded = match entry.rc {
        ocf::DEGRADED => Some(ocf::OK),
        ocf::DEGRADED_PROMOTED => Some(ocf::PROMOTED),
        _ => None,
    };
    if let Some(rc) = degraded {
        entry.rc = rc;
        if !expired && (!c.nodes[node].shutdown || c.nodes[node].online) {
            note_failure(c, rsc, node, entry);
        }
    }
    match entry.status {
        exec::DONE | exec::ERROR => {}
        exec::NO_FENCE_DEVICE | exec::NO_SECRETS => {
            entry.status = exec::ERROR_HARD;
            return;
        }
        _ => return,
    }
    if entry.target_rc >= 0 {
        entry.status = if entry.rc == entry.target_rc {
            exec::DONE
        } else {
            exec::ERROR
        };
    }
    let probe = entry.is_probe();
    let expected = entry.rc == entry.target_rc;
    match entry.rc {
        ocf::OK if probe && entry.target_rc == ocf::NOT_RUNNING => entry.status = exec::DONE,
        ocf::NOT_RUNNING if probe || expected || !c.rscs[rsc].managed => {
            entry.status = exec::DONE;
            c.rscs[rsc].role = Role::Stopped;
            state.on_fail = OnFail::Ignore;
            c.rscs[rsc].next_role = Role::Unknown;
        }
        ocf::OK | ocf::NOT_RUNNING => {}
        ocf::PROMOTED => {
            if probe && !expected {
                entry.status = exec::DONE;
            }
            if !expired || expected {
                c.rscs[rsc].role = Role::Promoted;
            }
        }
        ocf::FAILED_PROMOTED => {
            if !expired {
                c.rscs[rsc].role = Role::Promoted;
            }
            entry.status = exec::ERROR;
        }
        ocf::NOT_CONFIGURED => entry.status = exec::ERROR_FATAL,
        ocf::UNIMPLEMENTED if entry.interval_ms > 0 => entry.status = exec::NOT_SUPPORTED,
        ocf::UNIMPLEMENTED | ocf::NOT_INSTALLED | ocf::INVALID_PARAM | ocf::INSUFFICIENT => {
            let lost = entry.task == Task::Stop && !fences::can_fence(c, node);
            if lost && !expired {
                // A resource that cannot be stopped, on a node that cannot be fenced, is left alone.
                c.rscs[rsc].managed = false;
                c.rscs[rsc].blocked = true;
            }
            entry.status = exec::ERROR_HARD;
        }
        _ if entry.status == exec::DONE => entry.status = exec::ERROR,
        _ => {}
    }
}

fn set_active(c: &mut Cluster, rsc: RscIx) {
    let top = c.top_parent(rsc, false);
    c.rscs[rsc].role = if c.rscs[top].traits.promotable {
        Role::Unpromoted
    } else {
        Role::Started
    };
}

fn pending(c: &mut Cluster, rsc: RscIx, node: NodeIx, entry: &Entry) {
    match entry.task {
        Task::Start => {
            c.rscs[rsc].due.start_pending = true;
            set_active(c, rsc);
        }
        Task::Promote => c.rscs[rsc].role = Role::Promoted,
        Task::MigrateTo if c.nodes[node].unclean => {
            // It is unknown how far the migration got, so stop the resource on the target too, unless the target is
            // off.
            let target = entry.xml.attr("migrate_target");
            let target = target.and_then(|t| c.node_names.get(t)).copied();
            let is_off = |n: &NodeIx| !c.nodes[*n].online && !c.nodes[*n].unclean;
            if let Some(target) = target.filter(|n| !is_off(n)) {
                actions::stop(c, rsc, target, false);
            }
        }
        _ => {}
    }
    if c.rscs[rsc].pending_op.is_some() || entry.is_probe() {
        return;
    }
    c.rscs[rsc].pending_node = Some(node);
    let text = match entry.task {
        Task::Monitor => "Monitoring",
        Task::Start => "Starting",
        Task::Stop => "Stopping",
        Task::MigrateTo | Task::MigrateFrom => "Migrating",
        Task::Promote => "Promoting",
        Task::Demote => "Demoting",
        _ => return,
    };
    c.rscs[rsc].pending_op = Some(text.to_owned());
}

fn success<'e>(
    c: &mut Cluster,
    rsc: RscIx,
    node: NodeIx,
    entry: &Entry<'e>,
    rc: i64,
    state: &mut State<'e>,
) {
    let mut clears = false;
    if rc == ocf::NOT_INSTALLED || entry.is_masked_probe() && !c.is_bundled(rsc) {
        c.rscs[rsc].role = Role::Stopped;
    } else if rc == ocf::NOT_RUNNING {
        clears = true;
    } else {
        match entry.task {
            Task::Monitor => {
                clears = state.last_failure.is_some() && state.last_failure_key == entry.key();
                if c.rscs[rsc].role < Role::Started {
                    set_active(c, rsc);
                }
            }
            Task::Start | Task::MigrateFrom => {
                c.rscs[rsc].role = Role::Started;
                clears = true;
            }
            Task::Stop => {
                c.rscs[rsc].role = Role::Stopped;
                clears = true;
            }
            Task::Promote => {
                c.rscs[rsc].role = Role::Promoted;
                clears = true;
            }
            Task::Demote => {
                clears = state.on_fail == OnFail::Demote;
                c.rscs[rsc].role = Role::Unpromoted;
            }
            Task::MigrateTo => migration::to_success(c, rsc, node, entry),
            _ if c.rscs[rsc].role < Role::Started => set_active(c, rsc),
            _ => {}
        }
    }
    if clears {
        clear_past_failure(c, rsc, state);
    }
}

fn clear_past_failure(c: &mut Cluster, rsc: RscIx, state: &mut State) {
    match state.on_fail {
        OnFail::Stop | OnFail::Ban | OnFail::Standby | OnFail::Fence => {}
        // With a reconnect interval, the failure must expire before the next attempt.
        OnFail::ResetRemote if c.rscs[rsc].remote_reconnect_ms > 0 => {}
        _ => {
            state.on_fail = OnFail::Ignore;
            c.rscs[rsc].next_role = Role::Unknown;
        }
    }
}

fn record<'e>(
    c: &mut Cluster,
    rsc: RscIx,
    node: NodeIx,
    entry: &Entry<'e>,
    state: &mut State<'e>,
    op: &OpMeta,
) {
    state.last_failure = Some(entry.xml);
    state.last_failure_key = entry.key();
    note_failure(c, rsc, node, entry);
    if fences::severity(state.on_fail) < fences::severity(op.on_fail) {
        state.on_fail = op.on_fail;
    }
    match entry.task {
        // On a node that stays up, another instance would otherwise take the place of the one that failed to stop.
        Task::Stop if op.on_fail != OnFail::Fence => ban_top(c, rsc, Some(node), "__stop_fail__"),
        Task::Stop => histories::ban(c, rsc, Some(node), "__stop_fail__"),
        Task::MigrateTo => migration::to_failure(c, rsc, node, entry),
        Task::MigrateFrom => migration::from_failure(c, rsc, node, entry),
        Task::Promote => c.rscs[rsc].role = Role::Promoted,
        Task::Demote => failed_demote(c, rsc, entry, op),
        _ => {}
    }
    let bundled = c.is_bundled(rsc) && entry.rc != ocf::NOT_INSTALLED;
    if entry.is_probe() && ocf::CANNOT_RUN.contains(&entry.rc) && !bundled {
        c.rscs[rsc].role = Role::Stopped;
    } else if c.rscs[rsc].role < Role::Started {
        set_active(c, rsc);
    }
    let default_role = match entry.task {
        Task::Promote => Role::Unpromoted,
        _ => Role::Started,
    };
    let fail_role = op.fail_role.unwrap_or(default_role);
    if fail_role != Role::Started && c.rscs[rsc].next_role < fail_role {
        c.rscs[rsc].next_role = fail_role;
    }
    if fail_role == Role::Stopped {
        ban_everywhere(c, rsc);
    }
}

fn failed_demote(c: &mut Cluster, rsc: RscIx, entry: &Entry, op: &OpMeta) {
    let r = &mut c.rscs[rsc];
    if op.on_fail == OnFail::Block {
        r.role = Role::Promoted;
        r.next_role = Role::Stopped;
    } else if entry.rc == ocf::NOT_RUNNING {
        r.role = Role::Stopped;
    } else {
        r.role = Role::Unpromoted;
    }
}

/// Returns the settings of an entry's operation.
pub(super) fn settings(c: &mut Cluster, rsc: RscIx, entry: &Entry) -> Arc<OpMeta> {
    if entry.task != Task::Other {
        return actions::op_meta(c, rsc, entry.task, entry.interval_ms);
    }
    let found = actions::find_op(c, rsc, entry.name, entry.interval_ms, true);
    let meta = actions::read_op_meta(c, rsc, found, entry.name, entry.interval_ms);
    Arc::new(meta)
}

/// Bans a resource (or the anonymous clone it is in) from all nodes.
fn ban_everywhere(c: &mut Cluster, rsc: RscIx) {
    let top = if c.is_anonymous_instance(rsc) {
        c.top_parent(rsc, false)
    } else {
        rsc
    };
    for node in c.nodes.indices() {
        c.rscs[top].allowed.entry(node, 0).score = -INFINITY;
        reasons::set(
            c,
            top,
            node,
            -INFINITY,
            causes::Cause::Named("fatal-error".into()),
        );
    }
}
