//! Finds and ends processes that an earlier run of the daemon left running (safety.md, 12).
//!
//! Process ids are reused, so the number alone does not identify a group:
//! * If the leader is alive, its start time must match the recorded one; otherwise the group is not ours.
//! * While any member of a group is alive, the kernel does not reuse its number. So a process with the
//!   leader's id and another start time proves that our group is gone.
//! * Without a leader, a member must carry our mark in its environment.

use crate::{Group, MARK_VARIABLE, supervise};
use host::proc::{self, Entry};
use rustix::process::Signal;
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;

/// What happened to a group from an earlier run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// No process of it was left.
    Gone,
    /// It was still running, and ended by itself.
    EndedByItself,
    /// It was still running, and was killed.
    Ended,
    /// These processes survived even SIGKILL; the state of what they work on is unknown.
    Survives(Vec<i32>),
}

/// Returns the living processes of the group; none if the group id now belongs to somebody else.
pub fn members(group: &Group) -> Vec<i32> {
    let found = supervise::members(group.pgid);
    let ours = match Entry::of(group.pgid).stat() {
        Some(leader) => leader.start_time == group.start_time,
        None => {
            !group.mark.is_empty()
                && found
                    .iter()
                    .any(|m| Entry::of(m.pid).has_variable(MARK_VARIABLE, &group.mark))
        }
    };
    if !ours {
        return Vec::new();
    }
    found.iter().map(|m| m.pid).collect()
}

/// Finds groups whose processes carry this mark, for a run whose process id was never recorded.
/// Leaves out sessions of their own, which are services that the agent has started.
pub fn find(mark: &str) -> Vec<Group> {
    let marked: BTreeSet<i32> = proc::living()
        .filter(|s| s.session != s.group)
        .filter(|s| Entry::of(s.pid).has_variable(MARK_VARIABLE, mark))
        .map(|s| s.group)
        .collect();
    marked
        .into_iter()
        .map(|pgid| Group {
            pgid,
            start_time: proc::start_time(pgid).unwrap_or_default(),
            mark: mark.to_owned(),
        })
        .collect()
}

/// Gives the group `patience` to end by itself, then kills it: SIGTERM, `grace`, SIGKILL, `grace` again.
pub async fn settle(group: &Group, patience: Duration, grace: Duration) -> Fate {
    if members(group).is_empty() {
        return Fate::Gone;
    }
    if timeout(patience, supervise::group_ended(group.pgid))
        .await
        .is_ok()
    {
        return Fate::EndedByItself;
    }
    for signal in [Signal::TERM, Signal::KILL] {
        // Check again each time: the group may have ended and its number may have been reused.
        if members(group).is_empty() {
            return Fate::Ended;
        }
        supervise::signal_group(group.pgid, signal);
        if timeout(grace, supervise::group_ended(group.pgid))
            .await
            .is_ok()
        {
            return Fate::Ended;
        }
    }
    match members(group) {
        left if left.is_empty() => Fate::Ended,
        left => Fate::Survives(left),
    }
}
