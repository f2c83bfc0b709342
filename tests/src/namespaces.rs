//! Looks into the machines of a lab from outside. That starts no process there, and also works while a machine is paused.

use nix::{
    sched::{CloneFlags, setns},
    sys::socket::{getsockopt, sockopt::PeerCredentials},
};
use std::{
    fs::{self, File},
    io,
    os::unix::net::UnixStream,
    path::Path,
};

/// Returns the id of the process that listens at a socket.
pub fn listener(socket: &Path) -> io::Result<String> {
    Ok(getsockopt(&UnixStream::connect(socket)?, PeerCredentials)?
        .pid()
        .to_string())
}

/// Returns the id of a machine's first process. It is an error if the machine is not running.
pub fn first_process(lab: &Path, machine: &str) -> io::Result<String> {
    listener(&lab.join("nodes").join(machine).join("run/lab-init.sock"))
}

/// Moves the calling thread, and the processes that it starts from now on, into the network of a machine.
pub(crate) fn enter_network(lab: &Path, machine: &str) -> io::Result<()> {
    let network = File::open(format!("/proc/{}/ns/net", first_process(lab, machine)?))?;
    Ok(setns(network, CloneFlags::CLONE_NEWNET)?)
}

/// Whether a machine is running and has this IPv4 address.
pub fn has_address(lab: &Path, machine: &str, address: &str) -> bool {
    first_process(lab, machine)
        .and_then(|first| fs::read_to_string(format!("/proc/{first}/net/fib_trie")))
        .is_ok_and(|routes| routes.split_whitespace().any(|word| word == address))
}

/// Whether a machine is running and has this file.
pub fn has_file(lab: &Path, machine: &str, file: &str) -> bool {
    first_process(lab, machine)
        .is_ok_and(|first| Path::new(&format!("/proc/{first}/root{file}")).exists())
}

/// Returns the id that a pid file of a machine holds, if a living process there has that id and runs this program.
pub fn running_process(lab: &Path, machine: &str, pid_file: &str, program: &str) -> Option<u32> {
    let root = format!("/proc/{}/root", first_process(lab, machine).ok()?);
    let text = fs::read_to_string(format!("{root}{pid_file}")).ok()?;
    let pid = text.lines().next()?.parse().ok()?;
    let stat = fs::read_to_string(format!("{root}/proc/{pid}/stat")).ok()?;
    let state = stat.strip_prefix(&format!("{pid} ({program}) "))?;
    (!state.starts_with('Z')).then_some(pid)
}
