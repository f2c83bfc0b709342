//! Tests on a running cluster that a service is recovered and administered while an unrelated one is starting, and that the tools
//! say what a related one waits for.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use tests::{
    assert_has,
    cluster::{Cluster, NODES, eventually, other},
    executable,
};

/// It takes a moment to start, until its `op_sleep` is set.
const DATABASE: &str = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy"><operations><op id="db-start" name="start" interval="0" timeout="10min"/></operations></primitive>"#;
const CONSTRAINTS: &str = r#"<rsc_location id="db-home" rsc="db" node="alpha" score="INFINITY"/>
    <rsc_location id="app-home" rsc="app" node="alpha" score="INFINITY"/>
    <rsc_location id="web-home" rsc="web" node="gamma" score="100"/>
    <rsc_order id="db-app" first="db" then="app"/>"#;
const WAITS: &str = "waits for the start of db on alpha";

fn audited(id: &str) -> String {
    format!(r#"<primitive id="{id}" class="ocf" provider="systole" type="Audited"/>"#)
}

#[test]
#[ignore = "needs a lab"]
fn a_start_that_takes_minutes_holds_up_only_what_is_related() {
    let Some(program) = executable("unrelated services") else {
        return;
    };
    let resources = format!("{DATABASE}{}{}", audited("app"), audited("web"));
    let cluster = Cluster::with(&program, &[], &resources, CONSTRAINTS);
    cluster.run("crm_resource -r db --meta -p target-role -v Stopped && crm_resource --wait");
    cluster.run("crm_resource -r db -p op_sleep -v 500");
    cluster.run("crm_resource -r db --meta -d target-role");
    for command in ["systole status", "systole explain app"] {
        eventually(&format!("'{command}' names the start"), || {
            cluster.lab.sh(NODES[0], command).text.contains(WAITS)
        });
    }

    assert_eq!(cluster.place("web"), "gamma");
    cluster.lab.must("kill", &["gamma", "--keep"]);
    eventually("web runs on another node", || {
        let list = cluster.lab.sh(NODES[0], "systole service list").text;
        let is_elsewhere = |line: &str| line.contains("runs on") && !line.contains("gamma");
        list.lines()
            .any(|line| line.starts_with("web") && is_elsewhere(line))
    });
    assert_eq!(cluster.fenced(), 1);
    let target = other(&cluster.place("web"));
    cluster.run(&format!("timeout 60 systole service move web {target} -y"));
    assert_eq!(cluster.place("web"), target);

    assert!(!cluster.places().contains_key("app"));
    assert!(
        cluster
            .lab
            .sh(NODES[0], "systole status")
            .text
            .contains(WAITS)
    );
}

#[test]
#[ignore = "needs a lab"]
fn a_service_that_is_not_probed_yet_is_not_taken_for_stopped() {
    let Some(program) = executable("slow probes") else {
        return;
    };
    let home = r#"<rsc_location id="db-home" rsc="db" node="alpha" score="100"/>"#;
    let cluster = Cluster::with(&program, &[], DATABASE, home);
    let runs_on = |node| {
        cluster
            .lab
            .sh(node, "ls $HA_RSCTMP /run/resource-agents")
            .text
            .contains("Dummy-db")
    };
    assert!(runs_on("alpha"));
    cluster.run("crm_resource -r db -p op_sleep -v 12 && crm_resource --wait");
    cluster.run("timeout 2 crm_resource --refresh -r db || true");
    for (command, words) in [
        ("systole status", "Unknown; not probed yet on alpha"),
        ("systole service list", "is not probed yet on alpha"),
        ("systole explain db", "has yet to probe db on alpha"),
    ] {
        assert_has(&cluster.lab.sh("beta", command).text, words);
    }
    let said = cluster.run("systole node standby alpha --yes --hold 0");
    assert!(!runs_on("alpha"), "{said}");
    assert_has(&said, "has yet to probe db on alpha");
}
