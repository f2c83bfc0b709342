//! Members tell each other which feature level their programs support (safety.md, 30).
//!
//! What a daemon says holds for its own incarnation only: another program that replaces it finds the attribute in the
//! journal, and publishes it before its own.

use crate::{member::peers::roster::Roster, status::Statuses};
use protocol::{ids::NodeName, level::Level};

/// Borrowed state for looking up the highest feature level that each member has announced that it supports.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Levels<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) statuses: Statuses<'a>,
}

impl Levels<'_> {
    /// The highest feature level that a member supports. Of one that is not heard nothing is known: it may come back
    /// with any version.
    pub(crate) fn supported_by(&self, node: &NodeName) -> Option<u32> {
        if node == self.roster.me() {
            return Some(Level::SUPPORTED.number());
        }
        let daemon = self
            .roster
            .identity_of(node)
            .filter(|_| self.roster.is_present(node))?;
        let status = self.statuses.of(node)?;
        if status.stamp.life != daemon.life || status.stamp.incarnation != daemon.incarnation {
            return None;
        }
        status.published().supports(daemon.incarnation)
    }
}
