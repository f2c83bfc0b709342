//! Cuts off the node of the mail store together with its BMC, so that only its watchdog can prove it down.
//!
//! The node cannot stop the store: DRBD holds all writes, because its handler cannot change the configuration.

use super::mail_moves_to;
use crate::machines::{
    Result,
    cluster::Cluster,
    mail, network,
    play::{Expected, Stage},
    repeat::{ensure, until},
};
use std::{thread, time::Instant};

const SETTINGS: &str = r#"\n[watchdog]\ndevice = "/dev/watchdog"\nallow_virtual = true\n"#;

pub(in crate::machines) fn play(stage: &mut Stage) -> Result<Expected> {
    let cluster = stage.cluster;
    // Of two nodes, neither can rely on the other's watchdog without a third vote.
    cluster.add_witness()?;
    enable_watchdogs(cluster)?;

    let (primary, standby) = cluster.split(&mail::node()?)?;
    let (boot_id, mut events) = (primary.boot_id()?, primary.emulated()?.machine.events()?);
    println!("{} and its BMC lose their network", primary.name);
    network::remove_address(primary.hardware.bmc_address())?;
    network::unplug(primary.name)?;
    let reset = thread::spawn(move || events.watchdog().map(|()| Instant::now()));
    mail_moves_to(standby)?;
    let served = Instant::now();
    let reset = reset.join().or(Err("a thread has panicked"))??;
    let what = "the watchdog reset the node before the other served";
    stage.check(what, reset < served, reset - served);

    network::add_address(primary.hardware.bmc_address())?;
    network::plug(primary.name)?;
    primary.boots_after(&boot_id)?;
    cluster.settle()?;
    // The device's monitor may have noticed that the BMC was away.
    standby.types("crm_resource --cleanup -r ipmi")?;
    Ok(Expected {
        booted: vec![primary.name],
        fenced: vec![primary.name],
        shot: Vec::new(),
    })
}

fn enable_watchdogs(cluster: &Cluster) -> Result {
    for node in &cluster.nodes {
        node.types(&format!("printf '{SETTINGS}' >>/etc/systole/systole.toml"))?;
        node.types("systole cluster restart")?;
        until("the watchdog runs", || {
            let state = node.ask("cat /sys/class/watchdog/*/state")?;
            ensure(state.lines().any(|line| line == "active"), state)
        })?;
        cluster.settle()?;
    }
    let alpha = cluster.alpha();
    alpha.types("crm_attribute -n stonith-watchdog-timeout -v 10s")?;
    cluster.settle()
}
