//! Tests that those who read PostgreSQL's log, its archive and the consumers of logical slots, come through a failover.

use super::{ADDRESS, DATA, Database, WAIT};
use tests::{
    assert_has,
    cluster::Cluster,
    debian::{postgresql_programs, postgresql_version},
};

const ARCHIVE: &str = "/run/lab/archive";
/// While this file exists, archiving fails.
const BROKEN: &str = "/run/lab/archive-is-broken";

fn configure(cluster: &Cluster, settings: &str) {
    cluster.run(&format!(
        "cat >>{DATA}/postgresql.conf <<'END'\n{settings}\nEND"
    ));
}

#[test]
#[ignore = "needs a lab"]
fn a_new_primary_archives_what_a_lost_one_could_not() {
    let archive = |cluster: &Cluster| {
        cluster.run(&format!("install -d -o postgres {ARCHIVE}"));
        configure(
            cluster,
            &format!(
                "archive_mode = on\nwal_keep_size = 0\narchive_command = 'test ! -e {BROKEN} && touch {ARCHIVE}/%f'"
            ),
        );
    };
    let Some(mut database) = Database::prepared("PostgreSQL with an archive", "", archive) else {
        return;
    };
    database.site.cluster.run(&format!("touch {BROKEN}"));
    let files = three_files(&mut database);
    database.wait_for_status("alpha", "CANNOT ARCHIVE");
    // The next primary is a copy that has begun after these files.
    database.standby(&["beta", "gamma"], "on");
    database.site.cluster.on("beta", &format!("rm -r {DATA}"));
    database.standby(&["beta"], "off");
    database.wait_for_standbys(1);
    let backlog = format!("test -e {DATA}/pg_wal/systole.unarchived/{}", files[2]);
    WAIT.until("beta has fetched them", || {
        database.site.cluster.lab.sh("beta", &backlog).code == Some(0)
    });
    database.write();
    database.site.switch_off(&["alpha"]);
    database.site.cluster.on("beta", &format!("rm {BROKEN}"));
    database.assert_nothing_is_lost();
    let archived = || database.site.cluster.on("beta", &format!("ls {ARCHIVE}"));
    let is_whole = || {
        files
            .iter()
            .all(|file| archived().lines().any(|it| it == file))
    };
    WAIT.until_or_show("the archive is whole", is_whole, archived);

    // The next one is a standby that has been there all the time.
    database.site.switch_on(&["alpha"]);
    database.wait_for_standbys(1);
    database.site.cluster.run(&format!("touch {BROKEN}"));
    let files = three_files(&mut database);
    database.site.switch_off(&["beta"]);
    database.site.cluster.run(&format!("rm {BROKEN}"));
    let last = format!("ls {ARCHIVE} | grep -cxE '{}'", files.join("|"));
    WAIT.until("the archive is whole again", || {
        database.site.cluster.lab.sh("alpha", &last).text.trim() == "3"
    });
}

/// Fills three segments, and returns their names. Without the agent, the standbys would keep only the last.
fn three_files(database: &mut Database) -> [String; 3] {
    [(); 3].map(|()| {
        database.write();
        let file = database.sql("select pg_walfile_name(pg_switch_wal())");
        database.sql("checkpoint");
        for node in super::NODES {
            database.ask(node, "checkpoint");
        }
        file
    })
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_move_names_the_slots_that_it_loses_and_waits_for_no_consumer() {
    let logical =
        |cluster: &Cluster| configure(cluster, "wal_level = logical\nwal_sender_timeout = 0");
    let Some(mut database) = Database::prepared("PostgreSQL with a consumer", "", logical) else {
        return;
    };
    database.sql("select pg_create_logical_replication_slot('changes', 'test_decoding')");
    database.sql("alter system set max_slot_wal_keep_size = '500GB'");
    database.sql("select pg_reload_conf()");
    database.site.client(&format!(
        "setsid {}/pg_recvlogical -h {ADDRESS} -U postgres -d postgres -S changes --start -f /dev/null >/dev/null 2>&1 </dev/null & sleep 2; kill -STOP $!",
        postgresql_programs()
    ));
    assert_eq!(
        database.sql("select active from pg_replication_slots where slot_name = 'changes'"),
        "t"
    );
    database.write();
    database.wait_for_status("alpha", "these logical slots are lost: changes");
    let cluster = &database.site.cluster;
    assert_has(
        &cluster.refused("systole service move db beta --yes", 107),
        "THESE LOGICAL SLOTS ARE LOST",
    );
    assert_eq!(database.site.primary(), "alpha");
    cluster.run(
        "systole node standby alpha --timeout 30s --hold 0 && systole node online alpha --hold 0",
    );
    database.wait_for_standbys(2);
    database.service("move db alpha");
    assert_eq!(database.sql("show max_slot_wal_keep_size"), "500GB");
    assert_eq!(
        database.sql("select count(*) from pg_replication_slots where slot_type = 'logical'"),
        "0"
    );
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_slot_for_failover_follows_the_primary_with_its_changes() {
    let test = "PostgreSQL with a slot for failover";
    if postgresql_version() < 17 {
        return println!("skipped: {test}: needs version 17");
    }
    let logical = |cluster: &Cluster| configure(cluster, "wal_level = logical");
    let Some(mut database) = Database::prepared(test, "", logical) else {
        return;
    };
    database.sql(
        "select pg_create_logical_replication_slot('changes', 'test_decoding', failover => true)",
    );
    let consume = "select count(*) from pg_logical_slot_get_changes('changes', null, null) where data ~ 'INSERT'";
    let warns = |database: &Database| {
        database
            .site
            .status(database.site.primary())
            .contains("logical slots are lost")
    };
    for _ in 0..2 {
        database.wait_for_standbys(2);
        let primary = database.site.primary();
        let is_copied = |node| {
            database.ask(node, "select count(*) from pg_replication_slots where slot_name = 'changes' and not temporary") == "1"
        };
        WAIT.until("every copy has the slot", || {
            database.sql("select pg_log_standby_snapshot()");
            database.sql(consume);
            super::NODES.into_iter().all(is_copied) && !warns(&database)
        });
        database.write();
        database.site.switch_off(&[primary]);
        database.assert_nothing_is_lost();
        database.site.switch_on(&[primary]);
        // A consumer may get a change twice.
        assert!(database.sql(consume).parse::<u32>().unwrap() >= 100);
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_former_primary_rejoins_although_the_archive_has_the_timeline_that_left_it() {
    let archive = |cluster: &Cluster| {
        cluster.run(&format!("install -d -o postgres {ARCHIVE}"));
        let commands = format!(
            "archive_command = 'cp %p {ARCHIVE}/%f'\nrestore_command = 'cp {ARCHIVE}/%f %p'"
        );
        configure(cluster, &format!("archive_mode = on\n{commands}"));
    };
    let Some(mut database) = Database::prepared("PostgreSQL behind a fork", "", archive) else {
        return;
    };
    database.write();
    database
        .site
        .cluster
        .run("pkill -STOP -f '^postgres: .*walsender'");
    database.ask("alpha", "checkpoint");
    database.site.switch_off(&["alpha"]);
    database.assert_nothing_is_lost();
    let history = format!("test -e {ARCHIVE}/00000002.history");
    WAIT.until("the timeline is archived", || {
        database.site.cluster.lab.sh("beta", &history).code == Some(0)
    });
    database.site.switch_on(&["alpha"]);
    database.wait_for_standbys(2);
}
