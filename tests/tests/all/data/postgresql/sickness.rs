//! Tests a primary that runs and cannot commit.

use super::{ADDRESS, DATA, Database, FIRST_DATA, Site, WAIT};
use crate::data::resident;
use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};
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

/// Freezes every process of the server on a node.
fn freeze() -> String {
    format!("pid=$(head -n 1 {DATA}/postmaster.pid); kill -STOP $pid $(pgrep -P $pid)")
}

/// With these options, a server that is given the time for a clean shutdown or an answer outlasts the test.
const PATIENT: &str = "--op stop.timeout=1h --op demote.timeout=1h --meta failure-timeout=1h";

#[test]
#[ignore = "slow: needs a lab"]
fn a_successor_that_hangs_is_ended_and_another_copy_takes_over() {
    let Some(mut database) = Database::up("a hung successor of PostgreSQL", PATIENT) else {
        return;
    };
    database.wait_for_standbys(2);
    database.write();
    let move_there = format!("{}; crm_resource --move -r db --promoted -N beta", freeze());
    database.site.cluster.on("beta", &move_there);
    database.wait_for_status("gamma", "promote failed on beta");
    database.assert_nothing_is_lost();
    database.write();
    assert_eq!(database.site.cluster.fenced(), 0);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_copy_that_answers_is_preferred_to_one_that_hangs() {
    let Some(mut database) = Database::up("a hung standby of PostgreSQL", PATIENT) else {
        return;
    };
    database.wait_for_standbys(2);
    database.write();
    let cluster = &database.site.cluster;
    // Of two standbys with the same data, the first by name is promoted.
    cluster.on("beta", &freeze());
    cluster.run(&format!("kill -9 $(head -n 1 {DATA}/postmaster.pid)"));
    database.assert_nothing_is_lost();
    let history = cluster.run("systole history");
    assert!(!history.contains("promote FAILED"), "{history}");
    assert_ne!(database.site.primary(), "beta");
}

#[test]
#[ignore = "needs a lab"]
fn a_server_that_hangs_just_before_its_node_is_emptied_is_not_waited_for() {
    let Some(mut database) = Database::up("hung PostgreSQL in standby", PATIENT) else {
        return;
    };
    database.wait_for_standbys(2);
    database.write();
    // The standby comes first, and then the primary. The order to stop cancels the monitor that would have noticed.
    for node in ["gamma", "alpha"] {
        let cluster = &database.site.cluster;
        cluster.on(node, &format!("{}; crm_standby -N {node} -v on", freeze()));
        WAIT.until("the server is gone", || {
            cluster.lab.sh(node, "pgrep -x postgres").text.is_empty()
        });
        database.assert_nothing_is_lost();
        database.write();
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn no_commit_is_lost_with_a_resident_process() {
    let Some(mut database) = Database::up("PostgreSQL's resident process", "") else {
        return;
    };
    let (cluster, is_over) = (&database.site.cluster, AtomicBool::new(false));
    database.written += thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut rows = 0;
            while !is_over.load(Ordering::Relaxed) {
                assert_eq!(database.sql("insert into written select 1"), "INSERT 0 1");
                rows += 1;
                thread::sleep(Duration::from_millis(200));
            }
            rows
        });
        let disturbed = scope.spawn(|| resident::disturb_all(cluster)).join();
        is_over.store(true, Ordering::Relaxed);
        disturbed.and(writer.join()).unwrap()
    });
    database.assert_nothing_is_lost();
    database.wait_for_standbys(2);
    resident::assert_nothing_has_failed(&database.site.cluster);
}
