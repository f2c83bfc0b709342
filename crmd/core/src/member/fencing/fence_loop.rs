//! Notices a node that the cluster fences again and again. If that is because resources fail there, it boots, gets them
//! back and is fenced again, without end. So it stays in standby for longer each time. It is admitted all the same:
//! it may be needed to take over.
//!
//! Standby does not help if a probe fails after every boot, and then the stop. So a node that is fenced once more is not probed
//! while it waits either. If that is so on every node, none could take over, and a failed stop blocks only its resource meanwhile.

use super::history::FenceHistory;
use crate::member::peers::roster::Roster;
use protocol::{
    cause::Cause, fencing::FenceRecord, ids::NodeName, standing::Standing, view::FenceLoop,
};

/// From this many fencings within [`WITHIN_S`], it is a loop.
const TIMES: usize = 3;
const WITHIN_S: u64 = 3_600;
/// How often the delay is doubled at most.
const DOUBLINGS: usize = 4;

/// What shows a loop.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FenceLoops<'a> {
    pub(crate) history: FenceHistory<'a>,
    /// The first wait.
    pub(crate) delay_ms: u64,
}

impl FenceLoops<'_> {
    /// Whether a node has to wait before it gets resources again.
    pub(crate) fn waits_out_loop(&self, node: &NodeName) -> bool {
        self.fence_loop(node).is_some_and(|l| l.waits_ms > 0)
    }

    /// Whether fencing would only keep all nodes rebooting. A lost node always needs it.
    pub(crate) fn all_loop(&self, roster: &Roster<'_>, standings: &[(NodeName, Standing)]) -> bool {
        let mut up = standings
            .iter()
            .filter(|(node, standing)| {
                !roster.is_witness(node)
                    && !matches!(standing, Standing::Offline | Standing::Joining)
            })
            .peekable();
        up.peek().is_some()
            && up.all(|(node, standing)| {
                *standing == Standing::Online && self.loops_despite_standby(node)
            })
    }

    /// Whether a node waits, and was fenced once more although it had waited before.
    pub(crate) fn loops_despite_standby(&self, node: &NodeName) -> bool {
        self.waits_out_loop(node) && for_failures(&self.recent_fencing(node)) > TIMES
    }

    /// Whether the cluster keeps fencing a node.
    pub(crate) fn fence_loop(&self, node: &NodeName) -> Option<FenceLoop> {
        let fenced = self.recent_fencing(node);
        let last = fenced.first().filter(|_| fenced.len() >= TIMES)?;
        let delay_ms = for_failures(&fenced)
            .checked_sub(TIMES)
            .map_or(0, |more| self.delay_ms << more.min(DOUBLINGS));
        Some(FenceLoop {
            times: fenced.len(),
            waits_ms: delay_ms.saturating_sub(self.history.age_s(last) * 1_000),
        })
    }

    /// The cluster's recent fencings of a node, newest first. Those that an operator has acknowledged do not count.
    fn recent_fencing(&self, node: &NodeName) -> Vec<&FenceRecord> {
        let counts = |r: &&FenceRecord| {
            r.target == *node
                && r.action().fences()
                && r.cause() != Cause::Request
                && matches!(r.result, Some(Ok(grade)) if grade.frees_resources())
                && self.history.age_s(r) < WITHIN_S
        };
        self.history.unacknowledged().filter(counts).collect()
    }
}

/// How many of the last fencings in a row were for failed resources. A node that crashes has no need to be kept from its
/// resources: it is away by itself.
fn for_failures(fenced: &[&FenceRecord]) -> usize {
    let causes = fenced.iter().map(|record| record.cause());
    causes.take_while(|c| *c == Cause::Resources).count()
}
