//! Clusters that have to go on without a voter: the troubles that lead there, and what the shell does about generations.

use crate::{
    actual_events::ActualEvent,
    admin::{Step, offered_lifts},
    character::Twist,
    clients::values,
    configuration::change,
    faults::Undo,
    host::{Daemon, Lost, Power},
    raft::Wire,
    world::{Event, World},
};
use cib::Element;
use crmd_core::{generation, input::Input};
use protocol::{
    fencing::FenceOrder,
    ids::{RaftId, Term},
    view::Concern,
};

/// A step on the way to a majority without its voters.
#[derive(Clone, Debug)]
pub(crate) enum Outage {
    /// This machine leaves in order, or loses its power, and stays away.
    Goes(usize),
    /// The machines that went boot again, but do not reach these, which have served meanwhile.
    Turns(Vec<usize>),
}

impl Daemon {
    /// Returns whether a message reaches this daemon's Raft.
    pub(crate) fn admits(&self, from: RaftId, wire: &Wire) -> bool {
        let founds = matches!(wire, Wire::Vote { pre: false, .. })
            && self.core.supported_founder() == Some(from);
        !self.is_disk_hung
            && (founds || !generation::is_foreign(self.raft.store().term, wire.term()))
    }
}

impl World<'_> {
    /// Lets a majority of the machines go one after the other, and come back without the rest.
    pub(crate) fn plan_outage(&mut self) {
        let count = self.universe.nodes;
        let (mut rest, mut at_ms) = (Vec::from_iter(0..count), 0);
        let kept = 1 + self.rng.index(((count - 1) / 2).max(1));
        let pause_ms = if self.rng.chance(200) {
            100
        } else {
            24_000 / (count - kept) as u64
        };
        while rest.len() > kept {
            let node = rest.remove(self.rng.index(rest.len()));
            self.after(at_ms, Event::Outage(Outage::Goes(node)));
            at_ms += pause_ms;
        }
        if self.rng.chance(300) {
            rest.iter()
                .for_each(|node| self.after(at_ms, Event::Outage(Outage::Goes(*node))));
        }
        self.after(at_ms + 6_000, Event::Outage(Outage::Turns(rest)));
    }

    pub(crate) fn outage(&mut self, step: Outage) {
        match step {
            Outage::Goes(node) => {
                self.hosts[node].away = true;
                match self.rng.chance(700) {
                    true => self.ask_to_leave(node),
                    false => self.power_off(node, "power loss"),
                }
            }
            Outage::Turns(rest) => self.turn(&rest),
        }
    }

    fn turn(&mut self, rest: &[usize]) {
        let (count, fate) = (self.universe.nodes, self.rng.below(3));
        let (machines, mut side) = (self.universe.machines(), rest.to_vec());
        self.add_remotes(&mut side);
        let pairs = (0..machines).flat_map(|a| (0..machines).map(move |b| (a, b)));
        let ways = pairs
            .filter(|(a, b)| side.contains(a) != side.contains(b))
            .collect();
        let lasts_ms = self.rng.range(10_000, 60_000);
        self.note(None, format_args!("{rest:?} are cut off for {lasts_ms} ms"));
        self.cut_all(ways, lasts_ms);
        for node in 0..count {
            let was_away = std::mem::take(&mut self.hosts[node].away);
            if (was_away || fate > 0) && self.hosts[node].power == Power::On {
                self.power_off(node, "blackout");
            }
            if fate == 2 && rest.contains(&node) {
                self.hosts[node].lost = Some(Lost::Dead);
                self.power_off(node, "for good");
            }
            let after_ms = self
                .rng
                .below(if rest.contains(&node) { 30_000 } else { 3_000 });
            self.after(after_ms, Event::Undo(Undo::SwitchOn(node)));
        }
    }

    /// Lets the disk of a node hang until it boots or is repaired, and has that node fenced.
    pub(crate) fn hang_disk(&mut self) {
        let node = self.victim();
        if let Some(daemon) = self.hosts[node].daemon.as_mut() {
            daemon.is_disk_hung = true;
            let (epoch, trouble) = (daemon.epoch, Some("the disk hangs".to_owned()));
            self.after(
                1_000,
                Event::ForDaemon {
                    node,
                    epoch,
                    input: Input::Storage { trouble },
                },
            );
            for at_ms in [3_000, 20_000, 40_000] {
                self.after(at_ms, Event::FenceIfHung(node));
            }
        }
    }

    /// Lets a disk work again. If nothing else has gone wrong, its node should have been fenced instead, except in
    /// maintenance mode (safety.md, 15).
    pub(crate) fn repair_disk(&mut self, node: usize) {
        let (now, may_be_fenced) = (self.now, !self.is_in_maintenance(node));
        let Some(daemon) = self.hosts[node].daemon.as_mut().filter(|d| d.is_disk_hung) else {
            return;
        };
        if self.universe.twist == Twist::HungDisk && self.universe.faults == 0 && may_be_fenced {
            return;
        }
        daemon.is_disk_hung = false;
        for (proposal, term, entry) in std::mem::take(&mut daemon.unwritten) {
            daemon.raft.propose(now, proposal, term, entry);
        }
        // The core may have asked for an election meanwhile.
        daemon.raft.campaign(now);
        self.input(node, Input::Storage { trouble: None });
    }

    /// Replaces a node's log by that of another, and restarts its daemon.
    pub(crate) fn adopt_log(&mut self, node: usize, from: &str, term: Term) {
        let source = self
            .index(from)
            .filter(|from| self.hears(node, *from) && !self.hosts[*from].deaf)
            .filter(|from| self.accept_each_other(node, *from));
        let Some(mut copy) = source
            .map(|from| self.hosts[from].log().clone())
            .filter(|log| log.term == term)
        else {
            return;
        };
        let own = self.hosts[node].log();
        let is_foreign = generation::is_foreign(own.term, copy.term);
        if !is_foreign && copy.last() <= own.last() {
            return;
        }
        if !is_foreign && copy.term <= own.term {
            (copy.term, copy.voted) = (own.term, own.voted);
        }
        if is_foreign {
            self.set_aside(node, &copy);
        }
        self.note(Some(node), format_args!("adopts the log of {from}"));
        self.end_daemon(node, true);
        let host = &mut self.hosts[node];
        if is_foreign {
            let own = host.store.state();
            host.carried = own.carried_into(&copy.state(), host.carried.as_deref());
        }
        host.store = copy;
    }

    /// Tells the checkers which of the clients' values a node reports when it gives way to this log.
    pub(crate) fn set_aside(&mut self, node: usize, winner: &crate::raft::Store) {
        let (own, theirs) = (self.hosts[node].log().state(), winner.state());
        let (lost, won) = (
            own.changes_missing_from(&theirs),
            theirs.changes_missing_from(&own),
        );
        let (own, theirs) = (values(&own.cib), values(&theirs.cib));
        // Deleting a value that only the other side has written leaves nothing to report.
        let is_theirs =
            |key: &String| names(won.as_ref(), key) && own.iter().all(|(other, _)| other != key);
        let keys = own.iter().chain(&theirs).map(|(key, _)| key.clone());
        let keys = keys.filter(|key| names(lost.as_ref(), key) || is_theirs(key));
        self.tell(ActualEvent::SetAside(keys.collect()));
    }

    /// A machine that never returns still has what only it knew, and would report that.
    pub(crate) fn set_aside_on_lost_machines(&mut self) {
        let Some(winner) = self
            .hosts
            .iter()
            .find(|h| h.serves())
            .map(|h| h.log().clone())
        else {
            return;
        };
        for node in Vec::from_iter(self.members()) {
            if self.hosts[node].lost.is_some()
                && generation::is_foreign(self.hosts[node].log().term, winner.term)
            {
                self.set_aside(node, &winner);
            }
        }
    }

    /// Returns the nodes about which working ones have a concern of this kind.
    pub(crate) fn concerned(&self, kind: &str) -> Vec<usize> {
        let at_work = self.hosts.iter().filter(|h| h.serves());
        let views = at_work.filter_map(|h| Some(h.daemon.as_ref()?.core.view(h.now(self.now))));
        let concerns = views
            .flat_map(|view| view.concerns)
            .filter(|c| c.kind == kind);
        concerns.filter_map(|c| self.index(&c.node)).collect()
    }

    /// Lets the administrator lift the holds that the status shows for machines that are lost for good, or whose records are.
    pub(crate) fn allow_promotions(&mut self) {
        if !self.healed || !self.steps.is_empty() {
            return;
        }
        let leader = self.hosts.iter().filter(|h| h.serves() && h.coordinates());
        let views = leader.filter_map(|h| Some(h.daemon.as_ref()?.core.view(h.now(self.now))));
        let mut concerns: Vec<Concern> = views.flat_map(|view| view.concerns).collect();
        let is_lost = |node: &str| {
            self.index(node)
                .is_some_and(|n| self.hosts[n].lost.is_some() || self.hosts[n].has_lost_records)
        };
        // If every copy is held, the concern names no node whose return would help.
        let is_disk_lost = self.hosts.iter().any(|h| h.has_lost_records);
        concerns.retain(|c| {
            is_lost(&c.node)
                || c.next.contains("is no longer a member")
                || is_disk_lost && c.next.starts_with("compare the copies")
        });
        for id in offered_lifts(&concerns) {
            self.statistics.interventions += 1;
            let request = change(
                "delete",
                "constraints",
                format!(r#"<rsc_location id="{id}"/>"#),
            );
            self.steps.push_back(Step::Ask(request));
        }
    }

    /// Returns whether the configuration of a running daemon has maintenance mode.
    pub(crate) fn is_in_maintenance(&self, node: usize) -> bool {
        let daemon = self.hosts[node].daemon.as_ref();
        daemon.is_some_and(|d| scheduler::Options::of(d.core.configuration(), 0).maintenance)
    }

    /// Checks an order of members that go on without their voters against the newest log among them.
    pub(crate) fn check_maintenance(&mut self, by: usize, order: &FenceOrder) {
        let side = self
            .side_of(by)
            .into_iter()
            .filter(|n| self.hosts[*n].daemon.is_some());
        let side = side
            .filter(|n| *self.hosts[*n].name != *order.target && self.accept_each_other(by, *n));
        let newest = side.max_by_key(|n| self.hosts[*n].log().last());
        // After a boot, a node may not have applied the end of its log.
        let is_in_log = |node: usize| {
            scheduler::Options::of(&self.hosts[node].log().state().cib, 0).maintenance
        };
        if order.intent.contains("-absent-")
            && order.action != "on"
            && newest.is_some_and(|node| self.is_in_maintenance(node) || is_in_log(node))
        {
            self.tell(ActualEvent::FencedInMaintenance(order.target.clone()));
        }
    }
}

/// Returns whether a patch mentions an id.
fn names(patch: Option<&Element>, id: &str) -> bool {
    let xml = patch.map(Element::to_xml_compact).unwrap_or_default();
    xml.contains(&format!("\"{id}\"")) || xml.contains(&format!("'{id}'"))
}

#[cfg(test)]
mod tests {
    use crate::{
        character::{Twist, Wish},
        run::{Manner, run},
        trace::Keep,
    };

    #[test]
    fn one_of_two_nodes_is_fenced_although_its_disk_hangs() {
        let wish = Wish {
            nodes: Some(2),
            twist: Some(Twist::HungDisk),
            ..Wish::default()
        };
        let manner = Manner {
            wish,
            keep: Keep::Nothing,
            broken: None,
        };
        let outcomes = (0..12).map(|seed| run(seed, &scheduler::schedule_with_causes, &manner));
        // Only in these is the disk never repaired.
        let hung: Vec<_> = outcomes.filter(|o| o.statistics.faults == 1).collect();
        assert!(hung.len() >= 3);
        for outcome in hung {
            assert_eq!(outcome.violation, None, "seed {}", outcome.seed);
            assert!(outcome.statistics.fencings > 0, "seed {}", outcome.seed);
        }
    }
}
