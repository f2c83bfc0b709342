//! Tests that a Redis service of the last release is taken over without a restart, and keeps its data while the versions are mixed.

use super::{EVERY_WRITE_ON_DISK, NEEDED_BY_REDIS, Redis, WAIT};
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
