//! Three nodes with PostgreSQL under one of the two managers, and how an administrator does the same thing with each.

use crate::beside::{
    data::{
        SERVICE,
        contest::Contender,
        on_guest,
        postgresql::{self, Postgresql},
    },
    sequence::Item,
    side::{Kind, NODES, Setup, Side},
};
use std::{io, path::Path};

const PATRONICTL: &str = "patronictl --config-file /run/patroni.yml";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Manager {
    Systole,
    Patroni,
}

pub(super) struct Cluster {
    manager: Manager,
    pub(super) side: Side,
    pub(super) database: Postgresql,
}

impl Cluster {
    /// Boots the nodes, and lets the manager start the database.
    pub(super) fn up(manager: Manager, program: &Path, dir: &Path) -> Result<Self, String> {
        let setup = Setup {
            guests: 1,
            ..Setup::USUAL
        };
        let (side, database) = match manager {
            Manager::Systole => {
                let side = Side::up_with(Kind::Ours, program, dir, false, setup)?;
                side.load(&Item::fencing())?;
                let database = Postgresql::add(&side, &postgresql::Additions::default())?;
                (side, database)
            }
            Manager::Patroni => {
                let side = Side::boot(Kind::Peer, program, dir, false, setup)?;
                side.serve(include_str!("service.sh"))?;
                let database = Postgresql {
                    programs: postgresql::programs()?,
                    hosts: Vec::from_iter((1..=NODES.len()).map(|n| format!("192.0.2.{n}"))),
                    standbys: NODES.len() - 1,
                    synchronous: 1,
                };
                (side, database)
            }
        };
        Ok(Self {
            manager,
            side,
            database,
        })
    }

    /// Asks the database something from the lab's guest.
    pub(super) fn ask<T: Send>(
        &self,
        question: impl FnOnce(&Postgresql) -> io::Result<T> + Send,
    ) -> Result<T, String> {
        on_guest(self.side.dir(), || question(&self.database)).map_err(|e| e.to_string())
    }

    /// Returns the node from which all others replicate.
    pub(super) fn primary(&self) -> Result<&'static str, String> {
        let standbys = self.ask(Postgresql::streaming)?;
        let is_no_standby = |node: &&str| standbys.iter().all(|(name, _)| name != node);
        match Vec::from_iter(NODES.into_iter().filter(is_no_standby))[..] {
            [primary] => Ok(primary),
            _ => Err(format!("these standbys are not all: {standbys:?}")),
        }
    }

    /// Makes a synchronous standby the primary. Patroni accepts no other.
    pub(super) fn switch_over(&self, contender: &Contender) -> Result<(), String> {
        let standbys = self.ask(Postgresql::streaming)?;
        let (target, _) = standbys
            .iter()
            .find(|(_, is_sync)| *is_sync)
            .ok_or("no standby is synchronous")?;
        self.run(&match self.manager {
            Manager::Systole => format!("systole service move {SERVICE} {target} --yes --hold 0"),
            Manager::Patroni => {
                format!("{PATRONICTL} switchover {SERVICE} --candidate {target} --force")
            }
        })?;
        contender.wait_until_all_replicate()?;
        match self.primary()? {
            primary if primary == target => Ok(()),
            primary => Err(format!("the primary is {primary}, and not {target}")),
        }
    }

    /// Ends a move of ours, whose constraint would bring the primary back to its node after a later event.
    pub(super) fn forget_switchover(&self) -> Result<(), String> {
        match self.manager {
            Manager::Systole => self.run(&format!(
                "systole service move {SERVICE} --clear --yes --hold 0"
            )),
            Manager::Patroni => Ok(()),
        }
    }

    /// Restarts PostgreSQL on all nodes.
    pub(super) fn restart(&self) -> Result<(), String> {
        self.run(&match self.manager {
            Manager::Systole => format!("systole service restart {SERVICE} --yes --hold 0"),
            Manager::Patroni => format!("{PATRONICTL} restart {SERVICE} --force"),
        })
    }

    fn run(&self, command: &str) -> Result<(), String> {
        self.side.run(NODES[0], command).output(command).map(drop)
    }
}
