//! Reads from a history how far the cluster has got with a resource's failure on a node. Nothing is scheduled here.
//!
//! Pacemaker lets a failure expire in the middle of its recovery. A history that none of our coordinators has written is
//! read as Pacemaker reads it, so that its saved documents give its decisions.

use cib::Element;

use crate::{
    model::{Cluster, NodeIx, OnFail, RscIx, Task},
    read::{
        failures,
        histories::{self, DEGRADED, Entry, entry, exec, ocf},
    },
};

/// The state of a failure's recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recovery {
    /// The resource has still to be stopped, demoted or restarted there, or its node to be fenced.
    Unfinished,
    /// The resource is stopped there, since this time in seconds since the epoch.
    Stopped { at_s: i64 },
    /// The resource works there again, or the cluster does nothing about its failure.
    NotNeeded,
}

impl Recovery {
    /// Looks at the history of a resource on a node.
    pub(crate) fn of(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> Self {
        let history = histories::on_node(c, node, c.history_id(rsc));
        let Some(history) = history.filter(|history| is_ours(history)) else {
            return Self::NotNeeded;
        };
        let entries = histories::by_age(histories::read_entries(history));
        let Some(at) = entries.iter().rposition(needs_recovery) else {
            return Self::NotNeeded;
        };
        let (failure, later) = (&entries[at], &entries[at + 1..]);
        let on_fail = entry::settings(c, rsc, failure).on_fail;
        let is_left_alone = !c.rscs[rsc].managed
            || c.nodes[node].maintenance
            || matches!(on_fail, OnFail::Ignore | OnFail::Block);
        match later.iter().find(|entry| ends(entry, failure, on_fail)) {
            Some(end) if end.task == Task::Stop => Self::Stopped { at_s: end_s(end) },
            None if !is_left_alone => Self::Unfinished,
            _ => Self::NotNeeded,
        }
    }
}

/// Whether one of our coordinators has ordered an operation in this history.
pub(crate) fn is_ours(history: &Element) -> bool {
    history.children().any(histories::is_ours)
}

/// Whether an entry is the record of a failure after which the resource may be active.
fn needs_recovery(entry: &Entry) -> bool {
    let is_recorded =
        entry.is_last_failure() || is_migration(entry) && entry.status != exec::PENDING;
    is_recorded
        && failures::entry_failed(entry.xml)
        && !has_succeeded(entry)
        && !histories::says_cannot_run(entry.xml)
}

/// Whether a later entry shows that a failure is over.
fn ends(later: &Entry, failure: &Entry, on_fail: OnFail) -> bool {
    let is_remedy = match later.task {
        Task::Start | Task::Stop | Task::Promote | Task::MigrateFrom => true,
        Task::Demote => on_fail == OnFail::Demote,
        Task::Monitor => later.rc == ocf::NOT_RUNNING || later.key() == failure.key(),
        _ => false,
    };
    // The entry of a migration stays after its failure has expired, so it must not come back to life during a later operation.
    is_remedy && has_succeeded(later) || is_migration(failure)
}

fn has_succeeded(entry: &Entry) -> bool {
    let is_expected = entry.rc == entry.target_rc
        || DEGRADED.contains(&entry.rc)
        || entry.is_probe() && histories::can_tell(entry.rc);
    entry.status == exec::DONE && is_expected
}

fn is_migration(entry: &Entry) -> bool {
    matches!(entry.task, Task::MigrateTo | Task::MigrateFrom)
}

/// An entry has the time at which its operation began.
fn end_s(entry: &Entry) -> i64 {
    let took_ms = entry.xml.attr("exec-time").and_then(cib::value::integer);
    let began_s = entry.changed_s.unwrap_or(0);
    began_s.saturating_add(took_ms.unwrap_or(0) / 1000)
}
