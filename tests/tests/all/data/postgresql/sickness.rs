//! Tests a primary that runs and cannot commit.

use super::{ADDRESS, DATA, Database, FIRST_DATA, Site, WAIT};
use tests::{cluster::Cluster, debian::postgresql_programs};

const DISK: &str = "/run/node/postgresql";

/// Thaws the disk even if the test fails, because no process can end while it waits for that.
struct Frozen<'a>(&'a Cluster);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        self.0
            .lab
            .sh("alpha", &format!("fsfreeze --unfreeze {DISK}/lost+found"));
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_primary_whose_disk_hangs_is_replaced_and_a_full_disk_is_named() {
    let test = "PostgreSQL on a bad disk";
    if !std::path::Path::new("/dev/loop-control").exists() {
        return println!("skipped: {test}: needs loop devices");
    }
    let own_disk = |cluster: &Cluster| {
        cluster.run(&format!(
            "mkfs.ext4 -q -m 0 -d {DISK} /run/node/disk 300M && mount -o loop /run/node/disk {DISK} && chown postgres {DISK}"
        ));
    };
    let Some(mut database) = Database::prepared(test, "", own_disk) else {
        return;
    };
    database.write();
    let cluster = &database.site.cluster;
    let frozen = Frozen(cluster);
    // Only the disk of this test has that folder.
    cluster.run(&format!("fsfreeze --freeze {DISK}/lost+found"));
    WAIT.until("a commit is acknowledged", || {
        let psql = format!("timeout 3 psql -h {ADDRESS} -U postgres -Atc 'select pg_current_xact_id(), pg_logical_emit_message(true, $$a$$, $$b$$)' && echo done");
        database.site.client(&psql).contains("done")
    });
    database.assert_nothing_is_lost();
    drop(frozen);
    database.wait_for_standbys(2);
    assert_eq!(cluster.fenced(), 0);

    cluster.run(&format!("cat /dev/zero >{DISK}/filler || true"));
    database.wait_for_status("beta", &format!("The disk of {DATA} on alpha is FULL"));
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_lost_standby_is_released_without_a_free_connection() {
    let few = |cluster: &Cluster| {
        cluster.run(&format!(
            "echo 'max_connections = 5' >>{DATA}/postgresql.conf"
        ));
    };
    let Some(database) = Database::prepared("PostgreSQL without connections", "", few) else {
        return;
    };
    let (psql, log) = (
        format!("psql -h {ADDRESS} -U postgres"),
        "/run/node/acknowledged",
    );
    let behind = |line: &str| {
        database.site.client(&format!(
            "setsid sh -c \"{line}\" >/dev/null 2>&1 </dev/null & sleep 1"
        ))
    };
    behind(&format!(
        "while sleep 0.2; do echo 'insert into written values (1);'; done | {psql} >{log}"
    ));
    for _ in 0..4 {
        behind(&format!(
            "until {psql} -c 'select pg_sleep(300)'; do sleep 0.1; done"
        ));
    }
    database.wait_for_status("alpha", "refuses its agent");
    database.site.cluster.lab.must("off", &["gamma", "--keep"]);
    let commits = || {
        database
            .site
            .client(&format!("wc -l <{log}"))
            .trim()
            .parse::<u32>()
            .unwrap()
    };
    let before = commits();
    WAIT.until("commits go on", || commits() > before + 5);
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_primary_leaves_a_node_whose_cable_is_pulled() {
    let needs = [
        &format!("{}/pg_ctl", postgresql_programs()),
        "/usr/bin/psql",
    ];
    let Some(cluster) = Site::with_links("PostgreSQL without its cable", needs, "2") else {
        return;
    };
    cluster.run(FIRST_DATA);
    let mut database = Database::with_table(Site::add(cluster, &format!("--data {DATA}")));
    database.wait_for_standbys(2);
    database.write();
    database
        .site
        .cluster
        .lab
        .must("unplug", &["alpha", "--link", "0"]);
    database.assert_nothing_is_lost();
    database.write();
    assert_eq!(database.site.cluster.fenced(), 0);
}
