//! Tests the tables that are not InnoDB.

use super::{Database, Fault, Kind, WAIT, as_root};
use tests::assert_has;

const ENGINES: &str = "select group_concat(table_name, ' ', engine order by table_name) \
                       from information_schema.tables where table_schema = 'app' and engine <> 'InnoDB'";

#[test]
#[ignore = "slow: needs a lab"]
fn new_tables_become_innodb_and_old_ones_are_named() {
    let options = "-p accept_loss=true";
    let Some(database) = Database::with_options("the engines of MariaDB", 2, options) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    database.query(primary, "create table app.old (n int) engine=MyISAM");
    WAIT.until("the agent has seen the table", || {
        let kept = format!("grep old {}/systole-tables.json", super::DATA);
        cluster.lab.sh(primary, &kept).code == Some(0)
    });
    let mut session = database.session(primary);
    cluster.run("crm_resource -r db-server -d accept_loss");
    database.wait_for_status(primary, "they are not InnoDB: app.old (MyISAM)");

    // The session is older than the change, and its mode has NO_ENGINE_SUBSTITUTION.
    for statement in [
        "create temporary table app.scratch (n int) engine=MEMORY",
        "create table app.`nö-tes` (n int) engine=MyISAM row_format=fixed",
        "insert into app.`nö-tes` values (1)",
        "create table app.sessions (n int) engine=MEMORY",
        "insert into app.sessions values (2)",
        "create table app.parts (n int) engine=Aria partition by hash (n) partitions 2",
        "insert into app.parts values (4)",
        "create table app.odd (a int, n int auto_increment, primary key (a, n)) engine=MyISAM",
    ] {
        session.query(statement).unwrap();
    }
    for node in [primary, replica] {
        database.wait_for_answer(node, ENGINES, "odd MyISAM,old MyISAM");
    }
    database.wait_for_status(primary, "InnoDB: app.odd (MyISAM), app.old (MyISAM)");
    database.query(primary, "insert into app.old values (8)");
    database.play(Fault::until_served(Kind::Blackout, primary));
    database.wait_until_whole();
    let sum = "select sum(n) from (select n from app.`nö-tes` union select n from app.sessions \
               union select n from app.parts union select n from app.old) as rows_of_all";
    assert_eq!(database.query(database.primary(), sum), ["15"]);

    let mend = "drop table app.odd; alter table app.old engine=InnoDB";
    as_root(cluster, database.primary(), mend).succeeds();
    WAIT.until("the status names no table", || {
        !database.site.status(primary).contains("not InnoDB")
    });
}

/// A new copy has no rows in that table, so it follows only until the next change.
#[test]
#[ignore = "slow: needs a lab"]
fn copying_ends_after_three_copies_that_a_memory_table_has_stopped() {
    let options = "-p accept_loss=true";
    let Some(database) = Database::with_options("a MEMORY table of MariaDB", 2, options) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    let create = "create table app.sessions (id int primary key, hits int) engine=MEMORY; \
                  insert into app.sessions values (1, 0)";
    as_root(cluster, primary, create).succeeds();
    database.wait_until_whole();
    cluster.run(&format!(
        "crm_standby -N {replica} -v on && crm_resource --wait && crm_standby -N {replica} -v off"
    ));
    for copies in 0..=3 {
        WAIT.until("the new copy has arrived", || {
            database.set_aside(replica).len() == copies
        });
        database.wait_until_whole();
        database.query(primary, "update app.sessions set hits = hits + 1");
    }
    database.wait_for_status(primary, "app.sessions (MEMORY)");
    let status = database.site.status(primary);
    assert_has(&status, "several new copies in a row could not follow");
    assert_eq!(database.set_aside(replica).len(), 3);
}
