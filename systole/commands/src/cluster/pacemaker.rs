//! Prevents a new node from starting while Pacemaker or Corosync is running on the same machine.
//!
//! Systole would either not know about the resources that Pacemaker is running, or start them a second time.

use super::Failure;
use host::proc::{self, Entry};
use transport::{config::Config, members::List};

/// The process names of the Corosync and Pacemaker daemons, cut to the kernel's limit of 15 characters. `packaging/rpm/refuse.lua` has the same
/// list.
const DAEMONS: [&str; 5] = [
    "corosync",
    "pacemakerd",
    "pacemaker-contr",
    "pacemaker-execd",
    "pacemaker-remot",
];

/// The file name of the Raft log in the state directory. crmd creates the file when it first runs, so a node without it has never run.
const LOG: &str = "raft.redb";

/// Returns an error that names the processes if a daemon of Pacemaker or Corosync is running on this machine.
pub(super) fn fail_if_pacemaker_is_running() -> Result<(), Failure> {
    let found = proc::named(&DAEMONS).into_iter();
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

/// Returns an error if this node has never run before and Pacemaker or Corosync is running on the machine.
///
/// A node that has run before may always start, because its cluster may need its vote and would fence it if it stayed down. A witness may always
/// start too, because it runs no resources.
pub(super) fn refuse_first_start_if_pacemaker_runs(config: &Config) -> Result<(), Failure> {
    match config.paths.state_dir.join(LOG).exists() || is_witness(config) {
        true => Ok(()),
        false => fail_if_pacemaker_is_running(),
    }
}

fn is_witness(config: &Config) -> bool {
    let members = List::first(config).members;
    members.get(&config.node.name).is_some_and(|it| it.witness)
}

/// Returns whether a process runs a Systole executable. The process name does not tell, because Systole's compatibility programs use the names
/// of the Pacemaker and Corosync daemons.
fn is_ours(pid: i32) -> bool {
    let program = Entry::of(pid).executable().unwrap_or_default();
    let name = program.file_name().unwrap_or_default();
    // Our `pacemakerd` is a script for a moment, and no real daemon is one.
    let is_script = Entry::of(pid)
        .arguments()
        .first()
        .is_some_and(|it| it == "/bin/sh");
    name.to_string_lossy().starts_with("systole") || is_script
}

#[cfg(test)]
mod tests {
    use std::{
        io::Read as _,
        process::{Command, Stdio},
    };

    #[test]
    fn a_script_is_no_real_daemon() {
        let mut shell = Command::new("/bin/sh");
        shell
            .args(["-c", "echo; read -r line"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut shell = shell.spawn().unwrap();
        shell.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        assert!(super::is_ours(shell.id().try_into().unwrap()));
        shell.wait().unwrap();
        assert!(!super::is_ours(std::process::id().try_into().unwrap()));
    }
}
