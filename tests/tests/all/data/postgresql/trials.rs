//! Each copy tries its login at the others, and a restart in place counts as an outage.

use super::{DATA, Database};
use tests::{
    assert_has,
    cluster::{NODES, other},
};

#[test]
#[ignore = "slow: needs a lab"]
fn a_standby_that_could_not_lead_or_restart_is_named() {
    let Some(database) = Database::up("the trials of PostgreSQL", "") else {
        return;
    };
    database.wait_for_standbys(2);
    let (cluster, primary) = (&database.site.cluster, database.site.primary());
    let standby = other(primary);
    let edit = |file: &str, script: &str| {
        cluster.on(standby, &format!("sed -i '{script}' {DATA}/{file}"));
        database.ask(standby, "select pg_reload_conf()");
    };
    edit("pg_hba.conf", "1i host replication all all reject");
    for node in NODES.into_iter().filter(|it| *it != standby) {
        let words = format!("The copy of db on {node} cannot log in to the one on {standby}");
        assert_has(
            &database.wait_for_status(primary, &words),
            "pg_hba.conf rejects",
        );
    }
    edit("pg_hba.conf", "1d");
    edit("postgresql.conf", "1i shared_bufers = 1GB");
    let words = format!("db runs on {standby}, but could NOT start there again");
    assert_has(&database.wait_for_status(primary, &words), "shared_bufers");
    edit("postgresql.conf", "1c default_transaction_read_only = on");
    let words = format!("The standby of db on {standby} would REFUSE WRITES as the primary");
    database.wait_for_status(primary, &words);
    edit("postgresql.conf", "1d");
    database.wait_for_status(primary, "Nothing is wrong");

    database.service("restart db");
    let told = cluster.run("systole history; systole availability db");
    assert_has(&told, &format!("was restarted on {primary}"));
    assert_has(&told, "planned change: ");
    assert_has(
        &told,
        &format!("a new copy of the data of db for {standby}"),
    );
}
