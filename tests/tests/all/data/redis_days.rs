//! Tests Redis on ordinary days: with a move under load, a new password, a full memory and a pulled cable.

use super::{ADDRESS, EVERY_WRITE_ON_DISK, NEEDED_BY_REDIS, Redis, SNAPSHOTS, Site, WAIT};
use std::{collections::BTreeSet, thread};
use tests::{
    assert_has,
    cluster::{NODES, other},
};

#[test]
#[ignore = "needs a lab"]
fn a_move_loses_no_write_even_if_the_successor_is_behind() {
    let Some(redis) = Redis::up("Redis moved under load", SNAPSHOTS, "") else {
        return;
    };
    let (site, successor) = (&redis.0, other(redis.0.primary()));
    let write = format!(
        "n=0; until [ -e /run/lab/moved ]; do n=$((n + 1)); \
         [ \"$(timeout 5 redis-cli -h {ADDRESS} sadd written $n 2>&1)\" = 1 ] && echo $n; done"
    );
    let acknowledged = thread::scope(|scope| {
        let writing = scope.spawn(|| site.client(&write));
        WAIT.until("the client writes", || redis.count() > 0);
        // A replica applies nothing during this pause.
        site.cluster
            .on(successor, "redis-cli client pause 2000 write");
        let moved = site.cluster.lab.sh(
            successor,
            &format!("systole service move db {successor} --yes --hold 0"),
        );
        site.cluster.lab.share("moved", "");
        assert_eq!(moved.code, Some(0), "{}", moved.text);
        writing.join().unwrap()
    });
    assert_eq!(site.primary(), successor);
    let present = redis.ask("smembers written");
    let present = BTreeSet::from_iter(present.lines());
    let lost = Vec::from_iter(acknowledged.lines().filter(|it| !present.contains(it)));
    assert!(!acknowledged.is_empty() && lost.is_empty(), "{lost:?}");
}

#[test]
#[ignore = "needs a lab"]
fn a_primary_that_refuses_its_agent_or_its_clients_is_named_and_left_alone() {
    let Some(redis) = Redis::up("Redis that refuses", SNAPSHOTS, "") else {
        return;
    };
    let (site, first) = (&redis.0, redis.0.primary());
    let shows = |words: &str| {
        let status = || site.status(first);
        WAIT.until_or_show(words, || status().contains(words), status);
    };
    redis.write(1..=100, 2);
    redis.ask("config set maxmemory 1");
    shows("REFUSES WRITES: it has reached its maxmemory");
    redis.ask("config set maxmemory 0");
    redis.ask("client pause 600000 write");
    shows("REFUSES WRITES: they get no answer");
    redis.ask("client unpause");

    for node in NODES {
        site.cluster.on(
            node,
            "redis-cli config set masterauth 'a b' requirepass 'a b'",
        );
    }
    shows(&format!("The primary of db on {first} refuses its agent"));
    site.cluster
        .run(r#"echo 'requirepass "a b"' >>/run/lab/redis.conf"#);
    shows("Nothing is wrong");
    assert_eq!(site.primary(), first);
    assert_eq!(redis.ask("--no-auth-warning -a 'a b' scard written"), "100");
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_replica_that_was_promoted_by_hand_keeps_its_writes() {
    let Some(redis) = Redis::up("Redis promoted by hand", EVERY_WRITE_ON_DISK, "") else {
        return;
    };
    let (cluster, chosen) = (&redis.0.cluster, other(redis.0.primary()));
    redis.write(1..=100, 2);
    cluster.run("crm_attribute -n maintenance-mode -v true && crm_resource --wait");
    redis.kill_process();
    cluster.on(
        chosen,
        "redis-cli replicaof no one && redis-cli sadd written 101",
    );
    cluster.run(
        "crm_resource --refresh && crm_resource --wait && crm_attribute -n maintenance-mode -D",
    );
    redis.wait_for_replicas(2);
    assert_eq!(redis.count(), 101);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_restart_keeps_the_data_when_a_log_is_switched_on_and_warns_without_any_persistence() {
    let Some(redis) = Redis::up("Redis with a new log", SNAPSHOTS, "") else {
        return;
    };
    let cluster = &redis.0.cluster;
    redis.write(1..=100, 2);
    cluster.run(
        "echo 'appendonly yes' >>/run/lab/redis.conf && systole service restart db --yes --hold 0",
    );
    assert_eq!(redis.count(), 100);
    assert_has(&redis.ask("info persistence"), "aof_enabled:1");
    cluster.run(r#"printf 'appendonly no\nsave ""\n' >>/run/lab/redis.conf"#);
    WAIT.until("the command warns", || {
        cluster
            .run("systole service restart db --dry-run")
            .contains("ALL DATA MAY BE LOST")
    });
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_primary_of_redis_leaves_a_node_whose_cable_is_pulled() {
    let Some(cluster) = Site::with_links("Redis without its cable", NEEDED_BY_REDIS, "2") else {
        return;
    };
    let redis = Redis::on(cluster, EVERY_WRITE_ON_DISK, "");
    let (site, first) = (&redis.0, redis.0.primary());
    redis.write(1..=100, 2);
    let unplug = || site.cluster.lab.must("unplug", &[first, "--link", "0"]);
    let write = "timeout 5 redis-cli -r -1 -i 0.01 incr unconfirmed";
    thread::scope(|scope| {
        scope.spawn(|| site.cluster.lab.sh(first, write));
        WAIT.until("the client writes", || {
            !redis.ask("get unconfirmed").is_empty()
        });
        unplug();
    });
    assert_eq!((redis.count(), site.cluster.fenced()), (100, 0));
}
