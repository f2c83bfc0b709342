//! A running cluster whose feature level is too low is not upgraded. Once it is stopped as a whole, it starts on the new program.

use std::{fs, path::PathBuf};
use tests::{
    cluster::{Cluster, NODES, eventually},
    executable,
};

const SERVICE: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Dummy"><operations><op id="web-monitor" name="monitor" interval="1s"/></operations></primitive>"#;
const LOCATE: &str = "crm_resource --locate -r web";
const DAEMONS: &str = "for d in supervise crmd stonithd; do cat /run/systole/$d.lock; stat -L -c %i /proc/$(cat /run/systole/$d.lock)/exe; done";

#[test]
#[ignore = "slow: needs a build of 19782c7d"]
fn a_cluster_at_level_6_is_upgraded_only_when_it_is_stopped() {
    let test = "an upgrade from level 6";
    let Some(old) = std::env::var_os("SYSTOLE_OLD_BIN").map(PathBuf::from) else {
        return println!("skipped: {test}: SYSTOLE_OLD_BIN does not name release 0.6.0");
    };
    let Some(new) = executable(test) else {
        return;
    };
    let cluster = Cluster::with(&old, &[], SERVICE, "");
    let lab = &cluster.lab;
    fs::copy(new, lab.dir().join("shared/new")).unwrap();
    for node in NODES {
        cluster.on(node, "mount --bind /run/lab/new /run/lab/bin/systole");
    }

    let state = || [DAEMONS, LOCATE].map(|command| cluster.on("alpha", command));
    let before = state();
    assert!(before[1].contains("is running on"), "{before:?}");
    let remedy =
        "upgrade alpha, beta, gamma to release 0.7.0 first, or else stop the whole cluster";
    for command in [
        "systole cluster restart",
        "systole node rolling --run true --yes",
        "systole status",
    ] {
        let said = lab.sh("alpha", command);
        assert_ne!(said.code, Some(0), "{said:?}");
        assert_eq!(said.text.matches(remedy).count(), 1, "{said:?}");
    }
    let status = cluster.on("alpha", "systole cluster status");
    assert!(status.contains(remedy), "{status}");
    assert_eq!(state(), before);

    cluster.on("alpha", "systole cluster stop --all");
    for node in NODES {
        eventually("no daemon is left", || {
            let said = lab.sh(node, "systole cluster stop");
            said.text.contains("Nothing was running")
        });
    }
    for node in NODES {
        cluster.on(node, "systole cluster start");
    }
    eventually("the level has risen, and the service runs", || {
        let status = lab.sh("alpha", "systole cluster status").text;
        let located = lab.sh("alpha", LOCATE).text;
        status.contains(&format!("feature level {}", proto::FEATURE_LEVEL))
            && located.contains("is running on")
    });
    cluster.wait_all_online("alpha");
    assert_eq!(cluster.fenced(), 0);
}
