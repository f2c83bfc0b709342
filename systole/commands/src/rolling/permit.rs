//! A node's permission to run the command of a rolling maintenance once, and to reboot once.
//!
//! Only a task that the daemon has authorised grants it, and it is kept in a file of root's. So no change of the plan in the
//! configuration can make a node run another command, or the same one again.

use super::plan::Plan;
use client::{Failure, exit, source::Source};
use proto::tasks::RollingOrder;
use serde::{Deserialize, Serialize};
use std::{fmt::Display, fs, io, path::PathBuf};
use transport::durable;

/// What needs a permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Operation {
    Run,
    Reboot,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Permit {
    plan: String,
    command: String,
    reboot: bool,
    /// What has been begun since the permit was granted or renewed.
    spent: Vec<Operation>,
}

impl Permit {
    pub(crate) fn grant(source: &mut Source, order: RollingOrder) -> Result<(), Failure> {
        let RollingOrder {
            plan,
            command,
            reboot,
        } = order;
        let spent = Vec::new();
        Self {
            plan,
            command,
            reboot,
            spent,
        }
        .write(source)
    }

    /// Grants it again, unless the order is not the one with which the maintenance began.
    pub(crate) fn renew(source: &mut Source, order: RollingOrder) -> Result<(), Failure> {
        Self::read(source, &order)?.ok_or_else(not_ordered)?;
        Self::grant(source, order)
    }

    pub(crate) fn revoke(source: &mut Source, order: &RollingOrder) -> Result<(), Failure> {
        match Self::read(source, order)? {
            Some(_) => fs::remove_file(file(source)?).map_err(unusable),
            None => Ok(()),
        }
    }

    /// Uses up the permission for an operation, before that begins.
    pub(super) fn spend(
        source: &mut Source,
        plan: &Plan,
        operation: Operation,
    ) -> Result<(), Failure> {
        let mut permit = Self::read(source, &plan.order())?.ok_or_else(not_ordered)?;
        let is_ordered = operation == Operation::Run || permit.reboot;
        if !is_ordered || permit.spent.contains(&operation) {
            let text = "the node has had its turn, and only --resume gives it another";
            return Err(Failure::new(exit::INSUFFICIENT_PRIVILEGE, text));
        }
        permit.spent.push(operation);
        permit.write(source)
    }

    /// Returns the command that this node may run for the plan with this token.
    pub(super) fn command(source: &mut Source, token: &str) -> Result<Option<String>, Failure> {
        let own = Self::stored(source)?.filter(|own| own.plan == token && !own.command.is_empty());
        Ok(own.map(|own| own.command))
    }

    /// Returns this node's permit if it is for this order.
    fn read(source: &mut Source, order: &RollingOrder) -> Result<Option<Self>, Failure> {
        let asked = (&order.plan, &order.command, order.reboot);
        Ok(Self::stored(source)?.filter(|own| (&own.plan, &own.command, own.reboot) == asked))
    }

    fn stored(source: &mut Source) -> Result<Option<Self>, Failure> {
        match fs::read(file(source)?) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => serde_json::from_slice(&read.map_err(unusable)?).map_err(unusable),
        }
    }

    fn write(&self, source: &mut Source) -> Result<(), Failure> {
        let bytes = serde_json::to_vec(self).map_err(unusable)?;
        durable::write(&file(source)?, &bytes, 0o600).map_err(unusable)
    }
}

fn file(source: &mut Source) -> Result<PathBuf, Failure> {
    Ok(source.live()?.config().paths.state_dir.join("rolling.json"))
}

fn unusable(error: impl Display) -> Failure {
    Failure::new(
        exit::IO,
        format!("cannot use rolling.json in the state directory: {error}"),
    )
}

fn not_ordered() -> Failure {
    let text = "the plan in the configuration is not what the node was asked to do; cancel it, and begin again";
    Failure::new(exit::INSUFFICIENT_PRIVILEGE, text)
}
