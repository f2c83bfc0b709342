//! Tests that an owner's settings do not blind the agent, and that the agent leaves nothing of its own behind.

use super::{DATA, Database};
use tests::{assert_has, debian::postgresql_programs};

#[test]
#[ignore = "slow: needs a lab"]
fn a_setting_that_locks_clients_out_is_undone_and_others_do_not_disturb_the_agent() {
    let Some(mut database) = Database::up("settings that harm PostgreSQL", "") else {
        return;
    };
    let set = |setting: &str| {
        let command = format!("systole service set db {setting} --yes");
        database.site.cluster.lab.sh("alpha", &command)
    };
    set("session_preload_libraries=missing").ends(78, &["missing.so"]);
    set("default_transaction_read_only=on").ends(1, &["REFUSES WRITES", "was undone"]);
    let nodes = "listen_addresses=192.0.2.1,192.0.2.2,192.0.2.3";
    set(nodes).ends(1, &["does not listen on 192.0.2.100", "was undone"]);
    set("default_transaction_isolation=serializable").ends(0, &[]);
    database.wait_for_standbys(2);
    database.write();
    database.site.switch_off(&["alpha"]);
    database.assert_nothing_is_lost();
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_removed_node_loses_its_slot_and_a_removed_service_the_agents_settings() {
    let Some(database) = Database::up("leftovers of PostgreSQL", "") else {
        return;
    };
    let (cluster, slots) = (
        &database.site.cluster,
        "select slot_name from pg_replication_slots",
    );
    cluster.on("gamma", "systole cluster leave");
    super::WAIT.until("the slot is dropped", || {
        database.sql(slots) == "systole_beta"
    });

    cluster.on(
        "beta",
        &format!("runuser -u postgres -- mkdir -p {DATA}.new-copy/base"),
    );
    cluster.run("systole service remove db --yes");
    let files = cluster.on("beta", &format!("ls {DATA}/standby.signal {DATA}/.."));
    assert!(!files.contains("new-copy"), "{files}");
    let programs = postgresql_programs();
    cluster.run(&format!(
        "cd /; runuser -u postgres -- {programs}/pg_ctl -sw -D {DATA} -l /dev/null start"
    ));
    assert_has(
        &database.ask("alpha", "create role restored"),
        "CREATE ROLE",
    );
    assert_eq!(database.ask("alpha", slots), "");
}
