//! Tests the cases in which an acknowledged row is on only one copy, or in only one of its files.

use super::{
    ADDRESS, DISK, Database, Fault, Kind, WAIT, as_root,
    links::{INSERT, LOOK_UP, Loss, TUNNEL_PORT},
};
use std::time::Duration;
use tests::writer::Pace;

const COUNT: &str = "select count(*) from app.written";
pub(super) const LARGE_ROW: &str = "create table app.documents (id int primary key, state int, body longblob); \
                                    insert into app.documents values (1, 0, repeat('x', 9000000))";
/// Its event has the row twice, and so exceeds the default `max_allowed_packet`.
pub(super) const LARGE_CHANGE: &str = "update app.documents set state = 1";

/// A server that recovers as a former primary truncates its binary log, and drops acknowledged commits that InnoDB had only prepared.
#[test]
#[ignore = "slow: needs a lab"]
fn a_primary_that_is_alone_does_not_truncate_its_log() {
    let Some(database) = Database::up("a lone primary of MariaDB", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    cluster.run(&format!(
        "crm_standby -N {replica} -v on && crm_resource --wait"
    ));
    let without_pause = Pace {
        after_write: Duration::ZERO,
        after_error: Duration::from_millis(100),
    };
    database.under(4, without_pause, || {
        for kind in [Kind::Crash, Kind::PowerLoss].repeat(3) {
            database.play(Fault {
                lasts_until_served: false,
                ..Fault::until_served(kind, primary)
            });
            database.wait_until_served();
            database.assert_nothing_is_lost();
        }
    });
    cluster.run(&format!("crm_standby -N {replica} -v off"));
    database.assert_recovers();
}

/// A replica deletes its relay log if it starts to replicate after a crash.
#[test]
#[ignore = "slow: needs a lab"]
fn rows_that_are_only_in_the_relay_log_of_a_crashed_replica_are_kept() {
    let Some(database) = Database::up("the relay log of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let mut reader = database.session(replica);
    reader.query("lock tables app.written read").unwrap();
    let applied = reader.query(COUNT).unwrap();
    database.write(200);
    assert_eq!(reader.query(COUNT).unwrap(), applied);

    database.site.cluster.lab.must("pause", &[primary]);
    database.signal_server(replica, "KILL");
    database.cut_power(&[primary]);
    database.assert_nothing_is_lost();
    assert_eq!(database.primary(), replica);
    database.site.switch_on(&[primary]);
    database.assert_recovers();
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_large_event_in_the_relay_log_of_a_crashed_replica_is_kept() {
    let Some(database) = Database::up("a large event of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    as_root(&database.site.cluster, primary, LARGE_ROW).succeeds();
    database.wait_until_whole();
    let mut reader = database.session(replica);
    reader.query("lock tables app.documents read").unwrap();
    database.query(primary, LARGE_CHANGE);
    database.write(2);

    database.site.cluster.lab.must("pause", &[primary]);
    database.signal_server(replica, "KILL");
    database.cut_power(&[primary]);
    database.assert_nothing_is_lost();
    let state = "select state, @@global.max_allowed_packet from app.documents";
    assert_eq!(database.query(replica, state), ["1\t16777216"]);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_replica_applies_its_relay_log_before_it_is_promoted() {
    let Some(database) = Database::up("a replica of MariaDB that lags", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    // The reader never lets go of its lock by itself.
    let mut reader = database.session(replica);
    reader.query("lock tables app.written read").unwrap();
    let applied = reader.query(COUNT).unwrap();
    database.write(200);
    assert_eq!(reader.query(COUNT).unwrap(), applied);

    database.cut_power(&[primary]);
    database.assert_nothing_is_lost();
    assert_eq!(database.primary(), replica);
}

/// A commit waits only for the first acknowledgement.
#[test]
#[ignore = "slow: needs a lab"]
fn a_successor_gets_the_rows_that_only_the_third_copy_has() {
    let Some(database) = Database::up("three copies of MariaDB", 3) else {
        return;
    };
    let (cluster, (primary, successor)) = (&database.site.cluster, database.roles());
    let third = database.others(primary)[1];
    cluster.run(&format!(
        "crm_resource --ban --promoted --resource db --node {third} && crm_resource --wait"
    ));
    let before = database.query(successor, COUNT);
    database.break_link(successor, Loss::Everything);
    database.write(50);
    cluster.lab.must("pause", &[primary]);
    assert_eq!(database.query(successor, COUNT), before);

    database.cut_power(&[primary]);
    database.assert_nothing_is_lost();
    assert_eq!(database.primary(), successor);
    database.mend_link(successor);
    database.site.switch_on(&[primary]);
    database.assert_recovers();
    assert_eq!(database.set_aside(third), [""; 0]);
}

/// A server silently skips transactions that have its own `server_id`.
#[test]
#[ignore = "slow: needs a lab"]
fn a_former_primary_gets_back_the_transaction_that_it_has_truncated() {
    let Some(database) = Database::up("a truncated transaction of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let mut session = database.log_in(ADDRESS, "writer").unwrap();
    database.break_link(replica, Loss::Acknowledgements);
    database.begin_waiting_commit(&mut session, INSERT);
    database.wait_for_answer(replica, LOOK_UP, "1");
    database.cut_power(&[primary]);
    assert_eq!(database.primary(), replica);

    database.site.switch_on(&[primary]);
    database.wait_for_status(
        replica,
        &format!("let {replica} reach port {TUNNEL_PORT} on {primary}"),
    );
    database.mend_link(replica);
    database.assert_recovers();
    assert_eq!(database.query(primary, LOOK_UP), ["1"]);
    database.assert_no_copy_was_replaced();
    let log = "grep -i 'truncated binlog' /run/node/server-log/mariadb.log";
    database.site.cluster.on(primary, log);
}

/// The server still answers, but every commit waits for room.
#[test]
#[ignore = "slow: needs a lab"]
fn a_replica_takes_over_when_the_disk_of_the_primary_is_full() {
    let Some(database) =
        Database::with_options("a full disk of MariaDB", 2, "--meta failure-timeout=5s")
    else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    let filler = format!("/run/node/{DISK}/filler");
    database.under_load(|| {
        cluster.lab.sh(primary, &format!("fallocate --length $(df --output=avail -B1 /run/node/{DISK} | tail -1) {filler}; cat /dev/zero >>{filler}"));
        WAIT.until("the replica has taken over", || database.address_holder() == Some(replica));
        database.wait_until_served();
    });
    cluster.on(primary, &format!("rm {filler}"));
    database.assert_recovers();
}
