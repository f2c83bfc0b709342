//! Lets machines join, and removes them.

use crate::{
    actual_events::ActualEvent,
    certificates::{CATCH_UP_MS, Credentials, shows},
    checkers::CONVERGENCE_BOUND_MS,
    host::{Power, Standing},
    world::World,
};
use protocol::{
    member::Member,
    request::{RefusalKind, Request, Response},
};
use std::sync::Arc;

/// How long a newcomer waits for the list of the member through which it has joined.
const FIRST_LIST_MS: u64 = 5_000;
/// A machine that was switched off is confirmed after this time, when nobody counts it as heard any more.
const SILENT_MS: u64 = 3_000;
/// After this time, the status of a node says that it is rejected, as in `crmd/src/rejection.rs`.
const REJECTED_MS: u64 = 10_000;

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
            key: key.clone(),
            node: old.node.clone(),
            addresses: old.addresses.clone(),
            ports: old.ports,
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
        self.call(
            node,
            Request::Depart {
                node: self.hosts[node].name.clone(),
            },
        )?;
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
                Standing::Member | Standing::PerhapsRemoved if !self.hosts[node].copy => {
                    self.bring_up(node)
                }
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
        if has_introduced {
            // Only a node that has caught up knows whether the strangers are members.
            self.until(CONVERGENCE_BOUND_MS, |world| world.quorate().is_some());
            self.until(2 * CATCH_UP_MS, |_| false);
        }
        self.take_out_the_rejected();
        let has_confirmed = self.confirm_lost_log().is_some();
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
        has_introduced || has_confirmed || !open.is_empty()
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

    /// Takes out each member whose status says that its keys and those of the only voter do not match, so that it can join again.
    /// That happens when one of them has gone on from a restored disk (safety.md, 34).
    fn take_out_the_rejected(&mut self) {
        for node in 0..self.hosts.len() {
            if self.until(REJECTED_MS, |w| !w.is_rejected(node)).is_none() {
                self.unplug(node);
                self.wipe(node);
                *self.statistics.chores.entry("rejoin").or_default() += 1;
            }
        }
    }

    /// Follows the advice of a node that waits for a member whose restored disk has no log: that one is switched off, confirmed and
    /// switched on again.
    fn confirm_lost_log(&mut self) -> Option<()> {
        let node = self.members().find(|n| {
            let host = &self.hosts[*n];
            host.has_lost_records && host.log().last().1 == 0
        })?;
        let advice = format!("{} is running but has lost its log", self.hosts[node].name);
        let adviser = |world: &Self| {
            let mut views = world.views();
            let found = views.find(|(_, v)| v.concerns.iter().any(|c| c.next.starts_with(&advice)));
            found.map(|(via, _)| via)
        };
        self.until(CONVERGENCE_BOUND_MS, |world| {
            world.quorate().is_some() || adviser(world).is_some()
        });
        let via = adviser(self)?;
        self.unplug(node);
        self.confirm_off(via, node);
        self.bring_up(node);
        Some(())
    }

    fn is_rejected(&self, node: usize) -> bool {
        // The node that serves stays. If none does, it is the one that may go on alone, or that has the newer data.
        let rank = |n: usize| {
            let (log, id) = (self.hosts[n].log(), self.hosts[n].member.raft_id);
            let votes_alone = log.config().1.is_quorum(|voter| voter == id);
            (votes_alone, self.is_quorate(n), log.last())
        };
        let stays = |peer: usize| {
            (self.hosts[peer].has_lost_records || self.hosts[node].has_lost_records)
                && self.hears(node, peer)
                && !self.accept_each_other(node, peer)
                && rank(peer).0
                && rank(peer) > rank(node)
        };
        self.hosts[node].standing == Standing::Member
            && !self.is_quorate(node)
            && self.members().any(stays)
    }

    /// Orders the takeover that the status advises, if the members that have run and still have their disks are no majority. Except
    /// in a pair, no rule lets them go on (safety.md, 33 and 43).
    fn take_over_without_a_majority(&mut self) -> Option<Response> {
        let via = self.advised_takeover()?;
        let state = self.hosts[via].daemon.as_ref()?.core.replicated();
        let has_run = |n: &usize| {
            let member = state.members.get(&self.hosts[*n].name);
            member.is_some_and(|m| m.admitted.is_some())
        };
        let (all, fit) = (state.members.len(), self.members().filter(has_run).count());
        if all <= 2 || 2 * fit > all {
            return None;
        }
        let origin = "root/sim".to_owned();
        let answer = self.call(via, Request::TakeOver { origin })?;
        *self.statistics.chores.entry("takeover").or_default() += 1;
        Some(answer)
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
                self.take_over_without_a_majority();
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
