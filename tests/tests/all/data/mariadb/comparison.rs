//! Tests that a copy counts by its content: what is changed behind the cluster's back is found, and nothing else is.

use super::{Database, WAIT, as_root};
use std::{thread, time::Duration};

/// Tables with each kind of key, some with several pieces, and whatever need not be equal.
const TABLES: &str = "use app;
    create table stock (id int primary key, count int, note text, twice int as (count * 2)) select seq as id, 0 as count from seq_1_to_10100;
    create table names (name varchar(20) collate utf8mb4_unicode_ci, day datetime(3), tag binary(2), primary key (name, day, tag))
        charset utf8mb4 select concat(elt(seq % 3 + 1, 'é''', 'E', 'z'), seq % 7) as name, now(3) + interval seq second as day,
        unhex('ff00') as tag from seq_1_to_10100;
    create table journal (n int, what float, at timestamp, place point) select seq as n, rand() as what, now() as at, point(1, 2) as place from seq_1_to_100;
    create table kinds (kind enum('b', 'a') primary key, `odd``name` blob); insert into kinds values ('a', null), ('b', 'x');
    create table history (id uuid primary key, n int) with system versioning; insert into history values (uuid(), 0);
    create table queue (id int primary key);
    create sequence numbers; create view everything as select * from stock;
    create procedure nothing() begin end;
    create event later on schedule every 1 day do call nothing();
    create user reader identified by 'a secret'; grant select on app.* to reader";

/// Rows that never rest, rows that come and go, and a table that does.
const WRITES: [&str; 8] = [
    "update app.stock set count = count + 1 where id in (1, 10050)",
    "update app.stock set count = 1 - count where id = 2",
    "insert into app.queue values (1)",
    "insert into app.journal (n) values (nextval(app.numbers))",
    "create table app.passing select 1 as n",
    "delete from app.queue",
    "update app.history set n = n + 1",
    "drop table app.passing",
];

const BEHIND_THE_BACK: &str = "set sql_log_bin = 0; set session transaction read write";

impl Database {
    /// Makes the [`WRITES`] for as long as `act` lasts.
    fn under_mixed_writes(&self, act: impl FnOnce() + Send) {
        let mut session = self.session(self.primary());
        thread::scope(|scope| {
            let acting = scope.spawn(act);
            while !acting.is_finished() {
                for statement in WRITES {
                    session.query(statement).unwrap();
                }
                // Without a pause, a replica that shares its processor would fall ever further behind.
                thread::sleep(Duration::from_millis(20));
            }
        });
    }

    /// A probe has the next comparison begin soon.
    fn compare_anew(&self) {
        self.site
            .cluster
            .run("crm_resource --refresh --resource db && crm_resource --wait");
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_comparison_finds_changed_rows_and_is_not_misled_by_writes() {
    let Some(database) = Database::up("the comparison of MariaDB", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    as_root(cluster, primary, TABLES).succeeds();
    database.wait_until_whole();
    database.compare_anew();
    let list = || cluster.on(primary, "systole service list");
    WAIT.until("the last comparison is forgotten", || {
        !list().contains("equal")
    });
    database.under_mixed_writes(|| {
        WAIT.until_or_show(
            "the replica is found equal",
            || list().contains("equal"),
            || database.site.status(primary),
        );
    });
    database.assert_no_copy_was_replaced();

    let changes = [
        (
            "update app.stock set note = '' where id = 10051",
            "the rows of the table `app`.`stock`",
        ),
        (
            "delete from app.journal where place is not null limit 1",
            "the rows of the table `app`.`journal`",
        ),
        ("drop user reader", "the accounts"),
    ];
    for (count, (change, words)) in (1..).zip(changes) {
        as_root(cluster, replica, &format!("{BEHIND_THE_BACK}; {change}")).succeeds();
        database.compare_anew();
        database.under_mixed_writes(|| database.wait_for_status(primary, words));
        database.assert_recovers();
        assert_eq!(database.set_aside(replica).len(), count);
    }
    let checksums = |node| database.query(node, "checksum table app.stock, app.journal");
    assert_eq!(checksums(replica), checksums(primary));
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_returning_copy_that_lacks_a_table_does_not_count() {
    let Some(database) = Database::up("a missing table of MariaDB", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    database.query(primary, "create table app.orders (n int)");
    database.wait_until_whole();
    as_root(
        cluster,
        replica,
        &format!("{BEHIND_THE_BACK}; drop table app.orders"),
    )
    .succeeds();
    for value in ["on", "off"] {
        cluster.run(&format!(
            "crm_standby -N {replica} -v {value} && crm_resource --wait"
        ));
    }
    // The first time that the replica counts, it has the new copy.
    database.assert_gets_new_copy(replica, "written");
    assert_eq!(
        database.query(replica, "select count(*) from app.orders"),
        ["0"]
    );
    database.wait_for_status(primary, "it lacks the table `app`.`orders`");
}
