//! Links between the nodes: one bridge per link in the lab's own network namespace, a pair of interfaces per node and link, and
//! rules that drop the traffic of cut links.

mod netlink;

use crate::{
    error::{LabError, While, said},
    layout::Spec,
};
use std::{
    collections::BTreeSet,
    fmt::Write as _,
    io::Write as _,
    net::Ipv4Addr,
    process::{Command, Stdio},
};

/// `PATH` for programs such as `nft`, which are often not in an ordinary user's `PATH`.
pub(crate) const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Number of the bridge in hardware addresses. Nodes are numbered from 1.
const BRIDGE: u8 = 0;

/// Linux keeps the neighbours that it has learnt in one table for all namespaces. By default it evicts entries beyond 512, and
/// drops packets when there are 1,024.
const LEARNT_NEIGHBOURS: usize = 512;

/// One direction of a link, in which everything is dropped.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cut {
    /// Sender.
    pub(crate) from: String,
    /// Receiver.
    pub(crate) to: String,
    /// Which network.
    pub(crate) link: usize,
}

/// Everything that is wrong with links and fence devices.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Faults {
    pub(crate) cuts: BTreeSet<Cut>,
    /// Share of all packets between nodes that is dropped.
    pub(crate) loss_percent: u8,
    /// Nodes whose fence device does not answer.
    pub(crate) broken_devices: BTreeSet<String>,
    /// The interfaces without a carrier, by the numbers of their node and their link.
    pub(crate) pulled_cables: BTreeSet<(u8, usize)>,
}

/// Creates the bridges. Each has its own hardware address: otherwise a bridge uses that of a port and changes it when that port
/// is removed. Connections to the lab itself, for example to a management controller, would then fail for half a minute.
pub(crate) fn lay(spec: &Spec) -> Result<(), LabError> {
    netlink::set_up("lo", true)?;
    (0..spec.links).try_for_each(|link| {
        netlink::add_bridge(&bridge(link), Spec::hardware_address(link, BRIDGE))
    })
}

/// Adds an address of the lab itself on the first network. It is reachable whatever links of nodes are cut.
pub(crate) fn answer_at(address: Ipv4Addr) -> Result<(), LabError> {
    netlink::add_address(&bridge(0), address)
}

/// Connects a node to its links. `pid` is a process in its network namespace.
pub(crate) fn plug(spec: &Spec, number: u8, pid: u32) -> Result<(), LabError> {
    for link in 0..spec.links {
        let peer = netlink::Peer {
            name: &inner(link),
            mac: Spec::hardware_address(link, number),
            pid,
        };
        netlink::add_pair(&outer(number, link), &bridge(link), &peer)?;
    }
    Ok(())
}

/// Disables a node's links.
pub(crate) fn silence(spec: &Spec, number: u8) -> Result<(), LabError> {
    (0..spec.links).try_for_each(|link| netlink::set_up(&outer(number, link), false))
}

/// Removes a node's links. The kernel may already have done so when the last process in the node's network namespace ended.
pub(crate) fn unplug(spec: &Spec, number: u8) -> Result<(), LabError> {
    (0..spec.links).try_for_each(|link| netlink::remove(&outer(number, link)))
}

/// Configures addresses. Runs inside a node's network namespace.
pub(crate) fn address(spec: &Spec, number: u8) -> Result<(), LabError> {
    netlink::set_up("lo", true)?;
    for link in 0..spec.links {
        let inner = inner(link);
        netlink::add_address(&inner, Spec::address(link, number))?;
        netlink::set_up(&inner, true)?;
        for other in neighbours(spec, number) {
            netlink::add_neighbour(
                &inner,
                Spec::address(link, other),
                Spec::hardware_address(link, other),
            )?;
        }
    }
    Ok(())
}

/// Returns the machines whose hardware addresses a machine is told: all others, if the lab is too large to learn them. Such
/// entries do not count towards the kernel's limit. Small labs learn them, as real machines do.
fn neighbours(spec: &Spec, own: u8) -> Vec<u8> {
    let machines = spec.machines().count();
    if machines * machines * spec.links <= LEARNT_NEIGHBOURS {
        return Vec::new();
    }
    (1..=u8::MAX).take(machines).filter(|n| *n != own).collect()
}

fn bridge(link: usize) -> String {
    format!("br{link}")
}

fn outer(number: u8, link: usize) -> String {
    format!("n{number}l{link}")
}

fn inner(link: usize) -> String {
    format!("link{link}")
}

/// Replaces one set of faults by another.
pub(crate) fn change(spec: &Spec, old: &Faults, new: &Faults) -> Result<(), LabError> {
    for (number, link) in &old.pulled_cables | &new.pulled_cables {
        let is_plugged = !new.pulled_cables.contains(&(number, link));
        // A node that is off has no cables.
        let _ = netlink::set_up(&outer(number, link), is_plugged);
    }
    let drops = |it: &Faults| (it.cuts.clone(), it.loss_percent, it.broken_devices.clone());
    match drops(old) == drops(new) {
        true => Ok(()),
        false => drop_only(spec, new),
    }
}

/// Drops exactly the traffic that these faults affect, and nothing else.
fn drop_only(spec: &Spec, faults: &Faults) -> Result<(), LabError> {
    let mut rules = String::from("add table bridge lab\ndelete table bridge lab\n");
    rules.push_str("table bridge lab {\n chain cut {\n  type filter hook forward priority 0;\n");
    for cut in &faults.cuts {
        let from = Spec::hardware_address(cut.link, spec.number(&cut.from)?);
        let to = Spec::hardware_address(cut.link, spec.number(&cut.to)?);
        let [from, to] = [from, to].map(|mac| mac.map(|byte| format!("{byte:02x}")).join(":"));
        let _ = writeln!(rules, "  ether saddr {from} ether daddr {to} drop");
    }
    if let Some(last) = faults.loss_percent.checked_sub(1) {
        let _ = writeln!(rules, "  numgen random mod 100 <= {last} drop");
    }
    rules.push_str(" }\n chain controllers {\n  type filter hook input priority 0;\n");
    for node in &faults.broken_devices {
        let _ = writeln!(rules, "  ip daddr {} drop", spec.controller(node)?);
    }
    rules.push_str(" }\n}\n");
    load_rules(&rules)
}

fn load_rules(text: &str) -> Result<(), LabError> {
    let program = "nft";
    let missing =
        || format!("start '{program}' to drop packets (Debian: apt-get install nftables)");
    let mut child = Command::new(program)
        .args(["-f", "-"])
        .env("PATH", PATH)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .during(missing)?;
    if let Some(mut input) = child.stdin.take() {
        input
            .write_all(text.as_bytes())
            .during(|| format!("write to {program}"))?;
    }
    let output = child
        .wait_with_output()
        .during(|| format!("wait for {program}"))?;
    if output.status.success() {
        return Ok(());
    }
    said(format!(
        "{program}: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_labs_are_told_their_neighbours() {
        assert!(neighbours(&Spec::new(12, 3).unwrap(), 1).is_empty());
        let told = neighbours(&Spec::new(32, 2).unwrap(), 1);
        assert_eq!(told, Vec::from_iter(2..=32));
    }
}
