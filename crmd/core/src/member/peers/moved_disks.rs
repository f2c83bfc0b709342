//! Keeps a member's disk that has booted on another machine from passing for a reboot (safety.md, 1).
//!
//! Such a *moved disk* may be a clone. It proves nothing about the machine that the log has admitted, which may run on unheard. So this node
//! does not listen to it while that machine may run resources. The member then counts as lost, and is fenced or confirmed like any other.

use super::roster::Roster;
use crate::{
    broken::{self, Omission},
    member::findings::{Finding, LASTING_MS, finding},
    message::{Beat, MachineId},
    state::Replicated,
};
use protocol::ids::{Life, NodeName};
use std::collections::BTreeMap;

/// The last moved disk under each member's name.
#[derive(Clone, Debug, Default)]
pub(crate) struct MovedDisks(BTreeMap<NodeName, MovedDisk>);

#[derive(Clone, Debug)]
struct MovedDisk {
    life: Life,
    machine: Option<MachineId>,
    heard_ms: u64,
    /// This life counts as a reboot all the same. That is never taken back.
    is_accepted: bool,
}

/// The members, and the machines that the log has recorded for them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) log: &'a Replicated,
}

impl MovedDisks {
    /// Takes note of a heartbeat. Returns whether it is ignored.
    pub(crate) fn ignores_beat(
        &mut self,
        seen: Observed<'_>,
        from: &NodeName,
        beat: &Beat,
    ) -> bool {
        let life = &beat.stamp.life;
        if !seen.has_moved(from, life, beat.machine) {
            return false;
        }
        // If all disks have been moved, as in a restore after a disaster, nobody else is left to fence or to take a person's word.
        let is_accepted = self.has_accepted(from, life) || seen.has_own_disk_moved();
        let moved_disk = MovedDisk {
            life: life.clone(),
            machine: beat.machine,
            heard_ms: seen.roster.ms(),
            is_accepted,
        };
        self.0.insert(from.clone(), moved_disk);
        !is_accepted
    }

    /// Whether a member is heard only as a moved disk that is ignored. Its other messages are then ignored too.
    pub(crate) fn ignores(&self, seen: Observed<'_>, node: &NodeName) -> bool {
        self.is_waiting(seen, node) && !seen.roster.is_present(node)
    }

    /// Accepts a moved disk, because a person says that the former machine is off. Returns whether there is one.
    pub(crate) fn accept(&mut self, seen: Observed<'_>, node: &NodeName) -> bool {
        let is_ignored = self.ignores(seen, node);
        if let Some(moved_disk) = self.0.get_mut(node) {
            moved_disk.is_accepted |= is_ignored;
        }
        is_ignored
    }

    /// The members whose moved disks this node has listened to before its log showed what they are.
    pub(crate) fn mistaken(&self, seen: Observed<'_>) -> Vec<NodeName> {
        let peers = seen.roster.membership.peers();
        let mistaken = peers.filter(|(node, peer)| {
            peer.beat.as_ref().is_some_and(|beat| {
                seen.has_moved(node, &beat.stamp.life, beat.machine)
                    && !self.has_accepted(node, &beat.stamp.life)
            })
        });
        mistaken.map(|(node, _)| node.clone()).collect()
    }

    /// Tells people of the moved disks that are ignored, which may include this node.
    pub(crate) fn concerns(&self, seen: Observed<'_>) -> Vec<Finding> {
        let me = seen.roster.me();
        let others = self.0.keys().filter(|node| self.is_waiting(seen, node));
        let concern = |node: &NodeName| {
            let place = if node == me { "another node" } else { me };
            let what = format!(
                "{node} has booted on another machine, which cannot join while the former machine may still be running"
            );
            let next = format!(
                "if the new machine is a clone, switch it off; if the former machine is off and is not being fenced, on {place}: \
                 stonith_admin --confirm {node}"
            );
            finding("machine", node, LASTING_MS, what, next).hidden()
        };
        let own = seen.has_own_disk_moved().then_some(me);
        others.chain(own).map(concern).collect()
    }

    fn is_waiting(&self, seen: Observed<'_>, node: &NodeName) -> bool {
        self.0.get(node).is_some_and(|it| {
            !it.is_accepted
                && seen.roster.ms() < it.heard_ms + seen.roster.settings.failure_timeout_ms
                && seen.has_moved(node, &it.life, it.machine)
        })
    }

    fn has_accepted(&self, node: &NodeName, life: &Life) -> bool {
        let moved_disk = self.0.get(node);
        moved_disk.is_some_and(|it| it.is_accepted && it.life.id == life.id)
    }
}

impl Observed<'_> {
    /// Whether a boot under a member's name is on another machine than a life that the cluster still waits for.
    fn has_moved(&self, node: &NodeName, life: &Life, machine: Option<MachineId>) -> bool {
        let (log, Some(member)) = (self.log, self.log.members.get(node)) else {
            return false;
        };
        let is_other_machine = member.machine.zip(machine).is_some_and(|(a, b)| a != b);
        let is_other_boot = || member.admitted.as_ref().is_some_and(|it| it.id != life.id);
        let is_given_up = || log.unproven.ground(node).is_some() || log.lineage.has_left_out(node);
        let may_write = || log.may_run_on(node) && !is_given_up() || log.lockspaces.keep(node);
        // A remote node learns only from the coordinator's messages that its own list is out of date.
        is_other_machine
            && is_other_boot()
            && may_write()
            && !self.roster.is_witness(node)
            && !self.roster.identity.is_remote()
            && !broken::omits(Omission::OtherMachineIsReboot)
    }

    fn has_own_disk_moved(&self) -> bool {
        let own = self.roster.identity;
        self.has_moved(&own.node, &own.life, own.machine)
    }
}
