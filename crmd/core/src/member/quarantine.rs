//! Quarantine: a member whose copy of the configuration differs from everybody else's (safety.md, 11). It decides and
//! proposes nothing, keeps its resources running, and replaces its state with the coordinator's. If all members are quarantined,
//! there is no coordinator: then the leader commits a whole document that root gives it.

use crate::{
    broken::{self, Breakage},
    command::Severity,
    entry::Entry,
    evaluate,
    member::{Outbox, peers::roster::Roster},
    state::Replicated,
};
use cib::{Element, Version};
use protocol::{
    ids::{NodeName, RequestId, Term},
    record::{Record, RecordKind},
    request::{CibChange, Request},
};
use std::collections::BTreeMap;

/// Time between two attempts to leave quarantine.
const AGAIN_MS: u64 = 1_000;
/// For how long a request for the state shows that its sender is quarantined.
const PULL_COUNTS_MS: u64 = 3 * AGAIN_MS;

/// The attempts of this node and of others to leave quarantine.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quarantine {
    /// This node's quarantine has been logged.
    is_reported: bool,
    /// When this node next tries to recover.
    again_ms: u64,
    /// When each quarantined member last asked for this node's state.
    pulls_ms: BTreeMap<NodeName, u64>,
    /// The last term in which this node would have coordinated, had it not been quarantined.
    declined: Term,
}

/// Borrowed state that the quarantine logic reads: this node's replicated state, the members, and the current Raft leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) log: &'a Replicated,
    /// The current Raft leader, or `None` if this node knows of none.
    pub(crate) leader: Option<&'a NodeName>,
    pub(crate) wall_s: i64,
}

impl Quarantine {
    /// Notes that the state was replaced: another quarantine would be news.
    pub(crate) fn end(&mut self) {
        self.is_reported = false;
    }

    /// Returns true once when the next attempt to recover is due.
    pub(crate) fn take_due(&mut self, now_ms: u64) -> bool {
        let is_due = self.again_ms <= now_ms;
        if is_due {
            self.again_ms = now_ms + AGAIN_MS;
        }
        is_due
    }

    /// Notes that a member has asked for this node's state.
    pub(crate) fn pulled(&mut self, by: &NodeName, now_ms: u64) {
        self.pulls_ms.insert(by.clone(), now_ms);
    }

    /// Notes that this node leads in a term but does not coordinate.
    pub(crate) fn decline(&mut self, term: Term) {
        self.declined = term;
    }

    pub(crate) fn has_declined(&self, term: Term) -> bool {
        self.declined == term
    }

    /// When it tries again to leave quarantine.
    pub(crate) fn deadline(&self, seen: Observed<'_>) -> Option<u64> {
        seen.log.is_untrusted().then_some(self.again_ms)
    }

    /// Whether this node leads members that are all quarantined, as far as they are up, and trusts the rest of its state.
    pub(crate) fn may_repair(&self, seen: Observed<'_>) -> bool {
        let has_pulled = |node: &NodeName| {
            let pulled_ms = self.pulls_ms.get(node);
            pulled_ms.is_some_and(|ms| seen.roster.ms() < ms + PULL_COUNTS_MS)
        };
        let mut others = seen
            .log
            .full_members()
            .keys()
            .filter(|n| *n != seen.roster.me());
        seen.log.is_untrusted()
            && !seen.log.has_diverged()
            && seen.leader == Some(seen.roster.me())
            && others.all(|node| !seen.roster.membership.is_up(node) || has_pulled(node))
    }

    /// Proposes the whole document of a request, if all members need that. Nobody is answered here: the request is sent again,
    /// and the next coordinator finds it done.
    pub(crate) fn repair(
        &mut self,
        seen: Observed<'_>,
        id: RequestId,
        request: &Request,
        out: &mut Outbox,
    ) {
        let Request::Cib(change) = request else {
            return;
        };
        if !self.may_repair(seen) {
            return;
        }
        let Some(document) = seen.replaced(change, &id.node) else {
            return;
        };
        let (patch, digest) = (document.to_xml_compact(), evaluate::digest(&document));
        if evaluate::rehearse(&seen.log.cib, &patch, &digest).is_err() {
            return;
        }
        let what = ["all of it, because every member was quarantined".to_owned()];
        let (at_s, origin, node) = (seen.wall_s, change.origin.clone(), id.node.as_str().into());
        out.propose(Entry::Cib {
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

    /// Logs that this node is quarantined, if that is news. Returns whether it is.
    pub(crate) fn report(&mut self, seen: Observed<'_>, out: &mut Outbox) -> bool {
        let reason = seen.log.quarantined.as_ref();
        let Some(reason) = reason.filter(|_| !self.is_reported) else {
            return false;
        };
        self.is_reported = true;
        let text = format!(
            "quarantined: {reason}; this node no longer trusts its copy of the configuration: its resources keep \
             running, but it decides nothing until it has the coordinator's copy"
        );
        out.log(Severity::Error, text);
        true
    }
}

impl Replicated {
    /// Whether this node must not decide because it does not trust its state.
    pub(crate) fn is_untrusted(&self) -> bool {
        self.quarantined.is_some() && !broken::is(Breakage::QuarantinedLeads)
    }
}

impl Observed<'_> {
    /// The document after a change that replaces all of it. The members' versions may differ, so none is too old.
    fn replaced(&self, change: &CibChange, asked_at: &str) -> Option<Element> {
        let given = Element::parse(&change.xml).ok()?;
        let is_whole = given.name() == "cib" && change.section.is_none() && change.xpath.is_none();
        if change.action != "replace" || !is_whole {
            return None;
        }
        let mut old = self.log.cib.clone();
        let mut version = Version::of(&old).max(Version::of(&given));
        Version::of(&given).write_to(&mut old);
        let mut new = evaluate::changed(&old, change, None).ok()?;
        let members = self
            .log
            .members
            .iter()
            .filter(|(n, _)| !self.roster.is_witness(n));
        evaluate::keep_members_listed(&old, &mut new, members.map(|(n, m)| (n, m.member.raft_id)));
        version.epoch = version.epoch.saturating_add(1);
        version.write_to(&mut new);
        evaluate::sign(&mut new, &change.origin, asked_at, self.wall_s);
        Some(new)
    }
}
