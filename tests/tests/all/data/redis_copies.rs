//! Tests which copies of Redis may take over, and that two services keep to their own.

use super::{EVERY_WRITE_ON_DISK, NEEDED_BY_REDIS, Redis, WAIT};
use tests::{
    assert_has,
    cluster::{NODES, other},
};

#[test]
#[ignore = "needs a lab"]
fn a_replica_that_did_not_follow_is_promoted_only_by_a_person() {
    let Some(redis) = Redis::up("Redis with an old replica", EVERY_WRITE_ON_DISK, "") else {
        return;
    };
    let (site, first) = (&redis.0, redis.0.primary());
    // Of two replicas with the same score, the cluster would choose this one.
    let old = other(first);
    redis.write(1..=100, 2);
    let lock_out = "redis-cli config set masterauth wrong && redis-cli client kill type master";
    site.cluster.on(old, lock_out);
    redis.write(101..=200, 1);
    let standby = |node: &str| site.cluster.run(&format!("crm_standby -N {node} -v on"));
    standby(first);
    WAIT.until("the address has moved", || site.primary() != first);
    assert_eq!(redis.count(), 200);

    let second = site.primary();
    standby(second);
    site.cluster.run("crm_resource --wait");
    let waits = format!("db waits for {second}");
    WAIT.until_or_show(
        &waits,
        || site.status(old).contains(&waits),
        || site.status(old),
    );
    assert_has(&site.cluster.on(old, "redis-cli role"), "slave");
    site.cluster.run(&format!(
        "crm_attribute --name db-server_REPL_INFO --update {old}"
    ));
    assert_eq!(redis.count(), 100);
}

#[test]
#[ignore = "needs a lab"]
fn a_second_service_has_its_own_server_and_replicas() {
    let Some(redis) = Redis::up("two services of Redis", EVERY_WRITE_ON_DISK, "") else {
        return;
    };
    let cluster = &redis.0.cluster;
    redis.write(1..=100, 2);
    for node in NODES {
        cluster.on(node, "install -d -o redis -g redis /run/node/queue");
    }
    let add = |port: u16| {
        let settings = format!(
            "bind 0.0.0.0\nprotected-mode no\ndir /run/node/queue\nrepl-diskless-sync-delay 0\nport {port}\n"
        );
        let config = cluster.lab.share("queue.conf", &settings);
        format!(
            "systole service add queue --template redis --address 192.0.2.101 --config {config} -p bin=/run/lab/redis-server --yes --hold 0"
        )
    };
    assert_has(
        &cluster.refused(&add(6379), 78),
        "db-server has the port 6379",
    );
    cluster.run(&add(6380));
    let write = "printf 'set job 1\\nwait 2 20000\\n' | redis-cli -h 192.0.2.101 -p 6380";
    assert_eq!(redis.0.client(write).trim(), "OK\n2");
    for node in NODES {
        assert_eq!(cluster.on(node, "redis-cli -p 6380 keys '*'").trim(), "job");
    }
    cluster.run("systole service remove queue --yes");
    assert_eq!(redis.count(), 100);
}

#[test]
#[ignore = "needs a lab"]
fn a_copy_on_a_remote_node_is_not_promoted() {
    let lab = ["--remotes", "1"];
    let Some(cluster) = super::Site::with_lab("Redis beside a remote node", NEEDED_BY_REDIS, &lab)
    else {
        return;
    };
    cluster.add(r#"<primitive id="remote1" class="ocf" provider="pacemaker" type="remote"/>"#);
    cluster.on("remote1", "install -d -o redis -g redis /run/node/redis");
    let redis = Redis::on(cluster, EVERY_WRITE_ON_DISK, "");
    let (site, first) = (&redis.0, redis.0.primary());
    assert!(!redis.runs_on("remote1"));

    // The service of an earlier release lacks this constraint.
    site.cluster
        .run(r#"cibadmin --delete -X '<rsc_location id="db-only-on-members"/>'"#);
    redis.wait_for_replicas(3);
    for node in NODES.into_iter().filter(|node| *node != first) {
        site.cluster.run(&format!("crm_standby -N {node} -v on"));
    }
    redis.wait_for_replicas(1);
    assert_has(
        &site.status(first),
        &format!("NOT everything survives the loss of {first}"),
    );
    site.cluster.run(&format!(
        "crm_resource --ban -r db -N {first} && crm_resource --wait"
    ));
    assert_has(&site.cluster.on("remote1", "redis-cli role"), "slave");
}

#[test]
#[ignore = "needs a lab"]
fn an_emptied_primary_does_not_empty_its_replicas() {
    let in_place = "--meta migration-threshold=INFINITY";
    let Some(redis) = Redis::up("Redis without persistence", "save ''", in_place) else {
        return;
    };
    redis.write(1..=100, 2);
    let first = redis.0.primary();
    redis.kill_process();
    WAIT.until("the address has moved", || redis.0.primary() != first);
    redis.wait_for_replicas(2);
    assert_eq!(redis.count(), 100);
}

#[test]
#[ignore = "needs a lab"]
fn a_replica_takes_over_after_an_orderly_stop_or_if_the_primary_has_lost_its_disk() {
    let Some(redis) = Redis::up("Redis after a full stop", EVERY_WRITE_ON_DISK, "") else {
        return;
    };
    let (site, first) = (&redis.0, redis.0.primary());
    redis.write(1..=100, 2);
    site.cluster.run(&format!(
        "systole service stop db --yes && crm_standby -N {first} -v on && systole service start db --yes --hold 0"
    ));
    assert_eq!(redis.count(), 100);

    site.cluster.run(&format!("crm_standby -N {first} -D"));
    redis.wait_for_replicas(2);
    WAIT.until("all copies count", || {
        site.status(first).contains("Nothing is wrong")
    });
    redis.write(101..=200, 2);
    let second = site.primary();
    site.cluster.on(
        second,
        "pkill -STOP -x redis-server; rm -r /run/node/redis/*",
    );
    site.switch_off(&NODES);
    site.switch_on(&NODES);
    assert_eq!(redis.count(), 200);
    redis.wait_for_replicas(2);
    assert_eq!(redis.count(), 200);
}

#[test]
#[ignore = "needs a lab"]
fn a_replica_that_an_interrupted_copy_has_emptied_does_not_empty_the_primary() {
    let settings = [
        "repl-diskless-load on-empty-db",
        "replica-read-only no",
        "repl-backlog-size 16kb",
        "rdbcompression no",
        "loading-process-events-interval-bytes 1024",
    ];
    let options = "--cache --meta failure-timeout=3s";
    let Some(redis) = Redis::up(
        "Redis with an emptied replica",
        &settings.join("\n"),
        options,
    ) else {
        return;
    };
    let (site, first) = (&redis.0, redis.0.primary());
    let replica = other(first);
    for node in NODES
        .into_iter()
        .filter(|it| ![first, replica].contains(it))
    {
        site.cluster.run(&format!("crm_standby -N {node} -v on"));
    }
    redis.wait_for_replicas(1);
    redis.write(1..=100, 1);
    assert_eq!(redis.ask("save"), "OK");
    redis.write(101..=101, 1);

    // The replica misses more than the backlog holds, and the copy that it then needs is slow.
    for command in [
        "acl setuser default -psync -sync",
        "client kill type replica",
        r#"eval "for i = 1, 5000 do redis.call('set', i, string.rep('x', 1000)) end" 0"#,
        "config set rdb-key-save-delay 20000",
    ] {
        site.cluster.on(first, &format!("redis-cli {command}"));
    }
    // Newer servers can drop their keys before they load from a socket. Debian's does that only if it has none.
    site.cluster.on(replica, "redis-cli flushall");
    redis.ask("acl setuser default +psync +sync");
    WAIT.until("the replica loads the copy", || {
        let info = site.cluster.on(replica, "redis-cli info persistence");
        info.contains("\nloading:1")
    });
    let kill = "pid=$(cat /run/redis/redis-server.pid); kill -9 $pid $(pgrep -P $pid)";
    site.cluster.on(first, kill);
    assert_eq!((redis.count(), site.primary()), (100, first));
}
