//! Tests the tunnel that encrypts the replication. It is the same for all databases.

use super::{NEEDED_BY_REDIS, Redis, SNAPSHOTS, Site, WAIT};
use tests::cluster::{Cluster, NODES, other};

const BLOCK: &str = "nft 'add table inet cut; add chain inet cut in { type filter hook input priority 0; }; \
                     add rule inet cut in tcp dport 17379 drop'";
const UNBLOCK: &str = "nft delete table inet cut";
const RELAY: &str = "pgrep -f '^systole agent redis relay$'";

fn everywhere(cluster: &Cluster, command: &str) {
    for node in NODES {
        cluster.on(node, command);
    }
}

/// How many connections a node has to this port of another node.
fn connections(cluster: &Cluster, node: &str, port: u16) -> usize {
    let list = format!("ss -Htn state established dst 192.0.2.0/29 dport = :{port}");
    let is_to_another = |line: &&str| {
        let hosts = line
            .split_whitespace()
            .filter_map(|it| Some(it.rsplit_once(':')?.0));
        matches!(Vec::from_iter(hosts)[..], [own, peer] if own != peer)
    };
    cluster
        .on(node, &list)
        .lines()
        .filter(is_to_another)
        .count()
}

fn wait_for_status(site: &Site, words: &str) {
    let status = || site.status("alpha");
    WAIT.until_or_show(words, || status().contains(words), status);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_firewall_keeps_the_direct_way_only_until_the_tunnel_has_worked() {
    let Some(cluster) = Site::empty("a blocked tunnel", NEEDED_BY_REDIS) else {
        return;
    };
    everywhere(&cluster, BLOCK);
    let redis = Redis::on(cluster, SNAPSHOTS, "");
    let (site, cluster) = (&redis.0, &redis.0.cluster);
    let replica = other(site.primary());
    redis.write(1..=100, 2);
    wait_for_status(site, "is NOT ENCRYPTED");
    wait_for_status(site, "reach TCP port 17379");
    assert_ne!(connections(cluster, replica, 6379), 0);

    everywhere(cluster, UNBLOCK);
    WAIT.until("the replica uses the tunnel", || {
        connections(cluster, replica, 6379) == 0 && connections(cluster, replica, 17379) > 0
    });
    wait_for_status(site, "Nothing is wrong");

    everywhere(cluster, BLOCK);
    WAIT.until_or_show(
        "the replica names the tunnel's port",
        || {
            assert_eq!(connections(cluster, replica, 6379), 0);
            site.status("alpha").contains("uses TCP port 17379")
        },
        || site.status("alpha"),
    );
    everywhere(cluster, UNBLOCK);
    redis.wait_for_replicas(2);
    assert_eq!(redis.count(), 100);
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_tunnel_takes_no_other_user_and_outlasts_its_relay_and_the_keys() {
    let Some(redis) = Redis::up("the tunnel", SNAPSHOTS, "") else {
        return;
    };
    let (cluster, primary) = (&redis.0.cluster, redis.0.primary());
    let replica = other(primary);
    let place = cluster.on(
        replica,
        "redis-cli role | sed -n '2s/^/-h /p; 3s/^/-p /p' | xargs",
    );
    let ping = |user: &str| {
        let ping = format!(
            "setpriv --reuid {user} timeout 5 redis-cli {} ping",
            place.trim()
        );
        cluster.lab.sh(replica, &ping).text.contains("PONG")
    };
    assert_eq!(["redis", "nobody"].map(ping), [true, false]);

    cluster.run("crm_attribute --name maintenance-mode --update true && crm_resource --wait");
    for (node, signal) in [(primary, "KILL"), (replica, "STOP")] {
        let old = cluster.on(node, RELAY);
        cluster.on(node, &format!("kill -{signal} {old}"));
        WAIT.until("another relay carries the tunnel", || {
            cluster.lab.sh(node, RELAY).text != old && ping("redis")
        });
    }
    cluster.run("crm_attribute --name maintenance-mode --delete");
    redis.wait_for_replicas(2);
    redis.write(1..=100, 2);

    cluster.run("systole cluster renew-keys --ca");
    WAIT.until("the new keys are used", || ping("redis"));
    redis.wait_for_replicas(2);
    assert_eq!((redis.count(), redis.0.primary()), (100, primary));

    cluster.run("systole service stop db --yes");
    assert_eq!(
        NODES.map(|node| cluster.lab.sh(node, RELAY).text),
        ["", "", ""]
    );
}
