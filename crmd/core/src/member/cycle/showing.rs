//! When tools get a new document.
//!
//! Assembling it takes longer the more histories there are, and every operation changes one. So in a large cluster such
//! changes are shown together; otherwise starting ten times the resources would cost a hundred times as much.
//! Changes of the configuration and of the quorum never wait.

use crate::{
    command::{Command, Progress},
    member::{Outbox, peers::roster::Roster},
    status::Statuses,
};
use protocol::{ids::NodeName, standing::Standing};

/// Changes wait one millisecond for so many histories.
const HISTORIES_PER_MS: usize = 100;

/// They wait so many times as long while nobody would notice that, which is up to [`UNNOTICED_MS`].
const THRIFT: usize = 4;
const UNNOTICED_MS: usize = 250;

/// Each member beyond these adds [`MS_PER_MEMBER`] to the wait, because it makes both the document longer and changes more frequent.
const FEW_MEMBERS: usize = 7;
const MS_PER_MEMBER: usize = 4;

/// What the document says about the members apart from their status. It can change merely because time passes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Appearance {
    pub(crate) standings: Vec<(NodeName, Standing)>,
    pub(crate) coordinator: Option<NodeName>,
    pub(crate) quorate: bool,
}

/// Whether a new document is needed, and when.
#[derive(Clone, Debug, Default)]
pub(crate) struct Showing {
    appearance: Appearance,
    /// Something has changed since the last document.
    is_stale: bool,
    next_ms: u64,
}

impl Showing {
    /// When changes that wait are shown.
    pub(crate) fn deadline(&self) -> Option<u64> {
        self.is_stale.then_some(self.next_ms)
    }

    /// Notes a change other than of the configuration.
    pub(crate) fn outdate(&mut self) {
        self.is_stale = true;
    }

    /// Whether the last document showed a quorum.
    pub(crate) fn is_quorate(&self) -> bool {
        self.appearance.quorate
    }

    /// Has the document assembled anew, if that is due.
    pub(crate) fn show(
        &mut self,
        appearance: Appearance,
        roster: Roster<'_>,
        statuses: Statuses<'_>,
        out: &mut Outbox,
    ) {
        let is_urgent = appearance.quorate != self.appearance.quorate;
        self.is_stale |= appearance != self.appearance;
        self.appearance = appearance;
        // Whoever learns that something is done must find it in the document.
        let ends = |c: &Command| {
            matches!(
                c,
                Command::Reply { .. } | Command::Transition(Progress::Over { .. })
            )
        };
        let is_due = || roster.ms() >= self.next_ms || out.iter().any(ends);
        if !(is_urgent || self.is_stale && is_due()) {
            return;
        }
        let all = statuses.others.all().chain([statuses.own]);
        let histories: usize = all.map(|status| status.resources.len()).sum();
        let more_members = roster.nodes.len().saturating_sub(FEW_MEMBERS);
        let least_ms = histories / HISTORIES_PER_MS;
        let wait_ms =
            least_ms.max(UNNOTICED_MS.min(THRIFT * least_ms)) + more_members * MS_PER_MEMBER;
        (self.is_stale, self.next_ms) = (false, roster.ms() + wait_ms as u64);
        out.push(Command::Changed {
            configuration: false,
        });
    }
}
