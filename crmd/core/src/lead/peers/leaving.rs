//! How a member leaves: its resources are stopped, the log records that it left, then its daemon exits (safety.md, 14).
//!
//! If the others have no quorum without it, it stays until the log records the same about them. Their daemons run on, and are
//! admitted again when a majority is back. Until then they can be switched off, and nobody has to fence them.

use crate::{
    command::{ProposalId, Severity},
    entry::Entry,
    history,
    lead::{Lead, fencing::postponement, log::proposals::Purpose, peers::voters},
    member::{cycle::renamed, lockspaces},
    message::OrderKind,
};
use cib::Element;
use protocol::{
    action::without_instance,
    electorate::Majority,
    ids::{NodeName, RaftId},
};

impl Lead<'_> {
    /// Lets members leave once everything they ran is stopped.
    pub(in crate::lead) fn leavers(&mut self) {
        self.review_departures();
        let now_ms = self.local.facts.ms();
        // While another node cannot be fenced, no decision is ever complete: a member without resources may leave all
        // the same.
        let holds = self.local.backoff.ends_ms().any(|end_ms| end_ms > now_ms);
        let is_booting = |node| self.local.boots.left_ms(&self.local.facts.proofs(), node) > 0;
        let holds = holds || self.local.facts.state.members.keys().any(is_booting);
        let fencing = (!self.c.fencing.is_empty() || holds) && self.has_heard_the_living();
        let quiet = fencing || self.rests();
        let members = self.local.facts.state.members.keys();
        let leaving: Vec<NodeName> = members
            .filter(|n| self.local.facts.is_leaving(n))
            .cloned()
            .collect();
        let ends_quorum = self.c.full_stop.ends_quorum();
        for name in leaving {
            if postponement::must_stay_to_finish_fencing(&name, self.local, &self.c.fencing) {
                continue;
            }
            match ends_quorum {
                true => self.last_leaver(&name, quiet),
                false => self.leaver(&name, quiet || self.is_relieved(&name)),
            }
        }
        if ends_quorum && quiet {
            for name in self.idle_minority() {
                self.record_leave(&name, "waits for a quorum");
            }
        }
    }

    /// Whether all that is left to do is for resources that have never run on a node.
    fn is_relieved(&self, name: &NodeName) -> bool {
        if !self.c.queries.is_settled() || !self.c.planner.is_carried_out() {
            return false;
        }
        let unfinished = self.c.planner.unfinished_resources();
        let histories = self.local.facts.status_of(name).map(|k| k.resources.iter());
        let is_probe = |entry: &Element| entry.attr("operation") == Some("monitor");
        histories.into_iter().flatten().all(|(resource, history)| {
            !unfinished.contains(without_instance(resource)) || history.children().all(is_probe)
        })
    }

    /// Decides again, because the quorum is about to end, or no longer.
    pub(in crate::lead) fn note_end_of_quorum(&mut self) {
        let text = match self.c.full_stop.ends_quorum() {
            true => format!(
                "the nodes that stay are no majority: following no-quorum-policy={} before the others leave",
                self.local.facts.options.no_quorum
            ),
            false => "a majority of the nodes is staying again".to_owned(),
        };
        self.log(Severity::Warning, text);
        self.c.dirty("a leave decides on the quorum");
    }

    /// The active nodes that stay, and on which nothing runs that the cluster manages. Nodes that ignore the quorum go on instead.
    fn idle_minority(&self) -> Vec<NodeName> {
        let members = self.local.facts.state.members.iter();
        let idle = members.filter(|(name, m)| {
            m.is_active()
                && !self.local.facts.is_leaving(name)
                && !self.local.facts.is_witness(name)
                && !self.local.facts.quorum().ignores_quorum()
                && !self.local.facts.state.lockspaces.keep(name)
                && self.has_finished(name)
        });
        idle.map(|(name, _)| name.clone()).collect()
    }

    /// Lets a member leave that takes the quorum along. It exits only when nothing more is to be committed.
    fn last_leaver(&mut self, name: &NodeName, quiet: bool) {
        let (is_me, members) = (
            name == self.local.facts.me(),
            &self.local.facts.state.members,
        );
        let is_active = |node: &NodeName| members.get(node).is_some_and(|m| m.is_active());
        let mut leavers = members
            .keys()
            .filter(|node| self.local.facts.is_present(node) && self.local.facts.is_leaving(node));
        if is_active(name) {
            // A coordinator that stays can tell the others what was committed last.
            if quiet && self.has_finished(name) && (!is_me || self.successors().is_empty()) {
                self.record_leave(name, "is leaving");
            }
        } else if !quiet
            || !self.c.fencing.is_empty()
            || self.local.power_ons.is_ending_any()
            || leavers.clone().any(is_active)
            || !self.idle_minority().is_empty()
        {
            // Its vote is still needed.
        } else if is_me {
            self.local.facts.exiting |= leavers.all(|node| node == name);
        } else {
            self.dismiss(name);
        }
    }

    /// Lets the daemon of a member exit whose leave is committed.
    fn dismiss(&mut self, name: &NodeName) {
        if !self.c.proposals.is_being_admitted(name)
            && self.local.facts.membership.is_up(name)
            && self.once(name, "leave order")
        {
            self.order_leave(name);
        }
    }

    fn leaver(&mut self, name: &NodeName, quiet: bool) {
        let alone =
            self.local.facts.quorum().voter_names().len() == 1 && name == self.local.facts.me();
        let together = self.c.full_stop.is_on(&self.local.facts);
        let Some(member) = self.local.facts.state.members.get(name) else {
            return;
        };
        // Wait until every voter change that involves it is complete. Other nodes may still be given votes.
        let id = member.member.raft_id;
        let concerned = match together {
            true => self.c.full_stop.needs_votes(&self.local.facts),
            false => {
                self.c.voters.involves(&self.local.facts, id)
                    || self.needs_silent_voter(id)
                    || self.votes_on_removal(name, id)
            }
        };
        if !member.is_active() {
            if name == self.local.facts.me() {
                let is_here = |node| {
                    node != name
                        && self.local.facts.is_present(node)
                        && !self.local.facts.is_witness(node)
                };
                let is_last = together
                    && !concerned
                    && !self.local.facts.state.full_members().keys().any(is_here);
                self.local.facts.exiting |=
                    (alone || is_last) && !self.local.power_ons.is_ending_any();
            } else if !concerned {
                self.dismiss(name);
            }
            return;
        }
        let must_hand_over = name == self.local.facts.me()
            && !alone
            && !(together && self.local.facts.roster().is_last_member());
        if quiet && !must_hand_over && self.has_finished(name) {
            self.record_leave(name, "is leaving");
        }
    }

    /// Whether a node's vote is needed for its own removal, or for that of another member.
    fn votes_on_removal(&self, name: &NodeName, id: RaftId) -> bool {
        let facts = &self.local.facts;
        facts.quorum().keeps_votes()
            && facts.raft.may_vote(id)
            && (facts.leaving().departs(name) || self.c.full_stop.awaits_removal())
    }

    /// Whether the voters besides this one are a majority only with one that has fallen silent. If that has failed, the leaving
    /// node's vote is needed to fence it. The wait ends when it is heard again, or counts as lost.
    fn needs_silent_voter(&self, leaving: RaftId) -> bool {
        let is_heard = |id: &RaftId| *id != leaving && voters::is_heard(&self.local.facts, *id);
        let mut sets = self.local.facts.raft.voters.iter();
        self.local.facts.quorum().keeps_votes() && sets.any(|set| !Majority::holds(set, is_heard))
    }

    /// Commits that a member runs nothing that the cluster manages. `next` is what it does then, for people.
    pub(super) fn record_leave(&mut self, name: &NodeName, next: &str) {
        let member = self.local.facts.state.members.get(name);
        let Some(life) = member.and_then(|m| m.admitted.clone()) else {
            return;
        };
        if self.local.facts.state.lockspaces.keep(name) {
            // If the node reports no lockspace any more, its departure from the last one is about to be committed.
            let report = lockspaces::report_of(&self.local.facts, name);
            if report.is_none_or(|it| !it.spaces.is_empty()) && self.once(name, "stay") {
                let text = format!("{name} cannot leave, because it still uses the lock manager");
                self.log(Severity::Warning, text);
                let stay = OrderKind::SetAttribute {
                    name: "shutdown".to_owned(),
                    value: None,
                };
                self.order(name, stay, String::new(), None, None);
            }
            return;
        }
        if !self.once(name, "left") {
            return;
        }
        let detached = self.still_running(name);
        self.log(
            Severity::Info,
            format!("{name} has stopped all resources and {next}"),
        );
        let proposal = self.propose(Entry::Left {
            node: name.clone(),
            life,
            detached,
        });
        self.remember(proposal, Purpose::Left(name.clone()));
    }

    /// Whether everything on the node is known to be stopped, or left running on purpose.
    pub(super) fn has_finished(&self, name: &NodeName) -> bool {
        self.c.planner.has_finished_on(name) && self.runs_nothing_managed(name)
    }

    /// The same without regard to the actions that are planned there.
    pub(super) fn runs_nothing_managed(&self, name: &NodeName) -> bool {
        let histories = self.local.facts.status_of(name).map(|k| k.resources.iter());
        let mut histories = histories.into_iter().flatten();
        self.is_ready(name)
            && self.local.facts.unseen().on(name).next().is_none()
            && self
                .local
                .facts
                .statuses()
                .published(name)
                .arriving()
                .next()
                .is_none()
            && histories.all(|(resource, e)| {
                !history::is_pending(e)
                    && (!scheduler::history::is_running(e)
                        || self.c.planner.is_left_alone(name, resource))
            })
    }

    /// Ends the wait of a resource for a node that has left (`shutdown-lock`). The log keeps what waits, because the
    /// node itself is away. Returns the proposal, if the resource did wait.
    pub(in crate::lead) fn end_wait_for(
        &mut self,
        node: &NodeName,
        resource: &str,
    ) -> Option<ProposalId> {
        let member = self
            .local
            .facts
            .state
            .members
            .get(node)
            .filter(|m| m.left)?;
        let life = member.admitted.clone()?;
        if self.c.proposals.is_being_admitted(node) {
            // It is back: nothing waits for it any more.
            return None;
        }
        let ends = |xml: &String| {
            let left = history::read(None, xml);
            // What was left running there goes on to do so.
            let waits =
                left.attr(history::LOCKED).is_some() && !scheduler::history::is_running(&left);
            waits && left.id() == Some(resource)
        };
        let detached: Vec<String> = member
            .detached
            .iter()
            .filter(|xml| !ends(xml))
            .cloned()
            .collect();
        if detached.len() == member.detached.len() {
            return None;
        }
        let node = node.clone();
        Some(self.propose(Entry::Left {
            node,
            life,
            detached,
        }))
    }

    /// The histories of resources that still run there, or that wait for the node to come back (`shutdown-lock`),
    /// and the names of the others.
    fn still_running(&self, name: &NodeName) -> Vec<String> {
        let histories = self.local.facts.status_of(name).map(|k| k.resources.iter());
        let active = histories.into_iter().flatten().filter(|(_, e)| {
            scheduler::history::is_running(e) || e.attr(history::LOCKED).is_some()
        });
        let absent = self.local.facts.status_of(name).and_then(renamed::absent);
        active
            .map(|(_, e)| e.to_xml_compact())
            .chain(absent)
            .collect()
    }
}
