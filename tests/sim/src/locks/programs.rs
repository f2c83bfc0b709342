//! The programs of a machine: they mount and unmount the file systems, and lock ranges of one small file in each.

use super::{SPACES, kernel::Bytes};
use crate::{
    actual_events::{Hold, Mount, OfLocks},
    world::World,
};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// The length of the file.
const BYTES: usize = 3;

/// How many processes a machine has at once.
const PROCESSES: usize = 3;

/// The operation, whether it waits, and the flags, as the kernel writes them.
type Kind = [u8; 3];
const TRY: Kind = [1, 0, 0];
const WAIT: Kind = [1, 1, 0];
const UNLOCK: Kind = [2, 0, 0];
const CLOSE: Kind = [2, 0, 1];

#[derive(Clone, Debug)]
struct Process {
    mount: Mount,
    space_id: u32,
    held: [Hold; BYTES],
    /// The system call that it is in.
    call: Option<(Kind, Hold, RangeInclusive<usize>)>,
}

impl Process {
    /// Returns what it relies on. A call that weakens a lock may take effect before it returns, but must leave the lock if it fails.
    fn relied_on(&self) -> Vec<Hold> {
        let asked = |at| {
            self.call
                .as_ref()
                .filter(|(.., range)| range.contains(&at))
                .map(|(_, hold, _)| *hold)
        };
        (0..BYTES)
            .map(|at| asked(at).map_or(self.held[at], |hold| hold.min(self.held[at])))
            .collect()
    }

    fn request(
        &self,
        owner: u64,
        [operation, waits, flags]: Kind,
        hold: Hold,
        range: &RangeInclusive<usize>,
    ) -> Bytes {
        let mut bytes = [0; _];
        bytes[12..16].copy_from_slice(&[operation, (hold == Hold::Exclusive).into(), waits, flags]);
        bytes[28..32].copy_from_slice(&self.space_id.to_ne_bytes());
        bytes[32..].copy_from_slice(
            &[1, *range.start() as u64, *range.end() as u64, owner]
                .map(u64::to_ne_bytes)
                .concat(),
        );
        bytes
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Programs {
    by_owner: BTreeMap<u64, Process>,
    /// The file systems in which a last process has asked for the whole file, to show that no lock is left over.
    tried: Vec<Mount>,
}

impl Programs {
    pub(super) fn lack(&self, is_busy: bool) -> Option<String> {
        let process = self.by_owner.values().next().filter(|_| !is_busy)?;
        Some(format!(
            "a process waits for an fcntl lock in {}",
            process.mount.space
        ))
    }
}

impl World<'_> {
    pub(super) fn run_programs(&mut self, node: usize) -> Option<()> {
        let (name, is_busy) = (*self.rng.pick(&SPACES)?, self.locks.is_busy && !self.healed);
        let has_access = self.has_access(&self.hosts[node].name);
        let machine = self.locks.machines.get_mut(&node)?;
        // A device may have hit a new boot that had mounted nothing, and then given its access back.
        machine.is_shut_out &= !has_access || !machine.kernel.mounts().is_empty();
        // A file system that was mounted meanwhile does not recover when the access is back. It has withdrawn.
        if machine.is_shut_out && has_access {
            let mounts = machine.kernel.mounts().into_iter();
            machine.kernel.withdrawn.extend(mounts.map(|it| it.space));
        }
        let may_write = has_access && !machine.is_shut_out;
        if self.locks.mounts
            && may_write
            && (self.healed || self.rng.chance(150))
            && (self.universe.is_fencing() || self.locks.is_busy)
        {
            let made = self.fresh();
            let mount = self.mount_of(node, name, made);
            self.locks.machines.get_mut(&node)?.kernel.mount(mount);
        }
        if is_busy
            && self
                .rng
                .chance(if self.universe.is_fencing() { 15 } else { 2 })
        {
            self.unmount(node, name);
        }
        match is_busy {
            true => self.lock_at_random(node, name),
            false => self.end_programs(node, name),
        }
    }

    pub(super) fn unmount(&mut self, node: usize, name: &str) -> Option<()> {
        let programs = &self.locks.machines.get(&node)?.programs;
        let users = Vec::from_iter(
            programs
                .by_owner
                .iter()
                .filter(|(_, it)| it.mount.space == name)
                .map(|(owner, _)| *owner),
        );
        if users
            .into_iter()
            .all(|owner| self.kill_process(node, owner).is_some())
        {
            let now = self.fresh();
            let event = self
                .locks
                .machines
                .get_mut(&node)?
                .kernel
                .unmount(name, now)?;
            self.tell_of_locks(event);
        }
        Some(())
    }

    fn new_process(&mut self, node: usize, name: &str) -> Option<u64> {
        let owner = self.fresh();
        let machine = self.locks.machines.get_mut(&node)?;
        let (mount, space_id) = machine.kernel.usable(name)?;
        let (mount, held) = (mount.clone(), [Hold::None; BYTES]);
        machine.programs.by_owner.insert(
            owner,
            Process {
                mount,
                space_id,
                held,
                call: None,
            },
        );
        Some(owner)
    }

    fn lock_at_random(&mut self, node: usize, name: &str) -> Option<()> {
        let at = self.rng.index(PROCESSES);
        let known = self
            .locks
            .machines
            .get(&node)?
            .programs
            .by_owner
            .keys()
            .nth(at)
            .copied();
        let owner = known.or_else(|| self.new_process(node, name))?;
        let first = self.rng.index(BYTES);
        let range = first..=first + self.rng.index(BYTES - first);
        let hold = *self.rng.pick(&[Hold::Shared, Hold::Exclusive])?;
        match self.rng.below(10) {
            0..4 => self.call_fcntl(node, owner, TRY, hold, range),
            4..6 => self.call_fcntl(node, owner, WAIT, hold, range),
            6..8 => self.call_fcntl(node, owner, UNLOCK, Hold::None, range),
            _ => self.kill_process(node, owner),
        }
    }

    /// Ends every process, and lets one more take the whole file.
    fn end_programs(&mut self, node: usize, name: &str) -> Option<()> {
        let machine = self.locks.machines.get(&node)?;
        let is_last =
            |it: &Process| it.call.is_some() && machine.programs.tried.contains(&it.mount);
        let others = machine
            .programs
            .by_owner
            .iter()
            .filter(|(_, it)| !is_last(it));
        if let Some(owner) = others.map(|(owner, _)| *owner).next() {
            return self.kill_process(node, owner);
        }
        let mount = machine.kernel.usable(name)?.0.clone();
        if self.locks.is_busy || machine.programs.tried.contains(&mount) {
            return None;
        }
        self.locks
            .machines
            .get_mut(&node)?
            .programs
            .tried
            .push(mount);
        let owner = self.new_process(node, name)?;
        self.call_fcntl(node, owner, WAIT, Hold::Exclusive, 0..=BYTES - 1)
    }

    fn call_fcntl(
        &mut self,
        node: usize,
        owner: u64,
        kind: Kind,
        hold: Hold,
        range: RangeInclusive<usize>,
    ) -> Option<()> {
        let machine = self.locks.machines.get_mut(&node)?;
        let process = machine
            .programs
            .by_owner
            .get_mut(&owner)
            .filter(|it| it.call.is_none())?;
        machine
            .kernel
            .unread
            .push_back(process.request(owner, kind, hold, &range));
        process.call = Some((kind, hold, range));
        self.tell_of_process(node, owner)
    }

    /// Only a call that waits can be interrupted. Returns `None` if the process is in another one.
    fn kill_process(&mut self, node: usize, owner: u64) -> Option<()> {
        let machine = self.locks.machines.get_mut(&node)?;
        let process = machine.programs.by_owner.get_mut(&owner);
        let process =
            process.filter(|it| it.call.as_ref().is_none_or(|(kind, ..)| *kind == WAIT))?;
        let is_of_another = |it: &Bytes| it[56..] != owner.to_ne_bytes();
        machine.kernel.unread.retain(is_of_another);
        machine.kernel.unanswered.retain(is_of_another);
        machine
            .kernel
            .unread
            .push_back(process.request(owner, CLOSE, Hold::None, &(0..=BYTES)));
        process.held = [Hold::None; BYTES];
        self.tell_of_process(node, owner);
        self.locks
            .machines
            .get_mut(&node)?
            .programs
            .by_owner
            .remove(&owner)
            .map(drop)
    }

    /// Lets the system call return that the kernel gives this answer to.
    pub(super) fn answer_program(&mut self, node: usize, answer: &Bytes) {
        let Some(machine) = self.locks.machines.get_mut(&node) else {
            return;
        };
        let request = machine.kernel.match_answer(answer);
        let owner = request.and_then(|it| Some(u64::from_ne_bytes(*it.last_chunk()?)));
        let Some((owner, process)) =
            owner.and_then(|it| Some((it, machine.programs.by_owner.get_mut(&it)?)))
        else {
            return;
        };
        if let Some((_, hold, range)) = process.call.take().filter(|_| answer[24..28] == [0; 4]) {
            process.held[range].fill(hold);
        }
        self.tell_of_process(node, owner);
    }

    fn tell_of_process(&mut self, node: usize, owner: u64) -> Option<()> {
        let machine = self
            .locks
            .machines
            .get(&node)
            .filter(|it| !it.is_shut_out)?;
        let process = machine.programs.by_owner.get(&owner)?;
        self.tell_of_locks(OfLocks::Holds(
            process.mount.clone(),
            owner,
            process.relied_on(),
        ));
        Some(())
    }
}
