//! Carries out the way out of quarantine, which `member::quarantine` decides.

use super::Node;
use crate::{
    command::Severity, entry::Entry, member::peers::hand_over::HandOver, message::Message,
    state::Replicated,
};
use protocol::ids::NodeName;

/// Number of blank entries to append for each state request.
const LENGTHENED_BY: usize = 16;

impl Node {
    /// Does what a quarantined member can do to recover.
    pub(crate) fn quarantine_step(&mut self) {
        if !self.local.facts.state.is_untrusted() {
            return;
        }
        if self.coordinator.is_some() {
            self.step_down();
        }
        if !self.local.quarantine.take_due(self.local.facts.ms()) {
            return;
        }
        match self.local.facts.raft.leader.clone() {
            Some(leader) if leader == *self.local.facts.me() => {
                self.local.hand_over_in_quarantine()
            }
            Some(leader) => self.local.out.send(&leader, Message::StatePull),
            None => {}
        }
    }

    /// Answers a quarantined member that requests the complete state.
    pub(crate) fn state_pulled(&mut self, from: &NodeName) {
        self.local.quarantine.pulled(from, self.local.facts.ms());
        if self.local.facts.leads.is_none() || self.local.facts.state.quarantined.is_some() {
            return;
        }
        let text = format!(
            "{from} does not trust its copy of the configuration: sending it this node's copy"
        );
        self.local.out.log(Severity::Warning, text);
        if let Ok(snapshot) = String::from_utf8(self.snapshot()) {
            self.local.out.send(from, Message::State { snapshot });
        }
        // A member whose log diverged may have applied a higher index than exists here, and can follow only beyond
        // that.
        for _ in 0..LENGTHENED_BY {
            self.local.out.propose(Entry::Blank);
        }
    }

    /// Installs the coordinator's state, unless it is older than what was applied here. Entries that it already
    /// contains are skipped when they arrive.
    pub(crate) fn state_received(&mut self, from: &NodeName, snapshot: &str) {
        if self.local.facts.state.quarantined.is_none() {
            return;
        }
        let new = Replicated::restore(snapshot.as_bytes());
        if !new.is_ok_and(|new| {
            new.applied >= self.local.facts.state.applied && new.quarantined.is_none()
        }) {
            return;
        }
        if self.install_snapshot(snapshot.as_bytes()).is_ok() {
            let text = format!(
                "{}: replaced its state with that of {from}; quarantine is over",
                self.local.facts.me()
            );
            self.local.out.log(Severity::Warning, text);
        }
    }

    /// A whole document has ended the quarantine. A leader coordinates now; one that has done so in this term before cannot again.
    pub(crate) fn repaired(&mut self) {
        self.local.quarantine.end();
        let (me, term) = (self.local.facts.me().clone(), self.local.facts.raft.term);
        let text = format!("{me}: the whole configuration was replaced; quarantine is over");
        self.local.out.log(Severity::Warning, text);
        if self.local.facts.raft.leader != Some(me) {
            return;
        }
        if self.led == term {
            self.local.handed_over = HandOver::default();
            self.local.hand_over_in_quarantine();
        } else if self.local.quarantine.has_declined(term) {
            self.lead(term);
        }
    }
}
