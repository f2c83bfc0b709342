//! Tests standbys that receive the log and do not replay it.

use super::{DATA, Database, WAIT};
use tests::{assert_has, cluster::NODES, debian::postgresql_programs};

impl Database {
    fn pause(&self, node: &str) {
        self.ask(node, "select pg_wal_replay_pause()");
        self.wait_for_status("alpha", &format!("on {node} has stopped replaying"));
    }

    fn configure(&self, node: &str, setting: &str) {
        self.ask(node, &format!("alter system set {setting}"));
        assert_eq!(self.ask(node, "select pg_reload_conf()"), "t");
    }

    fn wait_for_answer(&self, node: &str, statement: &str, answer: &str) {
        let ask = || self.ask(node, statement);
        WAIT.until_or_show(statement, || ask() == answer, ask);
    }

    /// Begins a transaction on a standby that reads the table `figures` and never ends.
    fn begin_report(&self, node: &str) {
        self.configure(node, "max_standby_streaming_delay = -1");
        self.wait_for_answer(node, "select count(*) from figures", "0");
        let report = "psql -U postgres -c 'begin; table figures; select pg_sleep(900)'";
        let behind = format!("setsid {report} >/dev/null 2>&1 </dev/null &");
        self.site.cluster.on(node, &behind);
        let reports = "select count(*) from pg_stat_activity where wait_event = 'PgSleep'";
        self.wait_for_answer(node, reports, "1");
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_restores_target_does_not_outlive_the_restore() {
    let Some(mut database) = Database::up("PostgreSQL after a restore", "") else {
        return;
    };
    let (programs, backup) = (postgresql_programs(), "/run/node/postgresql/backup");
    database.site.cluster.run(&format!(
        "cd /; runuser -u postgres -- {programs}/pg_basebackup -c fast -N -D {backup}"
    ));
    database.write();
    let target = database.sql("select now()");
    assert_eq!(database.sql("delete from written"), "DELETE 100");
    database.service("stop db");
    for node in NODES {
        let away = format!("mv {DATA} {DATA}-before");
        database.site.cluster.on(node, &away);
    }
    // The target is in both files, and the server is told to promote itself there.
    database.site.cluster.run(&format!(
        "mv {backup} {DATA} && cd {DATA} && runuser -u postgres -- touch recovery.signal && \
         printf '%s\\n' \"restore_command = 'cp {DATA}-before/pg_wal/%f %p'\" \"recovery_target_time = '{target}'\" \
         'recovery_target_action = promote' | tee -a postgresql.conf >>postgresql.auto.conf"
    ));
    for id in ["db", "db-address"] {
        let start = format!("crm_resource -r {id} --meta -p target-role -v Started");
        database.site.cluster.run(&start);
    }
    database.wait_for_status("alpha", "systole service promote db alpha");
    database.service("promote db alpha");
    database.assert_nothing_is_lost();
    database.wait_for_standbys(2);
    for node in NODES {
        let left = format!("cd {DATA}; ls; cat postgresql.auto.conf");
        let left = database.site.cluster.on(node, &left);
        let is_gone = |trace| !left.contains(trace);
        assert!(
            is_gone("recovery.signal") && is_gone("recovery_target_time ="),
            "{left}"
        );
    }
    database.write();
    database.site.switch_off(&["alpha"]);
    database.assert_nothing_is_lost();
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_stopped_replay_is_shown_and_holds_up_neither_commits_nor_a_promotion() {
    let Some(mut database) = Database::up("PostgreSQL with a stopped replay", "") else {
        return;
    };
    database.pause("beta");
    let applied = "set synchronous_commit = remote_apply; create table figures (n int)";
    assert_has(&database.sql(applied), "CREATE TABLE");
    database.ask("beta", "select pg_wal_replay_resume()");
    database.wait_for_standbys(2);

    // Only the primary gets the higher limit.
    database.configure("alpha", "max_connections = 200");
    database.service("restart db");
    assert_eq!(database.site.primary(), "alpha");
    for node in ["beta", "gamma"] {
        database.wait_for_answer(node, "show max_connections", "200");
    }
    database.wait_for_standbys(2);

    for node in ["beta", "gamma"] {
        database.begin_report(node);
    }
    database.sql("truncate figures");
    database.write();
    database.wait_for_status("alpha", "a query there holds it up");
    database.site.switch_off(&["alpha"]);
    database.assert_nothing_is_lost();
    // The fencing switches alpha on again.
    database.wait_for_standbys(2);
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_copy_that_replays_is_preferred_and_a_delayed_one_still_takes_over() {
    let Some(mut database) = Database::up("PostgreSQL with a delayed standby", "") else {
        return;
    };
    database.configure("beta", "recovery_min_apply_delay = '1h'");
    database.wait_for_answer("beta", "show recovery_min_apply_delay", "1h");
    database.write();
    database.wait_for_status("alpha", "it waits for recovery_min_apply_delay");
    database.site.cluster.run("crm_standby -N alpha -v on");
    database.wait_for_answer("gamma", "select pg_is_in_recovery()", "f");
    database.assert_nothing_is_lost();

    database.standby(&["alpha"], "off");
    database.configure("beta", "recovery_min_apply_delay = 0");
    database.wait_for_standbys(2);
    database.configure("beta", "recovery_min_apply_delay = '1h'");
    database.wait_for_answer("beta", "show recovery_min_apply_delay", "1h");
    database.write();
    database.service("move db beta");
    database.assert_nothing_is_lost();
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_copy_that_has_lost_a_part_of_its_log_gets_no_address() {
    let Some(mut database) = Database::up("PostgreSQL with a gap in a standby's log", "") else {
        return;
    };
    database.standby(&["gamma"], "on");
    database.pause("beta");
    database.sql("select pg_switch_wal()");
    database.write();
    let lost = database.sql("select pg_walfile_name(pg_current_wal_lsn())");
    database.sql("select pg_switch_wal()");
    database.write();
    let cluster = &database.site.cluster;
    cluster.on("beta", &format!("rm {DATA}/pg_wal/{lost}"));
    cluster.run("crm_attribute -n stonith-action -v off");
    database.site.switch_off(&["alpha"]);
    database.wait_for_status(
        "beta",
        "only alpha is known to have every acknowledged commit",
    );
    assert_ne!(database.ask("beta", "select pg_is_in_recovery()"), "f");
    database.site.switch_on(&["alpha"]);
    database.assert_nothing_is_lost();
    database.wait_for_standbys(1);
}
