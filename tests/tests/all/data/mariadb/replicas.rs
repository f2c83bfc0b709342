//! Tests that only the primary is written to, whether by applications, by root or by events.

use super::{ADDRESS, Database, Fault, Kind, WAIT, address_of, as_root, links::INSERT};
use tests::assert_has;

const READERS: &str = "192.0.2.101";

impl Database {
    #[track_caller]
    fn assert_refuses_writes(&self, replica: &str) {
        let mut session = self.log_in(&address_of(replica), "writer").unwrap();
        let refusal = session.query(INSERT).unwrap_err().to_string();
        assert_has(&refusal.to_lowercase().replace('-', " "), "read only");
        session.query("set session transaction read write").unwrap();
        assert_has(&session.query(INSERT).unwrap_err().to_string(), "read-only");
        for statement in [INSERT, "create table app.stray (n int)"] {
            as_root(&self.site.cluster, replica, statement).ends(1, &["READ ONLY"]);
        }
    }

    /// Asserts that the enabled event runs on the primary, and that no event has run anywhere else since `app.ticks` was emptied.
    #[track_caller]
    fn assert_events_run_on(&self, primary: &str) {
        self.query(primary, "delete from app.ticks where note != 'disabled'");
        let has_run = format!("select count(*) >= 2 from app.ticks where note = '{primary}'");
        self.wait_for_answer(primary, &has_run, "1");
        for node in self.nodes {
            self.wait_for_answer(node, "select distinct note from app.ticks", primary);
        }
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn neither_an_application_nor_root_writes_on_a_replica() {
    let Some(database) = Database::up("writes on replicas of MariaDB", 2) else {
        return;
    };
    let (first, second) = database.roles();
    database.assert_refuses_writes(second);

    // A session from before the demotion must not write either.
    let mut earlier = database.session(first);
    database.switch_over(second);
    assert!(earlier.query(INSERT).is_err());
    database.assert_refuses_writes(first);
    as_root(&database.site.cluster, second, INSERT).succeeds();
    database.assert_recovers();
    database.assert_no_copy_was_replaced();
}

/// A replica marks the events that it receives as `SLAVESIDE_DISABLED`, and a former primary still has them enabled.
#[test]
#[ignore = "slow: needs a lab"]
fn events_run_only_on_the_primary_and_disabled_ones_nowhere() {
    let Some(database) = Database::up("events of MariaDB", 2) else {
        return;
    };
    let (first, second) = database.roles();
    let events = "create table app.ticks (id serial, note text);
        create event app.tick on schedule every 1 second do insert into app.ticks (note) values (@@hostname);
        create event app.retired on schedule every 1 second disable do insert into app.ticks (note) values ('disabled');
        create event app.paused on schedule every 1 second starts now() + interval 3 second do insert into app.ticks (note) values ('disabled');
        alter event app.paused disable";
    as_root(&database.site.cluster, first, events).succeeds();
    database.assert_events_run_on(first);

    for next in [second, first] {
        database.switch_over(next);
        database.wait_until_whole();
        database.assert_events_run_on(next);
    }
    database.under_load(|| database.play(Fault::until_served(Kind::PowerLoss, first)));
    database.assert_recovers();
    database.assert_events_run_on(second);
    database.assert_no_copy_was_replaced();
}

/// A backup may hold such a lock for hours, while the backlog stays small.
#[test]
#[ignore = "slow: needs a lab"]
fn readers_leave_a_replica_that_applies_nothing() {
    let Some(database) = Database::with_options(
        "readers of MariaDB",
        2,
        &format!("--read-address {READERS}"),
    ) else {
        return;
    };
    let (primary, replica) = database.roles();
    let wait_for_readers_on = |node: &str| {
        WAIT.until("the readers' address leads there", || {
            let host = database
                .log_in(READERS, "writer")
                .and_then(|mut it| it.query("select @@hostname"));
            host.is_ok_and(|rows| rows == [node])
        });
    };
    wait_for_readers_on(replica);
    let mut backup = database.session(replica);
    backup.query("lock tables app.written read").unwrap();
    database.write(1);
    database.wait_for_status(primary, "its readers see old data");
    wait_for_readers_on(primary);
    drop(backup);
    wait_for_readers_on(replica);
}

/// The drill's probe connects without logging in. By default, the server locks a host out after 100 such connections.
#[test]
#[ignore = "slow: needs a lab"]
fn the_drill_of_the_tutorial_passes_and_locks_no_host_out() {
    let Some(database) = Database::with_options(
        "a drill of MariaDB",
        3,
        &format!("--read-address {READERS}"),
    ) else {
        return;
    };
    let (cluster, primary) = (&database.site.cluster, database.primary());
    cluster.run(&format!(
        "crm_resource --wait; systole drill move db --live --probe tcp://{ADDRESS}:3306 --yes"
    ));
    database.assert_recovers();
    assert_eq!(
        database.query(primary, "select @@max_connect_errors"),
        ["4294967295"]
    );
}
