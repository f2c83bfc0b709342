//! Tests that a Redis service of an earlier release is taken over without a restart, and keeps its data while the versions are mixed.

use super::{ADDRESS, EVERY_WRITE_ON_DISK, NEEDED_BY_REDIS, Redis, SNAPSHOTS, Site, WAIT};
use std::{
    fs,
    path::{Path, PathBuf},
};
use tests::{
    CommandLab,
    cluster::{Cluster, NODES, other},
    executable, is_root,
};

/// A lab of the release that `SYSTOLE_OLD_BIN` names. `lab` has the options of `systole lab up`.
pub(super) fn of_last_release(test: &str, lab: &[&str]) -> Option<Cluster> {
    let old = std::env::var_os("SYSTOLE_OLD_BIN").map(PathBuf::from);
    let is_ready = is_root() && NEEDED_BY_REDIS.iter().all(|it| Path::new(it).exists());
    let Some(old) = old.filter(|_| is_ready) else {
        println!("skipped: {test}: needs root, Redis, and a release in SYSTOLE_OLD_BIN");
        return None;
    };
    let new = executable(test)?;
    let lab = CommandLab::up(&old, lab);
    fs::copy(new, lab.dir().join("shared/new")).unwrap();
    Some(Cluster { lab })
}

/// Installs the new program on a node, until that boots again.
pub(super) const UPGRADE: &str =
    "mount --bind /run/lab/new /run/lab/bin/systole && systole cluster restart";

impl Redis {
    /// Installs the new program on a node, whose server must go on running.
    fn upgrade(&self, node: &str) {
        let cluster = &self.0.cluster;
        let server = || cluster.lab.sh(node, "pgrep -ox redis-server").text;
        let before = server();
        cluster.on(node, UPGRADE);
        cluster.rest();
        assert_eq!(server(), before, "on {node}");
    }

    fn wait_for_record(&self, start: &str) {
        let ask = "crm_attribute --quiet --name db-server-copies";
        let record = || self.0.cluster.lab.sh("alpha", ask).text;
        WAIT.until_or_show(start, || record().starts_with(start), record);
    }
}

#[test]
#[ignore = "slow: needs a build of the last release"]
fn redis_fails_over_and_moves_between_the_releases() {
    let Some(cluster) = of_last_release("Redis in an upgrade", &["--guests", "1"]) else {
        return;
    };
    let redis = Redis::on(cluster, EVERY_WRITE_ON_DISK, "");
    let (site, first) = (&redis.0, redis.0.primary());
    let second = other(first);
    redis.write(1..=100, 2);
    redis.upgrade(second);
    let standbys = Vec::from_iter(NODES.into_iter().filter(|node| *node != first)).join(",");
    redis.wait_for_record(&format!("primary={first} standbys={standbys} "));
    redis.kill_process();
    assert_eq!((redis.count(), site.primary()), (100, second));

    site.cluster
        .run("systole service cleanup db --yes --hold 0");
    redis.wait_for_replicas(2);
    redis.write(101..=200, 2);
    let others = Vec::from_iter(NODES.into_iter().filter(|node| *node != second));
    redis.wait_for_record(&format!("primary={second} standbys={} ", others.join(",")));
    site.cluster.on(
        second,
        &format!("systole service move db {first} --yes --hold 0"),
    );
    assert_eq!((redis.count(), site.primary()), (200, first));

    others.into_iter().for_each(|node| redis.upgrade(node));
    redis.wait_for_replicas(2);
    WAIT.until("all copies count", || {
        site.status(first).contains("Nothing is wrong")
    });
    redis.write(201..=300, 2);
    redis.kill_process();
    assert_eq!((redis.count(), site.cluster.fenced()), (300, 0));
}

/// A service as the first template for Redis has made it.
const WITH_DEBIANS_AGENT: &str = r#"<configuration><resources>
<clone id="db">
  <primitive id="db-server" class="ocf" provider="heartbeat" type="redis">
    <instance_attributes id="db-server-parameters">
      <nvpair id="db-server-config" name="config" value="/run/lab/redis.conf"/>
      <nvpair id="db-server-bin" name="bin" value="/run/lab/redis-server"/>
    </instance_attributes>
    <operations>
      <op id="db-server-start" name="start" interval="0" timeout="120s"/>
      <op id="db-server-monitor" name="monitor" interval="3s" role="Unpromoted" timeout="60s"/>
      <op id="db-server-monitor-primary" name="monitor" interval="2s" role="Promoted" timeout="60s"/>
    </operations>
  </primitive>
  <meta_attributes id="db-meta">
    <nvpair id="db-service" name="systole-service" value="db"/>
    <nvpair id="db-template" name="systole-template" value="redis"/>
    <nvpair id="db-promotable" name="promotable" value="true"/>
    <nvpair id="db-notify" name="notify" value="true"/>
    <nvpair id="db-accept" name="accept_loss" value="true"/>
  </meta_attributes>
</clone>
<primitive id="db-address" class="ocf" provider="systole" type="vip">
  <instance_attributes id="db-address-parameters"><nvpair id="db-ip" name="ip" value="ADDRESS"/></instance_attributes>
  <meta_attributes id="db-address-meta">
    <nvpair id="db-address-service" name="systole-service" value="db"/>
    <nvpair id="db-address-template" name="systole-template" value="redis"/>
  </meta_attributes>
</primitive></resources><constraints>
<rsc_colocation id="db-with-primary" rsc="db-address" with-rsc="db" with-rsc-role="Promoted" score="INFINITY"/>
</constraints></configuration>"#;

#[test]
#[ignore = "slow: starts Redis with Debian's agent, and lets it fail over"]
fn a_service_of_the_first_template_gets_our_agent_without_a_restart() {
    let Some(cluster) = Site::empty("Redis of the first template", NEEDED_BY_REDIS) else {
        return;
    };
    Redis::install(&cluster, SNAPSHOTS);
    let service = WITH_DEBIANS_AGENT.replace("ADDRESS", ADDRESS);
    let file = cluster.lab.share("db.xml", &service);
    let add_command = format!("cibadmin --modify --allow-create --xml-file {file}");
    let added = cluster.run(&add_command);
    let redis = Redis(Site {
        cluster,
        add_command,
        added,
    });
    let (site, cluster) = (&redis.0, &redis.0.cluster);
    redis.wait_for_replicas(2);
    redis.write(1..=100, 2);
    let servers = || NODES.map(|node| cluster.on(node, "pgrep -ox redis-server"));
    let (before, first) = (servers(), site.primary());

    cluster.run("crm_attribute -n maintenance-mode -v true");
    cluster.run("crm_resource -r db --meta -d accept_loss");
    redis.shows("changes the agent without a restart once it is out of maintenance");
    cluster.run("crm_attribute -n maintenance-mode -D");
    redis.wait_for_synchronous(2);
    let resources = || cluster.run("cibadmin --query --scope resources");
    WAIT.until("the maintenance has ended", || {
        !resources().contains("maintenance")
    });
    assert!(!resources().contains(r#"provider="heartbeat""#));
    cluster.rest();
    assert_eq!((servers(), site.primary()), (before, first));

    redis.write(101..=200, 2);
    redis.kill_process();
    assert_eq!((redis.count(), cluster.fenced()), (200, 0));
    assert_ne!(site.primary(), first);
}
