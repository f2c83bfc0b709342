//! Requests from local callers: forwarded to the coordinator, and resent until answered.

use super::Node;
use crate::{
    broken::{self, Breakage},
    command::{Command, Severity},
    entry::FenceRecord,
    input::ClientId,
    lead::Origin,
    level::Level,
    member::takeover::FenceRequest,
    message::Message,
    request::{RefusalKind, Request, Response, refused},
    requests::Open,
};

/// Delay before an unanswered request is resent: the first and the longest; it doubles in between.
const RESEND_MS: [u64; 2] = [200, 1_600];

impl Node {
    pub(crate) fn client(&mut self, client: ClientId, mut request: Request) {
        if let Some(name) = request.node_mut()
            && let Some(member) = self.local.state.member_called(name)
        {
            *name = member.clone();
        }
        match request {
            Request::FenceHistory { target } => {
                let records = self.local.state.fencing_to_tell();
                let wanted = records.filter(|r| target.as_ref().is_none_or(|t| r.target == *t));
                let dated = wanted.map(|record| FenceRecord {
                    at_s: self.local.fencing_date_s(&record.intent, record.at_s),
                    ..record.clone()
                });
                let response = Response::FenceHistory(dated.collect());
                self.local.out.push(Command::Reply { client, response });
            }
            Request::FencingPauses => {
                let events = self.local.state.pauses.events.iter().cloned().collect();
                let response = Response::FencingPauses(events);
                self.local.out.push(Command::Reply { client, response });
            }
            Request::History => {
                let response = Response::History(self.local.history_of_cluster());
                self.local.out.push(Command::Reply { client, response });
            }
            Request::Tokens => {
                let mut tokens = self.local.state.token_views();
                for token in &mut tokens {
                    token.expires_s = self
                        .local
                        .token_end_s(&token.digest)
                        .unwrap_or(token.expires_s);
                }
                let response = Response::Tokens(tokens);
                self.local.out.push(Command::Reply { client, response });
            }
            Request::PrivateAttributes => {
                let response = Response::PrivateAttributes(self.local.private_attributes());
                self.local.out.push(Command::Reply { client, response });
            }
            Request::DampenedAttributes => {
                let response = Response::PrivateAttributes(self.local.dampened.waiting());
                self.local.out.push(Command::Reply { client, response });
            }
            // A monitor that reports about its own node needs nobody's consent, and does not wait.
            Request::Attribute { node, name, value }
                if node == *self.name() && self.local.alone_state().is_some() =>
            {
                self.local.dampened.forget(&node, &name);
                self.local.set_own_attribute(&name, value);
                let response = Response::Done;
                self.local.out.push(Command::Reply { client, response });
            }
            Request::DampenedAttribute {
                node,
                name,
                value,
                delay_ms,
            } => self.local.dampen(client, node, name, value, delay_ms),
            Request::Fence {
                target,
                action,
                timeout_ms,
                origin,
            } if self.local.fences_alone() && self.local.state.members.contains_key(&target) => {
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
            Request::CancelFencing { .. } if self.local.state.level() < Level::TWO => {
                let text = "a queued request can be cancelled only once every node is upgraded; it lapses when its node reboots";
                let response = refused(RefusalKind::Other, text);
                self.local.out.push(Command::Reply { client, response });
            }
            Request::Leave => self.wants_to_leave(client),
            Request::Stay => {
                self.stay("on request");
                let response = Response::Done;
                self.local.out.push(Command::Reply { client, response });
            }
            request => {
                match &request {
                    Request::ConfirmDown { target, origin }
                        if self.local.confirmed_by_person(target, origin) =>
                    {
                        let response = Response::Done;
                        return self.local.out.push(Command::Reply { client, response });
                    }
                    Request::TakeOver { origin } => {
                        if let Some(text) = self.local.obstacle_to_takeover() {
                            let response = refused(RefusalKind::Other, text);
                            return self.local.out.push(Command::Reply { client, response });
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
        let id = self.local.requests.next;
        self.local.requests.next += 1;
        let open = Open {
            client,
            request,
            deadline_ms: self.local.ms() + self.local.settings.request_timeout_ms,
            sent: None,
            reached: false,
            again_ms: self.local.ms(),
            pause_ms: RESEND_MS[0],
        };
        self.local.requests.open.insert(id, open);
        self.carry(id);
    }

    pub(crate) fn dampened_tick(&mut self) {
        for request in self.local.dampened.take_due(self.local.ms()) {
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
        let target = self.local.whom_to_ask();
        let ms = self.local.ms();
        let request_id = self.local.requests.request_id(id);
        let me = self.local.me().clone();
        let Some(open) = self.local.requests.open.get_mut(&id) else {
            return;
        };
        open.again_ms = ms + open.pause_ms;
        open.pause_ms = (2 * open.pause_ms).min(RESEND_MS[1]);
        let Some((term, name)) = target else {
            let request = open.request.clone();
            return self.local.repair(request_id, &request);
        };
        open.sent = Some((term, name.clone()));
        open.reached |= name != me && self.local.membership.is_up(&name);
        let request = open.request.clone();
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
            self.local.send(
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
        let ms = self.local.ms();
        let target = self.local.whom_to_ask();
        let moved = |o: &Open| target.is_some() && o.sent != target;
        let open = self.local.requests.open.iter();
        let due: Vec<u64> = open
            .filter(|(_, o)| o.again_ms <= ms || o.deadline_ms <= ms || moved(o))
            .map(|(id, _)| *id)
            .collect();
        for id in due {
            if self.local.grants_own_attribute(id) {
                continue;
            }
            if self.local.asks_in_vain(id) {
                let text = format!(
                    "{} has no quorum and cannot reach a coordinator",
                    self.local.me()
                );
                self.local.finish(id, refused(RefusalKind::NoQuorum, text));
                continue;
            }
            if self
                .local
                .requests
                .open
                .get(&id)
                .is_some_and(|o| o.deadline_ms <= ms)
            {
                if broken::is(Breakage::AskersAreForgotten) {
                    self.local.requests.open.remove(&id);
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
        self.local.requests.leaving.push(client);
        self.local.requests.left_alone_ms = self.local.ms() + self.local.settings.lease_ms;
        self.local.exiting |= self.local.may_go_unasked();
        if self.local.exiting {
            return;
        }
        let since = self.local.now.wall_s.max(1).to_string();
        self.local
            .own
            .set_attribute("shutdown", Some(since), &mut self.local.out);
        self.mark_dirty("this node is leaving");
    }

    /// The caller no longer waits. When the last caller that asked this node to leave has gone, the node stays.
    pub(crate) fn client_gone(&mut self, client: ClientId) {
        let wished = !self.local.requests.leaving.is_empty();
        self.local.requests.gone(client);
        if wished && self.local.requests.leaving.is_empty() {
            self.stay("the request to leave was withdrawn");
        }
    }

    pub(super) fn stay(&mut self, why: &str) {
        if !self.local.exiting && self.local.is_leaving(self.local.me()) {
            let text = format!("{} is no longer leaving: {why}", self.local.me());
            self.local.log(Severity::Info, text);
            self.local
                .own
                .set_attribute("shutdown", None, &mut self.local.out);
            self.mark_dirty("this node stays");
        }
    }
}
