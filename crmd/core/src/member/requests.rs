//! Requests from local callers of this node that are not answered yet.

use super::{Local, executor::evaluated};
use crate::{
    command::Command,
    ids::{NodeName, RequestId, Term},
    input::ClientId,
    member::Identity,
    request::{PRIVATE, Request, Response},
    view::Alone,
};
use std::collections::BTreeMap;

/// Requests from local callers of this node.
#[derive(Debug)]
pub(crate) struct Requests {
    pub(crate) prefix: String,
    pub(crate) node: NodeName,
    pub(crate) next: u64,
    pub(crate) open: BTreeMap<u64, Open>,
    pub(crate) leaving: Vec<ClientId>,
    /// After this time, the node counts as alone if it still hears no coordinator.
    pub(crate) left_alone_ms: u64,
}

#[derive(Debug)]
pub(crate) struct Open {
    pub(crate) client: Option<ClientId>,
    pub(crate) request: Request,
    pub(crate) deadline_ms: u64,
    pub(crate) sent: Option<(Term, NodeName)>,
    /// It was sent to a coordinator that was heard at that time.
    pub(crate) reached: bool,
    pub(crate) again_ms: u64,
    /// Delay before the resend after next.
    pub(crate) pause_ms: u64,
}

impl Requests {
    pub(crate) fn new(identity: &Identity) -> Self {
        Self {
            // Includes the Raft id: a machine that replaces another one counts its lives from 1 again.
            prefix: format!(
                "{}.{}.{}",
                identity.member.raft_id, identity.life, identity.incarnation
            ),
            node: identity.node.clone(),
            // An answer meant for an earlier run of this daemon must not match a request of this run.
            next: (identity.incarnation << 32) + 1,
            open: BTreeMap::new(),
            leaving: Vec::new(),
            left_alone_ms: 0,
        }
    }

    pub(crate) fn gone(&mut self, client: ClientId) {
        for open in self.open.values_mut().filter(|o| o.client == Some(client)) {
            open.client = None;
        }
        self.leaving.retain(|c| *c != client);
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
}

impl Local {
    /// Answers an open request.
    pub(crate) fn finish(&mut self, id: u64, response: Response) {
        let open = self.requests.open.remove(&id);
        if let Some(client) = open.and_then(|o| o.client) {
            self.out.push(Command::Reply { client, response });
        }
    }

    /// Whether to give up on a request: no reachable coordinator received it in the time it may wait for a quorum.
    pub(crate) fn asks_in_vain(&self, id: u64) -> bool {
        let settings = &self.settings;
        let open = self.requests.open.get(&id).filter(|o| !o.reached);
        let since_ms = open.map(|o| o.deadline_ms.saturating_sub(settings.request_timeout_ms));
        let waits_ms = match self.alone_state() {
            // This state does not end by itself, and the caller may be an agent with a time-out of its own.
            Some(Alone::ForPerson | Alone::ForOthers | Alone::Disowned) => settings.lease_ms,
            Some(Alone::FencesIn(_)) | None => self.answer_timeout_ms(),
        };
        let is_over = since_ms.is_some_and(|ms| ms + waits_ms <= self.ms());
        is_over && !self.has_lease()
    }

    /// Sets an attribute of this node without involving the coordinator.
    pub(crate) fn set_own_attribute(&mut self, name: &str, value: Option<String>) {
        let value = evaluated(self.own.status().attributes.get(name), value);
        self.own.set_attribute(name, value, &mut self.out);
    }

    /// Grants an open request for an attribute of this node, if the node has become alone since. Returns whether it did.
    ///
    /// The caller may be a monitor, whose time-out can be shorter than a takeover.
    pub(crate) fn grants_own_attribute(&mut self, id: u64) -> bool {
        let open = self.requests.open.get(&id).map(|open| &open.request);
        let Some(Request::Attribute { node, name, value }) = open else {
            return false;
        };
        // The lost coordinator may have had it carried out, and an increment must not count twice.
        let is_increment = evaluated(None, value.clone()) != *value;
        if node != self.me() || is_increment || self.alone_state().is_none() {
            return false;
        }
        let (name, value) = (name.clone(), value.clone());
        self.set_own_attribute(&name, value);
        self.finish(id, Response::Done);
        true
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
