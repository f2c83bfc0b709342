//! Tests that an owner's certificates, password file and `pg_hba.conf` work with the tunnel.

use super::{DATA, Database, WAIT};
use tests::cluster::{Cluster, NODES};

const SENDERS: &str = "select string_agg(host(client_addr), ' ' order by client_addr) from pg_stat_replication join pg_stat_ssl using (pid) where ssl";

#[test]
#[ignore = "slow: needs a lab"]
fn standbys_switch_to_the_tunnel_once_the_primary_admits_them_there() {
    let prepare = |cluster: &Cluster| {
        cluster.run(&format!(
            "cd {DATA} && openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=192.0.2.1 -keyout server.key -out server.crt && \
             chown postgres server.* && install -m 644 server.crt /run/lab/root.crt && echo 'ssl = on' >>postgresql.conf && \
             sed -i '/^host replication all samenet/d' pg_hba.conf && \
             printf 'hostssl replication all 192.0.2.%s/32 scram-sha-256\\n' 2 3 >>pg_hba.conf && \
             echo \"alter role postgres password 'a:b'\" | runuser -u postgres -- {}/postgres --single -D {DATA} postgres",
            tests::debian::postgresql_programs()
        ));
        let passwords = cluster
            .lab
            .share("pgpass", "192.0.2.1:5432:*:postgres:a\\:b\n");
        for node in NODES {
            cluster.on(
                node,
                &format!("install -m 600 -o postgres {passwords} /run/node/pgpass"),
            );
        }
    };
    let options = "-p 'primary_conninfo_opt=sslmode=verify-full sslrootcert=/run/lab/root.crt passfile=/run/node/pgpass'";
    let Some(mut database) = Database::prepared("PostgreSQL through the tunnel", options, prepare)
    else {
        return;
    };
    database.wait_for_status("alpha", "the server refuses the login through the tunnel");
    assert_eq!(database.sql(SENDERS), "192.0.2.2 192.0.2.3");

    let started =
        |database: &Database| NODES.map(|it| database.ask(it, "select pg_postmaster_start_time()"));
    let before = started(&database);
    database.site.cluster.run(&format!(
        "echo 'hostssl replication all 192.0.2.1/32 scram-sha-256' >>{DATA}/pg_hba.conf"
    ));
    database.sql("select pg_reload_conf()");
    WAIT.until("both standbys use the tunnel", || {
        database.write();
        database.sql(SENDERS) == "192.0.2.1 192.0.2.1"
    });
    assert_eq!(started(&database), before);

    // A new copy can now come only through the tunnel.
    database
        .site
        .cluster
        .run(&format!("sed -i '/192.0.2.[23]/d' {DATA}/pg_hba.conf"));
    database.sql("select pg_reload_conf()");
    database.standby(&["beta"], "on");
    database.site.cluster.on("beta", &format!("rm -r {DATA}"));
    database.standby(&["beta"], "off");
    database.wait_for_standbys(2);
    database.wait_for_status("alpha", "Nothing is wrong");
    database.assert_nothing_is_lost();
}
