//! Plays in which nodes stand still or go down, while mails arrive.

use super::{mail_moves_to, starts_of_servers};
use crate::machines::{
    Result,
    guest::Guest,
    mail,
    play::{Expected, Stage},
};
use std::{thread, time::Duration};

const PAUSE: Duration = Duration::from_secs(4);
/// Longer than the cluster would take to declare a node lost, and for the other to fence it.
const AFTERMATH: Duration = Duration::from_secs(20);

/// The primary loses its peer, so DRBD holds all writes until its handler has changed the configuration.
pub(in crate::machines) fn fence_test(stage: &mut Stage) -> Result<Expected> {
    let (primary, standby) = stage.cluster.split(&mail::node()?)?;
    primary.types(&format!("systole fence test {} --yes-really", standby.name))?;
    stays_on(stage, primary)?;
    Ok(fenced(standby))
}

pub(in crate::machines) fn pause(stage: &mut Stage) -> Result<Expected> {
    let cluster = stage.cluster;
    let starts = starts_of_servers(cluster)?;
    for node in &cluster.nodes {
        println!("{} is paused for {PAUSE:?}", node.name);
        node.emulated()?.machine.pause(PAUSE)?;
        thread::sleep(AFTERMATH);
    }
    stage.same(
        "no server was restarted",
        starts_of_servers(cluster)?,
        starts,
    );
    Ok(Expected::default())
}

pub(in crate::machines) fn reboot(stage: &mut Stage) -> Result<Expected> {
    let (primary, standby) = stage.cluster.split(&mail::node()?)?;
    let boot_id = primary.boot_id()?;
    soon(primary, "reboot")?;
    mail_moves_to(standby)?;
    primary.boots_after(&boot_id)?;
    stays_on(stage, standby)?;
    Ok(Expected {
        booted: vec![primary.name],
        ..Expected::default()
    })
}

/// The kernel halts with the power on, so only the BMC brings the node back.
pub(in crate::machines) fn panic(stage: &mut Stage) -> Result<Expected> {
    let (primary, standby) = stage.cluster.split(&mail::node()?)?;
    let (boot_id, shots) = (primary.boot_id()?, primary.hardware.shots()?);
    soon(primary, "echo c >/proc/sysrq-trigger")?;
    mail_moves_to(standby)?;
    let has_panicked = primary.console()?.contains("Kernel panic");
    stage.check("the console shows a panic", has_panicked, "none");
    let was_off = primary.hardware.shots()? > shots;
    stage.check("the node was off before the other served", was_off, "on");
    primary.boots_after(&boot_id)?;
    stays_on(stage, standby)?;
    Ok(fenced(primary))
}

pub(in crate::machines) fn power_loss(stage: &mut Stage) -> Result<Expected> {
    let cluster = stage.cluster;
    println!("both nodes lose their power");
    cluster.on_both(|node| node.hardware.switch_off())?;
    thread::sleep(Duration::from_secs(5));
    cluster.on_both(|node| node.hardware.switch_on())?;
    mail::node()?;
    Ok(Expected {
        booted: cluster.nodes.iter().map(|node| node.name).collect(),
        ..Expected::default()
    })
}

/// Runs a line after ssh has ended, which would otherwise hang.
fn soon(node: &Guest, line: &str) -> Result {
    node.types(&format!("(sleep 2; {line}) >/dev/null 2>&1 &"))
}

/// A node that returns must not interrupt the service again.
fn stays_on(stage: &mut Stage, node: &Guest) -> Result {
    stage.cluster.settle()?;
    let what = format!(
        "{} serves the mail, also after the other's return",
        node.name
    );
    stage.same(&what, mail::node()?, node.name);
    Ok(())
}

fn fenced(node: &Guest) -> Expected {
    Expected {
        booted: vec![node.name],
        fenced: vec![node.name],
        shot: vec![node.name],
    }
}
