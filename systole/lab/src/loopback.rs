//! A lab without namespaces, for the demo where they are denied.
//!
//! Its nodes share the machine's network, and each has an address of loopback and its own directory. Adopting orphans takes
//! the place of a process namespace: everything that a node starts stays below the process that booted it. Only such
//! descendants ever get a signal. Links cannot be cut, and nothing is mounted.

use crate::{
    error::{LabError, While},
    layout::Layout,
};
use rustix::{
    io::Errno,
    process::{Pid, Signal, WaitOptions, getpid, getppid, kill_process, wait},
};
use std::{fs, net::Ipv4Addr, thread, time::Duration};

/// The pause between two looks at the parent.
const POLL: Duration = Duration::from_millis(50);

/// Makes the lab in this directory one on loopback. Its network is chosen at random, so that several can run at once.
pub(crate) fn choose(layout: &Layout) -> Result<(), LabError> {
    let network = Ipv4Addr::new(127, rand::random_range(1..255), rand::random(), 0);
    let file = layout.loopback_file();
    fs::write(&file, network.to_string()).during(|| format!("write {}", file.display()))
}

/// Returns the address of node `number`, if the lab is on loopback.
pub(crate) fn address(layout: &Layout, number: u8) -> Option<Ipv4Addr> {
    let text = fs::read_to_string(layout.loopback_file()).ok()?;
    let [a, b, c, _] = text.parse::<Ipv4Addr>().ok()?.octets();
    Some(Ipv4Addr::new(a, b, c, number))
}

/// Empties a node's `run` as a boot does, and gives the node a new boot id, because the kernel's stays the same.
pub(crate) fn begin_life(layout: &Layout, node: &str) -> Result<(), LabError> {
    let run = layout.run(node);
    fs::remove_dir_all(&run).during(|| format!("empty {}", run.display()))?;
    let own = run.join("systole");
    fs::create_dir_all(&own).during(|| format!("make {}", own.display()))?;
    let file = own.join(transport::life::SUPPLIED);
    let id = format!("{:032x}", rand::random::<u128>());
    fs::write(&file, id).during(|| format!("write {}", file.display()))
}

/// Makes this process the parent of every descendant whose own parent ends.
pub(crate) fn adopt_orphans() -> Result<(), LabError> {
    nix::sys::prctl::set_child_subreaper(true).during(|| "adopt orphaned processes".into())
}

/// Kills all descendants once this parent has ended, however that happens.
pub(crate) fn follow(parent: Option<Pid>) {
    thread::spawn(move || {
        while getppid() == parent {
            thread::sleep(POLL);
        }
        kill_descendants();
    });
}

/// Kills all descendants, and returns when the kernel says that none is left. [`adopt_orphans`] must have been called.
pub(crate) fn end_descendants() {
    loop {
        match wait(WaitOptions::NOHANG) {
            Err(Errno::CHILD) => return,
            Ok(Some(_)) => {}
            Ok(None) | Err(_) => {
                kill_descendants();
                thread::sleep(Duration::from_millis(1));
            }
        }
    }
}

/// Whether one process is a descendant of another.
pub(crate) fn is_below(pid: i32, ancestor: u32) -> bool {
    let all = i32::try_from(ancestor).map(host::proc::below);
    all.is_ok_and(|all| all.iter().any(|(other, _)| *other == pid))
}

/// All are stopped first, so that none sees another die and reacts.
fn kill_descendants() {
    let all = host::proc::below(getpid().as_raw_nonzero().get());
    for signal in [Signal::STOP, Signal::KILL] {
        let same = |(pid, started): &&(i32, u64)| host::proc::start_time(*pid) == Some(*started);
        for pid in all.iter().filter(same).filter_map(|p| Pid::from_raw(p.0)) {
            // It may have ended since.
            let _ = kill_process(pid, signal);
        }
    }
}
