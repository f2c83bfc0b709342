//! Passes statuses on between members that do not hear each other (safety.md, 4). The two ends of a live migration
//! depend on them.

use super::Lead;
use crate::{attributes::UNHEARD, ids::NodeName, journal::JournalRecord, message::Message};

impl Lead<'_> {
    /// Relays a changed status to the members that do not hear its owner. If the owner has just reported that it does not
    /// hear some members, it gets their statuses.
    pub(super) fn relay(&mut self, owner: &NodeName, changes: &[JournalRecord]) {
        let members = self.local.state.members.keys();
        let deaf = members.filter(|n| self.local.named_by(n, UNHEARD).any(|of| *of == **owner));
        for to in deaf.cloned().collect::<Vec<_>>() {
            self.pass_on(owner.clone(), &to);
        }
        let is_report = |c: &JournalRecord| matches!(c, JournalRecord::Attribute { name, .. } if name == UNHEARD);
        if changes.iter().any(is_report) {
            for unheard in self.local.unheard_by(owner) {
                self.pass_on(unheard.as_str().into(), owner);
            }
        }
    }

    fn pass_on(&mut self, node: NodeName, to: &NodeName) {
        if let Some(known) = self.local.others.get(&node)
            && self.local.membership.is_up(to)
        {
            let status = known.to_status();
            self.local.send(to, Message::StatusOf { node, status });
        }
    }
}
