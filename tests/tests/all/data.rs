//! Asks of the templates for databases whether every acknowledged write is still there after a killed process, a second failure or
//! a blackout. The servers are Debian's.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

mod clients;
mod distributions;
mod guards;
mod mariadb;
mod postgresql;
mod redis_adoption;
mod redis_copies;
mod redis_days;
mod redis_durability;
mod redis_relay;
mod redis_upgrade;
mod redis_waits;
mod resident;
mod tunnel;

use crate::checks::assert_noticed;
use std::{ops::RangeInclusive, path::Path, time::Duration};
use tests::{
    Wait, assert_has,
    cluster::{Cluster, NODES, other},
    executable, is_root,
};

const ADDRESS: &str = "192.0.2.100";
const WAIT: Wait = Wait::up_to(Duration::from_secs(120)).every_ms(300);

/// Debian's `redis-server` is a link to this program, whose package starts no service.
const REDIS: &str = "/usr/bin/redis-check-rdb";
const NEEDED_BY_REDIS: [&str; 2] = [REDIS, "/usr/bin/redis-cli"];
/// Redis's default: a snapshot now and then. The agent adds a log, unless the service is a cache.
const SNAPSHOTS: &str = "";
const EVERY_WRITE_ON_DISK: &str = "appendonly yes\nappendfsync always";
/// The options with which a copy that has failed does not start again.
const STAYS_DOWN: &str = "--meta migration-threshold=1 --meta failure-timeout=1h";

/// A lab with a client, and a service `db` that listens at [`ADDRESS`].
struct Site {
    cluster: Cluster,
    add_command: String,
    /// What that command has printed.
    added: String,
}

impl Site {
    fn empty(test: &str, needs: [&str; 2]) -> Option<Cluster> {
        Self::with_links(test, needs, "1")
    }

    fn with_links(test: &str, needs: [&str; 2], links: &str) -> Option<Cluster> {
        Self::with_lab(test, needs, &["--links", links])
    }

    /// `lab` has further options of `systole lab up`.
    fn with_lab(test: &str, needs: [&str; 2], lab: &[&str]) -> Option<Cluster> {
        let program = executable(test)?;
        if !is_root() || !needs.iter().all(|file| Path::new(file).exists()) {
            println!("skipped: {test}: needs root and {needs:?}");
            return None;
        }
        Some(Cluster::with(
            &program,
            &[&["--guests", "1"], lab].concat(),
            "",
            "",
        ))
    }

    fn add(cluster: Cluster, options: &str) -> Self {
        let add = format!("systole service add db --address {ADDRESS} --yes --hold 0 {options}");
        let added = cluster.run(&add);
        Self {
            cluster,
            add_command: add,
            added,
        }
    }

    fn client(&self, command: &str) -> String {
        self.cluster.lab.sh("guest1", command).text
    }

    /// Returns the node that has the address.
    fn primary(&self) -> &'static str {
        let addresses = |node| self.cluster.lab.sh(node, "ip -o address").text;
        let has = |node: &&'static str| addresses(node).contains(&format!(" {ADDRESS}/"));
        WAIT.find("a node has the address", || NODES.into_iter().find(has))
    }

    fn switch_off(&self, nodes: &[&str]) {
        // A node that still ran could save its data, or fence the others.
        for verb in ["pause", "off"] {
            for node in nodes {
                self.cluster.lab.must(verb, &[node]);
            }
        }
    }

    fn switch_on(&self, nodes: &[&str]) {
        for node in nodes {
            self.cluster.lab.must("on", &[node]);
        }
    }

    fn status(&self, node: &str) -> String {
        self.cluster.lab.sh(node, "systole status").text
    }

    /// Runs a command that makes the server on a node hang. The status must soon have these words.
    fn hang(&self, node: &str, command: &str, words: &[&str]) {
        self.cluster.on(node, command);
        assert_noticed(|| self.status(other(node)), words);
    }
}

struct Redis(Site);

impl Redis {
    fn up(test: &str, settings: &str, options: &str) -> Option<Self> {
        let cluster = Site::empty(test, NEEDED_BY_REDIS)?;
        Some(Self::on(cluster, settings, options))
    }

    fn on(cluster: Cluster, settings: &str, options: &str) -> Self {
        let server = Self::install(&cluster, settings);
        let redis = Self(Site::add(cluster, &format!("{server} {options}")));
        redis.wait_for_replicas(2);
        redis
    }

    /// Gives every node the server, and returns the options of `service add` for it.
    fn install(cluster: &Cluster, settings: &str) -> String {
        let settings = format!(
            "bind 0.0.0.0\nprotected-mode no\ndir /run/node/redis\nrepl-diskless-sync-delay 0\n{settings}\n"
        );
        let config = cluster.lab.share("redis.conf", &settings);
        cluster.run(&format!("cp {REDIS} /run/lab/redis-server"));
        for node in NODES {
            cluster.on(node, "install -d -o redis -g redis /run/node/redis");
        }
        format!("--template redis --config {config} -p bin=/run/lab/redis-server")
    }

    fn ask(&self, command: &str) -> String {
        let ask = format!("timeout 3 redis-cli -h {ADDRESS} {command}");
        self.0.client(&ask).trim().to_owned()
    }

    fn wait_for_replicas(&self, count: usize) {
        WAIT.until("the replicas follow a primary", || {
            let info = self.ask("info replication");
            info.contains("role:master") && info.matches("state=online").count() == count
        });
        self.0.cluster.on(self.0.primary(), "crm_resource --wait");
    }

    /// Writes these numbers, and has so many replicas confirm them.
    fn write(&self, numbers: RangeInclusive<u32>, replicas: usize) {
        let (first, last) = numbers.into_inner();
        let confirmed = self.0.client(&format!(
            "{{ seq -f 'sadd written %g' {first} {last}; echo wait {replicas} 20000; }} | redis-cli -h {ADDRESS} | tail -n 1"
        ));
        assert_eq!(confirmed.trim(), replicas.to_string());
    }

    fn runs_on(&self, node: &str) -> bool {
        self.0.cluster.lab.sh(node, "redis-cli ping").text.trim() == "PONG"
    }

    fn kill_process(&self) {
        let kill = "kill -9 $(cat /run/redis/redis-server.pid)";
        self.0.cluster.on(self.0.primary(), kill);
    }

    /// Returns how many numbers the primary has, once there is one.
    fn count(&self) -> u32 {
        WAIT.until("a primary takes writes", || self.ask("set probe 1") == "OK");
        let answer = self.ask("scard written");
        answer.parse().expect(&answer)
    }
}

/// Only the configuration of the last node names it as the primary, and that configuration gives way.
#[test]
#[ignore = "needs a lab"]
fn redis_keeps_the_writes_of_a_last_node_that_boots_late() {
    let Some(redis) = Redis::up("Redis on the last node", EVERY_WRITE_ON_DISK, "") else {
        return;
    };
    let (site, first) = (&redis.0, redis.0.primary());
    site.cluster.let_last_man_stand();
    let (second, last) = (
        other(first),
        NODES.into_iter().rfind(|n| *n != first).unwrap(),
    );
    redis.write(1..=100, 2);
    for node in [second, first] {
        site.cluster.on(node, "systole cluster stop");
        site.cluster.lab.must("off", &[node]);
    }
    assert_eq!(redis.count(), 100);
    redis.write(101..=200, 0);
    site.cluster.on(last, "crm_resource --wait");
    site.cluster.lab.must("off", &[last, "--keep"]);
    site.switch_on(&[first, second]);
    let held = format!("is not promoted, because {last} may have run alone");
    WAIT.until("the status names the last node", || {
        site.status(first).contains(&held)
    });
    site.switch_on(&[last]);
    assert_eq!(redis.count(), 200);
    redis.wait_for_replicas(2);
    WAIT.until("nothing is left to do", || {
        site.status(first).contains("Nothing is wrong")
    });
    assert_eq!(redis.count(), 200);
}

#[test]
#[ignore = "needs a lab"]
fn redis_keeps_confirmed_writes_when_one_primary_after_the_other_is_killed() {
    let Some(redis) = Redis::up("killed Redis", SNAPSHOTS, "") else {
        return;
    };
    redis.write(1..=1000, 2);
    redis.kill_process();
    assert_eq!(redis.count(), 1000);

    redis.wait_for_replicas(2);
    redis.write(1001..=1100, 2);
    redis.kill_process();
    assert_eq!(redis.count(), 1100);
    assert_has(&redis.ask("info persistence"), "aof_enabled:1");
}

const FREEZE_REDIS: &str = "kill -STOP $(cat /run/redis/redis-server.pid)";

#[test]
#[ignore = "needs a lab"]
fn a_frozen_redis_is_named_and_replaced_unless_it_has_the_only_copy() {
    let Some(redis) = Redis::up("frozen Redis", SNAPSHOTS, STAYS_DOWN) else {
        return;
    };
    let (site, first) = (&redis.0, redis.0.primary());
    redis.write(1..=100, 2);
    site.hang(
        first,
        FREEZE_REDIS,
        &[&format!("failed on {first}"), "Redis does not answer"],
    );
    assert_eq!(redis.count(), 100);

    redis.wait_for_replicas(1);
    let second = site.primary();
    let third = NODES
        .into_iter()
        .find(|node| ![first, second].contains(node));
    site.cluster.run(&format!(
        "crm_standby -N {} -v on && crm_resource --wait",
        third.unwrap()
    ));
    redis.write(101..=200, 0);
    site.hang(
        second,
        FREEZE_REDIS,
        &[&format!("db HANGS on {second}"), "left alone"],
    );
    // A replica does not keep the cluster waiting for that primary.
    site.cluster
        .run(&format!("crm_standby -N {} -v off", third.unwrap()));
    WAIT.until("the replica has started", || redis.runs_on(third.unwrap()));
    site.cluster.rest();
    // No other copy has these writes.
    site.cluster
        .on(second, &FREEZE_REDIS.replace("STOP", "CONT"));
    assert_eq!((redis.count(), site.cluster.fenced()), (200, 0));
    WAIT.until("the status sees that it answers", || {
        !site.status(second).contains("HANGS")
    });
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_busy_redis_is_left_alone_and_one_that_ignores_its_stop_is_killed() {
    let Some(redis) = Redis::up("busy Redis", "logfile /run/node/redis/log", STAYS_DOWN) else {
        return;
    };
    let (site, first) = (&redis.0, redis.0.primary());
    redis.write(1..=100, 2);
    let script = r#"local t = redis.call("time")[1] + 20 while redis.call("time")[1] + 0 < t do end return 7"#;
    assert_eq!(
        site.cluster
            .on(first, &format!("redis-cli eval '{script}' 0"))
            .trim(),
        "7"
    );
    redis.wait_for_replicas(2);
    assert_has(&site.status(first), "Nothing is wrong");
    assert_eq!(site.primary(), first);

    // Redis opens its log for every line, also for the one about a signal, and nobody reads this pipe.
    let block = "cd /run/node/redis; rm log; mkfifo -m 666 log; timeout 1 redis-cli save; true";
    site.hang(first, block, &["Redis does not answer"]);
    assert_eq!((redis.count(), site.cluster.fenced()), (100, 0));
    assert!(
        site.cluster
            .lab
            .sh(first, "pgrep -x redis-server")
            .text
            .is_empty()
    );
}

#[test]
#[ignore = "needs a lab"]
fn redis_waits_for_its_last_primary_after_a_blackout() {
    let Some(redis) = Redis::up("Redis in a blackout", EVERY_WRITE_ON_DISK, "") else {
        return;
    };
    let site = &redis.0;
    redis.write(1..=100, 2);
    // Both replicas miss the next writes.
    let last = site.primary();
    let behind: Vec<&str> = NODES.into_iter().filter(|node| *node != last).collect();
    for node in &behind {
        let standby = format!("crm_standby -N {node} -v on -l reboot && crm_resource --wait");
        site.cluster.run(&standby);
    }
    redis.write(101..=200, 0);

    // The replicas boot first, and their fencing of the missing node does not switch it on.
    site.cluster.run("crm_attribute -n stonith-action -v off");
    site.switch_off(&NODES);
    site.switch_on(&behind);
    let is_idle = || site.cluster.lab.sh(behind[0], "crm_resource --wait").code == Some(0);
    WAIT.until_or_show(
        "the copies that are behind have started",
        || behind.iter().all(|node| redis.runs_on(node)) && is_idle(),
        || site.status(behind[0]),
    );
    let status = site.status(behind[0]);
    site.switch_on(&[last]);
    assert_eq!(redis.count(), 200);
    redis.wait_for_replicas(2);
    assert_eq!(redis.count(), 200);
    assert_has(&status, &format!("db waits for {last}"));
    assert!(!site.added.contains("Warning"), "{}", site.added);
}

#[test]
#[ignore = "slow: needs a lab"]
fn an_older_redis_service_is_warned_of_and_the_advice_protects_it() {
    let older = "--meta migration-threshold=INFINITY -p wait_last_known_master=false";
    let Some(redis) = Redis::up("older Redis service", SNAPSHOTS, older) else {
        return;
    };
    let cluster = &redis.0.cluster;
    redis.write(1..=1000, 2);
    let remedy = "systole service set db-server wait_last_known_master=true";
    assert_has(&redis.0.added, remedy);
    cluster.tells("systole status", &[remedy]);
    cluster.tells("crm_verify --live-check", &[remedy]);
    cluster.run(&format!("{remedy} --yes --hold 0"));
    assert!(!redis.0.status("alpha").contains("service set"));
    redis.wait_for_replicas(2);
    redis.write(1001..=1100, 2);
    redis.kill_process();
    assert_eq!(redis.count(), 1100);
}

#[test]
#[ignore = "slow: needs a lab"]
fn redis_goes_on_without_its_last_primary_as_status_advises() {
    let Some(redis) = Redis::up("Redis without its last primary", EVERY_WRITE_ON_DISK, "") else {
        return;
    };
    let site = &redis.0;
    redis.write(1..=100, 2);
    let last = site.primary();
    let asked = other(last);
    // The others are not current when the last primary stops.
    for node in NODES.into_iter().filter(|node| *node != last).chain([last]) {
        site.cluster.run(&format!(
            "crm_standby -N {node} -v on && crm_resource --wait"
        ));
    }
    site.cluster.run(&format!("crm_standby -N {asked} -D"));
    let advice = WAIT.find("status says how to go on", || {
        let status = site.status(asked);
        let (_, advice) = status.split_once(&format!("db waits for {last}"))?;
        let command = advice[advice.find("systole service promote")?..]
            .lines()
            .next();
        command.map(|command| command.replace("NODE", asked))
    });
    site.cluster.on(asked, &format!("{advice} --yes"));
    assert_eq!(redis.count(), 100);
    assert_eq!(site.primary(), asked);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_move_does_not_get_an_old_copy_of_redis_promoted() {
    let Some(redis) = Redis::up("moved Redis", EVERY_WRITE_ON_DISK, STAYS_DOWN) else {
        return;
    };
    let (site, cluster) = (&redis.0, &redis.0.cluster);
    redis.write(1..=100, 2);
    let preferred = other(site.primary());
    cluster.run(&format!(
        "systole service move db {preferred} --yes --hold 0"
    ));
    assert_eq!(site.primary(), preferred);
    redis.wait_for_replicas(2);
    redis.kill_process();
    redis.wait_for_replicas(1);
    redis.write(101..=200, 1);
    for verb in ["stop", "cleanup", "start"] {
        cluster.run(&format!("systole service {verb} db --yes --hold 0"));
    }
    redis.wait_for_replicas(2);
    WAIT.until("the move applies again", || site.primary() == preferred);
    assert_eq!(redis.count(), 200);
}

#[test]
#[ignore = "slow: needs a lab"]
fn adding_redis_over_existing_data_keeps_the_newest_or_is_refused() {
    let Some(redis) = Redis::up("Redis added again", EVERY_WRITE_ON_DISK, "") else {
        return;
    };
    let (site, cluster) = (&redis.0, &redis.0.cluster);
    // The last node is the one that the cluster would not choose by itself.
    cluster.run("crm_standby -N alpha -v on && crm_standby -N beta -v on && crm_resource --wait");
    redis.wait_for_replicas(0);
    redis.write(1..=100, 0);
    cluster.run(
        "systole service remove db --yes && crm_standby -N alpha -D && crm_standby -N beta -D",
    );
    cluster.run(&site.add_command);
    redis.wait_for_replicas(2);
    assert_eq!(redis.count(), 100);

    // Under another name, nothing says which copy counts.
    cluster.run("systole service remove db --yes");
    cluster.on("beta", "rm -r /run/node/redis/*");
    let refusal = cluster.refused(&site.add_command.replace("add db", "add other"), 78);
    assert_has(&refusal, "The database /run/node/redis differs between");
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_replica_that_is_locked_out_is_reported() {
    let Some(redis) = Redis::up("Redis without replication", SNAPSHOTS, "") else {
        return;
    };
    let (site, replica) = (&redis.0, other(redis.0.primary()));
    let shows = |words: &str| {
        WAIT.until_or_show(
            words,
            || site.status(replica).contains(words),
            || site.status(replica),
        );
    };
    shows(&format!("{replica}: standby, synchronous, lag under 1 MiB"));
    redis.ask("acl setuser default -psync -sync");
    redis.ask("client kill type replica");
    shows(&format!(
        "The copy of db on {replica} does not get the writes"
    ));
    redis.ask("acl setuser default +psync +sync");
    shows("Nothing is wrong");
}
