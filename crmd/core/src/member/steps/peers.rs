//! Methods of `Local` that use the modules in `member::peers`. They publish this node's feature level, stall tolerance and quorum mode to
//! the other members, and let this node leave the cluster.

use crate::{
    attributes::Attribute,
    command::{Command, Severity},
    generation::is_foreign,
    history,
    member::{Facts, Local, Restraint, findings::Finding, peers::moved_disks},
    message::Message,
};
use cib::Element;
use protocol::{ids::NodeName, level::Level};
use std::collections::BTreeSet;

impl Local {
    /// Whether a message is ignored, because it is from a member's disk on another machine (safety.md, 1).
    pub(crate) fn is_from_moved_disk(&mut self, from: &NodeName, message: &Message) -> bool {
        let seen = for_moved_disks(&self.facts);
        let is_foreign = |term| is_foreign(self.facts.raft.term, term);
        let addresses = self.facts.peer_address_context();
        match message {
            // This node's log says nothing about another generation, or about a member whose join it lacks.
            Message::Position(position) if is_foreign(position.term) => false,
            Message::Beat(beat) if is_foreign(beat.term) => false,
            _ if self.greetings.is_replaced(addresses, from) => false,
            Message::Beat(beat) => {
                let is_ignored = self.moved_disks.ignores_beat(seen, from, beat);
                if is_ignored {
                    // Its other messages must not count as signs of life of the former machine.
                    self.facts.membership.greeted(from, &beat.stamp.life);
                }
                is_ignored
            }
            _ => self.moved_disks.ignores(seen, from),
        }
    }

    /// The other voters, except those that are heard only from such a machine. Those would get no quorum as the leader.
    pub(crate) fn other_possible_leaders(&self) -> BTreeSet<NodeName> {
        let (seen, mut voters) = (
            for_moved_disks(&self.facts),
            self.facts.quorum().voter_names(),
        );
        voters.retain(|node| node != self.facts.me() && !self.moved_disks.ignores(seen, node));
        voters
    }

    /// Forgets the moved disks that were heard before the log was read. Their next heartbeats are judged anew.
    pub(crate) fn forget_moved_disks(&mut self) {
        for node in self.moved_disks.mistaken(for_moved_disks(&self.facts)) {
            let addresses = self.facts.peer_address_context();
            if !self.greetings.is_replaced(addresses, &node) {
                self.facts.membership.forget_life(self.facts.ms(), &node);
            }
        }
    }

    /// Takes a person's word that the former machine of a moved disk is off, if the quorum that could record that may need the moved disk.
    pub(crate) fn takes_word_for_moved_disk(&mut self, node: &NodeName, who: &str) -> bool {
        let is_taken =
            !self.facts.has_lease() && self.moved_disks.accept(for_moved_disks(&self.facts), node);
        if is_taken {
            let text = format!(
                "{who} declared the former machine of {node} to be down: accepted, NOT verified"
            );
            self.out.log(Severity::Error, text);
        }
        is_taken
    }

    /// The moved disks that wait. Only the coordinator names them, unless there is no quorum.
    pub(super) fn waiting_moved_disks(&self) -> Vec<Finding> {
        match self.facts.leads.is_some() || !self.facts.has_lease() {
            true => self.moved_disks.concerns(for_moved_disks(&self.facts)),
            false => Vec::new(),
        }
    }

    /// Publishes the level that this daemon supports.
    pub(crate) fn tell_supported_level(&mut self) {
        self.publish(Attribute::Supports(
            Level::SUPPORTED,
            self.facts.identity.incarnation,
        ));
    }

    /// Announces a planned restart, so that the others do not treat this daemon as lost before the grace period for a
    /// crashed one is over.
    pub(crate) fn say_restarting(&mut self) {
        let back_in_ms = self.facts.settings.daemon_grace_ms;
        let peers: Vec<NodeName> = self
            .facts
            .membership
            .peers()
            .map(|(n, _)| n.clone())
            .collect();
        for peer in peers {
            self.out.send(&peer, Message::Restarting { back_in_ms });
        }
    }

    pub(crate) fn leave_if_done(&mut self) {
        if self.leavers.has_consent_lapsed(self.facts.leaving()) {
            self.publish(Attribute::Departs(false));
        }
        self.facts.exiting |= self.facts.is_leaving(self.facts.me()) && self.may_go_unasked();
        let obstacle = || crate::member::lockspaces::obstacle_to_leaving(&self.facts);
        if !self.leavers.answer(
            self.facts.leaving(),
            self.facts.exiting,
            obstacle,
            &mut self.out,
        ) {
            return;
        }
        // From now on, people may start and stop resources here by hand. When the node is back everything is probed
        // again, unless probes are disabled.
        let looked_for = self.facts.options.probes;
        // Only this history shows where a resource went that has not arrived yet.
        let stays = |e: &Element| {
            !looked_for && scheduler::history::is_running(e) || history::moved_to(e).is_some()
        };
        let left = |e: &Element| match stays(e) {
            true => Some(e.clone()),
            false => history::left(e),
        };
        let known = self.facts.own.status().resources.iter();
        let known: Vec<_> = known.map(|(n, e)| (n.clone(), left(e))).collect();
        for (name, left) in known {
            self.facts.own.set_resource(&name, left, &mut self.out);
        }
        // Attributes that last until the node leaves (failures, temporary standby, promotion scores) end here.
        let transient: Vec<String> = self.facts.own.status().attributes.keys().cloned().collect();
        // The log may still list this node in a lockspace that it has left without a quorum, and only its report can correct that.
        for name in transient
            .into_iter()
            .filter(|it| it != crate::attributes::LOCKS)
        {
            self.set_attribute(&name, None);
        }
        self.watchdog.stop(
            &self.facts.settings,
            self.facts.permits().has(Restraint::LifeEnded),
            &mut self.out,
        );
        let reason = format!("{} has left the cluster", self.facts.me());
        self.out.push(Command::Exit { reason });
    }

    /// Whether this node may exit without a coordinator's consent: it runs nothing, and has heard no coordinator for
    /// the length of a lease. A coordinator that is heard may be giving it a vote, and would wait for it. The others
    /// would see an admitted node that exits like this as lost, so it first waits for a coordinator as long as any
    /// request does.
    pub(crate) fn may_go_unasked(&self) -> bool {
        let facts = &self.facts;
        let member = facts.state.members.get(facts.me());
        let is_admitted = member.is_some_and(|m| m.is_active_in(&facts.identity.life));
        let wait_ms = match is_admitted {
            true => facts.settings.request_timeout_ms,
            false => 0,
        };
        let unheard = !facts.has_lease() && facts.ms() >= self.leavers.left_alone_ms() + wait_ms;
        let has_ended = facts.permits().has(Restraint::LifeEnded)
            && !crate::member::lockspaces::are_open(facts);
        // No coordinator admits a node while the level is too low, so none has to record that it leaves.
        let is_unknown = !facts.permits().may_manage()
            && facts.raft.has_started()
            && member.is_some()
            && !is_admitted;
        !facts.may_run_here() && (unheard || has_ended || is_unknown)
            || unheard
                && facts
                    .quorum()
                    .has_left_for_quorum(facts.me(), &facts.identity.life)
    }

    /// Puts the committed tolerance into effect.
    pub(crate) fn take_tolerance(&mut self) {
        self.facts.membership.tolerance = self.facts.state.tolerance();
    }

    /// Tells the coordinator which step of the tolerance this node has applied.
    pub(crate) fn tell_tolerance(&mut self) {
        self.publish(Attribute::Tolerance(self.facts.state.tolerance_index()));
    }

    /// Lets the tools know which quorum the cluster has, because its configuration need not say so.
    pub(crate) fn tell_quorum(&mut self) {
        let is_plain = self.facts.state.plain_majority;
        let is_still_pair = is_plain
            && self.facts.raft.has_started()
            && self.facts.state.full_members().len() > 2
            && !self.facts.quorum().keeps_votes();
        if self.told_quorum.replace((is_plain, is_still_pair)) != Some((is_plain, is_still_pair)) {
            self.publish(Attribute::PlainMajority(is_plain));
            self.publish(Attribute::KeepsVotes(is_still_pair.then_some(false)));
        }
    }
}

fn for_moved_disks(facts: &Facts) -> moved_disks::Observed<'_> {
    moved_disks::Observed {
        roster: facts.roster(),
        log: &facts.state,
    }
}
