//! Records the addresses that members have given themselves (safety.md, 32).

use crate::{command::Severity, entry::Entry, lead::Lead};

impl Lead<'_> {
    /// Proposes what the running daemon of a member says about itself, if the log says otherwise.
    pub(in crate::lead) fn record_addresses(&mut self) {
        let members = self.local.facts.state.members.keys();
        let moved = members.filter_map(|node| {
            self.local
                .greetings
                .unrecorded(self.local.facts.peer_address_context(), node)
        });
        for member in moved.cloned().collect::<Vec<_>>() {
            if self.once(&member.node, "addresses")
                && self
                    .local
                    .facts
                    .peer_address_context()
                    .objection_to(&member)
                    .is_none()
            {
                let text = format!("recording that {} is at {}", member.node, member.place());
                self.log(Severity::Info, text);
                self.propose(Entry::MemberMoved(member));
            }
        }
    }
}
