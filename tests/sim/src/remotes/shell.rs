//! What the shell does differently on a remote node, as `crmd/src/remote.rs` does, and what the checkers learn from commands.

use crate::{
    actual_events::ActualEvent,
    host::{Host, Power},
    world::World,
};
use crmd_core::{command::Command, entry::Entry};
use protocol::{fencing::Grade, member::Member};

impl Host {
    /// Writes the members into the settings of a remote node that has joined.
    pub(crate) fn note_members(&mut self, members: &[Member]) {
        if let Some(remote) = &mut self.remote {
            remote.members = members.to_vec();
        }
    }

    /// Writes the briefing of a remote node into its run directory.
    pub(crate) fn save_briefing(&mut self) {
        if let (Some(remote), Some(daemon)) = (&mut self.remote, &self.daemon) {
            remote.briefing = Some(daemon.core.snapshot());
        }
    }
}

impl World<'_> {
    /// Gives the new core of a remote node what it has known before.
    pub(crate) fn restore_briefing(&mut self, node: usize) {
        let Some(remote) = self.hosts[node].remote.clone() else {
            return;
        };
        self.guarded(node, "restore", |core, _| {
            if let Some(briefing) = &remote.briefing {
                assert!(
                    core.install_snapshot(briefing).is_ok(),
                    "its own briefing is unreadable"
                );
            }
            if core.members().is_empty() {
                remote.members.iter().for_each(|member| core.meet(member));
            }
        });
    }

    /// Tells the checkers that a remote node has gone beyond its rights.
    pub(crate) fn oversteps(&mut self, node: usize, what: String) {
        let node = self.hosts[node].name.clone();
        self.tell(ActualEvent::Oversteps { node, what });
    }

    /// Checks that the core of a remote node neither leads nor would stand for election.
    pub(crate) fn check_role(&mut self, node: usize) {
        let host = &self.hosts[node];
        let core = host
            .daemon
            .as_ref()
            .filter(|_| host.is_remote())
            .map(|d| &d.core);
        if core.is_some_and(|core| core.coordinates() || core.may_stand_for_election()) {
            self.oversteps(node, "leads, or may be elected".to_owned());
        }
    }

    /// Tells the checkers what a command means for remote nodes.
    pub(crate) fn check_command(&mut self, node: usize, command: &Command) {
        match command {
            Command::Propose { .. }
            | Command::Campaign
            | Command::ChangeVoters { .. }
            | Command::TransferLeadership { .. }
            | Command::TakeOver(_)
            | Command::FoundGeneration(_)
            | Command::AdoptLog { .. }
            | Command::Fence { .. }
            | Command::AskPower { .. }
                if self.hosts[node].is_remote() =>
            {
                self.oversteps(node, format!("commands {command:?}"));
            }
            Command::ChangeVoters {
                voters, learners, ..
            } => {
                let mut remotes = self.remotes();
                let is_in_raft = |id| voters.contains(&id) || learners.contains(&id);
                if let Some(remote) = remotes.find(|n| is_in_raft(self.hosts[*n].member.raft_id)) {
                    self.oversteps(remote, "is to get the log".to_owned());
                }
            }
            Command::Propose { entry, .. } => self.check_entry(entry),
            _ => {}
        }
    }

    /// No device takes part in the fencing of a guest, so only the log shows it.
    fn check_entry(&mut self, entry: &Entry) {
        let guest = |name: &str| {
            self.index(name)
                .map(|n| &self.hosts[n])
                .filter(|h| h.is_guest())
        };
        match entry {
            Entry::FenceIntent {
                target,
                life_number,
                ..
            } => {
                let remote = guest(target).and_then(|h| h.remote.as_ref());
                if remote.is_some_and(|r| r.lost_with_host != Some(*life_number)) {
                    self.tell(ActualEvent::FencingOrdered(target.clone()));
                }
            }
            Entry::FenceResult {
                target,
                life_number,
                result: Ok(Grade::VerifiedOff),
                ..
            } => {
                if guest(target)
                    .is_some_and(|h| h.power == Power::On && h.life.number <= *life_number)
                {
                    self.tell(ActualEvent::TakenFromTheLiving(target.clone()));
                }
                self.count(target, "remotes fenced", "guests fenced");
            }
            _ => {}
        }
    }
}
