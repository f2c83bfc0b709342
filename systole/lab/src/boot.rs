//! Boots a node: sets up its namespaces, addresses and file system, then starts its first process.
//!
//! Runs in its own process, started by the lab's daemon. It prints `ready` when its namespaces exist, waits for `go` (its links
//! are connected), prints `pid N`, and runs until the node's first process ends.

use crate::{
    environment::Inside,
    error::{LabError, While, said},
    isolate,
    layout::Layout,
    loopback, network, ssh,
};
use nix::sched::{CloneFlags, unshare};
use std::{
    fs, io,
    io::{BufRead, Write},
    path::Path,
    process::{Command, Stdio},
};
use transport::config::LAB_PATH;
use transport::config::LOG_VARIABLE;

/// Boots `node` and waits until it ends.
pub(crate) fn boot(layout: &Layout, node: &str) -> Result<(), LabError> {
    if layout.is_on_loopback() {
        return boot_on_loopback(layout, node);
    }
    let spec = layout.read_spec()?;
    let number = spec.number(node)?;
    enter(node)?;
    say("ready")?;
    wait_for_go()?;
    network::address(&spec, number)?;
    mounts(layout, node)?;
    if spec.ssh {
        ssh::home()?;
    }
    if let Some(machine) = spec.power.machine(&spec, node)? {
        let file = Path::new("/run/systole/supplied-machine");
        fs::write(file, machine).during(|| format!("write {}", file.display()))?;
    }
    // The first child after this becomes process 1 of the node, so nothing else may be started in between.
    unshare(CloneFlags::CLONE_NEWPID)
        .map_err(|e| LabError::refused(&format!("process namespace of {node}"), e))?;
    let mut first = first_process(&Inside::mounted(), node);
    if spec.power.is_rented() {
        first.arg("--rented");
    }
    if spec.ssh {
        first.arg("--ssh");
    }
    run_first(&mut first, node)
}

/// Does what the kernel does for a process namespace: when the first process ends, so do all others.
fn boot_on_loopback(layout: &Layout, node: &str) -> Result<(), LabError> {
    let daemon = rustix::process::getppid();
    loopback::adopt_orphans()?;
    say("ready")?;
    wait_for_go()?;
    loopback::begin_life(layout, node)?;
    let mut first = first_process(&Inside::of(layout, node), node);
    loopback::follow(daemon);
    let result = run_first(first.arg("--loopback").arg(layout.dir()), node);
    loopback::end_descendants();
    result
}

/// Starts the node's first process, and waits until it ends.
fn run_first(first: &mut Command, node: &str) -> Result<(), LabError> {
    let mut first = first
        .spawn()
        .during(|| format!("start the first process of {node}"))?;
    say(&format!("pid {}", first.id()))?;
    first.wait().during(|| format!("wait for {node}"))?;
    Ok(())
}

fn enter(node: &str) -> Result<(), LabError> {
    let all = CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC;
    unshare(all).map_err(|e| LabError::refused(&format!("namespaces of node {node}"), e))?;
    isolate::private_mounts()?;
    nix::unistd::sethostname(node)
        .map_err(io::Error::from)
        .during(|| format!("name the host {node}"))
}

fn say(line: &str) -> Result<(), LabError> {
    let mut out = io::stdout().lock();
    writeln!(out, "{line}")
        .and_then(|()| out.flush())
        .during(|| "answer the lab's daemon".into())
}

fn wait_for_go() -> Result<(), LabError> {
    let mut line = String::new();
    io::stdin()
        .lock()
        .read_line(&mut line)
        .during(|| "wait for the lab's daemon".into())?;
    if line.trim() == "go" {
        Ok(())
    } else {
        said("the lab's daemon cancelled the boot")
    }
}

/// Mounts an empty `/run`, as after every boot, with the shared folder and the node's own folder in it, and a private `/tmp` and
/// `/dev/shm`. This may hide the lab's directory.
fn mounts(layout: &Layout, node: &str) -> Result<(), LabError> {
    let run = layout.run(node);
    fs::remove_dir_all(&run).during(|| format!("empty {}", run.display()))?;
    for sub in ["lab", "node", "systole", "resource-agents", "lock"] {
        let dir = run.join(sub);
        fs::create_dir_all(&dir).during(|| format!("make {}", dir.display()))?;
    }
    isolate::bind(&layout.shared(), &run.join("lab"))?;
    isolate::bind(&layout.node(node), &run.join("node"))?;
    let hosts = layout.shared().join("hosts");
    if Path::new("/etc/hosts").exists() {
        isolate::bind(&hosts, Path::new("/etc/hosts"))?;
    }
    isolate::bind(&run, Path::new("/run"))?;
    std::os::unix::fs::symlink(Inside::mounted().config(), LAB_PATH)
        .during(|| format!("make {LAB_PATH}"))?;
    // A server that is killed leaves its shared memory there. A chroot may lack the folder.
    let shared_memory = Path::new("/dev/shm");
    if shared_memory.is_dir() {
        isolate::empty(shared_memory)?;
    }
    isolate::empty(Path::new("/tmp"))
}

fn first_process(inside: &Inside, node: &str) -> Command {
    let mut command = Command::new(inside.program());
    command.args(["lab", "init", "--node", node]);
    command
        .current_dir(&inside.own)
        .stdin(Stdio::null())
        .stdout(Stdio::null());
    command.env_clear().envs(inside.environment(node));
    // The daemons log as much as the caller of `lab up` wants.
    if let Some(filter) = std::env::var_os(LOG_VARIABLE) {
        command.env(LOG_VARIABLE, filter);
    }
    command
}
