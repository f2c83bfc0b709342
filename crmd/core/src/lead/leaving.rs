//! How a member leaves: its resources are stopped, the log records that it left, then its daemon exits (safety.md, 14).

use super::{Lead, proposals::Purpose};
use crate::{
    command::{ProposalId, Severity},
    entry::Entry,
    history,
    ids::NodeName,
    member::cycle::renamed,
};

impl Lead<'_> {
    /// Lets members leave once everything they ran is stopped.
    pub(super) fn leavers(&mut self) {
        let now_ms = self.local.ms();
        let transition = self.c.planner.transition();
        let whole = transition.is_some_and(|t| t.is_over(&|_| true) && t.aborted().is_none());
        // While another node cannot be fenced, no decision is ever complete: a member without resources may leave all
        // the same.
        let holds = self.c.backoff.delays_any(now_ms);
        let is_booting = |node| self.local.boots.left_ms(&self.local.facts, node) > 0;
        let holds = holds || self.local.state.members.keys().any(is_booting);
        let fencing = self.c.queries.is_settled() && (!self.c.fencing.is_empty() || holds);
        let quiet =
            fencing || (self.c.queries.is_settled() && !self.c.planner.is_to_decide() && whole);
        let members = self.local.state.members.keys();
        let leaving: Vec<NodeName> = members
            .filter(|n| self.local.is_leaving(n))
            .cloned()
            .collect();
        for name in leaving {
            self.leaver(&name, quiet);
        }
    }

    fn leaver(&mut self, name: &NodeName, quiet: bool) {
        let alone = self.local.voter_names().len() == 1 && name == self.local.me();
        let together = self.c.full_stop.is_on(self.local);
        let Some(member) = self.local.state.members.get(name) else {
            return;
        };
        // Wait until every voter change that involves it is complete. Other nodes may still be given votes.
        let id = member.member.raft_id;
        let concerned = match together {
            true => self.c.full_stop.needs_votes(self.local),
            false => self.c.voters.involves(self.local, id),
        };
        if !member.is_active() {
            if name == self.local.me() {
                let is_here = |node| {
                    node != name && self.local.is_present(node) && !self.local.is_witness(node)
                };
                let is_last =
                    together && !concerned && !self.local.state.members.keys().any(is_here);
                self.local.facts.exiting |= alone || is_last;
            } else if !concerned
                && !self.c.proposals.is_being_admitted(name)
                && self.local.membership.is_up(name)
                && self.once(name, "leave order")
            {
                self.order_leave(name);
            }
            return;
        }
        let Some(life) = member.admitted.clone().filter(|_| member.is_active()) else {
            return;
        };
        if !quiet
            || (name == self.local.me() && !alone && !(together && self.local.is_last()))
            || !self.has_finished(name)
            || !self.once(name, "left")
        {
            return;
        }
        let detached = self.still_running(name);
        self.log(
            Severity::Info,
            format!("{name} has stopped all resources and is leaving"),
        );
        let proposal = self.propose(Entry::Left {
            node: name.clone(),
            life,
            detached,
        });
        self.remember(proposal, Purpose::Left(name.clone()));
    }

    /// Whether everything on the node is known to be stopped, or left running on purpose.
    fn has_finished(&self, name: &NodeName) -> bool {
        let transition = self.c.planner.transition();
        let histories = self.local.status_of(name).map(|k| k.resources.iter());
        let mut histories = histories.into_iter().flatten();
        transition.is_some_and(|t| !t.unfinished_nodes().contains(&**name))
            && self.is_ready(name)
            && self.local.unseen_on(name).next().is_none()
            && histories.all(|(resource, e)| {
                !history::is_pending(e)
                    && (!scheduler::history::is_running(e)
                        || self.c.planner.is_left_alone(name, resource))
            })
    }

    /// Ends the wait of a resource for a node that has left (`shutdown-lock`). The log keeps what waits, because the
    /// node itself is away. Returns the proposal, if the resource did wait.
    pub(super) fn end_wait_for(&mut self, node: &NodeName, resource: &str) -> Option<ProposalId> {
        let member = self.local.state.members.get(node).filter(|m| m.left)?;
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
        let histories = self.local.status_of(name).map(|k| k.resources.iter());
        let active = histories.into_iter().flatten().filter(|(_, e)| {
            scheduler::history::is_running(e) || e.attr(history::LOCKED).is_some()
        });
        let absent = self.local.status_of(name).and_then(renamed::absent);
        active
            .map(|(_, e)| e.to_xml_compact())
            .chain(absent)
            .collect()
    }
}
