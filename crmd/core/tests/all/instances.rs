//! An instance of a clone waits for the other instances only if it depends on them (docs/failures.md).

#![allow(clippy::unwrap_used, clippy::panic, reason = "nothing here but tests")]

use crate::{
    cores::Cores,
    in_progress::{FAILOVER_MS, SLOW_MS, cluster, database, news, pairs, primitive, set_attribute},
    stage::{change, option},
};

fn count(cluster: &Cores, call: &str) -> usize {
    cluster.calls.iter().filter(|it| *it == call).count()
}

/// Begins a slow stop or start of a clone's instance on a node. Later operations of that kind are quick again.
fn keep_busy(cluster: &mut Cores, resource: &str, operation: &str, node: &'static str) {
    if operation == "start" {
        set_attribute(cluster, node, "standby", "on");
        cluster.pass(10_000);
    }
    cluster.calls.clear();
    cluster.takes(resource, operation, SLOW_MS);
    let standby = if operation == "stop" { "on" } else { "off" };
    set_attribute(cluster, node, "standby", standby);
    cluster.pass(2_000);
    assert_eq!(count(cluster, &format!("{operation} {resource} {node}")), 1);
    cluster.takes(resource, operation, 500);
    cluster.calls.clear();
}

/// The clone `stores` with these options, and `web` on b, which needs the instance on its node.
fn with_storage(options: &[(&str, &str)]) -> Cores {
    let options = pairs("stores", "meta_attributes", options);
    let store = format!(
        r#"<clone id="stores">{options}{}</clone>"#,
        primitive("store")
    );
    let needs = r#"<rsc_order id="order" first="stores" then="web"/>
        <rsc_colocation id="with" rsc="web" with-rsc="stores" score="INFINITY"/>"#;
    cluster(&[(store, ""), (primitive("web"), "b")], needs)
}

#[test]
fn an_instance_of_a_plain_clone_is_recovered_while_another_is_busy() {
    for operation in ["stop", "start"] {
        let mut cluster = with_storage(&[]);
        keep_busy(&mut cluster, "store", operation, "c");
        cluster.crash_on("store", "b");
        cluster.pass(6_000);
        let recovery = ["stop web b", "stop store b", "start store b", "start web b"];
        assert_eq!(cluster.calls, recovery, "during a {operation}");
    }
}

#[test]
fn a_service_fails_over_to_a_running_instance_while_another_is_busy() {
    for operation in ["stop", "start"] {
        let mut cluster = with_storage(&[]);
        keep_busy(&mut cluster, "store", operation, "c");
        cluster.power_off("b");
        cluster.pass(FAILOVER_MS);
        assert_eq!(cluster.places("web"), ["a"].into(), "during a {operation}");
    }
}

#[test]
fn the_instances_of_an_ordered_or_notifying_clone_wait_for_each_other() {
    for option in ["ordered", "notify"] {
        let mut cluster = with_storage(&[(option, "true")]);
        keep_busy(&mut cluster, "store", "stop", "c");
        cluster.crash_on("store", "b");
        cluster.pass(SLOW_MS / 2);
        assert_eq!(count(&cluster, "start store b"), 0, "{option}");
        cluster.pass(SLOW_MS);
        assert_eq!(count(&cluster, "start store b"), 1, "{option}");
    }
}

#[test]
fn an_instance_waits_for_the_stop_that_frees_its_place() {
    let mut cluster = with_storage(&[("clone-max", "2")]);
    let before = cluster.places("store");
    let leaving = *before.iter().find(|node| **node != "b").unwrap();
    keep_busy(&mut cluster, "store", "stop", leaving);
    news(&mut cluster);
    cluster.pass(SLOW_MS / 2);
    assert_eq!(cluster.calls_of("store"), [""; 0]);
    cluster.pass(SLOW_MS);
    assert_eq!(cluster.places("store").len(), 2);
    assert!(!cluster.places("store").contains(leaving));
}

/// A promotable clone of this agent, with its primary on b. The copy on a has the next best score.
fn with_database(agent: &str) -> Cores {
    let xml = database("db").replace(r#"provider="heartbeat" type="Dummy""#, agent);
    let promoted = r#"<op id="db-promoted" name="monitor" interval="1s" role="Promoted"/>"#;
    let xml = xml.replace("</operations>", &format!("{promoted}</operations>"));
    let mut cluster = cluster(&[(xml, "")], "");
    for (node, score) in [("b", "1000"), ("a", "100"), ("c", "10")] {
        set_attribute(&mut cluster, node, "master-db", score);
        cluster.pass(3_000);
    }
    assert_eq!(count(&cluster, "promote db b"), 1);
    cluster
}

const OURS: [&str; 2] = [
    r#"provider="systole" type="postgresql""#,
    r#"provider="systole" type="redis""#,
];
const GENERIC: &str = r#"provider="heartbeat" type="Dummy""#;

fn crash_primary(cluster: &mut Cores) {
    cluster.crash_on("db", "b");
    set_attribute(cluster, "b", "master-db", "-INFINITY");
}

#[test]
fn our_databases_fail_over_while_a_replica_is_being_stopped() {
    for agent in OURS {
        for is_lost in [false, true] {
            let mut cluster = with_database(agent);
            keep_busy(&mut cluster, "db", "stop", "c");
            match is_lost {
                true => cluster.power_off("b"),
                false => crash_primary(&mut cluster),
            }
            cluster.pass(FAILOVER_MS);
            let calls = &cluster.calls;
            assert_eq!(count(&cluster, "promote db a"), 1, "{calls:?}");
            assert_eq!(count(&cluster, "post-promote db a"), 1, "{calls:?}");
            assert!(!calls.iter().any(|it| it.ends_with(" c")), "{calls:?}");
            let end = if is_lost { "fence b" } else { "stop db b" };
            let at = |call: &str| calls.iter().position(|it| it == call).unwrap();
            assert!(at(end) < at("promote db a"), "{calls:?}");

            cluster.calls.clear();
            cluster.pass(10_000);
            assert_eq!(cluster.calls, [""; 0], "nothing is repeated meanwhile");
            cluster.pass(SLOW_MS);
            let stopped = &cluster.parameters["post-stop db a"]["CRM_meta_notify_stop_uname"];
            assert_eq!(stopped, "c");
            assert!(cluster.is_idle_for("a"));
        }
    }
}

#[test]
fn a_new_coordinator_knows_that_the_stopping_copy_is_a_replica() {
    let mut cluster = with_database(OURS[0]);
    cluster.elect("b");
    cluster.pass(3_000);
    keep_busy(&mut cluster, "db", "stop", "c");
    cluster.power_off("b");
    cluster.elect("a");
    cluster.pass(FAILOVER_MS);
    assert_eq!(count(&cluster, "promote db a"), 1, "{:?}", cluster.calls);
}

#[test]
fn a_promotion_overtakes_a_replicas_stop_of_the_same_decision() {
    let mut cluster = with_database(OURS[0]);
    cluster.calls.clear();
    cluster.takes("db", "stop", SLOW_MS);
    let ban = |id: &str, rest: &str| {
        format!(r#"<rsc_location id="{id}" rsc="dbs" {rest} score="-INFINITY"/>"#)
    };
    let both = ban("one", r#"node="c""#) + &ban("two", r#"node="b" role="Promoted""#);
    let both = format!("<constraints>{both}</constraints>");
    cluster.ask(change("replace", "constraints", &both));
    cluster.pass(FAILOVER_MS);
    assert_eq!(count(&cluster, "promote db a"), 1, "{:?}", cluster.calls);
}

#[test]
fn a_promotion_waits_for_a_start_and_with_other_agents_for_a_stop() {
    for (agent, operation) in [(OURS[0], "start"), (OURS[1], "start"), (GENERIC, "stop")] {
        let mut cluster = with_database(agent);
        keep_busy(&mut cluster, "db", operation, "c");
        crash_primary(&mut cluster);
        cluster.pass(SLOW_MS / 2);
        assert_eq!(count(&cluster, "promote db a"), 0, "{agent}");
        cluster.pass(SLOW_MS);
        assert_eq!(count(&cluster, "promote db a"), 1, "{agent}");
    }
}

#[test]
fn a_promotion_waits_for_the_stop_of_a_failed_primary_even_after_a_refresh() {
    let mut cluster = with_database(OURS[0]);
    cluster.calls.clear();
    cluster.takes("db", "stop", SLOW_MS);
    crash_primary(&mut cluster);
    set_attribute(&mut cluster, "b", "standby", "on");
    cluster.pass(8_000);
    assert_eq!(count(&cluster, "stop db b"), 1, "{:?}", cluster.calls);
    cluster.refresh("db", "b");
    cluster.pass(SLOW_MS / 2);
    assert_eq!(count(&cluster, "promote db a"), 0, "{:?}", cluster.calls);
    cluster.pass(SLOW_MS);
    assert_eq!(count(&cluster, "promote db a"), 1);
}

#[test]
fn a_primary_is_probed_and_monitored_while_another_copy_is_busy() {
    for operation in ["stop", "start"] {
        let mut cluster = with_database(GENERIC);
        keep_busy(&mut cluster, "db", operation, "c");
        cluster.refresh("db", "b");
        cluster.pass(5_000);
        let document = cluster.document_on("b");
        let mut entries = document
            .descendants()
            .filter(|it| it.attr("on_node") == Some("b"));
        assert!(
            entries.any(|it| it.attr("operation_key") == Some("db_monitor_1000")),
            "during a {operation}"
        );
    }
}

#[test]
fn one_alternative_that_runs_is_enough() {
    let order = r#"<rsc_order id="order"><resource_set id="any" sequential="false" require-all="false">
        <resource_ref id="slow"/><resource_ref id="quick"/></resource_set>
        <resource_set id="then"><resource_ref id="web"/></resource_set></rsc_order>"#;
    let resources = ["slow", "quick", "web"].map(|id| (primitive(id), ""));
    let mut cluster = cluster(&resources, order);
    cluster.ask(option("stop-all-resources", "true"));
    cluster.pass(5_000);
    cluster.takes("slow", "start", SLOW_MS);
    cluster.takes("quick", "start", 3_000);
    cluster.ask(option("stop-all-resources", "false"));
    cluster.pass(2_000);
    assert_eq!(cluster.places("web").len(), 0);
    cluster.pass(4_000);
    assert_eq!(cluster.places("web").len(), 1, "{:?}", cluster.calls);
    cluster.crash("web");
    cluster.pass(5_000);
    assert_eq!(cluster.places("web").len(), 1, "{:?}", cluster.calls);
}
