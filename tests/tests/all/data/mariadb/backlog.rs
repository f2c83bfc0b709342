//! Tests that a crashed primary serves again if its replica would need long to take over.

use super::{Database, as_root};

#[test]
#[ignore = "slow: needs a lab"]
fn a_crashed_primary_is_restarted_while_its_replica_is_busy() {
    let Some(database) = Database::up("a slow replica of MariaDB", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    let fill = "use app; create table log (i int, v int); insert into log select seq, 0 from seq_1_to_100000";
    as_root(cluster, primary, fill).succeeds();
    database.wait_until_whole();
    database.under_load(|| {
        // The replica reads the whole table for each row. The crash comes before its score shows that.
        database.query(primary, "update app.log set v = 1");
        database.signal_server(primary, "KILL");
        database.wait_until_served();
    });
    assert_eq!(database.primary(), primary);
    database.assert_nothing_is_lost();
    let applied = "select count(*) from app.log where v = 1";
    assert_eq!(database.query(replica, applied), ["0"]);
}
