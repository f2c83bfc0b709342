//! Messages, connections and probes between the machines.

use crate::{
    actual_events::ActualEvent,
    certificates::Verdict,
    host::Power,
    network::Lane,
    omissions::omitted,
    raft::Wire,
    world::{Event, Parcel, World},
};
use crmd_core::{
    broken::Omission,
    input::{HostFinding, Input},
    message::{Message, OrderKind, PeerIdentity},
};
use protocol::ids::RaftId;

/// For how long after a device's "off" the core still expects messages of the target: two heartbeats.
const LATE_MS: u64 = 400;

/// The route of a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Way {
    /// Sender.
    from: usize,
    /// Receiver.
    pub to: usize,
    /// Run of the receiver's daemon.
    epoch: u64,
    /// Time of sending.
    sent_ms: u64,
}

impl World<'_> {
    /// Sends a message of Raft. A call goes to the machine with the member's name, if that has the id which is meant (safety.md, 17).
    pub(crate) fn post_raft(&mut self, from: usize, id: RaftId, wire: Wire) {
        let host = &self.hosts[from];
        // The log of a copy is not modelled, only its heartbeats and the core's other messages.
        let Some(daemon) = host.daemon.as_ref().filter(|_| !host.copy) else {
            return;
        };
        let is_meant = |to: &usize| {
            self.hosts[*to].member.raft_id == id || omitted() == Some(Omission::CallsGoByName)
        };
        let route = match wire.is_answer() {
            true => daemon.callers.get(&id).copied(),
            false => self
                .named_for(from, id)
                .filter(is_meant)
                .zip(Some(host.member.raft_id)),
        };
        if let Some((to, own)) = route.filter(|(to, _)| *to != from) {
            self.post(from, to, Parcel::Raft([own, id], wire));
        }
    }

    /// Returns whether a daemon keeps a link to a machine, as it does to the members that its core names.
    pub(crate) fn has_link(&self, from: usize, to: usize) -> bool {
        let (daemon, name) = (self.hosts[from].daemon.as_ref(), &self.hosts[to].name);
        daemon.is_some_and(|d| {
            d.core.replicated().members.contains_key(name)
                || d.core.members().iter().any(|member| member.node == *name)
        })
    }

    /// Sends a message to a peer, over the connection to its running daemon.
    pub(crate) fn post(&mut self, from: usize, to: usize, parcel: Parcel) {
        if let Parcel::Core(Message::OrderTaken { term, .. }) = &parcel {
            let host = &self.hosts[from];
            let (by, incarnation) = ((host.name.clone(), host.life.clone()), host.incarnation);
            let (from, term) = (self.hosts[to].name.clone(), *term);
            self.tell(ActualEvent::OrderTaken {
                by,
                incarnation,
                from,
                term,
            });
        }
        if self.hosts[to].power == Power::Off {
            return;
        }
        // Answers use the connection of the request.
        let answer = matches!(&parcel, Parcel::Raft(_, wire) if wire.is_answer());
        if self.hosts[if answer { from } else { to }].deaf {
            return;
        }
        if !self.connect(from, to, matches!(parcel, Parcel::Raft(..))) {
            return;
        }
        let lane = match &parcel {
            Parcel::Core(Message::Beat(_)) => Lane::Beats,
            Parcel::Core(_) => Lane::Deliver,
            Parcel::Raft(..) => Lane::Raft,
        };
        match (self.verdict(from, to), self.verdict(to, from)) {
            (Verdict::Accepted, Verdict::Accepted) => self.transmit(from, to, lane, parcel),
            (Verdict::Accepted, Verdict::Former) if lane == Lane::Beats => self.disown(from, to),
            (Verdict::Accepted, Verdict::Unrecorded) if lane == Lane::Beats => {
                self.greet_in_vain(from, to)
            }
            (Verdict::Unrecorded, _) if lane == Lane::Beats => self.call_in_vain(from, to),
            _ => {}
        }
    }

    /// Tells a node that a peer has refused its greeting.
    fn disown(&mut self, node: usize, peer: usize) {
        self.exchange_sides(node, peer);
        if let Some(epoch) = self.hosts[node].epoch().filter(|_| self.hears(node, peer)) {
            let by = self.hosts[peer].name.clone();
            let input = Input::Disowned { by };
            self.after(1, Event::ForDaemon { node, epoch, input });
        }
    }

    /// Tells a node the id in the certificate of a member that it has called, and does not accept.
    fn call_in_vain(&mut self, node: usize, peer: usize) {
        let are_full = !self.hosts[node].is_remote() && !self.hosts[peer].is_remote();
        if are_full && self.hosts[peer].daemon.is_some() && self.hears(node, peer) {
            let id = self.hosts[peer].member.raft_id;
            self.guarded(node, "meet a stranger", |core, now| {
                core.take(now, Input::MetStranger { id })
            });
        }
    }

    /// Tells a node without a quorum of a later member whose greeting it has refused.
    fn greet_in_vain(&mut self, from: usize, node: usize) {
        if self
            .strangers_to(node)
            .contains(&self.hosts[from].member.raft_id)
            && let Some(epoch) = self.hosts[node].epoch()
        {
            let input = self.greeting_of(from);
            self.after(1, Event::ForDaemon { node, epoch, input });
        }
    }

    /// Passes on the greeting with which a daemon begins its first connection to a node.
    fn greet(&mut self, from: usize, to: usize) {
        let (epoch, daemon) = (self.hosts[from].epoch(), self.hosts[to].daemon.as_mut());
        let Some(daemon) = daemon.filter(|d| epoch.is_some() && d.greeted[from] != epoch) else {
            return;
        };
        daemon.greeted[from] = epoch;
        self.input(to, self.greeting_of(from));
    }

    fn greeting_of(&self, from: usize) -> Input {
        let host = &self.hosts[from];
        Input::Greeted {
            from: host.name.clone(),
            daemon: PeerIdentity {
                life: host.life.clone(),
                incarnation: host.incarnation,
            },
            member: Some(host.member.clone()),
        }
    }

    fn transmit(&mut self, from: usize, to: usize, lane: Lane, parcel: Parcel) {
        let Some(epoch) = self.hosts[to].epoch() else {
            return;
        };
        let twice = lane == Lane::Deliver && self.rng.chance(self.universe.network.twice_permille);
        let again = twice.then(|| parcel.clone());
        let sent = self
            .net
            .send(self.now, &mut self.rng, (from, to), lane, parcel);
        if let Some((at_ms, parcel)) = sent {
            let delay_ms = at_ms - self.now;
            let way = Way {
                from,
                to,
                epoch,
                sent_ms: self.now,
            };
            self.after(delay_ms, Event::Arrives { way, parcel });
            if let Some(parcel) = again {
                let later_ms = delay_ms + self.rng.range(5, 800);
                self.after(later_ms, Event::Arrives { way, parcel });
            }
        }
    }

    /// A message that was under way when its sender was fenced, and arrives long after the device has said "off", looks like a
    /// device that lied. The receiver may then fence again.
    fn contradict_device(&mut self, way: Way) {
        if self.now <= way.sent_ms + LATE_MS {
            return;
        }
        let (sender, now) = (&self.hosts[way.from].name, self.now);
        self.ended_lives.retain(|(epoch, target, _), off_ms| {
            let is_late = way.sent_ms <= *off_ms && *off_ms + LATE_MS < now;
            !(is_late && *epoch == way.epoch && target == sender)
        });
    }

    /// Returns whether there is a connection to the peer's current daemon, or one can be made. The core is told once if the peer
    /// refuses or closes the connection.
    fn connect(&mut self, from: usize, to: usize, quietly: bool) -> bool {
        let there = self.hosts[to].epoch();
        let reachable = self.net.both_ways(from, to);
        let Some(daemon) = self.hosts[from].daemon.as_mut() else {
            return false;
        };
        let known = daemon.connected[to];
        if there.is_some() && (known == there || !reachable) {
            return true;
        }
        if quietly || !reachable {
            return there.is_some();
        }
        let epoch = daemon.epoch;
        daemon.connected[to] = there;
        match (known, there) {
            // The first connection of all, or the previous one was closed and the new daemon accepts connections.
            (None | Some(0), Some(_)) => true,
            // The peer still refuses connections, or there has never been one that could end.
            (None | Some(0), None) => false,
            _ => {
                let delay_ms = 1 + self.net.delay(&mut self.rng);
                self.after(
                    delay_ms,
                    Event::Closed {
                        node: from,
                        epoch,
                        peer: to,
                    },
                );
                false
            }
        }
    }

    /// Closes the connections of a daemon that has ended, if its kernel is still running.
    pub(crate) fn hang_up(&mut self, node: usize) {
        if self.hosts[node].power == Power::Off {
            return;
        }
        for peer in 0..self.hosts.len() {
            let open = self.net.is_open(node, peer);
            let delay_ms = 1 + self.net.delay(&mut self.rng);
            let Some(daemon) = self.hosts[peer].daemon.as_mut() else {
                continue;
            };
            if open && peer != node && daemon.connected[node].is_some() {
                daemon.connected[node] = None;
                let epoch = daemon.epoch;
                self.after(
                    delay_ms,
                    Event::Closed {
                        node: peer,
                        epoch,
                        peer: node,
                    },
                );
            }
        }
    }

    pub(crate) fn closed(&mut self, node: usize, epoch: u64, peer: usize) {
        if self.hosts[node].epoch() == Some(epoch) {
            let peer = self.hosts[peer].name.clone();
            self.input(node, Input::LinkClosed { peer });
        }
    }

    pub(crate) fn arrives(&mut self, way: Way, parcel: Parcel) {
        self.contradict_device(way);
        let Way { from, to, .. } = way;
        if self.hosts[to].epoch() != Some(way.epoch) {
            return;
        }
        let starts = matches!(&parcel, Parcel::Core(message) if brings_up(message));
        if let Some(lasts_ms) = self.hosts[to].dozes_ms.take_if(|_| starts) {
            self.pause(to, lasts_ms);
            let waits = Event::Arrives { way, parcel };
            self.hosts[to].backlog.push(waits);
            return;
        }
        if self.universe.has_chores() || self.hosts[from].is_remote() || self.hosts[to].is_remote()
        {
            self.greet(from, to);
        }
        match parcel {
            Parcel::Core(message) => {
                self.hosts[to].heard_ms = self.hosts[to].heard_ms.max(way.sent_ms);
                let from = self.hosts[from].name.clone();
                self.input(to, Input::Received { from, message });
            }
            Parcel::Raft([id, meant], wire) => {
                let now = self.now;
                if let Some(daemon) = self.hosts[to]
                    .daemon
                    .as_mut()
                    .filter(|d| d.admits(id, &wire))
                {
                    if !wire.is_answer() {
                        daemon.callers.insert(id, (from, meant));
                    }
                    daemon.raft.receive(now, id, wire);
                }
                self.pump(to);
            }
        }
    }

    /// Probes what still responds on a host.
    pub(crate) fn probe(&mut self, node: usize, peer: usize, deadline_ms: u64) {
        let Some(epoch) = self.hosts[node].epoch() else {
            return;
        };
        let until_ms = self.now + deadline_ms;
        let delay_ms = 1 + self.net.delay(&mut self.rng);
        self.after(
            delay_ms,
            Event::Probe {
                node,
                epoch,
                peer,
                until_ms,
            },
        );
    }

    pub(crate) fn probed(&mut self, node: usize, epoch: u64, peer: usize, until_ms: u64) {
        let host = &self.hosts[peer];
        let answers = self.net.both_ways(node, peer) && host.power == Power::On && !host.paused;
        let finding = match (
            answers,
            host.daemon.is_some() && !host.deaf,
            host.supervised,
        ) {
            (false, _, _) => HostFinding::Silent,
            (true, true, _) => HostFinding::DaemonBack,
            (true, false, true) => HostFinding::HostLives,
            (true, false, false) => HostFinding::AllRefused,
        };
        let peer = host.name.clone();
        let delay_ms = match finding {
            HostFinding::Silent => until_ms.saturating_sub(self.now),
            _ => self.net.delay(&mut self.rng),
        };
        let input = Input::HostProbed { peer, finding };
        self.after(delay_ms, Event::ForDaemon { node, epoch, input });
    }

    /// Cuts or restores one direction.
    pub(crate) fn set_cut(&mut self, from: usize, to: usize, cut: bool) {
        if cut {
            self.net.cut(self.now, from, to);
            return;
        }
        let released = self.net.heal(self.now, from, to);
        // The copy of a machine may not exist.
        let (Some(sender), Some(receiver)) = (self.hosts.get(from), self.hosts.get(to)) else {
            return;
        };
        let there = receiver.epoch();
        // Messages for an earlier run of the peer's daemon are reset by its host.
        let daemon = sender.daemon.as_ref();
        if there.is_some() && daemon.is_some_and(|d| d.connected[to] == there) {
            for (lane, parcel) in released {
                self.transmit(from, to, lane, parcel);
            }
        }
    }
}

/// Returns whether this is an order to start something.
fn brings_up(message: &Message) -> bool {
    let Message::Order { order, .. } = message else {
        return false;
    };
    matches!(&order.kind, OrderKind::Run { action, .. } if action.operation == "start")
}
