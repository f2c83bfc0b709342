//! Tests `systole service add` on nodes that already have data.

use super::{
    ADDRESS, CONFIG, DATA, Database, Fault, Kind, WAIT, address_of, as_root, lab, links::LOOK_UP,
};
use tests::{assert_has, cluster::Cluster, mariadb::SCHEMA};

/// Changes a node's data with a server that writes no binary log, like the packaged one.
pub(super) fn change_by_hand(cluster: &Cluster, node: &str, statement: &str) {
    let start = format!(
        "setsid -f mariadbd --defaults-file={CONFIG} --user=mysql --skip-networking >/dev/null 2>&1"
    );
    cluster.on(node, &start);
    WAIT.until("the server answers", || {
        as_root(cluster, node, "select 1").code == Some(0)
    });
    as_root(cluster, node, &format!("{statement}; shutdown")).succeeds();
    WAIT.until("the server has ended", || {
        cluster.lab.sh(node, "pgrep --exact mariadbd").code == Some(1)
    });
}

/// Creates a database on a node and starts its server, as the package does.
fn start_by_hand(cluster: &Cluster, node: &str, server_id: u32) {
    cluster.on(
        node,
        &format!(
            "install -d -o mysql /run/mysqld && mariadb-install-db --defaults-file={CONFIG} --user=mysql --skip-test-db && \
             setsid -f mariadbd --defaults-file={CONFIG} --user=mysql --server-id={server_id} --log-bin=own-bin >/dev/null 2>&1"
        ),
    );
    WAIT.until("the server answers", || {
        as_root(cluster, node, "select 1").code == Some(0)
    });
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_running_pair_is_adopted_with_its_primary_and_its_data() {
    let test = "adoption of MariaDB";
    let Some(cluster) = lab(test, 2) else {
        return;
    };
    // The command runs on the replica's node.
    let (replica, primary) = ("alpha", "beta");
    start_by_hand(&cluster, replica, 1);
    start_by_hand(&cluster, primary, 2);
    let fill = format!(
        "{SCHEMA}; create user copier identified by 'secret'; grant replication slave on *.* to copier;
        create table app.old (n int) engine=MyISAM; insert into app.old values (7)"
    );
    as_root(&cluster, primary, &fill).succeeds();
    let follow = format!(
        "change master to master_host = '{}', master_user = 'copier', master_password = 'secret', master_use_gtid = slave_pos; start slave",
        address_of(primary)
    );
    as_root(&cluster, replica, &follow).succeeds();
    WAIT.until("the replica follows", || {
        as_root(&cluster, replica, "select n from app.old").text == "7\n"
    });

    let add = format!(
        "systole service add db --template mariadb --config {CONFIG} --address {ADDRESS} --yes"
    );
    let conversion = "ALTER TABLE `app`.`old` ENGINE=InnoDB ROW_FORMAT=DYNAMIC";
    let refusal = cluster.lab.sh(replica, &add);
    refusal.ends(78, &["app.old (MyISAM)", conversion]);
    as_root(&cluster, primary, conversion).succeeds();
    let database = Database::add(test, cluster, 2, "");
    database.assert_recovers();
    assert_eq!(database.primary(), primary);
    database.under_load(|| database.play(Fault::until_served(Kind::PowerLoss, primary)));
    database.assert_recovers();
    assert_eq!(database.query(replica, "select n from app.old"), ["7"]);
    let set_aside = [primary, replica].map(|node| database.set_aside(node).len());
    assert_eq!(set_aside, [0, 1]);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_second_database_is_not_overwritten() {
    let test = "two databases of MariaDB";
    let Some(cluster) = lab(test, 2) else {
        return;
    };
    for (id, node) in [(1, "alpha"), (2, "beta")] {
        start_by_hand(&cluster, node, id);
        let fill = format!("{SCHEMA}; insert into app.written values (-{id})");
        as_root(&cluster, node, &fill).succeeds();
    }
    let add = format!(
        "systole service add db --template mariadb --config {CONFIG} --address {ADDRESS} --yes --hold 0"
    );
    let assert_refused = || {
        let refusal = cluster.lab.sh("alpha", &add);
        assert_ne!(refusal.code, Some(0), "{}", refusal.text);
        assert_has(&refusal.text, "beta");
        assert!(!cluster.run("cibadmin --query").contains("mariadb"));
    };
    assert_refused();
    for (row, node) in [("-1\n", "alpha"), ("-2\n", "beta")] {
        let rows = as_root(&cluster, node, "select n from app.written; shutdown");
        assert_eq!(rows.succeeds(), row);
        WAIT.until("the server has ended", || {
            cluster.lab.sh(node, "pgrep --exact mariadbd").code == Some(1)
        });
    }

    // The same holds if the servers do not run.
    let checksums = format!("find {DATA}* -type f -exec md5sum {{}} + | sort");
    let files = || ["alpha", "beta"].map(|node| cluster.on(node, &checksums));
    let before = files();
    assert_refused();
    assert_eq!(files(), before);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_memory_table_of_a_stopped_server_needs_consent() {
    let test = "a stopped MariaDB with a MEMORY table";
    let Some(cluster) = lab(test, 2) else {
        return;
    };
    start_by_hand(&cluster, "alpha", 1);
    let fill = format!("{SCHEMA}; create table app.sessions (n int) engine=MEMORY; shutdown");
    as_root(&cluster, "alpha", &fill).succeeds();
    WAIT.until("the server has ended", || {
        cluster.lab.sh("alpha", "pgrep --exact mariadbd").code == Some(1)
    });
    let add = format!(
        "systole service add db --template mariadb --config {CONFIG} --address {ADDRESS} --yes"
    );
    let refusal = cluster.lab.sh("beta", &add);
    refusal.ends(78, &["app.sessions (MEMORY)", "-p accept_loss=true"]);
    let database = Database::add(test, cluster, 2, "-p accept_loss=true");
    assert_has(&database.site.added, "app.sessions (MEMORY)");
    database.assert_recovers();
}

/// Both copies still have the same GTID position.
#[test]
#[ignore = "slow: needs a lab"]
fn a_service_that_is_added_again_copies_what_was_written_meanwhile() {
    let Some(database) = Database::up("MariaDB that is added again", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    let second = "systole service add other --template mariadb --address 192.0.2.101 --yes";
    let refusal = cluster
        .lab
        .sh(primary, &format!("{second} --config {CONFIG}"));
    refusal.ends(78, &["db-server already has the data directory"]);

    database.service("remove db");
    let from_replica = format!("{} --from {replica}", database.site.add_command);
    let refusal = cluster.lab.sh(primary, &from_replica);
    refusal.ends(78, &[&format!("The last primary was on {primary}")]);
    change_by_hand(cluster, primary, "insert into app.written values (0)");
    cluster.run(&format!("{} --from {primary}", database.site.add_command));
    database.assert_recovers();
    assert_eq!(database.query(replica, LOOK_UP), ["1"]);
}
