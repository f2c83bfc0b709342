//! Tests the move from Sentinel.

use super::{NEEDED_BY_REDIS, Redis, SNAPSHOTS, Site, WAIT};
use tests::{assert_has, cluster::NODES};

/// The cluster would not choose this node by itself.
const PRIMARY: (&str, &str) = ("gamma", "192.0.2.3");

#[test]
#[ignore = "needs a lab"]
fn running_servers_are_taken_over_once_no_sentinel_manages_them() {
    let Some(cluster) = Site::empty("Redis under Sentinel", NEEDED_BY_REDIS) else {
        return;
    };
    let settings = format!("{SNAPSHOTS}\nenable-protected-configs yes");
    let (options, (first, host)) = (Redis::install(&cluster, &settings), PRIMARY);
    let start = "runuser -u redis -- /run/lab/redis-server";
    for node in NODES {
        let role = if node == first {
            String::new()
        } else {
            format!("--replicaof {host} 6379")
        };
        cluster.on(
            node,
            &format!("{start} /run/lab/redis.conf --daemonize yes {role}"),
        );
    }
    let (file, on_first) = ("/run/node/redis/sentinel.conf", |words: &str| {
        cluster.lab.sh(first, &format!("redis-cli {words}")).text
    });
    let sentinel = format!(
        "echo 'sentinel monitor db {host} 6379 1' | install -o redis /dev/stdin {file} && {start} {file} --sentinel --daemonize yes"
    );
    cluster.run(&sentinel);
    WAIT.until("Sentinel manages a primary with two replicas", || {
        on_first("info replication").matches("state=online").count() == 2
            && on_first("pubsub channels").contains("sentinel")
    });
    let add = format!("systole service add db --address 192.0.2.100 {options} --yes --hold 0");
    assert_has(&cluster.refused(&add, 78), "a Sentinel still manages Redis");
    cluster.run("redis-cli -p 26379 shutdown");
    for (name, own, usual, reason) in [
        ("appendonly", "yes", "no", "it has 'appendonly yes'"),
        ("dbfilename", "other.rdb", "dump.rdb", "names another place"),
    ] {
        on_first(&format!("config set {name} {own}"));
        assert_has(&cluster.refused(&format!("{add} --cache"), 78), reason);
        on_first(&format!("config set {name} {usual}"));
    }

    let config = "/run/lab/redis.conf";
    cluster.run(&format!("echo 'requirepass sesame' >>{config}"));
    assert_has(&cluster.refused(&add, 78), "has no 'masterauth'");
    cluster.run(&format!("sed -i '$d' {config}"));

    let servers = |site: &tests::cluster::Cluster| {
        NODES.map(|it| site.on(it, "redis-cli info server | grep run_id"))
    };
    let before = servers(&cluster);
    // The connection that passes by the relay is ended, and the client then connects once more.
    let count = format!("redis-cli -h {host} -r -1 -i 0.01 incr count");
    let write = format!(
        "({count} >/run/lab/counted; {count} >/run/lab/counted-on) >/dev/null 2>&1 </dev/null &"
    );
    cluster.lab.sh("guest1", &write);
    let redis = Redis(Site::add(cluster, &options));
    let site = &redis.0;
    assert_has(&site.added, "The primary that runs on gamma is taken over");
    WAIT.until("the replicas count", || {
        site.status(first).matches("standby, synchronous").count() == 2
    });
    assert_eq!(
        (site.primary(), servers(&site.cluster)),
        (first, before.clone())
    );
    let counted = site.client("cat /run/lab/counted");
    let is_whole = counted
        .lines()
        .zip(1..)
        .all(|(line, number)| line.parse() == Ok(number));
    assert!(is_whole && !counted.is_empty(), "{counted}");
    let next: usize = WAIT.find("the client goes on through the relay", || {
        let more = site.client("cat /run/lab/counted-on");
        more.lines().next()?.parse().ok()
    });
    // The answer to one write may have been lost with the connection.
    assert!([1, 2].contains(&(next - counted.lines().count())), "{next}");
    assert_has(&site.cluster.run(&site.add_command), "db is unchanged");
    for node in NODES {
        let info = || site.cluster.on(node, "redis-cli info persistence");
        WAIT.until("the server logs", || info().contains("aof_enabled:1"));
    }

    // Start Redis Sentinel again, as a reboot would. The status must warn about it, but no Redis server may be restarted or change its role.
    let reports = || {
        site.status(first)
            .matches("A Sentinel is connected to db")
            .count()
    };
    site.cluster.run(&sentinel);
    WAIT.until("the status names the Sentinel", || reports() == 1);
    site.cluster.run("redis-cli -p 26379 shutdown");
    WAIT.until("the problem has ended", || reports() == 0);
    assert_eq!((site.primary(), servers(&site.cluster)), (first, before));

    redis.write(1..=100, 2);
    site.cluster.on(first, "redis-cli shutdown nosave");
    WAIT.until("a replica has taken over", || site.primary() != first);
    assert_eq!(redis.count(), 100);
    redis.wait_for_replicas(2);
}
