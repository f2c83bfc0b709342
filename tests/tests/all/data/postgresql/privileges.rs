//! Tests what the server's user and other users of a node can get out of the agent.

use super::{DATA, Database};
use tests::assert_has;

#[test]
#[ignore = "needs a lab"]
fn root_works_in_its_own_folder_only_if_no_link_of_postgres_leads_there() {
    let Some(database) = Database::up("PostgreSQL behind a link", "") else {
        return;
    };
    let cluster = &database.site.cluster;
    database.standby(&["beta"], "on");
    cluster.on("beta", &format!(
        "install -d -m 755 /run/node/closed && cd / && \
         runuser -u postgres -- sh -c 'mv {DATA} {DATA}-before && ln -s /run/node/closed/data {DATA}'"
    ));
    database.standby(&["beta"], "off");
    database.wait_for_status("alpha", "root does not follow a link");
    assert_eq!(cluster.on("beta", "ls /run/node/closed").trim(), "");

    // The same link is followed once only root can change it.
    database.standby(&["beta"], "on");
    let close = "chown root: /run/node/postgresql && chmod 755 /run/node/postgresql";
    cluster.on("beta", close);
    database.standby(&["beta"], "off");
    database.wait_for_standbys(2);
    assert_has(&cluster.on("beta", "ls /run/node/closed"), "data.log");
}

#[test]
#[ignore = "needs a lab"]
fn the_standbys_secrets_are_used_and_not_shown() {
    let Some(database) = Database::up("PostgreSQL with a password", "") else {
        return;
    };
    let cluster = &database.site.cluster;
    let mistyped = "systole service set db 'primary_conninfo_opt=sslmode=prefer disable' --yes";
    assert_has(
        &cluster.refused(mistyped, 78),
        "option 2 of primary_conninfo_opt",
    );

    let keep = |options: &str| {
        let file = cluster.lab.share("options", options);
        cluster.run(&format!(
            "cibsecret set db-server primary_conninfo_opt <{file}"
        ));
    };
    database.sql("alter role postgres password 'a: canary'");
    cluster.run(&format!(
        "sed -i '/^host replication all samenet/s/trust/md5/' {DATA}/pg_hba.conf"
    ));
    database.sql("select pg_reload_conf()");
    keep("password=a: canary");
    let status = database.wait_for_status("alpha", "option 2 of primary_conninfo_opt");
    assert!(!status.contains("canary"), "{status}");

    // A program in place of pg_basebackup notes its arguments.
    let programs = tests::debian::postgresql_programs();
    database.standby(&["beta"], "on");
    let spy = "#!/bin/sh\necho \"$@\" >>/run/node/postgresql/arguments\nexec /run/node/pg_basebackup \"$@\"\n";
    let spy = cluster.lab.share("spy", spy);
    cluster.on("beta", &format!(
        "mv {DATA} {DATA}-before && cp {programs}/pg_basebackup /run/node && chmod 755 {spy} && \
         mount --bind {spy} {programs}/pg_basebackup"
    ));
    keep("password='a: canary'\nsslpassword=canary-of-key");
    database.standby(&["beta"], "off");
    database.wait_for_standbys(2);
    let arguments = cluster.on("beta", "cat /run/node/postgresql/arguments");
    assert_has(&arguments, "--slot");
    assert!(!arguments.contains("canary"), "{arguments}");
    let log = cluster.on("gamma", &format!("cat {DATA}.log"));
    assert!(!log.contains("a: canary"), "{log}");
}
