//! The steps that the plays with mirrored directories share.

use crate::machines::{
    Result,
    cluster::Cluster,
    guest::Guest,
    play::Expected,
    repeat::{ensure, until},
};
use std::{thread, time::Duration};

/// What a command with `--replicate` gets in addition. An emulated processor would take minutes to copy a mirror of the usual size.
pub(super) const FOR_GUESTS: &str = "--mirror-size 64MiB --timeout 8min --hold 0";

/// Returns the node that runs a service, and the other one.
pub(super) fn running<'c>(cluster: &'c Cluster, service: &str) -> Result<(&'c Guest, &'c Guest)> {
    until(&format!("{service} runs"), || {
        let list: serde_json::Value =
            serde_json::from_str(&cluster.alpha().ask("systole service list --json")?)?;
        let mut all = list["services"].as_array().into_iter().flatten();
        let own = all
            .find(|it| it["name"] == service)
            .ok_or("there is no such service")?;
        cluster.split(own["node"].as_str().unwrap_or_default())
    })
}

/// Waits until the status finds nothing wrong. Each look takes an emulated processor away from the cluster for a second.
pub(super) fn is_well(node: &Guest) -> Result {
    until("the status finds nothing wrong", || {
        thread::sleep(Duration::from_secs(4));
        node.ask("systole status").map(drop)
    })
}

/// Cuts the power of a node, and boots it again once the other one has fenced it. `last` runs just before the cut.
pub(super) fn lose_power(
    (node, survivor): (&Guest, &Guest),
    last: impl FnOnce() -> Result,
) -> Result<Expected> {
    let history = "stonith_admin --history '*' --output-as xml | grep -c 'status=.success' || true";
    let (boot_id, before) = (node.boot_id()?, survivor.ask(history)?);
    last()?;
    println!("{} loses its power", node.name);
    node.hardware.switch_off()?;
    until("the other node has fenced it", || {
        ensure(survivor.ask(history)? != before, "the history is the same")
    })?;
    node.hardware.switch_on()?;
    node.boots_after(&boot_id)?;
    Ok(Expected {
        booted: vec![node.name],
        fenced: vec![node.name],
        shot: Vec::new(),
    })
}

/// Waits until the status has a problem with these words, and types the first command that it prints for that problem.
pub(super) fn do_as_status_says(node: &Guest, words: &str) -> Result {
    let command = until(&format!("the status says '{words}'"), || {
        thread::sleep(Duration::from_secs(3));
        let status = node.attempt("systole status").output;
        let mut lines = status.lines().skip_while(|it| !it.contains(words));
        let remedy = lines
            .nth(1)
            .and_then(|it| it.trim().strip_prefix("-> ")?.split(';').next());
        Ok(remedy.ok_or_else(|| status.clone())?.to_owned())
    })?;
    let more = if command.contains("--replicate") {
        FOR_GUESTS
    } else {
        "--hold 0"
    };
    node.types(&format!("{command} --yes {more}"))
}
