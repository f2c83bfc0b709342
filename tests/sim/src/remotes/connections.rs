//! The start of a connection, as `systole cluster connect` does it: it waits for its node, and invites one that has not joined.

use crate::{
    clients::Purpose,
    host::{Power, Standing},
    world::World,
};
use protocol::{action::AgentAction, request::Response};

/// The pause between two invitations.
const INVITES_AGAIN_MS: u64 = 1_000;

impl World<'_> {
    /// Returns whether the start of a connection on this member succeeds now.
    pub(crate) fn connects(&mut self, node: usize, action: &AgentAction) -> bool {
        let host = &self.hosts[node];
        let Some(daemon) = host.daemon.as_ref() else {
            return false;
        };
        let view = daemon.core.view(host.now(self.now));
        let is_guest = action.parameters.contains_key("CRM_meta_container");
        match view.members.iter().find(|m| *m.node == *action.resource) {
            Some(m) => m.state == "online" || !is_guest && m.life > 0 && m.state != "joining",
            None => {
                if let Some(to) = self.index(&action.resource) {
                    self.invite(node, to);
                }
                false
            }
        }
    }

    fn invite(&mut self, by: usize, to: usize) {
        let host = &mut self.hosts[to];
        let waits =
            host.standing == Standing::Uninvited && host.power == Power::On && host.supervised;
        if let Some(remote) = host
            .remote
            .as_mut()
            .filter(|r| waits && r.invited_until_ms <= self.now)
        {
            remote.invited_until_ms = self.now + INVITES_AGAIN_MS;
            let number = self.fresh();
            let (_, [token, _]) = self.numbered_join(to, number);
            self.ask_at(by, token, Purpose::Invitation(to, number));
        }
    }

    /// Lets an invited machine join once its token is recorded, and starts its daemon once it has joined.
    pub(crate) fn go_on_inviting(
        &mut self,
        by: usize,
        (to, number): (usize, u64),
        answer: &Response,
    ) {
        let (key, [_, join]) = self.numbered_join(to, number);
        match answer {
            _ if self.hosts[to].standing != Standing::Uninvited => {}
            Response::Joined {
                member, members, ..
            } => {
                self.take_identity(to, member.clone(), key);
                self.hosts[to].note_members(members);
                self.start_soon(to, 500);
            }
            _ => self.ask_at(by, join, Purpose::Invitation(to, number)),
        }
    }
}
