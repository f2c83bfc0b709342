//! Members tell each other which feature level their programs support (safety.md, 30).
//!
//! What a daemon says holds for its own incarnation only: an older program that replaces it finds the attribute in the
//! journal, and publishes it without knowing what it means.

use crate::{
    attributes::Attribute,
    ids::NodeName,
    level::Level,
    member::{Facts, Local},
};

impl Facts {
    /// The highest feature level that a member supports. Of one that is not heard nothing is known: it may come back
    /// with any version.
    pub(crate) fn supported_by(&self, node: &NodeName) -> Option<u32> {
        if node == self.me() {
            return Some(self.supports.number());
        }
        let daemon = self.identity_of(node).filter(|_| self.is_present(node))?;
        let status = self.status_of(node)?;
        if status.stamp.life != daemon.life || status.stamp.incarnation != daemon.incarnation {
            return None;
        }
        let level = status.published().supports(daemon.incarnation);
        Some(level.unwrap_or(Level::ONE.number()))
    }
}

impl Local {
    /// Publishes the level that this daemon supports. Programs of level 1 say nothing.
    pub(crate) fn tell_supported_level(&mut self) {
        if self.facts.supports > Level::ONE {
            self.publish(Attribute::Supports(
                self.facts.supports,
                self.facts.identity.incarnation,
            ));
        }
    }
}
