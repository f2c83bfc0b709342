//! Tests restarts of PostgreSQL, and the settings that need them.

use super::{DATA, Database};
use tests::{assert_has, cluster::NODES};

impl Database {
    fn everywhere(&self, statement: &str) -> [String; 3] {
        NODES.map(|node| self.ask(node, statement))
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_restart_keeps_the_primary_its_timeline_and_its_unlogged_tables() {
    let Some(database) = Database::up("restarted PostgreSQL", "") else {
        return;
    };
    database.sql("create unlogged table staging as select 7");
    let kept = "select *, left(pg_walfile_name(pg_current_wal_lsn()), 8) from staging";
    let started = || database.everywhere("select extract(epoch from pg_postmaster_start_time())");
    let before = started();
    database.service("restart db");
    let after = started();
    assert!(
        after[0] > after[1] && after[0] > after[2] && after[1] > before[0],
        "{before:?} {after:?}"
    );
    assert_eq!(database.sql(kept), "7|00000001");
    database.service("stop db");
    database.service("start db");
    assert_eq!(database.sql(kept), "7|00000001");
}

#[test]
#[ignore = "slow: needs a lab"]
fn every_copy_gets_the_settings_of_the_service() {
    let Some(database) = Database::up("settings of PostgreSQL", "") else {
        return;
    };
    let (cluster, limit) = (&database.site.cluster, "show max_connections");
    for (mistake, words) in [
        ("max_conections=1", "unrecognized configuration parameter"),
        ("work_mem=much", "invalid value"),
        ("ssl=on", "server.crt"),
        ("shared_preload_libraries=missing", "missing.so"),
        ("listen_addresses=localhost", "no standby can follow"),
        ("primary_conninfo=x", "left to the agent"),
    ] {
        assert_has(
            &cluster.refused(&format!("systole service set db {mistake} --yes"), 78),
            words,
        );
    }
    database.service("set db max_connections=150 --no-restart");
    database.wait_for_status("alpha", "restart pending for max_connections");
    assert_has(
        &cluster.refused("systole service set db synchronous_commit=local --yes", 78),
        "could lose commits",
    );
    assert_eq!(database.everywhere(limit), ["100"; 3]);
    database.service("restart db");
    assert_eq!(database.everywhere(limit), ["150"; 3]);
    database.service("set db max_connections=50 work_mem=9MB");
    assert_eq!(database.everywhere(limit), ["50"; 3]);

    database.ask("beta", "alter system set work_mem = '5MB'");
    database.ask("beta", "select pg_reload_conf()");
    database.wait_for_status("alpha", "overridden the settings of db on beta: work_mem");
    assert_eq!(database.everywhere("show work_mem"), ["9MB", "5MB", "9MB"]);

    // The standbys run with this value until the primary has it too.
    let fatal = "systole service set db listen_addresses=127.0.0.1 --yes --hold 0";
    cluster.lab.sh("alpha", fatal).ends(1, &["was undone"]);
    database.wait_for_standbys(2);
    assert_eq!(database.everywhere("show listen_addresses"), ["*"; 3]);
}

#[test]
#[ignore = "needs a lab"]
fn a_primary_that_comes_back_as_a_snapshot_is_not_promoted() {
    let Some(mut database) = Database::up("PostgreSQL from a snapshot", "") else {
        return;
    };
    for is_cold in [true, false] {
        let primary = database.site.primary();
        let data = database
            .site
            .cluster
            .lab
            .dir()
            .join(format!("nodes/{primary}/postgresql/data"));
        let copy = format!("cp -a {DATA} {DATA}.snapshot");
        if is_cold {
            database.service("stop db");
            database.site.cluster.on(primary, &copy);
            database.service("start db");
            database.wait_for_standbys(2);
        } else {
            let all = "'^postgres: '";
            database.site.cluster.on(
                primary,
                &format!("pkill -STOP -f {all}; {copy}; pkill -CONT -f {all}"),
            );
        }
        database.write();
        database.site.switch_off(&NODES);
        std::fs::remove_dir_all(&data).unwrap();
        std::fs::rename(data.with_extension("snapshot"), &data).unwrap();
        database.site.switch_on(&NODES);
        database.assert_nothing_is_lost();
        database.wait_for_standbys(2);
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_recovery_that_makes_progress_is_not_begun_again() {
    let Some(mut database) = Database::up("PostgreSQL in a long recovery", "") else {
        return;
    };
    database.standby(&["beta", "gamma"], "on");
    database.sql("checkpoint; create table filler as select generate_series(1, 2000000)");
    database.write();
    // For 30 s, the replay gets only a moment every second.
    let slow_down = format!(
        "kill -9 $(head -n 1 {DATA}/postmaster.pid); until pid=$(pgrep -f '^postgres: startup'); do :; done; \
         for _ in $(seq 30); do kill -STOP $pid; sleep 1; kill -CONT $pid; done"
    );
    database.site.cluster.run(&slow_down);
    database.assert_nothing_is_lost();
    let begun = format!("grep -c 'automatic recovery in progress' {DATA}.log");
    assert_eq!(database.site.cluster.run(&begun).trim(), "1");
}
