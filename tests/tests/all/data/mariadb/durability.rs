//! Tests that a setting which somebody has weakened is restored, and that what it may have done is made up for.

use super::{Database, Fault, Kind, WAIT, as_root};

#[test]
#[ignore = "slow: needs a lab"]
fn weakened_syncs_are_restored_in_both_roles_and_a_blackout_loses_nothing() {
    let Some(database) = Database::up("the syncs of MariaDB", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    let weaken = "set global sync_binlog = 0, innodb_flush_log_at_trx_commit = 0, sync_relay_log = 0, \
                  aria_group_commit = soft, rpl_semi_sync_master_timeout = 1";
    let shown = "select @@sync_binlog, @@innodb_flush_log_at_trx_commit, @@aria_group_commit, \
                 @@rpl_semi_sync_master_timeout > 1";
    for node in [replica, primary] {
        database.query(node, weaken);
        database.write(20);
        database.wait_for_answer(node, shown, "1\t1\tnone\t1");
    }
    database.wait_for_answer(replica, "select @@sync_relay_log", "1");
    database.wait_until_whole();

    // Without a replica, only the primary's own disk has the account.
    cluster.run(&format!(
        "crm_standby -N {replica} -v on && crm_resource --wait"
    ));
    as_root(cluster, primary, "create user late").succeeds();
    database.play(Fault::until_served(Kind::Blackout, primary));
    cluster.run(&format!("crm_standby -N {replica} -v off"));
    database.assert_recovers();
    let late = "select count(*) from mysql.user where user = 'late'";
    assert_eq!(database.query(primary, late), ["1"]);
    database.assert_no_copy_was_replaced();
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_option_files_weaken_nothing() {
    let Some(database) = Database::up("weak options of MariaDB", 2) else {
        return;
    };
    database.add_options(
        "debug_no_sync\ninnodb_flush_method = nosync\ninnodb_doublewrite = 0\nslave_exec_mode = IDEMPOTENT",
    );
    database.service("restart db");
    database.wait_until_whole();
    let shown =
        "select @@innodb_flush_method, @@innodb_doublewrite in ('1', 'ON'), @@slave_exec_mode";
    for node in database.nodes {
        assert_eq!(database.query(node, shown), ["O_DIRECT\t1\tSTRICT"]);
    }
    database.write(20);
    database.play(Fault::until_served(Kind::Blackout, database.primary()));
    database.assert_recovers();
    database.assert_no_copy_was_replaced();
}

/// In both cases, the replica reaches the primary's position with other rows.
#[test]
#[ignore = "slow: needs a lab"]
fn a_replica_that_may_have_other_rows_gets_a_new_copy() {
    let Some(database) = Database::up("skipped writes of MariaDB", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    as_root(cluster, primary, "create table app.notes (note text)").succeeds();
    let assert_replaced = |copies| {
        WAIT.until("the replica is replaced", || {
            database.set_aside(replica).len() == copies
        });
        database.assert_recovers();
        let notes = "select note from app.notes order by 1";
        assert_eq!(database.query(primary, notes).len(), copies);
        assert_eq!(
            database.query(replica, notes),
            database.query(primary, notes)
        );
    };
    let skip =
        "stop slave; set global replicate_events_marked_for_skip = FILTER_ON_SLAVE; start slave";
    as_root(cluster, replica, skip).succeeds();
    let marked = "set skip_replication = 1; insert into app.notes values ('marked')";
    as_root(cluster, primary, marked).succeeds();
    assert_replaced(1);

    let statements = "set session binlog_format = STATEMENT; insert into app.notes values (uuid()); \
                      set global binlog_format = STATEMENT";
    as_root(cluster, primary, statements).succeeds();
    assert_replaced(2);
    assert_eq!(database.query(primary, "select @@binlog_format"), ["ROW"]);
}
