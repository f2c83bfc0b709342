//! Requests from local callers of this node that are not answered yet.

use crate::{
    cause,
    ids::{NodeName, RequestId, Term},
    input::ClientId,
    invariant::{Checked, ensure},
    member::{Facts, Identity, Local, cycle::executor::evaluated},
    request::PRIVATE,
    v2::{FenceRecord, LeftOff, Request, Response},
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
        facts: &Facts,
        client: Option<ClientId>,
        request: Request,
    ) -> u64 {
        let id = self.next;
        self.next += 1;
        let open = Open {
            client,
            request,
            deadline_ms: facts.ms() + facts.settings.request_timeout_ms,
            sent: None,
            reached: false,
            is_ordered: false,
            again_ms: facts.ms(),
            pause_ms: RESEND_MS[0],
        };
        self.open.insert(id, open);
        id
    }

    /// Takes a request whose caller has had its answer, for the rest of its time. It is due at once.
    pub(crate) fn open_until(&mut self, facts: &Facts, request: Request, deadline_ms: u64) {
        let id = self.open(facts, None, request);
        if let Some(open) = self.open.get_mut(&id) {
            open.deadline_ms = deadline_ms;
        }
    }

    /// Ends a request. Returns the caller, if that still waits.
    pub(crate) fn close(&mut self, id: u64) -> Option<ClientId> {
        self.open.remove(&id)?.client
    }

    fn get(&self, id: u64) -> Option<&Request> {
        self.open.get(&id).map(|open| &open.request)
    }

    /// Notes an attempt to send a request to the coordinator, and returns the request.
    pub(crate) fn note_sent(&mut self, facts: &Facts, id: u64) -> Option<Request> {
        let open = self.open.get_mut(&id)?;
        open.again_ms = facts.ms() + open.pause_ms;
        open.pause_ms = (2 * open.pause_ms).min(RESEND_MS[1]);
        if let Some((term, name)) = facts.whom_to_ask() {
            open.reached |= name != *facts.me() && facts.membership.is_up(&name);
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
    pub(crate) fn extend_while_fencing(&mut self, facts: &Facts, id: u64) {
        let (request_id, intents) = (self.request_id(id), &facts.state.intents);
        let Some(open) = self.open.get_mut(&id) else {
            return;
        };
        let Request::Fence {
            target, timeout_ms, ..
        } = &open.request
        else {
            return;
        };
        let mut until_ms = facts.ms() + facts.settings.request_timeout_ms;
        let is_ordered = intents.contains_key(&cause::requested_intent(&request_id));
        if is_ordered && !open.is_ordered {
            open.is_ordered = true;
            until_ms = until_ms.saturating_add(*timeout_ms);
        } else if !facts.has_lease() || intents.values().all(|i| i.target != *target) {
            return;
        }
        open.deadline_ms = open.deadline_ms.max(until_ms);
    }

    pub(crate) fn has_timed_out(&self, now_ms: u64, id: u64) -> bool {
        self.open.get(&id).is_some_and(|o| o.deadline_ms <= now_ms)
    }

    /// Whether to give up on a request: no reachable coordinator received it in the time it may wait for a quorum.
    pub(crate) fn asks_in_vain(&self, facts: &Facts, id: u64, alone: Option<Alone>) -> bool {
        let settings = &facts.settings;
        let open = self.open.get(&id).filter(|o| !o.reached && !o.is_ordered);
        let since_ms = open.map(|o| o.deadline_ms.saturating_sub(settings.request_timeout_ms));
        let waits_ms = match alone {
            // This state does not end by itself, and the caller may be an agent with a time-out of its own.
            Some(Alone::ForPerson | Alone::ForOthers | Alone::Disowned) => settings.lease_ms,
            Some(Alone::FencesIn(_)) | None => facts.answer_timeout_ms(),
        };
        let is_over = since_ms.is_some_and(|ms| ms + waits_ms <= facts.ms());
        is_over && !facts.has_lease()
    }
}

impl Facts {
    /// Answers a request that only reads what every member knows, and a remote node does not.
    pub(crate) fn read(&self, request: &Request) -> Option<Response> {
        Some(match request {
            Request::FenceHistory { target } => {
                let records = self.state.fencing_to_tell();
                let wanted = records.filter(|r| target.as_ref().is_none_or(|t| r.target == *t));
                let dated = wanted.map(|record| FenceRecord {
                    at_s: self.clocks.fencing_date_s(&record.intent, record.at_s),
                    ..self.state.with_proof(record)
                });
                Response::FenceHistory(dated.collect())
            }
            Request::FencingPauses => {
                Response::FencingPauses(self.state.pauses.events.iter().cloned().collect())
            }
            Request::History => Response::History(self.history_of_cluster()),
            Request::LeftOff => Response::LeftOff(LeftOff::among(&self.private_attributes())),
            Request::PrivateAttributes => Response::PrivateAttributes(self.private_attributes()),
            _ => return None,
        })
    }

    pub(crate) fn private_attributes(&self) -> Vec<(NodeName, String, String)> {
        let of_node = |node: &NodeName| {
            let known = self.status_of(node).map(|k| k.attributes.clone());
            let private = known.into_iter().flatten().filter_map(|(name, value)| {
                let name = name.strip_prefix(PRIVATE)?.to_owned();
                Some((node.clone(), name, value))
            });
            private.collect::<Vec<_>>()
        };
        self.state.members.keys().flat_map(of_node).collect()
    }

    /// The coordinator that requests go to at present.
    pub(crate) fn whom_to_ask(&self) -> Option<(Term, NodeName)> {
        if let Some(term) = self.leads {
            return Some((term, self.me().clone()));
        }
        let obeyed = self
            .obeyed
            .clone()
            .filter(|(term, _)| *term >= self.raft.term);
        let led = self.raft.leader.clone().map(|l| (self.raft.term, l));
        obeyed.or(led).filter(|(_, name)| name != self.me())
    }
}

impl Local {
    /// Answers an open request.
    pub(crate) fn finish(&mut self, id: u64, response: Response) {
        if let Some(client) = self.requests.close(id) {
            self.out.reply(client, response);
        }
    }

    /// Sets an attribute of this node without involving the coordinator.
    pub(crate) fn set_own_attribute(&mut self, name: &str, value: Option<String>) {
        let value = evaluated(self.facts.own.status().attributes.get(name), value);
        self.set_attribute(name, value);
    }

    /// Grants an open request for an attribute of this node, if no coordinator answers any more. Returns whether it did.
    ///
    /// The caller may be a monitor, whose time-out can be shorter than the stall tolerance or a takeover.
    pub(crate) fn grants_own_attribute(&mut self, id: u64) -> bool {
        let open = self.requests.get(id);
        let Some(Request::Attribute { node, name, value }) = open else {
            return false;
        };
        // The lost coordinator may have had it carried out, and an increment must not count twice.
        let is_increment = evaluated(None, value.clone()) != *value;
        let expects_answer = self.facts.has_lease() && self.alone_state().is_none();
        if node != self.facts.me() || is_increment || expects_answer {
            return false;
        }
        let (name, value) = (name.clone(), value.clone());
        self.set_own_attribute(&name, value);
        self.finish(id, Response::Done);
        true
    }
}
