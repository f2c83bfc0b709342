//! Blocks WireGuard, and counts what the kernels send outside it.

use super::{DIRECTORY, MANAGER, faults::follower, workload::Workload};
use crate::machines::{
    Result,
    cluster::{Cluster, on_each},
    guest::Guest,
    play::{Expected, Stage},
    repeat::{ensure, until},
};
use std::{thread, time::Duration};

/// Packets of this length have a message, and do not merely open or close a connection.
const COUNTERS: &str = "table ip plain { counter seen {}; \
    chain in { type filter hook input priority -10; iifname eth0 ip length > 80 jump ports; }; \
    chain out { type filter hook output priority -10; oifname eth0 ip length > 80 jump ports; }; \
    chain ports { tcp sport 21064 counter name seen; tcp dport 21064 counter name seen; }; }";

pub(in crate::machines) fn block(node: &Guest) -> Result {
    node.types("nft 'table ip wall { chain in { type filter hook input priority 0; udp dport 5565 drop; }; }'")
}

fn unblock(node: &Guest) -> Result {
    node.types("nft delete table ip wall")
}

/// Returns how many unencrypted packets the nodes have seen since the last call. A node that has booted meanwhile has counted none.
pub(in crate::machines) fn plain_packets(cluster: &Cluster) -> Result<u64> {
    let counts = on_each(&cluster.members(), |node| {
        let listed = node.ask(&format!(
            "nft list table ip plain >/dev/null 2>&1 || nft '{COUNTERS}'; nft reset counter ip plain seen"
        ))?;
        let mut words = listed.split_whitespace().skip_while(|it| *it != "packets");
        Ok(words.nth(1).unwrap_or_default().parse::<u64>()?)
    })?;
    Ok(counts.iter().sum())
}

fn status_says(node: &Guest, words: &str) -> Result<String> {
    until(&format!("the status says '{words}'"), || {
        thread::sleep(Duration::from_secs(3));
        let status = node.attempt("systole status").output;
        ensure(status.contains(words), &status).map(|()| status)
    })
}

/// The file system has been mounted while the first node blocked WireGuard, so the cluster is like one that has just been upgraded.
pub(in crate::machines) fn switch(stage: &mut Stage, workload: &Workload) -> Result {
    let (cluster, members) = (stage.cluster, stage.cluster.members());
    let runs = || on_each(&members, |node| workload.run_of(node));
    let before = runs()?;
    plain_packets(cluster)?;
    let status = status_says(cluster.alpha(), "is not encrypted")?;
    stage.check(
        "the status names the port",
        status.contains("UDP port 5565"),
        &status,
    );
    workload.goes_on()?;
    let seen = plain_packets(cluster)?;
    stage.check(
        "the kernels go on without the tunnel",
        seen > 0,
        seen.to_string(),
    );

    // Red Hat's systems filter strictly.
    on_each(&members, |node| {
        node.ask("echo 1 | tee /proc/sys/net/ipv4/conf/*/rp_filter")
    })?;
    unblock(cluster.alpha())?;
    until("every node has switched", || {
        on_each(&members, |node| node.ask("ip rule | grep 'dport 21064'"))
    })?;
    plain_packets(cluster)?;
    workload.goes_on()?;
    stage.same("no writer was restarted", runs()?, before);

    // networkd deletes foreign rules when it starts.
    cluster
        .alpha()
        .types("systemctl restart systemd-networkd")?;
    workload.goes_on()
}

/// A node whose tunnel no longer works neither falls back nor has a node fenced.
pub(in crate::machines) fn stays_out(stage: &mut Stage, _: &Workload) -> Result<Expected> {
    let (cluster, node) = (stage.cluster, follower(stage.cluster)?);
    let name = node.name;
    let start_within = |time| {
        node.types(&format!(
            "systole service set {MANAGER} --op start.timeout={time} --yes --hold 0 --timeout 5min"
        ))
    };
    node.types(&format!("crm_standby --node {name} --update on"))?;
    cluster.settle()?;
    start_within("40s")?;
    block(node)?;
    node.types(&format!("crm_standby --node {name} --delete"))?;
    println!(
        "{}",
        status_says(node, "the lock manager needs its tunnel")?
    );
    let mounted = node.ask(&format!("findmnt {DIRECTORY} || true"))?;
    stage.same("that node mounts nothing", mounted, "");
    unblock(node)?;
    node.types("crm_resource --cleanup")?;
    cluster.settle()?;
    start_within("5min").map(|()| Expected::default())
}
