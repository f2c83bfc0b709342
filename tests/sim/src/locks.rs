//! The lock manager of `--twist Locks`: on every machine a model of the kernel, the real core of `dlm_controld`, and programs that mount
//! file systems and take `fcntl` locks.

mod daemon;
mod incidents;
mod kernel;
mod programs;

use crate::{
    actual_events::{ActualEvent, Mount, OfLocks},
    character::{Device, Twist},
    host::Power,
    world::{Event, World},
};
use crmd_core::input::ClientId;
use daemon::{Daemon, Files, Link};
use dlm_core::plocks::Message;
use kernel::Kernel;
use protocol::lockspaces::View;
use std::collections::{BTreeMap, BTreeSet};

/// The names of the file systems.
const SPACES: [&str; 2] = ["home", "mail"];

/// The time between two turns of a machine's programs.
const TURN_MS: u64 = 200;

/// Something that happens on one machine. It waits while the machine's processes are suspended.
#[derive(Clone, Debug)]
pub(crate) enum Happening {
    /// The supervisor, the daemon and the programs do what is due.
    Turn,
    /// crmd answers the daemon.
    View(ClientId, View),
    /// A message arrives from the daemon of another machine, over this connection.
    Message(usize, Link, Message),
}

/// One boot of one machine.
#[derive(Clone, Debug, Default)]
struct Machine {
    boots: u64,
    kernel: Kernel,
    files: Files,
    daemon: Option<Daemon>,
    /// When the supervisor starts the daemon again.
    restart_ms: u64,
    /// The daemon is killed after this many more effects.
    doom: Option<u64>,
    /// It can no longer write to the shared disk.
    is_shut_out: bool,
    /// Its kernel's port is blocked until it boots.
    is_port_blocked: bool,
    programs: programs::Programs,
}

/// The lock managers of all machines.
#[derive(Clone, Debug, Default)]
pub(crate) struct Locks {
    machines: BTreeMap<usize, Machine>,
    /// The latest connection between each two daemons, by the lower and the higher machine.
    links: BTreeMap<(usize, usize), (Link, u64)>,
    /// The connections that have lost a message, and carry no more.
    broken: BTreeSet<u64>,
    /// Whether the programs mount, and whether they also unmount and lock at random.
    mounts: bool,
    is_busy: bool,
}

impl World<'_> {
    pub(crate) fn has_locks(&self) -> bool {
        self.universe.twist == Twist::Locks
    }

    /// Gives a machine that has booted a new kernel.
    pub(crate) fn boot_locks(&mut self, node: usize) {
        if self.has_locks() && !self.universe.is_witness(node) {
            let boots = self.hosts[node].boots;
            let machine = Machine {
                boots,
                ..Machine::default()
            };
            self.locks.machines.insert(node, machine);
            self.soon_for_locks(node, TURN_MS, Happening::Turn);
        }
    }

    /// Ends the kernel of a machine that loses its power.
    pub(crate) fn end_locks(&mut self, node: usize) {
        if let Some(machine) = self.locks.machines.remove(&node) {
            for mount in machine.kernel.mounts() {
                self.tell_of_locks(OfLocks::Crashed(mount));
            }
        }
    }

    fn tell_of_locks(&mut self, event: OfLocks) {
        self.tell(ActualEvent::Locks(event));
    }

    fn soon_for_locks(&mut self, node: usize, delay_ms: u64, what: Happening) {
        let boots = self.hosts[node].boots;
        self.after(delay_ms, Event::Locks { node, boots, what });
    }

    /// Passes an answer of crmd to the daemon of whichever machine has asked for it.
    pub(crate) fn view_for_locks(&mut self, node: usize, client: ClientId, view: View) {
        let delay_ms = self.rng.below(20);
        self.soon_for_locks(node, delay_ms, Happening::View(client, view));
    }

    pub(crate) fn happen_to_locks(&mut self, node: usize, boots: u64, what: Happening) {
        if self
            .locks
            .machines
            .get(&node)
            .is_none_or(|it| it.boots != boots)
        {
            return;
        }
        match what {
            Happening::Turn => {
                self.soon_for_locks(node, TURN_MS, Happening::Turn);
                self.supervise_locks(node);
                self.run_programs(node);
                self.watch_membership(node);
            }
            Happening::View(client, view) => self.take_view(node, client, view),
            Happening::Message(from, link, message) => {
                self.take_plock_message(node, from, link, message)
            }
        }
        self.serve_kernel(node);
    }

    /// Takes note that a device has taken a machine's access away. Without its network, the machine still writes.
    pub(crate) fn lose_access_to_disk(&mut self, node: usize) {
        let machine = self.locks.machines.get_mut(&node);
        if let Some(machine) = machine.filter(|_| self.universe.device == Device::Storage) {
            machine.is_shut_out = true;
            for mount in machine.kernel.mounts() {
                self.tell_of_locks(OfLocks::ShutOut(mount));
            }
        }
    }

    /// Tells the checkers if a machine has a file system mounted although its own log no longer has it as an active member.
    fn watch_membership(&mut self, node: usize) {
        let (host, machine) = (&self.hosts[node], self.locks.machines.get(&node));
        let Some((crmd, machine)) = host.daemon.as_ref().zip(machine) else {
            return;
        };
        let member = crmd.core.replicated().members.get(&host.name);
        let member = member.filter(|it| it.admitted.as_ref() == Some(&host.life));
        let Some((member, mount)) = member.zip(machine.kernel.mounts().into_iter().next()) else {
            return;
        };
        if member.left {
            self.tell_of_locks(OfLocks::LeftMounted(mount));
        } else if member.ended >= host.life.number && machine.daemon.is_some() {
            self.tell_of_locks(OfLocks::RunsDisowned(mount));
        }
    }

    /// Returns what keeps the lock manager from being at rest, with every file system mounted that can be.
    pub(crate) fn locks_lack(&self) -> Option<String> {
        let mut machines = self.locks.machines.iter().filter(|_| self.locks.mounts);
        machines.find_map(|(node, machine)| {
            let must_mount = self.universe.is_fencing() || self.locks.is_busy;
            let lack = match machine.daemon {
                None => Some("dlm_controld does not run".to_owned()),
                Some(_) if machine.is_port_blocked => {
                    Some("its kernel's port is blocked".to_owned())
                }
                Some(_) => machine
                    .kernel
                    .lack(must_mount)
                    .or_else(|| machine.programs.lack(self.locks.is_busy)),
            };
            Some(format!("on {}, {}", self.hosts[*node].name, lack?))
        })
    }

    fn mount_of(&self, node: usize, space: &str, made: u64) -> Mount {
        Mount {
            node: self.hosts[node].name.clone(),
            id: self.id_for_locks(node),
            space: space.to_owned(),
            made,
        }
    }

    fn id_for_locks(&self, node: usize) -> u32 {
        self.hosts[node].member.raft_id as u32
    }

    /// Resets a machine, as its daemon asks for.
    fn reset_for_locks(&mut self, node: usize, why: &str) {
        if self.hosts[node].power == Power::On {
            self.power_off(node, why);
            self.boot_soon(node);
        }
    }
}
