//! Tests that `systole service add` refuses a service whose nodes it cannot check.

use super::{ADDRESS, NEEDED_BY_REDIS, Redis, Site, WAIT};
use tests::{assert_has, cluster::Cluster, debian::postgresql_programs};

fn refusal(cluster: &Cluster, options: &str) -> String {
    let add = format!("systole service add db --address {ADDRESS} {options} --dry-run");
    cluster.refused(&add, 78)
}

/// Runs a server by hand on a node for one command, and has it save its data.
fn use_by_hand(cluster: &Cluster, node: &str, command: &str) {
    cluster.on(
        node,
        "runuser -u redis -- /run/lab/redis-server /run/lab/redis.conf --daemonize yes",
    );
    let answers = || cluster.lab.sh(node, "redis-cli ping").text.trim() == "PONG";
    WAIT.until("the server answers", answers);
    cluster.on(
        node,
        &format!("redis-cli {command} && redis-cli shutdown save"),
    );
}

#[test]
#[ignore = "needs a lab"]
fn redis_is_refused_unless_every_node_shows_the_same_data() {
    let Some(cluster) = Site::empty("Redis over other data", NEEDED_BY_REDIS) else {
        return;
    };
    let server = Redis::install(&cluster, "include /run/lab/conf.d/*.conf");
    cluster.run("mkdir -m 755 /run/lab/conf.d");
    let included = cluster
        .lab
        .share("conf.d/local.conf", "dbfilename own.rdb\r\n");
    use_by_hand(&cluster, "alpha", "set hello world");
    use_by_hand(&cluster, "beta", "sadd written 1 2 3");
    let said = refusal(&cluster, &server);
    assert_has(&said, "The database /run/node/redis differs between");

    cluster.run(&format!("chmod 600 {included}"));
    let cause = format!("the data of db-server cannot be checked: cannot read {included}");
    assert_has(&refusal(&cluster, &server), &cause);

    cluster.run(&format!(
        "chmod 644 {included} && rm /run/node/redis/own.rdb"
    ));
    cluster.on("beta", "systole cluster stop");
    assert_has(&refusal(&cluster, &server), "beta may have a newer copy");
}

#[test]
#[ignore = "needs a lab"]
fn postgresql_is_refused_beside_a_database_that_cannot_be_read() {
    let pg_ctl = format!("{}/pg_ctl", postgresql_programs());
    let Some(cluster) = Site::empty("PostgreSQL over other data", [&pg_ctl, "/usr/bin/psql"])
    else {
        return;
    };
    let first_data = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../examples/postgresql/first-data"
    );
    let data = "/run/node/postgresql/data";
    cluster.run(first_data);
    // A backup was unpacked with the wrong owner.
    cluster.on(
        "beta",
        &format!("{first_data} && chown -R root {data}/global"),
    );
    let said = refusal(&cluster, &format!("--data {data}"));
    assert_has(&said, "On beta: the data of db-server cannot be checked");
}

#[test]
#[ignore = "needs a lab"]
fn an_address_is_not_taken_for_free_if_the_network_cannot_be_asked() {
    let Some(cluster) = Site::empty("an address without a probe", ["/bin/sh"; 2]) else {
        return;
    };
    // This ip is like BusyBox's, and there is no arping that works.
    let ip = r#"[ "$2" != replace ] && PATH=/usr/sbin:/usr/bin:/sbin:/bin exec ip "$@""#;
    cluster.run("mkdir /run/lab/poor");
    cluster.lab.share("poor/ip", &format!("#!/bin/sh\n{ip}\n"));
    cluster.lab.share("poor/arping", "#!/bin/sh\nexit 2\n");
    let validate = format!(
        "HA_SBIN_DIR=/run/lab/poor OCF_CHECK_LEVEL=20 OCF_RESKEY_ip={ADDRESS} /run/lab/agents/systole/vip validate-all"
    );
    assert_has(&cluster.refused(&validate, 5), "cannot ask the network");
}
