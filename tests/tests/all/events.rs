//! Tests that a unit that dies and a link that loses its carrier are noticed without waiting for a monitor. Here, no monitor is due for
//! an hour.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{thread::sleep, time::Duration};
use tests::{
    assert_has,
    cluster::{Cluster, eventually},
    executable,
    hosts::Hosts,
};

const PAIR: [&str; 2] = ["alpha", "beta"];
const RARELY: &str = "--op monitor.interval=1h --meta failure-timeout=0 --yes --hold 0";

fn other(node: &str) -> &'static str {
    PAIR.into_iter().find(|n| *n != node).unwrap()
}

#[test]
#[ignore = "needs a lab"]
fn a_unit_that_keeps_dying_is_restarted_at_once_and_then_moved() {
    let test = "a unit that dies";
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot_pair(test, &program, &[], 1))
    else {
        return;
    };
    hosts.form_cluster("crashes");
    hosts.configure("");
    for node in PAIR {
        let unit = r"printf '[Service]\nExecStart=/bin/sleep infinity\n' >/etc/systemd/system/real.service";
        hosts.on(node, &format!("{unit}; ln -s real.service /etc/systemd/system/alias.service; systemctl daemon-reload"));
    }
    hosts.on(
        PAIR[0],
        &format!("systole service add app --agent systemd:alias {RARELY}"),
    );
    let runs = |node: &str| hosts.sh(node, "systemctl is-active real").code == Some(0);
    let kill = |node: &str| {
        let before = hosts.on(node, "crm_resource --wait; systemctl show -P MainPID real");
        hosts.on(node, "systemctl kill -s KILL real");
        eventually("it runs again", || {
            let now = hosts.on(node, "systemctl show -P MainPID real");
            runs(other(node)) || runs(node) && now != before
        });
    };
    let first = PAIR.into_iter().find(|node| runs(node)).unwrap();
    for _ in 0..2 {
        kill(first);
        assert!(runs(first));
    }
    // The signals go on when systemd is upgraded.
    hosts.on(first, "crm_resource --wait; systemctl daemon-reexec");
    kill(first);
    // With no better node left, it is restarted where it is.
    for _ in 0..4 {
        assert!(runs(other(first)) && !runs(first));
        kill(other(first));
    }
    assert!(runs(other(first)));
    assert_eq!(hosts.fenced(), Vec::<String>::new());
}

/// A pair with the address `front` on the first of its networks.
fn pair(links: &str) -> Option<Cluster> {
    let program = executable("carriers")?;
    let cluster = Cluster::with(&program, &["--nodes", "2", "--links", links], "", "");
    cluster.run(&format!(
        "systole service add front --address 192.0.2.100 {RARELY}"
    ));
    cluster.rest();
    Some(cluster)
}

fn holds(cluster: &Cluster, node: &str) -> bool {
    cluster
        .lab
        .sh(node, "ip -o address")
        .text
        .contains(" 192.0.2.100/")
}

fn holder(cluster: &Cluster) -> String {
    let mut nodes = PAIR.into_iter();
    nodes.find(|node| holds(cluster, node)).unwrap().to_owned()
}

fn has_failures(cluster: &Cluster) -> bool {
    cluster
        .run("cibadmin --query --scope status")
        .contains("fail-count-front")
}

#[test]
#[ignore = "needs a lab"]
fn an_address_leaves_a_pulled_cable_and_may_return_with_it() {
    let Some(cluster) = pair("2") else { return };
    for serves in PAIR.map(str::to_owned) {
        // Without this preference, a new coordinator may start it elsewhere at once, and no failed start bars the node.
        let prefer =
            format!(r#"<rsc_location id="prefer" rsc="front" node="{serves}" score="INFINITY"/>"#);
        cluster.run(&format!(
            "cibadmin --replace --xml-text '<constraints>{prefer}</constraints>'"
        ));
        eventually("it is where it is preferred", || holds(&cluster, &serves));
        cluster.rest();
        cluster.lab.must("unplug", &[&serves, "--link", "0"]);
        eventually("the address has moved", || holds(&cluster, other(&serves)));
        assert!(has_failures(&cluster) && !holds(&cluster, &serves));
        let status = cluster.lab.sh(other(&serves), "systole status").text;
        assert_has(
            &status,
            &format!("on {serves} again as soon as link0 has a carrier"),
        );
        cluster.lab.must("heal", &[]);
        eventually("the bar is lifted", || !has_failures(&cluster));
        eventually("the address is back", || holds(&cluster, &serves));
        cluster.rest();
    }
    assert_eq!(cluster.fenced(), 0);
}

#[test]
#[ignore = "needs a lab"]
fn a_switch_that_restarts_within_the_stall_tolerance_stops_nothing() {
    for links in ["1", "2"] {
        let Some(cluster) = pair(links) else { return };
        cluster.run("crm_attribute --name stall-tolerance --update 60s");
        cluster.run("systole service set front --op monitor.interval=1s --yes --hold 0");
        cluster.rest();
        let serves = holder(&cluster);
        cluster
            .lab
            .must("unplug", &[PAIR[0], PAIR[1], "--link", "0"]);
        sleep(Duration::from_secs(4));
        assert!(holds(&cluster, &serves));
        cluster.lab.must("heal", &[]);
        sleep(Duration::from_secs(2));
        cluster.rest();
        assert!(holds(&cluster, &serves) && !has_failures(&cluster));
        assert!(!cluster.lab.log(&serves).contains("front_stop_0"));
        assert_eq!(cluster.fenced(), 0);
    }
}

#[test]
#[ignore = "needs a lab"]
fn the_node_that_has_lost_its_only_link_is_the_one_that_is_fenced() {
    let Some(cluster) = pair("1") else { return };
    // When the cluster is idle, the log shows that the node with the address is preferred.
    sleep(Duration::from_secs(1));
    let serves = holder(&cluster);
    let healthy = other(&serves);
    let boot = || cluster.on(healthy, "cat /proc/sys/kernel/random/boot_id");
    let before = boot();
    cluster.lab.must("unplug", &[&serves]);
    eventually("the healthy node serves", || holds(&cluster, healthy));
    assert_eq!((cluster.fenced(), boot()), (1, before));
    assert!(cluster.lab.log(&serves).contains("leaves the first shot"));
}
