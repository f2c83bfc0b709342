//! When tools get a new document.
//!
//! Assembling it takes longer the more histories there are, and every operation changes one. So in a large cluster such
//! changes are shown together; otherwise starting ten times the resources would cost a hundred times as much.

use crate::{
    command::Command,
    document::Standing,
    ids::NodeName,
    member::{Facts, Outbox},
};

/// Changes of a status wait one millisecond for so many histories.
const HISTORIES_PER_MS: usize = 100;

/// Each member beyond these adds [`MS_PER_MEMBER`] to the wait, because it makes both the document longer and changes more frequent.
const FEW_MEMBERS: usize = 7;
const MS_PER_MEMBER: usize = 4;

/// What the document says about the members apart from their status. It can change merely because time passes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Appearance {
    pub(super) standings: Vec<(NodeName, Standing)>,
    pub(super) coordinator: Option<NodeName>,
    pub(crate) quorate: bool,
}

/// What was shown last, and what is to be shown.
#[derive(Debug, Default)]
pub(crate) struct Showing {
    appearance: Appearance,
    /// A status has changed since.
    is_stale: bool,
    next_ms: u64,
}

impl Showing {
    /// When changes that wait are shown.
    pub(crate) fn deadline(&self) -> Option<u64> {
        self.is_stale.then_some(self.next_ms)
    }

    /// Notes that a status has changed.
    pub(crate) fn outdate(&mut self) {
        self.is_stale = true;
    }

    /// Whether the last document showed a quorum.
    pub(crate) fn is_quorate(&self) -> bool {
        self.appearance.quorate
    }

    /// Has the document assembled anew, if that is due.
    pub(crate) fn show(&mut self, facts: &Facts, has_news: bool, out: &mut Outbox) {
        let appearance = facts.appearance();

        let is_urgent = has_news || appearance != self.appearance;
        // Whoever learns that something is done must find it in the document.
        let ends = |c: &Command| matches!(c, Command::Reply { .. } | Command::Transition(_));
        let is_due = || facts.ms() >= self.next_ms || out.iter().any(ends);
        if !(is_urgent || self.is_stale && is_due()) {
            return;
        }
        let statuses = facts.others.all().chain([facts.own.status()]);
        let histories: usize = statuses.map(|status| status.resources.len()).sum();
        let more_members = facts.state.members.len().saturating_sub(FEW_MEMBERS);
        let wait_ms = histories / HISTORIES_PER_MS + more_members * MS_PER_MEMBER;
        *self = Self {
            appearance,
            is_stale: false,
            next_ms: facts.ms() + wait_ms as u64,
        };
        out.push(Command::Changed {
            configuration: false,
        });
    }
}
