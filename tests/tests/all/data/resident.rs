//! Tests the resident process of a copy, which its monitors ask.

use super::{
    Redis, SNAPSHOTS, WAIT,
    redis_upgrade::{UPGRADE, of_last_release},
};
use std::time::Duration;
use tests::{
    Wait, assert_has,
    cluster::{Cluster, NODES, other},
};

/// A process that hangs is replaced after 4 s. The rest is for a busy machine.
const SECONDS: Wait = Wait::up_to(Duration::from_secs(20)).every_ms(100);
const MAINTENANCE: &str = "crm_attribute --name maintenance-mode --update";

/// The ids of the processes on a node that have one of these roles.
fn processes(cluster: &Cluster, node: &str, roles: &str) -> Vec<String> {
    let found = cluster.lab.sh(
        node,
        &format!("pgrep -f '^systole agent [a-z]+ ({roles})$'"),
    );
    found.text.lines().map(str::to_owned).collect()
}

/// Sends a signal to the processes with these roles, and waits until others have taken their places.
pub(super) fn assert_is_replaced(cluster: &Cluster, node: &str, roles: &str, signal: &str) {
    let both = || Some(processes(cluster, node, "resident|keeper")).filter(|it| it.len() == 2);
    SECONDS.find("the copy has a resident process and a keeper", both);
    let old = processes(cluster, node, roles);
    // A monitor may be replacing them just now.
    cluster
        .lab
        .sh(node, &format!("kill -{signal} {}", old.join(" ")));
    SECONDS.until(&format!("{roles} is replaced after {signal}"), || {
        both().is_some_and(|now| !now.iter().any(|pid| old.contains(pid)))
    });
}

/// Kills and suspends the processes of every copy, one at a time and both together.
pub(super) fn disturb_all(cluster: &Cluster) {
    for node in NODES {
        for roles in ["resident", "keeper", "resident|keeper"] {
            for signal in ["KILL", "STOP"] {
                assert_is_replaced(cluster, node, roles, signal);
            }
        }
    }
}

#[track_caller]
pub(super) fn assert_nothing_has_failed(cluster: &Cluster) {
    let history = cluster.run("systole history");
    assert!(
        !history.contains("FAILED") && !history.contains("demoted"),
        "{history}"
    );
}

fn assert_none_is_left(cluster: &Cluster, node: &str) {
    SECONDS.until("the processes have ended", || {
        processes(cluster, node, "resident|keeper").is_empty()
    });
}

#[test]
#[ignore = "needs a lab"]
fn a_process_that_dies_or_hangs_is_replaced_also_in_maintenance_and_ends_with_its_copy() {
    let Some(redis) = Redis::up("the resident process", SNAPSHOTS, "") else {
        return;
    };
    let (cluster, first) = (&redis.0.cluster, redis.0.primary());
    redis.write(1..=100, 2);
    assert_is_replaced(cluster, first, "resident|keeper", "STOP");
    let folder = "/proc/$(pgrep -of '^systole agent redis resident$')/fd/*/socket";
    assert_eq!(
        cluster.on(first, &format!("stat -L -c %a $(dirname {folder})")),
        "700\n"
    );

    cluster.run(&format!("{MAINTENANCE} true && crm_resource --wait"));
    // A monitor would point this replica back to its primary.
    cluster.on(other(first), "redis-cli replicaof 127.0.0.1 1");
    for (roles, signal) in [
        ("resident", "KILL"),
        ("resident", "STOP"),
        ("keeper", "KILL"),
    ] {
        assert_is_replaced(cluster, other(first), roles, signal);
    }
    assert_has(
        &cluster.on(other(first), "redis-cli info replication"),
        "master_port:1\r",
    );
    cluster.run(&format!("{MAINTENANCE} false"));
    redis.wait_for_replicas(2);
    assert_eq!((redis.count(), redis.0.primary()), (100, first));
    assert_nothing_has_failed(cluster);

    cluster.run("systole service remove db --yes");
    NODES
        .into_iter()
        .for_each(|node| assert_none_is_left(cluster, node));
}

#[test]
#[ignore = "slow: needs a lab"]
fn connections_and_replication_outlast_a_restart_of_the_cluster_and_stopped_daemons() {
    let Some(redis) = Redis::up("Redis without daemons", SNAPSHOTS, "") else {
        return;
    };
    let (cluster, first) = (&redis.0.cluster, redis.0.primary());
    cluster.on(
        first,
        "setsid -f redis-cli blpop queue 0 >/run/node/popped 2>&1",
    );
    WAIT.until("the client waits", || {
        redis.ask("info clients").contains("blocked_clients:1")
    });
    let syncs = || redis.ask("info stats | grep ^sync_");
    let before = syncs();
    cluster.on(first, "systole cluster restart");
    cluster.run(&format!("{MAINTENANCE} true && crm_resource --wait"));
    cluster.on(first, "systole cluster stop");
    for signal in ["KILL", "STOP"] {
        assert_is_replaced(cluster, first, "resident", signal);
    }
    redis.write(1..=100, 2);
    redis.ask("rpush queue delivered");
    WAIT.until("the client gets its answer", || {
        cluster
            .on(first, "cat /run/node/popped")
            .contains("delivered")
    });
    assert_eq!(syncs(), before);
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_primary_moves_if_its_process_cannot_be_replaced() {
    let Some(redis) = Redis::up("no room for the resident process", SNAPSHOTS, "") else {
        return;
    };
    let (site, first) = (&redis.0, redis.0.primary());
    redis.write(1..=100, 2);
    assert_is_replaced(&site.cluster, first, "keeper", "KILL");
    let folder =
        "$(dirname $(realpath /proc/$(pgrep -of '^systole agent redis resident$')/fd/*/socket))";
    site.cluster
        .on(first, &format!("mount -t tmpfs -o ro none {folder}"));
    WAIT.until("the primary has moved", || site.primary() != first);
    assert_eq!((redis.count(), site.cluster.fenced()), (100, 0));
    assert_has(&site.cluster.run("systole history"), "cannot be replaced");
}

#[test]
#[ignore = "slow: needs a build of the last release"]
fn the_process_comes_with_an_upgrade_and_ends_on_the_way_back() {
    let Some(cluster) = of_last_release("the resident process in an upgrade", &["--guests", "1"])
    else {
        return;
    };
    let redis = Redis::on(cluster, super::EVERY_WRITE_ON_DISK, "");
    let (cluster, first) = (&redis.0.cluster, redis.0.primary());
    let server = || cluster.on(first, "pgrep -ox redis-server");
    let before = server();
    redis.write(1..=100, 2);
    cluster.on(first, "cp /run/lab/bin/systole /run/lab/old");
    cluster.on(first, UPGRADE);
    assert_is_replaced(cluster, first, "resident", "KILL");

    // Another build of the new release takes over without any monitor.
    cluster.run(&format!("{MAINTENANCE} true && crm_resource --wait"));
    let old = processes(cluster, first, "resident|keeper");
    cluster.on(
        first,
        "cp /run/lab/new /run/lab/newer && mount --bind /run/lab/newer /run/lab/bin/systole",
    );
    SECONDS.until("the new executable has taken over", || {
        let now = processes(cluster, first, "resident|keeper");
        now.len() == 2 && !now.iter().any(|pid| old.contains(pid))
    });
    cluster.run(&format!("{MAINTENANCE} false && crm_resource --wait"));

    cluster.on(
        first,
        "mount --bind /run/lab/old /run/lab/bin/systole && systole cluster restart",
    );
    assert_none_is_left(cluster, first);
    redis.write(101..=200, 2);
    assert_eq!((redis.count(), server()), (200, before));
    assert_nothing_has_failed(cluster);
}
