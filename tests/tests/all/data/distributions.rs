//! Tests the templates with Debian's servers at the places of Red Hat's and SUSE's packages.

use super::{ADDRESS, NEEDED_BY_REDIS, REDIS, Redis, Site};
use tests::{
    assert_has,
    cluster::{Cluster, NODES},
    debian::postgresql_programs,
};

const DATA: &str = "/var/lib/pgsql/data";
const SETTINGS: &str = "bind 0.0.0.0\nprotected-mode no\nrepl-diskless-sync-delay 0\nappendonly yes\nappendfsync always";

/// Takes Debian's places away in layers of the node's own, and puts PostgreSQL's programs into `$to`. Neither distribution
/// installs the package resource-agents by itself.
const WITHOUT_DEBIAN: &str = r#"set -e; cp /etc/hosts /run/node/hosts
for folder in /etc /usr/bin /usr/sbin /usr/lib /var/lib; do
    layer=/run/node/layers$folder; mkdir -p $layer/upper $layer/work
    mount -t overlay -o lowerdir=$folder,upperdir=$layer/upper,workdir=$layer/work overlay $folder
done
cat /run/node/hosts >/etc/hosts
rm -rf /etc/apache2 /etc/redis /etc/postgresql /usr/bin/redis-server /usr/lib/ocf/resource.d/heartbeat/redis
mkdir -p $to $to/../lib; cp --remove-destination $from/* $to; ln -s ${from%bin}lib/*.so $to/../lib; rm -r /usr/lib/postgresql/*/bin
install -d -o postgres -g postgres -m 750 /var/lib/pgsql"#;

/// Returns a cluster whose first node has a database. `more` runs on every node.
fn machines(test: &str, programs: &str, more: &str) -> Option<Cluster> {
    let from = postgresql_programs();
    let cluster = Site::empty(test, [NEEDED_BY_REDIS[1], &format!("{from}/pg_ctl")])?;
    for node in NODES {
        cluster.on(
            node,
            &format!("from={from} to={programs}; {WITHOUT_DEBIAN}\n{more}"),
        );
    }
    cluster.run(&format!(
        "su postgres -c '{programs}/initdb --no-sync --pgdata={DATA} --auth=trust' && \
         printf '%s\n' \"listen_addresses = '*'\" 'logging_collector = on' \"unix_socket_directories = '/run/postgresql, /tmp'\" >>{DATA}/postgresql.conf && \
         echo 'host postgres,replication all samenet trust' >>{DATA}/pg_hba.conf"
    ));
    Some(cluster)
}

/// Adds the services without naming any path, and moves the databases. `apache` is that server's file.
fn serve(cluster: Cluster, programs: &str, apache: &str) {
    let web =
        "systole service add site --template web --server apache --address 192.0.2.102 --dry-run";
    let planned = cluster
        .lab
        .sh("alpha", &format!("install -D /dev/null {apache}; {web}"));
    assert_has(&planned.text, &format!("configfile = {apache}"));
    let added = cluster
        .run("systole service add sql --template postgresql --address 192.0.2.101 --yes --hold 0");
    assert_has(&added, "with standbys on beta, gamma");
    assert_has(
        &cluster.run("systole config show"),
        &format!("\"{programs}/pg_ctl\""),
    );
    assert_has(
        &cluster.run("systole service move sql beta --yes --hold 0"),
        "on beta",
    );
    let redis = Redis(Site::add(cluster, "--template redis"));
    redis.wait_for_replicas(2);
    redis.write(1..=10, 2);
    redis.kill_process();
    assert_eq!(redis.count(), 10);
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_databases_of_suse_are_found() {
    let programs = postgresql_programs().replace("postgresql/", "postgresql");
    // A newer version has the link in /usr/bin.
    let files = format!(
        "install -D /bin/false /usr/lib/postgresql99/bin/pg_ctl; ln -sf /usr/lib/postgresql99/bin/pg_ctl /usr/bin/
        cp {REDIS} /usr/sbin/redis-server; install -d -o redis /var/lib/redis /var/lib/redis/default; mkdir /etc/redis
        echo '{SETTINGS}\nsupervised systemd\ndir /var/lib/redis/default/' >/etc/redis/default.conf"
    );
    if let Some(cluster) = machines("SUSE's layout", &programs, &files) {
        serve(cluster, &programs, "/etc/apache2/httpd.conf");
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_databases_of_red_hat_are_found() {
    let files = format!(
        "sed -i s/^redis:/valkey:/ /etc/passwd /etc/group; cp {REDIS} /usr/bin/valkey-server; install -d -o valkey /etc/valkey /var/lib/valkey
        echo '{SETTINGS}\ndir ./' >/etc/valkey/valkey.conf"
    );
    let Some(cluster) = machines("Red Hat's layout", "/usr/bin", &files) else {
        return;
    };
    let add = format!("systole service add db --template redis --address {ADDRESS} --yes");
    let refusal = cluster.lab.sh("alpha", &add);
    assert_ne!(refusal.code, Some(0));
    assert_has(&refusal.text, "which a boot empties");
    for node in NODES {
        cluster.on(node, "echo 'dir /var/lib/valkey' >>/etc/valkey/valkey.conf");
    }
    serve(cluster, "/usr/bin", "/etc/httpd/conf/httpd.conf");
}
