//! Tests that the site's options cannot leave a replica incomplete.

use super::{
    DATA, Database, SETTINGS, WAIT, address_of, as_root,
    links::{INSERT, LOOK_UP},
    recovery::{LARGE_CHANGE, LARGE_ROW},
};

impl Database {
    pub(super) fn add_options(&self, lines: &str) {
        let lab = &self.site.cluster.lab;
        lab.share("my.cnf", &format!("{SETTINGS}{lines}\n"));
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn neither_the_options_of_other_programs_nor_a_large_event_spoil_a_new_copy() {
    let Some(database) = Database::up("the backup options of MariaDB", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    database.add_options("[mariadb-backup]\ndatabases-exclude = app\n[client]\npassword = another");
    as_root(cluster, primary, &format!("{LARGE_ROW}; {LARGE_CHANGE}")).succeeds();
    cluster.run(&format!(
        "crm_standby -N {replica} -v on && crm_resource --wait"
    ));
    cluster.on(replica, &format!("rm -r {DATA}"));
    cluster.run(&format!("crm_standby -N {replica} -v off"));
    database.assert_recovers();
    assert_eq!(
        database.query(replica, "select state from app.documents"),
        ["1"]
    );
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_primary_with_a_filter_serves_alone_and_its_replicas_are_replaced_afterwards() {
    let Some(database) = Database::up("a filter on the log of MariaDB", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    database.add_options("Binlog_Ignore_DB = app");
    cluster
        .lab
        .sh(primary, "systole service restart db --yes --hold 0");
    database.wait_for_status(primary, "The option binlog_ignore_db keeps writes");
    assert_eq!(database.primary(), primary);
    database.query(primary, INSERT);

    database.add_options("");
    cluster.run("systole service cleanup db");
    database.service("restart db");
    database.assert_recovers();
    assert_eq!(database.query(replica, LOOK_UP), ["1"]);
}

/// Only MariaDB 11.4 and later have the second variable.
#[test]
#[ignore = "slow: needs a lab"]
fn a_running_replica_takes_large_events_and_lets_its_logs_expire() {
    let Some(database) = Database::up("the limits of MariaDB", 2) else {
        return;
    };
    let replica = database.roles().1;
    database.query(replica, "set global slave_max_allowed_packet = 1048576");
    database.wait_for_answer(replica, "select @@slave_max_allowed_packet", "1073741824");
    let keeping = "show variables where variable_name = 'slave_connections_needed_for_purge' and value <> '0'";
    assert_eq!(database.query(replica, keeping), [""; 0]);
}

/// The server prefers an anonymous account with an exact host to a named one for all hosts.
#[test]
#[ignore = "slow: needs a lab"]
fn neither_anonymous_accounts_nor_a_history_of_passwords_shut_the_agents_out() {
    let Some(database) = Database::up("the accounts of MariaDB", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    database.add_options("plugin_load_add = password_reuse_check");
    for node in [primary, replica] {
        let anonymous = format!(
            "create user ''@'{}' identified by 'other'",
            address_of(node)
        );
        as_root(cluster, primary, &anonymous).succeeds();
    }
    for _ in 0..2 {
        database.service("restart db");
        database.assert_recovers();
    }
    database.assert_no_copy_was_replaced();
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_server_opens_its_log_again_after_a_rotation() {
    const LOG: &str = "/run/node/server-log/mariadb.log";
    let Some(database) = Database::up("the rotated log of MariaDB", 2) else {
        return;
    };
    let (cluster, primary) = (&database.site.cluster, database.primary());
    cluster.on(primary, &format!("mv {LOG} {LOG}.1"));
    as_root(cluster, primary, "flush local error logs").succeeds();
    assert!(database.log_in(&address_of(primary), "mistyped").is_err());
    WAIT.until("the new file has the message", || {
        let search = format!("grep mistyped {LOG}");
        cluster.lab.sh(primary, &search).code == Some(0)
    });
}
