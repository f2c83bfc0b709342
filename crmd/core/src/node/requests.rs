//! Requests from local callers: forwarded to the coordinator, and resent until answered.

use super::Node;
use crate::{
    Successor,
    attributes::Attribute,
    broken::{self, Breakage},
    command::Severity,
    input::ClientId,
    lead::Origin,
    member::{Local, fencing::own_orders::FenceRequest, lockspaces, peers::remote_rights},
    message::Message,
};
use protocol::{
    ids::Now,
    reports,
    request::{RefusalKind, Request, Response, refused},
};

impl Node {
    /// Handles a machine that asks to take a member's place. It asks every member again and again until it may join. The core acts
    /// on that with its next heartbeat.
    ///
    /// # Errors
    /// Why it cannot join yet.
    pub fn successor_asks(&mut self, now: Now, successor: Successor) -> Result<(), String> {
        self.local.facts.now = now;
        self.local.successor_asks(successor).map_or(Ok(()), Err)
    }

    pub(crate) fn client(&mut self, client: ClientId, mut request: Request) {
        if let Some(name) = request.node_mut()
            && let Some(member) = self.local.facts.state.member_called(name)
        {
            *name = member.clone();
        }
        if let Request::Lockspaces { report, seen } = request {
            let news = report.and_then(|it| lockspaces::published(&self.local.facts, it));
            news.into_iter().for_each(|it| self.local.publish(it));
            return self.local.lock_watchers.add(client, seen);
        }
        if let Some(refusal) = self
            .is_remote()
            .then(|| remote_rights::refusal(self.name(), &request))
            .flatten()
        {
            return self.local.out.reply(client, refusal);
        }
        if let Some(response) = self.local.read(&request) {
            let facts = &self.local.facts;
            if !self.is_remote() {
                return self.local.out.reply(client, response);
            } else if facts.has_lease() {
                return self.open_request(Some(client), request);
            }
            let text = format!(
                "this is unknown, because the remote node {} reaches no coordinator",
                self.name()
            );
            return self
                .local
                .out
                .reply(client, refused(RefusalKind::NoQuorum, text));
        }
        match request {
            Request::Tokens => {
                let mut tokens = self.local.facts.state.token_views();
                for token in &mut tokens {
                    token.expires_s = self
                        .local
                        .facts
                        .clocks
                        .token_end_s(&self.local.facts.state, &token.digest)
                        .unwrap_or(token.expires_s);
                }
                let response = Response::Tokens(tokens);
                self.local.out.reply(client, response);
            }
            Request::DampenedAttributes => {
                let response = Response::PrivateAttributes(self.local.dampened.waiting());
                self.local.out.reply(client, response);
            }
            // A monitor that reports about its own node needs nobody's consent, and does not wait.
            Request::Attribute { node, name, value }
                if node == *self.name() && self.local.alone_state().is_some() =>
            {
                self.local.dampened.forget(&node, &name);
                self.local.set_own_attribute(&name, value);
                self.local.out.reply(client, Response::Done);
            }
            Request::DampenedAttribute {
                node,
                name,
                value,
                delay_ms,
            } => {
                let due_ms = self.local.facts.ms().saturating_add(delay_ms);
                self.local.dampened.dampen(node, name, value, due_ms);
                self.local.out.reply(client, Response::Done);
            }
            Request::Fence {
                target,
                action,
                timeout_ms,
                origin,
            } if self.local.takes_fence_request(&target) => {
                let action = match self.local.facts.access().requested_action(&target, &action) {
                    Ok(action) => action,
                    Err(text) => {
                        return self
                            .local
                            .out
                            .reply(client, refused(RefusalKind::Fencing, text));
                    }
                };
                let wish = FenceRequest {
                    target,
                    action,
                    timeout_ms,
                    origin,
                };
                self.local.fence_for(client, wish);
            }
            Request::ResumeFencing { node, origin } if self.local.ends_pauses_alone() => {
                self.local.end_pauses(client, node.as_ref(), &origin);
            }
            Request::ReportLeftOff { by, node, failure } if by == *self.name() => {
                self.local.report_left_off(&node, failure);
                self.local.out.reply(client, Response::Done);
            }
            // The coordinator can pass a report on to the node that has made it only as an attribute.
            Request::ReportLeftOff { by, node, failure } => {
                let (name, value) = reports::left_powered_off_attribute(&node, failure);
                self.client(
                    client,
                    Request::Attribute {
                        node: by,
                        name,
                        value,
                    },
                );
            }
            Request::Leave => self.wants_to_leave(client),
            Request::Stay => {
                self.stay("on request");
                self.local.out.reply(client, Response::Done);
            }
            request => {
                if let Some(refusal) = self.local.facts.refusal_for_other_side(&request) {
                    return self.local.out.reply(client, refusal);
                }
                match &request {
                    Request::ConfirmDown { target, origin }
                        if self.local.takes_word_for_moved_disk(target, origin)
                            || self.local.takes_word(target, origin) =>
                    {
                        let response = Response::Done;
                        return self.local.out.reply(client, response);
                    }
                    Request::TakeOver { origin } => {
                        if let Some(text) = self.local.obstacle_to_takeover() {
                            let response = refused(RefusalKind::Other, text);
                            return self.local.out.reply(client, response);
                        }
                        self.local.take_over_for(origin);
                    }
                    _ => {}
                }
                self.open_request(Some(client), request);
            }
        }
    }

    /// Sends a request to the coordinator, and resends it until it is answered.
    pub(crate) fn open_request(&mut self, client: Option<ClientId>, request: Request) {
        if let Request::Attribute { node, name, .. } = &request {
            self.local.dampened.forget(node, name);
        }
        let id = self
            .local
            .requests
            .open(self.local.facts.roster(), client, request);
        self.carry(id);
    }

    pub(crate) fn dampened_tick(&mut self) {
        for request in self.local.dampened.take_due(self.local.facts.ms()) {
            match request {
                Request::Attribute { node, name, value }
                    if node == *self.name() && self.local.alone_state().is_some() =>
                {
                    self.local.set_own_attribute(&name, value);
                }
                request => self.open_request(None, request),
            }
        }
    }

    /// Sends an open request, or resends it.
    pub(super) fn carry(&mut self, id: u64) {
        let target = self.local.facts.whom_to_ask();
        let request_id = self.local.requests.request_id(id);
        let me = self.local.facts.me().clone();
        let Some(request) =
            self.local
                .requests
                .note_sent(self.local.facts.roster(), id, target.clone())
        else {
            return;
        };
        let Some((_, name)) = target else {
            let Local {
                quarantine,
                facts,
                out,
                ..
            } = &mut self.local;
            return quarantine.repair(facts.quarantine_context(), request_id, &request, out);
        };
        if name == me {
            let origin = Origin {
                node: me,
                id,
                request_id,
            };
            if let Some(mut lead) = self.leading() {
                lead.work_on(origin, request);
            }
        } else {
            self.local.out.send(
                &name,
                Message::Forward {
                    id,
                    request_id,
                    request,
                },
            );
        }
    }

    pub(crate) fn requests_tick(&mut self) {
        let ms = self.local.facts.ms();
        let target = self.local.facts.whom_to_ask();
        for id in self.local.requests.due(ms, target.as_ref()) {
            if self.local.grants_own_attribute(id) {
                continue;
            }
            if self.local.requests.asks_in_vain(
                self.local.facts.request_timeout_context(),
                id,
                self.local.alone_state(),
            ) {
                let text = format!(
                    "{} has no quorum and cannot reach a coordinator",
                    self.local.facts.me()
                );
                self.local.finish(id, refused(RefusalKind::NoQuorum, text));
                continue;
            }
            self.local
                .requests
                .extend_while_fencing(self.local.facts.request_timeout_context(), id);
            if self.local.requests.has_timed_out(ms, id) {
                if broken::is(Breakage::AskersAreForgotten) {
                    self.local.requests.close(id);
                    continue;
                }
                let text = "timed out waiting for a coordinator; the request may still take effect";
                let kind = if target.is_some() {
                    RefusalKind::TimedOut
                } else {
                    RefusalKind::NoQuorum
                };
                self.local.finish(id, refused(kind, text));
            } else {
                self.carry(id);
            }
        }
    }

    pub(super) fn wants_to_leave(&mut self, client: ClientId) {
        self.local.leavers.add(self.local.facts.leaving(), client);
        self.local.facts.exiting |= self.local.may_go_unasked();
        if self.local.facts.exiting {
            return;
        }
        let since = self.local.facts.now.wall_s.max(1).to_string();
        self.local.set_attribute("shutdown", Some(since));
        self.mark_dirty("this node is leaving");
    }

    /// The caller no longer waits. When the last caller that asked this node to leave has gone, the node stays.
    pub(crate) fn client_gone(&mut self, client: ClientId) {
        self.local.requests.gone(client);
        self.local.lock_watchers.forget(client);
        if self.local.leavers.withdraw(client) {
            self.stay("the request to leave was withdrawn");
        }
    }

    pub(super) fn stay(&mut self, why: &str) {
        if !self.local.facts.exiting && self.local.facts.is_leaving(self.local.facts.me()) {
            let text = format!("{} is no longer leaving: {why}", self.local.facts.me());
            self.local.out.log(Severity::Info, text);
            self.local.set_attribute("shutdown", None);
            self.local.publish(Attribute::Departs(false));
            self.mark_dirty("this node stays");
        }
    }
}
