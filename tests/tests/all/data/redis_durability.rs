//! Tests that Redis keeps its writes and its password with a configuration file that asks for neither a log nor the same logins.

use super::{
    NEEDED_BY_REDIS, Redis, SNAPSHOTS, Site, WAIT,
    redis_upgrade::{UPGRADE, of_last_release},
};
use tests::{
    assert_has,
    cluster::{NODES, other},
};

const DATA: &str = "/run/node/redis";

impl Redis {
    pub(super) fn shows(&self, words: &str) {
        let status = || self.0.status("alpha");
        WAIT.until_or_show(words, || status().contains(words), status);
    }

    pub(super) fn order(&self, command: &str) {
        let cluster = &self.0.cluster;
        cluster.run(&format!("systole service {command} --yes"));
    }

    fn has_setting(&self, name: &str, value: &str) {
        let has = || self.ask(&format!("config get {name}")).ends_with(value);
        WAIT.until(&format!("Redis has {name} {value}"), has);
    }

    fn wait_for_logs(&self) {
        let vouches = format!("grep -q '\"record_of_log\":\"primary' {DATA}/*.record");
        let has_log = |node| self.0.cluster.lab.sh(node, &vouches).code == Some(0);
        WAIT.until("all copies log", || NODES.into_iter().all(has_log));
    }

    fn black_out(&self) {
        self.0.switch_off(&NODES);
        self.0.switch_on(&NODES);
    }

    /// The names of the folders with old data.
    pub(super) fn set_aside(&self, node: &str) -> Vec<String> {
        let names = self.0.cluster.on(node, &format!("ls {DATA}"));
        let kept = names.lines().filter(|it| it.contains("set-aside"));
        kept.map(str::to_owned).collect()
    }

    fn assert_nothing_is_set_aside(&self) {
        assert_eq!(NODES.map(|it| self.set_aside(it)).concat(), [""; 0]);
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn every_write_survives_a_blackout_and_a_stopped_service_has_only_its_snapshot() {
    let Some(redis) = Redis::up("Redis with its defaults", SNAPSHOTS, "") else {
        return;
    };
    let (site, cluster) = (&redis.0, &redis.0.cluster);
    redis.write(1..=100, 2);
    redis.ask("--rdb /run/lab/backup.rdb");
    redis.ask("config set appendfsync no");
    redis.has_setting("appendfsync", "always");
    redis.write(101..=200, 2);
    redis.black_out();
    assert_eq!(redis.count(), 200);
    redis.wait_for_replicas(2);
    redis.order("restart db --hold 0");
    assert_eq!(redis.count(), 200);
    redis.wait_for_replicas(2);

    // These are the steps of the manual.
    let last = site.primary();
    redis.order("stop db");
    cluster.on(last, &format!("cp /run/lab/backup.rdb {DATA}/dump.rdb"));
    for node in NODES.into_iter().filter(|it| *it != last) {
        cluster.on(node, &format!("rm {DATA}/dump.rdb"));
    }
    redis.order("start db --hold 0");
    assert_eq!(redis.count(), 100);
    redis.wait_for_replicas(2);
    redis.assert_nothing_is_set_aside();

    redis.write(101..=150, 2);
    redis.order("remove db");
    let by_hand = "runuser -u redis -- /run/lab/redis-server /run/lab/redis.conf --daemonize yes";
    cluster.on(last, by_hand);
    let count = || cluster.lab.sh(last, "redis-cli scard written").text;
    WAIT.until_or_show("it has all writes", || count().trim() == "150", count);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_cache_runs_as_its_file_says_and_gets_a_log_without_a_restart() {
    let Some(redis) = Redis::up("Redis as a cache", SNAPSHOTS, "--cache") else {
        return;
    };
    let run_id = || {
        redis
            .0
            .client("redis-cli -h 192.0.2.100 info | grep run_id")
    };
    let before = run_id();
    redis.write(1..=100, 2);
    assert_has(&redis.ask("info persistence"), "aof_enabled:0");
    redis.order("set db --unset cache --hold 0");
    redis.wait_for_logs();
    redis.order("set db cache=true --hold 0");
    redis.has_setting("appendonly", "no");
    redis.has_setting("appendfsync", "everysec");
    assert!(!redis.0.status("alpha").contains("counts as a cache"));

    let evicts = "printf 'maxmemory 1gb\\nmaxmemory-policy allkeys-lru\\n' >>/run/lab/redis.conf";
    redis.0.cluster.run(evicts);
    redis.order("set db --unset cache --hold 0");
    redis.shows("db counts as a cache");
    assert_has(&redis.ask("info persistence"), "aof_enabled:0");
    assert_eq!((run_id(), redis.count()), (before, 100));
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_server_without_the_command_config_gets_a_log_too() {
    let Some(redis) = Redis::up("Redis without CONFIG", "rename-command CONFIG ''", "") else {
        return;
    };
    redis.write(1..=100, 2);
    redis.order("restart db --hold 0");
    redis.wait_for_replicas(2);
    redis.write(101..=200, 2);
    redis.shows("Nothing is wrong");
    redis.black_out();
    assert_eq!(redis.count(), 200);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_diverged_copy_is_kept_and_failovers_keep_only_the_last() {
    let Some(redis) = Redis::up("diverged Redis", SNAPSHOTS, "") else {
        return;
    };
    let (site, cluster, first) = (&redis.0, &redis.0.cluster, redis.0.primary());
    redis.write(1..=100, 2);
    for _ in 0..2 {
        redis.kill_process();
        WAIT.until("the address has moved", || site.primary() != first);
        redis.wait_for_replicas(2);
        redis.shows(&format!("{first} keeps data that db has replaced"));
        redis.order(&format!("move db {first} --hold 0"));
        redis.wait_for_replicas(2);
        cluster.run("crm_resource --clear -r db && crm_resource --cleanup && crm_resource --wait");
    }
    let kept = NODES.map(|it| redis.set_aside(it)).concat();
    assert!(
        kept.len() == 1 && kept[0].ends_with("-failover"),
        "{kept:?}"
    );

    // The last primary returns alone, with an image that is older than clocks may differ.
    redis.wait_for_logs();
    cluster.on(first, &format!("cp -a {DATA} {DATA}.image && sleep 3"));
    assert_eq!(redis.ask("set order the-newer-write"), "OK");
    redis.order("stop db");
    let (newer, others) = (other(first), NODES.into_iter().filter(|it| *it != first));
    for node in others {
        cluster.run(&format!("crm_standby -N {node} -v on"));
    }
    cluster.on(first, &format!("rm -r {DATA} && mv {DATA}.image {DATA}"));
    redis.order("start db --hold 0");
    assert_eq!((redis.count(), &*redis.ask("get order")), (100, ""));
    cluster.run(&format!("crm_standby -N {newer} -D"));
    redis.wait_for_replicas(1);
    redis.shows(&format!("{newer} keeps data that db has replaced"));
    cluster.on(newer, &format!("grep -rq newer-write {DATA}/*set-aside*"));
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_copy_without_the_password_is_refused_or_named_and_never_serves_openly() {
    let Some(cluster) = Site::empty("Redis with an open copy", NEEDED_BY_REDIS) else {
        return;
    };
    let (own, settings) = ("/run/node/own.conf", "masterauth word\ninclude");
    let server = Redis::install(&cluster, &format!("{settings} {own}"));
    let write = |node, text: &str| cluster.on(node, &format!("echo '{text}' >{own}"));
    write("alpha", "requirepass word");
    write("gamma", "requirepass word");
    write("beta", "");
    let add = format!("systole service add db --address 192.0.2.100 {server} --yes");
    assert_has(&cluster.refused(&add, 78), "without a password on beta");
    write("beta", "requirepass word");

    let redis = Redis(Site::add(cluster, &server));
    let (site, login) = (&redis.0, "--no-auth-warning -a word");
    let are_current = || site.status("alpha").matches("standby, synchronous").count() == 2;
    WAIT.until("the replicas count", are_current);
    let (first, open) = (site.primary(), other(site.primary()));
    let set = |old, new| {
        let set = format!("redis-cli --no-auth-warning -a {old} config set requirepass '{new}'");
        site.cluster
            .on(open, &format!("{set}; echo \"requirepass '{new}'\" >{own}"));
    };
    set("word", "other");
    redis.shows(&format!("on {open} has another password"));
    set("other", "");
    redis.shows(&format!("on {open} admits clients WITHOUT A PASSWORD"));
    site.cluster.run(&format!(
        "crm_resource --move -r db --promoted -N {open} && crm_resource --wait"
    ));
    assert_eq!(site.primary(), open);
    assert_has(&redis.ask("ping"), "NOAUTH");
    assert_eq!(redis.ask(&format!("{login} set probe 1")), "OK");
    WAIT.until(&format!("{first} follows"), are_current);
    redis.shows("has no password in its file");
}

#[test]
#[ignore = "slow: needs a build of the last release"]
fn no_old_file_wins_on_the_way_to_the_last_release_and_back() {
    let Some(cluster) = of_last_release("the log of Redis in an upgrade", &["--guests", "1"])
    else {
        return;
    };
    cluster.run("crm_attribute --name hold-feature-level --update true");
    cluster.run("cp /run/lab/bin/systole /run/lab/old");
    let redis = Redis::on(cluster, SNAPSHOTS, "");
    let on_all = |command: &str| {
        for node in NODES {
            redis.0.cluster.on(node, command);
            redis.0.cluster.rest();
        }
    };
    redis.write(1..=100, 2);
    on_all(UPGRADE);
    redis.wait_for_logs();
    redis.write(101..=200, 2);

    on_all(&UPGRADE.replace("/new", "/old"));
    redis.order("restart db --hold 0");
    assert_eq!(redis.count(), 200);
    redis.wait_for_replicas(2);
    redis.write(201..=300, 2);
    redis.order("stop db");
    on_all(UPGRADE);
    redis.order("start db --hold 0");
    assert_eq!(redis.count(), 300);
    redis.wait_for_replicas(2);
    redis.wait_for_logs();

    // The nodes boot with the last release, which loads the snapshots.
    redis.write(301..=400, 2);
    redis.black_out();
    redis.shows("is missing or was replaced");
    on_all(UPGRADE);
    assert_eq!(redis.count(), 400);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_server_that_is_started_by_hand_after_a_crash_erases_no_copy() {
    let Some(redis) = Redis::up("Redis started by hand", SNAPSHOTS, "") else {
        return;
    };
    let cluster = &redis.0.cluster;
    // The first server still runs when the maintenance ends, and the second one has ended in order.
    for (count, afterwards) in [(100, "ping"), (200, "shutdown save")] {
        let primary = redis.0.primary();
        redis.wait_for_logs();
        redis.write(1..=count, 2);
        cluster.run("crm_attribute -n maintenance-mode -v true && crm_resource --wait");
        redis.kill_process();
        cluster.on(
            primary,
            "sleep 1; runuser -u redis -- /run/lab/redis-server /run/lab/redis.conf --daemonize yes --pidfile /run/redis/redis-server.pid",
        );
        // A replica tries to connect once a second.
        cluster.on(primary, "sleep 4; redis-cli set stray 1");
        let kept = cluster.on(other(primary), "redis-cli scard written");
        assert_eq!(kept.trim(), count.to_string());
        cluster.on(primary, &format!("redis-cli {afterwards}"));
        cluster.run("crm_attribute -n maintenance-mode -D");
        WAIT.until("that server is gone", || {
            !cluster
                .lab
                .sh(primary, "redis-cli get stray")
                .text
                .starts_with('1')
        });
        WAIT.until("the copy runs again", || {
            cluster
                .lab
                .sh(primary, "systole service cleanup db --yes --hold 0");
            redis.runs_on(primary)
        });
        redis.wait_for_replicas(2);
        assert_eq!(redis.count(), count);
        cluster.on(
            primary,
            &format!("grep -q stray {DATA}/*set-aside*/dump.rdb"),
        );
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_removal_after_a_crash_leaves_a_complete_snapshot() {
    let Some(redis) = Redis::up("Redis removed after a crash", SNAPSHOTS, "") else {
        return;
    };
    let (cluster, primary) = (&redis.0.cluster, redis.0.primary());
    redis.wait_for_logs();
    redis.write(1..=100, 2);
    cluster.on(primary, "redis-cli config set port 6390");
    redis.shows("does not listen on the port that");
    cluster.run("crm_attribute -n maintenance-mode -v true && crm_resource --wait");
    redis.kill_process();
    cluster.run(
        "crm_resource -r db -m -p target-role -v Stopped && crm_attribute -n maintenance-mode -D",
    );
    redis.order("remove db");
    cluster.on(primary, "runuser -u redis -- /run/lab/redis-server /run/lab/redis.conf --daemonize yes --pidfile ''");
    WAIT.until("the server has the writes", || {
        cluster
            .lab
            .sh(primary, "redis-cli scard written")
            .text
            .trim()
            == "100"
    });
}
