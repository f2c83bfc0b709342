//! Quarantine: a member whose copy of the configuration differs from everybody else's (safety.md, 11). It decides and
//! proposes nothing, keeps its resources running, and replaces its state with the coordinator's. If all members are quarantined,
//! there is no coordinator: then the leader commits a whole document that root gives it.

use super::Node;
use crate::{
    broken::{self, Breakage},
    command::Severity,
    entry::Entry,
    evaluate,
    ids::{NodeName, RequestId},
    member::{Local, hand_over::HandOver},
    message::Message,
    record::{Record, RecordKind},
    request::{CibChange, Request},
    state::Replicated,
};
use cib::{Element, Version};

/// Time between two attempts to leave quarantine.
const AGAIN_MS: u64 = 1_000;
/// For how long a request for the state shows that its sender is quarantined.
const PULL_COUNTS_MS: u64 = 3 * AGAIN_MS;
/// Number of blank entries to append for each state request.
const LENGTHENED_BY: usize = 16;

impl Node {
    /// Does what a quarantined member can do to recover.
    pub(crate) fn quarantine_step(&mut self) {
        if !self.local.is_untrusted() {
            return;
        }
        if self.coordinator.is_some() {
            self.step_down();
        }
        if self.local.quarantine_again_ms > self.local.ms() {
            return;
        }
        self.local.quarantine_again_ms = self.local.ms() + AGAIN_MS;
        match self.local.raft.leader.clone() {
            Some(leader) if leader == *self.local.me() => self.local.hand_over_in_quarantine(),
            Some(leader) => self.local.send(&leader, Message::StatePull),
            None => {}
        }
    }

    /// Answers a quarantined member that requests the complete state.
    pub(crate) fn state_pulled(&mut self, from: &NodeName) {
        self.local.state_pulls.insert(from.clone(), self.local.ms());
        if self.local.leads.is_none() || self.local.state.quarantined.is_some() {
            return;
        }
        let text = format!(
            "{from} does not trust its copy of the configuration: sending it this node's copy"
        );
        self.local.log(Severity::Warning, text);
        if let Ok(snapshot) = String::from_utf8(self.snapshot()) {
            self.local.send(from, Message::State { snapshot });
        }
        // A member whose log diverged may have applied a higher index than exists here, and can follow only beyond
        // that.
        for _ in 0..LENGTHENED_BY {
            self.local.propose(Entry::Blank);
        }
    }

    /// Installs the coordinator's state, unless it is older than what was applied here. Entries that it already
    /// contains are skipped when they arrive.
    pub(crate) fn state_received(&mut self, from: &NodeName, snapshot: &str) {
        if self.local.state.quarantined.is_none() {
            return;
        }
        let new = Replicated::restore(snapshot.as_bytes());
        if !new
            .is_ok_and(|new| new.applied >= self.local.state.applied && new.quarantined.is_none())
        {
            return;
        }
        if self.install_snapshot(snapshot.as_bytes()).is_ok() {
            let text = format!(
                "{}: replaced its state with that of {from}; quarantine is over",
                self.local.me()
            );
            self.local.log(Severity::Warning, text);
        }
    }

    /// A whole document has ended the quarantine. A leader coordinates now; one that has done so in this term before cannot again.
    pub(crate) fn repaired(&mut self) {
        self.local.quarantine_reported = false;
        let (me, term) = (self.local.me().clone(), self.local.raft.term);
        let text = format!("{me}: the whole configuration was replaced; quarantine is over");
        self.local.log(Severity::Warning, text);
        if self.local.raft.leader != Some(me) {
            return;
        }
        if self.led == term {
            self.local.handed_over = HandOver::default();
            self.local.hand_over_in_quarantine();
        } else if self.local.declined == term {
            self.lead(term);
        }
    }
}

impl Local {
    /// Whether this node must not decide because it does not trust its state.
    pub(crate) fn is_untrusted(&self) -> bool {
        self.state.quarantined.is_some() && !broken::is(Breakage::QuarantinedLeads)
    }

    /// When it tries again to leave quarantine.
    pub(crate) fn quarantine_deadline(&self) -> Option<u64> {
        self.is_untrusted().then_some(self.quarantine_again_ms)
    }

    /// Hands the leadership to any other voter that is up, unless none of them is better off.
    pub(crate) fn hand_over_in_quarantine(&mut self) {
        if self.may_repair() {
            return;
        }
        let mut others = self.voter_names();
        others.retain(|n| self.membership.is_up(n));
        self.hand_over(&others, "its copy of the configuration is not trusted");
    }

    /// Whether this node leads members that are all quarantined, as far as they are up, and trusts the rest of its state.
    fn may_repair(&self) -> bool {
        let has_pulled = |node: &NodeName| {
            let pulled_ms = self.state_pulls.get(node);
            pulled_ms.is_some_and(|ms| self.ms() < ms + PULL_COUNTS_MS)
        };
        let mut others = self.state.members.keys().filter(|n| *n != self.me());
        self.is_untrusted()
            && !self.state.has_diverged()
            && self.raft.leader.as_ref() == Some(self.me())
            && others.all(|node| !self.membership.is_up(node) || has_pulled(node))
    }

    /// Proposes the whole document of a request, if all members need that. Nobody is answered here: the request is sent again,
    /// and the next coordinator finds it done.
    pub(crate) fn repair(&mut self, id: RequestId, request: &Request) {
        let Request::Cib(change) = request else {
            return;
        };
        if !self.may_repair() {
            return;
        }
        let Some(document) = self.replaced(change, &id.node) else {
            return;
        };
        let (patch, digest) = (document.to_xml_compact(), evaluate::digest(&document));
        if evaluate::rehearse(&self.state.cib, &patch, &digest).is_err() {
            return;
        }
        let what = ["all of it, because every member was quarantined".to_owned()];
        let (at_s, origin, node) = (
            self.now.wall_s,
            change.origin.clone(),
            id.node.as_str().into(),
        );
        self.propose(Entry::Cib {
            requests: vec![id],
            patch,
            digest,
            records: vec![Record::new(
                at_s,
                &origin,
                &node,
                RecordKind::Configured,
                &what,
            )],
            origin,
        });
    }

    /// The document after a change that replaces all of it. The members' versions may differ, so none is too old.
    fn replaced(&self, change: &CibChange, asked_at: &str) -> Option<Element> {
        let given = Element::parse(&change.xml).ok()?;
        let is_whole = given.name() == "cib" && change.section.is_none() && change.xpath.is_none();
        if change.action != "replace" || !is_whole {
            return None;
        }
        let mut old = self.state.cib.clone();
        let mut version = Version::of(&old).max(Version::of(&given));
        Version::of(&given).write_to(&mut old);
        let mut new = evaluate::changed(&old, change, None).ok()?;
        let members = self
            .state
            .members
            .iter()
            .filter(|(n, _)| !self.is_witness(n));
        evaluate::keep_members_listed(&old, &mut new, members.map(|(n, m)| (n, m.member.raft_id)));
        version.epoch = version.epoch.saturating_add(1);
        version.write_to(&mut new);
        evaluate::sign(&mut new, &change.origin, asked_at, self.now.wall_s);
        Some(new)
    }
}
