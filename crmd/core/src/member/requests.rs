//! Requests from local callers of this node that are not answered yet.

pub(crate) mod dampening;

use crate::{
    input::ClientId,
    invariant::{Checked, ensure},
    member::{Identity, peers::roster::Roster},
    state::Replicated,
};
use protocol::{
    cause,
    ids::{NodeName, RequestId, Term},
    request::Request,
    view::Alone,
};
use std::collections::BTreeMap;

/// Delay before an unanswered request is resent: the first and the longest; it doubles in between.
const RESEND_MS: [u64; 2] = [200, 1_600];

/// Requests from local callers of this node.
#[derive(Clone, Debug)]
pub(crate) struct Requests {
    prefix: String,
    node: NodeName,
    next: u64,
    open: BTreeMap<u64, Open>,
}

#[derive(Clone, Debug)]
struct Open {
    client: Option<ClientId>,
    request: Request,
    deadline_ms: u64,
    sent: Option<(Term, NodeName)>,
    /// It was sent to a coordinator that was heard at that time.
    reached: bool,
    /// It asks for a fencing, whose intent is committed.
    is_ordered: bool,
    again_ms: u64,
    /// Delay before the resend after next.
    pause_ms: u64,
}

/// Borrowed state that decides how long a client's request may wait for the coordinator's answer before it times out.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) log: &'a Replicated,
    pub(crate) has_lease: bool,
    pub(crate) answer_timeout_ms: u64,
}

impl Requests {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let holds = self.open.keys().all(|id| *id < self.next);
        ensure(holds, "the id of a request is used once")
    }

    pub(crate) fn new(identity: &Identity) -> Self {
        // A restored machine repeats the number of an earlier life, and must not get the answers that were kept for that.
        let boot = identity.boot_digest();
        Self {
            // Includes the Raft id: a machine that replaces another one counts its lives from 1 again.
            prefix: format!(
                "{}.{}.{}.{boot:x}",
                identity.member.raft_id, identity.life, identity.incarnation
            ),
            node: identity.node.clone(),
            // An answer meant for an earlier run of this daemon must not match a request of this run.
            next: (identity.incarnation << 32) + 1,
            open: BTreeMap::new(),
        }
    }

    pub(crate) fn gone(&mut self, client: ClientId) {
        for open in self.open.values_mut().filter(|o| o.client == Some(client)) {
            open.client = None;
        }
    }

    /// Whether an open request was sent to this coordinator.
    pub(crate) fn is_with(&self, id: u64, coordinator: &NodeName) -> bool {
        let sent = self.open.get(&id).and_then(|o| o.sent.as_ref());
        sent.is_some_and(|(_, name)| name == coordinator)
    }

    pub(crate) fn deadline(&self) -> Option<u64> {
        self.open
            .values()
            .map(|o| o.deadline_ms.min(o.again_ms))
            .min()
    }

    pub(crate) fn request_id(&self, id: u64) -> RequestId {
        RequestId {
            node: self.node.to_string(),
            unique: format!("{}.{id}", self.prefix),
        }
    }

    /// Takes a new request. Returns its id.
    pub(crate) fn open(
        &mut self,
        roster: Roster<'_>,
        client: Option<ClientId>,
        request: Request,
    ) -> u64 {
        let id = self.next;
        self.next += 1;
        let open = Open {
            client,
            request,
            deadline_ms: roster.ms() + roster.settings.request_timeout_ms,
            sent: None,
            reached: false,
            is_ordered: false,
            again_ms: roster.ms(),
            pause_ms: RESEND_MS[0],
        };
        self.open.insert(id, open);
        id
    }

    /// Takes a request whose caller has had its answer, for the rest of its time. It is due at once.
    pub(crate) fn open_until(&mut self, roster: Roster<'_>, request: Request, deadline_ms: u64) {
        let id = self.open(roster, None, request);
        if let Some(open) = self.open.get_mut(&id) {
            open.deadline_ms = deadline_ms;
        }
    }

    /// Ends a request. Returns the caller, if that still waits.
    pub(crate) fn close(&mut self, id: u64) -> Option<ClientId> {
        self.open.remove(&id)?.client
    }

    pub(crate) fn get(&self, id: u64) -> Option<&Request> {
        self.open.get(&id).map(|open| &open.request)
    }

    /// Notes an attempt to send a request to the coordinator, and returns the request.
    pub(crate) fn note_sent(
        &mut self,
        roster: Roster<'_>,
        id: u64,
        coordinator: Option<(Term, NodeName)>,
    ) -> Option<Request> {
        let open = self.open.get_mut(&id)?;
        open.again_ms = roster.ms() + open.pause_ms;
        open.pause_ms = (2 * open.pause_ms).min(RESEND_MS[1]);
        if let Some((term, name)) = coordinator {
            open.reached |= name != *roster.me() && roster.membership.is_up(&name);
            open.sent = Some((term, name));
        }
        Some(open.request.clone())
    }

    /// The requests whose time has come, or that were not sent to this coordinator.
    pub(crate) fn due(&self, now_ms: u64, target: Option<&(Term, NodeName)>) -> Vec<u64> {
        let moved = |o: &Open| target.is_some() && o.sent.as_ref() != target;
        let open = self.open.iter();
        let due = open.filter(|(_, o)| o.again_ms.min(o.deadline_ms) <= now_ms || moved(o));
        due.map(|(id, _)| *id).collect()
    }

    /// Renews the time of a request to fence a node while that is in progress, because each device has a time of its own. Once
    /// its intent is committed, the request outlasts a loss of quorum: in a pair, the fencing itself causes one.
    pub(crate) fn extend_while_fencing(&mut self, seen: Observed<'_>, id: u64) {
        let (request_id, intents) = (self.request_id(id), &seen.log.intents);
        let Some(open) = self.open.get_mut(&id) else {
            return;
        };
        let Request::Fence {
            target, timeout_ms, ..
        } = &open.request
        else {
            return;
        };
        let mut until_ms = seen.roster.ms() + seen.roster.settings.request_timeout_ms;
        let is_ordered = intents.contains_key(&cause::requested_intent(&request_id));
        if is_ordered && !open.is_ordered {
            open.is_ordered = true;
            until_ms = until_ms.saturating_add(*timeout_ms);
        } else if !seen.has_lease || intents.values().all(|i| i.target != *target) {
            return;
        }
        open.deadline_ms = open.deadline_ms.max(until_ms);
    }

    pub(crate) fn has_timed_out(&self, now_ms: u64, id: u64) -> bool {
        self.open.get(&id).is_some_and(|o| o.deadline_ms <= now_ms)
    }

    /// Whether to give up on a request: no reachable coordinator received it in the time it may wait for a quorum.
    pub(crate) fn asks_in_vain(&self, seen: Observed<'_>, id: u64, alone: Option<Alone>) -> bool {
        let settings = seen.roster.settings;
        let open = self.open.get(&id).filter(|o| !o.reached && !o.is_ordered);
        let since_ms = open.map(|o| o.deadline_ms.saturating_sub(settings.request_timeout_ms));
        let waits_ms = match alone {
            // This state does not end by itself, and the caller may be an agent with a time-out of its own.
            Some(Alone::ForPerson | Alone::ForOthers | Alone::Disowned) => settings.lease_ms,
            Some(Alone::FencesIn(_)) | None => seen.answer_timeout_ms,
        };
        let is_over = since_ms.is_some_and(|ms| ms + waits_ms <= seen.roster.ms());
        is_over && !seen.has_lease
    }
}
