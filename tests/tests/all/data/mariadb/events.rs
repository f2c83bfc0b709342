//! Tests that a promotion neither repeats nor alters a scheduled event.

use super::{CLIENT, Database, as_root};

#[test]
#[ignore = "slow: needs a lab"]
fn an_event_that_has_run_stays_off_and_another_keeps_its_character_set() {
    let Some(database) = Database::up("single events of MariaDB", 2) else {
        return;
    };
    let (cluster, (first, second)) = (&database.site.cluster, database.roles());
    let once = "create table app.runs (id serial); create table app.visits (name text) character set utf8mb4;
        create event app.once on schedule at now() + interval 20 second on completion preserve do insert into app.runs values ()";
    as_root(cluster, first, once).succeeds();
    let visit = r"create event app.`caf\351` on schedule every 1 second do insert into app.visits values (\047M\374ller\047)";
    cluster.on(
        first,
        &format!("printf '{visit}' | {CLIENT} --default-character-set=latin1"),
    );
    let runs = "select count(*) from app.runs";
    for (next, runs_before) in [(second, "0"), (first, "1")] {
        database.switch_over(next);
        assert_eq!(database.query(next, runs), [runs_before]);
        database.query(next, "delete from app.visits");
        database.wait_for_answer(next, "select count(*) >= 3 from app.visits", "1");
        let names = "select distinct name from app.visits";
        assert_eq!(database.query(next, names), ["Müller"]);
        database.wait_for_answer(next, runs, "1");
        database.wait_until_whole();
    }
}
