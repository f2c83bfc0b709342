//! Tests that neither a setting nor a cancelled wait makes PostgreSQL acknowledge a commit that a failover loses.

use super::{ADDRESS, DATA, Database, FIRST_DATA, WAIT, lab, psql};
use crate::data::Site;
use tests::{assert_has, cluster::NODES, debian::postgresql_programs};

/// For so long after a cut, a cancelled commit may still be reported as done. It allows for a busy machine.
const WINDOW_S: f64 = 1.0;

#[test]
#[ignore = "slow: needs a lab"]
fn cancelled_commits_are_not_reported_as_done_for_long_after_a_cut() {
    let Some(database) = Database::up("PostgreSQL with cancelled commits", "") else {
        return;
    };
    database.wait_for_standbys(2);
    database.sql(
        "create table stamps (at numeric); create procedure stamp(inout at numeric) language plpgsql as \
         'begin at := extract(epoch from clock_timestamp()); insert into stamps values (at); commit; end'",
    );
    let site = &database.site;
    site.client(&format!(
        "setsid sh -c \"yes 'call stamp(null);' | PGOPTIONS=--statement_timeout=5 timeout 60 {} -At -h {ADDRESS} -U postgres\" \
         >/run/node/done 2>/run/node/warnings </dev/null &",
        psql()
    ));
    let last_done = || {
        site.client("tail -n 1 /run/node/done")
            .trim()
            .parse::<f64>()
    };
    WAIT.until("the client commits", || last_done().is_ok());
    site.cluster.run(
        "nft 'add table inet cut; add chain inet cut in { type filter hook input priority 0; }; \
         add chain inet cut out { type filter hook output priority 0; }; \
         add rule inet cut in ip saddr { 192.0.2.2, 192.0.2.3 } drop; add rule inet cut out ip daddr { 192.0.2.2, 192.0.2.3 } drop'",
    );
    WAIT.until("another node has taken over", || {
        NODES[1..]
            .iter()
            .any(|it| database.ask(it, "select pg_is_in_recovery()") == "f")
    });
    let last_kept = WAIT.find("the new primary answers", || {
        database
            .sql("select max(at) from stamps")
            .parse::<f64>()
            .ok()
    });
    assert_has(
        &site.client("tail /run/node/warnings"),
        "canceling wait for synchronous replication",
    );
    let window_s = last_done().unwrap() - last_kept;
    println!("cancelled commits were reported as done for {window_s:.3} s after the cut");
    assert!(window_s < WINDOW_S, "{window_s}");
}

#[test]
#[ignore = "slow: needs a lab"]
fn weak_settings_of_the_server_are_overridden_and_those_of_a_role_are_named() {
    let Some(cluster) = lab("PostgreSQL with weak settings") else {
        return;
    };
    let alone = |statement: &str| {
        cluster.run(&format!(
            "cd /; echo '{statement}' | runuser -u postgres -- {}/postgres --single -D {DATA} postgres",
            postgresql_programs()
        ))
    };
    cluster.run(&format!(
        "{FIRST_DATA} && printf '%s = off\\n' fsync full_page_writes synchronous_commit >>{DATA}/postgresql.conf"
    ));
    alone("create role app; alter role app set synchronous_commit = local");
    let add = format!("systole service add db --address {ADDRESS} --data {DATA} --yes");
    assert_has(&cluster.refused(&add, 78), "synchronous_commit=local");
    alone("alter role app set synchronous_commit = remote_apply");
    let mut database = Database::with_table(Site::add(cluster, &format!("--data {DATA}")));
    database.wait_for_standbys(2);
    let values = "select concat_ws(' ', current_setting('fsync'), current_setting('full_page_writes'), current_setting('synchronous_commit'))";
    assert_eq!(NODES.map(|it| database.ask(it, values)), ["on on on"; 3]);

    let record = |database: &Database| {
        database
            .site
            .cluster
            .run("crm_attribute -q -G -n db-server-copies")
    };
    for node in NODES {
        for name in ["fsync", "synchronous_commit"] {
            database.ask(node, &format!("alter system set {name} = off"));
        }
        database.ask(node, "select pg_reload_conf()");
    }
    WAIT.until("the settings are restored", || {
        NODES.map(|it| database.ask(it, values)) == ["on on on"; 3]
    });
    database.wait_for_standbys(2);
    database.write();
    assert_has(&record(&database), "standbys=beta,gamma");
    database.service("set db synchronous_commit=remote_apply");
    assert_eq!(database.sql(values), "on on remote_apply");

    database.sql("alter role app set synchronous_commit = off");
    database.wait_for_status("alpha", "ALTER ROLE app RESET synchronous_commit");
    database.service("set db accept_loss=true");
    database.wait_for_status("alpha", "Nothing is wrong");
}
