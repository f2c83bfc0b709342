//! A disk of this host that accepts no more writes: it is logged and shown to the other members in heartbeats, and the
//! node should not lead (safety.md, 5).

use crate::{
    command::Severity,
    member::{Facts, Local},
};

impl Facts {
    /// Returns why a change cannot be stored: this disk accepts no writes, and no other node is known to have a healthy
    /// one.
    pub(crate) fn unstorable(&self) -> Option<String> {
        let trouble = self.storage_trouble.as_ref()?;
        let me = self.me();
        let better = |n: &protocol::ids::NodeName| {
            n != me && self.membership.is_up(n) && !self.storage_fails(n)
        };
        let text =
            format!("cannot store the change: {me}: {trouble}, and no other node can take over");
        (!self.quorum().voter_names().iter().any(better)).then_some(text)
    }

    /// Whether a node's disk accepts no writes, according to its last heartbeat.
    pub(crate) fn storage_fails(&self, node: &str) -> bool {
        if node == &**self.me() {
            return self.storage_trouble.is_some();
        }
        let beat = self.membership.peer(node).and_then(|p| p.beat.as_ref());
        beat.is_some_and(|b| b.storage_failing)
    }
}

impl Local {
    /// Takes note of the state of the disk that holds the log.
    pub(crate) fn storage_is(&mut self, trouble: Option<String>) {
        if trouble == self.facts.storage_trouble {
            return;
        }
        let me = self.facts.me().clone();
        match &trouble {
            Some(text) => self.out.log(
                Severity::Error,
                format!(
                    "{me}: {text}; resources keep running; another node with a healthy disk takes the lead, if there \
                     is one, otherwise configuration changes are refused"
                ),
            ),
            None => self.out.log(
                Severity::Info,
                format!("{me}: the disk is healthy again"),
            ),
        }
        if trouble.is_some() && self.facts.storage_trouble.is_none() {
            self.counters.storage_troubles += 1;
        }
        self.facts.storage_trouble = trouble;
        self.facts.membership.hurry(self.facts.now.mono_ms);
    }
}
