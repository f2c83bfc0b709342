//! Lets machines join, and removes them.

use crate::{
    actual_events::ActualEvent,
    certificates::{Credentials, shows},
    checkers::CONVERGENCE_BOUND_MS,
    host::{Power, Standing},
    world::World,
};
use crmd_core::{
    entry::Member,
    request::{RefusalKind, Request, Response},
};
use std::sync::Arc;

/// How long a newcomer waits for the list of the member through which it has joined.
const FIRST_LIST_MS: u64 = 5_000;
/// A machine that was switched off is confirmed after this time, when nobody counts it as heard any more.
const SILENT_MS: u64 = 3_000;

impl World<'_> {
    /// Switches a machine off, gets a token, empties the disk, and joins. The machine stays off.
    pub(super) fn install(&mut self, node: usize) -> Option<()> {
        self.unplug(node);
        let via = self.quorate()?;
        let (key, [token, join]) = self.join_requests(node);
        self.call(via, token)?;
        self.wipe(node);
        let answer = self.call_about(node, via, join)?;
        self.finish_join(node, via, answer, key)
    }

    /// Stores what a machine gets from the member that has let it in.
    pub(super) fn finish_join(
        &mut self,
        node: usize,
        via: usize,
        answer: Response,
        key: String,
    ) -> Option<()> {
        let Response::Joined { member, .. } = answer else {
            return None;
        };
        self.take_identity(node, member, key);
        self.until(FIRST_LIST_MS, |world| {
            let daemon = world.hosts[via].daemon.as_ref();
            daemon.is_some_and(|d| shows(d.core.replicated(), &world.hosts[node]))
        });
        self.hosts[node].credentials.first = Some(Arc::new(self.hosts[via].log().state()));
        Some(())
    }

    /// Returns a new key for a machine, and the requests that make a token and join with it.
    pub(crate) fn join_requests(&mut self, node: usize) -> (String, [Request; 2]) {
        let number = self.fresh();
        self.numbered_join(node, number)
    }

    /// Does the same for the token with this number.
    pub(crate) fn numbered_join(&self, node: usize, number: u64) -> (String, [Request; 2]) {
        let mark = if self.hosts[node].is_remote() {
            cib::remote::TOKEN_MARK
        } else {
            ""
        };
        let digest = format!("token-{number}{mark}");
        let (old, key) = (&self.hosts[node].member, format!("key-{digest}"));
        let join = Request::Join {
            digest: digest.clone(),
            node: old.node.clone(),
            addresses: old.addresses.clone(),
            ports: old.ports,
            key: key.clone(),
            witness: self.universe.is_witness(node),
        };
        let valid_s = 3_600;
        (key, [Request::MakeToken { digest, valid_s }, join])
    }

    /// Gives a machine the identity under which it has joined.
    pub(crate) fn take_identity(&mut self, node: usize, member: Member, key: String) {
        let host = &mut self.hosts[node];
        // Its lives count from 1 again.
        self.ended_lives
            .retain(|(_, name, _), _| *name != host.name);
        host.former_ids.push(host.member.raft_id);
        (host.member, host.standing) = (member, Standing::Member);
        host.credentials = Credentials {
            key,
            ..Credentials::default()
        };
    }

    pub(super) fn depart(&mut self, node: usize) -> Option<()> {
        self.call(node, Request::departure(self.hosts[node].name.clone()))?;
        self.hosts[node].away = true;
        self.ask_to_leave(node);
        Some(())
    }

    pub(super) fn remove(&mut self, node: usize) -> Option<()> {
        let via = self.members().find(|n| *n != node && self.is_quorate(*n))?;
        if self.could_absent_undo_removal(via, node) {
            return None;
        }
        let name = self.hosts[node].name.clone();
        let done = self.call_about(node, via, Request::RemoveMember { node: name });
        let is_refused =
            matches!(&self.answer, Some(Response::Refused(r)) if r.kind == RefusalKind::Other);
        if !is_refused && self.hosts[node].is_member() {
            self.give_up_disk(node);
            self.hosts[node].standing = match done {
                Some(_) => Standing::Removed,
                None => Standing::PerhapsRemoved,
            };
        }
        done.map(drop)
    }

    /// Returns whether `systole cluster leave` refuses, because most members are away. This administrator never forces it.
    fn could_absent_undo_removal(&self, via: usize, node: usize) -> bool {
        let host = &self.hosts[via];
        host.daemon.as_ref().is_some_and(|daemon| {
            let view = daemon.core.view(host.now(self.now));
            let mut away = view.members.iter().filter(|m| m.life > 0 && !m.is_here());
            view.continues_without_voters == Some(true)
                && 2 * away.clone().count() > view.members.len()
                && away.any(|m| m.node == self.hosts[node].name)
        })
    }

    /// Returns whether the administrator would remove a member: it does not serve, two nodes remain, and they have its data.
    pub(super) fn is_dispensable(&self, node: usize) -> bool {
        let stays = |n: &usize| *n != node && self.hosts[*n].standing == Standing::Member;
        let rest = self.members().filter(stays);
        let rest = rest.filter(|n| !self.universe.is_witness(*n));
        !self.is_quorate(node)
            && rest.count() >= 2
            && self.is_data_elsewhere(node)
            && self.may_lose_disk(node)
    }

    /// Sends a request about a machine. If the refusal asks to confirm that the machine is off, and it is, does so and tries again.
    fn call_about(&mut self, node: usize, via: usize, request: Request) -> Option<Response> {
        let answer = self.call(via, request.clone());
        let asks = matches!(&self.answer, Some(Response::Refused(r)) if r.text.contains("stonith_admin --confirm"));
        if !asks || self.hosts[node].power == Power::On {
            return answer;
        }
        self.unplug(node);
        self.until(SILENT_MS, |_| false);
        self.confirm_off(via, node)?;
        self.call(via, request)
    }

    /// Tells a node that a machine is off, which is true.
    pub(crate) fn confirm_off(&mut self, via: usize, off: usize) -> Option<Response> {
        let place = self.hosts[off].place();
        let (target, origin) = (place.0.clone(), "root/sim".to_owned());
        self.tell(ActualEvent::ProvenDown(place));
        self.call(via, Request::ConfirmDown { target, origin })
    }

    /// Switches the members on, and the other machines off.
    pub(crate) fn bring_up_members(&mut self) {
        for node in 0..self.hosts.len() {
            match self.hosts[node].standing {
                Standing::Member | Standing::PerhapsRemoved => self.bring_up(node),
                _ => self.unplug(node),
            }
        }
    }

    /// After the repairs, repeats the joins that have failed, and looks up what has become of removals without an answer. Returns
    /// whether there was anything to do.
    pub(crate) fn complete_chores(&mut self) -> bool {
        self.until(CONVERGENCE_BOUND_MS, |world| {
            world.members().all(|n| world.hosts[n].daemon.is_some())
        });
        let has_introduced = self.introduce_strangers();
        let is_open = |world: &Self, node: usize| {
            [Standing::Wiped, Standing::PerhapsRemoved].contains(&world.hosts[node].standing)
        };
        let open = Vec::from_iter((0..self.hosts.len()).filter(|n| is_open(self, *n)));
        let end_ms = self.now + CONVERGENCE_BOUND_MS;
        while open.iter().any(|n| is_open(self, *n)) && self.now < end_ms && self.tick() {
            for node in &open {
                self.complete_chore(*node);
            }
        }
        has_introduced || !open.is_empty()
    }

    /// Enters the members for which nobody can vouch in the file of each node that needs it, and restarts that node.
    fn introduce_strangers(&mut self) -> bool {
        let mut has_introduced = false;
        for node in Vec::from_iter(self.members()) {
            let strangers = self.strangers_to(node);
            if !strangers.is_empty() {
                self.hosts[node].credentials.introduced.extend(strangers);
                self.crash_daemon(node, "restarted with members that a person has introduced");
                *self.statistics.chores.entry("introduce").or_default() += 1;
                has_introduced = true;
            }
        }
        has_introduced
    }

    fn complete_chore(&mut self, node: usize) -> Option<()> {
        match self.hosts[node].standing {
            Standing::Wiped => {
                for (via, off) in self.confirmations() {
                    if off == node {
                        self.confirm_off(via, off);
                    }
                }
                if self.quorate().is_none() && self.members().count() == 1 {
                    return self.reimage(node);
                }
                self.quorate()?;
                self.install(node)?;
                self.bring_up(node);
            }
            Standing::PerhapsRemoved => {
                let via = self
                    .quorate()
                    .filter(|_| self.members().all(|n| self.hosts[n].daemon.is_some()))?;
                self.call(via, Request::WaitIdle)?;
                self.hosts[node].standing = Standing::Member;
                if !shows(&self.hosts[via].log().state(), &self.hosts[node]) {
                    self.hosts[node].standing = Standing::Removed;
                    self.unplug(node);
                }
            }
            _ => {}
        }
        Some(())
    }
}
