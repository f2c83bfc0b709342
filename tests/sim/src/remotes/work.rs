//! What people do with remote nodes and guests, on ordinary days and amid faults.

use crate::{
    actual_events::ActualEvent,
    admin::{Deed, Step},
    character::{Course, Device},
    clients::Purpose,
    run::LAST_ORDERS_MS,
    wanted::{ADDRESSES, Kind},
    world::{Event, World},
};
use protocol::request::Request;

/// How long a remote node is watched after the member with its connection has lost its power.
const WATCHED_MS: u64 = 25_000;

/// A piece of work amid the faults.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Work {
    /// Disables or enables the connection or the machine of this node.
    Switch(usize, bool),
    /// Moves that resource.
    Move(usize),
    /// Restarts it with another address.
    Restart(usize),
    /// Stops all members at once, and perhaps the remote nodes.
    StopAll,
}

impl World<'_> {
    /// Returns where the connection or the machine of a node is among the wanted resources.
    fn resource_of(&self, node: usize) -> usize {
        self.universe.resources + node - self.universe.nodes
    }

    fn any_remote(&mut self) -> usize {
        self.universe.nodes + self.rng.index(self.remotes().len())
    }

    /// Plans the work amid the faults. It ends early enough for the repairs.
    pub(crate) fn plan_work_on_remotes(&mut self) {
        if self.remotes().is_empty() {
            return;
        }
        for _ in 0..self.rng.below(4) * (1 + self.universe.faults_ms / 600_000) {
            let (node, at_ms) = (
                self.any_remote(),
                self.rng.below(self.universe.faults_ms - LAST_ORDERS_MS),
            );
            let work = match self.rng.below(10) {
                0..4 => {
                    let lasts_ms = self.rng.range(200, 20_000);
                    self.after(at_ms + lasts_ms, Event::Work(Work::Switch(node, true)));
                    Work::Switch(node, false)
                }
                4 | 5 => Work::Restart(node),
                6 if self.universe.course == Course::Storm => Work::StopAll,
                _ => Work::Move(node),
            };
            self.after(at_ms, Event::Work(work));
        }
    }

    /// Does a piece of that work.
    pub(crate) fn work_on_remotes(&mut self, work: Work) {
        self.note(None, format_args!("work: {work:?}"));
        let request = match work {
            Work::Switch(node, is_on) => self.wanted[self.resource_of(node)].switch(is_on),
            Work::Move(node) => self.moved_beside(node),
            Work::Restart(node) => self.restarted(node),
            Work::StopAll => {
                let count = match self.rng.chance(500) {
                    true => self.universe.machines(),
                    false => self.universe.nodes,
                };
                return (0..count).for_each(|node| self.ask_to_leave(node));
            }
        };
        self.ask(request, Purpose::Noise);
    }

    /// Returns a request that moves the connection or the machine of a node to some member.
    fn moved_beside(&mut self, node: usize) -> Request {
        let member = self.rng.index(self.universe.nodes);
        self.preferred(&self.wanted[self.resource_of(node)].id, member)
    }

    fn restarted(&mut self, node: usize) -> Request {
        let which = self.resource_of(node);
        let resource = &mut self.wanted[which];
        resource.address = resource.address % ADDRESSES + 1;
        resource.readdress()
    }

    /// Puts a piece of routine work on the list.
    pub(crate) fn piece_on_remotes(&mut self) {
        let node = self.any_remote();
        let resource = &self.wanted[self.resource_of(node)];
        if !resource.present {
            return;
        }
        let [off, on] = [false, true].map(|is_on| Step::Ask(resource.switch(is_on)));
        let step = match self.rng.below(12) {
            0..3 => {
                self.steps.push_back(off);
                self.wait();
                on
            }
            3..6 => Step::Ask(self.moved_beside(node)),
            6 => Step::Ask(self.restarted(node)),
            7 => return self.stand_by(node),
            8 => {
                self.stop(node);
                self.wait();
                Step::Do(Deed::Start(node))
            }
            9 => {
                self.stop(node);
                self.steps.push_back(Step::Do(Deed::PowerOff(node)));
                self.wait();
                Step::Do(Deed::PowerOn(node))
            }
            10 if self.universe.twist.probes() => Step::Do(Deed::EmptyRun(node)),
            _ => Step::Do(Deed::Restart(node)),
        };
        self.steps.push_back(step);
    }

    /// Cuts the power of the member that runs a connection, in a cluster at rest that can recover from that by itself. Without
    /// stickiness, the scheduler would spread the resources anew.
    pub(crate) fn lose_connection(&mut self) {
        let universe = &self.universe;
        let recovers =
            universe.is_fencing() && universe.device == Device::Sure && universe.nodes > 1;
        // At the slow site, what runs on a remote node is ordered after what runs on the member, and must stop with it.
        if universe.remotes == 0
            || self.has_slow_site()
            || !recovers
            || universe.stickiness == 0
            || self.violation.is_some()
        {
            return;
        }
        let mut connections = self.wanted.iter().filter(|r| r.kind == Kind::Connection);
        let Some(connection) = connections.next_back() else {
            return;
        };
        let (service, remote) = (
            (connection.id.clone(), connection.form()),
            connection.id.as_str().into(),
        );
        let Some(member) = self
            .hosts
            .iter()
            .position(|h| h.active.contains_key(&service))
        else {
            return;
        };
        *self
            .statistics
            .remotes
            .entry("connections lost")
            .or_default() += 1;
        self.tell(ActualEvent::Healed);
        self.tell(ActualEvent::ConnectionLost(Some(remote)));
        self.power_off(member, "power loss");
        self.pass(WATCHED_MS);
        self.switch_on(member);
        self.tell(ActualEvent::Healed);
        self.until_rest();
        self.tell(ActualEvent::ConnectionLost(None));
    }
}
