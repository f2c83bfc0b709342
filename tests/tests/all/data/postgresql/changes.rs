//! Tests changes that harm a database although none of its instances fails.

use super::{DATA, Database};
use tests::assert_has;

#[test]
#[ignore = "slow: needs a lab"]
fn a_primary_in_maintenance_goes_on_without_a_standby_that_has_stopped() {
    let Some(mut database) = Database::up("PostgreSQL without a standby in maintenance", "") else {
        return;
    };
    let cluster = &database.site.cluster;
    cluster.run("systole node maintenance alpha && systole node standby gamma");
    database.write();
    let cluster = &database.site.cluster;
    assert!(
        !cluster
            .run("crm_attribute -G -q -n db-server-copies")
            .contains("gamma")
    );
    cluster.run("systole node online alpha --hold 0");
    // The maintenance of a standby does not keep the primary from dropping another.
    database.standby(&["gamma"], "off");
    database.wait_for_standbys(2);
    database
        .site
        .cluster
        .run("systole node maintenance beta && systole node standby gamma");
    database.write();
    database.assert_nothing_is_lost();
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_change_that_ends_the_replication_is_undone_unless_the_primary_has_moved() {
    let Some(mut database) = Database::up("PostgreSQL with a wrong parameter", "") else {
        return;
    };
    let set = "systole service set db repuser=nobody --yes --hold 8s";
    database
        .site
        .cluster
        .lab
        .sh("alpha", set)
        .ends(1, &["does not follow the primary", "was undone"]);
    database.wait_for_standbys(2);
    database.write();

    let cluster = &database.site.cluster;
    cluster.on(
        "gamma",
        &format!("sed -i '/^host replication all samenet/d' {DATA}/pg_hba.conf"),
    );
    assert_eq!(database.ask("gamma", "select pg_reload_conf()"), "t");
    let said = cluster.refused("systole service move db gamma --yes", 1);
    assert_has(&said, "no pg_hba.conf entry");
    assert!(!said.contains("undone"), "{said}");
    assert_eq!(database.site.primary(), "gamma");
    database.assert_nothing_is_lost();
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_restore_after_a_removal_says_how_to_go_on_with_the_last_primary() {
    let Some(mut database) = Database::up("PostgreSQL that is removed and restored", "") else {
        return;
    };
    database.write();
    let cluster = &database.site.cluster;
    cluster.run("systole config backup /tmp/backup.xml");
    let removal = database.service("remove db");
    assert_has(
        &cluster.refused("systole config restore /tmp/backup.xml --yes", 1),
        "systole service promote db alpha",
    );
    assert_eq!(removal.matches("Promoted").count(), 1, "{removal}");
    database.service("promote db alpha");
    database.assert_nothing_is_lost();
}
