//! Tests that a whole site of the last release is upgraded node by node, and fails over while the versions are mixed.
//!
//! PostgreSQL moves between alpha and beta. The other services have no reason to restart: the primary of Redis and the guest's
//! machine are on gamma, and two audited services run on a remote node and in the guest.

use super::{DATA, Database, FIRST_DATA};
use crate::{
    data::{
        EVERY_WRITE_ON_DISK, REDIS, Site, WAIT,
        redis_upgrade::{UPGRADE, of_last_release},
    },
    remotes::{MACHINE, install},
};
use serde_json::Value;
use std::path::Path;
use tests::{
    cluster::{Cluster, FENCE, NODES},
    debian::postgresql_programs,
};

const TEST: &str = "a site in an upgrade";
const CACHE: &str = "redis-cli -h 192.0.2.101";
const MACHINES: [&str; 5] = ["alpha", "beta", "gamma", "remote1", "guest2"];

const OUTPOSTS: &str = r#"<resources><primitive id="remote1" class="ocf" provider="pacemaker" type="remote"/>
    <primitive id="vm" class="ocf" provider="systole" type="Machine">
    <meta_attributes id="vm-meta"><nvpair id="vm-node" name="remote-node" value="guest2"/></meta_attributes>
    <operations><op id="vm-monitor" name="monitor" interval="2s"/></operations></primitive></resources>"#;

#[test]
#[ignore = "slow: needs a build of the last release"]
fn a_site_of_the_last_release_is_upgraded_with_failovers_in_both_directions() {
    if !Path::new(&postgresql_programs()).join("pg_ctl").exists() {
        return println!("skipped: {TEST}: needs PostgreSQL");
    }
    let Some(cluster) = of_last_release(TEST, &["--guests", "2", "--remotes", "1"]) else {
        return;
    };
    let mut db = Database::in_a_site(cluster);
    db.upgrade("remote1");
    db.upgrade("alpha");
    // A node boots with the old program, so alpha is upgraded twice.
    db.lose_primary("alpha", "beta");
    db.upgrade("alpha");
    db.upgrade("gamma");
    db.lose_primary("beta", "alpha");
    db.upgrade("beta");
    db.upgrade("guest2");

    let cluster = &db.site.cluster;
    let status = || cluster.run("systole cluster status --json");
    let level = || serde_json::from_str::<Value>(&status()).unwrap()["feature_level"].take();
    WAIT.until_or_show(
        "the level rises",
        || level() == proto::FEATURE_LEVEL,
        status,
    );
    cluster.run("crm_resource --clear -r db");
    db.wait_for_status("gamma", "Nothing is wrong");
    assert_eq!(db.site.client(&format!("{CACHE} get kept")), "yes\n");
    assert_eq!(cluster.fenced(), 2);
}

impl Database {
    fn in_a_site(cluster: Cluster) -> Self {
        cluster.configure(FENCE, "");
        // The nodes of the last release's lab share `/dev/shm` with the machine, where a killed server would leave its files.
        cluster.run(&format!(
            "{FIRST_DATA} && echo 'dynamic_shared_memory_type = sysv' >>{DATA}/postgresql.conf"
        ));
        let database = Self::with_table(Site::add(cluster, &format!("--data {DATA}")));
        let cluster = &database.site.cluster;
        add_cache(cluster);
        cluster.run("crm_resource --ban --promoted -r db -N gamma");
        add_outposts(cluster);
        let written = database.site.client(&format!("{CACHE} set kept yes"));
        assert_eq!(written, "OK\n");
        database.wait_for_standbys(2);
        database
    }

    /// Returns the servers on these machines, the starts and stops of audited services, and who is the primary of Redis.
    fn running_on(&self, machines: &[&str]) -> Vec<String> {
        let cluster = &self.site.cluster;
        cluster.on("gamma", "crm_resource --wait");
        let servers = "pgrep -ox redis-server; pgrep -ox postgres; :";
        let mut all = Vec::from_iter(machines.iter().map(|it| cluster.on(it, servers)));
        all.push(format!("{:?}", cluster.events(0)));
        let primary = format!("{CACHE} info | grep -E '^(run_id|role|master_replid):'");
        all.push(self.site.client(&primary));
        all
    }

    fn upgrade(&mut self, node: &str) {
        let before = (self.running_on(&MACHINES), self.site.primary());
        self.site.cluster.on(node, UPGRADE);
        self.write();
        self.wait_for_standbys(2);
        let after = (self.running_on(&MACHINES), self.site.primary());
        assert_eq!(after, before, "by the upgrade of {node}");
        self.assert_nothing_is_lost();
    }

    fn lose_primary(&mut self, node: &str, successor: &str) {
        assert_eq!(self.site.primary(), node);
        let others = ["gamma", "remote1", "guest2"];
        let before = self.running_on(&others);
        self.write();
        self.site.cluster.lab.must("kill", &[node]);
        self.assert_nothing_is_lost();
        self.wait_for_standbys(2);
        assert_eq!(self.site.primary(), successor);
        assert_eq!(self.running_on(&others), before, "by the loss of {node}");
    }
}

fn add_cache(cluster: &Cluster) {
    let settings = format!(
        "bind 0.0.0.0\nprotected-mode no\ndir /run/node/redis\nrepl-diskless-sync-delay 0\n{EVERY_WRITE_ON_DISK}\n"
    );
    let config = cluster.lab.share("redis.conf", &settings);
    for node in NODES {
        cluster.on(node, "install -d -o redis -g redis /run/node/redis");
    }
    cluster.run(&format!(
        "cp {REDIS} /run/lab/redis-server && systole service add cache --address 192.0.2.101 --template redis \
         --config {config} -p bin=/run/lab/redis-server --yes --hold 0"
    ));
    let follow = format!("{CACHE} info replication | grep -c state=online");
    WAIT.until("the replicas follow", || {
        cluster.lab.sh("guest1", &follow).text == "2\n"
    });
    WAIT.until("the primary is on gamma", || {
        let moved = "systole service move cache gamma --yes --hold 0";
        cluster.lab.sh("alpha", moved).code == Some(0)
    });
}

/// Adds the remote node and the guest, each with a service. The databases stay on the members.
fn add_outposts(cluster: &Cluster) {
    for node in MACHINES {
        let key = "$SYSTOLE_ROOT/etc/pacemaker";
        cluster.on(node, &format!("mkdir -p {key}; seq 100 >{key}/authkey"));
    }
    let service = r"printf '/run/lab/bin/systole\nsupervise\n' >/run/node/etc/service";
    cluster.on("guest2", service);
    install(cluster, "agents/systole/Machine", MACHINE);
    let create = |scope: &str, xml: &str| {
        cluster.run(&format!(
            "cibadmin --create --scope {scope} --xml-text '{xml}'"
        ));
    };
    let homes = [("vm", "gamma"), ("mail", "remote1"), ("shop", "guest2")];
    let constraints = String::from_iter(homes.map(|(id, node)| {
        format!(
            r##"<rsc_location id="home-{id}" rsc-pattern="^{id}$"><rule id="only-{id}" score="-INFINITY">
            <expression id="not-{id}" attribute="#uname" operation="ne" value="{node}"/></rule></rsc_location>"##
        )
    }));
    create(
        "constraints",
        &format!(
            r##"<constraints>{constraints}<rsc_location id="members" rsc-pattern="^(db|cache)" resource-discovery="never">
            <rule id="only-members" score="-INFINITY"><expression id="no-member" attribute="#kind" operation="ne" value="cluster"/></rule>
            </rsc_location></constraints>"##
        ),
    );
    create("resources", OUTPOSTS);
    for id in ["mail", "shop"] {
        cluster.add(&format!(
            r#"<primitive id="{id}" class="ocf" provider="systole" type="Audited">
            <operations><op id="{id}-monitor" name="monitor" interval="2s"/></operations></primitive>"#
        ));
    }
    WAIT.until("both services run", || cluster.places().len() == 2);
}
