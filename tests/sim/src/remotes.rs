//! Remote and guest nodes: machines that run the same core, but have no log, and are used while a resource connects them.

mod connections;
mod guests;
mod shell;
#[cfg(test)]
mod tests;
mod work;

pub(crate) use work::Work;

use crate::{
    admin::{Deed, Step},
    character::Universe,
    configuration::{START, Start},
    host::{Host, Standing},
    raft::Store,
    rng::Rng,
    wanted::{CONNECT_S, Kind, Resource},
    world::World,
};
use protocol::member::{Member, Ports};
use std::ops::Range;

/// What a machine has as a remote node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Remote {
    /// For a guest: the resource that it runs in.
    machine: Option<String>,
    /// Whether that resource is active somewhere.
    is_carried: bool,
    /// The last life that has ended with the power of the guest's host.
    lost_with_host: Option<u64>,
    /// The members in its settings.
    members: Vec<Member>,
    /// The briefing in its run directory.
    pub briefing: Option<Vec<u8>>,
    /// No connection invites it again before this time.
    invited_until_ms: u64,
}

/// Returns the machines of the remote nodes and guests. None has joined.
pub(crate) fn machines(universe: &Universe, rng: &mut Rng) -> Vec<Host> {
    let plain = (1..=universe.remotes).map(|nth| (format!("x{nth}"), None));
    let guests = (1..=universe.guests).map(|nth| (format!("g{nth}"), Some(format!("vm{nth}"))));
    let one = |(at, (name, machine)): (usize, (String, _))| {
        let member = Member {
            node: name.as_str().into(),
            raft_id: 0,
            addresses: vec![format!("198.51.100.{}", at + 1)],
            ports: Ports::default(),
        };
        let mut host = Host::new(member, Store::default());
        host.standing = Standing::Uninvited;
        host.remote = Some(Remote {
            machine,
            ..Remote::default()
        });
        host.wall_ahead_s = rng.range(0, 4) as i64 - 2;
        host
    };
    plain.chain(guests).enumerate().map(one).collect()
}

impl Host {
    /// Returns whether it is a remote node, as guests are too.
    pub(crate) fn is_remote(&self) -> bool {
        self.remote.is_some()
    }
}

impl World<'_> {
    /// Returns the remote nodes and guests.
    pub(crate) fn remotes(&self) -> Range<usize> {
        self.universe.nodes..self.universe.machines()
    }

    /// Adds the remote nodes to the administrator's first steps. Some join by themselves, and the others are invited.
    pub(crate) fn set_up_remotes(&mut self) {
        if self.remotes().is_empty() {
            return;
        }
        self.steps.clear();
        for node in self.remotes() {
            let resource = self.resource_for(node);
            self.wanted.push(resource);
            match self.hosts[node].is_guest() {
                true => {}
                false if self.rng.chance(300) => self.join_anew(node),
                false => self.steps.push_back(Step::Do(Deed::PowerOn(node))),
            }
        }
        self.steps.extend(self.configure());
        // The first resources run on them, so that there is something to lose.
        for (which, node) in self.remotes().rev().take(3).enumerate() {
            let request = self.preferred(&self.wanted[which].id, node);
            self.steps.push_back(Step::Ask(request));
        }
    }

    /// Returns the connection of a remote node, or the machine of a guest.
    fn resource_for(&mut self, node: usize) -> Resource {
        let host = &self.hosts[node];
        let timeout_s = match self.has_slow_site() {
            true => crate::slow::TIMEOUT_S,
            false => START.timeout_s,
        };
        let boot = Start { timeout_s, ..START };
        let (id, kind, start) = match host.machine() {
            Some(machine) if self.rng.chance(600) => (machine, Kind::Migrates, boot),
            Some(machine) => (machine, Kind::Single, boot),
            None => (
                &*host.name,
                Kind::Connection,
                Start {
                    timeout_s: CONNECT_S,
                    ..START
                },
            ),
        };
        Resource {
            id: id.to_owned(),
            kind,
            keeping: None,
            address: 1,
            reloads: false,
            present: true,
            start,
            most: None,
            node: Some(host.name.to_string()),
        }
    }

    /// Returns whether the cluster must use a machine as a remote node after all repairs.
    pub(crate) fn is_in_use(&self, host: &Host) -> bool {
        let connects = |r: &Resource| r.present && r.node.as_deref() == Some(&*host.name);
        host.is_remote() && host.lost.is_none() && !host.away && self.wanted.iter().any(connects)
    }

    /// Counts something that has happened to a node, if that is a remote node or a guest.
    pub(crate) fn count(&mut self, node: &str, of_remote: &'static str, of_guest: &'static str) {
        if let Some(host) = self
            .remotes()
            .map(|n| &self.hosts[n])
            .find(|h| *h.name == *node)
        {
            let what = if host.is_guest() { of_guest } else { of_remote };
            *self.statistics.remotes.entry(what).or_default() += 1;
        }
    }

    /// Adds some remote nodes to one side of a cut. Most guests are on the side of their host.
    pub(crate) fn add_remotes(&mut self, side: &mut Vec<usize>) {
        for node in self.remotes() {
            let is_there = match self.host_of(node) {
                Some(host) if self.rng.chance(800) => side.contains(&host),
                _ => self.rng.chance(400),
            };
            if is_there && !side.contains(&node) {
                side.push(node);
            }
        }
    }

    /// Lets the remote nodes be on the side of the other member of a pair that is parted for good.
    pub(crate) fn move_remotes(&mut self, from: usize, to: usize) {
        for node in self.remotes() {
            for (member, is_cut) in [(from, true), (to, false)] {
                self.set_cut(member, node, is_cut);
                self.set_cut(node, member, is_cut);
            }
        }
    }
}
