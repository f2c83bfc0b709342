//! Tests PostgreSQL with a distant standby, an address for readers, and its log on another disk.

use super::{DATA, Database, FIRST_DATA, WAIT};
use tests::cluster::{Cluster, NODES};

const READ_ADDRESS: &str = "192.0.2.101";

#[test]
#[ignore = "needs a lab"]
fn an_asynchronous_standby_serves_readers_and_is_never_promoted() {
    let options = format!("--read-address {READ_ADDRESS} -p asynchronous=gamma");
    let Some(mut database) = Database::up("PostgreSQL with a distant standby", &options) else {
        return;
    };
    let read = |database: &Database, wanted: &str| {
        let query = "select host(inet_server_addr()), pg_is_in_recovery(), count(*) from written";
        let psql =
            format!("psql 'host={READ_ADDRESS} user=postgres connect_timeout=2' -Atc '{query}'");
        let answer = || database.site.client(&psql);
        WAIT.until_or_show(wanted, || answer().trim().ends_with(wanted), answer);
    };
    database.wait_for_standbys(1);
    database.write();
    read(&database, "|t|100");
    database.standby(&["beta"], "on");
    database.write();
    read(&database, "|t|200");

    database.standby(&["alpha"], "on");
    database.wait_for_status("gamma", "db has no primary");
    assert_eq!(database.ask("gamma", "select pg_is_in_recovery()"), "t");
    database.standby(&["gamma"], "on");
    database.standby(&["alpha"], "off");
    read(&database, "|f|200");
}

#[test]
#[ignore = "slow: needs a lab"]
fn new_copies_keep_their_log_on_its_own_disk() {
    let disk = "/run/node/log-disk";
    let move_log = |cluster: &Cluster| {
        // The empty database of beta lets no standby connect, but is replaced anyway.
        cluster.on(
            "beta",
            &format!("{FIRST_DATA} && sed -i /^listen_addresses/d {DATA}/postgresql.conf"),
        );
        for node in NODES {
            cluster.on(node, &format!("install -d -o postgres -m 700 {disk}"));
        }
        cluster.run(&format!(
            "mv {DATA}/pg_wal {disk}/log && ln -s {disk}/log {DATA}/pg_wal"
        ));
    };
    let Some(database) = Database::prepared("PostgreSQL with a disk for its log", "", move_log)
    else {
        return;
    };
    for node in NODES {
        let place = database
            .site
            .cluster
            .on(node, &format!("readlink {DATA}/pg_wal"));
        assert!(place.starts_with(disk), "{node}: {place}");
    }
}
