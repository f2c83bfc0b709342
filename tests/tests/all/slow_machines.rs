//! Fencing and membership in a pair and in three nodes whose devices and boots take their time.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{fs, thread::sleep, time::Duration};
use tests::{
    Wait,
    cluster::{Cluster, NODES, eventually},
    executable,
};

const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Audited"><meta_attributes id="web-meta"><nvpair id="web-stays" name="resource-stickiness" value="100"/></meta_attributes><operations><op id="web-monitor" name="monitor" interval="1s" timeout="10s"/></operations></primitive>"#;

const FOUR_NODES: [&str; 4] = ["alpha", "beta", "gamma", "delta"];

const LONG: Wait = Wait::up_to(Duration::from_secs(90)).every_ms(300);

fn slow_cluster(lab: &[&str], login_ms: &str, off_ms: &str) -> Option<Cluster> {
    let cluster = Cluster::with(&executable("slow machines")?, lab, WEB, "");
    let times = ["--login-ms", login_ms, "--off-ms", off_ms];
    cluster
        .lab
        .must("slow", &[&times[..], &["--boot-ms", "20000"]].concat());
    Some(cluster)
}

fn coordinator(cluster: &Cluster) -> &'static str {
    let said = cluster.run("crmadmin --dc_lookup --quiet");
    let found = FOUR_NODES.into_iter().find(|n| said.contains(n));
    found.unwrap_or_else(|| panic!("no node is the coordinator: {said}"))
}

fn others(node: &str) -> Vec<&'static str> {
    NODES.into_iter().filter(|n| *n != node).collect()
}

fn move_web(cluster: &Cluster, node: &str) {
    if cluster.place("web") != node {
        cluster.run(&format!("crm_resource -r web --move --node {node}"));
        eventually("web has moved", || runs_web(cluster, node));
        cluster.run("crm_resource -r web --clear");
    }
    cluster.rest();
}

fn runs_web(cluster: &Cluster, node: &str) -> bool {
    cluster.places().get("web").is_some_and(|n| n == node)
}

/// How often a device has cut the power of a node.
fn resets(cluster: &Cluster, node: &str) -> usize {
    let events = fs::read_to_string(cluster.lab.dir().join("events.jsonl")).unwrap();
    let events = events
        .lines()
        .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    events
        .filter(|e| e["event"] == "fence-done" && e["node"] == node)
        .count()
}

fn is_back(cluster: &Cluster, node: &str) -> bool {
    let shown = cluster.lab.sh(node, "crm_mon -1").text;
    let is_online = |line: &str| line.contains("Online:") && line.contains(node);
    shown.contains("partition with quorum") && shown.lines().any(is_online)
}

fn a_fenced_coordinator_is_reset_once(nodes: &str) {
    let Some(cluster) = slow_cluster(&["--nodes", nodes], "500", "1000") else {
        return;
    };
    let target = coordinator(&cluster);
    move_web(&cluster, target);
    let asker = others(target)[0];
    cluster.on(asker, &format!("stonith_admin --reboot {target}"));
    eventually("web runs elsewhere", || {
        cluster.places().get("web").is_some_and(|n| n != target)
    });
    LONG.until("it has booted", || is_back(&cluster, target));
    assert_eq!(resets(&cluster, target), 1);
}

#[test]
#[ignore = "needs a lab"]
fn the_coordinator_of_a_pair_is_reset_once() {
    a_fenced_coordinator_is_reset_once("2");
}

#[test]
#[ignore = "needs a lab"]
fn the_coordinator_of_three_nodes_is_reset_once() {
    a_fenced_coordinator_is_reset_once("3");
}

#[test]
#[ignore = "needs a lab"]
fn a_fencing_that_outlives_its_coordinator_is_not_repeated() {
    let Some(cluster) = slow_cluster(&["--nodes", "4"], "0", "12000") else {
        return;
    };
    let target = others(coordinator(&cluster))[0];
    move_web(&cluster, target);
    // With four nodes, the first coordinator's vote is still needed, but it need not lead again.
    cluster.lab.must("kill", &[target]);
    // On a busy machine, another node may have been elected meanwhile.
    let fencer = || {
        let mut nodes = FOUR_NODES.into_iter();
        nodes.find(|node| cluster.lab.log(node).contains("starting 'reboot'"))
    };
    eventually("the device has the order", || fencer().is_some());
    cluster.on(fencer().unwrap(), "kill -KILL $(pgrep -f '^crmd --config')");
    LONG.until("web runs elsewhere", || {
        cluster.places().get("web").is_some_and(|n| n != target)
    });
    LONG.until("it has booted", || is_back(&cluster, target));
    assert_eq!(resets(&cluster, target), 1);
}

#[test]
#[ignore = "needs a lab"]
fn a_reboot_ends_although_the_node_that_began_it_is_lost() {
    let Some(cluster) = slow_cluster(&[], "4000", "0") else {
        return;
    };
    let fencer = coordinator(&cluster);
    let [target, last] = others(fencer)[..] else {
        panic!("there are three nodes");
    };
    cluster.lab.must("kill", &[target]);
    LONG.every_ms(20).until("the off is committed", || {
        let line = format!("{target} was fenced by");
        cluster.lab.log(fencer).contains(&line)
    });
    sleep(Duration::from_millis(500));
    cluster.lab.must("off", &[fencer, "--keep"]);
    LONG.until("the two others are a majority", || {
        is_back(&cluster, target)
    });
    let log = cluster.lab.log(last);
    assert!(log.contains(&format!("'on' of {target}")), "{log}");
    LONG.until("web runs", || cluster.places().contains_key("web"));
    assert_eq!(resets(&cluster, target), 1);
}

#[test]
#[ignore = "needs a lab"]
fn with_a_witness_a_cut_between_the_nodes_costs_neither() {
    let Some(cluster) = slow_cluster(&["--nodes", "2", "--witness"], "200", "1000") else {
        return;
    };
    let idle = coordinator(&cluster);
    let serving = others(idle)[0];
    move_web(&cluster, serving);
    let before = cluster.events(0).len();
    cluster.lab.must("cut", &["alpha", "beta"]);
    sleep(Duration::from_secs(25));
    assert_eq!((cluster.fenced(), cluster.events(before)), (0, Vec::new()));
    cluster.tells(
        "crm_mon -1",
        &["Current DC: guest1", "partition with quorum"],
    );
    cluster.run(&format!(
        "crm_attribute -N {serving} -l reboot -n colour -v blue"
    ));
    eventually("the nodes see each other through the witness", || {
        let query = format!("crm_attribute -N {serving} -l reboot -n colour -G -q");
        cluster.lab.sh(idle, &query).text.contains("blue")
    });
    // The witness can also fence, and recover the service.
    cluster.lab.must("kill", &[serving]);
    LONG.until("the other node serves", || runs_web(&cluster, idle));
    assert_eq!(resets(&cluster, serving), 1);
}

#[test]
#[ignore = "needs a lab"]
fn the_survivor_of_a_pair_takes_over_with_a_full_disk() {
    let lab = ["--nodes", "2", "--disk-mib", "64"];
    let Some(cluster) = slow_cluster(&lab, "200", "1000") else {
        return;
    };
    move_web(&cluster, "beta");
    let filled = cluster
        .lab
        .sh("alpha", "cat /dev/zero >/run/node/root/var/filler");
    assert!(filled.text.contains("No space left"), "{}", filled.text);
    cluster.on("beta", "crm_attribute -n note -v routine");
    eventually("the full disk is noticed", || {
        cluster
            .on("beta", "systole status || true")
            .contains("disk")
    });
    cluster.lab.must("silence", &["beta"]);
    LONG.until("alpha serves", || runs_web(&cluster, "alpha"));
}

#[test]
#[ignore = "needs a lab"]
fn messages_leave_a_link_that_drops_large_packets() {
    let Some(program) = executable("a narrow link") else {
        return;
    };
    // The kernel is told to keep such a connection, as it does by itself when some segments get through.
    let cluster = Cluster::with(&program, &["--links", "2"], WEB, "");
    let patient =
        r#"printf '[timing]\ntcp_user_timeout_ms = 60000\n' >>/run/node/etc/systole.toml"#;
    let narrow = "nft 'add table inet path; add chain inet path in { type filter hook input priority 0; }; \
                  add rule inet path in iifname link0 meta length > 1400 drop'";
    for node in NODES {
        cluster.on(node, &format!("{patient} && systole cluster restart"));
        cluster.wait_all_online(node);
    }
    for node in NODES {
        cluster.on(node, narrow);
    }
    let resource = |i| WEB.replace("web", &format!("more{i}"));
    let group: String = (0..12).map(resource).collect();
    cluster.add(&format!(r#"<group id="more">{group}</group>"#));
    eventually("the group runs", || cluster.places().contains_key("more11"));
    assert_eq!(cluster.fenced(), 0);
}
