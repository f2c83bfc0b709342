//! Tests standbys that the record names, and whose disks lack a part of the data.

use super::{DATA, Database, WAIT};
use tests::cluster::NODES;

#[test]
#[ignore = "slow: needs a lab"]
fn a_standby_that_returns_from_a_snapshot_yields_to_one_that_has_more() {
    let Some(mut database) = Database::up("PostgreSQL with a snapshot", "") else {
        return;
    };
    database.wait_for_standbys(2);
    database.write();
    let snapshot = format!("cp -a {DATA} {DATA}-snapshot");
    database.site.cluster.on("beta", &snapshot);
    database.write();
    let lab = &database.site.cluster.lab;
    for node in ["alpha", "beta"] {
        lab.must("pause", &[node]);
    }
    for node in ["alpha", "beta"] {
        lab.must("off", &[node, "--keep"]);
    }
    // A standby that still ran would be promoted before a returning node is admitted.
    WAIT.until("gamma has stopped for lack of a quorum", || {
        lab.sh("gamma", "pgrep -x postgres").text.is_empty()
    });
    let disk = lab.dir().join("nodes/beta/postgresql");
    std::fs::rename(disk.join("data"), disk.join("lost")).unwrap();
    std::fs::rename(disk.join("data-snapshot"), disk.join("data")).unwrap();
    database.site.switch_on(&["beta"]);
    database.assert_nothing_is_lost();
    assert_eq!(database.site.primary(), "gamma");
}

#[test]
#[ignore = "needs a lab"]
fn a_copy_starts_only_when_its_tablespaces_are_there() {
    let Some(mut database) = Database::up("PostgreSQL with a tablespace", "") else {
        return;
    };
    let space = "/run/node/space";
    let mount_point = format!("install -d -m 700 -o postgres {space}");
    for node in NODES {
        database.site.cluster.on(node, &mount_point);
    }
    database.sql(&format!("create tablespace space location '{space}'"));
    assert_eq!(
        database.sql("alter table written set tablespace space"),
        "ALTER TABLE"
    );
    database.write();
    database.standby(&["beta"], "on");
    let unmount = format!("mv {space} {space}-disk && {mount_point}");
    database.site.cluster.on("beta", &unmount);
    database.standby(&["beta"], "off");
    database.write();
    database.wait_for_status("alpha", &format!("the tablespace in {space} is missing"));

    let mount = format!("rmdir {space} && mv {space}-disk {space}");
    database.site.cluster.on("beta", &mount);
    database.wait_for_standbys(2);
    database.service("move db beta");
    database.assert_nothing_is_lost();
}
