//! Tests that Redis waits for nothing needless. Each test makes the needless wait endless.

use super::{NEEDED_BY_REDIS, Redis, SNAPSHOTS, STAYS_DOWN, Site, WAIT};
use tests::{
    assert_has,
    cluster::{NODES, other},
};

/// No failure expires during a test.
const NO_TIMERS: &str = "--meta failure-timeout=1h";

#[test]
#[ignore = "needs a lab"]
fn a_successor_does_not_wait_for_a_snapshot_and_the_only_copy_not_for_a_timer() {
    let patient = format!("{NO_TIMERS} -p hang_timeout=60s");
    let Some(redis) = Redis::up("Redis that saves slowly", SNAPSHOTS, &patient) else {
        return;
    };
    let (site, cluster, first) = (&redis.0, &redis.0.cluster, redis.0.primary());
    redis.write(1..=100, 2);
    // The snapshot is written to this file first, and waits for a reader.
    let pipe = "/run/node/redis/temp-$(cat /run/redis/redis-server.pid).rdb";
    let pipe = cluster.on(first, &format!("mkfifo -m 666 {pipe} && echo {pipe}"));
    cluster.run(&format!("crm_standby -N {first} -v on"));
    WAIT.until("the address has moved", || site.primary() != first);
    assert_eq!(redis.count(), 100);
    // The new primary keeps its record during that stop, even after its monitor has been cancelled.
    let second = site.primary();
    cluster.on(second, "crm_resource --refresh");
    let third = NODES.into_iter().find(|it| ![first, second].contains(it));
    let (third, status) = (third.unwrap(), || site.status(second));
    let is_recorded = || {
        let record = cluster.on(second, "crm_attribute -G -q -n db-server-copies");
        record.contains(third)
    };
    WAIT.until_or_show("the replica is current", is_recorded, status);
    cluster.on(third, "redis-cli config set masterauth wrong");
    redis.ask("client kill type slave");
    WAIT.until_or_show("it has fallen behind", || !is_recorded(), status);
    let snapshot = format!("pipe={}; cat $pipe | head -c 5", pipe.trim());
    assert_eq!(cluster.on(first, &snapshot), "REDIS");

    let monitor = r#"<op id="db-server-monitor-1s" interval="1h"/>"#;
    cluster.run(&format!(
        "crm_standby -N {third} -v on && cibadmin --modify --xml-text '{monitor}' && crm_resource --wait"
    ));
    redis.ask("save");
    redis.kill_process();
    assert_eq!((redis.count(), site.primary()), (100, second));
}

#[test]
#[ignore = "needs a lab"]
fn a_failover_needs_no_name_service_and_takes_the_login_that_can_do_it() {
    let Some(cluster) = Site::empty("Redis without names", NEEDED_BY_REDIS) else {
        return;
    };
    let users = "user admin on >boss ~* &* +@all\nmasteruser admin\nmasterauth boss";
    let redis = Redis::on(cluster, users, NO_TIMERS);
    let (site, first) = (&redis.0, redis.0.primary());
    let restrict = |node, user: &str, sign| {
        let admin = "redis-cli --no-auth-warning --user admin --pass boss";
        site.cluster.on(
            node,
            &format!("{admin} acl setuser {user} {sign}slaveof {sign}replicaof"),
        );
    };
    for node in NODES {
        restrict(node, "default", '-');
        site.cluster.on(
            node,
            "echo 'hosts: files' >/run/only-files && mount --bind /run/only-files /etc/nsswitch.conf",
        );
    }
    let (replica, status) = (other(first), || site.status(first));
    restrict(replica, "admin", '-');
    let lacks = format!("on {replica} has no login that could do a failover");
    WAIT.until_or_show(&lacks, || status().contains(&lacks), status);
    restrict(replica, "admin", '+');

    site.cluster
        .run("echo '127.0.0.1 localhost' >/run/lab/hosts");
    redis.write(1..=100, 2);
    redis.kill_process();
    assert_eq!(redis.count(), 100);
    redis.wait_for_replicas(2);
    assert_ne!(site.primary(), first);
    assert_has(&status(), "Redis has ended");
}

/// Redis opens its log for every line, and nobody reads this pipe. No signal but SIGKILL helps.
const HANG: &str = "cd /run/node/redis; rm log; mkfifo -m 666 log; timeout 1 redis-cli save; true";

fn with_log(test: &str) -> Option<Redis> {
    let patient = format!("{STAYS_DOWN} --op demote.timeout=1h --op stop.timeout=1h");
    Redis::up(test, "logfile /run/node/redis/log", &patient)
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_successor_that_hangs_is_ended_and_another_copy_takes_over() {
    let Some(redis) = with_log("a hung successor of Redis") else {
        return;
    };
    let (site, first) = (&redis.0, redis.0.primary());
    let heir = other(first);
    redis.write(1..=100, 2);
    let move_there = format!("{HANG}; crm_resource --move -r db --promoted -N {heir}");
    site.cluster.on(heir, &move_there);
    let (failed, status) = (format!("promote failed on {heir}"), || site.status(first));
    WAIT.until_or_show(&failed, || status().contains(&failed), status);
    assert_eq!((redis.count(), site.cluster.fenced()), (100, 0));
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_replica_that_answers_is_preferred_to_one_that_hangs() {
    let Some(redis) = with_log("a hung replica of Redis") else {
        return;
    };
    let (site, first) = (&redis.0, redis.0.primary());
    // Of two replicas with the same data, the first by name is promoted.
    let hung = other(first);
    redis.write(1..=100, 2);
    site.cluster.on(hung, HANG);
    redis.kill_process();
    assert_eq!((redis.count(), site.cluster.fenced()), (100, 0));
    let history = site.cluster.run("systole history");
    assert!(!history.contains("promote FAILED"), "{history}");
    assert_ne!(site.primary(), hung);
}
