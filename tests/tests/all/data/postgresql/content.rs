//! Tests that a standby with other data is found and replaced, and that no other one is.

use super::{ADDRESS, DATA, Database};
use std::time::Duration;
use tests::{Wait, assert_has, cluster::NODES, debian::postgresql_programs};

/// A comparison rests for most of its time.
const ROUND: Wait = Wait::up_to(Duration::from_secs(600)).every_ms(2_000);

#[test]
#[ignore = "slow: needs a lab"]
fn standbys_with_a_changed_row_or_a_missing_file_are_replaced() {
    let Some(database) = Database::up("PostgreSQL with damaged standbys", "") else {
        return;
    };
    database
        .sql("create table orders (state text primary key); insert into orders values ('is-paid')");
    let [table, index] = ["orders", "orders_pkey"].map(|name| {
        let path = database.sql(&format!("select pg_relation_filepath('{name}')"));
        format!("{DATA}/{path}")
    });
    let damages = [
        (
            "beta",
            format!(
                "grep -q is-paid {table} && LC_ALL=C sed s/is-paid/is-lost/ {table} >/run/node/page && cat /run/node/page >{table}"
            ),
            "its data differs in public.orders of the database postgres",
        ),
        ("gamma", format!("rm {index}"), "it lacks the file base/"),
    ];
    for (node, damage, words) in damages {
        // A change of the page after the checkpoint would put the whole page into the log, and the replay would mend it.
        database.sql("vacuum freeze orders");
        database.sql("checkpoint");
        database.wait_for_standbys(2);
        database.standby(&[node], "on");
        database.site.cluster.on(node, &damage);
        database.standby(&[node], "off");
        // The next comparison begins at once.
        database
            .site
            .cluster
            .run("crm_resource --refresh -r db && crm_resource --wait");
        ROUND.until("the copy is set aside", || {
            database.set_aside(node).len() == 1
        });
        database.wait_for_standbys(2);
        database.wait_for_status("alpha", words);
        let row = "set enable_seqscan = off; select * from orders where state = 'is-paid'";
        assert_has(&database.ask(node, row), "is-paid");
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn standbys_are_found_equal_under_writes_and_changes_of_the_schema() {
    let Some(database) = Database::up("PostgreSQL that is compared under load", "") else {
        return;
    };
    let (site, cluster) = (&database.site, &database.site.cluster);
    let pgbench = format!(
        "env PGDATABASE=postgres {}/pgbench -h {ADDRESS} -U postgres",
        postgresql_programs()
    );
    assert_has(
        &site.client(&format!("{pgbench} -qi --foreign-keys")),
        "done in",
    );
    database.sql("create unlogged table scratch as select 1");
    let changes = cluster.lab.share(
        "changes.sql",
        "set synchronous_commit = off;\ncreate table if not exists t:client_id (n serial primary key);\n\
         insert into t:client_id default values;\nalter table t:client_id add note text default 'x';\n\
         vacuum full t:client_id;\nalter table t:client_id drop note;\ndelete from t:client_id where n % 2 = 0;\nreset all;\n",
    );
    site.client(&format!(
        "setsid {pgbench} -c 4 -R 100 -T 600 -P 5 -b tpcb-like@100 -f {changes}@1 >/run/node/pgbench 2>&1 </dev/null &"
    ));
    database
        .site
        .cluster
        .run("crm_resource --refresh -r db && crm_resource --wait");
    let list = || cluster.run("systole service list");
    let are_equal = || {
        assert_eq!(NODES.map(|node| database.set_aside(node).len()), [0; 3]);
        list().matches("last found equal").count() == 2
    };
    ROUND.until_or_show("both standbys are found equal", are_equal, list);
    let progress = site.client("cat /run/node/pgbench");
    assert!(
        progress.contains(" tps") && !progress.contains("abort"),
        "{progress}"
    );
}
