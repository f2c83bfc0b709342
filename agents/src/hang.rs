//! Tells a database server that hangs from one that is busy, and finds out whether the cluster can do without it.
//!
//! A failure gets a server stopped, and killed if it does not stop. So a silent server has failed only if another copy can take its place.

use crate::{
    call::{Call, Failure},
    cluster::Cluster,
    outlook::{Outlook, Weight},
    sockets,
};
use client::time;
use ocf_runner::OcfCode;
use process::remains::Process;
use protocol::copies::State;
use serde::{Deserialize, Serialize};
use std::fs;

/// The parameter with the time after which a server that neither answers nor does anything counts as hung.
pub const TIMEOUT: &str = "hang_timeout";

/// Its usual value in seconds: the time for which the cluster also tolerates a silent node.
pub const USUAL_TIMEOUT_S: u64 = 6;

/// The promotion score of a current copy whose server does not answer. Every current copy that answers has a higher one.
const LAST_CHOICE: i32 = 5;

/// What the kernel says about the work of a process's main thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Activity {
    pid: i32,
    /// It has a processor, or waits for one.
    is_runnable: bool,
    /// How often it has given up a processor.
    switches: u64,
}

impl Activity {
    pub(crate) fn of(pid: i32) -> Option<Self> {
        let status = fs::read(format!("/proc/{pid}/status")).ok()?;
        Some(Self::parse(pid, &String::from_utf8_lossy(&status)))
    }

    /// Returns the current scheduling state and the number of context switches of every thread of these processes.
    pub(crate) fn read_for_all_threads(processes: &[Process]) -> Vec<Self> {
        let folders = processes.iter().map(|it| format!("/proc/{}/task", it.id()));
        let threads = folders.flat_map(|folder| sockets::numbered(&folder));
        threads.filter_map(Self::of).collect()
    }

    pub(crate) fn is_runnable(&self) -> bool {
        self.is_runnable
    }

    pub(crate) fn parse(pid: i32, status: &str) -> Self {
        let fields = || status.lines().filter_map(|line| line.split_once(":\t"));
        let counts = fields().filter(|(name, _)| name.ends_with("ctxt_switches"));
        Self {
            pid,
            is_runnable: fields().any(|(name, value)| name == "State" && value.starts_with('R')),
            switches: counts
                .filter_map(|(_, count)| count.parse::<u64>().ok())
                .sum(),
        }
    }

    /// Whether a process has done nothing between two looks. One that is only short of processor time does not count.
    pub(crate) fn stands_still(before: Option<Self>, now: Option<Self>) -> bool {
        before == now && now.is_some_and(|it| !it.is_runnable)
    }
}

/// Returns whether a process is suspended, either by a signal such as SIGSTOP or by a debugger.
pub(crate) fn is_process_suspended(pid: i32) -> bool {
    let status = fs::read(format!("/proc/{pid}/status")).unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let state = status.lines().find_map(|it| it.strip_prefix("State:\t"));
    state.is_some_and(|it| it.starts_with(['T', 't']))
}

/// Returns the state of the copy that would be the primary without the one on this node, if there is such a copy. A cluster that cannot be
/// asked has none.
pub(crate) fn heir(call: &Call, is_primary: bool) -> Option<State> {
    let mut cluster = Cluster::connect(call).ok()?;
    let mut others = cluster.reports();
    others.remove(&cluster.me);
    if !is_primary && others.values().any(|it| it.state == State::Primary) {
        return Some(State::Primary);
    }
    let document = cluster.document().ok()?;
    let outlook = Outlook::after(
        &document,
        &call.id,
        &cluster.me,
        Weight::Barring,
        time::now_s(),
    );
    Some(others.get(&outlook.node_of(&call.id)?)?.state)
}

/// Has the cluster prefer any other current copy to the unpromoted one on this node. A score is only lowered, so no copy becomes
/// promotable by this. The next look that gets an answer sets the score anew.
pub(crate) fn give_way(cluster: &mut Cluster) -> Result<(), String> {
    let me = cluster.me.clone();
    let score = cluster.scores().remove(&*me).and_then(cib::value::score);
    match score > Some(LAST_CHOICE) {
        true => cluster.set_score(&me, Some(&LAST_CHOICE.to_string())),
        false => Ok(()),
    }
}

/// The result of a monitor for a silent server that has no heir. The cluster shows it, and does nothing.
pub(crate) fn left_alone(what: &str, is_primary: bool) -> Failure {
    let code = match is_primary {
        true => OcfCode::DegradedPromoted,
        false => OcfCode::Degraded,
    };
    Failure::new(
        code,
        format!("{what}; it is left alone, because no other copy could take over"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn activity(state: &str, switches: u64) -> Option<Activity> {
        let status = format!(
            "Name:\tserver\nState:\t{state}\nvoluntary_ctxt_switches:\t{switches}\nnonvoluntary_ctxt_switches:\t7\n"
        );
        Some(Activity::parse(1, &status))
    }

    #[test]
    fn only_a_process_that_does_nothing_stands_still() {
        let still =
            |state, later| Activity::stands_still(activity(state, 5), activity(state, later));
        assert!(still("T (stopped)", 5) && still("S (sleeping)", 5) && still("D (disk sleep)", 5));
        assert!(!still("D (disk sleep)", 6), "it reads its data");
        assert!(
            !still("R (running)", 5),
            "it computes, or waits for a processor"
        );
        assert!(!Activity::stands_still(None, None), "it has ended");
    }
}
