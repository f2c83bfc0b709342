//! Keeps a new node from starting beside a running Pacemaker or Corosync, whose resources it would not know or would start again.

use super::Failure;
use std::fs;
use transport::{config::Config, members::List};

/// The real daemons, as the kernel shortens their names. `packaging/rpm/refuse.lua` has the same list.
const DAEMONS: [&str; 5] = [
    "corosync",
    "pacemakerd",
    "pacemaker-contr",
    "pacemaker-execd",
    "pacemaker-remot",
];

/// crmd creates this file in the state directory when it first runs.
const LOG: &str = "raft.redb";

/// Fails while one of the real daemons runs on this machine.
pub(super) fn refuse_while_running() -> Result<(), Failure> {
    let found = process::named(&DAEMONS).into_iter();
    let real = found.filter(|(pid, _)| !is_ours(*pid));
    let real = Vec::from_iter(real.map(|(pid, name)| format!("{name} (process {pid})")));
    if real.is_empty() {
        return Ok(());
    }
    Err(format!(
        "Pacemaker or Corosync is running on this machine: {}. Stop the old cluster first; `systole migrate` lists the steps that keep \
         its services running",
        real.join(", ")
    )
    .into())
}

/// The same for a node that has never run. A member is not kept from starting, because its cluster may need its vote and would
/// fence it. Neither is a witness, which runs no resources.
pub(super) fn refuse_first_start(config: &Config) -> Result<(), Failure> {
    match config.paths.state_dir.join(LOG).exists() || is_witness(config) {
        true => Ok(()),
        false => refuse_while_running(),
    }
}

fn is_witness(config: &Config) -> bool {
    let members = List::first(config).members;
    members.get(&config.node.name).is_some_and(|it| it.witness)
}

/// Our stand-ins, and our programs that answer queries, have the names of the real daemons.
fn is_ours(pid: i32) -> bool {
    let program = fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    let name = program.file_name().unwrap_or_default();
    name.to_string_lossy().starts_with("systole")
}
