//! A model of the kernel's lock manager: what its files in configfs and sysfs do, its events, and its device for `fcntl` locks.

use super::SPACES;
use crate::actual_events::{Mount, OfLocks};
use dlm_core::{
    driver::{self, Shown, Step},
    plocks::REQUEST_BYTES,
};
use protocol::lockspaces::NodeId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub(super) type Bytes = [u8; REQUEST_BYTES];

/// How far a file system is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Mounting,
    Mounted,
    Unmounting,
}

#[derive(Clone, Debug)]
struct Space {
    mount: Mount,
    phase: Phase,
    id: u32,
    is_running: bool,
    was_started: bool,
    /// An acknowledgement that nobody was waiting for. It ends the next wait.
    is_acknowledged: bool,
    /// Each member, with the moments at which it and its address were added.
    members: BTreeMap<NodeId, (u64, Option<u64>)>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Kernel {
    own: Option<NodeId>,
    /// When each address was added.
    peers: BTreeMap<NodeId, u64>,
    /// The members for the next start, and whether each entry is new.
    lists: BTreeMap<String, BTreeMap<NodeId, bool>>,
    spaces: BTreeMap<String, Space>,
    /// The events that wait in the supervisor's socket.
    pub(super) events: VecDeque<(u64, String, bool)>,
    /// Somebody has `dlm-monitor` open.
    pub(super) is_monitored: bool,
    pub(super) withdrawn: BTreeSet<String>,
    /// The requests for `fcntl` locks that have not been read, and those that wait for their answers.
    pub(super) unread: VecDeque<Bytes>,
    pub(super) unanswered: Vec<Bytes>,
}

impl Kernel {
    /// Returns the mounts that may hold locks.
    pub(super) fn mounts(&self) -> Vec<Mount> {
        let all = self
            .spaces
            .values()
            .filter(|it| it.was_started && it.phase != Phase::Unmounting);
        all.map(|it| it.mount.clone()).collect()
    }

    /// Returns a file system that programs can use, with the id of its lockspace.
    pub(super) fn usable(&self, name: &str) -> Option<(&Mount, u32)> {
        let space = self
            .spaces
            .get(name)
            .filter(|it| it.phase == Phase::Mounted && it.was_started)?;
        Some((&space.mount, space.id))
    }

    pub(super) fn shown(&self) -> driver::Kernel {
        let show = |(name, space): (&String, &Space)| {
            let mut shown = Shown::default();
            (shown.id, shown.is_started) = (space.id, space.is_running);
            (name.clone(), shown)
        };
        self.spaces.iter().map(show).collect()
    }

    pub(super) fn lack(&self, must_mount: bool) -> Option<String> {
        SPACES.iter().find_map(|name| match self.spaces.get(*name) {
            _ if !self.withdrawn.is_empty() => Some("a file system has withdrawn".to_owned()),
            None => must_mount.then(|| format!("{name} is not mounted")),
            Some(it) if it.phase != Phase::Mounted => Some(format!("{name} is {:?}", it.phase)),
            Some(it) => (!it.is_running).then(|| format!("{name} is stopped")),
        })
    }

    /// One join or leave blocks all others of its node.
    fn is_waiting(&self) -> bool {
        self.spaces.values().any(|it| it.phase != Phase::Mounted)
    }

    /// Begins a mount, if the file system is not mounted and the kernel has a daemon.
    pub(super) fn mount(&mut self, mount: Mount) {
        if self.own.is_none()
            || !self.is_monitored
            || self.is_waiting()
            || self.spaces.contains_key(&mount.space)
        {
            return;
        }
        self.events
            .push_back((mount.made, mount.space.clone(), true));
        let space = Space {
            mount,
            phase: Phase::Mounting,
            id: 0,
            is_running: false,
            was_started: false,
            is_acknowledged: false,
            members: BTreeMap::new(),
        };
        self.spaces.insert(space.mount.space.clone(), space);
    }

    /// Begins an unmount, which gives up all locks. That is possible only while the lockspace runs.
    pub(super) fn unmount(&mut self, name: &str, now: u64) -> Option<OfLocks> {
        let may = self.is_monitored && !self.is_waiting();
        let space = self
            .spaces
            .get_mut(name)
            .filter(|it| may && it.is_running)?;
        space.phase = Phase::Unmounting;
        self.events.push_back((now, name.to_owned(), false));
        let event = OfLocks::Unmounted(space.mount.clone());
        if space.is_acknowledged {
            self.spaces.remove(name);
        }
        Some(event)
    }

    /// Closes `dlm-monitor` and the socket, which stops every lockspace.
    pub(super) fn lose_monitor(&mut self) -> Vec<OfLocks> {
        self.is_monitored = false;
        let names = Vec::from_iter(self.spaces.keys().cloned());
        names.iter().filter_map(|name| self.stop(name)).collect()
    }

    fn stop(&mut self, name: &str) -> Option<OfLocks> {
        let space = self.spaces.get_mut(name)?;
        space.is_running = false;
        Some(OfLocks::Stopped(space.mount.clone()))
    }

    /// Carries out a write of the daemon at the moment `now`.
    pub(super) fn write(&mut self, step: &Step, now: u64) -> Option<OfLocks> {
        match step {
            Step::AddOwnAddress(id, _) => self.own = Some(*id),
            Step::AddPeer(id, _) => drop(self.peers.entry(*id).or_insert(now)),
            Step::RemovePeer(id) => drop(self.peers.remove(id)),
            Step::RemoveAllPeers => (self.own, self.peers) = Default::default(),
            Step::Stop(name) => return self.stop(name),
            Step::AddMember(name, id) => drop(
                self.lists
                    .entry(name.clone())
                    .or_default()
                    .entry(*id)
                    .or_insert(true),
            ),
            Step::RemoveMember(name, id) => drop(self.lists.get_mut(name)?.remove(id)),
            Step::RemoveAllMembers(name) => drop(self.lists.remove(name)),
            Step::SetId(name, id) => self.spaces.get_mut(name)?.id = *id,
            Step::Start(name) => return self.start(name, now),
            Step::Acknowledge(name) => match self.spaces.get_mut(name)? {
                space @ Space {
                    phase: Phase::Mounting,
                    ..
                } => space.phase = Phase::Mounted,
                space @ Space {
                    phase: Phase::Mounted,
                    ..
                } => space.is_acknowledged = true,
                _ => drop(self.spaces.remove(name)),
            },
            Step::Refuse(name, _) => self
                .spaces
                .retain(|its, it| its != name || it.phase != Phase::Mounting),
            Step::Save(_) | Step::Reset(_) => {}
        }
        None
    }

    /// A member that is dropped counts as failed only if its address is gone, or is newer than its membership.
    fn start(&mut self, name: &str, now: u64) -> Option<OfLocks> {
        let space = self.spaces.get_mut(name)?;
        let list = self.lists.entry(name.to_owned()).or_default();
        let lacks_address = |id: &NodeId| Some(*id) != self.own && !self.peers.contains_key(id);
        if space.is_running || space.id == 0 || list.is_empty() || list.keys().any(lacks_address) {
            return Some(OfLocks::Misconfigured(space.mount.clone()));
        }
        let mut left_cleanly = BTreeMap::new();
        space.members.retain(|id, (added, address)| {
            let stays = list.get(id) == Some(&false);
            if !stays && self.peers.get(id).copied() == *address {
                left_cleanly.insert(*id, *added);
            }
            stays
        });
        for (id, is_new) in list {
            space
                .members
                .entry(*id)
                .or_insert((now, self.peers.get(id).copied()));
            *is_new = false;
        }
        (space.is_running, space.was_started) = (true, true);
        let members = space
            .members
            .iter()
            .map(|(id, (added, _))| (*id, *added))
            .collect();
        let mount = space.mount.clone();
        (space.phase != Phase::Unmounting).then_some(OfLocks::Started {
            mount,
            now,
            members,
            left_cleanly,
        })
    }

    /// Hands the next request over, once.
    pub(super) fn read_request(&mut self) -> Option<Bytes> {
        let request = self.unread.pop_front()?;
        let is_close = request[15] != 0;
        self.unanswered.extend((!is_close).then_some(request));
        Some(request)
    }

    /// Returns the request that gets an answer. One that waits must match it. Any other answer goes to the lockspace's oldest request that
    /// does not wait, whichever it names.
    pub(super) fn match_answer(&mut self, answer: &Bytes) -> Option<Bytes> {
        let matches = |it: &Bytes| {
            it[14] == answer[14]
                && it[28..32] == answer[28..32]
                && (it[14] == 0 || it[13..20] == answer[13..20] && it[32..] == answer[32..])
        };
        let at = self.unanswered.iter().position(matches)?;
        Some(self.unanswered.remove(at))
    }
}
