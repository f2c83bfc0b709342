//! Tests that a copy which could not start beside its primary is not promoted, and that a slow recovery is completed.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::time::Duration;
use tests::{
    Wait,
    cluster::{Cluster, eventually},
    executable,
    hosts::put,
};

/// It starts only on a node that has the folder, and a boot takes that away.
const STORE: &str = "systole service add db --yes --hold 0 --promotable --op monitor.interval=1s \
                     --agent ocf:systole:Stateful state=/run/store/role";
const HOLD: &str = "systole-old-copies-failed-start-db";

/// While it hangs, its monitor fails, and notifications outlast the `failure-timeout`. The first causes a new decision.
const HANGING: &str = r#"#!/bin/sh
state=/run/hanging.state
case $1 in
start) touch $state ;;
stop) rm -f $state /run/hangs ;;
monitor) [ -e $state ] || exit 7; [ ! -e /run/hangs ] ;;
notify) [ ! -e /run/hangs ] || { "$HA_SBIN_DIR/attrd_updater" -n waited -U yes; sleep "$(cat /run/hangs)"; } ;;
meta-data) echo '<resource-agent name="Hanging"><version>1.1</version><parameters/><actions><action name="notify" timeout="30s"/>
	<action name="monitor" interval="1s" timeout="30s"/></actions></resource-agent>' ;;
validate-all) ;;
*) exit 3 ;;
esac
"#;

fn pair() -> Option<Cluster> {
    let program = executable("failed copies")?;
    Some(Cluster::with(&program, &["--nodes", "2"], "", ""))
}

fn shows(cluster: &Cluster, node: &str, command: &str, words: &str) {
    eventually(&format!("'{command}' on {node} says: {words}"), || {
        cluster.lab.sh(node, command).text.contains(words)
    });
}

/// A survivor that has only just booted may not have seen the device report the other node "on". It then does not believe the "off"
/// (safety.md, 3), and fences that node after the failure timeout and its delay in a pair, which are 37 s together.
fn cut_power(cluster: &Cluster, node: &str, survivor: &str) {
    cluster.lab.must("off", &[node, "--keep"]);
    let shown = || cluster.lab.sh(survivor, "crm_mon -1").text;
    let words = format!("OFFLINE: [ {node} ]");
    Wait::up_to(Duration::from_secs(70)).until_or_show(&words, || shown().contains(&words), shown);
}

#[test]
#[ignore = "needs a lab"]
fn a_copy_that_could_not_start_is_not_promoted_even_after_a_boot() {
    let Some(cluster) = pair() else { return };
    for node in ["alpha", "beta"] {
        cluster.on(node, "mkdir /run/store");
    }
    cluster.run(STORE);
    let [primary, copy] = match cluster.on("alpha", "cat /run/store/role").trim() {
        "promoted" => ["alpha", "beta"],
        _ => ["beta", "alpha"],
    };
    let constraints = "cibadmin -Q -o constraints";
    let repair = |node| {
        shows(&cluster, node, "crm_mon -1f", "fail-count=1000000");
        cluster.on(node, "mkdir /run/store && crm_resource --cleanup");
        shows(&cluster, node, "cat /run/store/role", "promoted");
        cluster.on(node, "crm_resource --wait");
    };
    cluster.on(copy, "rm -r /run/store");
    shows(&cluster, primary, constraints, HOLD);

    cut_power(&cluster, copy, primary);
    cluster.lab.must("on", &[copy]);
    shows(&cluster, primary, "crm_mon -1", "Online: [ alpha beta ]");
    shows(&cluster, copy, "crm_mon -1f", "fail-count=1000000");
    cluster.on(primary, "crm_resource --wait");
    cut_power(&cluster, primary, copy);
    repair(copy);
    let why = format!("db is not promoted, because {primary}");
    shows(&cluster, copy, "systole status", &why);
    assert_eq!(cluster.on(copy, "cat /run/store/role").trim(), "unpromoted");

    cluster.lab.must("on", &[primary]);
    repair(primary);
    shows(
        &cluster,
        copy,
        "crm_mon -1",
        &format!("Promoted: [ {primary} ]"),
    );
    shows(&cluster, copy, constraints, "<constraints/>");
}

#[test]
#[ignore = "needs a lab"]
fn a_failure_outlasts_a_slow_recovery_and_expires_afterwards() {
    let Some(cluster) = pair() else { return };
    let agent = cluster.lab.dir().join("shared/agents/test/Hanging");
    put(&agent, HANGING.as_bytes(), 0o755);
    cluster.run("systole service add app --yes --hold 0 --clone --agent ocf:test:Hanging --meta failure-timeout=2s");
    cluster.on("beta", "echo 4 >/run/seconds && mv /run/seconds /run/hangs");
    shows(
        &cluster,
        "beta",
        "[ -e /run/hangs ] || echo stopped",
        "stopped",
    );
    cluster.on("beta", "attrd_updater -n waited -Q");
    eventually("the failure expires", || {
        !cluster.run("cibadmin -Q -o status").contains("fail-count")
    });
    cluster.rest();
    cluster.on("beta", "test -e /run/hanging.state");
}

#[test]
#[ignore = "needs a lab"]
fn a_recovery_does_not_wait_for_the_notification_of_the_failed_instance() {
    let Some(cluster) = pair() else { return };
    let agent = cluster.lab.dir().join("shared/agents/test/Hanging");
    put(&agent, HANGING.as_bytes(), 0o755);
    cluster.run("systole service add app --yes --hold 0 --clone --agent ocf:test:Hanging --op notify.timeout=10min");
    cluster.on(
        "beta",
        "echo 600 >/run/seconds && mv /run/seconds /run/hangs",
    );
    shows(
        &cluster,
        "beta",
        "[ -e /run/hangs ] || echo stopped",
        "stopped",
    );
    cluster.on("beta", "attrd_updater -n waited -Q");
}
