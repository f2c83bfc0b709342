//! Tests a primary that still answers queries, but cannot commit.

use super::{DISK, Database, WAIT, address_of, adoption::change_by_hand};
use tests::cluster::Cluster;

const INSERT: &str = "insert into app.written values (0)";

/// Thaws the disk even if the test fails, because no process can end while it waits for that.
struct Frozen<'a>(&'a Cluster, &'a str);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        let thaw = format!("fsfreeze --unfreeze /run/node/{DISK}/lost+found");
        self.0.lab.sh(self.1, &thaw);
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_primary_whose_disk_hangs_is_replaced() {
    let Some(database) = Database::up("MariaDB on a disk that hangs", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    let fenced = cluster.fenced();
    database.under_load(|| {
        let _frozen = Frozen(cluster, primary);
        // Only the disk of this test has that folder.
        let freeze = format!("fsfreeze --freeze /run/node/{DISK}/lost+found");
        cluster.on(primary, &freeze);
        WAIT.until("the replica takes over", || {
            database.address_holder() == Some(replica)
        });
        database.wait_until_served();
    });
    database.assert_recovers();
    assert_eq!(cluster.fenced(), fenced);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_lost_replica_is_released_without_a_free_connection() {
    let Some(database) = Database::up("MariaDB without connections", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let mut first = database.session(primary);
    first.query("set global max_connections = 10").unwrap();
    // These also take the connection that is reserved for an administrator.
    let mut others = Vec::new();
    WAIT.until("the status names the lack", || {
        others.extend(database.log_in(&address_of(primary), "admin"));
        let status = database.site.status(primary);
        status.contains("REFUSES NEW CONNECTIONS")
    });
    database.signal_server(replica, "STOP");
    first.begin(INSERT).unwrap();
    WAIT.until("the commit is acknowledged", || {
        others.extend(database.log_in(&address_of(primary), "admin"));
        first.finish().is_ok()
    });
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_replica_that_stops_in_maintenance_is_released_and_not_promoted() {
    let Some(database) = Database::up("MariaDB in maintenance", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    cluster.run("crm_attribute --name maintenance-mode --update true && crm_resource --wait");
    database.signal_server(replica, "KILL");
    database.under_load(|| {});
    database.signal_server(primary, "KILL");
    cluster.run("crm_attribute --name maintenance-mode --delete");
    database.assert_recovers();
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_server_that_was_killed_in_a_commit_starts_without_the_removed_service() {
    let Some(database) = Database::up("MariaDB removed in a commit", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    let mut session = database.session(primary);
    database.signal_server(replica, "STOP");
    database.begin_waiting_commit(&mut session, INSERT);
    database.signal_server(primary, "KILL");
    database.service("remove db");
    change_by_hand(cluster, primary, "select count(*) from app.written");
}
