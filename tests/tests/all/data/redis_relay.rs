//! Tests that Redis answers only when its replicas have the write, and that its relay leaves no trace.

use super::{ADDRESS, FREEZE_REDIS, Redis, SNAPSHOTS, WAIT};
use tests::{
    assert_has,
    cluster::{NODES, other},
};

impl Redis {
    pub(super) fn wait_for_synchronous(&self, count: usize) {
        let status = || self.0.status("alpha");
        let are_counted = || status().matches("standby, synchronous").count() == count;
        WAIT.until_or_show("the replicas count", are_counted, status);
    }

    fn record(&self) -> String {
        self.0
            .cluster
            .run("crm_attribute -G -q -n db-server-copies")
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn no_answer_passes_a_replica_that_is_in_the_record() {
    let Some(redis) = Redis::up("Redis with a silent replica", SNAPSHOTS, "") else {
        return;
    };
    let (site, cluster, first) = (&redis.0, &redis.0.cluster, redis.0.primary());
    let silent = other(first);
    redis.wait_for_synchronous(2);
    cluster.run("crm_attribute -n maintenance-mode -v true && crm_resource --wait");
    // Without the daemons, the record cannot change.
    cluster.on(first, "systole cluster stop");
    cluster.on(silent, FREEZE_REDIS);
    for host in [ADDRESS, first] {
        let write = format!("timeout 2 redis-cli -h {host} incr unanswered; echo $?");
        assert_eq!(site.client(&write).trim(), "124");
    }
    assert_eq!(cluster.on(first, "redis-cli get unanswered").trim(), "2");

    // A relay that replaces another waits for the same replicas.
    cluster.on(first, "pkill -9 -f '[a]gent redis relay'");
    let write = format!("timeout 1 redis-cli -h {ADDRESS} incr unanswered; echo $?");
    WAIT.until("a new relay holds the answer", || {
        let said = site.client(&write);
        assert!(said.trim() == "124" || said.contains("refused"), "{said}");
        said.trim() == "124"
    });

    // The maintenance goes on, so no monitor runs.
    cluster.on(first, "systole cluster start");
    WAIT.until("the primary answers", || redis.ask("set probe 1") == "OK");
    assert!(!redis.record().contains(silent));
    cluster.on(silent, &FREEZE_REDIS.replace("STOP", "CONT"));
    cluster.run("crm_attribute -n maintenance-mode -D");
    redis.wait_for_synchronous(2);
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_server_judges_its_clients_and_is_never_left_deaf() {
    let Some(redis) = Redis::up("Redis behind its relay", SNAPSHOTS, "") else {
        return;
    };
    let (site, cluster, first) = (&redis.0, &redis.0.cluster, redis.0.primary());
    redis.wait_for_synchronous(2);
    cluster.on(first, "redis-cli config set protected-mode yes");
    assert_has(&redis.ask("ping"), "DENIED");
    cluster.on(first, "redis-cli config set protected-mode no");

    // systemd does this when the package's unit ends.
    cluster.on(first, "rm -r /run/redis");
    let by_socket = "redis-cli -s /run/redis/redis.sock ping && cat /run/redis/redis-server.pid";
    WAIT.until("the files are back", || {
        cluster.lab.sh(first, by_socket).code == Some(0)
    });
    redis.shows("Nothing is wrong");

    redis.order("set db cache=true --hold 0");
    WAIT.until("the server listens itself", || {
        redis.ask("config get bind").ends_with("\n0.0.0.0")
    });
    redis.order("set db --unset cache --hold 0");
    redis.wait_for_synchronous(2);

    let file = "/run/lab/redis.conf";
    cluster.run(&format!("chmod 777 /run/lab && chown redis {file}"));
    let rewrite = "redis-cli config rewrite";
    assert_eq!(cluster.on(other(first), rewrite).trim(), "OK");
    let text = || cluster.run(&format!("cat {file}"));
    let is_mended = || text().contains("bind 0.0.0.0\n") && !text().contains("replicaof 127");
    WAIT.until_or_show("the file is as before", is_mended, text);
    redis.write(1..=100, 2);
    redis.order("remove db");
    let by_hand = format!("runuser -u redis -- /run/lab/redis-server {file} --daemonize yes");
    cluster.on(first, &by_hand);
    let count = || site.client(&format!("redis-cli -h {first} scard written"));
    WAIT.until_or_show("it serves", || count().trim() == "100", count);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_replica_with_other_data_is_set_aside_and_replaced() {
    let Some(redis) = Redis::up("Redis with a changed replica", SNAPSHOTS, "") else {
        return;
    };
    let (cluster, first) = (&redis.0.cluster, redis.0.primary());
    let changed = other(first);
    let returning = NODES.into_iter().rfind(|it| *it != first).unwrap();
    assert_eq!(redis.ask("set order paid"), "OK");
    let change = |node, command: &str| {
        let all = format!("multi\\nconfig set replica-read-only no\\nexec\\n{command}\\n");
        cluster.on(node, &format!("printf '{all}' | redis-cli"));
    };
    let has_order = |node| cluster.lab.sh(node, "redis-cli get order").text.trim() == "paid";

    // Only the comparison in the background can find this.
    redis.wait_for_synchronous(2);
    change(changed, "set order open");
    assert!(!has_order(changed));
    WAIT.until("the replica has a new copy", || has_order(changed));
    redis.shows("it differed in a key of database 0");
    assert_eq!(redis.set_aside(changed).len(), 1);
    let setting = cluster.on(changed, "redis-cli config get replica-read-only");
    assert_has(&setting, "yes");

    // A replica that returns without a key does not count until it has a new copy.
    redis.wait_for_synchronous(2);
    let lock_out = "redis-cli config set masterauth wrong && redis-cli client kill type master";
    cluster.on(returning, lock_out);
    WAIT.until("it has left", || !redis.record().contains(returning));
    change(returning, "del order");
    cluster.on(returning, "redis-cli config set masterauth ''");
    WAIT.until("it is back", || redis.record().contains(returning));
    assert!(has_order(returning));
    redis.shows("it differed in the number of keys in database 0");
}
