//! Members of the last release and of this version take over, rejoin and leave together.

use super::{PAIR, WEB, shows};
use std::{fs, path::PathBuf};
use tests::{
    cluster::{Cluster, eventually},
    executable,
};

/// Installs this version on a node, until that boots again.
const UPGRADE: &str = "mount --bind /run/lab/new /run/lab/bin/systole && systole cluster restart";

/// A cluster of the last release whose feature level is held.
fn of_last_release(test: &str) -> Option<Cluster> {
    let Some(old) = std::env::var_os("SYSTOLE_OLD_BIN").map(PathBuf::from) else {
        println!("skipped: {test}: needs the last release in SYSTOLE_OLD_BIN");
        return None;
    };
    let new = executable(test)?;
    let cluster = Cluster::with(&old, &[], WEB, "");
    fs::copy(new, cluster.lab.dir().join("shared/new")).unwrap();
    cluster.run("crm_attribute --name hold-feature-level --update true && crm_resource --wait");
    Some(cluster)
}

fn feature_level(cluster: &Cluster) -> serde_json::Value {
    let status = cluster.on("gamma", "systole cluster status --json");
    serde_json::from_str::<serde_json::Value>(&status).unwrap()["feature_level"].take()
}

/// gamma takes over. The others boot again, beta is upgraded, and both rejoin.
fn take_over_and_rejoin(cluster: &Cluster) {
    for node in PAIR {
        cluster.lab.must("off", &["--keep", node]);
    }
    eventually("the takeover is accepted", || {
        cluster
            .lab
            .sh("gamma", "systole cluster takeover --yes")
            .code
            == Some(0)
    });
    shows(
        cluster,
        "gamma",
        "crm_resource --locate -r web",
        "running on: gamma",
    );
    for node in PAIR {
        cluster.lab.must("on", &[node]);
    }
    for node in PAIR {
        shows(cluster, node, "systole status", "gamma has taken over");
    }
    cluster.on("beta", UPGRADE);
    for node in PAIR {
        let rejoin = format!("systole cluster rejoin {node}");
        shows(cluster, "gamma", "systole status", &rejoin);
        cluster.on("gamma", &rejoin);
    }
    cluster.wait_all_online("gamma");
    assert_eq!(cluster.places().len(), 1);
}

#[test]
#[ignore = "slow: needs a build of the last release"]
fn both_versions_rejoin_an_upgraded_survivor_and_the_earlier_one_leaves() {
    let Some(cluster) = of_last_release("a takeover by this version") else {
        return;
    };
    let held = feature_level(&cluster);
    cluster.on("gamma", UPGRADE);
    take_over_and_rejoin(&cluster);
    cluster.on("alpha", "systole cluster leave");
    shows(&cluster, "gamma", "crm_mon -1", "2 nodes configured");
    // The hold shows only if this version has a level that the last release lacks.
    if held != proto::FEATURE_LEVEL {
        let hold = "hold-feature-level holds that level";
        shows(&cluster, "gamma", "systole cluster status", hold);
    }
    assert_eq!(feature_level(&cluster), held);
    cluster.on("gamma", "crm_attribute --name hold-feature-level --delete");
    eventually("the level is this version's", || {
        feature_level(&cluster) == proto::FEATURE_LEVEL
    });
}

#[test]
#[ignore = "slow: needs a build of the last release"]
fn both_versions_rejoin_a_survivor_of_the_last_release_and_the_upgraded_one_leaves() {
    let Some(cluster) = of_last_release("a takeover by the last release") else {
        return;
    };
    take_over_and_rejoin(&cluster);
    cluster.on("beta", "systole cluster leave");
    shows(&cluster, "gamma", "crm_mon -1", "2 nodes configured");
}
